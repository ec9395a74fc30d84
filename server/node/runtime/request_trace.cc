#include "server/node/runtime/request_trace.h"

#include <algorithm>
#include <numeric>
#include <variant>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/node/runtime/service_context.h"

namespace lockstep::server {
namespace {

// Finds the kind and the key of a request, or of a part of it.
struct Classifier {
  using enum RequestKind;
  using Result = std::pair<RequestKind, std::string_view>;

  Result operator()(const kv::Get& get) const { return {kGet, get.key}; }
  Result operator()(const kv::Put& put) const { return {kPut, put.key}; }
  Result operator()(const kv::Delete& removal) const { return {kDelete, removal.key}; }
  Result operator()(const kv::DeleteRange& removal) const {
    return {kDelete, LabelOf(removal.keys)};
  }
  Result operator()(const kv::Range& range) const {
    return {range.keys.end.empty() ? kGet : kList, LabelOf(range.keys)};
  }
  Result operator()(const kv::Nested& nested) const { return (*this)(nested.transaction.front()); }
  Result operator()(const kv::Transaction& txn) const {
    if (txn.then.empty()) {
      return {kTxn, txn.conditions.empty() ? std::string_view() : txn.conditions.front().key};
    }
    const Result first = std::visit(*this, txn.then.front());
    return {txn.conditions.empty() && txn.then.size() == 1 ? first.first : kTxn, first.second};
  }
  Result operator()(const kv::Transact& command) const { return (*this)(command.transaction); }
  Result operator()(const Read& read) const {
    if (read.range) {
      return (*this)(*read.range);
    }
    if (read.transaction) {
      return (*this)(*read.transaction);
    }
    if (!read.keys.empty()) {
      return {kGet, read.keys.front()};
    }
    return {read.leases || read.lease ? kLease : read.auth ? kAuth : kOther, {}};
  }
  Result operator()(const kv::GrantLease&) const { return {kLease, {}}; }
  Result operator()(const kv::RevokeLease&) const { return {kLease, {}}; }
  Result operator()(const kv::AuthChange&) const { return {kAuth, {}}; }
  Result operator()(const auto&) const { return {RequestKind::kOther, {}}; }
};

}  // namespace

std::string_view LabelOf(const kv::KeyRange& keys) {
  const std::string_view key = std::string_view(keys.key).substr(0, kLabelBytesMax);
  if (keys.end.empty() || keys.end == kv::kNoEnd) {
    return keys.end.empty() ? key : std::string_view();
  }
  const auto shared =
      static_cast<std::size_t>(std::ranges::mismatch(key, keys.end).in1 - key.begin());
  // The range of the prefix "a/" ends at "a0".
  const bool ends_prefix = shared < key.size() && shared + 1 == keys.end.size() &&
                           static_cast<char>(key[shared] + 1) == keys.end.back();
  return key.substr(0, shared + (ends_prefix ? 1 : 0));
}

// A weighted majority vote (Boyer and Moore), which needs no duration for each reason.
void RequestRecord::SpendWaiting(WaitReason reason, Instant now) {
  if (now > since && reason != WaitReason::kNone) {
    wait_margin = reason == waited_for ? wait_margin + (now - since) : wait_margin - (now - since);
    if (wait_margin < Duration()) {
      wait_margin = Duration() - wait_margin;
      waited_for = reason;
    }
  }
  Spend(PhaseOf(reason), now);
}

Duration RequestRecord::duration() const {
  return std::accumulate(phases.begin(), phases.end(), Duration());
}

void RequestTrace::Classify(const decltype(Request::body)& body) {
  const Classifier::Result result = std::visit(Classifier(), body);
  kind = result.first;
  key = result.second.substr(0, kLabelBytesMax);
}

RequestTrace::~RequestTrace() {
  if (!is_finished_) {
    Finish(node_.Now());
  }
}

void RequestTrace::Finish(Instant now) {
  if (std::exchange(is_finished_, true)) {
    return;
  }
  Spend(RequestPhase::kSend, now);
  const Duration threshold = node_.settings->slow_request;
  const bool is_slow = threshold != Duration() && duration() >= threshold;
  node_.dispatcher->activity().Count(*this, is_slow, now);
  if (node_.metrics != nullptr) {
    node_.metrics->CountPhases(*this);
  }
  if (is_failed_login) {
    node_.log->WriteLimited(LogLevel::kWarning, "login-failed", Seconds(1), "login-failed",
                            {{"client", ReadablePeer(*peer)}, {"user", user}});
  }
  if (!is_slow) {
    return;
  }
  std::vector<Field> fields = {{"client", ReadablePeer(*peer)},
                               {"user", user},
                               {"operation", kRequestKindNames[static_cast<std::size_t>(kind)]},
                               {"key", key},
                               {"received_bytes", received_bytes},
                               {"sent_bytes", sent_bytes},
                               {"took_ms", duration()}};
  for (std::size_t i = 0; i < phases.size(); ++i) {
    fields.emplace_back(absl::StrCat(kPhaseNames[i], "_ms"), phases[i]);
  }
  if (waited_for != WaitReason::kNone) {
    fields.emplace_back("waited_for", Name(waited_for));
  }
  node_.log->WriteLimited(LogLevel::kWarning, "slow-request", Seconds(1), "slow-request",
                          std::move(fields));
}

}  // namespace lockstep::server
