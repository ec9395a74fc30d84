#include "sim/workload/scripts/counters.h"

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "net/client.h"

namespace lockstep::sim {
namespace {

constexpr char kName[] = "counters";
constexpr std::uint64_t kCounters = 12;

// "+NAME" adds one to a counter, "-NAME" deletes it, and "*" adds one to each. "!NAME" adds one and then throws.
// The row "total" counts the commands that have succeeded.
class CounterMachine final : public StateMachine {
 public:
  std::string Apply(std::string_view command) override {
    const std::string name(command.substr(1));
    if (command == "*") {
      for (const auto& [each, count] : counts_) {
        Add(each, each == "total" ? 0 : 1);
      }
    } else if (command.front() == '-') {
      counts_.erase(name);
      changes_[name] = std::nullopt;
    } else {
      Add(name, 1);
    }
    if (command.front() == '!') {
      throw std::runtime_error("refused");
    }
    Add("total", 1);
    return Query("");
  }

  // Returns all counters, so that any wrong one is detected.
  std::string Query(std::string_view query) const override {
    if (query == "!") {
      throw std::runtime_error("refused");
    }
    std::string response;
    for (const auto& [name, count] : counts_) {
      absl::StrAppend(&response, name, "=", count, " ");
    }
    return response;
  }

  RowChanges SaveRows() override { return std::exchange(changes_, {}); }

  // Adds instead of assigning, so that loading a row twice is detected.
  void LoadRow(std::string_view key, std::string_view value) override {
    counts_[std::string(key)] += std::stoull(std::string(value));
  }

 private:
  void Add(const std::string& name, std::uint64_t amount) {
    changes_[name] = std::to_string(counts_[name] += amount);
  }

  std::map<std::string, std::uint64_t> counts_;
  RowChanges changes_;
};

class CountersWorkload final : public Workload {
 public:
  void Perform(std::string_view action, Actor& actor) override {
    if (action == "command") {
      Command(actor);
    } else if (action == "query") {
      Query(actor);
    } else if (action == "reload") {
      Reload(actor);
    } else {
      Misuse(actor);
    }
  }

  void CheckEnd(const Committed& data) override {
    const std::optional<kv::KeyValue> row = data.Get(RowPrefixOf(kName) + "total");
    const std::uint64_t total = row.has_value() ? std::stoull(row->value) : 0;
    Require(total >= done_ && total <= done_ + unknown_, "commands are applied exactly once",
            absl::StrCat(done_, " commands were done and ", unknown_, " unknown, but ", total,
                         " were applied"));
  }

 private:
  void Command(Actor& actor) {
    const char kind = "+++++-*!"[actor.Choose(8)];
    const std::string command =
        kind == '*' ? "*" : absl::StrCat(std::string(1, kind), "c", actor.Choose(kCounters));
    ++unknown_;  // the process may be killed in the call
    const net::Outcome<net::MachineReply> outcome = actor.client().Apply(kName, command);
    unknown_ -= outcome.unknown() == nullptr ? 1U : 0U;
    done_ += outcome.done() ? 1U : 0U;
    CheckOutcome(outcome, command, kind == '!');
  }

  void Query(Actor& actor) const {
    const auto consistency = static_cast<Consistency>(1 + actor.Choose(4));
    const net::ReadOptions read{
        consistency, consistency == Consistency::kBoundedStaleness ? Seconds(1) : Duration()};
    const std::string query = actor.Choose(8) == 0 ? "!" : "all";
    const bool must_have_total = done_ > 0 && consistency == Consistency::kLinearizable;
    const net::Outcome<net::MachineReply> outcome = actor.client().Query(kName, query, {}, read);
    CheckOutcome(outcome, query, query == "!");
    Require(!outcome.done() || !must_have_total ||
                absl::StrContains(outcome.value().response, "total="),
            "read-result", "a query misses the commands that were done before it");
  }

  // An exception makes all nodes discard their instances, which several queries then reload concurrently.
  static void Reload(Actor& actor) {
    net::Client& client = actor.client();
    CheckOutcome(client.Apply(kName, "!c0"), "!c0", /*throws=*/true);
    const auto query = [&client] {
      CheckOutcome(client.Query(kName, "all"), "all", /*throws=*/false);
    };
    const auto second = client.environment().Spawn("query", query);
    const auto third = client.environment().Spawn("query", query);
    query();
  }

  static void CheckOutcome(const net::Outcome<net::MachineReply>& outcome,
                           const std::string& request, bool throws) {
    Require(!throws || !outcome.done(), "exceptions fail their request",
            "the state machine threw at " + request + ", but the client was told that it is done");
    if (const std::optional<net::Error> error = outcome.error(); error.has_value() && !throws) {
      Require(error->kind != net::ErrorKind::kInvalid, "refusal-reason",
              "the request " + request + " is valid, but was refused: " + error->text);
    }
  }

  static void Misuse(Actor& actor) {
    const auto refused = [](const auto& outcome, const char* what) {
      Require(!outcome.done(), "state-machine-contract",
              absl::StrCat(what, " must be refused, but was done"));
    };
    etcdserverpb::DeleteRangeRequest all_rows;
    all_rows.set_key("lockstep/m");
    all_rows.set_range_end("lockstep0");
    switch (actor.Choose(4)) {
      case 0:
        return refused(actor.client().Apply("other", "*"), "a command for another state machine");
      case 1:
        return refused(actor.client().Query("other", "all"), "a query for another state machine");
      case 2:
        return refused(actor.client().Put(RowPrefixOf(kName) + "c0", "7"), "a put of a row");
      default:
        return refused(actor.client().DeleteRange(all_rows), "a delete of a range with rows");
    }
  }

  std::uint64_t done_ = 0;
  std::uint64_t unknown_ = 0;
};

}  // namespace

const Application& CountersApplication() {
  static const Application application{
      .name = kName,
      .actions = {{"command", 4}, {"query", 4}, {"misuse", 0.3}, {"reload", 1}},
      .workload = [] { return std::make_unique<CountersWorkload>(); },
      .state_machine = StateMachineTypeOf<CounterMachine>(kName),
      .expects_rejections = true};
  return application;
}

}  // namespace lockstep::sim
