// Runs the bootstrap protocol (bootstrap_protocol.h) on a machine: polls the other machines, serves its own view,
// and keeps its state in the file `forming` of the data directory. In that protocol, empty machines agree on a
// Proposal: the first member list. A view is a machine's identity and protocol state.

#ifndef LOCKSTEP_SERVER_NODE_MEMBERSHIP_BOOTSTRAP_H_
#define LOCKSTEP_SERVER_NODE_MEMBERSHIP_BOOTSTRAP_H_

#include <filesystem>
#include <functional>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/types.h"
#include "server/node/base/event_log.h"
#include "server/node/base/exit_codes.h"
#include "server/node/base/file_system.h"
#include "server/node/base/settings.h"
#include "server/node/membership/bootstrap_protocol.h"
#include "server/node/membership/launcher.h"
#include "server/node/rpc/call.h"

namespace lockstep::server {

// A cluster that runs without this node.
struct ExistingCluster {
  std::string refusal;                // the error message for the operator
  std::vector<raft::Member> members;  // only candidate peer addresses are set
  std::string own_address;            // the discovered address that leads to this node, if any
};

using BootstrapOutcome = std::variant<std::monostate, Proposal, ExistingCluster, StartFailure>;

// Blocks until the cluster is decided, or found to exist. Returns monostate a few seconds after a stop was requested.
// REQUIRES: Check(settings) is OK; settings.bootstraps(); settings.data_dir exists, and is locked.
BootstrapOutcome Bootstrap(Launcher& launcher, const Settings& settings, Incarnation incarnation);

// Returns nullopt if the node has not taken part in a bootstrap, and DataLoss if the stored state is corrupt.
absl::StatusOr<std::optional<BootstrapState>> ReadBootstrapState(
    FileSystem& files, const std::filesystem::path& directory);

// Durably replaces the state `previous` by `next`. The checksums of both are stored first, so either is valid after a
// crash. They have their own file because earlier releases reject any addition to the state's.
absl::Status WriteBootstrapState(FileSystem& files, const std::filesystem::path& directory,
                                 const BootstrapState& previous, const BootstrapState& next);

// Returns the view that a running node reports to machines that are still bootstrapping. If its stored bootstrap state
// is missing or corrupt, they must join instead. Fails on a read error, so that they retry.
absl::StatusOr<BootstrapView> ViewOfMember(FileSystem& files, const Settings& settings);

// Sets the advertised addresses that the settings leave unset: from the member list cached in the data directory, or
// else as they were decided for `node` (0: not known yet).
void SetAdvertised(FileSystem& files, NodeId node, Settings* settings, EventLog* log);

// Called on the peer port's I/O thread with the caller's peer address, which may be empty. Must not block for long.
// After an error the caller tries again.
using GetBootstrapView = std::function<absl::StatusOr<BootstrapView>(const std::string& from)>;

// Adds the service through which bootstrapping machines read each other's views (net/proto/forming.proto).
void AddBootstrapService(GetBootstrapView get_view, rpc::Methods* methods);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_MEMBERSHIP_BOOTSTRAP_H_
