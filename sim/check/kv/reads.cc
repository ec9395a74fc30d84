// The read oracle. A read's consistency level and its node's state give a range of revisions, and its result must
// equal the model at one of them.

#include <algorithm>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "core/kv/command/requests.h"
#include "net/error.h"
#include "sim/check/checker.h"
#include "sim/trace/describe.h"

namespace lockstep::sim {
namespace {

// Appends the revisions that the ranges of either branch read.
void AddRevisions(const kv::Transaction& transaction, std::vector<Revision>& revisions) {
  for (const auto* branch : {&transaction.then, &transaction.otherwise}) {
    for (const kv::Operation& operation : *branch) {
      if (const auto* range = std::get_if<kv::Range>(&operation)) {
        revisions.push_back(range->revision);
      } else if (const auto* nested = std::get_if<kv::Nested>(&operation)) {
        AddRevisions(nested->transaction.front(), revisions);
      }
    }
  }
}

// Describes the first key of `range` that differs from `other`, or else its counts.
std::string DescribeRangeDifference(const kv::RangeResult& range, const kv::RangeResult& other) {
  const auto found =
      std::mismatch(range.found.begin(), range.found.end(), other.found.begin(), other.found.end())
          .first;
  if (found != range.found.end()) {
    return KeyValueText(found->key, *found);
  }
  return absl::StrCat(range.found.size(), " keys (count ", range.count,
                      range.more ? ", more)" : ")");
}

std::vector<kv::LeaseInfo> LeasesFor(const Read& read, const kv::Machine& machine) {
  std::vector<kv::LeaseInfo> leases;
  if (read.leases) {
    leases = machine.ListLeases();
  } else if (const auto lease =
                 read.lease.has_value() ? machine.FindLease(*read.lease) : std::nullopt) {
    leases.push_back(*lease);
    leases.back().keys.resize(read.without_keys ? 0 : lease->keys.size());
  }
  return leases;
}

// Whether `returned` is `logged`, but for later expiries. leases.cc checks those.
bool DifferOnlyByRenewals(std::vector<kv::LeaseInfo> returned, std::vector<kv::LeaseInfo> logged) {
  std::ranges::sort(returned, {}, &kv::LeaseInfo::lease);
  std::ranges::sort(logged, {}, &kv::LeaseInfo::lease);
  return std::ranges::equal(returned, logged, [](const kv::LeaseInfo& a, kv::LeaseInfo b) {
    b.ends = std::max(b.ends, a.ends);
    return a == b;
  });
}

std::string OutputText(const kv::TransactionResult& result) {
  const Bytes* const output = kv::OutputOf(result);
  return result.succeeded && output != nullptr ? Quoted(output->view()) : "a failure";
}

class ReadChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode& node) override {
    reads_.clear();
    known_ = KnownBy(node);
    known_at_ = RaftOf(node).now();
    reported_.clear();
  }

  void MessageHandled(const SimNode& node, const raft::Message& message) override {
    if (const auto* const reply = std::get_if<raft::ForwardReply>(&message.body);
        reply != nullptr && reply->lease && reply->lease->error == 0) {
      const auto left = static_cast<std::uint64_t>(reply->lease->time_to_live.ns);
      reported_.insert(OffsetOf({reply->lease->expiry.value - left}, node));
    }
  }

  void RequestArrives(const SimNode& node, const Request& request) override {
    if (const auto* read = std::get_if<Read>(&request.body);
        read != nullptr && HasReference(node)) {
      const bool is_bounded = read->consistency == Consistency::kBoundedStaleness;
      reads_[request.id] = {.read = *read,
                            .at = node.now(),
                            .applied = node.replica().machine().revision(),
                            .committed = reference().revision(),
                            .compacted = reference().store().compacted(),
                            .committed_at_age = is_bounded
                                                    ? judge_.exactly_once().RevisionBefore(
                                                          node.now() + (Duration() - read->max_age))
                                                    : Revision()};
    }
  }

  void BeforeInput(const SimNode& node, Instant) override {
    is_batch_ = node.driver().has_pending_effects();
  }

  void Responds(const SimNode& node, const Reply& reply) override {
    const auto found = reads_.extract(reply.id);
    if (found.empty() || !HasReference(node)) {
      return;
    }
    const PendingRead& pending = found.mapped();
    if (const auto* result = std::get_if<ReadResult>(&reply.result)) {
      CheckRevision(node, pending, *result);
      CheckData(node, pending.read, *result);
      // After a batch of inputs, the node's state may be newer than the response.
      if (!is_batch_ && !node.has_altered_data()) {
        CheckOtherFields(node, pending.read, *result);
      }
    } else if (const auto* refusal = std::get_if<Refusal>(&reply.result)) {
      if (IsForAnotherMember(refusal->reason) && pending.at < node.now()) {
        context_.probes.Count(Probe::kReadRefusedAfterWaiting);
      }
    } else if (const auto* error =
                   std::get_if<Reason>(std::get_if<kv::CommandResult>(&reply.result))) {
      CheckError(node, pending, *error);
    } else {
      Fail<kAtResponse>("response-format", node,
                        "responded to a read with the result of a command");
    }
  }

  void StepDone(const SimNode& node) override {
    if (std::exchange(known_, KnownBy(node)) != KnownBy(node)) {
      known_at_ = RaftOf(node).now();
    }
  }

 private:
  static std::pair<raft::LogPosition, ClusterTime> KnownBy(const SimNode& node) {
    return {RaftOf(node).log().last(), RaftOf(node).cluster_time()};
  }

  // A read, and the revisions when it arrived.
  struct PendingRead {
    Read read;
    SimTime at;
    Revision applied;  // by its node
    Revision committed;
    Revision compacted;
    Revision committed_at_age;  // `max_age` earlier, in true time
  };

  // The oldest revision that the read's consistency level allows.
  Revision OldestAllowed(const SimNode& node, const PendingRead& pending,
                         const ReadResult& result) const {
    const Consistency level = pending.read.consistency;
    const auto count = [this](Probe probe) { context_.probes.Count(probe); };
    if (result.path == ReadPath::kLease) {
      if (level != Consistency::kLease) {
        Fail<kAtResponse>("read-freshness", node, "served a ", Name(level), " read from its lease");
      }
      count(result.revision < pending.committed ? Probe::kLeaseReadStaleByClocks
                                                : Probe::kLeaseReadServed);
      return judge_.clocks().LeasesHold() ? pending.committed : Revision();
    }
    if (result.path != ReadPath::kLocal) {
      count(result.path == ReadPath::kQuorum ? Probe::kReadServed : Probe::kReadForwarded);
      if (level == Consistency::kLease || level == Consistency::kBoundedStaleness) {
        count(level == Consistency::kLease ? Probe::kLeaseReadWithoutLease
                                           : Probe::kBoundedReadNeededReadIndex);
      }
      return pending.committed;
    }
    if (level == Consistency::kBoundedStaleness) {
      count(result.revision < pending.committed_at_age ? Probe::kBoundedReadTooOldByClocks
                                                       : Probe::kBoundedReadServedLocally);
      return judge_.clocks().AgesHold(node.number()) ? pending.committed_at_age : Revision();
    }
    if (level != Consistency::kSerializable) {
      Fail<kAtResponse>("read-freshness", node,
                        "served a read from its local state, but consistency '", Name(level),
                        "' requires a quorum or a leader lease");
    }
    count(result.revision < pending.committed ? Probe::kSerializableReadOfThePast
                                              : Probe::kSerializableReadServed);
    return {};
  }

  void CheckRevision(const SimNode& node, const PendingRead& pending,
                     const ReadResult& result) const {
    const Revision oldest = std::max(pending.applied, OldestAllowed(node, pending, result));
    const Revision newest = node.replica().machine().revision();
    if (result.revision < oldest || result.revision > newest) {
      Fail<kAtResponse>(
          "read-freshness", node, "served a ", Name(pending.read.consistency), " read at revision ",
          result.revision, ", but ",
          result.revision > newest ? "has applied only revision " : "must show at least revision ",
          result.revision > newest ? newest : oldest);
    }
    const Revision wanted =
        pending.read.range.has_value() ? pending.read.range->revision : Revision();
    if (wanted == Revision()) {
      return;
    }
    context_.probes.Count(Probe::kReadOfThePast);
    if (result.path != ReadPath::kLocal && result.path != ReadPath::kLease &&
        wanted != result.revision && wanted < pending.compacted) {
      Fail<kAtResponse>("read-freshness", node, "served a read of revision ", wanted,
                        ", but the history was compacted at revision ", pending.compacted,
                        " before the read began");
    }
  }

  template <class... Words>
  [[noreturn]] static void FailResult(const SimNode& node, const ReadResult& result,
                                      const Words&... words) {
    Fail<kAtResponse>("read-result", node, "served a read at revision ", result.revision, words...);
  }

  void CheckData(const SimNode& node, const Read& read, const ReadResult& result) const {
    const ModelStore& store = reference().store();
    if (result.keys.size() != read.keys.size()) {
      FailResult(node, result, " with ", result.keys.size(), " keys, but ", read.keys.size(),
                 " were requested");
    }
    for (std::size_t i = 0; i < read.keys.size(); ++i) {
      if (const auto expected = store.Find(read.keys[i], result.revision);
          result.keys[i] != expected) {
        FailResult(node, result, " with ", KeyValueText(read.keys[i], result.keys[i]),
                   ", but the committed state has ", KeyValueText(read.keys[i], expected));
      }
    }
    if (judge_.HasSeenAlteredData()) {
      return;  // a range may hold the key that alter-memory adds
    }
    if (const kv::RangeResult expected =
            read.range.has_value() ? store.Select(*read.range, result.revision) : kv::RangeResult();
        result.range != expected) {
      FailResult(node, result, " with ", DescribeRangeDifference(result.range, expected),
                 ", but the committed state has ", DescribeRangeDifference(expected, result.range));
    }
    if (read.query.has_value()) {
      const kv::TransactionResult expected =
          reference().machine().Query(read.query->input, store, result.revision);
      if (WithoutReason(result.transaction) != expected) {
        FailResult(node, result, " with ", OutputText(result.transaction), " for the query ",
                   Quoted(read.query->input), ", but the committed commands give ",
                   OutputText(expected));
      }
    }
  }

  // Returns how far `time` is from the node's clock now.
  static std::uint64_t OffsetOf(ClusterTime time, const SimNode& node) {
    return time.value - static_cast<std::uint64_t>(RaftOf(node).now().ns);
  }

  // The Judge compares the node's leases and sessions with the model's.
  void CheckOtherFields(const SimNode& node, const Read& read, const ReadResult& result) const {
    // A new field of ReadResult must be checked in this file. The workloads check `auth`.
    const auto& [revision, keys, path, sessions, range, transaction, leases, now, auth] = result;
    const kv::Machine& machine = node.replica().machine();
    const auto by_expiry = [](const kv::LeaseInfo& a, const kv::LeaseInfo& b) {
      return a.ends < b.ends;
    };
    if ((read.sessions || read.leases || read.lease.has_value() || read.query.has_value()) &&
        (revision != machine.revision() || machine.is_applying())) {
      FailResult(
          node, result,
          ", but must read leases, sessions and a state machine at its latest complete entry");
    }
    if (sessions != (read.sessions ? machine.ListSessions() : std::vector<kv::SessionInfo>())) {
      FailResult(node, result, ", but did not return the requested sessions of its state");
    }
    const bool has_leases = machine.rules() < raft::kOldestServedVersion
                                ? leases == LeasesFor(read, machine)
                                : DifferOnlyByRenewals(leases, LeasesFor(read, machine));
    if (!has_leases || !std::ranges::is_sorted(leases, by_expiry) ||
        (read.leases && leases.size() != machine.store().leases().size())) {
      FailResult(node, result,
                 ", but did not return the requested leases of its state, sorted by expiry");
    }
    if (!read.query.has_value() &&
        transaction != (read.transaction.has_value()
                            ? reference().store().Select(*read.transaction, revision)
                            : kv::TransactionResult())) {
      FailResult(node, result,
                 ", but its transaction result differs from that of the committed state");
    }
    const raft::Node& raft = RaftOf(node);
    const std::uint64_t time =
        known_.second.value + static_cast<std::uint64_t>((raft.now() - known_at_).ns);
    // The leader's response about a lease may have brought a later time.
    const bool is_reported = reported_.contains(OffsetOf(now, node));
    if (KnownBy(node) == known_ && raft.log().last_index() != Index() && now.value != time &&
        !is_reported) {
      FailResult(node, result, " with cluster time ", now, " ns, but its leader and clock give ",
                 time, " ns");
    }
  }

  // A node may lag behind the committed state, but is never ahead of it. The workloads check permission denials.
  void CheckError(const SimNode& node, const PendingRead& pending, Reason error) const {
    const ModelStore& store = reference().store();
    std::vector<Revision> wanted;
    if (pending.read.range.has_value()) {
      wanted.push_back(pending.read.range->revision);
    } else if (pending.read.transaction.has_value()) {
      AddRevisions(*pending.read.transaction, wanted);
    }
    if (error >= Reason::kNoCredentials ||
        (error == Reason::kReplyTooLarge && store.bounds_replies() &&
         pending.read.transaction.has_value())) {
      return;
    }
    const bool is_compacted = error == Reason::kCompacted;
    const bool may_lag = pending.read.consistency != Consistency::kLinearizable;
    const auto explains = [&](Revision revision) {
      return revision != Revision() &&
             (is_compacted
                  ? !store.CanRead(revision)
                  : error == Reason::kFutureRevision && (may_lag || revision > pending.committed));
    };
    if (std::ranges::none_of(wanted, explains)) {
      Fail<kAtResponse>("refusal-reason", node, "refused a read with \"",
                        net::FromRejection(error).text, "\", but it names only revisions from ",
                        store.compacted(), " to ", pending.committed, ", which are readable");
    }
    context_.probes.Count(is_compacted ? Probe::kReadOfCompacted : Probe::kReadOfTheFuture);
  }

  std::map<RequestId, PendingRead> reads_;
  bool is_batch_ = false;
  std::pair<raft::LogPosition, ClusterTime> known_;  // before the step
  Instant known_at_;
  std::set<std::uint64_t> reported_;  // OffsetOf() the times in responses about leases
};

// Until a restarted node has applied as much as before, it serves no read or watch, and reports that it is replaying.
class ReplayChecker : public Checker {
 public:
  using Checker::Checker;

  void Loaded(const SimNode& node, const StoredState&) override {
    highest_ = node.disk().may_have_forgotten() ? Index() : highest_;
  }
  void DiskEmptied(const SimNode&) override { highest_ = {}; }

  void EffectsTaken(const SimNode& node, const Effects& effects) override {
    const Index applied = node.replica().machine().applied_index();
    if (applied >= highest_) {
      highest_ = applied;
      return;
    }
    const auto is_read = [](const Reply& reply) {
      return std::holds_alternative<ReadResult>(reply.result);
    };
    const char* const what = std::ranges::any_of(effects.replies, is_read) ? "served a read"
                             : !effects.watch_answers.empty()              ? "served a watch"
                             : !node.replica().GetStatus({}).is_replaying
                                 ? "reported its replay as complete"
                                 : nullptr;
    if (what != nullptr) {
      Fail<kAtStart>("read-freshness", node, what, " at index ", applied,
                     ", but had applied index ", highest_, " before its restart");
    }
  }

 private:
  Index highest_;  // the highest index that any process of the node has applied
};

// Once a node serves a serializable read from its own state, no earlier one waits for the leader.
class LocalReadOrderChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode&) override { reads_.clear(); }

  // A token or a query may need an entry that is not applied.
  void RequestArrives(const SimNode&, const Request& request) override {
    if (const auto* const read = std::get_if<Read>(&request.body);
        read != nullptr && read->consistency == Consistency::kSerializable && !read->query &&
        request.credentials.proof != kv::Credentials::Proof::kToken &&
        request.credentials.proof != kv::Credentials::Proof::kJwt) {
      reads_.insert(request.id);
    }
  }

  void Responds(const SimNode& node, const Reply& reply) override {
    const auto* const result = std::get_if<ReadResult>(&reply.result);
    if (reads_.erase(reply.id) == 0 || result == nullptr || result->path != ReadPath::kLocal ||
        reads_.empty()) {
      return;
    }
    node.replica().VisitPending([&](RequestId id, RequestPhase phase) {
      if (id < reply.id && phase == RequestPhase::kReplication && reads_.contains(id)) {
        Fail<kAtResponse>("progress", node, "served the serializable read ", reply.id,
                          ", but the earlier one, ", id, ", still waits for the leader");
      }
    });
  }

 private:
  std::set<RequestId> reads_;
};

// What a node believes about the age of its data is true, whether or not a bounded read relies on it.
class FreshnessChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode&) override { committed_.clear(); }

  void BeforeInput(const SimNode& node, Instant local) override {
    const Index index = judge_.canonical().last_index();
    if (committed_.empty() || committed_.rbegin()->second != index) {
      committed_.emplace(std::max(local, RaftOf(node).now()), index);
    }
  }

  void StepDone(const SimNode& node) override {
    const auto& claim = RaftOf(node).freshness();
    if (!claim.has_value() || !HasReference(node) || judge_.promises_are_void()) {
      return;
    }
    const auto later = committed_.lower_bound(claim->since);
    if (later == committed_.begin()) {
      return;
    }
    if (const auto& [at, index] = *std::prev(later); index > claim->index) {
      Fail("read-freshness", node, "takes index ", claim->index, " for the latest as of ",
           (RaftOf(node).now() - claim->since).ns / 1000, " us ago, but index ", index,
           " was committed ", (claim->since - at).ns / 1000, " us before that");
    }
    committed_.erase(committed_.begin(), std::prev(later));
  }

 private:
  std::map<Instant, Index> committed_;  // by the node's clock
};

// A leader confirms a read only by a majority's responses to heartbeats that it sent after the read arrived (§6.4). The
// result is rarely stale without that, so the step itself is checked.
class ReadQuorumChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode&) override { state_ = {}; }

  void Sends(const SimNode& node, const raft::Message& message, std::uint64_t) override {
    if (const auto* append = std::get_if<raft::AppendEntries>(&message.body);
        append != nullptr && Leads(node) && message.term == state_.term) {
      state_.sent = std::max(state_.sent, append->round);
    }
  }

  void MessageArrives(const SimNode& node, const raft::Message& message) override {
    if (const auto* response = std::get_if<raft::AppendEntriesReply>(&message.body);
        response != nullptr && Leads(node) && message.term == state_.term) {
      state_.heard[message.from] = std::max(state_.heard[message.from], response->round);
    }
  }

  void RequestArrives(const SimNode& node, const Request& request) override {
    if (std::holds_alternative<Read>(request.body) && Leads(node)) {
      state_.reads[request.id] = {state_.sent, RaftOf(node).membership().index};
    }
  }

  void Responds(const SimNode& node, const Reply& reply) override {
    const auto read = state_.reads.extract(reply.id);
    const auto* const result = std::get_if<ReadResult>(&reply.result);
    const raft::Node& raft = RaftOf(node);
    if (read.empty() || result == nullptr || result->path != ReadPath::kQuorum ||
        raft.current_term() != state_.term || raft.role() != Role::kLeader ||
        raft.membership().index != read.mapped().configuration) {
      return;
    }
    const auto has_responded = [&](NodeId id) {
      return id == node.id() || state_.heard[id] > read.mapped().round;
    };
    if (const std::string few = LacksMajority(raft.membership().membership, has_responded);
        !few.empty()) {
      Fail<kAtResponse>("read-freshness", node, "served the read ", reply.id,
                        ", but has heard from only ", few, " since it arrived");
    }
  }

 private:
  struct Arrival {
    std::uint64_t round = 0;  // the last one that was sent
    Index configuration;
  };
  struct State {
    Term term;
    std::uint64_t sent = 0;
    std::map<NodeId, std::uint64_t> heard = {};
    std::map<RequestId, Arrival> reads = {};
  };

  // Also discards the state of an earlier term.
  bool Leads(const SimNode& node) {
    if (state_.term != RaftOf(node).current_term()) {
      state_ = {.term = RaftOf(node).current_term()};
    }
    return RaftOf(node).role() == Role::kLeader;
  }

  State state_;
};

// In the liveness phase, lease reads and bounded reads at the leader need no round trip. Nor do bounded reads at a
// follower for which the leader has just confirmed a read.
class LocalReadChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode&) override { reads_.clear(); }

  void Sends(const SimNode&, const raft::Message& message, std::uint64_t) override {
    if (std::holds_alternative<raft::TimeoutNow>(message.body)) {
      transferred_ = message.term;
    }
  }

  void RequestArrives(const SimNode& node, const Request& request) override {
    const auto* const read = std::get_if<Read>(&request.body);
    const Duration election = Microseconds(context_.settings.election_timeout_us);
    if (read == nullptr || !context_.liveness.Covers(node.now() + (Duration() - election)) ||
        !context_.liveness.IsTarget(node.number()) ||
        judge_.committed_membership().rules < raft::kRulesKnown) {
      return;
    }
    const bool leads = RaftOf(node).role() == Role::kLeader;
    const bool is_fresh = read->consistency == Consistency::kBoundedStaleness &&
                          read->max_age >= election * 3 &&
                          (leads || node.now() < confirmed_ + election);
    const bool is_leased = read->consistency == Consistency::kLease && leads &&
                           context_.settings.lease_reads == 1 &&
                           RaftOf(node).current_term() != transferred_;
    reads_[request.id] = {node.now(), is_fresh || is_leased};
  }

  void Responds(const SimNode& node, const Reply& reply) override {
    const auto read = reads_.extract(reply.id);
    const auto* const result = std::get_if<ReadResult>(&reply.result);
    if (read.empty() || result == nullptr || result->path == ReadPath::kLease ||
        result->path == ReadPath::kLocal) {
      return;
    }
    const auto& [arrived, must_be_local] = read.mapped();
    confirmed_ = std::max(confirmed_, arrived);
    if (must_be_local) {
      Fail<kAtResponse>("progress", node, "confirmed read ", reply.id,
                        " with a quorum, but its consistency level needs none at a healthy member");
    }
  }

 private:
  struct Arrival {
    SimTime time;
    bool must_be_local = false;
  };

  std::map<RequestId, Arrival> reads_;
  SimTime confirmed_;  // the arrival of the last read that a quorum has confirmed
  Term transferred_;   // a lease would be unsafe in this term
};

}  // namespace

void Checkers::AddReadCheckers() {
  AddToEach<LocalReadChecker>();
  AddToEach<ReadChecker>();
  AddToEach<ReplayChecker>();
  AddToEach<LocalReadOrderChecker>();
  AddToEach<FreshnessChecker>();
  AddToEach<ReadQuorumChecker>();
}

}  // namespace lockstep::sim
