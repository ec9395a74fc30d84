#include "sim/load/visits.h"

#include <array>
#include <string>

#include "absl/strings/str_cat.h"
#include "net/client.h"
#include "net/proto/etcd/election.pb.h"
#include "net/proto/etcd/lock.pb.h"
#include "net/proto/etcd/rpc.pb.h"
#include "net/proto/health.pb.h"
#include "net/proto/inspect.pb.h"
#include "server/node/rpc/method_table.h"
#include "sim/base/violation.h"

namespace lockstep::sim {
namespace {

namespace pb = etcdserverpb;

class OneVisit {
 public:
  OneVisit(Visitor& visitor, std::int64_t number, bool orderly)
      : visitor_(visitor),
        client_(visitor.client),
        number_(number),
        orderly_(orderly),
        key_(absl::StrCat(kVisitPrefix, number)) {}

  void Watch() {
    const std::int64_t revision = Put(0);
    // Of a key, of a prefix, from the past, from a compacted revision, and of an empty range.
    std::array<pb::WatchRequest, 5> requests;
    std::int64_t id = number_ * std::ssize(requests);
    for (pb::WatchRequest& request : requests) {
      request.mutable_create_request()->set_key(key_);
      request.mutable_create_request()->set_watch_id(id++);
    }
    SetPrefix(key_, requests[1].mutable_create_request())->set_progress_notify(true);
    requests[2].mutable_create_request()->set_start_revision(revision);
    requests[2].mutable_create_request()->set_prev_kv(true);
    requests[3].mutable_create_request()->set_start_revision(1);
    requests[4].mutable_create_request()->set_range_end("!");
    for (const pb::WatchRequest& request : requests) {
      Send(visitor_.watches, "Watch/Watch", request);
    }
    for (pb::WatchResponse response; !(response.created() && response.canceled());) {
      client_.Read(*visitor_.watches, &response);
    }
    Put(0);
    if (!orderly_) {
      return;
    }
    pb::WatchRequest last;
    last.mutable_progress_request();
    Send(visitor_.watches, "Watch/Watch", last);
    for (std::size_t i = 0; i < requests.size(); ++i) {
      last.mutable_cancel_request()->set_watch_id(--id);
      Send(visitor_.watches, "Watch/Watch", last);
    }
    for (pb::WatchResponse response; !(response.canceled() && response.watch_id() == id);) {
      client_.Read(*visitor_.watches, &response);
    }
  }

  void Lease() {
    const std::int64_t lease = Grant();
    Put(lease);
    pb::LeaseKeepAliveRequest renewal;
    for (const std::int64_t id : {lease, -lease}) {
      renewal.set_id(id);
      Send(visitor_.keep_alives, "Lease/LeaseKeepAlive", renewal);
      pb::LeaseKeepAliveResponse response;
      client_.Read(*visitor_.keep_alives, &response);
    }
    pb::LeaseTimeToLiveRequest query;
    query.set_id(lease);
    query.set_keys(true);
    client_.Call("Lease/LeaseTimeToLive", query);
    Revoke(lease);
  }

  void Lock() {
    const std::int64_t lease = Grant();
    v3lockpb::LockRequest request;
    request.set_name(key_);
    request.set_lease(lease);
    client_.Call(methods::kLock.path, request);
    request.set_lease(Grant());
    if (orderly_) {
      const auto waiter = client_.Open(methods::kLock.path, request);
      Put(0);
      Revoke(lease);
      v3lockpb::LockResponse response;
      client_.Read(*waiter, &response);
      Revoke(request.lease());
    } else {
      client_.Abandon(methods::kLock.path, request, Milliseconds(200));
    }
  }

  void Election() {
    if (visitor_.observer == nullptr || visitor_.observer->status().has_value()) {
      v3electionpb::LeaderRequest observe;
      observe.set_name(visitor_.election = key_);
      visitor_.observer = client_.Open(methods::kObserve.path, observe);
    }
    v3electionpb::CampaignRequest request;
    request.set_name(visitor_.election);
    request.set_lease(Grant());
    client_.Call(methods::kCampaign.path, request);
    v3electionpb::LeaderResponse leader;
    client_.Read(*visitor_.observer, &leader);
    Revoke(request.lease());
  }

  void Session() {
    net::ClientOptions options;
    options.endpoints = {client_.address()};
    options.session_time_to_live = Seconds(kVisitTtlSeconds);
    auto library = *net::Client::Create(options, &client_.process(), client_.transport());
    const bool is_done = library->Put(key_, "a").done() && library->Put(key_, "b").done() &&
                         library->Get(key_).done();
    library.reset();  // this blocks, which a task must not do while it throws
    if (!is_done) {
      throw Violation("progress", "in the saturated phase, a call of the client library failed");
    }
  }

  void FailingCalls() {
    pb::PutRequest put;
    client_.Try("KV/Put", put);
    put.set_key(key_);
    put.set_lease(-1);
    client_.Try("KV/Put", put);
    pb::RangeRequest range;
    SetPrefix("~", &range);
    for (const std::int64_t revision : {std::int64_t{1}, INT64_MAX}) {
      range.set_revision(revision);
      client_.Try("KV/Range", range);
    }
    put.clear_lease();
    range.clear_revision();
    const Duration patience = Microseconds(orderly_ ? 1500 : 1);
    client_.Abandon("KV/Put", put, patience);
    client_.Abandon("KV/Range", range, patience);
  }

  void User() {
    pb::AuthUserAddRequest user;
    user.set_name(key_);
    user.set_password(key_);
    client_.Call("Auth/UserAdd", user);
    pb::AuthRoleAddRequest role;
    role.set_name(key_);
    client_.Call("Auth/RoleAdd", role);
    pb::AuthRoleGrantPermissionRequest permission;
    permission.set_name(key_);
    SetPrefix(key_, permission.mutable_perm());
    client_.Call("Auth/RoleGrantPermission", permission);
    pb::AuthUserGrantRoleRequest grant;
    grant.set_user(key_);
    grant.set_role(key_);
    client_.Call("Auth/UserGrantRole", grant);
    pb::AuthenticateRequest login;
    login.set_name(key_);
    login.set_password(orderly_ ? key_ : "wrong");
    pb::AuthenticateResponse session;
    const bool has_token = client_.Try("Auth/Authenticate", login, &session).ok();
    LoadClient own = client_.WithToken(has_token ? session.token() : key_);
    own.Try("KV/Range", ListRequest(key_, /*is_descending=*/false));
    own.Try("KV/Txn", WritingListRequest(key_));  // beyond its permission
    const auto watch = own.Open("Watch/Watch", PrefixWatchRequest(key_, /*with_previous=*/false));
    watch->Read(own.process().Now() + Seconds(1));
    pb::AuthUserDeleteRequest delete_user;
    delete_user.set_name(key_);
    client_.Call("Auth/UserDelete", delete_user);
    pb::AuthRoleDeleteRequest delete_role;
    delete_role.set_role(key_);
    client_.Call("Auth/RoleDelete", delete_role);
  }

  void Maintenance() {
    client_.Call("Maintenance/Status", pb::StatusRequest());
    client_.Call("Cluster/MemberList", pb::MemberListRequest());
    client_.Call("Lease/LeaseLeases", pb::LeaseLeasesRequest());
    client_.Try("Maintenance/HashKV", pb::HashKVRequest());  // a compaction may overtake it
    if (!orderly_) {
      client_.Open("Maintenance/Snapshot", pb::SnapshotRequest())
          ->Read(client_.process().Now() + Seconds(1));
    }
  }

  void Inspection() {
    v1::UsageRequest usage;
    usage.set_prefix("~");
    client_.Abandon(methods::kGetUsage.path, usage, Patience());
    client_.Abandon(methods::kGetActivity.path, v1::ActivityRequest(), Patience());
    client_.Abandon(methods::kGetDiagnostics.path, v1::DiagnosticsRequest(), Patience());
    client_.Abandon("Maintenance/Alarm", pb::AlarmRequest(), Patience());
    grpc::health::v1::HealthCheckRequest health;
    health.set_service(orderly_ ? "" : key_);
    client_.Try(methods::kHealthCheck.path, health);
    client_.Abandon(methods::kHealthWatch.path, health, Milliseconds(10));
  }

  void Scans() {
    pb::RangeRequest list = ListRequest("~", /*is_descending=*/false);
    client_.Abandon("KV/RangeStream", list, Patience());
    list.set_sort_target(pb::RangeRequest::VALUE);
    list.set_serializable(true);
    client_.Abandon("KV/Range", list, Patience());
    pb::TxnRequest transaction = WritingListRequest("~");
    transaction.add_compare()->set_key(key_);
    *transaction.add_success()->mutable_request_range() = list;
    client_.Abandon("KV/Txn", transaction, Patience());
  }

 private:
  // A guest leaves while the node works on its call.
  Duration Patience() const { return orderly_ ? Seconds(1) : Microseconds(500); }

  void Send(std::unique_ptr<net::CallStream>& stream, const char* method,
            const LoadClient::Message& request) {
    if (stream == nullptr) {
      stream = client_.Open(method, request);
    } else {
      stream->Write(request.SerializeAsString());
    }
  }

  // Returns the revision.
  std::int64_t Put(std::int64_t lease) {
    pb::PutRequest request;
    request.set_key(key_);
    request.set_value(key_);
    request.set_lease(lease);
    pb::PutResponse response;
    client_.Call("KV/Put", request, &response);
    return response.header().revision();
  }

  std::int64_t Grant() {
    pb::LeaseGrantRequest request;
    request.set_ttl(kVisitTtlSeconds);
    pb::LeaseGrantResponse response;
    client_.Call("Lease/LeaseGrant", request, &response);
    return response.id();
  }

  void Revoke(std::int64_t lease) {
    if (orderly_) {
      pb::LeaseRevokeRequest request;
      request.set_id(lease);
      client_.Call("Lease/LeaseRevoke", request);
    }
  }

  Visitor& visitor_;
  LoadClient& client_;
  const std::int64_t number_;
  const bool orderly_;
  const std::string key_;
};

}  // namespace

void Visit(Visitor& visitor, std::size_t kind, std::int64_t number, bool orderly) {
  static constexpr std::array<void (OneVisit::*)(), kVisitKinds> kKinds = {
      &OneVisit::Watch,      &OneVisit::Lease,        &OneVisit::Lock, &OneVisit::Election,
      &OneVisit::Session,    &OneVisit::FailingCalls, &OneVisit::User, &OneVisit::Maintenance,
      &OneVisit::Inspection, &OneVisit::Scans};
  OneVisit visit(visitor, number, orderly);
  (visit.*kKinds.at(kind))();
}

}  // namespace lockstep::sim
