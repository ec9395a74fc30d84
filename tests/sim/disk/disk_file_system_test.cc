// Directories and renames on the simulated disk, through the node's FileSystem interface.

#include <gtest/gtest.h>

#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "core/random.h"
#include "sim/disk/disk.h"
#include "sim/disk/file_system.h"
#include "sim/disk/vfs.h"

namespace lockstep::sim {
namespace {

// The directories a and b, and the files a/x and b/y, are durable.
class SimFileSystemTest : public testing::Test {
 protected:
  using Outcomes = std::set<std::string>;

  SimFileSystemTest() {
    EXPECT_TRUE(files_.MakeDirectory("/a").ok());
    EXPECT_TRUE(files_.MakeDirectory("/b").ok());
    EXPECT_TRUE(files_.SyncDirectory("/").ok());
    disk_.Replace("a/x", "1");
    disk_.Replace("b/y", "2");
  }

  // Returns the states that a power cut can leave.
  Outcomes AfterPowerCut() const {
    Outcomes outcomes;
    for (std::uint64_t seed = 0; seed < 100; ++seed) {
      const std::unique_ptr<Disk> disk = disk_.Clone();
      Random random(seed);
      disk->Crash(random, CrashMode::kRandom);
      std::string outcome;
      for (const std::string& name : disk->List()) {
        outcome += name + "=" + disk->Content(name) + ";";
      }
      outcomes.insert(outcome);
    }
    return outcomes;
  }

  Disk disk_;
  Vfs vfs_{disk_, "file-system-test", Random(1)};
  SimFileSystem files_{vfs_};
};

TEST_F(SimFileSystemTest, ASyncCoversOnlyItsOwnDirectory) {
  ASSERT_TRUE(files_.Remove("/a/x").ok());
  ASSERT_TRUE(files_.Remove("/b/y").ok());
  EXPECT_EQ(AfterPowerCut(), (Outcomes{"", "a/x=1;", "b/y=2;", "a/x=1;b/y=2;"}));
  ASSERT_TRUE(files_.SyncDirectory("/b").ok());
  EXPECT_EQ(AfterPowerCut(), (Outcomes{"", "a/x=1;"}));
}

TEST_F(SimFileSystemTest, ARenameIsAtomicAndFollowsEarlierChangesOfBothDirectories) {
  ASSERT_TRUE(files_.Rename("/a/x", "/a/z").ok());
  ASSERT_TRUE(files_.Rename("/a/z", "/b/y").ok());
  EXPECT_EQ(AfterPowerCut(), (Outcomes{"a/x=1;b/y=2;", "a/z=1;b/y=2;", "b/y=1;"}));
  ASSERT_TRUE(files_.SyncDirectory("/b").ok());
  EXPECT_EQ(AfterPowerCut(), Outcomes{"b/y=1;"});
}

TEST_F(SimFileSystemTest, LosingADirectoryEntryLosesItsFiles) {
  ASSERT_TRUE(files_.MakeDirectory("/a/c").ok());
  ASSERT_TRUE(files_.Rename("/b/y", "/a/c/y").ok());
  ASSERT_TRUE(files_.SyncDirectory("/a/c").ok());
  EXPECT_EQ(AfterPowerCut(), (Outcomes{"a/x=1;", "a/c/y=2;a/x=1;"}));
}

TEST_F(SimFileSystemTest, ErrorsAreThoseOfTheSystemCalls) {
  EXPECT_TRUE(absl::IsNotFound(files_.Create("/c/x", 0644).status()));
  EXPECT_TRUE(absl::IsNotFound(files_.Stat("/a/x/y").status()));
  EXPECT_TRUE(absl::IsAlreadyExists(files_.MakeDirectory("/a/x")));
  EXPECT_TRUE(absl::IsInternal(files_.Remove("/a")));
  EXPECT_TRUE(absl::IsInternal(files_.Rename("/a", "/b")));
  EXPECT_EQ(files_.ListDirectory("/").value(), (std::vector<std::string>{"a", "b"}));
  EXPECT_TRUE(files_.RemoveRecursively("/a").value());
  EXPECT_FALSE(files_.RemoveRecursively("/a").value());
  disk_.KillProcess();
  EXPECT_TRUE(absl::IsInternal(files_.Stat("/a").status()));
}

TEST_F(SimFileSystemTest, ADirectoryLockExcludesOthersUntilItIsReleased) {
  std::unique_ptr<server::DirectoryLock> lock = files_.TryLockDirectory("/a");
  ASSERT_NE(lock, nullptr);
  EXPECT_EQ(files_.TryLockDirectory("/a/"), nullptr);
  EXPECT_NE(files_.TryLockDirectory("/"), nullptr);
  lock.reset();
  EXPECT_NE(files_.TryLockDirectory("/a"), nullptr);
}

}  // namespace
}  // namespace lockstep::sim
