#include "core/kv/machine/machine.h"

#include <gtest/gtest.h>
#include <rapidcheck.h>
#include <rapidcheck/gtest.h>

#include <functional>
#include <iterator>
#include <map>
#include <ostream>

#include "core/assert.h"
#include "core/kv/codec.h"
#include "core/kv/command/requests.h"
#include "core/kv/format/digest.h"
#include "tests/core/kv/generators.h"
#include "tests/core/kv/log.h"
#include "tests/core/kv/plain.h"

namespace lockstep::kv {

// One entry, and what a test does after it.
struct Step {
  enum class Kind {
    kNoOp,
    kOpen,
    kTransact,
    kMangled,
    kClose,
    kNewRules,
    kLease,
    kCompact
  } kind = Kind::kNoOp;
  std::uint64_t seconds = 0;  // that pass before it
  bool new_term = false;
  std::uint64_t number = 0;  // of an open: its time to live in seconds; of a transaction: which of
                             // the sessions opened so far, 0 for none
  std::uint64_t sequence = 0;
  std::uint64_t acknowledged = 0;
  Transaction transaction;
  bool special = false;  // the property's own event comes after it
};

void showValue(const Step& step, std::ostream& os) {
  os << "{kind " << static_cast<int>(step.kind) << ", +" << step.seconds << " s, new term "
     << step.new_term << ", number " << step.number << ", sequence " << step.sequence
     << ", acknowledged " << step.acknowledged << ", command "
     << testing::PrintToString(EncodeCommand(Transact{SessionId(), 0, 0, step.transaction}))
     << ", special " << step.special << "}";
}

namespace {

rc::Gen<Step> AnyStep(const rc::Gen<Transaction>& transaction) {
  using Kind = Step::Kind;
  return rc::gen::build<Step>(
      rc::gen::set(&Step::kind, rc::gen::weightedElement<Kind>({{1, Kind::kNoOp},
                                                                {2, Kind::kOpen},
                                                                {10, Kind::kTransact},
                                                                {1, Kind::kMangled},
                                                                {1, Kind::kClose},
                                                                {1, Kind::kNewRules},
                                                                {2, Kind::kLease},
                                                                {1, Kind::kCompact}})),
      rc::gen::set(&Step::seconds,
                   rc::gen::weightedElement<std::uint64_t>({{6, 0}, {3, 1}, {2, 2}, {1, 5}})),
      rc::gen::set(&Step::new_term, rc::gen::weightedElement<bool>({{9, false}, {1, true}})),
      rc::gen::set(&Step::number, rc::gen::inRange<std::uint64_t>(0, 6)),
      rc::gen::set(&Step::sequence, rc::gen::inRange<std::uint64_t>(0, 8)),
      rc::gen::set(&Step::acknowledged, rc::gen::inRange<std::uint64_t>(0, 6)),
      rc::gen::set(&Step::transaction, transaction),
      rc::gen::set(&Step::special, rc::gen::weightedElement<bool>({{3, false}, {1, true}})));
}

// What the first releases know.
rc::Gen<std::vector<Step>> OldSteps() {
  return rc::gen::container<std::vector<Step>>(AnyStep(AnyTransaction()));
}
rc::Gen<std::vector<Step>> AnySteps() {
  return rc::gen::container<std::vector<Step>>(AnyStep(AnyNewTransaction()));
}

// Turns steps into entries.
class Story {
 public:
  // `rules` are those that kNewRules brings.
  explicit Story(std::uint32_t rules = raft::kRulesKnown) : rules_(rules) {}

  struct Chapter {
    raft::Entry entry;
    std::optional<Command> command;  // none: a no-op, or bytes that are no command
  };

  Chapter Next(const Step& step) {
    log_.Pass(Seconds(static_cast<std::int64_t>(step.seconds)));
    if (step.new_term) term_ = term_.Next();
    Chapter chapter;
    chapter.command = CommandOf(step);
    if (chapter.command.has_value()) {
      chapter.entry = log_.Next(*chapter.command);
    } else if (step.kind == Step::Kind::kNewRules) {
      chapter.entry = log_.NextRules(rules_);
    } else if (step.kind == Step::Kind::kMangled) {
      chapter.entry = log_.Next(raft::EntryKind::kCommand, "not a command");
    } else {
      chapter.entry = log_.NextNoOp();
    }
    chapter.entry.term = term_;
    if (step.kind == Step::Kind::kOpen) sessions_.push_back(SessionId{chapter.entry.index.value});
    return chapter;
  }

 private:
  std::optional<Command> CommandOf(const Step& step) const {
    if (step.kind == Step::Kind::kOpen) {
      return OpenSession{Seconds(static_cast<std::int64_t>(step.number))};
    }
    if (step.kind == Step::Kind::kNoOp || step.kind == Step::Kind::kMangled ||
        step.kind == Step::Kind::kNewRules) {
      return std::nullopt;
    }
    // The last ones: the first have ended in long stories. Beyond them, one that never was.
    const std::size_t skipped = sessions_.size() > 4 ? sessions_.size() - 4 : 0;
    SessionId session;
    if (step.number > 0) {
      const std::size_t position = skipped + step.number - 1;
      session = position < sessions_.size() ? sessions_[position] : SessionId{1'000'000};
    }
    if (step.kind == Step::Kind::kClose) return CloseSession{session};
    if (step.kind == Step::Kind::kLease) {
      const LeaseId lease{1 + step.number % 3};
      if (step.sequence < 4) return GrantLease{lease, Seconds(1 + std::int64_t(step.sequence))};
      return step.sequence < 6 ? Command(RenewLease{lease}) : RevokeLease{lease};
    }
    if (step.kind == Step::Kind::kCompact) return Compact{{step.sequence + step.acknowledged}};
    return Transact{session, step.sequence, step.acknowledged, step.transaction};
  }

  std::uint32_t rules_;
  Log log_;
  Term term_ = {1};
  std::vector<SessionId> sessions_;
};

// What state.db does with deltas.
struct StoredRows {
  Summary summary;
  raft::MembershipAt membership;
  std::map<std::uint64_t, Row> rows;

  void Add(const Delta& delta) {
    summary = delta.summary;
    membership = delta.membership;
    RC_ASSERT(std::is_sorted(delta.removed.begin(), delta.removed.end()));
    for (const std::uint64_t id : delta.removed) RC_ASSERT(rows.erase(id) == 1u);
    std::uint64_t last = 0;
    for (const Row& row : WithValues(delta).added) {
      RC_ASSERT(last < row.id);
      last = row.id;
      RC_ASSERT(rows.emplace(row.id, row).second);
    }
    last = 0;
    for (const Row& row : delta.changed) {
      RC_ASSERT(last < row.id);
      last = row.id;
      RC_ASSERT(rows.count(row.id) == 1u);
      rows[row.id] = row;
    }
  }

  Image ToImage() const {
    Image image{summary, membership, {}};
    for (const auto& [id, row] : rows) image.rows.push_back(row);
    return image;
  }
};

RC_GTEST_PROP(MachineProperty, DoesWhatPlainMapsDo, ()) {
  const std::vector<Step> steps = *OldSteps();
  Machine machine;
  ModelMachine plain;
  Story story(2);
  for (const Step& step : steps) {
    const Story::Chapter chapter = story.Next(step);
    const std::optional<CommandResult> result = machine.Apply(chapter.entry);
    std::optional<CommandResult> expected =
        plain.Apply(chapter.entry.term, chapter.entry.time, chapter.command);
    if (step.kind == Step::Kind::kNewRules) {
      plain.membership = {chapter.entry.index,
                          *raft::DecodeMembership(chapter.entry.payload.view())};
    }
    if (step.kind == Step::Kind::kMangled) expected = Reason::kUndecodable;
    RC_ASSERT(result == expected);
    const ParsedImage image = plain.ToImage();
    const Image closed = BuildImageWithDigest(image);
    RC_ASSERT(machine.ToImage() == closed);
    RC_ASSERT(machine.summary() == closed.summary);
    RC_ASSERT(machine.key_count() == image.keys.size());
    RC_ASSERT(machine.session_count() == image.sessions.size());
  }
}

RC_GTEST_PROP(MachineProperty, DeltasAddUpToTheState, ()) {
  const std::vector<Step> steps = *AnySteps();
  Machine machine;
  StoredRows stored;
  Story story;
  for (const Step& step : steps) {
    machine.Apply(story.Next(step).entry);
    if (!step.special) continue;
    stored.Add(machine.TakeDelta());
    RC_ASSERT(stored.ToImage() == machine.ToImage());
  }
  stored.Add(machine.TakeDelta());
  RC_ASSERT(stored.ToImage() == machine.ToImage());
}

// A replica that applied every entry, and one that was restored from a snapshot again and again.
RC_GTEST_PROP(MachineProperty, ASnapshotAndTheRestOfTheLogLeadToTheSameState, ()) {
  const std::vector<Step> steps = *AnySteps();
  Machine applied;
  Machine restored;
  StoredRows stored;
  Story story;
  for (const Step& step : steps) {
    const raft::Entry entry = story.Next(step).entry;
    RC_ASSERT(applied.Apply(entry) == restored.Apply(entry));
    RC_ASSERT(applied.summary() == restored.summary());
    if (!step.special) continue;
    std::optional<Image> image = DecodeImage(EncodeImage(applied.ToImage()));
    RC_ASSERT(image.has_value());
    // The restored machine's deltas build on the image.
    stored = StoredRows();
    stored.Add(Delta{image->summary, image->membership, {}, image->rows, {}});
    std::optional<Machine> machine = Machine::FromImage(*std::move(image));
    RC_ASSERT(machine.has_value());
    restored = *std::move(machine);
    RC_ASSERT(restored.ToImage() == applied.ToImage());
  }
  stored.Add(restored.TakeDelta());
  RC_ASSERT(stored.ToImage() == applied.ToImage());
}

TEST(MachineTest, BeforeTheFirstEntryIsTheEmptyImage) {
  Machine machine;
  EXPECT_EQ(machine.ToImage(), Image{});
  EXPECT_EQ(machine.summary().revision, Revision{1});
  std::optional<Machine> restored = Machine::FromImage(Image{});
  ASSERT_TRUE(restored.has_value());
  EXPECT_EQ(restored->ToImage(), Image{});
}

TEST(MachineTest, EveryEntryMovesTheSummaryAndTheDigest) {
  LoggedMachine m;
  const Summary empty = m.machine.summary();
  m.log.Pass(Seconds(1));
  EXPECT_EQ(m.machine.Apply(m.log.NextNoOp()), std::nullopt);
  const Summary summary = m.machine.summary();
  EXPECT_EQ(summary.applied_index, Index{1});
  EXPECT_EQ(summary.applied_term, Term{1});
  EXPECT_EQ(summary.time, m.log.now());
  EXPECT_EQ(summary.revision, Revision{1});
  EXPECT_NE(summary.digest, empty.digest);
}

TEST(MachineTest, EqualPutsOfDifferentKeysGiveDifferentDigests) {
  LoggedMachine a;
  LoggedMachine b;
  a.Transact(PutTransaction("k", "1"));
  b.Transact(PutTransaction("l", "1"));
  EXPECT_NE(a.machine.summary().digest, b.machine.summary().digest);
}

TEST(MachineTest, AnUndecodableCommandPassesLikeANoOp) {
  std::string newer = EncodeCommand(OpenSession{Seconds(1)});
  ASSERT_EQ(newer.substr(0, 2), "\x08\x01");  // the version
  newer[1] = 2;
  for (const std::string& payload : {newer, std::string("\x08"), std::string()}) {
    LoggedMachine a;
    LoggedMachine b;
    a.Open(Seconds(1));
    b.Open(Seconds(1));
    a.Transact(PutTransaction("k", "1"));
    b.Transact(PutTransaction("k", "1"));
    a.log.Pass(Seconds(1));
    b.log.Pass(Seconds(1));
    EXPECT_EQ(a.machine.Apply(a.log.Next(raft::EntryKind::kCommand, payload)),
              CommandResult(Reason::kUndecodable));
    b.NoOp();
    EXPECT_EQ(a.machine.session_count(), 0u) << "its time counts";
    EXPECT_EQ(a.machine.ToImage(), b.machine.ToImage());
  }
}

TEST(MachineTest, StopsOnEntriesThatDoNotFollow) {
  const std::function<void(raft::Entry&)> kChanges[] = {
      [](raft::Entry& e) { e.index = e.index.Next(); },
      [](raft::Entry& e) { e.index = e.index.Previous(); },
      [](raft::Entry& e) { e.term = e.term.Previous(); },
      [](raft::Entry& e) { e.time.value -= 1; },
  };
  for (const auto& change : kChanges) {
    LoggedMachine m;
    m.NoOp();
    raft::Entry entry = m.log.NextNoOp();
    change(entry);
    EXPECT_THROW(m.machine.Apply(entry), AssertionFailure);
  }
}

TEST(MachineTest, CanBeMoved) {
  LoggedMachine m;
  const SessionId session = m.Open();
  m.Transact(session, 1, PutTransaction("k", "1"));
  const Image image = m.machine.ToImage();
  Machine moved = std::move(m.machine);
  EXPECT_EQ(moved.ToImage(), image);
  m.machine = std::move(moved);
  m.Transact(session, 1, PutTransaction("k", "1"));
  m.Transact(session, 2, PutTransaction("k", "2"));
  EXPECT_EQ(m.machine.Find("k")->version, 2u);
}

TEST(MachineTest, ARestartWhileHistoryIsForgottenChangesNothing) {
  LoggedMachine m;
  m.SetRules(raft::kRulesKnown);
  for (int i = 0; i < 1000; ++i) m.Transact(PutTransaction("k", "v"));
  m.Apply(Compact{m.machine.revision()});
  Transaction many;
  for (int i = 0; i < 50; ++i) many.then.push_back(Put{std::to_string(i), "v"});
  m.Transact(many);
  std::optional<Machine> restarted = Machine::FromImage(m.machine.ToImage());
  ASSERT_TRUE(restarted.has_value());
  ASSERT_TRUE(m.machine.store().history().is_sweeping());
  const raft::Entry next = m.log.Next(Transact{SessionId(), 0, 0, many});
  m.machine.Apply(next);
  restarted->Apply(next);
  EXPECT_EQ(restarted->summary(), m.machine.summary());
}

// An image that tells everything an image can tell.
ParsedImage RichImage() {
  LoggedMachine m;
  const SessionId session = m.Open();
  m.Open();
  m.Transact(session, 1, PutTransaction("a", "1"));
  m.Transact(session, 2, PutTransaction("b", "1"), 1);
  m.Transact(session, 3, PutTransaction("a", "2"));
  m.Transact(Transaction{{}, {Put{"c", "1"}, Put{"d", "1"}}, {}});
  return ParseImage(m.machine.ToImage());
}

TEST(FromImageTest, NamesWhatIsWrong) {
  struct Case {
    std::function<void(ParsedImage&)> change;
    std::string error;
  };
  const Case kCases[] = {
      {[](ParsedImage& i) { i.summary = Summary(); },
       "key row 3.0 is newer than the state's revision"},
      {[](ParsedImage& i) {
         i.keys.clear(), i.sessions.clear(), i.summary.applied_index = Index();
       },
       "the summary records changes before the first entry"},
      {[](ParsedImage& i) { i.summary.revision = Revision(); }, "the revision is 0"},
      {[](ParsedImage& i) { i.summary.revision = i.summary.revision.Previous(); },
       "key row 5.0 is newer than the state's revision"},
      {[](ParsedImage& i) { i.keys[0].key_value.create_revision = Revision{1}; },
       "key row 3.0 was created before the first revision"},
      {[](ParsedImage& i) { i.keys[0].key_value.create_revision = Revision{4}; },
       "key row 3.0 was modified before it was created"},
      {[](ParsedImage& i) { i.keys[0].key_value.version = 0; }, "row 196608 cannot be decoded"},
      {[](ParsedImage& i) { i.keys[1].key_value.version = 1; },
       "key row 4.0 has a version that is too small"},
      {[](ParsedImage& i) { i.keys.insert(i.keys.begin(), i.keys[0]); },
       "key row 3.0 is out of order or duplicated"},
      {[](ParsedImage& i) { std::swap(i.keys[0], i.keys[1]); },
       "key row 3.0 is out of order or duplicated"},
      {[](ParsedImage& i) { i.keys[3].key_value.key = "a"; },
       "key row 5.1 has the key of another row"},
      {[](ParsedImage& i) { i.keys.pop_back(); },
       "the rows do not match the digest in the summary"},
      {[](ParsedImage& i) { i.keys[0].key_value.value = "2"; },
       "the rows do not match the digest in the summary"},
      {[](ParsedImage& i) { i.summary.time.value += 1; },
       "the rows do not match the digest in the summary"},
      {[](ParsedImage& i) { i.summary.digest += 1; },
       "the rows do not match the digest in the summary"},
      {[](ParsedImage& i) { i.sessions[0].id = SessionId(); }, "session row 0 has no ID"},
      {[](ParsedImage& i) { i.sessions[1].id = SessionId{100}; },
       "session row 100 was opened after the state"},
      {[](ParsedImage& i) { i.sessions[0].last_used.value += 1; },
       "session row 1 was used after the state"},
      {[](ParsedImage& i) { i.sessions[0].acknowledged = 2; },
       "session row 1 keeps a reply that was acknowledged"},
      {[](ParsedImage& i) { i.sessions[0].replies[3].revision = Revision{6}; },
       "session row 1 keeps a reply that is newer than the state"},
      {[](ParsedImage& i) { i.sessions.push_back(i.sessions[1]); },
       "session row 2 is out of order or duplicated"},
      {[](ParsedImage& i) { i.sessions.pop_back(); },
       "the rows do not match the digest in the summary"},
      {[](ParsedImage& i) { i.sessions[0].replies.erase(2); },
       "the rows do not match the digest in the summary"},
      {[](ParsedImage& i) { i.sessions[0].last_used.value -= 1; },
       "the rows do not match the digest in the summary"},
  };
  ASSERT_TRUE(Machine::FromImage(BuildImage(RichImage())).has_value());
  for (const Case& c : kCases) {
    ParsedImage image = RichImage();
    c.change(image);
    std::string error;
    EXPECT_FALSE(Machine::FromImage(BuildImage(image), &error).has_value()) << c.error;
    EXPECT_EQ(error, c.error);
    EXPECT_FALSE(Machine::FromImage(BuildImage(image)).has_value()) << c.error;
  }
}

TEST(FromImageTest, NamesARowThatCannotBeRead) {
  const Image good = BuildImage(RichImage());
  const std::uint64_t no_table = std::uint64_t{0xff} << 56;
  for (const Row& wrong : {Row{good.rows[0].id, "x"}, Row{good.rows.back().id, "x"},
                           Row{good.rows.back().id + 1, good.rows.back().content},
                           Row{no_table, good.rows[0].content}}) {
    Image image = good;
    image.rows.back() = wrong;
    std::string error;
    EXPECT_FALSE(Machine::FromImage(image, &error).has_value());
    EXPECT_EQ(error, "row " + std::to_string(wrong.id) + " cannot be decoded");
  }
}

}  // namespace
}  // namespace lockstep::kv
