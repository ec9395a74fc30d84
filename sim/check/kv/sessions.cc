// Checks that sessions last for their TTL in true time. Cluster time, which expires them, runs no faster than the
// clocks, even across leader changes. While a session or lease exists, an idle leader appends an entry at each
// expiry, enough others to record the time, and no more. The checks apply while all clocks keep their drift bound.

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "core/kv/codec.h"
#include "sim/check/checker.h"

namespace lockstep::sim {
namespace {

constexpr Duration kNoExpiry = Seconds(1'000'000);

// Returns the highest reading, after `span_ns` of true time, of a clock that keeps the drift bound.
std::uint64_t ClockReadingMax(std::int64_t span_ns, std::int64_t drift_ppm) {
  return static_cast<std::uint64_t>(span_ns + (span_ns / kMillion + 1) * drift_ppm);
}

// Returns the cluster time from the last applied entry until the next session or token expires. Returns zero
// while compacted history is being deleted, which needs entries continuously.
Duration TimeToNextExpiry(const kv::Machine& machine) {
  if (machine.store().history().is_sweeping()) {
    return {};
  }
  Duration left = kNoExpiry;
  for (const kv::SessionInfo& session : machine.ListSessions()) {
    left = std::min(left, Duration{session.time_to_live.ns - session.idle.ns});
  }
  if (const std::optional<ClusterTime> token = machine.auth().NextExpiry()) {
    left = std::min(left, Duration{static_cast<std::int64_t>(token->value - machine.time().value)});
  }
  return left;
}

// Returns how long a leader may append nothing. A restart of all members loses that time.
Duration SilenceMax(const SimNode& node) {
  const kv::Machine& machine = node.replica().machine();
  if (machine.session_count() == 0 && machine.store().leases().size() == 0 &&
      !machine.auth().NextExpiry().has_value() && !machine.store().history().is_sweeping()) {
    return kNoExpiry;
  }
  const Duration window = node.config().bounds.renewal_window;
  return std::max(Seconds(1), std::min(window, TimeToNextExpiry(machine)));
}

// Whether the entry is the empty command with which a leader advances the cluster time.
bool IsTickEntry(const raft::Entry& entry) {
  constexpr std::size_t kShort = 16;
  return entry.kind == raft::EntryKind::kCommand && entry.payload.size() < kShort &&
         entry.payload.view() == kv::EncodeCommand(kv::Transact());
}

class ClusterTimeChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode&) override { leads_ = false; }
  void Paused(const SimNode&) override { leads_ = false; }

  void StepDone(const SimNode& node) override {
    const raft::Node& raft = RaftOf(node);
    if (raft.role() != Role::kLeader ||
        raft.log().TermAt(node.replica().machine().applied_index()) != raft.current_term() ||
        applied_own_in_ != raft.current_term()) {
      applied_own_ = raft.now();
      applied_own_in_ =
          raft.log().TermAt(node.replica().machine().applied_index()).value_or(Term());
    }
    if (node.LocalTime() < raft.now()) {
      stepped_back_in_ = raft.current_term();  // its time measurements are wrong
    }
    if (raft.role() == Role::kLeader && !node.has_foreign_identity() &&
        judge_.clocks().LeasesHold() && stepped_back_in_ != raft.current_term()) {
      CheckClusterTime(node);
      CheckSilence(node);
    } else {
      leads_ = false;
    }
  }

 private:
  void CheckClusterTime(const SimNode& node) const {
    const raft::Log& log = RaftOf(node).log();
    // A recovered cluster continues the time of the old one.
    if (log.last_time().value >
        reference().ScalarsAt(reference().base()).time.value +
            ClockReadingMax(node.now().ns, node.config().raft.clock_drift_ppm)) {
      Fail("lease-expiry", node, "stamped index ", log.last_index(), " with cluster time ",
           log.last_time().value / kMillion, " ms, but only ", node.now().ns / kMillion,
           " ms have passed");
    }
  }

  void CheckSilence(const SimNode& node) {
    const raft::Node& raft = RaftOf(node);
    const kv::Machine& machine = node.replica().machine();
    const bool still_leads = std::exchange(leads_, true) && raft.current_term() == term_;
    if (!still_leads || raft.log().last_index() != last_ || machine.applied_index() != last_) {
      if (still_leads && machine.applied_index() == applied_ && !machine.is_applying()) {
        CheckNewEntries(node);
      }
      term_ = raft.current_term();
      last_ = raft.log().last_index();
      applied_ = machine.applied_index();
      silent_ = node.now();
      due_.reset();
      overdue_ = SimTime::Never();
      return;
    }
    if (!due_.has_value()) {
      const std::int64_t left = SilenceMax(node).ns;
      const std::int64_t drift = raft.config().clock_drift_ppm;
      due_ = silent_ + Duration{left + left / (kMillion - drift) * drift};
    }
    if (node.now() < *due_) {
      return;
    }
    // After a pause, a process may handle other inputs before its timer.
    overdue_ = std::min(overdue_, node.now());
    if (node.now() > overdue_ + raft.config().election_timeout) {
      Fail("lease-expiry", node, "led and appended nothing for ",
           (node.now() - silent_).ns / kMillion, " ms, but must advance the cluster time after ",
           SilenceMax(node).ns / kMillion, " ms");
    }
  }

  // Ticks that only record the time become rarer as a term goes on.
  Duration SilenceMin(const SimNode& node) const {
    if (SilenceMax(node) == kNoExpiry) {
      return kNoExpiry;
    }
    const Duration interval =
        std::min(node.config().bounds.renewal_window, (RaftOf(node).now() - applied_own_) / 2);
    return std::max(interval, Seconds(1)) / 2;
  }

  // REQUIRES: none of the new entries is applied.
  void CheckNewEntries(const SimNode& node) const {
    const raft::Log& log = RaftOf(node).log();
    const kv::Machine& machine = node.replica().machine();
    for (Index index = std::max(last_.Next(), log.first_index()); index <= log.last_index();
         index = index.Next()) {
      const auto passed =
          static_cast<std::int64_t>(log.At(index).time.value - machine.time().value);
      if (IsTickEntry(log.At(index)) &&
          std::min(TimeToNextExpiry(machine), SilenceMin(node)).ns > passed) {
        Fail("lease-expiry", node, "appended index ", index,
             " only to advance the cluster time, but no session, lease or token was due to expire");
      }
    }
  }

  bool leads_ = false;
  Term term_;
  Term stepped_back_in_;
  Instant applied_own_;  // when the leader first applied an entry of its term
  Term applied_own_in_;
  Index applied_;
  Index last_;                  // the log's last index
  SimTime silent_;              // since then the log is unchanged, and all of it is applied
  std::optional<SimTime> due_;  // the deadline for the next entry
  SimTime overdue_;             // the first step after due_
};

}  // namespace

void Checkers::AddSessionCheckers() { AddToEach<ClusterTimeChecker>(); }

}  // namespace lockstep::sim
