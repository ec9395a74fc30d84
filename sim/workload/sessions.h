// The client side of a session, modeled on net/client/session.h. Assigns sequence numbers to commands, tracks which are
// in flight, and limits how far they may run ahead.

#ifndef LOCKSTEP_SIM_WORKLOAD_SESSIONS_H_
#define LOCKSTEP_SIM_WORKLOAD_SESSIONS_H_

#include <cstdint>
#include <optional>
#include <set>
#include <utility>

#include "core/kv/types.h"
#include "core/random.h"
#include "core/types.h"

namespace lockstep::sim {

class ClientSession {
 public:
  // If `is_used` is false, the client writes without a session. `closings` decides when it closes one.
  ClientSession(bool is_used, Random closings) : is_used_(is_used), closings_(closings) {}

  bool is_used() const { return is_used_; }
  bool is_open() const { return session_.has_value(); }

  void Opened(SessionId session) {
    session_ = session;
    last_sequence_ = 0;
  }
  // Drops the session without closing it. The next command needs a new one.
  void Reset() { session_.reset(); }

  // Called when the cluster reports `session` as unknown.
  void OnUnknownSession(SessionId session) {
    if (session_ == session) {
      session_.reset();
    }
  }

  // Occasionally drops the current session, even with commands in flight, and returns it for the caller to close.
  std::optional<SessionId> MaybeRelease() {
    return session_.has_value() && closings_.Chance(1, 50) ? std::exchange(session_, std::nullopt)
                                                           : std::nullopt;
  }

  // Returns the next command, with a sequence number if sessions are used. REQUIRES: !is_used() || is_open().
  kv::Transact Begin(kv::Transaction transaction) {
    kv::Transact command;
    if (is_used_) {
      command.session = *session_;
      command.sequence = ++last_sequence_;
      in_flight_.emplace(command.session, command.sequence);
    }
    command.transaction = std::move(transaction);
    return command;
  }

  // Whether the next command would be so far ahead of the oldest one in flight that its response might not be kept.
  bool IsFull() const {
    if (!session_.has_value()) {
      return false;
    }
    const auto first = in_flight_.lower_bound({*session_, 0});
    return first != in_flight_.end() && first->first == *session_ &&
           last_sequence_ + 1 - first->second >= kSequenceWindow;
  }

  // Marks `command` as finished. It may belong to any session, or to none.
  void Finish(const kv::Transact& command) {
    in_flight_.erase({command.session, command.sequence});
  }

  // Returns the lowest sequence number in flight in the session of `command`. REQUIRES: `command` is in flight.
  std::uint64_t OldestInFlight(const kv::Transact& command) const {
    return in_flight_.lower_bound({command.session, 0})->second;
  }

  bool IsOvertaking(const kv::Transact& command) const {
    return is_used_ && OldestInFlight(command) < command.sequence;
  }

 private:
  // The maximum distance between a new command and the oldest one in flight.
  static constexpr std::uint64_t kSequenceWindow = 512;

  bool is_used_;
  Random closings_;
  std::optional<SessionId> session_;  // for new commands; older ones may use earlier sessions
  std::uint64_t last_sequence_ = 0;
  std::set<std::pair<SessionId, std::uint64_t>> in_flight_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORKLOAD_SESSIONS_H_
