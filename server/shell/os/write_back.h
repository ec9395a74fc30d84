// Brings to the disk what is written while it is written. The system would gather it in memory and write all at
// once, and the small syncs of a node's log on the same disk would wait for that.
//
// This does not make a file durable: the writer still syncs it. Linux reports a write-back error only once for each
// open file, so that sync succeeds after an error that was returned here.

#ifndef LOCKSTEP_SERVER_SHELL_OS_WRITE_BACK_H_
#define LOCKSTEP_SERVER_SHELL_OS_WRITE_BACK_H_

#include <cstdint>
#include <system_error>

namespace lockstep::server {

// For one writer, who may go from one file to another.
class WriteBack {
 public:
  // So many bytes were written to `file`, a descriptor, from `offset` on. Waits for the disk each time that a
  // little has come together. After an error the file has lost data, and every later call returns that error.
  [[nodiscard]] std::error_code Written(int file, std::uint64_t offset, std::uint64_t bytes);

  // Of all that was written, so many bytes were brought to the disk.
  std::uint64_t done() const { return done_; }

 private:
  std::error_code error_;
  std::uint64_t done_ = 0;
  int file_ = -1;
  std::uint64_t waiting_ = 0;  // bytes
  std::uint64_t begin_ = 0;    // where they lie
  std::uint64_t end_ = 0;
};

// Lets a WriteBack see what SQLite writes on the thread that made this, for as long as it lives. One at a time on
// each thread. Has no effect on databases that lie in a VFS of ours. A write-back error fails SQLite's write.
class WriteBackOfThread {
 public:
  // To be called before there are threads that use SQLite: without it, nothing is seen.
  static void Enable();

  WriteBackOfThread();
  ~WriteBackOfThread();
  WriteBackOfThread(const WriteBackOfThread&) = delete;
  WriteBackOfThread& operator=(const WriteBackOfThread&) = delete;

  std::uint64_t done() const { return write_back_.done(); }

 private:
  WriteBack write_back_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OS_WRITE_BACK_H_
