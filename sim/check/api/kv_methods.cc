// The models of etcd's KV, Lock and Election services.

#include <algorithm>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "net/proto/etcd/election.pb.h"
#include "net/proto/etcd/lock.pb.h"
#include "server/node/rpc/method_table.h"
#include "sim/check/api/transaction.h"

namespace lockstep::sim {
namespace {
namespace kv_methods {

pb::TxnResponse Perform(ApiStep& step, const pb::TxnRequest& request) {
  const auto is_serializable = [](const pb::RequestOp& each) {
    return each.request_range().serializable();
  };
  step.may_be_stale = request.success_size() + request.failure_size() > 0 &&
                      std::ranges::all_of(request.success(), is_serializable) &&
                      std::ranges::all_of(request.failure(), is_serializable);
  RequireWellFormed(step, request);
  RequireKeySizes(step, request);
  RequireAuthorized(step, request);
  return ExecuteTxn(step, request);
}

pb::ResponseOp PerformOne(ApiStep& step, const pb::TxnRequest& request) {
  pb::TxnResponse response = Perform(step, request);
  return step.ok() ? std::move(*response.mutable_responses(0)) : pb::ResponseOp();
}

void Txn(ApiStep& step, const pb::TxnRequest& request, pb::TxnResponse& response) {
  response.MergeFrom(Perform(step, request));
}

void Range(ApiStep& step, const pb::RangeRequest& request, pb::RangeResponse& response) {
  pb::TxnRequest txn;
  *txn.add_success()->mutable_request_range() = request;
  response.MergeFrom(PerformOne(step, txn).response_range());
  if (step.store().bounds_replies() && request.revision() <= 0 && !request.range_end().empty() &&
      !step.store().CanRead(step.before.revision)) {
    step.Allow(ApiError::kReadInterrupted);  // a large response is read in pages
  }
}

void RangeStream(ApiStep& step, const pb::RangeRequest& request,
                 pb::RangeStreamResponse& response) {
  pb::TxnRequest txn;
  *txn.add_success()->mutable_request_range() = request;
  RequireWellFormed(step, txn);
  step.Require(request.sort_order() == pb::RangeRequest::NONE ||
                   (request.sort_order() == pb::RangeRequest::ASCEND &&
                    request.sort_target() == pb::RangeRequest::KEY),
               ApiError::kSortedStream);
  step.Require((request.min_mod_revision() | request.max_mod_revision() |
                request.min_create_revision() | request.max_create_revision()) == 0,
               ApiError::kFilteredStream);
  const pb::RangeResponse& observed = step.Observed(response).range_response();
  StampHeader(step, observed, *response.mutable_range_response());
  response.mutable_range_response()->MergeFrom(PerformOne(step, txn).response_range());
  if (!observed.kvs().empty()) {  // the later chunks are read at the revision of the first
    step.RequireReadable(static_cast<std::int64_t>(step.before.revision.value));
  }
}

void Put(ApiStep& step, const pb::PutRequest& request, pb::PutResponse& response) {
  pb::TxnRequest txn;
  *txn.add_success()->mutable_request_put() = request;
  response.MergeFrom(PerformOne(step, txn).response_put());
}

void DeleteRange(ApiStep& step, const pb::DeleteRangeRequest& request,
                 pb::DeleteRangeResponse& response) {
  pb::TxnRequest txn;
  *txn.add_success()->mutable_request_delete_range() = request;
  response.MergeFrom(PerformOne(step, txn).response_delete_range());
}

void Compact(ApiStep& step, const pb::CompactionRequest& request, pb::CompactionResponse&) {
  const Revision wanted{static_cast<std::uint64_t>(request.revision())};
  step.Require(request.revision() >= 0, ApiError::kCompacted);
  step.RequirePermission({{Need::kRoot}});
  step.RequireNoAlarm(kv::Compact());
  step.Require(wanted <= step.before.revision, ApiError::kFutureRevision);
  step.Require(wanted > step.before.compacted() || step.before.compacted() == Revision(),
               ApiError::kCompacted);
  step.Expect(step.after.compacted() == wanted, "the history is compacted at that revision");
}

// ---- Locks and elections

pb::RangeRequest OldestInQueue(const std::string& name) {
  pb::RangeRequest range;
  range.set_key(name + "/");
  range.set_range_end(name + "0");
  range.set_sort_order(pb::RangeRequest::ASCEND);
  range.set_sort_target(pb::RangeRequest::CREATE);
  return range;
}

// Returns the put that enters an empty queue. Without a lease, the member has first granted one of its choice.
pb::PutRequest Enter(ApiStep& step, const std::string& name, std::int64_t lease,
                     const std::string& value) {
  if (lease == 0) {
    const std::vector<kv::KeyValue> queue =
        KeysAt(step.store(), {name + "/", name + "0"}, step.after.revision);
    lease = queue.empty() ? 0 : ToProto(queue.front()).lease();
    step.Expect(lease != 0, "the key has a lease");
    step.RequirePermission({{Need::kUser}});
    step.RequireNoAlarm(kv::GrantLease());
    if (step.call.leader == NodeId()) {
      step.Allow(
          ApiError::kLeaseNotFound);  // a fault may delay the put until the lease has expired
    }
  }
  const auto digits = static_cast<std::uint64_t>(lease);
  pb::TxnRequest txn;
  pb::PutRequest& put = *txn.add_success()->mutable_request_put();
  put.set_key(absl::StrCat(name, lease < 0 ? "/-" : "/", absl::Hex(lease < 0 ? -digits : digits)));
  put.set_value(value);
  put.set_lease(lease);
  *txn.add_success()->mutable_request_range() = OldestInQueue(name);
  Perform(step, txn);
  return put;
}

void Lock(ApiStep& step, const v3lockpb::LockRequest& request, v3lockpb::LockResponse& response) {
  response.set_key(Enter(step, request.name(), request.lease(), "").key());
}

void Unlock(ApiStep& step, const v3lockpb::UnlockRequest& request, v3lockpb::UnlockResponse&) {
  pb::TxnRequest txn;
  txn.add_success()->mutable_request_delete_range()->set_key(request.key());
  Perform(step, txn);
}

void Campaign(ApiStep& step, const v3electionpb::CampaignRequest& request,
              v3electionpb::CampaignResponse& response) {
  const pb::PutRequest put = Enter(step, request.name(), request.lease(), request.value());
  v3electionpb::LeaderKey& leader = *response.mutable_leader();
  leader.set_name(request.name());
  leader.set_key(put.key());
  leader.set_rev(response.header().revision());
  leader.set_lease(put.lease());
}

pb::TxnRequest IfElected(ApiStep& step, const auto& request) {
  step.Require(request.has_leader(), ApiError::kNoLeaderKey);
  pb::TxnRequest txn;
  pb::Compare& compare = *txn.add_compare();
  compare.set_key(request.leader().key());
  compare.set_target(pb::Compare::CREATE);
  compare.set_create_revision(request.leader().rev());
  return txn;
}

void Proclaim(ApiStep& step, const v3electionpb::ProclaimRequest& request,
              v3electionpb::ProclaimResponse&) {
  pb::TxnRequest txn = IfElected(step, request);
  pb::PutRequest& put = *txn.add_success()->mutable_request_put();
  put.set_key(request.leader().key());
  put.set_value(request.value());
  put.set_lease(request.leader().lease());
  put.set_ignore_lease(put.lease() == 0);
  step.Require(Perform(step, txn).succeeded(), ApiError::kNotElected);
}

void Resign(ApiStep& step, const v3electionpb::ResignRequest& request,
            v3electionpb::ResignResponse&) {
  pb::TxnRequest txn = IfElected(step, request);
  txn.add_success()->mutable_request_delete_range()->set_key(request.leader().key());
  Perform(step, txn);
}

void Leader(ApiStep& step, const v3electionpb::LeaderRequest& request,
            v3electionpb::LeaderResponse& response) {
  pb::RangeResponse queue;
  Range(step, OldestInQueue(request.name()), queue);
  if (step.Require(!queue.kvs().empty(), ApiError::kNoElectionLeader)) {
    *response.mutable_kv() = queue.kvs(0);
  }
}

}  // namespace kv_methods
}  // namespace

std::vector<MethodModel> KvMethods() {
  return {
      {methods::kRange.path, kv_methods::Range},
      {methods::kRangeStream.path, kv_methods::RangeStream},
      {methods::kPut.path, kv_methods::Put},
      {methods::kDeleteRange.path, kv_methods::DeleteRange},
      {methods::kTxn.path, kv_methods::Txn},
      {methods::kCompact.path, kv_methods::Compact},
      {methods::kLock.path, kv_methods::Lock},
      {methods::kUnlock.path, kv_methods::Unlock},
      {methods::kCampaign.path, kv_methods::Campaign},
      {methods::kProclaim.path, kv_methods::Proclaim},
      {methods::kResign.path, kv_methods::Resign},
      {methods::kLeader.path, kv_methods::Leader},
  };
}

}  // namespace lockstep::sim
