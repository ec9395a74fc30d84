#include "server/shell/os/line_writer.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <climits>
#include <cstring>
#include <utility>

#include "absl/strings/str_cat.h"
#include "storage/status.h"

namespace lockstep::server {
namespace {

// How often the thread checks for a stop while the reader is stalled.
constexpr int kStopPollMs = 50;

// The writers of files. A signal addresses the whole process, so there is one list.
struct FileWriters {
  struct Target {
    std::string path;
    mode_t mode = 0;
  };

  static FileWriters& Get() {
    static auto* const writers = new FileWriters();
    return *writers;
  }

  net::Mutex mutex;
  std::map<LineWriter*, Target> targets ABSL_GUARDED_BY(mutex);
};

absl::StatusOr<int> OpenToAppend(const std::string& path, mode_t mode, int flags) {
  const bool is_new = access(path.c_str(), F_OK) != 0;
  const int descriptor =
      open(path.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC | flags, mode);
  if (descriptor < 0) {
    return absl::InvalidArgumentError(absl::StrCat(path, ": ", std::strerror(errno)));
  }
  if (is_new) {
    fchmod(descriptor, mode);  // the umask is that of the data
  }
  return descriptor;
}

}  // namespace

struct LineWriter::File {
  explicit File(int opened) : descriptor(opened) {}
  ~File() { close(descriptor); }
  File(const File&) = delete;
  File& operator=(const File&) = delete;

  const int descriptor;
};

absl::StatusOr<std::unique_ptr<LineWriter>> LineWriter::OpenFile(const std::string& path,
                                                                 mode_t mode,
                                                                 std::size_t queued_bytes_max) {
  LOCKSTEP_ASSIGN_OR_RETURN(const int descriptor, OpenToAppend(path, mode, 0));
  auto writer = std::make_unique<LineWriter>(-1, queued_bytes_max);
  writer->SetFile(descriptor);
  FileWriters& writers = FileWriters::Get();
  const net::MutexLock lock(writers.mutex);
  writers.targets[writer.get()] = {path, mode};
  return writer;
}

std::map<std::string, absl::Status> LineWriter::ReopenFiles() {
  std::map<std::string, absl::Status> results;
  FileWriters& writers = FileWriters::Get();
  const net::MutexLock lock(writers.mutex);
  for (const auto& [writer, target] : writers.targets) {
    // A named pipe without a reader must not block the caller.
    const absl::StatusOr<int> descriptor = OpenToAppend(target.path, target.mode, O_NONBLOCK);
    if (descriptor.ok()) {
      writer->SetFile(*descriptor);
    }
    results[target.path].Update(descriptor.status());
  }
  return results;
}

void LineWriter::SetFile(int descriptor) {
  // The old file is closed after the lock is released, because that may wait for the disk.
  auto file = std::make_shared<const File>(descriptor);
  const net::MutexLock lock(mutex_);
  file_.swap(file);
}

LineWriter::LineWriter(int descriptor, std::size_t queued_bytes_max)
    : descriptor_(descriptor), queued_bytes_max_(queued_bytes_max), thread_([this] { Run(); }) {}

LineWriter::~LineWriter() {
  {
    FileWriters& writers = FileWriters::Get();
    const net::MutexLock lock(writers.mutex);
    writers.targets.erase(this);
  }
  {
    const net::MutexLock lock(mutex_);
    stop_ = true;
  }
  changed_.NotifyAll();
  thread_.join();
}

bool LineWriter::Put(std::string line) {
  line += '\n';
  {
    const net::MutexLock lock(mutex_);
    if (queued_bytes_ != 0 && queued_bytes_ + line.size() > queued_bytes_max_) {
      return false;
    }
    queued_bytes_ += line.size();
    lines_.push_back(std::move(line));
  }
  changed_.NotifyAll();
  return true;
}

bool LineWriter::Flush(Duration timeout) {
  const net::MutexLock lock(mutex_);
  const auto deadline = net::CondVar::Clock::now() + std::chrono::nanoseconds(timeout.ns);
  while (queued_bytes_ != 0 && changed_.WaitUntil(mutex_, deadline)) {
  }
  return queued_bytes_ == 0;
}

std::uint64_t LineWriter::TakeFailures() {
  const net::MutexLock lock(mutex_);
  return std::exchange(failures_, 0);
}

void LineWriter::Run() {
  const net::MutexLock lock(mutex_);
  while (true) {
    while (!stop_ && lines_.empty()) {
      changed_.Wait(mutex_);
    }
    if (stop_) {
      return;
    }
    const std::string line = std::move(lines_.front());
    lines_.pop_front();
    std::shared_ptr<const File> file = file_;
    mutex_.Unlock();
    const bool is_written = Write(file != nullptr ? file->descriptor : descriptor_, line);
    file.reset();
    mutex_.Lock();
    failures_ += is_written ? 0 : 1;
    queued_bytes_ -= line.size();
    if (queued_bytes_ == 0) {
      changed_.NotifyAll();
    }
  }
}

bool LineWriter::Write(int descriptor, const std::string& line) {
  std::size_t written = 0;
  while (written < line.size()) {
    pollfd writable{.fd = descriptor, .events = POLLOUT, .revents = 0};
    if (poll(&writable, 1, kStopPollMs) == 0) {
      const net::MutexLock lock(mutex_);
      if (stop_) {
        return false;
      }
      continue;
    }
    // A writable pipe accepts PIPE_BUF bytes (pipe(7)), so this does not block even on a blocking descriptor.
    const ssize_t count = write(descriptor, line.data() + written,
                                std::min<std::size_t>(line.size() - written, PIPE_BUF));
    if (count >= 0) {
      written += static_cast<std::size_t>(count);
    } else if (errno != EINTR && errno != EAGAIN) {
      return false;  // the reader has gone, or the disk is full
    }
  }
  return true;
}

}  // namespace lockstep::server
