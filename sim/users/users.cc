#include "sim/users/users.h"

#include <algorithm>
#include <map>
#include <string>
#include <utility>

#include "core/assert.h"
#include "sim/base/violation.h"
#include "sim/users/scripts.h"

namespace lockstep::sim {
namespace {

using Script = void (*)(User&);

Script ScriptOf(ClientAction action) {
  switch (action) {
    case ClientAction::kEtcdKv:
      return CallKv;
    case ClientAction::kEtcdScan:
      return ScanKeys;
    case ClientAction::kEtcdWatch:
      return WatchKeys;
    case ClientAction::kEtcdLease:
      return UseLease;
    case ClientAction::kEtcdLock:
      return TakeLock;
    case ClientAction::kEtcdCampaign:
      return Campaign;
    case ClientAction::kEtcdObserve:
      return ObserveElection;
    case ClientAction::kEtcdInspect:
      return Inspect;
    case ClientAction::kEtcdSnapshot:
      return SaveSnapshot;
    case ClientAction::kLibraryWrite:
      return WriteWithLibrary;
    case ClientAction::kLibraryPages:
      return ReadPagesWithLibrary;
    case ClientAction::kLibraryWatch:
      return WatchWithLibrary;
    case ClientAction::kLibraryLock:
      return LockWithLibrary;
    case ClientAction::kImport:
      return Import;
    case ClientAction::kDoctor:
      return RunDoctor;
    case ClientAction::kLibraryAdmin:
      return AdministerWithLibrary;
    case ClientAction::kInvalidRequest:
      return SendInvalidRequest;
    case ClientAction::kAuthAdmin:
      return AdministerUsers;
    case ClientAction::kAuthUser:
      return ActAsUser;
    case ClientAction::kAlarm:
      return RaiseAlarm;
    default:
      break;
  }
  CORE_ASSERT(false);
}

}  // namespace

Users::Users(UserWorld world, Scheduler& scheduler, RpcNetwork& calls, Trace& trace,
             const Random& random)
    : world_(std::move(world)),
      scheduler_(scheduler),
      calls_(calls),
      random_(random),
      clients_(static_cast<std::size_t>(world_.plan.settings.clients)) {
  if (world_.plan.settings.application != nullptr) {
    application_.emplace(world_, calls, trace);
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

// An application's client is used by the tasks of a process, and uses that process.
void Users::Kill(std::size_t client) {
  clients_[client].process->Kill();
  if (application_.has_value()) {
    application_->Killed(client);
    killed_.push_back(std::move(clients_[client].process));
  }
}

void Users::CheckApplication() {
  application_->Check();
  // What an action has left running, such as the renewal of a lease, would keep the run from ending.
  const Plan& plan = world_.plan;
  if (scheduler_.now() <= SimTime{} + Microseconds(plan.settings.fault_phase_us) ||
      plan.operations.empty() || scheduler_.now() <= plan.operations.back().at ||
      std::any_of(clients_.begin(), clients_.end(),
                  [](const Client& client) { return client.scripts > 0; })) {
    return;
  }
  for (std::size_t client = 0; client < clients_.size(); ++client) {
    if (clients_[client].process->task_count() > 0) {
      Restart(client);
      idle_since_ = scheduler_.now();
    }
  }
}

void Users::StartProcess(Client& client) {
  client.scripts = 0;
  client.process =
      std::make_unique<Process>(scheduler_, nullptr, random_.Child(0).Child(++processes_));
  for (int i = 0; i < client.pauses; ++i) {
    client.process->Pause();
  }
}

void Users::Begin(const PlannedOperation& operation) {
  if (!world_.liveness.is_active() &&
      std::cmp_greater_equal(clients_[operation.client].scripts,
                             world_.plan.settings.client_queue_max)) {
    return;
  }
  Process& process = *clients_[operation.client].process;
  ++clients_[operation.client].scripts;
  process.Start([this, &process, &operation, number = ++users_] {
    // By its time, so that removing one operation from a plan does not change another.
    User user(world_, process, calls_, operation, number,
              random_.Child(1).Child(static_cast<std::uint64_t>(operation.at.ns)));
    user.RunTask([&] {
      if (operation.action == ClientAction::kApplication) {
        application_->Perform(operation, process);
      } else {
        ScriptOf(operation.action)(user);
      }
    });
    --clients_[operation.client].scripts;
    idle_since_ = scheduler_.now();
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

void Users::Restart(std::size_t client) {
  Kill(client);
  StartProcess(clients_[client]);
}

bool Users::idle() const {
  return std::all_of(clients_.begin(), clients_.end(),
                     [](const Client& client) { return client.process->task_count() == 0; });
}

void Users::CheckEnd() {
  if (application_.has_value() && idle()) {
    application_->CheckEnd();
  }
  if (world_.refused_values.empty() && world_.values_put_once.empty()) {
    return;
  }
  std::map<std::string, Revision> executed;
  for (const PlainStore::Change& change :
       world_.judge.exactly_once().reference().store().changes()) {
    if (change.made.has_value() &&
        world_.refused_values.contains(std::string(change.made->value.view()))) {
      throw Violation("refusals are certain", "a put of " + change.key +
                                                  " was refused, and was executed at revision " +
                                                  std::to_string(change.id.revision.value));
    }
    const std::string value(change.made.has_value() ? change.made->value.view() : "");
    if (world_.values_put_once.contains(value) &&
        !executed.emplace(value, change.id.revision).second) {
      throw Violation("the library writes exactly once",
                      "one put of " + change.key + " was executed twice, at revision " +
                          std::to_string(executed.at(value).value) + " and at revision " +
                          std::to_string(change.id.revision.value),
                      {RevisionEvidence(executed.at(value)), RevisionEvidence(change.id.revision)});
    }
  }
}

}  // namespace lockstep::sim
