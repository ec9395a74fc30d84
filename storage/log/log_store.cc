#include "storage/log/log_store.h"

#include <algorithm>
#include <deque>
#include <limits>
#include <utility>

#include "absl/strings/str_format.h"
#include "core/assert.h"
#include "storage/log/batch_file.h"
#include "storage/log/log_batch.h"
#include "storage/log/log_link.h"
#include "storage/log/log_tables.h"
#include "storage/migrate/log_format_2.h"
#include "storage/sqlite/database_file.h"
#include "storage/sqlite/sqlite.h"
#include "storage/status.h"

namespace lockstep::storage {

class LogStore::Impl {
 public:
  Impl(DatabaseFile file, std::string vfs, const Identity& identity)
      : vfs_(std::move(vfs)),
        connection_(std::move(file.connection)),
        identity_(identity),
        incarnation_(file.incarnation),
        is_new_(file.is_new),
        wal_frames_(file.wal_frames),
        format_(file.format),
        found_format_(file.format->version) {}
  Impl(const Impl&) = delete;
  Impl& operator=(const Impl&) = delete;
  ~Impl() {
    if (written_ && !failure_.ok()) {
      // The file stays as it is. If not even this works, nothing more can be done.
      static_cast<void>(connection_->SetKeepWalOnClose(true));
    }
  }

  bool is_new() const { return is_new_; }
  std::uint64_t size_bytes() const {
    return connection_->size_bytes() + (entries_ ? entries_->size_bytes() : 0);
  }

  Incarnation incarnation() const { return incarnation_; }
  absl::Status Create(Incarnation incarnation) { return Remember(TryCreate(incarnation)); }
  absl::StatusOr<raft::DurableState> Load();
  absl::Status MakeDurable();
  std::uint64_t found_format() const { return found_format_; }
  absl::Status StartWriting() { return Remember(TryStartWriting()); }
  absl::Status Save(std::span<const raft::Write> writes);
  const std::optional<std::string>& link_target() const { return link_target_; }
  absl::Status Relocate(const std::string& path) { return Remember(TryRelocate(path)); }

 private:
  absl::Status TryCreate(Incarnation incarnation);
  absl::StatusOr<raft::DurableState> TryLoad();
  absl::Status TryStartWriting();
  // Gives the files today's format.
  absl::Status Lift();
  std::string entries_path() const {
    return link_target_.value_or(connection_->path() + kEntriesSuffix);
  }
  absl::StatusOr<BatchFile> OpenEntries();
  absl::Status TryRelocate(const std::string& path);
  absl::StatusOr<raft::DurableState> ReadEntries();
  // Makes log.db-entries anew.
  absl::Status WriteEntries(Incarnation incarnation, const raft::DurableState& state);
  absl::Status TrySave(std::span<const raft::Write> writes);
  void Collect(const raft::Write& write);
  void SetHardState(const raft::HardState& hard_state);
  void Reset(const raft::LogPosition& base);
  void Append(const std::vector<raft::Entry>& entries);
  void Compact(const raft::LogPosition& base);
  // Adds the batch of what was collected.
  absl::Status AddBatch();
  absl::Status EraseDropped();

  // Keeps the first error: INVARIANT 4.
  absl::Status Remember(absl::Status status);

  std::string vfs_;
  std::unique_ptr<Connection> connection_;
  Identity identity_;
  Incarnation incarnation_;
  bool is_new_ = false;
  std::optional<std::uint64_t> wal_frames_;  // unless this process has written some
  const Format* format_;                     // of the file
  std::uint64_t found_format_;               // when it was opened
  bool is_durable_ = false;                  // what was read
  bool loaded_ = false;
  bool written_ = false;  // or tried to
  absl::Status failure_;
  std::optional<BatchFile> entries_;  // none while log.db has an older format
  std::optional<std::string> link_target_;
  bool writing_ = false;  // StartWriting() has succeeded
  LogBatchWriter batch_;

  // The batches that hold entries after the base, with the last one's index.
  struct Held {
    std::uint64_t batch;
    Index last;
  };
  std::deque<Held> held_;
  Index last_in_batch_;  // of the batch that is collected; 0 if it has no entries

  // What the files hold, as far as Save() needs it.
  struct Last {
    raft::LogPosition position;
    ClusterTime time;  // 0 where it is not known
  };
  raft::HardState hard_state_;
  raft::LogPosition base_;
  Last last_;           // equal to the base when the log is empty
  WriteId last_write_;  // 0 before the first
};

absl::Status LogStore::Impl::Remember(absl::Status status) {
  if (!status.ok() && failure_.ok()) {
    failure_ = absl::Status(status.code(),
                            absl::StrFormat("%s: unusable after an earlier error: %s",
                                            connection_->path(), std::string(status.message())));
  }
  return status;
}

absl::Status LogStore::Impl::TryCreate(Incarnation incarnation) {
  CORE_ASSERT(is_new_);
  written_ = true;
  LOCKSTEP_RETURN_IF_ERROR(MakeDurable());
  LOCKSTEP_RETURN_IF_ERROR(WriteEntries(incarnation, raft::DurableState()));
  TransactionStatements statements(*connection_);
  LOCKSTEP_ASSIGN_OR_RETURN(Transaction transaction, Transaction::Begin(&statements));
  LOCKSTEP_RETURN_IF_ERROR(CreateTables(*connection_, LogFormat(), identity_, incarnation, true));
  LOCKSTEP_RETURN_IF_ERROR(transaction.Commit());
  incarnation_ = incarnation;
  is_new_ = false;
  wal_frames_.reset();
  loaded_ = true;
  return absl::OkStatus();
}

absl::StatusOr<raft::DurableState> LogStore::Impl::Load() {
  CORE_ASSERT(!is_new_);
  LOCKSTEP_RETURN_IF_ERROR(failure_);
  absl::StatusOr<raft::DurableState> state = TryLoad();
  LOCKSTEP_RETURN_IF_ERROR(Remember(state.status()));

  loaded_ = true;
  hard_state_ = state->hard_state;
  base_ = state->base;
  last_ = {base_, ClusterTime{0}};
  if (!state->entries.empty()) {
    const raft::Entry& last = state->entries.back();
    last_ = {{last.index, last.term}, last.time};
  }
  return state;
}

absl::StatusOr<raft::DurableState> LogStore::Impl::TryLoad() {
  return format_ == &OlderLogFormat() ? ReadOlderLog(*connection_) : ReadEntries();
}

absl::StatusOr<BatchFile> LogStore::Impl::OpenEntries() {
  absl::StatusOr<BatchFile> file = BatchFile::Open(entries_path(), vfs_, incarnation_.value);
  if (!absl::IsDataLoss(file.status())) {
    return file;
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const std::vector<std::string> targets,
                            ReadLogLink(entries_path(), vfs_));
  if (targets.empty()) {
    return file;
  }
  for (const std::string& target : targets) {
    LOCKSTEP_ASSIGN_OR_RETURN(const bool exists, HasContent(target, vfs_));
    if (exists) {
      link_target_ = target;
      return BatchFile::Open(target, vfs_, incarnation_.value);
    }
  }
  // Not DataLoss: a repair would set good data aside, on all members if all lack their disks.
  return absl::FailedPreconditionError(absl::StrFormat(
      "%s: missing or empty, but it is this node's Raft log. Mount that disk, start with the "
      "--wal-dir that has the file, or replace %s with a copy of it. Only if it is lost and a "
      "majority of the other members runs, delete the latter: the node then repairs itself",
      targets.front(), entries_path()));
}

absl::Status LogStore::Impl::TryRelocate(const std::string& path) {
  CORE_ASSERT(loaded_ && format_ == &LogFormat() && last_write_ == WriteId());
  LOCKSTEP_ASSIGN_OR_RETURN(const raft::DurableState state, ReadEntries());
  link_target_ = path;
  return WriteEntries(incarnation_, state);
}

absl::StatusOr<raft::DurableState> LogStore::Impl::ReadEntries() {
  if (!entries_) {
    LOCKSTEP_ASSIGN_OR_RETURN(BatchFile file, OpenEntries());
    entries_.emplace(std::move(file));
  }
  held_.clear();
  LogBatchReader reader;
  LOCKSTEP_RETURN_IF_ERROR(
      entries_->Read([&](std::uint64_t number, std::string_view batch) -> absl::Status {
        if (const std::string wrong = reader.Read(batch); !wrong.empty()) {
          return absl::DataLossError(
              absl::StrFormat("%s: batch %d: %s", entries_path(), number, wrong));
        }
        if (reader.last_index() != Index()) {
          held_.push_back({number, reader.last_index()});
        }
        return absl::OkStatus();
      }));
  std::string wrong;
  raft::DurableState state = reader.Finish(&wrong);
  if (!wrong.empty()) {
    return absl::DataLossError(absl::StrFormat("%s: %s", entries_path(), wrong));
  }
  return state;
}

absl::Status LogStore::Impl::MakeDurable() {
  LOCKSTEP_RETURN_IF_ERROR(failure_);
  if (std::exchange(is_durable_, true)) {
    return absl::OkStatus();
  }
  LOCKSTEP_RETURN_IF_ERROR(
      Remember(storage::MakeDurable(connection_->path(), vfs_, is_new_, wal_frames_.value_or(0))));
  return entries_ ? Remember(entries_->MakeDurable()) : absl::OkStatus();
}

absl::Status LogStore::Impl::TryStartWriting() {
  CORE_ASSERT(loaded_ && !writing_);
  written_ = true;
  LOCKSTEP_RETURN_IF_ERROR(MakeDurable());
  // INVARIANT 3 of storage/sqlite/database_file.h.
  LOCKSTEP_RETURN_IF_ERROR(connection_->EmptyWal(wal_frames_));
  LOCKSTEP_RETURN_IF_ERROR(connection_->SetKeepWalOnClose(false));
  if (format_ != &LogFormat()) {
    LOCKSTEP_RETURN_IF_ERROR(Lift());
  }
  writing_ = true;
  return absl::OkStatus();
}

absl::Status LogStore::Impl::WriteEntries(Incarnation incarnation,
                                          const raft::DurableState& state) {
  LOCKSTEP_ASSIGN_OR_RETURN(BatchFile file,
                            BatchFile::Create(entries_path(), vfs_, incarnation.value));
  entries_.emplace(std::move(file));
  held_.clear();
  hard_state_ = state.hard_state;
  base_ = state.base;
  last_ = {base_, ClusterTime{0}};
  Append(state.entries);
  return AddBatch();
}

absl::Status LogStore::Impl::Lift() {
  LOCKSTEP_ASSIGN_OR_RETURN(const raft::DurableState state, TryLoad());
  LOCKSTEP_RETURN_IF_ERROR(WriteEntries(incarnation_, state));
  // INVARIANT 5: this is the moment from which on log.db-entries counts.
  TransactionStatements statements(*connection_);
  LOCKSTEP_ASSIGN_OR_RETURN(Transaction transaction, Transaction::Begin(&statements));
  for (const Format::Table& table : format_->tables) {
    LOCKSTEP_RETURN_IF_ERROR(connection_->Execute("DROP TABLE " + table.name));
  }
  LOCKSTEP_RETURN_IF_ERROR(SetFormat(*connection_, LogFormat(), identity_, incarnation_, true));
  LOCKSTEP_RETURN_IF_ERROR(transaction.Commit());
  format_ = &LogFormat();
  return connection_->CheckpointWal();
}

absl::Status LogStore::Impl::Save(std::span<const raft::Write> writes) {
  CORE_ASSERT(writing_ || !failure_.ok());
  LOCKSTEP_RETURN_IF_ERROR(failure_);
  return writes.empty() ? absl::OkStatus() : Remember(TrySave(writes));
}

absl::Status LogStore::Impl::TrySave(std::span<const raft::Write> writes) {
  batch_.Reserve(writes);
  for (const raft::Write& write : writes) {
    CORE_ASSERT(last_write_ == WriteId() || write.id == last_write_.Next());
    last_write_ = write.id;
    Collect(write);
  }
  LOCKSTEP_RETURN_IF_ERROR(AddBatch());
  return std::ranges::any_of(writes, &raft::Write::erases_dropped) ? EraseDropped()
                                                                   : absl::OkStatus();
}

// A live batch may also hold dropped entries, so the others first move to a new one.
absl::Status LogStore::Impl::EraseDropped() {
  LOCKSTEP_ASSIGN_OR_RETURN(const raft::DurableState state, ReadEntries());
  Reset(state.base);
  Append(state.entries);
  LOCKSTEP_RETURN_IF_ERROR(AddBatch());
  return entries_->EraseObsolete();
}

void LogStore::Impl::Collect(const raft::Write& write) {
  if (write.hard_state.has_value() && *write.hard_state != hard_state_) {
    SetHardState(*write.hard_state);
  }
  if (write.reset_to.has_value()) {
    Reset(*write.reset_to);
  }
  Append(write.entries);
  if (write.compact_to.has_value()) {
    Compact(*write.compact_to);
  }
}

absl::Status LogStore::Impl::AddBatch() {
  const std::uint64_t number = entries_->next_number();
  while (!held_.empty() && held_.front().last <= base_.index) {
    held_.pop_front();
  }
  if (last_in_batch_ > base_.index) {
    held_.push_back({number, last_in_batch_});
  }
  const std::uint64_t first = held_.empty() ? number : held_.front().batch;
  LOCKSTEP_RETURN_IF_ERROR(entries_->Add(batch_.Finish(hard_state_, base_), first));
  batch_.Clear();
  last_in_batch_ = Index();
  return absl::OkStatus();
}

void LogStore::Impl::SetHardState(const raft::HardState& hard_state) {
  // §3.3: a term never decreases, and in one term the vote is given once.
  CORE_ASSERT(hard_state.current_term >= hard_state_.current_term);
  CORE_ASSERT(hard_state.current_term > hard_state_.current_term ||
              hard_state_.voted_for == NodeId());
  hard_state_ = hard_state;
}

void LogStore::Impl::Reset(const raft::LogPosition& base) {
  base_ = base;
  last_ = {base, ClusterTime{0}};
  held_.clear();
  batch_.Clear();
  last_in_batch_ = Index();
}

void LogStore::Impl::Append(const std::vector<raft::Entry>& entries) {
  if (entries.empty()) {
    return;
  }
  const Index first = entries.front().index;
  CORE_ASSERT(first > base_.index);
  CORE_ASSERT(first <= last_.position.index.Next());
  CORE_ASSERT(entries.back().index.value <=
              std::uint64_t{std::numeric_limits<std::int64_t>::max()});
  if (first <= last_.position.index) {
    // Of what stays no more is known without reading it.
    last_ = {{first.Previous(), base_.term}, ClusterTime{0}};
  }
  for (const raft::Entry& entry : entries) {
    CORE_ASSERT(entry.index == last_.position.index.Next());
    CORE_ASSERT(entry.term >= last_.position.term);
    CORE_ASSERT(entry.time >= last_.time);
    batch_.Append(entry);
    last_ = {{entry.index, entry.term}, entry.time};
  }
  last_in_batch_ = entries.back().index;
}

void LogStore::Impl::Compact(const raft::LogPosition& base) {
  CORE_ASSERT(base.index >= base_.index);
  CORE_ASSERT(base.index <= last_.position.index);
  if (base.index == base_.index) {
    CORE_ASSERT(base.term == base_.term);
    return;
  }
  CORE_ASSERT(base.term >= base_.term && base.term <= last_.position.term);
  base_ = base;
}

absl::StatusOr<LogStore> LogStore::Open(const std::string& path, const std::string& vfs,
                                        const Identity& identity, std::uint64_t page_bytes) {
  LOCKSTEP_ASSIGN_OR_RETURN(DatabaseFile file,
                            OpenLocked(path, vfs, LogFormat(), identity, page_bytes));
  return LogStore(std::make_unique<Impl>(std::move(file), vfs, identity));
}

LogStore::LogStore(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
LogStore::LogStore(LogStore&&) noexcept = default;
LogStore& LogStore::operator=(LogStore&&) noexcept = default;
LogStore::~LogStore() = default;

bool LogStore::is_new() const { return impl_->is_new(); }
absl::Status LogStore::Create(Incarnation incarnation) { return impl_->Create(incarnation); }
Incarnation LogStore::incarnation() const { return impl_->incarnation(); }
std::uint64_t LogStore::found_format() const { return impl_->found_format(); }
absl::StatusOr<raft::DurableState> LogStore::Load() { return impl_->Load(); }
absl::Status LogStore::MakeDurable() { return impl_->MakeDurable(); }
const std::optional<std::string>& LogStore::link_target() const { return impl_->link_target(); }
absl::Status LogStore::Relocate(const std::string& path) { return impl_->Relocate(path); }
absl::Status LogStore::StartWriting() { return impl_->StartWriting(); }
absl::Status LogStore::Save(std::span<const raft::Write> writes) { return impl_->Save(writes); }
std::uint64_t LogStore::size_bytes() const { return impl_->size_bytes(); }

}  // namespace lockstep::storage
