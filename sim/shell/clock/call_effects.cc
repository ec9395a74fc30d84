#include "sim/shell/clock/call_effects.h"

#include <fcntl.h>
#include <linux/futex.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>

#include <csignal>

#include "sim/shell/clock/socket_address.h"

namespace lockstep::sim {
namespace {

constexpr CallTraits kQuietCall = {.may_block = false, .wakes = Wakes::kNobody};

bool IsFutexWait(const SystemCall& call) {
  const int command = call.IntAt(1) & FUTEX_CMD_MASK;
  return command == FUTEX_WAIT || command == FUTEX_WAIT_BITSET || command == FUTEX_LOCK_PI ||
         command == FUTEX_LOCK_PI2 || command == FUTEX_WAIT_REQUEUE_PI;
}

bool OnlyHandlesFlags(const SystemCall& call) {
  const int command = call.IntAt(1);
  return call.number() == SYS_fcntl
             ? command == F_GETFD || command == F_SETFD || command == F_GETFL || command == F_SETFL
             : call.number() == SYS_ioctl && (command == TCGETS || command == TIOCGWINSZ ||
                                              command == FIONBIO || command == FIOCLEX);
}

bool LocksOrWatchesFile(const SystemCall& call) {
  return call.number() == SYS_flock || call.number() == SYS_inotify_add_watch ||
         call.number() == SYS_fanotify_mark ||
         (call.number() == SYS_fcntl && call.IntAt(1) != F_DUPFD &&
          call.IntAt(1) != F_DUPFD_CLOEXEC);
}

bool MaySendPackets(const TracedThread& thread, std::int64_t result) {
  constexpr std::int64_t kBytesThatOpenWindow = 4096;
  return thread.socket != 0 ? !thread.traits.reads || result >= kBytesThatOpenWindow
                            : thread.call.number() == SYS_shutdown;
}

}  // namespace

bool CallEffects::IsUnwatched(const struct stat& file) const {
  return (S_ISREG(file.st_mode) || S_ISDIR(file.st_mode)) && !has_locks_or_watches_;
}

struct stat CallEffects::Classify(TracedThread& thread) {
  const SystemCall& call = thread.call;
  CallTraits& traits = thread.traits = TraitsOf(call.number());
  struct stat file {};
  thread.futex.reset();
  thread.waits_outside = thread.tracee.process() == root_ && traits.writes &&
                         (call.IntAt(0) == STDOUT_FILENO || call.IntAt(0) == STDERR_FILENO);
  if (call.number() == SYS_futex && IsFutexWait(call)) {
    thread.futex = {call[0], (call.IntAt(1) & FUTEX_PRIVATE_FLAG) != 0};
  } else if (call.number() == SYS_futex) {
    traits.may_block = quiescence_.MayWakeFutex(call);  // so that its end is seen
  } else if (thread.waits_outside) {
    traits.wakes = Wakes::kNobody;
  } else if (traits.reads || traits.writes || call.number() == SYS_close) {
    file = thread.tracee.StatusOf(call.IntAt(0));
    if (traits.reads ? S_ISREG(file.st_mode) : !traits.writes && IsUnwatched(file)) {
      traits = kQuietCall;
    }
  } else if (OnlyHandlesFlags(call)) {
    traits = kQuietCall;
  } else {
    has_locks_or_watches_ |= LocksOrWatchesFile(call);
  }
  thread.socket = S_ISSOCK(file.st_mode) ? file.st_ino : 0;
  return file;
}

// These may wake a thread and then sleep.
void CallEffects::Enter(const TracedThread& thread) {
  const long number = thread.call.number();
  if (thread.traits.writes || thread.traits.wakes == Wakes::kAnybody ||
      (number == SYS_recvfrom && (thread.call[3] & MSG_WAITALL) != 0) || number == SYS_recvmsg ||
      number == SYS_recvmmsg || number == SYS_flock) {
    quiescence_.MayWake(thread.traits.wakes);
  }
}

void CallEffects::Leave(const TracedThread& thread, std::int64_t result) {
  const long number = thread.call.number();
  if (number == SYS_futex && !thread.waits_for_futex()) {
    quiescence_.MayWakeFutex(thread.call);
  }
  const bool has_no_effect =
      number == SYS_openat
          ? result < 0 || IsUnwatched(thread.tracee.StatusOf(static_cast<int>(result)))
          : thread.traits.reads && result <= 0;
  if (!has_no_effect) {
    quiescence_.MayWake(thread.traits.wakes);
  }
  if (MaySendPackets(thread, result)) {
    quiescence_.MaySendPackets();
  }
}

bool MayReadySeveral(const TracedThread& thread, int signal) {
  if (signal != 0) {
    return signal != SIGCHLD && signal != SIGURG && signal != SIGWINCH && signal != SIGCONT &&
           thread.tracee.HasDefaultAction(signal);
  }
  switch (const SystemCall& call = thread.call; call.number()) {
    case SYS_exit_group:
    case SYS_execve:
    case SYS_execveat:
    case SYS_close_range:
    case SYS_sendmmsg:
      return true;
    case SYS_close:  // resets the connections that wait to be accepted
      return thread.socket != 0 &&
             SocketOption<int>(thread.tracee.Borrow(call.IntAt(0)), SO_ACCEPTCONN) != 0;
    case SYS_kill:
    case SYS_tkill:
    case SYS_pidfd_send_signal:
      return call.IntAt(1) == SIGKILL;
    case SYS_tgkill:
      return call.IntAt(2) == SIGKILL;
    default:
      return false;
  }
}

}  // namespace lockstep::sim
