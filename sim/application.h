// What you write to test your own code in the simulator: a workload and its invariants (docs/develop/library.md).

#ifndef LOCKSTEP_SIM_APPLICATION_H_
#define LOCKSTEP_SIM_APPLICATION_H_

#include <cstdint>
#include <functional>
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

// Ends the run with a failure unless `holds`. `property` is the same for all failures of one kind, and `text` says
// what was expected and what was observed. It throws an exception, which your code must not catch.
void Require(bool holds, const std::string& property, const std::string& text);

// What an action runs on: one task of a simulated client process. Faults pause that process, cut it off, or kill it.
// A kill unwinds the task from the call in which it waits.
class Actor {
 public:
  virtual ~Actor() = default;

  // The client of this process, which its tasks share. client().environment() has the clock, and starts tasks.
  virtual net::Client& client() = 0;
  // Of the process, from 0.
  virtual std::uint64_t client_id() const = 0;
  // How often that process was killed and started again.
  virtual std::uint64_t restarts() const = 0;

  // A random number below `bound`. The plan decides it, and shrinking keeps it. REQUIRES: bound > 0.
  virtual std::uint64_t Choose(std::uint64_t bound) = 0;
  virtual void Sleep(Duration duration) = 0;
  // Adds an event to the trace. The report of a failure shows the latest ones.
  virtual void Note(const std::string& text) = 0;
};

// The committed data at one revision.
class Committed {
 public:
  virtual ~Committed() = default;

  virtual Revision revision() const = 0;
  virtual std::optional<kv::KeyValue> Get(const std::string& key) const = 0;
  // In key order.
  virtual std::vector<kv::KeyValue> WithPrefix(const std::string& prefix) const = 0;
  // An instance that was loaded from the rows. REQUIRES: the application has a state machine.
  virtual const StateMachine& machine() const = 0;
};

// Each run has a new one. Its members outlive all client processes, so they can record what those did. They may also
// keep a process's lease, lock or watcher between its actions, which is of no more use once Actor::restarts() changes.
class Workload {
 public:
  virtual ~Workload() = default;

  // Actions run concurrently, also those of one process. Only one runs at a time, until it waits.
  virtual void Perform(std::string_view action, Actor& actor) = 0;
  // Called for each revision that changes a key, as soon as it is committed.
  virtual void CheckState(const Committed& /*data*/) {}
  // Called when the faults have ended and all actions have returned or were killed. A write whose outcome was unknown
  // has taken effect by then, or never will.
  virtual void CheckEnd(const Committed& /*data*/) {}
};

struct ApplicationAction {
  std::string name;
  double per_second = 1;  // on average, over all clients; seeds draw from a quarter to twice of it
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
  // An action fails the run if it has not returned so long after its start and the end of the faults.
  Duration action_timeout = Seconds(300);
  // Otherwise the run fails if a command or query is invalid: it names another state machine, exceeds a limit, or
  // makes the state machine throw.
  bool expects_rejections = false;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_APPLICATION_H_
