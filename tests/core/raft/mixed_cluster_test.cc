// Clusters with a member of an earlier release. One of the previous release must never receive a message that it cannot
// decode, and an older one is ignored.

#include <gtest/gtest.h>

#include <algorithm>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "core/raft/cluster_version.h"
#include "core/raft/membership_change.h"
#include "tests/core/raft/raft_cluster.h"

namespace lockstep::raft {
namespace {

bool PreviousReleaseCanDecode(const Message& message) {
  const auto* append = std::get_if<AppendEntries>(&message.body);
  return append == nullptr ||
         std::all_of(append->entries.begin(), append->entries.end(), [](const Entry& entry) {
           return entry.kind != EntryKind::kMembership ||
                  DecodeMembership(entry.payload.view())->rules <= kOldestServedVersion;
         });
}

// Three nodes. The messages of node 3 report `old_version_` until Upgrade().
class MixedClusterTest : public testing::Test {
 protected:
  MixedClusterTest() {
    cluster_.Drop([this](const Message& message) {
      if (is_old_ && message.to == NodeId{3} && !is_offline_) {
        ++sent_to_old_;
        EXPECT_TRUE(PreviousReleaseCanDecode(message));
        EXPECT_FALSE(std::holds_alternative<InstallSnapshot>(message.body));
      }
      const bool from_old = is_old_ && message.from == NodeId{3};
      if (from_old && !is_offline_) {
        from_old_.push_back(message);
      }
      return from_old || (is_offline_ && message.to == NodeId{3});
    });
  }

  void Run(Duration duration) {
    for (std::int64_t ms = 0; ms < duration.ns / 1'000'000; ms += 10) {
      cluster_.Run(Milliseconds(10));
      for (Message message : std::exchange(from_old_, {})) {
        message.rules_known = old_version_;
        cluster_.Receive(message);
      }
    }
  }

  void Upgrade() {
    is_old_ = false;
    cluster_.Restart(3);
  }

  const Membership& MembershipOn(std::uint64_t node) {
    return cluster_.node(node).committed_membership().membership;
  }

  RaftCluster cluster_{3, [](Config& config) {
                         WithFiles(100)(config);
                         config.entries_retained = 1;
                       }};
  bool is_offline_ = false;  // node 3
  std::uint32_t old_version_ = kOldestServedVersion;
  int sent_to_old_ = 0;

 private:
  bool is_old_ = true;
  std::vector<Message> from_old_;
};

TEST_F(MixedClusterTest, TheLogStaysReadableByThePreviousRelease) {
  cluster_.Elect(1);
  Run(Seconds(5));
  ASSERT_TRUE(cluster_.Propose(1, "x").has_value());
  EXPECT_FALSE(cluster_.Change(1, {.standings = {{{2}, Standing::kLearner}}}).size() > 0);
  Run(Seconds(5));
  EXPECT_TRUE(HasCommitted(cluster_.node(3), "x"));
  const Membership now = MembershipOn(3);
  EXPECT_EQ(ToText(now), "voters 1 3, learner 2");
  EXPECT_EQ(now.rules, kOldestServedVersion);
  EXPECT_EQ(now.members.at({3}).incarnation, Incarnation{103});
  Upgrade();
  Run(Seconds(5));
  EXPECT_NE(MembershipOn(3).origin, Origin());
  EXPECT_EQ(MembershipOn(3).rules, kRulesKnown);
}

// The leader does not know the release of a member that has never responded, so it sends that member no entries.
TEST_F(MixedClusterTest, AnOldMemberAbsentAtBootstrapGetsNoEntriesUntilUpgraded) {
  is_offline_ = true;
  cluster_.Elect(1);
  Run(Seconds(5));
  ASSERT_EQ(MembershipOn(1).rules, kRulesKnown);
  EXPECT_FALSE(cluster_.node(1).IsOutdated({3})) << "its release is unknown";
  is_offline_ = false;
  for (const std::uint64_t leader : {2, 1}) {
    ASSERT_EQ(cluster_.Transfer(3 - leader, leader), "");
    cluster_.Deliver();
    ASSERT_TRUE(cluster_.Propose(leader, "x").has_value());
    cluster_.Checkpoint(leader);
    EXPECT_GT(cluster_.node(leader).log().first_index(), Index{1}) << "not retained for node 3";
    Run(Seconds(5));
    EXPECT_EQ(cluster_.Leader(), leader) << "node 3 causes no election";
    EXPECT_TRUE(cluster_.node(leader).IsOutdated({3}));
    EXPECT_FALSE(cluster_.node(leader).IsOutdated({3 - leader}));
    EXPECT_EQ(cluster_.node(3).log().last_index(), Index());
    EXPECT_EQ(MembershipOn(leader).members.at({3}).incarnation, Incarnation());
  }
  Upgrade();
  ASSERT_TRUE(cluster_.Propose(1, "y").has_value());
  Run(Seconds(1));
  cluster_.SendSnapshot(1, 3);
  cluster_.Deliver();
  cluster_.InstallSnapshot(3);
  Run(Seconds(1));
  EXPECT_FALSE(cluster_.node(1).IsOutdated({3}));
  EXPECT_TRUE(HasCommitted(cluster_.node(3), "y"));
  EXPECT_EQ(MembershipOn(1).members.at({3}).incarnation, Incarnation{103});
}

TEST_F(MixedClusterTest, AMemberOlderThanThePreviousReleaseIsIgnoredUntilUpgraded) {
  old_version_ = kOldestServedVersion - 1;
  cluster_.Elect(1);
  Run(Seconds(5));
  sent_to_old_ = 0;
  ASSERT_TRUE(cluster_.Propose(1, "x").has_value());
  Run(Seconds(5));
  EXPECT_EQ(sent_to_old_, 0);
  EXPECT_TRUE(HasCommitted(cluster_.node(2), "x"));
  EXPECT_TRUE(cluster_.node(1).IsOutdated({3}));
  EXPECT_FALSE(cluster_.node(1).IsLive({3}));
  EXPECT_EQ(MembershipOn(1).rules, kOldestServedVersion);
  for (const std::uint64_t node : {1, 2}) {
    EXPECT_EQ(std::ranges::count(cluster_.events(node), Event::Kind::kPeerTooOld, &Event::kind), 1);
  }
  Upgrade();
  Run(Seconds(5));
  EXPECT_TRUE(HasCommitted(cluster_.node(3), "x"));
  EXPECT_EQ(MembershipOn(3).rules, kRulesKnown);
}

TEST(MembershipVersionTest, ThePreviousReleaseCannotJoinAnUpgradedCluster) {
  Membership membership =
      *WithOriginAndVersion(MembershipOf({{1}, {2}}), {5}, kOldestServedVersion);
  const MembershipChange change = {
      .add = NewMember{.incarnation = {9}, .rules_known = kOldestServedVersion}};
  EXPECT_TRUE(std::holds_alternative<Membership>(Change(membership, change)));
  membership = *WithOriginAndVersion(membership, {5}, kRulesKnown);
  EXPECT_EQ(std::get<std::string>(Change(membership, change)),
            "the node's release is too old for this cluster version: upgrade it first");
  EXPECT_TRUE(std::holds_alternative<Membership>(
      Change(membership, {.add = NewMember{.incarnation = {9}}})));
}

TEST(MembershipVersionTest, TheClusterVersionNeverDecreases) {
  Membership membership = MembershipOf({{1}, {2}});
  membership = *WithOriginAndVersion(membership, {5}, kRulesKnown + 1);
  EXPECT_EQ(membership.rules, kRulesKnown) << "capped at this release's version";
  EXPECT_EQ(membership.origin, Origin());
  membership = *WithOriginAndVersion(membership, {6}, kRulesKnown);
  EXPECT_EQ(membership.origin, Origin{5}) << "the first proposal wins";
  EXPECT_EQ(WithOriginAndVersion(membership, {6}, kRulesKnown), std::nullopt);
  EXPECT_EQ(WithOriginAndVersion(membership, {6}, 1), std::nullopt);
}

TEST(MembershipVersionTest, APlainMembershipKeepsTheEncodingThatStoredDigestsCover) {
  Membership membership = MembershipOf({{1}});
  membership.members.at({1}).incarnation = {3};
  EXPECT_EQ(EncodeMembership(membership),
            std::string("\x08\x01\x10\x02\x1a\x0d\x08\x01\x10\x01\x41\x03\0\0\0\0\0\0\0", 19));
  membership.proposed_origin = {4};
  EXPECT_EQ(EncodeMembership(membership).substr(0, 2), std::string("\x08\x02"));
  EXPECT_EQ(DecodeMembership(EncodeMembership(membership)), membership);
  membership.rules = kRulesKnown + 1;
  EXPECT_EQ(DecodeMembership(EncodeMembership(membership)), std::nullopt) << "an unknown version";
}

}  // namespace
}  // namespace lockstep::raft
