// All members of a cluster with authentication crash, with checkpoints from before it was enabled. A client without
// credentials must achieve nothing while they replay their logs. Before the crash, a waiting Lock must outlive its token.

#include <cstddef>
#include <cstdint>
#include <string>

#include "absl/strings/str_cat.h"
#include "core/raft/node.h"
#include "net/proto/cluster.pb.h"
#include "net/proto/etcd/lock.pb.h"
#include "net/proto/etcd/rpc.pb.h"
#include "server/node/rpc/method_table.h"
#include "sim/world/procedures/deployed.h"

namespace lockstep::sim {
namespace {

void RequireDenial(Administrator& admin, const server::Address& address, const char* method,
                   const google::protobuf::MessageLite& request) {
  const net::CallParameters anonymous{.headers = {{kCommonNameHeader, kNoCertificate}}};
  const std::string path = absl::StrCat("/lockstep.v1.Cluster/", method);
  if (admin.Call<v1::MembersResponse>(address, path, request, anonymous).ok()) {
    Administrator::Fail("permissions", address.ToString(), " served ", method,
                        " without credentials, but authentication is enabled");
  }
}

// The holder's lease outlasts the waiter's token.
void RequireWaiterOutlivesToken(Administrator& admin, const server::Address& address) {
  etcdserverpb::AuthenticateRequest login;
  login.set_name(kv::kRoot);
  login.set_password(Administrator::kRootPassword);
  const auto token = admin.CallOrFail<etcdserverpb::AuthenticateResponse>(
      address, methods::kAuthenticate.path, login);
  for (const std::int64_t seconds : {4, 60}) {
    etcdserverpb::LeaseGrantRequest grant;
    grant.set_id(seconds);
    grant.set_ttl(seconds);
    admin.CallOrFail<etcdserverpb::LeaseGrantResponse>(address, methods::kLeaseGrant.path, grant);
    v3lockpb::LockRequest lock;
    lock.set_name("lock");
    lock.set_lease(seconds);
    const net::CallParameters call{.deadline = admin.environment().Now() + Seconds(20),
                                   .headers = {{"token", token.token()}}};
    if (const auto response =
            admin.Call<v3lockpb::LockResponse>(address, methods::kLock.path, lock, call);
        !response.ok()) {
      Administrator::Fail("permissions", "Lock failed: " + response.status().ToString());
    }
  }
}

}  // namespace

Settings AnonymousReplaySettings(Random random) {
  const std::size_t members = random.Chance(1, 3) ? 1 : 3;
  Settings settings = DeployedSettings(members, members);
  settings.auth = 2;             // no peer certificates
  settings.delay_spread_us = 0;  // or a forwarded write may have an unknown outcome
  settings.work_unit_ns = 200'000;
  return settings;
}

void CheckAnonymousReplay(Administrator& admin, Random random) {
  const std::size_t members = admin.cluster().node_count();
  admin.Note("enable authentication on ", members, " members; kill all");
  for (std::size_t i = 0; i < members; ++i) {
    server::Settings flags = admin.EtcdFlags(i, members);
    flags.core.slice_units = 1;  // for a long replay
    flags.auth_token_ttl = Seconds(1);
    admin.Start(admin.Node(i), flags);
  }
  for (std::int64_t writes = random.Between(10, 30); writes > 0; --writes) {
    if (!admin.Await(Seconds(30), [&] { return admin.Put(admin.Node(0), "v"); })) {
      Administrator::Fail("drill-setup", "a put failed for 30 s, but nothing is faulty");
    }
  }
  admin.EnableAuth(admin.Node(0));
  admin.RunFor(Seconds(1));
  RequireWaiterOutlivesToken(admin, admin.Node(members - 1).addresses().client);
  for (std::size_t i = 0; i < members; ++i) {
    admin.Node(i).Kill();
  }

  const std::size_t first = random.Below(members);
  for (std::size_t i = 0; i < members; ++i) {
    SimNode& node = admin.Node((first + i) % members);
    admin.Start(node, node.flags());
    if (members > 1 && i == 0) {
      RequireDenial(admin, node.addresses().client, "Members", v1::MembersRequest());
    }
  }
  // Without peer certificates, only the replica checks the permission of a change at the peer port.
  v1::UpdateMemberRequest change;
  change.set_node_id(1);
  change.set_priority(7);
  for (int polls = 0; polls < 20'000; ++polls) {
    admin.RunFor(Milliseconds(1));
    for (std::size_t i = 0; i < members; ++i) {
      const SimNode& node = admin.Node(i);
      if (node.running() && node.replica().node().role() == Role::kLeader &&
          node.replica().node().commit_index() == node.replica().node().log().last_index()) {
        return RequireDenial(admin, node.addresses().peer, "UpdateMember", change);
      }
    }
  }
  Administrator::Fail("catch-up",
                      "no leader has committed its log 20 s after all members restarted");
}

}  // namespace lockstep::sim
