// Access to one traced thread: its registers, memory, descriptors and state. The thread may be killed at any moment, so
// that is a result. Other failures throw std::system_error.

#ifndef LOCKSTEP_SIM_SHELL_CLOCK_TRACEE_H_
#define LOCKSTEP_SIM_SHELL_CLOCK_TRACEE_H_

#include <sys/ptrace.h>
#include <sys/stat.h>
#include <sys/types.h>
#include <sys/user.h>

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "core/types.h"
#include "sim/shell/os/descriptor.h"

namespace lockstep::sim {

using Word = std::uint64_t;
using Registers = user_regs_struct;

class Tracee {
 public:
  Tracee(pid_t id, pid_t process);

  pid_t id() const { return id_; }
  pid_t process() const { return process_; }
  // The name of its process, such as "python3".
  std::string Name() const;
  // The state as in proc(5), such as 'S' for a sleeping thread. 'X' if the thread is gone.
  char State() const;
  // Unlike State(), this distinguishes a sleeping thread from one that was preempted just before. It may wait.
  bool HasLeftRunQueue() const;
  Duration ProcessorTime() const;
  uid_t User() const;
  // Whether its process neither catches nor ignores `signal`.
  bool HasDefaultAction(int signal) const;

  // Sends a signal to its process.
  void Signal(int signal) const;
  // Calls ptrace().
  void Request(__ptrace_request request, Word address = 0, Word data = 0) const;

  bool ReadBytes(Word address, void* data, std::size_t size) const;
  bool WriteBytes(Word address, const void* data, std::size_t size) const;
  template <class Value>
  std::optional<Value> Read(Word address) const {
    Value value{};
    return ReadBytes(address, &value, sizeof(value)) ? std::optional(value) : std::nullopt;
  }
  template <class Value>
  bool Write(Word address, const Value& value) const {
    return WriteBytes(address, &value, sizeof(value));
  }
  // Returns the value of an entry of the auxiliary vector, or 0.
  Word AuxiliaryValue(Word type) const;

  // All zero if `descriptor` is not open.
  struct stat StatusOf(int descriptor) const;
  std::string PathOf(int descriptor) const;
  // Returns a copy of its descriptor, which is closed if there is none. Throws std::system_error if that is forbidden.
  Descriptor Borrow(int descriptor) const;

  // ---- These require that the thread is stopped.

  // Returns the new thread ID after a clone, or the former one after an execve().
  pid_t EventMessage() const;
  Registers GetRegisters() const;
  void SetRegisters(const Registers& registers) const;
  std::int64_t CallResult() const;
  // Also writes to memory that is read-only.
  bool Poke(Word address, Word value) const;
  // Lets the thread make a system call through the instruction at `address`, and returns its result.
  // REQUIRES: it has stopped at the end of a call, and the filter does not trace call `number`.
  std::int64_t Inject(Word address, Word number, const std::array<Word, 6>& arguments) const;

 private:
  std::string Path(const std::string& name) const;

  pid_t id_;
  pid_t process_;
  Descriptor stat_;
  Descriptor descriptors_;  // their directory in /proc
};

// A system call, as its thread has made it.
class SystemCall {
 public:
  SystemCall() = default;
  explicit SystemCall(const Registers& registers) : registers_(registers) {}

  long number() const { return static_cast<long>(registers_.orig_rax); }
  Word operator[](int index) const { return registers_.*kArguments.at(index); }
  int IntAt(int index) const { return static_cast<int>((*this)[index]); }
  const Registers& registers() const { return registers_; }

  SystemCall With(int index, Word argument) const {
    SystemCall changed = *this;
    changed.registers_.*kArguments.at(index) = argument;
    return changed;
  }
  SystemCall As(long number) const {
    SystemCall changed = *this;
    changed.registers_.orig_rax = number;
    return changed;
  }
  Registers Returning(std::int64_t result) const {
    Registers changed = registers_;
    changed.rax = result;
    return changed;
  }

 private:
  static constexpr std::array kArguments = {&Registers::rdi, &Registers::rsi, &Registers::rdx,
                                            &Registers::r10, &Registers::r8,  &Registers::r9};
  Registers registers_{};
};

// The result that the tracer gives a call in place of the kernel; nullopt leaves the call to the kernel.
using Answer = std::optional<std::int64_t>;

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_CLOCK_TRACEE_H_
