#include "core/raft/node.h"

#include <type_traits>

#include "core/assert.h"
#include "core/base/buggify.h"
#include "core/base/take.h"
#include "core/raft/foreign_nodes.h"
#include "core/raft/quorum.h"

namespace lockstep::raft {
namespace {

// The streams of a node's generator, beside its own for election timeouts.
enum Stream : std::uint64_t { kBatchNumbers = 1 };

// Of the entry there; 0 if the log does not hold it any more.
ClusterTime TimeAt(const Log& log, Index index) {
  return index >= log.first_index() && index <= log.last_index() ? log.At(index).time
                                                                 : ClusterTime();
}

}  // namespace

// ---- Start ------------------------------------------------------------------------------------

std::optional<Node> Node::Start(const Config& config, DurableState durable, AppliedState applied,
                                Random random, Instant now, std::string* error) {
  CORE_ASSERT(Validate(config).empty());
  if (std::string problem =
          ValidateStoredLog(durable, applied.position.index, applied.membership.membership);
      !problem.empty()) {
    *error = std::move(problem);
    return std::nullopt;
  }
  return Node(config, durable, applied, random, now);
}

Node::Node(const Config& config, const DurableState& durable, AppliedState applied, Random random,
           Instant now)
    : config_(config),
      random_(random),
      now_(now),
      hard_state_(durable.hard_state),
      log_(durable.base,
           durable.base.index == applied.position.index ? applied.time : ClusterTime()),
      history_(applied.membership),
      forwarded_(random.Child(kBatchNumbers).Next()),
      writer_(Index{durable.base.index.value + durable.entries.size()}, config.held_messages_max),
      commit_index_(applied.position.index),
      role_(Follower{}),
      priorities_(now + config.election_timeout * 2),
      receiver_(applied.received),
      retention_(applied.position.index) {
  for (const Entry& entry : durable.entries) {
    if (entry.kind == EntryKind::kMembership && entry.index > applied.position.index) {
      history_.Append({entry.index, *DecodeMembership(entry.payload.view())});
    }
    log_.Append(entry);
  }
  if (!log_.Holds(applied.position)) {
    // A snapshot was installed, and the node stopped before its log followed (§5.1).
    log_.Reset(applied.position, applied.time);
    history_ = MembershipHistory(applied.membership);
    writer_.ResetTo(applied.position);
  }
  if (hard_state_.current_term < applied.position.term) {
    // The snapshot came before the term's own write. No vote of that term can have left.
    SetHardState({applied.position.term, NodeId()});
  }
  if (config_.lease_reads && current_term() != Term()) {
    detector_.HeardFrom(NodeId(), now_);  // what it promised before it stopped still holds
  }
  RestartElectionTimer();
  ExpelIfRemoved();
}

// ---- Inputs -----------------------------------------------------------------------------------

void Node::TimeIs(Instant now) {
  clock_is_behind_ = now < now_;
  if (clock_is_behind_) {
    ForgetMeasuredTimes();
  }
  now_ = std::max(now_, now);
}

void Node::Advance(Instant now) {
  TimeIs(now);
  if (std::holds_alternative<Leader>(role_)) {
    StepDownUnlessQuorumHeard();
  }
  if (std::holds_alternative<Leader>(role_) && DiskHoldsBack() &&
      BestSuccessor(*this) != NodeId()) {
    Abdicate("its disk is stalled", Event::Reason::kStalledDisk);
  }
  if (auto* leader = std::get_if<Leader>(&role_)) {
    HandleLostMessages();
    if (now_ >= leader->next_heartbeat) {
      // The rounds of reads must not postpone this timer: stalls are checked when it expires.
      leader->next_heartbeat = now_ + config_.heartbeat_interval;
      // Only here, after the check of the quorum: a pause of this process must not count for a successor.
      if (membership().membership.rules >= kOldestServedVersion) {
        clock_ = {current_term(), cluster_time()};
      }
      HeartbeatAll();
      TransferByPolicy();
    }
    if (retention_.defers_compaction()) {
      CompactLog();
    }
    return;
  }
  if (now_ < election_deadline_) {
    return;
  }
  // A snapshot is about to replace the log that it would campaign with; a stalled disk could not store what it leads;
  // and until its term is durable, the election of that term has not had its chance.
  const bool must_wait = receiver_.installing() || DiskStalls() || !HardStateIsDurable();
  if (MayCampaign() && !must_wait) {
    BecomePreCandidate();
    return;
  }
  // Like a candidate, it reports that it has no leader. Clients rely on that to move to another member.
  if (leader() != NodeId()) {
    BecomeFollower(current_term(), NodeId(), "the leader is silent");
  }
  if (!MayCampaign()) {
    KnockAtMembers();
  }
  RestartElectionTimer();
}

bool Node::Receive(const Message& message, Instant now) {
  TimeIs(now);
  if (message.cluster != config_.cluster || message.to != config_.id ||
      message.from == config_.id || expelled_ || RefuseSender(message)) {
    return false;
  }
  if (auto* leader = std::get_if<Leader>(&role_)) {
    // Until this cluster has an origin, a node of another one is not refused. It must not be recorded as a member.
    const Membership& latest = membership().membership;
    if (message.origin == Origin() || message.origin == latest.origin ||
        message.origin == latest.proposed_origin) {
      leader->first_heard.emplace(message.from, message.incarnation);
    }
  }
  if (const auto* refused = std::get_if<Refused>(&message.body)) {
    Handle(message.from, *refused);  // of whatever term: it stays true
    return false;
  }
  const auto* vote = std::get_if<RequestVote>(&message.body);
  const auto* vote_reply = std::get_if<RequestVoteReply>(&message.body);
  if (message.term > current_term()) {
    if (vote != nullptr && !vote->transfer && ListensToLeader(message.from)) {
      if (vote->pre_vote) {
        priorities_.RecordTransferRequest(*this, message.from);
      }
      return false;  // §4.2.3: whoever hears from a leader does not help to depose it
    }
    if (vote_reply != nullptr && vote_reply->pre_vote && priorities_.is_probing()) {
      return false;  // asked for nothing but a sign of life: the leader stays
    }
    const bool asks_only = vote != nullptr && vote->pre_vote;
    const bool answers_pre_vote =
        vote_reply != nullptr && vote_reply->pre_vote && vote_reply->granted;
    if (!asks_only && !answers_pre_vote) {
      BecomeFollower(message.term, NodeId(), "a later term", Event::Reason::kLaterTerm);
    }
  } else if (message.term < current_term()) {
    RejectStale(message);
    return false;
  }
  if (message.clock.term == log_.last().term && message.clock.time > cluster_time()) {
    clock_ = message.clock;
  }
  std::visit(
      [&](const auto& body) {
        if constexpr (!std::is_same_v<std::decay_t<decltype(body)>, Refused>) {
          Handle(message.from, body, message.term);
        }
      },
      message.body);
  return true;
}

void Node::ConnectionRefused(NodeId peer, Instant now) {
  TimeIs(now);
  CampaignBy(detector_.ConnectionRefused(*this, peer, random_));
}

void Node::Persisted(WriteId id, Instant now) {
  TimeIs(now);
  while (const auto write = writer_.CompleteUpTo(id)) {
    if (now_ >= write->started + config_.election_timeout) {
      priorities_.BackOff(*this, config_.id);
    }
    if (write->has_latest_hard_state) {
      AllowForSlowVotes(now_ - write->started);
    }
  }
  writer_.Release(current_term(), effects_.messages);
  if (std::holds_alternative<Candidate>(role_)) {
    CountVotes();  // our own may count now
  }
  if (auto* follower = std::get_if<Follower>(&role_)) {
    const Index durable = std::min(follower->matched, durable_index());
    if (follower->leader != NodeId() && durable > follower->acknowledged) {
      Acknowledge(*follower, durable);
    }
  } else if (std::holds_alternative<Leader>(role_)) {
    AdvanceLeaderCommit();
  }
}

std::variant<LogPosition, ProposalRefusal> Node::Propose(Bytes payload, Instant now) {
  TimeIs(now);
  auto* leader = std::get_if<Leader>(&role_);
  if (leader == nullptr) {
    return ProposalRefusal::kNotLeader;
  }
  if (leader->transfer) {
    return ProposalRefusal::kTransferring;
  }
  // One proposal is always taken, or a large one could never be.
  if (leader->uncommitted_bytes > 0 &&
      leader->uncommitted_bytes + payload.size() > config_.uncommitted_bytes_max) {
    return ProposalRefusal::kTooMuchUncommitted;
  }
  AppendOwn(EntryKind::kCommand, std::move(payload));
  return log_.last();
}

NodeEffects Node::TakeEffects() {
  Proceed();
  std::erase_if(effects_.messages,
                [this](const Message& message) { return claims().IsTooOld(message.to); });
  effects_.write = writer_.TakeWrite(now_);
  effects_.deadline = NextDeadline();
  return Take(effects_);
}

// What one input after the other has made possible is done once for all of them.
void Node::Proceed() {
  if (std::holds_alternative<Leader>(role_)) {
    ProceedWithMembership();
    ProceedWithTransfer();
  }
  ExpelIfRemoved();
  AskLeaderForReads();
  if (auto* leader = std::get_if<Leader>(&role_)) {
    // A read may only be answered by a leader that knows the commit index of the terms before its
    // own, that is once an entry of its own is committed (§6.4).
    if (leader->reads.WantsRound() && commit_index_ >= leader->first_own_index) {
      HeartbeatAll();
    }
    for (auto& [peer, progress] : leader->peers) {
      const std::size_t messages = effects_.messages.size();
      Replicate(peer, progress);
      // An append tells the commit index too.
      if (progress.NoteCommit(commit_index_) && effects_.messages.size() == messages) {
        Heartbeat(peer, progress);
      }
    }
  }
  ReadSnapshots();
  if (!receiver_.installing() && receiver_.received().last_included.index <= commit_index_) {
    ForgetReceived();
  }
}

// ---- Votes ------------------------------------------------------------------------------------

void Node::Handle(NodeId from, const RequestVote& request, Term term) {
  if (request.pre_vote) {
    // Granting a pre-vote promises nothing, so it is said at once and remembered nowhere (§9.6).
    // A new term would void the vote that is still being stored.
    const bool granted =
        term > current_term() && IsUpToDate(request.last_log) && HardStateIsDurable();
    if (granted) {
      SendNow(from, term, RequestVoteReply{.pre_vote = true, .granted = true});
    } else {
      blocks_election_ |= !history_.MayVote(config_.id) && term > current_term() &&
                          request.last_log.index > commit_index_ && !IsUpToDate(request.last_log) &&
                          !log_.Holds(request.last_log);
      SendWhenDurable(from, RequestVoteReply{.pre_vote = true, .granted = false});
    }
    return;
  }
  // §3.4: one vote in a term, for a log at least as up-to-date as ours (§3.6.1).
  const bool free_to_vote =
      (voted_for() == NodeId() && leader() == NodeId()) || voted_for() == from;
  // Somebody may have carried it into this term since it last heard from a leader of another.
  const bool promised = !request.transfer && ListensToLeader(from);
  const bool granted = free_to_vote && !promised && IsUpToDate(request.last_log);
  if (granted) {
    CORE_ASSERT(std::holds_alternative<Follower>(role_) ||
                std::holds_alternative<PreCandidate>(role_));
    if (voted_for() != from) {
      SetHardState({current_term(), from});
    }
    if (std::holds_alternative<PreCandidate>(role_)) {
      role_ = Follower{};  // an election that may succeed is under way: no other is needed
    }
    RestartElectionTimer();
  }
  SendWhenDurable(from, RequestVoteReply{.pre_vote = false, .granted = granted});
}

void Node::Handle(NodeId from, const RequestVoteReply& reply, Term term) {
  if (reply.pre_vote && priorities_.CountProbeResponse(*this, from)) {
    SendNow(leader(), current_term().Next(),
            RequestVote{.pre_vote = true, .last_log = log_.last()});
  }
  if (!reply.granted) {
    return;  // a later term in it was acted on already
  }
  if (auto* pre = std::get_if<PreCandidate>(&role_)) {
    if (reply.pre_vote && term == current_term().Next()) {
      pre->granted.insert(from);
      CountVotes();
    } else if (!reply.pre_vote && term == current_term() && !pre->votes.empty()) {
      role_ = Candidate{.granted = Take(pre->votes)};
      std::get<Candidate>(role_).granted.insert(from);
      CountVotes();
    }
  } else if (auto* candidate = std::get_if<Candidate>(&role_)) {
    if (!reply.pre_vote && term == current_term()) {
      candidate->granted.insert(from);
      CountVotes();
    }
  }
}

bool Node::HasQuorum(const std::set<NodeId>& granted) const {
  return ReachedByQuorum(membership().membership,
                         [&](NodeId id) { return granted.count(id) != 0; });
}

void Node::CountVotes() {
  if (const auto* pre = std::get_if<PreCandidate>(&role_)) {
    if (HasQuorum(pre->granted) && !AwaitsInitialMembers(*this, pre->granted)) {
      BecomeCandidate(false);
    }
  } else if (auto* candidate = std::get_if<Candidate>(&role_)) {
    if (HardStateIsDurable()) {
      candidate->granted.insert(config_.id);
    }
    if (HasQuorum(candidate->granted)) {
      BecomeLeader();
    }
  }
}

bool Node::IsUpToDate(LogPosition last_log) const {
  const LogPosition own = log_.last();
  return last_log.term != own.term ? last_log.term > own.term : last_log.index >= own.index;
}

bool Node::ListensToLeader(NodeId candidate) const {
  if (std::holds_alternative<Leader>(role_)) {
    return true;  // check-quorum deposes a leader that a majority no longer hears
  }
  // Of whatever term, and in whatever role: leases rest on it. A leader that campaigns itself has
  // given up its own.
  const std::optional<NodeId> live = detector_.LiveLeader(*this);
  return live && *live != candidate;
}

// ---- Roles ------------------------------------------------------------------------------------

void Node::SetHardState(HardState state) {
  CORE_ASSERT(state.current_term >= current_term());
  CORE_ASSERT(state.current_term > current_term() || voted_for() == NodeId());
  hard_state_ = state;
  detector_.CancelEarlyPreVotes();
  writer_.SetHardState(state);
}

void Node::BecomeFollower(Term term, NodeId leader, const std::string& why, Event::Reason reason) {
  RefuseForwardedReads();
  AbandonPriorityTransfer();
  if (auto* was = std::get_if<Leader>(&role_)) {
    EndTransfer(true, {});
    const std::vector<RequestId> reads = was->reads.TakeAll();
    effects_.refused_reads.insert(effects_.refused_reads.end(), reads.begin(), reads.end());
    Emit(Event::Kind::kSteppedDown, {}, log_.last_index(), why, reason);
  }
  if (term > current_term()) {
    SetHardState({term, NodeId()});
  }
  role_ = Follower{};
  RestartElectionTimer();
  Emit(Event::Kind::kBecameFollower, leader, log_.last_index(), why);
}

Node::Follower& Node::FollowLeader(NodeId leader) {
  // Two leaders in one term would break everything (Election Safety, §3.2).
  CORE_ASSERT(!std::holds_alternative<Leader>(role_));
  if (!std::holds_alternative<Follower>(role_)) {
    BecomeFollower(current_term(), leader, "there is a leader");
  }
  auto& follower = std::get<Follower>(role_);
  CORE_ASSERT(follower.leader == NodeId() || follower.leader == leader);
  if (follower.leader == NodeId()) {
    priorities_.ObserveLeader(*this, leader);
    follower.leader = leader;
    follower.matched = {};
    follower.acknowledged = {};
    Emit(Event::Kind::kLeaderChanged, leader, log_.last_index());
  }
  detector_.HeardFrom(leader, now_);
  blocks_election_ = false;
  detector_.CancelEarlyPreVotes();
  RestartElectionTimer();
  return follower;
}

void Node::BecomePreCandidate() {
  RefuseForwardedReads();
  AbandonPriorityTransfer();
  std::set<NodeId> votes;
  if (const auto* candidate = std::get_if<Candidate>(&role_)) {
    votes = candidate->granted;
  } else if (const auto* pre = std::get_if<PreCandidate>(&role_)) {
    votes = pre->votes;
  }
  // §9.6: asks whether an election could be won before it disturbs anybody with a new term. The
  // vote given in this term stays given.
  role_ = PreCandidate{.granted = {config_.id}, .votes = std::move(votes)};
  RestartElectionTimer();
  CampaignBy(detector_.NextEarlyPreVote(*this, now_ + config_.heartbeat_interval, random_));
  Emit(Event::Kind::kBecamePreCandidate, {}, log_.last_index());
  for (const auto& [id, member] : membership().membership.members) {
    if (id != config_.id && (member.voter || member.outgoing)) {
      SendNow(id, current_term().Next(), RequestVote{.pre_vote = true, .last_log = log_.last()});
    }
  }
  CountVotes();
}

void Node::BecomeCandidate(bool transfer) {
  RefuseForwardedReads();
  AbandonPriorityTransfer();
  SetHardState({current_term().Next(), NodeId()});
  SetHardState({current_term(), config_.id});
  role_ = Candidate{.granted = {}, .asked = transfer};
  RestartElectionTimer();
  Emit(Event::Kind::kBecameCandidate, {}, log_.last_index());
  // Held until the term and our own vote are durable: after a crash in between this node could
  // campaign in the same term again with a shorter log, and take these votes for it.
  for (const auto& [id, member] : membership().membership.members) {
    if (id != config_.id && (member.voter || member.outgoing)) {
      SendWhenDurable(
          id, RequestVote{.pre_vote = false, .last_log = log_.last(), .transfer = transfer});
    }
  }
}

void Node::BecomeLeader() {
  CORE_ASSERT(HardStateIsDurable());
  CORE_ASSERT(voted_for() == config_.id);
  CORE_ASSERT(!receiver_.installing());
  Leader leader;
  leader.first_own_index = log_.last_index().Next();
  leader.round_times = RoundTimes(config_.election_timeout);
  leader.since = now_;
  leader.time_at_election = cluster_time();
  role_ = std::move(leader);
  blocks_election_ = false;
  election_deadline_ = Instant::Never();
  priorities_.BecameLeader(*this);
  sender_.BecameLeader();
  TrackMembers();
  Emit(Event::Kind::kBecameLeader, config_.id, log_.last_index());
  AppendOwn(EntryKind::kNoOp, Bytes());
  std::get<Leader>(role_).next_heartbeat = now_ + config_.heartbeat_interval;
  HeartbeatAll();
}

void Node::RestartElectionTimer() {
  if (expelled_) {
    election_deadline_ = Instant::Never();
    return;
  }
  const std::int64_t timeout = config_.election_timeout.ns;
  election_deadline_ = now_ + Duration{random_.Between(timeout, 2 * timeout - 1)};
  if (Buggify(BuggifyPoint::kShortestTimeout)) {
    election_deadline_ = now_ + config_.election_timeout;
  }
}

// A vote leaves only once it is durable, so after a slow sync the election has just begun. Other
// voters may be as slow, and may have to finish another write first.
void Node::AllowForSlowVotes(Duration own_sync) {
  if (own_sync < config_.heartbeat_interval || leader() != NodeId() || expelled_) {
    return;
  }
  RestartElectionTimer();
  election_deadline_ = election_deadline_ + std::min(own_sync * 2, config_.disk_stall_timeout);
}

Role Node::role() const {
  static constexpr Role kRoles[] = {Role::kFollower, Role::kPreCandidate, Role::kCandidate,
                                    Role::kLeader};
  return kRoles[role_.index()];
}

NodeId Node::leader() const {
  if (const auto* follower = std::get_if<Follower>(&role_)) {
    return follower->leader;
  }
  return std::holds_alternative<Leader>(role_) ? config_.id : NodeId();
}

std::optional<Index> Node::leader_commit() const {
  const auto* follower = std::get_if<Follower>(&role_);
  return follower != nullptr ? follower->leader_commit : std::nullopt;
}

const Progress* Node::progress(NodeId peer) const {
  const auto* leader = std::get_if<Leader>(&role_);
  if (leader == nullptr) {
    return nullptr;
  }
  const auto found = leader->peers.find(peer);
  return found == leader->peers.end() ? nullptr : &found->second;
}

// ---- Following --------------------------------------------------------------------------------

void Node::RejectStale(const Message& message) {
  // The sender learns our term and stops being what it was. Replies of the past need no answer.
  if (const auto* vote = std::get_if<RequestVote>(&message.body)) {
    SendWhenDurable(message.from, RequestVoteReply{.pre_vote = vote->pre_vote, .granted = false});
  } else if (std::holds_alternative<AppendEntries>(message.body) ||
             std::holds_alternative<InstallSnapshot>(message.body)) {
    // It may lead our term by now: then this says nothing of its rounds, nor of its log.
    SendWhenDurable(message.from,
                    AppendEntriesReply{.success = false, .short_of_space = space_.is_short()});
  }
}

void Node::Handle(NodeId from, const AppendEntries& request, Term) {
  Follower& follower = FollowLeader(from);
  // The heartbeat that begins a round has no later commit index than the round's other messages.
  const bool is_commit_notice = request.entries.empty() && request.round == follower.round &&
                                follower.leader_commit &&
                                request.leader_commit > *follower.leader_commit;
  follower.leader_commit =
      std::max(follower.leader_commit.value_or(Index()), request.leader_commit);
  announced_commit_ = std::max(announced_commit_, request.leader_commit);
  follower.round = std::max(follower.round, request.round);
  if (receiver_.installing()) {
    if (request.entries.empty()) {
      Match(follower, Index(), Index());  // still here; the entries would be replaced anyway
    }
    return;
  }
  const LogPosition previous = request.previous;
  const bool agrees = previous.index <= commit_index_ || log_.Holds(previous);
  if (!agrees) {
    SendWhenDurable(from, AppendEntriesReply{.success = false,
                                             .match = previous.index,
                                             .hint = log_.LastNotAbove(previous),
                                             .round = request.round,
                                             .promise = Promise(),
                                             .short_of_space = space_.is_short()});
    return;
  }
  if (is_commit_notice && previous.index <= follower.acknowledged &&
      follower.matched <= request.leader_commit) {
    CommitTo(follower.matched);
    return;  // a response would only repeat the previous one, and wake the leader
  }
  Match(follower, Append(request.entries, previous), *follower.leader_commit);
  ProbeForPriorityTransfer();
}

// Makes the log agree with a leader's that has `entries` after `previous`, and returns up to where
// it now does. REQUIRES: the logs agree up to `previous`.
Index Node::Append(const std::vector<Entry>& entries, LogPosition previous) {
  for (const Entry& entry : entries) {
    if (entry.index <= commit_index_) {
      continue;  // what is committed is the same in every leader's log
    }
    // Only a real conflict removes anything: an old or repeated message may end before our log
    // does, and that says nothing about the rest (§3.5).
    if (entry.index <= log_.last_index()) {
      if (log_.TermAt(entry.index) == entry.term) {
        continue;
      }
      TruncateFrom(entry.index);
    }
    log_.Append(entry);
    writer_.Append(entry);
    if (entry.kind == EntryKind::kMembership) {
      history_.Append({entry.index, *DecodeMembership(entry.payload.view())});
      MembershipChanged();
    }
  }
  return {previous.index.value + entries.size()};
}

void Node::TruncateFrom(Index index) {
  CORE_ASSERT(index > commit_index_);  // what is committed stays (Leader Completeness, §3.6.3)
  Emit(Event::Kind::kTruncatedLog, leader(), index);
  log_.TruncateFrom(index);
  writer_.TruncateFrom(index);
  if (history_.TruncateFrom(index)) {
    MembershipChanged();
  }
}

// The log agrees with the leader's up to `matched`: commits what the leader has committed of that,
// and answers as far as it is durable.
void Node::Match(Follower& follower, Index matched, Index leader_commit) {
  follower.matched = std::max({follower.matched, matched, commit_index_});
  CommitTo(std::min(leader_commit, follower.matched));
  const Index durable = std::min(follower.matched, durable_index());
  // What is not durable yet is answered when it is. Everything else is answered at once: a
  // heartbeat or a repeated message must not wait for a disk.
  if (durable >= matched) {
    Acknowledge(follower, durable);
  }
}

void Node::Acknowledge(Follower& follower, Index durable) {
  follower.acknowledged = std::max(follower.acknowledged, durable);
  SendWhenDurable(follower.leader, AppendEntriesReply{.success = true,
                                                      .match = durable,
                                                      .hint = {},
                                                      .round = follower.round,
                                                      .promise = Promise(),
                                                      .short_of_space = space_.is_short()});
}

// ---- Leading ----------------------------------------------------------------------------------

ClusterTime Node::cluster_time() const {
  ClusterTime time = clock_.term == log_.last().term ? clock_.time : ClusterTime();
  if (const auto* leader = std::get_if<Leader>(&role_)) {
    const std::int64_t led = std::max<std::int64_t>((now_ - leader->since).ns, 0);
    time = {leader->time_at_election.value + static_cast<std::uint64_t>(led)};
  }
  return std::max(log_.last_time(), time);
}

void Node::AppendOwn(EntryKind kind, Bytes payload) {
  auto& leader = std::get<Leader>(role_);
  leader.uncommitted_bytes += payload.size();
  Entry entry{.index = log_.last_index().Next(),
              .term = current_term(),
              .time = cluster_time(),
              .kind = kind,
              .payload = std::move(payload)};
  leader.appended.emplace_back(entry.index, now_);
  writer_.Append(entry);
  log_.Append(std::move(entry));
}

void Node::Handle(NodeId from, const AppendEntriesReply& reply, Term) {
  auto* leader = std::get_if<Leader>(&role_);
  if (leader == nullptr) {
    return;
  }
  const auto found = leader->peers.find(from);
  if (found == leader->peers.end()) {
    return;  // it has been removed meanwhile
  }
  Progress& progress = found->second;
  progress.Heard(std::min(reply.round, leader->round), now_);
  CountPromise(progress, reply);
  progress.ToldSpace(reply.short_of_space);
  if (reply.success) {
    if (reply.match <= log_.last_index()) {
      progress.Acknowledged(reply.match, leader->round, config_, now_);
      if (progress.awaits_snapshot() && progress.match_index() >= sendable_after()) {
        progress.Lost();  // what had counted as lost was only late: entries do
      }
      if (reply.awaits_commit) {
        progress.AwaitsCommit(reply.match);
      }
      AdvanceLeaderCommit();
    }
  } else if (progress.HasForgotten(reply.match, reply.round) &&
             leader->first_heard.contains(from)) {
    SendNow(from, current_term(),
            Refused{.reason = Refused::Reason::kForgotten,
                    .incarnation = leader->first_heard.at(from)});
  } else {
    const LogPosition agreed = log_.LastNotAbove(reply.hint);
    const bool is_spilled = agreed == log_.base() && !spilled_.empty();
    progress.Refused(reply.match, (is_spilled ? spilled_.LastNotAbove(reply.hint) : agreed).index);
  }
  ConfirmReads();
}

void Node::AdvanceLeaderCommit() {
  auto& leader = std::get<Leader>(role_);
  const Index index = ReachedByQuorum(membership().membership, [&](NodeId id) {
    return id == config_.id ? durable_index() : leader.peers.at(id).match_index();
  });
  // §3.6.2: only an entry of its own term may be committed by counting.
  if (index > commit_index_ && index >= leader.first_own_index) {
    CommitTo(index);
  }
}

void Node::CommitTo(Index index) {
  if (index <= commit_index_) {
    return;
  }
  CORE_ASSERT(index <= log_.last_index());
  if (auto* leader = std::get_if<Leader>(&role_)) {
    while (!leader->appended.empty() && leader->appended.front().first <= index) {
      const auto [appended, when] = leader->appended.front();
      leader->uncommitted_bytes -= log_.At(appended).payload.size();
      commit_time_ = now_ - when;
      leader->appended.pop_front();
    }
  }
  commit_index_ = index;
  history_.ForgetBefore(index);
  foreign_nodes_.set_conflicting_leader({});
}

bool Node::DiskHoldsBack() const {
  if (!DiskStalls()) {
    return false;
  }
  const auto needs_disk = [this](const auto& peer) {
    return IsLive(peer.first) && peer.second.match_index() < log_.base().index;
  };
  return leader() == NodeId() || std::max(commit_index_, announced_commit_) > durable_index() ||
         (role() == Role::kLeader && std::ranges::any_of(peers(), needs_disk));
}

Index Node::appliable_index() const { return std::min(commit_index_, durable_index()); }

void Node::HeartbeatAll() {
  auto& leader = std::get<Leader>(role_);
  ++leader.round;
  const bool knows_commits = commit_index_ >= leader.first_own_index;
  if (!clock_is_behind_) {
    leader.round_times.Began({.number = leader.round,
                              .began = now_,
                              .read_index = knows_commits ? commit_index_ : Index()});
  }
  if (knows_commits) {
    leader.reads.RoundStarted(leader.round, commit_index_);
  }
  if (effects_.messages.empty()) {
    effects_.messages.reserve(leader.peers.size());
  }
  for (const auto& [peer, progress] : leader.peers) {
    Heartbeat(peer, progress);
  }
  ConfirmReads();  // a lone voter is its own quorum
}

void Node::Heartbeat(NodeId peer, const Progress& progress) {
  const auto& leader = std::get<Leader>(role_);
  // From where the follower surely agrees, so that a heartbeat that overtakes an append is not
  // refused; a compacted position is committed, and the beginning says the same.
  const std::optional<Term> term = log_.TermAt(progress.match_index());
  const LogPosition previous = term ? LogPosition{progress.match_index(), *term} : LogPosition{};
  SendNow(peer, current_term(),
          AppendEntries{.previous = previous,
                        .entries = {},
                        .leader_commit = commit_index_,
                        .round = leader.round,
                        .previous_time = TimeAt(log_, previous.index)});
}

void Node::Replicate(NodeId peer, Progress& progress) {
  auto& leader = std::get<Leader>(role_);
  if (now_ >= progress.last_contact() + config_.election_timeout) {
    return;  // away: heartbeats go on, and its first answer brings us back here
  }
  if (SupportsClusterVersion(*this, peer) != true) {
    progress.Lost();  // a snapshot of no use
    return;
  }
  while (progress.MaySend(config_)) {
    const Index previous = progress.next_index().Previous();
    const bool is_spilled = previous < log_.base().index && previous >= sendable_after();
    const Log* const source = is_spilled ? spilled_.FindAfter(previous) : &log_;
    if (source == nullptr) {
      return;  // until SpillLoaded()
    }
    const std::optional<Term> previous_term = source->TermAt(previous);
    if (!previous_term) {
      progress.NeedsSnapshot(now_);
      return;
    }
    std::vector<Entry> entries;
    if (previous < log_.last_index()) {
      entries = source->Slice(progress.next_index(), config_.append_entries_max,
                              progress.AppendBytesMax(config_));
      if (Buggify(BuggifyPoint::kOneEntry)) {
        entries.resize(1);
      }
    } else if (progress.state() != Progress::State::kProbe || progress.match_index() == previous) {
      return;  // nothing it does not have
    }
    const Index last = entries.empty() ? previous : entries.back().index;
    std::uint64_t bytes = 0;
    for (const Entry& entry : entries) {
      bytes += entry.payload.size();
    }
    SendNow(peer, current_term(),
            AppendEntries{.previous = {previous, *previous_term},
                          .entries = std::move(entries),
                          .leader_commit = commit_index_,
                          .round = leader.round,
                          .previous_time = TimeAt(*source, previous)});
    progress.Sent(last, bytes, now_);
  }
}

void Node::HandleLostMessages() {
  auto& leader = std::get<Leader>(role_);
  for (auto& [peer, progress] : leader.peers) {
    if (now_ >= progress.LossDeadline(config_)) {
      progress.TimedOut();
    }
  }
}

void Node::MessagesLost(NodeId peer, Instant now) {
  TimeIs(now);
  if (auto* leader = std::get_if<Leader>(&role_)) {
    if (const auto found = leader->peers.find(peer); found != leader->peers.end()) {
      found->second.LossReported();
    }
  }
}

// The moment since which a quorum, the leader included, has been heard.
Instant Node::QuorumContact() const {
  const auto& leader = std::get<Leader>(role_);
  return ReachedByQuorum(membership().membership, [&](NodeId id) {
    return id == config_.id ? now_ : leader.peers.at(id).last_contact();
  });
}

void Node::StepDownUnlessQuorumHeard() {
  if (now_ >= QuorumContact() + config_.election_timeout || Buggify(BuggifyPoint::kStepDown)) {
    BecomeFollower(current_term(), NodeId(), "no quorum responded within the election timeout",
                   Event::Reason::kNoQuorum);
    return;
  }
  // Members with stalled disks still respond. A successor may reach the voters that this node does not.
  const auto& leader = std::get<Leader>(role_);
  if (!leader.appended.empty() &&
      now_ >=
          leader.appended.front().second + config_.disk_stall_timeout + config_.election_timeout &&
      SuccessorMayCommit(*this, leader.appended.front().first)) {
    Abdicate("no quorum has stored its entries within the disk stall timeout",
             Event::Reason::kNoQuorum);
  }
}

// ---- Messages ---------------------------------------------------------------------------------

Message Node::MakeMessage(NodeId to, Term term, Body body) const {
  const auto* const append = std::get_if<AppendEntries>(&body);
  const bool has_clock =
      append != nullptr ? append->entries.empty() : std::holds_alternative<RequestVoteReply>(body);
  return {.cluster = config_.cluster,
          .from = config_.id,
          .to = to,
          .incarnation = config_.incarnation,
          .term = term,
          .body = std::move(body),
          .state = {},
          .origin = membership().membership.origin,
          .rules_known = kRulesKnown,
          .clock = has_clock ? clock_ : ClockReading()};
}

void Node::SendNow(NodeId to, Term term, Body body) {
  effects_.messages.push_back(MakeMessage(to, term, std::move(body)));
}

// Sends once the current term and vote are durable: the message promises them.
void Node::SendWhenDurable(NodeId to, Body body) {
  if (HardStateIsDurable()) {
    SendNow(to, current_term(), std::move(body));
  } else {
    writer_.Hold(MakeMessage(to, current_term(), std::move(body)));
  }
}

Instant Node::NextDeadline() const {
  const auto* leader = std::get_if<Leader>(&role_);
  if (leader == nullptr) {
    return forwarded_.under_way() ? std::min(election_deadline_, ForwardedDeadline())
                                  : election_deadline_;
  }
  Instant deadline = std::min(leader->next_heartbeat, sender_.NextDeadline(*this));
  if (DiskStallsAt() > now_) {
    deadline = std::min(deadline, DiskStallsAt());
  }
  if (!leader->peers.empty()) {
    deadline = std::min(deadline, QuorumContact() + config_.election_timeout);
  }
  if (leader->transfer) {
    deadline = std::min(deadline, leader->transfer->deadline);
  }
  for (const auto& [peer, progress] : leader->peers) {
    deadline = std::min(deadline, progress.LossDeadline(config_));
  }
  return deadline;
}

}  // namespace lockstep::raft
