// The ledger in the simulator: money is neither made nor lost.

#include <memory>
#include <string>

#include "ledger.h"
#include "net/client.h"
#include "sim/simulator.h"

namespace sim = lockstep::sim;

class LedgerWorkload final : public sim::Workload {
 public:
  void Perform(std::string_view action, sim::Actor& actor) override {
    const auto account = [&] { return " account" + std::to_string(actor.Choose(3)); };
    const std::int64_t amount = 1 + static_cast<std::int64_t>(actor.Choose(100));
    if (action == "deposit") {
      sent_ += amount;
      if (Apply(actor, "deposit" + account(), amount)) acknowledged_ += amount;
    } else if (action == "transfer") {
      const std::string from = account();
      Apply(actor, "transfer" + from + account(), amount);
    } else {
      const std::int64_t least = acknowledged_;
      if (const auto total = actor.client().Query("ledger", "total"); total.done()) {
        CheckTotal(total.value().response, least);
      }
    }
  }

  void CheckState(const sim::Committed& data) override {
    CheckTotal(data.machine().Query("total"), acknowledged_);
  }

 private:
  static bool Apply(sim::Actor& actor, const std::string& command, std::int64_t amount) {
    return actor.client().Apply("ledger", command + " " + std::to_string(amount)).done();
  }

  void CheckTotal(const std::string& total, std::int64_t least) const {
    sim::Require(std::stoll(total) >= least && std::stoll(total) <= sent_, "money is conserved",
                 "the accounts hold " + total + ", but deposits add up to between " +
                     std::to_string(least) + " and " + std::to_string(sent_));
  }

  std::int64_t sent_ = 0;
  std::int64_t acknowledged_ = 0;
};

int main(int argc, char** argv) {
  return sim::SimulatorMain(argc, argv,
                            {.name = "ledger",
                             .actions = {{"deposit", 1}, {"transfer", 4}, {"audit", 2}},
                             .workload = [] { return std::make_unique<LedgerWorkload>(); },
                             .state_machine = Ledger::Type()});
}
