// Tests the warnings about settings that a node ignores because its data directory overrides them.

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

raft::Membership TwoVoters() {
  raft::Membership membership = raft::MembershipOf({{1}, {2}});
  for (auto& [id, member] : membership.members) {
    member.peer_address = "n" + std::to_string(id.value) + ":1";
    member.client_address = "n" + std::to_string(id.value) + ":2";
  }
  return membership;
}

// Returns the settings that node 2 ignores when it restarts with this setting.
std::vector<IgnoredSetting> IgnoredWith(const std::string& name, const Values& values) {
  Settings settings;
  const absl::Status status = ApplySetting(*FindSetting(name), values, &settings);
  EXPECT_TRUE(status.ok()) << status.message();
  settings.node_id = {2};
  return FindIgnoredSettings(settings, TwoVoters());
}

struct IgnoredCase {
  Values ignored;    // values that have no effect
  Values in_effect;  // values that cause no warning, if there are any
  std::string expected_text;
};

// Returns a case for each setting that applies only until the node is a member.
const std::map<std::string, IgnoredCase>& IgnoredCases() {
  static const std::map<std::string, IgnoredCase> cases = {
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

TEST(IgnoredSettingsTest, ReportsEachSettingWithoutEffect) {
  for (const auto& [name, test_case] : IgnoredCases()) {
    const std::vector<IgnoredSetting> ignored = IgnoredWith(name, test_case.ignored);
    ASSERT_EQ(ignored.size(), 1u) << name;
    EXPECT_EQ(ignored.front().setting, name);
    EXPECT_NE(ignored.front().in_effect.find(test_case.expected_text), std::string::npos)
        << ignored.front().in_effect;
    EXPECT_FALSE(ignored.front().change.empty()) << name;
    if (!test_case.in_effect.empty()) {
      EXPECT_TRUE(IgnoredWith(name, test_case.in_effect).empty()) << name;
    }
  }
}

// A new setting of the groups Node and Joining needs either a case above or an entry in `always`.
TEST(IgnoredSettingsTest, EverySettingIsClassified) {
  const std::set<std::string> always = {
      "cluster-name",  "data-dir",   "repair",         "discover",
      "discovery-srv", "dns-server", "advertise-peer", "advertise-client",
      "auto-join",     "auto-move",  "moved-from",     "allow-empty-cluster"};
  for (const Setting& setting : AllSettings()) {
    const std::string group = setting.group;
    if (group != "Node" && group != "Joining") {
      EXPECT_EQ(setting.override_rule, nullptr) << setting.name;
      continue;
    }
    EXPECT_NE(setting.override_rule, nullptr) << setting.name;
    EXPECT_EQ(IgnoredCases().count(setting.name) + always.count(setting.name), 1u) << setting.name;
  }
}

TEST(IgnoredSettingsTest, ComparesPeersMemberByMember) {
  const std::vector<IgnoredSetting> ignored =
      IgnoredWith("peer", {"2=n2:1,n2:2", "3=n3:1", "1=x:1,x:2"});
  ASSERT_EQ(ignored.size(), 1u);
  EXPECT_EQ(ignored.front().in_effect,
            "the cluster's membership: node 1 is at n1:1, and x:1 is only tried if it does not "
            "respond there; clients reach node 1 at n1:2, not at x:2; node 3 is not a member");
  const std::vector<IgnoredSetting> alone = IgnoredWith("peer", {"2=n2:1,n2:2"});
  ASSERT_EQ(alone.size(), 1u);
  EXPECT_EQ(alone.front().in_effect, "the cluster's membership: node 1 is also a member");
}

}  // namespace
}  // namespace lockstep::server
