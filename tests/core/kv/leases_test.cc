#include <gtest/gtest.h>

#include <string>
#include <variant>
#include <vector>

#include "core/kv/command/requests.h"
#include "core/kv/migrate/versions.h"
#include "tests/core/kv/log.h"
#include "tests/core/kv/parsed_image.h"

namespace lockstep::kv {
namespace {

class LeaseMachine : public LoggedMachine {
 public:
  LeaseMachine() { SetRules(kRulesWithHistory); }

  CommandResult Put(const std::string& key, std::uint64_t lease) {
    Transaction transaction = PutTransaction(key, "v");
    std::get<kv::Put>(transaction.then.front()).lease = {lease};
    return Transact(SessionId(), 0, std::move(transaction));
  }
  void Pass(Duration duration) {
    log.Pass(duration);
    NoOp();
  }
  bool Has(const std::string& key) const { return machine.Find(key).has_value(); }
};

const CommandResult kNotFound = Reason::kLeaseNotFound;

TEST(LeaseTest, ExpiryDeletesAllKeysInOneRevision) {
  LeaseMachine m;
  EXPECT_EQ(m.Apply(GrantLease{{7}, Seconds(5)}),
            CommandResult(LeaseGranted{{7}, Seconds(5), {1}}));
  m.Put("a", 7);
  m.Put("b", 7);
  m.Put("other", 0);
  m.Pass(Seconds(5) - Duration{1});
  EXPECT_TRUE(m.Has("a"));
  m.Pass(Duration{1});
  EXPECT_FALSE(m.Has("a"));
  EXPECT_FALSE(m.Has("b"));
  EXPECT_TRUE(m.Has("other"));
  EXPECT_EQ(m.machine.revision(), Revision{5});
  EXPECT_EQ(m.Apply(RenewLease{{7}}), kNotFound);
}

TEST(LeaseTest, RenewalResetsTheTtl) {
  LeaseMachine m;
  m.Apply(GrantLease{{7}, Seconds(5)});
  m.Put("a", 7);
  m.log.Pass(Seconds(4));
  EXPECT_EQ(m.Apply(RenewLease{{7}}), CommandResult(LeaseRenewed{Seconds(5), {2}}));
  m.Pass(Seconds(4));
  EXPECT_TRUE(m.Has("a"));
  EXPECT_EQ(m.machine.NextExpiry(), ClusterTime{m.log.now().value + 1'000'000'000});
  m.Pass(Seconds(1));
  EXPECT_FALSE(m.Has("a"));
}

TEST(LeaseTest, AKeyIsAttachedToTheLeaseOfItsLastPut) {
  LeaseMachine m;
  for (std::uint64_t lease = 1; lease <= 2; ++lease) m.Apply(GrantLease{{lease}, Seconds(100)});
  m.Put("moved", 1);
  m.Put("moved", 2);
  m.Put("free", 1);
  m.Put("free", 0);
  m.Put("deleted", 1);
  m.Transact(DeleteTransaction("deleted"));
  m.Put("deleted", 0);
  Transaction kept = PutTransaction("kept", "w");
  std::get<kv::Put>(kept.then.front()).keeps_lease = true;
  m.Put("kept", 1);
  m.Transact(kept);
  EXPECT_TRUE(std::holds_alternative<LeaseRevoked>(m.Apply(RevokeLease{{1}})));
  EXPECT_TRUE(m.Has("moved"));
  EXPECT_TRUE(m.Has("free"));
  EXPECT_TRUE(m.Has("deleted"));
  EXPECT_FALSE(m.Has("kept"));
  EXPECT_EQ(m.Apply(RevokeLease{{1}}), kNotFound);
}

TEST(LeaseTest, ChoosesAnIdThatIsFree) {
  LeaseMachine m;
  const auto first = std::get<LeaseGranted>(m.Apply(GrantLease{{}, Seconds(5)}));
  const auto second = std::get<LeaseGranted>(m.Apply(GrantLease{{}, Seconds(5)}));
  EXPECT_NE(first.lease, LeaseId());
  EXPECT_NE(first.lease, second.lease);
  EXPECT_LT(first.lease.value, std::uint64_t{1} << 63);
  EXPECT_EQ(m.Apply(GrantLease{first.lease, Seconds(5)}), CommandResult(Reason::kLeaseExists));
}

TEST(LeaseTest, APutWithAnUnknownLeaseWritesNothing) {
  LeaseMachine m;
  EXPECT_EQ(m.Put("a", 7), kNotFound);
  EXPECT_FALSE(m.Has("a"));
  EXPECT_EQ(m.machine.revision(), Revision{1});
}

TEST(LeaseTest, SurvivesARestartWithItsKeysAndExpiry) {
  LeaseMachine m;
  m.Apply(GrantLease{{7}, Seconds(5)});
  m.Put("a", 7);
  Image image;
  Merge(m.machine.TakeDelta(), &image);
  m.log.Pass(Seconds(2));
  m.Apply(RenewLease{{7}});
  m.Apply(GrantLease{{8}, Seconds(50)});
  Merge(m.machine.TakeDelta(), &image);
  std::string error;
  std::optional<Machine> restarted = Machine::FromImage(image, &error);
  ASSERT_TRUE(restarted.has_value()) << error;
  m.machine = *std::move(restarted);
  EXPECT_EQ(m.machine.ListLeases().size(), 2u);
  m.Pass(Seconds(4));
  EXPECT_TRUE(m.Has("a"));
  m.Pass(Seconds(1));
  EXPECT_FALSE(m.Has("a"));
  Merge(m.machine.TakeDelta(), &image);
  EXPECT_EQ(image, m.machine.ToImage());
}

}  // namespace
}  // namespace lockstep::kv
