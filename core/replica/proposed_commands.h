// Tracks the log positions of the session commands that this node has proposed. A retry waits for the existing entry,
// because duplicate entries would make a slow cluster slower. A session numbers a client's commands, so that retries
// can be recognized.

#ifndef LOCKSTEP_CORE_REPLICA_PROPOSED_COMMANDS_H_
#define LOCKSTEP_CORE_REPLICA_PROPOSED_COMMANDS_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <utility>

#include "core/kv/types.h"
#include "core/raft/log.h"
#include "core/raft/message.h"
#include "core/types.h"

namespace lockstep {

class ProposedCommands {
 public:
  // Records that `command` was proposed at `position`. Ignores a command without a session.
  void Add(const kv::Transact& command, const kv::Credentials& credentials,
           raft::LogPosition position);

  // Returns the position of an unapplied entry with the same command and credentials, if any. Only the log's last term
  // counts, since another leader may have closed the session.
  std::optional<raft::LogPosition> Find(const kv::Transact& command,
                                        const kv::Credentials& credentials, const raft::Log& log,
                                        Index applied) const;

  // The session's close was proposed: a later retry must not get the result of an entry before it.
  void Close(SessionId session);
  void EraseUpTo(Index applied);

  std::size_t size() const { return positions_.size() + keys_.size(); }

 private:
  using Key = std::pair<SessionId, std::uint64_t>;  // session and sequence number

  struct Proposed {
    raft::LogPosition position;
    kv::Credentials credentials;
  };

  std::map<Key, Proposed> positions_;
  // In log order. An overwritten entry stays here until its index is applied.
  std::deque<std::pair<Index, Key>> keys_;
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_REPLICA_PROPOSED_COMMANDS_H_
