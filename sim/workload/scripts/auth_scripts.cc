// Users with and without permissions. Beside generated calls, they check the rules that span several calls.

#include <algorithm>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "net/client.h"
#include "net/proto/cluster.pb.h"
#include "net/proto/kv.pb.h"
#include "server/node/rpc/method_table.h"
#include "sim/machine/sim_crypto.h"
#include "sim/workload/requests/calls.h"
#include "sim/workload/requests/values.h"
#include "sim/workload/scripts/library_client.h"
#include "sim/workload/scripts/resume_rules.h"
#include "sim/workload/scripts/scripts.h"

namespace lockstep::sim {
namespace {

using Proof = kv::Credentials::Proof;

constexpr Property kPermissionsHold = "permissions";

// Checks the response that creates a watch, or refuses it.
void CheckWatchPermission(const User& user, const ApiClient& client, Index first,
                          const CallStart& start, const Needs& needs,
                          const pb::WatchResponse& response) {
  const auto explains = [&](const ModelAuth& auth) {
    const ModelAuth::Error denial = auth.Denies(client.credentials(), needs);
    return response.canceled() == denial.has_value() &&
           response.cancel_reason() == CancelReasonOf(ToApiError(denial));
  };
  user.Require(client.AnySince(first, explains), kPermissionsHold, start,
               "the user's permissions do not give", response);
}

// Root attaches a key to a lease, so that the user needs a permission on that key too.
void UseGuardedLease(User& user, ApiClient& client) {
  pb::PutRequest put;
  put.set_key(user.DrawKey());
  put.set_lease(GrantLease(user, 0, 20 * user.election_timeout().ns / Seconds(1).ns));
  ApiClient(user).Call<pb::PutResponse>(methods::kPut.path, put);
  user.world.leases.push_back({static_cast<std::uint64_t>(put.lease())});
  put.set_key(user.DrawKey());
  client.Call<pb::PutResponse>(methods::kPut.path, put);
  for (int i = 0; i < 2; ++i) {
    CallGenerated(user, client, DrawMethod(user, {{"LeaseGrant", 0}, {"Lease/", 1}}));
  }
}

// Takes one of its roles from a user, or one permission from that role, in any of the ways that the API has.
void ReducePermissions(User& user, ApiClient& root, const std::string& name) {
  const ModelAuth auth = user.world.judge.reference().auth();
  std::vector<std::pair<std::string, kv::Permission>> granted;
  for (const auto& [role, permissions] : auth.roles) {
    if (auth.users.contains(name) && auth.users.at(name).roles.contains(role)) {
      for (const kv::Permission& permission : permissions) {
        granted.emplace_back(role, permission);
      }
    }
  }
  if (granted.empty()) {
    return;
  }
  const auto& [role, permission] = granted[user.random.Below(granted.size())];
  if (user.OneIn(4)) {
    pb::AuthUserRevokeRoleRequest request;
    request.set_name(name);
    request.set_role(role);
    root.Call<pb::AuthUserRevokeRoleResponse>(methods::kUserRevokeRole.path, request);
  } else if (user.OneIn(6)) {
    pb::AuthRoleDeleteRequest request;
    request.set_role(role);
    root.Call<pb::AuthRoleDeleteResponse>(methods::kRoleDelete.path, request);
  } else if (user.OneIn(3)) {
    pb::AuthRoleRevokePermissionRequest request;
    request.set_role(role);
    request.set_key(permission.key);
    request.set_range_end(permission.end);
    root.Call<pb::AuthRoleRevokePermissionResponse>(methods::kRoleRevokePermission.path, request);
  } else {
    pb::AuthRoleGrantPermissionRequest request;
    request.set_name(role);
    request.mutable_perm()->set_key(permission.key);
    request.mutable_perm()->set_range_end(permission.end);
    request.mutable_perm()->set_permtype(authpb::Permission::WRITE);
    root.Call<pb::AuthRoleGrantPermissionResponse>(methods::kRoleGrantPermission.path, request);
  }
}

// A watch must not deliver a change that was made after its permission was revoked.
void WatchGuardedKeys(User& user, ApiClient& client) {
  kv::KeyRange keys{user.DrawKey()};
  // An empty range is refused for another reason.
  if (std::string end = DrawRangeEnd(user, keys.key);
      !user.OneIn(3) && (end == kv::kNoEnd || end > keys.key)) {
    keys.end = std::move(end);
  }
  const Needs needs = {{Need::kRead, keys}};
  pb::WatchRequest request;
  request.mutable_create_request()->set_key(keys.key);
  request.mutable_create_request()->set_range_end(keys.end);
  const CallStart start = user.Begin(user.DrawMember());
  const Index first = client.OldestState(start.member);
  const std::unique_ptr<net::CallStream> stream = client.Open(start.member, methods::kWatch.path);
  stream->Write(request.SerializeAsString());
  pb::WatchResponse response;
  if (!User::Read(*stream, user.Deadline(), &response)) {
    return;
  }
  CheckWatchPermission(user, client, first, start, needs, response);
  if (response.canceled()) {
    return;
  }
  // The watch belongs to the user from now on, whatever becomes of the token.
  kv::Credentials owner = client.credentials();
  client.AnySince(first, [&](const ModelAuth& auth) {
    const std::string name = auth.NameOf(client.credentials());
    owner = name.empty() ? owner : kv::Credentials{Proof::kCertificate, name};
    return !name.empty();
  });
  ApiClient root(user);
  if (user.OneIn(2) && owner.proof != Proof::kToken) {  // a token's name is its digest
    ReducePermissions(user, root, owner.name);
  }
  pb::PutRequest put;
  put.set_key(keys.key);
  root.Call<pb::PutResponse>(methods::kPut.path, put);

  const Reference& reference = user.world.judge.reference();
  const auto is_denied = [&](const ModelAuth& auth) {
    return auth.Denies(owner, needs).has_value();
  };
  for (const Instant end = user.process.Now() + user.election_timeout();
       User::Read(*stream, end, &response);) {
    if (response.canceled() && response.compact_revision() == 0) {
      user.Require(
          client.AnySince(first,
                          [&](const ModelAuth& auth) {
                            return is_denied(auth) || auth.Denies(client.credentials(), needs);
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
      if (client.AnySince(made, [&](const ModelAuth& auth) { return !is_denied(auth); })) {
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
void UseForeignSession(User& user, ApiClient& client) {
  v1::OpenSessionRequest open;
  open.set_time_to_live_ms(
      static_cast<std::uint64_t>(10 * user.election_timeout().ns / Milliseconds(1).ns));
  open.set_forward(true);
  const auto opened = client.Call<v1::OpenSessionResponse>(methods::kNativeOpenSession.path, open);
  if (!opened.ok()) {
    return;
  }
  const Index first = user.world.judge.reference().last_index();
  const kv::Credentials owner = client.credentials();
  ApiClient other(user);
  other.UseCertificate(DrawOneOf(user, {"ann", "bob", "root"}));

  v1::PutRequest put;
  put.set_key(user.DrawKey());
  put.mutable_session()->set_id(opened.response.session_id());
  put.mutable_session()->set_sequence(1);
  put.mutable_session()->set_forward(true);
  const NodeId member = user.DrawMember();
  const std::unique_ptr<net::CallStream> written = client.Open(member, methods::kNativePut.path);
  written->Write(put.SerializeAsString());
  if (user.OneIn(2)) {
    written->Read(user.Deadline());  // else both are in flight together
  }
  user.transport.headers() = other.headers();
  v1::TxnRequest nothing;
  *nothing.mutable_session() = put.session();
  const auto called = user.Call<v1::TxnResponse>(member, methods::kNativeTxn.path, nothing);
  std::set<std::string> owners;
  const bool may_use = client.AnySince(
      std::min(first, Index{opened.response.session_id()}), [&](const ModelAuth& auth) {
        owners.insert(auth.NameOf(owner));
        return auth.IsRoot(other.credentials()) || owners.contains(other.credentials().name);
      });
  user.Require(!called.ok() || may_use, kPermissionsHold, called.start,
               "a request in another user's session returned", called.response);
  v1::CloseSessionRequest close;
  close.set_session_id(opened.response.session_id());
  close.set_forward(true);
  user.Call<v1::CloseSessionResponse>(member, methods::kNativeCloseSession.path, close);
  user.transport.headers().clear();
}

// Only root may stream a snapshot, or administer the cluster through a peer port without certificates.
void CallOutsideModel(User& user, ApiClient& client) {
  const CallStart start = user.Begin(user.DrawMember());
  Index first = client.OldestState(start.member);
  kv::Credentials sender = client.credentials();
  ApiError error = ApiError::kNone;
  v1::TransferLeadershipRequest transfer;
  transfer.set_node_id(99);  // no member
  if (user.settings().auth == 2 && user.OneIn(2)) {
    constexpr std::string_view kMethod = methods::kNativeTransferLeadership.path;
    first = {};
    sender = sender.proof == Proof::kCertificate ? kv::Credentials() : sender;
    const net::CallStatus status =
        user.transport
            .Call(user.node(start.member).addresses().peer.ToString(), kMethod,
                  transfer.SerializeAsString(),
                  {.deadline = user.Deadline(), .headers = client.headers()})
            .status;
    error = status.text.ends_with("is not a voter") ? ApiError::kNone : Classify(status, kMethod);
  } else {
    const std::unique_ptr<net::CallStream> stream =
        client.Open(start.member, methods::kSnapshot.path);
    stream->Write("");
    error = stream->Read(user.Deadline()).has_value() ? ApiError::kNone : Classify(EndOf(*stream));
  }
  const auto explains = [&](const ModelAuth& auth) {
    return ToApiError(auth.Denies(sender, {{Need::kRoot}})) == error;
  };
  if ((error == ApiError::kNone || IsDenial(error)) && !client.AnySince(first, explains)) {
    user.Fail(kPermissionsHold,
              absl::StrCat("made a call that needs root on node ", start.member.value,
                           ", but its permissions do not give ",
                           IsDenial(error) ? Describe(error) : "a success"));
  }
}

// Using a simple token within its TTL must renew it.
void KeepTokenAlive(User& user, ApiClient& client) {
  const CallStart start = user.Begin(user.DrawMember());
  // A change of the user can revoke the token while the login's response is in flight.
  const Index first = user.world.judge.reference().last_index();
  const std::uint64_t revision = user.world.judge.reference().auth().revision;
  if (!client.LogIn("root", "usual") || client.credentials().proof != Proof::kToken) {
    return;
  }
  for (int i = 0; i < 3; ++i) {
    user.process.Sleep(user.election_timeout() * 3);
    const auto called =
        client.Call<pb::StatusResponse>(methods::kStatus.path, pb::StatusRequest(), start.member);
    if (!called.ok()) {
      const bool has_excuse = called.error != ApiError::kInvalidToken || user.MetOverload(start) ||
                              !user.MustProgress(start) ||
                              client.AnySince(first, [revision](const ModelAuth& auth) {
                                return auth.revision != revision;
                              });
      user.Require(has_excuse, "permissions", start, "a token in use expired before",
                   pb::StatusRequest());
      return;
    }
  }
}

// A client that only watches lets its token expire, and learns of that when it reconnects, as jetcd does.
void ReconnectWithExpiredToken(User& user, ApiClient& client) {
  if (!client.LogIn("root", "usual")) {
    return;
  }
  client.InvalidateToken();
  user.transport.headers() = client.headers();
  user.transport.headers().emplace_back(kCommonNameHeader, kNoCertificate);
  const CallStart start = user.Begin(user.DrawMember());
  const Index first = client.OldestState(start.member);
  pb::WatchRequest request;
  request.mutable_create_request()->set_key(user.DrawKey());
  const Needs needs = {{Need::kRead, {request.create_request().key()}}};

  // jetcd has a stream for each watch. The other libraries share one.
  const int watches_per_stream = user.OneIn(2) ? 1 : 8;
  std::vector<std::unique_ptr<net::CallStream>> streams(watches_per_stream == 1 ? 8 : 1);
  for (std::unique_ptr<net::CallStream>& stream : streams) {
    stream = user.transport.Open(user.node(start.member).addresses().client.ToString(),
                                 methods::kWatch.path, {});
    for (int i = 0; i < watches_per_stream; ++i) {
      stream->Write(request.SerializeAsString());
    }
  }
  const Instant deadline = user.Deadline();
  for (const std::unique_ptr<net::CallStream>& stream : streams) {
    int responses = 0;
    for (pb::WatchResponse response;
         responses < watches_per_stream && User::Read(*stream, deadline, &response); ++responses) {
      if (response.created()) {
        CheckWatchPermission(user, client, first, start, needs, response);
      }
    }
    if (const std::optional<net::CallStatus>& status = stream->status()) {
      user.Require(LibrariesResumeAfter(*status), "watch-resumption", start,
                   "\"" + status->text + "\" makes jetcd close this watch instead of logging in",
                   request);
    }
    user.Require(responses > 0 || watches_per_stream > 1 || user.MetOverload(start) ||
                     !user.MustProgress(start),
                 "watch-resumption", start, "no response reports the expired token of this watch",
                 request);
  }
}

// The library logs in whenever it must, so that only a wrong password leaves it unauthenticated.
void UseLibraryAsUser(User& user, ApiClient& client) {
  client.UseNoCredentials();
  user.transport.headers() = client.headers();
  const Index first = user.world.judge.reference().last_index();
  net::ClientOptions options{
      .endpoints = {user.node(user.DrawMember()).addresses().client.ToString()},
      .user = DrawOneOf(user, {"ann", "bob", "root"}),
      .password = "usual"};
  options.call_timeout = user.election_timeout() * 8;
  const std::unique_ptr<net::Client> library = *net::Client::Create(
      options, &user.process,
      std::shared_ptr<net::StreamingTransport>(std::shared_ptr<void>(), &user.transport));
  for (int i = 0; i < 2; ++i) {
    const std::string key = user.DrawKey();
    const std::optional<net::Error> error =
        user.OneIn(2) ? library->Get(key).error() : library->Put(key, "").error();
    const auto may_read = [&](const ModelAuth& auth) {
      return !auth.Denies({Proof::kCertificate, options.user}, {{Need::kRead, {key}}});
    };
    std::set<std::string> hashes;  // a password that is set again has another hash
    const auto may_reject = [&](const ModelAuth& auth) {
      const std::string hash =
          auth.users.contains(options.user) ? auth.users.at(options.user).password_hash : "";
      hashes.insert(hash);
      return !SimCrypto::IsHashOf(hash, options.password) || hashes.size() > 1;
    };
    const bool fits = error ? error->cause != net::ErrorCause::kUnauthenticated ||
                                  client.AnySince(first, may_reject)
                            : client.AnySince(first, may_read);
    Require(user, fits, kPermissionsHold,
            error ? "it does not log in again: " + error->text
                  : "it has read " + key + " without a permission");
    user.process.Sleep(user.DrawTime(user.election_timeout() * 8));
  }
  library->Shutdown();
}

}  // namespace

void ActAsUser(User& user) {
  using Script = void (*)(User&, ApiClient&);
  constexpr Script kScripts[] = {UseGuardedLease, WatchGuardedKeys, WatchGuardedKeys,
                                 UseForeignSession, CallOutsideModel};
  user.key_prefix = 'p';
  ApiClient client(user);
  if (user.OneIn(8)) {
    (user.OneIn(2) ? KeepTokenAlive : UseLibraryAsUser)(user, client);
    return;
  }
  if (user.random.Child(1).Chance(1, 12)) {
    ReconnectWithExpiredToken(user, client);
    return;
  }
  client.DrawIdentity();
  for (std::int64_t left = user.random.Between(1, 6); left > 0; --left) {
    (user.OneIn(4) ? kScripts[user.random.Below(std::size(kScripts))] : CallAnyMethod)(user,
                                                                                       client);
  }
}

}  // namespace lockstep::sim
