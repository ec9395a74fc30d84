#include "sim/workload/user/user.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "core/raft/node.h"
#include "sim/machine/node_services.h"

namespace lockstep::sim {

// The keys of the history begin with "k". They sort first, so no range without an end deletes them.
User::User(UserWorld& shared, Process& client, const PlannedOperation& planned,
           const Random& stream, char prefix)
    : world(shared),
      process(client),
      transport(shared.calls, client, {.client = planned.client, .connection = shared.users + 1},
                shared.recorder),
      operation(planned),
      random(stream),
      number(++shared.users),
      key_prefix(prefix) {}

std::string User::DrawKey() {
  // Permissions name the keys with 'p', and must often overlap.
  const auto keys = static_cast<std::uint64_t>(key_prefix == 'p' ? 4 : settings().keys);
  return key_prefix + std::to_string(key_prefix == 's'
                                         ? operation.keys[random.Below(operation.keys.size())]
                                         : random.Below(keys));
}

NodeId User::DrawMember() {
  if (world.liveness.is_active() || settings().is_deployed) {
    return world.liveness.DrawTarget(random);
  }
  // Prefer members that are replaying their log, a state too brief to hit by chance.
  for (const std::unique_ptr<SimNode>& each : world.nodes) {
    if (has_faults() && each->running() &&
        each->replica().machine().applied_index() < world.judge.HighestApplied(each->id()) &&
        OneIn(2)) {
      return each->number();
    }
  }
  return {1 + random.Below(world.nodes.size())};
}

std::int64_t User::DrawRevision() {
  const auto now = static_cast<std::int64_t>(store().revision().value);
  const std::int64_t back = random.Between(0, OneIn(4) ? 100 : 10);
  return std::max<std::int64_t>(now + 2 - back, 1);
}

std::int64_t User::DrawLease() {
  if (key_prefix == 's') {
    return random.Between(1, 4);
  }
  if (world.leases.empty() || OneIn(10)) {
    return UniqueLease();
  }
  const std::size_t back = random.Below(std::min<std::size_t>(world.leases.size(), 3));
  return static_cast<std::int64_t>(world.leases[world.leases.size() - 1 - back].value);
}

std::string User::UniqueValue() {
  std::string value = absl::StrCat("u", number, ".", ++uniques_);
  value.resize(std::max(value.size(), static_cast<std::size_t>(settings().value_bytes)), 'x');
  return value;
}

std::int64_t User::UniqueLease() {
  return static_cast<std::int64_t>(number + 1) * 1000 + ++uniques_;
}

CallStart User::Begin(NodeId member) const {
  return {.time = world.scheduler.now(),
          .member = member,
          .restart_count = node(member).restart_count(),
          .revision = store().revision(),
          .index = world.judge.reference().last_index()};
}

void User::CountCall() const {
  world.probes.Count(Probe::kScriptCalled);
  if (world.liveness.Covers(world.scheduler.now())) {
    world.probes.Count(Probe::kScriptCalledInLivenessPhase);
  }
}

net::CallStatus User::CallInto(NodeId member, std::string_view method,
                               const google::protobuf::Message& request,
                               google::protobuf::Message* response) {
  CountCall();
  const CallStart start = Begin(member);
  // Some deadlines are short enough to expire inside the replica.
  const Instant deadline =
      OneIn(20) ? process.Now() + DrawTime(election_timeout() / 50) : Deadline();
  has_short_deadline_ = deadline < Deadline();
  net::CallParameters parameters{.deadline = deadline};
  required_leader_ = method.starts_with("/etcdserverpb.KV/") && OneIn(5);
  if (required_leader_) {
    parameters.headers.emplace_back("hasleader", "true");
  }
  const net::CallResult result = transport.Call(node(member).addresses().client.ToString(), method,
                                                request.SerializeAsString(), parameters);
  const Duration took = world.scheduler.now() - start.time;
  const bool may_wait = method.ends_with("/Defragment") && Met(Cause::kPinnedData, start);
  if (MustProgress(start) && !may_wait && took > election_timeout() * 2) {
    Fail("progress",
         absl::StrCat("waited ", took.ns / 1'000'000, " ms for ", std::string(method), " on node ",
                      member.value, ", but the bound is two election timeouts"));
  }
  // No script may accept these in the liveness phase. The script checks an interrupted read against the model.
  if (method.starts_with("/etcdserverpb.") && MustProgress(start) &&
      result.status.code == absl::StatusCode::kUnavailable) {
    if (const ApiError error = Classify(result.status);
        error != ApiError::kOther && error != ApiError::kReadInterrupted) {
      CheckUnavailable(start, result.status, error, request);
    }
  }
  if (result.status.ok() && !response->ParseFromString(result.response)) {
    Fail("response-format", absl::StrCat("cannot parse the response to ", std::string(method)));
  }
  return result.status;
}

std::unique_ptr<net::CallStream> User::Open(NodeId member, std::string_view method) {
  CountCall();
  net::CallParameters parameters;
  required_leader_ = !method.starts_with("/lockstep.") && OneIn(2);
  if (required_leader_) {
    parameters.headers.emplace_back("hasleader", "true");
  }
  if (has_user_agent()) {
    parameters.headers.emplace_back("user-agent",
                                    number % 3 == 1 ? "grpc-java-netty/1.0" : "grpc-node-js/1.0");
  }
  has_short_deadline_ = false;
  return transport.Open(node(member).addresses().client.ToString(), method, parameters);
}

bool User::Read(net::CallStream& stream, Instant until, google::protobuf::Message* response) {
  const std::optional<std::string> bytes = stream.Read(until);
  if (bytes.has_value() && !response->ParseFromString(*bytes)) {
    throw Violation("response-format", std::string(response->GetTypeName()) + " cannot be parsed");
  }
  return bytes.has_value();
}

void User::Fail(Property property, std::string_view sentence, std::vector<Evidence> more) const {
  if (library_call != 0) {
    more.push_back({.kind = Evidence::Kind::kCall, .operation = library_call});
  }
  if (library_fault != 0) {
    more.push_back({.kind = Evidence::Kind::kNote, .operation = library_fault});
  }
  for (const Evidence& evidence : transport.LastCall()) {
    more.push_back(evidence);
  }
  throw Violation(property, absl::StrCat("client ", operation.client, " ", std::string(sentence)),
                  std::move(more));
}

void User::Require(bool holds, Property property, const CallStart& start, std::string_view what,
                   const google::protobuf::Message& message) const {
  if (!holds) {
    Fail(property, absl::StrCat("called node ", start.member.value, ": ", std::string(what), ": ",
                                ToText(message)));
  }
}

Revision User::CheckHeader(const CallStart& start, const pb::ResponseHeader& header,
                           bool is_linearizable) const {
  const Revision revision{static_cast<std::uint64_t>(header.revision())};
  Require(header.member_id() != 0 && header.cluster_id() != 0, "response-format", start,
          "the header names no member", header);
  const auto got = [&] {
    return absl::StrCat("got a response of revision ", header.revision(), " from node ",
                        start.member.value);
  };
  if (revision < Revision{1} || revision > store().revision()) {
    Fail("read-result",
         absl::StrCat(got(), ", but the last committed one is revision ", store().revision().value),
         {RevisionEvidence(store().revision())});
  }
  if (is_linearizable && revision < start.revision) {
    Fail("read-freshness",
         absl::StrCat(got(), ", but revision ", start.revision.value,
                      " was committed before the call began"),
         {RevisionEvidence(start.revision)});
  }
  return revision;
}

bool User::NamesMember(std::uint64_t id, std::uint64_t cluster, std::uint64_t term) const {
  const SimNode* const named = FindNode(world.nodes, {id});
  // A standby must not report its source's ID.
  const bool is_origin = world.judge.reference().WasInactiveSince({}) &&
                         cluster == world.judge.committed_membership().origin.value;
  return named != nullptr && named->running() &&
         (is_origin || cluster == named->config().raft.cluster.value) &&
         term == named->replica().node().current_term().value;
}

void User::CheckUnavailable(const CallStart& start, const net::CallStatus& status, ApiError error,
                            const google::protobuf::Message& request) const {
  bool has_reason = !MustProgress(start) || has_short_deadline_;
  switch (error) {
    case ApiError::kTransport:
      // The library's errors have other codes, and LibraryClient checks them.
      has_reason = has_reason || (status.code != absl::StatusCode::kDeadlineExceeded &&
                                  status.code != absl::StatusCode::kUnavailable);
      break;
    case ApiError::kNoLeader:
    case ApiError::kNotCapable:
    case ApiError::kStopped:
    case ApiError::kStateUnconfirmed:
    case ApiError::kTimedOut:
    case ApiError::kResponseDropped:
    case ApiError::kDiskStalled:
      break;
    case ApiError::kNotActive:
      has_reason =
          world.judge.reference().WasInactiveSince(MustProgress(start) ? start.index : Index());
      break;
    case ApiError::kNoSpace:
      has_reason = MetLackOfSpace(start);
      break;
    case ApiError::kResponseTooLarge:
      has_reason = store().bounds_replies();
      break;
    case ApiError::kTooManyRequests:
      has_reason = has_reason || MetOverload(start);
      break;
    default:
      has_reason = false;
  }
  Require(has_reason, "refusal-reason", start,
          "nothing explains the error \"" + status.text + "\" for", request);
}

void User::RunTask(const std::function<void()>& body) const {
  try {
    body();
  } catch (const Violation&) {
    if (!world.judge.HasSeenAlteredData()) {
      throw;
    }
  }
}

bool User::MetLackOfSpace(const CallStart& start) const {
  // Outside the liveness phase, a member may be in any committed state.
  const std::map<Index, ModelAuth>& history = world.judge.reference().auth_history();
  const auto first =
      MustProgress(start) ? std::prev(history.upper_bound(start.index)) : history.begin();
  const auto has_alarm = [](const auto& each) {
    return std::ranges::count(each.second.alarms, kv::Alarm::Type::kNoSpace, &kv::Alarm::type) != 0;
  };
  const SimTime since = start.time - election_timeout();
  return world.causes.TouchedAny(Cause::kFull, since) ||
         world.causes.TouchedAny(Cause::kNoSpace, since) ||
         std::any_of(first, history.end(), has_alarm);
}

}  // namespace lockstep::sim
