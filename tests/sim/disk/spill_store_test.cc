#include "storage/log/spill_store.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <string>
#include <vector>

#include "sim/disk/disk.h"
#include "sim/disk/vfs.h"

namespace lockstep::sim {
namespace {

class SpillStoreTest : public testing::Test {
 protected:
  static constexpr std::size_t kChunkBytes = 70'000;

  static std::vector<raft::Entry> EntriesOf(std::uint64_t chunk) {
    raft::Entry entry;
    entry.index = {chunk + 2};
    entry.term = {1};
    entry.kind = raft::EntryKind::kCommand;
    entry.payload = std::string(kChunkBytes, static_cast<char>(chunk));
    return {entry};
  }
  absl::Status Write(std::uint64_t chunk) {
    return store_.Do(raft::SpillWrite{chunk, {Index{chunk + 1}, Term{1}}, EntriesOf(chunk)})
        .status();
  }
  std::vector<raft::Entry> Read(std::uint64_t chunk) {
    return store_.Do(raft::SpillRead{chunk}).value().entries;
  }

  Disk disk_;
  Vfs vfs_{disk_, "spill", Random(1)};
  storage::SpillStore store_{"state.db", vfs_.name(), 1};
};

TEST_F(SpillStoreTest, UsesFewUnnamedFilesAndFreesDroppedChunks) {
  for (std::uint64_t chunk = 0; chunk < 100; ++chunk) ASSERT_TRUE(Write(chunk).ok());
  EXPECT_LE(disk_.open_files(), 15U);
  EXPECT_TRUE(disk_.List().empty());
  for (std::uint64_t chunk = 0; chunk < 100; ++chunk) ASSERT_TRUE(Read(chunk) == EntriesOf(chunk));
  ASSERT_TRUE(store_.Do(raft::SpillDrop{90}).ok());
  EXPECT_LT(disk_.BytesInFiles(), 50 * kChunkBytes);
  EXPECT_TRUE(Read(90) == EntriesOf(90));
  ASSERT_TRUE(store_.Do(raft::SpillDrop{100}).ok());
  EXPECT_EQ(disk_.BytesInFiles(), 0U);
}

TEST_F(SpillStoreTest, AFullDiskLosesTheChunksAndGetsTheirSpace) {
  disk_.SetSize(kChunkBytes * 3 / 2);
  ASSERT_TRUE(Write(0).ok());
  ASSERT_TRUE(Write(1).ok());
  EXPECT_TRUE(Read(0).empty());
  EXPECT_EQ(disk_.BytesInFiles(), 0U);
}

TEST_F(SpillStoreTest, ACorruptChunkIsLostAndAnIoErrorIsReported) {
  ASSERT_TRUE(Write(0).ok());
  disk_.Arm({.kinds = {OperationKind::kRead}, .wrong_bit = 9000});
  EXPECT_TRUE(Read(0).empty());
  disk_.Arm({.kinds = {OperationKind::kWrite}});
  EXPECT_FALSE(Write(1).ok());
}

}  // namespace
}  // namespace lockstep::sim
