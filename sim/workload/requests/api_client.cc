#include "sim/workload/requests/api_client.h"

#include <algorithm>
#include <iterator>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "server/node/rpc/method_table.h"
#include "sim/machine/sim_crypto.h"
#include "sim/workload/requests/values.h"

namespace lockstep::sim {
namespace {

using Proof = kv::Credentials::Proof;

constexpr char kLimitExceeded[] = "user limit exceeded: ";

// Records the values that a refused request would have written.
void NoteRefusedValues(User& user, const google::protobuf::Message& request) {
  const auto& reflection = *request.GetReflection();
  std::vector<const google::protobuf::FieldDescriptor*> fields;
  reflection.ListFields(request, &fields);
  for (const auto* const field : fields) {
    if (field->name() == "value") {
      if (std::string value = reflection.GetString(request, field);
          value.size() >= kUniqueValueBytesMin) {
        user.world.refused_values.insert(std::move(value));
      }
    } else if (field->message_type() != nullptr && !field->is_repeated()) {
      NoteRefusedValues(user, reflection.GetMessage(request, field));
    } else if (field->message_type() != nullptr && field->name() != "compare" &&
               field->name() != "conditions") {
      for (int i = 0; i < reflection.FieldSize(request, field); ++i) {
        NoteRefusedValues(user, reflection.GetRepeatedMessage(request, field, i));
      }
    }
  }
}

// The model checks a header's revision, and this its other fields.
void CheckResponder(const User& user, const CallStart& start,
                    const google::protobuf::Message& response) {
  const auto* const field = response.GetDescriptor()->FindFieldByName("header");
  if (field == nullptr || !response.GetReflection()->HasField(response, field)) {
    return;
  }
  const google::protobuf::Message& header = response.GetReflection()->GetMessage(response, field);
  const auto check = [&](std::uint64_t member, std::uint64_t cluster, std::uint64_t term) {
    user.Require(user.MustProgress(start) ? member == user.node(start.member).id().value &&
                                                user.NamesMember(member, cluster, term)
                                          : member != 0 && cluster != 0,
                 "response-format", start, "the header has another member, cluster or term",
                 header);
  };
  if (const auto* const etcd = dynamic_cast<const pb::ResponseHeader*>(&header)) {
    check(raft::NodeOfPublicId(user.world.judge.committed_membership(), etcd->member_id()).value,
          etcd->cluster_id(), etcd->raft_term());
  } else {
    const auto& native = dynamic_cast<const v1::ResponseHeader&>(header);
    check(native.node_id(), native.cluster_id(), native.term());
  }
}

// Returns the node that leads the member's term. REQUIRES: user.MustProgress(start).
const SimNode& HealthyLeader(const User& user, const CallStart& start) {
  const Term term = user.node(start.member).replica().node().current_term();
  for (const std::unique_ptr<SimNode>& each : user.world.nodes) {
    if (each->running() && !each->has_foreign_identity() &&
        each->replica().node().role() == Role::kLeader &&
        each->replica().node().current_term() == term) {
      return *each;
    }
  }
  user.Fail("stable-leader",
            absl::StrCat("called node ", start.member.value,
                         " in the liveness phase, but no node is the leader of term ", term.value));
}

void CheckRedirect(const User& user, const CallStart& start, const net::CallStatus& status) {
  const auto detail = ParseAs<v1::ErrorDetail>(status.detail);
  if (detail.kind() != v1::ErrorDetail::NOT_LEADER || !user.MustProgress(start)) {
    return;
  }
  const SimNode& leader = HealthyLeader(user, start);
  // A member that has joined, moved or started with etcd's flags publishes its address later.
  const bool may_lack_address =
      leader.has_moved() || (detail.leader_address().empty() &&
                             (leader.id().value > InitialMemberCount(user.settings()) ||
                              user.settings().bootstrap == kBootstrapAsEtcd));
  user.Require(
      detail.leader_id() == leader.id().value &&
          (may_lack_address || detail.leader_address() == leader.addresses().client.ToString()),
      "refusal-reason", start,
      absl::StrCat("node ", leader.id().value, " leads, but the refusal has"), detail);
}

// A hash depends only on the revision: not on the member, nor on compactions and restarts.
void CompareHashes(User& user, const CallStart& start, const google::protobuf::Message& response) {
  const auto compare = [&](std::int64_t revision, std::uint32_t hash) {
    user.Require(user.world.hashes.emplace(revision, hash).first->second == hash, "etcd-api", start,
                 "an earlier hash of that revision differs from", response);
  };
  if (const auto* const current = dynamic_cast<const pb::HashResponse*>(&response)) {
    compare(current->header().revision(), current->hash());
  } else if (const auto* const past = dynamic_cast<const pb::HashKVResponse*>(&response)) {
    compare(past->hash_revision(), past->hash());
  }
}

// Whether a Range call with this request is read in pages if its response is too large.
bool IsReadInPages(const User& user, const pb::RangeRequest& range) {
  return !range.range_end().empty() && range.sort_target() == pb::RangeRequest::KEY &&
         range.sort_order() != pb::RangeRequest::DESCEND &&
         user.store().reply_bytes_max() >= ScriptKeyBytes(user.settings());
}

}  // namespace

void ApiClient::UseCertificate(const std::string& common_name) {
  credentials_ = {Proof::kCertificate, common_name};
  headers_ = {{kCommonNameHeader, common_name}};
}

void ApiClient::UseNoCredentials() {
  credentials_ = {};
  headers_ = {{kCommonNameHeader, kNoCertificate}};
}

// Root's certificate is presented too, and the token must take precedence.
void ApiClient::UseToken(std::string token) {
  token_ = std::move(token);
  headers_ =
      user_.OneIn(2) ? Headers{{"token", token_}} : Headers{{"authorization", "Bearer " + token_}};
}

bool ApiClient::LogIn(const std::string& name, const std::string& password) {
  pb::AuthenticateRequest request;
  request.set_name(name);
  request.set_password(password);
  const auto called = Call<pb::AuthenticateResponse>(methods::kAuthenticate.path, request);
  user_.Require(called.error != ApiError::kTooManyRequests ||
                    called.status.code == absl::StatusCode::kUnavailable,
                "watch-resumption", called.start,
                "Go's client would close its watches after the temporary refusal of", request);
  if (!called.ok()) {
    return false;
  }
  const std::string& token = called.response.token();
  if (const std::optional<server::JwtClaims> claims = SimCrypto::ClaimsOf(token)) {
    credentials_ = {Proof::kJwt, claims->user, claims->revision};
  } else {
    const std::uint64_t entry = std::stoull(token.substr(token.find_last_of(".-") + 1));
    credentials_ = {
        Proof::kToken,
        user_.world.judge.reference().auth_history().at({entry}).tokens.at(entry).digest, entry};
  }
  user_.world.probes.Count(Probe::kLoggedIn);
  UseToken(token);
  return true;
}

void ApiClient::InvalidateToken() {
  UseToken(credentials_.proof == Proof::kJwt ? SimCrypto::Expired(token_)
                                             : "A" + token_.substr(user_.OneIn(4) ? 0 : 1));
  credentials_ = {Proof::kInvalid};
}

void ApiClient::DrawIdentity() {
  const std::string name = DrawUserName(user_);
  if (user_.OneIn(3)) {
    return UseCertificate(name.empty() || user_.OneIn(8) ? "nobody" : name);
  }
  UseNoCredentials();
  if (!user_.OneIn(10) && LogIn(name, DrawPassword(user_)) && user_.OneIn(8)) {
    InvalidateToken();
  }
}

net::CallStatus ApiClient::Call(const CallStart& start, std::string_view method,
                                const Message& request, Message& response) {
  ApiCall call{.method = method,
               .request = request,
               .response = response,
               .first_local = OldestState(start.member)};
  user_.transport.headers() = headers_;
  net::CallStatus status = method.ends_with("/RangeStream")
                               ? ReadStream(start.member, method, request, response)
                               : user_.CallInto(start.member, method, request, &response);
  user_.transport.headers().clear();
  call.errors = ErrorsOf(status, method);
  Check(start, status, call);
  CheckResponder(user_, start, response);
  CheckRedirect(user_, start, status);
  if (status.ok()) {
    CompareHashes(user_, start, response);
  } else if (method.ends_with("/Range") && call.errors.front() == ApiError::kResponseTooLarge) {
    user_.Require(!IsReadInPages(user_, dynamic_cast<const pb::RangeRequest&>(request)),
                  "refusal-reason", start, "it refuses as too large", request);
  }
  return status;
}

net::CallStatus ApiClient::ReadStream(NodeId member, std::string_view method,
                                      const Message& request, Message& response) {
  const std::unique_ptr<net::CallStream> stream = Open(member, method);
  stream->Write(request.SerializeAsString());
  stream->CloseWrites();
  const Duration pause = user_.OneIn(3) ? user_.DrawTime(user_.election_timeout() / 4) : Duration();
  const std::unique_ptr<Message> chunk(response.New());
  for (int chunks = 1; User::Read(*stream, user_.Deadline(), chunk.get()); ++chunks) {
    response.MergeFrom(*chunk);
    if (chunks == 2) {
      user_.world.probes.Count(Probe::kRangeStreamedInChunks);
    }
    // After the faults, the pauses must not add up to a slow request.
    user_.process.Sleep(user_.has_faults() || chunks == 1 ? pause : Duration());
  }
  return EndOf(*stream);
}

void ApiClient::Check(const CallStart& start, const net::CallStatus& status, ApiCall call) const {
  const Judge& judge = user_.world.judge;
  const SimNode& member = user_.node(start.member);
  const ApiError error = call.errors.front();
  call.sender = credentials_;
  call.first = start.index;
  call.member = member.id();
  if (user_.MustProgress(start)) {
    call.leader = HealthyLeader(user_, start).id();
    call.members = &judge.committed_membership();
  }
  if (member.restart_count() == start.restart_count) {
    call.election_timeout = member.config().raft.election_timeout;
  }
  call.may_lack_space = user_.MetLackOfSpace(start);
  if (absl::StrContains(status.text, kLimitExceeded)) {
    CheckLimitRefusal(start, status, call);
  } else if (const ApiVerdict verdict = CheckApiCall(judge.reference(), call);
             !verdict.is_explained) {
    CheckUnexplained(start, status, call, verdict);
  } else if (status.ok()) {
    user_.world.probes.Count(judge.reference().auth().IsRoot(credentials_)
                                 ? Probe::kEtcdRequestExecuted
                                 : Probe::kRequestPermitted);
  } else {
    user_.world.probes.Count(IsDenial(error)                    ? Probe::kRequestDenied
                             : error == ApiError::kCorruptAlarm ? Probe::kRefusedByAlarm
                                                                : Probe::kEtcdRequestRefused);
  }
  // These errors also end a campaign that has its key, which then keeps its place in the queue.
  const bool is_interrupted = call.method.ends_with("/Campaign") &&
                              (error == ApiError::kDiskStalled || error == ApiError::kNoLeader);
  if (IsCertain(error) && !start.is_retry && !is_interrupted) {
    NoteRefusedValues(user_, call.request);
  }
}

// The reference model has decided about bytes, keys and leases, for each entry.
void ApiClient::CheckLimitRefusal(const CallStart& start, const net::CallStatus& status,
                                  const ApiCall& call) const {
  const Reference& reference = user_.world.judge.reference();
  const std::string name =
      status.text.substr(status.text.find(kLimitExceeded) + std::size(kLimitExceeded) - 1);
  const auto has_limit = [&](kv::Limit limit) {
    return AnySince({}, [&](const ModelAuth& auth) {
      return auth.LimitOf(credentials_, limit) != kv::kNoLimit;
    });
  };
  const auto entry_has = [&](Reason reason) {
    for (Index index = reference.last_index(); index > start.index; index = index.Previous()) {
      if (reference.ResultAt(index) == kv::CommandResult(reason)) {
        return true;
      }
    }
    return false;
  };
  const bool is_explained =
      name == "bytes"     ? entry_has(Reason::kBytesLimit)
      : name == "keys"    ? entry_has(Reason::kKeysLimit)
      : name == "leases"  ? entry_has(Reason::kLeasesLimit)
      : name == "watches" ? has_limit(kv::Limit::kWatches)
      : name == "requests-per-second"
          ? has_limit(kv::Limit::kRequestsPerSecond)
          : name.starts_with("bytes of history") && has_limit(kv::Limit::kBytes);
  user_.Require(is_explained && status.code == absl::StatusCode::kResourceExhausted, "permissions",
                start, "the user's limits do not explain \"" + status.text + "\" for",
                call.request);
  user_.world.probes.Count(Probe::kRefusedByUserLimit);
}

void ApiClient::CheckUnexplained(const CallStart& start, const net::CallStatus& status,
                                 const ApiCall& call, const ApiVerdict& verdict) const {
  const ApiError error = call.errors.front();
  if (IsUnavailable(error) || error == ApiError::kNoSpace) {
    // To check a permission, a member may need a leader. One that has joined cannot know that authentication is
    // disabled until it has applied the entry that added it, nor can one that restarts with an AuthEnable entry.
    const bool may_check = AnySince({}, [](const ModelAuth& auth) { return auth.is_enabled; }) ||
                           start.member.value > InitialMemberCount(user_.settings()) ||
                           user_.node(start.member).id() != start.member ||
                           user_.world.judge.StartedWithAuthEnable(start.member);
    const bool is_down = error == ApiError::kTransport || error == ApiError::kStopped;
    user_.Require(!verdict.is_local || may_check || is_down, "health-report", start,
                  "it needs no other member, but responds \"" + status.text + "\" to",
                  call.request);
    if (error != ApiError::kTransport || !call.method.ends_with("/Defragment") ||
        !user_.Met(Cause::kPinnedData, start)) {
      user_.CheckUnavailable(start, status, error, call.request);
    }
    return;
  }
  const std::string observed =
      status.ok() ? ToText(call.response)
                  : absl::StrCat(absl::StatusCodeToString(status.code), " \"", status.text, "\"",
                                 status.detail.empty()
                                     ? ""
                                     : " with " + ToText(ParseAs<v1::ErrorDetail>(status.detail)));
  const std::string expected =
      verdict.error != ApiError::kNone         ? "the error \"" + Describe(verdict.error) + "\""
      : status.ok() && verdict.flaw != nullptr ? absl::StrCat("that ", verdict.flaw)
                                               : ToText(*verdict.response);
  user_.Fail(
      IsDenial(error) || IsDenial(verdict.error) ? Property("permissions") : Property("etcd-api"),
      absl::StrCat("called ", TracedMethod(call.method).name(), " on node ", start.member.value,
                   " and got ", observed, ", but the model expects ", expected, ", for ",
                   ToText(call.request)));
}

std::unique_ptr<net::CallStream> ApiClient::Open(NodeId member, std::string_view method) {
  user_.transport.headers() = headers_;
  const absl::Cleanup restore = [this] { user_.transport.headers().clear(); };
  return user_.Open(member, method);
}

Index ApiClient::OldestState(NodeId member) const {
  // A restarted member falls back to its checkpoint until it has replayed its log.
  const Index own = user_.MustProgress(user_.Begin(member))
                        ? user_.node(member).replica().machine().applied_index()
                        : Index();
  // A member waits until it has applied the entry that issued the token.
  return credentials_.proof == Proof::kToken ? std::max(own, Index{credentials_.number}) : own;
}

bool ApiClient::AnySince(Index first, const std::function<bool(const ModelAuth&)>& fits) const {
  const std::map<Index, ModelAuth>& history = user_.world.judge.reference().auth_history();
  return std::any_of(std::prev(history.upper_bound(first)), history.end(),
                     [&fits](const auto& each) { return fits(each.second); });
}

}  // namespace lockstep::sim
