// Deletes, puts and maintenance of state.db on a nearly full disk, mostly while a backup's reader pins the write-ahead
// log. A node that accepts puts only above its reserve never fills the disk, and gets the deleted data's space back.

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "core/kv/codec.h"
#include "core/kv/machine.h"
#include "core/kv/requests.h"
#include "sim/drills/drill_machine.h"
#include "sim/drills/drills.h"
#include "storage/node_store.h"
#include "storage/state_reader.h"
#include "storage/store_disk.h"

namespace lockstep::sim {
namespace {

constexpr std::uint64_t kSpacePageBytes = 512;
constexpr std::uint64_t kSpaceReserveBytes = 32 << 10;
constexpr std::uint64_t kSpaceValueBytes = 2 << 10;
constexpr std::uint64_t kSpaceKeys = 192;

Violation SpaceFailure(const std::string& why) { return {"disk-space", why}; }

class MeasuredStore final : public storage::StoreDisk {
 public:
  MeasuredStore(storage::NodeStore* store, const sim::Disk& disk) : StoreDisk(store), disk_(disk) {
    LookIntoState();
  }
  DiskSpace Space() const override { return WithState({.free_bytes = disk_.room()}); }

 private:
  const sim::Disk& disk_;
};

class SpaceDrill {
 public:
  explicit SpaceDrill(Random random)
      : machine_(std::make_unique<Disk>(), random, SpaceFailure), random_(machine_.random()) {}

  void Run() {
    absl::StatusOr<storage::NodeStore> store = storage::NodeStore::Open(
        "", machine_.files().vfs(), {{1}, {1}}, {}, storage::Expect::kFilesOrNone, kSpacePageBytes);
    machine_.Check(store.status());
    MeasuredStore files(&*store, machine_.disk());
    while (keys_ < kSpaceKeys) {
      Put();
    }
    machine_.Check(files.Store(data_.TakeDelta()));
    machine_.Check(store->state().EmptyWal());
    machine_.disk().SetRoom(kSpaceReserveBytes * (2 + random_.Below(3)));

    if (random_.Chance(3, 4)) {
      const auto reader = storage::StateReader::Open("/state.db", machine_.files().vfs());
      machine_.Check(reader.status());
      WriteBesideReader(files);
    }
    DeleteMost(files);
    AwaitSpace(files);
  }

 private:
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
      byte = static_cast<char>(random_.Next());
    }
    Apply(kv::PutTransaction(absl::StrCat(keys_++), std::move(value)));
  }

  // Either whole blocks, so that the end of the file can move; or most of each block, so that all are sparse.
  void DeleteMost(MeasuredStore& files) {
    for (std::uint64_t key = 0; key < kSpaceKeys; ++key) {
      if (is_scattered_ ? key % 5 != 0 : key < kSpaceKeys / 5 * 4) {
        Apply(kv::DeleteTransaction(absl::StrCat(key)));
      }
    }
    machine_.Check(files.Store(data_.TakeDelta()));
  }

  void WriteBesideReader(MeasuredStore& files) {
    if (random_.Chance(2, 3)) {
      DeleteMost(files);
      const std::uint64_t before = machine_.disk().room();
      machine_.Check(files.Maintain({}));
      if (machine_.disk().room() < before) {
        machine_.Fail(
            absl::StrCat("maintenance took ", before - machine_.disk().room(),
                         " bytes, but must wait while a reader pins the write-ahead log"));
      }
    }
    for (DiskSpace space = files.Space();
         space.free_bytes + space.state_free_bytes >= kSpaceReserveBytes; space = files.Space()) {
      Put();
      machine_.Check(files.Store(data_.TakeDelta()));
    }
    if (machine_.disk().room() < kSpaceReserveBytes / 2) {
      machine_.Fail(absl::StrCat("only ", machine_.disk().room(),
                                 " bytes are free beside a reader, but the reserve is ",
                                 kSpaceReserveBytes));
    }
  }

  void AwaitSpace(MeasuredStore& files) {
    constexpr int kStepsMax = 100;
    // Sparse blocks are merged only with space for two whole ones.
    const std::uint64_t expected =
        is_scattered_ ? kSpaceReserveBytes / 2 : kSpaceKeys * kSpaceValueBytes / 3;
    for (int step = 0; step < 4 || machine_.disk().room() < expected; ++step) {
      if (step == kStepsMax) {
        machine_.Fail(absl::StrCat("only ", machine_.disk().room(),
                                   " bytes are free after most keys were deleted, but at least ",
                                   expected, " must be"));
      }
      machine_.Check(files.Maintain({}));
    }
  }

  DrillMachine machine_;
  Random& random_;
  const bool is_scattered_ = random_.Chance(1, 2);
  kv::Machine data_;  // without a history, so that a delete frees its row
  std::uint64_t keys_ = 0;
};

}  // namespace

void RehearseFullDisk(Random random) { SpaceDrill(random).Run(); }

}  // namespace lockstep::sim
