#include "sim/shell/clock/shared_clock.h"

#include <elf.h>
#include <sys/auxv.h>
#include <sys/mman.h>
#include <sys/shm.h>
#include <sys/syscall.h>

#include <algorithm>
#include <atomic>
#include <cstring>
#include <span>
#include <stdexcept>
#include <string_view>

// The functions of the vDSO, for x86-64. Each process gets a copy in one page, and Data in the next.
// They need no libc, and 16 bytes of stack.
asm(R"(
    .pushsection .rodata
    .balign 8
lockstep_vdso_begin:
    .set .Lnow, lockstep_vdso_begin + 4096
    .set .Lreadings_left, .Lnow + 8
    .set .Lepoch, .Lnow + 16
    .set .Lhorizon, .Lnow + 24
.Lread:                                 # returns the time in rax
    decq .Lreadings_left(%rip)
    jns 1f
    mov $24, %eax                       # sched_yield
    syscall
1:  mov $100, %eax                      # the nanoseconds that a reading takes
    xadd %rax, .Lnow(%rip)
    ret
.Lread_date:
    call .Lread
    add .Lepoch(%rip), %rax
    ret
.Lsplit:                                # divides rax into seconds, and nanoseconds in rdx
    xor %edx, %edx
    mov $1000000000, %ecx
    div %rcx
    ret
lockstep_vdso_clock_gettime:
    mov .Lhorizon(%rip), %rax
    cmp $0x4c53, %edi                   # kHorizonClock
    je 2f
    cmp $11, %edi
    ja 3f
    mov $0x921, %eax                    # the clocks with a date: 0, 5, 8 and 11
    bt %edi, %eax
    jc 1f
    mov $0x2d2, %eax                    # the monotonic ones: 1, 4, 6, 7 and 9
    bt %edi, %eax
    jnc 3f
    call .Lread
    jmp 2f
1:  call .Lread_date
2:  call .Lsplit
    mov %rax, (%rsi)
    mov %rdx, 8(%rsi)
    xor %eax, %eax
    ret
3:  mov $228, %eax                      # clock_gettime
    syscall
    ret
lockstep_vdso_gettimeofday:
    test %rdi, %rdi
    jz 1f
    call .Lread_date
    call .Lsplit
    mov %rax, (%rdi)
    imul $274877907, %rdx, %rdx         # divides by 1000
    shr $38, %rdx
    mov %rdx, 8(%rdi)
1:  xor %eax, %eax
    test %rsi, %rsi
    jz 2f
    mov %rax, (%rsi)
2:  ret
lockstep_vdso_time:
    call .Lread_date
    call .Lsplit
    test %rdi, %rdi
    jz 1f
    mov %rax, (%rdi)
1:  ret
lockstep_vdso_getcpu:
    xor %eax, %eax
    test %rdi, %rdi
    jz 1f
    mov %eax, (%rdi)
1:  test %rsi, %rsi
    jz 2f
    mov %eax, (%rsi)
2:  ret
lockstep_vdso_getrandom:                # makes callers use the system call
    mov $-38, %rax                      # ENOSYS
    ret
    .balign 8
lockstep_vdso_end:
    .globl lockstep_vdso_begin, lockstep_vdso_clock_gettime
    .globl lockstep_vdso_gettimeofday, lockstep_vdso_time, lockstep_vdso_getcpu
    .globl lockstep_vdso_getrandom, lockstep_vdso_end
    .popsection
)");
extern "C" const char lockstep_vdso_begin[], lockstep_vdso_clock_gettime[],
    lockstep_vdso_gettimeofday[], lockstep_vdso_time[], lockstep_vdso_getcpu[],
    lockstep_vdso_getrandom[], lockstep_vdso_end[];

namespace lockstep::sim {
namespace {

constexpr std::size_t kClockPageBytes = 4096;
constexpr std::int64_t kReadingsPerYield = 1000;
constexpr std::int64_t kCenturySeconds = 100LL * 365 * 24 * 3600;

std::optional<Duration> DurationOf(std::int64_t seconds, std::int64_t parts, Duration part) {
  if (seconds < 0 || parts < 0 || parts >= Seconds(1).ns / part.ns) {
    return std::nullopt;
  }
  return Seconds(std::min(seconds, kCenturySeconds)) + part * parts;
}

Word OffsetInCode(const char* label) {
  return reinterpret_cast<Word>(label) - reinterpret_cast<Word>(lockstep_vdso_begin);
}

// Returns null for a function that stays the kernel's.
const char* ReplacementOf(std::string_view name) {
  name.remove_prefix(name.starts_with("__vdso_") ? std::strlen("__vdso_") : 0);
  return name == "clock_gettime"  ? lockstep_vdso_clock_gettime
         : name == "gettimeofday" ? lockstep_vdso_gettimeofday
         : name == "time"         ? lockstep_vdso_time
         : name == "getcpu"       ? lockstep_vdso_getcpu
         : name == "getrandom"    ? lockstep_vdso_getrandom
                                  : nullptr;
}

// This process's vDSO, which is equal to that of any other.
struct Vdso {
  Vdso() {
    const auto* const header = At<Elf64_Ehdr>(0);
    const std::span sections(At<Elf64_Shdr>(header->e_shoff), header->e_shnum);
    const Elf64_Shdr& table = *std::ranges::find(sections, SHT_DYNSYM, &Elf64_Shdr::sh_type);
    symbols = {At<Elf64_Sym>(table.sh_offset), table.sh_size / sizeof(Elf64_Sym)};
    names = At<char>(sections[table.sh_link].sh_offset);
    syscall_instruction = std::string_view(At<char>(0), header->e_shoff).rfind("\x0f\x05");
  }
  template <class Type>
  const Type* At(Word offset) const {
    return reinterpret_cast<const Type*>(base + offset);
  }

  const Word base = getauxval(AT_SYSINFO_EHDR);
  std::span<const Elf64_Sym> symbols;
  const char* names = nullptr;
  Word syscall_instruction = 0;  // an offset
};

}  // namespace

timespec ToTimespec(Duration duration) {
  return {duration.ns / Seconds(1).ns, duration.ns % Seconds(1).ns};
}
timeval ToTimeval(Duration duration) {
  return {duration.ns / Seconds(1).ns, duration.ns % Seconds(1).ns / 1000};
}
std::optional<Duration> ToDuration(const std::optional<timespec>& time) {
  return time ? DurationOf(time->tv_sec, time->tv_nsec, Duration{1}) : std::nullopt;
}
std::optional<Duration> ToDuration(const std::optional<timeval>& time) {
  return time ? DurationOf(time->tv_sec, time->tv_usec, Microseconds(1)) : std::nullopt;
}

// The code above has these offsets.
struct SharedClock::Data {
  std::atomic<std::int64_t> now;
  std::atomic<std::int64_t> readings_left;
  std::int64_t epoch;
  std::atomic<std::int64_t> horizon;
};

// Unlike a file, a segment of System V can be mapped with a single system call.
SharedClock::SharedClock(Duration date) : segment_(shmget(IPC_PRIVATE, kClockPageBytes, 0600)) {
  CheckSystemCall(segment_ >= 0, "shmget");
  void* const memory = shmat(segment_, nullptr, 0);
  // The removal takes effect when the last process has exited.
  CheckSystemCall(shmctl(segment_, IPC_RMID, nullptr) == 0 && memory != reinterpret_cast<void*>(-1),
                  "cannot share the clock");
  if (getauxval(AT_SYSINFO_EHDR) == 0) {
    throw std::runtime_error("this system has no vDSO");
  }
  data_ = new (memory) Data{kStart.ns, kReadingsPerYield, date.ns - kStart.ns, 0};
}

// Returns an errno.
int SharedClock::TryToInstall(const Tracee& tracee) const {
  constexpr Word kCodeSegmentOf64Bits = 0x33;
  static const Vdso vdso;
  const Word base = tracee.AuxiliaryValue(AT_SYSINFO_EHDR);
  if (tracee.GetRegisters().cs != kCodeSegmentOf64Bits || base == 0) {
    return ENOEXEC;
  }
  // The command may have changed to another user. The segment's creator keeps its rights.
  shmid_ds segment{};
  if (shmctl(segment_, IPC_STAT, &segment) != 0) {
    return errno;
  }
  segment.shm_perm.uid = tracee.User();
  if (shmctl(segment_, IPC_SET, &segment) != 0) {
    return errno;
  }
  const Word instruction = base + vdso.syscall_instruction;
  const std::int64_t code = tracee.Inject(
      instruction, SYS_mmap,
      {0, 2 * kClockPageBytes, PROT_READ | PROT_EXEC, MAP_PRIVATE | MAP_ANONYMOUS, ~Word{0}, 0});
  const std::int64_t data =
      code < 0 ? code
               : tracee.Inject(instruction, SYS_shmat,
                               {static_cast<Word>(segment_), code + kClockPageBytes, SHM_REMAP});
  if (data < 0) {
    return static_cast<int>(-data);
  }
  bool succeeded = true;
  for (Word offset = 0; offset < OffsetInCode(lockstep_vdso_end); offset += sizeof(Word)) {
    Word word = 0;
    std::memcpy(&word, lockstep_vdso_begin + offset, sizeof(word));
    succeeded = succeeded && tracee.Poke(code + offset, word);
  }
  for (const Elf64_Sym& symbol : vdso.symbols) {
    if (const char* const function = ReplacementOf(vdso.names + symbol.st_name)) {
      succeeded =
          succeeded && tracee.Poke(reinterpret_cast<Word>(&symbol.st_value) - vdso.base + base,
                                   code + OffsetInCode(function) - base);
    }
  }
  return succeeded ? 0 : errno;
}

void SharedClock::Install(const Tracee& tracee) const {
  if (const int error = TryToInstall(tracee); error != 0 && tracee.State() == 't') {
    throw std::runtime_error(
        "cannot replace the clock of " + tracee.Name() + ": " +
        (error == ENOEXEC ? "it is not a readable program for x86-64" : std::strerror(error)));
  }
}

Instant SharedClock::now() const { return {data_->now}; }

void SharedClock::Advance(Duration duration) { data_->now += duration.ns; }

void SharedClock::Jump(Instant time, Instant horizon) {
  Advance(std::max(time - now(), Duration()));
  data_->readings_left = kReadingsPerYield;
  data_->horizon = horizon.ns;
}

void SharedClock::NoteYield() { Jump({}, {}); }

bool SharedClock::IsProcessorClock(clockid_t id) {
  return id < 0 || id == CLOCK_PROCESS_CPUTIME_ID || id == CLOCK_THREAD_CPUTIME_ID;
}

Duration SharedClock::OriginOf(clockid_t id) const {
  const bool has_date = id == CLOCK_REALTIME || id == CLOCK_REALTIME_COARSE ||
                        id == CLOCK_REALTIME_ALARM || id == CLOCK_TAI;
  return {has_date ? data_->epoch : 0};
}

}  // namespace lockstep::sim
