// What a node knows of its cluster beside its databases, in the file `members` of its data directory:
// who the node is and where the others are, for when the databases are damaged. Nothing is decided
// by it but whom to ask; a file that is damaged is as good as none.

#ifndef LOCKSTEP_SERVER_NODE_DATADIR_MEMBER_FILE_H_
#define LOCKSTEP_SERVER_NODE_DATADIR_MEMBER_FILE_H_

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
#include "server/node/base/host.h"
#include "storage/identity.h"

namespace lockstep::server {

// Where a data directory keeps it.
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
std::optional<MemberFile> ReadMemberFile(FileSystem& files, const std::filesystem::path& directory,
                                         EventLog* log);

// Whether a release before 0.3 was the last to run in `directory`. Every release rewrites the file when it starts.
absl::StatusOr<bool> LastRanOlderRelease(FileSystem& files, const std::filesystem::path& directory);

// The package's data directory is /var/lib/lockstep/node, and its parent is easily given instead. Fails if
// `directory` has no node's files while the other one of such a pair has.
absl::Status CheckNotBesideData(FileSystem& files, const std::filesystem::path& directory);

// Whose files a directory holds: as the caller says, as far as he does (an empty name, number 0: he
// does not), else as the file `members` says. FailedPrecondition if they contradict each other, or
// nobody knows the node's number.
absl::StatusOr<storage::Identity> IdentityOfDirectory(FileSystem& files,
                                                      const std::filesystem::path& directory,
                                                      const std::string& cluster_name, NodeId node);

// Keeps the file up to date, in a task of its own, which waits for the disk. What cannot be
// written is logged and tried again with the next change: no promise stands on this file.
class MemberFileKeeper {
 public:
  // `log` must outlive this.
  MemberFileKeeper(const Host& host, std::filesystem::path directory, ClusterId cluster,
                   NodeId node, EventLog* log);
  // Writes what is still to be written.
  ~MemberFileKeeper();

  MemberFileKeeper(const MemberFileKeeper&) = delete;
  MemberFileKeeper& operator=(const MemberFileKeeper&) = delete;

  // Any thread; never blocks for the disk.
  void Keep(const raft::Membership& membership);

 private:
  void Run();
  // Waits for the next membership to write. Nullopt: there will be none.
  std::optional<raft::Membership> Next();

  FileSystem& files_;
  const std::filesystem::path directory_;
  const ClusterId cluster_;
  const NodeId node_;
  EventLog* const log_;

  const std::unique_ptr<net::Monitor> monitor_;
  std::optional<raft::Membership> to_write_;  // guarded by monitor_
  bool stop_ = false;                         // guarded by monitor_
  std::unique_ptr<net::Task> task_;           // last: it uses all others
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_DATADIR_MEMBER_FILE_H_
