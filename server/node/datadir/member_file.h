// What a node knows of its cluster beside its databases, in the file `members` of its data folder:
// who the node is and where the others are, for when the databases are damaged. Nothing is decided
// by it but whom to ask; a file that is damaged is as good as none.

#ifndef LOCKSTEP_SERVER_NODE_DATADIR_MEMBER_FILE_H_
#define LOCKSTEP_SERVER_NODE_DATADIR_MEMBER_FILE_H_

#include <condition_variable>
#include <filesystem>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <thread>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/raft/membership.h"
#include "core/types.h"
#include "server/node/base/event_log.h"
#include "storage/identity.h"

namespace lockstep::server {

// Where a data folder keeps it.
inline constexpr char kMemberFileName[] = "members";

struct MemberFile {
  ClusterId cluster;
  NodeId node;
  raft::Membership membership;

  friend bool operator==(const MemberFile&, const MemberFile&) = default;
};

std::string ToText(const MemberFile& file);
std::optional<MemberFile> ParseMemberFile(std::string_view text);

// Nullopt if there is none, or none that can be read; the log says which if it is damaged.
std::optional<MemberFile> ReadMemberFile(const std::filesystem::path& folder, EventLog* log);

// Whether a release before 0.3 was the last to run in `folder`. Every release rewrites the file when it starts.
absl::StatusOr<bool> LastRanOlderRelease(const std::filesystem::path& folder);

// The package's data directory is /var/lib/lockstep/node, and its parent is easily given instead. Fails if
// `folder` has no node's files while the other one of such a pair has.
absl::Status CheckNotBesideData(const std::filesystem::path& folder);

// Whose files a folder holds: as the caller says, as far as he does (an empty name, number 0: he
// does not), else as the file `members` says. FailedPrecondition if they contradict each other, or
// nobody knows the node's number.
absl::StatusOr<storage::Identity> IdentityOfFolder(const std::filesystem::path& folder,
                                                   const std::string& cluster_name, NodeId node);

// Keeps the file up to date, on a thread of its own, which waits for the disk. What cannot be
// written is logged and tried again with the next change: no promise stands on this file.
class MemberFileKeeper {
 public:
  // `log` must outlive this.
  MemberFileKeeper(std::filesystem::path folder, ClusterId cluster, NodeId node, EventLog* log);
  // Writes what is still to be written.
  ~MemberFileKeeper();

  MemberFileKeeper(const MemberFileKeeper&) = delete;
  MemberFileKeeper& operator=(const MemberFileKeeper&) = delete;

  // Any thread; never blocks for the disk.
  void Keep(const raft::Membership& membership);

 private:
  void Run();

  const std::filesystem::path folder_;
  const ClusterId cluster_;
  const NodeId node_;
  EventLog* const log_;

  std::mutex mutex_;
  std::condition_variable changed_;
  std::optional<raft::Membership> to_write_;  // guarded by mutex_
  bool stop_ = false;                         // guarded by mutex_
  std::thread thread_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_DATADIR_MEMBER_FILE_H_
