// The way between clients and nodes: each request goes to one node, arrives late or never, and is
// answered once. What a request is for is its sender's business.

#ifndef LOCKSTEP_SIM_CLIENTS_CLIENT_TRANSPORT_H_
#define LOCKSTEP_SIM_CLIENTS_CLIENT_TRANSPORT_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <variant>
#include <vector>

#include "core/replica.h"
#include "core/types.h"
#include "sim/base/scheduler.h"
#include "sim/machine/network.h"
#include "sim/oracles/judge.h"
#include "sim/story/teller.h"
#include "sim/trace/trace.h"

namespace lockstep::sim {

class ClientTransport {
 public:
  // What clients ask for.
  using Body = std::variant<kv::OpenSession, kv::CloseSession, kv::Transact, Read, kv::Compact,
                            kv::GrantLease, kv::RevokeLease, kv::RenewLease>;

  // `submit` hands a request that has arrived to a node, and says whether anybody listens there.
  // The request is to be answered within the Duration. REQUIRES: everything named outlives this.
  ClientTransport(Scheduler& scheduler, Network& network, Judge& judge, Trace& trace,
                  story::Teller& story, std::function<bool(NodeId, Request, Duration)> submit);

  // Who sends a request: a client, for a task of its own, which may be an operation of the history.
  struct Sender {
    std::size_t client = 0;
    std::uint64_t task = 0;
    std::optional<std::uint64_t> operation;
    std::uint64_t call = 0;  // in the trace, if it is no operation of the history
  };
  // Sends it on its way, as a kRequest event. The node is to answer within `timeout`. With `forwards`
  // it passes a command on if it does not lead.
  void Send(const Sender& sender, NodeId target, const Body& body, Duration timeout, bool forwards);
  // Handles a kRequest event.
  void ArriveAtNode(const Event& event);

  // A node has answered. The answer starts on its way, as a kReply event for the client. Throws
  // Violation if nobody waits for it, or asked for something else.
  void Answer(NodeId node, Reply reply);
  struct Arrived {
    NodeId from;
    std::uint64_t task = 0;
    decltype(Reply::result) result;
    bool linearizable = true;  // a read that was promised to be, when it was answered
  };
  // The answer of a kReply event. To be called once for each.
  Arrived ArriveAtClient(const Event& event);

  // Counts the requests that were sent.
  std::uint64_t requests() const { return last_request_.value; }

 private:
  struct Attempt {
    std::size_t client = 0;
    std::uint64_t task = 0;
    Duration timeout;
    kv::Command command;  // for the judge; empty OpenSession for reads
    bool is_read = false;
  };

  struct InTransit {
    RequestId id;
    Request request;  // on its way to a node, or
    Arrived answer;   // to a client; `from` is the node in either case
  };

  std::uint64_t Hold(InTransit in_transit);
  InTransit Release(std::uint64_t slot);

  Scheduler& scheduler_;
  Network& network_;
  Judge& judge_;
  Trace& trace_;
  story::Teller& story_;
  std::function<bool(NodeId, Request, Duration)> submit_;

  std::map<RequestId, Attempt> attempts_;  // at nodes, or lost with them
  std::vector<InTransit> slots_;
  std::vector<std::uint64_t> free_slots_;
  RequestId last_request_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_CLIENTS_CLIENT_TRANSPORT_H_
