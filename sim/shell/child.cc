#include "sim/shell/child.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstdio>
#include <utility>

namespace lockstep::sim {
namespace {

constexpr std::size_t kOutputBytesMax = 1 << 20;

}  // namespace

Child::Child(const std::vector<std::string>& command, const Environment& environment,
             CommandOutput output)
    : passes_output_on_(output == CommandOutput::kCopied) {
  std::array<int, 2> ends{};
  CheckSystemCall(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends.data()) == 0,
                  "socketpair");
  socket_ = Descriptor(ends[0]);
  const Descriptor other_end(ends[1]);
  std::array<Descriptor, 2> writers;
  // One pipe for both keeps their order.
  const std::size_t pipes = passes_output_on_ ? 2 : output == CommandOutput::kCaptured ? 1 : 0;
  for (std::size_t i = 0; i < pipes; ++i) {
    CheckSystemCall(pipe2(ends.data(), O_CLOEXEC) == 0, "pipe");
    pipes_.at(i) = Descriptor(ends[0]);
    writers.at(i) = Descriptor(ends[1]);
    CheckSystemCall(fcntl(ends[0], F_SETFL, O_NONBLOCK) == 0, "fcntl");
  }
  std::signal(SIGCHLD, SIG_DFL);  // an inherited SIG_IGN would discard the exit status
  supervisor_ = fork();
  CheckSystemCall(supervisor_ >= 0, "fork");
  if (supervisor_ == 0) {
    Supervise(command, environment, other_end.get(),
              {writers[0].get(), writers.at(passes_output_on_ ? 1 : 0).get()});
  }
}

Child::~Child() {
  Stop();
  if (thread_.joinable()) {
    thread_.join();
  }
  while (waitpid(supervisor_, nullptr, 0) < 0 && errno == EINTR) {
  }
}

// If the supervisor is gone, the thread reports that.
void Child::Send(const SupervisorOrder& order) const {
  send(socket_.get(), &order, sizeof(order), MSG_NOSIGNAL);
}

void Child::Start(std::function<void(CommandExit)> on_exit) {
  thread_ = std::thread([this, on_exit = std::move(on_exit)] { on_exit(AwaitExit()); });
  Send({SupervisorOrder::Kind::kStart});
}

void Child::Stop() const { shutdown(socket_.get(), SHUT_WR); }

void Child::Kill(const server::ProcessEntry& process) const {
  Send({SupervisorOrder::Kind::kKill, process});
}

void Child::Restart(const server::ProcessEntry& process) const {
  Send({SupervisorOrder::Kind::kRestart, process});
}

std::string Child::output() const {
  const net::MutexLock lock(mutex_);
  return output_;
}

void Child::CopyOutput(std::size_t pipe) {
  std::array<char, 64 << 10> buffer;  // the capacity of a pipe
  const ssize_t count = read(pipes_.at(pipe).get(), buffer.data(), buffer.size());
  if (count == 0) {
    pipes_.at(pipe) = Descriptor();
  }
  if (count <= 0) {
    return;
  }
  if (std::FILE* const file = pipe == 0 ? stdout : stderr; passes_output_on_) {
    const auto size = static_cast<std::size_t>(count);
    if (std::fwrite(buffer.data(), 1, size, file) != size || std::fflush(file) != 0) {
      pipes_.at(pipe) =
          Descriptor();  // the command then gets SIGPIPE, as it would without this copy
    }
  }
  const net::MutexLock lock(mutex_);
  output_.append(buffer.data(), static_cast<std::size_t>(count));
  output_.erase(0, output_.size() > 2 * kOutputBytesMax ? output_.size() - kOutputBytesMax : 0);
}

CommandExit Child::AwaitExit() {
  while (true) {
    std::array<pollfd, 3> events = {
        {{pipes_[0].get(), POLLIN, 0}, {pipes_[1].get(), POLLIN, 0}, {socket_.get(), POLLIN, 0}}};
    poll(events.data(), events.size(), -1);
    for (std::size_t pipe = 0; pipe < pipes_.size(); ++pipe) {
      if (events.at(pipe).revents != 0 || events[2].revents != 0) {
        CopyOutput(pipe);
      }
    }
    if (events[2].revents != 0) {
      CommandExit exit{.status = SIGKILL};  // in case the supervisor itself was killed
      recv(socket_.get(), &exit, sizeof(exit), MSG_WAITALL);
      return exit;
    }
  }
}

}  // namespace lockstep::sim
