// No step does more than a slice of work of each kind, however many keys a request has. So no request can delay
// heartbeats for longer than that.

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "core/kv/machine.h"
#include "sim/rules/rule.h"

namespace lockstep::sim {
namespace {

class BoundedWorkRule : public NodeListener {
 public:
  void EffectsTaken(const SimNode& node, const Effects& effects) override {
    const std::uint64_t slice = node.config().slice_units;
    // A new kind of work must get a bound here.
    const auto [applied, read, watched, units] = effects.work;
    Bound(node, "entries and their keys", applied, slice);
    // A read may start with a slice of its own while anything is left of that of the short reads, or of the long ones.
    Bound(node, "reads and their keys", read, 4 * slice - 2);
    Bound(node, "changes for watches", watched, 2 * slice);
    if (node.replica().machine().store().history().untaken_rows() >= slice) {
      Break("work is bounded", node, "leaves more than a slice of rows to the next checkpoint");
    }
  }

  void Started(const SimNode&) override { overdue_at_.reset(); }

  // A checkpoint cannot begin in the middle of an entry, but must after it.
  void Rested(const SimNode& node) override {
    const kv::Machine& machine = node.replica().machine();
    if (!machine.is_applying() || node.storing_state() != nullptr || !machine.CanBeStored()) {
      overdue_at_.reset();
      return;
    }
    const Index applied = machine.applied_index();
    const Index stored = node.replica().GetStatus(Instant{}).checkpoint_index;
    if (applied.value - stored.value > node.config().checkpoint_entries &&
        std::exchange(overdue_at_, applied).value_or(applied) != applied) {
      Break("resource bounds", node,
            "starts one entry after another, and no checkpoint between them");
    }
  }

 private:
  static void Bound(const SimNode& node, const char* what, std::uint64_t done, std::uint64_t max) {
    if (done > max) {
      Break("work is bounded", node,
            "has worked on " + std::to_string(done) + " " + what + " in one step, and may on " +
                std::to_string(max));
    }
  }

  std::optional<Index> overdue_at_;
};

}  // namespace

Rule MakeBoundedWorkRule() { return std::make_unique<BoundedWorkRule>(); }

}  // namespace lockstep::sim
