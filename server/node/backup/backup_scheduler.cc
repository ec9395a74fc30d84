#include "server/node/backup/backup_scheduler.h"

#include <algorithm>
#include <string>
#include <variant>

#include "absl/strings/str_cat.h"
#include "server/node/backup/freshness.h"
#include "server/node/backup/node_snapshot.h"
#include "server/node/runtime/diagnostics.h"
#include "storage/status.h"

namespace lockstep::server {
namespace {

constexpr Duration kTickMax = Seconds(1);
// Members wait a random time up to this, so that they do not all write at once.
constexpr Duration kStartDelayMax = Seconds(60);
constexpr Duration kRetryDelayMin = Seconds(5);
constexpr Duration kRetryDelayMax = Seconds(300);
constexpr Duration kQueryTimeout = Seconds(1);

// A backup must not make the node short of space. If only one of the two directories is, they are on different disks.
absl::Status CheckFreeSpace(const ServiceContext& node) {
  const std::string& directory = node.settings->backup_dir;
  const std::uint64_t reserve = 2 * node.settings->core.disk_reserve_bytes;
  const absl::StatusOr<std::uint64_t> free = node.files->FreeBytes(directory);
  if (!free.ok() || *free >= reserve ||
      node.files->FreeBytes(node.settings->data_dir).value_or(0) >= reserve) {
    return absl::OkStatus();
  }
  return absl::ResourceExhaustedError(absl::StrCat(
      "no space for a snapshot in ", directory, ": ", *free >> 20, " MiB are free, and ",
      reserve >> 20,
      " MiB (twice disk-reserve-mib) must remain; free some space or enlarge the disk"));
}

}  // namespace

BackupScheduler::BackupScheduler(const ServiceContext* node)
    : node_(*node),
      interval_(node->settings->backup_interval),
      monitor_(node->environment->NewMonitor()),
      published_{.interval = interval_} {}

void BackupScheduler::Start(EventLog* log) {
  if (!node_.settings->backup_dir.empty()) {
    log_ = log;
    task_.emplace(*node_.environment, "backup", std::min(kTickMax, Duration{interval_.ns / 8}),
                  PeriodicTask::First::kImmediately, [this] { Tick(); });
  }
}

void BackupScheduler::Stop() {
  stopping_ = true;
  task_.reset();
}

std::optional<BackupStatus> BackupScheduler::status() const {
  if (node_.settings->backup_dir.empty()) {
    return std::nullopt;
  }
  const net::MonitorLock lock(*monitor_);
  BackupStatus status = published_;
  if (status.newest) {
    status.age = std::max(Duration(), node_.environment->UnixTime() - status.newest->time);
  }
  return status;
}

void BackupScheduler::Tick() {
  if (node_.Now() < retry_at_) {
    return;
  }
  const absl::Status result = BackUpIfDue();
  if (stopping_ || !directory_) {
    return;
  }
  const net::MonitorLock lock(*monitor_);
  published_.newest = directory_->newest();
  if (!result.ok()) {
    ++published_.failures;
    published_.error = std::string(result.message());
    retry_delay_ = std::min(std::clamp(retry_delay_ * 2, kRetryDelayMin, kRetryDelayMax),
                            Duration{interval_.ns / 2});
    retry_at_ = node_.Now() + retry_delay_;
    log_->Write(LogLevel::kError, "backup-failed",
                {Field("error", published_.error), Field("retry_in_ms", retry_delay_)});
  } else if (!start_at_) {
    published_.error.clear();
    retry_delay_ = {};
  }
}

absl::Status BackupScheduler::BackUpIfDue() {
  const auto check_canceled = [this] { return CheckCanceled(); };
  if (!directory_) {
    const std::optional<raft::Membership> members = TrustedMembership();
    if (!members) {
      return absl::OkStatus();
    }
    directory_.emplace(Host{.environment = *node_.environment, .files = *node_.files},
                       BackupDirectory::Options{.path = node_.settings->backup_dir,
                                                .interval = interval_,
                                                .keep = node_.settings->backup_keep,
                                                .origin = members->origin,
                                                .node = node_.settings->node_id,
                                                .check_canceled = check_canceled},
                       log_);
  }
  LOCKSTEP_RETURN_IF_ERROR(directory_->Refresh());
  const Duration time = node_.environment->UnixTime();
  if (!directory_->IsDue(time)) {
    start_at_.reset();
    return absl::OkStatus();
  }
  if (!start_at_) {
    const Duration spread = std::min(kStartDelayMax, Duration{interval_.ns / 4});
    const std::uint64_t delay = node_.environment->RandomNumber() % spread.ns;
    start_at_ = node_.Now() + Duration{directory_->newest() ? static_cast<std::int64_t>(delay) : 0};
  }
  if (node_.Now() < *start_at_ || !ConfirmsQuorum()) {
    return absl::OkStatus();
  }
  const std::optional<raft::Membership> members = TrustedMembership();
  if (!members) {
    return absl::OkStatus();
  }
  LOCKSTEP_RETURN_IF_ERROR(CheckNoNewerCluster(node_, [this] { return stopping_.load(); }));
  const auto write = [&](const ExportSink& sink) {
    absl::StatusOr<NodeSnapshot> snapshot = NodeSnapshot::Open(node_, [this] {
      LOCKSTEP_RETURN_IF_ERROR(CheckCanceled());
      return CheckFreeSpace(node_);
    });
    return snapshot.ok() ? snapshot->Write(sink) : snapshot.status();
  };
  LOCKSTEP_RETURN_IF_ERROR(directory_->Add(time, *members, write));
  start_at_.reset();
  return absl::OkStatus();
}

std::optional<raft::Membership> BackupScheduler::TrustedMembership() const {
  const std::optional<Status> status = node_.dispatcher->GetStatusNow(kQueryTimeout);
  // The data must be right, but the member need not be healthy: the backup waits for one that lags.
  if (!status || status->leader == NodeId() || status->is_replaying ||
      !status->inconsistency.empty() ||
      MatchCluster(*node_.settings, *status) == ClusterMatch::kOtherCluster ||
      status->membership.index > status->commit_index ||
      status->membership.membership.origin == Origin()) {
    return std::nullopt;
  }
  return status->membership.membership;
}

// Otherwise a partitioned member would replace good backups with stale ones.
bool BackupScheduler::ConfirmsQuorum() const {
  const Duration timeout = std::max(kQueryTimeout, node_.settings->core.raft.election_timeout);
  return std::holds_alternative<ReadResult>(
      node_.dispatcher->Execute(Read{.keys = {"k"}, .consistency = Consistency::kLinearizable},
                                kv::Credentials::Member(), node_.Now() + timeout));
}

absl::Status BackupScheduler::CheckCanceled() const {
  return stopping_ ? absl::CancelledError("the node is stopping") : absl::OkStatus();
}

}  // namespace lockstep::server
