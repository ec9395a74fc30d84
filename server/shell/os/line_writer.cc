#include "server/shell/os/line_writer.h"

#include <poll.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <climits>
#include <utility>

namespace lockstep::server {
namespace {

// How often the thread checks for a stop while the reader is stalled.
constexpr int kStopPollMs = 50;

}  // namespace

LineWriter::LineWriter(int descriptor, std::size_t queued_bytes_max)
    : descriptor_(descriptor), queued_bytes_max_(queued_bytes_max), thread_([this] { Run(); }) {}

LineWriter::~LineWriter() {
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
    mutex_.Unlock();
    const bool is_written = Write(line);
    mutex_.Lock();
    failures_ += is_written ? 0 : 1;
    queued_bytes_ -= line.size();
    if (queued_bytes_ == 0) {
      changed_.NotifyAll();
    }
  }
}

bool LineWriter::Write(const std::string& line) {
  std::size_t written = 0;
  while (written < line.size()) {
    pollfd writable{.fd = descriptor_, .events = POLLOUT, .revents = 0};
    if (poll(&writable, 1, kStopPollMs) == 0) {
      const net::MutexLock lock(mutex_);
      if (stop_) {
        return false;
      }
      continue;
    }
    // A writable pipe accepts PIPE_BUF bytes (pipe(7)), so this does not block even on a blocking descriptor.
    const ssize_t count = write(descriptor_, line.data() + written,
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
