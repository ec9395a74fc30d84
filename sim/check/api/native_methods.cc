// The model of lockstep.v1.Kv. It expresses each read and write as a transaction of etcd's API.

#include <algorithm>
#include <cstdint>
#include <string>

#include "server/node/rpc/method_table.h"
#include "sim/check/api/transaction.h"

namespace lockstep::sim {
namespace {
namespace native_methods {

void RequireValid(ApiStep& step, bool holds) { step.Require(holds, ApiError::kInvalid); }

void RequireValidSession(ApiStep& step, const v1::Session& session) {
  RequireValid(step, session.id() != 0 && session.acknowledged() < session.sequence());
}

// A follower that does not forward may still deny the request.
void RequireRoute(ApiStep& step, bool forwards) {
  if (!forwards && step.call.leader != step.call.member) {
    step.Allow(ApiError::kNotLeader);
    step.Expect(step.call.leader == NodeId(), "a follower refuses it");
  }
}

pb::TxnResponse Commit(ApiStep& step, const pb::TxnRequest& txn, const v1::Session& session,
                       bool forwards) {
  RequireKeySizes(step, txn);
  RequireRoute(step, forwards);
  step.RequirePermission({{session.id() == 0 ? Need::kValidToken : Need::kUser}});
  RequireAuthorized(step, txn);
  if (const SessionId id{session.id()}; id != SessionId()) {
    const Reference& reference = step.before.reference;
    if (std::ranges::none_of(reference.sessions(),
                             [id](const kv::SessionInfo& each) { return each.id == id; })) {
      step.Allow(ApiError::kUnknownSession);
    }
    step.Expect(reference.ExecutedInSession(id, session.sequence()) != nullptr,
                "it was executed in its session");
  }
  return ExecuteTxn(step, txn);
}

v1::KeyValue ToNative(const mvccpb::KeyValue& key) {
  v1::KeyValue native;
  native.set_key(key.key());
  native.set_value(key.value());
  native.set_create_revision(static_cast<std::uint64_t>(key.create_revision()));
  native.set_mod_revision(static_cast<std::uint64_t>(key.mod_revision()));
  native.set_version(static_cast<std::uint64_t>(key.version()));
  native.set_lease(key.lease());
  return native;
}

v1::OperationResult ToNative(const pb::ResponseOp& response) {
  v1::OperationResult result;
  if (response.has_response_range()) {
    v1::GetResult& get = *result.mutable_get();
    for (const mvccpb::KeyValue& key : response.response_range().kvs()) {
      *get.mutable_found() = ToNative(key);
    }
  } else if (response.has_response_put()) {
    v1::OperationResult::Put& put = *result.mutable_put();
    if (response.response_put().has_prev_kv()) {
      *put.mutable_previous() = ToNative(response.response_put().prev_kv());
    }
  } else {
    v1::OperationResult::Delete& removal = *result.mutable_delete_();
    for (const mvccpb::KeyValue& key : response.response_delete_range().prev_kvs()) {
      *removal.mutable_previous() = ToNative(key);
    }
  }
  return result;
}

pb::Compare ToEtcd(ApiStep& step, const v1::Condition& condition) {
  pb::Compare compare;
  compare.set_key(condition.key());
  pb::Compare::CompareResult result = pb::Compare::EQUAL;
  RequireValid(step, pb::Compare::CompareResult_Parse(
                         v1::Condition::Comparison_Name(condition.comparison()), &result));
  compare.set_result(result);
  const auto number =
      static_cast<std::int64_t>(std::min<std::uint64_t>(condition.number(), INT64_MAX));
  if (condition.target() == v1::Condition::VALUE) {
    compare.set_target(pb::Compare::VALUE);
    compare.set_value(condition.value());
  } else if (condition.target() == v1::Condition::CREATE_REVISION) {
    compare.set_target(pb::Compare::CREATE);
    compare.set_create_revision(number);
  } else if (condition.target() == v1::Condition::MOD_REVISION) {
    compare.set_target(pb::Compare::MOD);
    compare.set_mod_revision(number);
  } else {
    RequireValid(step, condition.target() == v1::Condition::VERSION);
    compare.set_version(number);
  }
  return compare;
}

pb::RequestOp ToEtcd(ApiStep& step, const v1::Operation& operation) {
  pb::RequestOp request;
  if (operation.has_get()) {
    request.mutable_request_range()->set_key(operation.get().key());
  } else if (operation.has_put()) {
    request.mutable_request_put()->set_key(operation.put().key());
    request.mutable_request_put()->set_value(operation.put().value());
    request.mutable_request_put()->set_prev_kv(!operation.put().without_previous());
  } else {
    RequireValid(step, operation.has_delete_());
    request.mutable_request_delete_range()->set_key(operation.delete_().key());
    request.mutable_request_delete_range()->set_prev_kv(true);
  }
  return request;
}

void Txn(ApiStep& step, const v1::TxnRequest& request, v1::TxnResponse& response) {
  pb::TxnRequest txn;
  for (const v1::Condition& condition : request.conditions()) {
    *txn.add_compare() = ToEtcd(step, condition);
  }
  for (const v1::Operation& operation : request.then()) {
    *txn.add_success() = ToEtcd(step, operation);
  }
  for (const v1::Operation& operation : request.otherwise()) {
    *txn.add_failure() = ToEtcd(step, operation);
  }
  RequireValid(step, std::max({txn.compare_size(), txn.success_size(), txn.failure_size()}) <=
                         kApiOperationsMax);
  if (request.has_session()) {
    RequireValidSession(step, request.session());
  }
  const pb::TxnResponse result = Commit(step, txn, request.session(), request.session().forward());
  response.set_succeeded(result.succeeded());
  for (const pb::ResponseOp& each : result.responses()) {
    *response.add_results() = ToNative(each);
  }
}

// Runs a transaction with one operation in each branch, in the session of `request`.
v1::OperationResult CommitOne(ApiStep& step, const auto& request, v1::TxnRequest& txn) {
  if (request.has_session()) {
    *txn.mutable_session() = request.session();
  }
  v1::TxnResponse response;
  Txn(step, txn, response);
  return step.ok() ? response.results(0) : v1::OperationResult();
}

v1::TxnRequest PutOf(const auto& request, bool without_previous) {
  v1::TxnRequest txn;
  v1::Operation::Put& put = *txn.add_then()->mutable_put();
  put.set_key(request.key());
  put.set_value(request.value());
  put.set_without_previous(without_previous);
  return txn;
}

void Put(ApiStep& step, const v1::PutRequest& request, v1::PutResponse& response) {
  v1::TxnRequest txn = PutOf(request, request.without_previous());
  if (const v1::OperationResult result = CommitOne(step, request, txn);
      result.put().has_previous()) {
    *response.mutable_previous() = result.put().previous();
  }
}

void Delete(ApiStep& step, const v1::DeleteRequest& request, v1::DeleteResponse& response) {
  v1::TxnRequest txn;
  txn.add_then()->mutable_delete_()->set_key(request.key());
  if (const v1::OperationResult result = CommitOne(step, request, txn);
      result.delete_().has_previous()) {
    *response.mutable_previous() = result.delete_().previous();
  }
}

// Without `expected`, the key must be absent.
void PutIf(ApiStep& step, const auto& request, const std::string* expected, auto& response) {
  v1::TxnRequest txn = PutOf(request, /*without_previous=*/true);
  txn.add_otherwise()->mutable_get()->set_key(request.key());
  v1::Condition& condition = *txn.add_conditions();
  condition.set_key(request.key());
  condition.set_comparison(v1::Condition::EQUAL);
  condition.set_target(expected == nullptr ? v1::Condition::VERSION : v1::Condition::VALUE);
  condition.set_value(expected == nullptr ? "" : *expected);
  const v1::OperationResult result = CommitOne(step, request, txn);
  response.set_succeeded(result.has_put());
  if (result.get().has_found()) {
    *response.mutable_current() = result.get().found();
  }
}

void PutIfAbsent(ApiStep& step, const v1::PutIfAbsentRequest& request,
                 v1::PutIfAbsentResponse& response) {
  PutIf(step, request, nullptr, response);
}

void CompareAndSet(ApiStep& step, const v1::CompareAndSetRequest& request,
                   v1::CompareAndSetResponse& response) {
  PutIf(step, request, request.has_expected() ? &request.expected() : nullptr, response);
}

void Execute(ApiStep& step, const v1::ExecuteRequest& request, v1::ExecuteResponse& response) {
  if (request.ByteSizeLong() == 0) {
    return;  // a probe for the method
  }
  pb::TxnRequest txn;
  RequireValidSession(step, request.session());
  RequireValid(step, txn.ParseFromString(request.txn()));
  RequireWellFormed(step, txn);
  pb::TxnResponse result = Commit(step, txn, request.session(), /*forwards=*/true);
  pb::TxnResponse observed;
  step.Expect(
      observed.ParseFromString(step.Observed(response).txn()) && observed.header().member_id() != 0,
      "`txn` is the response of a member");
  StampHeader(step, observed, result);
  response.set_txn(result.SerializeAsString());
}

// sim/check/kv/reads.cc bounds the staleness of the weaker levels.
void RequireConsistency(ApiStep& step, const auto& request) {
  step.may_be_stale = request.consistency() != v1::GetRequest::LINEARIZABLE;
  RequireValid(step, v1::GetRequest::Consistency_IsValid(request.consistency()));
  RequireValid(step, request.consistency() == v1::GetRequest::BOUNDED_STALENESS
                         ? request.max_age_ms() > 0 && request.max_age_ms() <= INT64_MAX / 1'000'000
                         : request.max_age_ms() == 0);
}

void Get(ApiStep& step, const v1::GetRequest& request, v1::GetResponse& response) {
  RequireConsistency(step, request);
  RequireValid(step, !request.keys().empty() && request.keys_size() <= kApiOperationsMax);
  pb::TxnRequest txn;
  for (const std::string& key : request.keys()) {
    txn.add_success()->mutable_request_range()->set_key(key);
  }
  RequireKeySizes(step, txn);
  RequireAuthorized(step, txn);
  const pb::TxnResponse result = ExecuteTxn(step, txn);
  for (const pb::ResponseOp& each : result.responses()) {
    *response.add_results() = ToNative(each).get();
  }
}

void AdvanceRevision(ApiStep& step, const v1::AdvanceRevisionRequest& request,
                     v1::AdvanceRevisionResponse&) {
  const Revision wanted{request.revision()};
  RequireValid(step, wanted.value <= std::uint64_t{1} << 46);
  RequireRoute(step, request.forward());
  step.RequirePermission({{Need::kRoot}});
  step.RequireNoAlarm(kv::Compact());
  step.Expect(step.after.revision == std::max(step.before.revision, wanted) &&
                  step.after.compacted() == std::max(step.before.compacted(), wanted),
              "the revision has advanced");
}

void OpenSession(ApiStep& step, const v1::OpenSessionRequest& request,
                 v1::OpenSessionResponse& response) {
  constexpr std::int64_t kWeekMs = 604'800'000;
  RequireValid(step, request.time_to_live_ms() > 0 && request.time_to_live_ms() <= kWeekMs &&
                         request.owner().size() <= 255);
  RequireRoute(step, request.forward());
  step.RequirePermission({{Need::kUser}});
  step.ExpectResult<kv::SessionOpened>();
  response.mutable_header()->clear_revision();
  response.set_session_id(step.after.index.value +
                          step.after.reference.ScalarsAt(step.after.index).number_offset);
  for (const kv::SessionInfo& each : step.after.reference.sessions()) {
    step.Expect(each.id.value != response.session_id() ||
                    each.time_to_live.ns / 1'000'000 == request.time_to_live_ms(),
                "the session has the requested TTL");
  }
}

// REQUIRES: the session is the sender's, or does not exist.
void CloseSession(ApiStep& step, const v1::CloseSessionRequest& request,
                  v1::CloseSessionResponse& response) {
  RequireValid(step, request.session_id() != 0);
  RequireRoute(step, request.forward());
  step.RequirePermission({{Need::kUser}});
  response.mutable_header()->clear_revision();
  if (const auto* const closed = step.ExpectResult<kv::SessionClosed>()) {
    response.set_existed(closed->existed);
  }
  for (const kv::SessionInfo& each : step.after.reference.sessions()) {
    step.Expect(each.id.value != request.session_id(), "the session is closed");
  }
}

// The reference model keeps no history of sessions, so their counters are compared only at the last entry.
void Sessions(ApiStep& step, const v1::SessionsRequest&, v1::SessionsResponse& response) {
  step.RequirePermission({{Need::kRoot}});
  response.set_sessions_max(10'000);
  if (step.after.index != step.after.reference.last_index()) {
    *response.mutable_sessions() = step.Observed(response).sessions();
    return;
  }
  for (const kv::SessionInfo& each : step.after.reference.sessions()) {
    v1::SessionInfo& session = *response.add_sessions();
    const auto& [id, owner, time_to_live, idle, replies, reply_bytes] = each;
    session.set_session_id(id.value);
    session.set_owner(owner);
    session.set_time_to_live_ms(time_to_live.ns / 1'000'000);
    session.set_idle_ms(idle.ns / 1'000'000);
    session.set_replies(replies);
    session.set_reply_bytes(reply_bytes);
  }
}

// REQUIRES: the nodes host no state machine of that name. Only a caller with a permission may learn that.
void RefuseInvocation(ApiStep& step, const std::string& machine,
                      std::initializer_list<Need::Kind> kinds) {
  for (const Need::Kind kind : kinds) {
    step.RequirePermission({{kind, {RowPrefixOf(machine), RowsEndOf(machine)}}});
  }
  RequireValid(step, false);
}

void Apply(ApiStep& step, const v1::ApplyRequest& request, v1::ApplyResponse&) {
  if (request.has_session()) {
    RequireValidSession(step, request.session());
  }
  RequireValid(step, !request.machine().empty() && request.machine().size() <= 64);
  RequireRoute(step, request.session().forward());
  RefuseInvocation(step, request.machine(), {Need::kWrite, Need::kRead});
}

void Query(ApiStep& step, const v1::QueryRequest& request, v1::QueryResponse&) {
  RequireConsistency(step, request);
  RequireValid(step, !request.machine().empty() && request.machine().size() <= 64);
  step.may_be_stale =
      true;  // a member that knows of no authentication refuses it without asking the leader
  RefuseInvocation(step, request.machine(), {Need::kRead});
}

}  // namespace native_methods
}  // namespace

std::vector<MethodModel> NativeMethods() {
  return {
      {methods::kNativePut.path, native_methods::Put},
      {methods::kNativeGet.path, native_methods::Get},
      {methods::kNativeDelete.path, native_methods::Delete},
      {methods::kNativePutIfAbsent.path, native_methods::PutIfAbsent},
      {methods::kNativeCompareAndSet.path, native_methods::CompareAndSet},
      {methods::kNativeTxn.path, native_methods::Txn},
      {methods::kNativeExecute.path, native_methods::Execute},
      {methods::kNativeOpenSession.path, native_methods::OpenSession},
      {methods::kNativeCloseSession.path, native_methods::CloseSession},
      {methods::kNativeSessions.path, native_methods::Sessions},
      {methods::kNativeAdvanceRevision.path, native_methods::AdvanceRevision},
      {methods::kNativeApply.path, native_methods::Apply},
      {methods::kNativeQuery.path, native_methods::Query},
  };
}

}  // namespace lockstep::sim
