#include "net/client/election.h"

#include "net/client/watcher.h"

namespace lockstep::net {
namespace {

namespace pb = etcdserverpb;

std::optional<mvccpb::KeyValue> LeaderIn(const pb::RangeResponse& response) {
  return response.kvs().empty() ? std::nullopt : std::optional(response.kvs(0));
}

bool IsSame(const std::optional<mvccpb::KeyValue>& a, const std::optional<mvccpb::KeyValue>& b) {
  return a && b ? a->key() == b->key() && a->mod_revision() == b->mod_revision() : !a && !b;
}

}  // namespace

Outcome<std::unique_ptr<Lock>> Election::Campaign(std::string value, LockOptions options) {
  options.value = std::move(value);
  return Lock::Acquire(&client_, name_, options);
}

Outcome<bool> Election::Proclaim(const Lock& leadership, const std::string& value,
                                 CallOptions options) {
  pb::TxnRequest request;
  *request.add_compare() = leadership.IsHeld();
  pb::PutRequest& put = *request.add_success()->mutable_request_put();
  put.set_key(leadership.key());
  put.set_value(value);
  put.set_lease(leadership.lease().id());
  const Outcome<pb::TxnResponse> outcome = client_.Txn(request, std::move(options));
  if (const std::optional<Error> error = outcome.error()) {
    return *error;
  }
  return outcome.value().succeeded();
}

Outcome<std::optional<mvccpb::KeyValue>> Election::Leader(CallOptions options) {
  const Outcome<pb::RangeResponse> read = client_.Range(HolderRequest(name_), std::move(options));
  if (const std::optional<Error> error = read.error()) {
    return *error;
  }
  return LeaderIn(read.value());
}

Outcome<std::optional<mvccpb::KeyValue>> Election::Observe(
    const std::optional<mvccpb::KeyValue>& known, Duration limit) {
  Environment& environment = client_.environment();
  const Instant start = environment.Now();
  const pb::RangeRequest request = HolderRequest(name_);
  while (true) {
    const Outcome<pb::RangeResponse> read = client_.Range(request);
    if (const std::optional<Error> error = read.error()) {
      return *error;
    }
    std::optional<mvccpb::KeyValue> leader = LeaderIn(read.value());
    const Duration left = limit - (environment.Now() - start);
    if (!IsSame(leader, known) || left <= Duration()) {
      return leader;
    }
    Watcher watcher(&client_, {.keys = {{request.key(), request.range_end()}},
                               .start = read.value().header().revision() + 1});
    if (watcher.Wait(left) == Watcher::Next::kEnded &&
        watcher.error().cause != ErrorCause::kCompacted) {
      return watcher.error();
    }
  }
}

}  // namespace lockstep::net
