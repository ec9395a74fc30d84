#include "server/node/auth/password_queue.h"

#include <algorithm>
#include <utility>

namespace lockstep::server {

void PasswordQueue::Add(const std::string& peer, std::size_t request_bytes, Job job) {
  Admission refusal = Admission::kQueueFull;
  std::vector<Job> refused;
  {
    const net::MonitorLock lock(*monitor_);
    if (stop_) {
      refusal = Admission::kStopping;
      refused.push_back(std::move(job));
    } else {
      while (tasks_.size() < node_.thresholds.password_tasks) {
        tasks_.push_back(node_.environment->Spawn("passwords", [this] {
          while (const std::optional<Job> next = Next()) {
            (*next)(Admission::kAdmitted);
          }
        }));
      }
      const std::size_t slots = 1 + request_bytes / 1024;
      jobs_[peer.substr(0, peer.rfind(':'))].push_back({std::move(job), slots});
      size_ += slots;
      monitor_->NotifyAll();
    }
    while (!stop_ && size_ > node_.thresholds.queued_passwords_max) {
      const auto longest = std::max_element(
          jobs_.begin(), jobs_.end(),
          [](const auto& a, const auto& b) { return a.second.size() < b.second.size(); });
      refused.push_back(std::move(longest->second.back().job));
      size_ -= longest->second.back().slots;
      longest->second.pop_back();
      if (longest->second.empty()) {
        jobs_.erase(longest);
      }
    }
  }
  for (const Job& each : refused) {
    each(refusal);
  }
}

std::optional<PasswordQueue::Job> PasswordQueue::Next() {
  const net::MonitorLock lock(*monitor_);
  monitor_->Await(Instant::Never(), [this]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(monitor_) {
    return stop_ || !jobs_.empty();
  });
  if (stop_) {
    return std::nullopt;
  }
  auto host = jobs_.upper_bound(served_last_);
  if (host == jobs_.end()) {
    host = jobs_.begin();
  }
  served_last_ = host->first;
  Job job = std::move(host->second.front().job);
  size_ -= host->second.front().slots;
  host->second.pop_front();
  if (host->second.empty()) {
    jobs_.erase(host);
  }
  return job;
}

void PasswordQueue::Stop() {
  std::map<std::string, std::deque<Waiting>> left;
  std::vector<std::unique_ptr<net::Task>> tasks;
  {
    const net::MonitorLock lock(*monitor_);
    stop_ = true;
    left.swap(jobs_);
    tasks.swap(tasks_);
    monitor_->NotifyAll();
  }
  for (const auto& [host, jobs] : left) {
    for (const Waiting& each : jobs) {
      each.job(Admission::kStopping);
    }
  }
  tasks.clear();  // waits for the running jobs
}

}  // namespace lockstep::server
