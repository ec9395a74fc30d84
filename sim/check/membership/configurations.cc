// Checks which configuration a node uses, and which cluster it belongs to.

#include <algorithm>
#include <optional>
#include <set>
#include <span>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "core/base/buggify.h"
#include "server/node/datadir/join_record.h"
#include "server/node/membership/bootstrap_protocol.h"
#include "sim/check/checker.h"

namespace lockstep::sim {
namespace {

// Checks that `used` is the last configuration up to `last`. REQUIRES: `last` is at least the applied index.
void CheckIsLastConfiguration(const SimNode& node, const char* which,
                              const raft::MembershipAt& used, Index last) {
  const Replica& replica = node.replica();
  std::optional<raft::MembershipAt> in_log;
  for (Index index = last; !in_log && index > replica.machine().applied_index();
       index = index.Previous()) {
    const raft::Entry& entry = replica.node().log().At(index);
    if (entry.kind == raft::EntryKind::kMembership) {
      in_log = raft::MembershipAt{index, *raft::DecodeMembership(entry.payload.view())};
    }
  }
  const raft::MembershipAt& expected = in_log ? *in_log : replica.machine().membership();
  if (used != expected) {
    Fail("configuration",
         {when::Appended(node.id(), expected.index),
          when::Led(NodeId(), replica.node().current_term()), when::Sent(node.id())},
         node.id(), "uses a configuration of index ", used.index, " as its ", which,
         " one, but must use the one that its log has at index ", expected.index);
  }
}

// A node uses the last configuration in its log (§4.1). A leader sets the cluster's origin only after a committed
// proposal, and a node with another origin is recognized as foreign.
class ConfigurationChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode& node) override {
    before_ = RaftOf(node).membership();
    CheckIsLastConfiguration(node, "latest", before_, RaftOf(node).log().last_index());
  }

  void MessageHandled(const SimNode& node, const raft::Message& message) override {
    const raft::Node& raft = RaftOf(node);
    const Origin own = raft.membership().membership.origin;
    if (own != Origin() && message.origin != Origin() && message.origin != own &&
        message.cluster == raft.config().cluster && message.to == raft.config().id &&
        !raft.expelled() && !std::holds_alternative<raft::Refused>(message.body) &&
        raft.claims().Find(message.from, message.incarnation) == nullptr) {
      Fail("cluster-identity", node, "did not treat node ", message.from,
           " as a node of another cluster, but its message has origin ", message.origin,
           " instead of ", own);
    }
  }

  void EffectsTaken(const SimNode& node, const Effects& effects) override {
    const raft::Node& raft = RaftOf(node);
    if (judge_.promises_are_void() ||
        (!effects.write.has_value() && !effects.membership.has_value())) {
      return;
    }
    const raft::MembershipAt& latest = raft.membership();
    CheckIsLastConfiguration(node, "latest", latest, raft.log().last_index());
    CheckIsLastConfiguration(node, "committed", raft.committed_membership(), raft.commit_index());
    if (latest.index == before_.index) {
      return;
    }
    const raft::MembershipAt before = std::exchange(before_, latest);
    const Origin origin = latest.membership.origin;
    if (raft.role() == Role::kLeader && origin != before.membership.origin &&
        (origin != before.membership.proposed_origin || before.index > raft.commit_index())) {
      Fail("cluster-identity", node, "set the cluster's origin to ", origin, " at index ",
           latest.index, ", but no committed configuration had proposed it");
    }
  }

 private:
  raft::MembershipAt before_;
};

// Members accept each other, and exit only when they are removed. A node that ran alone follows no other cluster.
class IdentityChecker : public Checker {
 public:
  using Checker::Checker;

  void MessageArrives(const SimNode&, const raft::Message& message) override {
    if (message.origin == kTwinOrigin) {
      twins_.insert(message.from);
    }
  }

  void EffectsTaken(const SimNode& node, const Effects& effects) override {
    for (const raft::Event& event : effects.events) {
      // A node that was removed before it had any entry cannot distinguish its cluster from another.
      if (event.kind == raft::Event::Kind::kOtherCluster && !twins_.contains(event.peer) &&
          !judge_.WasAnother() && judge_.committed_membership().Find(node.id()) != nullptr) {
        Fail("cluster-identity", node, "treats node ", event.peer,
             " as a node of another cluster, but both belong to the same one: ", event.text);
      }
    }
  }

  void Removed(const SimNode& node) override {
    const raft::Member* const member = judge_.committed_membership().Find(node.id());
    if (!node.has_foreign_identity() && member != nullptr &&
        (member->incarnation == Incarnation() ||
         member->incarnation == node.config().raft.incarnation)) {
      Fail<kAtStart>("cluster-identity", node,
                     "exited as a removed member, but is in the committed configuration: ",
                     node.stop_reason());
    }
  }

  void StandaloneRunEnds(const SimNode& node) override {
    if (!node.running()) {
      return;
    }
    const NodeId leader = RaftOf(node).leader();
    const Revision revision = node.replica().machine().revision();
    if ((leader != NodeId() && leader != node.id()) || revision > node.standalone_revision()) {
      Fail<kAtStart>("cluster-identity", node,
                     "was bootstrapped as a separate cluster and must stay alone at revision ",
                     node.standalone_revision(), ", but is at revision ", revision, " with leader ",
                     leader);
    }
  }

 private:
  std::set<NodeId> twins_;  // senders of messages from a twin cluster
};

// In every state, a follower refuses a message that only another history can have sent. Real forks need reverted volumes,
// and meet few states. So a copy of the follower gets such a message after some of its leader's.
class ForkChecker : public Checker {
 public:
  using Checker::Checker;

  void MessageDone(const SimNode& node, const raft::Message& message) override {
    const raft::Node& raft = RaftOf(node);
    if (!random_.Chance(1, 32) || raft.leader() != message.from ||
        message.term != raft.current_term() || raft.commit_index() == Index() ||
        message.origin != raft.membership().membership.origin || !MustAccept(node, message)) {
      return;
    }
    raft::Message forked = message;
    forked.body = raft::AppendEntries();
    const bool is_in_log = random_.Chance(3, 4);
    const char* const proof = is_in_log ? ForkLog(raft, forked) : ForkSender(raft, forked);
    if (proof == nullptr) {
      return;
    }
    Buggifier* const buggifier =
        std::exchange(current_buggifier, nullptr);  // it would record a fault
    const absl::Cleanup restore = [buggifier] { current_buggifier = buggifier; };
    raft::Node copy = raft;
    copy.Receive(forked, raft.now());
    const auto is_refusal = [](const raft::Message& each) {
      return std::holds_alternative<raft::Refused>(each.body);
    };
    if (std::ranges::none_of(copy.TakeEffects().messages, is_refusal) ||
        copy.current_term() != raft.current_term() || copy.log().last() != raft.log().last() ||
        (is_in_log && !copy.ConflictsWithLeader())) {
      Fail("cluster-identity", node, "would not recognize another history by ", proof,
           ". Its log is (", raft.log().base().index, ", ", raft.log().last_index(),
           "], and committed up to ", raft.commit_index());
    }
  }

 private:
  // Both change `message`, and return what gives it away, or null if the state allows no such proof.
  const char* ForkLog(const raft::Node& raft, raft::Message& message) {
    const raft::Log& log = raft.log();
    const Index committed{1 + random_.Below(raft.commit_index().value)};
    const Index held{log.first_index().value +
                     random_.Below(1 + log.last_index().value - log.base().index.value)};
    const auto append = [&log](Index index, Term term, ClusterTime time) {
      raft::AppendEntries body;
      body.previous = {index.Previous(), log.TermAt(index.Previous()).value_or(Term())};
      body.entries.push_back({index, term, time, raft::EntryKind::kNoOp, {}});
      return body;
    };
    const ClusterTime last_time =
        log.last() == log.base() ? log.base_time() : log.At(log.last_index()).time;
    const Term later = message.term = message.term.Next();
    switch (random_.Below(6)) {
      case 0:
        std::get<raft::AppendEntries>(message.body).previous = {committed, later};
        return "a heartbeat with another term at a committed index";
      case 1:
        message.body = append(committed, later, last_time);
        return "an entry with another term at a committed index";
      case 2:
        message.body.emplace<raft::InstallSnapshot>().part.last_included = {committed, later};
        return "a snapshot with another term at a committed index";
      case 3:
        message.body = raft::ReadIndexReply{.number = 1, .read_index = committed};
        return "a read index that was committed before its term";
      default:
        if (held <= log.last_index() && random_.Chance(1, 2)) {
          message.body = append(held, log.At(held).term, log.At(held).time.Next());
          return "an entry with the same index and term, but another time";
        }
        message.body = append(log.last_index().Next(), later, {last_time.value - 1});
        return last_time == ClusterTime() ? nullptr
                                          : "an entry that is older than the one before it";
    }
  }

  const char* ForkSender(const raft::Node& raft, raft::Message& message) {
    const raft::Membership& members = raft.committed_membership().membership;
    message.from = {1 + random_.Below(members.next_id.value)};
    if (message.from == message.to || members.Find(message.from) == nullptr ||
        members != raft.membership().membership) {
      return nullptr;
    }
    message.incarnation = members.Find(message.from)->incarnation;
    if (message.from != raft.leader()) {
      return "an append from another leader of the same term";
    }
    message.term = message.term.Next();
    return std::exchange(message.origin, {}) == Origin()
               ? nullptr
               : "an append of a later term without the origin";
  }

  Random random_{context_.plan.seed};
};

std::optional<server::BootstrapState> StoredBootstrap(const SimNode& node) {
  return node.disk().Exists(server::kBootstrapFileName)
             ? server::ParseBootstrapState(node.disk().Content(server::kBootstrapFileName))
             : server::BootstrapState();
}

// A machine treats a bootstrap as decided only when all initial members have stored the same proposal
// (server/node/membership/bootstrap_protocol.h).
class BootstrapDecisionChecker : public Checker {
 public:
  using Checker::Checker;

  void DiskEmptied(const SimNode&) override { is_over_ = true; }

  void Identified(const SimNode& node, const server::Settings&) override {
    if (!node.flags().bootstraps() || std::exchange(is_over_, true)) {
      return;
    }
    const std::optional<server::BootstrapState> own = StoredBootstrap(node);
    for (const auto& other :
         std::span(context_.nodes).first(InitialMemberCount(context_.settings))) {
      const std::optional<server::BootstrapState> theirs = StoredBootstrap(*other);
      if (own.has_value() && theirs.has_value() && own->proposal != theirs->proposal &&
          !other->disk().may_have_forgotten() &&
          !other->disk().MayBeCorrupt(server::kBootstrapFileName) &&
          !node.disk().MayBeCorrupt(server::kBootstrapFileName)) {
        Fail("bootstrap", node, "treated the bootstrap as decided, but machine ", other->number(),
             " has not stored the same proposal");
      }
    }
  }

 private:
  bool is_over_ = false;  // the first decision was checked, or a machine has lost its state
};

// In a cluster without members of the previous release, the first leader writes the newest cluster version before any
// command, and within an election timeout, even if members are down.
class VersionChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode&) override { led_ = {}; }

  void EffectsTaken(const SimNode& node, const Effects&) override {
    const raft::Node& raft = RaftOf(node);
    const std::uint32_t version = raft.membership().membership.rules;
    if (raft.role() != Role::kLeader || version == raft::kRulesKnown ||
        context_.settings.upgrade != 0 || !HasReference(node)) {
      return;
    }
    since_ = std::exchange(led_, raft.current_term()) == raft.current_term() ? since_ : raft.now();
    const raft::Log& log = raft.log();
    const bool is_idle = raft.commit_index() == log.last_index();
    if (is_idle ? raft.now() > since_ + raft.config().election_timeout
                : log.At(log.last_index()).kind == raft::EntryKind::kCommand) {
      Fail("bootstrap", node,
           is_idle ? "led for more than an election timeout" : "appended a command",
           " at cluster version ", version, ", but a new cluster must first be raised to version ",
           raft::kRulesKnown);
    }
  }

 private:
  Term led_;
  Instant since_;
};

}  // namespace

void Checkers::AddConfigurationCheckers() {
  AddToEach<ConfigurationChecker>();
  AddToEach<IdentityChecker>();
  AddToEach<ForkChecker>();
  AddToEach<VersionChecker>();
  AddToAll<BootstrapDecisionChecker>();
}

}  // namespace lockstep::sim
