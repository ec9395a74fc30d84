// The table of all gRPC methods. Services bind their handlers to its rows. The access guard, the call gate, reflection,
// the JSON gateway, the metrics and the simulator read it. A test compares it with the .proto files.

#ifndef LOCKSTEP_SERVER_NODE_RPC_METHOD_TABLE_H_
#define LOCKSTEP_SERVER_NODE_RPC_METHOD_TABLE_H_

#include "server/node/rpc/method_row.h"

namespace lockstep::methods {

// The sizes are estimates for a 64-bit build.
namespace cost {

// The transport charges the bytes of a unary call's request until the call returns, which covers their decoded copy.
inline constexpr Cost kUnary(/*call=*/2048, /*element=*/128, /*copies=*/0);
inline constexpr Cost kTransaction(/*call=*/2048, /*element=*/512, /*copies=*/0,
                                   Cost::Elements::kOperations);
// It waits for other members, and keeps its request for a retry.
inline constexpr Cost kAdministrative(/*call=*/4096, /*element=*/256, /*copies=*/3);
// A report of this size is never refused, so monitors get it under any load.
inline constexpr Cost kSmallReport = kUnary.Building(4096);
inline constexpr Cost kReport =
    Cost(/*call=*/2048, /*element=*/128, /*copies=*/2).Building(128 << 10);

// The cost of a stream includes the transport's state for it.
inline constexpr Cost kStream(/*call=*/3584, /*element=*/128, /*copies=*/1);
inline constexpr Cost kReportStream = kStream.Building(128 << 10);
// An element is a request of the stream that awaits its response. The handler charges those.
inline constexpr Cost kRequestStream(/*call=*/4096, /*element=*/1024, /*copies=*/1);
// A coroutine with one request to the replica at a time.
inline constexpr Cost kSteps(/*call=*/6144, /*element=*/128, /*copies=*/3);
// Nested coroutines, which may wait for long. They keep the name of their queue in several keys and ranges.
inline constexpr Cost kWaiter(/*call=*/8192, /*element=*/128, /*copies=*/10);

// The peer port charges nothing, because it must work at the limit.
inline constexpr Cost kOfPeers(/*call=*/0, /*element=*/0, /*copies=*/0);

}  // namespace cost

// ---- Keys, locks and elections

inline constexpr Row kRange("/etcdserverpb.KV/Range", Access::kAny, cost::kUnary, "Range",
                            {"/kv/range"});
inline constexpr Row kRangeStream("/etcdserverpb.KV/RangeStream", Access::kAny, cost::kSteps,
                                  kNoLabel, kNoRoute);
inline constexpr Row kPut("/etcdserverpb.KV/Put", Access::kAny, cost::kUnary, "Put", {"/kv/put"});
inline constexpr Row kDeleteRange("/etcdserverpb.KV/DeleteRange", Access::kAny, cost::kUnary,
                                  "DeleteRange", {"/kv/deleterange"});
inline constexpr Row kTxn("/etcdserverpb.KV/Txn", Access::kAny, cost::kTransaction, "Txn",
                          {"/kv/txn"});
inline constexpr Row kCompact("/etcdserverpb.KV/Compact", Access::kAny, cost::kUnary, "Compact",
                              {"/kv/compaction"});

inline constexpr Row kLock("/v3lockpb.Lock/Lock", Access::kAny, cost::kWaiter, kNoLabel,
                           {"/lock/lock"}, kNeedsEntries);
inline constexpr Row kUnlock("/v3lockpb.Lock/Unlock", Access::kAny, cost::kSteps, kNoLabel,
                             {"/lock/unlock"});

inline constexpr Row kCampaign("/v3electionpb.Election/Campaign", Access::kAny, cost::kWaiter,
                               kNoLabel, {"/election/campaign"}, kNeedsEntries);
inline constexpr Row kProclaim("/v3electionpb.Election/Proclaim", Access::kAny, cost::kSteps,
                               kNoLabel, {"/election/proclaim"});
inline constexpr Row kResign("/v3electionpb.Election/Resign", Access::kAny, cost::kSteps, kNoLabel,
                             {"/election/resign"});
inline constexpr Row kLeader("/v3electionpb.Election/Leader", Access::kAny, cost::kSteps, kNoLabel,
                             {"/election/leader"});
inline constexpr Row kObserve("/v3electionpb.Election/Observe", Access::kAny, cost::kWaiter,
                              kNoLabel, {"/election/observe"}, kNeedsEntries | kEndless);

inline constexpr Row kWatch("/etcdserverpb.Watch/Watch", Access::kKnownToken, cost::kRequestStream,
                            kNoLabel, {"/watch"}, kNeedsEntries | kEndless);

// ---- Keys and sessions in the native API

inline constexpr Row kNativePut("/lockstep.v1.Kv/Put", Access::kAny, cost::kUnary, "Put", kNoRoute);
inline constexpr Row kNativeGet("/lockstep.v1.Kv/Get", Access::kAny, cost::kTransaction, "Get",
                                kNoRoute);
inline constexpr Row kNativeDelete("/lockstep.v1.Kv/Delete", Access::kAny, cost::kUnary, "Delete",
                                   kNoRoute);
inline constexpr Row kNativePutIfAbsent("/lockstep.v1.Kv/PutIfAbsent", Access::kAny, cost::kUnary,
                                        "PutIfAbsent", kNoRoute);
inline constexpr Row kNativeCompareAndSet("/lockstep.v1.Kv/CompareAndSet", Access::kAny,
                                          cost::kUnary, "CompareAndSet", kNoRoute);
inline constexpr Row kNativeTxn("/lockstep.v1.Kv/Txn", Access::kAny, cost::kTransaction, "Txn",
                                kNoRoute);
inline constexpr Row kNativeExecute("/lockstep.v1.Kv/Execute", Access::kAny, cost::kTransaction,
                                    "Txn", kNoRoute);
inline constexpr Row kNativeOpenSession("/lockstep.v1.Kv/OpenSession", Access::kAny, cost::kUnary,
                                        "OpenSession", kNoRoute);
inline constexpr Row kNativeCloseSession("/lockstep.v1.Kv/CloseSession", Access::kAny, cost::kUnary,
                                         "CloseSession", kNoRoute);
inline constexpr Row kNativeSessions("/lockstep.v1.Kv/Sessions", Access::kAny, cost::kUnary,
                                     "Sessions", kNoRoute);
inline constexpr Row kNativeAdvanceRevision("/lockstep.v1.Kv/AdvanceRevision", Access::kAny,
                                            cost::kUnary, "Compact", kNoRoute);
inline constexpr Row kNativeApply("/lockstep.v1.Kv/Apply", Access::kAny, cost::kUnary, "Apply",
                                  kNoRoute);
inline constexpr Row kNativeQuery("/lockstep.v1.Kv/Query", Access::kAny, cost::kUnary, "Query",
                                  kNoRoute);

// ---- Leases

inline constexpr Row kLeaseGrant("/etcdserverpb.Lease/LeaseGrant", Access::kAny, cost::kUnary,
                                 "LeaseGrant", {"/lease/grant"});
inline constexpr Row kLeaseRevoke("/etcdserverpb.Lease/LeaseRevoke", Access::kAny, cost::kUnary,
                                  "LeaseRevoke", {"/lease/revoke", "/kv/lease/revoke"});
// A late renewal is harmless, and on a stalled member its lease would expire before it times out.
inline constexpr Row kLeaseKeepAlive("/etcdserverpb.Lease/LeaseKeepAlive", Access::kAny,
                                     cost::kRequestStream, kNoLabel, {"/lease/keepalive"},
                                     kNeedsEntries);
inline constexpr Row kLeaseTimeToLive("/etcdserverpb.Lease/LeaseTimeToLive", Access::kAny,
                                      cost::kUnary, "LeaseTimeToLive",
                                      {"/lease/timetolive", "/kv/lease/timetolive"});
inline constexpr Row kLeaseLeases("/etcdserverpb.Lease/LeaseLeases", Access::kAny, cost::kUnary,
                                  "Leases", {"/lease/leases", "/kv/lease/leases"});

// ---- Users and roles

inline constexpr Row kAuthEnable("/etcdserverpb.Auth/AuthEnable", Access::kAny, cost::kUnary,
                                 "Auth", {"/auth/enable"});
inline constexpr Row kAuthDisable("/etcdserverpb.Auth/AuthDisable", Access::kAny, cost::kUnary,
                                  "Auth", {"/auth/disable"});
inline constexpr Row kAuthStatus("/etcdserverpb.Auth/AuthStatus", Access::kAny, cost::kUnary,
                                 "Auth", {"/auth/status"});
inline constexpr Row kAuthenticate("/etcdserverpb.Auth/Authenticate", Access::kAny, cost::kUnary,
                                   "Authenticate", {"/auth/authenticate"}, kWithoutKeys);
// This and kUserChangePassword are authorized before the password is hashed.
inline constexpr Row kUserAdd("/etcdserverpb.Auth/UserAdd", Access::kRoot, cost::kUnary, "Auth",
                              {"/auth/user/add"});
inline constexpr Row kUserGet("/etcdserverpb.Auth/UserGet", Access::kAny, cost::kUnary, "Auth",
                              {"/auth/user/get"});
inline constexpr Row kUserList("/etcdserverpb.Auth/UserList", Access::kAny, cost::kUnary, "Auth",
                               {"/auth/user/list"});
inline constexpr Row kUserDelete("/etcdserverpb.Auth/UserDelete", Access::kAny, cost::kUnary,
                                 "Auth", {"/auth/user/delete"});
inline constexpr Row kUserChangePassword("/etcdserverpb.Auth/UserChangePassword", Access::kRoot,
                                         cost::kUnary, "Auth", {"/auth/user/changepw"});
inline constexpr Row kUserGrantRole("/etcdserverpb.Auth/UserGrantRole", Access::kAny, cost::kUnary,
                                    "Auth", {"/auth/user/grant"});
inline constexpr Row kUserRevokeRole("/etcdserverpb.Auth/UserRevokeRole", Access::kAny,
                                     cost::kUnary, "Auth", {"/auth/user/revoke"});
inline constexpr Row kRoleAdd("/etcdserverpb.Auth/RoleAdd", Access::kAny, cost::kUnary, "Auth",
                              {"/auth/role/add"});
inline constexpr Row kRoleGet("/etcdserverpb.Auth/RoleGet", Access::kAny, cost::kUnary, "Auth",
                              {"/auth/role/get"});
inline constexpr Row kRoleList("/etcdserverpb.Auth/RoleList", Access::kAny, cost::kUnary, "Auth",
                               {"/auth/role/list"});
inline constexpr Row kRoleDelete("/etcdserverpb.Auth/RoleDelete", Access::kAny, cost::kUnary,
                                 "Auth", {"/auth/role/delete"});
inline constexpr Row kRoleGrantPermission("/etcdserverpb.Auth/RoleGrantPermission", Access::kAny,
                                          cost::kUnary, "Auth", {"/auth/role/grant"});
inline constexpr Row kRoleRevokePermission("/etcdserverpb.Auth/RoleRevokePermission", Access::kAny,
                                           cost::kUnary, "Auth", {"/auth/role/revoke"});

inline constexpr Row kSetLimits("/lockstep.v1.Limits/SetLimits", Access::kAny, cost::kUnary, "Auth",
                                kNoRoute);
inline constexpr Row kGetLimits("/lockstep.v1.Limits/GetLimits", Access::kAny, cost::kUnary, "Auth",
                                kNoRoute);

// ---- Maintenance and membership

inline constexpr Row kStatus("/etcdserverpb.Maintenance/Status", Access::kUser, cost::kSmallReport,
                             "Status", {"/maintenance/status"}, kSlow | kWithoutKeys);
inline constexpr Row kAlarm("/etcdserverpb.Maintenance/Alarm", Access::kUser, cost::kUnary, "Alarm",
                            {"/maintenance/alarm"});
inline constexpr Row kDefragment("/etcdserverpb.Maintenance/Defragment", Access::kRoot,
                                 cost::kUnary, "Status", {"/maintenance/defragment"}, kSlow);
inline constexpr Row kHash("/etcdserverpb.Maintenance/Hash", Access::kRoot, cost::kSteps, kNoLabel,
                           {"/maintenance/hash"});
inline constexpr Row kHashKV("/etcdserverpb.Maintenance/HashKV", Access::kRoot, cost::kSteps,
                             kNoLabel, {"/maintenance/hashkv"});
inline constexpr Row kSnapshot("/etcdserverpb.Maintenance/Snapshot", Access::kRoot, cost::kSteps,
                               kNoLabel, {"/maintenance/snapshot"});
inline constexpr Row kDowngrade("/etcdserverpb.Maintenance/Downgrade", Access::kRoot, cost::kUnary,
                                "Status", {"/maintenance/downgrade"}, kSlow);
inline constexpr Row kMoveLeader("/etcdserverpb.Maintenance/MoveLeader", Access::kRoot,
                                 cost::kUnary, "TransferLeadership",
                                 {"/maintenance/transfer-leadership"});

inline constexpr Row kMemberList("/etcdserverpb.Cluster/MemberList", Access::kUser,
                                 cost::kSmallReport, "Members", {"/cluster/member/list"},
                                 kSlow | kWithoutKeys);
inline constexpr Row kMemberAdd("/etcdserverpb.Cluster/MemberAdd", Access::kRoot,
                                cost::kAdministrative, "JoinCluster", {"/cluster/member/add"},
                                kSlow);
inline constexpr Row kMemberRemove("/etcdserverpb.Cluster/MemberRemove", Access::kRoot,
                                   cost::kAdministrative, "LeaveCluster",
                                   {"/cluster/member/remove"}, kSlow);
inline constexpr Row kMemberUpdate("/etcdserverpb.Cluster/MemberUpdate", Access::kRoot,
                                   cost::kAdministrative, "UpdateMember",
                                   {"/cluster/member/update"}, kSlow);
inline constexpr Row kMemberPromote("/etcdserverpb.Cluster/MemberPromote", Access::kRoot,
                                    cost::kAdministrative, "Promote", {"/cluster/member/promote"},
                                    kSlow);

inline constexpr Row kNativeStatus("/lockstep.v1.Cluster/Status", Access::kUser, cost::kSmallReport,
                                   "Status", kNoRoute,
                                   kSlow | kDiagnostic | kWithoutKeys | kOpenToStrangers);
inline constexpr Row kNativeMembers("/lockstep.v1.Cluster/Members", Access::kUser,
                                    cost::kSmallReport, "Members", kNoRoute,
                                    kSlow | kDiagnostic | kWithoutKeys);
inline constexpr Row kNativeLeaveCluster("/lockstep.v1.Cluster/LeaveCluster", Access::kRoot,
                                         cost::kAdministrative, "LeaveCluster", kNoRoute, kSlow);
inline constexpr Row kNativePromote("/lockstep.v1.Cluster/Promote", Access::kRoot,
                                    cost::kAdministrative, "Promote", kNoRoute, kSlow);
inline constexpr Row kNativeDemote("/lockstep.v1.Cluster/Demote", Access::kRoot,
                                   cost::kAdministrative, "Demote", kNoRoute, kSlow);
inline constexpr Row kNativeReplace("/lockstep.v1.Cluster/Replace", Access::kRoot,
                                    cost::kAdministrative, "Replace", kNoRoute, kSlow);
inline constexpr Row kNativeUpdateMember("/lockstep.v1.Cluster/UpdateMember", Access::kRoot,
                                         cost::kAdministrative, "UpdateMember", kNoRoute, kSlow);
inline constexpr Row kNativeJoinCluster("/lockstep.v1.Cluster/JoinCluster", Access::kRoot,
                                        cost::kAdministrative, "JoinCluster", kNoRoute, kSlow);
inline constexpr Row kNativeTransferLeadership("/lockstep.v1.Cluster/TransferLeadership",
                                               Access::kRoot, cost::kAdministrative,
                                               "TransferLeadership", kNoRoute, kSlow);

inline constexpr Row kGetUsage("/lockstep.v1.Inspect/GetUsage", Access::kRoot, cost::kReport,
                               "Status", {"/inspect/usage"}, kSlow | kDiagnostic);
inline constexpr Row kGetActivity("/lockstep.v1.Inspect/GetActivity", Access::kRoot, cost::kReport,
                                  "Status", {"/inspect/activity"}, kSlow | kDiagnostic);
inline constexpr Row kGetDiagnostics("/lockstep.v1.Inspect/GetDiagnostics", Access::kRoot,
                                     cost::kReport, "Status", kNoRoute, kSlow | kDiagnostic);

// ---- A standby and its source

inline constexpr Row kStandbyStatus("/lockstep.v1.Standby/Status", Access::kUser,
                                    cost::kSmallReport, "Standby", kNoRoute, kSlow | kWithoutKeys);
inline constexpr Row kStandbyFollow("/lockstep.v1.Standby/Follow", Access::kRoot,
                                    cost::kAdministrative, "Standby", kNoRoute, kSlow);
inline constexpr Row kStandbyReplay("/lockstep.v1.Standby/Replay", Access::kRoot,
                                    cost::kAdministrative, "Standby", kNoRoute, kSlow);
inline constexpr Row kStandbyCompare("/lockstep.v1.Standby/Compare", Access::kRoot,
                                     cost::kAdministrative, "Standby", kNoRoute, kSlow);
inline constexpr Row kStandbyCheckClients("/lockstep.v1.Standby/CheckClients", Access::kRoot,
                                          cost::kAdministrative, "Standby", kNoRoute, kSlow);
inline constexpr Row kStandbySwitchover("/lockstep.v1.Standby/Switchover", Access::kRoot,
                                        cost::kAdministrative, "Standby", kNoRoute, kSlow);
inline constexpr Row kStandbyUndoSwitchover("/lockstep.v1.Standby/UndoSwitchover", Access::kRoot,
                                            cost::kAdministrative, "Standby", kNoRoute, kSlow);
inline constexpr Row kStandbyPromote("/lockstep.v1.Standby/Promote", Access::kRoot,
                                     cost::kAdministrative, "Standby", kNoRoute, kSlow);
inline constexpr Row kStandbyRetire("/lockstep.v1.Standby/Retire", Access::kRoot,
                                    cost::kAdministrative, "Standby", kNoRoute, kSlow);
inline constexpr Row kStandbyDescribe("/lockstep.v1.Standby/Describe", Access::kRoot,
                                      cost::kAdministrative, "Standby", kNoRoute, kSlow);
inline constexpr Row kStandbyFence("/lockstep.v1.Standby/Fence", Access::kRoot,
                                   cost::kAdministrative, "Standby", kNoRoute, kSlow);

// ---- gRPC's own services

inline constexpr Row kHealthCheck("/grpc.health.v1.Health/Check", Access::kAny, cost::kUnary,
                                  kNoLabel, kNoRoute, kDiagnostic | kWithoutKeys);
inline constexpr Row kHealthWatch("/grpc.health.v1.Health/Watch", Access::kAny, cost::kStream,
                                  kNoLabel, kNoRoute, kDiagnostic | kWithoutKeys);

inline constexpr Row kReflection("/grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
                                 Access::kAny, cost::kReportStream, kNoLabel, kNoRoute,
                                 kDiagnostic | kWithoutKeys);

inline constexpr Row kReflectionAlpha(
    "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo", Access::kAny,
    cost::kReportStream, kNoLabel, kNoRoute, kDiagnostic | kWithoutKeys);

// ---- Only on the peer port

inline constexpr Row kPeerExchange("/lockstep.v1.Peer/Exchange", Access::kAny, cost::kOfPeers,
                                   kNoLabel, kNoRoute, kPeersOnly);

inline constexpr Row kFormingLook("/lockstep.v1.Forming/Look", Access::kAny, cost::kOfPeers,
                                  kNoLabel, kNoRoute, kPeersOnly | kOpenToStrangers);

inline constexpr Row kHandoverAsk("/lockstep.v1.Handover/Ask", Access::kAny, cost::kOfPeers,
                                  kNoLabel, kNoRoute, kPeersOnly | kOpenToStrangers);
inline constexpr Row kHandoverGive("/lockstep.v1.Handover/Give", Access::kAny, cost::kOfPeers,
                                   kNoLabel, kNoRoute, kPeersOnly | kOpenToStrangers);

// The simulator draws methods in this order.
// clang-format off
inline constexpr const Row* kAll[] = {
    &kRange, &kRangeStream, &kPut, &kDeleteRange, &kTxn, &kCompact, &kLock, &kUnlock, &kCampaign,
    &kProclaim, &kResign, &kLeader, &kObserve, &kWatch, &kNativePut, &kNativeGet, &kNativeDelete,
    &kNativePutIfAbsent, &kNativeCompareAndSet, &kNativeTxn, &kNativeExecute, &kNativeOpenSession,
    &kNativeCloseSession, &kNativeSessions, &kNativeAdvanceRevision, &kNativeApply, &kNativeQuery,
    &kLeaseGrant, &kLeaseRevoke, &kLeaseKeepAlive, &kLeaseTimeToLive, &kLeaseLeases, &kAuthEnable,
    &kAuthDisable, &kAuthStatus, &kAuthenticate, &kUserAdd, &kUserGet, &kUserList, &kUserDelete,
    &kUserChangePassword, &kUserGrantRole, &kUserRevokeRole, &kRoleAdd, &kRoleGet, &kRoleList,
    &kRoleDelete, &kRoleGrantPermission, &kRoleRevokePermission, &kStatus, &kAlarm, &kDefragment,
    &kHash, &kHashKV, &kSnapshot, &kDowngrade, &kMoveLeader, &kMemberList, &kMemberAdd,
    &kMemberRemove, &kMemberUpdate, &kMemberPromote, &kNativeStatus, &kNativeMembers,
    &kNativeLeaveCluster, &kNativePromote, &kNativeDemote, &kNativeReplace, &kNativeUpdateMember,
    &kNativeJoinCluster, &kNativeTransferLeadership, &kGetUsage, &kGetActivity, &kGetDiagnostics,
    &kStandbyStatus, &kStandbyFollow, &kStandbyReplay, &kStandbyCompare, &kStandbyCheckClients,
    &kStandbySwitchover, &kStandbyUndoSwitchover, &kStandbyPromote, &kStandbyRetire,
    &kStandbyDescribe, &kStandbyFence, &kHealthCheck, &kHealthWatch, &kReflection,
    &kReflectionAlpha, &kPeerExchange, &kFormingLook, &kHandoverAsk, &kHandoverGive,
    &kSetLimits, &kGetLimits,
};
// clang-format on

}  // namespace lockstep::methods

#endif  // LOCKSTEP_SERVER_NODE_RPC_METHOD_TABLE_H_
