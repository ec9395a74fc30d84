// Actions that run scripts against the gRPC APIs. A script generates its requests while it runs, from the seed and the
// operation's time. The operation's key names the lock or election.

#include "sim/workload/actions.h"
#include "sim/workload/scripts/scripts.h"

namespace lockstep::sim {

std::vector<ActionRow> ApiActions() {
  const auto script = [](ClientAction action, const char* name, void (*run)(User&),
                         const char* help) {
    return ActionRow{.action = action, .name = name, .help = help, .script = run};
  };
  return {
      script(ClientAction::kEtcdKv, "etcd-kv", CallKv,
             "Script: a generated key-value call of either API, or a large range during puts."),
      script(ClientAction::kEtcdScan, "etcd-scan", ScanKeys,
             "Script: a generated RangeStream or HashKV."),
      script(ClientAction::kEtcdWatch, "etcd-watch", WatchKeys, "Script: a stream of watches."),
      script(ClientAction::kEtcdLease, "etcd-lease", UseLease,
             "Script: a generated call of the Lease, Lock or Election service."),
      script(ClientAction::kEtcdLock, "etcd-lock", TakeLock,
             "Script: takes, holds and releases the lock that the key names."),
      script(ClientAction::kEtcdCampaign, "etcd-campaign", Campaign,
             "Script: campaigns in an election, proclaims and resigns."),
      script(ClientAction::kEtcdObserve, "etcd-observe", ObserveElection,
             "Script: observes an election."),
      script(ClientAction::kEtcdInspect, "etcd-inspect", Inspect,
             "Script: a health check, or a generated call that reports on a member."),
      script(ClientAction::kEtcdSnapshot, "etcd-snapshot", SaveSnapshot,
             "Script: streams a snapshot."),
      script(ClientAction::kLibraryWrite, "library-write", WriteWithLibrary,
             "Script: writes with the client library."),
      script(ClientAction::kLibraryPages, "library-pages", ReadPagesWithLibrary,
             "Script: reads a range in pages with the client library."),
      script(ClientAction::kLibraryWatch, "library-watch", WatchWithLibrary,
             "Script: watches with the client library."),
      script(ClientAction::kLibraryLock, "library-lock", LockWithLibrary,
             "Script: a lock or an election with the client library."),
      script(ClientAction::kImport, "import", Import, "Script: `lockstepctl import --from`."),
      script(ClientAction::kDoctor, "doctor", RunDoctor, "Script: `lockstepctl doctor`."),
      script(ClientAction::kUsage, "usage", InspectUsage,
             "Script: the requests of `lockstepctl usage` and `top`."),
      script(ClientAction::kLibraryAdmin, "library-admin", AdministerWithLibrary,
             "Script: one of the other calls of the client library."),
      script(ClientAction::kInvalidRequest, "invalid-request", SendInvalidRequest,
             "Script: malformed bytes, or a generated call of a Cluster service."),
      script(ClientAction::kAuthAdmin, "auth-admin", AdministerUsers,
             "Script: changes users and roles."),
      script(ClientAction::kAuthUser, "auth-user", ActAsUser,
             "Script: generated calls with a token, a certificate or no credentials."),
      script(ClientAction::kAuthTenant, "auth-tenant", ActAsTenant,
             "Script: generated calls of a new user with limits."),
      script(ClientAction::kAlarm, "alarm", RaiseAlarm,
             "Script: raises an alarm, writes, and disarms it."),
      script(ClientAction::kResumeWatches, "resume-watches", ResumeWatches,
             "Script: makes many changes, and resumes many range watches from before them."),
      {.action = ClientAction::kStalledClient,
       .name = "stalled-client",
       .help =
           "Until the liveness phase has ended, one connection requests lists, writes, watches and "
           "snapshots, and reads no response.",
       .script = RunStalledClient,
       .lasts = true},
      {.action = ClientAction::kIdleKeepAlive,
       .name = "idle-keep-alive",
       .help = "Until the liveness phase has ended, holds a keep-alive stream open, as a client "
               "does between renewals.",
       .script = HoldKeepAliveStream,
       .lasts = true},
      {.action = ClientAction::kLastingClient,
       .name = "lasting-client",
       .help = "Keeps a lease, waits for a lock, observes or watches until the liveness phase, in "
               "which that must work.",
       .script = RunLastingClient,
       .lasts = true},
      {.action = ClientAction::kHeldLease,
       .name = "held-lease",
       .help = "Renews a lease for a while, at changing members, and abandons it.",
       .script = HoldLease,
       .lasts = true},
      {.action = ClientAction::kApplication,
       .name = "application",
       .help = "The application's `action=NAME`. `variant=N` seeds its random choices.",
       .keys_min = 0,
       .keys_max = 0},
  };
}

}  // namespace lockstep::sim
