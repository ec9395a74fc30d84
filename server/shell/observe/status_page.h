// The status page, and the JSON document that it polls (docs/operate/status-page.md).

#ifndef LOCKSTEP_SERVER_SHELL_OBSERVE_STATUS_PAGE_H_
#define LOCKSTEP_SERVER_SHELL_OBSERVE_STATUS_PAGE_H_

#include <array>
#include <atomic>
#include <deque>
#include <map>
#include <string>
#include <utility>

#include "net/shell/mutex.h"
#include "server/node/backup/backup_scheduler.h"
#include "server/node/runtime/polling_task.h"
#include "server/shell/observe/metrics.h"
#include "server/shell/rpc/http_api.h"
#include "server/tools/ctl/doctor/doctor.h"

namespace lockstep::server {

// Thread-safe. Only the destructor waits: a task of its own queries the members.
class StatusPage {
 public:
  // The arguments must outlive the page.
  StatusPage(const ServiceContext* node, const BackupScheduler* backups, const Metrics* metrics);

  static Page Html();
  // Returns the latest survey of the members, or status 202 if none is recent, and requests the next.
  Page Json();
  // Adds a point to the charts. Call it at least once a second.
  void AddPointIfDue(const Status& status);
  // Cancels the requests to other members.
  void Stop() { is_stopping_ = true; }

 private:
  using Series = std::deque<std::array<double, 5>>;  // uptime, requests per second, p50, p99, bytes

  Series CopySeries();
  void UpdateIfRequested();
  ctl::Survey QueryMembers(const Status& status) const;
  // Records `survey`, and returns its findings except for those that may still be transient.
  ctl::Findings ConfirmFindings(const ctl::Survey& survey);

  const ServiceContext& node_;
  const BackupScheduler& backups_;
  const Metrics& metrics_;
  std::atomic<bool> is_requested_ = false;
  ChangeSignal requests_;
  std::atomic<bool> is_stopping_ = false;

  net::Mutex mutex_;
  Instant expires_ ABSL_GUARDED_BY(mutex_);
  std::string full_json_ ABSL_GUARDED_BY(mutex_);
  std::string public_json_ ABSL_GUARDED_BY(mutex_);
  Instant last_point_ ABSL_GUARDED_BY(mutex_);
  Metrics::Buckets last_requests_ ABSL_GUARDED_BY(mutex_);
  Series series_ ABSL_GUARDED_BY(mutex_);

  // Owned by the task.
  std::deque<ctl::Survey> surveys_;  // the first is the baseline for lag
  std::map<std::pair<std::string, std::uint64_t>, Instant> found_since_;  // by kind and node

  PollingTask task_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OBSERVE_STATUS_PAGE_H_
