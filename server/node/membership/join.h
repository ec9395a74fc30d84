// Gives a node its ID and its files: by joining a running cluster (--join), by bootstrapping one with others
// (bootstrap.h), from etcd's --initial-cluster (initial_cluster.h), or by replacing itself after corruption (start.h).
//
// Its progress is in the data directory's file `join`: first the incarnation and, for a repair, where the corrupt files
// go; then the ID; then that its files were created. Each step is durable before the next, and after a crash the next
// start continues from there. The cluster returns the same ID for the same incarnation, and a directory that has lost
// its files is not used again.

#ifndef LOCKSTEP_SERVER_NODE_MEMBERSHIP_JOIN_H_
#define LOCKSTEP_SERVER_NODE_MEMBERSHIP_JOIN_H_

#include <variant>

#include "core/types.h"
#include "server/node/base/exit_codes.h"
#include "server/node/base/settings.h"
#include "server/node/membership/launcher.h"

namespace lockstep::server {

// Blocks until `settings.data_dir` holds the files of a member, and returns that member's ID. Returns monostate a
// few seconds after a stop was requested.
// REQUIRES: Check(settings) is OK; settings.joins(), settings.bootstraps(), settings.etcd, or JoinRecordOverridesId().
std::variant<std::monostate, NodeId, StartFailure> Join(Launcher& launcher,
                                                        const Settings& settings);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_MEMBERSHIP_JOIN_H_
