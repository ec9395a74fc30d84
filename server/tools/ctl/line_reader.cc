#include "server/tools/ctl/line_reader.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <utility>

#include "absl/strings/str_cat.h"
#include "core/base/parsing.h"
#include "storage/status.h"

namespace lockstep::server::ctl {
namespace {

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

absl::StatusOr<std::optional<std::string>> LineReader::Next() {
  std::size_t seen = 0;  // bytes of this line that were already searched
  while (true) {
    const std::size_t end = buffer_.find('\n', offset_ + seen);
    const bool found = end != std::string::npos;
    if (!found) {
      seen = buffer_.size() - offset_;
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
    offset_ = found ? end + 1 : buffer_.size();
    if (line.ends_with('\r')) {
      line.pop_back();
    }
    return DecodeText(line, name_, ++number_);
  }
}

}  // namespace lockstep::server::ctl
