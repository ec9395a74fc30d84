#include "sim/program/request_info.h"

#include <google/protobuf/descriptor.h>

#include <algorithm>

#include "net/proto/etcd/election.pb.h"
#include "net/proto/etcd/lock.pb.h"
#include "net/proto/etcd/rpc.pb.h"
#include "net/proto/kv.pb.h"
#include "server/node/rpc/method_table.h"
#include "sim/program/key_pattern.h"
#include "sim/report/traced_transport.h"

namespace lockstep::sim {
namespace {

class RequestDecoder {
 public:
  template <class Request>
  static RequestInfo Decode(const std::string& bytes) {
    RequestDecoder decoder;
    if (Request request; request.ParseFromString(bytes)) {
      decoder.Add(request);
    }
    return std::move(decoder.info_);
  }

 private:
  using enum RequestKind;

  void Touch(RequestKind kind, const std::string& key, const std::string& end = "") {
    info_.kind = info_.kind == kWrite ? kWrite : kind;
    info_.ranges.push_back({key, end});
  }
  void Delete(const std::string& key, const std::string& end = "") {
    Touch(kWrite, key, end);
    info_.deletes.push_back({key, end});
  }
  void Lock(const std::string& name, std::int64_t lease) {
    Touch(kWrite, name);
    info_.lease = lease;
    info_.locks = info_.is_conditional = true;
  }
  void NameLease(std::int64_t lease) {
    info_.kind = kLease;
    info_.lease = lease;
  }

  void Add(const etcdserverpb::RangeRequest& range) {
    Touch(kRead, range.key(), range.range_end());
    info_.revision = range.revision();
    info_.reads.push_back({{range.key(), range.range_end()}, range.revision(), path_});
  }
  void Add(const etcdserverpb::PutRequest& put) {
    Touch(kWrite, put.key());
    info_.puts.emplace_back(put.key(), put.value());
    info_.lease = put.lease() != 0 ? put.lease() : info_.lease;
  }
  void Add(const etcdserverpb::DeleteRangeRequest& erase) {
    Delete(erase.key(), erase.range_end());
  }
  void AddBranch(const etcdserverpb::TxnRequest& txn, bool follows_success) {
    path_.push_back({follows_success});
    for (const etcdserverpb::RequestOp& operation :
         follows_success ? txn.success() : txn.failure()) {
      if (operation.has_request_range()) {
        Add(operation.request_range());
      } else if (operation.has_request_put()) {
        Add(operation.request_put());
      } else if (operation.has_request_delete_range()) {
        Add(operation.request_delete_range());
      } else if (operation.has_request_txn()) {
        Add(operation.request_txn());
      }
      ++path_.back().index;
    }
    path_.pop_back();
  }
  void Add(const etcdserverpb::TxnRequest& txn) {
    AddBranch(txn, /*follows_success=*/true);
    const std::size_t puts = info_.puts.size();
    const bool locks = info_.locks;
    AddBranch(txn, /*follows_success=*/false);
    info_.puts.resize(puts);
    info_.locks = locks;
    for (const etcdserverpb::Compare& compare : txn.compare()) {
      Touch(kRead, compare.key(), compare.range_end());
      info_.reads.push_back(
          {.keys = {compare.key(), compare.range_end()}, .path = path_, .is_comparison = true});
      info_.is_conditional = true;
      const bool is_absent =
          compare.result() == etcdserverpb::Compare::EQUAL &&
          compare.target() <= etcdserverpb::Compare::MOD &&
          (compare.version() | compare.create_revision() | compare.mod_revision()) == 0;
      info_.locks |=
          is_absent && info_.lease != 0 && puts > 0 && info_.puts[0].first == compare.key();
    }
  }
  void Add(const etcdserverpb::WatchRequest& watch) {
    if (watch.has_create_request()) {
      Touch(kWatch, watch.create_request().key(), watch.create_request().range_end());
      info_.revision = watch.create_request().start_revision();
      info_.is_conditional = !watch.create_request().filters().empty();
    }
  }
  void Add(const etcdserverpb::LeaseGrantRequest& grant) {
    NameLease(grant.id());
    info_.ttl_seconds = grant.ttl();
  }
  void Add(const etcdserverpb::LeaseRevokeRequest& revoke) { NameLease(revoke.id()); }
  void Add(const etcdserverpb::LeaseKeepAliveRequest& renewal) { NameLease(renewal.id()); }
  void Add(const v3lockpb::LockRequest& lock) { Lock(lock.name(), lock.lease()); }
  void Add(const v3lockpb::UnlockRequest& unlock) { Delete(unlock.key()); }
  void Add(const v3electionpb::CampaignRequest& campaign) {
    Lock(campaign.name(), campaign.lease());
  }
  void Add(const v3electionpb::ResignRequest& resign) { Delete(resign.leader().key()); }
  void Add(const v3electionpb::ProclaimRequest& proclaim) {
    Touch(kWrite, proclaim.leader().name());
    info_.is_conditional = true;
  }
  void Add(const v1::ExecuteRequest& execute) {
    info_ = Decode<etcdserverpb::TxnRequest>(execute.txn());
    info_.has_session = true;
  }

  RequestInfo info_;
  std::vector<RangeRead::Step> path_;  // to the current operation
};

bool HasChangedKeys(const etcdserverpb::TxnResponse& txn) {
  return std::ranges::any_of(txn.responses(), [](const etcdserverpb::ResponseOp& operation) {
    return operation.has_response_put() || operation.response_delete_range().deleted() != 0 ||
           HasChangedKeys(operation.response_txn());
  });
}

bool HasExecuted(const etcdserverpb::TxnResponse& outermost,
                 const std::vector<RangeRead::Step>& path) {
  const etcdserverpb::TxnResponse* txn = &outermost;
  for (const RangeRead::Step& step : path) {
    if (txn->succeeded() != step.follows_success || step.index >= txn->responses_size()) {
      return false;
    }
    txn = &txn->responses(step.index).response_txn();
  }
  return true;
}

}  // namespace

bool RequestInfo::Matches(const RequestTrigger& trigger) const {
  const auto has_prefix = [&](const kv::KeyRange& range) {
    return range.key.starts_with(trigger.prefix);
  };
  return (trigger.kind == RequestKind::kAny || trigger.kind == kind) &&
         (trigger.method.empty() || trigger.method == method) &&
         (trigger.key.empty() || MatchesPattern(key, trigger.key)) &&
         (trigger.prefix.empty() || std::ranges::any_of(ranges, has_prefix));
}

std::vector<RangeRead> RequestInfo::ReadsIn(const std::string& response) const {
  std::vector<RangeRead> done = reads;
  if (etcdserverpb::TxnResponse txn; method == "KV.Txn" && txn.ParseFromString(response)) {
    std::erase_if(done, [&txn, has_changed = HasChangedKeys(txn)](const RangeRead& read) {
      return !HasExecuted(txn, read.path) || (read.is_comparison && has_changed);
    });
  }
  return done;
}

Revision RevisionOfResponse(const std::string& response) {
  etcdserverpb::CompactionResponse only_header;
  return {only_header.ParseFromString(response)
              ? static_cast<std::uint64_t>(only_header.header().revision())
              : 0};
}

RequestInfo DecodeRequestInfo(std::string_view path, const std::string& request) {
  using Decoder = RequestDecoder;
  static constexpr std::pair<std::string_view, RequestInfo (*)(const std::string&)> kDecoders[] = {
      {methods::kRange.path, Decoder::Decode<etcdserverpb::RangeRequest>},
      {methods::kPut.path, Decoder::Decode<etcdserverpb::PutRequest>},
      {methods::kDeleteRange.path, Decoder::Decode<etcdserverpb::DeleteRangeRequest>},
      {methods::kTxn.path, Decoder::Decode<etcdserverpb::TxnRequest>},
      {methods::kWatch.path, Decoder::Decode<etcdserverpb::WatchRequest>},
      {methods::kLeaseGrant.path, Decoder::Decode<etcdserverpb::LeaseGrantRequest>},
      {methods::kLeaseRevoke.path, Decoder::Decode<etcdserverpb::LeaseRevokeRequest>},
      {methods::kLeaseKeepAlive.path, Decoder::Decode<etcdserverpb::LeaseKeepAliveRequest>},
      {methods::kLock.path, Decoder::Decode<v3lockpb::LockRequest>},
      {methods::kUnlock.path, Decoder::Decode<v3lockpb::UnlockRequest>},
      {methods::kCampaign.path, Decoder::Decode<v3electionpb::CampaignRequest>},
      {methods::kProclaim.path, Decoder::Decode<v3electionpb::ProclaimRequest>},
      {methods::kResign.path, Decoder::Decode<v3electionpb::ResignRequest>},
      {methods::kNativeExecute.path, Decoder::Decode<v1::ExecuteRequest>},
  };
  const auto* const found =
      std::ranges::find_if(kDecoders, [path](const auto& each) { return each.first == path; });
  RequestInfo info = found == std::end(kDecoders) ? RequestInfo() : found->second(request);
  info.method = TracedMethod(path).name();
  info.key = info.ranges.empty() ? "" : info.ranges.front().key;
  return info;
}

bool IsMethodName(const std::string& name) {
  const auto packages = {"etcdserverpb.", "v3lockpb.", "v3electionpb.", "lockstep.v1.",
                         "grpc.health.v1."};
  return std::ranges::any_of(packages, [&](const char* package) {
    return google::protobuf::DescriptorPool::generated_pool()->FindMethodByName(package + name) !=
           nullptr;
  });
}

}  // namespace lockstep::sim
