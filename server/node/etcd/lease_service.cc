#include "server/node/etcd/lease_service.h"

#include <algorithm>
#include <cstdint>
#include <list>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <variant>

#include "server/node/etcd/errors.h"
#include "server/node/etcd/fields.h"

namespace lockstep::server::etcd {
namespace {

constexpr std::int64_t kSecond = Seconds(1).ns;
constexpr std::int64_t kTimeToLiveMax = 9'000'000'000;  // seconds

LeaseId LeaseIdOf(std::int64_t id) { return {static_cast<std::uint64_t>(id)}; }
std::int64_t ToInt(LeaseId id) { return static_cast<std::int64_t>(id.value); }
std::int64_t SecondsOf(Duration duration) { return duration.ns / kSecond; }

// Returns 1.5 election timeouts, rounded up to seconds. A lease must survive an election, since renewals need a leader.
std::int64_t TimeToLiveMin(const ServiceContext& node) {
  const std::int64_t ns = node.settings->replica().raft.election_timeout.ns * 3 / 2;
  return (ns + kSecond - 1) / kSecond;
}

absl::Status ServeGrant(CallPtr& call, const pb::LeaseGrantRequest& request, std::int64_t ttl_min) {
  if (request.ttl() > kTimeToLiveMax) {
    return Error(absl::StatusCode::kOutOfRange, "too large lease TTL");
  }
  const auto encode = [](UnaryCall& done, pb::LeaseGrantResponse* response) {
    const auto& granted = ResultOf<kv::LeaseGranted>(*done.reply);
    response->set_id(ToInt(granted.lease));
    response->set_ttl(SecondsOf(granted.time_to_live));
    Dispatcher& dispatcher = *done.node.dispatcher;
    if (done.trace && dispatcher.lease_holders().Add(granted.lease, *done.trace)) {
      dispatcher.Inspect(
          [&dispatcher](const Replica* replica) {
            dispatcher.lease_holders().PruneBy(replica);
            return false;
          },
          Duration());
    }
  };
  return Submit(call,
                kv::GrantLease{LeaseIdOf(request.id()), Seconds(std::max(request.ttl(), ttl_min))},
                RespondWith<pb::LeaseGrantResponse>(encode));
}

absl::Status ServeRevoke(CallPtr& call, const pb::LeaseRevokeRequest& request) {
  return Submit(call, kv::RevokeLease{LeaseIdOf(request.id())},
                RespondWith<pb::LeaseRevokeResponse>());
}

absl::Status ServeTimeToLive(CallPtr& call, const pb::LeaseTimeToLiveRequest& request) {
  const auto encode = [id = request.id()](UnaryCall& done, pb::LeaseTimeToLiveResponse* response)
      -> std::unique_ptr<rpc::MessageTail> {
    auto& read = std::get<ReadResult>(*done.reply);
    response->set_id(id);
    if (read.leases.empty()) {
      response->set_ttl(-1);
      return nullptr;
    }
    kv::LeaseInfo& lease = read.leases.front();
    // A follower's estimate of cluster time trails the leader's clock.
    const std::uint64_t left = std::min(lease.ends.value - std::min(lease.ends, read.now).value,
                                        static_cast<std::uint64_t>(lease.time_to_live.ns));
    response->set_ttl(static_cast<std::int64_t>(left / static_cast<std::uint64_t>(kSecond)));
    response->set_grantedttl(SecondsOf(lease.time_to_live));
    return RepeatedStrings(pb::LeaseTimeToLiveResponse::kKeysFieldNumber, std::move(lease.keys),
                           done.node.thresholds.encoded_piece_bytes);
  };
  return Submit(call,
                Read{.keys = {}, .lease = LeaseIdOf(request.id()), .without_keys = !request.keys()},
                RespondWith<pb::LeaseTimeToLiveResponse>(encode));
}

absl::Status ServeLeases(CallPtr& call, const pb::LeaseLeasesRequest&) {
  const auto encode = [](UnaryCall& done, pb::LeaseLeasesResponse*) {
    const auto serialize = [](const kv::LeaseInfo& lease) {
      pb::LeaseStatus status;
      status.set_id(ToInt(lease.lease));
      return status.SerializeAsString();
    };
    return RepeatedMessages(pb::LeaseLeasesResponse::kLeasesFieldNumber,
                            std::move(std::get<ReadResult>(*done.reply).leases), serialize,
                            done.node.thresholds.encoded_piece_bytes);
  };
  return Submit(call, Read{.keys = {}, .leases = true},
                RespondWith<pb::LeaseLeasesResponse>(encode));
}

}  // namespace

// A LeaseKeepAlive stream. Responses are sent in request order, except that one lease which waits for a stalled disk
// must not cost the client its other leases.
class LeaseService::KeepAlive final : public rpc::Exchange {
 public:
  KeepAlive(LeaseService* service, rpc::Client* client)
      : service_(*service),
        client_(*client),
        id_(service->streams_.Add(this)),
        unread_(&service->unread_responses_) {}
  ~KeepAlive() override { service_.streams_.Remove(id_); }

  void OnMessage(std::string message) override {
    pb::LeaseKeepAliveRequest request;
    if (!request.ParseFromString(message)) {
      End(MalformedRequest());
      return;
    }
    if (waiting_.size() >= kWaitingMax) {
      End(Error(Reason::kOverloaded));
      return;
    }
    waiting_.push_back(request.id());
    RenewWaiting();
  }

  bool accepts_messages() const override { return waiting_.empty(); }
  bool blocks_others() const override { return unread_.blocks_others(); }

  void OnWritable() override { SendReadyResponses(); }

  void OnHalfClosed() override {
    is_half_closed_ = true;
    SendReadyResponses();
  }

 private:
  // Only a transport without flow control can reach this limit.
  static constexpr std::size_t kWaitingMax = 100'000;
  // So many streams of a loop can have all their renewals in flight.
  static constexpr std::uint64_t kBusyStreamsMax = 8;
  // The cost of the stream covers so many bytes of unread responses.
  static constexpr std::size_t kCoveredBytes = 256;

  // The replica's thread only stores the reply. The port's thread does the rest, even if the stream has closed.
  struct Renewal {
    ~Renewal() {
      if (trace) {
        trace->Discard();  // it is finished, unless the node has stopped
      }
    }

    std::int64_t id = 0;
    Instant deadline;
    std::optional<RequestTrace> trace;
    std::optional<ReplyResult> reply;
    MemoryHold memory;
    bool is_done = false;  // until then, the dispatcher may use `trace` and `reply`
  };

  void RenewWaiting() {
    const ServiceContext& node = service_.node_;
    const MemoryLedger& ledger = node.dispatcher->memory();
    constexpr std::uint64_t kBytes = methods::kLeaseKeepAlive.cost.element_bytes;
    // Other requests queue behind the renewals on their way to the replica and back.
    const std::uint64_t all_bytes_max =
        kBusyStreamsMax * node.thresholds.renewals_in_flight * kBytes;
    const auto has_capacity = [&] {
      return service_.renewals_.charged_bytes() < all_bytes_max &&
             kBytes <= ledger.Available(MemoryAccount::kRequests);
    };
    // A stream whose client reads can always have one renewal in flight.
    while (!has_ended_ && !is_paused_ && !waiting_.empty() &&
           in_flight_.size() < node.thresholds.renewals_in_flight &&
           (in_flight_.empty() || has_capacity())) {
      const std::shared_ptr<Renewal>& renewal =
          in_flight_.emplace_back(std::make_shared<Renewal>());
      const Instant now = node.Now();
      renewal->id = waiting_.front();
      renewal->memory = MemoryHold(service_.renewals_, kBytes);
      renewal->deadline = now + node.thresholds.request_timeout;
      waiting_.pop_front();
      Renew(renewal, now);
    }
  }

  void Renew(const std::shared_ptr<Renewal>& renewal, Instant now) {
    RequestTrace& trace = renewal->trace.emplace(&service_.node_, peer_, now, 0);
    trace.kind = RequestKind::kLease;
    auto on_reply = [service = &service_, stream = id_, renewal = renewal](
                        ReplyResult&& reply, const MemoryHold&) mutable {
      renewal->reply = std::move(reply);
      service->run_([service, stream, replied = std::move(renewal)] {
        replied->trace->has_failed = ErrorOf(*replied->reply).has_value();
        replied->trace->Finish(service->node_.Now());
        if (KeepAlive* const open = service->streams_.Find(stream)) {
          open->OnReply(replied);
        }
      });
    };
    service_.batcher_.Submit({.body = kv::RenewLease{LeaseIdOf(renewal->id)},
                              .deadline = renewal->deadline,
                              .done = std::move(on_reply),
                              .forwards = true,
                              .waits_for_leader = true,
                              .credentials = client_.credentials(),
                              .client = client_id_,
                              .is_paced = true,
                              .trace = &trace,
                              .arrived = now});
  }

  void OnReply(const std::shared_ptr<Renewal>& renewal) {
    // Retry if the entry was lost in a leader change, or a snapshot hid its outcome.
    if (const auto* refusal = std::get_if<Refusal>(&*renewal->reply);
        refusal != nullptr &&
        (refusal->reason == Reason::kDropped || refusal->reason == Reason::kTimedOut) &&
        !has_ended_ && service_.node_.Now() < renewal->deadline) {
      Renew(renewal, service_.node_.Now());
      return;
    }
    renewal->is_done = true;
    last_done_ = std::max(last_done_, renewal->deadline);
    SendReadyResponses();
  }

  void SendReadyResponses() {
    const Duration patience = service_.node_.settings->replica().raft.election_timeout / 2;
    std::set<std::int64_t> overtaken;  // the responses for one lease keep their order
    for (auto each = in_flight_.begin(); each != in_flight_.end() && !has_ended_;) {
      const Renewal& renewal = **each;
      if (renewal.is_done && !overtaken.contains(renewal.id)) {
        SendResponse(renewal);
        each = in_flight_.erase(each);
      } else if (renewal.deadline + patience <= last_done_ || overtaken.contains(renewal.id)) {
        overtaken.insert(renewal.id);
        ++each;
      } else {
        break;
      }
    }
    ChargeUnread();
    RenewWaiting();
    if (is_half_closed_ && in_flight_.empty() && waiting_.empty()) {
      End(absl::OkStatus());
    }
  }

  // A stream without memory for its responses pauses until its client has read them. A buffer grows by doubling.
  void ChargeUnread() {
    const std::size_t waiting = client_.waiting_bytes();
    const std::size_t bytes = waiting > kCoveredBytes && client_.AwaitDelivery() ? 2 * waiting : 0;
    is_paused_ = bytes != 0 && (is_paused_ || !unread_.TryResize(bytes));
    unread_.Resize(bytes);
  }

  void SendResponse(const Renewal& renewal) {
    const std::optional<absl::Status> error = ErrorOf(*renewal.reply);
    if (error && !HasError(*renewal.reply, Reason::kLeaseNotFound)) {
      End(*error);
      return;
    }
    pb::LeaseKeepAliveResponse response;
    response.set_id(renewal.id);
    // A missing lease is reported as TTL 0, not as an error.
    if (!error) {
      const auto& renewed = ResultOf<kv::LeaseRenewed>(*renewal.reply);
      response.set_ttl(SecondsOf(renewed.time_to_live));
    }
    const ServiceContext& node = service_.node_;
    FillHeader(node, node.dispatcher->revision(), response.mutable_header());
    client_.Send(response);
  }

  void End(const absl::Status& status) {
    if (!std::exchange(has_ended_, true)) {
      client_.Finish(ToStatus(status));
    }
  }

  LeaseService& service_;
  rpc::Client& client_;
  const std::shared_ptr<const std::string> peer_ = std::make_shared<std::string>(client_.peer());
  const std::uint64_t id_;
  const std::uint64_t client_id_ = ClientIdOf(*peer_);
  // Many streams carry a single renewal, and even an empty std::deque allocates.
  std::list<std::int64_t> waiting_;  // lease IDs not yet submitted
  std::list<std::shared_ptr<Renewal>> in_flight_;
  Instant last_done_;  // the deadline of the latest request that is done
  rpc::BuiltMemory unread_;
  bool is_paused_ = false;
  bool is_half_closed_ = false;
  bool has_ended_ = false;
};

LeaseService::LeaseService(const ServiceContext* node, Batcher* batcher, RunOnPort run)
    : node_(*node),
      batcher_(*batcher),
      run_(std::move(run)),
      renewals_(&node->dispatcher->memory().meter(MemoryAccount::kRequests)),
      unread_responses_(&node->dispatcher->memory(), /*minimum_bytes=*/0) {}

RpcTable LeaseService::Rpcs() {
  return {
      {methods::kLeaseGrant, Unary(&ServeGrant, TimeToLiveMin(node_))},
      {methods::kLeaseRevoke, Unary(&ServeRevoke)},
      {methods::kLeaseTimeToLive, Unary(&ServeTimeToLive)},
      {methods::kLeaseLeases, Unary(&ServeLeases)},
      {methods::kLeaseKeepAlive,
       [this](rpc::Client* client) { return std::make_unique<KeepAlive>(this, client); }},
  };
}

}  // namespace lockstep::server::etcd
