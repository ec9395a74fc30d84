#include "sim/program/program.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "sim/report/traced_transport.h"

namespace lockstep::sim {
namespace {

// Each call has a stack, which takes two of the kernel's 65,530 memory mappings.
constexpr std::size_t kProgramCallsMax = 25'000;
constexpr std::size_t kRequestTextMax = 120;
constexpr std::ptrdiff_t kTriggersInProof = 4;

// etcd responds with this if it cannot tell whether a request took effect.
net::CallStatus RequestTimedOut() {
  return {.code = absl::StatusCode::kUnavailable, .text = "etcdserver: request timed out"};
}

}  // namespace

struct Program::Call {
  Call(const ProgramInput& first, UserWorld& world)
      : head(first),
        method(first.method),
        traced{.number = world.recorder.NextCall(), .client = 0, .node = first.node},
        process(world.scheduler, nullptr, Random(0)) {}

  bool is_unary() const { return head.kind == ProgramInput::Kind::kCall; }
  bool is_watch() const {
    return head.method.ends_with(".Watch/Watch") || head.method.ends_with("/Observe");
  }

  ProgramInput head;
  const TracedMethod method;
  const story::Call traced;
  std::vector<std::string> requests;  // not yet passed to the network
  bool closes = false;                // after those
  std::set<std::size_t> holds;        // by fault number
  bool loses_response = false;
  bool has_started = false;
  bool has_ended = false;             // for the program
  net::CallStream* stream = nullptr;  // owned by the task
  Process process;  // last: its destructor unwinds the task, which cancels the call
};

Program::Program(UserWorld& world, Trace& trace, std::function<void(const Fault&)> begin_fault)
    : world_(world),
      trace_(trace),
      begin_fault_(std::move(begin_fault)),
      write_hints_(world.judge.reference().store(), world.scheduler),
      watch_hints_(world.judge.reference().store(), world.scheduler) {}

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

void Program::Begin(const ProgramInput& input) {
  Call& call = *(calls_[input.call] = std::make_unique<Call>(input, world_));
  last_call_ = call.traced.number;
  if (call.is_watch()) {
    call.holds = watch_holds_;
  }
  for (const auto& [name, value] : input.headers) {
    if (name == "token") {
      tokens_.insert(value);
    }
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
  }
}

void Program::Send(Call& call, const std::string& request) {
  trace_.Add(FingerprintOf(request));
  if (world_.recorder.on() && !call.is_unary()) {
    RecordMessage(call, "request", "-> " + call.method.name() + " " + call.method.Request(request));
  }
  const RequestInfo info = DecodeRequestInfo(call.head.method, request);
  write_hints_.Sent(call.traced.number, call.head.connection, call.head.method, info);
  watch_hints_.Sent(call.traced.number, info);
  call.requests.push_back(request);

  triggering_ = &call;
  for (Armed& armed : armed_) {
    const RequestTrigger trigger = armed.fault.request.value_or(RequestTrigger());
    if (info.Matches(trigger) && ++armed.matches == trigger.nth && HasTarget(armed.fault.kind)) {
      begin_fault_(armed.fault);
    }
  }
  triggering_ = nullptr;
  std::erase_if(armed_, [](const Armed& armed) {
    return armed.matches == armed.fault.request.value_or(RequestTrigger()).nth;
  });
}

void Program::Pump(Call& call) {
  if (!call.holds.empty()) {
    return;
  }
  if (!std::exchange(call.has_started, true)) {
    call.process.Start([this, &call] { Run(call); });
  }
  if (call.stream == nullptr || call.has_ended) {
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
  for (auto& [name, value] : parameters.headers) {
    value = name == "token" && expired_tokens_.contains(value) ? "expired" : value;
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
  if (response.has_value() && call.loses_response && (call.is_unary() || call.requests.empty())) {
    response.reset();
    end = RequestTimedOut();
  }
  const std::uint64_t number = call.traced.number;
  const std::string text = world_.recorder.on() && response ? call.method.Response(*response) : "";
  if (response.has_value()) {
    trace_.Add(response->size());
    write_hints_.Received(number, call.head.connection, call.head.method, *response);
    watch_hints_.Received(number, *response);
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
    watch_hints_.Ended(number, /*is_broken=*/end->code == absl::StatusCode::kUnavailable);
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

// ---- Faults

bool Program::HasTarget(FaultKind kind) const {
  return kind == FaultKind::kExpireToken
             ? !tokens_.empty()
             : kind != FaultKind::kExpireLease || ChooseLease() != LeaseId();
}

void Program::FaultBegins(const Fault& fault, const std::string& description) {
  begun_.push_back(fault);
  log_.push_back("fault: " + description);
  if (triggering_ != nullptr) {
    const TracedMethod& method = triggering_->method;
    const std::string request = method.Request(triggering_->requests.back());
    absl::StrAppend(&log_.back(), ", at ", method.name(), " ", request.substr(0, kRequestTextMax),
                    request.size() > kRequestTextMax ? " ..." : "");
    triggers_.push_back(CallEvidence(triggering_->traced.number));
  }
}

void Program::LoseRequest() {
  triggering_->has_started = true;
  Deliver(*triggering_, {}, RequestTimedOut());
}

void Program::LoseResponse() { triggering_->loses_response = true; }

void Program::HoldRequest(std::size_t fault) {
  if (triggering_ != nullptr) {
    triggering_->holds.insert(fault);
  }
}

void Program::BreakWatches(std::size_t fault) {
  watch_holds_.insert(fault);
  for (const auto& [id, call] : calls_) {
    if (call->is_watch()) {
      Deliver(*call, {}, net::CallStatus{absl::StatusCode::kUnavailable, "transport is closing"});
    }
  }
}

void Program::Release(std::size_t fault) {
  watch_holds_.erase(fault);
  for (const auto& [id, call] : calls_) {
    if (call->holds.erase(fault) != 0) {
      Pump(*call);
    }
  }
}

NodeId Program::member_of_request() const {
  return triggering_ != nullptr ? triggering_->head.node : NodeId();
}

LeaseId Program::ChooseLease() const {
  const ModelStore& store = world_.judge.reference().store();
  std::optional<std::tuple<bool, Revision, LeaseId>> best;
  for (const auto& [id, lease] : store.leases()) {
    Revision oldest{kv::kUnlimited};
    for (const std::string& key : store.KeysOf(id)) {
      oldest = std::min(oldest, store.keys().at(key).create_revision);
    }
    const bool is_own =
        triggering_ != nullptr && write_hints_.UsesLease(triggering_->head.connection, id);
    const std::tuple rank(!is_own, oldest, id);
    best = std::min(rank, best.value_or(rank));
  }
  return best ? std::get<LeaseId>(*best) : LeaseId();
}

// ---- The verdict

void Program::Exit(const std::string& failure) {
  std::vector<Hint> hints;
  std::vector<Hint> notes;
  watch_hints_.AddTo(&hints, &notes);
  write_hints_.AddTo(&hints, &notes);
  if (failure.empty() && hints.empty()) {
    return;
  }
  const std::string kind = hints.empty() ? "note" : "hint";
  const std::vector<Hint>& findings = hints.empty() ? notes : hints;
  for (const Hint& finding : findings) {
    log_.push_back(kind + ": " + finding.text);
    world_.recorder.Record(
        {.kind = story::Kind::kNote, .what = kind, .client = 0, .text = log_.back()});
  }
  if (failure.empty() && !world_.plan.recording.fails_on_hints) {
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
              log_.empty() ? "" : "\n" + absl::StrJoin(log_, "\n"));
  throw Violation::OfApplication(failure.empty() ? kProgramHint : kProgramFailed, text, evidence);
}

}  // namespace lockstep::sim
