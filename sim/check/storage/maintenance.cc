// Checks that a node scrubs as often as its settings demand, and that an idle node reads no more than that.

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <variant>

#include "core/kv/machine/machine.h"
#include "core/raft/message.h"
#include "core/types.h"
#include "sim/check/checker.h"
#include "sim/disk/disk.h"
#include "sim/machine/node.h"
#include "sim/machine/node_listener.h"
#include "sim/machine/rpc_network.h"
#include "sim/machine/rpc_port.h"

namespace lockstep::sim {
namespace {

// A follower that hears its leader has no other reason to wake up, and must still scrub: one step after its start, and
// then never later than its scrub interval after the previous step that scrubbed.
class ScrubChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode& node) override {
    const ReplicaConfig& config = node.config();
    step_interval_ = config.maintenance_interval;
    const bool scrubs = step_interval_ >= Milliseconds(1) && config.scrub_bytes_per_second != 0;
    due_ = scrubs ? RaftOf(node).now() + step_interval_ : Instant::Never();
    is_in_flight_ = false;
  }

  void EffectsTaken(const SimNode& node, const Effects& effects) override {
    const Instant now = RaftOf(node).now();
    if (effects.maintenance.has_value()) {
      is_in_flight_ = true;
      if (effects.maintenance->scrub_bytes > 0) {
        due_ = now + node.config().scrub_interval;
      } else if (before_input_ >= due_) {
        Fail<kAtStart>("corruption-detection", node, "omits a scrub that is due");
      }
    } else if (!is_in_flight_ && effects.deadline > std::max(due_, now + Duration{1})) {
      Fail<kAtStart>("corruption-detection", node, "sleeps past the time of its next scrub");
    }
    before_input_ = now;
  }

  void Maintained(const SimNode& node) override {
    is_in_flight_ = false;
    due_ = std::max(due_, std::max(node.LocalTime(), RaftOf(node).now()) + step_interval_);
  }

 private:
  Duration step_interval_;
  Instant due_ = Instant::Never();
  Instant before_input_;  // the node's time when it last returned effects
  bool is_in_flight_ = false;
};

// A node is idle while it has no client, applies and writes nothing, and sends no data to a peer. It may then read as
// many bytes as its files have, for work that it began before. Beyond that, its disk sees reads only as often as the
// scrub passes of its settings have steps. These are counted instead of bytes, because a step may read a page repeatedly.
class IdleReadChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode& node) override { Restart(node); }
  void ClockChanged(const SimNode& node) override { Restart(node); }
  void RequestArrives(const SimNode& node, const Request&) override { Restart(node); }
  void WatchTaken(const SimNode& node, WatchStreamId, std::uint64_t) override { Restart(node); }
  void ChunkRead(const SimNode& node, const PartWanted&) override { Restart(node); }
  void Sends(const SimNode& node, const raft::Message& message, std::uint64_t) override {
    const auto* const append = std::get_if<raft::AppendEntries>(&message.body);
    if (append != nullptr && !append->entries.empty()) {
      Restart(node);
    }
  }

  void StepDone(const SimNode& node) override {
    const std::uint64_t read = node.disk().counters().bytes_read;
    if (!node.running() || read == checked_) {
      return;
    }
    checked_ = read;
    const RpcPort* const port =
        node.machine().world.calls.PortAt(node.addresses().client.ToString());
    const Activity activity = {node.disk().counters().bytes_written,
                               node.replica().machine().applied_index(),
                               port == nullptr ? 0 : port->calls_begun()};
    if (std::exchange(activity_, activity) != activity || port == nullptr ||
        port->open_calls() > 0 || node.LocalTime() < port->last_call_ended() + kTimeToCancel) {
      Restart(node);
    } else if (read - read_before_ > FileBytes(node, "") && ++steps_ > AllowedSteps(node)) {
      Fail<kAtWrite>("resource-bounds", node, "has read its disk ", steps_,
                     " times while idle, but its scrub explains only ", AllowedSteps(node));
    }
  }

 private:
  using Activity = std::tuple<std::uint64_t, Index, std::uint64_t>;

  // A node looks for requests without a client every 50 ms, and works on them until then.
  static constexpr Duration kTimeToCancel = Milliseconds(60);

  void Restart(const SimNode& node) {
    since_ = node.LocalTime();
    read_before_ = node.disk().counters().bytes_read;
    steps_ = 0;
  }

  // Returns the size of the files whose names contain `part`.
  static std::uint64_t FileBytes(const SimNode& node, std::string_view part) {
    std::uint64_t bytes = 0;
    for (const std::string& name : node.disk().List()) {
      bytes += name.find(part) == std::string::npos ? 0 : node.disk().Content(name).size();
    }
    return bytes;
  }

  std::uint64_t AllowedSteps(const SimNode& node) const {
    constexpr std::uint64_t kStepsThatFreeSpace = 4;
    const ReplicaConfig& config = node.config();
    if (config.maintenance_interval == Duration() || config.scrub_bytes_per_second == 0) {
      return kStepsThatFreeSpace;
    }
    // One pass may be in progress, and the next about to begin.
    const Duration period = std::max(config.scrub_interval, config.maintenance_interval);
    const auto passes = static_cast<std::uint64_t>(
        2 + std::max(node.LocalTime() - since_, Duration()).ns / period.ns);
    // The rate applies to rows before compression, and state.db may have some that memory no longer has.
    const kv::History& history = node.replica().machine().store().history();
    const std::uint64_t row_bytes =
        history.live_bytes() + history.past_bytes() + 4 * FileBytes(node, "state.db");
    const std::uint64_t step_bytes =
        config.scrub_bytes_per_second *
        static_cast<std::uint64_t>(config.maintenance_interval.ns / Milliseconds(1).ns) / 1000;
    return kStepsThatFreeSpace + passes * (2 + row_bytes / std::max<std::uint64_t>(step_bytes, 1));
  }

  Activity activity_;
  Instant since_;
  std::uint64_t read_before_ = 0;  // the disk's counter at since_
  std::uint64_t checked_ = 0;      // and at the last check
  std::uint64_t steps_ = 0;        // with reads, once these have exceeded the size of the files
};

}  // namespace

void Checkers::AddMaintenanceCheckers() {
  AddToEach<ScrubChecker>();
  AddToEach<IdleReadChecker>();
}

}  // namespace lockstep::sim
