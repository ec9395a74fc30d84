// lockstepctl snapshot: saves all data to a file in etcd's format, looks into such a file, and makes a node's
// files from one.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_SNAPSHOT_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_SNAPSHOT_H_

#include <filesystem>
#include <string>
#include <variant>

#include "server/node/datadir/restore.h"

namespace lockstep::net {
struct ClientOptions;
}

namespace lockstep::server::ctl {

struct Printed;

// From the first endpoint, Lockstep's or etcd's, that a quorum confirms to be up to date. If there is none, from
// the first that is reached, with a warning.
struct SnapshotSave {
  std::filesystem::path file;
  bool require_quorum = false;  // fail instead
};
// Offline, as the next one.
struct SnapshotStatus {
  std::filesystem::path file;
};
struct SnapshotRestore {
  std::filesystem::path file;
  RestoreOptions options;
  std::string start_flags;  // with which lockstepd starts on the folder, for people
};
using SnapshotCommand = std::variant<SnapshotSave, SnapshotStatus, SnapshotRestore>;

// The timeout of `cluster` is for reaching a member; the file may take longer.
Printed RunSnapshot(const SnapshotCommand& command, const net::ClientOptions& cluster, bool json);

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_SNAPSHOT_H_
