#include "sim/shell/clock/system_calls.h"

#include <seccomp.h>
#include <sys/syscall.h>

#include <algorithm>
#include <cstdlib>
#include <memory>

#include "absl/strings/str_cat.h"

namespace lockstep::sim {
namespace {

// clang-format off
constexpr int kUntracedCalls[] = {
    SYS_mmap, SYS_mprotect, SYS_munmap, SYS_mremap, SYS_madvise, SYS_brk, SYS_mincore, SYS_membarrier, SYS_shmat,
    SYS_rt_sigaction, SYS_rt_sigprocmask, SYS_sigaltstack, SYS_arch_prctl, SYS_prctl, SYS_set_tid_address,
    SYS_set_robust_list, SYS_getpid, SYS_gettid, SYS_getppid, SYS_getuid, SYS_geteuid, SYS_getgid, SYS_getegid,
    SYS_getpgrp, SYS_getcwd, SYS_prlimit64, SYS_getrlimit, SYS_lseek, SYS_getsockname, SYS_getpeername, SYS_socket,
    SYS_socketpair, SYS_pipe, SYS_pipe2, SYS_dup, SYS_epoll_create, SYS_epoll_create1, SYS_fadvise64};

// These only ask. With a schedule they are traced, since a thread that polls a file must be preempted.
constexpr int kQueries[] = {
    SYS_stat, SYS_lstat, SYS_fstat, SYS_newfstatat, SYS_statx, SYS_statfs, SYS_fstatfs, SYS_access, SYS_faccessat,
    SYS_faccessat2, SYS_readlink, SYS_readlinkat, SYS_getdents64, SYS_uname, SYS_clock_getres, SYS_getrusage, SYS_times,
    SYS_getrandom, SYS_sysinfo};

// With these, threads could wait where the tracer cannot see it. Programs do without them, as on older kernels.
constexpr int kFutexWake = 454;
constexpr int kFutexWait = 455;
constexpr int kFutexRequeue = 456;
constexpr int kMissingCalls[] = {
    SYS_io_uring_setup, SYS_io_setup, SYS_futex_waitv, kFutexWake, kFutexWait, kFutexRequeue, SYS_rseq};
// clang-format on

void CheckSeccomp(int result) {
  errno = -result;
  CheckSystemCall(result == 0, "seccomp");
}

}  // namespace

CallTraits TraitsOf(long number) {
  // clang-format off
  switch (number) {
    case SYS_getsockopt: case SYS_rt_sigreturn: case SYS_clock_gettime:
      return {.may_block = false, .wakes = Wakes::kNobody};
    case SYS_futex: case SYS_nanosleep: case SYS_clock_nanosleep: case SYS_pause: case SYS_rt_sigsuspend:
    case SYS_rt_sigtimedwait: case SYS_clone: case SYS_clone3: case SYS_fork: case SYS_vfork:
      return {.wakes = Wakes::kNobody};
    case SYS_epoll_wait: case SYS_epoll_pwait: case SYS_epoll_pwait2: case SYS_poll: case SYS_ppoll: case SYS_select:
    case SYS_pselect6:
      return {.wakes = Wakes::kNobody, .multiplexes = true};
    case SYS_read: case SYS_readv: case SYS_pread64: case SYS_preadv: case SYS_preadv2: case SYS_recvfrom:
    case SYS_recvmsg: case SYS_recvmmsg: case SYS_accept: case SYS_accept4:
      return {.wakes = Wakes::kDescriptorWaits, .reads = true};
    case SYS_write: case SYS_writev: case SYS_pwrite64: case SYS_pwritev: case SYS_pwritev2: case SYS_sendto:
    case SYS_sendmsg: case SYS_sendmmsg: case SYS_sendfile: case SYS_connect:
      return {.wakes = Wakes::kDescriptorWaits, .writes = true};
    case SYS_open: case SYS_openat: case SYS_close: case SYS_fcntl: case SYS_ioctl: case SYS_flock: case SYS_wait4:
    case SYS_waitid:
      return {.wakes = Wakes::kDescriptorWaits};
    case SYS_epoll_ctl: case SYS_setsockopt: case SYS_shutdown: case SYS_bind: case SYS_listen: case SYS_eventfd2:
    case SYS_timerfd_create: case SYS_timer_create: case SYS_dup2: case SYS_dup3: case SYS_fsync: case SYS_fdatasync:
    case SYS_unlink: case SYS_unlinkat: case SYS_rename: case SYS_renameat: case SYS_mkdir: case SYS_mkdirat:
      return {.may_block = false, .wakes = Wakes::kDescriptorWaits};
    default:
      return std::ranges::count(kQueries, number) != 0 ? CallTraits{.may_block = false, .wakes = Wakes::kNobody}
                                                       : CallTraits();
  }
  // clang-format on
}

std::string NameOfCall(long number) {
  const std::unique_ptr<char, void (*)(void*)> name(
      seccomp_syscall_resolve_num_arch(SCMP_ARCH_NATIVE, static_cast<int>(number)), std::free);
  return name != nullptr ? std::string(name.get()) : absl::StrCat("system call ", number);
}

void InstallFilter(bool has_schedule) {
  const std::unique_ptr<void, void (*)(scmp_filter_ctx)> filter(seccomp_init(SCMP_ACT_TRACE(0)),
                                                                seccomp_release);
  CheckSeccomp(filter != nullptr ? 0 : -EINVAL);
  CheckSeccomp(seccomp_attr_set(filter.get(), SCMP_FLTATR_API_SYSRAWRC, 1));
  // Some kernels would otherwise slow down each process that has a filter.
  CheckSeccomp(seccomp_attr_set(filter.get(), SCMP_FLTATR_CTL_SSB, 1));
  for (const int call : kUntracedCalls) {
    CheckSeccomp(seccomp_rule_add(filter.get(), SCMP_ACT_ALLOW, call, 0));
  }
  if (!has_schedule) {
    for (const int call : kQueries) {
      CheckSeccomp(seccomp_rule_add(filter.get(), SCMP_ACT_ALLOW, call, 0));
    }
  }
  for (const int call : kMissingCalls) {
    CheckSeccomp(seccomp_rule_add(filter.get(), SCMP_ACT_ERRNO(ENOSYS), call, 0));
  }
  CheckSeccomp(seccomp_load(filter.get()));
}

}  // namespace lockstep::sim
