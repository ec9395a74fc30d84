// What heals by itself is found all the same: what is sent in vain, leaders that are deposed for
// nothing, and a majority that does not get on while faults last.

#include <gtest/gtest.h>

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "sim/base/violation.h"
#include "sim/machine/network.h"
#include "sim/oracles/preference.h"
#include "sim/oracles/reign.h"
#include "sim/oracles/traffic.h"
#include "sim/plan/plan.h"
#include "sim/trace/trace.h"
#include "sim/world/world.h"

namespace lockstep::sim {
namespace {

constexpr NodeId kLeader{1};
constexpr NodeId kFollower{2};
constexpr char kVain[] = "nothing is sent in vain";

// The property that `act` finds broken; empty if it finds none.
std::string Broken(const std::function<void()>& act) {
  try {
    act();
  } catch (const Violation& violation) {
    return violation.property();
  }
  return "";
}

// An append of `count` entries that follow `previous`, each with `bytes`.
raft::Message Append(std::uint64_t previous, std::uint64_t count, std::uint64_t bytes = 10) {
  raft::AppendEntries append;
  append.previous = {{previous}, Term{1}};
  for (std::uint64_t i = 1; i <= count; ++i) {
    append.entries.push_back({.index = {previous + i},
                              .term = Term{1},
                              .time = {},
                              .kind = raft::EntryKind::kCommand,
                              .payload = Bytes(std::string(bytes, 'x'))});
  }
  return {.cluster = kCluster, .from = kLeader, .to = kFollower, .term = Term{1}, .body = append};
}

TEST(TrafficTest, FindsAppendsThatAreOverALimit) {
  Traffic traffic(kLeader);
  const raft::Config config{.append_entries_max = 3, .append_bytes_max = 100};
  const auto send = [&](std::uint64_t count, std::uint64_t bytes) {
    return Broken([&] { traffic.Sent(Append(0, count, bytes), config, false); });
  };
  EXPECT_EQ(send(3, 33), "");
  EXPECT_EQ(send(1, 1000), "") << "one entry is always allowed";
  EXPECT_EQ(send(4, 1), kVain);
  EXPECT_EQ(send(3, 34), kVain);
}

TEST(TrafficTest, FindsWhatIsSentAgainThoughNothingWasLost) {
  Traffic traffic(kLeader);
  const auto send_often = [&](std::uint64_t first, std::uint64_t times, bool quiet) {
    return Broken([&] {
      for (std::uint64_t i = 0; i < times; ++i) {
        traffic.Sent(Append(first, 1), raft::Config(), quiet);
      }
    });
  };
  EXPECT_EQ(send_often(1, 100, false), "") << "something was wrong";
  EXPECT_EQ(send_often(1, 10, true), "") << "a link has become slow";
  EXPECT_EQ(send_often(1, 10, true), kVain);
  traffic.Started();
  EXPECT_EQ(Broken([&] {
              for (std::uint64_t i = 0; i < 100; ++i) {
                traffic.Sent(Append(i, 1), raft::Config(), true);
              }
            }),
            "");
}

TEST(TrafficTest, ANewLeaderLooksAtTheEndOfItsLogFirst) {
  Traffic traffic(kLeader);
  const auto send = [&](std::uint64_t first, std::uint64_t end) {
    return Broken([&] {
      for (std::uint64_t i = first; i < end; ++i) {
        traffic.Sent(Append(i, 1), raft::Config(), true);
      }
    });
  };
  EXPECT_EQ(send(100, 101), "");
  EXPECT_EQ(send(50, 101), "") << "only the last of them has gone out before";
  EXPECT_EQ(send(50, 101), kVain);
}

TEST(ReignTest, FindsALeaderThatIsDeposedForNothing) {
  Reign reign(kLeader, Seconds(1));
  const auto step_down = [&](bool quiet, Duration after) {
    return Broken([&] { reign.SteppedDown("why", quiet, SimTime{} + after); });
  };
  reign.Elected(SimTime{});
  EXPECT_EQ(step_down(false, Seconds(10)), "");
  EXPECT_EQ(step_down(true, Seconds(3)), "") << "another may have campaigned before it was heard";
  EXPECT_EQ(step_down(true, Seconds(10)), "leaders stay");
  reign.HandsOver();
  EXPECT_EQ(step_down(true, Seconds(10)), "");
  reign.Elected(SimTime{});
  EXPECT_EQ(step_down(true, Seconds(10)), "leaders stay");
}

// Node 1 leads, and hands leadership to node 2, which is preferred.
class PreferenceTest : public testing::Test {
 protected:
  PreferenceTest() : preference_(kLeader, Seconds(1)) {
    members_.membership = raft::MembershipOf({{1}, {2}, {3}});
    members_.membership.members.at(kFollower).priority = 1;
  }

  std::string GivesWay(Preference::Successor to) {
    return Broken([&] { preference_.Began(Term{1}, to); });
  }

  static constexpr char kProperty[] = "leaders give way to who can lead";
  const Preference::Successor fit_{.node = kFollower, .has_all = true};
  Preference preference_;
  raft::MembershipAt members_;
};

TEST_F(PreferenceTest, FindsLeadersThatGiveWayToWhoCannotLead) {
  EXPECT_EQ(GivesWay({.node = kFollower, .has_all = false}), kProperty);
  EXPECT_EQ(GivesWay({.node = kFollower, .has_all = true, .is_short = true}), kProperty);
  preference_.Asked();
  EXPECT_EQ(GivesWay({.node = kFollower}), "") << "an operator may want it";
  EXPECT_EQ(GivesWay(fit_), "");
  preference_.Now(Instant() + Seconds(4));
  EXPECT_EQ(GivesWay(fit_), kProperty) << "again at once";
  preference_.Now(Instant() + Seconds(6));
  EXPECT_EQ(GivesWay(fit_), "");
}

TEST_F(PreferenceTest, FindsLeadershipThatGoesBackToWhoHasJustLostIt) {
  preference_.Follows(kFollower, members_);
  preference_.Follows(kLeader, members_);
  preference_.Now(Instant() + Seconds(20));
  EXPECT_EQ(GivesWay(fit_), kProperty);
  preference_.SaysShort(true);
  EXPECT_EQ(GivesWay(fit_), "") << "it must";
  preference_.SaysShort(false);
  preference_.Now(Instant() + Seconds(40));
  EXPECT_EQ(GivesWay(fit_), "");
}

TEST_F(PreferenceTest, FindsWhoWantsToLeadAndWouldNotWin) {
  const auto sends = [this](raft::LogPosition last_log) {
    return Broken(
        [&] { preference_.Sends({.pre_vote = true, .last_log = last_log}, members_.membership); });
  };
  EXPECT_EQ(sends({}), "") << "it asks who is there";
  EXPECT_EQ(sends({{1}, {1}}), kProperty);
  preference_.Answered(kFollower);
  EXPECT_EQ(sends({{1}, {1}}), "");
}

// ---- Links with a rate

class NarrowLinkTest : public testing::Test {
 protected:
  Network Make(std::uint64_t queue_bytes) {
    return Network({.delay_min = Milliseconds(1),
                    .delay_spread = {},
                    .in_order = true,
                    .bytes_per_second = 100'000,
                    .queue_bytes = queue_bytes,
                    .tells_losses = true},
                   2, 1, Random(1), scheduler_, probes_, quiet_);
  }

  // How many arrive, and how often the sender is told of a loss.
  std::pair<int, int> Run(Network& network) {
    int arrived = 0;
    int told = 0;
    while (!scheduler_.empty()) {
      const Event event = scheduler_.Pop();
      if (event.kind == EventKind::kLinkReady) {
        told += network.NoticedLoss(event).has_value() ? 1 : 0;
      } else {
        arrived += network.Take(event).has_value() ? 1 : 0;
      }
    }
    return {arrived, told};
  }

  Scheduler scheduler_;
  ProbeCounts probes_;
  Quiet quiet_;
};

TEST_F(NarrowLinkTest, EveryByteTakesItsTime) {
  Network network = Make(1 << 20);
  for (std::uint64_t i = 0; i < 10; ++i) {
    network.Send(Append(i, 1, 20'000));
  }
  EXPECT_EQ(Run(network), std::pair(10, 0));
  EXPECT_GE(scheduler_.now(), SimTime{} + Seconds(2));
  EXPECT_LT(scheduler_.now(), SimTime{} + Milliseconds(2100));
}

TEST_F(NarrowLinkTest, HeartbeatsDoNotWaitBehindEntries) {
  Network network = Make(1 << 20);
  network.Send(Append(0, 1, 100'000));
  network.Send(Append(0, 0));
  const std::optional<raft::Message> first = network.Take(scheduler_.Pop());
  ASSERT_TRUE(first.has_value());
  EXPECT_TRUE(std::get<raft::AppendEntries>(first->body).entries.empty());
  EXPECT_LT(scheduler_.now(), SimTime{} + Milliseconds(10));
}

TEST_F(NarrowLinkTest, AFullQueueRefusesWhatComesAndSaysSoOnceThereIsRoom) {
  Network network = Make(50'000);
  for (std::uint64_t i = 0; i < 10; ++i) {
    network.Send(Append(i, 1, 20'000));
  }
  EXPECT_EQ(Run(network), std::pair(2, 1));
  EXPECT_EQ(probes_.Of(Probe::kMessageRefusedByQueue), 8u);
  network.Send(Append(2, 1, 20'000));
  EXPECT_EQ(Run(network), std::pair(1, 0));
}

TEST_F(NarrowLinkTest, WhatACutHasLostIsToldWhenTheLinkIsWhole) {
  Network network = Make(1 << 20);
  network.Cut(kLeader, kFollower);
  network.Send(Append(0, 1));
  EXPECT_EQ(Run(network), std::pair(0, 0));
  network.Mend(kLeader, kFollower);
  EXPECT_EQ(Run(network), std::pair(0, 1));
}

TEST_F(NarrowLinkTest, ANarrowedLinkIsAsSlowAsTheNarrowestOfItsFaults) {
  Network network = Make(1 << 20);
  network.Narrow(kLeader, kFollower, 1000);
  network.Narrow(kLeader, kFollower, 50'000);
  network.Widen(kLeader, kFollower, 1000);
  network.Send(Append(0, 1, 50'000));
  EXPECT_EQ(Run(network), std::pair(1, 0));
  EXPECT_GE(scheduler_.now(), SimTime{} + Seconds(1));
  EXPECT_LT(scheduler_.now(), SimTime{} + Milliseconds(1100));
}

}  // namespace
}  // namespace lockstep::sim
