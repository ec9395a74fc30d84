// The application that changed_since_test.py hunts. The test finds its lines by their comments.

#include <memory>
#include <string>
#include <string_view>

#include "sim/simulator.h"

namespace lockstep::sim {
namespace {

[[gnu::always_inline]] inline void Inlined(Actor& actor) {
  actor.Sleep(Milliseconds(1));  // inlined
}

[[gnu::noinline]] void Unreached(Actor& actor) {
  actor.Sleep(Milliseconds(2));  // unreached
}

class ChangedWorkload final : public Workload {
 public:
  void Perform(std::string_view action, Actor& actor) override {
    Inlined(actor);
    if (action != "work") {  // condition
      Unreached(actor);      // block
    }
    const std::string bug = actor.ParameterValue("bug");
    if (bug == "trap") {
      __builtin_trap();  // trap
    }
    Require(bug != "violation", "planted", "the parameter asks for it");  // violation
  }
};

}  // namespace
}  // namespace lockstep::sim

int main(int argc, char** argv) {
  return lockstep::sim::SimulatorMain(
      argc, argv,
      {.name = "changed",
       .actions = {{"work", 2}},
       .workload = [] { return std::make_unique<lockstep::sim::ChangedWorkload>(); },
       .parameters = {{"bug", "none"}}});
}
