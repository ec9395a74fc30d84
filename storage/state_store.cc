#include "storage/state_store.h"

#include <algorithm>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/str_format.h"
#include "core/assert.h"
#include "core/kv/machine.h"
#include "core/kv/part.h"
#include "storage/block_file.h"
#include "storage/database_file.h"
#include "storage/raw_file.h"
#include "storage/sqlite.h"
#include "storage/state_blocks.h"
#include "storage/state_format_3.h"
#include "storage/state_lift.h"
#include "storage/state_tables.h"
#include "storage/state_view.h"
#include "storage/status.h"

namespace lockstep::storage {
namespace {

// Apply() moves the write-ahead log into the file once it has this many pages, 4 MiB.
constexpr int kWalPagesWorthMoving = 1000;
// It does so earlier if so much was removed, or a sixteenth of the file: only then is it
// known that nobody sees it any more, and that its room can be used.
constexpr std::uint64_t kRemovedBytesMin = 64 << 10;
constexpr std::uint64_t kRemovedBytesMax = 4 << 20;

// state.db is written anew if more than half of it is empty, and at least so much.
constexpr std::uint64_t kEmptyBytesMin = 1 << 20;

struct Statements {
  Statements(const Connection& connection, BlockFile* blocks)
      : transaction(connection),
        set_summary(connection.Declare(kUpdateSummary)),
        a(connection, Side::kA, blocks),
        b(connection, Side::kB, blocks) {}

  BlockWriter& At(Side side) { return side == Side::kA ? a : b; }

  TransactionStatements transaction;
  Statement set_summary;
  BlockWriter a;
  BlockWriter b;
};

}  // namespace

class StateStore::Impl {
 public:
  Impl(DatabaseFile file, std::string vfs, const Identity& identity)
      : vfs_(std::move(vfs)),
        identity_(identity),
        incarnation_(file.incarnation),
        is_new_(file.is_new),
        made_(file.made),
        wal_frames_(file.wal_frames),
        format_(file.format),
        found_format_(file.format->version),
        writer_(std::move(file.connection)) {}
  Impl(const Impl&) = delete;
  Impl& operator=(const Impl&) = delete;
  ~Impl() {
    if (written_ && !failure_.ok()) {
      // The file stays as it is. If not even this works, nothing more can be done.
      static_cast<void>(writer_->SetKeepWalOnClose(true));
    }
  }

  bool is_new() const { return is_new_; }
  bool made() const { return made_; }
  Incarnation incarnation() const { return incarnation_; }
  std::uint64_t found_format() const { return found_format_; }
  std::uint64_t size_bytes() const {
    return writer_->size_bytes() + (block_file_ != nullptr ? block_file_->size_bytes() : 0);
  }
  absl::StatusOr<std::uint64_t> FreeBytes() const;

  absl::Status SetMade();
  absl::Status Create(const FirstStart& first);
  absl::StatusOr<kv::Image> Load();
  absl::StatusOr<std::unique_ptr<kv::Machine>> LoadMachine();
  absl::Status MakeDurable();
  absl::Status StartWriting();
  absl::Status Lower();
  absl::Status Apply(const kv::Delta& delta);
  absl::StatusOr<PartOutcome> StorePart(const raft::SnapshotPart& part);
  raft::ReceivedParts received() const { return stored_.received; }
  absl::Status ForgetParts();
  absl::Status EmptyWal();
  absl::StatusOr<raft::SnapshotPart> ReadPart(const raft::PartWanted& wanted);
  absl::Status CloseView();

 private:
  absl::Status TryCreate(const FirstStart& first);
  absl::Status TrySetMade();
  absl::StatusOr<kv::Image> TryLoad();
  absl::StatusOr<std::unique_ptr<kv::Machine>> TryLoadMachine();
  absl::Status TryStartWriting();
  // Gives the file today's format.
  absl::Status Lift();
  absl::Status TryLower();
  absl::Status TryApply(const kv::Delta& delta);
  absl::StatusOr<PartOutcome> TryStorePart(const raft::SnapshotPart& part);
  absl::Status TryForgetParts();
  // Of the file's pages. REQUIRES: statements_ != nullptr.
  absl::StatusOr<std::uint64_t> EmptyBytes() const;
  // Takes back most of the room that a lift leaves behind.
  absl::Status ShrinkIfEmpty();
  absl::StatusOr<Transaction> Begin();
  // Makes what `stored` says durable together with all that the transaction has written.
  absl::Status Commit(const StoredSummary& stored, Transaction* transaction);
  absl::Status MoveWal();

  // Keeps the first error: INVARIANT 2.
  absl::Status Remember(absl::Status status, absl::Status* failure) const;
  absl::Status Remember(absl::Status status) { return Remember(std::move(status), &failure_); }

  std::string vfs_;
  Identity identity_;
  Incarnation incarnation_;
  bool is_new_ = false;
  bool made_ = false;
  std::optional<std::uint64_t> wal_frames_;  // unless this process has written some
  const Format* format_;                     // of the file
  std::uint64_t found_format_;               // when it was opened
  bool is_durable_ = false;                  // what was read
  bool loaded_ = false;
  bool written_ = false;  // or tried to
  StoredSummary stored_;  // once loaded
  StateBlockMap blocks_;  // of the data, between Load() and StartWriting()

  // Alone and with the lock before StartWriting(); afterwards beside view_, which closes first.
  std::unique_ptr<Connection> writer_;
  std::unique_ptr<BlockFile> block_file_;   // null before StartWriting()
  std::unique_ptr<Statements> statements_;  // as that

  absl::Status failure_;

  // The reading thread's own: opened by the first ReadPart().
  std::unique_ptr<StateView> view_;
  absl::Status view_failure_;
};

absl::Status StateStore::Impl::Remember(absl::Status status, absl::Status* failure) const {
  if (!status.ok() && failure->ok()) {
    *failure = absl::Status(
        status.code(), absl::StrFormat("%s: not usable since an earlier error: %s", writer_->path(),
                                       std::string(status.message())));
  }
  return status;
}

absl::Status StateStore::Impl::SetMade() {
  CORE_ASSERT(!is_new_ && statements_ == nullptr);
  written_ = true;
  LOCKSTEP_RETURN_IF_ERROR(MakeDurable());
  return Remember(TrySetMade());
}

absl::Status StateStore::Impl::TrySetMade() {
  TransactionStatements statements(*writer_);
  LOCKSTEP_ASSIGN_OR_RETURN(Transaction transaction, Transaction::Begin(&statements));
  LOCKSTEP_RETURN_IF_ERROR(storage::SetMade(*writer_, *format_, identity_, incarnation_));
  LOCKSTEP_RETURN_IF_ERROR(transaction.Commit());
  made_ = true;
  wal_frames_.reset();
  return absl::OkStatus();
}

absl::Status StateStore::Impl::Create(const FirstStart& first) {
  CORE_ASSERT(is_new_);
  written_ = true;
  LOCKSTEP_RETURN_IF_ERROR(MakeDurable());
  return Remember(TryCreate(first));
}

absl::Status StateStore::Impl::TryCreate(const FirstStart& first) {
  TransactionStatements statements(*writer_);
  LOCKSTEP_ASSIGN_OR_RETURN(Transaction transaction, Transaction::Begin(&statements));
  LOCKSTEP_RETURN_IF_ERROR(
      CreateTables(*writer_, StateFormat(), identity_, first.incarnation, false));
  StoredSummary stored;
  stored.membership.membership = first.membership;
  LOCKSTEP_ASSIGN_OR_RETURN(Statement insert, writer_->Prepare(kInsertSummary));
  LOCKSTEP_RETURN_IF_ERROR(WriteSummary(stored, &insert));
  LOCKSTEP_RETURN_IF_ERROR(transaction.Commit());
  is_new_ = false;
  wal_frames_.reset();
  loaded_ = true;
  incarnation_ = first.incarnation;
  stored_ = stored;
  return absl::OkStatus();
}

absl::StatusOr<kv::Image> StateStore::Impl::Load() {
  CORE_ASSERT(!is_new_ && statements_ == nullptr);
  LOCKSTEP_RETURN_IF_ERROR(failure_);
  absl::StatusOr<kv::Image> image =
      format_ == &StateFormat() ? TryLoad() : ReadOlderState(*writer_, *format_);
  LOCKSTEP_RETURN_IF_ERROR(Remember(image.status()));
  loaded_ = true;
  return image;
}

absl::StatusOr<kv::Image> StateStore::Impl::TryLoad() {
  LOCKSTEP_ASSIGN_OR_RETURN(stored_, ReadSummary(*writer_));
  LOCKSTEP_ASSIGN_OR_RETURN(StoredRows data, ReadRows(*writer_, vfs_, stored_.side, stored_.rows));
  blocks_ = std::move(data.blocks);
  return kv::Image{stored_.summary, stored_.membership, std::move(data.rows)};
}

absl::StatusOr<std::unique_ptr<kv::Machine>> StateStore::Impl::LoadMachine() {
  CORE_ASSERT(!is_new_ && statements_ == nullptr);
  LOCKSTEP_RETURN_IF_ERROR(failure_);
  absl::StatusOr<std::unique_ptr<kv::Machine>> machine = TryLoadMachine();
  LOCKSTEP_RETURN_IF_ERROR(Remember(machine.status()));
  loaded_ = true;
  return machine;
}

absl::StatusOr<std::unique_ptr<kv::Machine>> StateStore::Impl::TryLoadMachine() {
  std::string error;
  if (format_ != &StateFormat()) {
    LOCKSTEP_ASSIGN_OR_RETURN(kv::Image image, ReadOlderState(*writer_, *format_));
    std::optional<kv::Machine> machine = kv::Machine::FromImage(std::move(image), &error);
    return machine.has_value() ? absl::StatusOr<std::unique_ptr<kv::Machine>>(
                                     std::make_unique<kv::Machine>(*std::move(machine)))
                               : Damage(*writer_, error);
  }
  LOCKSTEP_ASSIGN_OR_RETURN(stored_, ReadSummary(*writer_));
  LOCKSTEP_ASSIGN_OR_RETURN(StoredMachine data,
                            ReadMachine(*writer_, vfs_, stored_.side, stored_.rows, stored_.summary,
                                        stored_.membership, &error));
  if (data.machine == nullptr) {
    return Damage(*writer_, error);
  }
  blocks_ = std::move(data.blocks);
  return std::move(data.machine);
}

absl::Status StateStore::Impl::MakeDurable() {
  LOCKSTEP_RETURN_IF_ERROR(failure_);
  if (!std::exchange(is_durable_, true)) {
    return Remember(storage::MakeDurable(writer_->path(), vfs_, is_new_, wal_frames_.value_or(0)));
  }
  return absl::OkStatus();
}

absl::Status StateStore::Impl::StartWriting() {
  CORE_ASSERT(loaded_ && statements_ == nullptr);
  written_ = true;
  LOCKSTEP_RETURN_IF_ERROR(MakeDurable());
  return Remember(TryStartWriting());
}

// A connection that has read in exclusive locking mode cannot leave it: it makes room for one that
// shares the file.
absl::Status StateStore::Impl::TryStartWriting() {
  const std::string path = writer_->path();
  // INVARIANT 3 of storage/database_file.h.
  LOCKSTEP_RETURN_IF_ERROR(writer_->EmptyWal(wal_frames_));
  LOCKSTEP_RETURN_IF_ERROR(writer_->SetKeepWalOnClose(false));
  LOCKSTEP_ASSIGN_OR_RETURN(auto writer, Connection::Open(path, vfs_, Connection::Mode::kExisting));
  writer_ = std::move(writer);
  LOCKSTEP_RETURN_IF_ERROR(writer_->WaitForLocks(kForeignLockMsMax));
  LOCKSTEP_RETURN_IF_ERROR(SetDurable(*writer_));
  LOCKSTEP_RETURN_IF_ERROR(CheckWalMode(*writer_));
  LOCKSTEP_RETURN_IF_ERROR(writer_->SetPragma("cell_size_check", "ON", "1"));
  writer_->CountWalPages();
  std::vector<BlockPlace> places;
  if (format_ == &StateFormat()) {
    LOCKSTEP_ASSIGN_OR_RETURN(places, ReadPlaces(*writer_));
  }
  LOCKSTEP_ASSIGN_OR_RETURN(block_file_, BlockFile::Open(path, vfs_, std::move(places)));
  statements_ = std::make_unique<Statements>(*writer_, block_file_.get());
  if (format_ != &StateFormat()) {
    LOCKSTEP_RETURN_IF_ERROR(Lift());
  } else {
    statements_->At(stored_.side).Resume(std::exchange(blocks_, {}));
  }
  return ShrinkIfEmpty();
}

absl::Status StateStore::Impl::Lift() {
  LOCKSTEP_ASSIGN_OR_RETURN(Transaction transaction, Begin());
  LOCKSTEP_ASSIGN_OR_RETURN(StoredSummary stored,
                            LiftTables(*writer_, *format_, &statements_->At(Side::kA)));
  LOCKSTEP_RETURN_IF_ERROR(SetFormat(*writer_, StateFormat(), identity_, incarnation_, made_));
  LOCKSTEP_RETURN_IF_ERROR(block_file_->Sync());
  LOCKSTEP_RETURN_IF_ERROR(transaction.Commit());
  block_file_->Commit();
  stored_ = std::move(stored);
  format_ = &StateFormat();
  return writer_->CheckpointWal();
}

absl::Status StateStore::Impl::ShrinkIfEmpty() {
  LOCKSTEP_ASSIGN_OR_RETURN(const std::uint64_t empty, EmptyBytes());
  if (empty < kEmptyBytesMin || empty < writer_->size_bytes() / 2) {
    return absl::OkStatus();
  }
  LOCKSTEP_RETURN_IF_ERROR(writer_->SetPragma("temp_store", "MEMORY", "2"));
  const absl::Status shrunk = writer_->Execute("VACUUM");  // all or nothing
  if (absl::IsResourceExhausted(shrunk)) {
    return absl::OkStatus();  // the room is used when the file has more to hold
  }
  LOCKSTEP_RETURN_IF_ERROR(shrunk);
  return writer_->CheckpointWal();
}

absl::Status StateStore::Impl::Lower() {
  CORE_ASSERT(loaded_ && statements_ == nullptr);
  LOCKSTEP_RETURN_IF_ERROR(failure_);
  if (format_ == &StateFormat3()) {
    return absl::OkStatus();
  }
  written_ = true;
  LOCKSTEP_RETURN_IF_ERROR(MakeDurable());
  return Remember(TryLower());
}

absl::Status StateStore::Impl::TryLower() {
  LOCKSTEP_RETURN_IF_ERROR(writer_->EmptyWal(wal_frames_));
  TransactionStatements statements(*writer_);
  LOCKSTEP_ASSIGN_OR_RETURN(Transaction transaction, Transaction::Begin(&statements));
  LOCKSTEP_RETURN_IF_ERROR(LowerTablesTo3(*writer_, vfs_));
  LOCKSTEP_RETURN_IF_ERROR(SetFormat(*writer_, StateFormat3(), identity_, incarnation_, made_));
  LOCKSTEP_RETURN_IF_ERROR(transaction.Commit());
  format_ = &StateFormat3();
  // The file has all. That its blocks are gone need not be durable.
  LOCKSTEP_ASSIGN_OR_RETURN(const RawFile blocks,
                            RawFile::Create(writer_->path() + kBlocksSuffix, vfs_));
  LOCKSTEP_RETURN_IF_ERROR(blocks.Truncate(0));
  return writer_->SetKeepWalOnClose(false);
}

absl::Status StateStore::Impl::Apply(const kv::Delta& delta) {
  LOCKSTEP_RETURN_IF_ERROR(failure_);
  CORE_ASSERT(statements_ != nullptr);
  LOCKSTEP_RETURN_IF_ERROR(Remember(TryApply(delta)));
  return Remember(MoveWal());
}

absl::StatusOr<PartOutcome> StateStore::Impl::StorePart(const raft::SnapshotPart& part) {
  LOCKSTEP_RETURN_IF_ERROR(failure_);
  CORE_ASSERT(statements_ != nullptr);
  absl::StatusOr<PartOutcome> outcome = TryStorePart(part);
  if (absl::IsDataLoss(outcome.status())) {
    TryForgetParts().IgnoreError();
  }
  LOCKSTEP_RETURN_IF_ERROR(Remember(outcome.status()));
  LOCKSTEP_RETURN_IF_ERROR(Remember(MoveWal()));
  return outcome;
}

absl::Status StateStore::Impl::ForgetParts() {
  LOCKSTEP_RETURN_IF_ERROR(failure_);
  CORE_ASSERT(statements_ != nullptr);
  return Remember(TryForgetParts());
}

absl::Status StateStore::Impl::EmptyWal() {
  LOCKSTEP_RETURN_IF_ERROR(failure_);
  CORE_ASSERT(statements_ != nullptr);
  return Remember(writer_->EmptyWal(std::nullopt));
}

absl::Status StateStore::Impl::MoveWal() {
  const std::uint64_t removed = block_file_->removed_bytes();
  const std::uint64_t removed_max =
      std::clamp(block_file_->size_bytes() / 16, kRemovedBytesMin, kRemovedBytesMax);
  if (writer_->wal_pages() < kWalPagesWorthMoving && removed < removed_max) {
    return absl::OkStatus();
  }
  LOCKSTEP_RETURN_IF_ERROR(writer_->CheckpointWal());
  // SQLite moves no page that a view needs to be as it was: where it has moved all, there is no view of before.
  if (writer_->wal_pages() == 0) {
    block_file_->Reclaim();
  }
  return absl::OkStatus();
}

absl::StatusOr<Transaction> StateStore::Impl::Begin() {
  block_file_->Rollback();
  return Transaction::Begin(&statements_->transaction);
}

absl::Status StateStore::Impl::TryApply(const kv::Delta& delta) {
  CORE_ASSERT(delta.summary.applied_index >= stored_.summary.applied_index);
  CORE_ASSERT(delta.summary.revision >= stored_.summary.revision);
  StoredSummary stored = stored_;
  stored.summary = delta.summary;
  stored.membership = delta.membership;
  LOCKSTEP_ASSIGN_OR_RETURN(Transaction transaction, Begin());
  LOCKSTEP_RETURN_IF_ERROR(statements_->At(stored_.side).Apply(delta));
  stored.rows = stored.rows + delta.added.size() - delta.removed.size();
  return Commit(stored, &transaction);
}

absl::StatusOr<PartOutcome> StateStore::Impl::TryStorePart(const raft::SnapshotPart& part) {
  PartOutcome outcome;
  const std::optional<kv::Image> sent = kv::DecodePart(part, &outcome.rejected);
  if (!sent.has_value()) {
    return outcome;
  }
  const raft::ReceivedParts& received = stored_.received;
  if (part.offset != 0 &&
      (part.last_included != received.last_included || part.offset != received.next)) {
    outcome.rejected = "the part does not follow what is here";
    return outcome;
  }
  LOCKSTEP_ASSIGN_OR_RETURN(Transaction transaction, Begin());
  StoredSummary stored = stored_;
  const Side side = Other(stored_.side);
  BlockWriter& received_rows = statements_->At(side);
  if (part.offset == 0) {
    LOCKSTEP_RETURN_IF_ERROR(received_rows.Clear());
    stored.received_rows = 0;
  }
  for (const kv::Row& row : sent->rows) {
    LOCKSTEP_RETURN_IF_ERROR(received_rows.Append(row.id, row.content));
  }
  LOCKSTEP_RETURN_IF_ERROR(received_rows.Flush());
  stored.received = {part.last_included, part.next};
  stored.received_rows += sent->rows.size();
  if (part.next != 0) {
    LOCKSTEP_RETURN_IF_ERROR(Commit(stored, &transaction));
    return outcome;
  }

  // Complete: what is on the disk is looked at, not what was sent.
  LOCKSTEP_ASSIGN_OR_RETURN(StoredMachine data,
                            ReadMachine(*writer_, vfs_, side, stored.received_rows, sent->summary,
                                        sent->membership, &outcome.rejected));
  if (data.machine == nullptr) {
    return outcome;
  }
  LOCKSTEP_RETURN_IF_ERROR(statements_->At(stored_.side).Clear());
  received_rows.Resume(std::move(data.blocks));
  LOCKSTEP_RETURN_IF_ERROR(Commit({.side = side,
                                   .summary = sent->summary,
                                   .membership = sent->membership,
                                   .rows = stored.received_rows,
                                   .received = {},
                                   .received_rows = 0},
                                  &transaction));
  outcome.installed = std::move(data.machine);
  return outcome;
}

absl::Status StateStore::Impl::TryForgetParts() {
  LOCKSTEP_ASSIGN_OR_RETURN(Transaction transaction, Begin());
  LOCKSTEP_RETURN_IF_ERROR(statements_->At(Other(stored_.side)).Clear());
  StoredSummary stored = stored_;
  stored.received = {};
  stored.received_rows = 0;
  return Commit(stored, &transaction);
}

absl::Status StateStore::Impl::Commit(const StoredSummary& stored, Transaction* transaction) {
  LOCKSTEP_RETURN_IF_ERROR(WriteSummary(stored, &statements_->set_summary));
  LOCKSTEP_RETURN_IF_ERROR(block_file_->Sync());
  LOCKSTEP_RETURN_IF_ERROR(transaction->Commit());
  block_file_->Commit();
  stored_ = stored;
  return absl::OkStatus();
}

absl::StatusOr<std::uint64_t> StateStore::Impl::FreeBytes() const {
  LOCKSTEP_ASSIGN_OR_RETURN(const std::uint64_t empty, EmptyBytes());
  return empty + block_file_->free_bytes();
}

absl::StatusOr<std::uint64_t> StateStore::Impl::EmptyBytes() const {
  LOCKSTEP_ASSIGN_OR_RETURN(const std::uint64_t pages,
                            writer_->QueryInteger("PRAGMA freelist_count"));
  LOCKSTEP_ASSIGN_OR_RETURN(const std::uint64_t page_bytes,
                            writer_->QueryInteger("PRAGMA page_size"));
  return pages * page_bytes;
}

absl::StatusOr<raft::SnapshotPart> StateStore::Impl::ReadPart(const raft::PartWanted& wanted) {
  LOCKSTEP_RETURN_IF_ERROR(view_failure_);
  CORE_ASSERT(statements_ != nullptr);
  if (view_ == nullptr) {
    absl::StatusOr<std::unique_ptr<StateView>> view = StateView::Open(writer_->path(), vfs_);
    LOCKSTEP_RETURN_IF_ERROR(Remember(view.status(), &view_failure_));
    view_ = *std::move(view);
  }
  absl::StatusOr<raft::SnapshotPart> part = view_->ReadPart(wanted);
  LOCKSTEP_RETURN_IF_ERROR(Remember(part.status(), &view_failure_));
  return part;
}

absl::Status StateStore::Impl::CloseView() {
  LOCKSTEP_RETURN_IF_ERROR(view_failure_);
  return view_ == nullptr ? absl::OkStatus() : Remember(view_->Close(), &view_failure_);
}

absl::StatusOr<StateStore> StateStore::Open(const std::string& path, const std::string& vfs,
                                            const Identity& identity, std::uint64_t page_bytes) {
  LOCKSTEP_ASSIGN_OR_RETURN(DatabaseFile file,
                            OpenLocked(path, vfs, StateFormat(), identity, page_bytes));
  return StateStore(std::make_unique<Impl>(std::move(file), vfs, identity));
}

StateStore::StateStore(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
StateStore::StateStore(StateStore&&) noexcept = default;
StateStore& StateStore::operator=(StateStore&&) noexcept = default;
StateStore::~StateStore() = default;

bool StateStore::is_new() const { return impl_->is_new(); }
bool StateStore::made() const { return impl_->made(); }
absl::Status StateStore::SetMade() { return impl_->SetMade(); }
absl::Status StateStore::Create(const FirstStart& first) { return impl_->Create(first); }
Incarnation StateStore::incarnation() const { return impl_->incarnation(); }
std::uint64_t StateStore::found_format() const { return impl_->found_format(); }
absl::StatusOr<kv::Image> StateStore::Load() { return impl_->Load(); }
absl::StatusOr<std::unique_ptr<kv::Machine>> StateStore::LoadMachine() {
  return impl_->LoadMachine();
}
absl::Status StateStore::MakeDurable() { return impl_->MakeDurable(); }
absl::Status StateStore::StartWriting() { return impl_->StartWriting(); }
absl::Status StateStore::Lower() { return impl_->Lower(); }
absl::Status StateStore::Apply(const kv::Delta& delta) { return impl_->Apply(delta); }
absl::StatusOr<PartOutcome> StateStore::StorePart(const raft::SnapshotPart& part) {
  return impl_->StorePart(part);
}
raft::ReceivedParts StateStore::received() const { return impl_->received(); }
absl::Status StateStore::ForgetParts() { return impl_->ForgetParts(); }
absl::StatusOr<raft::SnapshotPart> StateStore::ReadPart(const raft::PartWanted& wanted) {
  return impl_->ReadPart(wanted);
}
absl::Status StateStore::EmptyWal() { return impl_->EmptyWal(); }
absl::Status StateStore::CloseView() { return impl_->CloseView(); }
absl::StatusOr<std::uint64_t> StateStore::FreeBytes() const { return impl_->FreeBytes(); }
std::uint64_t StateStore::size_bytes() const { return impl_->size_bytes(); }

}  // namespace lockstep::storage
