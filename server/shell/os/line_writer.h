// Lines for people, written by a thread of its own: whoever stops reading them (a log collector
// that hangs, a terminal after Ctrl-S) stops nobody who writes.

#ifndef LOCKSTEP_SERVER_SHELL_OS_LINE_WRITER_H_
#define LOCKSTEP_SERVER_SHELL_OS_LINE_WRITER_H_

#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <mutex>
#include <string>
#include <thread>

#include "core/types.h"

namespace lockstep::server {

// All functions are thread-safe.
class LineWriter {
 public:
  // Bytes of lines that wait to be written.
  static constexpr std::size_t kQueuedBytesMax = 4 << 20;

  // `descriptor` is a pipe, a terminal, a file or a socket; it is used as long as this lives, and
  // not closed. A process that writes to pipes must ignore SIGPIPE.
  explicit LineWriter(int descriptor, std::size_t queued_bytes_max = kQueuedBytesMax);
  // Leaves what is not written yet: call Flush() before.
  ~LineWriter();

  LineWriter(const LineWriter&) = delete;
  LineWriter& operator=(const LineWriter&) = delete;

  // `line` comes without its end. Never waits for the reader: false, and the line is dropped, if
  // too much is queued.
  bool Put(std::string line);

  // Waits until all that was put is written, for at most `timeout`. True if it is.
  bool Flush(Duration timeout);

  // How many lines could not be written since the last call.
  std::uint64_t TakeFailures();

 private:
  void Run();
  bool Write(const std::string& line);

  const int descriptor_;
  const std::size_t queued_bytes_max_;
  std::mutex mutex_;
  std::condition_variable changed_;
  std::deque<std::string> lines_;  // guarded by mutex_, as are those below
  std::size_t queued_bytes_ = 0;   // with the line that is being written
  std::uint64_t failures_ = 0;
  bool stop_ = false;
  std::thread thread_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OS_LINE_WRITER_H_
