// A node's files change their formats and back, and lose power at every single change that this
// makes to the disk: what they hold is always there, each in one of its two formats.

#include <gtest/gtest.h>

#include <cstdint>
#include <functional>
#include <string>
#include <utility>

#include "core/random.h"
#include "sim/disk/disk.h"
#include "sim/disk/vfs.h"
#include "storage/node_store.h"
#include "tests/storage/models.h"

namespace lockstep::sim {
namespace {

constexpr storage::Identity kIdentity = {{7}, {2}};

absl::Status Lift(const std::string& vfs) {
  return storage::NodeStore::Open("", vfs, kIdentity).status();
}

absl::Status Lower(const std::string& vfs) {
  absl::StatusOr<storage::NodeFiles> files = storage::LockNodeFiles("", vfs, kIdentity);
  return files.ok() ? storage::LowerNodeFiles(*std::move(files)) : files.status();
}

absl::Status LowerTo02(const std::string& vfs) {
  absl::StatusOr<storage::NodeFiles> files = storage::LockNodeFiles("", vfs, kIdentity);
  return files.ok() ? storage::LowerNodeFiles(*std::move(files), storage::Release::k02)
                    : files.status();
}

// What is stored, and in which formats.
struct Found {
  raft::DurableState log;
  kv::Image image;
  std::uint64_t log_format = 0;
  std::uint64_t state_format = 0;
};

Found Look(Disk& disk) {
  const Vfs vfs(disk, "look", Random(3));
  absl::StatusOr<storage::NodeFiles> files = storage::LockNodeFiles("", vfs.name(), kIdentity);
  if (!files.ok()) {
    ADD_FAILURE() << files.status();
    return {};
  }
  return {std::move(files->stored.log), std::move(files->stored.image), files->log.found_format(),
          files->state.found_format()};
}

class FormatChangeTest : public ::testing::Test {
 protected:
  FormatChangeTest() {
    Random random(5);
    while (image_.rows.size() < 30) {
      image_ = storage::StateModel::DrawImage(random);
    }
    const Vfs vfs(disk_, "make", Random(1));
    absl::StatusOr<storage::NodeStore> store = storage::NodeStore::Open("", vfs.name(), kIdentity);
    EXPECT_TRUE(store.ok()) << store.status();
    EXPECT_TRUE(store->state().Apply(storage::DeltaOf(image_)).ok());
    storage::LogModel log;
    while (log.state().entries.size() < 30) {
      const raft::Write write = log.Draw(random);
      log.Apply(write);
      EXPECT_TRUE(store->log().Save({&write, 1}).ok());
    }
    log_ = log.state();
  }

  // Does `change` to copies of the disk, whose power is cut ever later, and then in peace.
  void CutPowerEverywhere(const std::function<absl::Status(const std::string&)>& change) {
    const Found before = Look(disk_);
    int cuts = 0;
    bool reached = true;
    for (std::uint64_t nth = 1; reached; ++nth) {
      const std::unique_ptr<Disk> disk = disk_.Clone();
      disk->CutPowerAt(nth);
      {
        const Vfs vfs(*disk, "change", Random(2));
        const absl::Status status = change(vfs.name());
        reached = disk->crashed();
        EXPECT_TRUE(reached || status.ok()) << status;
      }
      cuts += reached ? 1 : 0;
      for (const CrashMode mode : {CrashMode::kDropAll, CrashMode::kKeepAll, CrashMode::kRandom}) {
        const std::unique_ptr<Disk> left = disk->Clone();
        Random random(nth);
        left->Crash(random, mode);
        left->StartProcess();
        const Found found = Look(*left);
        ASSERT_EQ(found.image, image_) << "cut at change " << nth;
        ASSERT_EQ(found.log, log_) << "cut at change " << nth;
        ASSERT_TRUE(reached || found.state_format != before.state_format);
        ASSERT_TRUE(reached || (found.log_format == 2) == (found.state_format == 3));
      }
    }
    EXPECT_GT(cuts, 10);
  }

  Disk disk_;
  kv::Image image_;
  raft::DurableState log_;
};

TEST_F(FormatChangeTest, LosesNothingWhenTheFilesAreLowered) { CutPowerEverywhere(Lower); }

TEST_F(FormatChangeTest, LosesNothingWhenTheFilesAreLifted) {
  {
    const Vfs vfs(disk_, "lower", Random(1));
    ASSERT_EQ(Lower(vfs.name()), absl::OkStatus());
  }
  EXPECT_EQ(Look(disk_).state_format, 3u);
  EXPECT_EQ(Look(disk_).log_format, 2u);
  CutPowerEverywhere(Lift);
}

TEST_F(FormatChangeTest, LosesNothingOnTheWayToRelease02AndFromThere) {
  CutPowerEverywhere(LowerTo02);
  {
    const Vfs vfs(disk_, "lower", Random(1));
    ASSERT_EQ(LowerTo02(vfs.name()), absl::OkStatus());
  }
  EXPECT_EQ(Look(disk_).state_format, 6u);
  CutPowerEverywhere(Lift);
  CutPowerEverywhere(Lower);
  const Vfs vfs(disk_, "lift", Random(1));
  ASSERT_EQ(Lift(vfs.name()), absl::OkStatus());
  EXPECT_FALSE(disk_.Exists("state.db-blocks"));
}

TEST_F(FormatChangeTest, IsRefusedOnceTheClusterHasRaisedItsRules) {
  const Vfs vfs(disk_, "change", Random(1));
  {
    absl::StatusOr<storage::NodeStore> store = storage::NodeStore::Open("", vfs.name(), kIdentity);
    ASSERT_TRUE(store.ok()) << store.status();
    kv::Delta delta{.summary = image_.summary, .membership = storage::SomeMembership()};
    ASSERT_TRUE(store->state().Apply(delta).ok());
  }
  EXPECT_TRUE(absl::IsFailedPrecondition(Lower(vfs.name())));
  EXPECT_EQ(Look(disk_).image.rows, image_.rows);
  EXPECT_EQ(Look(disk_).log_format, storage::kLogFormatVersion) << "neither file was changed";
}

}  // namespace
}  // namespace lockstep::sim
