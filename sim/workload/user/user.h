// A user of the cluster's gRPC APIs. It runs one script as a task of its client's process: it sends requests to the
// real services, and checks each response against the committed data. A script must set its own deadlines.

#ifndef LOCKSTEP_SIM_WORKLOAD_USER_USER_H_
#define LOCKSTEP_SIM_WORKLOAD_USER_USER_H_

#include <google/protobuf/message.h>

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "core/random.h"
#include "net/transport.h"
#include "sim/base/phases.h"
#include "sim/base/probes.h"
#include "sim/base/process.h"
#include "sim/base/violation.h"
#include "sim/check/api/transaction.h"
#include "sim/check/judge/judge.h"
#include "sim/machine/node.h"
#include "sim/machine/rpc_network.h"
#include "sim/plan/plan.h"
#include "sim/report/trace_recorder.h"
#include "sim/report/traced_transport.h"

namespace lockstep::sim {

class ProcedureRunner;

// The state that all users of a cluster share.
struct UserWorld {
  const Plan& plan;
  const std::vector<std::unique_ptr<SimNode>>& nodes;
  Scheduler& scheduler;
  RpcNetwork& calls;
  const LivenessPhase& liveness;
  const Causes& causes;
  const Judge& judge;
  ProbeCounts& probes;
  story::TraceRecorder& recorder;
  ProcedureRunner& procedures;
  std::uint64_t users = 0;  // the last User::number
  // By User::number: each describes a watch that lacks an event up to the revision, or returns "".
  std::map<std::uint64_t, std::function<std::string(Revision)>> watchers = {};

  std::vector<LeaseId> leases = {};                   // granted to scripts
  std::set<std::string> refused_values = {};          // values of puts that certainly had no effect
  std::map<std::int64_t, std::uint32_t> hashes = {};  // from HashKV, by revision
  std::set<std::string> values_put_once = {};         // values written through the client library
  std::set<LeaseId> disturbed_leases =
      {};  // `revoke-any` has chosen the lease, or `delete-any` one of its keys
  std::size_t lasting_checks = 0;  // scripts for which the liveness phase must wait
  bool is_importing = false;
  std::set<std::int64_t> imported_leases = {};  // IDs in the import's target
};

// The state of the member and of the cluster when a call began.
struct CallStart {
  SimTime time;
  NodeId member;
  std::uint32_t restart_count = 0;
  Revision revision;
  Index index;            // the last committed entry
  bool is_retry = false;  // `index` is that of an earlier attempt, which may have been executed
};

// A completed call.
template <class Response>
struct Called {
  CallStart start;
  net::CallStatus status;
  ApiError error = ApiError::kNone;
  Response response;

  bool ok() const { return status.ok(); }
};

// Throws Violation if `bytes` cannot be parsed.
template <class Response>
Response ParseAs(const std::string& bytes) {
  Response response;
  if (!response.ParseFromString(bytes)) {
    throw Violation("response-format", response.GetTypeName() + " cannot be parsed");
  }
  return response;
}

// Returns the status of a stream from which a read has returned nothing.
inline net::CallStatus EndOf(const net::CallStream& stream) {
  return stream.status().value_or(
      net::CallStatus{absl::StatusCode::kDeadlineExceeded, "no response in time"});
}

class User {
 public:
  User(UserWorld& shared, Process& client, const PlannedOperation& planned, const Random& stream,
       char prefix);

  UserWorld& world;
  Process& process;
  TracedTransport transport;
  const PlannedOperation& operation;
  Random random;
  const std::uint64_t number;  // unique in the run
  // The first letter of the keys that DrawKey() returns.
  char key_prefix;
  // The session for generated requests, or 0, and its last sequence number.
  std::uint64_t session = 0;
  std::uint64_t sequence = 0;
  // The trace ID of the last client library call that returned, or 0.
  std::uint64_t library_call = 0;
  // The trace ID of the last fault injected into the library's connections, or 0.
  std::uint64_t library_fault = 0;

  const Settings& settings() const { return world.plan.settings; }
  // The committed data.
  const ModelStore& store() const { return world.judge.reference().store(); }
  const SimNode& node(NodeId id) const { return *world.nodes[id.value - 1]; }
  Duration election_timeout() const { return Microseconds(settings().election_timeout_us); }
  bool has_faults() const {
    return world.scheduler.now() < SimTime{} + Microseconds(settings().fault_phase_us);
  }

  // ---- Random choices

  NodeId DrawMember();
  std::string DrawKey();
  bool OneIn(std::uint64_t n) { return random.Chance(1, n); }
  Duration DrawTime(Duration max) { return {random.Between(0, max.ns)}; }
  // Returns a revision near the current one: usually past, sometimes future.
  std::int64_t DrawRevision();
  // Usually returns a recently granted lease, which may have expired. Operations outside scripts share four IDs.
  std::int64_t DrawLease();
  // These return values that are unique in the run.
  std::string UniqueValue();
  std::int64_t UniqueLease();

  // ---- Calls

  CallStart Begin(NodeId member) const;
  // `method` is a path such as "/etcdserverpb.KV/Range".
  template <class Response>
  Called<Response> Call(NodeId member, std::string_view method,
                        const google::protobuf::Message& request) {
    Called<Response> called{.start = Begin(member)};
    called.status = CallInto(member, method, request, &called.response);
    called.error = Classify(called.status, method);
    return called;
  }
  net::CallStatus CallInto(NodeId member, std::string_view method,
                           const google::protobuf::Message& request,
                           google::protobuf::Message* response);
  // Opens a stream, sometimes with the header that requires a leader.
  std::unique_ptr<net::CallStream> Open(NodeId member, std::string_view method);
  // Whether this user's streams have the user agent of jetcd or of npm's etcd3.
  bool has_user_agent() const { return number % 3 != 0; }
  // Whether the last Call() or Open() had the header that requires a leader.
  bool required_leader() const { return required_leader_; }
  // Returns false if the stream has ended or `until` has passed.
  static bool Read(net::CallStream& stream, Instant until, google::protobuf::Message* response);
  // Returns the deadline for a call that begins now.
  Instant Deadline() { return process.Now() + election_timeout() * 8; }

  // ---- Checks

  // Throws Violation. `sentence` follows "client 3 ". The evidence is `more` and the user's last call.
  [[noreturn]] void Fail(Property property, std::string_view sentence,
                         std::vector<Evidence> more = {}) const;
  // Fails unless `holds`. The report names the call that began at `start`, then `what`, then `message`.
  void Require(bool holds, Property property, const CallStart& start, std::string_view what,
               const google::protobuf::Message& message) const;
  // Checks that the header names a member, and returns its revision. That revision must be committed and, if
  // `is_linearizable`, not older than the call.
  Revision CheckHeader(const CallStart& start, const pb::ResponseHeader& header,
                       bool is_linearizable) const;
  // Whether a header has the ID of a running node, its cluster ID and its current term.
  bool NamesMember(std::uint64_t id, std::uint64_t cluster, std::uint64_t term) const;
  // Fails unless the state of the cluster explains `error`. Use it for errors that the request and the data do not.
  void CheckUnavailable(const CallStart& start, const net::CallStatus& status, ApiError error,
                        const google::protobuf::Message& request) const;
  template <class Response>
  void CheckUnavailable(const Called<Response>& called,
                        const google::protobuf::Message& request) const {
    CheckUnavailable(called.start, called.status, called.error, request);
  }
  // Whether the call must succeed, because it ran entirely in the liveness phase on a healthy member.
  bool MustProgress(const CallStart& start) const {
    return world.liveness.Covers(start.time) && world.liveness.IsTarget(start.member);
  }
  // Whether the cause has touched the called member since the call began.
  bool Met(Cause cause, const CallStart& start) const {
    return node(start.member)
        .IsTouchedBy(cause, world.scheduler.now() - start.time + Microseconds(1));
  }
  // Whether any member has been overloaded since then, or so shortly before that a client may still be retrying.
  bool MetOverload(const CallStart& start) const {
    return world.causes.TouchedAny(Cause::kOverload, start.time - election_timeout() * 2);
  }
  // Whether any member has lacked space since then, or the cluster has had that alarm.
  bool MetLackOfSpace(const CallStart& start) const;

  // Runs `body`. Once a fault has altered a member's data, a Violation only ends the task, because that member
  // contradicts the model until digests are compared.
  void RunTask(const std::function<void()>& body) const;

 private:
  void CountCall() const;
  std::int64_t uniques_ = 0;
  bool has_short_deadline_ = false;  // applies to the last call
  bool required_leader_ = false;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORKLOAD_USER_USER_H_
