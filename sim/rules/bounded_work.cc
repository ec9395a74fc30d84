// No step does more than a slice of work of each kind, however many keys a request has. So no request can delay
// heartbeats for longer than that.

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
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
    Bound(node, "applied entries and keys", applied, slice);
    // A read may start with a slice of its own while anything is left of that of the short reads, or of the long ones.
    Bound(node, "reads and keys", read, 4 * slice - 2);
    Bound(node, "watch events", watched, 2 * slice);
    if (node.replica().machine().store().history().untaken_rows() >= slice) {
      Break("work is bounded", node,
            absl::StrCat("left ", node.replica().machine().store().history().untaken_rows(),
                         " rows to the next checkpoint, but must leave fewer than one slice of ",
                         slice));
    }
  }

  void Started(const SimNode&) override { overdue_at_.reset(); }

  // A checkpoint cannot begin in the middle of an entry, but must after it.
  void Rested(const SimNode& node) override {
    const kv::Machine& machine = node.replica().machine();
    if (!machine.is_applying() || node.driver().storing_state() != nullptr ||
        !machine.CanBeStored()) {
      overdue_at_.reset();
      return;
    }
    const Index applied = machine.applied_index();
    const Index stored = node.replica().GetStatus(Instant{}).checkpoint_index;
    if (applied.value - stored.value > node.config().checkpoint_entries &&
        std::exchange(overdue_at_, applied).value_or(applied) != applied) {
      Break("resource bounds", node,
            absl::StrCat("began another entry after index ", applied.value,
                         " with its last checkpoint at index ", stored.value,
                         ", but must start a checkpoint every ", node.config().checkpoint_entries,
                         " entries"));
    }
  }

 private:
  static void Bound(const SimNode& node, const char* what, std::uint64_t done, std::uint64_t max) {
    if (done > max) {
      Break("work is bounded", node,
            absl::StrCat("processed ", done, " ", what, " in one step, but the limit is ", max));
    }
  }

  std::optional<Index> overdue_at_;
};

}  // namespace

Rule MakeBoundedWorkRule() { return std::make_unique<BoundedWorkRule>(); }

}  // namespace lockstep::sim
