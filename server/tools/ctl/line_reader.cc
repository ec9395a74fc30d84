#include "server/tools/ctl/line_reader.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "core/base/parsing.h"

namespace lockstep::server::ctl {
namespace {

constexpr std::string_view kLittleEndian = "\xFF\xFE";
constexpr std::string_view kBigEndian = "\xFE\xFF";

absl::Status Failure(const std::string& name, const std::string& reason) {
  return absl::InvalidArgumentError(absl::StrCat(name, ": ", reason));
}

}  // namespace

absl::StatusOr<LineReader> LineReader::Open(const std::string& path) {
  const bool is_input = path == "-";
  LineReader reader(is_input ? STDIN_FILENO : open(path.c_str(), O_RDONLY | O_CLOEXEC),
                    is_input ? "standard input" : path);
  if (reader.file_ < 0) {
    return Failure(path, std::strerror(errno));
  }
  // Long enough to tell a mark, or all there is.
  for (bool more = true; more && reader.rest_.size() < kLittleEndian.size();) {
    const absl::StatusOr<bool> filled = reader.Fill();
    if (!filled.ok()) {
      return filled.status();
    }
    more = *filled;
  }
  const std::string_view first = std::string_view(reader.rest_).substr(0, kLittleEndian.size());
  if (first == kLittleEndian || first == kBigEndian) {
    reader.mark_ = first;
    reader.at_ = first.size();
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
      rest_(std::move(other.rest_)),
      at_(other.at_),
      mark_(std::move(other.mark_)),
      number_(other.number_) {}

absl::StatusOr<bool> LineReader::Fill() {
  constexpr std::size_t kPart = 1 << 16;
  rest_.erase(0, std::exchange(at_, 0));
  const std::size_t size = rest_.size();
  rest_.resize(size + kPart);
  ssize_t count = -1;
  do {
    count = read(file_, rest_.data() + size, kPart);
  } while (count < 0 && errno == EINTR);
  if (count < 0) {
    return Failure(name_, std::strerror(errno));
  }
  rest_.resize(size + static_cast<std::size_t>(count));
  return count > 0;
}

std::size_t LineReader::FindEnd(std::size_t begin) const {
  if (mark_.empty()) {
    return rest_.find('\n', begin);
  }
  const std::size_t low = mark_ == kLittleEndian ? 0 : 1;  // where a unit has its low byte
  for (std::size_t i = begin; i + 1 < rest_.size(); i += 2) {
    if (rest_[i + low] == '\n' && rest_[i + 1 - low] == '\0') {
      return i;
    }
  }
  return std::string::npos;
}

absl::StatusOr<std::optional<std::string>> LineReader::Next() {
  std::size_t seen = 0;  // bytes of this line that have no end in them
  while (true) {
    const std::size_t end = FindEnd(at_ + seen);
    const bool found = end != std::string::npos;
    if (!found) {
      seen = (rest_.size() - at_) & ~std::size_t{1};
      if (seen > kLineMax) {
        return Failure(name_, absl::StrCat("line ", number_ + 1, " is too long"));
      }
      const absl::StatusOr<bool> filled = Fill();
      if (!filled.ok()) {
        return filled.status();
      }
      if (*filled) {
        continue;
      }
      if (rest_.empty()) {
        return std::nullopt;
      }
    }
    std::string line = rest_.substr(at_, found ? end - at_ : std::string::npos);
    at_ = found ? end + (mark_.empty() ? 1 : 2) : rest_.size();
    ++number_;
    // Only the first line can have UTF-8's own mark, which DecodeText() takes away.
    if (!mark_.empty() || number_ == 1) {
      line = DecodeText(mark_ + line);
    }
    // The mark's reader takes the CR of a CR LF for the end of a line.
    if (!line.empty() && (line.back() == '\r' || line.back() == '\n')) {
      line.pop_back();
    }
    return line;
  }
}

}  // namespace lockstep::server::ctl
