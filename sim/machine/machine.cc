#include "sim/machine/machine.h"

#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "core/base/buggify.h"
#include "core/raft/node.h"
#include "net/transport.h"
#include "server/node/base/event_log.h"
#include "server/node/base/health_rules.h"
#include "server/node/datadir/member_file.h"
#include "sim/machine/node_services.h"
#include "sim/machine/rpc_network.h"
#include "sim/machine/rpc_port.h"

namespace lockstep::sim {
namespace {

class SimBootstrapPorts final : public server::BootstrapPorts {
 public:
  SimBootstrapPorts(Machine& machine, server::rpc::Methods methods)
      : port_(machine.world.calls, machine.process(),
              {.machine = machine.number,
               .address = machine.addresses.peer.ToString(),
               .methods = std::move(methods)}) {}

 private:
  RpcPort port_;
};

// Gives the server's startup code a simulated clock, disk, RPC transport and bootstrap port.
class SimLauncher final : public server::Launcher, private server::EventLog {
 public:
  // `machine` must outlive this.
  explicit SimLauncher(Machine& machine) : machine_(machine) {}

  server::Host host() override { return {machine_.process(), machine_.files}; }
  server::EventLog& log() override { return *this; }
  bool StopRequested() override { return !machine_.process().alive(); }
  std::variant<server::Transports, server::StartFailure> OpenTransports(
      const server::Settings&) override {
    machine_.owner.BeforeFirstCall();
    const auto transport = std::make_shared<SimTransport>(machine_.world.calls, machine_.process(),
                                                          Caller{.machine = machine_.number});
    return server::Transports{.peers = transport, .clients = transport};
  }

  bool AcceptsConnections(const std::string& address, Duration timeout) override {
    SimTransport transport(machine_.world.calls, machine_.process(),
                           Caller{.machine = machine_.number});
    return Reaches(transport, address, machine_.process().Now() + timeout);
  }

  std::variant<std::unique_ptr<server::BootstrapPorts>, server::StartFailure> Listen(
      const server::Settings&, server::rpc::Methods peer_methods) override {
    return std::unique_ptr<server::BootstrapPorts>(
        std::make_unique<SimBootstrapPorts>(machine_, std::move(peer_methods)));
  }

  std::optional<server::StartFailure> StartNode(const server::Settings& settings) override {
    return machine_.owner.StartNode(settings);
  }

 private:
  // Passes warnings and errors to the machine's listeners. Counts some events for coverage.
  void SetNode(NodeId) override {}
  void SetContext(Term, Role) override {}
  void Write(server::LogLevel level, std::string_view event,
             const std::vector<server::Field>& fields) override {
    // The destructors of a killed process still run, but their log events are discarded.
    if (level >= server::LogLevel::kWarning && machine_.process().alive()) {
      machine_.listeners.Notify(&NodeListener::Warns, event, fields);
    }
    if (event == "formed") {
      machine_.world.probes.Count(Probe::kBootstrapDecided);
    } else if (event == "forming-state" && fields.front().value() == "accepted") {
      machine_.world.probes.Count(Probe::kBootstrapAccepted);
    } else if (event == "forming-state" && fields.front().value() == "abandoned") {
      machine_.world.probes.Count(Probe::kBootstrapAbandoned);
    } else if (event == "data-damaged") {
      machine_.world.probes.Count(Probe::kRepairBegun);
    }
  }

  void WriteLimited(server::LogLevel level, const std::string&, Duration, std::string_view event,
                    std::vector<server::Field> fields) override {
    Write(level, event, fields);
  }

  Machine& machine_;
};

}  // namespace

Duration Latency::DrawWrite(SimTime stalled_until) {
  const SimTime now = world_.scheduler.now();
  Duration extra = std::max({now, stalled_until, stalled_until_}) - now + slower_;
  if (random_.Chance(static_cast<std::uint64_t>(settings_.disk_stall_permille), 1000)) {
    extra = extra + Microseconds(settings_.disk_stall_us);
  }
  return Occupy(Microseconds(settings_.disk_min_us + random_.Between(0, settings_.disk_spread_us)),
                extra);
}

Duration Latency::DrawLoad() {
  const Duration delay =
      Microseconds(Buggify(BuggifyPoint::kSlowLoad) ? 4 * settings_.election_timeout_us : 0);
  return Occupy(
      Microseconds(1 + random_.Between(0, settings_.load_spread_us)),
      std::max(Duration(), stalled_until_ - world_.scheduler.now()) + slower_ / 2 + delay);
}

Duration Latency::TransferTime(std::uint64_t bytes) {
  const std::int64_t rate = settings_.disk_bytes_per_second;
  return rate == 0 ? Duration()
                   : Occupy(Microseconds(static_cast<std::int64_t>(bytes) * 1'000'000 / rate), {});
}

Duration Latency::Occupy(Duration usual, Duration extra) {
  const SimTime end = world_.scheduler.now() + usual + extra;
  busy_until_ = std::max(busy_until_, end);
  if (extra > Duration()) {
    world_.causes.Record(Cause::kFault, end);  // the fault may end earlier
  }
  // A sync consists of a few operations.
  if (usual + extra >= server::kSlowLogSync / 8) {
    world_.causes.Record(Cause::kDelay, end, machine_);
  }
  return usual + extra;
}

Duration Latency::ThreadSwitchDelay(Duration during_faults) {
  const SimTime now = world_.scheduler.now();
  switched_ = std::max(switched_, now + (is_perfect_ ? kPerfectThreadSwitch : during_faults));
  return switched_ - now;
}

void Latency::MakePerfect() {
  is_perfect_ = true;
  settings_.disk_min_us = std::min<std::int64_t>(settings_.disk_min_us, 200);
  settings_.disk_spread_us = std::min<std::int64_t>(settings_.disk_spread_us, 200);
  settings_.load_spread_us = std::min<std::int64_t>(settings_.load_spread_us, 50);
  settings_.disk_stall_permille = settings_.work_unit_ns = settings_.disk_bytes_per_second = 0;
  stalled_until_ = state_stalled_until_ = {};
}

Machine::Machine(Owner* machine_owner, NodeId machine_number,
                 const MachineAddresses& initial_addresses, const Settings& settings,
                 const ClockError& error, const Random& random, MachineContext context)
    : owner(*machine_owner),
      number(machine_number),
      world(context),
      addresses(initial_addresses),
      clock(error.offset, error.drift_ppm),
      latency(machine_number, settings, context, random.Child(0)),
      vfs(disk, UnusedVfsName("simulated-" + initial_addresses.peer.host), random.Child(1)),
      process_random_(random.Child(2)),
      measures_heap_(settings.memory_bytes != 0) {
  if (settings.disk_bytes != 0) {
    disk.SetSize(static_cast<std::uint64_t>(settings.disk_bytes));
  }
  disk.SetSectorBytes(static_cast<std::uint64_t>(settings.sector_bytes));
  world.network.Attach(number, this);
}

Machine::~Machine() {
  disk.KillProcess();  // so that closing the databases writes nothing
  KillProcess();
  world.network.Attach(number, nullptr);
}

void Machine::StartProcess() {
  if (!disk.alive()) {
    disk.StartProcess();
  }
  process_ =
      std::make_unique<Process>(world.scheduler, &clock, process_random_.Child(restart_count_));
  heap_ = measures_heap_ ? std::make_unique<Heap>() : nullptr;
  process_->heap = heap_.get();
  process_->wall_clock_error = wall_clock_error_;
  for (int i = 0; i < pauses_; ++i) {
    process_->Pause();
  }
  launcher_ = std::make_unique<SimLauncher>(*this);
}

void Machine::Serve(const server::Settings& settings, Replica replica, storage::NodeStore store,
                    const ServiceLimits& limits, bool keeps_member_file) {
  if (keeps_member_file) {
    member_file_ =
        std::make_unique<server::MemberFileKeeper>(launcher_->host(), settings, &launcher_->log());
    member_file_->Keep(replica.node().membership().membership);
  }
  services_ =
      std::make_unique<NodeServices>(*this, settings, std::move(replica), std::move(store), limits);
}

void Machine::KillProcess() {
  if (process_ != nullptr) {
    process_->Kill();
  }
  services_.reset();
  member_file_.reset();
  launcher_.reset();
  process_.reset();
  heap_.reset();
  latency.DropQueuedWork();
  is_exiting = false;
  crash_point = CrashPoint::kNone;
  ++restart_count_;
}

void Machine::Pause() {
  ++pauses_;
  world.causes.Begin(Cause::kDelay, number);
  if (has_process()) {
    process_->Pause();
  }
  listeners.Notify(&NodeListener::Paused);
}

void Machine::Resume() {
  --pauses_;
  world.causes.End(Cause::kDelay, world.scheduler.now(), number);
  if (has_process()) {
    process_->Resume();
  }
  if (!paused()) {
    listeners.Notify(&NodeListener::Resumed);
  }
  if (serves()) {
    services_->driver().Run();
  }
}

void Machine::ClockChanged() {
  world.causes.Record(Cause::kDelay, world.scheduler.now(), number);
  // After a step back, the replica's timers do not fire until the clock has caught up.
  if (const SimTime again = clock.WhenCaughtUp(world.scheduler.now()); again != SimTime::Never()) {
    world.causes.Record(Cause::kFault, again);
  }
  if (serves()) {
    services_->driver().ScheduleTimer();
  }
  if (has_process()) {
    process_->ClockChanged();
  }
  listeners.Notify(&NodeListener::ClockChanged);
}

void Machine::StepWallClock(Duration by) {
  wall_clock_error_ = wall_clock_error_ + by;
  wall_clock_error_max_ =
      std::max({wall_clock_error_max_, wall_clock_error_, Duration() - wall_clock_error_});
  if (has_process()) {
    process_->wall_clock_error = wall_clock_error_;
  }
}

void Machine::SetMembership(const raft::Membership& membership) {
  services_->context().directory->SetMembership(membership);
  if (member_file_ != nullptr) {
    member_file_->Keep(membership);
  }
}

}  // namespace lockstep::sim
