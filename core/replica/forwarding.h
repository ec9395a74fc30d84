// Commands of clients that have come to a member which does not lead: it passes them on, is told where
// in the log they are, and answers with what its own replica makes of the entry.
//
// A command is passed on once. If the leader changes before it has told where the command is, or the
// connection ends, nobody here knows whether it is in the log: the client is told so.

#ifndef LOCKSTEP_CORE_REPLICA_FORWARDING_H_
#define LOCKSTEP_CORE_REPLICA_FORWARDING_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "core/bytes.h"
#include "core/raft/message.h"
#include "core/raft/node.h"
#include "core/replica/requests.h"
#include "core/request.h"
#include "core/types.h"

namespace lockstep {

class Forwarding {
 public:
  // Commands are numbered from after `start`, which must differ from start to start of a node.
  explicit Forwarding(std::uint64_t start) : number_(start) {}

  // ---- On the way to the leader

  // Accepts the request: its command is to be passed on, once there is a leader.
  void Add(const Request& request, Bytes command, Requests& requests);

  // To be called after each input. What was asked of a leader that leads no more is given up.
  void Proceed(const raft::Node& node, Requests& requests);
  // Messages to `peer` were lost, or may have been.
  void MessagesLost(NodeId peer, Requests& requests);
  // Those that waited for a leader, which is this node now: it is to propose them itself.
  struct Command {
    RequestId request;
    Instant deadline;
    Bytes command;
  };
  std::vector<Command> TakeOwn(const raft::Node& node, Requests& requests);

  // The leader's answer. `applied` is the index of the last entry that was applied here.
  void Learned(const raft::ForwardReply& reply, NodeId leader, Index applied, Requests& requests);

  // ---- At the leader

  // Whether a command has come for the first time: networks may deliver twice.
  bool IsNew(NodeId from, const raft::Forward& command, Term term);
  void Answer(NodeId from, const raft::ForwardReply& reply, const raft::Node& node);

  // Puts what there is to say before what `messages` hold: entries come after word of where they are.
  void AddTo(std::vector<raft::Message>& messages);

  std::size_t size() const { return unsent_.size() + asked_.size(); }
  std::size_t seen() const { return seen_.size(); }

 private:
  struct Asked {
    RequestId request;
    Instant deadline;
  };
  void GiveUp(const char* why, Requests& requests);

  std::uint64_t number_;
  std::deque<Command> unsent_;
  std::map<std::uint64_t, Asked> asked_;  // by the commands' numbers
  NodeId asked_of_;
  Term asked_in_;

  // Of this term, by their senders; and in the order in which they came.
  std::set<std::pair<NodeId, std::uint64_t>> seen_;
  std::deque<std::pair<NodeId, std::uint64_t>> seen_in_order_;
  Term seen_in_;

  std::vector<raft::Message> messages_;
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_REPLICA_FORWARDING_H_
