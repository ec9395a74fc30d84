#include "server/node/auth/password_queue.h"

#include <algorithm>
#include <utility>

namespace lockstep::server {

void PasswordQueue::Add(const std::string& peer, Job job) {
  Turn refusal = Turn::kStopping;
  {
    const net::MonitorLock lock(*monitor_);
    if (!stop_) {
      while (tasks_.size() < node_.thresholds.password_tasks) {
        tasks_.push_back(node_.environment->Spawn("passwords", [this] {
          while (const std::optional<Job> next = Next()) {
            (*next)(Turn::kRuns);
          }
        }));
      }
      jobs_[peer.substr(0, peer.rfind(':'))].push_back(std::move(job));
      monitor_->NotifyAll();
      if (size_ < node_.thresholds.queued_passwords_max) {
        ++size_;
        return;
      }
      const auto longest = std::max_element(
          jobs_.begin(), jobs_.end(),
          [](const auto& a, const auto& b) { return a.second.size() < b.second.size(); });
      job = std::move(longest->second.back());
      longest->second.pop_back();
      if (longest->second.empty()) {
        jobs_.erase(longest);
      }
      refusal = Turn::kQueueFull;
    }
  }
  job(refusal);
}

std::optional<PasswordQueue::Job> PasswordQueue::Next() {
  const net::MonitorLock lock(*monitor_);
  monitor_->Await(Instant::Never(), [this] { return stop_ || !jobs_.empty(); });
  if (stop_) {
    return std::nullopt;
  }
  auto host = jobs_.upper_bound(served_last_);
  if (host == jobs_.end()) {
    host = jobs_.begin();
  }
  served_last_ = host->first;
  Job job = std::move(host->second.front());
  host->second.pop_front();
  if (host->second.empty()) {
    jobs_.erase(host);
  }
  --size_;
  return job;
}

void PasswordQueue::Stop() {
  std::map<std::string, std::deque<Job>> left;
  {
    const net::MonitorLock lock(*monitor_);
    stop_ = true;
    left.swap(jobs_);
    monitor_->NotifyAll();
  }
  for (const auto& [host, jobs] : left) {
    for (const Job& job : jobs) {
      job(Turn::kStopping);
    }
  }
  tasks_.clear();
}

}  // namespace lockstep::server
