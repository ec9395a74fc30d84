// Cuts the power at every disk operation of a format migration or downgrade. No data may be lost, and each file must be
// in either the old or the new format.

#include <gtest/gtest.h>

#include <cstdint>
#include <functional>
#include <string>
#include <utility>

#include "core/random.h"
#include "sim/disk/disk.h"
#include "sim/disk/vfs.h"
#include "storage/node_store.h"
#include "tests/sim/disk/storage_workload.h"
#include "tests/storage/models.h"

namespace lockstep::sim {
namespace {

absl::Status Migrate(const std::string& vfs) {
  return storage::NodeStore::Open("", vfs, kIdentity).status();
}

absl::Status Downgrade(const std::string& vfs, storage::Release release) {
  absl::StatusOr<storage::NodeFiles> files = storage::LockNodeFiles("", vfs, kIdentity);
  return files.ok() ? storage::LowerNodeFiles(*std::move(files), release) : files.status();
}
absl::Status DowngradeTo01(const std::string& vfs) { return Downgrade(vfs, storage::Release::k01); }
absl::Status DowngradeTo02(const std::string& vfs) { return Downgrade(vfs, storage::Release::k02); }

struct StoredFiles {
  raft::DurableState log;
  kv::Image image;
  std::uint64_t log_format = 0;
  std::uint64_t state_format = 0;
};

StoredFiles ReadStoredFiles(Disk& disk) {
  const Vfs vfs(disk, "read", Random(3));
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

  // Runs `change` on copies of the disk, cutting the power one operation later each time, until it completes.
  void CutPowerEverywhere(const std::function<absl::Status(const std::string&)>& change) {
    const StoredFiles before = ReadStoredFiles(disk_);
    int cuts = 0;
    bool was_cut = true;
    for (std::uint64_t nth = 1; was_cut; ++nth) {
      const std::unique_ptr<Disk> disk = disk_.Clone();
      disk->CutPowerAt(nth);
      {
        const Vfs vfs(*disk, "change", Random(2));
        const absl::Status status = change(vfs.name());
        was_cut = disk->crashed();
        EXPECT_TRUE(was_cut || status.ok()) << status;
      }
      cuts += was_cut ? 1 : 0;
      for (const CrashMode mode : {CrashMode::kDropAll, CrashMode::kKeepAll, CrashMode::kRandom}) {
        const std::unique_ptr<Disk> crashed = disk->Clone();
        Random random(nth);
        crashed->Crash(random, mode);
        crashed->StartProcess();
        const StoredFiles stored = ReadStoredFiles(*crashed);
        ASSERT_EQ(stored.image, image_) << "cut at change " << nth;
        ASSERT_EQ(stored.log, log_) << "cut at change " << nth;
        ASSERT_TRUE(was_cut || stored.state_format != before.state_format);
        ASSERT_TRUE(was_cut || (stored.log_format == 2) == (stored.state_format == 3));
      }
    }
    EXPECT_GT(cuts, 10);
  }

  Disk disk_;
  kv::Image image_;
  raft::DurableState log_;
};

TEST_F(FormatChangeTest, DowngradeLosesNothing) { CutPowerEverywhere(DowngradeTo01); }

TEST_F(FormatChangeTest, MigrationLosesNothing) {
  ASSERT_EQ(DowngradeTo01(Vfs(disk_, "downgrade", Random(1)).name()), absl::OkStatus());
  EXPECT_EQ(ReadStoredFiles(disk_).state_format, 3u);
  EXPECT_EQ(ReadStoredFiles(disk_).log_format, 2u);
  CutPowerEverywhere(Migrate);
}

TEST_F(FormatChangeTest, ChangesToAndFromRelease02LoseNothing) {
  CutPowerEverywhere(DowngradeTo02);
  ASSERT_EQ(DowngradeTo02(Vfs(disk_, "downgrade", Random(1)).name()), absl::OkStatus());
  EXPECT_EQ(ReadStoredFiles(disk_).state_format, 6u);
  CutPowerEverywhere(Migrate);
  CutPowerEverywhere(DowngradeTo01);
  const Vfs vfs(disk_, "migrate", Random(1));
  ASSERT_EQ(Migrate(vfs.name()), absl::OkStatus());
  EXPECT_FALSE(disk_.Exists("state.db-blocks"));
}

TEST_F(FormatChangeTest, ChangesToAndFromRelease05LoseNothing) {
  const auto downgrade = [](const std::string& vfs) {
    return Downgrade(vfs, storage::Release::k05);
  };
  EXPECT_GT(ReadStoredFiles(disk_).state_format, 9U);  // or 0.5 takes the files for corrupt
  CutPowerEverywhere(downgrade);
  ASSERT_EQ(downgrade(Vfs(disk_, "downgrade", Random(1)).name()), absl::OkStatus());
  EXPECT_EQ(ReadStoredFiles(disk_).state_format, 9U);
  CutPowerEverywhere(Migrate);
}

TEST_F(FormatChangeTest, ChangesToAndFromRelease04LoseNothing) {
  const auto downgrade = [](const std::string& vfs) {
    return Downgrade(vfs, storage::Release::k04);
  };
  EXPECT_GT(ReadStoredFiles(disk_).state_format, 8U);  // or 0.4 takes the files for corrupt
  CutPowerEverywhere(downgrade);
  ASSERT_EQ(downgrade(Vfs(disk_, "downgrade", Random(1)).name()), absl::OkStatus());
  EXPECT_EQ(ReadStoredFiles(disk_).state_format, 8U);
  CutPowerEverywhere(Migrate);
}

TEST_F(FormatChangeTest, ChangesToAndFromRelease03LoseNothing) {
  const auto downgrade = [](const std::string& vfs) {
    return Downgrade(vfs, storage::Release::k03);
  };
  CutPowerEverywhere(downgrade);
  ASSERT_EQ(downgrade(Vfs(disk_, "downgrade", Random(1)).name()), absl::OkStatus());
  EXPECT_EQ(ReadStoredFiles(disk_).state_format, 7u);
  CutPowerEverywhere(Migrate);
  CutPowerEverywhere(DowngradeTo02);
}

TEST_F(FormatChangeTest, DowngradeFailsAfterAClusterVersionUpgrade) {
  const Vfs vfs(disk_, "change", Random(1));
  {
    absl::StatusOr<storage::NodeStore> store = storage::NodeStore::Open("", vfs.name(), kIdentity);
    ASSERT_TRUE(store.ok()) << store.status();
    kv::Delta delta{.summary = image_.summary, .membership = storage::SomeMembership()};
    ASSERT_TRUE(store->state().Apply(delta).ok());
  }
  EXPECT_TRUE(absl::IsFailedPrecondition(DowngradeTo01(vfs.name())));
  EXPECT_EQ(ReadStoredFiles(disk_).image.rows, image_.rows);
  EXPECT_EQ(ReadStoredFiles(disk_).log_format, storage::kLogFormatVersion)
      << "neither file was changed";
}

}  // namespace
}  // namespace lockstep::sim
