// The sessions that clients write in (core/kv/machine/sessions.h), as net::Client uses them
// (net/client/session.h): which session and sequence a command gets, which replies nobody waits for
// any more, and when the next command may begin.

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

// Of one client.
class ClientSession {
 public:
  // `is_used`: else the client writes without one. `closings` decides when a session is given back.
  ClientSession(bool is_used, Random closings) : is_used_(is_used), closings_(closings) {}

  bool is_used() const { return is_used_; }
  bool is_open() const { return session_.has_value(); }

  void Opened(SessionId session) {
    session_ = session;
    last_sequence_ = 0;
  }
  // The client forgets its session, and needs another for what it begins next.
  void Forget() { session_.reset(); }
  // It was told that nobody knows this session.
  void Unknown(SessionId session);
  // Whether the client is to give its session back now, whatever is under way in it, and go on with
  // another. Returns that session, which it has forgotten.
  std::optional<SessionId> GiveBack();

  // Puts the next command into the session, if one is used. REQUIRES: that is open.
  kv::Transact Begin(kv::Transaction transaction);
  // Whether the next command would run so far ahead of the first one under way that its reply might
  // not be kept.
  bool IsFull() const;

  // In whichever session, or in none.
  void Ends(const kv::Transact& command);
  // The first sequence that is under way in the session of this command, which is itself.
  std::uint64_t FirstBeside(const kv::Transact& command) const;
  bool IsOvertaking(const kv::Transact& command) const {
    return is_used_ && FirstBeside(command) < command.sequence;
  }

 private:
  bool is_used_;
  Random closings_;
  std::optional<SessionId> session_;  // for what is begun next: others may be under way in others
  std::uint64_t last_sequence_ = 0;
  std::set<std::pair<SessionId, std::uint64_t>> under_way_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORKLOAD_SESSIONS_H_
