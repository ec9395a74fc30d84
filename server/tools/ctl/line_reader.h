// Text files of any length, line by line, however their editor has saved them.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_LINE_READER_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_LINE_READER_H_

#include <cstdint>
#include <optional>
#include <string>

#include "absl/status/statusor.h"

namespace lockstep::server::ctl {

class LineReader {
 public:
  // As much as a line may have: a request has less, whatever its notation.
  static constexpr std::size_t kLineMax = 100 << 20;

  // "-" is standard input. InvalidArgument has the form "PATH: the system's reason".
  static absl::StatusOr<LineReader> Open(const std::string& path);
  ~LineReader();
  LineReader(LineReader&& other) noexcept;
  LineReader& operator=(LineReader&&) = delete;

  // The next line as UTF-8, without its end, be that LF or CR LF, and without a byte-order mark.
  // Nullopt: there is none. InvalidArgument: reading failed, or the line is too long.
  absl::StatusOr<std::optional<std::string>> Next();
  // Of the line that Next() gave last, from 1 up.
  std::uint64_t number() const { return number_; }

 private:
  LineReader(int file, std::string name) : file_(file), name_(std::move(name)) {}

  // Appends what the file has next to rest_. False: it has ended.
  absl::StatusOr<bool> Fill();
  // Where the first line in rest_ ends, from `begin` on; npos if that has not come yet.
  std::size_t FindEnd(std::size_t begin) const;

  int file_;
  std::string name_;
  std::string rest_;    // what was read and not given
  std::size_t at_ = 0;  // where in it the next line begins
  std::string mark_;    // of UTF-16, if the file begins with it
  std::uint64_t number_ = 0;
};

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_LINE_READER_H_
