#include "sim/workload/scripts/application_run.h"

#include <algorithm>
#include <exception>
#include <optional>
#include <stdexcept>
#include <string_view>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "core/assert.h"
#include "sim/report/traced_transport.h"
#include "sim/trace/describe.h"

namespace lockstep::sim {
namespace {

constexpr std::size_t kNotesInEvidence = 8;

// Makes each request part of the trace hash: one that differs between two runs may never reach the log.
class ApplicationTransport final : public net::StreamingTransport {
 public:
  ApplicationTransport(const UserWorld& world, Process& process, std::size_t client, Trace& trace)
      : world_(world),
        process_(process),
        trace_(trace),
        transport_(world.calls, process, {.client = client}, world.recorder) {}

  net::CallResult Call(const std::string& address, std::string_view method,
                       std::string_view request, const net::CallParameters& parameters) override {
    if (!process_.alive()) {  // destructors run when the process is killed
      return {{.code = absl::StatusCode::kUnavailable,
               .text = "the process was killed",
               .was_sent = false}};
    }
    trace_.Add(FingerprintOf(request));
    net::CallResult result = transport_.Call(address, method, request, parameters);
    const bool is_for_machine =
        method == "/lockstep.v1.Kv/Apply" || method == "/lockstep.v1.Kv/Query";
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
  const UserWorld& world_;
  Process& process_;
  Trace& trace_;
  TracedTransport transport_;
};

class CommittedAt final : public Committed {
 public:
  CommittedAt(const Reference& reference, Revision revision)
      : reference_(reference), revision_(revision) {}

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

void Require(bool holds, const std::string& property, const std::string& text) {
  if (!holds) {
    throw Violation::OfApplication(property, text);
  }
}

class ApplicationRun::Task final : public Actor {
 public:
  Task(ApplicationRun& run, const PlannedOperation& operation, Process& process)
      : run_(run), operation_(operation), process_(process), random_(operation.variant) {}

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
  ApplicationRun& run_;
  const PlannedOperation& operation_;
  Process& process_;
  Random random_;
};

ApplicationRun::ApplicationRun(UserWorld& world, Trace& trace)
    : world_(world),
      trace_(trace),
      application_(*world.plan.settings.application),
      workload_(application_.workload()) {}

void ApplicationRun::Perform(const PlannedOperation& operation, Process& process) {
  story::TraceRecorder& recorder = world_.recorder;
  const story::Call call{.number = recorder.NextCall(), .client = operation.client};
  if (recorder.on()) {
    recorder.Called(call, operation.name, "action " + operation.name);
  }
  const SimTime faults_end = SimTime{} + Microseconds(world_.plan.settings.fault_phase_us);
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
    options.endpoints.clear();
    options.discovery_srv = "cluster.test";
    auto created = net::Client::Create(
        std::move(options), &process,
        std::make_shared<ApplicationTransport>(world_, process, client, trace_));
    if (!created.ok()) {
      throw std::invalid_argument("configure_client: " + std::string(created.status().message()));
    }
    clients_[client] = *std::move(created);
  }
  return *clients_[client];
}

void ApplicationRun::Note(std::uint64_t client, const std::string& text) {
  trace_.Add(FingerprintOf(text));
  notes_.push_back(world_.recorder.NextCall());
  if (world_.recorder.on()) {
    world_.recorder.Record({.kind = story::Kind::kNote,
                            .client = client,
                            .number = notes_.back(),
                            .text = Printable(text)});
  }
  if (notes_.size() > kNotesInEvidence) {
    notes_.pop_front();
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
  evidence.insert(evidence.end(), failure->evidence().begin(), failure->evidence().end());
  for (const std::uint64_t note : notes_) {
    evidence.push_back({.kind = Evidence::Kind::kNote, .operation = note});
  }
  throw Violation::OfApplication(Printable(failure->property()), Printable(failure->what()),
                                 std::move(evidence));
}

void ApplicationRun::Check() {
  const Reference& reference = world_.judge.reference();
  const std::vector<ModelStore::Change>& changes = reference.store().changes();
  for (Revision checked; checked_changes_ < changes.size(); ++checked_changes_) {
    const Revision revision = changes[checked_changes_].id.revision;
    if (std::exchange(checked, revision) != revision) {
      Call("CheckState()", EvidenceOf(reference, revision),
           [&] { workload_->CheckState(CommittedAt(reference, revision)); });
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
  const Reference& reference = world_.judge.reference();
  Call("CheckEnd()", EvidenceOf(reference, reference.revision()),
       [&] { workload_->CheckEnd(CommittedAt(reference, reference.revision())); });
}

}  // namespace lockstep::sim
