// Checks leases against the responses to clients, in true time. The log lacks most keep-alives, so these checks follow
// requests and responses, and never read a member's table of renewals. Those about time apply while all clocks keep
// their drift bound.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <utility>
#include <variant>

#include "core/kv/codec.h"
#include "sim/check/checker.h"
#include "sim/trace/describe.h"

namespace lockstep::sim {
namespace {
namespace lease_checks {

// Returns the most that a clock within the drift bound shows for `span`, and the longest that it takes to show it.
Duration WithDrift(Duration span, const ClockBounds& clocks) {
  return span + Duration{(span.ns / (kMillion - clocks.drift_ppm()) + 1) * clocks.drift_ppm()};
}

std::optional<kv::Command> CommandIn(const raft::Entry& entry) {
  constexpr std::size_t kLeaseCommandBytesMax = 32 << 10;
  return entry.kind == raft::EntryKind::kCommand && entry.payload.size() <= kLeaseCommandBytesMax
             ? kv::DecodeCommand(entry.payload.view())
             : std::nullopt;
}

// A keep-alive that succeeds promises that the lease lives for its TTL from the request's arrival, whatever fails
// afterwards. Its TTL is that of some committed state during the request, so a deposed leader renews nothing.
class PromiseChecker : public Checker {
 public:
  PromiseChecker(const CheckContext& context, Judge& judge) : Checker(context), recorder_(judge) {}

  void Started(const SimNode& node) override { calls_.erase(node.number()); }

  void RequestArrives(const SimNode& node, const Request& request) override {
    const auto* const read = std::get_if<Read>(&request.body);
    if (const auto* const renew = std::get_if<kv::RenewLease>(&request.body)) {
      calls_[node.number()][request.id] = {renew->lease, node.now(), reference().last_index(),
                                           node.replica().machine().revision()};
    } else if (read != nullptr && read->lease && read->consistency == Consistency::kLinearizable &&
               promises_.contains(*read->lease) &&
               RaftOf(node).membership().membership.rules == judge_.committed_membership().rules) {
      calls_[node.number()][request.id] = promises_.at(*read->lease);
    }
  }

  void Responds(const SimNode& node, const Reply& reply) override {
    const auto call = calls_[node.number()].extract(reply.id);
    const auto* const result = std::get_if<kv::CommandResult>(&reply.result);
    if (!call.empty() && std::get_if<kv::LeaseRenewed>(result) != nullptr) {
      recorder_.KeptAlive(call.mapped().lease, call.mapped().arrived);
    }
    if (call.empty() || !HasReference(node) || judge_.promises_are_void() ||
        judge_.HasSeenAlteredData()) {
      return;
    }
    if (const auto* const read = std::get_if<ReadResult>(&reply.result)) {
      CheckRemainingTime(node, call.mapped(), *read);
    } else if (const auto* const renewed = std::get_if<kv::LeaseRenewed>(result)) {
      CheckResult(node, call.mapped(), renewed);
    } else if (result != nullptr && *result == kv::CommandResult(Reason::kLeaseNotFound)) {
      CheckResult(node, call.mapped(), nullptr);
    }
  }

  void StepDone(const SimNode&) override {
    for (; checked_ < reference().expiries().size(); ++checked_) {
      const Reference::Expiry& expiry = reference().expiries()[checked_];
      if (const auto promise = promises_.find(expiry.id); promise != promises_.end()) {
        CheckExpiry(promise->second, expiry);
      }
      CountDelay(expiry);
    }
  }

 private:
  struct Call {
    LeaseId lease;
    SimTime arrived;
    Index
        committed;  // at the arrival; in a promise, an entry after which the renewed lease existed
    Revision applied =
        {};  // by its node, at the arrival; the keep-alive need not wait for later revisions
  };

  // Whether the lease has existed after each of the entries from `first` to `last`.
  bool HasLasted(LeaseId lease, Index first, Index last) const {
    if (!reference().LeaseAt(lease, first).has_value()) {
      return false;
    }
    const auto& history = reference().lease_history().at(lease);
    return std::all_of(history.upper_bound(first), history.upper_bound(last),
                       [](const auto& each) { return each.second.has_value(); });
  }

  // `renewed` is null if the lease was not found.
  void CheckResult(const SimNode& node, Call call, const kv::LeaseRenewed* renewed) {
    for (; call.committed <= reference().last_index(); call.committed = call.committed.Next()) {
      const auto lease = reference().LeaseAt(call.lease, call.committed);
      if (renewed == nullptr && !lease.has_value()) {
        return;
      }
      if (renewed != nullptr && lease.has_value() && renewed->time_to_live == lease->time_to_live &&
          renewed->revision >= call.applied && renewed->revision <= reference().revision()) {
        Promise(call);
        return;
      }
    }
    Fail<kAtResponse>("lease-expiry", node, renewed != nullptr ? "renewed " : "did not find ",
                      LeaseName(call.lease),
                      ", but no committed state during the request gives that result");
  }

  void Promise(const Call& call) {
    const auto& history = reference().lease_history().at(call.lease);
    const auto ends = std::count_if(history.upper_bound(call.committed), history.end(),
                                    [](const auto& each) { return !each.second.has_value(); });
    if (ends > (reference().store().leases().contains(call.lease) ? 0 : 1)) {
      return;  // the ID was granted again, so it is unknown which lease was renewed
    }
    Call& promise = promises_.try_emplace(call.lease, call).first->second;
    promise = call.arrived > promise.arrived ? call : promise;
    // The response may be slower than the expiry.
    const auto& expiries = reference().expiries();
    for (auto each = expiries.rbegin(); each != expiries.rend() && each->by > call.committed;
         ++each) {
      if (each->id == call.lease) {
        CheckExpiry(call, *each);
      }
    }
  }

  // Counts by how much the lease has outlived its TTL, since its grant or the last keep-alive that succeeded.
  void CountDelay(const Reference::Expiry& expiry) const {
    std::optional<SimTime> renewed = judge_.WrittenAt(expiry.lease.entry);
    const std::optional<SimTime> expired = judge_.WrittenAt(expiry.by);
    if (!renewed || !expired || !judge_.clocks().LeasesHold() || !judge_.clocks().TimeGoesOn()) {
      return;
    }
    if (const auto promise = promises_.find(expiry.id); promise != promises_.end()) {
      renewed = std::max(*renewed, promise->second.arrived);
    }
    const Duration delay = (*expired - *renewed) - expiry.lease.time_to_live;
    context_.probes.Count(delay <= Milliseconds(10)    ? Probe::kLeaseEndedWithin10Ms
                          : delay <= Milliseconds(100) ? Probe::kLeaseEndedWithin100Ms
                          : delay <= Seconds(1)        ? Probe::kLeaseEndedWithinASecond
                                                       : Probe::kLeaseEndedLater);
  }

  void CheckExpiry(const Call& promise, const Reference::Expiry& expiry) const {
    const std::optional<SimTime> expired = judge_.WrittenAt(expiry.by);
    if (!expired || !judge_.clocks().LeasesHold() || judge_.promises_are_void() ||
        expiry.by <= promise.committed ||
        !HasLasted(expiry.id, promise.committed, expiry.by.Previous())) {
      return;
    }
    const Duration lived = *expired - promise.arrived;
    if (WithDrift(lived, judge_.clocks()) < expiry.lease.time_to_live) {
      throw Violation("lease-expiry",
                      Sentence(LeaseName(expiry.id), " expired ", lived.ns / kMillion,
                               " ms after a keep-alive that succeeded, but its TTL is ",
                               expiry.lease.time_to_live.ns / kMillion, " ms"),
                      {when::Appended(NodeId(), expiry.by), when::Executed(expiry.by)});
    }
  }

  void CheckRemainingTime(const SimNode& node, const Call& promise,
                          const ReadResult& result) const {
    if (result.leases.empty() || !judge_.clocks().LeasesHold() ||
        !HasLasted(promise.lease, promise.committed, reference().last_index())) {
      return;
    }
    const kv::LeaseInfo& lease = result.leases.front();
    const Duration left{static_cast<std::int64_t>(lease.ends.value - result.now.value)};
    const Duration passed = node.now() - promise.arrived;
    // The member's estimate of cluster time and the leader's clock drift apart for at most the member's uptime.
    const Duration error =
        WithDrift(node.now() - SimTime(), judge_.clocks()) - (node.now() - SimTime());
    if (left < lease.time_to_live - WithDrift(passed, judge_.clocks()) - error * 2) {
      Fail<kAtResponse>("lease-expiry", node, "reported that ", LeaseName(lease.lease), " has ",
                        left.ns / kMillion, " of its ", lease.time_to_live.ns / kMillion,
                        " ms left, but a keep-alive succeeded ", passed.ns / kMillion, " ms ago");
    }
  }

  Judge& recorder_;
  std::map<NodeId, std::map<RequestId, Call>>
      calls_;  // by machine; a read has the promise that it must reflect
  std::map<LeaseId, Call> promises_;
  std::size_t checked_ = 0;  // a position in Reference::expiries()
};

// An election postpones all expiries, which mostly hides a keep-alive that only a deposed leader knew of. So this checks
// the cause: a leader confirms its own client's keep-alive only once it has heard from a majority since the request arrived.
class QuorumChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode&) override { arrivals_.clear(); }

  void MessageArrives(const SimNode&, const raft::Message& message) override {
    heard_[message.from] = ++inputs_;
  }

  void RequestArrives(const SimNode& node, const Request& request) override {
    if (std::holds_alternative<kv::RenewLease>(request.body) &&
        RaftOf(node).role() == Role::kLeader) {
      arrivals_[request.id] = {++inputs_, RaftOf(node).current_term(),
                               RaftOf(node).membership().index};
    }
  }

  void Responds(const SimNode& node, const Reply& reply) override {
    const auto found = arrivals_.extract(reply.id);
    const raft::Node& raft = RaftOf(node);
    if (found.empty() || !std::holds_alternative<kv::CommandResult>(reply.result) ||
        found.mapped().term != raft.current_term() ||
        found.mapped().configuration != raft.membership().index) {
      return;
    }
    const auto was_heard = [&](NodeId id) {
      return id == node.id() || heard_[id] > found.mapped().input;
    };
    if (!LacksMajority(raft.membership().membership, was_heard).empty()) {
      Fail<kAtResponse>(
          "lease-expiry", node,
          "responded to a keep-alive, but has not heard from a majority since it arrived");
    }
  }

 private:
  struct Arrival {
    std::uint64_t input = 0;
    Term term;
    Index configuration;
  };

  std::uint64_t inputs_ = 0;
  std::map<NodeId, std::uint64_t> heard_;
  std::map<RequestId, Arrival> arrivals_;
};

// An abandoned lease expires. Its age counts the time in which the run has had no fault and a leader. An *ordinary*
// election, before which no member has restarted and no configuration has changed, takes an election timeout off that
// age. Any other may reset it, but even then half of each term counts towards the TTL plus the renewal window.
class LatenessChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode& node) override {
    has_restarted_ = true;
    calls_.erase(node.number());
  }

  void RequestArrives(const SimNode& node, const Request& request) override {
    if (const auto* const renew = std::get_if<kv::RenewLease>(&request.body)) {
      calls_[node.number()][request.id] = renew->lease;
      ages_.erase(renew->lease);
    }
  }
  void Responds(const SimNode& node, const Reply& reply) override {
    if (const auto call = calls_[node.number()].extract(reply.id); !call.empty()) {
      ages_.erase(call.mapped());
    }
    const auto* const read = std::get_if<ReadResult>(&reply.result);
    if (read != nullptr && read->leases.size() == 1 && is_counting_ &&
        read->path != ReadPath::kLocal &&
        context_.causes.IsFaultFree(RestTime(context_.settings) + (node.now() - counted_),
                                    node.now())) {
      CheckRemainingTime(node, read->leases.front(), read->now);
    }
  }
  // The network may have delayed or duplicated a keep-alive.
  void MessageArrives(const SimNode&, const raft::Message& message) override {
    if (const auto* const forward = std::get_if<raft::Forward>(&message.body);
        forward != nullptr && !forward->query && !ages_.empty()) {
      const std::optional<kv::Command> command = kv::DecodeCommand(forward->command.view());
      if (const auto* const renew = command ? std::get_if<kv::RenewLease>(&*command) : nullptr) {
        ages_.erase(renew->lease);
      }
    }
  }

  void EffectsTaken(const SimNode& node, const Effects& effects) override {
    if (HasEvent(effects, raft::Event::Kind::kBecameLeader)) {
      Elected(node);
      // Its clock may be slow.
      context_.causes.Record(Cause::kNewLeader,
                             node.now() + node.config().raft.election_timeout * 5 / 4);
    }
    if (!effects.write || RaftOf(node).role() != Role::kLeader ||
        overdue_since_ == SimTime::Never()) {
      return;
    }
    for (const raft::Entry& entry : effects.write->entries) {
      if (const auto command = CommandIn(entry);
          command && std::holds_alternative<kv::ExpireLeases>(*command)) {
        overdue_since_ = SimTime::Never();
      }
    }
  }

  // A leader sends its table once it has decided what the election has cost.
  void Sends(const SimNode& node, const raft::Message& message, std::uint64_t) override {
    if (std::holds_alternative<raft::Renewals>(message.body) &&
        RaftOf(node).role() == Role::kLeader) {
      EndElection(message.term);
    }
  }

  void StepDone(const SimNode& node) override {
    const raft::Node& raft = RaftOf(node);
    if (raft.role() != Role::kLeader || raft.current_term() != term_ ||
        node.now() < counted_ + raft.config().heartbeat_interval) {
      return;
    }
    const Duration rest = RestTime(context_.settings);
    const SimTime before = std::exchange(counted_, node.now());
    is_counting_ = false;
    if (!context_.causes.IsFaultFree(rest + (node.now() - before), node.now()) ||
        before < elected_ + rest || !judge_.clocks().LeasesHold() ||
        !judge_.clocks().TimeGoesOn() || judge_.promises_are_void() ||
        judge_.HasSeenAlteredData() || !HasReference(node) || raft.is_transferring() ||
        node.replica().machine().rules() < raft::kOldestServedVersion ||
        raft.log().TermAt(node.replica().machine().applied_index()) != term_) {
      overdue_since_ = SimTime::Never();
      return;
    }
    EndElection(term_);
    is_counting_ = true;
    has_restarted_ = false;
    configurations_ = judge_.configurations().size();
    Count(node, node.now() - before);
  }

 private:
  struct Age {
    Index entry;             // the grant, or the last kv::RenewLease
    Duration ordinary = {};  // since the last election that was not ordinary
    Duration kept = {};      // of earlier terms, what no failure can take back
    Duration in_term = {};
    bool is_inherited = false;  // it is older than the term
  };

  void Elected(const SimNode& node) {
    const Duration election = Microseconds(context_.settings.election_timeout_us);
    for (auto& [lease, age] : ages_) {
      age.ordinary = std::max(age.ordinary - election, Duration());
      if (age.is_inherited) {
        age.kept = age.kept + std::max(age.in_term / 2 - Seconds(1), Duration());
      }
      age.in_term = {};
      age.is_inherited = true;
    }
    term_ = std::max(term_, RaftOf(node).current_term());
    elected_ = node.now();
    is_counting_ = false;
    overdue_since_ = SimTime::Never();
    is_changing_ = RaftOf(node).membership().index > RaftOf(node).commit_index();
  }

  void EndElection(Term term) {
    if (term > ended_ &&
        (has_restarted_ || is_changing_ || configurations_ != judge_.configurations().size())) {
      for (auto& [lease, age] : ages_) {
        age.ordinary = {};
      }
    }
    ended_ = std::max(ended_, term);
  }

  void Count(const SimNode& node, Duration passed) {
    const auto& leases = reference().store().leases();
    // A standby or a fenced cluster lets no lease expire.
    const bool is_active = reference().mode() == kv::ClusterMode::kActive;
    std::erase_if(ages_, [&](const auto& each) {
      return !is_active || !leases.contains(each.first) ||
             leases.at(each.first).entry != each.second.entry;
    });
    for (const auto& [machine, calls] : calls_) {
      for (const auto& [request, lease] : calls) {
        ages_.erase(lease);
      }
    }
    const Duration window = node.config().bounds.renewal_window;
    std::optional<LeaseId> overdue;
    for (const auto& [id, lease] : leases) {
      const auto [found, is_new] = ages_.try_emplace(id, Age{.entry = lease.entry});
      Age& age = found->second;
      age.ordinary = age.ordinary + (is_new ? Duration() : passed);
      age.in_term = age.in_term + (is_new ? Duration() : passed);
      // A TTL may be centuries.
      if (lease.time_to_live < age.ordinary + age.kept + age.in_term &&
          (age.ordinary > WithDrift(lease.time_to_live, judge_.clocks()) ||
           age.kept + age.in_term > WithDrift(lease.time_to_live + window, judge_.clocks()))) {
        overdue = overdue.value_or(id);
      }
    }
    // As in etcd, no lease expires during a CORRUPT alarm.
    const bool is_frozen = reference().auth().AlarmRefuses(kv::ExpireLeases()).has_value();
    CheckOverdue(node, is_frozen ? std::nullopt : overdue);
  }

  // A member's estimate of cluster time may trail by up to an election timeout.
  void CheckRemainingTime(const SimNode& node, const kv::LeaseInfo& lease, ClusterTime now) const {
    const auto age = ages_.find(lease.lease);
    const auto& leases = reference().store().leases();
    if (age == ages_.end() || lease.ends < now || !leases.contains(lease.lease) ||
        leases.at(lease.lease).entry != age->second.entry) {
      return;
    }
    const Duration used =
        lease.time_to_live - Duration{static_cast<std::int64_t>(lease.ends.value - now.value)};
    if (WithDrift(used + Microseconds(context_.settings.election_timeout_us), judge_.clocks()) <
        age->second.ordinary) {
      Fail<kAtResponse>("lease-expiry", node, "reported that ", LeaseName(lease.lease),
                        " has used ", used.ns / kMillion,
                        " ms of its TTL, but it has had no keep-alive for ",
                        age->second.ordinary.ns / kMillion, " ms with a leader");
    }
  }

  // The leader may first have to apply what it had appended when the lease became overdue.
  void CheckOverdue(const SimNode& node, std::optional<LeaseId> overdue) {
    const Index applied = node.replica().machine().applied_index();
    if (!overdue) {
      overdue_since_ = SimTime::Never();
    } else if (overdue_since_ == SimTime::Never()) {
      overdue_since_ = node.now();
      overdue_index_ = RaftOf(node).log().last_index();
    } else if (applied < std::min(overdue_index_.Next(), RaftOf(node).log().last_index())) {
      overdue_since_ = node.now();
    } else if (node.now() > overdue_since_ + Milliseconds(200)) {
      const Age& age = ages_.at(*overdue);
      Fail("lease-expiry", node, "does not let ", LeaseName(*overdue), " expire, whose TTL is ",
           reference().store().leases().at(*overdue).time_to_live.ns / kMillion,
           " ms, but which has had no keep-alive for at least ",
           std::max(age.ordinary, age.kept + age.in_term).ns / kMillion, " ms with a leader");
    }
  }

  std::map<NodeId, std::map<RequestId, LeaseId>> calls_;  // pending keep-alives, by machine
  std::map<LeaseId, Age> ages_;
  Term term_;   // of the latest leader
  Term ended_;  // the last term whose election was judged
  SimTime elected_;
  SimTime counted_;
  bool is_counting_ = false;
  // Since time last counted:
  bool has_restarted_ = true;
  std::size_t configurations_ = 0;
  bool is_changing_ = false;  // the latest leader's configuration was not committed
  SimTime overdue_since_ = SimTime::Never();
  Index overdue_index_;
};

// Keep-alives need no disk. A leader appends one only if the lease's renewal window has passed, and otherwise records a
// lease at most ten times in a window.
class LeaseWriteChecker : public Checker {
 public:
  using Checker::Checker;

  void EffectsTaken(const SimNode& node, const Effects& effects) override {
    const raft::Node& raft = RaftOf(node);
    if (!effects.write || raft.role() != Role::kLeader || !HasReference(node) ||
        node.replica().machine().rules() < raft::kOldestServedVersion ||
        reference().store().leases().empty() || judge_.promises_are_void()) {
      return;
    }
    for (const raft::Entry& entry : effects.write->entries) {
      const std::optional<kv::Command> command =
          entry.term == raft.current_term() && entry.index > raft.membership().index
              ? CommandIn(entry)
              : std::nullopt;
      if (const auto* const renew = command ? std::get_if<kv::RenewLease>(&*command) : nullptr) {
        CheckRenewal(node, entry, renew->lease);
      } else if (const auto* const record =
                     command ? std::get_if<kv::RecordRenewals>(&*command) : nullptr) {
        CheckRecord(node, entry, *record);
      }
    }
  }

  void StepDone(const SimNode& node) override {
    applied_ = node.replica().machine().applied_index();
  }

 private:
  void CheckRenewal(const SimNode& node, const raft::Entry& entry, LeaseId id) {
    context_.probes.Count(Probe::kKeepAliveLogged);
    const auto lease = reference().LeaseAt(id, applied_);
    const auto window = static_cast<std::uint64_t>(node.config().bounds.renewal_window.ns);
    // The times of renewals may be some nanoseconds ahead.
    if (lease && entry.time.value + kMillion < lease->renewed.value + window) {
      Fail("lease-expiry", node, "appended a keep-alive of ", LeaseName(id), " at index ",
           entry.index, ", but must confirm it in memory");
    }
  }

  void CheckRecord(const SimNode& node, const raft::Entry& entry,
                   const kv::RecordRenewals& record) {
    context_.probes.Count(Probe::kRenewalsRecorded);
    if (std::exchange(term_, entry.term) != entry.term) {
      records_.clear();
      first_ = entry.time;
    }
    const auto interval = static_cast<std::uint64_t>(node.config().bounds.renewal_window.ns / 10);
    // Many leases that have ended make a leader write sooner, to free their memory.
    const std::uint64_t count_max = 3 + (entry.time.value - first_.value) / interval +
                                    reference().lease_history().size() / 1024;
    for (const LeaseRenewal& renewal : record.renewals) {
      if (++records_[renewal.lease] > count_max) {
        Fail("lease-expiry", node, "recorded the renewal of ", LeaseName(renewal.lease), " ",
             records_[renewal.lease],
             " times in its term, but may do so only ten times in a renewal window");
      }
    }
  }

  Index applied_;  // before the step
  Term term_;
  ClusterTime first_;  // of the term's first record
  std::map<LeaseId, std::uint64_t> records_;
};

}  // namespace lease_checks
}  // namespace

void Checkers::AddLeaseCheckers(Judge& judge) {
  AddToAll<lease_checks::PromiseChecker>(judge);
  AddToAll<lease_checks::LatenessChecker>();
  AddToEach<lease_checks::QuorumChecker>();
  AddToEach<lease_checks::LeaseWriteChecker>();
}

}  // namespace lockstep::sim
