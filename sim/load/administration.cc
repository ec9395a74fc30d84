#include "sim/load/administration.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "net/proto/etcd/rpc.pb.h"
#include "sim/base/violation.h"

namespace lockstep::sim {
namespace {

// Tools decide by the text whether they try again.
void ExpectMemberError(LoadClient& client, const char* method, const LoadClient::Message& request,
                       absl::StatusCode code, const std::string& text) {
  const net::CallStatus status = client.Try(method, request);
  if (status.code != code || status.text != "etcdserver: " + text) {
    throw Violation("membership-change",
                    absl::StrCat(method, " must fail with \"", text, "\", but returned ",
                                 absl::StatusCodeToString(status.code), " ", status.text));
  }
}

}  // namespace

void EnableAuthentication(LoadClient& client) {
  etcdserverpb::AuthUserAddRequest user;
  user.set_name("root");
  user.set_password("root");
  client.Try("Auth/UserAdd", user);  // a script may have added it
  etcdserverpb::AuthUserGrantRoleRequest grant;
  grant.set_user("root");
  grant.set_role("root");
  client.Call("Auth/UserGrantRole", grant);
  client.Call("Auth/AuthEnable", etcdserverpb::AuthEnableRequest());
}

void DeleteUsersOfVisits(LoadClient& client) {
  etcdserverpb::AuthUserListResponse users;
  client.Call("Auth/UserList", etcdserverpb::AuthUserListRequest(), &users);
  for (const std::string& name : users.users()) {
    if (name.starts_with(kVisitPrefix)) {
      etcdserverpb::AuthUserDeleteRequest request;
      request.set_name(name);
      client.Call("Auth/UserDelete", request);
    }
  }
  etcdserverpb::AuthRoleListResponse roles;
  client.Call("Auth/RoleList", etcdserverpb::AuthRoleListRequest(), &roles);
  for (const std::string& name : roles.roles()) {
    if (name.starts_with(kVisitPrefix)) {
      etcdserverpb::AuthRoleDeleteRequest request;
      request.set_role(name);
      client.Call("Auth/RoleDelete", request);
    }
  }
}

void AddAndRemoveLearner(LoadClient& client, std::int64_t number) {
  using enum absl::StatusCode;
  const std::int64_t port = 10'000 + number % 50'000;
  etcdserverpb::MemberAddRequest addition;
  addition.add_peerurls(absl::StrCat("http://10.0.2.1:", port));
  addition.set_islearner(true);
  etcdserverpb::MemberAddResponse added;
  client.Call("Cluster/MemberAdd", addition, &added);
  ExpectMemberError(client, "Cluster/MemberAdd", addition, kFailedPrecondition,
                    "Peer URLs already exists");
  etcdserverpb::MemberUpdateRequest update;
  update.set_id(added.member().id());
  update.add_peerurls(absl::StrCat("http://10.0.2.2:", port));
  client.Call("Cluster/MemberUpdate", update);
  client.process().Sleep(Milliseconds(300));  // the leader tries to reach it
  etcdserverpb::MemberPromoteRequest promotion;
  promotion.set_id(added.member().id());
  ExpectMemberError(client, "Cluster/MemberPromote", promotion, kFailedPrecondition,
                    "can only promote a learner member which is in sync with leader");
  etcdserverpb::MemberRemoveRequest removal;
  removal.set_id(added.member().id());
  client.Call("Cluster/MemberRemove", removal);
  ExpectMemberError(client, "Cluster/MemberUpdate", update, kNotFound, "member not found");
  ExpectMemberError(client, "Cluster/MemberPromote", promotion, kNotFound, "member not found");
  ExpectMemberError(client, "Cluster/MemberRemove", removal, kNotFound, "member not found");
}

void MoveLeaderTo(LoadClient& client, std::uint64_t target) {
  etcdserverpb::MoveLeaderRequest request;
  request.set_targetid(target);
  client.Call("Maintenance/MoveLeader", request);
}

}  // namespace lockstep::sim
