#include "storage/state/value_file.h"

#include <algorithm>
#include <iterator>
#include <limits>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "storage/file/big_endian.h"
#include "storage/sqlite/database_file.h"
#include "storage/sqlite/unexpected_format.h"
#include "storage/status.h"

namespace lockstep::storage {
namespace {

constexpr std::uint64_t kValueFileApplicationId = 0x4c4b7666;
constexpr std::uint64_t kBlockBytesUnit = 64;
// A row of at most the page size minus 35 needs no overflow page (sqlite.org/fileformat2.html#b_tree_pages), and its
// header takes 5 bytes.
constexpr std::size_t kPageOverheadBytes = 40;

absl::Status MissingValueFile(const std::string& path) {
  return absl::DataLossError(path + ": missing or empty, but state.db refers to it");
}

}  // namespace

// SQLite gives a new file the owner and mode of the file that its name has before the last hyphen.
std::string ValueFilePath(const std::string& state_path, std::uint32_t number) {
  return absl::StrFormat("%s-values_%06d", state_path, number);
}

std::optional<std::uint32_t> ValueFileNumber(std::string_view name) {
  std::uint32_t number = 0;
  const bool matches = absl::SimpleAtoi(std::string(name.substr(name.find('_') + 1)), &number) &&
                       name == ValueFilePath("state.db", number);
  return matches ? std::optional(number) : std::nullopt;
}

absl::StatusOr<ValueFileSize> MeasureValueFile(const Connection& state, std::uint32_t number) {
  constexpr std::uint64_t kPageSizeOffset = 16;
  constexpr std::uint64_t kPageCountOffset = 28;
  constexpr std::uint64_t kUserVersionOffset = 60;
  const std::string path = ValueFilePath(state.path(), number);
  LOCKSTEP_ASSIGN_OR_RETURN(const auto file,
                            RawFile::Open(path, state.vfs(), RawFile::Kind::kDatabase));
  if (!file.has_value()) {
    return MissingValueFile(path);
  }
  std::string header;
  LOCKSTEP_RETURN_IF_ERROR(file->ReadAll(0, kUserVersionOffset + 4, &header));
  const std::uint64_t written_bytes =
      BigEndianAt(header, kPageSizeOffset, 2) * BigEndianAt(header, kPageCountOffset, 4);
  if (file->size_bytes() < written_bytes) {
    return absl::DataLossError(absl::StrFormat("%s: truncated: %d bytes instead of %d", path,
                                               file->size_bytes(), written_bytes));
  }
  return ValueFileSize{file->size_bytes(),
                       BigEndianAt(header, kUserVersionOffset, 4) * kBlockBytesUnit};
}

ValueFileWriter::ValueFileWriter(std::uint32_t number, RawFile file,
                                 std::unique_ptr<Connection> connection, std::size_t chunk_bytes)
    : number_(number),
      file_(std::move(file)),
      connection_(std::move(connection)),
      insert_(connection_->Declare("INSERT INTO chunks(id, content) VALUES(?, ?)")),
      chunk_bytes_(chunk_bytes) {}

absl::StatusOr<std::unique_ptr<ValueFileWriter>> ValueFileWriter::Create(const Connection& state,
                                                                         std::uint32_t number) {
  // Larger pages take fewer system calls, but a load reads at least one.
  LOCKSTEP_ASSIGN_OR_RETURN(const std::uint64_t state_page_bytes,
                            state.QueryInteger("PRAGMA page_size"));
  const std::uint64_t page_bytes = std::min(4 * state_page_bytes, std::uint64_t{16} << 10);
  const std::string path = ValueFilePath(state.path(), number);
  LOCKSTEP_ASSIGN_OR_RETURN(RawFile file, RawFile::Create(path, state.vfs()));
  if (file.size_bytes() > 0) {
    LOCKSTEP_RETURN_IF_ERROR(file.Truncate(0));
  }
  LOCKSTEP_ASSIGN_OR_RETURN(auto connection,
                            Connection::Open(path, state.vfs(), Connection::Mode::kExisting));
  LOCKSTEP_RETURN_IF_ERROR(connection->Execute(absl::StrCat("PRAGMA page_size=", page_bytes)));
  for (const char* sql : {"PRAGMA journal_mode=OFF", "PRAGMA synchronous=OFF",
                          "PRAGMA secure_delete=OFF", "PRAGMA cache_size=8", "BEGIN",
                          "CREATE TABLE chunks(id INTEGER PRIMARY KEY, content BLOB NOT NULL)"}) {
    LOCKSTEP_RETURN_IF_ERROR(connection->Execute(sql));
  }
  return std::unique_ptr<ValueFileWriter>(new ValueFileWriter(
      number, std::move(file), std::move(connection), page_bytes - kPageOverheadBytes));
}

absl::StatusOr<ValueExtent> ValueFileWriter::Append(std::string_view bytes) {
  const ValueExtent extent{number_, inserted_bytes_ + pending_.size(), bytes.size()};
  while (pending_.size() + bytes.size() >= chunk_bytes_) {
    const std::string_view rest = bytes.substr(0, chunk_bytes_ - pending_.size());
    LOCKSTEP_RETURN_IF_ERROR(Insert(pending_.empty() ? rest : pending_.append(rest)));
    pending_.clear();
    bytes.remove_prefix(rest.size());
  }
  pending_.append(bytes);
  return extent;
}

absl::Status ValueFileWriter::Insert(std::string_view chunk) {
  inserted_bytes_ += chunk.size();
  insert_.BindAll(inserted_bytes_ - 1, chunk);
  return insert_.Run();
}

absl::StatusOr<ValueFileSize> ValueFileWriter::Finish(std::uint64_t block_bytes) {
  if (!pending_.empty()) {
    LOCKSTEP_RETURN_IF_ERROR(Insert(pending_));
  }
  const std::uint64_t units = std::min<std::uint64_t>(block_bytes / kBlockBytesUnit,
                                                      std::numeric_limits<std::int32_t>::max());
  for (const std::string& sql :
       {absl::StrCat("PRAGMA application_id=", kValueFileApplicationId),
        absl::StrCat("PRAGMA user_version=", units), std::string("COMMIT")}) {
    LOCKSTEP_RETURN_IF_ERROR(connection_->Execute(sql));
  }
  LOCKSTEP_RETURN_IF_ERROR(file_.Sync());
  return ValueFileSize{connection_->size_bytes(), units * kBlockBytesUnit};
}

absl::Status ValueFileReaders::Read(const Connection& state, const ValueExtent& extent,
                                    std::string* bytes) {
  absl::Status status = TryRead(state, extent, bytes);
  if (status.GetPayload(kUnexpectedFormat).has_value()) {
    return absl::DataLossError(status.message());
  }
  if (absl::IsFailedPrecondition(status)) {
    LOCKSTEP_RETURN_IF_ERROR(MeasureValueFile(state, extent.file).status());
  }
  return status;
}

absl::Status ValueFileReaders::TryRead(const Connection& state, const ValueExtent& extent,
                                       std::string* bytes) {
  std::list<Reader> taken;  // files are opened, read and closed without the lock
  {
    const std::lock_guard lock(mutex_);
    const auto found = std::find_if(idle_.begin(), idle_.end(),
                                    [&](const Reader& each) { return each.number == extent.file; });
    if (found != idle_.end()) {
      taken.splice(taken.end(), idle_, found);
    }
  }
  if (taken.empty()) {
    LOCKSTEP_ASSIGN_OR_RETURN(
        auto connection, Connection::Open(ValueFilePath(state.path(), extent.file), state.vfs(),
                                          Connection::Mode::kImmutable));
    // Otherwise SQLite rejects all of a truncated file, and a salvage loses its intact values too.
    LOCKSTEP_RETURN_IF_ERROR(connection->Execute("PRAGMA writable_schema=ON"));
    LOCKSTEP_RETURN_IF_ERROR(connection->Execute("PRAGMA cell_size_check=ON"));
    // The first page, the root and a leaf.
    LOCKSTEP_RETURN_IF_ERROR(connection->Execute("PRAGMA cache_size=3"));
    // SQLite has already allocated 20 pages in one block, which it frees only when the cache is empty.
    LOCKSTEP_RETURN_IF_ERROR(connection->Execute("PRAGMA shrink_memory"));
    Statement select =
        connection->Declare("SELECT id, content FROM chunks WHERE id >= ? ORDER BY id");
    taken.push_back({extent.file, std::move(connection), std::move(select)});
  }

  Reader& reader = taken.front();
  reader.select.Bind(1, extent.offset);
  for (bytes->clear(); bytes->size() < extent.size;) {
    LOCKSTEP_ASSIGN_OR_RETURN(const bool found, reader.select.Step());
    const std::uint64_t next = extent.offset + bytes->size();
    const std::string_view chunk = found ? reader.select.Blob(1) : "";
    const std::uint64_t bytes_after_next = found ? reader.select.Integer(0) - next : 0;
    if (bytes_after_next >= chunk.size()) {
      return absl::DataLossError(absl::StrFormat("%s: corrupt: the values at offset %d are missing",
                                                 reader.connection->path(), next));
    }
    bytes->append(chunk.substr(chunk.size() - 1 - bytes_after_next, extent.size - bytes->size()));
  }
  reader.select.Reset();

  const std::lock_guard lock(mutex_);
  idle_.splice(idle_.begin(), taken);
  if (idle_.size() > open_max_) {
    taken.splice(taken.end(), idle_, std::prev(idle_.end()));
  }
  return absl::OkStatus();
}

void ValueFileReaders::Close(std::uint32_t number) {
  const std::lock_guard lock(mutex_);
  idle_.remove_if([number](const Reader& each) { return each.number == number; });
}

}  // namespace lockstep::storage
