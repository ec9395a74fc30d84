#include "storage/state/block_format.h"

#include <array>
#include <utility>

#include "absl/strings/str_format.h"
#include "core/base/compression.h"
#include "storage/file/checksum.h"
#include "storage/file/little_endian.h"
#include "storage/status.h"

namespace lockstep::storage {
namespace {

constexpr std::size_t kIndexHeaderBytes = 16;
constexpr std::size_t kDigestBytes = 8;
constexpr std::size_t kExtentBytes = 16;
constexpr std::uint64_t kOwnFrameBit = std::uint64_t{1} << 31;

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

void AppendToIndex(const kv::SplitRow& row, std::string* index) {
  const kv::RowView& head = row.head;
  std::array<char, kIndexHeaderBytes + kDigestBytes> header{};
  char* to = PutNumber<8>(head.id, header.data());
  to = PutNumber<4>(head.value_bytes | (row.is_compressed() ? kOwnFrameBit : 0),
                    PutNumber<4>(head.content.size(), to));
  PutNumber<8>(head.digest, to);
  index->append(header.data(), HeaderBytes(head)).append(head.content);
}

std::string EncodeExtent(const ValueExtent& extent) {
  std::string bytes(kExtentBytes, '\0');
  PutNumber<8>(extent.size, PutNumber<8>(extent.offset, bytes.data()));
  return bytes;
}

std::uint64_t ChecksumOfValues(std::uint64_t id, std::string_view frames, std::uint32_t file) {
  return std::uint64_t{file} << 32 | Checksum(RowKind::kBlockValues).Add(id).Add(frames).value();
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

BlockCursor::BlockCursor(const Connection& connection, Side side,
                         std::shared_ptr<ValueFileReaders> readers)
    : connection_(&connection),
      side_(side),
      readers_(readers != nullptr ? std::move(readers) : std::make_shared<ValueFileReaders>(1)),
      select_(connection.Declare(Of(side, kBlocks))),
      select_values_(connection.Declare(Of(side, "SELECT content FROM values@ WHERE id = ?"))) {}

void BlockCursor::Seek(std::uint64_t row_id) {
  select_.Reset();
  select_.Bind(1, StoredBlockId(row_id));
}

void BlockCursor::Release() {
  Stop();
  const auto release = []<class... Buffer>(Buffer&... buffers) { (Buffer().swap(buffers), ...); };
  release(index_, frames_, values_, has_own_frame_, rows_, deleted_);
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
  has_own_frame_.clear();
  for (std::string_view rest = index_; !rest.empty();) {
    if (rest.size() < kIndexHeaderBytes) {
      return false;
    }
    const char* from = rest.data();
    kv::RowView head{.id = TakeNumber<8>(&from), .content = {}};
    const std::uint64_t head_bytes = TakeNumber<4>(&from);
    head.value_bytes = TakeNumber<4>(&from);
    has_own_frame_.push_back((head.value_bytes & kOwnFrameBit) != 0);
    head.value_bytes &= ~kOwnFrameBit;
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
  LOCKSTEP_RETURN_IF_ERROR(ReadFrames());
  if (ChecksumOfValues(id_, frames_, file()) == values_checksum_ && ParseFrames()) {
    return absl::OkStatus();
  }
  return Corrupt("values@",
                 file() == 0 ? "wrong checksum"
                             : "wrong checksum in " + ValueFilePath(connection_->path(), file()));
}

absl::Status BlockCursor::ReadFrames() {
  select_values_.Bind(1, StoredBlockId(id_));
  const absl::StatusOr<bool> found = select_values_.Step();
  frames_.assign(found.value_or(false) ? select_values_.Blob(0) : "");
  select_values_.Reset();
  LOCKSTEP_RETURN_IF_ERROR(found.status());
  if (!*found || (file() != 0 && frames_.size() != kExtentBytes)) {
    return Corrupt("values@", "missing");
  }
  if (file() == 0) {
    return absl::OkStatus();
  }
  const char* from = frames_.data();
  const ValueExtent extent{file(), TakeNumber<8>(&from), TakeNumber<8>(&from)};
  return readers_->Read(*connection_, extent, &frames_);
}

bool BlockCursor::ParseFrames() {
  std::string_view rest = frames_;
  std::uint64_t shared_bytes = value_bytes_;
  for (std::size_t i = 0; i < rows_.size(); ++i) {
    if (has_own_frame_[i]) {
      rows_[i].value = TakeFrame(&rest);
      shared_bytes -= rows_[i].head.value_bytes;
    }
  }
  if (shared_bytes > 0 &&
      (!Decompress(rest, shared_bytes, &values_) || values_.size() != shared_bytes)) {
    return false;
  }
  rest = values_;
  for (std::size_t i = 0; i < rows_.size(); ++i) {
    if (!has_own_frame_[i]) {
      rows_[i].value = rest.substr(0, rows_[i].head.value_bytes);
      rest.remove_prefix(rows_[i].value.size());
    }
  }
  return true;
}

}  // namespace lockstep::storage
