// Commands of clients that have come to a member which does not lead: it passes them on, is told where
// in the log they are, and answers with what its own replica makes of the entry.
//
// A command is forwarded once. If the leader changes before it has reported the log position, the connection
// ends, or no response arrives in time, the command may or may not be in the log: its outcome is unknown.
//
// With Request::waits_for_leader, a command is passed on again if that is safe: the leader has refused it
// because it leads no more, or it renews a lease. A leader that has stepped down still refuses the commands of
// its term for a while, and their senders wait for that. So a leadership transfer leaves no outcome unknown.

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
  void MessagesLost(NodeId peer, const raft::Node& node, Requests& requests);
  // The leader refuses connections: until it is heard from again, commands wait, so that their outcome stays certain.
  void LeaderRefuses(NodeId leader) { refusing_ = leader; }
  void Heard(NodeId peer) { refusing_ = peer == refusing_ ? NodeId() : refusing_; }
  // Those that waited for a leader, which is this node now: it is to propose them itself.
  struct Command {
    RequestId request;
    Instant deadline;
    Bytes command;
    bool waits_for_leader = false;
    bool is_repeatable = false;  // executing it twice does no harm
    Instant sent = {};
  };
  std::vector<Command> TakeOwn(const raft::Node& node, Requests& requests);

  // The leader's answer. `applied` is the index of the last entry that was applied here.
  void Learned(const raft::ForwardReply& reply, const raft::Node& node, Index applied,
               Requests& requests);

  // When Proceed() next has something to do without another input.
  Instant next_deadline() const { return late_.empty() ? Instant::Never() : late_until_; }

  // ---- At the leader

  // Whether a command of `term` is to be answered: this node leads that term or has just led it, and the
  // command has come for the first time. Networks may deliver twice.
  bool IsNew(NodeId from, const raft::Forward& command, Term term);
  void Answer(NodeId from, const raft::ForwardReply& reply, const raft::Node& node);

  struct Received {
    NodeId from;
    raft::Forward forward;
  };
  // Keeps a command that cannot be proposed yet. Beyond uncommitted_bytes_max the oldest ones are refused: their
  // deadlines are not known here, and they are the most likely to have expired.
  void Hold(Received received, const raft::Node& node);
  // Returns them in their order of arrival.
  std::deque<Received> TakeHeld();

  // Puts what there is to say before what `messages` hold: entries come after word of where they are.
  void AddTo(std::vector<raft::Message>& messages);

  std::size_t size() const {
    return unsent_.size() + deferred_.size() + asked_.size() + late_.size();
  }
  std::size_t seen() const { return seen_.size(); }
  std::size_t held() const { return held_.size(); }

 private:
  using Asked = std::map<std::uint64_t, Command>;  // by the commands' numbers

  void Remember(const raft::Node& node);
  void Send(std::deque<Command> commands, const raft::Node& node, const Requests& requests);
  // Passes it on again after a pause, or to the next leader.
  void Defer(Command command, const raft::Node& node);
  void GiveUp(Asked asked, const char* why, const raft::Node& node, Requests& requests);

  std::uint64_t number_;
  std::deque<Command> unsent_;
  std::deque<Command> deferred_;
  Instant deferred_until_;
  Asked asked_;
  Asked late_;  // asked of an earlier leader, which may still answer
  Instant late_until_;
  NodeId asked_of_;
  Term asked_in_;
  NodeId refusing_;

  // Of the term that this node leads or has just led, by their senders; and in the order in which they came.
  std::set<std::pair<NodeId, std::uint64_t>> seen_;
  std::deque<std::pair<NodeId, std::uint64_t>> seen_in_order_;
  std::deque<Received> held_;
  std::uint64_t held_bytes_ = 0;
  Term seen_in_;
  Instant led_at_;  // last

  std::vector<raft::Message> messages_;
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_REPLICA_FORWARDING_H_
