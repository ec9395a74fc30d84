// Injects forged events into a node of a healthy cluster, and expects the checkers to report them.

#include <gtest/gtest.h>

#include <set>
#include <string>
#include <utility>

#include "absl/strings/str_split.h"
#include "core/kv/codec.h"
#include "core/kv/command/requests.h"
#include "sim/plan/plan.h"
#include "sim/world/world.h"

namespace lockstep::sim {
namespace {

// Three nodes that have committed k0 at revision 2.
class CheckersTest : public testing::Test {
 protected:
  CheckersTest() {
    world_.Start();
    world_.RunUntil(SimTime{} + Seconds(5));
    leader_ = world_.cluster().Leader();
    follower_ = {leader_.value % 3 + 1};
  }

  static Plan MakePlan() {
    Plan plan;
    plan.clocks.resize(3);
    plan.settings.append_entries_max = 2;
    plan.settings.disk_reserve_bytes = 1000;
    plan.settings.large_read_bytes = 1;
    plan.settings.large_reads_bytes_max = 2;
    plan.operations = {{.at = SimTime{} + Seconds(3), .action = ClientAction::kPut, .keys = {0}}};
    return plan;
  }

  // Notifies the node's listeners. Returns the violation as "property: text", or "" if there is none.
  template <class... Arguments>
  std::string Inject(NodeId id, const Arguments&... arguments) {
    try {
      world_.cluster().node(id).machine().listeners.Notify(arguments...);
    } catch (const Violation& violation) {
      return violation.property() + ": " + violation.what();
    }
    return "";
  }

  // Injects a request with the next ID.
  std::string InjectRequest(NodeId id, decltype(Request::body) body) {
    request_ = request_.Next();
    return Inject(id, &NodeListener::RequestArrives,
                  Request{.id = request_, .deadline = Instant::Never(), .body = std::move(body)});
  }

  std::string Respond(NodeId id, decltype(Request::body) body, decltype(Reply::result) result) {
    InjectRequest(id, std::move(body));
    return Inject(id, &NodeListener::Responds, Reply{.id = request_, .result = std::move(result)});
  }

  // The cluster time is that of the last entry only when it is appended.
  void RunUntilAppend() {
    const raft::Log& log = world_.cluster().node(leader_).replica().node().log();
    world_.cluster().clients().Begin(plan_.operations.front());
    for (const Index last = log.last_index(); log.last_index() == last;) {
      world_.Step();
    }
  }

  // Returns the correct result of a read of k0 at the leader.
  ReadResult Current() {
    const raft::Node& raft = world_.cluster().node(leader_).replica().node();
    return {.revision = {2},
            .keys = {world_.cluster().node(leader_).replica().machine().Find("k0")},
            .path = ReadPath::kQuorum,
            .now = raft.log().last_time()};
  }

  raft::Message From(NodeId from, NodeId to, raft::Body body) {
    return {.cluster = kCluster,
            .from = from,
            .to = to,
            .term = world_.cluster().node(from).replica().node().current_term(),
            .body = std::move(body)};
  }

  std::string InjectEvent(NodeId id, raft::Event::Kind kind) {
    Effects effects;
    effects.events.push_back({.kind = kind});
    effects.deadline = world_.cluster().node(id).driver().replica_deadline();
    return Inject(id, &NodeListener::EffectsTaken, effects);
  }

  const Plan plan_ = MakePlan();
  Trace trace_;
  World world_{plan_, trace_};
  NodeId leader_;
  NodeId follower_;
  RequestId request_{1000};
};

TEST_F(CheckersTest, OnlyRequestsThatReachALimitAreAnOverload) {
  const SimNode& leader = world_.cluster().node(leader_);
  const std::size_t limit = leader.driver().limits().queued_requests_max;
  Inject(leader_, &NodeListener::RequestsQueued, limit - 1);
  EXPECT_FALSE(world_.cluster().causes().TouchedAny(Cause::kOverload, SimTime()));

  Inject(leader_, &NodeListener::RequestsQueued, std::size_t{1});
  EXPECT_TRUE(leader.IsTouchedBy(Cause::kOverload, Duration()));
  EXPECT_FALSE(world_.cluster().node(follower_).IsTouchedBy(Cause::kOverload, Seconds(5)));

  InjectRequest(leader_, Read{.keys = {"k0"}});
  EXPECT_FALSE(leader.IsTouchedBy(Cause::kOverload, Duration()));
}

#define EXPECT_VERDICT(verdict, part) EXPECT_PRED_FORMAT2(testing::IsSubstring, part, verdict)

TEST_F(CheckersTest, FindsAStaleRead) {
  EXPECT_VERDICT(
      Respond(leader_, Read{.keys = {"k0"}}, ReadResult{.revision = {1}, .keys = {std::nullopt}}),
      "linearizable read at revision 1, but must show at least revision 2");
}

TEST_F(CheckersTest, FindsALinearizableReadWithoutAQuorum) {
  ReadResult local = Current();
  local.path = ReadPath::kLocal;
  EXPECT_VERDICT(Respond(leader_, Read{.keys = {"k0"}}, local), "read-freshness: ");
  local.path = ReadPath::kLease;
  EXPECT_VERDICT(Respond(leader_, Read{.keys = {"k0"}}, local), "read from its lease");
}

TEST_F(CheckersTest, FindsACorrectReadThatNoQuorumHasConfirmed) {
  RunUntilAppend();
  EXPECT_VERDICT(Respond(leader_, Read{.keys = {"k0"}}, Current()), "since it arrived");
}

TEST_F(CheckersTest, FindsAReadOfUncommittedState) {
  ReadResult absent = Current();
  absent.keys = {std::nullopt};
  EXPECT_VERDICT(Respond(leader_, Read{.keys = {"k0"}}, absent),
                 "with no key k0, but the committed state has k0 = ");
  absent.keys.clear();
  EXPECT_VERDICT(Respond(leader_, Read{.keys = {}, .range = kv::Range{.keys = {"k", "l"}}}, absent),
                 "with 0 keys (count 0), but the committed state has k0");
}

TEST_F(CheckersTest, FindsAReadThatIsRefusedAsCompactedWithoutACompaction) {
  EXPECT_VERDICT(
      Respond(leader_, Read{.keys = {}, .range = kv::Range{.keys = {"k"}, .revision = {2}}},
              kv::CommandResult(Reason::kCompacted)),
      "refusal-reason: ");
}

TEST_F(CheckersTest, FindsTheResultOfACommandThatWasNotCommitted) {
  EXPECT_VERDICT(
      Respond(leader_, kv::Transact{.transaction = kv::PutTransaction("x", "v")},
              kv::CommandResult(kv::TransactionResult{.succeeded = true, .revision = {3}})),
      "exactly-once: ");
}

TEST_F(CheckersTest, FindsARefusalWithoutAReason) {
  EXPECT_VERDICT(Respond(leader_, Read{.keys = {"k0"}},
                         Refusal{.reason = Reason::kOverloaded, .text = "busy"}),
                 "refusal-reason: ");
}

TEST_F(CheckersTest, FindsARefusalThatNoLeaderHasSent) {
  const Request put{.id = request_,
                    .deadline = Instant::Never(),
                    .body = kv::Transact{.transaction = kv::PutTransaction("x", "v")},
                    .forwards = true};
  for (const Reason kind : {Reason::kOverloaded, Reason::kNoSpace, Reason::kNotReady,
                            Reason::kDropped, Reason::kTimedOut}) {
    Inject(follower_, &NodeListener::RequestArrives, put);
    Inject(follower_, &NodeListener::BeforeInput, world_.cluster().node(follower_).LocalTime());
    EXPECT_VERDICT(Inject(follower_, &NodeListener::Responds,
                          Reply{.id = put.id, .result = Refusal{.reason = kind, .text = "no"}}),
                   "refusal-reason: ");
  }
}

TEST_F(CheckersTest, FindsAForwardedCommandThatIsRefusedWithoutAReason) {
  const Bytes put = kv::EncodeCommand(kv::Transact{.transaction = kv::PutTransaction("x", "v")});
  for (const Reason kind : {Reason::kOverloaded, Reason::kNoSpace, Reason::kNotLeader}) {
    Inject(leader_, &NodeListener::MessageArrives, From(follower_, leader_, raft::Forward{1, put}));
    const raft::ForwardReply refusal{.number = 1, .refusal = kind, .text = "no"};
    EXPECT_VERDICT(Inject(leader_, &NodeListener::Sends, From(leader_, follower_, refusal), 1U),
                   "refusal-reason: ");
  }
}

TEST_F(CheckersTest, FindsAStepWithMoreThanASliceOfWork) {
  Effects effects;
  effects.deadline = world_.cluster().node(follower_).driver().replica_deadline();
  effects.work.applied = world_.cluster().node(follower_).config().slice_units + 1;
  EXPECT_VERDICT(Inject(follower_, &NodeListener::EffectsTaken, effects), "bounded-work: ");
}

TEST_F(CheckersTest, FindsAScanThatIsNotCounted) {
  const SimNode& node = world_.cluster().node(follower_);
  Inject(follower_, &NodeListener::BeforeInput, node.LocalTime());
  const kv::Version* const change = node.replica().machine().store().history().ChangeFrom({{2}, 0});
  for (std::uint64_t i = 0; i < node.config().slice_units + 1000; ++i) {
    kv::Versions::Next(change);
  }
  Effects effects;
  effects.deadline = node.driver().replica_deadline();
  EXPECT_VERDICT(Inject(follower_, &NodeListener::EffectsTaken, effects), "but counted only 0");
}

TEST_F(CheckersTest, FindsWorkForWatchesThatNoChangeJustifies) {
  Effects effects;
  effects.deadline = world_.cluster().node(follower_).driver().replica_deadline();
  effects.work.watched = 100;
  EXPECT_VERDICT(Inject(follower_, &NodeListener::EffectsTaken, effects), "watch-cost: ");
}

TEST_F(CheckersTest, FindsMoreUnreadListsThanTheBudgetAllows) {
  RunUntilAppend();
  const auto list = [this] {
    request_ = request_.Next();
    const Read read{.consistency = Consistency::kSerializable,
                    .range = kv::Range{.keys = {"k", "l"}}};
    Inject(leader_, &NodeListener::RequestArrives,
           Request{.id = request_, .deadline = Instant::Never(), .body = read, .client = 1});
    ReadResult result = Current();
    result.range = {.found = {*std::exchange(result.keys, {}).front()}, .count = 1};
    result.path = ReadPath::kLocal;
    return Inject(leader_, &NodeListener::Responds,
                  Reply{.id = request_, .result = result, .is_counted = true});
  };
  EXPECT_EQ(list(), "");
  Inject(leader_, &NodeListener::ResponseTaken, request_);
  EXPECT_EQ(list(), "");
  EXPECT_VERDICT(list(), "resource-bounds: ");
}

TEST_F(CheckersTest, FindsAServiceThatSubmitsRequestsWithoutACause) {
  std::string verdict;
  for (int i = 0; i < 1000 && verdict.empty(); ++i) {
    verdict = InjectRequest(leader_, Read{.keys = {"k0"}});
  }
  EXPECT_VERDICT(verdict, "idleness: ");
}

TEST_F(CheckersTest, DoesNotMistakeAScanForABusyLoop) {
  for (int i = 0; i < 1000; ++i) {
    const Read page{.range = kv::Range{.keys = {std::to_string(i), "l"}, .limit = 1}};
    ASSERT_EQ(InjectRequest(leader_, page), "");
  }
}

TEST_F(CheckersTest, FindsACampaignSoonAfterAHeartbeat) {
  EXPECT_VERDICT(InjectEvent(follower_, raft::Event::Kind::kBecamePreCandidate), "campaigning: ");
}

TEST_F(CheckersTest, FindsACandidateThatIsIgnoredInATransfer) {
  raft::Message request = From(leader_, follower_, raft::RequestVote{.transfer = true});
  request.term = request.term.Next();
  request.incarnation = world_.cluster().node(leader_).config().raft.incarnation;
  request.origin = world_.cluster().node(leader_).replica().node().membership().membership.origin;
  EXPECT_VERDICT(Inject(follower_, &NodeListener::MessageDone, request), "voting: ");
}

TEST_F(CheckersTest, FindsAnUnsolicitedTransferCampaign) {
  raft::Message request = From(follower_, leader_, raft::RequestVote{.transfer = true});
  request.term = request.term.Next();
  EXPECT_VERDICT(Inject(follower_, &NodeListener::Sends, request, 1U), "leadership-transfer: ");
}

TEST_F(CheckersTest, FindsATransferWithoutACause) {
  EXPECT_VERDICT(InjectEvent(leader_, raft::Event::Kind::kTransferBegan), "without a cause");
}

TEST_F(CheckersTest, FindsATransferThatDoesNotEnd) {
  Inject(leader_, &NodeListener::RequestArrives,
         Request{.id = request_, .body = TransferLeadership()});
  ASSERT_EQ(InjectEvent(leader_, raft::Event::Kind::kTransferBegan), "");
  EXPECT_THROW(world_.RunUntil(world_.now() + Seconds(2)), Violation);
}

TEST_F(CheckersTest, FindsALeaderThatPostponesItsTimer) {
  EXPECT_VERDICT(Inject(leader_, &NodeListener::EffectsTaken, Effects()), "postponed its timer");
}

TEST_F(CheckersTest, FindsAnAppendOverItsLimit) {
  raft::AppendEntries append;
  append.entries.resize(3);
  EXPECT_VERDICT(Inject(leader_, &NodeListener::Sends, From(leader_, follower_, append), 1U),
                 "message-size: ");
}

TEST_F(CheckersTest, FindsASnapshotViewThatAFollowerKeeps) {
  Inject(follower_, &NodeListener::ChunkRead, PartWanted());
  EXPECT_VERDICT(Inject(follower_, &NodeListener::StepDone), "snapshot-transfer: ");
}

TEST_F(CheckersTest, FindsAStorageErrorWithoutAFault) {
  EXPECT_VERDICT(
      Inject(follower_, &NodeListener::StorageFailed, absl::InternalError("lost"), "saving"),
      "storage-errors: ");
}

TEST_F(CheckersTest, FindsAMemberThatExitsWithoutBeingRemoved) {
  EXPECT_VERDICT(Inject(follower_, &NodeListener::Removed), "cluster-identity: ");
}

TEST(PropertiesTest, EachLimitOfTheCoreNamesThePropertyThatChecksIt) {
  std::multiset<std::string> named;
  for (const PropertyRow& row : kProperties) {
    for (const absl::string_view limit :
         absl::StrSplit(std::string(row.limits), ' ', absl::SkipEmpty())) {
      named.emplace(limit);
    }
  }
  for (const SettingField& field : SettingFields()) {
    if (named.erase(field.name) == 0 &&
        field.field != &Settings::maintenance_interval_us) {  // which limits nothing
      EXPECT_EQ(field.set, nullptr) << field.name;
    }
  }
  EXPECT_EQ(named, std::multiset<std::string>());
}

}  // namespace
}  // namespace lockstep::sim
