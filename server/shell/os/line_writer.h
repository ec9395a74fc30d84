// Writes lines on a background thread, so that a stalled reader (a hung log collector, a terminal after Ctrl-S) never
// blocks the callers.

#ifndef LOCKSTEP_SERVER_SHELL_OS_LINE_WRITER_H_
#define LOCKSTEP_SERVER_SHELL_OS_LINE_WRITER_H_

#include <sys/types.h>

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <string>
#include <thread>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/types.h"
#include "net/shell/mutex.h"

namespace lockstep::server {

// All functions are thread-safe.
class LineWriter {
 public:
  static constexpr std::size_t kQueuedBytesMax = 4 << 20;

  // `descriptor` is a pipe, terminal, file or socket. It must outlive the writer, which does not close it. A process
  // that writes to pipes must ignore SIGPIPE.
  explicit LineWriter(int descriptor, std::size_t queued_bytes_max = kQueuedBytesMax);
  // Returns a writer that appends to the file at `path`, which it creates with `mode`. InvalidArgument names the file
  // and the cause.
  static absl::StatusOr<std::unique_ptr<LineWriter>> OpenFile(
      const std::string& path, mode_t mode, std::size_t queued_bytes_max = kQueuedBytesMax);
  // Opens the path of each such writer again, after a log rotation, and returns the results by path. No line is lost or
  // split. After an error, the writer keeps its old file.
  static std::map<std::string, absl::Status> ReopenFiles();
  // Drops unwritten lines: call Flush() first.
  ~LineWriter();

  LineWriter(const LineWriter&) = delete;
  LineWriter& operator=(const LineWriter&) = delete;

  // Queues `line` and a newline. Never blocks: drops the line and returns false if the queue is full.
  bool Put(std::string line);

  // Waits until all queued lines are written. Returns false on timeout.
  bool Flush(Duration timeout);

  // Returns the number of failed writes since the last call.
  std::uint64_t TakeFailures();

 private:
  struct File;

  void SetFile(int descriptor);
  void Run();
  bool Write(int descriptor, const std::string& line);

  const int descriptor_;  // used if file_ is null
  const std::size_t queued_bytes_max_;
  net::Mutex mutex_;
  net::CondVar changed_;
  std::shared_ptr<const File> file_ ABSL_GUARDED_BY(mutex_);  // shared with a write in flight
  std::deque<std::string> lines_ ABSL_GUARDED_BY(mutex_);
  std::size_t queued_bytes_ ABSL_GUARDED_BY(mutex_) = 0;  // includes the line being written
  std::uint64_t failures_ ABSL_GUARDED_BY(mutex_) = 0;
  bool stop_ ABSL_GUARDED_BY(mutex_) = false;
  std::thread thread_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OS_LINE_WRITER_H_
