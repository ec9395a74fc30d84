// Users with and without permissions call every kind of method.

#include <algorithm>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "net/client.h"
#include "net/proto/cluster.pb.h"
#include "net/proto/etcd/lock.pb.h"
#include "net/proto/inspect.pb.h"
#include "net/proto/kv.pb.h"
#include "sim/workload/scripts/auth_checker.h"
#include "sim/workload/scripts/library_client.h"
#include "sim/workload/scripts/scripts.h"

namespace lockstep::sim {
namespace {

using kv::CommandError;
using Proof = kv::Credentials::Proof;

template <class Request>
Request WithKeys(const kv::KeyRange& keys) {
  Request request;
  request.set_key(keys.key);
  request.set_range_end(keys.end);
  return request;
}

// Generates a random operation, and adds the permissions that it requires to `needs`.
void DrawOperation(User& user, int depth, pb::RequestOp* operation, Needs* needs) {
  const std::uint64_t kind = user.random.Below(depth > 0 ? 4 : 3);
  const bool wants_previous = user.OneIn(3);
  const kv::KeyRange keys =
      kind == 1 ? kv::KeyRange{DrawGuardedKey(user)} : DrawGuardedKeys(user, kind == 0);
  if (kind == 3) {
    pb::TxnRequest& nested = *operation->mutable_request_txn();
    DrawOperation(user, depth - 1, user.OneIn(2) ? nested.add_success() : nested.add_failure(),
                  needs);
    return;
  }
  if (kind == 0) {
    *operation->mutable_request_range() = WithKeys<pb::RangeRequest>(keys);
  } else if (kind == 1) {
    operation->mutable_request_put()->set_key(keys.key);
    operation->mutable_request_put()->set_prev_kv(wants_previous);
  } else {
    *operation->mutable_request_delete_range() = WithKeys<pb::DeleteRangeRequest>(keys);
    operation->mutable_request_delete_range()->set_prev_kv(wants_previous);
  }
  if (kind != 0) {
    needs->push_back({Need::kWrite, keys});
  }
  if (kind == 0 || wants_previous) {
    needs->push_back({Need::kRead, keys});
  }
}

void Transact(User& user, AuthChecker& checker) {
  pb::TxnRequest request;
  Needs needs;
  if (user.OneIn(3)) {
    needs.push_back({Need::kRead, DrawGuardedKeys(user, true)});
    *request.add_compare() = WithKeys<pb::Compare>(needs.back().keys);
  }
  DrawOperation(user, 2, request.add_success(), &needs);
  if (user.OneIn(3)) {
    DrawOperation(user, 1, request.add_failure(), &needs);
  }
  if (user.OneIn(3)) {
    v1::ExecuteRequest native;
    native.set_txn(request.SerializeAsString());
    checker.Call<v1::ExecuteResponse>("/lockstep.v1.Kv/Execute", native, needs);
  } else {
    checker.Call<pb::TxnResponse>("/etcdserverpb.KV/Txn", request, needs);
  }
}

void ReadKeys(User& user, AuthChecker& checker) {
  if (user.OneIn(4)) {
    v1::GetRequest request;
    Needs needs;
    for (int i = 0; i < 2; ++i) {
      request.add_keys(DrawGuardedKey(user));
      needs.push_back({Need::kRead, {request.keys(i)}});
    }
    checker.Call<v1::GetResponse>("/lockstep.v1.Kv/Get", request, needs);
    return;
  }
  const kv::KeyRange keys = DrawGuardedKeys(user, true);
  auto request = WithKeys<pb::RangeRequest>(keys);
  request.set_serializable(user.OneIn(2));
  checker.Call<pb::RangeResponse>("/etcdserverpb.KV/Range", request, {{Need::kRead, keys}},
                                  request.serializable());
}

// Root attaches a key to the user's lease, so that the user needs a permission on that key too.
void UseGuardedLease(User& user, AuthChecker& checker) {
  pb::LeaseGrantRequest grant;
  grant.set_ttl(20 * user.election_timeout().ns / Seconds(1).ns);
  const auto granted = checker.Call<pb::LeaseGrantResponse>("/etcdserverpb.Lease/LeaseGrant", grant,
                                                            {{Need::kUser}});
  if (!granted.ok()) {
    return;
  }
  pb::PutRequest put;
  put.set_key(DrawGuardedKey(user));
  put.set_lease(granted.response.id());
  const auto own = std::exchange(user.transport.headers(), {});
  user.Call<pb::PutResponse>(user.DrawMember(), "/etcdserverpb.KV/Put", put);
  user.transport.headers() = own;

  pb::LeaseTimeToLiveRequest inspect;
  inspect.set_id(put.lease());
  inspect.set_keys(user.OneIn(2));
  const auto reported =
      checker.Call<pb::LeaseTimeToLiveResponse>("/etcdserverpb.Lease/LeaseTimeToLive", inspect,
                                                inspect.keys() ? Needs() : Needs{{Need::kUser}});
  for (const std::string& key : reported.response.keys()) {
    const bool may_read = checker.AnyDuringCall([&](const ModelAuth& auth) {
      return !auth.Denies(checker.credentials(), {{Need::kRead, {key}, true}});
    });
    user.Require(may_read && inspect.keys(), kPermissionsHold, reported.start,
                 "the user may not know the keys of", reported.response);
  }
  // The model checks these requests when their entries are applied.
  put.set_key(DrawGuardedKey(user));
  user.Call<pb::PutResponse>(user.DrawMember(), "/etcdserverpb.KV/Put", put);
  pb::LeaseRevokeRequest revoke;
  revoke.set_id(put.lease());
  if (user.OneIn(2)) {
    const CallStart start = user.Begin(user.DrawMember());
    const std::unique_ptr<net::CallStream> stream =
        user.Open(start.member, "/etcdserverpb.Lease/LeaseKeepAlive");
    stream->Write(revoke.SerializeAsString());  // both requests have only the ID
    stream->CloseWrites();
    while (stream->Read(user.Deadline()).has_value()) {
    }
    user.Require(stream->status().has_value() || !user.MustProgress(start), "progress", start,
                 "the keep-alive stream does not end after", revoke);
  }
  user.Call<pb::LeaseRevokeResponse>(user.DrawMember(), "/etcdserverpb.Lease/LeaseRevoke", revoke);
}

// A watch must not deliver a change that was made after its permission was revoked.
void WatchGuardedKeys(User& user, AuthChecker& checker) {
  const kv::KeyRange keys = DrawGuardedKeys(user, false);
  const Needs needs = {{Need::kRead, keys}};
  pb::WatchRequest request;
  *request.mutable_create_request() = WithKeys<pb::WatchCreateRequest>(keys);
  const CallStart start = user.Begin(user.DrawMember());
  const Index first = checker.Begin(start.member, /*is_local=*/true);
  const std::unique_ptr<net::CallStream> stream =
      user.Open(start.member, "/etcdserverpb.Watch/Watch");
  stream->Write(request.SerializeAsString());
  pb::WatchResponse response;
  if (!User::Read(*stream, user.Deadline(), &response)) {
    return;
  }
  checker.Check(first, start,
                {.code = response.canceled() ? absl::StatusCode::kUnknown : absl::StatusCode::kOk,
                 .text = response.cancel_reason()},
                needs, request);
  if (response.canceled()) {
    return;
  }
  // The watch belongs to the user from now on, whatever becomes of the token.
  kv::Credentials owner = checker.credentials();
  checker.AnySince(first, [&](const ModelAuth& auth) {
    const std::string name = auth.NameOf(checker.credentials());
    owner = name.empty() ? owner : kv::Credentials{Proof::kCertificate, name};
    return !name.empty();
  });
  const auto own = std::exchange(user.transport.headers(), {});
  AuthChecker root(user);
  if (user.OneIn(2) && owner.proof != Proof::kToken) {  // a token's name is its digest
    ChangeUsers(user, root,
                {.action = kv::AuthChange::Action::kRevokeRole,
                 .user = owner.name,
                 .role = DrawRoleName(user)});
  }
  pb::PutRequest put;
  put.set_key(keys.key);
  user.Call<pb::PutResponse>(user.DrawMember(), "/etcdserverpb.KV/Put", put);
  user.transport.headers() = own;

  const Reference& reference = user.world.judge.reference();
  const auto is_denied = [&](const ModelAuth& auth) {
    return auth.Denies(owner, needs).has_value();
  };
  for (const Instant end = user.process.Now() + user.election_timeout();
       User::Read(*stream, end, &response);) {
    if (response.canceled() && response.compact_revision() == 0) {
      user.Require(
          checker.AnySince(first,
                           [&](const ModelAuth& auth) {
                             return is_denied(auth) || auth.Denies(checker.credentials(), needs);
                           }),
          kPermissionsHold, start, "the watch had its permission, and has ended with", response);
      user.world.probes.Count(Probe::kWatchRevoked);
      return;
    }
    for (const mvccpb::Event& event : response.events()) {
      Index made = reference.last_index();
      while (made > first && reference.RevisionAt(made.Previous()).value >=
                                 static_cast<std::uint64_t>(event.kv().mod_revision())) {
        made = made.Previous();
      }
      // Leases that expire at an entry are revoked before its command is executed.
      if (made > first && reference.SenderAt(made).revision_after_expiries.value >=
                              static_cast<std::uint64_t>(event.kv().mod_revision())) {
        made = made.Previous();
      }
      if (checker.AnySince(made, [&](const ModelAuth& auth) { return !is_denied(auth); })) {
        continue;
      }
      Index revoked;
      for (auto each = reference.auth_history().rbegin();
           each != reference.auth_history().rend() && is_denied(each->second); ++each) {
        revoked = each->first;
      }
      user.Fail(kPermissionsHold,
                absl::StrCat("got the change of ", event.kv().key(), " at revision ",
                             event.kv().mod_revision(), " on a watch of user '", owner.name,
                             "', but entry ", revoked.value,
                             " had revoked its permission and must have canceled it"),
                {{.kind = Evidence::Kind::kAppended, .index = revoked}});
    }
  }
}

// A saved response, which holds a value, must not go to another user who repeats its sequence number.
void UseForeignSession(User& user, AuthChecker& checker) {
  v1::OpenSessionRequest open;
  open.set_time_to_live_ms(
      static_cast<std::uint64_t>(10 * user.election_timeout().ns / Milliseconds(1).ns));
  open.set_forward(true);
  const auto opened =
      checker.Call<v1::OpenSessionResponse>("/lockstep.v1.Kv/OpenSession", open, {{Need::kUser}});
  if (!opened.ok()) {
    return;
  }
  const Index first = checker.Begin({}, /*is_local=*/false);
  const kv::Credentials owner = checker.credentials();
  const auto own = user.transport.headers();
  AuthChecker other(user);
  other.UseCertificate(DrawUserName(user));
  const auto others = std::exchange(user.transport.headers(), own);

  v1::PutRequest put;
  put.set_key(DrawGuardedKey(user));
  put.mutable_session()->set_id(opened.response.session_id());
  put.mutable_session()->set_sequence(1);
  put.mutable_session()->set_forward(true);
  const NodeId member = user.DrawMember();
  const std::unique_ptr<net::CallStream> written = user.Open(member, "/lockstep.v1.Kv/Put");
  written->Write(put.SerializeAsString());
  if (user.OneIn(2)) {
    written->Read(user.Deadline());  // else both are in flight together
  }
  user.transport.headers() = others;
  v1::TxnRequest nothing;
  *nothing.mutable_session() = put.session();
  const auto called = user.Call<v1::TxnResponse>(member, "/lockstep.v1.Kv/Txn", nothing);
  std::set<std::string> owners;
  const bool may_use = checker.AnySince(
      std::min(first, Index{opened.response.session_id()}), [&](const ModelAuth& auth) {
        owners.insert(auth.NameOf(owner));
        return auth.IsRoot(other.credentials()) || owners.contains(other.credentials().name);
      });
  user.Require(!called.ok() || may_use, kPermissionsHold, called.start,
               "a request in another user's session returned", called.response);
  v1::CloseSessionRequest close;
  close.set_session_id(opened.response.session_id());
  close.set_forward(true);
  user.Call<v1::CloseSessionResponse>(member, "/lockstep.v1.Kv/CloseSession", close);
  user.transport.headers() = own;
}

// Calls one administrative method. None of these calls changes anything.
void CallAdminMethod(User& user, AuthChecker& checker) {
  constexpr std::uint64_t kNoMember = 99;
  const CallStart start = user.Begin(user.DrawMember());
  const Index first = checker.Begin(start.member, /*is_local=*/true);
  const std::uint64_t kind = user.random.Below(7);
  if (kind == 0) {
    checker.Call<pb::StatusResponse>("/etcdserverpb.Maintenance/Status", pb::StatusRequest(),
                                     {{Need::kUser}}, true);
  } else if (kind == 1) {
    checker.Call<v1::MembersResponse>("/lockstep.v1.Cluster/Members", v1::MembersRequest(),
                                      {{Need::kUser}}, true);
  } else if (kind == 2 && user.number % 3 == 0) {
    checker.Call<v1::UsageResponse>("/lockstep.v1.Inspect/GetUsage", v1::UsageRequest(),
                                    {{Need::kRoot}}, true);
  } else if (kind == 2 && user.number % 3 == 1) {
    checker.Call<v1::ActivityResponse>("/lockstep.v1.Inspect/GetActivity", v1::ActivityRequest(),
                                       {{Need::kRoot}}, true);
  } else if (kind == 2) {
    checker.Call<pb::DefragmentResponse>("/etcdserverpb.Maintenance/Defragment",
                                         pb::DefragmentRequest(), {{Need::kRoot}}, true);
  } else if (kind == 3) {
    checker.Call<v1::SessionsResponse>("/lockstep.v1.Kv/Sessions", v1::SessionsRequest(),
                                       {{Need::kRoot}});
  } else if (kind == 4) {
    checker.Call<pb::CompactionResponse>("/etcdserverpb.KV/Compact", pb::CompactionRequest(),
                                         {{Need::kRoot}});
  } else if (kind == 5) {
    const std::unique_ptr<net::CallStream> stream =
        user.Open(start.member, "/etcdserverpb.Maintenance/Snapshot");
    stream->Write("");
    const bool has_data = stream->Read(user.Deadline()).has_value();
    checker.Check(first, start,
                  has_data
                      ? net::CallStatus()
                      : stream->status().value_or(net::CallStatus{absl::StatusCode::kCancelled}),
                  {{Need::kRoot}}, pb::SnapshotRequest());
  } else if (user.settings().auth == 2) {
    // On a peer port without certificates only a token counts.
    if (checker.credentials().proof == Proof::kCertificate) {
      checker.UseNoCredentials();
    }
    v1::TransferLeadershipRequest request;
    request.set_node_id(kNoMember);
    const net::CallStatus status =
        user.transport
            .Call(user.node(start.member).addresses().peer.ToString(),
                  "/lockstep.v1.Cluster/TransferLeadership", request.SerializeAsString(),
                  {.deadline = user.Deadline()})
            .status;
    const bool is_permitted = status.text.ends_with("is not a voter");
    checker.Check(Index(), start, is_permitted ? net::CallStatus() : status, {{Need::kRoot}},
                  request);
  }
}

void QueryAuthState(User& user, AuthChecker& checker) {
  const std::string name = DrawUserName(user);
  const std::string role = DrawRoleName(user);
  const auto check = [&](const auto& called, bool is_for_all, const auto& is_true) {
    const bool fits = !called.ok() || checker.AnyDuringCall([&](const ModelAuth& auth) {
      return is_true(auth) && (is_for_all || !auth.Denies(checker.credentials(), {{Need::kUser}}));
    });
    user.Require(fits, kPermissionsHold, called.start,
                 "the response is wrong, or not permitted for this user", called.response);
  };
  const auto has_names = [](const auto& reported, const auto& map) {
    return std::equal(reported.begin(), reported.end(), map.begin(), map.end(),
                      [](const std::string& a, const auto& b) { return a == b.first; });
  };
  const std::uint64_t kind = user.random.Below(5);
  if (kind == 0) {
    const auto called = checker.Call<pb::AuthStatusResponse>("/etcdserverpb.Auth/AuthStatus",
                                                             pb::AuthStatusRequest(), {});
    check(called, true, [&](const ModelAuth& auth) {
      return called.response.enabled() == auth.is_enabled &&
             called.response.authrevision() == auth.revision;
    });
  } else if (kind == 1) {
    const auto called = checker.Call<pb::AuthUserListResponse>(
        "/etcdserverpb.Auth/UserList", pb::AuthUserListRequest(), {{Need::kRoot}});
    check(called, false,
          [&](const ModelAuth& auth) { return has_names(called.response.users(), auth.users); });
  } else if (kind == 2) {
    const auto called = checker.Call<pb::AuthRoleListResponse>(
        "/etcdserverpb.Auth/RoleList", pb::AuthRoleListRequest(), {{Need::kRoot}});
    check(called, false,
          [&](const ModelAuth& auth) { return has_names(called.response.roles(), auth.roles); });
  } else if (kind == 3) {
    pb::AuthUserGetRequest request;
    request.set_name(name);
    const auto called =
        checker.Call<pb::AuthUserGetResponse>("/etcdserverpb.Auth/UserGet", request, {});
    check(called, false, [&](const ModelAuth& auth) {
      return (auth.IsRoot(checker.credentials()) || auth.NameOf(checker.credentials()) == name) &&
             auth.users.contains(name) &&
             auth.users.at(name).roles == std::set<std::string>(called.response.roles().begin(),
                                                                called.response.roles().end());
    });
  } else {
    pb::AuthRoleGetRequest request;
    request.set_role(role);
    const auto called =
        checker.Call<pb::AuthRoleGetResponse>("/etcdserverpb.Auth/RoleGet", request, {});
    std::vector<kv::Permission> reported;
    for (const authpb::Permission& each : called.response.perm()) {
      reported.push_back(
          {each.key(), each.range_end(), static_cast<kv::Permission::Type>(each.permtype())});
    }
    check(called, false, [&](const ModelAuth& auth) {
      const auto caller = auth.users.find(auth.NameOf(checker.credentials()));
      return (auth.IsRoot(checker.credentials()) ||
              (caller != auth.users.end() && caller->second.roles.contains(role))) &&
             auth.roles.contains(role) && (role == kv::kRoot || auth.roles.at(role) == reported);
    });
  }
}

// A lock writes its own key, and reads the keys of all waiters.
void TakeGuardedLock(User& user, AuthChecker& checker) {
  v3lockpb::LockRequest request;
  request.set_name("p");
  const NodeId member = user.DrawMember();
  const Index first = checker.Begin(member, /*is_local=*/false);
  const auto called = user.Call<v3lockpb::LockResponse>(member, "/v3lockpb.Lock/Lock", request);
  if (called.ok()) {
    checker.Check(first, called.start, called.status,
                  {{Need::kWrite, {called.response.key()}}, {Need::kRead, {"p/", "p0"}}}, request);
  }
}

// Using a simple token within its TTL must renew it.
void KeepTokenAlive(User& user, AuthChecker& checker) {
  const CallStart start = user.Begin(user.DrawMember());
  // A change of the user can revoke the token while the login's response is in flight.
  const Index first = checker.Begin(start.member, /*is_local=*/false);
  const std::uint64_t revision = user.world.judge.reference().auth().revision;
  if (!checker.LogIn("root", "usual") || checker.credentials().proof != Proof::kToken) {
    return;
  }
  for (int i = 0; i < 3; ++i) {
    user.process.Sleep(user.election_timeout() * 3);
    const auto called = user.Call<pb::StatusResponse>(
        start.member, "/etcdserverpb.Maintenance/Status", pb::StatusRequest());
    if (!called.ok()) {
      const bool has_excuse = AuthErrorOf(called.status.text) != CommandError::kInvalidToken ||
                              user.HasTinyLimits() || !user.MustProgress(start) ||
                              checker.AnySince(first, [revision](const ModelAuth& auth) {
                                return auth.revision != revision;
                              });
      user.Require(has_excuse, "permissions", start, "a token in use expired before",
                   pb::StatusRequest());
      return;
    }
  }
}

// The library logs in whenever it must, so that only a wrong password leaves it unauthenticated.
void UseLibraryAsUser(User& user, AuthChecker& checker) {
  checker.UseNoCredentials();
  const Index first = checker.Begin({}, /*is_local=*/false);
  net::ClientOptions options{
      .endpoints = {user.node(user.DrawMember()).addresses().client.ToString()},
      .user = DrawUserName(user),
      .password = "usual"};
  options.call_timeout = user.election_timeout() * 8;
  const std::unique_ptr<net::Client> client = *net::Client::Create(
      options, &user.process,
      std::shared_ptr<net::StreamingTransport>(std::shared_ptr<void>(), &user.transport));
  for (int i = 0; i < 2; ++i) {
    const std::string key = DrawGuardedKey(user);
    const std::optional<net::Error> error =
        user.OneIn(2) ? client->Get(key).error() : client->Put(key, "").error();
    const auto may_read = [&](const ModelAuth& auth) {
      return !auth.Denies({Proof::kCertificate, options.user}, {{Need::kRead, {key}}});
    };
    const bool fits = error ? error->cause != net::ErrorCause::kUnauthenticated ||
                                  checker.MayRejectPassword(first, options.user, options.password)
                            : checker.AnySince(first, may_read);
    Require(user, fits, kPermissionsHold,
            error ? "it does not log in again: " + error->text
                  : "it has read " + key + " without a permission");
    user.process.Sleep(user.DrawTime(user.election_timeout() * 8));
  }
  client->Shutdown();
}

}  // namespace

void ActAsUser(User& user) {
  using Script = void (*)(User&, AuthChecker&);
  constexpr Script kScripts[] = {
      Transact,        Transact,         Transact,         ReadKeys,          ReadKeys,
      UseGuardedLease, WatchGuardedKeys, WatchGuardedKeys, UseForeignSession, CallAdminMethod,
      CallAdminMethod, QueryAuthState,   TakeGuardedLock};
  AuthChecker checker(user);
  if (user.OneIn(8)) {
    (user.OneIn(2) ? KeepTokenAlive : UseLibraryAsUser)(user, checker);
    return;
  }
  if (user.random.Child(1).Chance(1, 12)) {
    ReconnectWithExpiredToken(user, checker);
    return;
  }
  checker.DrawIdentity();
  for (std::int64_t left = user.random.Between(1, 4); left > 0; --left) {
    kScripts[user.random.Below(std::size(kScripts))](user, checker);
  }
}

}  // namespace lockstep::sim
