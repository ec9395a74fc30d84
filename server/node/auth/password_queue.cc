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
      HostQueue& queue = jobs_[peer.substr(0, peer.rfind(':'))];
      queue.jobs.push_back({std::move(job), slots});
      queue.slots += slots;
      size_ += slots;
      monitor_->NotifyAll();
    }
    while (!stop_ && size_ > node_.thresholds.queued_passwords_max) {
      const auto largest =
          std::ranges::max_element(jobs_, {}, [](const auto& host) { return host.second.slots; });
      HostQueue& queue = largest->second;
      refused.push_back(std::move(queue.jobs.back().job));
      size_ -= queue.jobs.back().slots;
      queue.slots -= queue.jobs.back().slots;
      queue.jobs.pop_back();
      if (queue.jobs.empty()) {
        jobs_.erase(largest);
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
  HostQueue& queue = host->second;
  Job job = std::move(queue.jobs.front().job);
  size_ -= queue.jobs.front().slots;
  queue.slots -= queue.jobs.front().slots;
  queue.jobs.pop_front();
  if (queue.jobs.empty()) {
    jobs_.erase(host);
  }
  return job;
}

void PasswordQueue::Stop() {
  std::map<std::string, HostQueue> left;
  std::vector<std::unique_ptr<net::Task>> tasks;
  {
    const net::MonitorLock lock(*monitor_);
    stop_ = true;
    left.swap(jobs_);
    tasks.swap(tasks_);
    monitor_->NotifyAll();
  }
  for (const auto& [host, queue] : left) {
    for (const Waiting& each : queue.jobs) {
      each.job(Admission::kStopping);
    }
  }
  tasks.clear();  // waits for the running jobs
}

}  // namespace lockstep::server
