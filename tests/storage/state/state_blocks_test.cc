#include "storage/state/state_blocks.h"

#include <gtest/gtest.h>

#include <iterator>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "core/random.h"
#include "storage/sqlite/sqlite.h"
#include "storage/state/state_rows.h"
#include "storage/state/state_tables.h"
#include "tests/storage/models.h"
#include "tests/storage/temporary_folder.h"

namespace lockstep::storage {
namespace {

void AssertOk(const absl::Status& status) { ASSERT_TRUE(status.ok()) << status; }

// A database with the state tables, and a std::map as the model of their rows.
class BlocksTest : public testing::Test {
 protected:
  BlocksTest() {
    connection_ = *Connection::Open(directory_ / "blocks", "", Connection::Mode::kCreate);
    AssertOk(connection_->SetPragma("journal_mode", "WAL", "wal"));
    for (const Format::Table& table : StateFormat().tables) {
      AssertOk(connection_->Execute(table.sql));
    }
    connection_->CountWalPages();
    files_ = std::make_unique<ValueFileSet>(*connection_);
    writer_ = std::make_unique<BlockWriter>(*connection_, Side::kA, files_.get());
  }

  // Returns the number of pages written to the database.
  std::uint64_t Apply(const kv::Delta& delta) {
    for (const std::uint64_t id : delta.removed) rows_.erase(id);
    for (const kv::Row& row : delta.changed) rows_[row.id] = row.content;
    for (const kv::Row& row : delta.added) rows_[row.id] = row.content;
    AssertOk(connection_->CheckpointWal());
    AssertOk(connection_->Execute("BEGIN"));
    AssertOk(writer_->Apply(delta));
    AssertOk(connection_->Execute("COMMIT"));
    return static_cast<std::uint64_t>(connection_->wal_pages());
  }

  std::uint64_t Add(std::uint64_t first_id, std::uint64_t count, std::size_t bytes) {
    kv::Delta delta;
    for (std::uint64_t i = 0; i < count; ++i) {
      delta.added.push_back({first_id + i, std::string(bytes, 'x')});
    }
    return Apply(delta);
  }

  absl::StatusOr<StoredRows> Read() { return ReadRows(*connection_, Side::kA, rows_.size()); }

  void ExpectRowsMatchModel() {
    const absl::StatusOr<StoredRows> stored = Read();
    ASSERT_TRUE(stored.ok()) << stored.status();
    std::vector<kv::Row> expected;
    for (const auto& [id, content] : rows_) expected.push_back({id, content});
    EXPECT_EQ(stored->rows, expected);
  }

  // Returns the bytes of all blocks per byte of live rows.
  double SpaceAmplification() {
    std::size_t bytes = 0;
    std::size_t in_use = 0;
    const StateBlockMap blocks = Read()->blocks;
    for (const auto& [id, block] : blocks) {
      bytes += block.bytes;
      in_use += block.bytes_in_use;
    }
    return static_cast<double>(bytes) / static_cast<double>(in_use);
  }

  TemporaryFolder directory_;
  std::unique_ptr<Connection> connection_;
  std::unique_ptr<ValueFileSet> files_;
  std::unique_ptr<BlockWriter> writer_;
  std::map<std::uint64_t, std::string> rows_;
};

TEST_F(BlocksTest, MatchAMapUnderRandomChanges) {
  Random random(1);
  std::uint64_t next = 1;
  for (int round = 0; round < 150; ++round) {
    kv::Delta delta;
    for (const auto& [id, content] : rows_) {
      if (random.Chance(1, 5)) {
        delta.removed.push_back(id);
      } else if (random.Chance(1, id < kSecondHalf ? 100 : 5)) {
        delta.changed.push_back({id, DrawBytes(random, random.Below(2000))});
      }
    }
    for (const std::uint64_t half : {std::uint64_t{0}, kSecondHalf}) {
      const std::uint64_t rows = random.Below(half == 0 ? 400 : 10);
      for (std::uint64_t i = 0; i < rows; ++i) {
        next += 1 + random.Below(3);
        delta.added.push_back({half + next, DrawBytes(random, random.Below(500))});
      }
    }
    Apply(delta);
    if (round % 10 == 0) {  // simulates a restart
      absl::StatusOr<StoredRows> stored = Read();
      ASSERT_TRUE(stored.ok()) << stored.status();
      writer_ = std::make_unique<BlockWriter>(*connection_, Side::kA, files_.get());
      writer_->Resume(std::move(stored->blocks));
      ExpectRowsMatchModel();
    }
  }
  ExpectRowsMatchModel();
  ASSERT_GT(rows_.size(), 100U);

  RowReader reader(*connection_, Side::kA);
  for (auto row = rows_.begin(); row != rows_.end(); ++row) {
    reader.Start(row->first);
    const absl::StatusOr<bool> more = reader.Next();
    ASSERT_TRUE(more.ok()) << more.status();
    ASSERT_EQ(*more, std::next(row) != rows_.end());
    if (*more) {
      EXPECT_EQ(reader.row().id, std::next(row)->first);
    }
  }
}

TEST_F(BlocksTest, ScatteredRemovalsRewriteNoBlock) {
  const std::uint64_t all = Add(1, 10'000, 300);
  kv::Delta delta;
  for (std::uint64_t id = 1; id <= 10'000; id += 110) {
    delta.removed.push_back(id);
  }
  EXPECT_LT(Apply(delta), all / 50);
  ExpectRowsMatchModel();
}

TEST_F(BlocksTest, ReclaimTheSpaceOfRemovedRows) {
  Add(1, 5'000, 300);
  Random random(1);
  while (rows_.size() > 300) {
    kv::Delta delta;
    for (const auto& [id, content] : rows_) {
      if (random.Chance(1, 6)) delta.removed.push_back(id);
    }
    Apply(delta);
    EXPECT_LE(SpaceAmplification(), 3.5);
  }
  ExpectRowsMatchModel();
}

// Removed rows count by their size, not by their number.
TEST_F(BlocksTest, ReclaimTheSpaceOfLargeRowsBetweenSmallOnes) {
  kv::Delta delta;
  kv::Delta later;
  for (std::uint64_t id = 1; id <= 1'000; ++id) {
    delta.added.push_back({id, std::string(id % 10 == 0 ? 25'000 : 10, 'x')});
    if (id % 10 == 0) later.removed.push_back(id);
  }
  Apply(delta);
  Apply(later);
  EXPECT_LE(SpaceAmplification(), 4);
  ExpectRowsMatchModel();
}

TEST_F(BlocksTest, ManySmallCheckpointsLeaveFewBlocks) {
  for (std::uint64_t id = 1; id <= 3'000; ++id) Add(id, 1, 100);
  EXPECT_LE(Read()->blocks.size(), 3'000 * 116 / (32 << 10) + 10);
  ExpectRowsMatchModel();
}

TEST_F(BlocksTest, ACorruptionErrorNamesTheTable) {
  Add(1, 200, 300);
  kv::Delta delta;
  delta.removed = {5, 7};
  Apply(delta);
  for (const char* change : {"UPDATE gone_a SET rows = x'00'", "UPDATE gone_a SET rows = x''",
                             "UPDATE gone_a SET checksum = checksum + 1"}) {
    AssertOk(connection_->Execute("BEGIN"));
    AssertOk(connection_->Execute(change));
    EXPECT_EQ(Read().status().code(), absl::StatusCode::kDataLoss) << change;
    EXPECT_NE(Read().status().message().find("table gone_a"), std::string::npos) << Read().status();
    AssertOk(connection_->Execute("ROLLBACK"));
  }
  AssertOk(connection_->Execute("DELETE FROM gone_a"));
  EXPECT_EQ(Read().status().code(), absl::StatusCode::kDataLoss);
  EXPECT_FALSE(writer_->Apply(delta).ok()) << "the rows are already removed";
}

}  // namespace
}  // namespace lockstep::storage
