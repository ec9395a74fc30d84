#include "server/tools/ctl/lease_keeper.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

namespace lockstep::server::ctl {
namespace {

// A member that does not respond must not use up the TTL.
EtcdClientOptions Hurried(EtcdClientOptions cluster, Duration time_to_live) {
  cluster.timeout = std::min(cluster.timeout, time_to_live / 3);
  return cluster;
}

}  // namespace

LeaseKeeper::LeaseKeeper(EtcdClientOptions cluster, std::int64_t lease, Duration time_to_live,
                         std::chrono::steady_clock::time_point asked)
    : lease_(lease),
      time_to_live_(time_to_live.ns),
      client_(Hurried(std::move(cluster), time_to_live)),
      ends_(asked + time_to_live_),
      thread_([this] { Keep(); }) {}

LeaseKeeper::~LeaseKeeper() {
  {
    const std::lock_guard<std::mutex> lock(mutex_);
    stop_ = true;
  }
  changed_.notify_all();
  thread_.join();
}

void LeaseKeeper::Watch(const std::string& key) {
  const std::lock_guard<std::mutex> lock(mutex_);
  key_ = key;
}

void LeaseKeeper::Keep() {
  Clock::time_point next = expiry() - time_to_live_ + time_to_live_ / 5;
  std::unique_lock<std::mutex> lock(mutex_);
  while (!lost() && !changed_.wait_until(lock, next, [this] { return stop_; })) {
    lock.unlock();
    next = Renew();
    lock.lock();
  }
}

LeaseKeeper::Clock::time_point LeaseKeeper::Renew() {
  const Clock::time_point asked = Clock::now();
  const net::Outcome<std::vector<std::int64_t>> left = client_.LeaseKeepAlive({lease_});
  if (left.done() && left.value().front() > 0) {
    ends_ = asked + time_to_live_;
    std::string key;
    {
      const std::lock_guard<std::mutex> lock(mutex_);
      key = key_;
    }
    lost_ = !key.empty() && !IsHeld(key);
    return asked + time_to_live_ / 5;
  }
  lost_ = left.done();
  return Clock::now() + time_to_live_ / 20;
}

bool LeaseKeeper::IsHeld(const std::string& key) {
  pb::RangeRequest request;
  request.set_key(key);
  request.set_keys_only(true);
  const net::Outcome<pb::RangeResponse> outcome = client_.Range(request);
  return !outcome.done() ||
         (outcome.value().kvs_size() == 1 && outcome.value().kvs(0).lease() == lease_);
}

}  // namespace lockstep::server::ctl
