#include "sim/shell/clock/tracee.h"

#include <elf.h>
#include <fcntl.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/wait.h>

#include <csignal>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <string_view>

#include "absl/strings/str_cat.h"

namespace lockstep::sim {
namespace {

Descriptor OpenUnlessGone(const std::string& path, int flags) {
  Descriptor file(open(path.c_str(), flags | O_CLOEXEC));
  CheckSystemCall(file.is_open() || errno == ENOENT || errno == ESRCH,
                  "cannot read the state of a thread");
  return file;
}

Word AddressOf(const void* object) { return reinterpret_cast<Word>(object); }

}  // namespace

Tracee::Tracee(pid_t id, pid_t process)
    : id_(id),
      process_(process),
      stat_(OpenUnlessGone(Path("stat"), O_RDONLY)),
      descriptors_(OpenUnlessGone(Path("fd"), O_PATH)) {}

std::string Tracee::Path(const std::string& name) const {
  return absl::StrCat("/proc/", process_, "/task/", id_, "/", name);
}

std::string Tracee::Name() const {
  std::string name;
  std::getline(std::ifstream(absl::StrCat("/proc/", process_, "/comm")), name);
  return name;
}

char Tracee::State() const {
  std::array<char, 32> text;  // the ID, and a name of at most 15 bytes
  const ssize_t size = pread(stat_.get(), text.data(), text.size(), 0);
  return size > 0 ? text.at(std::string_view(text.data(), size).rfind(')') + 2) : 'X';
}

bool Tracee::HasLeftRunQueue() const {
  std::string word;
  std::ifstream(Path("syscall")) >> word;
  return word != "running";
}

Duration Tracee::ProcessorTime() const {
  std::array<char, 512> text{};
  if (pread(stat_.get(), text.data(), text.size() - 1, 0) <= 0) {
    return {};
  }
  const std::string line = text.data();
  std::istringstream fields(line.substr(line.rfind(')') + 1));
  std::string skipped;
  for (int field = 3; field < 14; ++field) {
    fields >> skipped;
  }
  std::int64_t user = 0;
  std::int64_t system = 0;
  fields >> user >> system;
  return Seconds(user + system) / sysconf(_SC_CLK_TCK);
}

uid_t Tracee::User() const {
  struct stat status {};
  stat(Path("").c_str(), &status);
  return status.st_uid;
}

bool Tracee::HasDefaultAction(int signal) const {
  std::ifstream status(Path("status"));
  Word others = 0;
  for (std::string line; std::getline(status, line);) {
    if (line.starts_with("SigIgn:") || line.starts_with("SigCgt:")) {
      others |= std::stoull(line.substr(line.find(':') + 1), nullptr, 16);
    }
  }
  return (others >> (signal - 1) & 1) == 0;
}

void Tracee::Signal(int signal) const {
  CheckSystemCall(kill(process_, signal) == 0 || errno == ESRCH, "kill");
}

void Tracee::Request(__ptrace_request request, Word address, Word data) const {
  CheckSystemCall(syscall(SYS_ptrace, request, id_, address, data) == 0 || errno == ESRCH,
                  "ptrace");
}

bool Tracee::ReadBytes(Word address, void* data, std::size_t size) const {
  const iovec here{data, size};
  const iovec there{reinterpret_cast<void*>(address), size};
  return process_vm_readv(id_, &here, 1, &there, 1, 0) == static_cast<ssize_t>(size);
}

bool Tracee::WriteBytes(Word address, const void* data, std::size_t size) const {
  const iovec here{const_cast<void*>(data), size};
  const iovec there{reinterpret_cast<void*>(address), size};
  return process_vm_writev(id_, &here, 1, &there, 1, 0) == static_cast<ssize_t>(size);
}

Word Tracee::AuxiliaryValue(Word type) const {
  std::ifstream file(Path("auxv"), std::ios::binary);
  for (Elf64_auxv_t entry{}; file.read(reinterpret_cast<char*>(&entry), sizeof(entry));) {
    if (entry.a_type == type) {
      return entry.a_un.a_val;
    }
  }
  return 0;
}

struct stat Tracee::StatusOf(int descriptor) const {
  struct stat status {};
  fstatat(descriptors_.get(), absl::StrCat(descriptor).c_str(), &status, 0);
  return status;
}

std::string Tracee::PathOf(int descriptor) const {
  std::error_code ignored;
  return std::filesystem::read_symlink(Path(absl::StrCat("fd/", descriptor)), ignored);
}

Descriptor Tracee::Borrow(int descriptor) const {
  const Descriptor process(static_cast<int>(syscall(SYS_pidfd_open, process_, 0)));
  Descriptor copy(process.is_open()
                      ? static_cast<int>(syscall(SYS_pidfd_getfd, process.get(), descriptor, 0))
                      : -1);
  CheckSystemCall(copy.is_open() || errno == EBADF || errno == ESRCH, "pidfd_getfd");
  return copy;
}

pid_t Tracee::EventMessage() const {
  Word message = 0;
  Request(PTRACE_GETEVENTMSG, 0, AddressOf(&message));
  return static_cast<pid_t>(message);
}

Registers Tracee::GetRegisters() const {
  Registers registers{};
  Request(PTRACE_GETREGS, 0, AddressOf(&registers));
  return registers;
}

void Tracee::SetRegisters(const Registers& registers) const {
  Request(PTRACE_SETREGS, 0, AddressOf(&registers));
}

std::int64_t Tracee::CallResult() const {
  std::int64_t result = -ESRCH;
  Request(PTRACE_PEEKUSER, offsetof(Registers, rax), AddressOf(&result));
  return result;
}

bool Tracee::Poke(Word address, Word value) const {
  return ptrace(PTRACE_POKEDATA, id_, address, value) == 0;
}

std::int64_t Tracee::Inject(Word address, Word number, const std::array<Word, 6>& arguments) const {
  const Registers saved = GetRegisters();
  Word mask = 0;
  const Word all = ~Word{0};
  Request(PTRACE_GETSIGMASK, sizeof(mask), AddressOf(&mask));
  Request(PTRACE_SETSIGMASK, sizeof(all), AddressOf(&all));
  SystemCall injected(saved);
  for (int i = 0; i < std::ssize(arguments); ++i) {
    injected = injected.With(i, arguments.at(i));
  }
  Registers call = injected.Returning(static_cast<std::int64_t>(number));
  call.rip = address;
  SetRegisters(call);
  bool must_stop = false;
  for (int stops = 0; stops < 2;) {  // at the beginning of the call, and at its end
    Request(PTRACE_SYSCALL);
    siginfo_t stop{};
    while (waitid(P_PID, id_, &stop, WEXITED | WSTOPPED | WNOWAIT | __WALL) != 0 &&
           errno == EINTR) {
    }
    if (stop.si_code != CLD_TRAPPED) {
      return -ESRCH;  // its exit is still to be reported
    }
    waitpid(id_, nullptr, __WALL);
    stops += stop.si_status == (SIGTRAP | 0x80) ? 1 : 0;
    must_stop |= stop.si_status == SIGSTOP;
  }
  const std::int64_t result = CallResult();
  SetRegisters(saved);
  Request(PTRACE_SETSIGMASK, sizeof(mask), AddressOf(&mask));
  if (must_stop) {
    Signal(SIGSTOP);
  }
  return result;
}

}  // namespace lockstep::sim
