#include "server/node/etcd/election_service.h"

#include <memory>
#include <string>
#include <utility>
#include <variant>

#include "net/proto/etcd/election.pb.h"
#include "server/node/etcd/errors.h"
#include "server/node/etcd/key_queue.h"
#include "server/node/etcd/kv_codec.h"
#include "storage/status.h"

namespace lockstep::server::etcd {
namespace {

using v3electionpb::LeaderKey;
using v3electionpb::LeaderResponse;

absl::Status ElectionError(const char* text) { return {absl::StatusCode::kUnknown, text}; }
absl::Status NotElected() { return ElectionError("election: not leader"); }

class Campaign final : public QueueCall {
 public:
  using QueueCall::QueueCall;

 private:
  void Start(const std::string& bytes) override {
    v3electionpb::CampaignRequest request;
    if (request.ParseFromString(bytes)) {
      Enter(std::move(*request.mutable_name()), request.lease(),
            std::move(*request.mutable_value()), true);
    } else {
      Fail(MalformedRequest());
    }
  }

  void OnAcquired(Revision now) override {
    v3electionpb::CampaignResponse response;
    FillHeader(node(), now, response.mutable_header());
    LeaderKey& leader = *response.mutable_leader();
    leader.set_name(name());
    leader.set_key(key());
    leader.set_rev(static_cast<std::int64_t>(created().value));
    leader.set_lease(lease());
    Succeed(response);
  }

  // etcd does not check this, and reports the client as the leader.
  absl::Status KeyLostError() const override { return NotElected(); }
};

absl::Status CheckLeaderKey(bool has_leader, const LeaderKey& leader) {
  if (!has_leader) {
    return ElectionError("\"leader\" field must be provided");
  }
  return leader.key().empty() ? NoKey() : absl::OkStatus();
}

Revision CreatedAt(const LeaderKey& leader) { return {static_cast<std::uint64_t>(leader.rev())}; }

struct Proclaim {
  static absl::StatusOr<RequestBody> Prepare(const v3electionpb::ProclaimRequest& request) {
    const LeaderKey& leader = request.leader();
    LOCKSTEP_RETURN_IF_ERROR(CheckLeaderKey(request.has_leader(), leader));
    // A leader's key always has a lease.
    kv::Transact proclaim;
    proclaim.transaction.conditions.push_back({.key = leader.key(),
                                               .target = kv::Target::kCreateRevision,
                                               .number = CreatedAt(leader).value});
    proclaim.transaction.then.emplace_back(
        kv::Put{.key = leader.key(),
                .value = request.value(),
                .without_previous = true,
                .lease = {static_cast<std::uint64_t>(leader.lease())},
                .keeps_lease = leader.lease() == 0});
    return RequestBody(std::move(proclaim));
  }
  static absl::Status FillResponse(const ReplyResult& reply, v3electionpb::ProclaimResponse*) {
    const auto& result = std::get<kv::TransactionResult>(std::get<kv::CommandResult>(reply));
    return result.succeeded ? absl::OkStatus() : NotElected();
  }
};

struct Resign {
  static absl::StatusOr<RequestBody> Prepare(const v3electionpb::ResignRequest& request) {
    LOCKSTEP_RETURN_IF_ERROR(CheckLeaderKey(request.has_leader(), request.leader()));
    return RequestBody(LeaveQueue(request.leader().key(), CreatedAt(request.leader())));
  }
  static absl::Status FillResponse(const ReplyResult&, v3electionpb::ResignResponse*) {
    return absl::OkStatus();
  }
};

struct Leader {
  static absl::StatusOr<RequestBody> Prepare(const v3electionpb::LeaderRequest& request) {
    return RequestBody(Read{.keys = {}, .range = OldestOf(request.name())});
  }
  static absl::Status FillResponse(const ReplyResult& reply, LeaderResponse* response) {
    const std::vector<kv::KeyValue>& found = std::get<ReadResult>(reply).range.found;
    if (found.empty()) {
      return ElectionError("election: no leader");
    }
    Encode(found.front(), response->mutable_kv());
    return absl::OkStatus();
  }
};

// Sends the leader's key and value whenever they change.
class Observe final : public ConcurrencyCall {
 public:
  using ConcurrencyCall::ConcurrencyCall;

 private:
  void Start(const std::string& bytes) override {
    v3electionpb::LeaderRequest request;
    if (request.ParseFromString(bytes)) {
      name_ = std::move(*request.mutable_name());
      ReadLeader();
    } else {
      Fail(MalformedRequest());
    }
  }

  void ReadLeader() {
    SubmitRead({.keys = {}, .range = OldestOf(name_)}, [this](const ReplyResult& reply) {
      const auto& read = std::get<ReadResult>(reply);
      const Revision from = read.revision.Next();
      if (read.range.found.empty()) {
        OutliveToken([this, from] { AwaitLeader(from); });
      } else {
        SendLeader(read.range.found.front(), read.revision);
        OutliveToken([this, from, key = read.range.found.front().key] { Follow(key, from); });
      }
    });
  }

  void AwaitLeader(Revision from) {
    Watch({.keys = QueueKeys(name_), .start = from, .without_deletes = true},
          [this](const WatchEvents*) { RereadLeader(); });
  }

  void Follow(const std::string& key, Revision from) {
    Watch({.keys = {key}, .start = from}, [this](const WatchEvents* batch) {
      if (batch == nullptr) {
        RereadLeader();
        return;
      }
      for (const std::shared_ptr<const WatchEvent>& event : batch->events) {
        if (event->is_delete) {
          RereadLeader();
          return;
        }
        SendLeader(event->key_value, batch->revision);
      }
    });
  }

  void RereadLeader() {
    StopWatching();
    ReadLeader();
  }

  void SendLeader(const kv::KeyValue& leader, Revision now) {
    LeaderResponse response;
    FillHeader(node(), now, response.mutable_header());
    Encode(leader, response.mutable_kv());
    Send(response);
  }

  std::string name_;
};

}  // namespace

void AddElection(MultiStepCalls* calls, rpc::Methods* methods) {
  using v3electionpb::LeaderRequest;
  using v3electionpb::ProclaimRequest;
  using v3electionpb::ProclaimResponse;
  using v3electionpb::ResignRequest;
  using v3electionpb::ResignResponse;
  rpc::Methods& all = *methods;
  all["/v3electionpb.Election/Campaign"] = MethodOf<Campaign>(calls);
  all["/v3electionpb.Election/Proclaim"] =
      MethodOf<SingleStepCall<ProclaimRequest, ProclaimResponse, Proclaim>>(calls);
  all["/v3electionpb.Election/Leader"] =
      MethodOf<SingleStepCall<LeaderRequest, LeaderResponse, Leader>>(calls);
  all["/v3electionpb.Election/Observe"] = MethodOf<Observe>(calls);
  all["/v3electionpb.Election/Resign"] =
      MethodOf<SingleStepCall<ResignRequest, ResignResponse, Resign>>(calls);
}

}  // namespace lockstep::server::etcd
