#include "core/kv/standby/standby.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "core/kv/command/requests.h"
#include "core/kv/migrate/versions.h"
#include "core/kv/standby/codec.h"
#include "tests/core/kv/log.h"
#include "tests/core/kv/parsed_image.h"

namespace lockstep::kv {
namespace {

class StandbyTest : public testing::Test {
 protected:
  using Action = StandbyCommand::Action;

  struct Change {
    std::uint64_t revision = 0;
    const char* key = "";
    std::uint64_t version = 0;  // 0: a delete
    std::uint64_t created = 0;
    std::uint64_t lease = 0;
  };

  StandbyTest() { m_.SetRules(kRulesWithStandby); }

  static std::string Encode(const std::vector<Change>& changes) {
    std::string data;
    for (const Change& each : changes) {
      AppendChange({{{each.revision}, 0},
                    each.key,
                    {each.created},
                    each.version,
                    {each.lease},
                    each.version == 0 ? "" : "v"},
                   &data);
    }
    return data;
  }

  // Also restarts the machine from its checkpoints, so each test covers a crash after every entry.
  std::optional<Reason> Try(const Command& command) {
    const bool is_own = std::holds_alternative<StandbyCommand>(command) ||
                        std::holds_alternative<ExpireLeases>(command);
    const Bytes bytes = EncodeCommand(command, is_own ? Credentials::Member() : Credentials());
    const CommandResult result =
        m_.machine.Apply(m_.log.Next(raft::EntryKind::kCommand, std::string(bytes.view())))
            .value_or(Reason::kUndecodable);
    Merge(m_.machine.TakeDelta(), &stored_);
    std::string reason;
    std::optional<Machine> restarted = Machine::FromImage(stored_, &reason);
    EXPECT_EQ(reason, "");
    m_.machine = std::move(restarted).value_or(Machine());
    const auto* const error = std::get_if<Reason>(&result);
    return error == nullptr ? std::nullopt : std::optional(*error);
  }
  std::optional<Reason> Try(Action action, std::string data, std::uint64_t number = 0) {
    return Try(StandbyCommand{action, Term{1}, {}, number, std::move(data)});
  }
  std::string NextState(ClusterMode mode, std::uint64_t offset = 0) const {
    return EncodeStandbyRow({{mode, m_.machine.standby().state().version + 1, "link"}, offset});
  }
  void Become(ClusterMode mode, std::uint64_t compact_to = 0) {
    ASSERT_EQ(Try(Action::kSetState, NextState(mode), compact_to), kDone);
  }
  std::optional<Reason> Copy(const std::vector<Change>& changes) {
    return Try(Action::kApply, Encode(changes));
  }
  std::optional<Reason> Write(const char* key) {
    return Try(Transact{.transaction = PutTransaction(key, "v")});
  }
  KeyValue Get(const char* key) const { return m_.machine.Find(key).value_or(KeyValue()); }
  bool Has(const char* key) const { return m_.machine.Find(key).has_value(); }
  LeaseInfo Lease(std::uint64_t id) const {
    return m_.machine.FindLease({id}).value_or(LeaseInfo());
  }

  static constexpr std::optional<Reason> kDone = std::nullopt;
  LoggedMachine m_;
  Image stored_;
};

TEST_F(StandbyTest, ChangesKeepTheirRevisionsAndLeases) {
  Become(ClusterMode::kFollowing);
  ASSERT_EQ(Copy({{2, "b", 1, 2}, {2, "a", 1, 2, 7}, {3, "a", 2, 2, 7}, {4, "b"}}), kDone);
  EXPECT_EQ(m_.machine.revision(), Revision{4});
  EXPECT_EQ(Get("a").create_revision, Revision{2});
  EXPECT_EQ(Get("a").mod_revision, Revision{3});
  EXPECT_EQ(Get("a").version, 2U);
  EXPECT_FALSE(Has("b"));
  EXPECT_EQ(Lease(7).time_to_live, kUnknownLeaseTtl);
  EXPECT_EQ(std::get<RangeResult>(m_.machine.Read(Range{.keys = {"a", "z"}, .revision = {3}}))
                .found.size(),
            2U);
}

TEST_F(StandbyTest, ARevisionThatDoesNotContinueTheHistoryChangesNothing) {
  Become(ClusterMode::kFollowing);
  ASSERT_EQ(Copy({{2, "a", 1, 2}}), kDone);
  const std::vector<std::vector<Change>> wrong = {
      {{2, "b", 1, 2}},                  // a repeated revision
      {{4, "b", 1, 4}},                  // a gap
      {{3, "b", 1, 3}, {3, "a", 3, 2}},  // a skipped version
      {{3, "b", 1, 3}, {3, "a", 1, 3}},  // a missed delete
      {{3, "b", 1, 3}, {3, "c"}},        // a delete of an absent key
      {{3, "b", 1, 3}, {3, "b", 1, 3}},
  };
  for (const std::vector<Change>& changes : wrong) {
    EXPECT_EQ(Copy(changes), Reason::kStandbyMismatch);
    EXPECT_EQ(m_.machine.revision(), Revision{2});
    EXPECT_FALSE(Has("b"));
  }
  EXPECT_EQ(Try(Action::kApply, "\xff"), Reason::kStandbyMismatch);
}

TEST_F(StandbyTest, FragmentsAppearTogether) {
  Become(ClusterMode::kFollowing);
  ASSERT_EQ(Try(Action::kStage, Encode({{2, "a", 1, 2}})), kDone);
  ASSERT_EQ(Try(Action::kStage, Encode({{2, "b", 1, 2}}), 1), kDone);
  EXPECT_FALSE(Has("a"));
  EXPECT_EQ(Try(Action::kApply, Encode({{2, "d", 1, 2}}), 3), Reason::kStandbyOutdated);
  ASSERT_EQ(Try(Action::kApply, Encode({{2, "c", 1, 2}}), 2), kDone);
  EXPECT_EQ(m_.machine.key_count(), 3U);
  EXPECT_EQ(m_.machine.standby().staged_bytes(), 0U);
}

TEST_F(StandbyTest, ANewAttemptOrAPromotionDiscardsFragments) {
  Become(ClusterMode::kFollowing);
  ASSERT_EQ(Try(Action::kStage, Encode({{2, "a", 1, 2}})), kDone);
  ASSERT_EQ(Copy({{2, "b", 1, 2}}), kDone);
  ASSERT_EQ(Try(Action::kStage, Encode({{3, "a", 1, 3}})), kDone);
  Become(ClusterMode::kActive);
  EXPECT_FALSE(Has("a"));
  EXPECT_EQ(m_.machine.standby().staged_bytes(), 0U);
}

TEST_F(StandbyTest, AnOutdatedCommandHasNoEffect) {
  const std::string first = NextState(ClusterMode::kFollowing);
  EXPECT_EQ(Try(StandbyCommand{Action::kSetState, Term{2}, {}, 0, first}),
            Reason::kStandbyOutdated);
  EXPECT_EQ(Try(StandbyCommand{Action::kSetState, Term{1}, {5}, 0, first}),
            Reason::kStandbyOutdated);
  ASSERT_EQ(Try(Action::kSetState, first), kDone);
  Become(ClusterMode::kActive);
  EXPECT_EQ(Try(Action::kSetState, first), Reason::kStandbyOutdated);
  EXPECT_EQ(Copy({{2, "a", 1, 2}}), Reason::kStandbyOutdated);
  EXPECT_TRUE(m_.machine.standby().is_active());
}

TEST_F(StandbyTest, OnlyAnActiveClusterAcceptsWrites) {
  ASSERT_EQ(Try(GrantLease{{7}, Seconds(5)}), kDone);
  for (const ClusterMode mode :
       {ClusterMode::kSeeding, ClusterMode::kFollowing, ClusterMode::kFenced}) {
    Become(mode);
    EXPECT_EQ(Write("a"), Reason::kNotActive);
    for (const Command& command : std::vector<Command>{
             GrantLease{{8}, Seconds(5)}, RevokeLease{{7}}, RenewLease{{7}}, ExpireLeases{{{7}}},
             Compact{{1}}, AuthChange{AuthChange::Action::kAddUser, "alice"}}) {
      EXPECT_EQ(Try(command), Reason::kNotActive);
    }
  }
  Become(ClusterMode::kActive);
  EXPECT_EQ(Write("a"), kDone);
}

TEST_F(StandbyTest, LeasesHaveTheirFullTtlAfterATakeover) {
  Become(ClusterMode::kFollowing);
  ASSERT_EQ(Copy({{2, "a", 1, 2, 7}}), kDone);
  ASSERT_EQ(Try(Action::kSetLeases, EncodeLeases({{{7}, Seconds(5)}})), kDone);
  m_.log.Pass(Seconds(100));
  EXPECT_FALSE(m_.machine.LetsLeasesExpire());
  Become(ClusterMode::kActive);
  EXPECT_TRUE(Has("a"));
  EXPECT_EQ(Lease(7).ends, ClusterTime{m_.log.now().value + 5'000'000'000});
}

TEST_F(StandbyTest, ALeaseIsRemovedOnlyAfterItsKeys) {
  Become(ClusterMode::kFollowing);
  ASSERT_EQ(Copy({{2, "a", 1, 2, 7}}), kDone);
  ASSERT_EQ(Try(Action::kSetLeases, EncodeLeases({{{7}, Duration()}})), kDone);
  EXPECT_EQ(Lease(7).lease, LeaseId{7});
  ASSERT_EQ(Copy({{3, "a"}}), kDone);
  ASSERT_EQ(Try(Action::kSetLeases, EncodeLeases({{{7}, Duration()}})), kDone);
  EXPECT_EQ(Lease(7).lease, LeaseId());
  EXPECT_EQ(m_.machine.revision(), Revision{3});
}

TEST_F(StandbyTest, ACorruptAlarmStopsExpiryAsInEtcd) {
  ASSERT_EQ(Try(GrantLease{{7}, Seconds(5)}), kDone);
  ASSERT_EQ(Try(SetAlarm{{NodeId{9}, Alarm::Type::kCorrupt}, true}), kDone);
  m_.log.Pass(Seconds(6));
  EXPECT_FALSE(m_.machine.LetsLeasesExpire());
  EXPECT_EQ(Try(ExpireLeases{{{7}}}), Reason::kCorruptAlarm);
  EXPECT_EQ(Lease(7).lease, LeaseId{7});
}

TEST_F(StandbyTest, SeedingAgainReplacesKeysWhoseHistoryIsCompacted) {
  Become(ClusterMode::kFollowing);
  ASSERT_EQ(Copy({{2, "gone", 1, 2, 7}, {2, "changed", 1, 2}, {2, "kept", 1, 2}}), kDone);
  EXPECT_EQ(Try(Action::kEraseKeys, EncodeKeys({"gone"})), Reason::kStandbyOutdated);
  Become(ClusterMode::kSeeding, 2);
  ASSERT_EQ(Try(Action::kEraseKeys, EncodeKeys({"gone"})), kDone);
  ASSERT_EQ(Copy({{9, "changed", 4, 2}}), kDone);
  Become(ClusterMode::kFollowing, 12);
  EXPECT_FALSE(Has("gone"));
  EXPECT_TRUE(Has("kept"));
  EXPECT_EQ(Get("changed").version, 4U);
  EXPECT_EQ(m_.machine.revision(), Revision{12});
}

TEST_F(StandbyTest, SessionsOfTheSourceNameNoSessionHere) {
  const SessionId before = m_.Open();
  ASSERT_EQ(Try(Action::kSetState, NextState(ClusterMode::kFollowing, 1'000'000)), kDone);
  Become(ClusterMode::kActive);
  EXPECT_EQ(Try(Transact{before, 1, 0, PutTransaction("a", "v")}), Reason::kUnknownSession);
  const SessionId after = m_.Open();
  EXPECT_GT(after.value, 1'000'000U);
  EXPECT_EQ(Try(Transact{after, 1, 0, PutTransaction("a", "v")}), kDone);
}

TEST_F(StandbyTest, TheUsersOfTheSourceReplaceTheOwnOnes) {
  ASSERT_EQ(Try(AuthChange{AuthChange::Action::kAddUser, "own"}), kDone);
  Become(ClusterMode::kFollowing);
  const AuthRows theirs{.state = AuthRow{false, 9},
                        .users = {{{}, "alice", "hash", false, 0, {"reader"}}, {{}, "bob"}},
                        .roles = {{{}, "reader"}}};
  ASSERT_EQ(Try(Action::kSetAuth, EncodeUsersAndRoles(theirs)), kDone);
  AuthInfo info;
  m_.machine.auth().Read({AuthQuery::Kind::kUsers}, &info);
  EXPECT_EQ(info.names, (std::vector<std::string>{"alice", "bob"}));
  EXPECT_EQ(m_.machine.auth().state().revision, 9U);
}

}  // namespace
}  // namespace lockstep::kv
