// Sends an operator's requests to lockstep.v1.Cluster and etcd's Cluster service, and checks the responses
// (sim/check/membership/member_responses.h). Each function blocks, and retries at one running machine after another
// until it gets a definite response or `should_retry()` is false.

#ifndef LOCKSTEP_SIM_WORKLOAD_MEMBER_CLIENT_H_
#define LOCKSTEP_SIM_WORKLOAD_MEMBER_CLIENT_H_

#include <cstdint>
#include <functional>
#include <string>

#include "core/random.h"
#include "google/protobuf/message_lite.h"
#include "sim/base/process.h"
#include "sim/check/membership/member_responses.h"
#include "sim/machine/node.h"
#include "sim/report/traced_transport.h"
#include "sim/workload/user/user.h"

namespace lockstep::sim {

class MemberClient {
 public:
  // REQUIRES: all referenced objects outlive this.
  MemberClient(const UserWorld& world, Process& process, const Random& random,
               std::function<bool()> should_retry);

  // Decides randomly whether the next request uses etcd's API.
  bool DrawEtcd();
  std::uint64_t PublicId(NodeId id) const;  // in etcd's API

  void Remove(NodeId id);
  void Promote(NodeId id);
  void Replace(NodeId leaving, NodeId id);
  void Demote(NodeId id);
  // Sets a random priority, or 0 if `clears`.
  void SetPriority(NodeId id, bool clears);
  void TransferLeadership(NodeId id);
  // Sends one MemberAdd for the machine at `peer_address`. Returns whether it succeeded.
  bool TryAdd(const std::string& peer_address);
  void SetPeerUrl(NodeId id, const std::string& peer_address);
  // Sends one MemberAdd or MemberUpdate whose URLs no cluster may accept.
  void SendBadUrls(NodeId id);
  // Makes the machines in `group` (bit number - 1 for each) voters and the others learners, in one step. No RPC can express
  // that, so the change goes directly to a node's dispatcher.
  void Reshape(std::uint64_t group);

  // Sleeps for a quarter of an election timeout.
  void Pause();

 private:
  // Returns null if no machine is running.
  const SimNode* PickMachine();
  net::CallResult CallOnce(const std::string& method, const google::protobuf::MessageLite& request);
  // Retries CallOnce(), and returns the last result.
  net::CallResult Call(const std::string& method, const google::protobuf::MessageLite& request,
                       const std::function<void(const net::CallStatus&)>& check_error = nullptr);
  void Change(const std::string& method, const google::protobuf::MessageLite& request, NodeId id,
              MemberResponses::Condition is_done);
  template <class Response, class Request>
  void ChangeAsEtcd(const std::string& method, Request request, NodeId id,
                    MemberResponses::Condition is_done);

  const UserWorld& world_;
  Process& process_;
  TracedTransport transport_;
  Random random_;
  const std::function<bool()> should_retry_;
  NodeId leader_;  // hint from the last response, or 0
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORKLOAD_MEMBER_CLIENT_H_
