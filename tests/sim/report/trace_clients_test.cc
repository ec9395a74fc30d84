// The trace holds the events that the oracles of watches, leases and users check, and their verdicts refer to them.

#include <gtest/gtest.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "core/kv/command/requests.h"
#include "sim/check/kv/watch_responses.h"
#include "sim/plan/format/text.h"
#include "sim/report/data_trace.h"
#include "sim/report/html/page.h"
#include "sim/report/lines.h"
#include "sim/report/proof.h"
#include "sim/trace/describe.h"
#include "sim/world/world.h"

namespace lockstep::sim::story {
namespace {

Plan PlanOfAllClients() {
  std::string text = R"(lockstep-plan 1
seed 5
set nodes 3
set clients 4
set fault_phase_us 20000000
at 15.000000 transfer node=2
at 8.000100 client-restart client=3
op 4.000000 client=0 grant keys=0
op 4.100000 client=0 range keys=0
op 4.200000 client=0 compact keys=0
op 4.000000 client=2 etcd-lock keys=0
op 4.000000 client=3 library-lock keys=1
)";
  for (const char* second : {"5", "6", "7", "8"}) {
    for (const char* operation : {"0 put", "0 put-on-lease", "1 watch", "2 etcd-watch",
                                  "2 etcd-lease", "3 library-write"}) {
      text += std::string("op ") + second + ".000000 client=" + operation + " keys=0\n";
    }
  }
  std::string error;
  const std::optional<Plan> plan = ReadPlan(text, &error);
  EXPECT_EQ(error, "");
  return plan.value();
}

class ClientEventsTest : public testing::Test {
 protected:
  ClientEventsTest() : trace_({&recorder_}), world_(plan_, trace_) {
    world_.Start();
    world_.Run();
    world_.cluster().recorder().Clean();
  }

  const std::vector<Event>& events() const { return recorder_.events(); }
  std::vector<Event> All(Kind kind, const std::string& what) const {
    std::vector<Event> found;
    std::copy_if(events().begin(), events().end(), std::back_inserter(found),
                 [&](const Event& event) { return event.kind == kind && event.what == what; });
    return found;
  }
  const Reference& reference() const { return world_.cluster().judge().reference(); }

  const Plan plan_ = PlanOfAllClients();
  Recorder recorder_;
  Trace trace_;
  World world_;
};

TEST_F(ClientEventsTest, EachRevisionAndEachExpiryIsAnEvent) {
  Revision last{1};
  for (const Event& event : All(Kind::kExecute, "revision")) {
    last = last.Next();
    EXPECT_EQ(event.number, last.value);
    EXPECT_NE(
        event.text.find(reference().store().ChangesBetween(last.Previous(), last).front().key),
        std::string::npos)
        << event.text;
  }
  EXPECT_GT(last.value, 5u);
  EXPECT_EQ(last, reference().revision());
  EXPECT_FALSE(reference().expiries().empty());
  EXPECT_EQ(All(Kind::kExecute, "expire").size(), reference().expiries().size());
}

TEST_F(ClientEventsTest, TheRequestsAndResponsesOfWatchesAreEvents) {
  EXPECT_GT(world_.cluster().probes().Of(Probe::kWatchGotEvents), 0U);
  EXPECT_GE(All(Kind::kWatch, "events").size(),
            world_.cluster().probes().Of(Probe::kWatchGotEvents));
  for (const char* what : {"create", "created", "close"}) {
    EXPECT_FALSE(All(Kind::kWatch, what).empty()) << what;
  }
}

TEST_F(ClientEventsTest, EachCallBeginsAndEndsOnce) {
  std::set<std::uint64_t> numbers;
  std::set<std::uint64_t> in_flight;
  for (const Event& event : events()) {
    if (event.kind == Kind::kCall || event.kind == Kind::kNote) {
      EXPECT_TRUE(numbers.insert(event.number).second) << event.text;
    }
    if (event.kind == Kind::kCall) {
      in_flight.insert(event.number);
    } else if (event.kind == Kind::kCallEnd) {
      EXPECT_EQ(in_flight.erase(event.number), 1u) << event.text;
    } else if (event.kind == Kind::kNote && event.what != "fault") {
      EXPECT_TRUE(numbers.contains(event.call)) << event.text;
    }
  }
  EXPECT_TRUE(in_flight.empty());
}

TEST_F(ClientEventsTest, ClientsUsersAndOperatorsMakeCalls) {
  for (const char* action : {"range", "grant", "compact", "Lock.Lock", "Watch.Watch", "Txn"}) {
    EXPECT_FALSE(All(Kind::kCall, action).empty()) << action;
  }
  EXPECT_TRUE(std::ranges::any_of(events(), [](const Event& event) {
    return event.kind == Kind::kCall && !event.client.has_value();
  }));
  const std::vector<Event> requests = All(Kind::kNote, "request");
  EXPECT_TRUE(std::ranges::any_of(requests, [](const Event& event) {
    return event.text.starts_with("-> Lock.Lock { name: \"a-lock0\"");
  }));
  EXPECT_FALSE(All(Kind::kServe, "").empty());
}

TEST_F(ClientEventsTest, TheVerdictHasTheCountsOfTheRun) {
  const nlohmann::json totals = nlohmann::json::parse(JsonLine(events().back()))["totals"];
  EXPECT_EQ(totals["events"], world_.cluster().events());
  EXPECT_EQ(totals["ok"], world_.cluster().clients().counts().ok);
}

TEST(TraceTextTest, BinaryKeysAreEscaped) {
  EXPECT_EQ(EscapeBinary(std::string("u\0\xff \xc3\xa4\n", 7)), "u\\x00\\xff \xc3\xa4\n");
}

TEST(ListenerTest, ChangesNeitherTheTraceHashNorCallIds) {
  const Plan plan = PlanOfAllClients();
  const auto run = [&plan](std::vector<Listener*> listeners) {
    Trace trace(std::move(listeners));
    World world(plan, trace);
    world.Start();
    world.Run();
    return std::pair(trace.fingerprint().ToString(), world.cluster().recorder().NextCall());
  };
  Recorder recorder;
  EXPECT_EQ(run({&recorder}), run({}));
}

TEST(ProvenanceTest, ReportNamesTheOriginalSeedAndNotThePlans) {
  const Plan plan = PlanOfAllClients();
  const nlohmann::json data = nlohmann::json::parse(
      PageData(plan, {}, {.seed = 100010, .version = "0.3", .command = "run --plan a.plan"}));
  EXPECT_EQ(data["seed"], "100010");
  EXPECT_EQ(data["release"], "0.3");
  EXPECT_EQ(data["command"], "run --plan a.plan");
  EXPECT_EQ(nlohmann::json::parse(PageData(plan, {}, {}))["seed"], "");
}

// ---- Verdicts and proofs

std::vector<std::string> ProofTexts(std::vector<Event> events, const Violation& violation) {
  events.push_back({.kind = Kind::kVerdict,
                    .what = violation.property(),
                    .evidence = violation.evidence(),
                    .text = violation.what()});
  std::vector<std::string> texts;
  for (const std::size_t position : ProofOf(events)) {
    texts.push_back(events[position].text);
  }
  return texts;
}

TEST(WatchVerdictTest, AMissedPutIsNamedWithTheWatchAndBothRevisions) {
  constexpr NodeId kWatchNode{1};
  constexpr WatchStreamId kStream{4};
  ModelStore store;
  store.KeepHistory();
  std::vector<Event> events;
  for (const std::string value : {"a", "b", "c"}) {
    store.Execute(kv::PutTransaction("k0", value));
    events.push_back(
        {.kind = Kind::kExecute, .number = store.revision().value, .text = "put " + value});
  }
  WatchResponseChecker oracle;
  const auto respond = [&](decltype(WatchResponse::said) body) {
    const WatchResponse response{.stream = kStream, .said = std::move(body)};
    events.push_back(WatchResponded(kWatchNode, response));
    oracle.Responded(kWatchNode, response, {}, store);
  };
  for (const char* key : {"other", "k0"}) {
    const CreateWatch request{.keys = {key}, .start = {2}};
    events.push_back(WatchRequested(kWatchNode, kStream, request));
    oracle.Requested(kStream, request);
  }
  respond(WatchCreated{0, {4}});
  respond(WatchCreated{1, {4}});
  try {
    respond(WatchEvents{
        1,
        {3},
        {std::make_shared<WatchEvent>(WatchEvent{.key_value = store.Find("k0", {3}).value()})}});
    FAIL() << "no violation";
  } catch (const Violation& violation) {
    EXPECT_STREQ(violation.what(),
                 "on node 1, watch 1 of stream 4 missed the put of k0 at revision 2: its next "
                 "event was the put of k0 at revision 3");
    EXPECT_EQ(
        ProofTexts(events, violation),
        (std::vector<std::string>{
            "put a", "put b", "<- stream 4: request to watch \"k0\" from revision 2",
            "-> watch 1 of stream 4: created at revision 4",
            "-> watch 1 of stream 4: 1 event up to revision 3: the put of k0 at revision 3"}));
  }
}

TEST(WatchVerdictTest, EachKindOfMismatchHasItsSentence) {
  const KeyChange put{false, "a", {5}};
  const KeyChange removal{true, "b", {4}};
  EXPECT_EQ(Mismatch(put, std::nullopt, {5}).text,
            "missed the put of a at revision 5: its response ends before that event");
  EXPECT_EQ(Mismatch(put, removal, {5}).text,
            "got the delete of b at revision 4, but was only due events from revision 5 on");
  EXPECT_EQ(Mismatch(put, removal, {3}).text,
            "got the delete of b at revision 4 instead of the put of a at revision 5");
  EXPECT_EQ(Mismatch(std::nullopt, put, {5}).text,
            "got the put of a at revision 5, but was due no further event");
  EXPECT_EQ(Mismatch(put, put, {5}).text,
            "got the put of a at revision 5 with other contents than were committed");
}

TEST(EvidenceTest, CallEvidenceSelectsItsBeginAndEnd) {
  const std::vector<Event> events = {{.kind = Kind::kCall, .number = 1, .text = "begin"},
                                     {.kind = Kind::kNote, .number = 2, .text = "note"},
                                     {.kind = Kind::kNote, .number = 3, .text = "other"},
                                     {.kind = Kind::kCallEnd, .number = 1, .text = "end"}};
  EXPECT_EQ(ProofTexts(events, Violation("progress", "",
                                         {{.kind = Evidence::Kind::kCall, .operation = 1},
                                          {.kind = Evidence::Kind::kNote, .operation = 2}})),
            (std::vector<std::string>{"begin", "note", "end"}));
}

TEST(EvidenceTest, ALostCheckpointIsShownWithTheCrashAndTheStart) {
  const std::vector<Event> events = {{.kind = Kind::kStateEnd, .node = {1}, .text = "checkpoint"},
                                     {.kind = Kind::kLogEnd, .node = {1}, .text = "log"},
                                     {.kind = Kind::kCrash, .node = {1}, .text = "crash"},
                                     {.kind = Kind::kStart, .node = {1}, .text = "start"}};
  EXPECT_EQ(ProofTexts(events, Violation("progress", "",
                                         {{.kind = Evidence::Kind::kStarted, .node = {1}},
                                          {.kind = Evidence::Kind::kStored, .node = {1}}})),
            (std::vector<std::string>{"checkpoint", "log", "crash", "start"}));
}

TEST(EvidenceTest, DefaultsToTheEventsThatTheVerdictNames) {
  const std::vector<Event> events = {{.kind = Kind::kExecute, .number = 7, .text = "revision"},
                                     {.kind = Kind::kSend, .node = {2}, .text = "earlier"},
                                     {.kind = Kind::kSend, .node = {2}, .text = "node"},
                                     {.kind = Kind::kCall, .client = 3, .text = "client"},
                                     {.kind = Kind::kSend, .node = {1}, .text = "other"},
                                     {.kind = Kind::kSend, .node = {1}, .text = "last"}};
  EXPECT_EQ(ProofTexts(events, Violation("progress", "client 3 waits for revision 7 on node 2")),
            (std::vector<std::string>{"revision", "node", "client", "last"}));
}

}  // namespace
}  // namespace lockstep::sim::story
