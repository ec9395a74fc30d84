#include "core/replica.h"

#include <algorithm>
#include <iterator>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>

#include "core/assert.h"
#include "core/kv/codec.h"
#include "core/kv/machine.h"
#include "core/kv/requests.h"
#include "core/raft/node.h"
#include "core/replica/administration.h"
#include "core/replica/checkpoints.h"
#include "core/replica/commit_notice.h"
#include "core/replica/digest_exchange.h"
#include "core/replica/entry_values.h"
#include "core/replica/envelope.h"
#include "core/replica/forwarding.h"
#include "core/replica/held_commands.h"
#include "core/replica/log_clock.h"
#include "core/replica/proposed_commands.h"
#include "core/replica/replay.h"
#include "core/replica/requests.h"
#include "core/replica/retention.h"
#include "core/replica/status.h"
#include "core/replica/value_loads.h"
#include "core/replica/waiting_reads.h"
#include "core/replica/watches.h"
#include "core/take.h"

namespace lockstep {
namespace {

// What is wrong with the request itself, in words; empty if nothing is.
std::string Problem(const Request& request, const Limits& limits) {
  return std::visit(
      [&](const auto& body) {
        using T = std::decay_t<decltype(body)>;
        if constexpr (std::is_same_v<T, raft::MembershipChange> ||
                      std::is_same_v<T, TransferLeadership>) {
          return std::string();  // the leader looks at it
        } else {
          return Check(body, limits);
        }
      },
      request.body);
}

// Leaves the body's kind. REQUIRES: it is a command.
kv::Command TakeCommand(Request& request) {
  return std::visit(
      [](auto& body) -> kv::Command {
        if constexpr (std::is_constructible_v<kv::Command, decltype(body)>) {
          return std::move(body);
        } else {
          CORE_ASSERT(false);
        }
      },
      request.body);
}

}  // namespace

// The parts each do one thing (core/replica/). This passes them what comes in, in an order that is
// part of the behaviour: the node sees an input first, then what it made appliable is applied, then
// reads are answered, then a checkpoint may begin.
class Replica::Impl {
 public:
  Impl(const ReplicaConfig& config, raft::Node node, kv::Machine machine, Replay replay,
       Random random)
      : config_(config),
        node_(std::move(node)),
        machine_(std::move(machine)),
        reserve_(config.disk_reserve_bytes, config.data_bytes_max, config.index_bytes_max),
        loads_(config.load_bytes),
        reads_(config.read_bytes_max, {config.large_reads_bytes_max, config.large_read_bytes},
               &loads_),
        digests_(config.digest_interval),
        checkpoints_(config.raft.id, applied(), config.checkpoint_entries, config.checkpoint_bytes),
        retention_(config.history_age, config.history_bytes, config.index_bytes_max),
        forwarding_(random.Next()),
        commit_notice_(config.commit_notice_delay),
        watches_(config.watch_progress_interval, config.watch_limits, &loads_),
        replay_(replay) {
    machine_.Configure(config.bounds, config.segment_bytes);
    Apply();
  }

  void Advance(Instant now) {
    node_.Advance(now);
    requests_.Expire(now);
    LetTimePass(now);
    Maintain();
    const Index before = applied();
    Proceed();
    if (applied() != before) {
      LetTimePass(now);  // an entry that has waited may have made a tick due
    }
  }

  void Receive(const raft::Message& message, Instant now) {
    node_.Receive(message, now);
    digests_.Receive(message, node_);
    forwarding_.Heard(message.from);
    if (IsOfThisCluster(message, node_)) {
      if (const auto* forward = std::get_if<raft::Forward>(&message.body)) {
        ProposeFor(message.from, message.term, *forward, now);
      } else if (const auto* reply = std::get_if<raft::ForwardReply>(&message.body)) {
        forwarding_.Learned(*reply, node_, applied(), requests_);
      }
    }
    Proceed();
  }

  void ConnectionRefused(NodeId peer, Instant now) {
    node_.ConnectionRefused(peer, now);
    if (config_.raft.fast_failover && node_.leader() == peer) {
      forwarding_.LeaderRefuses(peer);
    }
    Proceed();
  }

  void MessagesLost(NodeId peer, Instant now) {
    node_.MessagesLost(peer, now);
    forwarding_.MessagesLost(peer, node_, requests_);
    Proceed();
  }

  void Watch(WatchStreamId stream, const WatchRequest& request, Instant now) {
    node_.TimeIs(now);
    if (MayServeLocalState()) {
      watches_.Request(stream, request, machine_, now);
    } else {
      watches_.Hold(stream, request);
    }
  }

  void WatchTaken(WatchStreamId stream, std::uint64_t bytes, Instant now) {
    node_.TimeIs(now);
    watches_.Taken(stream, bytes);
    watches_.Proceed(machine_, now);
  }

  void EndWatch(WatchStreamId stream) { watches_.End(stream); }

  void Submit(Request request, Instant now) {
    CORE_ASSERT(!requests_.Holds(request.id));
    node_.TimeIs(now);
    if (std::string problem = Problem(request, config_.limits); !problem.empty()) {
      requests_.Refuse(request.id, RefusalKind::kInvalid, std::move(problem));
    } else if (requests_.size() >= config_.limits.pending_requests_max) {
      requests_.Refuse(request.id, RefusalKind::kOverloaded,
                       "too many requests wait; pending_requests_max is " +
                           std::to_string(config_.limits.pending_requests_max));
    } else if (now >= request.deadline) {
      requests_.Refuse(request.id, RefusalKind::kOverloaded,
                       "the deadline passed before the request began");
    } else {
      Begin(std::move(request), now);
    }
    Proceed();
  }

  void Persisted(WriteId id, Instant now) {
    node_.Persisted(id, now);
    Proceed();
  }

  void CheckpointStored(CheckpointId id, Instant now) {
    node_.TimeIs(now);
    if (!checkpoints_.Stored(id)) {
      return;
    }
    machine_.cache().Stored(checkpoints_.stored_row());
    Emit(Event::Kind::kCheckpointStored, checkpoints_.stored());
    node_.Advance(now);
    node_.CheckpointCovers(checkpoints_.stored(), reserve_.log_is_short());
    Proceed();
  }

  void SnapshotPartStored(CheckpointId id, PartOutcome outcome, Instant now) {
    checkpoints_.PartStored(id);
    loads_.SetInstalling(checkpoints_.is_installing());
    if (!outcome.rejected.empty()) {
      node_.Advance(now);
      node_.PartRejected(outcome.rejected);
    } else if (outcome.installed == nullptr) {
      node_.PartStored(now);
    } else {
      Installed(std::move(*outcome.installed), now);
    }
    Proceed();
  }

  void SnapshotPartRead(NodeId peer, std::uint64_t view, raft::SnapshotPart part, Instant now) {
    node_.PartRead(peer, view, std::move(part), now);
    Proceed();
  }

  void ValuesRead(ValuesLoaded loaded, Instant now) {
    node_.TimeIs(now);
    if (loaded.wanted.owner >= ValueLoads::kWatches) {
      loads_.Loaded(std::move(loaded));
    } else {
      reads_.ValuesRead(std::move(loaded), requests_);
    }
    Proceed();
  }

  void Maintained(Instant now) { next_maintenance_ = now + config_.maintenance_interval; }

  void ResponseTaken(RequestId id) { reads_.ResponseTaken(id); }
  bool awaits_taken_responses() const { return reads_.budget().has_waiting(); }
  bool awaits_values() const { return applied() < node_.appliable_index(); }

  void DiskHas(const DiskSpace& space, Instant now) {
    const bool was_short = reserve_.is_short();
    const bool log_was_short = reserve_.log_is_short();
    disk_ = space;
    checkpoints_.DiskHas(space);
    reserve_.Measured(checkpoints_.WithoutBacklog(space),
                      node_.log().last_index().value - node_.log().base().index.value,
                      node_.log().bytes(), machine_.store().history().live_bytes(),
                      LastingIndexBytes());
    if (reserve_.is_short() != was_short) {
      Emit(was_short ? Event::Kind::kHasSpace : Event::Kind::kShortOfSpace, applied(),
           (space.log_free_bytes
                ? std::to_string(*space.log_free_bytes) + " bytes are free in wal-dir; "
                : "") +
               std::to_string(space.free_bytes) + " bytes are free, and " +
               std::to_string(space.state_free_bytes) + " in state.db; the data takes " +
               std::to_string(machine_.store().history().live_bytes()) + ", and its index " +
               std::to_string(IndexBytes()) + " of the " + std::to_string(config_.index_bytes_max) +
               " that memory-bytes-max allows it");
    }
    using Shortage = raft::Node::Shortage;
    node_.SetShortage(reserve_.disk_is_short() ? Shortage::kDisk
                      : reserve_.is_short()    ? Shortage::kQuota
                                               : Shortage::kNone,
                      now);
    if (reserve_.log_is_short() || log_was_short) {
      node_.CheckpointCovers(checkpoints_.stored(), reserve_.log_is_short());
    }
    Proceed();
  }

  void RequestCheckpoint(Instant now) {
    checkpoints_.Request();
    node_.Advance(now);
    Proceed();
  }

  Effects TakeEffects();

  Status GetStatus(Instant now) const {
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
    status.index_bytes = IndexBytes();
    status.cache_bytes = machine_.cache().bytes();
    status.loaded_values = loads_.loaded_values();
    status.is_replaying = !replay_.is_done();
    if (node_.ConflictsWithLeader()) {
      status.inconsistency = "this member has committed entries that its leader does not have";
    } else if (digests_.disputed() != Index()) {
      status.inconsistency = "the members' digests differ at index " +
                             std::to_string(digests_.disputed().value) +
                             ", and none has a majority";
    }
    return status;
  }

  Sizes GetSizes() const {
    Sizes sizes = node_.GetSizes();
    sizes.request_indexes = requests_.index_size();
    sizes.confirmed_reads = reads_.size();
    sizes.held_commands = held_.size();
    sizes.proposed_commands = proposed_.size();
    sizes.forwarded_commands = forwarding_.size();
    sizes.forwards_seen = forwarding_.seen();
    sizes.digests = digests_.size();
    sizes.retention_marks = retention_.size();
    sizes.watch_streams = watches_.stream_count();
    sizes.value_sets = loads_.size();
    sizes.large_reads = reads_.budget().size();
    return sizes;
  }

  std::size_t pending_requests() const { return requests_.size(); }
  const kv::Machine& machine() const { return machine_; }
  const raft::Node& node() const { return node_; }

 private:
  Index applied() const { return machine_.applied_index(); }

  std::uint64_t IndexBytes() const {
    constexpr std::uint64_t kLeaseBytes = 256;
    return machine_.store().history().bytes() + kLeaseBytes * machine_.store().leases().size();
  }

  // The tombstones of the newest revision can be compacted only after another write, so they must not prevent it.
  std::uint64_t LastingIndexBytes() const {
    const kv::History& history = machine_.store().history();
    if (history.compacted() != machine_.revision() || history.is_sweeping()) {
      return IndexBytes();
    }
    const std::uint64_t tombstones = history.past_bytes() / sizeof(kv::Version);
    return IndexBytes() - history.bytes() / (history.size() + tombstones + 1) * tombstones;
  }

  bool HasBacklog() const { return checkpoints_.backlog_bytes() > config_.backlog_bytes_max; }

  bool MayServeLocalState() const { return replay_.is_done() && !node_.ConflictsWithLeader(); }

  // Whether a higher cluster version than the applied one is in the log, or is about to be.
  bool AwaitsVersion() const {
    return node_.AwaitsVersion() || node_.membership().membership.rules > machine_.rules();
  }

  void Emit(Event::Kind kind, Index index, std::string text = {}) {
    effects_.events.push_back({.kind = kind,
                               .term = node_.current_term(),
                               .peer = {},
                               .index = index,
                               .text = std::move(text)});
  }

  // ---- Requests

  // `is_confirmed`: the applied state was current at some moment since the request came.
  void Begin(Request request, Instant now, bool is_confirmed = false) {
    if (const auto* read = std::get_if<Read>(&request.body)) {
      // A token that is not applied here yet must not be taken for an invalid one.
      const bool is_behind =
          machine_.auth().IsNewer(request.credentials, applied()) &&
          (!machine_.auth().is_enabled() || machine_.Authorize(request.credentials).Check(*read));
      if (is_behind && !is_confirmed && read->consistency != Consistency::kLinearizable) {
        reads_.Confirm(std::move(request), node_, requests_);
        return;
      }
      reads_.Submit(std::move(request), node_,
                    MayServeLocalState() ? std::optional(applied()) : replay_.EndsAt(applied()),
                    now, requests_);
    } else if (std::holds_alternative<raft::MembershipChange>(request.body) ||
               std::holds_alternative<TransferLeadership>(request.body)) {
      Administer(std::move(request), now, is_confirmed);
    } else if ((AwaitsVersion() && (request.forwards || node_.role() == raft::Role::kLeader)) ||
               (request.waits_for_leader && node_.is_transferring()) ||
               (HasBacklog() && std::holds_alternative<kv::Transact>(request.body))) {
      held_.Hold(std::move(request), requests_);
    } else {
      BeginCommand(std::move(request), now, is_confirmed);
    }
  }

  // These have no entry at which a permission could be checked.
  void Administer(Request request, Instant now, bool is_confirmed) {
    if (machine_.auth().is_enabled() && request.credentials != kv::Credentials::Member() &&
        !is_confirmed) {
      reads_.Confirm(std::move(request), node_, requests_);
    } else if (const auto denial = machine_.Authorize(request.credentials).RequireRoot()) {
      requests_.Answer(request.id, kv::CommandResult(*denial));
    } else if (std::holds_alternative<TransferLeadership>(request.body)) {
      administration_.Transfer(request, now, node_, requests_);
    } else {
      administration_.Change(request, now, node_, requests_);
    }
  }

  // Its entry decides whether it is permitted. What would be denied there stays out of the log, so that
  // strangers cannot fill the disks.
  void BeginCommand(Request request, Instant now, bool is_confirmed) {
    kv::Command command = TakeCommand(request);
    const std::optional<kv::CommandError> denial =
        machine_.auth().is_enabled()
            ? machine_.Authorize(request.credentials).Check(kv::ViewOf(command))
            : std::nullopt;
    if (denial && is_confirmed) {
      requests_.Answer(request.id, kv::CommandResult(*denial));
      return;
    }
    if (denial) {
      std::visit([&request](auto& body) { request.body = std::move(body); }, command);
      reads_.Confirm(std::move(request), node_, requests_);
      return;
    }
    // Not all members could read these.
    if (machine_.rules() < raft::kRulesWithAuth) {
      request.credentials = {};
    }
    if (machine_.rules() < raft::kRulesWithOwners) {
      if (auto* open = std::get_if<kv::OpenSession>(&command)) {
        open->owner.clear();
      } else if (auto* transact = std::get_if<kv::Transact>(&command)) {
        kv::FitFirstRelease(transact->transaction);
      }
    }
    Propose(request, command, now);
  }

  void Propose(const Request& request, const kv::Command& command, Instant now) {
    if (request.forwards && node_.role() != raft::Role::kLeader &&
        machine_.rules() >= raft::kRulesWithHistory) {
      forwarding_.Add(request, kv::EncodeCommand(command, request.credentials), requests_);
      return;
    }
    const std::variant<raft::LogPosition, Refusal> proposed =
        Propose(command, request.credentials, now);
    if (const auto* refusal = std::get_if<Refusal>(&proposed)) {
      requests_.Answer(request.id, *refusal);
    } else {
      requests_.Accept(request.id, request.deadline,
                       AwaitsEntry{std::get<raft::LogPosition>(proposed)});
    }
  }

  // Where in the log the command is now, or why it certainly is not there.
  std::variant<raft::LogPosition, Refusal> Propose(const kv::Command& command,
                                                   const kv::Credentials& credentials,
                                                   Instant now) {
    const auto refuse = [](RefusalKind kind, std::string text) {
      return Refusal{.kind = kind, .leader = {}, .text = std::move(text)};
    };
    if (node_.role() != raft::Role::kLeader) {
      return NotLeader();
    }
    const auto* transact = std::get_if<kv::Transact>(&command);
    if (const auto position =
            transact == nullptr ? std::nullopt
                                : proposed_.Find(*transact, credentials, node_.log(), applied())) {
      return *position;
    }
    if (node_.LacksSpace() && kv::AddsData(kv::ViewOf(command))) {
      return refuse(RefusalKind::kNoSpace,
                    "no space for more data: only deletes and reads are served");
    }
    // The entry follows the log's latest configuration, which a restarted leader may not have applied
    // yet when a follower forwards a command.
    if (kv::VersionOf(command) > node_.membership().membership.rules) {
      return refuse(RefusalKind::kNotReady,
                    "not all members can read this command: some run an earlier release");
    }
    if (transact != nullptr && NeedsTooManyValues(*transact, machine_, kv::kReplyBytesMax)) {
      Refusal refusal =
          refuse(RefusalKind::kInvalid, "the transaction may return, compare or sort more than " +
                                            std::to_string(kv::kReplyBytesMax) +
                                            " bytes of values: use smaller ranges");
      refusal.is_response_too_large = true;
      return refusal;
    }
    Bytes payload = kv::EncodeCommand(command, credentials);
    if (payload.size() > kv::kCommandBytesMax) {
      return refuse(RefusalKind::kInvalid, "the request takes " + std::to_string(payload.size()) +
                                               " bytes in the log, where one has at most " +
                                               std::to_string(kv::kCommandBytesMax));
    }
    auto proposed = node_.Propose(std::move(payload), now);
    if (const auto* refusal = std::get_if<raft::ProposalRefusal>(&proposed)) {
      switch (*refusal) {
        case raft::ProposalRefusal::kNotLeader:
          return NotLeader();
        case raft::ProposalRefusal::kTransferring:
          return refuse(RefusalKind::kOverloaded, "leadership is being handed over");
        case raft::ProposalRefusal::kTooMuchUncommitted:
          return refuse(RefusalKind::kOverloaded,
                        "too much is written and not committed; uncommitted_bytes_max is " +
                            std::to_string(config_.raft.uncommitted_bytes_max));
      }
    }
    const auto position = std::get<raft::LogPosition>(proposed);
    if (transact != nullptr) {
      proposed_.Add(*transact, credentials, position);
    }
    return position;
  }

  Refusal NotLeader() const {
    return {.kind = RefusalKind::kNotLeader,
            .leader = node_.leader(),
            .text = "this node is not the leader"};
  }

  // A command that has come to another member.
  void ProposeFor(NodeId from, Term term, const raft::Forward& forward, Instant now) {
    if (!forwarding_.IsNew(from, forward, term)) {
      return;
    }
    raft::ForwardReply reply{.number = forward.number, .position = {}};
    kv::Credentials credentials;
    const std::optional<kv::Command> command =
        kv::DecodeCommand(forward.command.view(), &credentials);
    const std::variant<raft::LogPosition, Refusal> proposed =
        command ? Propose(*command, credentials, now)
                : Refusal{.kind = RefusalKind::kInvalid, .leader = {}, .text = "it is no command"};
    if (const auto* refusal = std::get_if<Refusal>(&proposed)) {
      reply.refusal = static_cast<std::uint8_t>(node_.is_transferring() ? RefusalKind::kNotLeader
                                                                        : refusal->kind);
      reply.text = refusal->text;
    } else {
      reply.position = std::get<raft::LogPosition>(proposed);
    }
    forwarding_.Answer(from, reply, node_);
  }

  // What was to be passed on, and is this node's to propose now that it leads.
  void ProposeOwn() {
    for (const Forwarding::Command& own : forwarding_.TakeOwn(node_, requests_)) {
      Request request{.id = own.request, .deadline = own.deadline, .body = {}};
      const kv::Command command = *kv::DecodeCommand(own.command.view(), &request.credentials);
      Propose(request, command, node_.now());
    }
  }

  // ---- What follows from an input

  void Proceed() {
    administration_.Proceed(node_.now(), node_, requests_);
    forwarding_.Proceed(node_, requests_);
    ProposeOwn();
    Apply();
    watches_.Proceed(machine_, node_.now());
    ReleaseHeld();
    reads_.AskAgain(node_, requests_);
    reads_.Answer(machine_, clock_.Now(node_), requests_);
    Resume();
    commit_notice_.Proceed(node_);
    const std::uint64_t room = node_.LacksSpace() ? 0 : reserve_.left();
    const std::optional<Revision> old = retention_.Due(machine_, room, node_.now());
    if (old && node_.role() == raft::Role::kLeader) {
      // If it is refused, it is asked for again.
      const auto proposed =
          node_.Propose(kv::EncodeCommand(kv::Compact{*old}, machine_.auth().is_enabled()
                                                                 ? kv::Credentials::Member()
                                                                 : kv::Credentials()),
                        node_.now());
      if (const auto* position = std::get_if<raft::LogPosition>(&proposed);
          position != nullptr && retention_.IsEarly(*old)) {
        Emit(Event::Kind::kHistoryDropped, position->index,
             "history before revision " + std::to_string(old->value) +
                 " is compacted early: it takes " +
                 std::to_string(machine_.store().history().past_bytes()) +
                 " bytes, more than history-bytes-max, memory-bytes-max, the quota or the disk "
                 "allows");
      }
    }
    if (std::optional<Checkpoint> checkpoint =
            checkpoints_.Begin(machine_, reserve_.disk_is_short())) {
      effects_.state_writes.emplace_back(*std::move(checkpoint));
    }
  }

  void Resume() {
    if (reads_.has_resumed()) {
      for (Request& request : reads_.TakeResumed(requests_)) {
        Begin(std::move(request), node_.now(), /*is_confirmed=*/true);
      }
      forwarding_.Proceed(node_, requests_);
    }
  }

  void ReleaseHeld() {
    if (MayServeLocalState()) {
      watches_.Release(machine_, node_.now());
    }
    if (!held_.empty() && !AwaitsVersion() && !node_.is_transferring() && !HasBacklog()) {
      for (Request& request : held_.Release(requests_)) {
        Begin(std::move(request), node_.now());
      }
      forwarding_.Proceed(node_, requests_);
    }
  }

  void Apply() {
    Index expected = applied();
    const std::optional<Revision> awaited =
        awaits_values() ? watches_.AwaitedRevision() : std::nullopt;
    while (applied() < node_.appliable_index()) {
      const Index ahead = {applied().value + kv::Machine::kExpectedMax};
      while (expected < std::min(ahead, node_.appliable_index())) {
        expected = expected.Next();
        machine_.Expect(node_.log().At(expected));
      }
      const raft::Entry& entry = node_.log().At(applied().Next());
      const bool outruns_watch =
          awaited &&
          machine_.revision().value > awaited->value + config_.watch_limits.versions_at_once / 4;
      if (outruns_watch || !MayApply(entry)) {
        machine_.ForgetExpected();
        break;
      }
      const std::uint64_t erased_bytes = machine_.store().history().erased_bytes();
      const Revision compacted = machine_.store().history().compacted();
      const kv::AuthRow auth = machine_.auth().state();
      const std::uint64_t kept_value_bytes = machine_.store().kept_value_bytes();
      std::optional<kv::CommandResult> result = machine_.Apply(
          entry, requests_.Await(entry.index), config_.audits ? &effects_.audit : nullptr);
      // The next entries forget what is compacted, or change keys that a watch may not see any more.
      if (machine_.store().history().compacted() != compacted || machine_.auth().state() != auth) {
        watches_.Proceed(machine_, node_.now());
      }
      checkpoints_.EntryApplied(
          entry.payload.size() + machine_.store().kept_value_bytes() - kept_value_bytes,
          machine_.store().history().erased_bytes() - erased_bytes);
      digests_.EntryApplied(entry, machine_);
      requests_.EntryApplied(entry, std::move(result));
      if (entry.kind == raft::EntryKind::kMembership &&
          !machine_.membership().membership.IsJoint()) {
        requests_.MembershipApplied(machine_.membership());
      }
    }
    proposed_.ForgetUpTo(applied());
    replay_.Applied(machine_);
    entry_values_.Applied(applied(), loads_);
  }

  bool MayApply(const raft::Entry& entry) {
    if (watches_.size() > 0 && !machine_.cache().has_all()) {
      const kv::CommandView* const command = machine_.CommandOf(entry);
      if (command != nullptr && std::holds_alternative<kv::Compact>(*command)) {
        watches_.Proceed(machine_, node_.now());
        if (watches_.AwaitedRevision().has_value()) {
          return false;
        }
      }
    }
    return entry_values_.AreReady(node_, machine_, requests_, loads_);
  }

  void Maintain() {
    if (config_.maintenance_interval == Duration()) {
      return;
    }
    if (!next_maintenance_.has_value()) {
      next_maintenance_ = node_.now() + config_.maintenance_interval;
    } else if (node_.now() >= *next_maintenance_) {
      next_maintenance_ = Instant::Never();
      const auto millis = static_cast<std::uint64_t>(config_.maintenance_interval.ns / 1'000'000);
      effects_.maintenance = {(config_.scrub_bytes_per_second * millis + 999) / 1000};
    }
  }

  void LetTimePass(Instant now) {
    if (now < clock_.NextTick(node_, machine_)) {
      return;
    }
    // A command that does nothing, in words of the first release.
    const auto proposed = node_.Propose(kv::EncodeCommand(kv::Transact()), now);
    if (std::holds_alternative<raft::LogPosition>(proposed)) {
      clock_.Ticked(now);
    } else {
      clock_.Refused(now, node_.config().heartbeat_interval);
    }
  }

  void Installed(kv::Machine machine, Instant now) {
    machine_ = std::move(machine);
    machine_.Configure(config_.bounds, config_.segment_bytes);
    watches_.Installed(machine_);
    digests_.SnapshotApplied();
    checkpoints_.Installed(applied());
    const kv::Summary summary = machine_.summary();
    node_.SnapshotInstalled({.position = {summary.applied_index, summary.applied_term},
                             .time = summary.time,
                             .membership = machine_.membership()},
                            now);
    requests_.SnapshotApplied(applied());
  }

  // A follower answers requests and watches from what it has applied. While it has any, the next
  // heartbeat is too late to hear of a commit.
  void AskForCommits(std::vector<raft::Message>& messages) const {
    if (requests_.size() == 0 && watches_.size() == 0) {
      return;
    }
    for (raft::Message& message : messages) {
      if (auto* reply = std::get_if<raft::AppendEntriesReply>(&message.body)) {
        reply->awaits_commit = reply->success && reply->match > node_.commit_index();
      }
    }
  }

  // What a node that has diverged still says: why, once.
  Effects TellDivergence() {
    Effects effects;
    if (!std::exchange(told_divergence_, true)) {
      effects.diverged = diverged_;
    }
    return effects;
  }

  ReplicaConfig config_;
  raft::Node node_;
  kv::Machine machine_;
  DiskReserve reserve_;
  std::optional<DiskSpace> disk_;

  ValueLoads loads_;
  EntryValues entry_values_;
  std::optional<Instant> next_maintenance_;
  Requests requests_;
  WaitingReads reads_;
  ProposedCommands proposed_;
  Administration administration_;
  LogClock clock_;
  DigestExchange digests_;
  Checkpoints checkpoints_;
  Retention retention_;
  Forwarding forwarding_;
  CommitNotice commit_notice_;
  Watches watches_;
  Replay replay_;
  HeldCommands held_;

  std::optional<std::string> diverged_;  // why nothing here can be trusted
  bool told_divergence_ = false;

  Effects effects_;
};

Effects Replica::Impl::TakeEffects() {
  raft::NodeEffects from_node = node_.TakeEffects();
  reads_.Learned(from_node, node_.leader(), requests_);
  reads_.Answer(machine_, clock_.Now(node_), requests_);
  if (from_node.transfer_ended) {
    administration_.TransferEnded(*from_node.transfer_ended, requests_);
  }
  for (raft::SnapshotPart& part : from_node.received_parts) {
    effects_.state_writes.emplace_back(checkpoints_.Receive(std::move(part)));
    loads_.SetInstalling(checkpoints_.is_installing());
  }
  if (from_node.received_unused) {
    effects_.state_writes.emplace_back(ForgetParts{});
  }
  digests_.AddTo(from_node.messages, node_);
  AskForCommits(from_node.messages);
  forwarding_.AddTo(from_node.messages);
  machine_.cache().Trim(config_.cache_bytes);
  Effects effects = Take(effects_);
  effects.values_wanted = loads_.TakeWanted();
  effects.has_lost_value = loads_.has_lost_value();
  effects.replies = requests_.TakeReplies();
  effects.watch_answers = watches_.TakeAnswers();
  if (!diverged_) {
    diverged_ = from_node.forgotten ? from_node.forgotten : digests_.diverged();
  }
  if (diverged_) {
    return TellDivergence();
  }
  effects.write = std::move(from_node.write);
  effects.messages = std::move(from_node.messages);
  effects.view_unused = from_node.view_unused;
  effects.parts_wanted = std::move(from_node.parts_wanted);
  effects.events.insert(effects.events.end(), std::make_move_iterator(from_node.events.begin()),
                        std::make_move_iterator(from_node.events.end()));
  effects.membership = std::move(from_node.membership);
  effects.expelled = std::move(from_node.expelled);
  effects.deadline =
      std::min({from_node.deadline, requests_.next_deadline(), clock_.NextTick(node_, machine_),
                forwarding_.next_deadline(), commit_notice_.next_deadline()});
  effects.deadline =
      std::min(effects.deadline, std::max(watches_.next_deadline(), node_.now() + Duration{1}));
  effects.deadline =
      std::min(effects.deadline,
               std::max(next_maintenance_.value_or(Instant::Never()), node_.now() + Duration{1}));
  const bool may_resume_applying = awaits_values() && !loads_.IsLoading(ValueLoads::kEntries) &&
                                   !watches_.AwaitedRevision().has_value();
  if (administration_.must_proceed() || reads_.MustAskAgain(node_) || reads_.has_resumed() ||
      may_resume_applying) {
    effects.deadline = node_.now() + Duration{1};  // at once
  }
  return effects;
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
  return Replica(std::make_unique<Impl>(config, *std::move(node), *std::move(machine),
                                        Replay(config.raft.id, may_have_applied, stopped_cleanly),
                                        random));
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
void Replica::Submit(Request request, Instant now) { impl_->Submit(std::move(request), now); }
void Replica::Persisted(WriteId id, Instant now) { impl_->Persisted(id, now); }
void Replica::CheckpointStored(CheckpointId id, Instant now) { impl_->CheckpointStored(id, now); }
void Replica::SnapshotPartStored(CheckpointId id, PartOutcome outcome, Instant now) {
  impl_->SnapshotPartStored(id, std::move(outcome), now);
}
void Replica::SnapshotPartRead(NodeId peer, std::uint64_t view, raft::SnapshotPart part,
                               Instant now) {
  impl_->SnapshotPartRead(peer, view, std::move(part), now);
}
void Replica::ValuesRead(ValuesLoaded loaded, Instant now) {
  impl_->ValuesRead(std::move(loaded), now);
}
void Replica::Maintained(Instant now) { impl_->Maintained(now); }
void Replica::ResponseTaken(RequestId id) { impl_->ResponseTaken(id); }
bool Replica::awaits_taken_responses() const { return impl_->awaits_taken_responses(); }
bool Replica::awaits_values() const { return impl_->awaits_values(); }
void Replica::DiskHas(const DiskSpace& space, Instant now) { impl_->DiskHas(space, now); }
void Replica::RequestCheckpoint(Instant now) { impl_->RequestCheckpoint(now); }
Effects Replica::TakeEffects() { return impl_->TakeEffects(); }
Status Replica::GetStatus(Instant now) const { return impl_->GetStatus(now); }
std::size_t Replica::pending_requests() const { return impl_->pending_requests(); }
Sizes Replica::GetSizes() const { return impl_->GetSizes(); }

const kv::Machine& Replica::machine() const { return impl_->machine(); }
const raft::Node& Replica::node() const { return impl_->node(); }

}  // namespace lockstep
