// The network between nodes, and between clients and nodes: late, lossy, repetitive and
// partitioned.

#ifndef LOCKSTEP_SIM_MACHINE_NETWORK_H_
#define LOCKSTEP_SIM_MACHINE_NETWORK_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <vector>

#include "core/raft/message.h"
#include "core/random.h"
#include "core/types.h"
#include "sim/base/causes.h"
#include "sim/base/probes.h"
#include "sim/base/scheduler.h"
#include "sim/plan/plan.h"

namespace lockstep::sim {

// These mark a stray message from a twin: a separately bootstrapped or restored cluster with the same name and IDs.
inline constexpr Origin kTwinOrigin = {2};
inline constexpr Incarnation kTwinIncarnation = {2};

struct NetworkSettings {
  // A message takes at least `delay_min`, and up to `delay_spread` more, uniformly.
  Duration delay_min = Microseconds(200);
  Duration delay_spread = Milliseconds(2);
  // So many messages in a thousand take up to `delay_tail` more on top.
  std::uint64_t tail_permille = 0;
  Duration delay_tail;
  std::uint64_t loss_permille = 0;
  std::uint64_t duplicate_permille = 0;
  // Messages on one connection of a link never overtake each other, as on a stream; else they may.
  bool in_order = false;
  // A link that is cut loses what is under way on it; else that still arrives.
  bool cut_loses_in_flight = true;
  // So many messages in a thousand are encoded and decoded, and must come out equal.
  std::uint64_t codec_permille = 0;
  // So many of those meet flipped bits: the decoder must survive them. The transport's checksum
  // then drops them, as TCP's would: a node never sees a message that nobody sent.
  std::uint64_t mangle_permille = 0;
  // So many in a thousand also reach a node that they are not meant for, or come as another
  // cluster's.
  std::uint64_t stray_permille = 0;
  // So many in a thousand come once more, up to so much later: long after the term they are of.
  std::uint64_t late_copy_permille = 0;
  Duration late_copy;
  // What a link carries in a second, each way; 0: whatever comes. Who sends more has a queue of so
  // many bytes. What goes in sequence is refused once that is full, and until half of it is free.
  std::uint64_t bytes_per_second = 0;
  std::uint64_t queue_bytes = 0;
  // Whether a sender learns that something which goes in sequence was refused, or that it or a Forward
  // was lost with a link that is whole again.
  bool reports_losses = false;
  // Or with one that is still cut, as when connections are refused.
  bool reports_immediately = false;
  // Messages that arrive, but are reported as lost, as when a connection is reset.
  std::uint64_t reset_permille = 0;
};

NetworkSettings NetworkSettingsOf(const Settings& settings);

class Machine;

// The way of a message between two machines. Their numbers need not be the node IDs in the message.
struct Route {
  NodeId from;
  NodeId to;
  std::uint64_t number = 0;  // of the message: Network::sent() when it was sent
};

// Is told what becomes of messages, each of which has a number of its own.
class NetworkListener {
 public:
  virtual ~NetworkListener() = default;

  // Reaches `route.to`, which it is not meant for.
  virtual void Straying(const raft::Message& message, const Route& route) = 0;
  virtual void Duplicated(const raft::Message& message, const Route& route) = 0;
  virtual void Lost(const raft::Message& message, const Route& route, const char* why) = 0;
  // Has reached the machine; perhaps no process runs there.
  virtual void Delivered(const raft::Message& message, const Route& route) = 0;
};

// Links are directed: from i to j can be cut or slow while from j to i is not. Cuts nest, so that
// faults that overlap can end in any order.
class Network {
 public:
  // `random` is the parent of one stream for each link. Messages are handed over as kDeliver
  // events of `scheduler`. Machine numbers run from 1 to `nodes`. `causes` is told of whatever is lost, or
  // later than usual.
  Network(const NetworkSettings& settings, std::size_t nodes, std::size_t clients, Random random,
          Scheduler& scheduler, ProbeCounts& probes, Causes& causes);

  // From now on `listener` is told what becomes of messages. REQUIRES: it outlives this.
  void TellTo(NetworkListener& listener) { listener_ = &listener; }

  // Registers a machine, so that others find it by its address. Null removes it.
  void Attach(NodeId number, Machine* machine) { machines_.at(number.value - 1) = machine; }
  const std::vector<Machine*>& machines() const { return machines_; }

  // Sends a message from machine `from` to machine `to`.
  void Send(NodeId from, NodeId to, raft::Message message);

  // The message of a kDeliver event; nullopt if it is lost after all. Call once for each event.
  std::optional<raft::Message> Take(const Event& event);

  // Handles a kLinkReady event. Whom to tell that messages to whom were lost; empty if nobody.
  struct Loss {
    NodeId from;
    NodeId to;
  };
  std::optional<Loss> NoticedLoss(const Event& event);

  // How long something takes between a client and a node, in either direction; nullopt if it is
  // lost. Partitions do not concern clients: one that still reaches an isolated leader is the
  // client that would read stale data.
  std::optional<Duration> ClientTransit(std::size_t client);

  // The same for a call from one machine to another, which partitions do concern. Node 0 is an operator's
  // machine, which is never cut off.
  std::optional<Duration> CallTransit(NodeId from, NodeId to, Random& random);

  void Cut(NodeId from, NodeId to);
  void Mend(NodeId from, NodeId to);
  bool IsCut(NodeId from, NodeId to) const;
  Causes& causes() const { return causes_; }

  // Every message of the link takes so much longer; of later calls the sum counts.
  void SlowDown(NodeId from, NodeId to, Duration by);

  // The link carries no more than this in a second until Widen() is called with the same.
  void Narrow(NodeId from, NodeId to, std::uint64_t bytes_per_second);
  void Widen(NodeId from, NodeId to, std::uint64_t bytes_per_second);

  // Holds back what is sent on the link until it is unclogged; then all of it arrives. Clogs nest.
  void Clog(NodeId from, NodeId to);
  void Unclog(NodeId from, NodeId to);

  // Loses the next snapshot that `from` sends, and calls `lost` with its receiver.
  void LoseNextSnapshot(NodeId from, std::function<void(NodeId to)> lost);

  // Nothing passes between `client` and the nodes. Cuts nest.
  void CutClient(std::size_t client) { ++client_cuts_[client]; }
  void MendClient(std::size_t client);

  // Adds to what is lost and to how late messages are, everywhere; negative to take it back.
  void AddLoss(std::int64_t permille) { extra_loss_permille_ += permille; }
  void AddDelay(Duration up_to) { extra_delay_ = extra_delay_ + up_to; }

  // Applies to the messages that are sent from now on.
  void SetSettings(const NetworkSettings& settings) { settings_ = settings; }

  // From now on messages take at most kPerfectDelayMax, and arrive once and in order. Cuts and clogs stay.
  void MakePerfect();
  static constexpr Duration kPerfectDelayMax = Microseconds(700);
  // When all that has been sent so far will have arrived.
  SimTime last_arrival() const { return last_arrival_; }

  std::uint64_t sent() const { return sent_; }
  std::uint64_t delivered() const { return delivered_; }

  ProbeCounts& probes() { return probes_; }

 private:
  struct InTransit {
    raft::Message message;
    Route route;
  };
  struct Link {
    Random random{0};
    int cuts = 0;
    int clogs = 0;
    std::vector<InTransit> held;  // while clogged
    Duration slower;
    // The latest so far on each of its two connections: of what goes in sequence on the second.
    std::array<SimTime, 2> last_arrival;
    std::vector<std::uint64_t> rates;  // it was narrowed to
    SimTime free_at;                   // all that goes in sequence has left the sender by then
    bool refuses = false;              // what goes in sequence, until there is room
    bool lost_in_sequence = false;     // with the link, since it was last whole
  };

  const Link& LinkOf(NodeId from, NodeId to) const;
  Link& LinkOf(NodeId from, NodeId to);
  std::uint64_t RateOf(const Link& link) const;
  bool Queue(Link& link, const raft::Message& message, const Route& route, SimTime& leaves);
  void NoticeLossAt(SimTime time, NodeId from, NodeId to);
  Duration DrawDelay(Random& random);
  bool Lost(Random& random) const;
  void Transmit(Link& link, const raft::Message& message, const Route& route);
  void Lose(const raft::Message& message, const Route& route, Probe probe, const char* why);
  void CopyLate(Link& link, const raft::Message& message, const Route& route);
  void RejectLate(Link& link, const raft::Message& vote, Route route);
  void Stray(Link& link, raft::Message message, Route route);
  void Deliver(InTransit in_transit, SimTime arrival);

  NetworkSettings settings_;
  std::size_t nodes_;
  std::vector<Machine*> machines_;  // by number - 1
  std::vector<Link> links_;         // from * nodes + to
  std::vector<Random> client_random_;
  std::vector<int> client_cuts_;
  std::map<NodeId, std::function<void(NodeId)>> snapshot_loss_;  // by sender
  std::int64_t extra_loss_permille_ = 0;
  Duration extra_delay_;
  SimTime last_arrival_;
  std::vector<InTransit> slots_;  // by a kDeliver event's payload
  std::vector<std::uint64_t> free_slots_;
  std::uint64_t sent_ = 0;
  std::uint64_t delivered_ = 0;
  Scheduler& scheduler_;
  ProbeCounts& probes_;
  Causes& causes_;

  NetworkListener* listener_ = nullptr;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_MACHINE_NETWORK_H_
