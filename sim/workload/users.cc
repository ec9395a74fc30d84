#include "sim/workload/users.h"

#include <algorithm>
#include <map>
#include <string>
#include <utility>

#include "sim/base/violation.h"
#include "sim/workload/actions.h"

namespace lockstep::sim {
Users::Users(UserWorld& world, Trace& trace, const Random& random)
    : world_(world),
      random_(random),
      watchers_(world.scheduler, nullptr, Random(0)),
      clients_(static_cast<std::size_t>(world_.plan.settings.clients)) {
  if (world_.plan.settings.application != nullptr && !world_.plan.settings.is_deployed) {
    application_.emplace(world_, trace);
  }
  for (Client& client : clients_) {
    StartProcess(client);
  }
}

Users::~Users() {
  for (std::size_t client = 0; client < clients_.size(); ++client) {
    Kill(client);
  }
}

// The killed process is kept, because the application's client still refers to it.
void Users::Kill(std::size_t client) {
  clients_[client].process->Kill();
  if (application_.has_value()) {
    application_->Killed(client);
    killed_.push_back(std::move(clients_[client].process));
  }
}

void Users::CheckApplication() {
  application_->Check();
  if (is_in_phase() && clients_[0].scripts == 0) {
    application_->EndPhase();
    Restart(0);
  }
  // Background tasks left by an action, such as lease renewals, would keep the run from ending.
  const Plan& plan = world_.plan;
  if (application_->plan_time() <= SimTime{} + Microseconds(plan.settings.fault_phase_us) ||
      plan.operations.empty() || application_->plan_time() <= plan.operations.back().at ||
      std::ranges::any_of(clients_, [](const Client& client) { return client.scripts > 0; })) {
    return;
  }
  for (std::size_t client = 0; client < clients_.size(); ++client) {
    if (clients_[client].process->task_count() > 0) {
      Restart(client);
      idle_since_ = world_.scheduler.now();
    }
  }
}

void Users::StartProcess(Client& client) {
  client.scripts = 0;
  client.process =
      std::make_unique<Process>(world_.scheduler, nullptr, random_.Child(0).Child(++processes_));
  client.process->wall_clock_error = client.wall_clock_error;
  for (int i = 0; i < client.pauses; ++i) {
    client.process->Pause();
  }
}

void Users::BeginPhase(const std::string& action) {
  if (world_.scheduler.now() > SimTime{}) {
    Restart(0);
  }
  StartScript(application_->BeginPhase(action));
  CheckApplication();  // the action may have returned already
}

void Users::Begin(const PlannedOperation& operation) {
  if (!is_in_phase()) {
    StartScript(operation);
  }
}

void Users::StartScript(const PlannedOperation& operation) {
  const auto perform = [this, &operation](Process& process) {
    // Seeded by the operation's time, so that removing one operation from a plan does not change another.
    User user(world_, process, operation,
              random_.Child(1).Child(static_cast<std::uint64_t>(operation.at.ns)),
              RowOf(operation.action).is_script() ? 'u' : 's');
    user.RunTask([&] {
      if (operation.action == ClientAction::kApplication) {
        application_->Perform(operation, process);
      } else {
        RowOf(operation.action).script(user);
      }
    });
  };
  if (RowOf(operation.action).lasts) {
    return watchers_.Start([this, perform] { perform(watchers_); });
  }
  if (!world_.liveness.is_active() &&
      std::cmp_greater_equal(clients_[operation.client].scripts,
                             world_.plan.settings.client_queue_max)) {
    return;
  }
  Process& process = *clients_[operation.client].process;
  ++clients_[operation.client].scripts;
  process.Start([this, &process, &operation, perform] {
    perform(process);
    --clients_[operation.client].scripts;
    idle_since_ = world_.scheduler.now();
  });
}

void Users::Pause(std::size_t client) {
  ++clients_[client].pauses;
  clients_[client].process->Pause();
}

void Users::Resume(std::size_t client) {
  --clients_[client].pauses;
  clients_[client].process->Resume();
}

void Users::StepWallClock(std::size_t index, Duration by) {
  Client& client = clients_[index];
  client.process->wall_clock_error = client.wall_clock_error = client.wall_clock_error + by;
}

void Users::Restart(std::size_t client) {
  if (client == 0 && is_in_phase()) {
    return;
  }
  Kill(client);
  StartProcess(clients_[client]);
}

std::string Users::DescribeLateWatch(Revision revision) const {
  for (const auto& [number, describe] : world_.watchers) {
    if (std::string late = describe(revision); !late.empty()) {
      return late;
    }
  }
  return "";
}

bool Users::idle() const {
  return (world_.lasting_checks == 0 || !world_.liveness.is_active()) &&
         std::ranges::all_of(
             clients_, [](const Client& client) { return client.process->task_count() == 0; });
}

void Users::CheckEnd() {
  if (application_.has_value() && idle()) {
    application_->CheckEnd();
  }
  if (world_.refused_values.empty() && world_.values_put_once.empty()) {
    return;
  }
  std::map<std::string, Revision> executed;
  for (const ModelStore::Change& change : world_.judge.reference().store().changes()) {
    if (change.key_value.has_value() &&
        world_.refused_values.contains(std::string(change.key_value->value.view()))) {
      throw Violation("certain-refusal", "a put of " + change.key +
                                             " was refused, and was executed at revision " +
                                             std::to_string(change.id.revision.value));
    }
    const std::string value(change.key_value.has_value() ? change.key_value->value.view() : "");
    if (world_.values_put_once.contains(value) &&
        !executed.emplace(value, change.id.revision).second) {
      throw Violation("exactly-once",
                      "one put of " + change.key + " was executed twice, at revision " +
                          std::to_string(executed.at(value).value) + " and at revision " +
                          std::to_string(change.id.revision.value),
                      {RevisionEvidence(executed.at(value)), RevisionEvidence(change.id.revision)});
    }
  }
}

}  // namespace lockstep::sim
