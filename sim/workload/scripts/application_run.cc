#include "sim/workload/scripts/application_run.h"

#include <algorithm>
#include <exception>
#include <stdexcept>
#include <string_view>
#include <variant>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "core/assert.h"
#include "core/kv/codec.h"
#include "core/kv/command/requests.h"
#include "server/node/rpc/method_table.h"
#include "sim/report/traced_transport.h"
#include "sim/trace/describe.h"

namespace lockstep::sim {
namespace {

// Returns the events that may explain the data at `revision`: that revision, the previous versions of its first keys,
// and the latest lease expiry.
std::vector<Evidence> EvidenceOf(const Reference& reference, Revision revision) {
  constexpr std::size_t kKeysShown = 2;
  std::vector<Evidence> evidence = {RevisionEvidence(revision)};
  const auto changes = reference.store().ChangesBetween(revision.Previous(), revision);
  for (const ModelStore::Change& change : changes.first(std::min(changes.size(), kKeysShown))) {
    if (const auto before = reference.store().Find(change.key, revision.Previous())) {
      evidence.push_back(RevisionEvidence(before->mod_revision));
    }
  }
  if (!reference.expiries().empty()) {
    evidence.push_back(
        {.kind = Evidence::Kind::kExecuted, .index = reference.expiries().back().by});
  }
  return evidence;
}

}  // namespace

void ApplicationCounts::Add(const ApplicationCounts& other) {
  for (const auto& [name, count] : other.actions) {
    actions[name] += count;
  }
  for (const auto& [name, count] : other.probes) {
    probes[name] += count;
  }
  calls.ok += other.calls.ok;
  calls.failed += other.calls.failed;
  calls.unknown += other.calls.unknown;
  revisions += other.revisions;
}

// Makes each request part of the trace hash: one that differs between two runs may never reach the log.
class ApplicationRun::Transport final : public net::StreamingTransport {
 public:
  Transport(ApplicationRun& run, Process& process, std::size_t client)
      : run_(run),
        world_(run.world_),
        process_(process),
        client_(client),
        transport_(world_.calls, process, {.client = client}, world_.recorder) {}

  net::CallResult Call(const std::string& address, std::string_view method,
                       std::string_view request, const net::CallParameters& parameters) override {
    if (!process_.alive()) {  // destructors run when the process is killed
      return {{.code = absl::StatusCode::kUnavailable,
               .text = "the process was killed",
               .was_sent = false}};
    }
    run_.trace_.Add(FingerprintOf(request));
    if (world_.recorder.on() && method == methods::kNativeApply.path) {
      RememberCommand(request);
    }
    net::CallResult result = CountedCall(address, method, request, parameters);
    const bool is_for_machine =
        method == methods::kNativeApply.path || method == methods::kNativeQuery.path;
    if (is_for_machine && result.status.code == absl::StatusCode::kInvalidArgument &&
        !world_.plan.settings.application->expects_rejections) {
      throw Violation(
          "state-machine-contract",
          "a request must be valid unless Application::expects_rejections is set, but " +
              result.status.text,
          transport_.LastCall());
    }
    return result;
  }
  std::unique_ptr<net::CallStream> Open(const std::string& address, std::string_view method,
                                        const net::CallParameters& parameters) override {
    return transport_.Open(address, method, parameters);
  }
  // Lookups never fail, because a plan could not show such a fault.
  absl::StatusOr<std::vector<std::string>> LookUp(const std::string&, const std::string&,
                                                  Duration) override {
    std::vector<std::string> addresses;
    addresses.reserve(world_.nodes.size());
    for (const std::unique_ptr<SimNode>& node : world_.nodes) {
      addresses.push_back(node->addresses().client.ToString());
    }
    return addresses;
  }

 private:
  void RememberCommand(std::string_view request) {
    if (v1::ApplyRequest apply; apply.ParseFromString(std::string(request))) {
      run_.sent_.try_emplace({apply.session().id(), apply.session().sequence()},
                             Sent{client_, world_.scheduler.now()});
    }
  }

  net::CallResult CountedCall(const std::string& address, std::string_view method,
                              std::string_view request, const net::CallParameters& parameters) {
    constexpr Duration kSlow = Milliseconds(200);
    const SimTime began = run_.plan_time();
    story::OperationCounts& calls = run_.counts_.calls;
    ++calls.unknown;  // the process may be killed during the call
    net::CallResult result = transport_.Call(address, method, request, parameters);
    if (TracedMethod(method).OutcomeOf(result.status) != history::Outcome::kUnknown) {
      --calls.unknown;
      ++(result.status.ok() ? calls.ok : calls.failed);
    }
    if (!run_.is_in_phase() && (!result.status.ok() || run_.plan_time() - began >= kSlow)) {
      run_.AddOutage(client_, began);
    }
    return result;
  }

  ApplicationRun& run_;
  const UserWorld& world_;
  Process& process_;
  const std::size_t client_;
  TracedTransport transport_;
};

template <class Interface>
class ApplicationRun::Context : public Interface {
 public:
  explicit Context(ApplicationRun& run) : run_(run) {}

  void Reached(std::string_view probe) const override {
    if (std::ranges::count(run_.application_.probes, probe) == 0) {
      throw std::invalid_argument("Application::probes does not list " + Quoted(probe));
    }
    ++run_.counts_.probes[std::string(probe)];
  }
  std::string ParameterValue(std::string_view name) const override {
    const PlanParameters& parameters = run_.world_.plan.parameters;
    const auto found = parameters.find(std::string(name));
    if (found == parameters.end()) {
      throw std::invalid_argument("Application::parameters does not list " + Quoted(name));
    }
    return found->second;
  }

 protected:
  ApplicationRun& run_;
};

class ApplicationRun::CommittedAt final : public Context<Committed> {
 public:
  CommittedAt(ApplicationRun& run, Revision revision)
      : Context(run), reference_(run.world_.judge.reference()), revision_(revision) {}

  Revision revision() const override { return revision_; }
  std::optional<kv::KeyValue> Get(const std::string& key) const override {
    return reference_.store().Find(key, revision_);
  }
  std::vector<kv::KeyValue> WithPrefix(const std::string& prefix) const override {
    const kv::Range rest{.keys = {prefix, std::string(kv::kNoEnd)}};
    std::vector<kv::KeyValue> found = reference_.store().Select(rest, revision_).found;
    std::erase_if(found,
                  [&prefix](const kv::KeyValue& each) { return !each.key.starts_with(prefix); });
    return found;
  }
  const StateMachine& machine() const override {
    if (!reference_.has_machine()) {
      throw std::logic_error("Committed::machine() needs Application::state_machine");
    }
    if (machine_ == nullptr) {
      machine_ = reference_.machine().Load(reference_.store(), revision_);
    }
    return *machine_;
  }

 private:
  const Reference& reference_;
  const Revision revision_;
  mutable std::unique_ptr<StateMachine> machine_;
};

void Require(bool holds, const std::string& property, const std::string& text) {
  if (!holds) {
    throw Violation::OfApplication(property, text);
  }
}

class ApplicationRun::Task final : public Context<Actor> {
 public:
  Task(ApplicationRun& run, const PlannedOperation& operation, Process& process)
      : Context(run), operation_(operation), process_(process), random_(operation.variant) {}

  net::Client& client() override { return run_.ClientOf(operation_.client, process_); }
  std::uint64_t client_id() const override { return operation_.client; }
  std::uint64_t restarts() const override { return run_.restarts_[operation_.client]; }
  std::uint64_t Choose(std::uint64_t bound) override {
    if (bound == 0) {
      throw std::invalid_argument("Actor::Choose() needs a bound above 0");
    }
    return random_.Below(bound);
  }
  void Sleep(Duration duration) override { process_.Sleep(duration); }
  void Note(const std::string& text) override {
    if (process_.alive()) {
      run_.Note(operation_.client, text);
    }
  }

 private:
  const PlannedOperation& operation_;
  Process& process_;
  Random random_;
};

ApplicationRun::ApplicationRun(UserWorld& world, Trace& trace)
    : world_(world),
      trace_(trace),
      application_(*world.plan.settings.application),
      awaits_final_action_(!application_.final_action.empty()),
      plan_delay_(application_.setup_action.empty() ? Duration() : kSetupWaitMax),
      workload_(application_.workload()) {}

const PlannedOperation& ApplicationRun::BeginPhase(const std::string& action) {
  return phase_.emplace(PlannedOperation{.at = world_.scheduler.now(),
                                         .action = ClientAction::kApplication,
                                         .name = action,
                                         .variant = world_.plan.seed});
}

void ApplicationRun::EndPhase() {
  if (phase_->name == application_.final_action) {
    awaits_final_action_ = false;
  }
  phase_.reset();
}

void ApplicationRun::Perform(const PlannedOperation& operation, Process& process) {
  story::TraceRecorder& recorder = world_.recorder;
  const story::Call call{.number = recorder.NextCall(), .client = operation.client};
  if (recorder.on()) {
    recorder.Called(call, operation.name, "action " + operation.name);
  }
  ++counts_.actions[operation.name];
  const SimTime faults_end =
      SimTime{} + plan_delay_ + Microseconds(world_.plan.settings.fault_phase_us);
  running_[call.number] = {
      &operation, std::max(faults_end, world_.scheduler.now()) + application_.action_timeout};
  const auto unregister = absl::MakeCleanup([&] { running_.erase(call.number); });
  Task task(*this, operation, process);
  Call(absl::StrCat("the action ", operation.name, " of client ", operation.client),
       {{.kind = Evidence::Kind::kCall, .operation = call.number}},
       [&] { workload_->Perform(operation.name, task); });
  if (recorder.on() && process.alive()) {
    recorder.CallEnded(call, history::Outcome::kOk, "action " + operation.name, "");
  }
}

void ApplicationRun::Killed(std::size_t client) {
  ++restarts_[client];
  if (auto killed = clients_.extract(client)) {
    killed_clients_.push_back(std::move(killed.mapped()));
  }
}

net::Client& ApplicationRun::ClientOf(std::size_t client, Process& process) {
  if (!clients_.contains(client)) {
    net::ClientOptions options;
    options.name = application_.name;
    if (application_.configure_client != nullptr) {
      application_.configure_client(options);
    }
    if (is_in_phase()) {
      options.call_timeout = application_.action_timeout;
    }
    options.endpoints.clear();
    options.discovery_srv = "cluster.test";
    auto created = net::Client::Create(std::move(options), &process,
                                       std::make_shared<Transport>(*this, process, client));
    if (!created.ok()) {
      throw std::invalid_argument("configure_client: " + std::string(created.status().message()));
    }
    clients_[client] = *std::move(created);
  }
  return *clients_[client];
}

void ApplicationRun::Note(std::uint64_t client, const std::string& text) {
  trace_.Add(FingerprintOf(text));
  const std::uint64_t number = world_.recorder.NextCall();
  if (world_.recorder.on()) {
    world_.recorder.Record(
        {.kind = story::Kind::kNote, .client = client, .number = number, .text = Printable(text)});
    notes_.Add({.kind = Evidence::Kind::kNote, .operation = number}, text);
  }
}

void ApplicationRun::AddOutage(std::uint64_t client, SimTime since) {
  constexpr std::int64_t kBackoffMs = 500;
  const ClientOutage outage{client, since.ns / 1'000'000, plan_time().ns / 1'000'000};
  const auto last =
      std::ranges::find(outages_.rbegin(), outages_.rend(), client, &ClientOutage::client);
  if (last != outages_.rend() && outage.from_ms <= last->to_ms + kBackoffMs) {
    *last = {client, std::min(last->from_ms, outage.from_ms), outage.to_ms};
  } else {
    outages_.push_back(outage);
  }
}

void ApplicationRun::TraceCommands() {
  const Reference& reference = world_.judge.reference();
  while (traced_ < reference.last_index()) {
    traced_ = traced_.Next();
    const std::optional<kv::CommandResult>& result = reference.ResultAt(traced_);
    const auto* const done = result ? std::get_if<kv::TransactionResult>(&*result) : nullptr;
    if (done == nullptr || kv::OutputOf(*done) == nullptr) {
      continue;
    }
    const raft::Entry& entry = world_.judge.canonical().At(traced_).entry;
    const std::optional<kv::Command> command = kv::DecodeCommand(entry.payload.view());
    const auto* const transact = command ? std::get_if<kv::Transact>(&*command) : nullptr;
    if (transact == nullptr || !transact->invocation.has_value()) {
      continue;
    }
    const auto sent = sent_.find({transact->session.value, transact->sequence});
    if (sent == sent_.end() || std::exchange(sent->second.is_executed, true)) {
      continue;  // a retry gets the saved response
    }
    const std::string& input = transact->invocation->input;
    const std::string response(kv::OutputOf(*done)->view());
    // page_proof.js reads the client and the time.
    world_.recorder.Record(
        {.kind = story::Kind::kExecute,
         .what = "response",
         .term = entry.term,
         .index = traced_,
         .text = absl::StrCat(
             Quoted(input), done->succeeded ? " returns " + Quoted(response) : " fails",
             " (sent by client ", sent->second.client, " at ", FormatTime(sent->second.at), ")")});
    commands_.Add({.kind = Evidence::Kind::kExecuted, .index = traced_}, input + " " + response);
  }
}

void ApplicationRun::Call(const std::string& who, std::vector<Evidence> evidence,
                          const std::function<void()>& code) const {
  std::optional<Violation> failure;
  try {
    code();
  } catch (const Violation& violation) {
    failure = violation;
  } catch (const AssertionFailure&) {
    throw;
  } catch (const std::exception& exception) {
    failure = Violation::OfApplication("the workload throws no exception",
                                       absl::StrCat(who, " threw: ", exception.what()));
  }
  if (!failure.has_value()) {
    return;
  }
  if (evidence.front().kind == Evidence::Kind::kCall) {  // the checks name their own revisions
    revisions_.Select(failure->what(), &evidence);
  }
  evidence.insert(evidence.end(), failure->evidence().begin(), failure->evidence().end());
  commands_.Select(failure->what(), &evidence);
  notes_.Select(failure->what(), &evidence);
  throw Violation::OfApplication(Printable(failure->property()), Printable(failure->what()),
                                 std::move(evidence));
}

void ApplicationRun::Check() {
  if (!sent_.empty()) {
    TraceCommands();
  }
  const Reference& reference = world_.judge.reference();
  const std::vector<ModelStore::Change>& changes = reference.store().changes();
  for (Revision checked; checked_changes_ < changes.size(); ++checked_changes_) {
    const Revision revision = changes[checked_changes_].id.revision;
    if (std::exchange(checked, revision) != revision) {
      counts_.revisions += is_in_phase() ? 0 : 1;
      if (world_.recorder.on() && !reference.has_machine()) {
        revisions_.Add(RevisionEvidence(revision), changes[checked_changes_].key);
      }
      Call("CheckState()", EvidenceOf(reference, revision),
           [&] { workload_->CheckState(CommittedAt(*this, revision)); });
    }
  }
  CheckTimeouts();
}

void ApplicationRun::CheckTimeouts() const {
  if (running_.empty() || running_.begin()->second.deadline >= world_.scheduler.now()) {
    return;
  }
  const PlannedOperation& operation = *running_.begin()->second.operation;
  throw Violation(
      "hang",
      absl::StrCat("the action ", operation.name, " of client ", operation.client,
                   " must return within ", application_.action_timeout.ns / Seconds(1).ns,
                   " s once the faults have ended, but still runs"),
      {{.kind = Evidence::Kind::kCall, .operation = running_.begin()->first}});
}

void ApplicationRun::CheckEnd() {
  if (awaits_final_action_) {
    return;
  }
  const Reference& reference = world_.judge.reference();
  Call("CheckEnd()", EvidenceOf(reference, reference.revision()),
       [&] { workload_->CheckEnd(CommittedAt(*this, reference.revision())); });
}

}  // namespace lockstep::sim
