// The workload scripts, one for each action in sim/workload/api.cc. A script sends random requests as `user`, and
// throws Violation if a response is wrong.

#ifndef LOCKSTEP_SIM_WORKLOAD_SCRIPTS_SCRIPTS_H_
#define LOCKSTEP_SIM_WORKLOAD_SCRIPTS_SCRIPTS_H_

#include <optional>
#include <string>

#include "sim/check/kv/watch_responses.h"
#include "sim/workload/user/user.h"

namespace lockstep::sim {

// Sends one request to etcd's KV service.
void CallKv(User& user);
// Calls RangeStream or HashKV.
void ScanKeys(User& user);
// Runs a watch stream for a random time.
void WatchKeys(User& user);
// Runs watches and resumes them at other members, until its process is killed.
void WatchUntilKilled(User& user);
// Keeps many calls open on one connection and reads no response, until its process is killed.
void RunStalledClient(User& user);
// Makes one call of the Lease service.
void UseLease(User& user);
// Holds an idle keep-alive stream, and opens another one when it ends, until its process is killed.
void HoldKeepAliveStream(User& user);
// Waits for a lock, holds it and releases it; or gives up.
void TakeLock(User& user);
// Like TakeLock(), for an election with proclamations.
void Campaign(User& user);
// Reads an election's leader, and observes the election for a random time.
void ObserveElection(User& user);
// Makes one call of the Maintenance, Auth or health service, or calls MemberList.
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
// Sends a request that is malformed or invalid for its method.
void SendInvalidRequest(User& user);
// Changes users or roles, after enabling authentication if necessary.
void AdministerUsers(User& user);
// Makes a few calls of any kind, with a token, a certificate or no credentials.
void ActAsUser(User& user);
// Raises an alarm, writes, and disarms it.
void RaiseAlarm(User& user);

// ---- Helpers for scripts

inline constexpr Property kLockExclusion = "lock-exclusion";

// Returns a random range of the user's keys. With `may_be_open`, it may be unbounded.
kv::KeyRange DrawKeys(User& user, bool may_be_open);
pb::DeleteRangeRequest DrawDelete(User& user, bool may_be_open);
pb::RangeRequest DrawRange(User& user);
// `depth` limits the nesting of transactions.
pb::TxnRequest DrawTxn(User& user, bool writes, int depth);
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
// Checks the response to a request that was sent as, or is equivalent to, this transaction.
void CheckTxn(User& user, const pb::TxnRequest& request, const Called<pb::TxnResponse>& called);
// Wraps the response to a single operation in a transaction response.
template <class Response>
Called<pb::TxnResponse> AsTxn(const Called<Response>& called, Response* (pb::ResponseOp::*slot)()) {
  Called<pb::TxnResponse> txn{
      .start = called.start, .status = called.status, .error = called.error};
  *txn.response.mutable_header() = called.response.header();
  txn.response.set_succeeded(true);
  Response& inner = *(txn.response.add_responses()->*slot)() = called.response;
  inner.clear_header();
  inner.mutable_header()->set_revision(called.response.header().revision());
  return txn;
}
// Returns the lease ID, or 0 on failure.
std::int64_t GrantLease(User& user, std::int64_t id, std::int64_t ttl);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORKLOAD_SCRIPTS_SCRIPTS_H_
