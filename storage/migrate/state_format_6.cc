#include "storage/migrate/state_format_6.h"

#include <array>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "storage/file/checksum.h"
#include "storage/file/little_endian.h"
#include "storage/file/raw_file.h"
#include "storage/migrate/state_format_3.h"
#include "storage/state/block_format.h"
#include "storage/state/state_rows.h"
#include "storage/status.h"

namespace lockstep::storage {
namespace {

constexpr std::size_t kRowHeaderBytes6 = 12;
constexpr std::uint64_t kPlaceBytes = 4096;

std::uint64_t ChecksumOfBlock(std::uint64_t id, std::uint64_t place, std::string_view content) {
  return Checksum(RowKind::kPlacedBlock).Add(id).Add(place).Add(content).value();
}

// Returns false unless `content` holds rows with ascending IDs above `last_id`.
bool ParseBlock(std::string_view content, std::uint64_t& last_id, std::vector<RowView>* rows) {
  rows->clear();
  while (content.size() >= kRowHeaderBytes6) {
    const char* from = content.data();
    const std::uint64_t id = TakeNumber<8>(&from);
    const std::uint64_t size = TakeNumber<4>(&from);
    content.remove_prefix(kRowHeaderBytes6);
    if (size > content.size() || std::exchange(last_id, id) >= id) {
      return false;
    }
    rows->push_back({id, content.substr(0, size)});
    content.remove_prefix(size);
  }
  return content.empty() && !rows->empty();
}

absl::Status ReadRows6(const Connection& connection, const std::string& vfs,
                       const StoredSummary& stored, const TakeRow& take) {
  const Side side = stored.side;
  LOCKSTEP_ASSIGN_OR_RETURN(
      Statement select,
      connection.Prepare(Of(side,
                            "SELECT placed@.id, place, bytes, placed@.checksum, rows, "
                            "removed@.checksum FROM placed@ LEFT JOIN removed@ ON removed@.id = "
                            "placed@.id ORDER BY placed@.id")));
  const std::string path = connection.path() + kBlocksSuffix;
  LOCKSTEP_ASSIGN_OR_RETURN(const std::optional<RawFile> file,
                            RawFile::Open(path, vfs, RawFile::Kind::kWal));
  std::string content;
  std::vector<RowView> rows;
  std::uint64_t last_id = 0;
  std::uint64_t count = 0;
  while (true) {
    LOCKSTEP_ASSIGN_OR_RETURN(const bool more, select.Step());
    if (!more) {
      break;
    }
    if (!file.has_value()) {
      return absl::DataLossError(
          absl::StrCat(path, ": missing or empty, but state.db refers to data in it"));
    }
    const std::uint64_t id = StoredBlockId(select.Integer(0));
    LOCKSTEP_RETURN_IF_ERROR(file->ReadAll(select.Integer(1), select.Integer(2), &content));
    if (ChecksumOfBlock(id, select.Integer(1), content) != select.Integer(3) ||
        !ParseBlock(content, last_id, &rows)) {
      return CorruptBlock(connection, side, "placed@", id, "wrong checksum");
    }
    const auto deleted = ParseDeletionBitmap(id, select.Blob(4), select.Integer(5), rows.size());
    if (!deleted.has_value()) {
      return CorruptBlock(connection, side, "removed@", id, "wrong checksum");
    }
    for (std::size_t i = 0; i < rows.size(); ++i) {
      if (!(*deleted)[i]) {
        LOCKSTEP_RETURN_IF_ERROR(take({rows[i].id, std::string(rows[i].content)}));
        ++count;
      }
    }
  }
  return count == stored.rows
             ? absl::OkStatus()
             : Damage(connection, absl::StrFormat("table %s: %d rows instead of %d",
                                                  Of(side, "placed@"), count, stored.rows));
}

// Fills side A, block after block.
class Writer6 {
 public:
  Writer6(const Connection& connection, const RawFile& file)
      : file_(file),
        insert_(connection.Declare(
            "INSERT INTO placed_a(id, place, bytes, checksum) VALUES(?, ?, ?, ?)")) {}

  absl::Status Append(const RowView& row) {
    if (content_.size() + kRowHeaderBytes6 + row.content.size() > kBlockBytes ||
        !MayShareBlock(id_, row.id)) {
      LOCKSTEP_RETURN_IF_ERROR(Flush());
    }
    id_ = content_.empty() ? row.id : id_;
    std::array<char, kRowHeaderBytes6> header{};
    PutNumber<4>(row.content.size(), PutNumber<8>(row.id, header.data()));
    content_.append(header.data(), header.size()).append(row.content);
    return absl::OkStatus();
  }

  absl::Status Flush() {
    if (content_.empty()) {
      return absl::OkStatus();
    }
    insert_.BindAll(StoredBlockId(id_), place_, content_.size(),
                    ChecksumOfBlock(id_, place_, content_));
    LOCKSTEP_RETURN_IF_ERROR(insert_.Run());
    content_.resize((content_.size() + kPlaceBytes - 1) / kPlaceBytes * kPlaceBytes);
    // SQLite's Unix VFS truncates larger writes.
    constexpr std::size_t kPieceBytes = std::size_t{1} << 16;
    for (std::size_t at = 0; at < content_.size(); at += kPieceBytes) {
      LOCKSTEP_RETURN_IF_ERROR(
          file_.Write(place_ + at, std::string_view(content_).substr(at, kPieceBytes)));
    }
    place_ += content_.size();
    content_.clear();
    return absl::OkStatus();
  }

 private:
  const RawFile& file_;
  Statement insert_;
  std::uint64_t id_ = 0;
  std::uint64_t place_ = 0;
  std::string content_;
};

absl::Status CopyRows(const Connection& connection, const StoredSummary& stored,
                      const RawFile& file) {
  Writer6 writer(connection, file);
  RowReader reader(connection, stored.side);
  reader.Start(0);
  for (std::uint64_t count = 0;; ++count) {
    LOCKSTEP_ASSIGN_OR_RETURN(const bool more, reader.Next());
    if (!more) {
      LOCKSTEP_RETURN_IF_ERROR(CheckCount(connection, stored.side, count, stored.rows));
      return writer.Flush();
    }
    LOCKSTEP_RETURN_IF_ERROR(writer.Append(reader.row()));
  }
}

}  // namespace

const Format& StateFormat6() {
  constexpr char kBlockColumns[] =
      "(id INTEGER PRIMARY KEY, place INTEGER NOT NULL, bytes INTEGER NOT NULL, checksum INTEGER "
      "NOT NULL)";
  static const Format format = {
      .name = "state of Lockstep (state.db)",
      .application_id = kStateApplicationId,
      .version = 6,
      .tables = {{"placed_a", absl::StrCat("CREATE TABLE placed_a", kBlockColumns)},
                 {"removed_a", absl::StrCat("CREATE TABLE removed_a", kGoneRowsColumns)},
                 {"placed_b", absl::StrCat("CREATE TABLE placed_b", kBlockColumns)},
                 {"removed_b", absl::StrCat("CREATE TABLE removed_b", kGoneRowsColumns)},
                 {"summary", kSummaryTable}},
      .older = &StateFormat3()};
  return format;
}

absl::StatusOr<OlderState> OpenState6(const Connection& connection, const std::string& vfs) {
  LOCKSTEP_ASSIGN_OR_RETURN(const StoredSummary stored, ReadSummary(connection));
  return OlderState{OnSideA(stored), [&connection, vfs, stored](const TakeRow& take) {
                      return ReadRows6(connection, vfs, stored, take);
                    }};
}

absl::Status DowngradeTablesTo6(const Connection& connection, const std::string& vfs) {
  LOCKSTEP_ASSIGN_OR_RETURN(const StoredSummary stored, ReadSummary(connection));
  LOCKSTEP_ASSIGN_OR_RETURN(const RawFile file,
                            RawFile::Create(connection.path() + kBlocksSuffix, vfs));
  LOCKSTEP_RETURN_IF_ERROR(ReplaceTables(connection, StateFormat(), StateFormat6(), OnSideA(stored),
                                         [&] { return CopyRows(connection, stored, file); }));
  return file.Sync();
}

}  // namespace lockstep::storage
