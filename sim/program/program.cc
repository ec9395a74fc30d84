#include "sim/program/program.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "net/proto/etcd/rpc.pb.h"
#include "server/node/base/contact.h"
#include "sim/program/call.h"

namespace lockstep::sim {
namespace {

// Each call has a stack, which takes two of the kernel's 65,530 memory mappings.
constexpr std::size_t kProgramCallsMax = 25'000;
constexpr std::ptrdiff_t kTriggersInProof = 4;

bool IsPeerAddress(const server::Address& address, const Nodes& nodes) {
  return std::ranges::any_of(nodes, [&](const std::unique_ptr<SimNode>& node) {
    return node->addresses().peer == address && node->running() &&
           node->replica().node().membership().membership.Find(node->id()) != nullptr;
  });
}

// A new member would have no machine and no port. The cluster itself refuses an invalid request.
bool AddsMember(const std::string& method, const std::string& request, const Nodes& nodes) {
  if (method != "Cluster.MemberAdd") {
    return method == "Cluster.JoinCluster" || method == "Cluster.Replace";
  }
  const auto add = ParseAs<etcdserverpb::MemberAddRequest>(request);
  return std::ranges::any_of(add.peerurls(), [&](const std::string& text) {
    const absl::StatusOr<server::Url> url = server::ParseUrl(text);
    return url.ok() && !IsPeerAddress(url->address, nodes);
  });
}

}  // namespace

Program::Program(UserWorld& world, Trace& trace, std::function<void(const Fault&)> begin_fault)
    : world_(world),
      trace_(trace),
      begin_fault_(std::move(begin_fault)),
      write_hints_(world.judge.reference().store(), world.scheduler, clients_),
      watch_hints_(world.judge.reference().store(), world.scheduler, clients_),
      stuck_hints_(world.judge.reference().store(), world.scheduler, clients_),
      leak_hints_(world.judge.reference().store(), world.scheduler, clients_) {}

Program::~Program() = default;

// ---- Calls

void Program::Handle(const ProgramInput& input) {
  if (input.begins_call() && !calls_.contains(input.call)) {
    Begin(input);
  }
  const auto found = calls_.find(input.call);
  if (found == calls_.end() || found->second->has_ended) {
    return;
  }
  Call& call = *found->second;
  if (input.kind == ProgramInput::Kind::kCancel) {
    const bool is_up = world_.nodes[call.head.node.value - 1]->running();
    return Deliver(
        call, {},
        net::CallStatus{is_up ? absl::StatusCode::kCancelled : absl::StatusCode::kUnavailable,
                        is_up ? "closed by the program" : "connection reset"});
  }
  if (input.kind == ProgramInput::Kind::kCall || input.kind == ProgramInput::Kind::kSend) {
    Send(call, input.data);
  }
  call.closes = call.closes || input.kind == ProgramInput::Kind::kClose;
  Pump(call);
}

bool Program::IsOpen(std::uint64_t call) const {
  const auto found = calls_.find(call);
  return found != calls_.end() && !found->second->has_ended;
}

void Program::Begin(const ProgramInput& input) {
  Call& call = *(calls_[input.call] = std::make_unique<Call>(input, world_));
  last_call_ = call.traced.number;
  if (call.is_watch()) {
    call.holds = watch_holds_;
    ++open_watch_streams_;
  }
  if (const std::string token = call.token(); !token.empty()) {
    call.reuses_token = !tokens_.insert(token).second;
  }
  if (world_.recorder.on()) {
    world_.recorder.Called(
        call.traced, call.method.name(),
        absl::StrCat(call.method.name(),
                     call.is_unary() ? " " + call.method.Request(input.data) : "", " on n",
                     input.node.value, ", connection ", input.connection));
  }
  if (calls_.size() > kProgramCallsMax) {
    Deliver(call, {},
            net::CallStatus{absl::StatusCode::kResourceExhausted, "etcdserver: too many requests"});
  } else if (AddsMember(call.method.name(), input.data, world_.nodes)) {
    Deliver(call, {},
            net::CallStatus{absl::StatusCode::kUnimplemented,
                            "lockstep-sim: a simulated cluster cannot add members"});
  }
}

void Program::Send(Call& call, const std::string& request) {
  trace_.Add(FingerprintOf(request));
  if (world_.recorder.on() && !call.is_unary()) {
    RecordMessage(call, "request", "-> " + call.method.name() + " " + call.method.Request(request));
  }
  const RequestInfo info = Observe(call, request);
  call.requests.push_back(request);
  call.lease = info.lease;
  if (info.is_keep_alive()) {
    lease_holders_[info.lease] = {call.head.connection, call.head.call, world_.scheduler.now()};
  }
  BeginTriggeredFaults(call, info);
  for (const auto& [fault, lease] : withheld_) {
    if (info.is_keep_alive() && lease.value == static_cast<std::uint64_t>(info.lease)) {
      call.holds.insert(fault);
    }
  }
}

RequestInfo Program::Observe(Call& call, const std::string& request) {
  const ModelStore& store = world_.judge.reference().store();
  const std::uint64_t connection = call.head.connection;
  RequestInfo info = DecodeRequestInfo(call.head.method, request);
  if (info.kind == RequestKind::kLease && info.lease != 0) {
    info.key = store.FirstKeyOf({static_cast<std::uint64_t>(info.lease)});
  }
  clients_.CountRequest(connection);
  clients_.Link(connection, info.lease);
  write_hints_.Sent(call.traced.number, connection, info);
  watch_hints_.Sent(call.traced.number, connection, info);
  stuck_hints_.Sent(call.traced.number, connection, info, call.token());
  leak_hints_.Sent(call.traced.number, connection, info);
  requests_.push_back({info,
                       call.head.timeout,
                       {true, open_watch_streams_ > 0, !store.leases().empty(), !tokens_.empty()},
                       store.leases().size()});
  requests_.back().info.puts = RequestInfo::Puts();
  return info;
}

void Program::Pump(Call& call) {
  // A fault at the first request of a stream may yet expire its token.
  const bool awaits_request =
      call.reuses_token && !call.has_started && call.requests.empty() && !call.closes;
  if (!call.holds.empty() || awaits_request) {
    return;
  }
  if (!std::exchange(call.has_started, true)) {
    call.process.Start([this, &call] { Run(call); });
  }
  if (call.stream == nullptr || call.has_ended || call.is_lost) {
    return;
  }
  for (const std::string& request : std::exchange(call.requests, {})) {
    call.stream->Write(request);
  }
  if (std::exchange(call.closes, false)) {
    call.stream->CloseWrites();
  }
}

void Program::Run(Call& call) {
  const ProgramInput& head = call.head;
  net::CallParameters parameters{.headers = head.headers};
  // Go's client logs in for each stream. Such a token would not expire before its stream has opened.
  const bool may_expire = call.is_unary() || call.reuses_token;
  for (auto& [name, value] : parameters.headers) {
    value = name == "token" && may_expire && expired_tokens_.contains(value) ? "expired" : value;
  }
  parameters.headers.emplace_back(kCommonNameHeader, kNoCertificate);
  if (head.timeout != Duration()) {
    parameters.deadline = call.process.Now() + head.timeout;
  }
  SimTransport transport(world_.calls, call.process, {.client = 0, .connection = head.connection});
  if (call.is_unary()) {
    net::CallResult result =
        transport.Call(ClientAddressOf(head.node), head.method, head.data, parameters);
    Deliver(call, result.status.ok() ? std::optional(std::move(result.response)) : std::nullopt,
            result.status);
  } else {
    const std::unique_ptr<net::CallStream> stream =
        transport.Open(ClientAddressOf(head.node), head.method, parameters);
    call.stream = stream.get();
    while (std::optional<std::string> response = stream->Read(Instant::Never())) {
      Deliver(call, std::move(response), {});
    }
    call.stream = nullptr;
    Deliver(call, {}, stream->status());
  }
}

void Program::Deliver(Call& call, std::optional<std::string> response,
                      std::optional<net::CallStatus> end) {
  if (call.has_ended) {
    return EraseSoon(call);
  }
  if (std::optional<std::uint64_t>& left = call.responses_before_loss;
      response.has_value() && left.has_value() && (call.is_unary() || call.requests.empty())) {
    if (*left > 0) {
      --*left;
    } else {
      std::erase_if(skipping_calls_,
                    [&call](const auto& each) { return each.second == call.traced.number; });
      response.reset();
      end = call.LossStatus();
      call.is_lost = call.fails_after.has_value();
    }
  }
  if (call.is_lost && (!end || end->ok() || end->text == call.LossStatus().text)) {
    return;
  }
  const std::uint64_t number = call.traced.number;
  const std::string text = world_.recorder.on() && response ? call.method.Response(*response) : "";
  if (response.has_value()) {
    trace_.Add(response->size());
    if (call.head.method.ends_with("/LeaseGrant")) {
      const std::int64_t lease = ParseAs<etcdserverpb::LeaseGrantResponse>(*response).id();
      clients_.Link(call.head.connection, lease);
      lease_holders_[lease] = {call.head.connection};
    }
    write_hints_.Received(number, *response);
    watch_hints_.Received(number, *response);
    stuck_hints_.Received(number, *response);
    leak_hints_.Received(number, *response);
    if (world_.recorder.on() && !end) {
      RecordMessage(call, "response", "<- " + call.method.name() + " " + text);
    }
  }
  if (end.has_value()) {
    call.has_ended = true;
    const bool is_canceled = end->code == absl::StatusCode::kCancelled;
    const history::Outcome outcome =
        is_canceled && call.is_watch() ? history::Outcome::kOk : call.method.OutcomeOf(*end);
    ++(outcome == history::Outcome::kOk     ? counts_.ok
       : outcome == history::Outcome::kFail ? counts_.failed
                                            : counts_.unknown);
    write_hints_.Ended(number, outcome);
    watch_hints_.Ended(number, *end);
    stuck_hints_.Ended(number, *end);
    leak_hints_.Ended(number, *end);
    open_watch_streams_ -= call.is_watch() ? 1 : 0;
    if (world_.recorder.on()) {
      world_.recorder.CallEnded(call.traced, outcome, call.method.name(),
                                response ? text : end->text);
    }
    // A delayed request still arrives after its client has given up.
    if (!call.is_unary() || call.has_started || call.holds.empty()) {
      EraseSoon(call);
    }
  }
  on_output({call.head.node, call.head.call, std::move(response), std::move(end)});
}

// The caller may be the call's own task.
void Program::EraseSoon(const Call& call) {
  world_.scheduler.Call(world_.scheduler.now(), [this, id = call.head.call] { calls_.erase(id); });
}

void Program::RecordMessage(const Call& call, const char* what, const std::string& text) {
  world_.recorder.Record({.kind = story::Kind::kNote,
                          .what = what,
                          .node = call.head.node,
                          .client = 0,
                          .call = call.traced.number,
                          .text = text});
}

// ---- The verdict

void Program::RecordClients() {
  std::uint64_t number = 0;
  for (const std::vector<std::uint64_t>& connections : clients_.Connections()) {
    ++number;
    world_.recorder.Record({.kind = story::Kind::kNote,
                            .what = "client",
                            .client = number,
                            .text = absl::StrCat("client ", number, ": connections ",
                                                 absl::StrJoin(connections, ", "))});
  }
}

void Program::Exit(const std::string& failure, const std::vector<std::string>& warnings) {
  if (world_.recorder.on()) {
    RecordClients();
  }
  Findings found;
  watch_hints_.AddTo(&found);
  stuck_hints_.AddTo(&found);
  write_hints_.AddTo(&found);
  leak_hints_.AddTo(&found);
  stuck_hints_.AddUnrepeatedCallTo(&found);
  std::vector<Hint> hints = found.hints;
  if (failure.empty()) {
    found.notes.clear();
  } else {
    hints.insert(hints.end(), found.hints_after_failure.begin(), found.hints_after_failure.end());
    hints.resize(std::min(hints.size(), kHintsMax));
  }
  for (const auto& [kind, all] : {std::pair("hint", &hints), std::pair("note", &found.notes)}) {
    for (const Hint& finding : *all) {
      log_.push_back(absl::StrCat(kind, ": ", finding.text));
      world_.recorder.Record(
          {.kind = story::Kind::kNote, .what = kind, .client = 0, .text = log_.back()});
    }
  }
  std::vector<std::string> lines = log_;
  for (const std::string& warning : warnings) {
    lines.push_back("warning: " + warning);
    world_.recorder.Record(
        {.kind = story::Kind::kNote, .what = "note", .client = 0, .text = lines.back()});
  }
  const std::vector<Hint>& findings = hints.empty() ? found.notes : hints;
  if (failure.empty() && (hints.empty() || !world_.plan.recording.fails_on_hints)) {
    return;
  }
  std::vector<Evidence> evidence =
      findings.empty() ? std::vector<Evidence>() : findings.front().evidence;
  if (hints.empty()) {
    evidence.insert(evidence.end(),
                    triggers_.end() - std::min(std::ssize(triggers_), kTriggersInProof),
                    triggers_.end());
  }
  if (findings.empty() && last_call_ != 0) {
    evidence.push_back(CallEvidence(last_call_));
  }
  std::string text =
      failure.empty() ? hints.front().text.substr(0, hints.front().text.find(':')) : failure;
  text.insert(std::min(text.find('\n'), text.size()),
              lines.empty() ? "" : "\n" + absl::StrJoin(lines, "\n"));
  throw Violation::OfApplication(failure.empty() ? kProgramHint : kProgramFailed, text, evidence);
}

}  // namespace lockstep::sim
