#include "storage/state/state_store.h"

#include <algorithm>
#include <array>
#include <optional>
#include <utility>

#include "absl/strings/str_format.h"
#include "core/assert.h"
#include "storage/file/raw_file.h"
#include "storage/migrate/state_format_3.h"
#include "storage/migrate/state_format_6.h"
#include "storage/migrate/state_migration.h"
#include "storage/snapshot/chunk_compression.h"
#include "storage/snapshot/snapshot_memory.h"
#include "storage/snapshot/snapshot_space.h"
#include "storage/snapshot/state_view.h"
#include "storage/sqlite/database_file.h"
#include "storage/sqlite/free_space.h"
#include "storage/sqlite/page_eraser.h"
#include "storage/sqlite/sqlite.h"
#include "storage/state/scrubber.h"
#include "storage/state/state_blocks.h"
#include "storage/state/state_rows.h"
#include "storage/state/state_tables.h"
#include "storage/state/value_reader.h"
#include "storage/status.h"

namespace lockstep::storage {
namespace {

// Apply() moves the write-ahead log into the file once it has this many pages, 4 MiB, or earlier on a full disk.
constexpr std::uint64_t kWalPagesWorthMoving = 1000;
// It waits so long for loads in flight. A snapshot's view lasts longer, and is not waited for to its end.
constexpr std::uint64_t kLoadWaitMs = 50;
// A step of defragmentation rewrites about this many pages, 8 MiB, or erases in as many.
constexpr std::uint64_t kDefragmentedPagesPerStep = 2048;
// It then copies about this much to shrink the file. Each of these bytes is read and written several times.
constexpr std::uint64_t kDefragmentationCopiedBytes = 1 << 20;

struct Statements {
  explicit Statements(const Connection& connection)
      : transaction(connection),
        set_summary(connection.Declare(kUpdateSummary)),
        pages(connection),
        files(connection),
        a(connection, Side::kA, &files),
        b(connection, Side::kB, &files) {}

  BlockWriter& At(Side side) { return side == Side::kA ? a : b; }

  TransactionStatements transaction;
  Statement set_summary;
  PageCounter pages;
  ValueFileSet files;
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
  const Connection& writer() const { return *writer_; }
  std::shared_ptr<void> PinValueFiles() const { return statements_->files.pins().Pin(); }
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
  std::uint64_t size_bytes() const { return writer_->size_bytes(); }
  void SetDiskFreeBytes(std::uint64_t bytes) { disk_free_bytes_ = bytes; }
  void UseValueFiles(std::uint64_t bytes_min) { value_file_bytes_min_ = bytes_min; }
  std::set<std::uint32_t> LoadedValueFiles() const {
    CORE_ASSERT(statements_ == nullptr);
    std::set<std::uint32_t> files;
    for (const auto& [id, block] : blocks_) {
      files.insert(block.file);
    }
    files.erase(0);
    return files;
  }
  absl::StatusOr<StateSpace> Space() const;

  absl::Status SetMade();
  absl::Status Create(const FirstStart& first);
  absl::StatusOr<kv::Image> Load();
  absl::StatusOr<std::unique_ptr<kv::Machine>> LoadMachine(std::uint64_t verified_bytes_max);
  absl::StatusOr<std::unique_ptr<kv::Machine>> ReloadMachine();
  absl::Status MakeDurable();
  absl::Status StartWriting();
  absl::Status Lower();
  absl::Status Apply(const kv::Delta& delta);
  absl::StatusOr<PartOutcome> StorePart(const raft::SnapshotPart& part,
                                        std::uint64_t reserve_bytes);
  raft::ReceivedParts received() const { return stored_.received; }
  absl::Status ForgetParts();
  absl::Status EmptyWal();
  absl::StatusOr<raft::SnapshotPart> ReadPart(const raft::PartWanted& wanted);
  absl::Status CloseView();
  absl::StatusOr<std::vector<Bytes>> LoadValues(std::span<const std::uint64_t> rows,
                                                std::size_t loader);
  absl::StatusOr<MaintenanceResult> Maintain(const Maintenance& maintenance);
  absl::StatusOr<DefragmentResult> Defragment();
  absl::Status ReadKeyRows(const TakeRow& take, const TakeCorruptRow& take_corrupt) const;

 private:
  bool has_old_tables() const { return HasOlderTables(format_->version); }
  absl::Status TryCreate(const FirstStart& first);
  absl::Status TrySetMade();
  absl::StatusOr<kv::Image> TryLoad();
  absl::StatusOr<std::unique_ptr<kv::Machine>> TryLoadMachine(std::uint64_t verified_bytes_max);
  absl::StatusOr<StoredMachine> ReadData() const;
  absl::Status TryStartWriting();
  // Makes space for the write-ahead log of the previous process, if the disk cannot take it.
  absl::Status MakeSpaceForWal();
  // Gives the file today's format.
  absl::Status Lift();
  absl::Status TryLower();
  absl::StatusOr<MaintenanceResult> TryMaintain(const Maintenance& maintenance);
  // Does one step of returning space to the file system.
  absl::StatusOr<MaintenanceResult> FreeSpace(std::uint64_t copied_bytes_max);
  // Frees up to `pages`, but stops once the write-ahead log has grown to about `copied_bytes_max`.
  absl::Status ShrinkWithin(std::uint64_t pages, std::uint64_t copied_bytes_max);
  std::uint64_t WalBytes() const {
    return static_cast<std::uint64_t>(writer_->wal_pages()) * moved_.page_bytes;
  }
  absl::StatusOr<DefragmentResult> TryDefragment();
  absl::Status RewriteBlocks(const BlockWriter::RewritePlan& plan);
  // A checkpoint cleans half as much as it adds, which keeps up with it. `cleaned_bytes` is in addition to that.
  absl::Status TryApply(const kv::Delta& delta, std::uint64_t merged_bytes_max,
                        std::uint64_t cleaned_bytes = 0);
  ValueFileSet::Cleaning PlanCleaning(std::uint64_t bytes) const {
    const std::optional<std::uint32_t> pinned = statements_->files.pins().last_file_of_view();
    return statements_->files.PlanCleaning(
        {bytes, pinned ? OptionalWriteBytes(disk_free_bytes_) : 4 * TidyBytesMax(), is_disk_short_,
         /*is_busy=*/idle_steps_ == 0, pinned.value_or(0)});
  }
  absl::StatusOr<PartOutcome> TryStorePart(const raft::SnapshotPart& part,
                                           std::uint64_t reserve_bytes);
  absl::Status TryForgetParts();
  // Abandons the received chunks, and drops enough of them for `wal_frames` and for TryForgetParts() to fit the disk.
  absl::Status DropLastParts(std::uint64_t wal_frames);
  absl::StatusOr<Transaction> Begin();
  // Makes what `stored` says durable together with all that the transaction has written.
  absl::Status Commit(StoredSummary stored, Transaction* transaction);
  absl::Status MoveWal();
  absl::Status RestartWal(Connection::WalFile file);
  // Records that the write-ahead log has been moved into the file, and deletes the unused value files.
  absl::Status NoteWalMoved();
  // The last merge may exceed this by a block.
  std::uint64_t TidyBytesMax() const {
    return is_pinned_ || disk_free_bytes_ < 2 * kBlockBytes ? 0
                                                            : OptionalWriteBytes(disk_free_bytes_);
  }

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
  std::unique_ptr<Statements> statements_;  // null before StartWriting()
  int idle_steps_ = 0;                      // of maintenance since the last commit
  Scrubber scrubber_;
  std::uint64_t disk_free_bytes_ = std::numeric_limits<std::uint64_t>::max();
  std::uint64_t value_file_bytes_min_ = std::numeric_limits<std::uint64_t>::max();
  bool is_disk_short_ = false;
  bool is_pinned_ = false;            // a reader has prevented the last RestartWal()
  PageCounts moved_;                  // when the write-ahead log was last moved into the file
  std::optional<PageEraser> eraser_;  // set during a defragmentation
  int stuck_steps_ = 0;               // of it, in a row, for lack of space
  SnapshotSpace snapshot_space_;
  SnapshotMemory snapshot_memory_;

  absl::Status failure_;

  // The reading thread's own: opened by the first ReadPart().
  std::unique_ptr<StateView> view_;
  absl::Status view_failure_;

  // A loading thread's own: opened by its first LoadValues().
  struct Loader {
    std::unique_ptr<Connection> connection;
    std::optional<ValueReader> values;
  };
  std::array<Loader, kLoaders> loaders_;
};

absl::Status StateStore::Impl::Remember(absl::Status status, absl::Status* failure) const {
  if (!status.ok() && failure->ok()) {
    *failure = absl::Status(
        status.code(), absl::StrFormat("%s: unusable after an earlier error: %s", writer_->path(),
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
      has_old_tables() ? ReadOlderState(*writer_, vfs_, *format_) : TryLoad();
  LOCKSTEP_RETURN_IF_ERROR(Remember(image.status()));
  loaded_ = true;
  return image;
}

absl::StatusOr<kv::Image> StateStore::Impl::TryLoad() {
  LOCKSTEP_RETURN_IF_ERROR(CheckTree(*writer_));
  LOCKSTEP_ASSIGN_OR_RETURN(stored_, ReadSummary(*writer_));
  LOCKSTEP_ASSIGN_OR_RETURN(StoredRows data, ReadRows(*writer_, stored_.side, stored_.rows));
  blocks_ = std::move(data.blocks);
  return kv::Image{stored_.summary, stored_.membership, std::move(data.rows)};
}

absl::StatusOr<std::unique_ptr<kv::Machine>> StateStore::Impl::LoadMachine(
    std::uint64_t verified_bytes_max) {
  CORE_ASSERT(!is_new_ && statements_ == nullptr);
  LOCKSTEP_RETURN_IF_ERROR(failure_);
  absl::StatusOr<std::unique_ptr<kv::Machine>> machine = TryLoadMachine(verified_bytes_max);
  LOCKSTEP_RETURN_IF_ERROR(Remember(machine.status()));
  loaded_ = true;
  return machine;
}

absl::StatusOr<std::unique_ptr<kv::Machine>> StateStore::Impl::TryLoadMachine(
    std::uint64_t verified_bytes_max) {
  std::string error;
  if (has_old_tables()) {
    LOCKSTEP_ASSIGN_OR_RETURN(kv::Image image, ReadOlderState(*writer_, vfs_, *format_));
    std::optional<kv::Machine> machine = kv::Machine::FromImage(std::move(image), &error);
    return machine.has_value() ? absl::StatusOr<std::unique_ptr<kv::Machine>>(
                                     std::make_unique<kv::Machine>(*std::move(machine)))
                               : Damage(*writer_, error);
  }
  if (size_bytes() <= verified_bytes_max) {
    LOCKSTEP_RETURN_IF_ERROR(CheckTree(*writer_));
  }
  LOCKSTEP_ASSIGN_OR_RETURN(stored_, ReadSummary(*writer_));
  LOCKSTEP_ASSIGN_OR_RETURN(StoredMachine data, ReadData());
  blocks_ = std::move(data.blocks);
  std::uint64_t bytes = size_bytes();
  for (const auto& [id, block] : blocks_) {
    bytes += block.file == 0 ? 0 : block.bytes;
  }
  if (bytes <= verified_bytes_max) {
    const Maintenance whole_pass{.scrub_bytes = std::numeric_limits<std::uint64_t>::max()};
    LOCKSTEP_RETURN_IF_ERROR(scrubber_.Step(*writer_, stored_.side, blocks_, whole_pass).status());
  }
  return std::move(data.machine);
}

absl::StatusOr<StoredMachine> StateStore::Impl::ReadData() const {
  std::string error;
  LOCKSTEP_ASSIGN_OR_RETURN(StoredMachine data,
                            ReadMachine(*writer_, stored_.side, stored_.rows, stored_.summary,
                                        stored_.membership, &error));
  if (data.machine == nullptr) {
    return Damage(*writer_, error);
  }
  return data;
}

absl::StatusOr<std::unique_ptr<kv::Machine>> StateStore::Impl::ReloadMachine() {
  LOCKSTEP_RETURN_IF_ERROR(failure_);
  absl::StatusOr<StoredMachine> data = ReadData();
  LOCKSTEP_RETURN_IF_ERROR(Remember(data.status()));
  return std::move(data->machine);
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
  LOCKSTEP_RETURN_IF_ERROR(MakeSpaceForWal());
  // INVARIANT 3 of storage/sqlite/database_file.h.
  LOCKSTEP_RETURN_IF_ERROR(writer_->EmptyWal(wal_frames_));
  LOCKSTEP_RETURN_IF_ERROR(writer_->SetKeepWalOnClose(false));
  LOCKSTEP_ASSIGN_OR_RETURN(auto writer, Connection::Open(path, vfs_, Connection::Mode::kExisting));
  writer_ = std::move(writer);
  LOCKSTEP_RETURN_IF_ERROR(writer_->WaitForLocks(kForeignLockMsMax));
  LOCKSTEP_RETURN_IF_ERROR(SetDurable(*writer_));
  LOCKSTEP_RETURN_IF_ERROR(CheckWalMode(*writer_));
  LOCKSTEP_RETURN_IF_ERROR(writer_->SetPragma("cell_size_check", "ON", "1"));
  // A log that one large transaction or a long view has blown up is cut back when it starts over.
  LOCKSTEP_RETURN_IF_ERROR(writer_->SetPragma("journal_size_limit", "67108864", "67108864"));
  // Most pages are written once, so half of the default cache is enough.
  LOCKSTEP_RETURN_IF_ERROR(writer_->Execute("PRAGMA cache_size=-1000"));
  writer_->CountWalPages();
  statements_ = std::make_unique<Statements>(*writer_);
  statements_->At(stored_.side).Resume(std::exchange(blocks_, {}));
  LOCKSTEP_RETURN_IF_ERROR(statements_->files.Measure());
  LOCKSTEP_RETURN_IF_ERROR(statements_->At(stored_.side).VerifyFileIdentities());
  if (format_ != &StateFormat()) {
    const absl::Status lifted = Lift();
    if (absl::IsResourceExhausted(lifted) && HasOlderTables(found_format_)) {
      return absl::ResourceExhaustedError(
          absl::StrFormat("%s; converting the file from format %d needs free space for twice the "
                          "data, and no data is lost: free some space and start again",
                          lifted.message(), found_format_));
    }
    LOCKSTEP_RETURN_IF_ERROR(lifted);
  }
  LOCKSTEP_RETURN_IF_ERROR(NoteWalMoved());
  if (stored_.received_rows > 0 && stored_.received == raft::ReceivedParts()) {
    LOCKSTEP_RETURN_IF_ERROR(TryForgetParts());
  }
  // Of format 6: a lift leaves it behind.
  LOCKSTEP_ASSIGN_OR_RETURN(const bool has_blocks, HasContent(path + kBlocksSuffix, vfs_));
  return has_blocks ? RawFile::Delete(path + kBlocksSuffix, vfs_) : absl::OkStatus();
}

absl::Status StateStore::Impl::MakeSpaceForWal() {
  if (stored_.received_rows == 0 || wal_frames_.value_or(0) == 0) {
    return absl::OkStatus();
  }
  if (absl::Status moved = writer_->CheckpointWal(); !absl::IsResourceExhausted(moved)) {
    return moved;
  }
  // Nothing follows the durable frames then, so that this process may append to them.
  const std::uint64_t frames = *std::exchange(wal_frames_, std::nullopt);
  LOCKSTEP_RETURN_IF_ERROR(TruncateRedundantTails(*writer_, frames));
  return DropLastParts(frames);
}

absl::Status StateStore::Impl::Lift() {
  LOCKSTEP_RETURN_IF_ERROR(EnableShrinking(*writer_));
  LOCKSTEP_ASSIGN_OR_RETURN(Transaction transaction, Begin());
  StoredSummary stored = stored_;
  if (has_old_tables()) {
    LOCKSTEP_ASSIGN_OR_RETURN(stored,
                              MigrateTables(*writer_, vfs_, *format_, &statements_->At(Side::kA)));
  }
  LOCKSTEP_RETURN_IF_ERROR(SetFormat(*writer_, StateFormat(), identity_, incarnation_, made_));
  LOCKSTEP_RETURN_IF_ERROR(transaction.Commit());
  stored_ = std::move(stored);
  format_ = &StateFormat();
  return writer_->CheckpointWal();
}

absl::Status StateStore::Impl::Lower() {
  CORE_ASSERT(loaded_ && statements_ == nullptr);
  LOCKSTEP_RETURN_IF_ERROR(failure_);
  if (format_ != &StateFormat()) {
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
  const Format& previous = *StateFormat().older;  // it has the same tables
  LOCKSTEP_RETURN_IF_ERROR(SetFormat(*writer_, previous, identity_, incarnation_, made_));
  LOCKSTEP_RETURN_IF_ERROR(transaction.Commit());
  format_ = &previous;
  return writer_->SetKeepWalOnClose(false);
}

absl::StatusOr<MaintenanceResult> StateStore::Impl::Maintain(const Maintenance& maintenance) {
  LOCKSTEP_RETURN_IF_ERROR(failure_);
  CORE_ASSERT(statements_ != nullptr);
  absl::StatusOr<MaintenanceResult> result = TryMaintain(maintenance);
  LOCKSTEP_RETURN_IF_ERROR(Remember(result.status()));
  return result;
}

absl::StatusOr<MaintenanceResult> StateStore::Impl::TryMaintain(const Maintenance& maintenance) {
  bool ends_pass = false;
  if (maintenance.scrub_bytes > 0) {
    const StateBlockMap& blocks = statements_->At(stored_.side).blocks();
    LOCKSTEP_ASSIGN_OR_RETURN(ends_pass,
                              scrubber_.Step(*writer_, stored_.side, blocks, maintenance));
  }
  is_disk_short_ = maintenance.is_disk_short;
  LOCKSTEP_ASSIGN_OR_RETURN(MaintenanceResult result, FreeSpace(maintenance.copied_bytes_max));
  result.ends_pass = ends_pass;
  return result;
}

absl::StatusOr<MaintenanceResult> StateStore::Impl::FreeSpace(std::uint64_t copied_bytes_max) {
  LOCKSTEP_ASSIGN_OR_RETURN(const PageCounts pages, statements_->pages.Count());
  const std::uint64_t to_shrink = PagesToShrink(pages, disk_free_bytes_);
  const ValueFileSet::Cleaning cleaning = PlanCleaning(copied_bytes_max);
  const bool tidies = (statements_->At(stored_.side).has_deferred() && TidyBytesMax() > 0) ||
                      !cleaning.files.empty();
  // Both free space only once the write-ahead log is moved. Until then they take space.
  if (is_pinned_ || tidies || to_shrink > 0 || statements_->files.HasUnused()) {
    LOCKSTEP_RETURN_IF_ERROR(RestartWal(Connection::WalFile::kKept));
  }
  if (is_pinned_) {
    return MaintenanceResult{.has_space_to_free = true};
  }
  if (tidies) {
    kv::Delta unchanged;
    unchanged.summary = stored_.summary;
    unchanged.membership = stored_.membership;
    LOCKSTEP_RETURN_IF_ERROR(
        TryApply(unchanged, std::min(TidyBytesMax(), copied_bytes_max), copied_bytes_max));
  }
  const bool has_shrunk = to_shrink > 0;
  if (has_shrunk) {
    LOCKSTEP_RETURN_IF_ERROR(ShrinkWithin(to_shrink, copied_bytes_max));
  }
  const bool has_copied_much =
      (tidies || has_shrunk) && std::max(cleaning.bytes, WalBytes()) >= copied_bytes_max / 2;
  // A busy node reuses its write-ahead log, and an idle one gives that space back too.
  constexpr int kIdleSteps = 3;
  idle_steps_ = std::min(idle_steps_ + 1, kIdleSteps + 1);
  if (idle_steps_ == kIdleSteps || (has_shrunk && idle_steps_ > kIdleSteps)) {
    LOCKSTEP_RETURN_IF_ERROR(RestartWal(Connection::WalFile::kTruncated));
  } else if (has_shrunk || tidies) {
    LOCKSTEP_RETURN_IF_ERROR(RestartWal(Connection::WalFile::kKept));
  }
  // The step after the truncation may have the space for work that has not fitted so far.
  return MaintenanceResult{
      .has_space_to_free = is_pinned_ || has_shrunk || idle_steps_ <= kIdleSteps,
      .has_copied_much = has_copied_much};
}

// A used page at the end of the file is copied, and a free one often is not. Only the write-ahead log shows the cost.
absl::Status StateStore::Impl::ShrinkWithin(std::uint64_t pages, std::uint64_t copied_bytes_max) {
  const std::uint64_t batch_max = std::max<std::uint64_t>(copied_bytes_max / moved_.page_bytes, 1);
  do {
    const std::uint64_t batch = std::min(pages, batch_max);
    LOCKSTEP_RETURN_IF_ERROR(Shrink(*writer_, batch));
    LOCKSTEP_ASSIGN_OR_RETURN(const PageCounts left, statements_->pages.Count());
    pages = std::min(pages - batch, left.free);
  } while (pages > 0 && WalBytes() < copied_bytes_max / 2);
  return absl::OkStatus();
}

absl::StatusOr<DefragmentResult> StateStore::Impl::Defragment() {
  LOCKSTEP_RETURN_IF_ERROR(failure_);
  CORE_ASSERT(statements_ != nullptr);
  if (!eraser_.has_value()) {
    eraser_.emplace();
    stuck_steps_ = 0;
    statements_->At(stored_.side).QueueFragmented();
  }
  absl::StatusOr<DefragmentResult> result = TryDefragment();
  LOCKSTEP_RETURN_IF_ERROR(Remember(result.status()));
  if (*result != DefragmentResult::kInProgress) {
    eraser_.reset();
  }
  return result;
}

// Deleted rows remain in their blocks, then in free pages and the unused bytes of others, and in the write-ahead log.
absl::StatusOr<DefragmentResult> StateStore::Impl::TryDefragment() {
  LOCKSTEP_RETURN_IF_ERROR(RestartWal(Connection::WalFile::kKept));
  if (is_pinned_) {
    return DefragmentResult::kInProgress;
  }
  BlockWriter& blocks = statements_->At(stored_.side);
  const BlockWriter::RewritePlan plan = blocks.TakeFragmented(
      kDefragmentedPagesPerStep * moved_.page_bytes, disk_free_bytes_, moved_.page_bytes);
  LOCKSTEP_RETURN_IF_ERROR(plan.blocks.empty() ? absl::OkStatus() : RewriteBlocks(plan));
  LOCKSTEP_ASSIGN_OR_RETURN(const PageCounts pages, statements_->pages.Count());
  const std::uint64_t to_shrink =
      pages.free == 0 || TidyBytesMax() == 0 ? 0 : PagesToShrinkFully(pages, disk_free_bytes_);
  LOCKSTEP_RETURN_IF_ERROR(to_shrink == 0 ? absl::OkStatus()
                                          : ShrinkWithin(to_shrink, kDefragmentationCopiedBytes));
  LOCKSTEP_RETURN_IF_ERROR(RestartWal(Connection::WalFile::kTruncated));
  if (is_pinned_) {
    return DefragmentResult::kInProgress;
  }
  if (blocks.has_fragmented() || moved_.free > 0) {
    // Emptying the write-ahead log may have freed space, which only the next step knows.
    stuck_steps_ = plan.blocks.empty() && to_shrink == 0 ? stuck_steps_ + 1 : 0;
    return stuck_steps_ < 2 ? DefragmentResult::kInProgress : DefragmentResult::kNoSpace;
  }
  // On a copy-on-write file system, overwriting takes space too.
  const std::uint64_t to_erase = std::clamp<std::uint64_t>(
      OptionalWriteBytes(disk_free_bytes_) / moved_.page_bytes, 1, kDefragmentedPagesPerStep);
  LOCKSTEP_ASSIGN_OR_RETURN(const bool is_erased, eraser_->Step(*writer_, moved_, to_erase));
  if (!is_erased) {
    return DefragmentResult::kInProgress;
  }
  // Syncs the directory too, so that a power cut brings back neither the frames nor a value file.
  LOCKSTEP_ASSIGN_OR_RETURN(const RawFile wal, RawFile::Create(writer_->path() + "-wal", vfs_));
  LOCKSTEP_RETURN_IF_ERROR(wal.Sync());
  return DefragmentResult::kDone;
}

absl::Status StateStore::Impl::RewriteBlocks(const BlockWriter::RewritePlan& plan) {
  LOCKSTEP_ASSIGN_OR_RETURN(Transaction transaction, Begin());
  if (plan.bytes >= value_file_bytes_min_) {
    statements_->files.BeginFile();
  }
  LOCKSTEP_RETURN_IF_ERROR(statements_->At(stored_.side).Defragment(plan));
  LOCKSTEP_RETURN_IF_ERROR(statements_->files.FinishFile());
  return transaction.Commit();
}

absl::StatusOr<StateSpace> StateStore::Impl::Space() const {
  CORE_ASSERT(statements_ != nullptr);
  LOCKSTEP_ASSIGN_OR_RETURN(const PageCounts pages, statements_->pages.Count());
  return StateSpace{
      .reusable_bytes = is_pinned_ ? 0 : pages.free * pages.page_bytes,
      .pending_bytes = (pages.all - std::min(pages.all, moved_.all)) * pages.page_bytes,
      .value_file_bytes = statements_->files.file_bytes(),
      .dead_bytes =
          pages.free * pages.page_bytes + statements_->files.DeadBytes() +
          statements_->At(stored_.side).DeadBytes((pages.all - pages.free) * pages.page_bytes)};
}

absl::StatusOr<std::vector<Bytes>> StateStore::Impl::LoadValues(std::span<const std::uint64_t> rows,
                                                                std::size_t loader) {
  if (statements_ == nullptr) {
    return ValueReader(*writer_).Read(rows);  // no other connection can read yet
  }
  const std::shared_ptr<void> pin = PinValueFiles();
  Loader& own = loaders_.at(loader);
  if (!own.values.has_value()) {
    LOCKSTEP_ASSIGN_OR_RETURN(own.connection, ConnectToRead(writer_->path(), vfs_));
    own.values.emplace(*own.connection, statements_->files.readers());
  }
  return own.values->Read(rows);
}

absl::Status StateStore::Impl::ReadKeyRows(const TakeRow& take,
                                           const TakeCorruptRow& take_corrupt) const {
  RowReader reader(*writer_, stored_.side, Values::kJoinedIfIntact);
  reader.Start(0);
  while (true) {
    LOCKSTEP_ASSIGN_OR_RETURN(const bool more, reader.Next());
    if (!more || reader.row().id >= kv::kKeyRowsEnd) {
      return absl::OkStatus();
    }
    LOCKSTEP_RETURN_IF_ERROR(reader.row().value_bytes != 0
                                 ? take_corrupt(reader.row(), reader.corruption())
                                 : take({reader.row().id, std::string(reader.row().content)}));
  }
}

absl::Status StateStore::Impl::Apply(const kv::Delta& delta) {
  LOCKSTEP_RETURN_IF_ERROR(failure_);
  CORE_ASSERT(statements_ != nullptr);
  LOCKSTEP_RETURN_IF_ERROR(Remember(TryApply(delta, TidyBytesMax())));
  LOCKSTEP_RETURN_IF_ERROR(Remember(statements_->files.DeleteUnpinned()));
  return Remember(MoveWal());
}

absl::StatusOr<PartOutcome> StateStore::Impl::StorePart(const raft::SnapshotPart& part,
                                                        std::uint64_t reserve_bytes) {
  LOCKSTEP_RETURN_IF_ERROR(failure_);
  CORE_ASSERT(statements_ != nullptr);
  absl::StatusOr<PartOutcome> outcome = TryStorePart(part, reserve_bytes);
  if (absl::IsDataLoss(outcome.status())) {
    TryForgetParts().IgnoreError();
  }
  LOCKSTEP_RETURN_IF_ERROR(Remember(outcome.status()));
  // Corruption at the end of the write-ahead log looks like a torn write. The Raft log can replace a checkpoint that
  // is lost in this way, but does not even record the snapshot yet.
  LOCKSTEP_RETURN_IF_ERROR(Remember(
      outcome->installed != nullptr ? RestartWal(Connection::WalFile::kTruncated) : MoveWal()));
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
  LOCKSTEP_RETURN_IF_ERROR(Remember(writer_->EmptyWal(std::nullopt)));
  return Remember(NoteWalMoved());
}

absl::Status StateStore::Impl::MoveWal() {
  const std::uint64_t pages_max =
      std::min(kWalPagesWorthMoving, OptionalWriteBytes(disk_free_bytes_) / moved_.page_bytes);
  return std::cmp_less(writer_->wal_pages(), pages_max) ? absl::OkStatus()
                                                        : RestartWal(Connection::WalFile::kKept);
}

absl::Status StateStore::Impl::RestartWal(Connection::WalFile file) {
  if (eraser_.has_value()) {
    LOCKSTEP_RETURN_IF_ERROR(eraser_->NoteWal(*writer_, moved_.page_bytes));
  }
  // What a reader has made it grow to is given back.
  LOCKSTEP_ASSIGN_OR_RETURN(const bool is_restarted,
                            writer_->RestartWal(is_pinned_ ? Connection::WalFile::kTruncated : file,
                                                kLoadWaitMs, kForeignLockMsMax));
  is_pinned_ = !is_restarted;
  return is_restarted ? NoteWalMoved() : absl::OkStatus();
}

absl::Status StateStore::Impl::NoteWalMoved() {
  LOCKSTEP_ASSIGN_OR_RETURN(moved_, statements_->pages.Count());
  is_pinned_ = false;
  return statements_->files.DeleteUnused();
}

absl::StatusOr<Transaction> StateStore::Impl::Begin() {
  return Transaction::Begin(&statements_->transaction);
}

absl::Status StateStore::Impl::TryApply(const kv::Delta& delta, std::uint64_t merged_bytes_max,
                                        std::uint64_t cleaned_bytes) {
  CORE_ASSERT(delta.summary.applied_index >= stored_.summary.applied_index);
  CORE_ASSERT(delta.summary.revision >= stored_.summary.revision);
  StoredSummary stored = stored_;
  stored.summary = delta.summary;
  stored.membership = delta.membership;
  LOCKSTEP_ASSIGN_OR_RETURN(Transaction transaction, Begin());
  std::uint64_t value_bytes = 0;
  for (const kv::RowValue& value : delta.values) {
    value_bytes += value.bytes.size();
  }
  // On a nearly full disk, the free pages of state.db may be most of the space that is left.
  const bool has_space = value_bytes <= OptionalWriteBytes(disk_free_bytes_);
  const ValueFileSet::Cleaning cleaning =
      PlanCleaning(has_space ? cleaned_bytes + value_bytes / 2 : 0);
  if (value_bytes + cleaning.bytes >= value_file_bytes_min_ && has_space) {
    statements_->files.BeginFile();
  }
  BlockWriter& blocks = statements_->At(stored_.side);
  LOCKSTEP_RETURN_IF_ERROR(blocks.Apply(delta, merged_bytes_max));
  for (const std::uint32_t file : cleaning.files) {
    LOCKSTEP_RETURN_IF_ERROR(blocks.Clean(file));
  }
  LOCKSTEP_RETURN_IF_ERROR(statements_->files.FinishFile());
  stored.rows = stored.rows + delta.added.size() - delta.removed.size();
  for (const kv::PackedTombstones& packed : delta.tombstones) {
    stored.rows += packed.count;
  }
  return Commit(std::move(stored), &transaction);
}

absl::StatusOr<PartOutcome> StateStore::Impl::TryStorePart(const raft::SnapshotPart& part,
                                                           std::uint64_t reserve_bytes) {
  PartOutcome outcome;
  const std::optional<kv::Image> sent = UnpackChunk(part, &outcome.rejected);
  if (!sent.has_value()) {
    return outcome;
  }
  std::uint64_t row_bytes = 0;
  for (const kv::Row& row : sent->rows) {
    row_bytes += BytesInBlock({row.id, row.content});
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const PageCounts pages, statements_->pages.Count());
  LOCKSTEP_ASSIGN_OR_RETURN(const StateSpace space, Space());
  outcome.rejected = snapshot_space_.Admit(
      part, row_bytes, {pages, disk_free_bytes_, space.reusable_bytes, reserve_bytes});
  if (!outcome.rejected.empty()) {
    return outcome;
  }
  const raft::ReceivedParts& received = stored_.received;
  if (part.offset != 0 &&
      (part.last_included != received.last_included || part.offset != received.next)) {
    outcome.rejected = "the chunk does not follow the chunks already stored";
    return outcome;
  }
  LOCKSTEP_ASSIGN_OR_RETURN(Transaction transaction, Begin());
  StoredSummary stored = stored_;
  const Side side = Other(stored_.side);
  BlockWriter& received_rows = statements_->At(side);
  if (part.offset == 0) {
    LOCKSTEP_RETURN_IF_ERROR(received_rows.Clear());
    stored.received_rows = 0;
    snapshot_memory_ = {};
  }
  for (const kv::Row& row : sent->rows) {
    LOCKSTEP_RETURN_IF_ERROR(received_rows.Append(row.id, row.content));
    snapshot_memory_.Add(row);
  }
  LOCKSTEP_RETURN_IF_ERROR(received_rows.Flush());
  stored.received = {part.last_included, part.next};
  stored.received_rows += sent->rows.size();
  if (part.next != 0) {
    outcome.index_bytes = snapshot_memory_.Estimate(stored.received_rows);
    LOCKSTEP_RETURN_IF_ERROR(Commit(stored, &transaction));
    return outcome;
  }

  // Complete: the index on the disk is looked at. Its digests were computed here from what was sent.
  received_rows.Resume({});  // or the records of its blocks would be in memory twice
  LOCKSTEP_ASSIGN_OR_RETURN(StoredMachine data,
                            ReadMachine(*writer_, side, stored.received_rows, sent->summary,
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

absl::Status StateStore::Impl::DropLastParts(std::uint64_t wal_frames) {
  LOCKSTEP_ASSIGN_OR_RETURN(const PageCounts pages, PageCounter(*writer_).Count());
  // Spilling would write the pages that are about to be dropped.
  LOCKSTEP_RETURN_IF_ERROR(writer_->Execute("PRAGMA cache_spill=OFF"));
  TransactionStatements statements(*writer_);
  LOCKSTEP_ASSIGN_OR_RETURN(Transaction transaction, Transaction::Begin(&statements));
  LOCKSTEP_RETURN_IF_ERROR(
      DropLastBlocks(*writer_, Other(stored_.side), wal_frames + 2 * PagesToClearSide(pages)));
  stored_.received = {};
  Statement set_summary = writer_->Declare(kUpdateSummary);
  LOCKSTEP_RETURN_IF_ERROR(WriteSummary(stored_, &set_summary));
  LOCKSTEP_RETURN_IF_ERROR(transaction.Commit());
  return writer_->Execute("PRAGMA cache_spill=ON");
}

absl::Status StateStore::Impl::TryForgetParts() {
  if (stored_.received_rows > 0 &&
      PagesToClearSide(moved_) * moved_.page_bytes > disk_free_bytes_) {
    LOCKSTEP_RETURN_IF_ERROR(DropLastParts(static_cast<std::uint64_t>(writer_->wal_pages())));
    LOCKSTEP_RETURN_IF_ERROR(RestartWal(Connection::WalFile::kKept));
  }
  LOCKSTEP_ASSIGN_OR_RETURN(Transaction transaction, Begin());
  LOCKSTEP_RETURN_IF_ERROR(statements_->At(Other(stored_.side)).Clear());
  StoredSummary stored = stored_;
  stored.received = {};
  stored.received_rows = 0;
  return Commit(stored, &transaction);
}

absl::Status StateStore::Impl::Commit(StoredSummary stored, Transaction* transaction) {
  LOCKSTEP_RETURN_IF_ERROR(WriteSummary(stored, &statements_->set_summary));
  LOCKSTEP_RETURN_IF_ERROR(transaction->Commit());
  stored_ = std::move(stored);
  idle_steps_ = 0;
  return absl::OkStatus();
}

absl::StatusOr<raft::SnapshotPart> StateStore::Impl::ReadPart(const raft::PartWanted& wanted) {
  LOCKSTEP_RETURN_IF_ERROR(view_failure_);
  CORE_ASSERT(statements_ != nullptr);
  if (view_ == nullptr) {
    absl::StatusOr<std::unique_ptr<StateView>> view = StateView::Open(writer_->path(), vfs_);
    LOCKSTEP_RETURN_IF_ERROR(Remember(view.status(), &view_failure_));
    view_ = *std::move(view);
  }
  const std::shared_ptr<void> pin = PinValueFiles();
  const bool begins = view_->number() != wanted.view;
  absl::StatusOr<raft::SnapshotPart> part = view_->ReadPart(wanted);
  if (begins) {
    statements_->files.pins().SetViewOpen(true);
  }
  LOCKSTEP_RETURN_IF_ERROR(Remember(part.status(), &view_failure_));
  return part;
}

absl::Status StateStore::Impl::CloseView() {
  LOCKSTEP_RETURN_IF_ERROR(view_failure_);
  if (view_ == nullptr) {
    return absl::OkStatus();
  }
  statements_->files.pins().SetViewOpen(false);
  return Remember(view_->Close(), &view_failure_);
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

std::string StateStore::path() const { return impl_->writer().path(); }
std::string StateStore::vfs() const { return impl_->writer().vfs(); }
std::shared_ptr<void> StateStore::PinValueFiles() const { return impl_->PinValueFiles(); }

bool StateStore::is_new() const { return impl_->is_new(); }
bool StateStore::made() const { return impl_->made(); }
absl::Status StateStore::SetMade() { return impl_->SetMade(); }
absl::Status StateStore::Create(const FirstStart& first) { return impl_->Create(first); }
Incarnation StateStore::incarnation() const { return impl_->incarnation(); }
std::uint64_t StateStore::found_format() const { return impl_->found_format(); }
absl::StatusOr<kv::Image> StateStore::Load() { return impl_->Load(); }
absl::StatusOr<std::unique_ptr<kv::Machine>> StateStore::LoadMachine(
    std::uint64_t verified_bytes_max) {
  return impl_->LoadMachine(verified_bytes_max);
}
absl::StatusOr<std::unique_ptr<kv::Machine>> StateStore::ReloadMachine() {
  return impl_->ReloadMachine();
}
absl::Status StateStore::MakeDurable() { return impl_->MakeDurable(); }
absl::Status StateStore::StartWriting() { return impl_->StartWriting(); }
absl::Status StateStore::Lower() { return impl_->Lower(); }
absl::StatusOr<std::vector<Bytes>> StateStore::LoadValues(std::span<const std::uint64_t> rows,
                                                          std::size_t loader) {
  return impl_->LoadValues(rows, loader);
}
absl::Status StateStore::ReadKeyRows(const TakeRow& take,
                                     const TakeCorruptRow& take_corrupt) const {
  return impl_->ReadKeyRows(take, take_corrupt);
}
void StateStore::SetDiskFreeBytes(std::uint64_t bytes) { impl_->SetDiskFreeBytes(bytes); }
void StateStore::UseValueFiles(std::uint64_t bytes_min) { impl_->UseValueFiles(bytes_min); }
std::set<std::uint32_t> StateStore::LoadedValueFiles() const { return impl_->LoadedValueFiles(); }
absl::StatusOr<MaintenanceResult> StateStore::Maintain(const Maintenance& maintenance) {
  return impl_->Maintain(maintenance);
}
absl::StatusOr<DefragmentResult> StateStore::Defragment() { return impl_->Defragment(); }
absl::Status StateStore::Apply(const kv::Delta& delta) { return impl_->Apply(delta); }
absl::StatusOr<PartOutcome> StateStore::StorePart(const raft::SnapshotPart& part,
                                                  std::uint64_t reserve_bytes) {
  return impl_->StorePart(part, reserve_bytes);
}
raft::ReceivedParts StateStore::received() const { return impl_->received(); }
absl::Status StateStore::ForgetParts() { return impl_->ForgetParts(); }
absl::StatusOr<raft::SnapshotPart> StateStore::ReadPart(const raft::PartWanted& wanted) {
  return impl_->ReadPart(wanted);
}
absl::Status StateStore::EmptyWal() { return impl_->EmptyWal(); }
absl::Status StateStore::CloseView() { return impl_->CloseView(); }
absl::StatusOr<StateSpace> StateStore::Space() const { return impl_->Space(); }
std::uint64_t StateStore::size_bytes() const { return impl_->size_bytes(); }

}  // namespace lockstep::storage
