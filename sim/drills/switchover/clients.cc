#include "sim/drills/switchover/clients.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "net/client.h"
#include "net/status.h"
#include "server/node/rpc/method_table.h"
#include "sim/base/fail.h"
#include "sim/base/pick.h"
#include "sim/history/linearizability.h"

namespace lockstep::sim {
namespace {

namespace etcd_pb = etcdserverpb;

constexpr Duration kMovingCallTimeout = Seconds(1);

std::int64_t HistoryTime(SimTime time) { return (time - SimTime()).ns; }
Revision RevisionIn(const etcd_pb::ResponseHeader& header) {
  return {static_cast<std::uint64_t>(header.revision())};
}

void AddPut(const std::string& key, const std::string& value, std::int64_t lease,
            etcd_pb::TxnRequest* request) {
  etcd_pb::PutRequest& put = *request->add_success()->mutable_request_put();
  put.set_key(key);
  put.set_value(value);
  put.set_lease(lease);
}

}  // namespace

MovingClients::MovingClients(TwoClusters* clusters, const Random& random)
    : clusters_(*clusters),
      random_(random.Child(0)),
      process_(clusters->scheduler(), nullptr, random.Child(1)),
      transport_(clusters->calls(), process_, {}) {
  process_.Start([this] { UseRegisters(); });
  process_.Start([this] { clusters_.shape().has_etcd ? UseRegisters() : UseRegistersInSession(); });
  process_.Start([this] { WriteInBulk(); });
  process_.Start([this] { Administer(); });
  for (const std::int64_t first_id : {1000, 2000, 3000}) {
    process_.Start([this, first_id] { HoldLeases(first_id); });
  }
  process_.Start([this] { Watch(); });
}

// Members stop at a request's deadline, unless they are paused or it is delayed.
void MovingClients::AwaitRequests() { clusters_.RunFor(kMovingCallTimeout * 2); }

void MovingClients::ExpectLostWrites() {
  CheckHistory();
  has_lost_writes_ = true;
}

SimNode& MovingClients::ChooseMember() {
  const Site site = random_.Chance(1, 4) ? 1 - preferred_ : preferred_;
  return clusters_.AnyMember(limits.only_site.value_or(site), random_);
}

bool MovingClients::MayBeStale(const SimNode& node) const {
  return limits.etcd_may_be_stale && SiteOf(node) == 0;
}

void MovingClients::Rest(std::int64_t milliseconds_max) {
  do {
    process_.Sleep(Milliseconds(random_.Between(1, milliseconds_max) * (limits.is_slow ? 4 : 1)));
  } while (has_lost_writes_);
}

template <class Response>
std::optional<net::Error> MovingClients::Call(const SimNode& node, const std::string& method,
                                              const google::protobuf::MessageLite& request,
                                              Response* response) {
  const net::CallResult result =
      transport_.Call(node.addresses().client.ToString(), method, request.SerializeAsString(),
                      {.deadline = process_.Now() + kMovingCallTimeout});
  if (!result.status.ok()) {
    return net::ErrorOfEtcd(result.status);
  }
  response->ParseFromString(result.response);
  return std::nullopt;
}

std::size_t MovingClients::BeginOperation(std::int64_t client) {
  history::Operation& operation = history_.operations.emplace_back();
  operation.client = client;
  operation.called_at = HistoryTime(clusters_.now());
  operation.key = absl::StrCat("register-", random_.Below(2));
  operation.action = random_.Chance(1, 2) ? history::Action::kGet : history::Action::kPut;
  if (operation.action == history::Action::kPut) {
    operation.value = absl::StrCat("value-", history_.operations.size());
  }
  return history_.operations.size() - 1;
}

void MovingClients::EndOperation(std::size_t index, const std::optional<net::Error>& error,
                                 std::int64_t* client) {
  history::Operation& operation = history_.operations[index];
  if (error && !error->certain) {
    *client = ++last_client_;
    return;
  }
  operation.outcome = error ? history::Outcome::kFail : history::Outcome::kOk;
  operation.returned_at = HistoryTime(clusters_.now());
}

void MovingClients::CheckPut(const history::Operation& put, Revision revision) {
  const HistoryLedger::Entry* const entry = clusters_.ledger().At(revision);
  if (!has_lost_writes_ && (entry == nullptr || entry->changes.front().value != put.value)) {
    throw Violation("standby", Sentence("a put was acknowledged at revision ", revision,
                                        ", which is another change"));
  }
  acknowledged_ = std::max(acknowledged_, revision);
}

void MovingClients::UseRegisters() {
  for (std::int64_t client = ++last_client_;; Rest(200)) {
    const SimNode& node = ChooseMember();
    const SimTime began = clusters_.now();
    const bool was_stale = MayBeStale(node);
    const std::size_t index = BeginOperation(client);
    const history::Operation called = history_.operations[index];
    std::optional<net::Error> error;
    if (called.value) {
      etcd_pb::TxnRequest request;
      AddPut(called.key, *called.value, 0, &request);
      etcd_pb::TxnResponse response;
      if (!(error = Call(node, methods::kTxn.path, request, &response))) {
        CheckPut(called, RevisionIn(response.header()));
        preferred_ = SiteOf(node);
        last_write_.at(preferred_) = std::max(last_write_.at(preferred_), began);
      }
    } else {
      etcd_pb::RangeRequest request;
      request.set_key(called.key);
      request.set_serializable(random_.Chance(1, 4));
      etcd_pb::RangeResponse response;
      error = Call(node, methods::kRange.path, request, &response);
      history::Operation& read = history_.operations[index];
      read.linearizable = !request.serializable() && !was_stale && !MayBeStale(node);
      read.seen = response.kvs().empty() ? history::Value() : response.kvs(0).value();
      // Any read shows the key as of the revision that it names.
      history::Value expected;
      for (Revision each = RevisionIn(response.header()); !expected && each > Revision{1};
           each = each.Previous()) {
        const HistoryLedger::Entry* const entry = clusters_.ledger().At(each);
        if (entry == nullptr) {
          break;
        }
        expected =
            entry->changes.front().key == called.key ? entry->changes.front().value : std::nullopt;
      }
      if (!has_lost_writes_ && read.seen != expected) {
        throw Violation("standby", Sentence("machine ", node.number(), " returned ",
                                            history::Quote(read.seen), " for ", called.key,
                                            " at revision ", response.header().revision()));
      }
    }
    EndOperation(index, error, &client);
  }
}

// The library retries by itself, also at the other cluster, which does not know its session.
void MovingClients::UseRegistersInSession() {
  while (limits.only_site) {
    Rest(200);
  }
  net::ClientOptions options;
  for (const Site site : {Site{1}, Site{0}}) {
    std::ranges::copy(clusters_.Addresses(site), std::back_inserter(options.endpoints));
  }
  options.call_timeout = Seconds(3);
  options.attempt_timeout = kMovingCallTimeout;
  const std::unique_ptr<net::Client> library = *net::Client::Create(
      options, &process_, std::make_shared<SimTransport>(clusters_.calls(), process_, Caller{}));
  for (std::int64_t client = ++last_client_;; Rest(200)) {
    const std::size_t index = BeginOperation(client);
    const history::Operation called = history_.operations[index];
    if (called.value) {
      const net::Outcome<net::PutReply> put = library->Put(called.key, *called.value);
      if (put.done()) {
        CheckPut(called, put.value().revision);
      }
      EndOperation(index, put.error(), &client);
      continue;
    }
    const net::Outcome<net::GetReply> get = library->Get(called.key);
    if (get.done() && get.value().keys.front()) {
      history_.operations[index].seen = std::string(get.value().keys.front()->value.view());
    }
    EndOperation(index, get.error(), &client);
  }
}

// Makes revisions with many changes, some with more than etcd takes in one transaction.
void MovingClients::WriteInBulk() {
  const std::int64_t keys = Pick(random_, {6, 6, 20, 70});
  for (int round = 0;; ++round, Rest(keys * 15 + 300)) {
    etcd_pb::TxnRequest request;
    const std::uint64_t group = random_.Below(3);
    if (random_.Chance(1, 3)) {
      etcd_pb::DeleteRangeRequest& removal = *request.add_success()->mutable_request_delete_range();
      removal.set_key(absl::StrCat("bulk-", group));
      removal.set_range_end(absl::StrCat("bulk-", group + 1 + random_.Below(2)));
      if (random_.Chance(1, 2)) {
        AddPut("after-delete", "v", 0, &request);
      }
    } else {
      for (std::int64_t i = random_.Between(0, 3); i < keys; ++i) {
        AddPut(absl::StrCat("bulk-", group, "-", i), absl::StrCat(round), 0, &request);
      }
    }
    etcd_pb::TxnResponse response;
    Call(ChooseMember(), methods::kTxn.path, request, &response);
  }
}

void MovingClients::Administer() {
  const std::int64_t pause = Pick(random_, {1000, 5000});
  for (int round = 0;; ++round, Rest(pause)) {
    if (limits.changes_users && random_.Chance(1, 4)) {
      etcd_pb::AuthRoleAddRequest request;
      request.set_name(absl::StrCat("role-", round));
      etcd_pb::AuthRoleAddResponse response;
      const SimNode& node = ChooseMember();
      if (!Call(node, methods::kRoleAdd.path, request, &response) && !MayBeStale(node)) {
        roles_.push_back(request.name());
      }
    } else if (limits.compacts && acknowledged_ > Revision{4}) {
      etcd_pb::CompactionRequest request;
      request.set_revision(static_cast<std::int64_t>(acknowledged_.value - random_.Below(3)));
      compacted_ = std::max(compacted_, Revision{static_cast<std::uint64_t>(request.revision())});
      etcd_pb::CompactionResponse response;
      Call(ChooseMember(), methods::kCompact.path, request, &response);
    }
  }
}

void MovingClients::HoldLeases(std::int64_t first_id) {
  const std::int64_t holding_max = Pick(random_, {100, 2000, 10'000});
  for (std::int64_t id = first_id * 1000, round = 0;; ++round, Rest(200)) {
    const std::int64_t seconds = random_.Between(4, 9);
    Holding holding{id, Seconds(seconds), "", clusters_.now() + Seconds(seconds)};
    etcd_pb::LeaseGrantRequest grant;
    grant.set_id(id);
    grant.set_ttl(seconds);
    etcd_pb::LeaseGrantResponse granted;
    if (Call(ChooseMember(), methods::kLeaseGrant.path, grant, &granted)) {
      ++id;
      continue;
    }
    if (random_.Chance(2, 3)) {
      holding.key = absl::StrCat("leased-", first_id, "-", round);
      etcd_pb::TxnRequest put;
      AddPut(holding.key, "v", id, &put);
      etcd_pb::TxnResponse response;
      Call(ChooseMember(), methods::kTxn.path, put, &response);
    }
    bool is_alive = true;
    for (const SimTime end = clusters_.now() + Milliseconds(random_.Between(0, holding_max));
         is_alive && clusters_.now() < end;) {
      Rest(700);
      is_alive = KeepAlive(holding);
      CheckKeyOf(holding);
    }
    etcd_pb::LeaseRevokeRequest revoke;
    revoke.set_id(id);
    etcd_pb::LeaseRevokeResponse revoked;
    // An ID is granted again, with another TTL, only if no revocation can still arrive.
    if (!is_alive || random_.Chance(1, 3) ||
        Call(ChooseMember(), methods::kLeaseRevoke.path, revoke, &revoked)) {
      abandoned_.emplace_back(holding.key, clusters_.now());
      ++id;
    }
  }
}

bool MovingClients::KeepAlive(Holding& holding) {
  const SimNode& node = ChooseMember();
  const SimTime began = clusters_.now();
  const bool was_stale = MayBeStale(node);
  const Instant deadline = process_.Now() + kMovingCallTimeout;
  const std::unique_ptr<net::CallStream> stream = transport_.Open(
      node.addresses().client.ToString(), methods::kLeaseKeepAlive.path, {.deadline = deadline});
  etcd_pb::LeaseKeepAliveRequest request;
  request.set_id(holding.lease);
  stream->Write(request.SerializeAsString());
  const std::optional<std::string> bytes = stream->Read(deadline);
  etcd_pb::LeaseKeepAliveResponse response;
  if (!bytes || !response.ParseFromString(*bytes) || was_stale || MayBeStale(node) ||
      has_lost_writes_) {
    return true;
  }
  const Duration time_to_live = Seconds(response.ttl());
  if (time_to_live == Duration()) {
    if (clusters_.now() < holding.promised_until && !clusters_.shape().has_clock_faults) {
      throw Violation("standby",
                      Sentence("machine ", node.number(), " does not know lease ", holding.lease,
                               ", ", (holding.promised_until - clusters_.now()).ns / kMillion,
                               " ms before the end of its TTL"));
    }
    return false;
  }
  // A replay cannot shorten the TTL of a lease that has keys in etcd.
  const bool may_be_longer = clusters_.shape().has_etcd && SiteOf(node) == 0;
  if (time_to_live < holding.time_to_live ||
      (time_to_live > holding.time_to_live && !may_be_longer)) {
    throw Violation("standby", Sentence("machine ", node.number(), " renewed lease ", holding.lease,
                                        " for ", response.ttl(), " s, but its TTL is ",
                                        holding.time_to_live.ns / kMillion, " ms"));
  }
  CheckKeyOf(holding);
  holding.promised_until = began + holding.time_to_live;
  return true;
}

void MovingClients::CheckKeyOf(const Holding& holding) const {
  const std::optional<SimTime> deleted = clusters_.ledger().FirstDeleteOf(holding.key);
  if (deleted && *deleted < holding.promised_until && !clusters_.shape().has_clock_faults) {
    throw Violation("standby", Sentence("the key of lease ", holding.lease, " was deleted ",
                                        (holding.promised_until - *deleted).ns / kMillion,
                                        " ms before the end of its TTL"));
  }
}

void MovingClients::Watch() {
  for (;; process_.Sleep(Milliseconds(random_.Between(1, 200)))) {
    const SimNode& node = ChooseMember();
    const bool must_resume =
        SiteOf(node) == clusters_.ledger().author() && clusters_.ledger().HasData(node);
    const std::unique_ptr<net::CallStream> stream =
        transport_.Open(node.addresses().client.ToString(), methods::kWatch.path, {});
    etcd_pb::WatchRequest request;
    request.mutable_create_request()->set_key("a");
    request.mutable_create_request()->set_range_end("z");
    request.mutable_create_request()->set_start_revision(
        static_cast<std::int64_t>(next_watched_.value));
    stream->Write(request.SerializeAsString());
    const SimTime end = clusters_.now() + Seconds(has_lost_writes_ ? 60 : 3);
    etcd_pb::WatchResponse response;
    while (clusters_.now() < end && !response.canceled() &&
           limits.only_site.value_or(SiteOf(node)) == SiteOf(node)) {
      const std::optional<std::string> bytes =
          stream->Read(process_.Now() + Seconds(has_lost_writes_ ? 60 : 1));
      if (!bytes || !response.ParseFromString(*bytes)) {
        break;
      }
      CheckEvents(response);
    }
    if (response.compact_revision() == 0) {
      continue;
    }
    if (must_resume && !has_lost_writes_ && next_watched_ > compacted_) {
      throw Violation("standby",
                      Sentence("machine ", node.number(), " canceled a watch from revision ",
                               next_watched_, ", but no client has compacted beyond ", compacted_));
    }
    next_watched_ = std::max(next_watched_, compacted_);  // it reads the keys again
  }
}

void MovingClients::CheckEvents(const etcd_pb::WatchResponse& response) {
  for (int i = 0; i < response.events_size(); next_watched_ = next_watched_.Next()) {
    const HistoryLedger::Entry* const entry = clusters_.ledger().At(next_watched_);
    const auto matches = [&](const HistoryLedger::Change& change) {
      const mvccpb::KeyValue* const seen =
          i < response.events_size() ? &response.events(i++).kv() : nullptr;
      return seen != nullptr && std::cmp_equal(seen->mod_revision(), next_watched_.value) &&
             seen->key() == change.key && std::cmp_equal(seen->version(), change.version);
    };
    if (entry == nullptr || !std::ranges::all_of(entry->changes, matches)) {
      throw Violation("standby",
                      Sentence("a watcher that has resumed has not got the events of revision ",
                               next_watched_));
    }
  }
}

void MovingClients::CheckHistory() const {
  const absl::StatusOr<history::CheckReport> report = history::CheckLinearizability(history_);
  clusters_.Check(report.status());
  if (report->verdict == history::Verdict::kIllegal) {
    clusters_.Fail("linearizability", report->violations.front().text);
  }
}

void MovingClients::CheckRoles(const SimNode& node) const {
  kv::AuthInfo info;
  node.replica().machine().auth().Read({kv::AuthQuery::Kind::kRoles}, &info);
  for (const std::string& role : roles_) {
    if (std::ranges::find(info.names, role) == info.names.end()) {
      clusters_.Fail("standby", "the active cluster lacks ", role, ", which was added before");
    }
  }
}

bool MovingClients::HasAbandonedKey(const SimNode& node, SimTime time) const {
  return std::ranges::any_of(abandoned_, [&](const auto& each) {
    return each.second < time &&
           node.replica().machine().store().history().Find(each.first) != nullptr;
  });
}

}  // namespace lockstep::sim
