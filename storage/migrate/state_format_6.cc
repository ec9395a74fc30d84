#include "storage/migrate/state_format_6.h"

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

}  // namespace lockstep::storage
