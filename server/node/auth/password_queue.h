// Work with passwords, which takes long, in tasks of its own. Hosts take turns, so that one that floods the
// member with logins delays only itself.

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
  enum class Turn : std::uint8_t { kRuns, kQueueFull, kStopping };
  // Called exactly once. It may block only with kRuns.
  using Job = std::function<void(Turn)>;

  // `node` must outlive this.
  explicit PasswordQueue(const ServiceContext* node)
      : node_(*node), monitor_(node->environment->NewMonitor()) {}
  ~PasswordQueue() { Stop(); }
  PasswordQueue(const PasswordQueue&) = delete;
  PasswordQueue& operator=(const PasswordQueue&) = delete;

  // `peer` is as rpc::Call::peer. A job takes one place, and another for each KiB of its request. A full queue
  // refuses the last jobs of the host that has most.
  void Add(const std::string& peer, std::size_t request_bytes, Job job);

  // Refuses what waits and whatever comes. REQUIRES: the driver has stopped, or will answer soon.
  void Stop();

 private:
  struct Waiting {
    Job job;
    std::size_t places = 1;
  };

  // Nullopt once the tasks are to stop.
  std::optional<Job> Next();

  const ServiceContext& node_;
  const std::unique_ptr<net::Monitor> monitor_;      // guards all below
  std::map<std::string, std::deque<Waiting>> jobs_;  // by host; none is empty
  std::size_t size_ = 0;                             // in places
  std::string served_last_;
  bool stop_ = false;
  std::vector<std::unique_ptr<net::Task>> tasks_;  // from the first job on
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_AUTH_PASSWORD_QUEUE_H_
