#include "sim/hunt/breakpoints.h"

#include <signal.h>
#include <sys/mman.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <map>
#include <stdexcept>

namespace lockstep::sim {
namespace {

// Invalid on x86-64. Unlike int3, it leaves the instruction pointer in place, and SIGTRAP to debuggers.
constexpr std::uint8_t kInvalidOpcode = 0x06;
constexpr std::uintptr_t kCodePageBytes = 4096;

std::map<void*, std::uint8_t> original_opcodes;

// Outside .text, so that it never has a breakpoint itself.
[[gnu::section("lockstep_breakpoints")]] void OnInvalidInstruction(int, siginfo_t* info, void*) {
  auto* const instruction = static_cast<std::uint8_t*>(info->si_addr);
  const auto original = original_opcodes.find(instruction);
  if (original != original_opcodes.end() && *instruction == kInvalidOpcode) {
    *instruction = original->second;
  } else {  // a real crash
    signal(SIGILL, SIG_DFL);
    raise(SIGILL);
  }
}

}  // namespace

void PrepareBreakpoints(const std::vector<ChangedLine>& lines) {
#ifndef __x86_64__
  throw std::runtime_error("--changed-since needs an x86-64 processor");
#endif
  for (const ChangedLine& line : lines) {
    for (std::uint8_t* const instruction : line.instructions) {
      original_opcodes[instruction] = *instruction;
      const auto page = reinterpret_cast<std::uintptr_t>(instruction) & ~(kCodePageBytes - 1);
      if (mprotect(reinterpret_cast<void*>(page), 1, PROT_READ | PROT_WRITE | PROT_EXEC) != 0) {
        throw std::runtime_error(std::string("--changed-since cannot set breakpoints: mprotect: ") +
                                 std::strerror(errno));
      }
    }
  }
  struct sigaction action = {};
  action.sa_sigaction = OnInvalidInstruction;
  action.sa_flags = SA_SIGINFO;
  sigaction(SIGILL, &action, nullptr);
}

void SetBreakpoints(const std::vector<ChangedLine>& lines) {
  for (const ChangedLine& line : lines) {
    for (std::uint8_t* const instruction : line.instructions) {
      *instruction = kInvalidOpcode;
    }
  }
}

bool WasReached(const ChangedLine& line) {
  return std::ranges::any_of(line.instructions, [](const volatile std::uint8_t* instruction) {
    return *instruction != kInvalidOpcode;
  });
}

}  // namespace lockstep::sim
