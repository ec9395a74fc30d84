// Values in state.db: loading, compression, scrubbing and space reclamation.

#include <gtest/gtest.h>

#include <cstdint>
#include <filesystem>
#include <optional>
#include <string>
#include <vector>

#include "core/base/compression.h"
#include "storage/node_store.h"
#include "storage/snapshot/chunk_compression.h"
#include "storage/snapshot/state_reader.h"
#include "storage/sqlite/sqlite.h"
#include "tests/core/kv/log.h"
#include "tests/storage/models.h"
#include "tests/storage/temporary_folder.h"

namespace lockstep::storage {
namespace {

class StateValuesTest : public testing::Test {
 protected:
  StateValuesTest() { EXPECT_EQ(Open(Data::kIndex), absl::OkStatus()); }

  absl::Status Open(Data data) {
    store_.reset();
    absl::StatusOr<NodeStore> store = NodeStore::Open(
        directory_.path(), "", kTestIdentity, {}, Expect::kFilesOrNone, kPageBytesDefault, data);
    if (!store.ok()) return store.status();
    store_.emplace(*std::move(store));
    return absl::OkStatus();
  }

  // Returns the row ID.
  std::uint64_t Put(const std::string& key, const std::string& value) {
    logged_.Transact(kv::PutTransaction(key, value));
    return logged_.machine.store().history().Find(key)->row_id();
  }
  void Checkpoint() { ASSERT_EQ(state().Apply(logged_.machine.TakeDelta()), absl::OkStatus()); }

  // Puts a random value of `bytes` to each of `keys` keys, and writes a checkpoint.
  void Fill(int keys, std::size_t bytes) {
    for (int i = 0; i < keys; ++i) Put(std::to_string(i), DrawBytes(random_, bytes));
    Checkpoint();
  }

  void ExecuteOnClosedFile(const char* sql) {
    store_.reset();
    auto connection = Connection::Open(directory_ / "state.db", "", Connection::Mode::kExisting);
    ASSERT_EQ((*connection)->Execute(sql), absl::OkStatus());
  }

  StateStore& state() { return store_->state(); }
  std::uint64_t FileBytes() const { return std::filesystem::file_size(directory_ / "state.db"); }

  TemporaryFolder directory_;
  kv::LoggedMachine logged_;
  Random random_{1};
  std::optional<NodeStore> store_;
};

TEST_F(StateValuesTest, AreLoadedByRowIdAndEmptyForMissingRows) {
  std::vector<std::uint64_t> rows = {1};
  std::vector<Bytes> values = {{}};
  for (int i = 0; i < 200; ++i) {
    values.emplace_back(DrawBytes(random_, random_.Below(i % 10 == 0 ? 90'000 : 900)));
    rows.push_back(Put(std::to_string(i), values.back()));
    rows.push_back(rows.back() + 1);
    values.emplace_back();
  }
  Checkpoint();
  for (std::size_t loader = 0; loader < kLoaders; ++loader) {
    EXPECT_EQ(state().LoadValues(rows, loader).value(), values);
  }
}

TEST_F(StateValuesTest, AreCompressed) {
  for (int i = 0; i < 500; ++i) Put(std::to_string(i), std::string(10'000, 'v'));
  Checkpoint();
  store_.reset();
  EXPECT_LT(FileBytes(), 500 * 10'000 / 20);
}

TEST_F(StateValuesTest, OnlyAnIndexOnlyStartMissesCorruption) {
  std::uint64_t last = 0;
  for (int i = 0; i < 50; ++i) last = Put(std::to_string(i), DrawBytes(random_, 10'000));
  Checkpoint();
  ExecuteOnClosedFile(
      "UPDATE values_a SET content = substr(content, 2) WHERE id = (SELECT max(id) FROM values_a)");
  EXPECT_TRUE(absl::IsDataLoss(Open(Data::kMachine)));
  EXPECT_TRUE(absl::IsDataLoss(Open(Data::kIndexIfLarge)));
  ASSERT_EQ(Open(Data::kIndex), absl::OkStatus());
  const std::shared_ptr<kv::Machine> machine = store_->TakeStored().machine;
  EXPECT_EQ(machine->summary(), logged_.machine.summary());
  EXPECT_FALSE(machine->store().history().Find("0")->has_value());
  EXPECT_TRUE(absl::IsDataLoss(state().LoadValues({&last, 1}).status()));

  int steps = 1;
  absl::Status scrub;
  while (steps < 20 && (scrub = state().Maintain({.scrub_bytes = 100'000}).status()).ok()) ++steps;
  EXPECT_EQ(steps, 5) << "each step resumes after the previous one";
  EXPECT_NE(scrub.message().find("table values_a"), std::string::npos) << scrub;
}

TEST_F(StateValuesTest, AScrubPassFindsCorruptionWhereverItBegins) {
  Fill(50, 10'000);
  ExecuteOnClosedFile(
      "UPDATE values_a SET content = substr(content, 2) "
      "WHERE id = (SELECT id FROM values_a ORDER BY id LIMIT 1 OFFSET 8)");
  int found_by_first_step = 0;
  for (std::uint64_t origin = 0; origin < 25; ++origin) {
    ASSERT_EQ(Open(Data::kIndex), absl::OkStatus());
    const Maintenance step{.scrub_bytes = 50'000, .scrub_origin = origin};
    absl::StatusOr<MaintenanceResult> result = state().Maintain(step);
    found_by_first_step += result.ok() ? 0 : 1;
    while (result.ok() && !result->ends_pass) result = state().Maintain(step);
    EXPECT_TRUE(absl::IsDataLoss(result.status())) << origin;
  }
  EXPECT_GT(found_by_first_step, 0) << "a node that restarts after each step finds it too";
}

TEST_F(StateValuesTest, AScrubPassEndsAlthoughWritesAreFaster) {
  Fill(20, 10'000);
  for (const std::uint64_t origin : {0U, 3U}) {
    const std::uint64_t rows = logged_.machine.revision().value;
    std::uint64_t steps = 1;
    while (!state().Maintain({.scrub_bytes = 50'000, .scrub_origin = origin}).value().ends_pass) {
      ASSERT_LE(++steps, rows / 5 + 2);
      for (int i = 0; i < 10; ++i) {
        Put("new" + std::to_string(logged_.machine.revision().value), DrawBytes(random_, 10'000));
      }
      Checkpoint();
    }
    EXPECT_GE(steps, rows / 5);
  }
}

TEST_F(StateValuesTest, MaintenanceReportsWorkUntilAllSpaceIsFreed) {
  Fill(200, 10'000);
  auto reader = StateReader::Open(directory_ / "state.db", "").value();
  Fill(200, 10);
  for (int step = 0; step < 10; ++step) EXPECT_TRUE(state().Maintain({}).value().has_space_to_free);
  reader.reset();
  for (int step = 0; state().Maintain({}).value().has_space_to_free; ++step) ASSERT_LT(step, 10);
  EXPECT_EQ(std::filesystem::file_size(directory_ / "state.db-wal"), 0U);
  EXPECT_LT(FileBytes(), 500'000U);
}

TEST_F(StateValuesTest, FreedSpaceIsReusedAndTheFileShrinks) {
  Fill(1000, 10'000);
  Fill(1000, 10'000);
  const std::uint64_t full = FileBytes();
  Fill(1000, 10'000);
  EXPECT_LT(FileBytes(), full + full / 10);
  Fill(1000, 10);
  for (int step = 0; step < 4; ++step) ASSERT_EQ(state().Maintain({}).status(), absl::OkStatus());
  EXPECT_EQ(std::filesystem::file_size(directory_ / "state.db-wal"), 0U);
  EXPECT_LT(FileBytes(), full / 10);
  EXPECT_EQ(Open(Data::kMachine), absl::OkStatus());
}

TEST_F(StateValuesTest, AStepOfShrinkingCopiesAboutItsLimit) {
  constexpr std::uint64_t kLimit = 1 << 20;
  Fill(1000, 10'000);
  Fill(1000, 10'000);  // at the end of the file
  ASSERT_EQ(state().EmptyWal(), absl::OkStatus());
  const std::uint64_t full = FileBytes();
  EXPECT_TRUE(state().Maintain({.copied_bytes_max = kLimit}).value().has_copied_much);
  EXPECT_LE(FileBytes(), full - kLimit / 2);
  EXPECT_GE(FileBytes(), full - 2 * kLimit);
  ASSERT_EQ(Open(Data::kRows), absl::OkStatus());
  EXPECT_EQ(store_->TakeStored().image, logged_.machine.ToImage());
}

TEST_F(StateValuesTest, AStepDropsMoreFreePagesThanItMayCopy) {
  constexpr std::uint64_t kLimit = 512 << 10;
  Fill(1000, 10'000);
  Fill(1000, 0);
  ASSERT_EQ(state().EmptyWal(), absl::OkStatus());
  const std::uint64_t full = FileBytes();
  ASSERT_EQ(state().Maintain({.copied_bytes_max = kLimit}).status(), absl::OkStatus());
  EXPECT_LT(FileBytes(), full - 3 * kLimit);
}

TEST_F(StateValuesTest, FreeBytesFollowEachCommitAndHoldNoReadLock) {
  Fill(100, 10'000);
  EXPECT_LT(state().Space().value().reusable_bytes, 100'000U);
  Fill(100, 10);
  EXPECT_GT(state().Space().value().reusable_bytes, 900'000U);
  EXPECT_EQ(state().EmptyWal(), absl::OkStatus());
  Fill(100, 10'000);
  EXPECT_LT(state().Space().value().reusable_bytes, 100'000U);
}

TEST_F(StateValuesTest, AReaderSuspendsShrinkingAndReuse) {
  Fill(200, 10'000);
  EXPECT_GT(state().Space().value().pending_bytes, 2'000'000U);
  ASSERT_EQ(state().EmptyWal(), absl::OkStatus());
  EXPECT_EQ(state().Space().value().pending_bytes, 0U);

  auto reader = StateReader::Open(directory_ / "state.db", "").value();
  for (int i = 0; i < 100; ++i) Put(std::to_string(i), "");
  Checkpoint();
  const std::uint64_t pinned = state().size_bytes();
  for (int step = 0; step < 5; ++step) ASSERT_EQ(state().Maintain({}).status(), absl::OkStatus());
  EXPECT_EQ(state().size_bytes(), pinned);
  EXPECT_EQ(state().Space().value().reusable_bytes, 0U);

  reader.reset();
  ASSERT_EQ(state().Maintain({}).status(), absl::OkStatus());
  EXPECT_LT(FileBytes(), 1'200'000U);
}

TEST_F(StateValuesTest, ScatteredDeletesFreeSpaceInStepsThatFitTheDisk) {
  constexpr std::uint64_t kDiskFreeBytes = 400'000;
  Fill(2000, 2000);
  ASSERT_EQ(state().EmptyWal(), absl::OkStatus());
  const auto wal_bytes = [&] { return std::filesystem::file_size(directory_ / "state.db-wal"); };
  for (int i = 0; i < 2000; ++i) {
    if (i % 5 != 0) logged_.Transact(kv::DeleteTransaction(std::to_string(i)));
  }
  state().SetDiskFreeBytes(kDiskFreeBytes);
  Checkpoint();
  EXPECT_LT(wal_bytes(), kDiskFreeBytes);

  ASSERT_EQ(Open(Data::kIndex), absl::OkStatus());  // reclamation resumes after a restart
  state().SetDiskFreeBytes(kDiskFreeBytes);
  for (int step = 0; FileBytes() > 2'000'000; ++step) {
    ASSERT_LT(step, 100);
    ASSERT_EQ(state().Maintain({}).status(), absl::OkStatus());
    ASSERT_LT(wal_bytes(), kDiskFreeBytes);
  }
  ASSERT_EQ(Open(Data::kRows), absl::OkStatus());
  EXPECT_EQ(store_->TakeStored().image, logged_.machine.ToImage());
}

TEST_F(StateValuesTest, SnapshotsOfAnyClusterVersionAreCompressed) {
  std::uint64_t view = 0;
  for (const std::uint32_t version : {1U, raft::kRulesKnown}) {
    logged_.SetRules(version);
    Put("key", std::string(100'000, 'v'));
    Checkpoint();
    const raft::SnapshotPart chunk =
        state().ReadPart({.peer = {1}, .view = ++view, .offset = 0, .bytes_max = 1 << 20}).value();
    EXPECT_LT(chunk.data.size(), 1000U);
    std::string error;
    EXPECT_EQ(UnpackChunk(chunk, &error), logged_.machine.ToImage()) << error;
  }
}

TEST_F(StateValuesTest, ASnapshotChunkOfSmallRowsStaysWithinItsLimit) {
  for (int i = 0; i < 2000; ++i) Put(std::to_string(i), "");
  Checkpoint();
  const raft::SnapshotPart chunk =
      state().ReadPart({.peer = {1}, .view = 1, .offset = 0, .bytes_max = 10'000}).value();
  std::string plain;
  ASSERT_TRUE(Decompress(chunk.data.view(), 1 << 20, &plain));
  EXPECT_NEAR(static_cast<double>(plain.size()), 10'000, 500);
}

TEST(CompressionTest, RejectsTruncatedOrOversizedFrames) {
  const std::string bytes(1000, 'v');
  std::string frame;
  Compress(bytes, &frame);
  EXPECT_TRUE(IsCompressed(frame));
  EXPECT_FALSE(IsCompressed(bytes));
  std::string decompressed;
  ASSERT_TRUE(Decompress(frame, 1000, &decompressed));
  EXPECT_EQ(decompressed, bytes);
  EXPECT_FALSE(Decompress(frame, 999, &decompressed));
  EXPECT_FALSE(Decompress(frame.substr(0, frame.size() - 1), 1000, &decompressed));
  EXPECT_FALSE(Decompress("", 1000, &decompressed));
}

}  // namespace
}  // namespace lockstep::storage
