#include "server/node/standby/etcd_users.h"

#include <set>
#include <string>
#include <tuple>

#include "absl/strings/str_cat.h"
#include "server/node/rpc/method_table.h"

namespace lockstep::server::standby {
namespace {

using QueryKind = kv::AuthQuery::Kind;

absl::Status UsersDiffer(const std::string& what) {
  return absl::FailedPreconditionError(absl::StrCat(
      what,
      " in etcd, and a replay does not copy users and roles: make the same changes there, or "
      "restore etcd from a new snapshot of this cluster"));
}

absl::StatusOr<kv::AuthInfo> QueryOwn(const Member& etcd, QueryKind kind,
                                      const std::string& name = {}) {
  LOCKSTEP_ASSIGN_OR_RETURN(ReadResult result,
                            etcd.local().Read({.keys = {},
                                               .consistency = Consistency::kSerializable,
                                               .auth = kv::AuthQuery{kind, name}}));
  return std::move(result.auth);
}

template <class Names>
std::set<std::string> NameSet(const Names& names) {
  return {names.begin(), names.end()};
}

absl::Status CheckUsers(const Member& etcd) {
  LOCKSTEP_ASSIGN_OR_RETURN(const kv::AuthInfo ours, QueryOwn(etcd, QueryKind::kUsers));
  LOCKSTEP_ASSIGN_OR_RETURN(
      const auto theirs,
      etcd.Call<pb::AuthUserListResponse>(methods::kUserList.path, pb::AuthUserListRequest()));
  if (NameSet(ours.names) != NameSet(theirs.users())) {
    return UsersDiffer("the list of users differs");
  }
  for (const std::string& name : ours.names) {
    pb::AuthUserGetRequest request;
    request.set_name(name);
    LOCKSTEP_ASSIGN_OR_RETURN(const auto user,
                              etcd.Call<pb::AuthUserGetResponse>(methods::kUserGet.path, request));
    LOCKSTEP_ASSIGN_OR_RETURN(const kv::AuthInfo own, QueryOwn(etcd, QueryKind::kUser, name));
    if (NameSet(own.names) != NameSet(user.roles())) {
      return UsersDiffer(absl::StrCat("the roles of user ", QuoteKey(name), " differ"));
    }
  }
  return absl::OkStatus();
}

absl::Status CheckRoles(const Member& etcd) {
  LOCKSTEP_ASSIGN_OR_RETURN(const kv::AuthInfo ours, QueryOwn(etcd, QueryKind::kRoles));
  LOCKSTEP_ASSIGN_OR_RETURN(
      const auto theirs,
      etcd.Call<pb::AuthRoleListResponse>(methods::kRoleList.path, pb::AuthRoleListRequest()));
  if (NameSet(ours.names) != NameSet(theirs.roles())) {
    return UsersDiffer("the list of roles differs");
  }
  for (const std::string& name : ours.names) {
    pb::AuthRoleGetRequest request;
    request.set_role(name);
    LOCKSTEP_ASSIGN_OR_RETURN(const auto role,
                              etcd.Call<pb::AuthRoleGetResponse>(methods::kRoleGet.path, request));
    LOCKSTEP_ASSIGN_OR_RETURN(const kv::AuthInfo own, QueryOwn(etcd, QueryKind::kRole, name));
    std::set<std::tuple<std::string, std::string, int>> here;
    std::set<std::tuple<std::string, std::string, int>> there;
    for (const kv::Permission& each : own.permissions) {
      here.emplace(each.key, each.end, static_cast<int>(each.type));
    }
    for (const authpb::Permission& each : role.perm()) {
      there.emplace(each.key(), each.range_end(), each.permtype());
    }
    if (here != there && name != kv::kRoot) {  // that one permits everything
      return UsersDiffer(absl::StrCat("the permissions of role ", QuoteKey(name), " differ"));
    }
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status CheckEtcdUsers(const Member& etcd, const kv::AuthRow& theirs,
                            const kv::AuthRow& ours) {
  if (theirs.is_enabled != ours.is_enabled) {
    return UsersDiffer(theirs.is_enabled ? "authentication is enabled only"
                                         : "authentication is disabled");
  }
  LOCKSTEP_RETURN_IF_ERROR(CheckUsers(etcd));
  LOCKSTEP_RETURN_IF_ERROR(CheckRoles(etcd));
  return theirs.revision == 0 || theirs.revision >= ours.revision
             ? absl::OkStatus()
             : UsersDiffer("the auth revision is lower, so that a password may differ");
}

}  // namespace lockstep::server::standby
