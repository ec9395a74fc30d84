#include "server/tools/bench/usage.h"

#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <ctime>
#include <filesystem>
#include <fstream>
#include <thread>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "server/shell/os/interrupt.h"
#include "storage/status.h"

namespace lockstep::server::bench {
namespace {

double ReadClock(clockid_t clock) {
  timespec time{};
  clock_gettime(clock, &time);
  return static_cast<double>(time.tv_sec) + static_cast<double>(time.tv_nsec) * 1e-9;
}

double ChildrenSeconds() {
  rusage usage{};
  if (getrusage(RUSAGE_CHILDREN, &usage) != 0) {
    return 0;
  }
  return static_cast<double>(usage.ru_utime.tv_sec + usage.ru_stime.tv_sec) +
         static_cast<double>(usage.ru_utime.tv_usec + usage.ru_stime.tv_usec) * 1e-6;
}

std::uint64_t ResidentBytes(pid_t pid) {
  std::ifstream file(absl::StrCat("/proc/", pid, "/statm"));
  std::uint64_t all = 0;
  std::uint64_t resident = 0;
  file >> all >> resident;
  return resident * static_cast<std::uint64_t>(sysconf(_SC_PAGESIZE));
}

std::optional<std::uint64_t> WrittenBytes(pid_t pid) {
  std::ifstream file(absl::StrCat("/proc/", pid, "/io"));
  std::string name;
  for (std::uint64_t number = 0; file >> name >> number;) {
    if (name == "write_bytes:") {
      return number;
    }
  }
  return std::nullopt;
}

// Omits a thread that exits meanwhile, and all if the kernel has no scheduler statistics.
std::vector<Usage::Thread> ThreadsOf(pid_t pid) {
  std::vector<Usage::Thread> threads;
  std::error_code error;
  for (std::filesystem::directory_iterator task(absl::StrCat("/proc/", pid, "/task"), error), end;
       !error && task != end; task.increment(error)) {
    Usage::Thread thread;
    std::ifstream name(task->path() / "comm");
    std::ifstream statistics(task->path() / "schedstat");
    if (std::uint64_t ns = 0; absl::SimpleAtoi(task->path().filename().string(), &thread.id) &&
                              std::getline(name, thread.name) && statistics >> ns) {
      thread.cpu_seconds = static_cast<double>(ns) * 1e-9;
      threads.push_back(std::move(thread));
    }
  }
  return threads;
}

// Returns the CPU time of all processors since boot, without idle time and I/O wait.
double MachineSeconds() {
  std::ifstream file("/proc/stat");
  std::string name;
  double ticks = 0;
  file >> name;
  for (int field = 0; field < 8; ++field) {  // user nice system idle iowait irq softirq steal
    double number = 0;
    file >> number;
    ticks += field == 3 || field == 4 ? 0 : number;
  }
  return ticks / static_cast<double>(sysconf(_SC_CLK_TCK));
}

}  // namespace

absl::Status Pause(Duration duration) {
  const Instant end = Now() + duration;
  for (Instant now = Now(); now < end; now = Now()) {
    std::this_thread::sleep_for(
        std::chrono::nanoseconds(std::min(end - now, Milliseconds(100)).ns));
    LOCKSTEP_RETURN_IF_ERROR(CheckInterrupted());
  }
  return absl::OkStatus();
}

const char* NameOf(MemberRole role) {
  return role == MemberRole::kLeader ? "leader" : role == MemberRole::kFollower ? "follower" : "";
}

double Usage::servers_cpu_seconds() const {
  double sum = 0;
  for (const Process& server : servers) {
    sum += server.cpu_seconds;
  }
  return sum;
}

double Usage::servers_resident_bytes() const {
  double sum = 0;
  for (const Process& server : servers) {
    sum += static_cast<double>(server.resident_bytes);
  }
  return sum;
}

double Usage::other_processors() const {
  if (servers.empty() || seconds <= 0) {
    return 0;
  }
  return std::max(0.0, machine_cpu_seconds - servers_cpu_seconds() - client_cpu_seconds) / seconds;
}

absl::Status UsageMeter::Begin() {
  LOCKSTEP_ASSIGN_OR_RETURN(begin_, Read());
  return absl::OkStatus();
}

absl::StatusOr<Usage> UsageMeter::End() const {
  LOCKSTEP_ASSIGN_OR_RETURN(Usage usage, Read());
  usage.seconds -= begin_.seconds;
  usage.client_cpu_seconds -= begin_.client_cpu_seconds;
  usage.machine_cpu_seconds -= begin_.machine_cpu_seconds;
  for (std::size_t i = 0; i < servers_.size(); ++i) {
    Usage::Process& server = usage.servers[i];
    server.cpu_seconds -= begin_.servers[i].cpu_seconds;
    if (server.written_bytes && begin_.servers[i].written_bytes) {
      *server.written_bytes -= *begin_.servers[i].written_bytes;
    }
    const std::vector<Usage::Thread>& before = begin_.servers[i].threads;
    for (Usage::Thread& thread : server.threads) {
      const auto same = std::ranges::find(before, thread.id, &Usage::Thread::id);
      thread.cpu_seconds -= same == before.end() ? 0 : same->cpu_seconds;
    }
  }
  return usage;
}

absl::StatusOr<Usage> UsageMeter::Read() const {
  Usage usage;
  usage.seconds = ToSeconds(Now() - Instant());
  usage.client_cpu_seconds = ReadClock(CLOCK_PROCESS_CPUTIME_ID) + ChildrenSeconds();
  usage.machine_cpu_seconds = MachineSeconds();
  for (const ServerProcess& server : servers_) {
    clockid_t clock = 0;
    if (clock_getcpuclockid(server.pid, &clock) != 0) {
      return absl::NotFoundError(absl::StrCat("process ", server.pid, " is not running"));
    }
    usage.servers.push_back({.name = server.name,
                             .role = server.role,
                             .cpu_seconds = ReadClock(clock),
                             .resident_bytes = ResidentBytes(server.pid),
                             .written_bytes = WrittenBytes(server.pid),
                             .threads = ThreadsOf(server.pid)});
  }
  return usage;
}

}  // namespace lockstep::server::bench
