// Checks the revision at which a restored or promoted cluster continues.

#include <optional>
#include <string>
#include <utility>
#include <variant>

#include "core/kv/codec.h"
#include "core/kv/standby/codec.h"
#include "sim/check/checker.h"
#include "sim/check/model/revision_skip.h"

namespace lockstep::sim {
namespace {

class RevisionSkipChecker : public Checker {
 public:
  using Checker::Checker;

  void Loaded(const SimNode& node, const StoredState&) override {
    started_ = TrueUnixTime(node);
    earliest_ = started_ + node.machine().process().wall_clock_error;
    offset_ = earliest_ - (node.LocalTime() - Instant());
  }

  // A promotion reads the wall clock, at some time before its command arrives.
  void RequestArrives(const SimNode& node, const Request& request) override {
    const auto* const command = std::get_if<kv::StandbyCommand>(&request.body);
    if (command != nullptr && command->action == kv::StandbyCommand::Action::kSetState &&
        command->number != 0 &&
        kv::DecodeStandbyRow(command->data).value().state.mode == kv::ClusterMode::kActive) {
      const Duration error = node.machine().wall_clock_error_max();
      Check(node, command->revision, {command->number}, started_ - error,
            TrueUnixTime(node) + error);
    }
  }

  // A replica knows the wall clock of its start, and adds the time since.
  void EffectsTaken(const SimNode& node, const Effects& effects) override {
    const raft::Node& raft = RaftOf(node);
    const kv::Machine& machine = node.replica().machine();
    const Duration latest = offset_ + (raft.now() - Instant());
    const Duration earliest = std::exchange(earliest_, latest);
    if (!judge_.is_restored() || raft.role() != Role::kLeader || !effects.write.has_value() ||
        !machine.store().history().awaits_skip()) {
      return;
    }
    for (const raft::Entry& entry : effects.write->entries) {
      if (entry.kind != raft::EntryKind::kCommand || entry.term != raft.current_term()) {
        continue;
      }
      const kv::Command command = kv::DecodeCommand(entry.payload.view()).value();
      if (const auto* skip = std::get_if<kv::Compact>(&command);
          skip != nullptr && skip->advances) {
        Check(node, machine.revision(), skip->revision, earliest, latest);
      }
    }
  }

 private:
  static Duration TrueUnixTime(const SimNode& node) {
    return node.machine().world.scheduler.unix_time_at_start() + (node.now() - SimTime());
  }

  static void Check(const SimNode& node, Revision last, Revision next, Duration earliest,
                    Duration latest) {
    if (const std::string why = WhySkipIsWrong(last, next, earliest, latest); !why.empty()) {
      Fail<kAtStart>("one-history", node, why);
    }
  }

  Duration started_;   // the true Unix time
  Duration offset_;    // from the replica's time to its Unix time
  Duration earliest_;  // the replica's Unix time when its effects were last taken
};

}  // namespace

void Checkers::AddRevisionSkipCheckers() {
  if (context_.settings.node_tasks != 0) {
    AddToEach<RevisionSkipChecker>();
  }
}

}  // namespace lockstep::sim
