// Tests deletes, puts and maintenance of state.db on a nearly full disk, mostly while a backup's reader pins the
// write-ahead log. A node that respects its reserve must never fill the disk, and must reclaim deleted space.
// Also tests defragmentation, a snapshot that does not fit, and a start with a stale or truncated value file.

#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "core/kv/codec.h"
#include "core/kv/command/requests.h"
#include "core/kv/machine/machine.h"
#include "sim/disk/remains.h"
#include "sim/drills/drills.h"
#include "sim/drills/offline_drill.h"
#include "storage/node_store.h"
#include "storage/snapshot/state_reader.h"
#include "storage/store_disk.h"

namespace lockstep::sim {
namespace {

constexpr std::uint64_t kSpacePageBytes = 512;
constexpr std::uint64_t kSpaceReserveBytes = 32 << 10;
constexpr std::uint64_t kSpaceValueBytes = 2 << 10;
constexpr std::uint64_t kSpaceKeys = 192;

class MeasuredStore final : public storage::StoreDisk {
 public:
  MeasuredStore(storage::NodeStore* store, const sim::Disk& disk) : StoreDisk(store), disk_(disk) {
    MeasureStateFile();
  }
  DiskSpace Space() const override { return WithState({.free_bytes = disk_.room()}); }

 private:
  const sim::Disk& disk_;
};

class SpaceDrill : public OfflineDrill {
 public:
  SpaceDrill(Random random, Property property)
      : OfflineDrill(Disk(), random, FailureOf(property)) {}

  void Run() {
    storage::NodeStore databases = Check(Open());
    MeasuredStore store(&databases, disk());
    if (uses_value_files_) {
      return RunWithValueFiles(store, databases.state());
    }
    while (keys_ < kSpaceKeys) {
      Put();
    }
    Check(store.Store(TakeDelta()));
    Check(databases.state().EmptyWal());
    disk().SetRoom(kSpaceReserveBytes * (2 + random().Below(3)));

    if (random().Chance(3, 4)) {
      const auto reader = Check(storage::StateReader::Open("/state.db", files().vfs()));
      WriteWhileReaderIsOpen(store);
    }
    DeleteMost(store);
    // Sparse blocks are merged only with space for two whole ones.
    AwaitSpace(store, is_scattered_ ? kSpaceReserveBytes / 2 : kSpaceKeys * kSpaceValueBytes / 3);
  }

  // Checkpoints come between the steps, and a power cut follows the last one.
  void Defragment() {
    std::vector<std::string> deleted;
    {
      storage::NodeStore databases = Check(Open());
      MeasuredStore store(&databases, disk());
      databases.state().UseValueFiles(kSpaceValueBytes);
      std::vector<std::string> values;
      while (keys_ < kSpaceKeys) {
        values.push_back(Put(100 + random().Below(kSpaceValueBytes / 2)));
        if (keys_ % 16 == 0 || random().Chance(1, 8)) {
          Check(store.Store(TakeDelta()));
        }
      }
      for (std::uint64_t key = 0; key < kSpaceKeys; ++key) {
        if (random().Chance(is_scattered_ ? 1 : 6, 8)) {
          Apply(kv::DeleteTransaction(absl::StrCat(key)));
          deleted.push_back(values[key]);
        }
      }
      Check(store.Store(TakeDelta()));
      Check(databases.state().EmptyWal());
      disk().SetRoom(kSpaceReserveBytes * (1 + random().Below(12)));
      if (DefragmentBesideWrites(store) == storage::DefragmentResult::kNoSpace) {
        disk().SetRoom(kSpaceReserveBytes * 16);
        DefragmentBesideWrites(store);
      }
      disk().KillProcess();
    }
    CutPower(CrashMode::kRandom);
    if (const std::string file = FileWithRemainsOf(disk(), deleted); !file.empty()) {
      Fail("after defragmentation, ", file, " still has a piece of a deleted value");
    }
    if (Check(Open()).TakeStored().image.rows != data_.ToImage().rows) {
      Fail("defragmentation has changed the data");
    }
  }

  void ReceiveLargeSnapshot() {
    storage::NodeStore databases = Check(Open());
    MeasuredStore store(&databases, disk());
    while (keys_ < kSpaceKeys) {
      Put();
    }
    Check(store.Store(TakeDelta()));
    std::vector<raft::SnapshotPart> chunks;
    do {
      chunks.push_back(Check(store.ReadPart({.peer = {2},
                                             .view = 1,
                                             .offset = chunks.empty() ? 0 : chunks.back().next,
                                             .bytes_max = 2 * kSpaceValueBytes})));
    } while (chunks.back().next != 0);
    Check(store.CloseView());
    Check(databases.state().EmptyWal());
    Check(store.Maintain({}).status());  // measures state.db again
    constexpr std::uint64_t kReserve = 4 * kSpaceReserveBytes;
    disk().SetRoom(2 * kReserve + random().Below(kReserve));
    for (const raft::SnapshotPart& chunk : chunks) {
      Check(store.StorePart(chunk, kReserve));
      if (disk().room() < kReserve) {
        Fail("a snapshot has left only ", disk().room(), " bytes free, but the reserve is ",
             kReserve);
      }
    }
    Check(store.ForgetParts());
    disk().SetRoom(8 * kReserve);
    for (const raft::SnapshotPart& chunk : chunks) {
      if (const std::string why = Check(store.StorePart(chunk, kReserve)).rejected; !why.empty()) {
        Fail("a snapshot that fits was rejected: ", why);
      }
    }
  }

  void StartWithWrongValueFile() {
    uses_value_files_ = true;
    {
      storage::NodeStore databases = Check(Open());
      databases.state().UseValueFiles(kSpaceValueBytes);
      while (keys_ < 2) {
        Put();
        Check(databases.state().Apply(TakeDelta()));
      }
    }
    const std::string name = "state.db-values_000002";
    const std::string& intact = disk().Content(name);
    const bool is_stale = random().Chance(1, 2);
    disk().Replace(name, is_stale ? disk().Content("state.db-values_000001")
                                  : intact.substr(0, random().Below(intact.size())));
    if (!absl::IsDataLoss(Open(storage::Data::kIndex).status())) {
      Fail("a start did not notice that ", name, " is ", is_stale ? "stale" : "truncated");
    }
  }

 private:
  absl::StatusOr<storage::NodeStore> Open(storage::Data data = storage::Data::kRows) {
    return storage::NodeStore::Open("", files().vfs(), {{1}, {1}}, {},
                                    storage::Expect::kFilesOrNone, kSpacePageBytes, data);
  }

  storage::DefragmentResult DefragmentBesideWrites(MeasuredStore& store) {
    constexpr int kStepsMax = 500;
    for (int step = 0; step < kStepsMax; ++step) {
      const storage::DefragmentResult result = Check(store.Defragment());
      if (result != storage::DefragmentResult::kInProgress) {
        return result;
      }
      if (disk().room() > 4 * kSpaceReserveBytes) {
        Put(random().Below(kSpaceValueBytes));
        Check(store.Store(TakeDelta()));
        Check(store.Maintain({}).status());
      }
    }
    Fail("defragmentation has not ended after ", kStepsMax, " steps");
  }

  // Value files must outlast their readers, and then be deleted or cleaned in steps that fit the disk.
  void RunWithValueFiles(MeasuredStore& store, storage::StateStore& state) {
    constexpr std::uint64_t kKeysPerFile = 24;
    state.UseValueFiles(kSpaceValueBytes);
    while (keys_ < kSpaceKeys) {
      Put();
      if (keys_ % kKeysPerFile == 0) {
        Check(store.Store(TakeDelta()));
      }
    }
    Check(state.EmptyWal());
    disk().SetRoom(kSpaceReserveBytes * (3 + random().Below(2)));

    Check(store.ReadPart({.peer = {2}, .view = 1, .offset = 0, .bytes_max = 1}));
    DeleteMost(store);
    Check(store.Maintain({}).status());
    Check(store.ReadPart({.peer = {2}, .view = 1, .offset = 0, .bytes_max = 1 << 20}));
    Check(store.CloseView());
    AwaitSpace(store, disk().room() + kSpaceKeys * kSpaceValueBytes / 2);
  }

  // Only the store sees the cluster version, since data_ would begin to keep a history.
  kv::Delta TakeDelta() {
    kv::Delta delta = data_.TakeDelta();
    if (uses_value_files_) {
      delta.membership.membership = raft::MembershipOf({{1}});
      delta.membership.membership.rules = raft::kRulesKnown;
    }
    return delta;
  }

  void Apply(kv::Transaction transaction) {
    data_.Apply({data_.applied_index().Next(),
                 {1},
                 {},
                 raft::EntryKind::kCommand,
                 Bytes(kv::EncodeCommand(kv::Transact{.transaction = std::move(transaction)}))});
  }

  std::string Put(std::uint64_t bytes = kSpaceValueBytes) {
    std::string value(bytes, '\0');
    for (char& byte : value) {
      byte = static_cast<char>(random().Next());
    }
    Apply(kv::PutTransaction(absl::StrCat(keys_++), value));
    return value;
  }

  // Deletes either whole blocks, so that the file can shrink, or most of each block, so that all are sparse.
  void DeleteMost(MeasuredStore& store) {
    for (std::uint64_t key = 0; key < kSpaceKeys; ++key) {
      if (is_scattered_ ? key % 5 != 0 : key < kSpaceKeys / 5 * 4) {
        Apply(kv::DeleteTransaction(absl::StrCat(key)));
      }
    }
    Check(store.Store(TakeDelta()));
  }

  void WriteWhileReaderIsOpen(MeasuredStore& store) {
    if (random().Chance(2, 3)) {
      DeleteMost(store);
      const std::uint64_t before = disk().room();
      Check(store.Maintain({}).status());
      if (disk().room() < before) {
        Fail("maintenance took ", before - disk().room(),
             " bytes, but must wait while a reader pins the write-ahead log");
      }
    }
    for (DiskSpace space = store.Space();
         space.free_bytes + space.state_free_bytes >= kSpaceReserveBytes; space = store.Space()) {
      Put();
      Check(store.Store(TakeDelta()));
    }
    if (disk().room() < kSpaceReserveBytes / 2) {
      Fail("only ", disk().room(), " bytes are free beside a reader, but the reserve is ",
           kSpaceReserveBytes);
    }
  }

  void AwaitSpace(MeasuredStore& store, std::uint64_t expected) {
    constexpr int kStepsMax = 100;
    for (int step = 0; step < 4 || disk().room() < expected; ++step) {
      if (step == kStepsMax) {
        Fail("only ", disk().room(), " bytes are free after most keys were deleted, but at least ",
             expected, " must be");
      }
      Check(store.Maintain({}).status());
    }
  }

  const bool is_scattered_ = random().Chance(1, 2);
  bool uses_value_files_ = random().Chance(1, 3);
  kv::Machine data_;  // without a history, so that a delete frees its row
  std::uint64_t keys_ = 0;
};

}  // namespace

void RunSpaceDrill(Random random) {
  SpaceDrill(random, "disk-space").Run();
  SpaceDrill(random, "disk-space").ReceiveLargeSnapshot();
  SpaceDrill(random, "erasure").Defragment();
  SpaceDrill(random, "corruption-detection").StartWithWrongValueFile();
}

}  // namespace lockstep::sim
