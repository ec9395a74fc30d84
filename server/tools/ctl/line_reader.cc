#include "server/tools/ctl/line_reader.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "core/base/parsing.h"
#include "storage/status.h"

namespace lockstep::server::ctl {
namespace {

constexpr std::string_view kLittleEndian = "\xFF\xFE";
constexpr std::string_view kBigEndian = "\xFE\xFF";

absl::Status ReadError(const std::string& name, const std::string& reason) {
  return absl::InvalidArgumentError(absl::StrCat(name, ": ", reason));
}

}  // namespace

absl::StatusOr<LineReader> LineReader::Open(const std::string& path) {
  const bool is_input = path == "-";
  LineReader reader(is_input ? STDIN_FILENO : open(path.c_str(), O_RDONLY | O_CLOEXEC),
                    is_input ? "standard input" : path);
  if (reader.file_ < 0) {
    return ReadError(path, std::strerror(errno));
  }
  // Read enough to detect a byte-order mark.
  for (bool more = true; more && reader.buffer_.size() < kLittleEndian.size();) {
    LOCKSTEP_ASSIGN_OR_RETURN(more, reader.Fill());
  }
  const std::string_view first = std::string_view(reader.buffer_).substr(0, kLittleEndian.size());
  if (first == kLittleEndian || first == kBigEndian) {
    reader.bom_ = first;
    reader.offset_ = first.size();
  }
  return reader;
}

LineReader::~LineReader() {
  if (file_ > STDERR_FILENO) {
    close(file_);
  }
}

LineReader::LineReader(LineReader&& other) noexcept
    : file_(std::exchange(other.file_, -1)),
      name_(std::move(other.name_)),
      buffer_(std::move(other.buffer_)),
      offset_(other.offset_),
      bom_(std::move(other.bom_)),
      number_(other.number_) {}

absl::StatusOr<bool> LineReader::Fill() {
  constexpr std::size_t kChunkBytes = 1 << 16;
  buffer_.erase(0, std::exchange(offset_, 0));
  const std::size_t size = buffer_.size();
  buffer_.resize(size + kChunkBytes);
  ssize_t count = -1;
  do {
    count = read(file_, buffer_.data() + size, kChunkBytes);
  } while (count < 0 && errno == EINTR);
  if (count < 0) {
    return ReadError(name_, std::strerror(errno));
  }
  buffer_.resize(size + static_cast<std::size_t>(count));
  return count > 0;
}

std::size_t LineReader::FindNewline(std::size_t begin) const {
  if (bom_.empty()) {
    return buffer_.find('\n', begin);
  }
  const std::size_t low = bom_ == kLittleEndian ? 0 : 1;  // the offset of a code unit's low byte
  for (std::size_t i = begin; i + 1 < buffer_.size(); i += 2) {
    if (buffer_[i + low] == '\n' && buffer_[i + 1 - low] == '\0') {
      return i;
    }
  }
  return std::string::npos;
}

absl::StatusOr<std::optional<std::string>> LineReader::Next() {
  std::size_t seen = 0;  // bytes of this line that were already searched
  while (true) {
    const std::size_t end = FindNewline(offset_ + seen);
    const bool found = end != std::string::npos;
    if (!found) {
      seen = (buffer_.size() - offset_) & ~std::size_t{1};
      if (seen > kLineMax) {
        return ReadError(name_, absl::StrCat("line ", number_ + 1, " is too long"));
      }
      LOCKSTEP_ASSIGN_OR_RETURN(const bool filled, Fill());
      if (filled) {
        continue;
      }
      if (buffer_.empty()) {
        return std::nullopt;
      }
    }
    std::string line = buffer_.substr(offset_, found ? end - offset_ : std::string::npos);
    offset_ = found ? end + (bom_.empty() ? 1 : 2) : buffer_.size();
    ++number_;
    // Only the first line can have a UTF-8 byte-order mark, which DecodeText() removes.
    if (!bom_.empty() || number_ == 1) {
      line = DecodeText(bom_ + line);
    }
    // DecodeText() may have turned the CR of a CR LF into a newline.
    if (!line.empty() && (line.back() == '\r' || line.back() == '\n')) {
      line.pop_back();
    }
    return line;
  }
}

}  // namespace lockstep::server::ctl
