#include "sim/hunt/worker_pool.h"

#include <poll.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <optional>
#include <stdexcept>
#include <utility>

#include "sim/hunt/stopwatch.h"

namespace lockstep::sim {
namespace {

// Calls `transfer`, which is recv() or send(), until all bytes are through. A peer that is gone is
// no signal, but false.
template <class Transfer, class Byte>
bool TransferAll(Transfer transfer, int socket, Byte* at, std::size_t size, int flags = 0) {
  while (size > 0) {
    const ssize_t count = transfer(socket, at, size, flags);
    if (count < 0 && errno == EINTR) {
      continue;
    }
    if (count <= 0) {
      return false;
    }
    at += count;
    size -= static_cast<std::size_t>(count);
  }
  return true;
}

// A message is its length and its bytes.
bool WriteMessage(int socket, std::string_view message) {
  const std::uint64_t size = message.size();
  return TransferAll(send, socket, reinterpret_cast<const char*>(&size), sizeof(size),
                     MSG_NOSIGNAL) &&
         TransferAll(send, socket, message.data(), message.size(), MSG_NOSIGNAL);
}

std::optional<std::string> ReadMessage(int socket) {
  std::uint64_t size = 0;
  if (!TransferAll(recv, socket, reinterpret_cast<char*>(&size), sizeof(size))) {
    return std::nullopt;
  }
  std::string message(size, '\0');
  if (!TransferAll(recv, socket, message.data(), message.size())) {
    return std::nullopt;
  }
  return message;
}

[[noreturn]] void Obey(int socket, const WorkerPool::Work& work) {
  // The parent decides when to stop.
  signal(SIGINT, SIG_IGN);
  signal(SIGTERM, SIG_DFL);
  while (const std::optional<std::string> order = ReadMessage(socket)) {
    if (!WriteMessage(socket, work(*order))) {
      break;
    }
  }
  _exit(0);
}

}  // namespace

WorkerPool::WorkerPool(unsigned jobs, Duration time_max, Work work, bool adapts)
    : jobs_(jobs), time_max_(time_max), work_(std::move(work)) {
  if (adapts) {
    capacity_.emplace();
  }
}

WorkerPool::~WorkerPool() {
  for (const Worker& worker : workers_) {
    close(worker.socket);
    if (worker.busy) {
      kill(worker.process, SIGKILL);
    }
    waitpid(worker.process, nullptr, 0);
  }
}

WorkerPool::Worker WorkerPool::Spawn() {
  int sockets[2];
  if (socketpair(AF_UNIX, SOCK_STREAM, 0, sockets) != 0) {
    throw std::runtime_error(std::string("socketpair: ") + std::strerror(errno));
  }
  // What is still in buffers would be printed by both.
  std::fflush(stdout);
  std::fflush(stderr);
  const pid_t process = fork();
  if (process < 0) {
    throw std::runtime_error(std::string("fork: ") + std::strerror(errno));
  }
  if (process == 0) {
    // The parent's ends of other workers' sockets, kept open here, would keep those alive.
    for (const Worker& other : workers_) {
      close(other.socket);
    }
    close(sockets[0]);
    prctl(PR_SET_PDEATHSIG, SIGKILL);  // a run that hangs would not notice that the parent has gone
    Obey(sockets[1], work_);
  }
  close(sockets[1]);
  return {.process = process, .socket = sockets[0]};
}

bool WorkerPool::HasIdle() const {
  return busy_workers() < jobs_ ||
         (capacity_ && capacity_->available() && busy_workers() < kJobsMax);
}

unsigned WorkerPool::busy_workers() const {
  return static_cast<unsigned>(std::ranges::count(workers_, true, &Worker::busy));
}

void WorkerPool::Order(std::uint64_t id, std::string_view order) {
  if (capacity_.has_value()) {
    capacity_->Take();
  }
  if (busy_workers() == workers_.size()) {
    workers_.push_back(Spawn());
  }
  Worker& worker = *std::ranges::find(workers_, false, &Worker::busy);
  worker.id = id;
  worker.busy = true;
  worker.waited = Duration();
  // If the worker is gone, Wait() finds its end of the socket closed.
  (void)WriteMessage(worker.socket, order);
}

std::vector<WorkerPool::Outcome> WorkerPool::Wait(Duration timeout) {
  std::vector<pollfd> files;
  Duration wait = timeout;
  for (const Worker& worker : workers_) {
    files.push_back({.fd = worker.busy ? worker.socket : -1, .events = POLLIN, .revents = 0});
    if (worker.busy) {
      wait = std::min(wait, time_max_ - worker.waited);
    }
  }
  // Rounded up: a limit is over when this returns, not almost.
  const std::int64_t wait_ms = std::max<std::int64_t>(wait.ns, 0) / 1'000'000 + 1;
  const Stopwatch stopwatch;
  const bool interrupted = poll(files.data(), files.size(), static_cast<int>(wait_ms)) < 0;
  const Duration waited = std::min(stopwatch.Elapsed(), Milliseconds(wait_ms));
  for (Worker& worker : workers_) {
    worker.waited = worker.waited + waited;
  }
  if (capacity_.has_value()) {
    capacity_->Measure();
  }
  if (interrupted) {
    return {};
  }
  std::vector<Outcome> outcomes;
  for (std::size_t i = 0; i < workers_.size(); ++i) {
    if (files[i].revents != 0) {
      outcomes.push_back(Collect(workers_[i]));
    } else if (workers_[i].busy && workers_[i].waited > time_max_) {
      outcomes.push_back(End(workers_[i], Fate::kHung));
    }
  }
  return outcomes;
}

WorkerPool::Outcome WorkerPool::Collect(Worker& worker) {
  if (std::optional<std::string> answer = ReadMessage(worker.socket)) {
    worker.busy = false;
    return {.id = worker.id, .fate = Fate::kAnswered, .answer = *std::move(answer)};
  }
  return End(worker, Fate::kCrashed);
}

// Buries the worker and puts a new one in its place.
WorkerPool::Outcome WorkerPool::End(Worker& worker, Fate fate) {
  Outcome outcome{.id = worker.id, .fate = fate};
  kill(worker.process, SIGKILL);  // one that crashed is a zombie, which does not mind
  int status = 0;
  waitpid(worker.process, &status, 0);
  if (fate == Fate::kHung) {
    outcome.death = "no end after " + std::to_string(time_max_.ns / 1'000'000'000) + " s";
  } else if (WIFSIGNALED(status)) {
    outcome.death = std::string("signal: ") + strsignal(WTERMSIG(status));
  } else {
    outcome.death = "exit code " + std::to_string(WEXITSTATUS(status));
  }
  close(worker.socket);
  worker = Worker{};
  worker = Spawn();
  return outcome;
}

}  // namespace lockstep::sim
