#include "net/client/lease_keeper.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

namespace lockstep::net {

Outcome<std::unique_ptr<LeaseKeeper>> LeaseKeeper::Grant(Client* client, std::int64_t ttl_seconds,
                                                         CallOptions options) {
  constexpr std::int64_t kTtlSecondsMax =
      std::int64_t{100} * 365 * 24 * 3600;  // more overflows a clock
  etcdserverpb::LeaseGrantRequest request;
  request.set_ttl(ttl_seconds);
  const Instant requested_at = client->environment().Now();
  const Outcome<etcdserverpb::LeaseGrantResponse> granted =
      client->LeaseGrant(request, std::move(options));
  if (const std::optional<Error> error = granted.error()) {
    return *error;
  }
  const Duration ttl = Seconds(std::clamp<std::int64_t>(granted.value().ttl(), 0, kTtlSecondsMax));
  return std::unique_ptr<LeaseKeeper>(
      new LeaseKeeper(client, granted.value().id(), ttl, requested_at));
}

LeaseKeeper::LeaseKeeper(Client* client, std::int64_t id, Duration time_to_live,
                         Instant requested_at)
    : client_(*client),
      id_(id),
      time_to_live_(time_to_live),
      monitor_(client->environment().NewMonitor()),
      expiry_(requested_at + time_to_live),
      task_(client->environment().Spawn("lease-keeper", [this] { Keep(); })) {}

LeaseKeeper::~LeaseKeeper() {
  Stop();
  task_ = nullptr;
}

bool LeaseKeeper::lost() const {
  const MonitorLock lock(*monitor_);
  return is_gone_ || client_.environment().Now() >= expiry_;
}

Instant LeaseKeeper::expiry() const {
  const MonitorLock lock(*monitor_);
  return expiry_;
}

void LeaseKeeper::RequireKey(const std::string& key) {
  const MonitorLock lock(*monitor_);
  key_ = key;
}

Outcome<bool> LeaseKeeper::Revoke(CallOptions options) {
  Stop();
  Duration left;
  {
    const MonitorLock lock(*monitor_);
    is_gone_ = true;
    left = expiry_ - client_.environment().Now();
  }
  options.timeout = std::min(options.timeout.value_or(client_.options().call_timeout), left);
  const Outcome<etcdserverpb::LeaseRevokeResponse> revoked =
      client_.LeaseRevoke(id_, std::move(options));
  if (const std::optional<Error> error = revoked.error();
      error && error->cause != ErrorCause::kLeaseNotFound) {
    return *error;
  }
  return revoked.done();
}

void LeaseKeeper::Stop() {
  const MonitorLock lock(*monitor_);
  is_stopped_ = true;
  monitor_->NotifyAll();
}

bool LeaseKeeper::IsStopped() const {
  const MonitorLock lock(*monitor_);
  return is_stopped_;
}

void LeaseKeeper::Keep() {
  for (Instant next = expiry() + (time_to_live_ / 5 - time_to_live_); !lost(); next = Renew()) {
    const MonitorLock lock(*monitor_);
    if (monitor_->Await(next,
                        [this]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(monitor_) { return is_stopped_; })) {
      return;
    }
  }
}

Instant LeaseKeeper::Renew() {
  Environment& environment = client_.environment();
  // A member that does not respond must not use up the TTL.
  const CallOptions options{.timeout = std::min(client_.options().call_timeout, time_to_live_ / 3),
                            .cancelled = [this] { return IsStopped(); }};
  const Instant requested_at = environment.Now();
  const Outcome<std::vector<std::int64_t>> renewed = client_.LeaseKeepAlive({id_}, options);
  if (!renewed.done()) {
    return environment.Now() + time_to_live_ / 20;
  }
  etcdserverpb::RangeRequest request;
  {
    const MonitorLock lock(*monitor_);
    is_gone_ = is_gone_ || renewed.value().front() <= 0 || environment.Now() >= expiry_;
    if (!is_gone_) {
      expiry_ = requested_at + time_to_live_;
      request.set_key(key_);
    }
  }
  if (!request.key().empty()) {
    request.set_keys_only(true);
    const Outcome<etcdserverpb::RangeResponse> read = client_.Range(request, options);
    if (read.done() && (read.value().kvs().empty() || read.value().kvs(0).lease() != id_)) {
      const MonitorLock lock(*monitor_);
      is_gone_ = true;
    }
  }
  return requested_at + time_to_live_ / 5;
}

}  // namespace lockstep::net
