#include "storage/log/batch_file.h"

#include <gtest/gtest.h>
#include <rapidcheck.h>
#include <rapidcheck/gtest.h>

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "core/random.h"
#include "storage/file/little_endian.h"
#include "tests/storage/models.h"
#include "tests/storage/temporary_folder.h"

namespace lockstep::storage {
namespace {

// SQLite's VFS gives a file beside a database the same owner and mode.
const std::map<std::string, std::string> kDatabase = {{"log.db", ""}};

using Batches = std::map<std::uint64_t, std::string>;

absl::StatusOr<Batches> ReadBatches(const std::string& path, std::uint64_t owner = 7) {
  const absl::StatusOr<BatchFile> file = BatchFile::Open(path, "", owner);
  if (!file.ok()) {
    return file.status();
  }
  Batches found;
  const absl::Status status = file->Read([&](std::uint64_t number, std::string_view content) {
    found[number] = content;
    return absl::OkStatus();
  });
  return status.ok() ? absl::StatusOr<Batches>(found) : status;
}

BatchFile Reopen(const std::string& path) {
  absl::StatusOr<BatchFile> file = BatchFile::Open(path, "", 7);
  EXPECT_TRUE(file.ok()) << file.status();
  EXPECT_EQ(file->MakeDurable(), absl::OkStatus());
  return *std::move(file);
}

// Adds batches of random sizes and frees old ones. After each step, exactly the needed batches are read.
RC_GTEST_PROP(BatchFileTest, KeepsExactlyTheNeededBatches, (std::uint64_t seed)) {
  Random random(seed);
  const TemporaryFolder directory;
  directory.Restore(kDatabase);
  const std::string path = directory / "log.db-entries";
  Batches needed;
  std::optional<BatchFile> file(*BatchFile::Create(path, "", 7));
  for (int i = 0; i < 30; ++i) {
    const std::uint64_t number = file->next_number();
    const std::string content =
        DrawBytes(random, random.Below(random.Chance(1, 10) ? 200'000 : 1000));
    const std::uint64_t first =
        needed.empty() ? number
                       : needed.begin()->first + random.Below(number - needed.begin()->first + 1);
    needed[number] = content;
    RC_ASSERT(file->Add(content, first) == absl::OkStatus());
    needed.erase(needed.begin(), needed.lower_bound(first));
    const Batches found = *ReadBatches(path);
    RC_ASSERT(found == needed);
    if (random.Chance(1, 5)) {
      file.reset();
      file.emplace(Reopen(path));
    }
  }
}

TEST(BatchFileTest, StopsGrowing) {
  const TemporaryFolder directory;
  directory.Restore(kDatabase);
  BatchFile file = *BatchFile::Create(directory / "log.db-entries", "", 7);
  std::uint64_t early = 0;
  for (std::uint64_t i = 1; i <= 2000; ++i) {
    ASSERT_TRUE(file.Add(std::string(3000, 'x'), i < 50 ? 1 : i - 49).ok());
    early = i == 200 ? file.size_bytes() : early;
  }
  EXPECT_EQ(file.size_bytes(), early);
  EXPECT_LT(early, 3000 * 50 * 3 / 2);
}

TEST(BatchFileTest, PreallocatesOnlyAfterSmallBatches) {
  const TemporaryFolder directory;
  directory.Restore(kDatabase);
  BatchFile file = *BatchFile::Create(directory / "log.db-entries", "", 7);
  ASSERT_TRUE(file.Add(std::string(1'000'000, 'x'), 1).ok());
  EXPECT_LT(file.size_bytes(), 1'100'000U);
  ASSERT_TRUE(file.Add(std::string(10'000, 'x'), 1).ok());
  EXPECT_GT(file.size_bytes(), 1'200'000U);
}

class CorruptBatchTest : public testing::Test {
 protected:
  CorruptBatchTest() {
    directory_.Restore(kDatabase);
    BatchFile file = *BatchFile::Create(path_, "", 7);
    for (int i = 1; i <= 5; ++i) {
      EXPECT_TRUE(file.Add(std::string(700, static_cast<char>('0' + i)), i < 4 ? 1 : 3).ok());
    }
    bytes_ = directory_.Contents().at("log.db-entries");
  }

  // Reads the file once for each block of the batch filled with `letter`, with that block reverted to unused space.
  std::vector<absl::StatusOr<Batches>> ReadWithout(char letter) {
    std::vector<absl::StatusOr<Batches>> outcomes;
    for (std::size_t block = 0; block < bytes_.size(); block += 512) {
      if (bytes_[block + 100] == letter) {
        std::string torn = bytes_;
        torn.replace(block, 512, bytes_, 0, 512);
        WriteFile(torn);
        outcomes.push_back(ReadBatches(path_));
      }
    }
    EXPECT_EQ(outcomes.size(), 2U);
    return outcomes;
  }

  void WriteFile(const std::string& bytes) {
    directory_.Restore({{"log.db", ""}, {"log.db-entries", bytes}});
  }

  void ExpectCorruptionIsFoundInEveryBlock(const std::string& bytes) {
    for (std::size_t block = 0; block < bytes.size(); block += 512) {
      std::string flipped = bytes;
      flipped[block + 30] ^= 1;
      for (const std::string& corrupt : {flipped, std::string(bytes).replace(block, 512, 512, '\0'),
                                         bytes.substr(0, block), bytes.substr(0, block + 511)}) {
        WriteFile(corrupt);
        EXPECT_TRUE(absl::IsDataLoss(ReadBatches(path_).status())) << "at byte " << block;
      }
    }
  }

  TemporaryFolder directory_;
  const std::string path_ = directory_ / "log.db-entries";
  std::string bytes_;
};

TEST_F(CorruptBatchTest, AnIncompleteLastBatchIsATornWrite) {
  for (const auto& outcome : ReadWithout('5')) {
    ASSERT_TRUE(outcome.ok()) << outcome.status();
    EXPECT_EQ(outcome->size(), 2U);
    EXPECT_EQ(outcome->rbegin()->first, 4U);
  }
}

TEST_F(CorruptBatchTest, AnIncompleteEarlierBatchIsCorruptionIfNeeded) {
  for (const auto& outcome : ReadWithout('4')) {
    EXPECT_TRUE(absl::IsDataLoss(outcome.status())) << outcome.status();
    EXPECT_NE(outcome.status().message().find("batch 4 is corrupt"), std::string::npos);
  }
  for (const auto& outcome : ReadWithout('2')) {
    EXPECT_TRUE(outcome.ok()) << outcome.status();
  }
}

// A write torn by a power failure may have left blocks with its batch number in the file.
TEST_F(CorruptBatchTest, ABatchNumberIsNotReused) {
  ReadWithout('5');
  {
    BatchFile file = Reopen(path_);
    EXPECT_EQ(file.next_number(), 6U);
    ASSERT_TRUE(file.Add("more", 4).ok());
  }
  const Batches found = *ReadBatches(path_);
  EXPECT_EQ(found.size(), 2U);
  EXPECT_EQ(found.at(6), "more");
}

TEST_F(CorruptBatchTest, CorruptionIsNeverATornWrite) {
  ExpectCorruptionIsFoundInEveryBlock(bytes_);
}

TEST_F(CorruptBatchTest, ZerosAfterTheRecordedSizeAreATornWrite) {
  const Batches before = *ReadBatches(path_);
  WriteFile(bytes_ + std::string(4096, '\0'));
  Reopen(path_);
  EXPECT_EQ(*ReadBatches(path_), before);
  ExpectCorruptionIsFoundInEveryBlock(directory_.Contents().at("log.db-entries"));
}

// Builds the file as release 0.2 wrote it: without size blocks, and with a needed batch in block 0.
TEST_F(CorruptBatchTest, AFileWithoutARecordedSizeGetsOne) {
  const Batches before = *ReadBatches(path_);
  std::string old;
  for (std::size_t block = 0; block < bytes_.size(); block += 512) {
    const char* batch = &bytes_[block + 4];
    if (before.contains(TakeNumber<8>(&batch))) {
      old.append(bytes_, block, 512);
    }
  }
  for (const std::size_t unused_bytes : {0, 2048}) {
    WriteFile(old + std::string(unused_bytes, '\0'));
    {
      BatchFile file = Reopen(path_);
      EXPECT_EQ(*ReadBatches(path_), before);
      ASSERT_TRUE(file.Add("six", 3).ok());
      ASSERT_TRUE(file.Add("seven", 6).ok());
    }
    EXPECT_EQ(*ReadBatches(path_), (Batches{{6, "six"}, {7, "seven"}}));
    ExpectCorruptionIsFoundInEveryBlock(directory_.Contents().at("log.db-entries"));
  }
}

TEST_F(CorruptBatchTest, AForeignOrMissingFileIsDataLoss) {
  EXPECT_TRUE(absl::IsDataLoss(ReadBatches(path_, 8).status()));
  EXPECT_TRUE(absl::IsDataLoss(ReadBatches(directory_ / "log.db-none").status()));
}

}  // namespace
}  // namespace lockstep::storage
