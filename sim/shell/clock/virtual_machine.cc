#include "sim/shell/clock/virtual_machine.h"

#include <elf.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/sysinfo.h>
#include <sys/sysmacros.h>
#include <sys/time.h>
#include <sys/times.h>

#include <algorithm>
#include <vector>

namespace lockstep::sim {
namespace {

constexpr Duration kReadingTime = {100};
constexpr Word kRandomBytesMax = 32 << 20;  // the kernel's limit for one call

bool IsRandomDevice(const struct stat& file) {
  return S_ISCHR(file.st_mode) && (file.st_rdev == makedev(1, 8) || file.st_rdev == makedev(1, 9));
}

// A null address asks for nothing.
template <class Value>
std::int64_t Report(const Tracee& tracee, Word address, const Value& value,
                    std::int64_t result = 0) {
  return address == 0 || tracee.Write(address, value) ? result : -EFAULT;
}

}  // namespace

VirtualMachine::VirtualMachine(SharedClock& clock, std::optional<std::uint64_t> seed)
    : clock_(clock) {
  if (seed.has_value()) {
    random_ = Random(*seed).Child(1);
  }
}

Duration VirtualMachine::Reading(clockid_t id) {
  clock_.Advance(kReadingTime);
  return SharedClock::IsProcessorClock(id) ? clock_.now() - SharedClock::kStart
                                           : clock_.OriginOf(id) + Duration{clock_.now().ns};
}

std::int64_t VirtualMachine::FillRandom(const Tracee& tracee, Word address, Word size) {
  size = std::min(size, kRandomBytesMax);
  std::vector<Word> words(size / sizeof(Word) + 1);
  std::ranges::generate(words, [this] { return random_->Next(); });
  return tracee.WriteBytes(address, words.data(), size) ? static_cast<std::int64_t>(size) : -EFAULT;
}

Answer VirtualMachine::Enter(const Tracee& tracee, const SystemCall& call,
                             const struct stat& file) {
  switch (call.number()) {
    case SYS_clock_gettime:
      if (call.IntAt(0) > CLOCK_TAI || (SharedClock::IsProcessorClock(call.IntAt(0)) && !random_)) {
        return std::nullopt;
      }
      return Report(tracee, call[1], ToTimespec(Reading(call.IntAt(0))));
    case SYS_gettimeofday:
      return Report(tracee, call[0], ToTimeval(Reading(CLOCK_REALTIME)));
    case SYS_time: {
      const time_t seconds = ToTimespec(Reading(CLOCK_REALTIME)).tv_sec;
      return Report(tracee, call[0], seconds, seconds);
    }
    case SYS_sched_getaffinity:
      return call[1] < sizeof(Word) ? -EINVAL : Report(tracee, call[2], Word{1}, sizeof(Word));
    case SYS_getcpu:
      return Report(tracee, call[0], 0U, Report(tracee, call[1], 0U));
    case SYS_sched_setaffinity:
    case SYS_sched_yield:
      return 0;
    default:
      return random_ ? EnterWithSeed(tracee, call, file) : std::nullopt;
  }
}

Answer VirtualMachine::EnterWithSeed(const Tracee& tracee, const SystemCall& call,
                                     const struct stat& file) {
  switch (call.number()) {
    case SYS_getrandom:
      return FillRandom(tracee, call[0], call[1]);
    case SYS_read:
    case SYS_pread64:
      return IsRandomDevice(file) ? Answer(FillRandom(tracee, call[1], call[2])) : std::nullopt;
    case SYS_getrusage:
      return Report(tracee, call[1],
                    rusage{.ru_utime = ToTimeval(Reading(CLOCK_PROCESS_CPUTIME_ID))});
    case SYS_times: {
      const clock_t ticks =
          Reading(CLOCK_PROCESS_CPUTIME_ID).ns / (Seconds(1).ns / sysconf(_SC_CLK_TCK));
      return Report(tracee, call[0], tms{.tms_utime = ticks}, ticks);
    }
    case SYS_sysinfo: {
      struct sysinfo real {};
      sysinfo(&real);
      struct sysinfo steady {};
      steady.uptime = ToTimespec(Reading(CLOCK_BOOTTIME)).tv_sec;
      steady.totalram = steady.freeram = real.totalram;
      steady.mem_unit = real.mem_unit;
      return Report(tracee, call[0], steady);
    }
    default:
      return std::nullopt;
  }
}

void VirtualMachine::OnExec(const Tracee& tracee) {
  constexpr Word kSeedBytes = 16;
  if (random_.has_value()) {
    FillRandom(tracee, tracee.AuxiliaryValue(AT_RANDOM), kSeedBytes);
  }
}

bool VirtualMachine::EmulateTimeStampCounter(const Tracee& tracee) {
  constexpr std::uint16_t kRdtsc = 0x310f;
  constexpr std::array<std::uint8_t, 3> kRdtscp = {0x0f, 0x01, 0xf9};
  Registers registers = tracee.GetRegisters();
  if (tracee.Read<std::uint16_t>(registers.rip) == kRdtsc) {
    registers.rip += sizeof(kRdtsc);
  } else if (tracee.Read<std::array<std::uint8_t, 3>>(registers.rip) == kRdtscp) {
    registers.rip += sizeof(kRdtscp);
    registers.rcx = 0;  // the processor's number
  } else {
    return false;
  }
  const auto cycles = static_cast<Word>(Reading(CLOCK_MONOTONIC).ns);
  registers.rax = cycles & UINT32_MAX;
  registers.rdx = cycles >> 32;
  tracee.SetRegisters(registers);
  return true;
}

}  // namespace lockstep::sim
