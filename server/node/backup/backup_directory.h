// Manages one cluster's backups in a directory that members and other clusters may share. ORIGIN is the cluster's
// unique ID.
//
//   lockstep-TIME-rREVISION-ORIGIN.snapshot  a backup; it was verified before it got this name
//   lockstep-ORIGIN-NODE.part                a partial backup that NODE is writing
//
// The directory is the only record of the schedule, so restarts and changes of members do not disturb it. Nothing
// with another name is read or deleted: a new cluster never rotates out the backups of a lost one. Where dates and
// revisions disagree, a clock was wrong, and retention follows the revisions.

#ifndef LOCKSTEP_SERVER_NODE_BACKUP_BACKUP_DIRECTORY_H_
#define LOCKSTEP_SERVER_NODE_BACKUP_BACKUP_DIRECTORY_H_

#include <cstdint>
#include <filesystem>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/raft/membership.h"
#include "core/types.h"
#include "server/node/base/event_log.h"
#include "server/node/base/file_system.h"
#include "server/node/etcd_files/export.h"

namespace lockstep::server {

// A backup file, as its name describes it.
struct BackupFile {
  std::string name;
  Duration time;  // since 1970; the backup has every write that was acknowledged earlier
  Revision revision;
  std::uint64_t bytes = 0;  // known once it is verified
};

struct BackupStatus {
  Duration interval;
  std::optional<BackupFile> newest;  // the newest verified one
  Duration age;                      // of `newest`
  std::uint64_t failures = 0;        // since the start of the process
  std::string error;                 // of the last attempt; empty if it succeeded
};

// Not thread-safe.
class BackupDirectory {
 public:
  struct Options {
    std::filesystem::path path;
    Duration interval;
    std::uint64_t keep = 1;  // the number of backups to retain
    Origin origin;
    NodeId node;
    // Polled during long reads. An error aborts the read, and is returned.
    std::function<absl::Status()> check_canceled;
  };
  // Streams the node's data to `sink` as an etcd database, and returns its revision and hash.
  using WriteDatabase = std::function<absl::StatusOr<Exported>(const ExportSink& sink)>;

  // `log` must outlive this.
  BackupDirectory(const Host& host, Options options, EventLog* log)
      : host_(host), options_(std::move(options)), log_(*log) {}

  // Finds the newest backup that verifies. Each file is verified once.
  absl::Status Refresh();
  const std::optional<BackupFile>& newest() const { return newest_; }

  // Whether the interval of `time` has no backup, as of the last Refresh(). Intervals are counted from 1970.
  bool IsDue(Duration time) const;

  // Writes, verifies and names the backup of `time`, unless another member does so first. Deletes backups beyond the
  // retention count both before, counting from newest(), and afterwards. Also removes the partial files of nodes that
  // are no longer in `members`. REQUIRES: Refresh() has succeeded.
  absl::Status Add(Duration time, const raft::Membership& members, const WriteDatabase& write);

 private:
  // Lists the backups by their dates, the latest first. Omits those that failed verification.
  absl::StatusOr<std::vector<BackupFile>> List() const;
  // Whether a wrong clock has dated the backup more than an interval ahead. It must not suspend the schedule.
  bool IsAhead(const BackupFile& backup) const;
  void ReportMisdated(const BackupFile& written);
  std::string PartialName(std::uint64_t node) const;
  absl::Status RemoveStalePartials(const raft::Membership& members) const;
  absl::StatusOr<BackupFile> WritePartial(Duration time, const WriteDatabase& write) const;
  absl::Status DeleteExpired(const BackupFile& verified) const;

  const Host host_;
  const Options options_;
  EventLog& log_;
  std::optional<BackupFile> newest_;
  std::set<std::string> unusable_;  // names of files that failed verification
  std::string misdated_;            // the name that was last reported
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_BACKUP_BACKUP_DIRECTORY_H_
