// The model of client sessions: which exist, which replies each keeps for retries, and so which commands are refused.
// It follows the specification in core/kv/machine/sessions.h, and shares no code with it.

#ifndef LOCKSTEP_SIM_CHECK_MODEL_MODEL_SESSIONS_H_
#define LOCKSTEP_SIM_CHECK_MODEL_MODEL_SESSIONS_H_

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

class ModelSessions {
 public:
  void SetBounds(const kv::Bounds& bounds) { bounds_ = bounds; }

  // Advances to the time of the next entry, and expires sessions.
  void Advance(ClusterTime now);

  kv::CommandResult Open(SessionId id, const kv::OpenSession& command);
  kv::CommandResult Close(SessionId id);

  // Returns the kept reply or the error for a session's command, or nullopt if the command must be executed. The
  // command's acknowledgement takes effect now, not when it was sent.
  std::optional<kv::CommandResult> Admit(const kv::Transact& command);
  // Records the result of an executed command.
  void Keep(const kv::Transact& command, const kv::TransactionResult& result);

  std::vector<kv::SessionInfo> List() const;

  // Counts the commands that got a kept reply.
  std::uint64_t replays() const { return replays_; }

 private:
  struct Session {
    std::string owner;
    std::uint64_t time_to_live = 0;
    std::uint64_t last_used = 0;
    std::uint64_t acknowledged = 0;
    std::map<std::uint64_t, kv::TransactionResult> replies;  // by sequence
    std::uint64_t bytes = 0;                                 // the size of `replies`
    std::set<std::uint64_t> evicted;  // executed sequences whose reply was dropped
  };

  void Acknowledge(Session& session, std::uint64_t acknowledged);
  void EvictReply(Session& session, std::uint64_t sequence);
  void EvictIdleReplies();
  void EvictSessions();

  kv::Bounds bounds_;
  std::uint64_t now_ = 0;
  std::map<SessionId, Session> sessions_;
  std::uint64_t replays_ = 0;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_CHECK_MODEL_MODEL_SESSIONS_H_
