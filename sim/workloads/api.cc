// Users of the gRPC APIs. A script draws its requests while it runs, from the seed and the operation's time.
// The operation's key names the lock or election.

#include "sim/workloads/actions.h"

namespace lockstep::sim {

std::vector<ActionRow> ApiActions() {
  return {
      {.action = ClientAction::kEtcdKv, .name = "etcd-kv", .is_script = true},
      {.action = ClientAction::kEtcdScan, .name = "etcd-scan", .is_script = true},
      {.action = ClientAction::kEtcdWatch, .name = "etcd-watch", .is_script = true},
      {.action = ClientAction::kEtcdLease, .name = "etcd-lease", .is_script = true},
      {.action = ClientAction::kEtcdLock, .name = "etcd-lock", .is_script = true},
      {.action = ClientAction::kEtcdCampaign, .name = "etcd-campaign", .is_script = true},
      {.action = ClientAction::kEtcdObserve, .name = "etcd-observe", .is_script = true},
      {.action = ClientAction::kEtcdInspect, .name = "etcd-inspect", .is_script = true},
      {.action = ClientAction::kEtcdSnapshot, .name = "etcd-snapshot", .is_script = true},
      {.action = ClientAction::kLibraryWrite, .name = "library-write", .is_script = true},
      {.action = ClientAction::kLibraryPages, .name = "library-pages", .is_script = true},
      {.action = ClientAction::kLibraryWatch, .name = "library-watch", .is_script = true},
      {.action = ClientAction::kLibraryLock, .name = "library-lock", .is_script = true},
      {.action = ClientAction::kImport, .name = "import", .is_script = true},
      {.action = ClientAction::kLibraryAdmin, .name = "library-admin", .is_script = true},
      {.action = ClientAction::kInvalidRequest, .name = "invalid-request", .is_script = true},
      {.action = ClientAction::kAuthAdmin, .name = "auth-admin", .is_script = true},
      {.action = ClientAction::kAuthUser, .name = "auth-user", .is_script = true},
      {.action = ClientAction::kAlarm, .name = "alarm", .is_script = true},
  };
}

}  // namespace lockstep::sim
