// What the cluster must remember of its clients, reckoned from the committed log by the rules that
// core/kv/machine/sessions.h states, without a line of its code: who has a session, which replies are kept
// for it, and so which commands may be refused. Part of the Reference.

#ifndef LOCKSTEP_SIM_CHECK_MODEL_KEPT_REPLIES_H_
#define LOCKSTEP_SIM_CHECK_MODEL_KEPT_REPLIES_H_

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/kv/bounds.h"
#include "core/kv/types.h"
#include "core/types.h"

namespace lockstep::sim {

class KeptReplies {
 public:
  void SetBounds(const kv::Bounds& bounds) { bounds_ = bounds; }

  // The cluster goes by these rules from now on (raft::Membership::rules).
  void SetRules(std::uint32_t rules);

  // The next entry is of this time: ends the sessions whose time has come.
  void Advance(ClusterTime now);

  // What an entry that opens or closes a session is answered.
  kv::CommandResult Open(SessionId id, const kv::OpenSession& command);
  kv::CommandResult Close(SessionId id);

  // What an entry with this command of a session is answered without being executed; nullopt if it
  // is to be executed. What it acknowledges counts from here on, not from when it was sent.
  std::optional<kv::CommandResult> Admit(const kv::Transact& command);
  // It was executed.
  void Keep(const kv::Transact& command, const kv::TransactionResult& result);

  // All sessions, as a read of them is answered.
  std::vector<kv::SessionInfo> List() const;

  // How often a command was answered with a reply that was kept.
  std::uint64_t replays() const { return replays_; }

 private:
  struct Session {
    std::string owner;
    std::uint64_t time_to_live = 0;
    std::uint64_t last_used = 0;
    std::uint64_t acknowledged = 0;
    std::map<std::uint64_t, kv::TransactionResult> replies;  // by sequence
    std::uint64_t bytes = 0;                                 // of `replies`
    std::set<std::uint64_t> forgotten;                       // executed, without a reply
  };

  bool IsKept(const kv::Transact& command) const;
  void Acknowledge(Session& session, std::uint64_t acknowledged);
  void Forget(Session& session, std::uint64_t sequence);
  void ForgetOfIdle();
  void MakeRoom();

  kv::Bounds bounds_;
  std::uint32_t rules_ = 1;
  std::uint64_t now_ = 0;
  std::map<SessionId, Session> sessions_;
  std::uint64_t replays_ = 0;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_CHECK_MODEL_KEPT_REPLIES_H_
