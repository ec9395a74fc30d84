// Tests which spellings of a peer address belong to one member.

#include "server/node/base/address_matcher.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "server/node/membership/identity.h"

namespace lockstep::server {
namespace {

class AddressMatcherTest : public testing::Test, public net::Environment {
 public:
  Instant Now() override { return {}; }
  Duration UnixTime() override { return {}; }
  std::uint64_t RandomNumber() override { return 0; }
  std::unique_ptr<net::Monitor> NewMonitor() override { return nullptr; }
  std::unique_ptr<net::Task> Spawn(const char*, std::function<void()>) override { return nullptr; }

  absl::StatusOr<std::vector<std::string>> ResolveHost(const std::string& host, Instant) override {
    if (host == "failing") {
      return absl::UnavailableError("the name server fails");
    }
    std::map<std::string, std::vector<std::string>> hosts = {{"a", {"10.0.0.1"}},
                                                             {"a.test", {"fd00::1", "10.0.0.1"}},
                                                             {"a.other", {"10.0.0.2"}},
                                                             {"ab.test", {"10.0.0.1"}},
                                                             {"fd00::1", {"fd00::1"}}};
    return hosts[host];
  }
};

TEST_F(AddressMatcherTest, NameEqualsItsAddressesAndItsShortForm) {
  AddressMatcher matcher(*this, Seconds(1));
  for (const char* same : {"10.0.0.1:1", "[fd00::1]:1", "A.test:1", "a.test.:1", "a:1"}) {
    EXPECT_TRUE(matcher.IsSame("a.test:1", same) && matcher.IsSame(same, "a.test:1")) << same;
  }
  for (const char* other : {"10.0.0.1:2", "10.0.0.2:1", "a.other:1", "0.0.0.0:1", ""}) {
    EXPECT_FALSE(matcher.IsSame("a:1", other)) << other;
  }
}

TEST_F(AddressMatcherTest, TwoNamesBehindOneProxyDiffer) {
  AddressMatcher matcher(*this, Seconds(1));
  EXPECT_FALSE(matcher.IsSame("a.test:1", "ab.test:1"));
  EXPECT_FALSE(matcher.IsSame("a:1", "ab.test:1"));
}

TEST_F(AddressMatcherTest, AutoJoinWaitsForAFailedLookupButNotForADeletedName) {
  Settings settings;
  settings.auto_join = true;
  v1::StatusResponse leader;
  leader.set_role(v1::LEADER);
  v1::Member& lost = *leader.add_members();
  lost.set_node_id(2);
  v1::JoinClusterRequest request;
  request.set_peer_address("10.0.0.1:1");
  lost.set_peer_address("failing:1");
  EXPECT_TRUE(absl::IsUnavailable(ChoosePredecessor(*this, settings, leader, &request)));
  lost.set_peer_address("deleted:1");
  EXPECT_EQ(ChoosePredecessor(*this, settings, leader, &request), absl::OkStatus());
  EXPECT_EQ(request.replaces(), 0U);
}

}  // namespace
}  // namespace lockstep::server
