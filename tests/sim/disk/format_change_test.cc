// Cuts the power at every disk operation of a format migration or downgrade. No data may be lost, and each file must be
// in either the old or the new format. The old files are those that each release wrote (tests/data/formats/).

#include <gtest/gtest.h>

#include <array>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "core/assert.h"
#include "core/random.h"
#include "sim/disk/disk.h"
#include "sim/disk/vfs.h"
#include "storage/node_store.h"

namespace lockstep::sim {
namespace {

// Returns the standard output of `tar OPTIONS ARCHIVE MEMBER`.
std::string Tar(const std::string& options, const std::string& archive, const std::string& member) {
  const char* const root = std::getenv("LOCKSTEP_SOURCE_ROOT");
  const std::string command = absl::StrCat("tar ", options, " '", root == nullptr ? "." : root,
                                           "/tests/data/formats/", archive, ".tar.xz' ", member);
  FILE* const pipe = popen(command.c_str(), "r");
  CORE_ASSERT(pipe != nullptr);
  std::string output;
  std::array<char, 4096> buffer{};
  while (const std::size_t size = std::fread(buffer.data(), 1, buffer.size(), pipe)) {
    output.append(buffer.data(), size);
  }
  EXPECT_EQ(pclose(pipe), 0) << command;
  return output;
}

struct StoredFiles {
  raft::DurableState log;
  kv::Image image;
  std::pair<std::uint64_t, std::uint64_t> formats;  // of log.db and state.db
};

class FormatChangeTest : public ::testing::Test {
 protected:
  using Formats = decltype(StoredFiles::formats);
  static constexpr Formats kCurrent{storage::kLogFormatVersion, storage::kStateFormatVersion};

  // Copies the files of a node to the disk. Node 1 was stopped, and node 3 was killed.
  void Load(Formats formats, std::uint64_t node) {
    const std::string archive = absl::StrCat("log-", formats.first, "-state-", formats.second);
    const std::string directory = absl::StrCat(node, "/");
    disk_.Wipe();
    for (const std::string& path : std::vector<std::string>(
             absl::StrSplit(Tar("-tf", archive, directory), '\n', absl::SkipEmpty()))) {
      if (path != directory) {
        disk_.Replace(path.substr(directory.size()), Tar("-xOf", archive, path));
      }
    }
    const std::string& members = disk_.Content("members");
    constexpr std::string_view kClusterLine = "\ncluster ";
    identity_ = {{std::stoull(members.substr(members.find(kClusterLine) + kClusterLine.size()))},
                 {node}};
    ASSERT_EQ(Read(disk_).formats, formats);
  }

  absl::Status Migrate(Disk& disk) const {
    const Vfs vfs(disk, "migrate", Random(2));
    return storage::NodeStore::Open("", vfs.name(), identity_).status();
  }

  absl::Status Downgrade(Disk& disk) const {
    const Vfs vfs(disk, "downgrade", Random(2));
    absl::StatusOr<storage::NodeFiles> files = storage::LockNodeFiles("", vfs.name(), identity_);
    return files.ok() ? storage::LowerNodeFiles(*std::move(files)) : files.status();
  }

  StoredFiles Read(Disk& disk) const {
    const Vfs vfs(disk, "read", Random(3));
    absl::StatusOr<storage::NodeFiles> files = storage::LockNodeFiles("", vfs.name(), identity_);
    if (!files.ok()) {
      ADD_FAILURE() << files.status();
      return {};
    }
    return {std::move(files->stored.log),
            std::move(files->stored.image),
            {files->log.found_format(), files->state.found_format()}};
  }

  // Runs `change` on copies of the disk, cutting the power one operation later each time, until it completes.
  void CutPowerEverywhere(const std::function<absl::Status(Disk&)>& change, Formats result) {
    const StoredFiles before = Read(disk_);
    ASSERT_FALSE(before.image.rows.empty() && before.log.entries.empty());
    int cuts = 0;
    bool was_cut = true;
    for (std::uint64_t nth = 1; was_cut; ++nth) {
      const std::unique_ptr<Disk> disk = disk_.Clone();
      disk->CutPowerAt(nth);
      const absl::Status status = change(*disk);
      was_cut = disk->crashed();
      EXPECT_TRUE(was_cut || status.ok()) << status;
      cuts += was_cut ? 1 : 0;
      for (const CrashMode mode : {CrashMode::kDropAll, CrashMode::kKeepAll, CrashMode::kRandom}) {
        const std::unique_ptr<Disk> crashed = disk->Clone();
        Random random(nth);
        crashed->Crash(random, mode);
        crashed->StartProcess();
        const StoredFiles stored = Read(*crashed);
        ASSERT_TRUE(stored.image == before.image) << "cut at change " << nth;
        ASSERT_TRUE(stored.log == before.log) << "cut at change " << nth;
        ASSERT_TRUE(was_cut || stored.formats == result);
      }
    }
    EXPECT_GT(cuts, 10);
  }

  void ExpectSafeMigration(Formats formats, std::uint64_t node) {
    Load(formats, node);
    CutPowerEverywhere([this](Disk& disk) { return Migrate(disk); }, kCurrent);
    ASSERT_EQ(Migrate(disk_), absl::OkStatus());
    EXPECT_FALSE(disk_.Exists("state.db-blocks"));
  }

  Disk disk_;
  storage::Identity identity_;
};

TEST_F(FormatChangeTest, MigrationFromRelease01LosesNothing) { ExpectSafeMigration({2, 3}, 1); }
TEST_F(FormatChangeTest, MigrationFromRelease02LosesNothing) { ExpectSafeMigration({4, 6}, 1); }
TEST_F(FormatChangeTest, MigrationFromRelease03LosesNothing) { ExpectSafeMigration({4, 7}, 1); }
TEST_F(FormatChangeTest, MigrationFromRelease04LosesNothing) { ExpectSafeMigration({4, 8}, 3); }

TEST_F(FormatChangeTest, MigrationOfAKilledNodeLosesNothing) { ExpectSafeMigration({2, 3}, 3); }

TEST_F(FormatChangeTest, ChangesFromAndToThePreviousReleaseLoseNothing) {
  constexpr Formats kPrevious{4, 9};
  ExpectSafeMigration(kPrevious, 3);
  CutPowerEverywhere([this](Disk& disk) { return Downgrade(disk); }, kPrevious);
}

TEST_F(FormatChangeTest, DowngradeFailsOnceTheLogHasAHigherClusterVersion) {
  Load({4, 7}, 1);
  const StoredFiles stored = Read(disk_);
  raft::Membership raised = stored.image.membership.membership;
  raised.rules = raft::kRulesKnown;
  raft::Entry entry = stored.log.entries.back();
  entry.index = entry.index.Next();
  entry.kind = raft::EntryKind::kMembership;
  entry.payload = Bytes(raft::EncodeMembership(raised));
  {
    const Vfs vfs(disk_, "append", Random(1));
    absl::StatusOr<storage::NodeStore> store = storage::NodeStore::Open("", vfs.name(), identity_);
    ASSERT_TRUE(store.ok()) << store.status();
    const raft::Write write{.id = {1}, .entries = {entry}};
    ASSERT_EQ(store->log().Save({&write, 1}), absl::OkStatus());
  }
  EXPECT_TRUE(absl::IsFailedPrecondition(Downgrade(disk_)));
  EXPECT_EQ(Read(disk_).formats, kCurrent);
}

}  // namespace
}  // namespace lockstep::sim
