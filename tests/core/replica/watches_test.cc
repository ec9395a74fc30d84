#include "core/replica/watches.h"

#include <gtest/gtest.h>
#include <rapidcheck.h>
#include <rapidcheck/gtest.h>

#include <map>
#include <ostream>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "core/kv/command/requests.h"
#include "tests/core/kv/generators.h"
#include "tests/core/kv/log.h"
#include "tests/core/kv/parsed_image.h"

namespace lockstep {
namespace {

using kv::LoggedMachine;
using kv::PutTransaction;

constexpr WatchStreamId kStream = {1};

// A state machine with watches.
class WatchedMachine : public LoggedMachine {
 public:
  WatchedMachine() { SetRules(raft::kRulesKnown); }

  void Send(const WatchRequest& request, WatchStreamId stream = kStream) {
    watches.Request(stream, request, machine, now);
  }
  void Put(const std::string& key, const std::string& value = "v") {
    Transact(PutTransaction(key, value));
  }
  // Returns the responses since the last call, as text.
  std::vector<std::string> Poll() {
    watches.Proceed(machine, now);
    std::vector<std::string> delivered;
    for (const WatchResponse& response : watches.TakeResponses()) {
      delivered.push_back(
          std::visit([](const auto& body) { return Describe(body); }, response.said));
    }
    return delivered;
  }

  ValueLoads loads;
  MemoryLedger ledger;
  Watches watches{Seconds(600), {}, {}, &loads, &ledger};
  Instant now = {1};

 private:
  static std::string At(Revision revision) { return " at " + std::to_string(revision.value); }
  static std::string Describe(const WatchCreated& body) {
    return std::to_string(body.id) + " created" + At(body.revision);
  }
  static std::string Describe(const WatchRefused& body) {
    return "refused " + std::to_string(static_cast<int>(body.reason));
  }
  static std::string Describe(const WatchCanceled& body) {
    return std::to_string(body.id) + " canceled" +
           (body.compacted == Revision() ? "" : ", compacted" + At(body.compacted));
  }
  static std::string Describe(const WatchProgress& body) {
    return (body.id ? std::to_string(*body.id) : "all") + " progress" + At(body.revision);
  }
  static std::string Describe(const WatchEvents& body) {
    std::string text = std::to_string(body.id) + ":";
    for (const auto& event : body.events) {
      text += (event->is_delete ? " -" : " +") + event->key_value.key + "." +
              std::to_string(event->key_value.mod_revision.value);
      if (event->previous) text += "(" + std::string(event->previous->value) + ")";
    }
    return text;
  }
};

using Responses = std::vector<std::string>;

TEST(WatchesTest, LargeRevisionsWaitWhileTwoStreamsDoNotReadTheirs) {
  WatchedMachine w;
  w.Put("large", std::string(5000, 'v'));
  w.Put("small");
  Watches watches(Seconds(600),
                  {.unread_bytes_max = 1000, .large_bytes = 1000, .large_bytes_max = 4000}, {},
                  &w.loads, &w.ledger);
  const auto served = [&] {
    watches.Proceed(w.machine, w.now);
    std::vector<std::uint64_t> streams;
    for (const WatchResponse& response : watches.TakeResponses()) {
      if (std::holds_alternative<WatchEvents>(response.said))
        streams.push_back(response.stream.value);
    }
    return streams;
  };
  for (std::uint64_t stream = 1; stream <= 5; ++stream) {
    const CreateWatch create{.keys = {stream == 5 ? "small" : "large"}, .start = {1}};
    watches.Request({stream}, create, w.machine, w.now);
  }
  EXPECT_EQ(served(), (std::vector<std::uint64_t>{1, 2, 5}));
  EXPECT_EQ(watches.next_deadline(), Instant::Never());
  watches.Taken({1}, 10'000);
  EXPECT_EQ(served(), std::vector<std::uint64_t>{3});
  EXPECT_TRUE(watches.has_starved_watch());
  watches.End({2});
  EXPECT_EQ(served(), std::vector<std::uint64_t>{4});
  EXPECT_FALSE(watches.has_starved_watch());

  watches.Request({6}, CreateWatch{.keys = {"large"}, .start = {1}}, w.machine, w.now);
  EXPECT_TRUE(watches.has_starved_watch());
  watches.End({6});
  EXPECT_FALSE(watches.has_starved_watch());
}

TEST(WatchesTest, StreamThatPausesAfterItsLargeResponseDelaysNoOther) {
  WatchedMachine w;
  w.Put("large", std::string(5000, 'v'));
  Watches watches(Seconds(600),
                  {.unread_bytes_max = 1000, .large_bytes = 1000, .large_bytes_max = 4000}, {},
                  &w.loads, &w.ledger);
  std::uint64_t first_bytes = 0;
  for (std::uint64_t stream = 1; stream <= 3; ++stream) {
    watches.Request({stream}, CreateWatch{.keys = {"large"}, .start = {1}}, w.machine, w.now);
    for (const WatchResponse& response : watches.TakeResponses()) {
      first_bytes += stream == 1 ? response.bytes : 0;
    }
  }
  for (int i = 0; i < 100; ++i) {
    watches.Request({1}, CreateWatch{.keys = {"other"}}, w.machine, w.now);
  }
  watches.Taken({1}, first_bytes - 1);
  EXPECT_TRUE(watches.has_starved_watch());
  watches.Taken({1}, 1);
  EXPECT_FALSE(watches.has_starved_watch());
}

TEST(WatchesTest, PausedStreamsHoldLittleAndLoseNothing) {
  constexpr std::uint64_t kStreams = 100;
  WatchedMachine w;
  MemoryLedger ledger(16 << 20, 0);
  Watches watches(Seconds(600), {}, {}, &w.loads, &ledger);
  std::vector<std::size_t> events(kStreams);
  // Stream 0 always reads.
  const auto deliver = [&] {
    watches.Proceed(w.machine, w.now);
    for (const WatchResponse& response : watches.TakeResponses()) {
      if (const auto* batch = std::get_if<WatchEvents>(&response.said))
        events[response.stream.value] += batch->events.size();
    }
    watches.Taken({0}, UINT64_MAX);
  };
  for (std::uint64_t stream = 0; stream < kStreams; ++stream) {
    watches.Request({stream}, CreateWatch{.keys = {"k"}}, w.machine, w.now);
  }
  for (std::size_t puts = 1; puts <= 50; ++puts) {
    w.Put("k", std::string(10'000, 'v'));
    deliver();
    ASSERT_EQ(events[0], puts);
  }
  EXPECT_LT(ledger.used(MemoryAccount::kEvents), kStreams * 30'000);
  for (int round = 0; round < 50; ++round) {
    for (std::uint64_t stream = 0; stream < kStreams; ++stream) watches.Taken({stream}, UINT64_MAX);
    deliver();
  }
  EXPECT_EQ(events, std::vector<std::size_t>(kStreams, 50));
  EXPECT_EQ(ledger.used(MemoryAccount::kEvents), 0U);
}

TEST(WatchesTest, WatchThatWaitsForItsOwnStreamIsNotStarved) {
  WatchedMachine w;
  w.Put("large", std::string(5000, 'v'));
  Watches watches(Seconds(600),
                  {.unread_bytes_max = 8000, .large_bytes = 1000, .large_bytes_max = 4000}, {},
                  &w.loads, &w.ledger);
  const auto create = [&](std::uint64_t stream) {
    watches.Request({stream}, CreateWatch{.keys = {"large"}, .start = {1}}, w.machine, w.now);
    return watches.TakeResponses().size();
  };
  ASSERT_EQ(create(1), 2U);
  ASSERT_EQ(create(2), 2U);
  ASSERT_EQ(create(2), 1U);  // its event waits
  EXPECT_FALSE(watches.has_starved_watch());
  ASSERT_EQ(create(3), 1U);
  EXPECT_TRUE(watches.has_starved_watch());
}

TEST(WatchesTest, RevisionOfACreationDoesNotArriveAheadOfALargeBacklog) {
  WatchedMachine w;
  w.Put("small", std::string(100'000, 'v'));
  w.Put("large", std::string(WatchLimits().large_bytes, 'v'));
  w.Put("other");
  w.Send(CreateWatch{.keys = {"small"}, .start = {2}});
  const std::vector<WatchResponse> together = w.watches.TakeResponses();
  ASSERT_EQ(together.size(), 2U);
  EXPECT_EQ(std::get<WatchCreated>(together[0].said).revision, Revision{4});

  w.Send(CreateWatch{.keys = {"large"}, .start = {3}});
  EXPECT_EQ(w.Poll(), (std::vector<std::string>{"1 created at 2", "1: +large.3"}));
  w.Send(CreateWatch{.keys = {"large"}});
  EXPECT_EQ(w.Poll(), (std::vector<std::string>{"2 created at 4"}));
}

TEST(WatchesTest, AllStreamsTogetherHaveALimit) {
  WatchedMachine w;
  Watches watches(Seconds(600), {.watches_max = 2}, {}, &w.loads, &w.ledger);
  const auto is_created = [&](std::uint64_t stream) {
    watches.Request({stream}, CreateWatch{.keys = {"a"}}, w.machine, w.now);
    return std::holds_alternative<WatchCreated>(watches.TakeResponses().at(0).said);
  };
  EXPECT_TRUE(is_created(1));
  EXPECT_TRUE(is_created(2));
  EXPECT_FALSE(is_created(3));
  watches.End({1});
  EXPECT_TRUE(is_created(3));
}

TEST(WatchesTest, WaitersLeaveRoomForTheWatchesOfClients) {
  WatchedMachine w;
  Watches watches(Seconds(600), {.watches_max = 16}, {}, &w.loads, &w.ledger);
  std::uint64_t stream = 0;
  const auto count_created = [&](const CreateWatch& create) {
    int created = 0;
    for (int i = 0; i < 20; ++i) {
      watches.Request({++stream}, create, w.machine, w.now);
      created += std::holds_alternative<WatchCreated>(watches.TakeResponses().at(0).said) ? 1 : 0;
    }
    return created;
  };
  EXPECT_EQ(count_created({.keys = {"a"}, .is_for_waiter = true}), 14);
  EXPECT_EQ(count_created({.keys = {"a"}}), 2);
}

// A walk back would be quadratic. To expose one, the test links the third change of "a" to the history of "b".
TEST(WatchesTest, DoesNotWalkBackOverManyChangesOfOneKeyInOneRevision) {
  WatchedMachine w;
  w.Put("a", "right");
  w.Put("b", "wrong");
  const CreateWatch all{.keys = {"a", "c"}, .start = {4}, .with_previous = true};
  CreateWatch deletes = all;
  deletes.without_puts = true;
  w.Send(all);
  w.Send(deletes);
  EXPECT_EQ(w.Poll(), (Responses{"0 created at 3", "1 created at 3"}));

  const kv::Put put{"a", "v"};
  w.Transact({{}, {kv::Put{"b", "v"}, put, put, put, put, kv::Delete{"a"}, put, put}, {}});
  const kv::History& history = w.machine.store().history();
  auto* const of_b = const_cast<kv::Version*>(history.ChangeFrom({{4}, 0}));
  auto* const third = const_cast<kv::Version*>(history.ChangeFrom({{4}, 3}));
  kv::Version* const second = std::exchange(third->older, of_b);

  const std::string events =
      " +b.4(wrong) +a.4(right) +a.4(right) +a.4(right) +a.4(right) -a.4(right) +a.4 +a.4";
  EXPECT_EQ(w.Poll(), (Responses{"0:" + events, "1: -a.4(right)"}));
  w.Send(all);
  w.Send(deletes);
  EXPECT_EQ(w.Poll(),
            (Responses{"2 created at 4", "2:" + events, "3 created at 4", "3: -a.4(right)"}));
  third->older = second;
}

TEST(WatchesTest, DeliversNewEventsForItsKeys) {
  WatchedMachine w;
  w.Put("a");
  w.Send(CreateWatch{.keys = {"a"}});
  w.Send(CreateWatch{.keys = {"a", "c"}, .with_previous = true});
  EXPECT_EQ(w.Poll(), (Responses{"0 created at 2", "1 created at 2"}));
  w.Put("a", "w");
  w.Put("c");
  EXPECT_EQ(w.Poll(), (Responses{"0: +a.3", "1: +a.3(v)"}));
  w.Transact({{}, {kv::Put{"b", "1"}, kv::Delete{"a"}}, {}});
  EXPECT_EQ(w.Poll(), (Responses{"0: -a.5", "1: +b.5 -a.5(w)"}));
}

TEST(WatchesTest, ReadsTheHistoryFirst) {
  WatchedMachine w;
  w.Put("a");
  w.Put("b");
  w.Put("a");
  w.Send(CreateWatch{.keys = {"a"}, .start = {2}});
  w.Send(CreateWatch{.keys = {"a", std::string(kv::kNoEnd)}, .start = {3}, .without_puts = true});
  EXPECT_EQ(w.Poll(), (Responses{"0 created at 4", "0: +a.2 +a.4", "1 created at 4"}));
  w.Transact(kv::DeleteTransaction("b"));
  EXPECT_EQ(w.Poll(), (Responses{"1: -b.5"}));
}

TEST(WatchesTest, WaitsForAFutureRevision) {
  WatchedMachine w;
  w.Send(CreateWatch{.keys = {"a"}, .start = {4}});
  w.Send(RequestWatchProgress{});
  EXPECT_EQ(w.Poll(), (Responses{"0 created at 1"}));
  for (int i = 0; i < 3; ++i) w.Put("a");
  EXPECT_EQ(w.Poll(), (Responses{"0: +a.4"}));
  w.Send(RequestWatchProgress{});
  EXPECT_EQ(w.Poll(), (Responses{"all progress at 4"}));
}

TEST(WatchesTest, ReportsTheCompactedRevision) {
  WatchedMachine w;
  for (int i = 0; i < 5; ++i) w.Put("a");
  w.Transact(kv::DeleteTransaction("a"));
  w.Apply(kv::Compact{{7}});
  w.Send(CreateWatch{.keys = {"a"}, .start = {6}});
  w.Send(CreateWatch{.keys = {"a"}, .start = {7}});
  EXPECT_EQ(w.Poll(), (Responses{"0 created at 7", "0 canceled, compacted at 7", "1 created at 7",
                                 "1: -a.7"}));
  // The stream reports no progress until the client has canceled the compacted watch.
  w.Send(RequestWatchProgress{});
  EXPECT_EQ(w.Poll(), Responses());
  w.Send(CancelWatch{0});
  w.Send(RequestWatchProgress{});
  EXPECT_EQ(w.Poll(), (Responses{"0 canceled", "all progress at 7"}));
}

TEST(WatchesTest, RefusesInvalidRequests) {
  WatchedMachine w;
  w.Send(CreateWatch{.id = 5, .keys = {"a"}});
  w.Send(CreateWatch{.id = 5, .keys = {"a"}});
  w.Send(CreateWatch{.keys = {"b", "a"}});
  w.Send(CreateWatch{.keys = {"a"}, .start = {~std::uint64_t{0}}});
  w.Send(CancelWatch{77});
  EXPECT_EQ(w.Poll(), (Responses{"5 created at 1", "refused 1", "refused 2", "refused 3"}));
}

TEST(WatchesTest, ASlowClientCatchesUpLaterAndDelaysNoOther) {
  WatchedMachine w;
  const WatchStreamId slow = {2};
  w.Send(CreateWatch{.keys = {"a"}}, slow);
  w.Send(CreateWatch{.keys = {"a"}});
  w.Poll();
  const std::string value(100'000, 'v');
  std::size_t events_of_slow = 0;
  std::uint64_t bytes = 0;
  for (int i = 0; i < 100; ++i) {
    w.Put("a", value);
    w.watches.Proceed(w.machine, w.now);
    for (const WatchResponse& response : w.watches.TakeResponses()) {
      const auto* batch = std::get_if<WatchEvents>(&response.said);
      ASSERT_NE(batch, nullptr);
      if (response.stream == slow) {
        bytes += response.bytes;
        events_of_slow += batch->events.size();
      } else {
        EXPECT_EQ(batch->events.size(), 1u);
        w.watches.Taken(response.stream, response.bytes);
      }
    }
  }
  EXPECT_LT(events_of_slow, 40u);
  while (bytes > 0) {
    w.watches.Taken(slow, std::exchange(bytes, 0));
    w.watches.Proceed(w.machine, w.now);
    for (const WatchResponse& response : w.watches.TakeResponses()) {
      bytes += response.bytes;
      events_of_slow += std::get<WatchEvents>(response.said).events.size();
    }
  }
  EXPECT_EQ(events_of_slow, 100u);
}

TEST(WatchesTest, ALongHistoryIsSplitIntoSeveralResponses) {
  WatchedMachine w;
  constexpr std::size_t kPuts = 5000;
  w.Put("a", std::string(3 << 20, 'v'));
  for (std::size_t i = 1; i < kPuts; ++i) {
    w.Put("a", std::string(500, 'v'));
  }
  w.Send(CreateWatch{.keys = {"a"}, .start = {2}});
  std::size_t events = 0;
  std::size_t responses = 0;
  for (int turns = 0; events < kPuts && turns < 100; ++turns) {
    w.watches.Proceed(w.machine, w.now);
    for (const WatchResponse& response : w.watches.TakeResponses()) {
      w.watches.Taken(response.stream, response.bytes);
      if (const auto* batch = std::get_if<WatchEvents>(&response.said)) {
        EXPECT_TRUE(batch->events.size() == 1 || response.bytes < 2 << 20);
        EXPECT_EQ(batch->events.front()->key_value.mod_revision.value, events + 2);
        events += batch->events.size();
        ++responses;
      }
    }
  }
  EXPECT_EQ(events, kPuts);
  EXPECT_GE(responses, 4u);
}

TEST(WatchesTest, SendsPeriodicProgressOnlyIfRequested) {
  WatchedMachine w;
  w.Send(CreateWatch{.keys = {"a"}, .tells_progress = true});
  w.Send(CreateWatch{.keys = {"b"}});
  w.Put("b");
  w.Poll();
  EXPECT_EQ(w.watches.next_deadline(), w.now + Seconds(600));
  w.now = w.now + Seconds(599);
  EXPECT_EQ(w.Poll(), Responses());
  w.now = w.now + Seconds(1);
  EXPECT_EQ(w.Poll(), (Responses{"0 progress at 2"}));
}

TEST(WatchesTest, ReportsProgressWhenCompactionPassesAnIdleWatch) {
  WatchedMachine w;
  w.Send(CreateWatch{.keys = {"a"}, .tells_progress = true});
  w.Send(CreateWatch{.keys = {"c"}});
  for (int i = 0; i < 3; ++i) w.Put("b");
  w.Poll();
  w.Apply(kv::Compact{{2}});
  EXPECT_EQ(w.Poll(), Responses()) << "it can still resume from revision 2";
  w.Apply(kv::Compact{{3}});
  EXPECT_EQ(w.Poll(), Responses()) << "the watches are checked once a second at most";
  EXPECT_EQ(w.watches.next_deadline(), w.now + Seconds(1));
  w.now = w.now + Seconds(1);
  EXPECT_EQ(w.Poll(), (Responses{"0 progress at 4"}));
  EXPECT_EQ(w.watches.next_deadline(), w.now + Seconds(600));
}

TEST(WatchesTest, ContinuesAcrossASnapshot) {
  WatchedMachine w;
  w.Send(CreateWatch{.keys = {"a"}});
  w.Put("a");
  w.Poll();
  for (int i = 0; i < 3; ++i) w.Put("a");
  std::optional<kv::Machine> installed = kv::Machine::FromImage(w.machine.ToImage());
  ASSERT_TRUE(installed.has_value());
  w.machine = *std::move(installed);
  w.watches.Installed(w.machine);
  EXPECT_EQ(w.Poll(), (Responses{"0: +a.3 +a.4 +a.5"}));
  w.Put("a");
  EXPECT_EQ(w.Poll(), (Responses{"0: +a.6"}));
}

TEST(WatchesTest, WatchesMayEndAtAnyPauseOfAFanOut) {
  for (int pauses = 0; pauses <= 10; ++pauses) {
    WatchedMachine w;
    Watches watches(Seconds(600), {}, {.slice = 1}, &w.loads, &w.ledger);
    for (std::uint64_t stream = 1; stream <= 3; ++stream) {
      watches.Request({stream}, CreateWatch{.keys = {"a"}}, w.machine, w.now);
    }
    w.Put("a");
    w.Put("a");
    const auto step = [&] {
      watches.RenewSlices();
      watches.Proceed(w.machine, w.now);
    };
    for (int i = 0; i < pauses; ++i) step();
    watches.TakeResponses();
    watches.End({2});
    for (step(); watches.is_fanning_out();) step();
    std::map<std::uint64_t, std::size_t> events;
    for (const WatchResponse& response : watches.TakeResponses()) {
      events[response.stream.value] += std::get<WatchEvents>(response.said).events.size();
    }
    EXPECT_FALSE(events.contains(2)) << pauses;
    EXPECT_EQ(events[3], 2U) << pauses;
  }
}

// Many watches that resume behind the changes of other keys.
class ResumedWatchesTest : public testing::Test {
 protected:
  static constexpr std::uint64_t kWatches = 500;
  static constexpr std::uint64_t kChanges = 10'000;

  void PutKeys(const std::string& prefix, std::uint64_t count) {
    for (std::uint64_t i = 0; i < count; ++i) w_.Put(prefix + std::to_string(i));
  }
  // Runs the watches until they wait for their clients, who then read.
  void Serve(Watches& watches) {
    do {
      watches.Proceed(w_.machine, w_.now);
      const kv::Effort effort = watches.RenewSlices();
      EXPECT_LT(effort.units, kSlice + 100);
      units_ += effort.units;
    } while (watches.next_deadline() != Instant::Never());
    for (const WatchResponse& response : watches.TakeResponses()) {
      if (const auto* batch = std::get_if<WatchEvents>(&response.said)) {
        events_ += batch->events.size();
      }
      watches.Taken(response.stream, response.bytes);
    }
  }

  static constexpr std::uint64_t kSlice = 1024;
  WatchedMachine w_;
  std::uint64_t units_ = 0;
  std::uint64_t events_ = 0;
};

TEST_F(ResumedWatchesTest, SmallRangesCostTheirOwnChanges) {
  PutKeys("other/", kChanges);
  PutKeys("w/", kWatches);
  Watches watches(Seconds(600), {}, {.slice = kSlice}, &w_.loads, &w_.ledger);
  for (std::uint64_t i = 0; i < kWatches; ++i) {
    const std::string key = "w/" + std::to_string(i);
    watches.Request(kStream, CreateWatch{.keys = {key, key + "/"}, .start = {2}}, w_.machine,
                    w_.now);
  }
  Serve(watches);
  EXPECT_EQ(events_, kWatches);
  EXPECT_LT(units_, 10 * kWatches);
}

TEST_F(ResumedWatchesTest, LargeRangesShareAScanAcrossStreamsAndTime) {
  PutKeys("w/", kChanges);
  const Revision start = w_.machine.revision();
  PutKeys("other/", kChanges);
  Watches watches(Seconds(600), {}, {.slice = kSlice}, &w_.loads, &w_.ledger);
  for (std::uint64_t stream = 1; stream <= kWatches; ++stream) {
    watches.Request({stream}, CreateWatch{.keys = {"w/", "w0"}, .start = start}, w_.machine,
                    w_.now);
    Serve(watches);
    watches.End({stream});
  }
  EXPECT_EQ(events_, kWatches);
  EXPECT_LT(units_, 30 * kChanges);

  // The index counts as memory until a compaction or a snapshot drops it.
  EXPECT_GT(watches.bytes(), 2 * kChanges);
  w_.Apply(kv::Compact{{start.value + kChanges / 2}});
  Serve(watches);
  EXPECT_LT(watches.bytes(), 2 * kChanges);
  watches.Installed(w_.machine);
  EXPECT_EQ(watches.bytes(), 0U);
}

TEST_F(ResumedWatchesTest, SlowClientsThatKeepFallingBehindShareAScan) {
  PutKeys("w/", kChanges / 2);
  Watches watches(Seconds(600), {.unread_bytes_max = 1}, {.slice = kSlice}, &w_.loads, &w_.ledger);
  for (std::uint64_t stream = 1; stream <= kWatches; ++stream) {
    watches.Request({stream}, CreateWatch{.keys = {"w/", "w0"}}, w_.machine, w_.now);
  }
  constexpr std::uint64_t kRounds = 10;
  for (std::uint64_t round = 0; round < kRounds; ++round) {
    w_.Put("w/0");
    watches.Proceed(w_.machine, w_.now);
    while (watches.is_fanning_out()) {
      units_ += watches.RenewSlices().units;
      watches.Proceed(w_.machine, w_.now);
    }
    units_ += watches.RenewSlices().units;
    PutKeys("other/", kChanges / kRounds);
    Serve(watches);
  }
  for (std::uint64_t round = 0; round < kRounds; ++round) Serve(watches);
  EXPECT_EQ(events_, kRounds * kWatches);
  EXPECT_LT(units_, 60 * kChanges);
}

// One step of the property test: a transaction, after which the client may send requests and read its responses.
struct WatchStep {
  kv::Transaction transaction;
  std::optional<CreateWatch> create;
  bool is_read = false;
  bool requests_progress = false;
};

rc::Gen<WatchStep> AnyWatchStep() {
  const auto create =
      rc::gen::map(rc::gen::tuple(kv::AnyKeyRange(), kv::FewRevisions(), rc::gen::arbitrary<bool>(),
                                  rc::gen::arbitrary<bool>()),
                   [](const std::tuple<kv::KeyRange, Revision, bool, bool>& fields) {
                     return std::optional(CreateWatch{.keys = std::get<0>(fields),
                                                      .start = std::get<1>(fields),
                                                      .without_puts = std::get<2>(fields),
                                                      .with_previous = std::get<3>(fields)});
                   });
  return rc::gen::build<WatchStep>(
      rc::gen::set(&WatchStep::transaction, kv::AnyTransaction()),
      rc::gen::set(&WatchStep::create,
                   rc::gen::weightedOneOf<std::optional<CreateWatch>>(
                       {{3, rc::gen::just(std::optional<CreateWatch>())}, {1, create}})),
      rc::gen::set(&WatchStep::is_read), rc::gen::set(&WatchStep::requests_progress));
}

// A watch delivers exactly the matching events, in order, and never reports a revision ahead of them.
RC_GTEST_PROP(WatchesProperty, DeliversEveryChangeOnceAndInOrder, ()) {
  const auto steps = *rc::gen::container<std::vector<WatchStep>>(AnyWatchStep());
  WatchedMachine w;
  std::map<WatchId, CreateWatch> requested;
  std::map<WatchId, std::vector<std::pair<kv::RowId, std::string>>> delivered;
  std::vector<CreateWatch> creating;
  const auto is_delivered = [&](WatchId id, Revision until) {
    const CreateWatch& watch = requested.at(id);
    std::vector<std::pair<kv::RowId, std::string>> expected;
    const kv::Version* change = w.machine.store().history().ChangeFrom({Revision{1}, 0});
    for (; change != nullptr; change = kv::Versions::Next(change)) {
      const std::string key(change->key->key());
      const bool is_in =
          watch.keys.end.empty()
              ? key == watch.keys.key
              : key >= watch.keys.key && (watch.keys.end == kv::kNoEnd || key < watch.keys.end);
      if (is_in && change->revision() >= watch.start && change->revision() <= until &&
          (change->is_delete() || !watch.without_puts)) {
        expected.emplace_back(change->id(), key);
      }
    }
    std::vector<std::pair<kv::RowId, std::string>> until_then;
    for (const auto& each : delivered[id]) {
      if (each.first.revision <= until) until_then.push_back(each);
    }
    return until_then.size() == expected.size() &&
           std::equal(expected.begin(), expected.end(), until_then.begin(),
                      [](const auto& a, const auto& b) {
                        return a.first.revision == b.first.revision && a.second == b.second;
                      });
  };
  std::uint64_t unread_bytes = 0;
  const auto receive = [&] {
    w.watches.Proceed(w.machine, w.now);
    for (const WatchResponse& response : w.watches.TakeResponses()) {
      unread_bytes += response.bytes;
      if (const auto* created = std::get_if<WatchCreated>(&response.said)) {
        requested[created->id] = creating.front();
        if (creating.front().start == Revision()) {
          requested[created->id].start = created->revision.Next();
        }
        creating.erase(creating.begin());
      } else if (std::holds_alternative<WatchRefused>(response.said)) {
        creating.erase(creating.begin());
      } else if (const auto* batch = std::get_if<WatchEvents>(&response.said)) {
        for (const auto& event : batch->events) {
          delivered[batch->id].emplace_back(kv::RowId{event->key_value.mod_revision, 0},
                                            event->key_value.key);
        }
        RC_ASSERT(is_delivered(batch->id, batch->revision));
      } else if (const auto* progress = std::get_if<WatchProgress>(&response.said)) {
        for (const auto& [id, watch] : requested) RC_ASSERT(is_delivered(id, progress->revision));
      }
    }
  };
  for (const WatchStep& step : steps) {
    w.Transact(step.transaction);
    if (step.create) {
      creating.push_back(*step.create);
      w.Send(*step.create);
    }
    if (step.requests_progress) w.Send(RequestWatchProgress{});
    receive();
    if (step.is_read) w.watches.Taken(kStream, std::exchange(unread_bytes, 0));
  }
  w.watches.Taken(kStream, unread_bytes);
  receive();
  for (const auto& [id, watch] : requested) RC_ASSERT(is_delivered(id, w.machine.revision()));
}

}  // namespace
}  // namespace lockstep
