// Flushes a large file incrementally while it is written. Otherwise the kernel would flush all dirty pages in one
// burst, which stalls the syncs of the Raft log on the same disk.
//
// This does not make a file durable: the writer still syncs it. Linux reports a write-back error only once for each
// open file, so that sync succeeds after an error that was returned here.

#ifndef LOCKSTEP_SERVER_SHELL_OS_WRITE_BACK_H_
#define LOCKSTEP_SERVER_SHELL_OS_WRITE_BACK_H_

#include <cstdint>
#include <system_error>

namespace lockstep::server {

// Serves one writer, which may switch between files.
class WriteBack {
 public:
  // Records a write of `bytes` at `offset` to the descriptor `file`, and blocks for a flush once enough has
  // accumulated. After an error the file has lost data, and every later call returns that error.
  [[nodiscard]] std::error_code Written(int file, std::uint64_t offset, std::uint64_t bytes);

  // Returns the total of bytes flushed.
  std::uint64_t done() const { return done_; }

 private:
  std::error_code error_;
  std::uint64_t done_ = 0;
  int file_ = -1;
  std::uint64_t pending_bytes_ = 0;
  std::uint64_t begin_ = 0;  // the pending bytes lie in [begin_, end_)
  std::uint64_t end_ = 0;
};

// While an instance exists, SQLite's writes on its thread go through a WriteBack, whose errors fail the write. At most
// one per thread. Has no effect on databases in a custom VFS.
class ScopedWriteBack {
 public:
  // Installs the hook that instances depend on. Call it before any other thread uses SQLite.
  static void Enable();

  ScopedWriteBack();
  ~ScopedWriteBack();
  ScopedWriteBack(const ScopedWriteBack&) = delete;
  ScopedWriteBack& operator=(const ScopedWriteBack&) = delete;

  std::uint64_t done() const { return write_back_.done(); }

 private:
  WriteBack write_back_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OS_WRITE_BACK_H_
