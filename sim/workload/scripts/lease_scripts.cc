#include <algorithm>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "sim/base/fail.h"
#include "sim/base/pick.h"
#include "sim/workload/scripts/scripts.h"

namespace lockstep::sim {
namespace {

constexpr Property kLeaseProperty = "etcd-api";
constexpr std::int64_t kLeaseTtlMax = 9'000'000'000;

// Returns the lease's TTL in seconds, or 0 if it does not exist. No ID is granted twice, so it cannot reappear.
std::int64_t TtlOf(const User& user, std::int64_t id) {
  const auto& leases = user.store().leases();
  const auto found = leases.find({static_cast<std::uint64_t>(id)});
  return found == leases.end() ? 0 : found->second.time_to_live.ns / Seconds(1).ns;
}

// Returns the end of a sentence that describes a lease's committed state.
std::string LeaseState(std::int64_t ttl) {
  return ttl == 0 ? " did not exist" : absl::StrCat(" existed with a TTL of ", ttl, " s");
}

// Fails with `words`. The evidence includes the grant or last renewal of lease `id`, if it still exists.
template <class... Words>
[[noreturn]] void FailOnLease(const User& user, std::int64_t id, const Words&... words) {
  const auto found = user.store().leases().find({static_cast<std::uint64_t>(id)});
  std::vector<Evidence> evidence;
  if (found != user.store().leases().end()) {
    evidence.push_back(when::Executed(found->second.entry));
  }
  user.Fail(kLeaseProperty, Sentence(words...), evidence);
}

void Revoke(User& user) {
  pb::LeaseRevokeRequest request;
  request.set_id(user.DrawLease());
  const bool existed = TtlOf(user, request.id()) != 0;
  const auto called = user.Call<pb::LeaseRevokeResponse>(
      user.DrawMember(), "/etcdserverpb.Lease/LeaseRevoke", request);
  if (!called.ok() && called.error != EtcdError::kLeaseNotFound) {
    user.CheckUnavailable(called, request);
    return;
  }
  if ((!existed && called.ok()) || TtlOf(user, request.id()) != 0) {
    FailOnLease(user, request.id(), called.ok() ? "revoked lease " : "got \"not found\" for lease ",
                request.id(), ", but it", LeaseState(TtlOf(user, request.id())));
  }
}

void QueryTimeToLive(User& user) {
  pb::LeaseTimeToLiveRequest request;
  request.set_id(user.DrawLease());
  request.set_keys(user.OneIn(2));
  const std::int64_t granted = TtlOf(user, request.id());
  const auto called = user.Call<pb::LeaseTimeToLiveResponse>(
      user.DrawMember(), "/etcdserverpb.Lease/LeaseTimeToLive", request);
  if (!called.ok()) {
    user.CheckUnavailable(called, request);
    return;
  }
  const pb::LeaseTimeToLiveResponse& response = called.response;
  const Revision revision = user.CheckHeader(called.start, response.header(), true);
  std::vector<std::string> keys;
  for (const kv::KeyValue& key : KeysAt(user.store(), {"a", std::string(kv::kNoEnd)}, revision)) {
    if (request.keys() && key.lease.value == static_cast<std::uint64_t>(request.id())) {
      keys.push_back(key.key);
    }
  }
  const bool is_right = response.ttl() == -1 ? TtlOf(user, request.id()) == 0
                                             : granted != 0 && response.grantedttl() == granted &&
                                                   response.ttl() >= 0 && response.ttl() <= granted;
  if (!is_right) {
    FailOnLease(user, request.id(), "got a remaining TTL of ", response.ttl(), " s out of ",
                response.grantedttl(), " s for lease ", request.id(), ", but it",
                LeaseState(granted));
  }
  if (response.id() != request.id() || !std::ranges::equal(keys, response.keys())) {
    FailOnLease(user, request.id(), "got the keys [", absl::StrJoin(response.keys(), ", "),
                "] of lease ", response.id(), ", but lease ", request.id(), " had [",
                absl::StrJoin(keys, ", "), "] at revision ", revision);
  }
}

void ListLeases(User& user) {
  std::vector<std::pair<std::int64_t, bool>> known;  // lease IDs, and whether each existed
  for (const LeaseId lease : user.world.leases) {
    const auto id = static_cast<std::int64_t>(lease.value);
    known.emplace_back(id, TtlOf(user, id) != 0);
  }
  const pb::LeaseLeasesRequest request;
  const auto called = user.Call<pb::LeaseLeasesResponse>(
      user.DrawMember(), "/etcdserverpb.Lease/LeaseLeases", request);
  if (!called.ok()) {
    user.CheckUnavailable(called, request);
    return;
  }
  const auto& listed = called.response.leases();
  for (const auto& [id, existed] : known) {
    const bool is_listed = std::ranges::any_of(
        listed, [id = id](const pb::LeaseStatus& each) { return each.id() == id; });
    if (is_listed ? !existed : TtlOf(user, id) != 0) {
      FailOnLease(user, id, "got a list of leases ", is_listed ? "with" : "without", " lease ", id,
                  ", but it", LeaseState(TtlOf(user, id)));
    }
  }
}

// Responses come in the order of the requests, and the stream ends after the last.
void KeepAlive(User& user) {
  const CallStart start = user.Begin(user.DrawMember());
  const std::unique_ptr<net::CallStream> stream =
      user.Open(start.member, "/etcdserverpb.Lease/LeaseKeepAlive");
  std::vector<std::pair<std::int64_t, std::int64_t>> sent;  // IDs and their TTLs
  pb::LeaseKeepAliveRequest request;
  for (std::int64_t left = user.random.Between(1, 4); left > 0; --left) {
    request.set_id(user.DrawLease());
    sent.emplace_back(request.id(), TtlOf(user, request.id()));
    stream->Write(request.SerializeAsString());
  }
  stream->CloseWrites();
  std::size_t count = 0;
  for (pb::LeaseKeepAliveResponse response; User::Read(*stream, user.Deadline(), &response);
       ++count) {
    user.CheckHeader(start, response.header(), false);
    user.Require(count < sent.size() && response.id() == sent[count].first, kLeaseProperty, start,
                 "a keep-alive response is not for the next request", response);
    if (response.ttl() == 0 ? TtlOf(user, response.id()) != 0
                            : response.ttl() != sent[count].second) {
      FailOnLease(user, response.id(), "got a keep-alive response with a TTL of ", response.ttl(),
                  " s for lease ", response.id(), ", but it", LeaseState(sent[count].second));
    }
  }
  if (const std::optional<net::CallStatus>& status = stream->status(); !status.has_value()) {
    user.Require(!user.MustProgress(start), "progress", start, "no response to", request);
  } else if (status->ok()) {
    user.Require(count == sent.size(), kLeaseProperty, start,
                 "the stream ends without a response to", request);
  } else {
    user.CheckUnavailable(start, *status, Classify(*status), request);
  }
}

}  // namespace

std::int64_t GrantLease(User& user, std::int64_t id, std::int64_t ttl) {
  pb::LeaseGrantRequest request;
  request.set_id(id);
  request.set_ttl(ttl);
  const auto called = user.Call<pb::LeaseGrantResponse>(user.DrawMember(),
                                                        "/etcdserverpb.Lease/LeaseGrant", request);
  if (!called.ok()) {
    if (ttl <= kLeaseTtlMax || called.error != EtcdError::kLeaseTtlTooLarge) {
      user.CheckUnavailable(called, request);
    }
    return 0;
  }
  const pb::LeaseGrantResponse& response = called.response;
  user.CheckHeader(called.start, response.header(), true);
  // etcd's minimum: one and a half of the member's election timeouts, rounded up. A member that has
  // restarted meanwhile may have another timeout.
  const SimNode& member = user.node(called.start.member);
  const std::int64_t minimum =
      (member.config().raft.election_timeout.ns * 3 / 2 - 1) / Seconds(1).ns + 1;
  const bool has_restarted = member.restart_count() != called.start.restart_count;
  const std::int64_t granted = std::max(ttl, has_restarted ? response.ttl() : minimum);
  const std::int64_t committed = TtlOf(user, response.id());
  if (ttl > kLeaseTtlMax || response.ttl() != granted || response.id() == 0 ||
      (id != 0 && response.id() != id) || (committed != 0 && committed != granted)) {
    FailOnLease(user, response.id(), "was granted lease ", response.id(), " for ", response.ttl(),
                " s (committed: ", committed, " s), but was due ",
                ttl > kLeaseTtlMax ? "an error"
                                   : absl::StrCat(id == 0 ? "a lease" : absl::StrCat("lease ", id),
                                                  " for ", granted, " s"));
  }
  return response.id();
}

void HoldKeepAliveStream(User& user) {
  for (;; user.process.Sleep(user.election_timeout() * 2)) {
    const CallStart start = user.Begin(user.DrawMember());
    const std::unique_ptr<net::CallStream> stream =
        user.Open(start.member, "/etcdserverpb.Lease/LeaseKeepAlive");
    for (pb::LeaseKeepAliveResponse response; !stream->status().has_value();) {
      user.Require(!User::Read(*stream, user.Deadline(), &response), kLeaseProperty, start,
                   "a keep-alive response has no request", response);
    }
    const net::CallStatus& status = stream->status().value();
    user.CheckUnavailable(start, status, Classify(status), pb::LeaseKeepAliveRequest());
  }
}

void UseLease(User& user) {
  switch (user.random.Below(8)) {
    case 0:
      return Revoke(user);
    case 1:
      return ListLeases(user);
    case 2:
      return QueryTimeToLive(user);
    case 3:
    case 4:
      return KeepAlive(user);
    default:
      break;
  }
  const std::int64_t id = user.OneIn(2) ? user.UniqueLease() : 0;
  if (const std::int64_t granted =
          GrantLease(user, id, Pick(user.random, {-1, 0, 1, 2, 2, 5, 5, kLeaseTtlMax + 1}));
      granted != 0) {
    user.world.leases.push_back({static_cast<std::uint64_t>(granted)});
  }
}

}  // namespace lockstep::sim
