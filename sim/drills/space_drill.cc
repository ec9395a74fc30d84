// Tests deletes, puts and maintenance of state.db on a nearly full disk, mostly while a backup's reader pins the
// write-ahead log. A node that respects its reserve must never fill the disk, and must reclaim deleted space.

#include <cstdint>
#include <memory>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "core/kv/codec.h"
#include "core/kv/command/requests.h"
#include "core/kv/machine/machine.h"
#include "sim/drills/drill_machine.h"
#include "sim/drills/drills.h"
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

class SpaceDrill : public DrillMachine {
 public:
  explicit SpaceDrill(Random random)
      : DrillMachine(std::make_unique<Disk>(), random, FailureOf("disk-space")) {}

  void Run() {
    storage::NodeStore databases = Check(storage::NodeStore::Open(
        "", files().vfs(), {{1}, {1}}, {}, storage::Expect::kFilesOrNone, kSpacePageBytes));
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

 private:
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
    Check(store.Maintain({}));
    Check(store.ReadPart({.peer = {2}, .view = 1, .offset = 0, .bytes_max = 1 << 20}));
    Check(store.CloseView());
    AwaitSpace(store, disk().room() + kSpaceKeys * kSpaceValueBytes / 2);
  }

  // Only the store sees the cluster version, since data_ would begin to keep a history.
  kv::Delta TakeDelta() {
    kv::Delta delta = data_.TakeDelta();
    if (uses_value_files_) {
      delta.membership.membership = raft::MembershipOf({{1}});
      delta.membership.membership.rules = raft::kRulesWithValueFiles;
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

  void Put() {
    std::string value(kSpaceValueBytes, '\0');
    for (char& byte : value) {
      byte = static_cast<char>(random().Next());
    }
    Apply(kv::PutTransaction(absl::StrCat(keys_++), std::move(value)));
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
      Check(store.Maintain({}));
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
      Check(store.Maintain({}));
    }
  }

  const bool is_scattered_ = random().Chance(1, 2);
  const bool uses_value_files_ = random().Chance(1, 3);
  kv::Machine data_;  // without a history, so that a delete frees its row
  std::uint64_t keys_ = 0;
};

}  // namespace

void RunSpaceDrill(Random random) { SpaceDrill(random).Run(); }

}  // namespace lockstep::sim
