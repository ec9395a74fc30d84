// Checks the responses to membership changes against the committed configurations.

#ifndef LOCKSTEP_SIM_CHECK_MEMBERSHIP_MEMBER_RESPONSES_H_
#define LOCKSTEP_SIM_CHECK_MEMBERSHIP_MEMBER_RESPONSES_H_

#include <functional>
#include <string>

#include "core/raft/membership.h"
#include "core/types.h"
#include "net/proto/cluster.pb.h"
#include "net/proto/etcd/rpc.pb.h"
#include "net/transport.h"
#include "sim/base/fail.h"
#include "sim/check/judge/judge.h"

namespace lockstep::sim {

// Checks the responses to one request, which may be sent several times. All functions may throw Violation.
class MemberResponses {
 public:
  using Condition = std::function<bool(const raft::Membership&)>;

  // To be created before the request is first sent. `is_done` holds of a configuration that has the change.
  // REQUIRES: `judge` outlives this.
  MemberResponses(const Judge& judge, std::string request, Condition is_done);

  void Succeeded(const v1::MembersResponse& response) const;
  void Succeeded(const google::protobuf::RepeatedPtrField<etcdserverpb::Member>& members) const;
  // Checks an error of etcd's API for a well-formed request about member `id`.
  void Failed(const net::CallStatus& status, std::uint64_t public_id) const;

 private:
  template <class... Words>
  [[noreturn]] void Fail(const Words&... words) const {
    throw Violation("membership-change", Sentence("the response to ", request_, " ", words...));
  }

  const Judge& judge_;
  const std::string request_;
  const Condition is_done_;
  const Index begun_at_;               // the commit index at construction
  const raft::Membership begun_with_;  // the committed members then; the first ones are in no entry
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_CHECK_MEMBERSHIP_MEMBER_RESPONSES_H_
