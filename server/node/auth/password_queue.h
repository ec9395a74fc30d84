// Runs slow password hashing in background tasks. Hosts are served round-robin, so that a host that floods the member
// with logins delays only itself.

#ifndef LOCKSTEP_SERVER_NODE_AUTH_PASSWORD_QUEUE_H_
#define LOCKSTEP_SERVER_NODE_AUTH_PASSWORD_QUEUE_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "net/environment.h"
#include "server/node/runtime/service_context.h"

namespace lockstep::server {

// Thread-safe.
class PasswordQueue {
 public:
  enum class Admission : std::uint8_t { kAdmitted, kQueueFull, kStopping };
  // Called exactly once. It may block only with kAdmitted.
  using Job = std::function<void(Admission)>;

  // `node` must outlive this.
  explicit PasswordQueue(const ServiceContext* node)
      : node_(*node), monitor_(node->environment->NewMonitor()) {}
  ~PasswordQueue() { Stop(); }
  PasswordQueue(const PasswordQueue&) = delete;
  PasswordQueue& operator=(const PasswordQueue&) = delete;

  // Queues `job` for the host of `peer`, a client address such as "ipv4:10.0.0.1:40000". A job takes one slot, plus one
  // per KiB of its request. A full queue refuses the newest jobs of the host that has the most slots.
  void Add(const std::string& peer, std::size_t request_bytes, Job job);

  // Refuses all queued and future jobs. REQUIRES: the replica, for which a running job may wait, has stopped or will
  // reply soon.
  void Stop();

 private:
  struct Waiting {
    Job job;
    std::size_t slots = 1;
  };
  struct HostQueue {
    std::deque<Waiting> jobs;
    std::size_t slots = 0;
  };

  // Waits for the next job. Returns nullopt after Stop().
  std::optional<Job> Next();

  const ServiceContext& node_;
  const std::unique_ptr<net::Monitor> monitor_;
  // By host; none is empty.
  std::map<std::string, HostQueue> jobs_ ABSL_GUARDED_BY(monitor_);
  std::size_t size_ ABSL_GUARDED_BY(monitor_) = 0;     // in slots
  std::string served_last_ ABSL_GUARDED_BY(monitor_);  // a host
  bool stop_ ABSL_GUARDED_BY(monitor_) = false;
  // Started by the first job.
  std::vector<std::unique_ptr<net::Task>> tasks_ ABSL_GUARDED_BY(monitor_);
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_AUTH_PASSWORD_QUEUE_H_
