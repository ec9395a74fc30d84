// Scheduled backups: keeps one snapshot for each interval in Settings::backup_dir.

#ifndef LOCKSTEP_SERVER_NODE_BACKUP_BACKUP_SCHEDULER_H_
#define LOCKSTEP_SERVER_NODE_BACKUP_BACKUP_SCHEDULER_H_

#include <atomic>
#include <memory>
#include <optional>

#include "absl/status/status.h"
#include "net/environment.h"
#include "server/node/backup/backup_directory.h"
#include "server/node/runtime/service_context.h"
#include "server/node/runtime/tasks.h"

namespace lockstep::server {

class BackupScheduler {
 public:
  // `node` must outlive the scheduler.
  explicit BackupScheduler(const ServiceContext* node);
  ~BackupScheduler() { Stop(); }

  // Does nothing without a backup directory. `log` must outlive the scheduler.
  void Start(EventLog* log);
  // Cancels a backup in flight.
  void Stop();

  // Returns nullopt without a backup directory. Thread-safe; does no I/O.
  std::optional<BackupStatus> status() const;

 private:
  void Tick();
  // Also returns OK if no backup is due, or none is possible for lack of a quorum.
  absl::Status BackUpIfDue();
  // Returns nullopt unless the node knows its cluster, and has no reason to doubt its data.
  std::optional<raft::Membership> TrustedMembership() const;
  // Whether a linearizable read succeeds.
  bool ConfirmsQuorum() const;
  absl::Status CheckCanceled() const;

  const ServiceContext& node_;
  const Duration interval_;
  EventLog* log_ = nullptr;
  std::atomic<bool> stopping_ = false;

  // Owned by the task.
  std::optional<BackupDirectory> directory_;
  std::optional<Instant> start_at_;  // of the backup that is due
  Instant retry_at_;
  Duration retry_delay_;

  const std::unique_ptr<net::Monitor> monitor_;
  BackupStatus published_ ABSL_GUARDED_BY(monitor_);
  std::optional<PeriodicTask> task_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_BACKUP_BACKUP_SCHEDULER_H_
