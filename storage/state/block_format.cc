#include "storage/state/block_format.h"

#include <array>
#include <utility>

#include "absl/strings/str_format.h"
#include "storage/file/checksum.h"
#include "storage/file/compression.h"
#include "storage/file/little_endian.h"
#include "storage/status.h"

namespace lockstep::storage {
namespace {

constexpr std::size_t kIndexHeaderBytes = 16;
constexpr std::size_t kDigestBytes = 8;

constexpr char kBlocks[] =
    "SELECT index@.id, index@.rows, values_checksum, index@.checksum, gone@.rows, gone@.checksum "
    "FROM index@ LEFT JOIN gone@ ON gone@.id = index@.id "
    "WHERE index@.id >= coalesce((SELECT max(id) FROM index@ WHERE id <= ?1), ?1) "
    "ORDER BY index@.id";

std::size_t HeaderBytes(const kv::RowView& head) {
  return kIndexHeaderBytes + (head.value_bytes == 0 ? 0 : kDigestBytes);
}

}  // namespace

std::size_t BytesInBlock(const kv::RowView& head) {
  return HeaderBytes(head) + head.content.size() + head.value_bytes;
}

void AppendToIndex(const kv::RowView& head, std::string* index) {
  std::array<char, kIndexHeaderBytes + kDigestBytes> header{};
  char* to = PutNumber<8>(head.id, header.data());
  to = PutNumber<4>(head.value_bytes, PutNumber<4>(head.content.size(), to));
  PutNumber<8>(head.digest, to);
  index->append(header.data(), HeaderBytes(head)).append(head.content);
}

std::uint64_t ChecksumOfValues(std::uint64_t id, std::string_view content) {
  return Checksum(RowKind::kBlockValues).Add(id).Add(content).value();
}

std::uint64_t ChecksumOfIndex(std::uint64_t id, std::string_view rows,
                              std::uint64_t values_checksum) {
  return Checksum(RowKind::kBlockIndex).Add(id).Add(rows).Add(values_checksum).value();
}

std::uint64_t ChecksumOfBitmap(std::uint64_t id, std::string_view bits) {
  return Checksum(RowKind::kGoneRows).Add(id).Add(bits).value();
}

std::optional<std::vector<bool>> ParseDeletionBitmap(std::uint64_t id, std::string_view bits,
                                                     std::uint64_t checksum, std::size_t rows) {
  std::vector<bool> deleted(rows);
  if (bits.empty() && checksum == 0) {
    return deleted;
  }
  if (bits.size() != (rows + 7) / 8 || checksum != ChecksumOfBitmap(id, bits)) {
    return std::nullopt;
  }
  for (std::size_t i = 0; i < rows; ++i) {
    deleted[i] = (static_cast<unsigned char>(bits[i / 8]) >> i % 8 & 1U) != 0;
  }
  return deleted;
}

absl::Status CorruptBlock(const Connection& connection, Side side, std::string_view table,
                          std::uint64_t id, std::string_view what) {
  return Damage(connection, absl::StrFormat("table %s, id %d: %s", Of(side, table),
                                            static_cast<std::int64_t>(StoredBlockId(id)), what));
}

BlockCursor::BlockCursor(const Connection& connection, Side side)
    : connection_(&connection),
      side_(side),
      select_(connection.Declare(Of(side, kBlocks))),
      select_values_(connection.Declare(Of(side, "SELECT content FROM values@ WHERE id = ?"))) {}

void BlockCursor::Seek(std::uint64_t row_id) {
  select_.Reset();
  select_.Bind(1, StoredBlockId(row_id));
}

absl::StatusOr<bool> BlockCursor::Next() {
  rows_.clear();
  LOCKSTEP_ASSIGN_OR_RETURN(const bool more, select_.Step());
  if (!more) {
    return false;
  }
  id_ = StoredBlockId(select_.Integer(0));
  index_.assign(select_.Blob(1));
  values_checksum_ = select_.Integer(2);
  if (select_.Integer(3) != ChecksumOfIndex(id_, index_, values_checksum_)) {
    return Corrupt("index@", "wrong checksum");
  }
  if (!ParseIndex()) {
    return Corrupt("index@", "no rows");
  }
  std::optional<std::vector<bool>> deleted =
      ParseDeletionBitmap(id_, select_.Blob(4), select_.Integer(5), rows_.size());
  if (!deleted.has_value()) {
    return Corrupt("gone@", "wrong checksum");
  }
  deleted_ = *std::move(deleted);
  return true;
}

bool BlockCursor::ParseIndex() {
  value_bytes_ = 0;
  for (std::string_view rest = index_; !rest.empty();) {
    if (rest.size() < kIndexHeaderBytes) {
      return false;
    }
    const char* from = rest.data();
    kv::RowView head{.id = TakeNumber<8>(&from), .content = {}};
    const std::uint64_t head_bytes = TakeNumber<4>(&from);
    head.value_bytes = TakeNumber<4>(&from);
    if (rest.size() < HeaderBytes(head) + head_bytes ||
        (!rows_.empty() && rows_.back().head.id >= head.id)) {
      return false;
    }
    head.digest = head.value_bytes == 0 ? 0 : TakeNumber<8>(&from);
    head.content = {from, head_bytes};
    rest.remove_prefix(HeaderBytes(head) + head_bytes);
    value_bytes_ += head.value_bytes;
    rows_.push_back({head, {}});
  }
  return !rows_.empty();
}

absl::Status BlockCursor::ReadValues() {
  if (value_bytes_ == 0) {
    return absl::OkStatus();
  }
  select_values_.Bind(1, StoredBlockId(id_));
  const absl::StatusOr<bool> found = select_values_.Step();
  const bool is_intact =
      found.value_or(false) && ChecksumOfValues(id_, select_values_.Blob(0)) == values_checksum_ &&
      Decompress(select_values_.Blob(0), value_bytes_, &values_) && values_.size() == value_bytes_;
  select_values_.Reset();
  LOCKSTEP_RETURN_IF_ERROR(found.status());
  if (!is_intact) {
    return Corrupt("values@", *found ? "wrong checksum" : "missing");
  }
  std::string_view rest = values_;
  for (kv::SplitRow& row : rows_) {
    row.value = rest.substr(0, row.head.value_bytes);
    rest.remove_prefix(row.value.size());
  }
  return absl::OkStatus();
}

}  // namespace lockstep::storage
