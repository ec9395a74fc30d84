#include "server/node/standby/remote.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "net/status.h"
#include "server/node/rpc/method_table.h"

namespace lockstep::server::standby {
namespace {

// Short, so that a member that hangs is soon passed over.
constexpr Duration kRefreshTimeout = Seconds(3);
// etcd reports the TTL of one lease in each call.
constexpr std::size_t kTtlTasks = 16;
constexpr std::int64_t kTtlSecondsMax = 9'000'000'000;  // etcd's limit; fits in nanoseconds

pb::RangeRequest EmptyRange() {
  pb::RangeRequest request;
  request.set_key(std::string(kv::kNoEnd));
  request.set_count_only(true);
  return request;
}

}  // namespace

Member Member::With(Local local) const {
  Member copy = *this;
  copy.local_ = std::move(local);
  return copy;
}

absl::Status Member::ToStatus(const net::Error& error) const {
  using Cause = net::ErrorCause;
  const bool is_denied =
      error.cause == Cause::kUnauthenticated || error.cause == Cause::kPermissionDenied;
  return {error.kind == net::ErrorKind::kClosed    ? absl::StatusCode::kCancelled
          : error.cause == Cause::kCompacted       ? absl::StatusCode::kOutOfRange
          : error.cause == Cause::kUnimplemented   ? absl::StatusCode::kUnimplemented
          : is_denied                              ? absl::StatusCode::kPermissionDenied
          : error.kind == net::ErrorKind::kInvalid ? absl::StatusCode::kInvalidArgument
                                                   : absl::StatusCode::kUnavailable,
          absl::StrCat(error.text.starts_with(address_) ? "" : address_ + ": ", error.text,
                       is_denied ? "; standby-user-file or standby-cert-file of each member must "
                                   "name a user there who has the role root"
                                 : "")};
}

absl::Status Member::OtherCluster() const {
  return absl::UnavailableError(
      absl::StrCat(address_,
                   ": the member belongs to another cluster than at first; a restore or an emptied "
                   "data directory has that effect"));
}

// A Lockstep cluster may have begun to report its origin, which a member that lagged did not know when it was identified.
absl::Status Member::CheckHeader(const pb::ResponseHeader& header) const {
  const bool is_same = cluster_id_ == 0 || header.cluster_id() == cluster_id_ ||
                       (origin_ != 0 && header.cluster_id() == origin_);
  return is_same ? absl::OkStatus() : OtherCluster();
}

absl::Status Member::Invoke(std::string_view method, const google::protobuf::MessageLite& request,
                            google::protobuf::MessageLite* response, Duration timeout) const {
  net::Caller::Call call(*caller_, {.timeout = timeout, .cancelled = local_.is_canceled()},
                         net::Caller::Route::kAnyMember);
  const std::optional<net::Error> error =
      caller_->InvokeAt(call, address_, method, request, response);
  return error ? ToStatus(*error) : absl::OkStatus();
}

absl::StatusOr<pb::StatusResponse> Member::EtcdStatus() const {
  return Call<pb::StatusResponse>(methods::kStatus.path, pb::StatusRequest(), kRefreshTimeout);
}

absl::StatusOr<pb::MemberListResponse> Member::EtcdMembers() const {
  return Call<pb::MemberListResponse>(methods::kMemberList.path, pb::MemberListRequest());
}

absl::Status Member::Identify(Link* link) {
  LOCKSTEP_ASSIGN_OR_RETURN(const pb::StatusResponse status, EtcdStatus());
  const auto native =
      Call<v1::StatusResponse>(methods::kNativeStatus.path, v1::StatusRequest(), kRefreshTimeout);
  if (!native.ok() && !absl::IsUnimplemented(native.status())) {
    return native.status();
  }
  if (native.ok() && native->origin() == 0) {
    return absl::UnavailableError(
        absl::StrCat(address_, ": the member has not joined its cluster"));
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const LocalState own, local_.State());
  if (native.ok() && native->origin() == own.origin) {
    return absl::AlreadyExistsError(absl::StrCat(address_, " belongs to this cluster itself"));
  }
  cluster_id_ = status.header().cluster_id();
  origin_ = native.ok() ? native->origin() : 0;
  link->set_cluster_id(cluster_id_);
  link->set_origin(origin_);
  return absl::OkStatus();
}

absl::StatusOr<v1::SourceState> Member::Describe(bool with_leases, Duration timeout) const {
  v1::DescribeSourceRequest request;
  request.set_with_leases(with_leases);
  request.set_standby_name(local_.node().settings->cluster_name);
  auto state = Call<v1::SourceState>(methods::kStandbyDescribe.path, request, timeout);
  if (state.ok() && state->origin() != origin_) {
    return OtherCluster();
  }
  return state;
}

absl::Status Member::Refresh() {
  if (origin_ != 0) {
    const absl::StatusOr<v1::SourceState> state = Describe(false, kRefreshTimeout);
    is_native_ = !absl::IsUnimplemented(state.status());
    if (is_native_) {
      revision_ = state.ok() ? Revision{state->revision()} : revision_;
      return state.status();
    }
    // Lockstep clusters of one name have the same cluster ID.
    LOCKSTEP_ASSIGN_OR_RETURN(const auto status,
                              Call<v1::StatusResponse>(methods::kNativeStatus.path,
                                                       v1::StatusRequest(), kRefreshTimeout));
    if (status.origin() != origin_) {
      return OtherCluster();
    }
  }
  LOCKSTEP_ASSIGN_OR_RETURN(
      const auto range,
      Call<pb::RangeResponse>(methods::kRange.path, EmptyRange(), kRefreshTimeout));
  revision_ = RevisionOf(range.header().revision());
  member_id_ = range.header().member_id();
  return absl::OkStatus();
}

absl::StatusOr<kv::AuthRow> Member::AuthState() const {
  const auto status =
      Call<pb::AuthStatusResponse>(methods::kAuthStatus.path, pb::AuthStatusRequest());
  if (status.ok()) {
    return kv::AuthRow{status->enabled(), std::max<std::uint64_t>(status->authrevision(), 1)};
  }
  if (!absl::IsUnimplemented(status.status())) {
    return status.status();
  }
  LOCKSTEP_ASSIGN_OR_RETURN(
      const auto users,
      Call<pb::AuthUserListResponse>(methods::kUserList.path, pb::AuthUserListRequest()));
  LOCKSTEP_ASSIGN_OR_RETURN(
      const auto roles,
      Call<pb::AuthRoleListResponse>(methods::kRoleList.path, pb::AuthRoleListRequest()));
  if (!users.users().empty() || !roles.roles().empty()) {
    return absl::InvalidArgumentError(
        absl::StrCat(address_,
                     ": the cluster has users or roles, and reports their changes only from etcd "
                     "3.5 on: upgrade it"));
  }
  return kv::AuthRow{.is_enabled = false, .revision = 0};  // unknown
}

absl::StatusOr<std::vector<std::uint64_t>> Member::Alarms(pb::AlarmType type) const {
  pb::AlarmRequest request;
  request.set_alarm(type);
  LOCKSTEP_ASSIGN_OR_RETURN(const auto alarms,
                            Call<pb::AlarmResponse>(methods::kAlarm.path, request));
  std::vector<std::uint64_t> members;
  for (const pb::AlarmMember& alarm : alarms.alarms()) {
    members.push_back(alarm.memberid());
  }
  return members;
}

absl::StatusOr<RemoteState> Member::State() const {
  if (is_native_) {
    LOCKSTEP_ASSIGN_OR_RETURN(const v1::SourceState state, Describe(false, kCallTimeout));
    return RemoteState{.is_standby = state.is_standby(),
                       .fences = {state.fences().begin(), state.fences().end()},
                       .auth = {state.auth_enabled(), state.auth_revision()},
                       .predecessors = {state.predecessors().begin(), state.predecessors().end()},
                       .has_limits = state.has_limits()};
  }
  RemoteState state;
  LOCKSTEP_ASSIGN_OR_RETURN(state.fences, Alarms(pb::CORRUPT));
  LOCKSTEP_ASSIGN_OR_RETURN(state.auth, AuthState());
  return state;
}

absl::StatusOr<std::vector<LeaseId>> Member::LeaseIds() const {
  LOCKSTEP_ASSIGN_OR_RETURN(
      const auto list,
      Call<pb::LeaseLeasesResponse>(methods::kLeaseLeases.path, pb::LeaseLeasesRequest()));
  // etcd lists the leases that the member has applied.
  if (list.header().member_id() != member_id_) {
    return absl::UnavailableError(absl::StrCat(
        address_, ": several members respond at this address: give the URL of each member"));
  }
  std::vector<LeaseId> ids;
  for (const pb::LeaseStatus& lease : list.leases()) {
    ids.push_back({static_cast<std::uint64_t>(lease.id())});
  }
  return ids;
}

absl::StatusOr<LeaseList> Member::Leases(const LeaseTtls& known) const {
  if (is_native_) {
    LOCKSTEP_ASSIGN_OR_RETURN(const v1::SourceState state, Describe(true, kCallTimeout));
    const bool with_owners = local_.stores_lease_owners();
    LeaseList leases;
    for (const v1::SourceState::Lease& lease : state.leases()) {
      const LeaseId id = {static_cast<std::uint64_t>(lease.id())};
      leases.ttls[id] = {lease.time_to_live_ns()};
      if (with_owners && lease.owner() != 0) {
        leases.owners[id] = lease.owner();
      }
    }
    return leases;
  }
  LeaseTtls ttls;
  LOCKSTEP_ASSIGN_OR_RETURN(const std::vector<LeaseId> ids, LeaseIds());
  std::vector<LeaseId> unknown;
  for (const LeaseId id : ids) {
    if (const auto found = known.find(id); found != known.end()) {
      ttls.insert(*found);
    } else {
      unknown.push_back(id);
    }
  }
  LOCKSTEP_ASSIGN_OR_RETURN(LeaseTtls learned, TimesToLive(unknown));
  ttls.merge(learned);
  return LeaseList{std::move(ttls)};
}

absl::StatusOr<LeaseTtls> Member::TimesToLive(const std::vector<LeaseId>& ids) const {
  LeaseTtls ttls;
  std::vector<kv::GrantLease> asked;
  asked.reserve(ids.size());
  for (const LeaseId id : ids) {
    asked.push_back({id, Duration()});
  }
  std::vector<absl::Status> results(std::min(kTtlTasks, asked.size()));
  const auto ask = [&](std::size_t first) {
    for (std::size_t i = first; i < asked.size(); i += results.size()) {
      pb::LeaseTimeToLiveRequest request;
      request.set_id(Signed(asked[i].lease.value));
      LOCKSTEP_ASSIGN_OR_RETURN(const auto lease, Call<pb::LeaseTimeToLiveResponse>(
                                                      methods::kLeaseTimeToLive.path, request));
      asked[i].time_to_live = Seconds(std::min(lease.grantedttl(), kTtlSecondsMax));
    }
    return absl::OkStatus();
  };
  {
    std::vector<std::unique_ptr<net::Task>> tasks;
    for (std::size_t i = 0; i < results.size(); ++i) {
      tasks.push_back(
          local_.node().environment->Spawn("standby-ttl", [&, i] { results[i] = ask(i); }));
    }
  }
  for (const absl::Status& result : results) {
    LOCKSTEP_RETURN_IF_ERROR(result);
  }
  for (const auto& [lease, time_to_live, owner] : asked) {
    if (time_to_live > Duration()) {  // otherwise it has ended since the list
      ttls.emplace(lease, time_to_live);
    }
  }
  return ttls;
}

absl::Status Member::SetFence(std::uint64_t fence, bool is_raised, Revision copied) const {
  if (is_native_) {
    v1::FenceRequest request;
    request.set_fence(fence);
    request.set_lift(!is_raised);
    request.set_copied_revision(copied.value);
    return Call<v1::SourceState>(methods::kStandbyFence.path, request).status();
  }
  pb::AlarmRequest request;
  request.set_action(is_raised ? pb::AlarmRequest::ACTIVATE : pb::AlarmRequest::DEACTIVATE);
  request.set_memberid(fence);
  request.set_alarm(pb::CORRUPT);
  return Call<pb::AlarmResponse>(methods::kAlarm.path, request).status();
}

absl::StatusOr<pb::RangeResponse> Member::Range(const kv::KeyRange& keys, Revision revision,
                                                std::size_t limit) const {
  pb::RangeRequest request;
  request.set_key(keys.key);
  request.set_range_end(keys.end);
  request.set_revision(Signed(revision.value));
  request.set_limit(Signed(limit));
  request.set_count_only(limit == 0);
  request.set_serializable(true);
  return Call<pb::RangeResponse>(methods::kRange.path, request);
}

// Only a canceled watch names the compacted revision. The read comes first, since another watch would send the history.
absl::StatusOr<Revision> Member::CompactedRevision(Revision known) const {
  const Revision start = std::max(known, Revision{1});
  const absl::Status read = Range({std::string(kv::kNoEnd)}, start, 0).status();
  if (!IsCompacted(read)) {
    LOCKSTEP_RETURN_IF_ERROR(read);
    return known;
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const std::unique_ptr<net::CallStream> stream, Watch(start));
  LOCKSTEP_ASSIGN_OR_RETURN(const std::string bytes, Receive(*stream, kCallTimeout));
  pb::WatchResponse response;
  response.ParseFromString(bytes);
  LOCKSTEP_RETURN_IF_ERROR(CheckHeader(response.header()));
  return std::max(known, RevisionOf(response.compact_revision()));
}

std::unique_ptr<net::CallStream> Member::Open(std::string_view method) const {
  return caller_->Open(
      address_, method,
      {.connect_deadline = local_.node().Now() + kRefreshTimeout,
       .headers = {{net::kAllowStaleHeader, "true"}},  // a seed's source may be fenced
       .cancelled = local_.is_canceled()},
      /*needs_leader=*/true);
}

absl::StatusOr<std::string> Member::Receive(net::CallStream& stream, Duration timeout) const {
  if (std::optional<std::string> message = stream.Read(local_.node().Now() + timeout)) {
    return *std::move(message);
  }
  LOCKSTEP_RETURN_IF_ERROR(local_.CheckCanceled());
  if (!stream.status()) {
    return absl::DeadlineExceededError(absl::StrCat(address_, ": timed out"));
  }
  return stream.status()->ok()
             ? absl::UnavailableError(absl::StrCat(address_, ": the member has ended the stream"))
             : ToStatus(net::ErrorOfEtcd(*stream.status()));
}

absl::StatusOr<std::unique_ptr<net::CallStream>> Member::Watch(Revision start,
                                                               Revision* created_at) const {
  pb::WatchRequest request;
  pb::WatchCreateRequest& create = *request.mutable_create_request();
  create.set_key(std::string(kv::kNoEnd));
  create.set_range_end(std::string(kv::kNoEnd));
  create.set_start_revision(Signed(start.value));
  create.set_fragment(true);
  std::unique_ptr<net::CallStream> stream = Open(methods::kWatch.path);
  stream->Write(request.SerializeAsString());
  LOCKSTEP_ASSIGN_OR_RETURN(const std::string bytes, Receive(*stream, kRefreshTimeout));
  LOCKSTEP_ASSIGN_OR_RETURN(const pb::WatchResponse created, ParseWatchResponse(bytes));
  if (created_at != nullptr) {
    *created_at = RevisionOf(created.header().revision());
  }
  return stream;
}

absl::StatusOr<pb::WatchResponse> Member::ParseWatchResponse(const std::string& bytes) const {
  pb::WatchResponse response;
  if (!response.ParseFromString(bytes)) {
    return ToStatus(net::MalformedResponseError());
  }
  if (response.compact_revision() != 0) {
    return absl::OutOfRangeError(absl::StrCat(address_, ": the history before revision ",
                                              response.compact_revision(), " is compacted"));
  }
  if (response.canceled()) {
    return ToStatus(net::ErrorOfCancelReason(response.cancel_reason()));
  }
  LOCKSTEP_RETURN_IF_ERROR(CheckHeader(response.header()));
  return response;
}

absl::StatusOr<Member> Remote::Connect(const Local& local) {
  LOCKSTEP_ASSIGN_OR_RETURN(const Endpoints endpoints, EndpointsOf(link_));
  if (caller_ == nullptr) {
    LOCKSTEP_ASSIGN_OR_RETURN(RemoteAccess access,
                              local.node().remote_access(endpoints.addresses, endpoints.uses_tls));
    net::ClientOptions options;
    options.endpoints = endpoints.addresses;
    options.attempt_timeout = Member::kCallTimeout;
    options.user = std::move(access.user);
    options.password = std::move(access.password);
    caller_ = std::make_shared<net::Caller>(std::move(options), local.node().environment,
                                            std::move(access.transport));
  }
  std::string errors;
  for (std::size_t tried = 0; tried < endpoints.addresses.size(); ++tried, ++current_) {
    Member member(local, caller_, endpoints.addresses[current_ % endpoints.addresses.size()],
                  link_);
    absl::Status status = link_.cluster_id() == 0 ? member.Identify(&link_) : absl::OkStatus();
    if (status.ok() && (status = member.Refresh()).ok()) {
      return member;
    }
    LOCKSTEP_RETURN_IF_ERROR(local.CheckCanceled());
    if (absl::IsPermissionDenied(status) || absl::IsFailedPrecondition(status) ||
        IsOwnCluster(status)) {
      Abandon();  // the other members would respond alike
      return status;
    }
    absl::StrAppend(&errors, errors.empty() ? "" : "; ", status.message());
  }
  caller_ = nullptr;
  return absl::UnavailableError(errors);
}

void Remote::Abandon() {
  ++current_;
  caller_ = nullptr;
}

std::vector<std::string> ListeningUrls(const Local& local, const Urls& urls, Duration timeout) {
  std::vector<std::string> listening(urls.begin(), urls.end());
  std::vector<std::unique_ptr<net::Task>> probes;
  probes.reserve(listening.size());
  for (std::string& url : listening) {
    probes.push_back(local.node().environment->Spawn("standby-probe", [&local, &url, timeout] {
      const absl::StatusOr<Endpoints> endpoint = EndpointsOf(LinkTo(url));
      if (!endpoint.ok() ||
          !local.node().accepts_connections(endpoint->addresses.front(), timeout)) {
        url.clear();
      }
    }));
  }
  probes.clear();
  std::erase(listening, "");
  return listening;
}

}  // namespace lockstep::server::standby
