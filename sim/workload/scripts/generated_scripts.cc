// The scripts that send generated requests. Each only chooses the methods and the caller.

#include <memory>
#include <string>
#include <vector>

#include "server/node/rpc/method_table.h"
#include "sim/workload/requests/calls.h"
#include "sim/workload/requests/generator.h"
#include "sim/workload/requests/values.h"
#include "sim/workload/scripts/scripts.h"

namespace lockstep::sim {
namespace {

void CallAsRoot(User& user, std::initializer_list<MethodShare> shares) {
  ApiClient client(user);
  CallGenerated(user, client, DrawMethod(user, shares));
}

// Writes more keys than a response holds, and reads them while puts are in flight.
void CallLargeRange(User& user) {
  constexpr std::int64_t kKeys = 8;
  const auto put_of = [&user](std::int64_t key) {
    pb::PutRequest put;
    put.set_key("u" + std::to_string(key));
    put.set_value(user.UniqueValue());
    return put;
  };
  pb::TxnRequest fill;
  for (std::int64_t key = 0; key < kKeys; ++key) {
    *fill.add_success()->mutable_request_put() = put_of(key);
  }
  const Instant began = user.process.Now();
  ApiClient client(user);
  client.Call<pb::TxnResponse>(methods::kTxn.path, fill);
  const Duration write_time = user.process.Now() - began;

  std::vector<std::unique_ptr<net::CallStream>> puts;
  for (std::int64_t key = 0; key < 4; ++key) {
    puts.push_back(user.Open(user.DrawMember(), methods::kPut.path));
    puts.back()->Write(put_of(key).SerializeAsString());
    puts.back()->CloseWrites();
    user.process.Sleep(user.DrawTime(write_time / 3));
  }
  pb::RangeRequest range;
  range.set_key("u");
  range.set_range_end("v");
  range.set_limit(user.OneIn(2) ? user.random.Between(kKeys / 2, kKeys) : 0);
  range.set_serializable(user.OneIn(2));
  client.Call<pb::RangeResponse>(methods::kRange.path, range);
}

// Takes the next step toward a cluster with authentication, users and roles. Returns false if it finds none.
bool SetUpUsers(User& user, ApiClient& client) {
  const ModelAuth& auth = user.world.judge.reference().auth();
  auto add_user = Generate<pb::AuthUserAddRequest>(user);
  const auto add_role = Generate<pb::AuthRoleAddRequest>(user);
  if (!auth.is_enabled) {
    add_user.set_name(kv::kRoot);
  }
  if (!auth.users.contains(add_user.name())) {
    client.Call<pb::AuthUserAddResponse>(methods::kUserAdd.path, add_user);
  } else if (!auth.users.at(kv::kRoot).roles.contains(kv::kRoot)) {
    pb::AuthUserGrantRoleRequest grant;
    grant.set_user(kv::kRoot);
    grant.set_role(kv::kRoot);
    client.Call<pb::AuthUserGrantRoleResponse>(methods::kUserGrantRole.path, grant);
  } else if (!auth.is_enabled) {
    CallGenerated(user, client, methods::kAuthEnable.path);
  } else if (!auth.roles.contains(add_role.name())) {
    client.Call<pb::AuthRoleAddResponse>(methods::kRoleAdd.path, add_role);
  } else {
    return false;
  }
  return true;
}

ApiClient DrawAdministrator(User& user) {
  user.key_prefix = 'p';
  ApiClient client(user);
  if (user.OneIn(5)) {
    client.DrawIdentity();
  }
  return client;
}

}  // namespace

void CallKv(User& user) {
  if (user.store().bounds_replies() && user.OneIn(20)) {
    CallLargeRange(user);
  } else if (user.OneIn(40)) {
    EraseSecret(user);
  } else {
    CallAsRoot(user, {{"RangeStream", 0},
                      {"KV/Range", 40},
                      {"KV/Put", 60},
                      {"KV/Txn", 70},
                      {"DeleteRange", 10},
                      {"Compact", 6},
                      {"Kv/Txn", 8},
                      {"Kv/Execute", 6},
                      {"Kv/Get", 6},
                      {"Advance", 1},
                      {"Kv/", 2}});
  }
}

void ScanKeys(User& user) { CallAsRoot(user, {{"RangeStream", 3}, {"HashKV", 1}}); }

void UseLease(User& user) {
  CallAsRoot(user, {{"LeaseGrant", 12}, {"KeepAlive", 8}, {"Lease/", 4}, {"/v3", 1}});
}

void Inspect(User& user) {
  if (user.OneIn(3)) {
    CheckReadiness(user);
  } else {
    CallAsRoot(user, {{"Maintenance/Status", 4},
                      {"Alarm", 4},
                      {"MemberList", 3},
                      {"Maintenance/", 1},
                      {"Status", 1},
                      {"Members", 1},
                      {"Inspect/", 1}});
  }
}

void SendInvalidRequest(User& user) {
  if (user.OneIn(3)) {
    CallMalformed(user);
  } else {
    CallAsRoot(user, {{"Cluster/", 1}, {"MoveLeader", 1}});
  }
}

void AdministerUsers(User& user) {
  ApiClient client = DrawAdministrator(user);
  for (std::int64_t left = user.random.Between(1, 3); left > 0; --left) {
    if (user.OneIn(8) || !SetUpUsers(user, client)) {
      CallGenerated(user, client,
                    DrawMethod(user, {{"GrantPermission", 24},
                                      {"GrantRole", 16},
                                      {"RevokeRole", 6},
                                      {"RevokePermission", 6},
                                      {"ChangePassword", 6},
                                      {"Auth/", 1}}));
    }
  }
}

void CallAnyMethod(User& user, ApiClient& client) {
  CallGenerated(user, client,
                DrawMethod(user, {{"Limits/", 0},
                                  {"Compact", 2},
                                  {"KV/", 14},
                                  {"Lease/", 8},
                                  {"Get", 4},
                                  {"Kv/", 3},
                                  {"/v3", 3},
                                  {"Maintenance/", 2},
                                  {"/", 1}}));
}

void RaiseAlarm(User& user) {
  ApiClient client = DrawAdministrator(user);
  pb::AlarmRequest request;
  request.set_memberid(1 + user.random.Below(2));
  request.set_alarm(user.OneIn(2) ? pb::NOSPACE : pb::CORRUPT);
  for (const auto action : {pb::AlarmRequest::ACTIVATE, pb::AlarmRequest::DEACTIVATE}) {
    request.set_action(action);
    client.Call<pb::AlarmResponse>(methods::kAlarm.path, request);
    CallGenerated(user, client, methods::kPut.path);
    CallAnyMethod(user, client);
  }
}

}  // namespace lockstep::sim
