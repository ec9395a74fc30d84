#include "sim/oracles/node_oracles.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "absl/strings/str_cat.h"
#include "core/kv/codec.h"
#include "core/kv/machine.h"
#include "core/raft/node.h"
#include "sim/base/violation.h"
#include "sim/machine/node_services.h"
#include "sim/oracles/disputes.h"
#include "sim/oracles/failover.h"
#include "sim/oracles/majorities.h"
#include "sim/oracles/quota.h"
#include "sim/oracles/senders.h"

namespace lockstep::sim {
namespace {

// Whether an operator asks for the removal of `node`, which hands leadership over for that.
bool Removes(NodeId node, const Request& request) {
  const auto* change = std::get_if<raft::MembershipChange>(&request.body);
  return change != nullptr && std::any_of(change->standings.begin(), change->standings.end(),
                                          [node](const raft::StandingChange& each) {
                                            return each.id == node &&
                                                   each.standing == raft::Standing::kNone;
                                          });
}

std::string NodeText(NodeId node) { return "node " + std::to_string(node.value); }

// Whether the message reaches the node that it is meant for.
bool IsOurs(const SimNode& node, const raft::Message& message) {
  return message.cluster == node.config().raft.cluster && message.to == node.id() &&
         message.origin != kTwinOrigin;
}

// Committed or not, joint or not: the last one counts (Raft §4.1).
raft::MembershipAt LastMembership(const StoredState& stored) {
  raft::MembershipAt last = stored.image.membership;
  for (const raft::Entry& entry : stored.log.entries) {
    if (entry.kind == raft::EntryKind::kMembership &&
        entry.index > stored.image.summary.applied_index) {
      last = {entry.index, *raft::DecodeMembership(entry.payload.view())};
    }
  }
  return last;
}

// The entries of a step may be those of held commands, while the step's own request is refused.
bool AddsDataAfter(const raft::Log& log, Index last) {
  for (Index index = last.Next(); index <= log.last_index(); index = index.Next()) {
    const std::optional<kv::Command> command = kv::DecodeCommand(log.At(index).payload.view());
    const auto* transact = command ? std::get_if<kv::Transact>(&*command) : nullptr;
    if ((transact != nullptr && AddsData(*transact)) ||
        (command && std::holds_alternative<kv::GrantLease>(*command))) {
      return true;
    }
  }
  return false;
}

}  // namespace

NodeOracles::NodeOracles(NodeId id, const Settings& settings, Judge& judge, const Quiet& quiet,
                         ProbeCounts& probes)
    : id_(id),
      settings_(settings),
      judge_(judge),
      quiet_(quiet),
      probes_(probes),
      campaign_rule_(id, Microseconds(settings.election_timeout_us)),
      check_quorum_(id, Microseconds(settings.election_timeout_us)),
      transfer_rule_(id, Microseconds(settings.election_timeout_us)),
      preference_(id, Microseconds(settings.election_timeout_us)),
      space_rule_(id, static_cast<std::uint64_t>(settings.disk_reserve_bytes)),
      traffic_(id),
      reign_(id, Microseconds(settings.election_timeout_us)),
      promotions_(id, Microseconds(settings.election_timeout_us)),
      leftovers_(id) {}

bool NodeOracles::IsQuiet(const SimNode& node) const {
  const Duration consequences =
      Microseconds(4 * settings_.election_timeout_us + 4 * settings_.retransmit_timeout_us);
  return quiet_.HasLasted(consequences, node.now());
}

// ---- The machine and its process

void NodeOracles::Loaded(const SimNode& node, const StoredState& stored) {
  must_not_start_ = stored.log.base.index > stored.image.summary.applied_index;
  if (node.disk().may_have_lost_transactions()) {
    if (must_not_start_) {
      return;
    }
    judge_.MayHaveLostCheckpoints(id_, stored.image.summary);
    leftovers_.PartsForgotten();
  }
  if (std::exchange(reverts_, node.disk().reverts()) != node.disk().reverts()) {
    judge_.Reverted(id_, stored);
  }
  judge_.Started(id_, stored, node.disk().forgot_by_lying());
  stored_membership_ = LastMembership(stored);
  if (node.disk().may_have_forgotten()) {
    restarts_.Forget();
  }
}

void NodeOracles::Started(const SimNode& node) {
  if (must_not_start_) {
    throw Violation("disks keep what was synced",
                    absl::StrCat(NodeText(id_),
                                 " started, but must refuse to because its log begins after the "
                                 "last index of its checkpoint"),
                    {{.kind = Evidence::Kind::kStarted, .node = id_}});
  }
  const raft::Node& raft = node.replica().node();
  membership_before_ = raft.membership();
  if (membership_before_ != stored_membership_) {
    throw Violation("members are those of the log",
                    absl::StrCat(NodeText(id_), " started with the configuration of index ",
                                 membership_before_.index.value, " (",
                                 raft::ToText(membership_before_.membership),
                                 "), but the latest one in its files is that of index ",
                                 stored_membership_.index.value, " (",
                                 raft::ToText(stored_membership_.membership), ")"),
                    {{.kind = Evidence::Kind::kStarted, .node = id_}});
  }
  judge_.Configured(id_, raft);
  const Duration timeout = node.config().raft.election_timeout;
  campaign_rule_ = CampaignRule(id_, timeout);
  check_quorum_ = CheckQuorum(id_, timeout);
  transfer_rule_ = TransferRule(id_, timeout);
  preference_ = Preference(id_, timeout);
  space_rule_ = SpaceRule(id_, node.config().disk_reserve_bytes);
  stalled_disk_.Started();
  traffic_.Started();
  commit_news_ = {};
  bootstrap_ = {};
  if (node.config().raft.lease_reads && raft.current_term() != Term() &&
      !LacksMajority(raft.committed_membership().membership, [this](NodeId id) {
         return id == id_;
       }).empty()) {
    campaign_rule_.Now(node.LocalTime());
    campaign_rule_.Heard();  // it keeps what it may have promised before
  }
}

void NodeOracles::Stops(const SimNode&, bool) {
  judge_.Stopped(id_);
  overdue_requests_.Stopped();
  leftovers_.Stopped();
  watch_answers_.Stopped();
  compacted_ = {};
  keeps_history_ = false;
}

void NodeOracles::ClockChanged(const SimNode& node) {
  const std::int64_t bound = settings_.clock_drift_ppm;
  if (node.clock().WhenCaughtUp(node.now()) > node.now()) {
    judge_.clocks().WasSetBack();
  }
  judge_.clocks().IsNow(id_, node.clock().HasGainedMoreThan(bound),
                        node.clock().HasLostMoreThan(bound));
}

void NodeOracles::IdentityChanged(const SimNode& node) {
  if (node.is_another()) {
    judge_.Lost(id_);
  } else {
    judge_.Found(id_);
  }
}

void NodeOracles::DataAltered(const SimNode& node) { judge_.Altered(id_, node.has_altered_data()); }

// Who was tried alone follows nobody, and has no data but what it was given then.
void NodeOracles::TrialEnds(const SimNode& node) {
  if (!node.running()) {
    return;
  }
  const NodeId leader = node.replica().node().leader();
  const Revision revision = node.replica().machine().summary().revision;
  if ((leader != NodeId() && leader != id_) || revision > node.trial_revision()) {
    throw Violation(
        "clusters founded apart stay apart",
        absl::StrCat(NodeText(id_),
                     " was bootstrapped as a separate cluster and must stay at revision ",
                     node.trial_revision().value,
                     " without following another node, but is at revision ", revision.value,
                     " with ", leader == NodeId() ? "no leader" : NodeText(leader) + " as leader"),
        {{.kind = Evidence::Kind::kApplied,
          .node = id_,
          .index = node.replica().machine().applied_index()},
         {.kind = Evidence::Kind::kStarted, .node = id_}});
  }
}

void NodeOracles::DiskEmptied(const SimNode&) {
  leftovers_.PartsForgotten();
  restarts_.Forget();
}

// ---- Inputs

void NodeOracles::BeforeInput(const SimNode& node, Instant local) {
  if (!node.driver().effects_wait()) {
    space_rule_.StepBegins();
    preference_.StepBegins();
    if (node.driver().role_before() == Role::kLeader) {
      promotions_.Leads(node.replica().node().now(), node.replica().node().log().last_index());
    } else {
      promotions_.LeadsNoMore();
    }
  }
  judge_.Now(node.now());
  campaign_rule_.Now(local);
  check_quorum_.Now(local);
  transfer_rule_.Now(local);
  preference_.Now(local);
  stalled_disk_.Now(local);
}

void NodeOracles::MessageArrives(const SimNode& node, const raft::Message& message) {
  led_ = node.replica().node().role() == Role::kLeader;
  stale_replies_.emplace(node.replica().node(), message);
  if (message.origin == kTwinOrigin) {
    twins_.insert(message.from);
  }
  if (!IsOurs(node, message)) {
    return;
  }
  if (std::holds_alternative<raft::TimeoutNow>(message.body)) {
    transfer_rule_.Asked(message.term);
  } else if (std::holds_alternative<raft::RequestVoteReply>(message.body)) {
    preference_.Answered(message.from);
  }
}

void NodeOracles::MessageHandled(const SimNode& node, const raft::Message& message) {
  // Before the effects, which follow from this message.
  if (IsOurs(node, message) && message.term == node.replica().node().current_term() &&
      !IsStranger(node, message)) {
    traffic_.Heard(message);
  }
  stale_replies_->Check(node.replica().node());
}

void NodeOracles::MessageDone(const SimNode& node, const raft::Message& message) {
  const raft::Node& raft = node.replica().node();
  const bool ours = IsOurs(node, message);
  const bool is_of_this_term = ours && message.term == raft.current_term();
  const bool is_strange = ours && IsStranger(node, message);
  if (is_of_this_term && !is_strange) {
    if (const auto* reply = std::get_if<raft::AppendEntriesReply>(&message.body)) {
      space_rule_.Heard(message.term, message.from, reply->short_of_space);
    }
    commit_news_.Heard(raft, message);
    if (!node.driver().effects_wait() && !node.crash_is_due()) {
      CheckDisputeIsReported(node.replica(), node.config(), message);
    }
  }
  judge_.Heard(id_, message.from, node.replica());
  if (const auto* vote = std::get_if<raft::RequestVote>(&message.body);
      vote != nullptr && !vote->pre_vote && ours && !led_ && !is_strange &&
      !LacksOrigin(node, message) && !raft.expelled()) {
    campaign_rule_.Asked(message.term, raft.current_term(), vote->transfer);
  }
  if (!is_of_this_term) {
    return;
  }
  check_quorum_.Heard(message.from);
  const auto* append = std::get_if<raft::AppendEntries>(&message.body);
  const auto* snapshot = std::get_if<raft::InstallSnapshot>(&message.body);
  if (append != nullptr || snapshot != nullptr) {
    // Who waits for a cluster to be founded, and votes for nobody, may follow a leader.
    if (!is_strange || (raft.leader() == message.from && !IsRemovedOrAnother(node, message))) {
      campaign_rule_.Heard(message.from);
    }
    judge_.HeardRound(id_, message.term, append != nullptr ? append->round : snapshot->round);
  }
}

void NodeOracles::ConnectionRefused(const SimNode& node, NodeId peer) {
  campaign_rule_.Suspects(peer, PatienceAfterRefusal(node.config().raft));
}

void NodeOracles::RequestArrives(const SimNode& node, const Request& request) {
  stalled_disk_.RequestArrives(node.replica().node(), request, node.LocalTime());
  if (const auto* read = std::get_if<Read>(&request.body)) {
    judge_.Now(node.now());
    judge_.ReadAsked(id_, request.id, *read);
  }
  if (std::holds_alternative<TransferLeadership>(request.body) || Removes(id_, request)) {
    preference_.Asked();
  }
  std::optional<bool> adds_data;
  if (const auto* transact = std::get_if<kv::Transact>(&request.body)) {
    adds_data = AddsData(*transact);
  } else if (std::holds_alternative<kv::GrantLease>(request.body)) {
    adds_data = true;
  }
  submitted_ = {
      .last = node.replica().node().log().last_index(),
      .is_done_once_applied = !std::holds_alternative<raft::MembershipChange>(request.body) &&
                              !std::holds_alternative<Read>(request.body) &&
                              !std::holds_alternative<TransferLeadership>(request.body),
      .adds_data = adds_data};
}

void NodeOracles::RequestHandled(const SimNode& node, RequestId id) {
  const raft::Node& raft = node.replica().node();
  if (!submitted_.is_done_once_applied || raft.log().last_index() <= submitted_.last) {
    return;
  }
  // With any input, a leader may also compact history, promote a learner, or propose commands that it has held.
  const raft::Entry& first = raft.log().At(submitted_.last.Next());
  const std::optional<kv::Command> command = kv::DecodeCommand(first.payload.view());
  if (first.kind != raft::EntryKind::kCommand ||
      (command.has_value() && std::holds_alternative<kv::Compact>(*command))) {
    return;
  }
  transfer_rule_.Took();
  if (submitted_.adds_data == true && AddsDataAfter(raft.log(), submitted_.last)) {
    space_rule_.TookData(raft.current_term(), raft.membership().membership);
  } else if (submitted_.adds_data == false && space_rule_.is_short()) {
    probes_.Count(Probe::kDeletedWithoutSpace);
  }
  overdue_requests_.Appended(id, raft.log().last_index());
}

void NodeOracles::WatchArrives(const SimNode&, WatchStreamId stream, const WatchRequest& request) {
  watch_answers_.Asked(stream, request);
}

void NodeOracles::WatchEnds(const SimNode&, WatchStreamId stream) { watch_answers_.Ended(stream); }

void NodeOracles::DidWhatWasDue(const SimNode& node) {
  if (const raft::Node& raft = node.replica().node(); raft.role() == Role::kLeader) {
    check_quorum_.Leads(raft.current_term(), raft.membership().membership);
    stalled_disk_.Leads(raft);
  }
  if (node.driver().effects_wait() || node.crash_is_due()) {
    return;
  }
  transfer_rule_.DoneWhatWasDue();
  if (node.driver().replica_deadline() <= node.LocalTime()) {
    throw Violation("deadlines move",
                    absl::StrCat(NodeText(id_), " handled its timers, but its next deadline is ",
                                 (node.LocalTime() - node.driver().replica_deadline()).ns / 1000,
                                 " us in the past instead of in the future"),
                    {{.kind = Evidence::Kind::kSent, .node = id_}});
  }
}

void NodeOracles::SawSpace(const SimNode&, const DiskSpace& space) {
  space_rule_.Told(space);
  preference_.SeesPlenty(space.free_bytes == Disk::kPlenty);
}

void NodeOracles::MeasuredSpace(const SimNode& node, const DiskSpace& space) {
  if (settings_.data_bytes_max != 0 && space.free_bytes == Disk::kPlenty) {
    CheckQuota(node.replica(), node.config().data_bytes_max);
  }
}

// ---- Effects

void NodeOracles::EffectsTaken(const SimNode& node, const Effects& effects) {
  const raft::Node& raft = node.replica().node();
  if (effects.write.has_value()) {
    judge_.Wrote(id_, *effects.write);
    stalled_disk_.HandedOut(effects.write->id);
    const std::optional<raft::HardState>& hard_state = effects.write->hard_state;
    // A leader that is known by now was heard after the vote.
    if (hard_state.has_value() && hard_state->voted_for != NodeId() &&
        hard_state->voted_for != id_ && raft.leader() == NodeId()) {
      campaign_rule_.Heard();
    }
  }
  judge_.Stepped(id_, node.replica());
  restarts_.Stepped(node.replica(), effects);
  if (settings_.upgrade == 0) {
    bootstrap_.Stepped(raft);
  }
  if (effects.membership.has_value()) {
    judge_.Configured(id_, raft);
  }
  preference_.Follows(raft.leader(), raft.membership());
  const bool kept_history =
      std::exchange(keeps_history_, node.replica().machine().store().history().keeps_history());
  const bool may_fall_behind =
      !kept_history ||
      node.config().watch_limits.unread_bytes_max < WatchLimits().unread_bytes_max ||
      std::any_of(effects.events.begin(), effects.events.end(), [](const raft::Event& event) {
        return event.kind == raft::Event::Kind::kSnapshotInstalled;
      });
  for (const WatchAnswer& answer : effects.watch_answers) {
    if (may_fall_behind) {
      watch_answers_.MayFallBehind();
    }
    if (!node.is_another() && !judge_.HasSeenAlteredData()) {
      watch_answers_.Answered(id_, answer, node.replica().machine().store().history().compacted(),
                              judge_.exactly_once().reference().store());
    }
  }
  if (may_fall_behind) {
    watch_answers_.MayFallBehind();
  }
  for (const raft::Event& event : effects.events) {
    Notice(node, event);
  }
  for (const PartWanted& part : effects.parts_wanted) {
    if (settings_.in_order != 0) {  // else what it knows may be older than what it knew
      traffic_.WantsPart(part, raft);
    }
  }
}

void NodeOracles::Notice(const SimNode& node, const raft::Event& event) {
  switch (event.kind) {
    case raft::Event::Kind::kBecamePreCandidate:
      campaign_rule_.Campaigns();
      return judge_.Campaigns(id_);
    case raft::Event::Kind::kBecameLeader:
      return reign_.Elected(node.now());
    case raft::Event::Kind::kSteppedDown:
      // Who votes no more leaves as soon as that is committed, however long ago it was asked for.
      return reign_.SteppedDown(
          event.text, IsQuiet(node) && node.replica().node().membership().membership.IsVoter(id_),
          node.now());
    case raft::Event::Kind::kShortOfSpace:
      return preference_.SaysShort(true);
    case raft::Event::Kind::kHasSpace:
      return preference_.SaysShort(false);
    case raft::Event::Kind::kOtherCluster:
      // Who was removed before it had anything cannot tell that from another cluster's word.
      if (twins_.contains(event.peer) || judge_.WasAnother() ||
          judge_.committed_membership().Find(id_) == nullptr) {
        return;
      }
      throw Violation(
          "members know each other",
          absl::StrCat(
              NodeText(id_), " treats ", NodeText(event.peer),
              " as a node of another cluster, but both belong to the same one: ", event.text),
          {{.kind = Evidence::Kind::kSent, .node = event.peer}});
    case raft::Event::Kind::kSnapshotRejected:
      if (judge_.HasSeenAlteredData()) {
        return;
      }
      throw Violation(
          "snapshots fit",
          absl::StrCat(NodeText(id_),
                       " rejected a snapshot chunk, but no node's data was altered: ", event.text),
          {{.kind = Evidence::Kind::kStored, .node = id_}});
    case raft::Event::Kind::kCheckpointStalled:
      return preference_.Asked();  // rules/backlog judges the transfer that follows
    case raft::Event::Kind::kTransferBegan:
      reign_.HandsOver();
      preference_.Began(event.term,
                        {.node = event.peer,
                         .has_all = judge_.Holds(event.peer, node.driver().commit_before()),
                         .is_short = space_rule_.IsShort(event.term, event.peer),
                         .is_preferred = Prefers(node.replica().node().membership().membership,
                                                 event.peer, id_)});
      return transfer_rule_.Began();
    case raft::Event::Kind::kTransferEnded:
      return transfer_rule_.Ended();
    case raft::Event::Kind::kMembershipChanged:
      return NoticeMembership(node);
    default:
      return;
  }
}

// The replica goes by another configuration than before this step.
void NodeOracles::NoticeMembership(const SimNode& node) {
  const raft::Node& raft = node.replica().node();
  if (raft.role() == Role::kLeader) {
    for (const auto& [id, member] : raft.membership().membership.members) {
      const raft::Member* before = membership_before_.membership.Find(id);
      if (member.voter && before != nullptr && before->learner) {
        promotions_.MadeVoter(id, raft.progress(id)->match_index(), raft.now());
      }
    }
  }
  membership_before_ = raft.membership();
}

void NodeOracles::Sends(const SimNode& node, const raft::Message& message, std::uint64_t) {
  judge_.Sent(message);
  if (!judge_.HasSeenAlteredData() && !judge_.WasAnother()) {
    CheckNoDispute(message);
  }
  commit_news_.Sends(node.replica(), message);
  // What overtakes another makes a gap, and is sent again.
  traffic_.Sent(message, node.config().raft, settings_.in_order != 0 && IsQuiet(node));
  if (const auto* ask = std::get_if<raft::RequestVote>(&message.body)) {
    if (ask->transfer) {
      transfer_rule_.Campaigns(message.term);
    }
    const raft::Node& raft = node.replica().node();
    if (raft.role() == Role::kFollower && raft.leader() != NodeId()) {
      preference_.Sends(*ask, raft.membership().membership);
    }
  }
}

void NodeOracles::Answers(const SimNode& node, const Reply& reply) {
  if (const auto* result = std::get_if<kv::CommandResult>(&reply.result);
      result != nullptr && !std::holds_alternative<kv::CommandError>(*result) &&
      node.replica().node().role() == Role::kFollower) {
    probes_.Count(Probe::kCommandForwarded);
  }
  judge_.Replied(id_, reply);
  overdue_requests_.Answered(reply.id);
  stalled_disk_.Responds(id_, reply);
}

void NodeOracles::Rested(const SimNode& node) {
  const raft::Node& raft = node.replica().node();
  const bool stores_state = node.driver().storing_state() != nullptr;
  commit_news_.Rested(raft, node.config().commit_notice_delay);
  stalled_disk_.Rested(id_);
  overdue_requests_.Rested(id_, node.replica().machine().applied_index());
  judge_.Rested(id_, node.replica(), node.config(), stores_state);
  leftovers_.Rested(raft.role(), raft.commit_index(), node.driver().reads_parts(), stores_state);
  if (constexpr Duration kWithin = Milliseconds(2500); node.now() >= compacted_at_ + kWithin) {
    const bool may_await_clients =
        node.config().watch_limits.unread_bytes_max < WatchLimits().unread_bytes_max;
    if (!may_await_clients && quiet_.HasLasted(node.now() - compacted_at_, node.now()) &&
        !node.is_another() && !judge_.HasSeenAlteredData()) {
      watch_answers_.CheckResumable(id_, compacted_, judge_.exactly_once().reference().store());
    }
    compacted_ = node.replica().machine().store().history().compacted();
    compacted_at_ = node.now();
  }
}

void NodeOracles::Diverged(const SimNode& node, const std::string& why) {
  if (!node.has_altered_data() && !node.disk().may_have_forgotten() &&
      !judge_.AlteredDataMayCount()) {
    throw Violation(
        "replicas hold the same",
        absl::StrCat(NodeText(id_),
                     " stopped as diverged, but its data was neither altered nor lost: ", why),
        {{.kind = Evidence::Kind::kStarted, .node = id_}});
  }
}

// Who is told that it is no member any more is none, or has other files than the member.
void NodeOracles::Expelled(const SimNode& node) {
  const raft::Member* member = judge_.committed_membership().Find(id_);
  if (!node.is_another() && member != nullptr &&
      (member->incarnation == Incarnation() ||
       member->incarnation == node.config().raft.incarnation)) {
    throw Violation(
        "members stay until they are removed",
        absl::StrCat(NodeText(id_),
                     " exited as a removed member, but is in the committed configuration: ",
                     node.stop_reason()),
        {{.kind = Evidence::Kind::kStarted, .node = id_}});
  }
}

// ---- The disk

void NodeOracles::CheckNoErrorWasSwallowed(const SimNode& node) const {
  if (node.disk().counters().write_errors != write_errors_) {
    throw Violation("no I/O error is swallowed",
                    absl::StrCat(NodeText(id_), " reported a save as successful, but ",
                                 node.disk().counters().write_errors - write_errors_,
                                 " of its writes or syncs failed"),
                    {{.kind = Evidence::Kind::kStored, .node = id_}});
  }
}

void NodeOracles::StoresLog(const SimNode& node, std::span<const raft::Write> writes) {
  write_errors_ = node.disk().counters().write_errors;
  judge_.StoringLog(id_, writes);
}

void NodeOracles::LogStored(const SimNode& node, WriteId) {
  CheckNoErrorWasSwallowed(node);
  judge_.LogStored(id_);
}

void NodeOracles::LogReported(const SimNode&, WriteId last) { stalled_disk_.Persisted(last); }

void NodeOracles::StoresState(const SimNode& node, const StateWork& work) {
  write_errors_ = node.disk().counters().write_errors;
  if (work.summary.has_value()) {
    judge_.StoringState(id_, *work.summary);
  }
}

void NodeOracles::StateStored(const SimNode& node, const StateWork& work,
                              const PartOutcome& outcome) {
  CheckNoErrorWasSwallowed(node);
  const bool is_kept = outcome.rejected.empty();
  if (const auto* received = std::get_if<ReceivedPart>(&work.write)) {
    leftovers_.PartStored(received->part, is_kept);
  } else if (std::holds_alternative<ForgetParts>(work.write)) {
    leftovers_.PartsForgotten();
  }
  if (!work.summary.has_value()) {
    return;
  }
  if (is_kept) {
    judge_.StateStored(id_);
  } else {
    judge_.StateKept(id_);
  }
}

void NodeOracles::StateNotStored(const SimNode&) { leftovers_.PartsForgotten(); }

void NodeOracles::FilesLowered(const SimNode&) { leftovers_.PartsForgotten(); }

void NodeOracles::PartRead(const SimNode&, const PartWanted&) { leftovers_.PartRead(); }

void NodeOracles::ViewClosed(const SimNode&) { leftovers_.ViewClosed(); }

void NodeOracles::StorageFailed(const SimNode& node, const absl::Status& status, const char* what) {
  const bool is_gone = node.disk_is_gone() && absl::IsFailedPrecondition(status);
  if (!is_gone && !node.disk().Explains(std::string(status.message()))) {
    throw Violation("storage works on a good disk",
                    absl::StrCat(NodeText(id_), " got a storage error (", what,
                                 "), but no disk fault explains it: ", status.ToString()),
                    {{.kind = Evidence::Kind::kStored, .node = id_}});
  }
}

}  // namespace lockstep::sim
