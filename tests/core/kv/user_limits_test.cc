// The limits of users: in the state machine, and as inputs of admission.

#include <gtest/gtest.h>

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "core/kv/auth/limits.h"
#include "core/kv/codec.h"
#include "core/kv/machine/user_usage.h"
#include "core/kv/migrate/versions.h"
#include "core/kv/standby/codec.h"
#include "tests/core/kv/log.h"
#include "tests/core/replica/replicas.h"

namespace lockstep::kv {
namespace user_limits_test {

using Action = AuthChange::Action;
using Outcome = std::optional<Reason>;

constexpr Outcome kAccepted = std::nullopt;

Credentials Sender(std::string user) { return {Credentials::Proof::kCertificate, std::move(user)}; }

AuthChange LimitsOfAda(UserLimits limits) {
  return {.action = Action::kSetLimits, .user = "ada", .limits = std::move(limits)};
}

AuthChange Permit(const std::string& role, const std::string& key, const std::string& end) {
  return {.action = Action::kGrantPermission,
          .role = role,
          .permission = {key, end, Permission::Type::kReadWrite}};
}

// Ada may write a/.
std::vector<AuthChange> UsersWithAda() {
  return {{.action = Action::kAddUser, .user = kRoot},
          {.action = Action::kGrantRole, .user = kRoot, .role = kRoot},
          {.action = Action::kAddRole, .role = "a"},
          Permit("a", "a/", "a0"),
          {.action = Action::kAddUser, .user = "ada"},
          {.action = Action::kGrantRole, .user = "ada", .role = "a"},
          {.action = Action::kEnable}};
}

Transact Operations(std::vector<Operation> operations) {
  return {.transaction = {{}, std::move(operations), {}}};
}

class UserLimitsTest : public testing::Test {
 protected:
  UserLimitsTest() {
    m_.SetRules(kRulesWithUserLimits);
    for (const AuthChange& change : UsersWithAda()) {
      EXPECT_EQ(Try(kRoot, change), kAccepted);
    }
  }

  Outcome Try(const std::string& user, const Command& command) {
    const CommandResult result =
        m_.machine
            .Apply(m_.log.Next(raft::EntryKind::kCommand, EncodeCommand(command, Sender(user))))
            .value_or(Reason::kUndecodable);
    return std::holds_alternative<Reason>(result) ? Outcome(std::get<Reason>(result)) : kAccepted;
  }
  Outcome AdaDoes(std::vector<Operation> operations) {
    return Try("ada", Operations(std::move(operations)));
  }
  static KeyUsage UsageIn(const Machine& machine) {
    Work work(machine.store().history());
    return KeyUsageOf(*machine.auth().FindUser("ada"), machine.auth(), machine.store(), work);
  }

  LoggedMachine m_;
};

TEST_F(UserLimitsTest, BytesAreExactAndARefusalHasNoEffect) {
  Try(kRoot, LimitsOfAda({{Limit::kBytes, 10}}));
  ASSERT_EQ(AdaDoes({Put{"a/1", "12"}}), kAccepted);
  const Revision before = m_.machine.revision();
  EXPECT_EQ(AdaDoes({Put{"a/1", "1"}, Put{"a/2", "1234"}}), Reason::kBytesLimit);
  EXPECT_EQ(m_.machine.revision(), before);
  EXPECT_EQ(AdaDoes({Put{"a/1", "1"}, Put{"a/2", "123"}}), kAccepted);
  EXPECT_EQ(Try(kRoot, PutCommand("a/3", "root has no limit")), kAccepted);
}

TEST_F(UserLimitsTest, AUserAboveItsLimitMayDoWhatAddsNothing) {
  ASSERT_EQ(AdaDoes({Put{"a/1", "xx"}, Put{"a/2", "xx"}, Put{"a/3", "xx"}}), kAccepted);
  Try(kRoot, LimitsOfAda({{Limit::kBytes, 1}, {Limit::kKeys, 1}}));
  EXPECT_EQ(AdaDoes({Put{"a/1", "xxx"}}), Reason::kBytesLimit);
  EXPECT_EQ(AdaDoes({Put{"a/1", "yy"}}), kAccepted);
  EXPECT_EQ(AdaDoes({Put{.key = "a/1", .keeps_value = true}}), kAccepted);
  EXPECT_EQ(AdaDoes({Delete{"a/1"}, Put{"a/4", ""}, Put{"a/5", ""}}), Reason::kBytesLimit);
  // Overlapping deletes free each key once.
  const DeleteRange two{{"a/1", "a/3"}};
  EXPECT_EQ(AdaDoes({two, two, Delete{"a/1"}, Put{"a/4", ""}, Put{"a/5", ""}, Put{"a/6", ""}}),
            Reason::kKeysLimit);
  EXPECT_EQ(AdaDoes({two, Put{"a/4", ""}, Put{"a/5", ""}}), kAccepted);
  // Only the branch that is taken counts.
  EXPECT_EQ(Try("ada", Transact{.transaction = {{}, {Get{"a/1"}}, {Put{"a/9", "large"}}}}),
            kAccepted);
}

TEST_F(UserLimitsTest, CountsFollowPermissionsCompactionsAndRestarts) {
  Try(kRoot, Operations({Put{"a/1", "old"}, Put{"b/1", "x"}, Put{"c/1", "x"}}));
  Try(kRoot, PutCommand("a/1", "new!"));
  Try(kRoot, LimitsOfAda({{Limit::kKeys, 9}}));
  EXPECT_EQ(UsageIn(m_.machine), (KeyUsage{1, 7, 6 + Version::kPutBytes}));

  Try(kRoot, AuthChange{.action = Action::kAddRole, .role = "b"});
  Try(kRoot, Permit("b", "a", "c"));
  Try(kRoot, AuthChange{.action = Action::kGrantRole, .user = "ada", .role = "b"});
  EXPECT_EQ(UsageIn(m_.machine), (KeyUsage{2, 11, 6 + Version::kPutBytes}));
  EXPECT_EQ(UsageIn(Machine::FromImage(m_.machine.ToImage()).value()), UsageIn(m_.machine));

  Try(kRoot, PutCommand("c/1", "y"));
  Try(kRoot, Compact{m_.machine.revision()});
  m_.NoOp();
  EXPECT_EQ(UsageIn(m_.machine), (KeyUsage{2, 11, 0}));
  Try(kRoot, AuthChange{.action = Action::kDeleteRole, .role = "b"});
  EXPECT_EQ(UsageIn(m_.machine), (KeyUsage{1, 7, 0}));
}

TEST_F(UserLimitsTest, LeasesCountFromBeforeTheLimit) {
  ASSERT_EQ(Try("ada", GrantLease{{1}, Seconds(60)}), kAccepted);
  ASSERT_EQ(Try(kRoot, GrantLease{{2}, Seconds(60)}), kAccepted);
  Try(kRoot, LimitsOfAda({{Limit::kLeases, 1}}));
  m_.machine = Machine::FromImage(m_.machine.ToImage()).value();
  EXPECT_EQ(Try("ada", GrantLease{{3}, Seconds(60)}), Reason::kLeasesLimit);
  EXPECT_EQ(Try("ada", GrantLease{{1}, Seconds(60)}), Reason::kLeaseExists);
  ASSERT_EQ(Try(kRoot, RevokeLease{{1}}), kAccepted);
  EXPECT_EQ(Try("ada", GrantLease{{3}, Seconds(60)}), kAccepted);
}

TEST_F(UserLimitsTest, LoginsEvictOnlyTheUsersOwnTokens) {
  Try(kRoot, LimitsOfAda({{Limit::kKeys, 1}}));
  const auto log_in = [this](const std::string& user) {
    const raft::Entry entry =
        m_.log.Next(raft::EntryKind::kCommand,
                    EncodeCommand(LogIn{user, "", "digest", Seconds(60)}, Credentials::Member()));
    m_.machine.Apply(entry);
    return Credentials{Credentials::Proof::kToken, "digest", entry.index.value};
  };
  const Credentials of_root = log_in(kRoot);
  const Credentials first = log_in("ada");
  const Credentials second = log_in("ada");
  for (int i = 0; i < 999; ++i) {
    log_in("ada");
  }
  EXPECT_EQ(m_.machine.auth().Resolve(of_root).name, kRoot);
  EXPECT_EQ(m_.machine.auth().Resolve(first).error, Reason::kInvalidToken);
  EXPECT_EQ(m_.machine.auth().Resolve(second).name, "ada");
}

TEST_F(UserLimitsTest, AChangeKeepsTheOtherLimits) {
  Try(kRoot, LimitsOfAda({{Limit::kKeys, 0}, {Limit::kBytes, 0}}));
  EXPECT_EQ(Try("ada", LimitsOfAda({{Limit::kKeys, kNoLimit}})), Reason::kPermissionDenied);
  Try(kRoot, LimitsOfAda({{Limit::kBytes, kNoLimit}}));
  EXPECT_EQ(AdaDoes({Put{"a/1", ""}}), Reason::kKeysLimit);
  Try(kRoot, AuthChange{.action = Action::kDisable});
  EXPECT_EQ(AdaDoes({Put{"a/1", ""}}), kAccepted);
}

// Members of the previous release could not read these.
TEST(UserLimitsVersionTest, LimitsAndOwnersNeedTheNewClusterVersion) {
  using StandbyAction = StandbyCommand::Action;
  const auto users = [](UserLimits limits) {
    const AuthRows rows{.users = {{.number = {1}, .name = "ada", .limits = std::move(limits)}}};
    return StandbyCommand{.action = StandbyAction::kSetAuth, .data = EncodeUsersAndRoles(rows)};
  };
  const auto leases = [](std::uint64_t owner) {
    return StandbyCommand{.action = StandbyAction::kSetLeases,
                          .data = EncodeLeases({{{1}, Seconds(1), owner}})};
  };
  for (const Command& command :
       std::vector<Command>{LimitsOfAda({{Limit::kKeys, 1}}), users({{Limit::kKeys, 1}}),
                            leases(LeaseOwnerOf("ada"))}) {
    EXPECT_EQ(VersionOf(command), kRulesWithUserLimits);
  }
  EXPECT_EQ(VersionOf(Command(users({}))), kRulesWithStandby);
  EXPECT_EQ(VersionOf(Command(leases(0))), kRulesWithStandby);

  LoggedMachine old;
  old.SetRules(kRulesWithStandby);
  for (const AuthChange& change : UsersWithAda()) {
    old.Apply(change);
  }
  old.machine.Apply(old.log.Next(raft::EntryKind::kCommand,
                                 EncodeCommand(GrantLease{{1}, Seconds(60)}, Sender("ada"))));
  EXPECT_EQ(old.machine.FindLease({1}).value().owner, 0U);
}

class LimitedReplicaTest : public testing::Test {
 protected:
  LimitedReplicaTest() {
    replicas_.Run(Seconds(2));
    for (const AuthChange& change : UsersWithAda()) {
      Call(kRoot, change);
    }
  }

  RequestId Send(const std::string& user, RequestBody body) {
    return replicas_.Forward(1, std::move(body), Seconds(5), Sender(user));
  }
  Outcome Call(const std::string& user, RequestBody body) {
    const RequestId id = Send(user, std::move(body));
    while (!replicas_.HasReply(id)) {
      replicas_.Run(Milliseconds(10));
    }
    return replicas_.RefusalOf(id);
  }
  std::int64_t AdmittedOf(int gets) {
    std::int64_t admitted = 0;
    for (int i = 0; i < gets; ++i) {
      admitted += replicas_.RefusalOf(Send("ada", Read{{"a/1"}})) == Reason::kRateLimit ? 0 : 1;
    }
    return admitted;
  }

  Replicas replicas_{1, [](ReplicaConfig& config) { config.history_bytes = 100'000; }};
};

TEST_F(LimitedReplicaTest, TheRateAllowsABurstOfOneSecond) {
  Call(kRoot, GrantLease{{1}, Seconds(60)});
  Call(kRoot, LimitsOfAda({{Limit::kRequestsPerSecond, 10}}));
  EXPECT_EQ(AdmittedOf(50), 10);
  EXPECT_EQ(Call("ada", RenewLease{{1}}), kAccepted);
  replicas_.Run(Milliseconds(300));
  EXPECT_EQ(AdmittedOf(50), 3);
  replicas_.Run(Seconds(5));
  EXPECT_EQ(AdmittedOf(50), 10);
}

TEST_F(LimitedReplicaTest, OverwritesCostOthersNoHistory) {
  Call(kRoot, LimitsOfAda({{Limit::kBytes, 2000}}));
  const Transact put = PutCommand("a/1", std::string(1000, 'v'));
  int accepted = 0;
  for (int i = 0; i < 200; ++i) {
    const Outcome outcome = Call("ada", put);
    EXPECT_TRUE(outcome == kAccepted || outcome == Reason::kHistoryLimit);
    accepted += outcome == kAccepted ? 1 : 0;
  }
  EXPECT_GT(accepted, 40) << "it may use history while there is enough space";
  EXPECT_EQ(replicas_.StatusOf(1).compacted, Revision());
  EXPECT_EQ(Call(kRoot, put), kAccepted);
  EXPECT_EQ(Call("ada", Operations({Delete{"a/1"}})), kAccepted);

  Call(kRoot, Compact{replicas_.StatusOf(1).summary.revision});
  replicas_.Run(Seconds(2));
  EXPECT_EQ(Call("ada", put), kAccepted);
}

TEST_F(LimitedReplicaTest, WritesInFlightCountAsHistory) {
  Call(kRoot, LimitsOfAda({{Limit::kBytes, 1'000'000}}));
  const Transact put = PutCommand("a/1", std::string(5000, 'v'));
  ASSERT_EQ(Call("ada", put), kAccepted);
  replicas_.PauseLogs();
  for (int i = 0; i < 100; ++i) {
    Send("ada", put);
  }
  replicas_.ResumeLogs();
  Call(kRoot, put);
  replicas_.Run(Seconds(2));
  EXPECT_GT(replicas_.StatusOf(1).summary.revision, Revision{8});
  EXPECT_EQ(replicas_.StatusOf(1).compacted, Revision());
}

TEST_F(LimitedReplicaTest, AUserKeepsItsShareOfAHistoryThatOthersHaveFilled) {
  Call(kRoot, LimitsOfAda({{Limit::kBytes, 10}}));
  for (int i = 0; i < 80; ++i) {
    ASSERT_EQ(Call(kRoot, PutCommand("b", std::string(1000, 'v'))), kAccepted);
    ASSERT_EQ(Call("ada", PutCommand("a/1", "v")), kAccepted);
  }
}

TEST_F(LimitedReplicaTest, OneWriteMayNotVisitItsKeysOverAndOver) {
  for (int batch = 0; batch < 200; ++batch) {
    std::vector<Operation> puts;
    puts.reserve(100);
    for (int i = 0; i < 100; ++i) {
      puts.emplace_back(Put{"a/" + std::to_string(100 * batch + i), ""});
    }
    ASSERT_EQ(Call("ada", Operations(std::move(puts))), kAccepted);
  }
  Call(kRoot, LimitsOfAda({{Limit::kWeight, 1}}));
  Transact heavy = Operations({DeleteRange{{"a/", "a0"}, /*without_previous=*/true}});
  heavy.transaction.conditions.resize(
      20,
      {.key = "a/", .target = Target::kVersion, .comparison = Comparison::kGreater, .end = "a0"});
  EXPECT_EQ(Call("ada", heavy), Reason::kInvalid);
  heavy.transaction.conditions.resize(2);
  EXPECT_EQ(Call("ada", heavy), kAccepted);
  EXPECT_EQ(replicas_.StatusOf(1).keys, 0U);
}

// Returns how many of ada's puts start at once, when each comes from another connection.
std::int64_t StartedPuts(Replicas& replicas, std::uint64_t connections) {
  Replica& replica = replicas.replica(1);
  replica.SetCapacity({.pending_requests_max = 40});
  std::int64_t started = 0;
  for (std::uint64_t i = 1; i <= 40; ++i) {
    Request request{.id = {1000 + i},
                    .body = PutCommand("a/1", ""),
                    .credentials = Sender("ada"),
                    .client = 1 + i % connections};
    started += replica.Admit(std::move(request), replicas.now()).has_value() ? 1 : 0;
  }
  return started;
}

TEST_F(LimitedReplicaTest, ManyConnectionsShareTheWeight) {
  Call(kRoot, LimitsOfAda({{Limit::kWeight, 1}}));
  EXPECT_EQ(StartedPuts(replicas_, 40), 10);  // a client gets a quarter
}

TEST_F(LimitedReplicaTest, OneConnectionGetsTheWholeWeight) {
  Call(kRoot, LimitsOfAda({{Limit::kWeight, 2}}));
  EXPECT_EQ(StartedPuts(replicas_, 1), 20);
}

}  // namespace user_limits_test
}  // namespace lockstep::kv
