#include "core/replica.h"

#include <algorithm>
#include <iterator>
#include <optional>
#include <string>
#include <utility>

#include "core/base/buggify.h"
#include "core/base/take.h"
#include "core/replica/impl.h"

namespace lockstep {
namespace {

const char* Name(raft::Progress::State state) {
  switch (state) {
    case raft::Progress::State::kProbe:
      return "probe";
    case raft::Progress::State::kReplicate:
      return "replicate";
    case raft::Progress::State::kSnapshot:
      return "snapshot";
  }
  return "";
}

PeerStatus StatusOf(NodeId id, const raft::Progress& progress, const raft::Node& node,
                    Instant now) {
  PeerStatus peer{.id = id,
                  .match_index = progress.match_index(),
                  .next_index = progress.next_index(),
                  .state = Name(progress.state()),
                  .in_flight = progress.in_flight(),
                  .since_contact = {},
                  .replication_time = progress.replication_time(),
                  .silence = now - progress.last_contact(),
                  .is_outdated = node.IsOutdated(id)};
  if (progress.ever_heard()) {
    peer.since_contact = now - progress.last_contact();
  }
  return peer;
}

Status StatusOf(const raft::Node& node, Instant now) {
  Status status;
  status.cluster = node.config().cluster;
  status.id = node.config().id;
  status.role = node.role();
  status.term = node.current_term();
  status.leader = node.leader();
  status.first_index = node.log().first_index();
  status.last_index = node.log().last_index();
  status.durable_index = node.durable_index();
  status.commit_index = node.commit_index();
  status.log_bytes = node.log().bytes();
  status.spilled_bytes = node.spilled().bytes();
  status.commit_time = node.commit_time();
  status.membership = node.membership();
  status.strangers = node.claims().StrangersOfLate(now);
  status.waits = node.WhyItWaits();
  for (const auto& [id, member] : status.membership.membership.members) {
    if (const raft::Progress* const progress = node.progress(id)) {
      status.peers.push_back(StatusOf(id, *progress, node, now));
    }
  }
  return status;
}

}  // namespace

Effects Replica::Impl::TakeEffects() {
  std::vector<raft::Message> about_leases = leases_.TakeMessages(node_);
  raft::NodeEffects from_node = node_.TakeEffects();
  if (node_.role() != raft::Role::kLeader) {
    RefuseQueuedForwards();  // a leader that is removed steps down in that call
    ProceedWithLeases();
  }
  const bool leads = node_.role() == raft::Role::kLeader;
  if (leads && node_.now() > heartbeat_due_ &&
      node_.now() - heartbeat_due_ > config_.raft.heartbeat_interval) {
    counts_.late_heartbeats += node_.peers().size();
  }
  heartbeat_due_ = leads ? from_node.deadline : Instant::Never();
  counts_.failed_read_indexes += from_node.refused_reads.empty() ? 0 : 1;
  reads_.HandleReadIndexes(from_node, node_.leader(), requests_);
  ServeReads();
  if (from_node.transfer_ended) {
    administration_.TransferEnded(*from_node.transfer_ended, requests_);
  }
  for (raft::SnapshotPart& part : from_node.received_parts) {
    ReceiveChunk(std::move(part));
  }
  if (from_node.received_unused) {
    effects_.state_writes.emplace_back(DiscardParts{});
    incoming_.index_bytes = 0;
    incoming_.is_discarded = true;
  }
  digests_.AttachDigests(from_node.messages, node_);
  RequestCommitNotices(from_node.messages);
  forwarding_.PrependMessages(from_node.messages);
  // After the heartbeats, from which a follower learns who leads.
  std::ranges::move(about_leases, std::back_inserter(from_node.messages));
  lag_.Update(node_, applied());
  const bool was_awaiting_memory = footprint_.AwaitsLentMemory();
  const bool can_apply = CanApply();
  const bool has_more_work = can_apply || MayInstall() || reads_.HasWork(machine_);
  machine_.cache().Trim(Buggify(BuggifyPoint::kEmptyCache) ? 0 : footprint_.CacheBytesMax());
  Effects effects = Take(effects_);
  if (!effects.state_writes.empty()) {
    maintenance_.StateWritten(node_.now());
  }
  const kv::Effort applying = applier_.slice().Renew();
  const kv::Effort reading = apply_priority_.EndStep(node_, applied(), applying.units, can_apply)
                                 ? reads_.RenewSlices()
                                 : reads_.CarrySlicesOver();
  const kv::Effort watching = watches_.RenewSlices();
  effects.work = {applying.items, reading.items, watching.items,
                  applying.units + reading.units + watching.units};
  effects.values_wanted = loads_.TakeWanted();
  effects.has_lost_value = loads_.has_lost_value();
  effects.cannot_apply = cannot_apply_;
  effects.replies = requests_.TakeReplies();
  reads_.CountResponses(effects.replies);
  footprint_.Charge(BytesOfBothIndexes(), reads_.ReservedForWrites());
  admission_.UpdateContention();
  effects.watch_answers = watches_.TakeResponses();
  if (!diverged_) {
    diverged_ = from_node.forgotten ? from_node.forgotten : digests_.diverged();
  }
  if (diverged_) {
    // A diverged node has only one effect: it reports the reason, once.
    Effects report;
    report.diverged = std::exchange(reported_divergence_, true) ? std::nullopt : diverged_;
    return report;
  }
  effects.write = std::move(from_node.write);
  effects.messages = std::move(from_node.messages);
  effects.spill_jobs = std::move(from_node.spill_jobs);
  effects.view_unused = from_node.view_unused;
  effects.parts_wanted = std::move(from_node.parts_wanted);
  effects.events.insert(effects.events.end(), std::make_move_iterator(from_node.events.begin()),
                        std::make_move_iterator(from_node.events.end()));
  effects.membership = std::move(from_node.membership);
  effects.expelled = std::move(from_node.expelled);
  Instant next_tick = clock_.NextTick(node_, machine_);
  if (from_node.transfer_ended) {
    next_tick = std::max(next_tick, node_.now() + Duration{1});  // it may be overdue
  }
  effects.deadline = std::min({from_node.deadline, requests_.next_deadline(), next_tick,
                               forwarding_.next_deadline(), commit_notice_.next_deadline()});
  if (!machine_.is_unloaded()) {
    effects.deadline =
        std::min(effects.deadline, std::max(watches_.next_deadline(), node_.now() + Duration{1}));
  }
  if (was_awaiting_memory) {  // ports return memory without an input
    effects.deadline = std::min(effects.deadline, node_.now() + Milliseconds(10));
  }
  effects.deadline =
      std::min(effects.deadline,
               std::max(std::min({maintenance_.deadline(),
                                  withheld_write_ ? gate_.AcknowledgesAt() : Instant::Never(),
                                  leases_.NextDeadline(node_, machine_)}),
                        node_.now() + Duration{1}));
  if (administration_.must_remove_self() || reads_.MustRetryLeaderless(node_) ||
      reads_.has_resumed() || has_more_work) {
    effects.deadline = node_.now() + Duration{1};  // at once
  }
  return effects;
}

Status Replica::Impl::GetStatus(Instant now) const {
  Status status = StatusOf(node_, now);
  status.checkpoint_index = checkpoints_.stored();
  status.summary = machine_.summary();
  status.keys = machine_.key_count();
  status.sessions = machine_.session_count();
  status.pending_requests = requests_.size();
  status.pending_reads = requests_.reads();
  status.short_of_space = reserve_.is_short();
  status.disk = disk_;
  status.room_left = reserve_.left();
  status.alarms = machine_.auth().alarms();
  status.has_limited_users = !machine_.auth().limited_users().empty();
  status.standby = machine_.standby().state();
  status.data_bytes = machine_.store().history().live_bytes();
  status.index_bytes = footprint_.IndexBytes();
  status.index_parts = footprint_.DivideIndex();
  status.leases = machine_.store().leases().size();
  status.unsynced_watches = watches_.unsynced_count();
  status.compacted = machine_.store().history().compacted();
  status.is_installing_snapshot = node_.installing();
  status.counts = counts_;
  status.counts.operations = machine_.store().counts();
  status.cache_bytes = machine_.cache().bytes();
  status.loaded_values = loads_.loaded_values();
  status.is_replaying = !replay_.is_done();
  status.is_disk_stalled = node_.DiskStalls();
  status.is_held_back_by_disk = node_.DiskHoldsBack();
  status.is_checkpoint_stalled = gate_.CheckpointStalls(now);
  status.is_lagging = status.leader != NodeId() && lag_.IsLagging(now);
  for (PeerStatus& peer : status.peers) {
    peer.is_lagging = lag_.IsLagging(peer.id, now);
  }
  if (node_.ConflictsWithLeader()) {
    status.inconsistency = "this member's log contradicts that of its leader";
  } else if (readiness_.IsDisputed()) {
    status.inconsistency = "the members' digests differ at index " +
                           std::to_string(digests_.disputed().value) + ", and none has a majority";
  }
  return status;
}

std::optional<Replica> Replica::Start(const ReplicaConfig& config, StoredState stored,
                                      Random random, Instant now, std::string* error) {
  const kv::Summary summary = stored.image.summary;
  const raft::MembershipAt membership = stored.image.membership;
  std::optional<kv::Machine> machine = stored.machine != nullptr
                                           ? std::optional(std::move(*stored.machine))
                                           : kv::Machine::FromImage(std::move(stored.image), error);
  if (!machine) {
    return std::nullopt;
  }
  std::optional<raft::Node> node =
      raft::Node::Start(config.raft, std::move(stored.log),
                        {.position = {summary.applied_index, summary.applied_term},
                         .time = summary.time,
                         .membership = membership,
                         .received = stored.received},
                        random, now, error);
  if (!node) {
    return std::nullopt;
  }
  // The crash may have come between a checkpoint and the compaction that follows it: a node that
  // crashes there again and again must not have a log that grows for ever.
  node->CheckpointCovers(summary.applied_index);
  node->CampaignIfAlone();
  node->CampaignEarly();
  raft::LogPosition may_have_applied = node->log().last();
  const bool stopped_cleanly = stored.applied_at_stop && node->log().Holds(*stored.applied_at_stop);
  if (stopped_cleanly) {
    may_have_applied = *stored.applied_at_stop;
    node->RestoreCommitIndex(may_have_applied.index);
  }
  const Replay replay(config.raft.id, may_have_applied, stopped_cleanly);
  return Replica(std::make_unique<Impl>(config, *std::move(node), *std::move(machine), replay,
                                        random, stored.unix_time));
}

Replica::Replica(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
Replica::Replica(Replica&&) noexcept = default;
Replica& Replica::operator=(Replica&&) noexcept = default;
Replica::~Replica() = default;

void Replica::Advance(Instant now) { impl_->Advance(now); }
void Replica::Receive(const raft::Message& message, Instant now) { impl_->Receive(message, now); }
void Replica::ConnectionRefused(NodeId peer, Instant now) { impl_->ConnectionRefused(peer, now); }
void Replica::MessagesLost(NodeId peer, Instant now) { impl_->MessagesLost(peer, now); }
void Replica::Watch(WatchStreamId stream, const WatchRequest& request, Instant now) {
  impl_->Watch(stream, request, now);
}
void Replica::WatchTaken(WatchStreamId stream, std::uint64_t bytes, Instant now) {
  impl_->WatchTaken(stream, bytes, now);
}
void Replica::EndWatch(WatchStreamId stream) { impl_->EndWatch(stream); }
void Replica::SetCapacity(const Capacity& capacity) { impl_->admission().SetCapacity(capacity); }
void Replica::SetListed(bool is_listed) { impl_->SetListed(is_listed); }
std::optional<Admitted> Replica::Admit(Request&& request, Instant now) {
  return impl_->admission().Admit(std::move(request), now);
}
std::optional<Admitted> Replica::TakeAdmitted(Instant now) {
  return impl_->admission().TakeAdmitted(now);
}
Instant Replica::admission_deadline() const { return impl_->admission().deadline(); }
void Replica::Submit(Admitted&& admitted, Instant now) {
  if (auto* const forwarded = std::get_if<ForwardedCommand>(&admitted.what_)) {
    impl_->ResumeForwarded(std::move(*forwarded), now);
  } else if (Request& request = std::get<Request>(admitted.what_); admitted.refusal_) {
    impl_->Refuse(request.id, *std::move(admitted.refusal_), now);
  } else {
    impl_->Start(std::move(request), admitted.has_started_, now);
  }
}
std::optional<MemoryHold> Replica::Deliver(const Reply& reply, std::uint64_t bytes) {
  return impl_->admission().Deliver(reply, bytes);
}
void Replica::GiveUpWaiting(const std::function<bool(RequestId, bool)>& gives_up, Instant now) {
  impl_->admission().GiveUpWaiting(gives_up, impl_->MayBeStuck(), now);
}
void Replica::VisitWaiting(const std::function<void(RequestId, WaitReason)>& visit) const {
  impl_->admission().VisitWaiting(visit);
}
void Replica::Persisted(WriteId id, Instant now) { impl_->Persisted(id, now); }
void Replica::CheckpointStored(CheckpointId id, Instant now) { impl_->CheckpointStored(id, now); }
void Replica::SnapshotPartStored(CheckpointId id, PartOutcome outcome, Instant now) {
  impl_->SnapshotPartStored(id, std::move(outcome), now);
}
void Replica::SnapshotPartRead(NodeId peer, std::uint64_t view, raft::SnapshotPart part,
                               Instant now) {
  impl_->SnapshotPartRead(peer, view, std::move(part), now);
}
void Replica::SpillLoaded(raft::SpilledChunk chunk, Instant now) {
  impl_->SpillLoaded(std::move(chunk), now);
}
void Replica::ValuesRead(const ValuesLoaded& loaded, Instant now) {
  impl_->ValuesRead(loaded, now);
}
void Replica::Maintained(const MaintenanceResult& result, Instant now) {
  impl_->Maintained(result, now);
}
void Replica::Cancel(RequestId id, Instant now) { impl_->Cancel(id, now); }
bool Replica::MayBeStuck(RequestId id) const { return impl_->MayBeStuck(id); }
void Replica::VisitPending(const std::function<void(RequestId, RequestPhase)>& visit) const {
  impl_->VisitPending(visit);
}
void Replica::ResponseTaken(RequestId id) { impl_->admission().reservations().Release(id); }
bool Replica::awaits_taken_responses() const { return impl_->admission().awaits_taken_responses(); }
bool Replica::has_starved_read() const { return impl_->admission().has_starved_read(); }
bool Replica::has_starved_watch() const { return impl_->has_starved_watch(); }
bool Replica::is_applying() const { return impl_->is_applying(); }
bool Replica::may_require_auth() const { return impl_->MayRequireAuth(); }
void Replica::DiskHas(const DiskSpace& space, Instant now) { impl_->DiskHas(space, now); }
void Replica::RequestCheckpoint(Instant now) { impl_->RequestCheckpoint(now); }
void Replica::EraseLog(Instant now) { impl_->EraseLog(now); }
bool Replica::defers_checkpoint() const { return impl_->defers_checkpoint(); }
Effects Replica::TakeEffects() { return impl_->TakeEffects(); }
Status Replica::GetStatus(Instant now) const { return impl_->GetStatus(now); }
std::size_t Replica::pending_requests() const { return impl_->pending_requests(); }
Sizes Replica::GetSizes() const { return impl_->GetSizes(); }

const kv::Machine& Replica::machine() const { return impl_->machine(); }
MemoryLedger& Replica::memory() const { return impl_->memory(); }
const raft::Node& Replica::node() const { return impl_->node(); }

}  // namespace lockstep
