#include "net/client.h"

#include <utility>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "net/client_impl.h"
#include "net/kv_codec.h"

namespace lockstep::net {
namespace {

absl::Status CheckPositive(Duration duration, const char* name) {
  if (duration.ns <= 0) {
    return absl::InvalidArgumentError(absl::StrCat(name, " is not above 0"));
  }
  return absl::OkStatus();
}

absl::Status Check(const ClientOptions& options) {
  if (options.endpoints.empty() && options.discovery_srv.empty()) {
    return absl::InvalidArgumentError("endpoints is empty, and no discovery_srv is given");
  }
  if (!options.endpoints.empty() && !options.discovery_srv.empty()) {
    return absl::InvalidArgumentError("endpoints and discovery_srv contradict each other");
  }
  if (!options.discovery_srv.empty()) {
    if (absl::Status status = CheckDomain(options.discovery_srv); !status.ok()) {
      return status;
    }
  }
  if (!options.dns.server.empty()) {
    if (absl::Status status = CheckDnsServer(options.dns.server); !status.ok()) {
      return status;
    }
  }
  if (absl::Status status = Check(options.tls); !status.ok()) {
    return status;
  }
  for (const std::string& endpoint : options.endpoints) {
    if (endpoint.empty()) {
      return absl::InvalidArgumentError("endpoints holds an empty one");
    }
  }
  const std::pair<Duration, const char*> durations[] = {
      {options.call_timeout, "call_timeout"},       {options.attempt_timeout, "attempt_timeout"},
      {options.connect_timeout, "connect_timeout"}, {options.backoff_min, "backoff_min"},
      {options.backoff_max, "backoff_max"},         {options.dns.timeout, "dns.timeout"},
  };
  for (const auto& [duration, name] : durations) {
    if (absl::Status status = CheckPositive(duration, name); !status.ok()) {
      return status;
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

// The same outcome, with `map` applied to its value.
template <class To, class From, class Map>
Outcome<To> Mapped(const Outcome<From>& from, Map map) {
  if (from.not_done() != nullptr) {
    return *from.not_done();
  }
  if (from.unknown() != nullptr) {
    return *from.unknown();
  }
  return map(from.value());
}

template <class Response>
ConditionalReply DecodeConditional(const Response& response) {
  return {{response.header().revision()},
          response.succeeded(),
          DecodeOptional(response.has_current(), response.current())};
}

}  // namespace

absl::StatusOr<std::unique_ptr<Client>> Client::Connect(ClientOptions options) {
  if (absl::Status status = Check(options); !status.ok()) {
    return status;
  }
  return std::unique_ptr<Client>(new Client(std::make_unique<Impl>(std::move(options))));
}

Client::Client(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}

Client::~Client() = default;

void Client::Close() { impl_->Close(); }

Outcome<GetReply> Client::Get(const std::string& key, CallOptions options, ReadOptions read) {
  return Get(std::vector<std::string>{key}, options, read);
}

Outcome<GetReply> Client::Get(const std::vector<std::string>& keys, CallOptions options,
                              ReadOptions read) {
  if (read.max_age != Duration() && read.max_age < Milliseconds(1)) {
    return NotDone{ErrorKind::kInvalid, "max_age is below 1 ms"};  // it would be sent as none
  }
  const v1::GetRequest request =
      EncodeRead({.keys = keys, .consistency = read.consistency, .max_age = read.max_age});
  const Outcome<v1::GetResponse> outcome =
      impl_->Ask(&KvAsync::Get, request, Repeated::kHasNoEffect, options);
  if (outcome.done() && outcome.value().results_size() != request.keys_size()) {
    return NotDone{ErrorKind::kUnknown, "a node's answer was not one of ours"};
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
  const Outcome<v1::PutResponse> outcome = impl_->Write(&KvAsync::Put, std::move(request), options);
  return Mapped<PutReply>(outcome, [](const v1::PutResponse& response) {
    return PutReply{{response.header().revision()},
                    DecodeOptional(response.has_previous(), response.previous())};
  });
}

Outcome<DeleteReply> Client::Delete(const std::string& key, CallOptions options) {
  v1::DeleteRequest request;
  request.set_key(key);
  const Outcome<v1::DeleteResponse> outcome =
      impl_->Write(&KvAsync::Delete, std::move(request), options);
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
  const Outcome<v1::PutIfAbsentResponse> outcome =
      impl_->Write(&KvAsync::PutIfAbsent, std::move(request), options);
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
  const Outcome<v1::CompareAndSetResponse> outcome =
      impl_->Write(&KvAsync::CompareAndSet, std::move(request), options);
  return Mapped<ConditionalReply>(outcome, DecodeConditional<v1::CompareAndSetResponse>);
}

Outcome<kv::TransactionResult> Client::Transact(const kv::Transaction& transaction,
                                                CallOptions options) {
  if (const absl::Status status = CheckEncodable(transaction); !status.ok()) {
    return NotDone{ErrorKind::kInvalid, std::string(status.message())};
  }
  const Outcome<v1::TxnResponse> outcome =
      impl_->Write(&KvAsync::Txn, EncodeTransaction(transaction), options);
  if (!outcome.done()) {
    return Mapped<kv::TransactionResult>(
        outcome, [](const v1::TxnResponse&) { return kv::TransactionResult(); });
  }
  absl::StatusOr<kv::TransactionResult> result = DecodeResponse(outcome.value());
  if (!result.ok()) {
    return Unknown{ErrorKind::kUnknown, std::string(result.status().message())};
  }
  return *std::move(result);
}

Outcome<Revision> Client::AdvanceRevision(Revision at_least, CallOptions options) {
  v1::AdvanceRevisionRequest request;
  request.set_revision(at_least.value);
  const Outcome<v1::AdvanceRevisionResponse> outcome =
      impl_->Ask(&KvAsync::AdvanceRevision, request, Repeated::kChangesNothing, options);
  return Mapped<Revision>(outcome, [](const v1::AdvanceRevisionResponse& response) {
    return Revision{response.header().revision()};
  });
}

Outcome<v1::SessionsResponse> Client::Sessions(CallOptions options) {
  return impl_->Ask(&KvAsync::Sessions, v1::SessionsRequest(), Repeated::kHasNoEffect, options);
}

Outcome<bool> Client::CloseSession(SessionId session, CallOptions options) {
  v1::CloseSessionRequest request;
  request.set_session_id(session.value);
  const Outcome<v1::CloseSessionResponse> outcome =
      impl_->Ask(&KvAsync::CloseSession, request, Repeated::kChangesNothing, options);
  return Mapped<bool>(outcome,
                      [](const v1::CloseSessionResponse& response) { return response.existed(); });
}

Outcome<v1::MembersResponse> Client::Members(CallOptions options) {
  return impl_->Ask(&ClusterAsync::Members, v1::MembersRequest(), Repeated::kHasNoEffect, options);
}

Outcome<v1::JoinClusterResponse> Client::JoinCluster(const v1::JoinClusterRequest& request,
                                                     CallOptions options) {
  return impl_->Ask(&ClusterAsync::JoinCluster, request, Repeated::kChangesNothing, options);
}

Outcome<v1::MembersResponse> Client::LeaveCluster(NodeId node, CallOptions options) {
  v1::LeaveClusterRequest request;
  request.set_node_id(node.value);
  return impl_->Ask(&ClusterAsync::LeaveCluster, request, Repeated::kActsAgain, options);
}

Outcome<v1::MembersResponse> Client::Promote(NodeId learner, CallOptions options) {
  v1::PromoteRequest request;
  request.set_node_id(learner.value);
  return impl_->Ask(&ClusterAsync::Promote, request, Repeated::kActsAgain, options);
}

Outcome<v1::MembersResponse> Client::Demote(NodeId voter, CallOptions options) {
  v1::DemoteRequest request;
  request.set_node_id(voter.value);
  return impl_->Ask(&ClusterAsync::Demote, request, Repeated::kActsAgain, options);
}

Outcome<v1::MembersResponse> Client::Replace(NodeId leaving, NodeId learner, CallOptions options) {
  v1::ReplaceRequest request;
  request.set_leaving_id(leaving.value);
  request.set_node_id(learner.value);
  return impl_->Ask(&ClusterAsync::Replace, request, Repeated::kActsAgain, options);
}

Outcome<v1::MembersResponse> Client::UpdateMember(const v1::UpdateMemberRequest& request,
                                                  CallOptions options) {
  return impl_->Ask(&ClusterAsync::UpdateMember, request, Repeated::kActsAgain, options);
}

Outcome<NodeId> Client::TransferLeadership(NodeId target, CallOptions options) {
  v1::TransferLeadershipRequest request;
  request.set_node_id(target.value);
  const Outcome<v1::TransferLeadershipResponse> outcome =
      impl_->Ask(&ClusterAsync::TransferLeadership, request, Repeated::kActsAgain, options);
  return Mapped<NodeId>(outcome, [](const v1::TransferLeadershipResponse& response) {
    return NodeId{response.node_id()};
  });
}

Outcome<v1::StatusResponse> Client::Status(const std::string& endpoint, CallOptions options) {
  return impl_->AskOnly(endpoint, &ClusterAsync::Status, v1::StatusRequest(), options);
}

}  // namespace lockstep::net
