// What users do, one function for each action of a plan (sim/workload/api.cc).

#ifndef LOCKSTEP_SIM_WORKLOAD_SCRIPTS_SCRIPTS_H_
#define LOCKSTEP_SIM_WORKLOAD_SCRIPTS_SCRIPTS_H_

#include <optional>
#include <string>

#include "sim/check/kv/watch_events.h"
#include "sim/workload/user.h"

namespace lockstep::sim {

// One request to etcd's KV service.
void CallKv(User& user);
// RangeStream, or HashKV.
void ScanKeys(User& user);
// A stream of watches, for some time.
void WatchKeys(User& user);
// Watches that resume at other members, until their process is killed.
void WatchUntilTheEnd(User& user);
// Keeps many calls open on one connection and reads no response, until its process is killed.
void ReadNothing(User& user);
// One call of the Lease service.
void UseLease(User& user);
// Holds an idle keep-alive stream, and opens another one when it ends, until its process is killed.
void HoldKeepAliveStream(User& user);
// Waits for a lock, holds it and releases it; or gives up.
void TakeLock(User& user);
// The same for an election, with proclamations.
void Campaign(User& user);
// Asks who is elected, and observes the election for some time.
void ObserveElection(User& user);
// One call of the Maintenance, Auth or health service, or MemberList.
void Inspect(User& user);
// Streams a snapshot.
void SaveSnapshot(User& user);
// Through net::Client: writes of all forms, from several tasks; a paginated read; a watch that resumes; a lock,
// a campaign or an observer.
void WriteWithLibrary(User& user);
void ReadPagesWithLibrary(User& user);
void WatchWithLibrary(User& user);
void LockWithLibrary(User& user);
// `lockstepctl import --from`.
void Import(User& user);
// `lockstepctl doctor`.
void RunDoctor(User& user);
// One of the other calls of net::Client: status, snapshot, compaction, leases, changes of a missing member.
void AdministerWithLibrary(User& user);
// A request that is malformed or breaks a rule of its method.
void SendInvalidRequest(User& user);
// A change of users or roles. It first enables authentication, if that is not done yet.
void AdministerUsers(User& user);
// Some calls of any kind, with a token, a certificate or nothing.
void ActAsUser(User& user);
// Raises an alarm, writes, and disarms it.
void RaiseAlarm(User& user);

// ---- For scripts

// A range of the user's keys. With `may_be_open`, it may have no end.
kv::KeyRange DrawKeys(User& user, bool may_be_open);
pb::DeleteRangeRequest DrawDelete(User& user, bool may_be_open);
pb::RangeRequest DrawRange(User& user);
// `depth` limits its nesting.
pb::TxnRequest DrawTxn(User& user, bool writes, int depth);
// `kind` is "lock" or "election".
std::string QueueName(const User& user, const char* kind);
// The key that was created first: its owner holds the lock, or is elected.
std::optional<kv::KeyValue> FirstInQueue(const User& user, const std::string& name,
                                         Revision revision);
// Fails, because the user was granted the lock or election `name` for `key`, which is not the first in the queue at `revision`.
[[noreturn]] void FailAsSecondHolder(const User& user, const std::string& name,
                                     const std::string& key, Revision revision);
// The revision that last put or deleted the key; revision 0 if none did.
Evidence LastChangeOf(const User& user, const std::string& key);
KeyChange KeyChangeOf(const mvccpb::Event& event);
// Judges the response to a request that was sent as, or is equivalent to, this transaction.
void CheckTxn(User& user, const pb::TxnRequest& request, const Called<pb::TxnResponse>& called);
// The response to a single operation, as a transaction with that operation would have it.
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
// 0 if none was granted.
std::int64_t GrantLease(User& user, std::int64_t id, std::int64_t ttl);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORKLOAD_SCRIPTS_SCRIPTS_H_
