// Tests which bugs the simulator finds in a user's application, and how it reports them.

#include "sim/application.h"

#include <gtest/gtest.h>
#include <rapidcheck.h>
#include <unistd.h>

#include <csignal>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "net/client.h"
#include "net/client/lease_keeper.h"
#include "net/client/lock.h"
#include "net/client/watcher.h"
#include "sim/gtest.h"
#include "sim/hunt/hunt.h"
#include "sim/hunt/shrink.h"
#include "sim/hunt/subject.h"
#include "sim/plan/format/text.h"
#include "sim/plan/generate/draw.h"
#include "sim/rapidcheck.h"
#include "sim/report/proof.h"
#include "sim/world/run.h"

namespace lockstep::sim {
namespace {

struct Hooks {
  std::function<void(Actor&)> perform;
  std::function<void(const Committed&)> check_state = [](const Committed&) {};
  std::function<void(const Committed&)> check_end = [](const Committed&) {};
  std::function<void(Actor&)> set_up = nullptr;
  std::function<void(Actor&)> finish = nullptr;
};

class HookedWorkload final : public Workload {
 public:
  explicit HookedWorkload(Hooks hooks) : hooks_(std::move(hooks)) {}
  void Perform(std::string_view action, Actor& actor) override {
    (action == "set-up"   ? hooks_.set_up
     : action == "finish" ? hooks_.finish
                          : hooks_.perform)(actor);
  }
  void CheckState(const Committed& data) override { hooks_.check_state(data); }
  void CheckEnd(const Committed& data) override { hooks_.check_end(data); }

 private:
  Hooks hooks_;
};

Application ApplicationOf(const Hooks& hooks) {
  return {.name = "app",
          .actions = {{"act", 1}},
          .workload = [hooks] { return std::make_unique<HookedWorkload>(hooks); },
          .setup_action = hooks.set_up ? "set-up" : "",
          .final_action = hooks.finish ? "finish" : ""};
}

constexpr char kTwoActions[] =
    "lockstep-plan 1\napplication app\nset fault_phase_us 4000000\n"
    "op 2 client=0 application action=act variant=1\nop 3 client=1 application action=act "
    "variant=2\n";

// Runs kTwoActions and `more_lines`. Returns the failure as "property: text", or "clean".
std::string VerdictOf(const Application& application, const std::string& more_lines = "") {
  std::string error;
  const std::optional<Plan> plan = ReadPlan(kTwoActions + more_lines, &error, &application);
  if (!plan.has_value()) {
    return error;
  }
  const std::optional<Failure> failure = RunPlanTwice(*plan).failure;
  return failure.has_value() ? failure->property + ": " + failure->text : "clean";
}

// CommandCounter counts its commands. `Flaw` selects a planted bug.
enum class Flaw : std::uint8_t { kNone, kUnsaved, kGlobal, kUnloadable, kCrashes };
template <Flaw kFlaw>
class CommandCounter final : public StateMachine {
 public:
  std::string Apply(std::string_view) override {
    if (kFlaw == Flaw::kCrashes) {
      std::raise(SIGKILL);
    }
    static int calls = 0;
    count_ = kFlaw == Flaw::kGlobal ? ++calls : count_ + 1;
    return Query("");
  }
  std::string Query(std::string_view) const override { return std::to_string(count_); }
  RowChanges SaveRows() override {
    return kFlaw == Flaw::kUnsaved
               ? RowChanges()
               : RowChanges{{"count", kFlaw == Flaw::kUnloadable ? "x" : Query("")}};
  }
  void LoadRow(std::string_view, std::string_view value) override {
    count_ = std::stoi(std::string(value));
  }

 private:
  int count_ = 0;
};

template <Flaw kFlaw>
std::string VerdictOfCounter() {
  Application application =
      ApplicationOf({.perform = [](Actor& actor) { actor.client().Apply("tally", "add"); },
                     .check_end =
                         [](const Committed& data) {
                           Require(data.machine().Query("") == "2", "both count", "one is missing");
                         }});
  application.state_machine = StateMachineTypeOf<CommandCounter<kFlaw>>("tally");
  return VerdictOf(application);
}

TEST(ApplicationTest, FindsStateMachineBugsWithoutFaults) {
  EXPECT_EQ(VerdictOfCounter<Flaw::kNone>(), "clean");
  EXPECT_EQ(VerdictOfCounter<Flaw::kUnsaved>(),
            "state-machine-contract: the command \"add\" returned \"2\" on the instance "
            "that applied all "
            "commands, but returned \"1\" on one that was loaded from the rows");
  EXPECT_TRUE(VerdictOfCounter<Flaw::kGlobal>().starts_with(
      "state-machine-determinism: the command \"add\" returned"));
  EXPECT_TRUE(VerdictOfCounter<Flaw::kUnloadable>().starts_with(
      "state-machine-contract: SaveRows() stored the row \"count\" as \"x\", but LoadRow() "
      "threw"));
}

TEST(ApplicationTest, AnInvariantSeesEveryRevision) {
  const auto put_and_delete = [](Actor& actor) {
    actor.client().Put("a/key", "value");
    actor.client().Put("b/key", "other");
    actor.client().Delete("a/key");
  };
  const auto never_there = [](const Committed& data) {
    Require(data.WithPrefix("a/").empty(), "no key",
            "revision " + std::to_string(data.revision().value) + "\nhas one");
  };
  EXPECT_EQ(VerdictOf(ApplicationOf({.perform = put_and_delete, .check_end = never_there})),
            "clean");
  EXPECT_EQ(VerdictOf(ApplicationOf({.perform = put_and_delete, .check_state = never_there})),
            "no key: revision 2\\nhas one");
}

TEST(ApplicationTest, AWatcherSeesTheWriteOfAnotherClientAcrossACrash) {
  const auto watch_or_put = [](Actor& actor) {
    if (actor.client_id() == 1) {
      Require(actor.client().Put("key", "value").done(), "setup", "the put failed");
      return;
    }
    net::Watcher watcher(&actor.client(), {.keys = {{"key"}}, .start = 1});
    while (watcher.Wait(Seconds(1)) != net::Watcher::Next::kEvents) {
    }
    Require(false, "seen", watcher.events().at(0).kv().value());
  };
  EXPECT_EQ(VerdictOf(ApplicationOf({watch_or_put}), "at 2.5 crash-all for=0.1\n"), "seen: value");
}

TEST(ApplicationTest, ExceptionsAndHangsAreFailures) {
  EXPECT_EQ(VerdictOf(ApplicationOf({[](Actor&) { throw std::runtime_error("oops"); }})),
            "the workload throws no exception: the action act of client 0 threw: oops");
  Application sleeper = ApplicationOf({[](Actor& actor) { actor.Sleep(Seconds(20)); }});
  EXPECT_EQ(VerdictOf(sleeper), "clean");
  sleeper.action_timeout = Seconds(5);
  EXPECT_TRUE(
      VerdictOf(sleeper).starts_with("hang: the action act of client 0 must return within 5 s"));
}

TEST(ApplicationTest, KilledClientStops) {
  const Application application = ApplicationOf({[](Actor& actor) {
    actor.client().Put("key", "value");
    actor.Sleep(Milliseconds(500));
    Require(actor.client_id() != 0, "killed", "client 0 went on");
  }});
  EXPECT_EQ(VerdictOf(application), "killed: client 0 went on");
  EXPECT_EQ(VerdictOf(application, "at 2.3 client-restart client=0\n"), "clean");
}

TEST(ApplicationTest, AClientCanBeKilledWhileItsLockIsDestroyed) {
  const Application application = ApplicationOf({[](Actor& actor) {
    {
      const auto lock = net::Lock::Acquire(&actor.client(), "lock", {.ttl_seconds = 2});
      actor.Sleep(Milliseconds(500));
    }
    actor.Sleep(Milliseconds(1));
    Require(actor.client_id() != 0, "killed", "client 0 went on");
  }});
  EXPECT_EQ(
      VerdictOf(application, "at 2.3 client-cut client=0 for=1\nat 2.7 client-restart client=0\n"),
      "clean");
}

TEST(ApplicationTest, ALeaseThatTheWorkloadKeepsDoesNotKeepTheRunAlive) {
  struct Keeper final : Workload {
    void Perform(std::string_view, Actor& actor) override {
      leases.push_back(std::move(net::LeaseKeeper::Grant(&actor.client(), 2).value()));
      restarts += actor.restarts();
    }
    void CheckEnd(const Committed&) override {
      Require(false, "end", std::to_string(restarts) + " restart");
    }
    std::vector<std::unique_ptr<net::LeaseKeeper>> leases;
    std::uint64_t restarts = 0;
  };
  const Application application{
      .name = "app", .actions = {{"act"}}, .workload = [] { return std::make_unique<Keeper>(); }};
  EXPECT_EQ(
      VerdictOf(application,
                "at 2.5 client-restart client=0\nop 3 client=0 application action=act variant=3\n"),
      "end: 1 restart");
}

TEST(ApplicationTest, ARejectedCommandFailsTheRunUnlessItIsExpected) {
  Application application =
      ApplicationOf({[](Actor& actor) { actor.client().Apply("typo", "add"); }});
  EXPECT_EQ(VerdictOf(application),
            "state-machine-contract: a request must be valid unless "
            "Application::expects_rejections is set, but this cluster does not run the state "
            "machine \"typo\"");
  application.expects_rejections = true;
  EXPECT_EQ(VerdictOf(application), "clean");
}

TEST(ApplicationTest, NondeterminismNamesTheFirstEventThatDiffers) {
  bool is_first = true;  // so only the first run differs
  const std::string verdict = VerdictOf(ApplicationOf({[&is_first](Actor& actor) {
    actor.client().Put("key", std::exchange(is_first, false) ? "early" : "late");
  }}));
  EXPECT_TRUE(verdict.starts_with("determinism: two runs of the same plan first differ at event "))
      << verdict;
  EXPECT_LT(verdict.find("early"), verdict.find("in the first run")) << verdict;
  EXPECT_NE(verdict.find("late", verdict.find("in the first run")), std::string::npos) << verdict;
}

TEST(ApplicationTest, TwoRunsThatFailAtDifferentEventsAreNondeterministic) {
  int actions = 0;
  const std::string verdict = VerdictOf(ApplicationOf(
      {[&actions](Actor&) { Require(++actions == 2, "flaky", "it is not the second"); }}));
  EXPECT_TRUE(verdict.starts_with("determinism: two runs of the same plan first differ"))
      << verdict;
}

TEST(ApplicationTest, ADifferenceAtTheEndOfALongValueIsNamed) {
  char last = 'a';
  const std::string verdict = VerdictOf(ApplicationOf(
      {[&last](Actor& actor) { actor.client().Put("key", std::string(300, 'x') + last++); }}));
  EXPECT_TRUE(verdict.starts_with("determinism: two runs of the same plan first differ"))
      << verdict;
}

TEST(ApplicationTest, PlansAreValidRoundTripAndNeedTheirApplication) {
  const Application application = ApplicationOf({[](Actor&) {}});
  std::string error;
  for (std::uint64_t seed = 1; seed <= 50; ++seed) {
    const Plan plan =
        DrawPlan(seed, seed % 2 == 0 ? Budget::kWithin : Budget::kBeyond, &application);
    EXPECT_EQ(Validate(plan), "");
    EXPECT_EQ(ReadPlan(WritePlan(plan), &error, &application), plan) << error;
  }
  EXPECT_FALSE(ReadPlan(kTwoActions, &error).has_value());
  EXPECT_EQ(error,
            "line 2: the plan is for the application \"app\": run it with the simulator that was "
            "built with it");
  EXPECT_EQ(VerdictOf(application, "op 1 client=0 application action=other variant=1\n"),
            "application: there is no action \"other\"");
  EXPECT_THROW(ReplayPlan(application, "lockstep-plan 1\n"), std::invalid_argument);
}

TEST(ApplicationTest, AnInvalidApplicationIsRefused) {
  const auto problem = [](const std::function<void(Application&)>& change) {
    Application application = ApplicationOf({[](Actor&) {}});
    change(application);
    return Validate(application);
  };
  EXPECT_EQ(problem([](Application&) {}), "");
  EXPECT_NE(problem([](Application& each) { each.name = "two words"; }), "");
  EXPECT_NE(problem([](Application& each) { each.workload = nullptr; }), "");
  EXPECT_NE(problem([](Application& each) { each.actions.push_back({"act"}); }), "");
  EXPECT_NE(problem([](Application& each) { each.actions[0].per_second = 0; }), "");
  EXPECT_NE(problem([](Application& each) { each.state_machine = {"name", nullptr}; }), "");
  EXPECT_NE(problem([](Application& each) { each.setup_action = "act"; }), "");
  EXPECT_NE(problem([](Application& each) { each.probes = {"two\nlines"}; }), "");
  EXPECT_NE(problem([](Application& each) { each.parameters["name"] = "two words"; }), "");
}

Application FailsInOneActionOfFive() {
  return ApplicationOf(
      {[](Actor& actor) { Require(actor.Choose(5) != 0, "planted", "it drew 0"); }});
}

void ExpectOneStep(const Application& application, const std::string& report) {
  std::string error;
  const std::optional<Plan> plan =
      ReadPlan(report.substr(report.find("lockstep-plan 1")), &error, &application);
  ASSERT_TRUE(plan.has_value()) << error << "\n" << report;
  EXPECT_EQ(plan->faults.size() + plan->operations.size(), 1U) << report;
  EXPECT_NE(report.find("# breaks: planted\n# it drew 0\n"), std::string::npos) << report;
  EXPECT_NE(report.find("# version: app on Lockstep "), std::string::npos) << report;
  EXPECT_TRUE(ReplayPlan(application, WritePlan(*plan)).has_value());
}

TEST(ApplicationTest, TheGoogleTestAdapterReportsAShrunkPlanWithItsSeed) {
  const Application application = FailsInOneActionOfFive();
  const testing::AssertionResult result =
      Survives(application, {.first_seed = 77, .shrink_time = Seconds(100)});
  ASSERT_FALSE(result);
  ExpectOneStep(application, result.message());
  EXPECT_NE(std::string(result.message()).find("origin seed=77 beyond=0\n"), std::string::npos);
  EXPECT_TRUE(Survives(ApplicationOf({[](Actor& actor) { actor.client().Put("key", "value"); }}),
                       {.seeds = 3}));
}

TEST(ApplicationTest, RapidCheckShrinksThePlan) {
  const Application application = FailsInOneActionOfFive();
  const rc::detail::TestResult result =
      rc::detail::checkTestable([&] { AssertSurvivesAnyPlan(application); });
  ASSERT_TRUE(result.is<rc::detail::FailureResult>());
  const std::string& report = result.get<rc::detail::FailureResult>().description;
  ExpectOneStep(application, report.substr(0, report.rfind('\n')));
}

// Test doubles that were written for release 0.3 must not become abstract.
struct ActorDouble final : Actor {
  net::Client& client() override { throw std::logic_error("no client"); }
  std::uint64_t client_id() const override { return 0; }
  std::uint64_t restarts() const override { return 0; }
  std::uint64_t Choose(std::uint64_t) override { return 0; }
  void Sleep(Duration) override {}
  void Note(const std::string&) override {}
};
static_assert(!std::is_abstract_v<ActorDouble>);

Plan TwoActionsAnd(const Application& application, const std::string& more_lines) {
  std::string error;
  return ReadPlan(kTwoActions + more_lines, &error, &application).value();
}

void PutAKey(Actor& actor) { actor.client().Put("key", "value"); }

struct Hunted {
  int code = 0;
  std::string text;
  nlohmann::json json;
};

Hunted HuntOf(const Application& application, HuntOptions options) {
  options.application = &application;
  options.json = true;
  testing::internal::CaptureStdout();
  testing::internal::CaptureStderr();
  const int code = Hunt(options, "app-sim");
  return {code, testing::internal::GetCapturedStderr(),
          nlohmann::json::parse(testing::internal::GetCapturedStdout())};
}

void ExpectHas(const std::string& text, const std::string& part, bool has = true) {
  EXPECT_EQ(absl::StrContains(text, part), has) << part << "\nin:\n" << text;
}

TEST(ApplicationTest, RequiredProbesMustBeReached) {
  Application application =
      ApplicationOf({.perform = [](Actor& actor) { actor.Reached("acted"); },
                     .check_end = [](const Committed& data) { data.Reached("ended"); }});
  ExpectHas(VerdictOf(application), "Application::probes does not list \"acted\"");
  application.probes = {"acted", "ended"};
  EXPECT_EQ(HuntOf(application, {.seeds = 1, .require_probes = true}).code, kExitClean);
  application.probes.emplace_back("rare state");
  Hunted hunted = HuntOf(application, {.seeds = 2, .require_probes = true});
  EXPECT_EQ(hunted.code, kExitFailure);
  ExpectHas(hunted.text, " acted, 2 ended, 0 rare state\nnever reached: rare state\n");
  EXPECT_EQ(hunted.json["application"]["never_reached"].dump(), "[\"rare state\"]");
  EXPECT_EQ(FindFailure(application, {.seeds = 1, .require_probes = true}),
            "never reached: rare state");
  EXPECT_TRUE(Survives(application, {.seeds = 1}));
}

TEST(ApplicationTest, CountsActionsCallsAndRevisions) {
  const Application application = ApplicationOf({PutAKey});
  const ApplicationCounts counts = RunPlan(TwoActionsAnd(application, "set nodes 1\n")).application;
  EXPECT_EQ(counts.actions.at("act"), 2U);
  EXPECT_EQ(counts.calls.ok, 4U) << "each client opens a session, and puts";
  EXPECT_EQ(counts.calls.failed + counts.calls.unknown, 0U);
  EXPECT_EQ(counts.revisions, 2U);
  const auto calls =
      RunPlan(TwoActionsAnd(application, "at 1 crash-all for=2\n")).application.calls;
  EXPECT_GT(calls.failed, 0U);
}

TEST(ApplicationTest, AHuntWarnsIfOnlyTheSetupChangedAKey) {
  Hunted idle = HuntOf(ApplicationOf({.perform = [](Actor&) {}, .set_up = PutAKey}), {.seeds = 3});
  ExpectHas(idle.text, " act, 3 set-up\ncalls: ");
  ExpectHas(idle.text, "revisions: 0\nwarning: no planned action changed a key");
  ExpectHas(idle.text, "would be missed", false);
  EXPECT_EQ(idle.json["application"]["warnings"].size(), 1U);
  const Hunted busy = HuntOf(ApplicationOf({PutAKey}), {.seeds = 1});
  ExpectHas(busy.text, "warning", false);
  ExpectHas(busy.text, "\n1 seed from 1 ");
}

TEST(ApplicationTest, PlansAndCommandsRecordParameters) {
  Application application =
      ApplicationOf({[](Actor& actor) { Require(false, "mode", actor.ParameterValue("mode")); }});
  ExpectHas(VerdictOf(application), "Application::parameters does not list \"mode\"");
  application.parameters["mode"] = "safe";
  ExpectHas(PlanOfSeed(application, 1), "\nparameter mode=safe\n");
  EXPECT_EQ(VerdictOf(application), "mode: safe");
  EXPECT_EQ(VerdictOf(application, "parameter mood=x\n"),
            "line 6: there is no parameter \"mood\"; --help lists them");

  const std::string directory = testing::TempDir() + "application_" + std::to_string(getpid());
  HuntOptions options{.seeds = 1,
                      .shrink_time = Duration{1},
                      .folder = directory,
                      .resume = true,
                      .parameters = {{"mode", "a;b"}}};
  const Hunted hunted = HuntOf(application, options);
  const std::string shrunk = directory + "/01-mode/shrunk.txt";
  ExpectHas(hunted.text, "to repeat: app-sim run --seed 1 --parameter mode='a;b'\n");
  ExpectHas(hunted.text, "stopped early\n  to shrink further: app-sim shrink --plan " + shrunk);
  ExpectHas(ReplayPlanFile(application, shrunk).value_or(""), "# a;b\n");
  EXPECT_EQ(HuntOf(application, options).json["application"], hunted.json["application"]);
  options.application = &application;
  options.parameters.clear();
  EXPECT_EQ(Hunt(options, "app-sim"), kExitUsage) << "--resume needs the same parameters";
  std::filesystem::remove_all(directory);
}

TEST(ApplicationTest, SetupPrecedesThePlanAndTheFinalActionFollowsIt) {
  std::string order;
  const auto step = [&order](char name, Duration takes) {
    return [=, &order](Actor& actor) {
      actor.Sleep(takes);
      order += actor.client().Put("key", "value").done() ? name : '!';
    };
  };
  const Application application = ApplicationOf(
      {.perform = step('a', Seconds(1)),
       .check_end =
           [&order](const Committed&) { Require(false, "order", std::exchange(order, "")); },
       .set_up = step('s', Seconds(9)),
       .finish = step('f', Seconds(1))});
  EXPECT_EQ(VerdictOf(application, "at 0 crash-all for=2\n"), "order: saaf");
  EXPECT_EQ(VerdictOf(application, "at 2.5 client-restart client=0\n"), "order: saf");
  EXPECT_EQ(VerdictOf(application, "set loss_permille 1000\nat 1 client-restart client=0\n"),
            "order: sf");
}

TEST(ApplicationTest, APhaseThatDoesNotReturnIsAHang) {
  const auto sleep = [](Actor& actor) { actor.Sleep(Seconds(1000)); };
  for (Application application : {ApplicationOf({.perform = PutAKey, .set_up = sleep}),
                                  ApplicationOf({.perform = PutAKey, .finish = sleep})}) {
    application.action_timeout = Seconds(5);
    ExpectHas(VerdictOf(application),
              "hang: the action " + application.setup_action + application.final_action);
  }
}

TEST(ApplicationTest, ACrashNamesTheCallbackAndTheCommand) {
  Application application =
      ApplicationOf({[](Actor& actor) { actor.client().Apply("tally", "add 7"); }});
  application.state_machine = StateMachineTypeOf<CommandCounter<Flaw::kCrashes>>("tally");
  const std::string text = HuntOf(application, {.seeds = 3, .shrink = false}).text;
  ExpectHas(text, "the process crashed (signal: Killed)\n");
  ExpectHas(text, "in progress at the crash: Apply(\"add 7\")\n");
  ExpectHas(text, "after 0 events", false);
}

TEST(ApplicationTest, TheProofHasTheCommandsOrRevisionsThatTheVerdictConcerns) {
  for (const bool has_machine : {true, false}) {
    Application application = ApplicationOf({[has_machine](Actor& actor) {
      for (int job = 100; job < 120; ++job) {
        const std::string name = std::to_string(job);
        actor.Note("releases " + name);
        has_machine ? actor.client().Apply("tally", "release " + name).done()
                    : actor.client().Put("job/" + name, "free").done();
      }
      Require(false, "one worker", "job 102 has two");
    }});
    if (has_machine) {
      application.state_machine = StateMachineTypeOf<CommandCounter<Flaw::kNone>>("tally");
    }
    story::Recorder recorder;
    RunPlan(TwoActionsAnd(application, ""), {.listener = &recorder});
    std::string proof;
    for (const std::size_t i : story::ProofOf(recorder.events())) {
      proof += recorder.events()[i].text + "\n";
    }
    ExpectHas(proof, has_machine
                         ? "releases 102\n\"release 102\" returns \"3\" (sent by client 0 at 2."
                         : "releases 102\nrevision 4: put job/102");
    ExpectHas(proof, "releases 103", false);
  }
}

TEST(ApplicationTest, ShrinkingReplacesAnOutageOfNodesByAClientCut) {
  const Application application = ApplicationOf({[](Actor& actor) {
    const Instant began = actor.client().environment().Now();
    PutAKey(actor);
    Require(actor.client().environment().Now() < began + Milliseconds(1900), "prompt", "late");
  }});
  const std::optional<ShrinkResult> shrunk =
      Shrink(TwoActionsAnd(application, "at 1.9 crash node=1 for=3\nat 1.9 crash node=2 for=3\n"),
             {.time = Seconds(500)});
  ASSERT_TRUE(shrunk.has_value());
  EXPECT_EQ(shrunk->plan.settings.nodes, 1);
  ASSERT_EQ(shrunk->plan.faults.size(), 1U);
  EXPECT_EQ(shrunk->plan.faults[0].kind, FaultKind::kClientCut);
}

}  // namespace
}  // namespace lockstep::sim
