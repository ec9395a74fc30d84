// A user's state machine on replicas: the guarantees that it gets, and its isolation from the store.

#include <gtest/gtest.h>

#include <cstdint>
#include <map>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <variant>

#include "core/kv/codec.h"
#include "core/state_machine.h"
#include "tests/core/replica/replicas.h"

namespace lockstep {
namespace {

// "KEY+TEXT" appends to a row; "KEY-" deletes it; "KEY!" appends and throws; "KEY*" makes it too large; "N#" makes
// N rows. A query names a row, or is empty for their number.
class Journal final : public StateMachine {
 public:
  std::string Apply(std::string_view command) override {
    const std::size_t verb = command.find_first_of("+-!*#");
    const std::string key(command.substr(0, verb));
    if (command[verb] == '#') {
      for (int i = 0; i < std::stoi(key); ++i)
        changes_[std::to_string(i)] = rows_[std::to_string(i)] = "row";
      return "made";
    }
    if (command[verb] == '-') {
      rows_.erase(key);
      changes_[key] = std::nullopt;
      return "deleted";
    }
    changes_[key] = rows_[key] += command[verb] == '*' ? std::string(kRowValueBytesMax + 1, 'x')
                                                       : std::string(command.substr(verb + 1));
    if (command[verb] == '!') throw std::runtime_error("no way");
    return rows_[key];
  }
  std::string Query(std::string_view query) const override {
    return query.empty() ? std::to_string(rows_.size()) : rows_.at(std::string(query));
  }
  RowChanges SaveRows() override { return std::exchange(changes_, {}); }
  void LoadRow(std::string_view key, std::string_view value) override {
    rows_[std::string(key)] += value;
  }

 private:
  std::map<std::string, std::string> rows_;
  RowChanges changes_;
};

const StateMachineType& JournalType() {
  static const StateMachineType type = StateMachineTypeOf<Journal>("journal");
  return type;
}

class HostedMachineTest : public testing::Test {
 protected:
  static kv::Transact CommandOf(const std::string& input) {
    return {.invocation = kv::Invocation{"journal", input}};
  }
  static std::string Describe(const kv::TransactionResult& result) {
    return (result.succeeded ? "" : "failed: ") + std::string(*kv::OutputOf(result));
  }

  std::string Apply(kv::Transact command) {
    return Describe(std::get<kv::TransactionResult>(
        std::get<kv::CommandResult>(cluster_.Call(leader_, std::move(command)))));
  }
  std::string Apply(const std::string& input) { return Apply(CommandOf(input)); }
  std::string Query(std::uint64_t node, const std::string& input) {
    return Describe(
        std::get<ReadResult>(
            cluster_.Call(node, Read{.keys = {}, .query = kv::Invocation{"journal", input}}))
            .transaction);
  }
  kv::Transact InSession(const std::string& input) {
    kv::Transact command = CommandOf(input);
    command.session = std::get<kv::SessionOpened>(std::get<kv::CommandResult>(cluster_.Call(
                                                      leader_, kv::OpenSession{Seconds(600)})))
                          .session;
    command.sequence = 1;
    return command;
  }
  void RestartAll() {
    cluster_.Run(Seconds(1));
    for (std::uint64_t id = 1; id <= 3; ++id) cluster_.Restart(id);
    leader_ = cluster_.Leader();
  }
  const kv::Machine& machine(std::uint64_t node) { return cluster_.replica(node).machine(); }
  std::uint64_t follower() const { return leader_ % 3 + 1; }

  Replicas cluster_{3, [](ReplicaConfig& config) {
                      config.raft.entries_retained = 0;
                      config.cache_bytes = 0;
                      config.checkpoint_entries = 1;
                      config.state_machine = &JournalType();
                    }};
  std::uint64_t leader_ = cluster_.Leader();
};

TEST_F(HostedMachineTest, ACommandIsOneRevisionOfKeysOnEveryMember) {
  const Revision before = machine(leader_).revision();
  EXPECT_EQ(Apply("3#"), "made");
  EXPECT_EQ(machine(leader_).revision(), before.Next());
  EXPECT_EQ(Apply("1-"), "deleted");
  EXPECT_EQ(Query(follower(), ""), "2");
  const auto read = std::get<ReadResult>(cluster_.Call(
      follower(), Read{.keys = {"lockstep/machine/journal/0", "lockstep/machine/journal/1"}}));
  EXPECT_EQ(read.keys.at(0).value().value, "row");
  EXPECT_FALSE(read.keys.at(1).has_value());
}

TEST_F(HostedMachineTest, ARetryAfterARestartGetsTheSameResponseAndHasNoEffect) {
  const kv::Transact command = InSession("a+x");
  EXPECT_EQ(Apply(command), "x");
  RestartAll();
  EXPECT_EQ(Apply(command), "x");
  EXPECT_EQ(Apply("a+y"), "xy");
}

TEST_F(HostedMachineTest, SeveralPagesAreLoadedOnceWhileQueriesAndCommandsCompete) {
  Apply("2500#");
  RestartAll();
  const Read count{.keys = {}, .query = kv::Invocation{"journal", ""}};
  const RequestId first = cluster_.Submit(leader_, count);
  const RequestId second = cluster_.Submit(leader_, count);
  EXPECT_EQ(Apply("999+!"), "row!");
  cluster_.Run(Milliseconds(500));
  for (const RequestId id : {first, second}) {
    EXPECT_EQ(Describe(std::get<ReadResult>(cluster_.replies().at(id)).transaction), "2500");
  }
  EXPECT_EQ(Query(leader_, "0"), "row");
}

TEST_F(HostedMachineTest, ASnapshotReplacesTheInstance) {
  Apply("a+x");
  EXPECT_EQ(Query(follower(), "a"), "x");
  cluster_.Isolate(follower());
  for (int i = 0; i < 5; ++i) {
    Apply("a+y");
    cluster_.Run(Seconds(1));
  }
  ASSERT_GT(cluster_.replica(leader_).node().log().base().index,
            machine(follower()).applied_index());
  cluster_.Heal();
  cluster_.Run(Seconds(5));
  EXPECT_EQ(Query(follower(), "a"), "xyyyyy");
}

TEST_F(HostedMachineTest, AnExceptionOrAnOversizedRowFailsTheCommandWithoutEffect) {
  Apply("a+x");
  const Revision before = machine(leader_).revision();
  const kv::Transact command = InSession("a!y");
  EXPECT_EQ(Apply(command), "failed: no way");
  EXPECT_EQ(Apply(command), "failed: ");  // sessions omit the text, which may vary by build
  EXPECT_EQ(Apply("a*"), "failed: the value of a row has 8388610 bytes, and the limit is 8388608");
  EXPECT_EQ(machine(leader_).revision(), before);
  EXPECT_EQ(Query(leader_, "a"), "x");
  EXPECT_TRUE(Query(leader_, "missing").starts_with("failed: "));
}

TEST_F(HostedMachineTest, OnlyCommandsChangeRows) {
  const auto is_refused = [this](kv::Operation operation) {
    const auto reply =
        cluster_.Call(leader_, kv::Transact{.transaction = {{}, {}, {std::move(operation)}}});
    const auto* refusal = std::get_if<Refusal>(&reply);
    return refusal != nullptr && refusal->reason == Reason::kInvalid;
  };
  const std::string rows = "lockstep/machine/journal/";
  EXPECT_TRUE(is_refused(kv::Put{rows, "v"}));
  EXPECT_TRUE(is_refused(kv::Delete{rows + "a"}));
  EXPECT_TRUE(is_refused(kv::DeleteRange{{"a", std::string(kv::kNoEnd)}}));
  EXPECT_TRUE(is_refused(kv::DeleteRange{{rows + "a", rows + "b"}}));
  EXPECT_TRUE(is_refused(kv::Nested{{kv::PutTransaction(rows + "a", "v")}}));
  EXPECT_TRUE(is_refused(kv::Delete{"lockstep/.state-machine/journal"}));
  EXPECT_NE(Check(PutCommand("lockstep/.state-machine/any", ""), Limits()), "");
  EXPECT_FALSE(is_refused(kv::DeleteRange{{"lockstep/a", rows}}));
  EXPECT_FALSE(is_refused(kv::DeleteRange{{"lockstep/machine/journal0", std::string(kv::kNoEnd)}}));
  EXPECT_FALSE(is_refused(kv::Put{"lockstep/machine/journal", "v"}));
  EXPECT_FALSE(is_refused(kv::Get{rows + "a"}));
}

TEST_F(HostedMachineTest, RequestsForAnotherStateMachineAreRefused) {
  const std::string text = R"(this cluster does not run the state machine "other")";
  EXPECT_EQ(
      cluster_.CallForRefusal(leader_, kv::Transact{.invocation = kv::Invocation{"other", ""}})
          .text,
      text);
  EXPECT_EQ(
      cluster_.CallForRefusal(follower(), Read{.keys = {}, .query = kv::Invocation{"other", ""}})
          .text,
      text);
  EXPECT_EQ(cluster_.CallForRefusal(leader_, kv::Transact{.invocation = kv::Invocation{"No\n", ""}})
                .reason,
            Reason::kInvalid);
}

TEST_F(HostedMachineTest, AMemberWithoutTheMachineStopsAtTheFirstCommandAndLosesNothing) {
  cluster_.RestartWith(follower(), [](ReplicaConfig& config) { config.state_machine = nullptr; });
  Apply("a+x");
  cluster_.Run(Seconds(1));
  EXPECT_EQ(machine(follower()).applied_index().Next(), machine(leader_).applied_index());
  EXPECT_NE(
      cluster_.replica(follower()).TakeEffects().cannot_apply.value_or("").find("\"journal\""),
      std::string::npos);
  cluster_.RestartWith(follower(),
                       [](ReplicaConfig& config) { config.state_machine = &JournalType(); });
  cluster_.Run(Seconds(1));
  EXPECT_EQ(Query(follower(), "a"), "x");
}

TEST_F(HostedMachineTest, AMemberWithoutTheMachineStopsIfItsCheckpointHasRows) {
  Apply("a+x");
  cluster_.Run(Seconds(1));
  ASSERT_EQ(cluster_.files(follower()).image.summary.applied_index,
            machine(leader_).applied_index());
  cluster_.RestartWith(follower(), [](ReplicaConfig& config) { config.state_machine = nullptr; });
  EXPECT_TRUE(cluster_.replica(follower())
                  .TakeEffects()
                  .cannot_apply.value_or("")
                  .starts_with("the data is that of state machine \"journal\""));
}

TEST_F(HostedMachineTest, ARowWrittenByALeaderWithoutTheMachineReachesTheInstance) {
  EXPECT_EQ(Query(leader_, ""), "0");
  const std::uint64_t plain = follower();
  cluster_.RestartWith(plain, [](ReplicaConfig& config) { config.state_machine = nullptr; });
  cluster_.Run(Seconds(1));
  cluster_.Call(leader_, TransferLeadership{{plain}});
  ASSERT_EQ(cluster_.Leader(), plain);
  cluster_.Put(plain, "lockstep/machine/journal/a", "repaired");
  EXPECT_EQ(Query(leader_, "a"), "repaired");
}

TEST_F(HostedMachineTest, CommandsNeedReadWritePermissionAndQueriesNeedRead) {
  using Action = kv::AuthChange::Action;
  using Type = kv::Permission::Type;
  const auto change = [this](kv::AuthChange auth) {
    const RequestId id = cluster_.Submit(leader_, std::move(auth), Seconds(1), false, false,
                                         kv::Credentials::Member());
    cluster_.Run(Milliseconds(100));
    ASSERT_TRUE(std::holds_alternative<kv::AuthChanged>(
        std::get<kv::CommandResult>(cluster_.replies().at(id))));
  };
  for (const char* name : {"root", "user"}) {
    change({.action = Action::kAddUser, .user = name, .no_password = true});
    change({.action = Action::kAddRole, .role = name});
    change({.action = Action::kGrantRole, .user = name, .role = name});
  }
  change({.action = Action::kEnable});
  const auto permits = [&](Type type) {
    change({.action = Action::kGrantPermission,
            .role = "user",
            .permission = {RowPrefixOf("journal"), RowsEndOf("journal"), type}});
    const kv::Credentials user{.proof = kv::Credentials::Proof::kCertificate, .name = "user"};
    const kv::Authorizer authorizer = machine(leader_).Authorize(user);
    const Bytes encoded = kv::EncodeCommand(CommandOf("a+x"));
    kv::CommandView command;
    EXPECT_TRUE(kv::ReadCommand(encoded, command));
    return std::pair(!authorizer.Check(command),
                     !authorizer.Check(Read{.keys = {}, .query = kv::Invocation{"journal", ""}}));
  };
  EXPECT_EQ(permits(Type::kWrite), std::pair(false, false));
  EXPECT_EQ(permits(Type::kRead), std::pair(false, true));
  EXPECT_EQ(permits(Type::kReadWrite), std::pair(true, true));
}

TEST(InvocationCodecTest, RoundTripsAndExcludesOperations) {
  kv::Transact command{
      .session = {3}, .sequence = 2, .invocation = kv::Invocation{"journal", {"\0x", 2}}};
  EXPECT_EQ(kv::DecodeCommand(kv::EncodeCommand(command).view()), kv::Command(command));
  EXPECT_EQ(kv::VersionOf(kv::Command(command)), 5U);
  command.transaction = kv::PutTransaction("k", "v");
  EXPECT_NE(Check(command, Limits()), "");
  EXPECT_EQ(kv::DecodeCommand(kv::EncodeCommand(command).view()), std::nullopt);
}

}  // namespace
}  // namespace lockstep
