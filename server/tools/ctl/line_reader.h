// Reads a text file of any size line by line.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_LINE_READER_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_LINE_READER_H_

#include <cstdint>
#include <optional>
#include <string>

#include "absl/status/statusor.h"

namespace lockstep::server::ctl {

class LineReader {
 public:
  // The maximum line length in bytes. It exceeds the largest request in any encoding.
  static constexpr std::size_t kLineMax = 100 << 20;

  // "-" is standard input. InvalidArgument has the form "PATH: the system's reason".
  static absl::StatusOr<LineReader> Open(const std::string& path);
  ~LineReader();
  LineReader(LineReader&& other) noexcept;
  LineReader& operator=(LineReader&&) = delete;

  // Returns the next line without its LF or CR LF; nullopt at the end of the file. Returns InvalidArgument if reading
  // fails, or the line is too long or is not text.
  absl::StatusOr<std::optional<std::string>> Next();
  // Returns the number of the last line read, starting at 1.
  std::uint64_t number() const { return number_; }

 private:
  LineReader(int file, std::string name) : file_(file), name_(std::move(name)) {}

  // Appends the file's next chunk to buffer_. Returns false at the end of the file.
  absl::StatusOr<bool> Fill();

  int file_;
  std::string name_;
  std::string buffer_;
  std::size_t offset_ = 0;  // the start of the next line in buffer_
  std::uint64_t number_ = 0;
};

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_LINE_READER_H_
