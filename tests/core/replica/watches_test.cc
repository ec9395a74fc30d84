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
#include "tests/core/kv/open_image.h"

namespace lockstep {
namespace {

using kv::LoggedMachine;
using kv::PutTransaction;

constexpr WatchStreamId kStream = {1};

// Watches of a machine, and what their clients were told.
class Watched : public LoggedMachine {
 public:
  Watched() { SetRules(raft::kRulesKnown); }

  void Ask(const WatchRequest& request, WatchStreamId stream = kStream) {
    watches.Request(stream, request, machine, now);
  }
  void Put(const std::string& key, const std::string& value = "v") {
    Transact(PutTransaction(key, value));
  }
  // What was said since the last time, in words.
  std::vector<std::string> Told() {
    watches.Proceed(machine, now);
    std::vector<std::string> told;
    for (const WatchResponse& answer : watches.TakeResponses()) {
      told.push_back(std::visit([](const auto& said) { return Words(said); }, answer.said));
      on_the_way += answer.bytes;
    }
    return told;
  }

  ValueLoads loads;
  Watches watches{Seconds(600), {}, {}, &loads};
  Instant now = {1};
  std::uint64_t on_the_way = 0;

 private:
  static std::string At(Revision revision) { return " at " + std::to_string(revision.value); }
  static std::string Words(const WatchCreated& said) {
    return std::to_string(said.id) + " created" + At(said.revision);
  }
  static std::string Words(const WatchRefused& said) {
    return "refused " + std::to_string(static_cast<int>(said.reason));
  }
  static std::string Words(const WatchCanceled& said) {
    return std::to_string(said.id) + " canceled" +
           (said.compacted == Revision() ? "" : ", compacted" + At(said.compacted));
  }
  static std::string Words(const WatchProgress& said) {
    return (said.id ? std::to_string(*said.id) : "all") + " told" + At(said.revision);
  }
  static std::string Words(const WatchEvents& said) {
    std::string words = std::to_string(said.id) + ":";
    for (const auto& event : said.events) {
      words += (event->is_delete ? " -" : " +") + event->key_value.key + "." +
               std::to_string(event->key_value.mod_revision.value);
      if (event->previous) words += "(" + std::string(event->previous->value) + ")";
    }
    return words;
  }
};

using Words = std::vector<std::string>;

TEST(WatchesTest, LargeRevisionsWaitWhileTwoStreamsDoNotReadTheirs) {
  Watched w;
  w.Put("large", std::string(5000, 'v'));
  w.Put("small");
  Watches watches(Seconds(600),
                  {.unread_bytes_max = 1000, .large_bytes = 1000, .large_bytes_max = 4000}, {},
                  &w.loads);
  const auto served = [&] {
    watches.Proceed(w.machine, w.now);
    std::vector<std::uint64_t> streams;
    for (const WatchResponse& answer : watches.TakeResponses()) {
      if (std::holds_alternative<WatchEvents>(answer.said)) streams.push_back(answer.stream.value);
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
  watches.End({2});
  EXPECT_EQ(served(), std::vector<std::uint64_t>{4});
}

TEST(WatchesTest, AllStreamsTogetherHaveALimit) {
  Watched w;
  Watches watches(Seconds(600), {.watches_max = 2}, {}, &w.loads);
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

// A walk back would be quadratic. It is made visible: behind the third change of "a" it leads to the past of "b".
TEST(WatchesTest, DoesNotWalkBackOverManyChangesOfOneKeyInOneRevision) {
  Watched w;
  w.Put("a", "right");
  w.Put("b", "wrong");
  const CreateWatch all{.keys = {"a", "b"}, .start = {4}, .with_previous = true};
  CreateWatch deletes = all;
  deletes.without_puts = true;
  w.Ask(all);
  w.Ask(deletes);
  EXPECT_EQ(w.Told(), (Words{"0 created at 3", "1 created at 3"}));

  const kv::Put put{"a", "v"};
  w.Transact({{}, {kv::Put{"b", "v"}, put, put, put, put, kv::Delete{"a"}, put, put}, {}});
  const kv::History& history = w.machine.store().history();
  auto* const of_b = const_cast<kv::Version*>(history.ChangeFrom({{4}, 0}));
  auto* const third = const_cast<kv::Version*>(history.ChangeFrom({{4}, 3}));
  kv::Version* const second = std::exchange(third->older, of_b);

  const std::string events =
      " +a.4(right) +a.4(right) +a.4(right) +a.4(right) -a.4(right) +a.4 +a.4";
  EXPECT_EQ(w.Told(), (Words{"0:" + events, "1: -a.4(right)"}));
  w.Ask(all);
  w.Ask(deletes);
  EXPECT_EQ(w.Told(), (Words{"2 created at 4", "2:" + events, "3 created at 4", "3: -a.4(right)"}));
  third->older = second;
}

TEST(WatchesTest, TellsWhatHappensToItsKeysFromNowOn) {
  Watched w;
  w.Put("a");
  w.Ask(CreateWatch{.keys = {"a"}});
  w.Ask(CreateWatch{.keys = {"a", "c"}, .with_previous = true});
  EXPECT_EQ(w.Told(), (Words{"0 created at 2", "1 created at 2"}));
  w.Put("a", "w");
  w.Put("c");
  EXPECT_EQ(w.Told(), (Words{"0: +a.3", "1: +a.3(v)"}));
  w.Transact({{}, {kv::Put{"b", "1"}, kv::Delete{"a"}}, {}});
  EXPECT_EQ(w.Told(), (Words{"0: -a.5", "1: +b.5 -a.5(w)"}));
}

TEST(WatchesTest, ReadsTheHistoryFirst) {
  Watched w;
  w.Put("a");
  w.Put("b");
  w.Put("a");
  w.Ask(CreateWatch{.keys = {"a"}, .start = {2}});
  w.Ask(CreateWatch{.keys = {"a", std::string(kv::kNoEnd)}, .start = {3}, .without_puts = true});
  EXPECT_EQ(w.Told(), (Words{"0 created at 4", "0: +a.2 +a.4", "1 created at 4"}));
  w.Transact(kv::DeleteTransaction("b"));
  EXPECT_EQ(w.Told(), (Words{"1: -b.5"}));
}

TEST(WatchesTest, WaitsForARevisionThatIsToCome) {
  Watched w;
  w.Ask(CreateWatch{.keys = {"a"}, .start = {4}});
  w.Ask(RequestWatchProgress{});
  EXPECT_EQ(w.Told(), (Words{"0 created at 1"}));
  for (int i = 0; i < 3; ++i) w.Put("a");
  EXPECT_EQ(w.Told(), (Words{"0: +a.4"}));
  w.Ask(RequestWatchProgress{});
  EXPECT_EQ(w.Told(), (Words{"all told at 4"}));
}

TEST(WatchesTest, SaysHowFarItWasCompacted) {
  Watched w;
  for (int i = 0; i < 5; ++i) w.Put("a");
  w.Transact(kv::DeleteTransaction("a"));
  w.Apply(kv::Compact{{7}});
  w.Ask(CreateWatch{.keys = {"a"}, .start = {6}});
  w.Ask(CreateWatch{.keys = {"a"}, .start = {7}});
  EXPECT_EQ(w.Told(),
            (Words{"0 created at 7", "0 canceled, compacted at 7", "1 created at 7", "1: -a.7"}));
  // As long as the client has not canceled it, nobody can say that all was told.
  w.Ask(RequestWatchProgress{});
  EXPECT_EQ(w.Told(), Words());
  w.Ask(CancelWatch{0});
  w.Ask(RequestWatchProgress{});
  EXPECT_EQ(w.Told(), (Words{"0 canceled", "all told at 7"}));
}

TEST(WatchesTest, RefusesWhatCannotBeWatched) {
  Watched w;
  w.Ask(CreateWatch{.id = 5, .keys = {"a"}});
  w.Ask(CreateWatch{.id = 5, .keys = {"a"}});
  w.Ask(CreateWatch{.keys = {"b", "a"}});
  w.Ask(CreateWatch{.keys = {"a"}, .start = {~std::uint64_t{0}}});
  w.Ask(CancelWatch{77});
  EXPECT_EQ(w.Told(), (Words{"5 created at 1", "refused 1", "refused 2", "refused 3"}));
}

TEST(WatchesTest, AClientThatDoesNotReadIsToldLaterAndHarmsNobody) {
  Watched w;
  const WatchStreamId slow = {2};
  w.Ask(CreateWatch{.keys = {"a"}}, slow);
  w.Ask(CreateWatch{.keys = {"a"}});
  w.Told();
  const std::string value(100'000, 'v');
  std::size_t events_of_slow = 0;
  std::uint64_t bytes = 0;
  for (int i = 0; i < 100; ++i) {
    w.Put("a", value);
    w.watches.Proceed(w.machine, w.now);
    for (const WatchResponse& answer : w.watches.TakeResponses()) {
      const auto* news = std::get_if<WatchEvents>(&answer.said);
      ASSERT_NE(news, nullptr);
      if (answer.stream == slow) {
        bytes += answer.bytes;
        events_of_slow += news->events.size();
      } else {
        EXPECT_EQ(news->events.size(), 1u);
        w.watches.Taken(answer.stream, answer.bytes);
      }
    }
  }
  EXPECT_LT(events_of_slow, 40u);
  while (bytes > 0) {
    w.watches.Taken(slow, std::exchange(bytes, 0));
    w.watches.Proceed(w.machine, w.now);
    for (const WatchResponse& answer : w.watches.TakeResponses()) {
      bytes += answer.bytes;
      events_of_slow += std::get<WatchEvents>(answer.said).events.size();
    }
  }
  EXPECT_EQ(events_of_slow, 100u);
}

TEST(WatchesTest, AKeyWithMuchHistoryIsToldInParts) {
  Watched w;
  constexpr std::size_t kPuts = 5000;
  w.Put("a", std::string(3 << 20, 'v'));
  for (std::size_t i = 1; i < kPuts; ++i) {
    w.Put("a", std::string(500, 'v'));
  }
  w.Ask(CreateWatch{.keys = {"a"}, .start = {2}});
  std::size_t events = 0;
  std::size_t answers = 0;
  for (int turns = 0; events < kPuts && turns < 100; ++turns) {
    w.watches.Proceed(w.machine, w.now);
    for (const WatchResponse& answer : w.watches.TakeResponses()) {
      w.watches.Taken(answer.stream, answer.bytes);
      if (const auto* news = std::get_if<WatchEvents>(&answer.said)) {
        EXPECT_TRUE(news->events.size() == 1 || answer.bytes < 2 << 20);
        EXPECT_EQ(news->events.front()->key_value.mod_revision.value, events + 2);
        events += news->events.size();
        ++answers;
      }
    }
  }
  EXPECT_EQ(events, kPuts);
  EXPECT_GE(answers, 4u);
}

TEST(WatchesTest, TellsOfSilenceWhoWantsToKnow) {
  Watched w;
  w.Ask(CreateWatch{.keys = {"a"}, .tells_progress = true});
  w.Ask(CreateWatch{.keys = {"b"}});
  w.Put("b");
  w.Told();
  EXPECT_EQ(w.watches.next_deadline(), w.now + Seconds(600));
  w.now = w.now + Seconds(599);
  EXPECT_EQ(w.Told(), Words());
  w.now = w.now + Seconds(1);
  EXPECT_EQ(w.Told(), (Words{"0 told at 2"}));
}

TEST(WatchesTest, ReportsProgressWhenCompactionPassesAQuietWatch) {
  Watched w;
  w.Ask(CreateWatch{.keys = {"a"}, .tells_progress = true});
  w.Ask(CreateWatch{.keys = {"c"}});
  for (int i = 0; i < 3; ++i) w.Put("b");
  w.Told();
  w.Apply(kv::Compact{{2}});
  EXPECT_EQ(w.Told(), Words()) << "it can still resume from revision 2";
  w.Apply(kv::Compact{{3}});
  EXPECT_EQ(w.Told(), Words()) << "the watches are checked once a second at most";
  EXPECT_EQ(w.watches.next_deadline(), w.now + Seconds(1));
  w.now = w.now + Seconds(1);
  EXPECT_EQ(w.Told(), (Words{"0 told at 4"}));
  EXPECT_EQ(w.watches.next_deadline(), w.now + Seconds(600));
}

TEST(WatchesTest, GoesOnAcrossASnapshot) {
  Watched w;
  w.Ask(CreateWatch{.keys = {"a"}});
  w.Put("a");
  w.Told();
  for (int i = 0; i < 3; ++i) w.Put("a");
  std::optional<kv::Machine> installed = kv::Machine::FromImage(w.machine.ToImage());
  ASSERT_TRUE(installed.has_value());
  w.machine = *std::move(installed);
  w.watches.Installed(w.machine);
  EXPECT_EQ(w.Told(), (Words{"0: +a.3 +a.4 +a.5"}));
  w.Put("a");
  EXPECT_EQ(w.Told(), (Words{"0: +a.6"}));
}

// One thing that happens: a transaction, or a request of a client, or that a client has read.
struct Happening {
  kv::Transaction transaction;
  std::optional<CreateWatch> create;
  bool is_read = false;
  bool asks_progress = false;
};

rc::Gen<Happening> AnyHappening() {
  const auto create =
      rc::gen::map(rc::gen::tuple(kv::AnyKeyRange(), kv::FewRevisions(), rc::gen::arbitrary<bool>(),
                                  rc::gen::arbitrary<bool>()),
                   [](const std::tuple<kv::KeyRange, Revision, bool, bool>& parts) {
                     return std::optional(CreateWatch{.keys = std::get<0>(parts),
                                                      .start = std::get<1>(parts),
                                                      .without_puts = std::get<2>(parts),
                                                      .with_previous = std::get<3>(parts)});
                   });
  return rc::gen::build<Happening>(
      rc::gen::set(&Happening::transaction, kv::AnyTransaction()),
      rc::gen::set(&Happening::create,
                   rc::gen::weightedOneOf<std::optional<CreateWatch>>(
                       {{3, rc::gen::just(std::optional<CreateWatch>())}, {1, create}})),
      rc::gen::set(&Happening::is_read), rc::gen::set(&Happening::asks_progress));
}

// Filter, order, once, and nothing left out; and all that was told when that is said.
RC_GTEST_PROP(WatchesProperty, TellEveryChangeOnceAndInOrder, ()) {
  const auto happenings = *rc::gen::container<std::vector<Happening>>(AnyHappening());
  Watched w;
  std::map<WatchId, CreateWatch> asked;
  std::map<WatchId, std::vector<std::pair<kv::RowId, std::string>>> told;
  std::vector<CreateWatch> creating;
  const auto is_told = [&](WatchId id, Revision until) {
    const CreateWatch& watch = asked.at(id);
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
    for (const auto& each : told[id]) {
      if (each.first.revision <= until) until_then.push_back(each);
    }
    return until_then.size() == expected.size() &&
           std::equal(expected.begin(), expected.end(), until_then.begin(),
                      [](const auto& a, const auto& b) {
                        return a.first.revision == b.first.revision && a.second == b.second;
                      });
  };
  std::uint64_t on_the_way = 0;
  const auto hear = [&] {
    w.watches.Proceed(w.machine, w.now);
    for (const WatchResponse& answer : w.watches.TakeResponses()) {
      on_the_way += answer.bytes;
      if (const auto* created = std::get_if<WatchCreated>(&answer.said)) {
        asked[created->id] = creating.front();
        if (creating.front().start == Revision()) {
          asked[created->id].start = created->revision.Next();
        }
        creating.erase(creating.begin());
      } else if (std::holds_alternative<WatchRefused>(answer.said)) {
        creating.erase(creating.begin());
      } else if (const auto* news = std::get_if<WatchEvents>(&answer.said)) {
        for (const auto& event : news->events) {
          told[news->id].emplace_back(kv::RowId{event->key_value.mod_revision, 0},
                                      event->key_value.key);
        }
        RC_ASSERT(is_told(news->id, news->revision));
      } else if (const auto* progress = std::get_if<WatchProgress>(&answer.said)) {
        for (const auto& [id, watch] : asked) RC_ASSERT(is_told(id, progress->revision));
      }
    }
  };
  for (const Happening& happening : happenings) {
    w.Transact(happening.transaction);
    if (happening.create) {
      creating.push_back(*happening.create);
      w.Ask(*happening.create);
    }
    if (happening.asks_progress) w.Ask(RequestWatchProgress{});
    hear();
    if (happening.is_read) w.watches.Taken(kStream, std::exchange(on_the_way, 0));
  }
  w.watches.Taken(kStream, on_the_way);
  hear();
  for (const auto& [id, watch] : asked) RC_ASSERT(is_told(id, w.machine.revision()));
}

}  // namespace
}  // namespace lockstep
