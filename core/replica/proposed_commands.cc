#include "core/replica/proposed_commands.h"

namespace lockstep {

void ProposedCommands::Add(const kv::Transact& command, const kv::Credentials& credentials,
                           raft::LogPosition position) {
  if (command.session == SessionId()) {
    return;
  }
  const Key key{command.session, command.sequence};
  positions_[key] = {position, credentials};
  keys_.emplace_back(position.index, key);
}

std::optional<raft::LogPosition> ProposedCommands::Find(const kv::Transact& command,
                                                        const kv::Credentials& credentials,
                                                        const raft::Log& log, Index applied) const {
  const auto found = positions_.find({command.session, command.sequence});
  const bool waits = found != positions_.end() && found->second.credentials == credentials &&
                     found->second.position.index > applied && log.Holds(found->second.position) &&
                     found->second.position.term == log.last().term;
  return waits ? std::optional(found->second.position) : std::nullopt;
}

void ProposedCommands::Close(SessionId session) {
  auto each = positions_.lower_bound({session, 0});
  while (each != positions_.end() && each->first.first == session) {
    each = positions_.erase(each);
  }
}

void ProposedCommands::EraseUpTo(Index applied) {
  for (; !keys_.empty() && keys_.front().first <= applied; keys_.pop_front()) {
    const auto found = positions_.find(keys_.front().second);
    if (found != positions_.end() && found->second.position.index <= applied) {
      positions_.erase(found);
    }
  }
}

}  // namespace lockstep
