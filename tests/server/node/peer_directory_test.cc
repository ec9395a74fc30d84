// Tests how peer addresses are chosen from the membership, the configuration and inbound connections.

#include "server/node/runtime/peer_directory.h"

#include <gtest/gtest.h>

#include <vector>

#include "net/system_environment.h"

namespace lockstep::server {
namespace {

using net::PeerAddress;
using Peers = std::vector<PeerAddress>;
using Targets = std::vector<PeerTarget>;

constexpr NodeId kSelf{1};

raft::Membership Voters(const Peers& voters) {
  raft::Membership membership;
  for (const PeerAddress& voter : voters) {
    membership.members[voter.id] = {
        .voter = true,
        .peer_address = voter.address,
        .client_address = voter.address.empty() ? "" : "client-of-" + voter.address};
    membership.next_id = voter.id.Next();
  }
  return membership;
}

TEST(PeerDirectoryTest, ConfigurationSuppliesMissingAddresses) {
  PeerDirectory directory(
      kSelf, {{{2}, {{"two", 2}, Address{"two", 22}}}, {{9}, {{"nine", 9}, std::nullopt}}},
      net::SystemEnvironment());
  EXPECT_EQ(directory.Peers(), Targets()) << "the membership is empty";
  directory.SetMembership(Voters({{{1}, "one:1"}, {{2}, ""}, {{3}, "three:3"}}));
  EXPECT_EQ(directory.Peers(), (Targets{{{2}, {"two:2"}}, {{3}, {"three:3"}}}));
  EXPECT_EQ(directory.ClientAddressOf({1}), "client-of-one:1");
  EXPECT_EQ(directory.ClientAddressOf({2}), "two:22");
  EXPECT_EQ(directory.ClientAddressOf({9}), "");
}

TEST(PeerDirectoryTest, MemberAtTheAddressOfItsNameHasNotMoved) {
  PeerDirectory directory(kSelf, {}, net::SystemEnvironment());
  directory.SetMembership(Voters({{{2}, "two:2"}}));
  directory.SetInbound({{2}, "10.0.0.2:2"}, true);
  EXPECT_EQ(directory.ClientAddressOf({2}), "");
  directory.SetAliases({std::pair<std::string, std::string>("two:2", "10.0.0.2:2")});
  EXPECT_EQ(directory.ClientAddressOf({2}), "client-of-two:2");
}

// Another cluster may be listening at the old address of a member that has moved.
TEST(PeerDirectoryTest, NeverRedirectsClientsToAStaleAddress) {
  PeerDirectory directory(
      kSelf, {{{2}, {{"new", 2}, Address{"new", 22}}}, {{3}, {{"new", 3}, Address{"new", 33}}}},
      net::SystemEnvironment());
  directory.SetMembership(Voters({{{2}, "old:2"}, {{3}, "old:3"}, {{4}, "old:4"}}));
  EXPECT_EQ(directory.ClientAddressOf({2}), "client-of-old:2") << "no other address is advertised";
  directory.SetInbound({{2}, "new:2"}, true);
  EXPECT_EQ(directory.ClientAddressOf({2}), "new:22");
  directory.SetInbound({{3}, "elsewhere:3"}, true);
  EXPECT_EQ(directory.ClientAddressOf({3}), "");
  directory.SetInbound({{4}, "old:4"}, true);
  EXPECT_EQ(directory.ClientAddressOf({4}), "client-of-old:4");
  directory.SetMembership(Voters({{{2}, "new:2"}, {{3}, "elsewhere:3"}, {{4}, "old:4"}}));
  EXPECT_EQ(directory.ClientAddressOf({2}), "client-of-new:2");
  EXPECT_EQ(directory.ClientAddressOf({3}), "client-of-elsewhere:3");
}

// Either the membership or the configuration may be stale.
TEST(PeerDirectoryTest, ListsEveryKnownAddressOfAMember) {
  PeerDirectory directory(kSelf, {{{2}, {{"two", 2}, std::nullopt}}}, net::SystemEnvironment());
  raft::Membership membership = Voters({{{2}, "old:2"}, {{3}, "three:3"}});
  membership.members.at({2}).incarnation = {22};
  directory.SetMembership(membership);
  directory.SetDiscovered({2}, "found:2");
  directory.SetDiscovered({3}, "three:3");
  directory.SetDiscovered({4}, "four:4");
  directory.SetInbound({{2}, "inbound:2"}, true);
  const Targets expected = {{{2}, {"old:2", "two:2", "found:2", "inbound:2"}, {22}},
                            {{3}, {"three:3"}}};
  EXPECT_EQ(directory.Peers(), expected);
  directory.SetInbound({{2}, "inbound:2"}, false);
  EXPECT_EQ(directory.Peers(), expected) << "this node may be connected to it there";
  EXPECT_EQ(directory.PeerAddressOf({2}), "old:2") << "the membership's address";
  membership.members.at({2}).peer_address = "inbound:2";
  directory.SetMembership(membership);
  EXPECT_EQ(directory.Peers().front().addresses,
            (std::vector<std::string>{"inbound:2", "two:2", "found:2"}));
}

TEST(PeerDirectoryTest, ListsANonMemberWhileItIsConnected) {
  PeerDirectory directory(kSelf, {}, net::SystemEnvironment());
  directory.SetMembership(Voters({{{2}, "two:2"}}));
  directory.SetInbound({{5}, "five:5"}, true);
  directory.SetInbound({{5}, "five:5"}, true);  // its second stream
  EXPECT_EQ(directory.Peers(), (Targets{{{2}, {"two:2"}}, {{5}, {"five:5"}}}));
  directory.SetInbound({{5}, "five:5"}, false);
  EXPECT_EQ(directory.Peers(), (Targets{{{2}, {"two:2"}}, {{5}, {"five:5"}}}));
  directory.SetInbound({{5}, "five:5"}, false);
  EXPECT_EQ(directory.Peers(), (Targets{{{2}, {"two:2"}}}));
  directory.SetInbound({{5}, "five:5"}, false);  // never opened: nothing happens
}

TEST(PeerDirectoryTest, PrefersTheMembershipToAnAdvertisedAddress) {
  PeerDirectory directory(kSelf, {}, net::SystemEnvironment());
  directory.SetMembership(Voters({{{2}, "two:2"}, {{3}, ""}}));
  directory.SetInbound({{2}, "liar:2"}, true);
  directory.SetInbound({{3}, "three:3"}, true);
  directory.SetInbound({kSelf, "mirror:1"}, true);
  EXPECT_EQ(directory.Peers(), (Targets{{{2}, {"two:2", "liar:2"}}, {{3}, {"three:3"}}}));
}

TEST(PeerDirectoryTest, BoundsTheNumberOfPeers) {
  PeerDirectory directory(kSelf, {}, net::SystemEnvironment());
  for (std::uint64_t id = 2; id < 1000; ++id) {
    directory.SetInbound({{id}, "x:1"}, true);
  }
  EXPECT_EQ(directory.Peers().size(), 2 * raft::kMembersMax);
}

}  // namespace
}  // namespace lockstep::server
