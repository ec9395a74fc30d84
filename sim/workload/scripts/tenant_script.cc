// A user with limits. Each run of the script has a user and a role of its own, but shares its keys with other users.

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "net/proto/limits.pb.h"
#include "server/node/rpc/method_table.h"
#include "sim/workload/requests/calls.h"
#include "sim/workload/requests/values.h"
#include "sim/workload/scripts/scripts.h"

namespace lockstep::sim {
namespace {

void GrantTenantKeys(User& user, ApiClient& root) {
  pb::AuthRoleGrantPermissionRequest grant;
  grant.set_name(TenantName(user));
  grant.mutable_perm()->set_permtype(authpb::Permission::READWRITE);
  grant.mutable_perm()->set_key(user.OneIn(3) ? user.DrawKey() : "p");
  grant.mutable_perm()->set_range_end(DrawOneOf(user, {"q", "q", "q", "p2", "", kv::kNoEnd}));
  root.Call<pb::AuthRoleGrantPermissionResponse>(methods::kRoleGrantPermission.path, grant);
}

void GrantTenantRole(User& user, ApiClient& root, const std::string& role) {
  pb::AuthUserGrantRoleRequest grant;
  grant.set_user(TenantName(user));
  grant.set_role(role);
  root.Call<pb::AuthUserGrantRoleResponse>(methods::kUserGrantRole.path, grant);
}

void AddTenant(User& user, ApiClient& root) {
  pb::AuthUserAddRequest add_user;
  add_user.set_name(TenantName(user));
  add_user.set_password("usual");
  root.Call<pb::AuthUserAddResponse>(methods::kUserAdd.path, add_user);
  pb::AuthRoleAddRequest add_role;
  add_role.set_name(TenantName(user));
  root.Call<pb::AuthRoleAddResponse>(methods::kRoleAdd.path, add_role);
  GrantTenantKeys(user, root);
  GrantTenantRole(user, root, TenantName(user));
}

// The user has no other watches, so its limit applies to this stream alone.
void WatchUpToTheLimit(User& user, ApiClient& tenant) {
  const CallStart start = user.Begin(user.DrawMember());
  const Index first = tenant.OldestState(start.member);
  const std::unique_ptr<net::CallStream> stream = tenant.Open(start.member, methods::kWatch.path);
  std::uint64_t open = 0;
  for (std::int64_t id = 1; id <= 5; ++id) {
    pb::WatchRequest request;
    request.mutable_create_request()->set_key("p1");
    request.mutable_create_request()->set_watch_id(id);
    stream->Write(request.SerializeAsString());
    pb::WatchResponse response;
    do {
      if (!User::Read(*stream, user.Deadline(), &response)) {
        return;
      }
      open -=
          response.canceled() && !response.created() && response.compact_revision() == 0 ? 1 : 0;
    } while (!response.created());
    const bool is_refused = response.cancel_reason() ==
                            "rpc error: code = ResourceExhausted desc = etcdserver: user limit "
                            "exceeded: watches";
    if (response.canceled() && !is_refused) {
      return;
    }
    const auto explains = [&](const ModelAuth& auth) {
      return is_refused == (open >= auth.LimitOf(tenant.credentials(), kv::Limit::kWatches));
    };
    user.Require(tenant.AnySince(first, explains), "permissions", start,
                 "the user's limit of watches does not give", response);
    open += is_refused ? 0 : 1;
    if (is_refused) {
      user.world.probes.Count(Probe::kRefusedByUserLimit);
    } else if (user.OneIn(4)) {
      request.mutable_cancel_request()->set_watch_id(id);
      stream->Write(request.SerializeAsString());
    }
  }
}

// The leader admits each put before the earlier ones are applied. The model checks the outcome of each entry.
void PutConcurrently(User& user, ApiClient& tenant) {
  const NodeId member = user.DrawMember();
  std::vector<std::unique_ptr<net::CallStream>> calls(2 + user.random.Below(4));
  for (std::unique_ptr<net::CallStream>& call : calls) {
    pb::PutRequest put;
    put.set_key(user.DrawKey());
    put.set_value(user.UniqueValue());
    call = tenant.Open(member, methods::kPut.path);
    call->Write(put.SerializeAsString());
  }
  const Instant deadline = user.Deadline();
  for (const std::unique_ptr<net::CallStream>& call : calls) {
    call->Read(deadline);
  }
}

}  // namespace

void ActAsTenant(User& user) {
  user.key_prefix = 'p';
  ApiClient root(user);
  AddTenant(user, root);
  for (int i = 0; i < 2; ++i) {
    CallGenerated(user, root, methods::kSetLimits.path);
  }
  ApiClient tenant(user);
  if (user.OneIn(2) || !tenant.LogIn(TenantName(user), "usual")) {
    tenant.UseCertificate(TenantName(user));
  }
  if (user.OneIn(3)) {
    WatchUpToTheLimit(user, tenant);
  }
  for (std::int64_t left = user.random.Between(4, 12); left > 0; --left) {
    if (!user.OneIn(5)) {
      CallGenerated(user, tenant,
                    DrawMethod(user, {{"KV/Put", 20},
                                      {"KV/Txn", 20},
                                      {"LeaseGrant", 12},
                                      {"Kv/Txn", 6},
                                      {"GetLimits", 6},
                                      {"Compact", 0},
                                      {"KV/", 3},
                                      {"Lease/", 2},
                                      {"Kv/", 1},
                                      {"/v3", 1},
                                      {"Limits/", 1}}));
    } else if (user.OneIn(4)) {
      user.OneIn(2) ? GrantTenantKeys(user, root) : GrantTenantRole(user, root, DrawRoleName(user));
    } else {
      CallGenerated(user, root, DrawMethod(user, {{"Limits/", 1}}));
    }
  }
  // Limits must also hold for concurrent calls, for further tokens and for all other methods.
  for (std::uint64_t left = user.random.Below(4); left > 0; --left) {
    if (user.OneIn(3)) {
      PutConcurrently(user, tenant);
    } else if (user.OneIn(2)) {
      CallAnyMethod(user, tenant);
    } else if (!tenant.LogIn(TenantName(user), "usual")) {
      tenant.UseCertificate(TenantName(user));
    }
  }
  // Some stay, for restarts, snapshots and restores.
  if (!user.OneIn(4)) {
    pb::AuthUserDeleteRequest delete_user;
    delete_user.set_name(TenantName(user));
    root.Call<pb::AuthUserDeleteResponse>(methods::kUserDelete.path, delete_user);
    pb::AuthRoleDeleteRequest delete_role;
    delete_role.set_role(TenantName(user));
    root.Call<pb::AuthRoleDeleteResponse>(methods::kRoleDelete.path, delete_role);
  }
}

}  // namespace lockstep::sim
