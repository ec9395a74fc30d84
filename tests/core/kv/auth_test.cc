// Permissions, tokens and alarms in the state machine, and their enforcement by replicas.

#include "core/kv/auth/auth.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "core/kv/codec.h"
#include "core/kv/migrate/versions.h"
#include "core/random.h"
#include "tests/core/kv/log.h"
#include "tests/core/replica/replicas.h"

namespace lockstep::kv {
namespace {

using Action = AuthChange::Action;
using Proof = Credentials::Proof;
using Outcome = std::optional<Reason>;

constexpr Outcome kDone = std::nullopt;
constexpr Outcome kDenied = Reason::kPermissionDenied;
constexpr Outcome kInvalidToken = Reason::kInvalidToken;

Credentials As(std::string user) { return {Proof::kCertificate, std::move(user)}; }

Outcome OutcomeOf(const CommandResult& result) {
  const auto* error = std::get_if<Reason>(&result);
  return error == nullptr ? kDone : *error;
}

AuthChange PermissionOfAlice(Action action) {
  return {.action = action, .role = "a", .permission = {"a/", "a0", Permission::Type::kReadWrite}};
}

// Alice and Bob may read and write a/, and read r.
std::vector<AuthChange> EnableAuthCommands() {
  return {{.action = Action::kAddUser, .user = kRoot},
          {.action = Action::kGrantRole, .user = kRoot, .role = kRoot},
          {.action = Action::kAddRole, .role = "a"},
          PermissionOfAlice(Action::kGrantPermission),
          {.action = Action::kGrantPermission, .role = "a", .permission = {"r"}},
          {.action = Action::kAddUser, .user = "alice", .password_hash = "hash"},
          {.action = Action::kGrantRole, .user = "alice", .role = "a"},
          {.action = Action::kAddUser, .user = "bob"},
          {.action = Action::kGrantRole, .user = "bob", .role = "a"},
          {.action = Action::kEnable}};
}

TEST(PermissionTest, ARangeIsPermittedIfSomeRoleHasEachOfItsKeys) {
  Random random(1);
  const auto letter = [&random] {
    return std::string(1, static_cast<char>('a' + random.Below(6)));
  };
  const auto draw = [&] {
    KeyRange range{letter(), letter()};
    if (range.end <= range.key) {
      range.end = random.Below(2) == 0 ? "" : std::string(kNoEnd);
    }
    return range;
  };
  const auto has = [](const KeyRange& range, const std::string& key) {
    return range.end.empty() ? key == range.key
                             : key >= range.key && (range.end == kNoEnd || key < range.end);
  };
  for (int round = 0; round < 5000; ++round) {
    const std::vector<KeyRange> granted = {draw(), draw(), draw()};
    const KeyRange requested = draw();
    bool is_covered = true;
    for (char first = 'a'; first <= 'g'; ++first) {
      for (const std::string& key : {std::string{first}, std::string{first, 'x'}}) {
        is_covered = is_covered && (!has(requested, key) || has(granted[0], key) ||
                                    has(granted[1], key) || has(granted[2], key));
      }
    }
    AuthRows rows{.users = {{.number = {1}, .name = "u", .roles = {"a", "b", "c"}}},
                  .roles = {{{1}, "a"}, {{2}, "b"}, {{3}, "c"}}};
    for (const KeyRange& range : granted) {
      rows.roles[random.Below(3)].permissions.push_back({range.key, range.end});
    }
    std::string error;
    const Auth auth = Auth::FromRows({.applied_index = {3}}, rows, &error).value();
    ASSERT_EQ(auth.Permits("u", Permission::Type::kRead, requested.key, requested.end), is_covered)
        << round;
    ASSERT_FALSE(auth.Permits("u", Permission::Type::kWrite, requested.key, requested.end));
  }
}

class AuthTest : public testing::Test {
 protected:
  AuthTest() {
    m_.SetRules(kRulesWithAuth);
    for (const AuthChange& change : EnableAuthCommands()) {
      EXPECT_EQ(Try({}, change), kDone);
    }
  }

  CommandResult Apply(const Credentials& credentials, const Command& command) {
    return m_.machine
        .Apply(m_.log.Next(raft::EntryKind::kCommand, EncodeCommand(command, credentials)), true,
               &audit_)
        .value_or(Reason::kUndecodable);
  }
  Outcome Try(const Credentials& credentials, const Command& command) {
    return OutcomeOf(Apply(credentials, command));
  }
  Credentials LogInAlice() {
    const CommandResult issued =
        Apply(Credentials::Member(), LogIn{"alice", "hash", "digest", Seconds(10)});
    return {Proof::kToken, "digest", std::get<TokenIssued>(issued).token.value};
  }

  LoggedMachine m_;
  std::vector<AuditRecord> audit_;
};

TEST_F(AuthTest, ATransactionNeedsPermissionsForBothBranchesAndNestedOperations) {
  const auto otherwise = [this](Operation operation) {
    return Try(As("alice"), Transact{.transaction = {{}, {Get{"a/1"}}, {std::move(operation)}}});
  };
  EXPECT_EQ(otherwise(Get{"r"}), kDone);
  EXPECT_EQ(otherwise(Delete{"r"}), kDenied);
  EXPECT_EQ(otherwise(Range{{"a/", "a0"}}), kDone);
  EXPECT_EQ(otherwise(Range{{"a/", "a1"}}), kDenied);
  EXPECT_EQ(otherwise(Nested{{PutTransaction("b", "")}}), kDenied);
  EXPECT_EQ(Try(As("alice"), Transact{.transaction = {{Condition{.key = "b"}}, {}, {}}}), kDenied);
  EXPECT_EQ(Try({}, PutCommand("a/1", "")), Reason::kNoCredentials);
  EXPECT_EQ(m_.machine.revision(), Machine().revision());
}

TEST_F(AuthTest, ALeaseNeedsThePermissionsOfAllItsKeys) {
  const LeaseId lease{7};
  const auto put = [lease](const char* key) {
    return Transact{.transaction = {{}, {Put{.key = key, .lease = lease}}, {}}};
  };
  ASSERT_EQ(Try(As("alice"), GrantLease{lease, Seconds(60)}), kDone);
  ASSERT_EQ(Try(As("alice"), put("a/1")), kDone);
  EXPECT_EQ(Try(As("alice"), RenewLease{lease}), kDone);
  ASSERT_EQ(Try(As(kRoot), put("r")), kDone);
  EXPECT_EQ(Try(As("alice"), RenewLease{lease}), kDenied);
  EXPECT_EQ(Try(As("alice"), RevokeLease{lease}), kDenied);
  EXPECT_EQ(Try(As("alice"), put("a/2")), kDenied);
}

TEST_F(AuthTest, ALeaseIsDeniedForAKeyBetweenPermittedOnes) {
  const LeaseId lease{7};
  ASSERT_EQ(Try(As(kRoot), GrantLease{lease, Seconds(60)}), kDone);
  const auto may_list_after = [&](const char* key) {
    Try(As(kRoot), Transact{.transaction = {{}, {Put{.key = key, .lease = lease}}, {}}});
    return m_.machine.Authorize(As("alice")).Check(Read{.keys = {}, .lease = lease}) == kDone;
  };
  EXPECT_TRUE(may_list_after("a/1"));
  EXPECT_TRUE(may_list_after("a/2"));
  EXPECT_TRUE(may_list_after("r"));
  EXPECT_FALSE(may_list_after("a0"));
}

TEST_F(AuthTest, TheMemoryOfEachChangeIsCountedAndPredicted) {
  const Auth& auth = m_.machine.auth();
  const std::uint64_t at_first = auth.bytes();
  const auto expect_growth = [&](const Credentials& sender, const auto& command) {
    const std::uint64_t before = auth.bytes();
    ASSERT_EQ(Try(sender, command), kDone);
    EXPECT_GT(auth.bytes(), before);
    EXPECT_LE(auth.bytes(), before + Auth::GrowthOf(command));
    EXPECT_EQ(Machine::FromImage(m_.machine.ToImage()).value().auth().bytes(), auth.bytes());
  };
  for (const AuthChange& change :
       std::vector<AuthChange>{{Action::kAddUser, "carol"},
                               {Action::kChangePassword, "carol", "", "hash"},
                               {Action::kAddRole, "", "c"},
                               {Action::kGrantRole, "carol", "c"},
                               {Action::kGrantRole, "bob", "c"},
                               {.action = Action::kGrantPermission,
                               .role = "c",
                               .permission = {"key", "", Permission::Type::kReadWrite}}}) {
    expect_growth(As(kRoot), change);
  }
  expect_growth(Credentials::Member(), LogIn{"carol", "hash", "digest", Seconds(10)});
  ASSERT_EQ(Try(As(kRoot), AuthChange{Action::kDeleteRole, "", "c"}), kDone);
  ASSERT_EQ(Try(As(kRoot), AuthChange{Action::kDeleteUser, "carol"}), kDone);
  EXPECT_EQ(auth.bytes(), at_first);
}

TEST_F(AuthTest, ASavedReplyIsForItsUserWhileThePermissionLasts) {
  const SessionId session =
      std::get<SessionOpened>(Apply(As("alice"), OpenSession{Seconds(60)})).session;
  const Transact put{.session = session, .sequence = 1, .transaction = PutTransaction("a/1", "")};
  ASSERT_EQ(Try(As("alice"), put), kDone);
  EXPECT_EQ(Try(As("bob"), put), Reason::kUnknownSession);
  EXPECT_EQ(Try(As("bob"), CloseSession{session}), kDenied);
  ASSERT_EQ(Try(As(kRoot), PermissionOfAlice(Action::kRevokePermission)), kDone);
  EXPECT_EQ(Try(As("alice"), put), kDenied);
  ASSERT_EQ(Try(As(kRoot), AuthChange{.action = Action::kDeleteUser, .user = "alice"}), kDone);
  EXPECT_EQ(m_.machine.session_count(), 0U);
}

TEST_F(AuthTest, ATokenExpiresUnlessItIsRenewed) {
  const Credentials token = LogInAlice();
  EXPECT_EQ(Try({Proof::kToken, "other", token.number}, PutCommand("a/1", "")), kInvalidToken);
  m_.log.Pass(Seconds(9));
  EXPECT_EQ(Try(token, RenewToken{}), kDone);
  m_.log.Pass(Seconds(9));
  EXPECT_EQ(Try(token, PutCommand("a/1", "")), kDone);
  m_.log.Pass(Seconds(1));
  EXPECT_EQ(Try(token, PutCommand("a/1", "")), kInvalidToken);
}

TEST_F(AuthTest, ANewPasswordInvalidatesTokensAndLoginsInFlight) {
  const Credentials token = LogInAlice();
  const Credentials jwt{Proof::kJwt, "alice", m_.machine.auth().state().revision};
  ASSERT_EQ(Try(jwt, GrantLease{LeaseId{1}, Seconds(60)}), kDone);
  ASSERT_EQ(Try(As(kRoot), AuthChange{Action::kChangePassword, "alice", "", "new hash"}), kDone);
  EXPECT_EQ(Try(token, PutCommand("a/1", "")), kInvalidToken);
  EXPECT_EQ(Try(jwt, GrantLease{LeaseId{2}, Seconds(60)}), Reason::kOldAuthRevision);
  EXPECT_EQ(Try(Credentials::Member(), LogIn{"alice", "hash", "digest", Seconds(10)}),
            Reason::kAuthFailed);
}

TEST_F(AuthTest, OnlyAMemberIssuesTokens) {
  EXPECT_EQ(Try(As(kRoot), LogIn{"alice", "", "digest", Seconds(10)}), kDenied);
}

TEST_F(AuthTest, UsersTokensAndAlarmsSurviveARestart) {
  const Credentials token = LogInAlice();
  ASSERT_EQ(Try(As(kRoot), SetAlarm{{NodeId{3}, Alarm::Type::kNoSpace}, true}), kDone);
  std::optional<Machine> restarted = Machine::FromImage(m_.machine.ToImage());
  m_.machine = std::move(restarted).value_or(Machine());
  EXPECT_EQ(Try(token, PutCommand("a/1", "")), Reason::kNoSpaceAlarm);
  EXPECT_EQ(Try(token, Transact{.transaction = DeleteTransaction("a/1")}), kDone);
  EXPECT_EQ(Try(token, Transact{.transaction = DeleteTransaction("r")}), kDenied);
}

TEST_F(AuthTest, AuditRecordsNameTheUserAndTheKey) {
  audit_.clear();
  Try(LogInAlice(), PutCommand("a/1", "value"));
  Try(As("bob"), PutCommand("r", "denied"));
  Try(As("bob"), Transact{.transaction = {{}, {DeleteRange{{"a/", "a0"}}}, {}}});
  Try(As(kRoot), AuthChange{Action::kRevokeRole, "bob", "a"});
  std::vector<std::string> lines;
  lines.reserve(audit_.size());
  for (const AuditRecord& record : audit_) {
    lines.push_back(record.user + " " + record.action + " " + record.subject);
  }
  EXPECT_EQ(lines, (std::vector<std::string>{"alice put a/1", "bob delete a/1",
                                             "root user-revoke-role bob"}));
}

class AuthReplicasTest : public ThreeReplicasTest {
 protected:
  AuthReplicasTest() {
    for (const AuthChange& change : EnableAuthCommands()) {
      EXPECT_EQ(Await(Send(leader_, {}, change)), kDone);
    }
    replicas_.Run(Seconds(1));
  }

  RequestId Send(std::uint64_t node, Credentials credentials, decltype(Request::body) body) {
    return replicas_.Forward(node, std::move(body), Seconds(5), std::move(credentials));
  }
  Outcome Await(RequestId id) {
    while (!replicas_.HasReply(id)) {
      replicas_.Run(Milliseconds(10));
    }
    const auto& reply = replicas_.replies().at(id);
    EXPECT_FALSE(std::holds_alternative<Refusal>(reply));
    const auto* result = std::get_if<CommandResult>(&reply);
    return result == nullptr ? kDone : OutcomeOf(*result);
  }
  Index LastIndex() { return replicas_.replica(leader_).node().log().last_index(); }
};

TEST_F(AuthReplicasTest, ADeniedCommandStaysOutOfTheLog) {
  const Index before = LastIndex();
  EXPECT_EQ(Await(Send(leader_, As("alice"), PutCommand("b", ""))), kDenied);
  EXPECT_EQ(Await(Send(follower_, {}, PutCommand("a/1", ""))), Reason::kNoCredentials);
  EXPECT_EQ(LastIndex(), before);
}

TEST_F(AuthReplicasTest, ARevocationStopsACommandThatIsBehindItInTheLog) {
  Send(leader_, As(kRoot), PermissionOfAlice(Action::kRevokePermission));
  EXPECT_EQ(Await(Send(leader_, As("alice"), PutCommand("a/1", ""))), kDenied);
}

TEST_F(AuthReplicasTest, AFollowerThatLagsHonoursANewToken) {
  replicas_.Isolate(follower_);
  const RequestId login =
      Send(leader_, Credentials::Member(), LogIn{"alice", "hash", "digest", Seconds(60)});
  ASSERT_EQ(Await(login), kDone);
  const Credentials token{Proof::kToken, "digest", LastIndex().value};
  replicas_.Heal();
  const RequestId read = Send(follower_, token, Read{{"a/1"}, Consistency::kSerializable});
  const RequestId put = Send(follower_, token, PutCommand("a/1", ""));
  EXPECT_EQ(Await(read), kDone);
  EXPECT_EQ(Await(put), kDone);
}

TEST_F(AuthReplicasTest, ALoginSurvivesTheLossOfTheLeader) {
  replicas_.Isolate(leader_);
  EXPECT_EQ(
      Await(Send(follower_, Credentials::Member(), LogIn{"alice", "hash", "digest", Seconds(60)})),
      kDone);
}

TEST_F(AuthReplicasTest, OnlyRootTransfersTheLeadership) {
  EXPECT_EQ(Await(Send(leader_, As("alice"), TransferLeadership{{follower_}})), kDenied);
  EXPECT_EQ(Await(Send(leader_, As(kRoot), TransferLeadership{{follower_}})), kDone);
}

TEST_F(AuthReplicasTest, AMemberRequiresCredentialsWhileReplayingAuthEnable) {
  replicas_.Restart(follower_);
  ASSERT_FALSE(replicas_.replica(follower_).machine().auth().is_enabled());
  EXPECT_TRUE(replicas_.replica(follower_).may_require_auth());
}

TEST_F(AuthReplicasTest, ALeaderReplayingAuthEnableDeniesAnAnonymousTransfer) {
  for (std::uint64_t id = 1; id <= 3; ++id) {
    replicas_.RestartWith(id, [](ReplicaConfig& config) { config.slice_units = 1; });
  }
  const auto replaying_leader = [this]() -> std::uint64_t {
    for (std::uint64_t id = 1; id <= 3; ++id) {
      if (replicas_.replica(id).node().role() == Role::kLeader) {
        return id;
      }
    }
    return 0;
  };
  while (replaying_leader() == 0) {
    replicas_.Run(Milliseconds(10));
  }
  const std::uint64_t leader = replaying_leader();
  ASSERT_FALSE(replicas_.replica(leader).machine().auth().is_enabled());
  EXPECT_EQ(Await(Send(leader, {}, TransferLeadership{})), Reason::kNoCredentials);
}

TEST_F(AuthReplicasTest, AWatchIsCanceledExactlyAtTheRevocation) {
  replicas_.replica(follower_).Watch(WatchStreamId{1},
                                     CreateWatch{.keys = {"a/", "a0"}, .credentials = As("alice")},
                                     replicas_.now());
  Send(leader_, As(kRoot), PutCommand("a/before", ""));
  Send(leader_, As(kRoot), PermissionOfAlice(Action::kRevokePermission));
  Send(leader_, As(kRoot), PutCommand("a/after", ""));
  replicas_.Run(Seconds(1));
  const std::vector<WatchResponse>& responses = replicas_.watch_responses();
  ASSERT_EQ(responses.size(), 3U);
  EXPECT_EQ(std::get<WatchEvents>(responses[1].said).events.size(), 1U);
  EXPECT_EQ(std::get<WatchCanceled>(responses[2].said).denial, kDenied);
}

TEST(AuthReplayTest, AReplayWithoutAuthEnableRequiresNoCredentials) {
  Replicas replicas(3);
  replicas.Put(replicas.Leader(), "k", "v");
  replicas.Restart(1);
  ASSERT_TRUE(replicas.StatusOf(1).is_replaying);
  EXPECT_FALSE(replicas.replica(1).may_require_auth());
}

TEST(AuthVersionTest, NothingIsEnabledBeforeAllMembersCanEnforceIt) {
  LoggedMachine m;
  m.SetRules(kRulesWithAuth - 1);
  for (const AuthChange& change : EnableAuthCommands()) {
    EXPECT_EQ(OutcomeOf(m.Apply(change)), Reason::kUndecodable);
  }
  EXPECT_FALSE(m.machine.auth().is_enabled());
}

}  // namespace
}  // namespace lockstep::kv
