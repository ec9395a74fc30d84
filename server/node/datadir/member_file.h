// The file `members` in a data directory caches the node's ID and the member list, for when the databases are corrupt.
// It also records where the member last ran, which tells a move from a copy. A corrupt file is treated as missing.

#ifndef LOCKSTEP_SERVER_NODE_DATADIR_MEMBER_FILE_H_
#define LOCKSTEP_SERVER_NODE_DATADIR_MEMBER_FILE_H_

#include <cstdint>
#include <filesystem>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/raft/membership.h"
#include "core/types.h"
#include "net/environment.h"
#include "server/node/base/event_log.h"
#include "server/node/base/file_system.h"
#include "server/node/base/settings.h"
#include "storage/identity.h"

namespace lockstep::server {

inline constexpr char kMemberFileName[] = "members";

// The process that wrote the file. Release 0.5 and earlier ones record none of this.
struct LastRun {
  std::uint64_t file_id = 0;  // IdOfFile() of the file itself
  std::string peer_address;   // by its settings
  bool named_only_itself = false;

  friend bool operator==(const LastRun&, const LastRun&) = default;
};

// Returns a number that a file keeps when it is renamed or its volume is mounted elsewhere, and that a copy lacks: its
// birth time, or else its inode. Returns 0 if neither is known.
std::uint64_t IdOfFile(FileSystem& files, const std::filesystem::path& path);

// Whether the settings describe a cluster of one, and name no other node.
bool NamesOnlyItself(const Settings& settings);

struct MemberFile {
  ClusterId cluster;
  NodeId node;
  raft::Membership membership;
  LastRun last_run = {};

  friend bool operator==(const MemberFile&, const MemberFile&) = default;
};

std::string ToText(const MemberFile& file);
std::optional<MemberFile> ParseMemberFile(std::string_view text);

// Returns nullopt if the file is missing, unreadable or corrupt. Logs a warning in the last two cases.
std::optional<MemberFile> ReadMemberFile(FileSystem& files, const std::filesystem::path& directory,
                                         EventLog* log);

// Whether a release before 0.3 was the last to run in `directory`. Every release rewrites the file when it starts.
absl::StatusOr<bool> LastRanOlderRelease(FileSystem& files, const std::filesystem::path& directory);

// The Debian package's data directory is /var/lib/lockstep/node, and its parent is easily given instead. Fails if
// `directory` has no node's files while its subdirectory "node" has. If `directory` is itself named "node", checks its
// parent instead. This applies to any path.
absl::Status CheckNotBesideData(FileSystem& files, const std::filesystem::path& directory);

// Returns the cluster and node that own `directory`. An empty `cluster_name` or a `node` of 0 is taken from the file
// `members`. Returns FailedPrecondition if the name contradicts the file, or if the node ID is unknown.
absl::StatusOr<storage::Identity> IdentityOfDirectory(FileSystem& files,
                                                      const std::filesystem::path& directory,
                                                      const std::string& cluster_name, NodeId node);

// Keeps the file up to date in a background task. A failed write is logged, and retried with the next change: no
// guarantee depends on this file.
class MemberFileKeeper {
 public:
  // `log` must outlive this.
  MemberFileKeeper(const Host& host, const Settings& settings, EventLog* log);
  // Waits for any pending write.
  ~MemberFileKeeper();

  MemberFileKeeper(const MemberFileKeeper&) = delete;
  MemberFileKeeper& operator=(const MemberFileKeeper&) = delete;

  // Schedules a write of `membership`. Thread-safe; does not wait for the disk.
  void Keep(const raft::Membership& membership);

 private:
  void Run();
  absl::Status Write(raft::Membership membership);
  // Waits for the next membership to write. Returns nullopt on shutdown.
  std::optional<raft::Membership> Next();

  FileSystem& files_;
  const std::filesystem::path directory_;
  const ClusterId cluster_;
  const NodeId node_;
  const LastRun this_run_;
  EventLog* const log_;

  const std::unique_ptr<net::Monitor> monitor_;
  std::optional<raft::Membership> to_write_ ABSL_GUARDED_BY(monitor_);
  bool stop_ ABSL_GUARDED_BY(monitor_) = false;
  std::unique_ptr<net::Task> task_;  // declared last, because it uses the other members
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_DATADIR_MEMBER_FILE_H_
