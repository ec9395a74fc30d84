// The workload scripts, one for each action in sim/workload/api.cc. A script sends random requests as `user`, and
// throws Violation if a response is wrong.

#ifndef LOCKSTEP_SIM_WORKLOAD_SCRIPTS_SCRIPTS_H_
#define LOCKSTEP_SIM_WORKLOAD_SCRIPTS_SCRIPTS_H_

#include <optional>
#include <string>

#include "sim/check/kv/watch_responses.h"
#include "sim/workload/requests/api_client.h"
#include "sim/workload/user/user.h"

namespace lockstep::sim {

// Sends one request to the key-value service of either API.
void CallKv(User& user);
// Calls RangeStream or HashKV.
void ScanKeys(User& user);
// Runs a watch stream for a random time.
void WatchKeys(User& user);
// Runs watches and resumes them at other members, until its process is killed.
void WatchUntilKilled(User& user);
// Makes many changes, and then watches many ranges from earlier revisions, on several streams of one member.
void ResumeWatches(User& user);
// Keeps many calls open on one connection and reads no response, until its process is killed.
void RunStalledClient(User& user);
// Makes one call of the Lease, Lock or Election service that does not wait.
void UseLease(User& user);
// Holds an idle keep-alive stream, and opens another one when it ends, until its process is killed.
void HoldKeepAliveStream(User& user);
// Begins a lease, a wait or a stream, and checks in the liveness phase that it works.
void RunLastingClient(User& user);
// Renews a lease for a while, and abandons it.
void HoldLease(User& user);
// Waits for a lock, holds it and releases it; or gives up.
void TakeLock(User& user);
// Like TakeLock(), for an election with proclamations.
void Campaign(User& user);
// Reads an election's leader, and observes the election for a random time.
void ObserveElection(User& user);
// Makes one call that reports on a member or maintains it.
void Inspect(User& user);
// Writes, overwrites and compacts a value, defragments a member, and searches its disk for the value.
void EraseSecret(User& user);
// Streams a snapshot.
void SaveSnapshot(User& user);
// These use net::Client for concurrent writes, a paginated read, a resuming watch, and a lock or election.
void WriteWithLibrary(User& user);
void ReadPagesWithLibrary(User& user);
void WatchWithLibrary(User& user);
void LockWithLibrary(User& user);
// Runs `lockstepctl import --from`.
void Import(User& user);
// Runs `lockstepctl doctor`.
void RunDoctor(User& user);
// Sends the requests of `lockstepctl usage` and `top`.
void InspectUsage(User& user);
// Makes one of the other calls of net::Client: status, snapshot, compaction, leases, or a membership change.
void AdministerWithLibrary(User& user);
// Sends malformed bytes, or a request to a Cluster service that can change nothing.
void SendInvalidRequest(User& user);
// Changes users or roles, after enabling authentication if necessary.
void AdministerUsers(User& user);
// Makes a few calls of any kind, with a token, a certificate or no credentials.
void ActAsUser(User& user);
// Adds a user with limits, and makes calls as that user while its limits and permissions change.
void ActAsTenant(User& user);
// Raises an alarm, writes, and disarms it.
void RaiseAlarm(User& user);

// ---- Helpers for scripts

inline constexpr Property kLockExclusion = "lock-exclusion";

// Makes a generated call of any service.
void CallAnyMethod(User& user, ApiClient& client);
// A member that reports ready serves reads, and a healthy one reports ready.
void CheckReadiness(User& user);
// Returns the name of a lock or election, whose waiters' keys form a queue. `kind` is "lock" or "election".
std::string QueueName(const User& user, const char* kind);
// Returns the oldest key in the queue. Its owner holds the lock or is the leader.
std::optional<kv::KeyValue> FirstInQueue(const User& user, const std::string& name,
                                         Revision revision);
// Fails, because the user was granted the lock or election `name` for `key`, which is not the first in the queue at `revision`.
[[noreturn]] void FailAsSecondHolder(const User& user, const std::string& name,
                                     const std::string& key, Revision revision);
// Returns the revision that last put or deleted the key, or revision 0.
Evidence LastChangeOf(const User& user, const std::string& key);
KeyChange KeyChangeOf(const mvccpb::Event& event);
// Returns the lease ID, or 0 on failure.
std::int64_t GrantLease(User& user, std::int64_t id, std::int64_t ttl);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORKLOAD_SCRIPTS_SCRIPTS_H_
