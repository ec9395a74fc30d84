// Value files: writing, loading, cleaning, corruption, and a fault at every disk operation.

#include <gtest/gtest.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/base/compression.h"
#include "core/kv/command/compressed_value.h"
#include "sim/disk/disk.h"
#include "sim/disk/remains.h"
#include "sim/disk/vfs.h"
#include "storage/node_store.h"
#include "storage/snapshot/chunk_compression.h"
#include "storage/state/merged_delta.h"
#include "storage/state/value_file.h"
#include "storage/status.h"
#include "tests/core/kv/log.h"
#include "tests/sim/disk/storage_workload.h"
#include "tests/storage/models.h"

namespace lockstep::sim {
namespace {

class ValueFilesTest : public testing::Test {
 protected:
  using Numbers = std::vector<std::uint32_t>;
  static constexpr char kFirstFile[] = "state.db-values_000001";
  static constexpr std::uint64_t kFileBytesMin = 3000;

  ValueFilesTest() {
    logged_.SetRules(raft::kOldestServedVersion);
    EXPECT_EQ(Open(), absl::OkStatus());
  }

  absl::Status Open(storage::Data data = storage::Data::kRows) {
    store_.reset();
    LOCKSTEP_ASSIGN_OR_RETURN(
        storage::NodeStore store,
        storage::NodeStore::Open("", vfs_.name(), kIdentity, {}, storage::Expect::kFilesOrNone,
                                 storage::kPageBytesDefault, data));
    store_.emplace(std::move(store)).state().UseValueFiles(kFileBytesMin);
    return absl::OkStatus();
  }
  storage::StateStore& state() { return store_->state(); }

  // Returns the row ID.
  std::uint64_t Put(int key, const std::string& value) {
    kv::Transaction put = kv::PutTransaction(std::to_string(key), value);
    kv::CompressValues(put, kv::kCompressedBytesMin);
    logged_.Transact(std::move(put));
    return logged_.machine.store().history().Find(std::to_string(key))->row_id();
  }
  // Gives the keys [first, end) random values, and compacts the history.
  kv::Delta Overwrite(int first, int end, std::size_t bytes) {
    for (int key = first; key < end; ++key) Put(key, storage::DrawBytes(random_, bytes));
    Put(-1, "");
    logged_.Apply(kv::Compact{logged_.machine.revision()});
    while (logged_.machine.store().history().is_sweeping()) logged_.Transact({});
    return logged_.machine.TakeDelta();
  }
  void Store(const kv::Delta& delta) { ASSERT_EQ(state().Apply(delta), absl::OkStatus()); }

  Numbers Files() const {
    Numbers numbers;
    for (const std::string& name : disk_.List()) {
      if (const auto number = storage::ValueFileNumber(name)) numbers.push_back(*number);
    }
    return numbers;
  }
  Numbers FilesAfter(const Maintenance& maintenance) {
    EXPECT_EQ(state().Maintain(maintenance).status(), absl::OkStatus());
    return Files();
  }
  void ExpectIntactAfterRestart() {
    ASSERT_EQ(Open(), absl::OkStatus());
    EXPECT_EQ(store_->TakeStored().image, logged_.machine.ToImage());
  }

  // Writes, cleans and deletes files, with a fault one operation later each time. Each checkpoint must be atomic, and
  // durable once it is acknowledged, and the next process must be able to continue.
  void FailEverywhere(const std::function<void(Disk&, std::uint64_t)>& arm) {
    Store(Overwrite(0, 20, 2000));
    store_.reset();
    std::vector<kv::Image> images = {logged_.machine.ToImage()};
    std::vector<kv::Delta> deltas;
    for (const int end : {17, 20, 2}) {
      deltas.push_back(Overwrite(0, end, 2000));
      images.push_back(logged_.machine.ToImage());
    }
    // Returns the number of deltas that are acknowledged.
    const auto run = [&](storage::StateStore& to, std::size_t done) {
      to.UseValueFiles(kFileBytesMin);
      while (done < deltas.size() && to.Maintain({}).ok() && to.Apply(deltas[done]).ok()) ++done;
      return done;
    };
    bool has_failed = true;
    for (std::uint64_t nth = 1; has_failed; ++nth) {
      SCOPED_TRACE(nth);
      const std::unique_ptr<Disk> disk = disk_.Clone();
      const Vfs vfs(*disk, "failing", Random(2));
      storage::NodeStore store = storage::NodeStore::Open("", vfs.name(), kIdentity).value();
      arm(*disk, nth);
      const std::size_t done = run(store.state(), 0);
      has_failed = disk->crashed() || disk->has_failed();
      ASSERT_TRUE(has_failed || (done == deltas.size() && !disk->Exists(kFirstFile)));
      for (const CrashMode mode : {CrashMode::kDropAll, CrashMode::kKeepAll, CrashMode::kRandom}) {
        const std::unique_ptr<Disk> crashed = disk->Clone();
        crashed->Crash(random_, mode);
        crashed->StartProcess();
        const Vfs next_vfs(*crashed, "next", Random(3));
        {
          auto next = storage::NodeStore::Open("", next_vfs.name(), kIdentity);
          ASSERT_EQ(next.status(), absl::OkStatus());
          const kv::Image image = next->TakeStored().image;
          const std::size_t found = image == images[done] ? done : done + 1;
          ASSERT_EQ(image, images.at(found));
          ASSERT_EQ(run(next->state(), found), deltas.size());
        }
        ASSERT_EQ(storage::LockNodeFiles("", next_vfs.name(), kIdentity).value().stored.image,
                  images.back());
      }
    }
  }

  static absl::StatusOr<storage::DefragmentResult> Defragment(storage::StateStore& store) {
    absl::StatusOr<storage::DefragmentResult> result = storage::DefragmentResult::kInProgress;
    for (int step = 0;
         step < 200 && result.ok() && *result == storage::DefragmentResult::kInProgress; ++step) {
      result = store.Defragment();
    }
    return result;
  }
  // Stores values in state.db and in value files, among others that stay, and compacts them.
  std::vector<std::string> StoreCompactedSecrets(int count) {
    std::vector<std::string> secrets;
    for (int key = 0; key < count; ++key) {
      Put(key, secrets.emplace_back(storage::DrawBytes(random_, 1000)));
      Store(Overwrite(count + key, count + key + 1, key % 4 == 0 ? 4000 : 1000));
    }
    Store(Overwrite(0, count, 0));
    EXPECT_NE(FileWithRemainsOf(disk_, secrets), "");
    return secrets;
  }

  Disk disk_;
  const Vfs vfs_{disk_, "values", Random(1)};
  Random random_{1};
  kv::LoggedMachine logged_;
  std::optional<storage::NodeStore> store_;
};

TEST_F(ValueFilesTest, ARaftSnapshotPinsOnlyItsOwnFiles) {
  Store(Overwrite(0, 20, 2000));
  const raft::PartWanted whole{.peer = NodeId{2}, .view = 1, .bytes_max = 1 << 20};
  const Bytes snapshot = state().ReadPart(whole).value().data;
  for (int i = 0; i < 5; ++i) Store(Overwrite(0, 20, 2000));
  EXPECT_EQ(Files(), (Numbers{1, 5, 6}));

  std::shared_ptr<void> backup = state().PinValueFiles();
  for (int i = 0; i < 3; ++i) Store(Overwrite(0, 20, 2000));
  EXPECT_EQ(Files(), (Numbers{1, 6, 7, 8, 9}));
  backup.reset();
  for (int i = 0; i < 2; ++i) Store(Overwrite(0, 20, 2000));
  EXPECT_EQ(Files(), (Numbers{1, 10, 11}));

  EXPECT_EQ(state().ReadPart(whole).value().data, snapshot);
  disk_.Crash(random_, CrashMode::kRandom);
  store_.reset();
  disk_.StartProcess();
  ExpectIntactAfterRestart();
}

TEST_F(ValueFilesTest, PlainAndCompressedValuesRoundTripThroughManyFiles) {
  std::vector<std::uint64_t> rows;
  std::vector<Bytes> values;
  for (int file = 0; file < 40; ++file) {  // more than stay open
    std::vector<kv::Delta> deltas;
    for (const std::string& value :
         {std::string("small"), std::string(5000, 'v'), std::string(),
          storage::DrawBytes(random_, kFileBytesMin + random_.Below(50'000))}) {
      rows.push_back(Put(file, value));
      std::string loaded = value;
      if (value.starts_with("vvvvv")) {
        Compress(value, &loaded);  // a load returns the frame
      }
      values.emplace_back(loaded);
      deltas.push_back(logged_.machine.TakeDelta());
    }
    Store(storage::Join(std::move(deltas)));
  }
  EXPECT_EQ(Files().size(), 40U);
  EXPECT_EQ(state().LoadValues(rows, 0).value(), values);
  EXPECT_EQ(state().LoadValues(rows, 1).value(), values);
  ExpectIntactAfterRestart();
}

TEST_F(ValueFilesTest, NeedALargeCheckpoint) {
  Store(Overwrite(0, 1, kFileBytesMin - 1));
  EXPECT_EQ(Files(), Numbers{});
}

TEST_F(ValueFilesTest, EachByteIsWrittenOnceAndCounted) {
  const std::uint64_t before = disk_.counters().bytes_written;
  Store(Overwrite(0, 40, 100'000));
  ASSERT_EQ(state().EmptyWal(), absl::OkStatus());
  EXPECT_LT(disk_.counters().bytes_written - before, 4'200'000U);
  EXPECT_EQ(state().Space().value().value_file_bytes, disk_.Content(kFirstFile).size());
  ExpectIntactAfterRestart();
  EXPECT_EQ(state().Space().value().value_file_bytes, disk_.Content(kFirstFile).size());
}

TEST_F(ValueFilesTest, ABusyNodeDefersCleaningWhileMostBytesAreLive) {
  Store(Overwrite(0, 100, 2000));
  Store(Overwrite(0, 90, 2000));
  EXPECT_EQ(FilesAfter({}), (Numbers{1, 2}));
  EXPECT_EQ(FilesAfter({}).front(), 2U);  // no checkpoint since the last step
}

TEST_F(ValueFilesTest, CleaningBeginsBeforeTheDiskIsShort) {
  Store(Overwrite(0, 100, 2000));
  Store(Overwrite(0, 50, 0));
  state().SetDiskFreeBytes(500'000);
  EXPECT_EQ(FilesAfter({}), Numbers{1});
  state().SetDiskFreeBytes(300'000);
  EXPECT_EQ(FilesAfter({}), Numbers{2});
}

TEST_F(ValueFilesTest, AHalfDeadFileIsCleanedOnlyOnAShortDisk) {
  Store(Overwrite(0, 100, 2000));
  Store(Overwrite(0, 50, 0));
  EXPECT_EQ(FilesAfter({}), Numbers{1});
  EXPECT_EQ(FilesAfter({.is_disk_short = true}), Numbers{2});
  EXPECT_EQ(FilesAfter({.is_disk_short = true}), Numbers{2});
  ExpectIntactAfterRestart();
}

TEST_F(ValueFilesTest, CleaningResumesAfterARestartAndWaitsForSpace) {
  Store(Overwrite(0, 100, 10'000));
  Store(Overwrite(0, 80, 0));
  ExpectIntactAfterRestart();
  state().SetDiskFreeBytes(150'000);
  EXPECT_EQ(FilesAfter({}).at(0), 1U);
  state().SetDiskFreeBytes(2'000'000);
  EXPECT_NE(FilesAfter({}).at(0), 1U);
  EXPECT_LT(state().Space().value().value_file_bytes, 300'000U);
  ExpectIntactAfterRestart();
}

TEST_F(ValueFilesTest, ACheckpointCleansInProportionAndTheEmptiestFileFirst) {
  Store(Overwrite(0, 50, 2000));
  Store(Overwrite(50, 100, 2000));
  Store(Overwrite(10, 95, 0));
  Store(Overwrite(100, 102, 2000));
  ASSERT_EQ(state().EmptyWal(), absl::OkStatus());
  EXPECT_EQ(Files(), (Numbers{1, 3}));
  ExpectIntactAfterRestart();
}

TEST_F(ValueFilesTest, AReaderPinsThem) {
  Store(Overwrite(0, 20, 2000));
  Store(Overwrite(20, 40, 2000));
  const kv::Image pinned = logged_.machine.ToImage();
  ASSERT_TRUE(state().ReadPart({.peer = {1}, .view = 1, .offset = 0, .bytes_max = 1}).ok());
  Store(Overwrite(0, 40, 0));
  EXPECT_EQ(FilesAfter({}), (Numbers{1, 2}));
  const auto chunk = state().ReadPart({.peer = {1}, .view = 1, .offset = 0, .bytes_max = 1 << 20});
  std::string error;
  EXPECT_EQ(storage::UnpackChunk(chunk.value(), &error), pinned) << error;
  ASSERT_EQ(state().CloseView(), absl::OkStatus());
  EXPECT_EQ(FilesAfter({}), Numbers{});
}

TEST_F(ValueFilesTest, AnInstalledSnapshotFreesThem) {
  Store(Overwrite(0, 20, 2000));
  const auto chunk = state().ReadPart({.peer = {1}, .view = 1, .offset = 0, .bytes_max = 1 << 20});
  ASSERT_EQ(state().CloseView(), absl::OkStatus());
  ASSERT_NE(state().StorePart(chunk.value()).value().installed, nullptr);
  EXPECT_FALSE(disk_.Exists(kFirstFile));
  ExpectIntactAfterRestart();
}

TEST_F(ValueFilesTest, ACorruptTruncatedOrMissingFileIsDataLoss) {
  Store(Overwrite(0, 40, 2000));
  store_.reset();
  const auto expect_data_loss = [this](storage::Data data) {
    const absl::Status status = Open(data);
    EXPECT_TRUE(absl::IsDataLoss(status)) << status;
    EXPECT_NE(status.message().find(kFirstFile), std::string::npos) << status;
  };
  const std::string intact = disk_.Content(kFirstFile);
  // The magic number, the schema's format, a column's name, and a value.
  for (const std::size_t at :
       std::vector<std::size_t>{0, 47, intact.find("content"), intact.size() - 1}) {
    disk_.Replace(kFirstFile, intact);
    disk_.FlipBit(kFirstFile, 8 * at);
    expect_data_loss(storage::Data::kMachine);
  }
  for (const std::size_t size :
       std::vector<std::size_t>{intact.size() - 100, intact.size() / 2, 50, 0}) {
    disk_.Replace(kFirstFile, intact.substr(0, size));
    expect_data_loss(storage::Data::kMachine);
    expect_data_loss(storage::Data::kIndex);
  }
  ASSERT_EQ(disk_.Delete(kFirstFile), IoResult::kOk);
  expect_data_loss(storage::Data::kMachine);
  expect_data_loss(storage::Data::kIndex);
}

TEST_F(ValueFilesTest, DefragmentationWaitsForReadersAndNeedsSpace) {
  const std::vector<std::string> secrets = StoreCompactedSecrets(40);
  ExpectIntactAfterRestart();
  EXPECT_GT(state().Space().value().dead_bytes, 30'000U);
  state().SetDiskFreeBytes(10'000);
  EXPECT_EQ(Defragment(state()).value(), storage::DefragmentResult::kNoSpace);
  state().SetDiskFreeBytes(400'000);
  ASSERT_TRUE(state().ReadPart({.peer = {1}, .view = 1, .offset = 0, .bytes_max = 1}).ok());
  EXPECT_EQ(Defragment(state()).value(), storage::DefragmentResult::kInProgress);
  ASSERT_EQ(state().CloseView(), absl::OkStatus());
  EXPECT_EQ(Defragment(state()).value(), storage::DefragmentResult::kDone);
  EXPECT_EQ(FileWithRemainsOf(disk_, secrets), "");
  EXPECT_EQ(state().Space().value().dead_bytes, 0U);
  ExpectIntactAfterRestart();
}

TEST_F(ValueFilesTest, DefragmentationReadsNothingWhileItWaits) {
  const std::vector<std::string> secrets = StoreCompactedSecrets(40);
  ASSERT_TRUE(state().ReadPart({.peer = {1}, .view = 1, .offset = 0, .bytes_max = 1}).ok());
  for (int round = 0; round < 3; ++round) {
    Store(Overwrite(100, 110, 500));
    ASSERT_EQ(state().Defragment().value(), storage::DefragmentResult::kInProgress);
    const std::uint64_t read = disk_.counters().bytes_read;
    EXPECT_EQ(Defragment(state()).value(), storage::DefragmentResult::kInProgress);
    EXPECT_EQ(disk_.counters().bytes_read, read);
  }
  ASSERT_EQ(state().CloseView(), absl::OkStatus());
  EXPECT_EQ(Defragment(state()).value(), storage::DefragmentResult::kDone);
  EXPECT_EQ(FileWithRemainsOf(disk_, secrets), "");
}

TEST_F(ValueFilesTest, APowerCutDuringDefragmentationLosesNothing) {
  const std::vector<std::string> secrets = StoreCompactedSecrets(8);
  store_.reset();
  bool is_done = false;
  for (std::uint64_t nth = 1; !is_done; ++nth) {
    SCOPED_TRACE(nth);
    const std::unique_ptr<Disk> disk = disk_.Clone();
    const Vfs vfs(*disk, "failing", Random(2));
    {
      storage::NodeStore store = storage::NodeStore::Open("", vfs.name(), kIdentity).value();
      store.state().UseValueFiles(kFileBytesMin);
      disk->CutPowerAt(nth);
      is_done = Defragment(store.state()).ok() && !disk->crashed();
      disk->Crash(random_, is_done ? CrashMode::kDropAll : CrashMode::kRandom);
    }
    disk->StartProcess();
    EXPECT_TRUE(!is_done || FileWithRemainsOf(*disk, secrets).empty());
    auto next = storage::NodeStore::Open("", vfs.name(), kIdentity);
    ASSERT_EQ(next.status(), absl::OkStatus());
    ASSERT_EQ(next->TakeStored().image, logged_.machine.ToImage());
  }
}

// Release 0.4 stored chunks until the disk was full, as a store does when the free space is unknown.
TEST_F(ValueFilesTest, AStartDiscardsASnapshotThatHasFilledTheDisk) {
  Store(Overwrite(0, 120, 10'000));
  std::vector<raft::SnapshotPart> chunks;
  for (std::uint64_t offset = 0; chunks.size() < 3; offset = chunks.back().next) {
    chunks.push_back(
        state().ReadPart({.peer = {1}, .view = 1, .offset = offset, .bytes_max = 300'000}).value());
  }
  Disk full;
  {
    const Vfs vfs(full, "filling", Random(2));
    storage::NodeStore store = storage::NodeStore::Open("", vfs.name(), kIdentity).value();
    for (const raft::SnapshotPart& chunk : chunks) {
      ASSERT_EQ(store.state().EmptyWal(), absl::OkStatus());
      ASSERT_EQ(store.state().StorePart(chunk).value().rejected, "");
    }
    full.SetRoom(64 << 10);
    ASSERT_TRUE(absl::IsResourceExhausted(store.state().EmptyWal()));
  }
  bool was_cut = true;
  for (std::uint64_t nth = 1; was_cut; ++nth) {
    SCOPED_TRACE(nth);
    const std::unique_ptr<Disk> disk = full.Clone();
    const Vfs vfs(*disk, "full", Random(2));
    disk->SetRoom(1);
    disk->CutPowerAt(nth);
    storage::NodeStore::Open("", vfs.name(), kIdentity).IgnoreError();
    was_cut = disk->crashed();
    disk->Crash(random_, CrashMode::kRandom);
    disk->StartProcess();
    auto next = storage::NodeStore::Open("", vfs.name(), kIdentity);
    ASSERT_EQ(next.status(), absl::OkStatus());
    ASSERT_EQ(next->TakeStored().received, raft::ReceivedParts());
    ASSERT_GT(disk->room() + next->state().Space().value().reusable_bytes, 800'000U);
  }
}

TEST_F(ValueFilesTest, APowerCutLosesNothing) {
  FailEverywhere([](Disk& disk, std::uint64_t nth) { disk.CutPowerAt(nth); });
}

TEST_F(ValueFilesTest, AnIoErrorLosesNothing) {
  FailEverywhere([](Disk& disk, std::uint64_t nth) { disk.Arm({.nth = nth, .evicts = true}); });
}

TEST_F(ValueFilesTest, AFullDiskLosesNothing) {
  FailEverywhere([](Disk& disk, std::uint64_t nth) {
    disk.Arm({.kinds = OperationKinds::NeedSpace(),
              .nth = nth,
              .error = IoResult::kFull,
              .for_ever = true});
  });
}

}  // namespace
}  // namespace lockstep::sim
