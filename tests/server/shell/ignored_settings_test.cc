// What a node was told and does not go by, because its folder knows better.

#include "server/shell/config/ignored_settings.h"

#include <gtest/gtest.h>

#include <map>
#include <set>
#include <string>
#include <vector>

#include "server/shell/config/table.h"

namespace lockstep::server {
namespace {

using Values = std::vector<std::string>;

// Node 2, a voter, beside node 1.
raft::Membership OfTwo() {
  raft::Membership membership = raft::MembershipOf({{1}, {2}});
  for (auto& [id, member] : membership.members) {
    member.peer_address = "n" + std::to_string(id.value) + ":1";
    member.client_address = "n" + std::to_string(id.value) + ":2";
  }
  return membership;
}

// What a node with the folder of node 2 says when it is given this setting.
std::vector<IgnoredSetting> Said(const std::string& name, const Values& values) {
  Settings settings;
  const absl::Status status = ApplySetting(*FindSetting(name), values, &settings);
  EXPECT_TRUE(status.ok()) << status.message();
  settings.node_id = {2};
  return FindIgnoredSettings(settings, OfTwo());
}

struct Case {
  Values lapsed;     // values that have no effect
  Values in_effect;  // and values that do, or agree with what counts; empty: there are none
  std::string named;
};

// Of each setting that only counts until a node is a member.
const std::map<std::string, Case>& Cases() {
  static const std::map<std::string, Case> cases = {
      {"node-id", {{"1"}, {"2"}, "node 2"}},
      {"initial-cluster-state", {{"new"}, {"existing"}, "node 2"}},
      {"peer",
       {{"1=n1:1,n1:2", "2=n2:1,n2:2", "3=n3:1,n3:2"},
        {"1=n1:1,n1:2", "2=new:1,new:2"},
        "node 3 is not a member"}},
      {"join", {{"n1:2"}, {}, "node 2"}},
      {"bootstrap-expect", {{"3"}, {}, "node 2"}},
      {"join-as", {{"learner"}, {"voter"}, "voter"}},
      {"join-replaces", {{"1"}, {"7"}, "node 1"}},
      {"join-priority", {{"5"}, {"0"}, "priority 0"}},
  };
  return cases;
}

TEST(LapsedSettingsTest, EachSettingOfTheKindIsToldWhenItHasNoEffect) {
  for (const auto& [name, one] : Cases()) {
    const std::vector<IgnoredSetting> said = Said(name, one.lapsed);
    ASSERT_EQ(said.size(), 1u) << name;
    EXPECT_EQ(said.front().setting, name);
    EXPECT_NE(said.front().in_effect.find(one.named), std::string::npos) << said.front().in_effect;
    EXPECT_FALSE(said.front().change.empty()) << name;
    if (!one.in_effect.empty()) {
      EXPECT_TRUE(Said(name, one.in_effect).empty()) << name;
    }
  }
}

// A new setting of these groups has to be decided, and one that lapses to have a case above.
TEST(LapsedSettingsTest, NoSettingIsForgotten) {
  const std::set<std::string> always = {"cluster-name",   "data-dir",           "repair",
                                        "discover",       "discovery-srv",      "dns-server",
                                        "advertise-peer", "advertise-client",   "auto-join",
                                        "auto-move",      "allow-empty-cluster"};
  for (const Setting& setting : AllSettings()) {
    const std::string group = setting.group;
    if (group != "Node" && group != "Joining") {
      EXPECT_EQ(setting.override_rule, nullptr) << setting.name;
      continue;
    }
    EXPECT_NE(setting.override_rule, nullptr) << setting.name;
    EXPECT_EQ(Cases().count(setting.name) + always.count(setting.name), 1u) << setting.name;
  }
}

TEST(LapsedSettingsTest, AListIsComparedMemberByMember) {
  const std::vector<IgnoredSetting> said = Said("peer", {"2=n2:1,n2:2", "3=n3:1", "1=x:1,x:2"});
  ASSERT_EQ(said.size(), 1u);
  EXPECT_EQ(said.front().in_effect,
            "the cluster's membership: node 1 is at n1:1, and x:1 is only tried if it does not "
            "respond there; clients reach node 1 at n1:2, not at x:2; node 3 is not a member");
  const std::vector<IgnoredSetting> alone = Said("peer", {"2=n2:1,n2:2"});
  ASSERT_EQ(alone.size(), 1u);
  EXPECT_EQ(alone.front().in_effect, "the cluster's membership: node 1 is also a member");
}

}  // namespace
}  // namespace lockstep::server
