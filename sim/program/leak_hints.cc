#include <algorithm>

#include "absl/strings/str_cat.h"
#include "net/proto/etcd/rpc.pb.h"
#include "sim/program/hints.h"
#include "sim/trace/describe.h"
#include "sim/workload/user/user.h"

namespace lockstep::sim {
namespace {

// The calls of a program also fail when it exits.
constexpr Duration kLeakTimeMin = Seconds(1);

// Whether the retry of a lock's transaction has shown the client that the first attempt took effect.
bool ShowsKeyOf(const etcdserverpb::TxnResponse& txn, std::int64_t lease) {
  return std::ranges::any_of(txn.responses(), [lease](const etcdserverpb::ResponseOp& operation) {
    return std::ranges::count(operation.response_range().kvs(), lease, &mvccpb::KeyValue::lease) !=
           0;
  });
}

}  // namespace

void LeakHints::Sent(std::uint64_t call, std::uint64_t connection, const RequestInfo& request) {
  Attempt attempt{call, connection, request.lease, Purpose::kPut, request.method, request.key};
  if (request.is_keep_alive()) {
    if (const auto failure = failures_.find(request.lease); failure != failures_.end()) {
      ++failure->second.renewals;
    }
    return;
  }
  if (request.locks) {
    attempt.purpose = Purpose::kAcquire;
    lock_leases_.insert(request.lease);
  } else if (request.method == "Lease.LeaseRevoke") {
    attempt.purpose = Purpose::kRelease;
  } else if (!request.deletes.empty() && store_.keys().contains(request.deletes.front().key)) {
    attempt.purpose = Purpose::kRelease;
    attempt.key = request.deletes.front().key;
    attempt.lease = static_cast<std::int64_t>(store_.keys().at(attempt.key).lease.value);
  } else if (request.puts.empty()) {
    return;
  }
  if (attempt.lease != 0) {
    attempts_[call] = std::move(attempt);
  }
}

void LeakHints::Received(std::uint64_t call, const std::string& response) {
  const auto found = attempts_.extract(call);
  if (!found) {
    return;
  }
  const Attempt& attempt = found.mapped();
  if (attempt.method == "KV.Txn") {
    const auto txn = ParseAs<etcdserverpb::TxnResponse>(response);
    if (!txn.succeeded() && !ShowsKeyOf(txn, attempt.lease)) {
      return;
    }
  }
  failures_.erase(attempt.lease);
}

void LeakHints::Ended(std::uint64_t call, const net::CallStatus& status) {
  if (const auto found = attempts_.extract(call); found && !status.ok()) {
    Attempt& failure = failures_[found.mapped().lease] = found.mapped();
    failure.error = status.text;
    failure.failed = scheduler_.now();
  }
}

std::optional<Hint> LeakHints::FindLeak(const Attempt& failure) const {
  const LeaseId lease{static_cast<std::uint64_t>(failure.lease)};
  if (!store_.leases().contains(lease) || scheduler_.now() < failure.failed + kLeakTimeMin) {
    return std::nullopt;
  }
  const std::vector<std::string> keys = store_.KeysOf(lease);
  const auto key = std::ranges::find_if(
      keys, [&](const std::string& each) { return each.starts_with(failure.key); });
  const bool remains = key != keys.end() && failure.purpose != Purpose::kPut;
  const bool is_lock = remains && lock_leases_.contains(failure.lease);
  if (!is_lock && (failure.renewals == 0 || !(remains || keys.empty()))) {
    return std::nullopt;
  }
  Hint hint{
      absl::StrCat(is_lock ? "leaked lock: " : "leaked lease: ", failure.method, " of ",
                   clients_.NameOf(failure.connection), " failed with ", Quoted(failure.error)),
      {CallEvidence(failure.call)}};
  if (!remains) {
    absl::StrAppend(&hint.text, ", and ", LeaseName(lease), " has no key");
  } else if (failure.purpose == Purpose::kAcquire) {
    const Revision created = store_.keys().at(*key).create_revision;
    absl::StrAppend(&hint.text, ", but created ", Quoted(*key), " at revision ", created.value,
                    ", which was never released");
    hint.evidence.push_back(RevisionEvidence(created));
  } else {
    absl::StrAppend(&hint.text, ", and ", Quoted(*key), " was never released");
  }
  if (failure.renewals != 0) {
    absl::StrAppend(&hint.text, "; its lease got ", Counted(failure.renewals, "more keep-alive"));
  }
  return hint;
}

void LeakHints::AddTo(Findings* findings) const {
  std::vector<Hint>& hints = findings->hints_after_failure;
  for (auto each = failures_.begin(); each != failures_.end() && hints.size() < kHintsMax; ++each) {
    if (std::optional<Hint> hint = FindLeak(each->second)) {
      hints.push_back(*std::move(hint));
    }
  }
}

}  // namespace lockstep::sim
