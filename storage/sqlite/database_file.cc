#include "storage/sqlite/database_file.h"

#include <utility>

#include "absl/strings/str_format.h"
#include "core/assert.h"
#include "storage/file/big_endian.h"
#include "storage/file/checksum.h"
#include "storage/file/raw_file.h"
#include "storage/sqlite/wal_check.h"
#include "storage/status.h"

namespace lockstep::storage {
namespace {

const char kIdentityTable[] =
    "CREATE TABLE identity(one INTEGER PRIMARY KEY, cluster INTEGER NOT NULL, node INTEGER NOT "
    "NULL, incarnation INTEGER NOT NULL, made INTEGER NOT NULL, checksum INTEGER NOT NULL)";

// Also of what the file's header says it is: it vouches for a header that is damaged.
std::uint64_t ChecksumOf(const Format& format, const Identity& identity, Incarnation incarnation,
                         bool made) {
  return Checksum(RowKind::kIdentity)
      .Add(format.application_id)
      .Add(format.version)
      .Add(identity.cluster.value)
      .Add(identity.node.value)
      .Add(incarnation.value)
      .Add(std::uint64_t{made})
      .value();
}

// `format`, or the one among the older ones that has this version; null if there is none.
const Format* FormatOf(std::uint64_t version, const Format& format) {
  const Format* found = &format;
  while (found != nullptr && found->version != version) {
    found = found->older;
  }
  return found;
}

// SQLite rolls a journal back the moment it first reads the database. Ours can only be that of the
// very first page (INVARIANT 1), whose rollback leaves a file without content.
absl::Status CheckJournal(const std::string& path, const RawFile& journal,
                          std::uint64_t database_bytes) {
  constexpr std::size_t kPagesBeforeOffset = 16;  // sqlite.org/fileformat2.html#rollback_journal
  std::string head;
  LOCKSTEP_RETURN_IF_ERROR(journal.Read(0, kPagesBeforeOffset + 4, &head));
  if (head.empty() || head.front() == '\0') {
    return absl::OkStatus();  // SQLite takes it for no journal
  }
  if (head.size() < kPagesBeforeOffset + 4 || BigEndianAt(head, kPagesBeforeOffset, 4) > 1 ||
      database_bytes > kPageBytesMax) {
    return absl::FailedPreconditionError(
        absl::StrFormat("%s-journal: unexpected rollback journal: another program has created or "
                        "modified this database",
                        path));
  }
  return absl::OkStatus();
}

// SQLite's words for a header that it cannot use are those for another program's file. In ours some
// bytes are always the same: if nearly all are, and the numbers that say whose file it is are ours,
// then the others are damaged (sqlite.org/fileformat2.html#the_database_header).
absl::Status CheckHeader(const std::string& path, const std::string& vfs, const Format& format) {
  constexpr std::size_t kHeaderBytes = 100;
  constexpr std::size_t kVersionOffset = 60;
  constexpr std::size_t kApplicationIdOffset = 68;
  constexpr std::size_t kDamagedBytesMax = 4;
  struct Constant {
    std::size_t offset;
    std::string_view bytes;
  };
  using namespace std::string_view_literals;
  static constexpr Constant kConstants[] = {
      {0, "SQLite format 3\0"sv},
      {18, "\x02\x02"sv},          // WAL mode
      {20, "\x00\x40\x20\x20"sv},  // no reserved bytes, and fixed fractions
      {44, "\0\0\0\x04"sv},        // schema format
      {56, "\0\0\0\x01"sv},        // UTF-8
      {72, "\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0"sv},
  };
  LOCKSTEP_ASSIGN_OR_RETURN(const auto database,
                            RawFile::Open(path, vfs, RawFile::Kind::kDatabase));
  std::string header;
  if (database.has_value()) {
    LOCKSTEP_RETURN_IF_ERROR(database->Read(0, kHeaderBytes, &header));
  }
  if (header.size() < kHeaderBytes ||
      BigEndianAt(header, kApplicationIdOffset, 4) != format.application_id ||
      FormatOf(BigEndianAt(header, kVersionOffset, 4), format) == nullptr) {
    return absl::OkStatus();  // told by FindFormat()
  }
  std::size_t damaged = 0;
  std::size_t first = 0;
  for (const Constant& constant : kConstants) {
    for (std::size_t i = 0; i < constant.bytes.size(); ++i) {
      if (header[constant.offset + i] != constant.bytes[i]) {
        first = damaged == 0 ? constant.offset + i : first;
        ++damaged;
      }
    }
  }
  if (!IsPageSize(BigEndianAt(header, 14, 4) & 0xffff)) {
    first = damaged == 0 ? 16 : first;
    ++damaged;
  }
  if (damaged == 0 || damaged > kDamagedBytesMax) {
    return absl::OkStatus();
  }
  return absl::DataLossError(absl::StrFormat("%s: the header is corrupt at byte %d", path, first));
}

// What lies beside the file, seen before SQLite does.
absl::Status CheckSurroundings(const std::string& path, const std::string& vfs, bool* wal_exists) {
  LOCKSTEP_ASSIGN_OR_RETURN(const auto database,
                            RawFile::Open(path, vfs, RawFile::Kind::kDatabase));
  LOCKSTEP_ASSIGN_OR_RETURN(const auto wal, RawFile::Open(path + "-wal", vfs, RawFile::Kind::kWal));
  LOCKSTEP_ASSIGN_OR_RETURN(const auto journal,
                            RawFile::Open(path + "-journal", vfs, RawFile::Kind::kJournal));
  const std::uint64_t database_bytes = database.has_value() ? database->size_bytes() : 0;
  const std::uint64_t wal_bytes = wal.has_value() ? wal->size_bytes() : 0;
  *wal_exists = wal.has_value();
  if (database_bytes == 0 && wal_bytes > 0) {
    return absl::DataLossError(
        absl::StrFormat("%s: missing or empty, while its write-ahead log %s-wal holds %d bytes",
                        path, path, wal_bytes));
  }
  if (journal.has_value()) {
    return CheckJournal(path, *journal, database_bytes);
  }
  return absl::OkStatus();
}

// Nobody else writes to it: the lock is held.
absl::StatusOr<std::uint64_t> CheckWalFile(const std::string& path, const std::string& vfs) {
  const std::string wal_path = path + "-wal";
  LOCKSTEP_ASSIGN_OR_RETURN(const auto wal, RawFile::Open(wal_path, vfs, RawFile::Kind::kWal));
  return wal.has_value() ? CheckWal(wal_path, *wal) : absl::StatusOr<std::uint64_t>(0);
}

// The format for which the row of `identity` vouches: `format` or an older one. Null for anything
// else, errors among it.
const Format* FormatOfIdentity(const Connection& connection, const Format& format) {
  absl::StatusOr<Statement> statement = connection.Prepare(
      "SELECT cluster, node, incarnation, made, checksum FROM identity WHERE one = 1");
  if (!statement.ok()) {
    return nullptr;
  }
  const absl::StatusOr<bool> row = statement->Step();
  if (!row.ok() || !*row) {
    return nullptr;
  }
  const Format* found = &format;
  while (found != nullptr &&
         statement->Integer(4) != ChecksumOf(*found,
                                             {{statement->Integer(0)}, {statement->Integer(1)}},
                                             {statement->Integer(2)}, statement->Integer(3) == 1)) {
    found = found->older;
  }
  return found;
}

// Which of `format` and the older ones the file says that it has.
absl::StatusOr<const Format*> FindFormat(const Connection& connection, const Format& format) {
  const auto damaged = [&](const char* what, std::uint64_t found) {
    return absl::DataLossError(
        absl::StrFormat("%s: the header is corrupt: %s %#x", connection.path(), what, found));
  };
  LOCKSTEP_ASSIGN_OR_RETURN(const std::uint64_t application_id,
                            connection.QueryInteger("PRAGMA application_id"));
  if (application_id != format.application_id) {
    if (FormatOfIdentity(connection, format) != nullptr) {
      return damaged("application id", application_id);
    }
    return absl::FailedPreconditionError(
        absl::StrFormat("%s: not a %s: its application id is %#x instead of %#x", connection.path(),
                        format.name, application_id, format.application_id));
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const std::uint64_t version,
                            connection.QueryInteger("PRAGMA user_version"));
  const Format* found = FormatOf(version, format);
  if (const Format* meant = FormatOfIdentity(connection, format);
      meant != nullptr && meant != found) {
    return damaged("format", version);
  }
  if (version > format.version) {
    return absl::FailedPreconditionError(
        absl::StrFormat("%s: format %d is newer than %d, the newest this release reads: run the "
                        "release that wrote it",
                        connection.path(), version, format.version));
  }
  if (version == 0) {
    return absl::DataLossError(
        absl::StrFormat("%s: unknown format %d", connection.path(), version));
  }
  if (found == nullptr) {
    const Format* oldest = &format;
    while (oldest->older != nullptr) {
      oldest = oldest->older;
    }
    if (version > oldest->version) {
      return absl::FailedPreconditionError(
          absl::StrFormat("%s: format %d is that of a development version: start release 0.2 on "
                          "this directory once, which upgrades it",
                          connection.path(), version));
    }
    return absl::FailedPreconditionError(
        absl::StrFormat("%s: format %d is older than %d, the oldest this program reads",
                        connection.path(), version, oldest->version));
  }
  LOCKSTEP_RETURN_IF_ERROR(CheckWalMode(connection));
  return found;
}

absl::Status CheckSchema(const Connection& connection, const Format& format) {
  std::vector<Format::Table> expected = {{"identity", kIdentityTable}};
  expected.insert(expected.end(), format.tables.begin(), format.tables.end());

  LOCKSTEP_ASSIGN_OR_RETURN(
      Statement statement,
      connection.Prepare("SELECT type, name, tbl_name, sql FROM sqlite_schema ORDER BY rowid"));
  std::size_t seen = 0;
  while (true) {
    LOCKSTEP_ASSIGN_OR_RETURN(const bool row, statement.Step());
    if (!row) {
      break;
    }
    if (seen == expected.size() || statement.Text(0) != "table" ||
        statement.Text(1) != expected[seen].name || statement.Text(2) != expected[seen].name ||
        statement.Text(3) != expected[seen].sql) {
      return absl::DataLossError(
          absl::StrFormat("%s: table sqlite_schema, row %d: not the schema "
                          "of format %d",
                          connection.path(), seen + 1, format.version));
    }
    ++seen;
  }
  if (seen != expected.size()) {
    return absl::DataLossError(absl::StrFormat("%s: table sqlite_schema: %d of %d tables",
                                               connection.path(), seen, expected.size()));
  }
  return absl::OkStatus();
}

absl::Status CheckIdentity(const Connection& connection, const Format& format,
                           const Identity& identity, DatabaseFile* file) {
  LOCKSTEP_ASSIGN_OR_RETURN(
      Statement statement,
      connection.Prepare("SELECT one, cluster, node, incarnation, made, checksum FROM identity"));
  LOCKSTEP_ASSIGN_OR_RETURN(const bool row, statement.Step());
  if (!row) {
    return absl::DataLossError(
        absl::StrFormat("%s: table identity: its row is missing", connection.path()));
  }
  const Identity stored = {{statement.Integer(1)}, {statement.Integer(2)}};
  file->incarnation = {statement.Integer(3)};
  file->made = statement.Integer(4) == 1;
  if (statement.Integer(0) != 1 || statement.Integer(4) > 1 ||
      statement.Integer(5) != ChecksumOf(format, stored, file->incarnation, file->made)) {
    return absl::DataLossError(
        absl::StrFormat("%s: table identity, row 1: wrong checksum", connection.path()));
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const bool more, statement.Step());
  if (more) {
    return absl::DataLossError(
        absl::StrFormat("%s: table identity: more than one row", connection.path()));
  }
  if (stored != identity) {
    return absl::FailedPreconditionError(
        absl::StrFormat("%s: belongs to %s, not to %s: check data-dir, node-id and cluster-name",
                        connection.path(), ToText(stored), ToText(identity)));
  }
  return absl::OkStatus();
}

// Whether it is a database without content (INVARIANT 2), be it by SQLite's first page or none.
absl::StatusOr<bool> IsEmpty(const Connection& connection) {
  for (const char* number :
       {"PRAGMA application_id", "PRAGMA user_version", "SELECT count(*) FROM sqlite_schema"}) {
    LOCKSTEP_ASSIGN_OR_RETURN(const std::uint64_t value, connection.QueryInteger(number));
    if (value != 0) {
      return false;
    }
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const std::uint64_t pages,
                            connection.QueryInteger("PRAGMA page_count"));
  return pages <= 1;
}

// Makes an empty file one in WAL mode; it stays one without content.
absl::Status SwitchToWal(const Connection& connection) {
  // The pragma answers with the mode that it has left the file in, whatever that is.
  LOCKSTEP_ASSIGN_OR_RETURN(const std::string mode,
                            connection.QueryText("PRAGMA journal_mode=WAL"));
  if (mode != "wal") {
    return absl::InternalError(
        absl::StrFormat("%s: SQLite stays in journal mode '%s'", connection.path(), mode));
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status CheckTree(const Connection& connection) {
  constexpr char kCheck[] = "PRAGMA quick_check(1)";
  LOCKSTEP_ASSIGN_OR_RETURN(const std::string finding, connection.QueryText(kCheck));
  if (finding == "ok") {
    return absl::OkStatus();
  }
  // SQLite reports a failed read as a finding, not always with its code. Only one that repeats is corruption.
  LOCKSTEP_ASSIGN_OR_RETURN(const std::string repeated, connection.QueryText(kCheck));
  return repeated == finding
             ? absl::DataLossError(absl::StrFormat("%s: corrupt: %s", connection.path(), finding))
             : absl::InternalError(
                   absl::StrFormat("%s: read error: %s", connection.path(), finding));
}

absl::StatusOr<bool> HasContent(const std::string& path, const std::string& vfs) {
  LOCKSTEP_ASSIGN_OR_RETURN(const auto file, RawFile::Open(path, vfs, RawFile::Kind::kDatabase));
  return file.has_value() && file->size_bytes() > 0;
}

absl::StatusOr<std::unique_ptr<Connection>> LockDatabase(const std::string& path,
                                                         const std::string& vfs) {
  LOCKSTEP_ASSIGN_OR_RETURN(auto connection,
                            Connection::Open(path, vfs, Connection::Mode::kExisting));
  LOCKSTEP_RETURN_IF_ERROR(connection->SetKeepWalOnClose(true));
  LOCKSTEP_RETURN_IF_ERROR(connection->SetPragma("locking_mode", "EXCLUSIVE", "exclusive"));
  LOCKSTEP_RETURN_IF_ERROR(
      connection->QueryInteger("SELECT count(*) FROM sqlite_schema").status());  // takes the lock
  return connection;
}

absl::Status CopyDatabase(const std::string& path, const std::string& to, const std::string& vfs) {
  // The largest page of SQLite's: more at a time its VFS for Unix writes in part.
  constexpr std::uint64_t kPieceBytes = std::uint64_t{1} << 16;
  for (const auto& [suffix, kind] :
       {std::pair("", RawFile::Kind::kDatabase), std::pair(kEntriesSuffix, RawFile::Kind::kWal),
        std::pair(kBlocksSuffix, RawFile::Kind::kWal), std::pair("-wal", RawFile::Kind::kWal)}) {
    LOCKSTEP_ASSIGN_OR_RETURN(const auto from, RawFile::Open(path + suffix, vfs, kind));
    if (!from.has_value()) {
      continue;
    }
    LOCKSTEP_ASSIGN_OR_RETURN(const RawFile copy, RawFile::Create(to + suffix, vfs));
    std::string piece;
    for (std::uint64_t offset = 0; offset < from->size_bytes(); offset += piece.size()) {
      LOCKSTEP_RETURN_IF_ERROR(from->Read(offset, kPieceBytes, &piece));
      LOCKSTEP_RETURN_IF_ERROR(copy.Write(offset, piece));
    }
    LOCKSTEP_RETURN_IF_ERROR(copy.Sync());
  }
  return absl::OkStatus();
}

absl::Status SetDurable(const Connection& connection) {
  LOCKSTEP_RETURN_IF_ERROR(connection.SetPragma("synchronous", "FULL", "2"));
  // Overwriting what is deleted would write every page that compaction frees.
  return connection.SetPragma("secure_delete", "OFF", "0");
}

absl::Status CheckWalMode(const Connection& connection) {
  LOCKSTEP_ASSIGN_OR_RETURN(const std::string mode, connection.QueryText("PRAGMA journal_mode"));
  if (mode != "wal") {
    return absl::DataLossError(
        absl::StrFormat("%s: journal mode is '%s', but this program has set "
                        "'wal'",
                        connection.path(), mode));
  }
  return absl::OkStatus();
}

namespace {

absl::StatusOr<DatabaseFile> TryOpenLocked(const std::string& path, const std::string& vfs,
                                           const Format& format, const Identity& identity,
                                           std::uint64_t page_bytes) {
  CORE_ASSERT(IsPageSize(page_bytes));
  bool wal_exists = false;
  LOCKSTEP_RETURN_IF_ERROR(CheckSurroundings(path, vfs, &wal_exists));

  DatabaseFile file;
  LOCKSTEP_ASSIGN_OR_RETURN(file.connection,
                            Connection::Open(path, vfs, Connection::Mode::kCreate));
  const Connection& connection = *file.connection;
  const absl::Status read_only = absl::PermissionDeniedError(
      absl::StrFormat("%s: permission denied: not writable by this user", path));
  if (connection.read_only()) {
    return read_only;  // a lock could not be had either, and would fail like a broken disk
  }
  // Closing moves a write-ahead log into the file. One that SQLite makes only to read is empty, and
  // closing takes it away again.
  LOCKSTEP_RETURN_IF_ERROR(connection.SetKeepWalOnClose(wal_exists));
  // Before the first statement that reads: SQLite then keeps the WAL's index in its own memory, and
  // the lock until it closes.
  LOCKSTEP_RETURN_IF_ERROR(connection.SetPragma("locking_mode", "EXCLUSIVE", "exclusive"));
  LOCKSTEP_RETURN_IF_ERROR(connection.SetPragma("cell_size_check", "ON", "1"));
  LOCKSTEP_RETURN_IF_ERROR(SetDurable(connection));

  LOCKSTEP_ASSIGN_OR_RETURN(bool empty, IsEmpty(connection));
  if (connection.read_only()) {
    // Of our header CheckHeader() says that it is damaged.
    return read_only;
  }
  if (empty) {
    // Means nothing to a file that has its first page.
    LOCKSTEP_RETURN_IF_ERROR(
        connection.Execute(absl::StrFormat("PRAGMA page_size=%d", page_bytes)));
    if (format.holds_values) {
      LOCKSTEP_RETURN_IF_ERROR(connection.Execute("PRAGMA auto_vacuum=INCREMENTAL"));
    }
    // A file that is not in WAL mode is only locked by writing to it. Another process may have
    // filled it before the lock was ours.
    LOCKSTEP_RETURN_IF_ERROR(SwitchToWal(connection));
    LOCKSTEP_ASSIGN_OR_RETURN(empty, IsEmpty(connection));
  }
  file.format = &format;
  if (!empty) {
    LOCKSTEP_ASSIGN_OR_RETURN(file.format, FindFormat(connection, format));
  }
  LOCKSTEP_ASSIGN_OR_RETURN(file.wal_frames, CheckWalFile(path, vfs));
  if (empty) {
    file.is_new = true;
    return file;
  }
  LOCKSTEP_RETURN_IF_ERROR(CheckSchema(connection, *file.format));
  LOCKSTEP_RETURN_IF_ERROR(CheckIdentity(connection, *file.format, identity, &file));
  if (!file.format->holds_values) {
    LOCKSTEP_RETURN_IF_ERROR(CheckTree(connection));
  }
  return file;
}

}  // namespace

absl::StatusOr<DatabaseFile> OpenLocked(const std::string& path, const std::string& vfs,
                                        const Format& format, const Identity& identity,
                                        std::uint64_t page_bytes) {
  absl::StatusOr<DatabaseFile> file = TryOpenLocked(path, vfs, format, identity, page_bytes);
  if (absl::IsFailedPrecondition(file.status()) || absl::IsPermissionDenied(file.status()) ||
      absl::IsInternal(file.status())) {
    if (absl::Status status = CheckHeader(path, vfs, format); absl::IsDataLoss(status)) {
      return status;
    }
  }
  return file;
}

absl::Status MakeDurable(const std::string& path, const std::string& vfs, bool is_new,
                         std::uint64_t wal_frames) {
  if (wal_frames > 0) {
    const std::string wal_path = path + "-wal";
    LOCKSTEP_ASSIGN_OR_RETURN(const auto wal, RawFile::Open(wal_path, vfs, RawFile::Kind::kWal,
                                                            RawFile::Access::kReadAndWrite));
    return wal.has_value() ? RewriteWal(wal_path, *wal, wal_frames)
                           : absl::DataLossError(wal_path + ": deleted while in use");
  }
  if (!is_new) {
    return absl::OkStatus();  // SQLite takes a log away once it has synced what was in it
  }
  // Its first page says that there is a write-ahead log, and is in none.
  LOCKSTEP_ASSIGN_OR_RETURN(const auto file, RawFile::Open(path, vfs, RawFile::Kind::kDatabase,
                                                           RawFile::Access::kReadAndWrite));
  if (!file.has_value() || file->size_bytes() == 0) {
    return absl::OkStatus();
  }
  std::string page;
  LOCKSTEP_RETURN_IF_ERROR(file->Read(0, kPageBytesMax, &page));
  LOCKSTEP_RETURN_IF_ERROR(file->Write(0, page));
  return file->Sync();
}

absl::Status CreateTables(const Connection& connection, const Format& format,
                          const Identity& identity, Incarnation incarnation, bool made) {
  LOCKSTEP_RETURN_IF_ERROR(
      connection.Execute(absl::StrFormat("PRAGMA application_id=%d", format.application_id)));
  LOCKSTEP_RETURN_IF_ERROR(
      connection.Execute(absl::StrFormat("PRAGMA user_version=%d", format.version)));
  LOCKSTEP_RETURN_IF_ERROR(connection.Execute(kIdentityTable));
  for (const Format::Table& table : format.tables) {
    LOCKSTEP_RETURN_IF_ERROR(connection.Execute(table.sql));
  }
  LOCKSTEP_ASSIGN_OR_RETURN(
      Statement insert,
      connection.Prepare("INSERT INTO identity(one, cluster, node, incarnation, made, checksum) "
                         "VALUES(1, ?, ?, ?, ?, ?)"));
  insert.BindAll(identity.cluster.value, identity.node.value, incarnation.value, made,
                 ChecksumOf(format, identity, incarnation, made));
  return insert.Run();
}

absl::Status SetFormat(const Connection& connection, const Format& format, const Identity& identity,
                       Incarnation incarnation, bool made) {
  LOCKSTEP_RETURN_IF_ERROR(
      connection.Execute(absl::StrFormat("PRAGMA user_version=%d", format.version)));
  LOCKSTEP_ASSIGN_OR_RETURN(Statement update,
                            connection.Prepare("UPDATE identity SET checksum = ?"));
  update.Bind(1, ChecksumOf(format, identity, incarnation, made));
  return update.RunOnOneRow();
}

absl::Status SetMade(const Connection& connection, const Format& format, const Identity& identity,
                     Incarnation incarnation) {
  LOCKSTEP_ASSIGN_OR_RETURN(Statement update,
                            connection.Prepare("UPDATE identity SET made = 1, checksum = ?"));
  update.Bind(1, ChecksumOf(format, identity, incarnation, true));
  return update.RunOnOneRow();
}

}  // namespace lockstep::storage
