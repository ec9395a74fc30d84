// Client sessions (dissertation §6.3), as a machine's clients meet them.

#include "core/kv/machine/sessions.h"

#include <gtest/gtest.h>

#include <limits>

#include "core/kv/command/requests.h"
#include "core/kv/format/digest.h"
#include "tests/core/kv/log.h"
#include "tests/core/kv/parsed_image.h"

namespace lockstep::kv {
namespace {

std::string ValueAt(const Machine& machine, const std::string& key) {
  const std::optional<KeyValue> found = machine.Find(key);
  return !found.has_value() ? "absent" : std::string(found->value);
}

CommandResult Error(Reason error) { return error; }

TEST(SessionTest, IsNamedAfterTheEntryThatOpenedIt) {
  LoggedMachine m;
  m.NoOp();
  EXPECT_EQ(m.Apply(OpenSession{Seconds(1)}), CommandResult(SessionOpened{SessionId{2}}));
  EXPECT_EQ(m.Apply(OpenSession{Seconds(1)}), CommandResult(SessionOpened{SessionId{3}}));
  EXPECT_EQ(m.machine.session_count(), 2u);
}

// The digest counts it: without it a node could not start on what it has stored.
TEST(SessionTest, KeepsItsOwnerInAnImageAndInADelta) {
  LoggedMachine m;
  m.SetRules(2);
  m.Apply(OpenSession{Seconds(1), "somebody"});
  const ParsedImage image = ParseImage(m.machine.ToImage());
  ASSERT_EQ(image.sessions.size(), 1u);
  EXPECT_EQ(image.sessions[0].owner, "somebody");
  EXPECT_TRUE(Machine::FromImage(m.machine.ToImage()).has_value());
  EXPECT_EQ(ContentsOf(m.machine.TakeDelta().added).sessions, image.sessions);
}

TEST(SessionTest, ExecutesACommandThatArrivesTwiceOnce) {
  LoggedMachine m;
  const SessionId session = m.Open();
  m.Transact(session, 1, PutTransaction("k", "1"));
  m.Transact(session, 1, PutTransaction("k", "1"));
  EXPECT_EQ(m.machine.Find("k")->version, 1u);
  EXPECT_EQ(m.machine.summary().revision, Revision{2});
}

// A retried compare-and-set must hear that it succeeded, although executing it now would fail.
TEST(SessionTest, AnswersARetryAsItAnsweredTheFirstTime) {
  LoggedMachine m;
  const SessionId session = m.Open();
  m.Transact(PutTransaction("k", "1"));
  const Transaction swap = CompareAndSetTransaction("k", "1", "2");
  const CommandResult first = m.Transact(session, 1, swap);
  EXPECT_TRUE(std::get<TransactionResult>(first).succeeded);
  m.Transact(PutTransaction("k", "3"));
  EXPECT_EQ(m.Transact(session, 1, swap), first);
  EXPECT_EQ(ValueAt(m.machine, "k"), "3");
}

TEST(SessionTest, AnswersARetriedReadFromWhenItWasFirstRead) {
  LoggedMachine m;
  const SessionId session = m.Open();
  m.Transact(PutTransaction("k", "1"));
  const Transaction read{{}, {Get{"k"}}, {}};
  const CommandResult first = m.Transact(session, 1, read);
  m.Transact(PutTransaction("k", "2"));
  EXPECT_EQ(m.Transact(session, 1, read), first);
}

TEST(SessionTest, KeepsTheRepliesOfAFailedConditionToo) {
  LoggedMachine m;
  const SessionId session = m.Open();
  const Transaction swap = CompareAndSetTransaction("k", "1", "2");
  const CommandResult first = m.Transact(session, 1, swap);
  EXPECT_FALSE(std::get<TransactionResult>(first).succeeded);
  m.Transact(PutTransaction("k", "1"));
  EXPECT_EQ(m.Transact(session, 1, swap), first);
  EXPECT_EQ(ValueAt(m.machine, "k"), "1");
}

TEST(SessionTest, TakesSequencesInAnyOrder) {
  LoggedMachine m;
  const SessionId session = m.Open();
  m.Transact(session, 3, PutTransaction("k", "3"));
  m.Transact(session, 1, PutTransaction("k", "1"));
  m.Transact(session, 3, PutTransaction("k", "3"));
  EXPECT_EQ(ValueAt(m.machine, "k"), "1");
  EXPECT_EQ(m.machine.Find("k")->version, 2u);
}

TEST(SessionTest, IsTheOnlyOneThatItsSequencesMeanAnythingTo) {
  LoggedMachine m;
  const SessionId a = m.Open();
  const SessionId b = m.Open();
  m.Transact(a, 1, PutTransaction("k", "a"));
  m.Transact(b, 1, PutTransaction("k", "b"));
  EXPECT_EQ(m.machine.Find("k")->version, 2u);
}

TEST(SessionTest, CommandsOutsideAnyAreExecutedEveryTime) {
  LoggedMachine m;
  m.Transact(PutTransaction("k", "1"));
  m.Transact(PutTransaction("k", "1"));
  EXPECT_EQ(m.machine.Find("k")->version, 2u);
}

TEST(SessionTest, UnknownIsAnErrorAndNeverMadeUp) {
  LoggedMachine m;
  const CommandResult unknown = Error(Reason::kUnknownSession);
  EXPECT_EQ(m.Transact(SessionId{7}, 1, PutTransaction("k", "1")), unknown);
  EXPECT_EQ(m.Transact(SessionId{7}, 1, PutTransaction("k", "1")), unknown);
  EXPECT_EQ(m.machine.session_count(), 0u);
  EXPECT_EQ(ValueAt(m.machine, "k"), "absent");
}

TEST(SessionTest, ForgetsWhatIsAcknowledgedAndRefusesIt) {
  LoggedMachine m;
  const SessionId session = m.Open();
  for (std::uint64_t i = 1; i <= 3; ++i) m.Transact(session, i, PutTransaction("k", "1"));
  m.Transact(session, 4, PutTransaction("k", "1"), 2);
  const ParsedImage image = ParseImage(m.machine.ToImage());
  ASSERT_EQ(image.sessions.size(), 1u);
  EXPECT_EQ(image.sessions[0].acknowledged, 2u);
  ASSERT_EQ(image.sessions[0].replies.size(), 2u);
  EXPECT_EQ(image.sessions[0].replies.begin()->first, 3u);
  const CommandResult refused = Error(Reason::kAcknowledged);
  EXPECT_EQ(m.Transact(session, 2, PutTransaction("k", "1")), refused);
  EXPECT_EQ(m.Transact(session, 1, PutTransaction("k", "1")), refused);
  EXPECT_EQ(m.machine.Find("k")->version, 4u);
}

TEST(SessionTest, DoesNotTakeAnAcknowledgementBack) {
  LoggedMachine m;
  const SessionId session = m.Open();
  m.Transact(session, 1, PutTransaction("k", "1"));
  m.Transact(session, 2, PutTransaction("k", "2"), 1);
  // A delayed command from before the acknowledgement.
  m.Transact(session, 3, PutTransaction("k", "3"), 0);
  EXPECT_EQ(m.Transact(session, 1, PutTransaction("k", "1")), Error(Reason::kAcknowledged));
  EXPECT_EQ(ValueAt(m.machine, "k"), "3");
}

TEST(SessionTest, RefusesSequenceZeroAndCommandsThatAcknowledgeThemselves) {
  LoggedMachine m;
  const SessionId session = m.Open();
  const CommandResult refused = Error(Reason::kAcknowledged);
  EXPECT_EQ(m.Transact(session, 0, PutTransaction("k", "1")), refused);
  EXPECT_EQ(m.Transact(session, 5, PutTransaction("k", "1"), 5), refused);
  EXPECT_EQ(ValueAt(m.machine, "k"), "absent");
}

TEST(SessionExpiryTest, ComesWhenTheTimeToLiveHasPassedAndNotBefore) {
  LoggedMachine m;
  m.Open(Seconds(10));
  m.log.Pass(Duration{Seconds(10).ns - 1});
  m.NoOp();
  EXPECT_EQ(m.machine.session_count(), 1u);
  m.log.Pass(Duration{1});
  m.NoOp();
  EXPECT_EQ(m.machine.session_count(), 0u);
}

TEST(SessionExpiryTest, ComesBeforeTheCommandOfTheSameEntry) {
  LoggedMachine m;
  const SessionId session = m.Open(Seconds(10));
  m.log.Pass(Seconds(10));
  EXPECT_EQ(m.Transact(session, 1, PutTransaction("k", "1")), Error(Reason::kUnknownSession));
  EXPECT_EQ(ValueAt(m.machine, "k"), "absent");
}

// Were the session made up again, the retry would be executed a second time.
TEST(SessionExpiryTest, MakesALateRetryAnError) {
  LoggedMachine m;
  const SessionId session = m.Open(Seconds(10));
  m.Transact(session, 1, PutTransaction("k", "1"));
  m.Transact(PutTransaction("k", "2"));
  m.log.Pass(Seconds(10));
  EXPECT_EQ(m.Transact(session, 1, PutTransaction("k", "1")), Error(Reason::kUnknownSession));
  EXPECT_EQ(ValueAt(m.machine, "k"), "2");
}

TEST(SessionExpiryTest, IsPutOffByEveryCommandOfItsOwn) {
  LoggedMachine m;
  const SessionId session = m.Open(Seconds(10));
  const auto pass_and_send = [&](std::uint64_t sequence, std::uint64_t acknowledged) {
    m.log.Pass(Seconds(9));
    m.Transact(session, sequence, PutTransaction("k", "1"), acknowledged);
    return m.machine.session_count();
  };
  EXPECT_EQ(pass_and_send(1, 0), 1u) << "executed";
  EXPECT_EQ(pass_and_send(1, 0), 1u) << "answered from memory";
  EXPECT_EQ(pass_and_send(2, 1), 1u) << "acknowledging";
  EXPECT_EQ(pass_and_send(1, 1), 1u) << "refused";
  m.log.Pass(Seconds(9));
  m.Transact(PutTransaction("other", "1"));
  EXPECT_EQ(m.machine.session_count(), 1u);
  m.log.Pass(Seconds(1));
  m.Transact(PutTransaction("other", "1"));
  EXPECT_EQ(m.machine.session_count(), 0u) << "commands of others do not count";
}

TEST(SessionExpiryTest, EndsEachSessionAtItsOwnTime) {
  LoggedMachine m;
  const SessionId slow = m.Open(Seconds(30));
  const SessionId fast = m.Open(Seconds(10));
  const SessionId used = m.Open(Seconds(10));
  m.log.Pass(Seconds(5));
  m.Transact(used, 1, PutTransaction("k", "1"));
  m.log.Pass(Seconds(5));
  m.NoOp();
  std::vector<SessionId> left;
  for (const SessionRow& row : ParseImage(m.machine.ToImage()).sessions) left.push_back(row.id);
  EXPECT_EQ(left, (std::vector<SessionId>{slow, used})) << "without " << fast.value;
  m.log.Pass(Seconds(100));
  m.NoOp();
  EXPECT_EQ(m.machine.session_count(), 0u);
}

TEST(SessionExpiryTest, TakesTimesToLiveThatNobodyMeans) {
  LoggedMachine m;
  const SessionId endless = m.Open(Duration{std::numeric_limits<std::int64_t>::max()});
  m.Open(Duration{0});
  m.Open(Duration{-5});
  EXPECT_EQ(m.machine.session_count(), 2u) << "the one of no time ended at the next entry";
  m.log.Pass(Duration{std::numeric_limits<std::int64_t>::max() - 1});
  m.NoOp();
  ASSERT_EQ(m.machine.session_count(), 1u);
  // Its end lies beyond what a cluster time can say.
  m.Transact(endless, 1, PutTransaction("k", "1"));
  m.log.Pass(Seconds(1'000'000));
  m.NoOp();
  EXPECT_EQ(m.machine.session_count(), 1u);
}

TEST(SessionBoundsTest, OpensNoMoreThanTheMaximum) {
  LoggedMachine m;
  for (std::size_t i = 0; i < kSessionsMax; ++i) m.Open(Seconds(10));
  EXPECT_EQ(m.Apply(OpenSession{Seconds(10)}), Error(Reason::kTooManySessions));
  EXPECT_EQ(m.machine.session_count(), kSessionsMax);
  m.log.Pass(Seconds(10));
  m.Open(Seconds(10));
  EXPECT_EQ(m.machine.session_count(), 1u) << "ended sessions make room";
}

TEST(SessionBoundsTest, KeepsNoMoreRepliesThanTheMaximum) {
  LoggedMachine m;
  const SessionId session = m.Open();
  for (std::uint64_t i = 1; i <= kUnacknowledgedRepliesMax; ++i) {
    m.Transact(session, i, PutTransaction("k", std::to_string(i)));
  }
  const std::uint64_t next = kUnacknowledgedRepliesMax + 1;
  EXPECT_EQ(m.Transact(session, next, PutTransaction("k", "lost")),
            Error(Reason::kTooManyUnacknowledged));
  EXPECT_EQ(ValueAt(m.machine, "k"), std::to_string(kUnacknowledgedRepliesMax));
  EXPECT_TRUE(
      std::holds_alternative<TransactionResult>(m.Transact(session, 1, PutTransaction("k", "1"))))
      << "retries are still answered";
  EXPECT_TRUE(std::holds_alternative<TransactionResult>(
      m.Transact(session, next, PutTransaction("k", "now"), 1)))
      << "an acknowledgement makes room at once";
  EXPECT_EQ(ValueAt(m.machine, "k"), "now");
}

TEST(SessionBoundsTest, KeepsNoMoreReplyBytesThanTheMaximum) {
  LoggedMachine m;
  const SessionId session = m.Open();
  m.Transact(PutTransaction("big", std::string(kUnacknowledgedReplyBytesMax / 2, 'x')));
  const Transaction read{{}, {Get{"big"}}, {}};
  for (std::uint64_t i = 1; i <= 2; ++i) {
    EXPECT_TRUE(std::holds_alternative<TransactionResult>(m.Transact(session, i, read)));
  }
  EXPECT_EQ(m.Transact(session, 3, read), Error(Reason::kTooManyUnacknowledged));
  EXPECT_TRUE(std::holds_alternative<TransactionResult>(m.Transact(session, 3, read, 1)));
}

// ---- Rules 2

Transaction ReadManyTimes(const std::string& key, std::size_t times) {
  Transaction read;
  read.then.resize(times, Get{key});
  return read;
}

std::uint64_t KeptBytes(const Machine& machine) {
  std::uint64_t bytes = 0;
  for (const SessionInfo& session : machine.ListSessions()) bytes += session.reply_bytes;
  return bytes;
}

TEST(SessionReadsTest, AreNotRememberedAndExecutedAgain) {
  LoggedMachine m;
  m.SetRules(2);
  const SessionId session = m.Open();
  m.Transact(PutTransaction("k", "1"));
  const Transaction read{{}, {Get{"k"}}, {}};
  m.Transact(session, 1, read);
  EXPECT_EQ(KeptBytes(m.machine), 0u);
  m.Transact(PutTransaction("k", "2"));
  const auto again = std::get<TransactionResult>(m.Transact(session, 1, read));
  EXPECT_EQ(std::get<GetResult>(again.results[0]).found->value, "2");
  EXPECT_EQ(m.Transact(session, 1, read, 1), Error(Reason::kAcknowledged));
}

// Had the retry been executed, it would have written: its client was told that it has not.
TEST(SessionReadsTest, OfAFailedConditionAreRemembered) {
  LoggedMachine m;
  m.SetRules(2);
  const SessionId session = m.Open();
  const Transaction swap = CompareAndSetTransaction("k", "1", "2");
  const CommandResult first = m.Transact(session, 1, swap);
  m.Transact(PutTransaction("k", "1"));
  EXPECT_EQ(m.Transact(session, 1, swap), first);
  EXPECT_EQ(ValueAt(m.machine, "k"), "1");
}

TEST(ReplyBoundsTest, RefusesWhatWouldAnswerWithMoreThanTheMaximum) {
  LoggedMachine m;
  m.Transact(PutTransaction("big", std::string(1 << 20, 'x')));
  const std::size_t fits = kReplyBytesMax / ((1 << 20) + 3);
  EXPECT_EQ(m.Transact(ReadManyTimes("big", fits + 1)).results.size(), fits + 1) << "rules 1";
  m.SetRules(2);
  EXPECT_EQ(m.Transact(ReadManyTimes("big", fits)).results.size(), fits);
  // Reads of what the transaction itself puts count too, and it has no effect at all.
  Transaction puts_first = ReadManyTimes("new", fits + 1);
  puts_first.then.insert(puts_first.then.begin(), Put{"new", std::string(1 << 20, 'y')});
  Transaction deletes_first = ReadManyTimes("big", fits + 1);
  deletes_first.then.insert(deletes_first.then.begin(), Delete{"big"});
  for (const Transaction& refused : {ReadManyTimes("big", fits + 1), puts_first}) {
    EXPECT_EQ(m.Apply(kv::Transact{SessionId(), 0, 0, refused}), Error(Reason::kReplyTooLarge));
  }
  EXPECT_EQ(ValueAt(m.machine, "new"), "absent");
  EXPECT_EQ(m.Transact(deletes_first).results.size(), fits + 2) << "there is nothing to read then";
}

TEST(ReplyBoundsTest, CountsWhatIsReplacedAndWhatIsDeleted) {
  LoggedMachine m;
  m.SetRules(2);
  constexpr std::size_t kBytes = 8 << 20;
  const std::size_t fits = kReplyBytesMax / (kBytes + 4);
  Transaction replaces;
  Transaction deletes;
  for (std::size_t i = 0; i <= fits; ++i) {
    const std::string key = "big" + std::string(1, static_cast<char>('A' + i));
    m.Transact(PutTransaction(key, std::string(kBytes, 'x')));
    replaces.then.emplace_back(Put{key, ""});
    deletes.then.emplace_back(Delete{key});
  }
  for (const Transaction& refused : {replaces, deletes}) {
    EXPECT_EQ(m.Apply(kv::Transact{SessionId(), 0, 0, refused}), Error(Reason::kReplyTooLarge));
  }
  deletes.then.pop_back();
  EXPECT_EQ(m.Transact(deletes).results.size(), fits);
}

// A log of the first release may hold what no row of state.db can: it is applied as it was, until
// all members know better.
TEST(ReplyBoundsTest, AReplyThatCannotBeStoredWaitsForNewRules) {
  LoggedMachine m;
  const SessionId session = m.Open();
  m.Transact(PutTransaction("big", std::string(1 << 20, 'x')));
  EXPECT_TRUE(m.machine.CanBeStored());
  const Transaction read = ReadManyTimes("big", 960);
  const CommandResult first = m.Transact(session, 1, read);
  EXPECT_EQ(m.Transact(session, 1, read), first);
  EXPECT_FALSE(m.machine.CanBeStored());
  m.SetRules(2);
  EXPECT_TRUE(m.machine.CanBeStored());
  EXPECT_EQ(m.Transact(session, 1, read), Error(Reason::kReplyForgotten));
  EXPECT_LT(m.machine.TakeDelta().added.back().content.size(), 100u);
  EXPECT_EQ(m.Transact(session, 1, read, 1), Error(Reason::kAcknowledged));
  EXPECT_EQ(ParseImage(m.machine.ToImage()).sessions[0].forgotten.size(), 0u);
}

TEST(ReplyBoundsTest, AReplyThatCannotBeStoredGoesWithItsSession) {
  LoggedMachine m;
  const SessionId session = m.Open(Seconds(10));
  m.Transact(PutTransaction("big", std::string(1 << 20, 'x')));
  m.Transact(session, 1, ReadManyTimes("big", 960));
  m.log.Pass(Seconds(10));
  m.NoOp();
  EXPECT_TRUE(m.machine.CanBeStored());
}

// What was deleted is not kept by the sessions that deleted it: only what a client may still ask
// for.
TEST(ReplyBoundsTest, KeepsTheLatestRepliesOfAllSessionsTogether) {
  LoggedMachine m;
  m.SetRules(2);
  constexpr int kClients = 200;
  std::vector<SessionId> sessions;
  for (int i = 0; i < kClients; ++i) {
    const std::string key = std::to_string(i);
    m.Transact(PutTransaction(key, std::string(1 << 20, 'x')));
    sessions.push_back(m.Open());
    m.log.Pass(Milliseconds(1));
    m.Transact(sessions.back(), 1, DeleteTransaction(key));
    EXPECT_LE(KeptBytes(m.machine), kKeptRepliesBytesMax);
  }
  EXPECT_GT(KeptBytes(m.machine), kKeptRepliesBytesMax / 2);
  // The first has to learn that it was done, and it is not done again.
  m.Transact(PutTransaction("0", "new"));
  EXPECT_EQ(m.Transact(sessions.front(), 1, DeleteTransaction("0")),
            Error(Reason::kReplyForgotten));
  EXPECT_EQ(ValueAt(m.machine, "0"), "new");
  const CommandResult last =
      m.Transact(sessions.back(), 1, DeleteTransaction(std::to_string(kClients - 1)));
  EXPECT_EQ(
      std::get<DeleteResult>(std::get<TransactionResult>(last).results[0]).previous->value.size(),
      std::size_t{1} << 20);
  // A restored machine goes on alike.
  std::optional<Machine> restored = Machine::FromImage(m.machine.ToImage());
  ASSERT_TRUE(restored.has_value());
  const raft::Entry next = m.log.Next(
      kv::Transact{sessions.front(), 2, 0, PutTransaction("0", std::string(10 << 20, 'x'))});
  EXPECT_EQ(restored->Apply(next), m.machine.Apply(next));
  EXPECT_EQ(restored->summary(), m.machine.summary());
}

TEST(ReplyBoundsTest, RepliesOfSessionsThatHaveEndedTakeNoRoom) {
  LoggedMachine m;
  m.SetRules(2);
  m.Transact(PutTransaction("k", "1"));
  const SessionId first = m.Open();
  const CommandResult reply = m.Transact(first, 1, DeleteTransaction("k"));
  for (std::uint64_t bytes = 0; bytes <= kKeptRepliesBytesMax; bytes += 4 << 20) {
    m.Transact(PutTransaction("large", std::string(4 << 20, 'x')));
    const SessionId session = m.Open();
    m.Transact(session, 1, DeleteTransaction("large"));
    m.Apply(CloseSession{session});
  }
  EXPECT_EQ(m.Transact(first, 1, DeleteTransaction("k")), reply);
}

TEST(ReplyBoundsTest, ForgottenRepliesCountUntilTheyAreAcknowledged) {
  LoggedMachine m;
  m.SetRules(2);
  const SessionId session = m.Open();
  ParsedImage image = ParseImage(m.machine.ToImage());
  for (std::uint64_t i = 1; i <= kUnacknowledgedRepliesMax; ++i) {
    image.sessions[0].forgotten.insert(i);
  }
  m.machine = *Machine::FromImage(BuildImageWithDigest(image));
  const std::uint64_t next = kUnacknowledgedRepliesMax + 1;
  EXPECT_EQ(m.Transact(session, next, PutTransaction("k", "1")),
            Error(Reason::kTooManyUnacknowledged));
  EXPECT_TRUE(std::holds_alternative<TransactionResult>(
      m.Transact(session, next, PutTransaction("k", "1"), 1)));
}

// It was overtaken by others, whose replies are as many bytes as can be: if they kept it out, the
// client could acknowledge none of them.
TEST(ReplyBoundsTest, TheFirstThatAClientWaitsForIsAlwaysTaken) {
  LoggedMachine m;
  m.SetRules(2);
  const SessionId session = m.Open();
  m.Transact(PutTransaction("big", std::string(kUnacknowledgedReplyBytesMax / 4, 'x')));
  for (std::uint64_t i = 2; i <= 5; ++i) {
    m.Transact(session, i,
               PutTransaction("big", std::string(kUnacknowledgedReplyBytesMax / 4, 'y')));
  }
  EXPECT_EQ(m.Transact(session, 6, PutTransaction("k", "6")),
            Error(Reason::kTooManyUnacknowledged));
  EXPECT_TRUE(
      std::holds_alternative<TransactionResult>(m.Transact(session, 1, PutTransaction("k", "1"))));
  EXPECT_TRUE(std::holds_alternative<TransactionResult>(
      m.Transact(session, 6, PutTransaction("k", "6"), 5)));
}

TEST(SessionBoundsTest, ANewSessionTakesThePlaceOfOneThatNobodyNeeds) {
  LoggedMachine m;
  m.SetRules(2);
  const SessionId busy = m.Open(Seconds(1000));
  const SessionId idle = m.Open(Seconds(1000));
  m.Transact(busy, 1, PutTransaction("k", "1"));
  m.Transact(idle, 1, PutTransaction("k", "2"));
  while (m.machine.session_count() < kSessionsMax) m.Open(Seconds(1000));
  // All of them may be about to write.
  EXPECT_EQ(m.Apply(OpenSession{Seconds(1000)}), Error(Reason::kTooManySessions));
  m.log.Pass(kUnwrittenSessionSpared);
  const SessionId fresh = m.Open(Seconds(1000));
  EXPECT_EQ(m.machine.session_count(), kSessionsMax - kSessionsEndedAtOnce + 1);
  EXPECT_EQ(m.Transact(SessionId{idle.value + 1}, 1, PutTransaction("k", "3")),
            Error(Reason::kUnknownSession))
      << "the first that has never written";
  EXPECT_TRUE(
      std::holds_alternative<TransactionResult>(m.Transact(fresh, 1, PutTransaction("k", "3"))));

  // A client in a loop does not drive out who has written, however long that is idle.
  for (std::size_t i = 0; i < 3 * kSessionsMax; ++i) {
    m.log.Pass(Milliseconds(1));
    m.Apply(OpenSession{Seconds(1000)});
  }
  EXPECT_TRUE(
      std::holds_alternative<TransactionResult>(m.Transact(idle, 2, PutTransaction("k", "4"), 1)));
}

TEST(SessionBoundsTest, AmongThoseThatHaveWrittenTheOneIdleForLongestMakesRoom) {
  LoggedMachine m;
  m.SetRules(2);
  std::vector<SessionId> sessions;
  while (m.machine.session_count() < kSessionsMax) {
    sessions.push_back(m.Open(Seconds(1000)));
    m.Transact(sessions.back(), 1, PutTransaction("k", "1"));
  }
  m.log.Pass(Duration{kIdleSessionSpared.ns - 1});
  m.Transact(sessions[0], 2, PutTransaction("k", "2"), 1);
  EXPECT_EQ(m.Apply(OpenSession{Seconds(1000)}), Error(Reason::kTooManySessions));
  m.log.Pass(Duration{1});
  m.Open(Seconds(1000));
  EXPECT_TRUE(std::holds_alternative<TransactionResult>(
      m.Transact(sessions[0], 3, PutTransaction("k", "3"), 2)));
  EXPECT_EQ(m.Transact(sessions[1], 2, PutTransaction("k", "4"), 1),
            Error(Reason::kUnknownSession));
}

// When sessions were last looked through for one that makes room is in no snapshot.
TEST(SessionBoundsTest, WhoMakesRoomIsTheSameOnANodeThatHasStartedAnew) {
  LoggedMachine m;
  m.SetRules(2);
  std::vector<SessionId> sessions;
  while (m.machine.session_count() < kSessionsMax) {
    sessions.push_back(m.Open(Seconds(1000)));
    m.Transact(sessions.back(), 1, PutTransaction("k", "1"));
  }
  ASSERT_EQ(m.Apply(OpenSession{Seconds(1000)}), Error(Reason::kTooManySessions));
  m.Apply(CloseSession{sessions.back()});
  m.Open(Seconds(1000));
  std::optional<Machine> restarted = Machine::FromImage(m.machine.ToImage());
  ASSERT_TRUE(restarted.has_value());

  m.log.Pass(kUnwrittenSessionSpared);
  const raft::Entry open = m.log.Next(OpenSession{Seconds(1000)});
  const std::optional<CommandResult> result = m.machine.Apply(open);
  EXPECT_EQ(result, CommandResult(SessionOpened{SessionId{open.index.value}}));
  EXPECT_EQ(restarted->Apply(open), result);
  EXPECT_EQ(restarted->summary(), m.machine.summary());
}

TEST(SessionClosingTest, EndsItAndWhatIsStillOnItsWay) {
  LoggedMachine m;
  const SessionId session = m.Open();
  EXPECT_EQ(m.Apply(CloseSession{session}), Error(Reason::kUndecodable))
      << "as members of the first release say";
  m.SetRules(2);
  EXPECT_EQ(m.Apply(CloseSession{session}), CommandResult(SessionClosed{true}));
  EXPECT_EQ(m.Apply(CloseSession{session}), CommandResult(SessionClosed{false}));
  EXPECT_EQ(m.Transact(session, 1, PutTransaction("k", "1")), Error(Reason::kUnknownSession));
  EXPECT_EQ(m.machine.session_count(), 0u);
  EXPECT_EQ(m.machine.NextExpiry(), std::nullopt);
}

TEST(SessionExpiryTest, IsKnownBeforeItComes) {
  LoggedMachine m;
  EXPECT_EQ(m.machine.NextExpiry(), std::nullopt);
  m.Open(Seconds(30));
  const SessionId used = m.Open(Seconds(10));
  m.log.Pass(Seconds(5));
  m.Transact(used, 1, PutTransaction("k", "1"));
  const ClusterTime ends = {m.log.now().value + static_cast<std::uint64_t>(Seconds(10).ns)};
  EXPECT_EQ(m.machine.NextExpiry(), ends);
}

TEST(SessionDeltaTest, NamesOnlyWhatStorageHasToLearn) {
  LoggedMachine m;
  const SessionId idle = m.Open(Seconds(100));
  const SessionId used = m.Open(Seconds(100));
  const SessionId ending = m.Open(Seconds(10));
  EXPECT_EQ(m.machine.TakeDelta().added.size(), 3u);

  m.Open(Seconds(1));  // ends before the next delta: storage never hears of it
  m.Transact(used, 1, PutTransaction("k", "1"));
  m.Transact(ending, 1, PutTransaction("k", "2"));
  m.Transact(used, 2, PutTransaction("k", "3"));
  m.log.Pass(Seconds(10));
  m.NoOp();
  const Delta delta = m.machine.TakeDelta();
  EXPECT_EQ(delta.removed, std::vector<std::uint64_t>{RowIdOf(Table::kSessions, ending.value)});
  const std::vector<SessionRow> changed = ContentsOf(delta.changed).sessions;
  ASSERT_EQ(changed.size(), 1u) << "not " << idle.value;
  EXPECT_EQ(changed[0].id, used);
  EXPECT_EQ(changed[0].replies.size(), 2u);
  EXPECT_EQ(delta.added.size(), 1u) << "the key";

  const Delta nothing = m.machine.TakeDelta();
  EXPECT_TRUE(nothing.removed.empty());
  EXPECT_TRUE(nothing.changed.empty());
}

}  // namespace
}  // namespace lockstep::kv
