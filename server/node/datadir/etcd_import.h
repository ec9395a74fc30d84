// Imports the member/ directory that `etcdutl snapshot restore` has written. As in etcd, the members and the
// cluster ID come from that directory, not from the --initial-* flags.

#ifndef LOCKSTEP_SERVER_NODE_DATADIR_ETCD_IMPORT_H_
#define LOCKSTEP_SERVER_NODE_DATADIR_ETCD_IMPORT_H_

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/node/base/event_log.h"
#include "server/node/base/file_system.h"
#include "server/node/base/host.h"
#include "server/node/base/settings.h"
#include "server/node/datadir/restore.h"

namespace lockstep::server {

// Relative to a data directory.
inline constexpr char kEtcdMemberDirectory[] = "member";
inline constexpr char kEtcdDatabasePath[] = "member/snap/db";

// Returns the options for importing member/, and changes nothing. Fails unless member/ is a complete restore: once etcd
// has run on it, its database may lack writes that are only in the WAL. REQUIRES: settings.etcd is set.
absl::StatusOr<RestoreOptions> PlanEtcdImport(FileSystem& files, const Settings& settings);

// Writes the node's files, and leaves member/ as it is. REQUIRES: the caller holds the lock of the data directory.
absl::Status ImportFromEtcd(const Host& host, const RestoreOptions& plan, EventLog* log);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_DATADIR_ETCD_IMPORT_H_
