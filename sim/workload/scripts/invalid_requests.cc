// Requests that are malformed or break a rule of their method. Each must be refused as invalid, have no effect, and
// leave the member running.

#include <google/protobuf/descriptor.h>
#include <google/protobuf/text_format.h>

#include <algorithm>
#include <iterator>
#include <memory>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "core/assert.h"
#include "sim/workload/scripts/scripts.h"

namespace lockstep::sim {
namespace {

constexpr Property kRefusedProperty = "request-validation";
constexpr char kUnparsable[] = "\x0f\xff";  // a field of a wire type that does not exist

struct InvalidRequest {
  const char* method;
  // The request in protobuf's text format. LONG stands for a key above the member's limit, VALUE for a unique value,
  // and CLUSTER for the cluster ID.
  const char* text;
};

constexpr InvalidRequest kInvalidRequests[] = {
    {"Kv/Put", "value: VALUE"},
    {"Kv/Put", "key: LONG value: VALUE"},
    {"Kv/Put", "key: 'u0' value: VALUE session { sequence: 1 }"},
    {"Kv/Put", "key: 'u0' value: VALUE session { id: 9999 }"},
    {"Kv/Put", "key: 'u0' value: VALUE session { id: 9999 sequence: 2 acknowledged: 2 }"},
    {"Kv/Delete", ""},
    {"Kv/PutIfAbsent", "value: VALUE"},
    {"Kv/CompareAndSet", "key: LONG value: VALUE"},
    {"Kv/Get", ""},
    {"Kv/Get", "keys: 'u0' keys: ''"},
    {"Kv/Get", "keys: 'u0' consistency: 9"},
    {"Kv/Get", "keys: 'u0' consistency: BOUNDED_STALENESS"},
    {"Kv/Get", "keys: 'u0' consistency: BOUNDED_STALENESS max_age_ms: -1"},
    {"Kv/Get", "keys: 'u0' max_age_ms: 1"},
    {"Kv/Get", "keys: 'u0' consistency: BOUNDED_STALENESS max_age_ms: 18446744073710"},
    {"Kv/Apply", "command: VALUE session { sequence: 1 }"},
    {"Kv/Txn", "conditions { key: 'u0' comparison: EQUAL }"},
    {"Kv/Txn", "conditions { key: 'u0' target: VERSION }"},
    {"Kv/Txn", "conditions { target: VERSION comparison: EQUAL }"},
    {"Kv/Txn", "then { put { key: 'u0' value: VALUE } } then {}"},
    {"Kv/Txn", "then { put { key: 'u0' value: VALUE } } otherwise {}"},
    {"Kv/Txn", "then { put { key: 'u0' value: VALUE } } otherwise { get { key: LONG } }"},
    {"Kv/Execute", "session { id: 9999 }"},
    {"Kv/Execute", "session { id: 9999 sequence: 1 } txn: '\\017\\377'"},
    {"Kv/OpenSession", ""},
    {"Kv/OpenSession", "time_to_live_ms: 604800001"},
    {"Kv/OpenSession", "time_to_live_ms: 1000 owner: LONG"},
    {"Kv/CloseSession", ""},
    {"Kv/AdvanceRevision", "revision: 9223372036854775807"},
    {"Cluster/JoinCluster", "cluster_id: 1 incarnation: 9 peer_address: 'x:1'"},
    {"Cluster/JoinCluster", "cluster_id: CLUSTER peer_address: 'x:1'"},
    {"Cluster/JoinCluster", "cluster_id: CLUSTER incarnation: 9"},
    {"Cluster/JoinCluster", "cluster_id: CLUSTER incarnation: 9 peer_address: LONG"},
    {"Cluster/JoinCluster",
     "cluster_id: CLUSTER incarnation: 9 peer_address: 'x:1' replaces: 1 stay_learner: true"},
    {"Cluster/LeaveCluster", ""},
    {"Cluster/Promote", ""},
    {"Cluster/Demote", "node_id: 9223372036854775808"},
    {"Cluster/Replace", "node_id: 1"},
    {"Cluster/Replace", "leaving_id: 1"},
    {"Cluster/UpdateMember", "priority: 1"},
    {"Cluster/UpdateMember", "node_id: 1"},
    {"Cluster/UpdateMember", "node_id: 1 peer_address: ''"},
    {"Cluster/UpdateMember", "node_id: 1 client_address: LONG"},
    {"Cluster/TransferLeadership", "node_id: 9223372036854775808"},
};

// One method for each code path that parses requests.
constexpr const char* kParsingMethods[] = {
    "/lockstep.v1.Kv/Put",
    "/lockstep.v1.Kv/Execute",
    "/lockstep.v1.Cluster/Promote",
    "/etcdserverpb.KV/Txn",
    "/etcdserverpb.KV/Range",
    "/etcdserverpb.KV/RangeStream",
    "/etcdserverpb.Watch/Watch",
    "/etcdserverpb.Lease/LeaseGrant",
    "/etcdserverpb.Lease/LeaseKeepAlive",
    "/etcdserverpb.Cluster/MemberRemove",
    "/etcdserverpb.Maintenance/Status",
    "/etcdserverpb.Maintenance/HashKV",
    "/grpc.health.v1.Health/Check",
    "/grpc.health.v1.Health/Watch",
    "/etcdserverpb.Maintenance/Snapshot",
    "/v3lockpb.Lock/Lock",
    "/v3lockpb.Lock/Unlock",
    "/v3electionpb.Election/Campaign",
    "/v3electionpb.Election/Observe",
};

std::string Encode(User& user, const InvalidRequest& invalid, const SimNode& member) {
  namespace protobuf = google::protobuf;
  std::string name = absl::StrCat("lockstep.v1.", invalid.method);
  std::ranges::replace(name, '/', '.');
  const std::unique_ptr<protobuf::Message> request(
      protobuf::MessageFactory::generated_factory()
          ->GetPrototype(
              protobuf::DescriptorPool::generated_pool()->FindMethodByName(name)->input_type())
          ->New());
  const std::string value = user.UniqueValue();
  user.world.refused_values.insert(value);
  const std::string key(std::max(member.config().limits.key_bytes_max, Limits().key_bytes_max) + 1,
                        'u');
  const bool is_parsed = protobuf::TextFormat::ParseFromString(
      absl::StrReplaceAll(invalid.text,
                          {{"LONG", "'" + key + "'"},
                           {" VALUE", " '" + value + "'"},
                           {"CLUSTER", absl::StrCat(member.config().raft.cluster.value)}}),
      request.get());
  CORE_ASSERT(is_parsed);
  return request->SerializeAsString();
}

}  // namespace

void SendInvalidRequest(User& user) {
  const CallStart start = user.Begin(user.DrawMember());
  std::string method;
  std::string request = kUnparsable;
  std::string description = "bytes that cannot be parsed";
  if (user.OneIn(4)) {
    method = kParsingMethods[user.random.Below(std::size(kParsingMethods))];
  } else {
    const InvalidRequest& invalid =
        kInvalidRequests[user.random.Below(std::size(kInvalidRequests))];
    method = absl::StrCat("/lockstep.v1.", invalid.method);
    request = Encode(user, invalid, user.node(start.member));
    description = absl::StrCat("{ ", invalid.text, " }");
  }
  const std::unique_ptr<net::CallStream> stream = user.Open(start.member, method);
  stream->Write(request);
  stream->CloseWrites();
  const bool has_response = stream->Read(user.Deadline()).has_value();
  const net::CallStatus status =
      stream->status().value_or(net::CallStatus{.code = absl::StatusCode::kDeadlineExceeded});
  // For an unparsable request, etcd's API returns Internal, and its lock and election services return Unknown.
  const bool is_refused = status.code == absl::StatusCode::kInvalidArgument ||
                          (request == kUnparsable && (status.code == absl::StatusCode::kInternal ||
                                                      status.code == absl::StatusCode::kUnknown));
  if (has_response || status.ok() ||
      (!is_refused && user.MustProgress(start) && !user.HasTinyLimits())) {
    throw Violation(kRefusedProperty,
                    absl::StrCat("node ", start.member.value, " responds ",
                                 has_response ? "with a message" : "\"" + status.text + "\"",
                                 " to ", method, " with ", description),
                    user.transport.LastCall());
  }
}

}  // namespace lockstep::sim
