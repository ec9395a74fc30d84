#include "net/client.h"

#include <algorithm>
#include <utility>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "core/base/status_macros.h"
#include "net/client/caller.h"
#include "net/client/session_writer.h"
#include "net/kv_codec.h"

namespace lockstep::net {
namespace {

absl::Status CheckClientOptions(const ClientOptions& options) {
  if (options.endpoints.empty() && options.discovery_srv.empty()) {
    return absl::InvalidArgumentError("endpoints is empty, and no discovery_srv is given");
  }
  if (!options.endpoints.empty() && !options.discovery_srv.empty()) {
    return absl::InvalidArgumentError("endpoints and discovery_srv are mutually exclusive");
  }
  if (std::ranges::count(options.endpoints, "") != 0) {
    return absl::InvalidArgumentError("endpoints has an empty address");
  }
  const std::pair<Duration, const char*> durations[] = {
      {options.call_timeout, "call_timeout"},
      {options.attempt_timeout, "attempt_timeout"},
      {options.connect_timeout, "connect_timeout"},
      {options.backoff_min, "backoff_min"},
      {options.backoff_max, "backoff_max"},
      {options.dns.timeout, "dns.timeout"},
      {options.keepalive_interval, "keepalive_interval"},
      {options.keepalive_timeout, "keepalive_timeout"},
  };
  for (const auto& [duration, name] : durations) {
    if (duration.ns <= 0) {
      return absl::InvalidArgumentError(absl::StrCat(name, " must be positive"));
    }
  }
  if (options.backoff_max < options.backoff_min) {
    return absl::InvalidArgumentError("backoff_max is below backoff_min");
  }
  if (options.session_time_to_live < Milliseconds(1)) {
    return absl::InvalidArgumentError("session_time_to_live is below 1 ms");
  }
  if (options.calls_in_flight_max == 0) {
    return absl::InvalidArgumentError("calls_in_flight_max is 0");
  }
  if (options.name.size() > 100) {
    return absl::InvalidArgumentError("name has more than 100 bytes");
  }
  return absl::OkStatus();
}

std::optional<kv::KeyValue> DecodeOptional(bool present, const v1::KeyValue& key_value) {
  return present ? std::make_optional(DecodeKeyValue(key_value)) : std::nullopt;
}

// Applies `map` to the value of a successful outcome, and passes errors through.
template <class To, class From, class Map>
Outcome<To> Mapped(const Outcome<From>& from, Map map) {
  if (const std::optional<Error> error = from.error()) {
    return *error;
  }
  return map(from.value());
}

template <class Response>
Outcome<Response> InvokeAtLeader(Caller& caller, const Method& method,
                                 const google::protobuf::MessageLite& request,
                                 const CallOptions& options) {
  Caller::Call call(caller, options, Caller::Route::kLeader);
  return caller.Invoke<Response>(call, method, request);
}

// Sends a request that needs no session and that a follower can forward.
template <class Response, class Request>
Outcome<Response> InvokeForwardable(Caller& caller, const Method& method, Request request,
                                    const CallOptions& options) {
  Caller::Call call(caller, options, Caller::Route::kLeader);
  return caller.InvokeForwardable<Response>(call, method, std::move(request));
}

template <class Response, class Request>
Outcome<Response> Write(Caller& caller, SessionWriter& writer, std::string_view path,
                        Request request, const CallOptions& options) {
  Caller::Call call(caller, options, Caller::Route::kLeader);
  return writer.Write<Response>(call, {path, Idempotency::kDeduplicated}, std::move(request));
}

bool IsUnsupported(const Error& error) {
  return error.kind == ErrorKind::kNotReady || error.cause == ErrorCause::kUnimplemented;
}

template <class Response>
ConditionalReply DecodeConditional(const Response& response) {
  return {{response.header().revision()},
          response.succeeded(),
          DecodeOptional(response.has_current(), response.current())};
}

template <class Response>
MachineReply DecodeMachineReply(const Response& response) {
  return {{response.header().revision()}, response.response()};
}

// An age below 1 ms would be encoded as no age.
bool HasTinyAge(const ReadOptions& read) {
  return read.max_age != Duration() && read.max_age < Milliseconds(1);
}

}  // namespace

absl::StatusOr<std::unique_ptr<Client>> Client::Create(
    ClientOptions options, Environment* environment,
    std::shared_ptr<StreamingTransport> transport) {
  LOCKSTEP_RETURN_IF_ERROR(CheckClientOptions(options));
  return std::unique_ptr<Client>(
      new Client(std::make_unique<Caller>(std::move(options), environment, std::move(transport))));
}

Client::Client(std::unique_ptr<Caller> caller)
    : caller_(std::move(caller)), writer_(std::make_unique<SessionWriter>(caller_.get())) {}

Client::~Client() { Shutdown(); }

void Client::Shutdown() {
  caller_->Close();
  caller_->AwaitCalls();
  writer_->CloseSession();
}

void Client::Close() { caller_->Close(); }

const ClientOptions& Client::options() const { return caller_->options(); }

Environment& Client::environment() const { return caller_->environment(); }

Outcome<GetReply> Client::Get(const std::string& key, CallOptions options, ReadOptions read) {
  return Get(std::vector<std::string>{key}, std::move(options), read);
}

Outcome<GetReply> Client::Get(const std::vector<std::string>& keys, CallOptions options,
                              ReadOptions read) {
  if (HasTinyAge(read)) {
    return NotDone{ErrorKind::kInvalid, "max_age is below 1 ms"};
  }
  const v1::GetRequest request =
      EncodeRead({.keys = keys, .consistency = read.consistency, .max_age = read.max_age});
  const auto outcome = InvokeAtLeader<v1::GetResponse>(
      *caller_, {"/lockstep.v1.Kv/Get", Idempotency::kReadOnly}, request, options);
  if (outcome.done() && outcome.value().results_size() != request.keys_size()) {
    return NotDone{ErrorKind::kUnknown, "the response is malformed"};
  }
  return Mapped<GetReply>(outcome, [](const v1::GetResponse& response) {
    GetReply reply;
    reply.revision = {response.header().revision()};
    for (const v1::GetResult& result : response.results()) {
      reply.keys.push_back(DecodeOptional(result.has_found(), result.found()));
    }
    return reply;
  });
}

Outcome<PutReply> Client::Put(const std::string& key, const std::string& value, CallOptions options,
                              PutOptions put) {
  v1::PutRequest request;
  request.set_key(key);
  request.set_value(value);
  request.set_without_previous(put.without_previous);
  const auto outcome = Write<v1::PutResponse>(*caller_, *writer_, "/lockstep.v1.Kv/Put",
                                              std::move(request), options);
  return Mapped<PutReply>(outcome, [](const v1::PutResponse& response) {
    return PutReply{{response.header().revision()},
                    DecodeOptional(response.has_previous(), response.previous())};
  });
}

Outcome<DeleteReply> Client::Delete(const std::string& key, CallOptions options) {
  v1::DeleteRequest request;
  request.set_key(key);
  const auto outcome = Write<v1::DeleteResponse>(*caller_, *writer_, "/lockstep.v1.Kv/Delete",
                                                 std::move(request), options);
  return Mapped<DeleteReply>(outcome, [](const v1::DeleteResponse& response) {
    return DeleteReply{{response.header().revision()},
                       DecodeOptional(response.has_previous(), response.previous())};
  });
}

Outcome<ConditionalReply> Client::PutIfAbsent(const std::string& key, const std::string& value,
                                              CallOptions options) {
  v1::PutIfAbsentRequest request;
  request.set_key(key);
  request.set_value(value);
  const auto outcome = Write<v1::PutIfAbsentResponse>(
      *caller_, *writer_, "/lockstep.v1.Kv/PutIfAbsent", std::move(request), options);
  return Mapped<ConditionalReply>(outcome, DecodeConditional<v1::PutIfAbsentResponse>);
}

Outcome<ConditionalReply> Client::CompareAndSet(const std::string& key,
                                                const std::optional<std::string>& expected,
                                                const std::string& value, CallOptions options) {
  v1::CompareAndSetRequest request;
  request.set_key(key);
  if (expected) {
    request.set_expected(*expected);
  }
  request.set_value(value);
  const auto outcome = Write<v1::CompareAndSetResponse>(
      *caller_, *writer_, "/lockstep.v1.Kv/CompareAndSet", std::move(request), options);
  return Mapped<ConditionalReply>(outcome, DecodeConditional<v1::CompareAndSetResponse>);
}

Outcome<kv::TransactionResult> Client::Transact(const kv::Transaction& transaction,
                                                CallOptions options) {
  if (const absl::Status status = CheckEncodable(transaction); !status.ok()) {
    return NotDone{ErrorKind::kInvalid, std::string(status.message())};
  }
  const auto outcome = Write<v1::TxnResponse>(*caller_, *writer_, "/lockstep.v1.Kv/Txn",
                                              EncodeTransaction(transaction), options);
  if (const std::optional<Error> error = outcome.error()) {
    return *error;
  }
  absl::StatusOr<kv::TransactionResult> result = DecodeResponse(outcome.value());
  if (!result.ok()) {
    return Unknown{ErrorKind::kUnknown, std::string(result.status().message())};
  }
  return *std::move(result);
}

Outcome<MachineReply> Client::Apply(const std::string& machine, const std::string& command,
                                    CallOptions options) {
  v1::ApplyRequest request;
  request.set_machine(machine);
  request.set_command(command);
  const auto outcome = Write<v1::ApplyResponse>(*caller_, *writer_, "/lockstep.v1.Kv/Apply",
                                                std::move(request), options);
  return Mapped<MachineReply>(outcome, DecodeMachineReply<v1::ApplyResponse>);
}

Outcome<MachineReply> Client::Query(const std::string& machine, const std::string& query,
                                    CallOptions options, ReadOptions read) {
  if (HasTinyAge(read)) {
    return NotDone{ErrorKind::kInvalid, "max_age is below 1 ms"};
  }
  const v1::GetRequest get =
      EncodeRead({.keys = {}, .consistency = read.consistency, .max_age = read.max_age});
  v1::QueryRequest request;
  request.set_machine(machine);
  request.set_query(query);
  request.set_consistency(get.consistency());
  request.set_max_age_ms(get.max_age_ms());
  const auto outcome = InvokeAtLeader<v1::QueryResponse>(
      *caller_, {"/lockstep.v1.Kv/Query", Idempotency::kReadOnly}, request, options);
  return Mapped<MachineReply>(outcome, DecodeMachineReply<v1::QueryResponse>);
}

Outcome<Revision> Client::AdvanceRevision(Revision at_least, CallOptions options) {
  v1::AdvanceRevisionRequest request;
  request.set_revision(at_least.value);
  const auto outcome = InvokeForwardable<v1::AdvanceRevisionResponse>(
      *caller_, {"/lockstep.v1.Kv/AdvanceRevision", Idempotency::kIdempotent, IsUnsupported},
      request, options);
  return Mapped<Revision>(outcome, [](const v1::AdvanceRevisionResponse& response) {
    return Revision{response.header().revision()};
  });
}

Outcome<v1::SessionsResponse> Client::Sessions(CallOptions options) {
  return InvokeAtLeader<v1::SessionsResponse>(*caller_,
                                              {"/lockstep.v1.Kv/Sessions", Idempotency::kReadOnly},
                                              v1::SessionsRequest(), options);
}

Outcome<bool> Client::CloseSession(SessionId session, CallOptions options) {
  v1::CloseSessionRequest request;
  request.set_session_id(session.value);
  const auto outcome = InvokeForwardable<v1::CloseSessionResponse>(
      *caller_, {"/lockstep.v1.Kv/CloseSession", Idempotency::kIdempotent}, request, options);
  return Mapped<bool>(outcome,
                      [](const v1::CloseSessionResponse& response) { return response.existed(); });
}

Outcome<v1::MembersResponse> Client::Members(CallOptions options) {
  return InvokeAtLeader<v1::MembersResponse>(
      *caller_, {"/lockstep.v1.Cluster/Members", Idempotency::kReadOnly}, v1::MembersRequest(),
      options);
}

Outcome<v1::JoinClusterResponse> Client::JoinCluster(const v1::JoinClusterRequest& request,
                                                     CallOptions options) {
  return InvokeAtLeader<v1::JoinClusterResponse>(
      *caller_, {"/lockstep.v1.Cluster/JoinCluster", Idempotency::kIdempotent}, request, options);
}

Outcome<v1::MembersResponse> Client::LeaveCluster(NodeId node, CallOptions options) {
  v1::LeaveClusterRequest request;
  request.set_node_id(node.value);
  return InvokeAtLeader<v1::MembersResponse>(
      *caller_, {"/lockstep.v1.Cluster/LeaveCluster", Idempotency::kNotIdempotent}, request,
      options);
}

Outcome<v1::MembersResponse> Client::Promote(NodeId learner, CallOptions options) {
  v1::PromoteRequest request;
  request.set_node_id(learner.value);
  return InvokeAtLeader<v1::MembersResponse>(
      *caller_, {"/lockstep.v1.Cluster/Promote", Idempotency::kNotIdempotent}, request, options);
}

Outcome<v1::MembersResponse> Client::Demote(NodeId voter, CallOptions options) {
  v1::DemoteRequest request;
  request.set_node_id(voter.value);
  return InvokeAtLeader<v1::MembersResponse>(
      *caller_, {"/lockstep.v1.Cluster/Demote", Idempotency::kNotIdempotent}, request, options);
}

Outcome<v1::MembersResponse> Client::Replace(NodeId leaving, NodeId learner, CallOptions options) {
  v1::ReplaceRequest request;
  request.set_leaving_id(leaving.value);
  request.set_node_id(learner.value);
  return InvokeAtLeader<v1::MembersResponse>(
      *caller_, {"/lockstep.v1.Cluster/Replace", Idempotency::kNotIdempotent}, request, options);
}

Outcome<v1::MembersResponse> Client::UpdateMember(const v1::UpdateMemberRequest& request,
                                                  CallOptions options) {
  return InvokeAtLeader<v1::MembersResponse>(
      *caller_, {"/lockstep.v1.Cluster/UpdateMember", Idempotency::kNotIdempotent}, request,
      options);
}

Outcome<NodeId> Client::TransferLeadership(NodeId target, CallOptions options) {
  v1::TransferLeadershipRequest request;
  request.set_node_id(target.value);
  const auto outcome = InvokeAtLeader<v1::TransferLeadershipResponse>(
      *caller_, {"/lockstep.v1.Cluster/TransferLeadership", Idempotency::kNotIdempotent}, request,
      options);
  return Mapped<NodeId>(outcome, [](const v1::TransferLeadershipResponse& response) {
    return NodeId{response.node_id()};
  });
}

namespace {

template <class Response>
Outcome<Response> CallMember(Caller& caller, const std::string& endpoint, std::string_view path,
                             const google::protobuf::MessageLite& request,
                             const CallOptions& options) {
  Caller::Call call(caller, options, Caller::Route::kLeader);
  Response response;
  if (const std::optional<Error> error =
          caller.InvokeAt(call, endpoint, path, request, &response)) {
    return *error;
  }
  return response;
}

}  // namespace

Outcome<v1::StatusResponse> Client::Status(const std::string& endpoint, CallOptions options) {
  return CallMember<v1::StatusResponse>(*caller_, endpoint, "/lockstep.v1.Cluster/Status",
                                        v1::StatusRequest(), options);
}

Outcome<v1::UsageResponse> Client::Usage(const std::string& endpoint,
                                         const v1::UsageRequest& request, CallOptions options) {
  return CallMember<v1::UsageResponse>(*caller_, endpoint, "/lockstep.v1.Inspect/GetUsage", request,
                                       options);
}

Outcome<v1::SetLimitsResponse> Client::SetLimits(const v1::SetLimitsRequest& request,
                                                 CallOptions options) {
  return InvokeAtLeader<v1::SetLimitsResponse>(
      *caller_, {"/lockstep.v1.Limits/SetLimits", Idempotency::kIdempotent, IsUnsupported}, request,
      options);
}

Outcome<v1::GetLimitsResponse> Client::GetLimits(const std::string& user,
                                                 const std::string& endpoint, CallOptions options) {
  constexpr char kPath[] = "/lockstep.v1.Limits/GetLimits";
  v1::GetLimitsRequest request;
  request.set_user(user);
  request.set_serializable(!endpoint.empty());
  if (!endpoint.empty()) {
    return CallMember<v1::GetLimitsResponse>(*caller_, endpoint, kPath, request, options);
  }
  Caller::Call call(*caller_, options, Caller::Route::kAnyMember);
  return caller_->Invoke<v1::GetLimitsResponse>(
      call, {kPath, Idempotency::kReadOnly, IsUnsupported}, request);
}

Outcome<v1::ActivityResponse> Client::Activity(const std::string& endpoint, CallOptions options) {
  return CallMember<v1::ActivityResponse>(*caller_, endpoint, "/lockstep.v1.Inspect/GetActivity",
                                          v1::ActivityRequest(), options);
}

Outcome<v1::DiagnosticsResponse> Client::Diagnostics(const std::string& endpoint,
                                                     CallOptions options) {
  return CallMember<v1::DiagnosticsResponse>(
      *caller_, endpoint, "/lockstep.v1.Inspect/GetDiagnostics", v1::DiagnosticsRequest(), options);
}

}  // namespace lockstep::net
