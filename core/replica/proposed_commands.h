// Where the commands of sessions are in the log, as this node proposed them. One that is sent again
// waits for the entry that is there: who is slow would only become slower by repeated entries.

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
  // `command` was proposed at `position`. One that belongs to no session is not noted.
  void Add(const kv::Transact& command, const kv::Credentials& credentials,
           raft::LogPosition position);

  // Where the same command of the same sender waits in `log` to be applied; nullopt if it does not.
  // Only the log's last term counts, since another leader may have closed the session.
  std::optional<raft::LogPosition> Find(const kv::Transact& command,
                                        const kv::Credentials& credentials, const raft::Log& log,
                                        Index applied) const;

  // The session's close was proposed: a later retry must not get the result of an entry before it.
  void Close(SessionId session);
  void ForgetUpTo(Index applied);

  std::size_t size() const { return positions_.size() + keys_.size(); }

 private:
  using Key = std::pair<SessionId, std::uint64_t>;  // the session, and the command's number in it

  struct Proposed {
    raft::LogPosition position;
    kv::Credentials credentials;
  };

  std::map<Key, Proposed> positions_;
  // In the order of the log. An entry that another leader's has replaced stays until its index is
  // applied.
  std::deque<std::pair<Index, Key>> keys_;
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_REPLICA_PROPOSED_COMMANDS_H_
