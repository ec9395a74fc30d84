#include <algorithm>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "net/proto/etcd/rpc.pb.h"
#include "sim/program/hints.h"
#include "sim/program/key_pattern.h"
#include "sim/trace/describe.h"
#include "sim/workload/user/user.h"

namespace lockstep::sim {
namespace {

// One repeat may come from another thread, which has not seen the error.
constexpr std::uint64_t kFutileRepeatsMin = 2;
// Requests that a silent connection has held arrive together, some of them after the first refusal.
constexpr Duration kBurstTime = Milliseconds(100);

std::string NameOfLease(std::int64_t lease) {
  return LeaseName({static_cast<std::uint64_t>(lease)});
}

}  // namespace

void StuckHints::Sent(std::uint64_t call, std::uint64_t connection, const RequestInfo& request,
                      const std::string& token) {
  if (request.kind != RequestKind::kAny || !pending_.contains(call)) {
    pending_[call] = {connection, request, token, scheduler_.now()};
  }
  if (unrepeated_ && unrepeated_->first.method == request.method &&
      (request.kind == RequestKind::kLease || unrepeated_->first.key == request.key)) {
    unrepeated_.reset();
  }
  if (request.method == "Auth.Authenticate") {
    last_login_ = scheduler_.now();
  }
  if (request.locks) {
    locks_[request.lease].insert(request.puts.empty() ? request.key + "/"
                                                      : request.puts.front().first);
  }
  if (request.is_keep_alive()) {
    renewals_[request.lease] = {call, connection};
  } else if (request.method == "Lease.LeaseRevoke" &&
             store_.leases().contains({static_cast<std::uint64_t>(request.lease)})) {
    revoked_.insert(request.lease);
  }
}

void StuckHints::Received(std::uint64_t call, const std::string& response) {
  const auto found = pending_.find(call);
  if (found == pending_.end()) {
    return;
  }
  const RequestInfo& request = found->second.request;
  if (request.is_keep_alive()) {
    if (const auto renewal = ParseAs<etcdserverpb::LeaseKeepAliveResponse>(response);
        renewal.ttl() <= 0) {
      CountFutile(call, NameOfLease(renewal.id()) + ", which has expired");
      renewals_[renewal.id()] = {call, found->second.connection, "reported the expiry"};
    }
  } else if (request.kind == RequestKind::kWatch) {
    if (ParseAs<etcdserverpb::WatchResponse>(response).compact_revision() != 0) {
      CountFutile(call, absl::StrCat("revision ", request.revision, ", which is compacted"));
    } else if (absl::StrContains(response, "etcdserver: invalid auth token")) {
      CountFutile(call, "a token that has expired", found->second.token);
    }
  } else if (!request.deletes.empty()) {
    deletions_.insert(RevisionOfResponse(response));
  }
}

void StuckHints::Ended(std::uint64_t call, const net::CallStatus& status) {
  const auto found = pending_.find(call);
  if (found == pending_.end()) {
    return;
  }
  const RequestInfo& request = found->second.request;
  if (absl::StrContains(status.text, "lease not found") && request.kind == RequestKind::kWrite) {
    CountFutile(call, NameOfLease(request.lease) + ", which has expired");
  } else if (absl::StrContains(status.text, "lease already exists")) {
    CountFutile(call, NameOfLease(request.lease) + ", which exists already");
  } else if (absl::StrContains(status.text, "revision has been compacted")) {
    CountFutile(call, absl::StrCat("revision ", request.revision, ", which is compacted"));
  } else if (absl::StrContains(status.text, "invalid auth token")) {
    CountFutile(call, "a token that has expired", found->second.token);
  }
  const bool has_failed = !status.ok() && status.code != absl::StatusCode::kCancelled;
  if (has_failed && request.kind != RequestKind::kWatch && !request.is_keep_alive()) {
    unrepeated_ = {
        request,
        {absl::StrCat(request.method, request.key.empty() ? "" : " of " + Quoted(request.key),
                      " failed with ", Quoted(status.text), ", and was not sent again"),
         {CallEvidence(call)}}};
  }
  if (has_failed && request.is_keep_alive()) {
    for (auto& [lease, renewal] : renewals_) {  // a stream may renew several leases
      if (renewal.call == call && renewal.outcome.empty()) {
        renewal.outcome = "ended with " + Quoted(status.text);
      }
    }
  }
  const bool registers =
      request.ttl_seconds != 0 || (request.lease != 0 && !request.puts.empty() && !request.locks);
  if (registers && !status.ok()) {
    last_failed_registration_ = {
        store_.revision(),
        {request.method + " failed with " + Quoted(status.text), {CallEvidence(call)}}};
  }
  pending_.erase(found);
}

void StuckHints::CountFutile(std::uint64_t call, const std::string& cause,
                             const std::string& token) {
  const Pending& pending = pending_.at(call);
  const auto [found, is_new] =
      futile_.try_emplace({cause, token}, Futile{.refused = scheduler_.now(),
                                                 .first_call = call,
                                                 .connection = pending.connection,
                                                 .method = pending.request.method});
  // Requests that were already in flight are no repeats.
  if (Futile& futile = found->second; !is_new && pending.sent > futile.refused + kBurstTime) {
    ++futile.repeats;
    futile.last_call = call;
    futile.connection = pending.connection;
    futile.method = pending.request.method;
  }
}

bool StuckHints::IsLockKey(const std::string& key, std::int64_t lease) const {
  const auto found = locks_.find(lease);
  return found != locks_.end() &&
         (found->second.contains(key) || found->second.contains(key.substr(0, key.rfind('/') + 1)));
}

std::map<std::string, std::deque<StuckHints::ExpiredKey>> StuckHints::FindUnreplacedKeys() const {
  std::map<std::string, std::deque<ExpiredKey>> expired;
  std::map<std::string, LeaseId> leases;  // of the keys that exist
  std::map<LeaseId, std::int64_t> predecessors;
  for (const ModelStore::Change& change : store_.changes()) {
    if (change.key_value && change.key_value->lease != LeaseId()) {
      const auto found = expired.find(PatternOfKey(change.key));
      if (!leases.contains(change.key) && found != expired.end() && !found->second.empty()) {
        predecessors[change.key_value->lease] = found->second.front().renewed;
        found->second.pop_front();
      }
      leases[change.key] = change.key_value->lease;
    } else if (const auto deleted = leases.extract(change.key); deleted && !change.key_value) {
      const auto lease = static_cast<std::int64_t>(deleted.mapped().value);
      const std::int64_t renewed =
          renewals_.contains(lease) ? lease : predecessors[deleted.mapped()];
      if (renewals_.contains(renewed) && !revoked_.contains(lease) &&
          !IsLockKey(change.key, lease) && !deletions_.contains(change.id.revision) &&
          !store_.leases().contains(deleted.mapped())) {
        expired[PatternOfKey(change.key)].push_back({&change, lease, renewed});
      }
    }
  }
  return expired;
}

void StuckHints::AddUnrepeatedCallTo(Findings* findings) const {
  if (unrepeated_.has_value()) {
    findings->notes.push_back(unrepeated_->second);
  }
}

void StuckHints::AddTo(Findings* findings) const {
  std::vector<Hint>& hints = findings->hints_after_failure;
  for (const auto& [cause, futile] : futile_) {
    if (hints.size() >= kHintsMax) {
      break;
    }
    if (futile.repeats >= kFutileRepeatsMin) {
      hints.push_back(
          {absl::StrCat("stuck client: ", clients_.NameOf(futile.connection), " repeats ",
                        futile.method, " with ", cause.first, "; it did so ", futile.repeats,
                        " times after the first refusal"),
           {CallEvidence(futile.first_call), CallEvidence(futile.last_call)}});
    } else if (!cause.second.empty() && last_login_ < futile.refused) {
      hints.push_back(
          {absl::StrCat("missing login: ", futile.method, " of ",
                        clients_.NameOf(futile.connection),
                        " was refused since its token had expired, and no login followed"),
           {CallEvidence(futile.first_call)}});
    }
  }
  for (const auto& [pattern, keys] : FindUnreplacedKeys()) {
    if (keys.empty() || hints.size() >= kHintsMax) {
      continue;
    }
    const auto& [deletion, lease, renewed] = keys.back();
    const auto& [call, connection, outcome] = renewals_.at(renewed);
    Hint& hint = hints.emplace_back(
        Hint{absl::StrCat("lost registration: ", Quoted(deletion->key), " of ",
                          clients_.NameOf(connection), kExpiredWithLease,
                          deletion->id.revision.value, ", and no such key was put again"),
             {CallEvidence(call), RevisionEvidence(deletion->id.revision)}});
    if (renewed != lease) {
      hint.text += "; that lease had replaced an expired one, and got no keep-alive";
    } else if (!outcome.empty()) {
      hint.text += "; its last keep-alive " + outcome;
    }
    // A client may give its lease up just before it expires.
    if (const auto& [revision, attempt] = last_failed_registration_;
        revision.Next() >= deletion->id.revision) {
      hint.text += "; the last attempt ended when " + attempt.text;
      hint.evidence.insert(hint.evidence.end(), attempt.evidence.begin(), attempt.evidence.end());
    }
  }
}

}  // namespace lockstep::sim
