// The interfaces for testing your own code in the simulator: a workload and its invariants (docs/develop/library.md).

#ifndef LOCKSTEP_SIM_APPLICATION_H_
#define LOCKSTEP_SIM_APPLICATION_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/kv/types.h"
#include "core/state_machine.h"
#include "core/types.h"

namespace lockstep::net {
class Client;
struct ClientOptions;
}  // namespace lockstep::net

namespace lockstep::sim {

// Fails the run unless `holds`, by throwing an exception that your code must not catch. `property` is the same for all
// failures of one kind, and `text` says what was expected and what was observed.
void Require(bool holds, const std::string& property, const std::string& text);

// What both actions and checks can use. A name that the Application does not declare fails the run. The default
// implementations are for test doubles.
class ApplicationContext {
 public:
  virtual ~ApplicationContext() = default;

  // Counts one of Application::probes.
  virtual void Reached(std::string_view /*probe*/) const {}
  // Returns this run's value of one of Application::parameters.
  virtual std::string ParameterValue(std::string_view /*name*/) const { return {}; }
};

// The context of an action: one task of a simulated client process. Faults pause, partition or kill that process. A
// kill unwinds the task from the call in which it is blocked.
class Actor : public ApplicationContext {
 public:
  // Returns the client that the tasks of this process share. client().environment() has the clock, and starts tasks.
  virtual net::Client& client() = 0;
  // Returns the index of this process, from 0.
  virtual std::uint64_t client_id() const = 0;
  // Returns how often this process was killed and restarted.
  virtual std::uint64_t restarts() const = 0;

  // Returns a random number below `bound`. It depends only on the plan, and survives shrinking. REQUIRES: bound > 0.
  virtual std::uint64_t Choose(std::uint64_t bound) = 0;
  virtual void Sleep(Duration duration) = 0;
  // Adds an event to the trace. The report of a failure shows the latest ones, and those that share words with its
  // text.
  virtual void Note(const std::string& text) = 0;
};

// The committed data at one revision.
class Committed : public ApplicationContext {
 public:
  // Ranges and watches take static_cast<std::int64_t>(revision().value).
  virtual Revision revision() const = 0;
  virtual std::optional<kv::KeyValue> Get(const std::string& key) const = 0;
  // The result is sorted by key.
  virtual std::vector<kv::KeyValue> WithPrefix(const std::string& prefix) const = 0;
  // Returns an instance loaded from this revision's rows. REQUIRES: the application has a state machine.
  virtual const StateMachine& machine() const = 0;
};

// Each run creates one Workload. It outlives all client processes, so it can record what they did. It may also keep a
// process's lease, lock or watcher between actions; these become unusable when Actor::restarts() changes.
class Workload {
 public:
  virtual ~Workload() = default;

  // Actions interleave, even within one process. Scheduling is cooperative: an action runs until it blocks.
  virtual void Perform(std::string_view action, Actor& actor) = 0;
  // Called for each revision that changes a key, as soon as it is committed.
  virtual void CheckState(const Committed& /*data*/) {}
  // Called when the faults have ended and all actions have returned or were killed. A write whose outcome was unknown
  // has taken effect by then, or never will.
  virtual void CheckEnd(const Committed& /*data*/) {}
};

struct ApplicationAction {
  std::string name;
  double per_second = 1;  // mean rate over all clients; each seed scales it by 1/4 to 2
};

// Names are 1 to 64 lowercase letters, digits, '-' and '_'.
struct Application {
  std::string name;
  std::string version = {};  // for reports
  std::vector<ApplicationAction> actions;
  std::function<std::unique_ptr<Workload>()> workload;
  std::optional<StateMachineType> state_machine = {};
  // Changes the default options of each client, other than its endpoints.
  std::function<void(net::ClientOptions&)> configure_client = nullptr;
  // The run fails if an action is still running this long after both its start and the end of the faults.
  Duration action_timeout = Seconds(300);
  // If false, the run fails when a command or query is invalid: it names another state machine, exceeds a limit, or
  // makes the state machine throw.
  bool expects_rejections = false;
  // Coverage probes: states that a hunt should reach, such as "job redelivered". Each is one line of text.
  std::vector<std::string> probes = {};
  // Names and default values, which `--parameter NAME=VALUE` overrides. Plans record them. A value is printable ASCII
  // without spaces.
  std::map<std::string, std::string> parameters = {};

  // If set, Perform() gets these two names once in each run. They must not be among `actions`. Each runs alone, in a
  // new process of client 0 that is killed only when it returns. Its calls are retried for up to `action_timeout`.
  //
  // The plan's faults and times begin after the setup, but at most 60 s into the run; until it has returned, actions
  // are skipped.
  std::string setup_action = {};
  // Runs when the cluster has recovered, before CheckEnd(). Both are skipped if the quorum is permanently lost.
  std::string final_action = {};
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_APPLICATION_H_
