#include "sim/oracles/session_times.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "core/kv/codec.h"
#include "core/kv/machine.h"
#include "core/raft/node.h"
#include "sim/base/violation.h"

namespace lockstep::sim {
namespace {

constexpr std::int64_t kMillion = 1'000'000;
constexpr SimTime kNotReckoned = {-1};
constexpr Duration kNothingEnds = Seconds(1'000'000);

// The most that a clock which keeps the bound shows after `span` of true time.
std::uint64_t MostShown(std::int64_t span_ns, std::int64_t drift_ppm) {
  return static_cast<std::uint64_t>(span_ns + (span_ns / kMillion + 1) * drift_ppm);
}

// Until the first session, lease or token ends, in cluster time from the last entry that was applied. While
// compacted history is forgotten, entries are due all the time.
Duration UntilFirstEnd(const kv::Machine& machine) {
  if (machine.store().history().is_sweeping()) {
    return {};
  }
  Duration left = kNothingEnds;
  for (const kv::SessionInfo& session : machine.ListSessions()) {
    left = std::min(left, Duration{session.time_to_live.ns - session.idle.ns});
  }
  for (const kv::LeaseInfo& lease : machine.ListLeases()) {
    left = std::min(left, Duration{static_cast<std::int64_t>(lease.ends.value) -
                                   static_cast<std::int64_t>(machine.time().value)});
  }
  if (const std::optional<ClusterTime> token = machine.auth().NextExpiry()) {
    left = std::min(left, Duration{static_cast<std::int64_t>(token->value - machine.time().value)});
  }
  return left;
}

// How long a leader may write nothing: an election loses that time (docs/reference/etcd-compatibility.md).
Duration SilenceMax(const kv::Machine& machine) {
  const bool needs_time = machine.store().history().is_sweeping() || machine.session_count() != 0 ||
                          !machine.ListLeases().empty() || machine.auth().NextExpiry().has_value();
  return needs_time ? Seconds(1) : kNothingEnds;
}

// What a leader writes so that time passes: a command that does nothing.
bool OnlyTellsTime(const raft::Entry& entry) {
  constexpr std::size_t kShort = 16;
  return entry.kind == raft::EntryKind::kCommand && entry.payload.size() < kShort &&
         entry.payload.view() == kv::EncodeCommand(kv::Transact());
}

}  // namespace

void SessionTimes::CheckClusterTime(const raft::Node& node, SimTime now) {
  const ClusterTime time = node.log().last_time();
  if (time.value > MostShown(now.ns, node.config().clock_drift_ppm)) {
    const NodeId id = node.config().id;
    throw Violation(
        "sessions live as long as promised",
        absl::StrCat("node ", id.value, " stamped index ", node.log().last_index().value,
                     " with cluster time ", time.value / kMillion, " ms, but only ",
                     now.ns / kMillion, " ms have passed"),
        {{.kind = Evidence::Kind::kAppended, .node = id, .index = node.log().last_index()}});
  }
}

void SessionTimes::Leads(const Replica& replica, const raft::Config& config, SimTime now) {
  const raft::Node& node = replica.node();
  CheckClusterTime(node, now);
  const Index last = node.log().last_index();
  const Index applied = replica.machine().applied_index();
  if (!leads_ || node.current_term() != term_ || last != last_ || applied != last) {
    if (leads_ && node.current_term() == term_ && applied == applied_ &&
        !replica.machine().is_applying()) {
      LookAtEntries(replica);
    }
    leads_ = true;
    term_ = node.current_term();
    last_ = last;
    applied_ = applied;
    silent_ = now;
    due_ = kNotReckoned;
    overdue_ = SimTime::Never();
    return;
  }
  if (due_ == kNotReckoned) {
    const std::int64_t left = SilenceMax(replica.machine()).ns;
    due_ = silent_ +
           Duration{left + left / (kMillion - config.clock_drift_ppm) * config.clock_drift_ppm};
  }
  if (now < due_) {
    return;
  }
  // A process that stood still may be told of the time after other things.
  overdue_ = std::min(overdue_, now);
  if (now > overdue_ + config.election_timeout) {
    throw Violation(
        "sessions live as long as promised",
        absl::StrCat(
            "node ", config.id.value, ", the leader of term ", term_.value,
            ", appended nothing for ", (now - silent_).ns / 1'000'000,
            " ms, but must advance the cluster time every second while something can expire"),
        {{.kind = Evidence::Kind::kLed, .node = config.id, .term = term_}});
  }
}

// Of this leader, since the last input: none of them is applied.
void SessionTimes::LookAtEntries(const Replica& replica) {
  const raft::Log& log = replica.node().log();
  for (Index index = std::max(last_.Next(), log.first_index()); index <= log.last_index();
       index = index.Next()) {
    const raft::Entry& entry = log.At(index);
    const std::uint64_t passed = entry.time.value - replica.machine().time().value;
    if (OnlyTellsTime(entry) &&
        std::min(UntilFirstEnd(replica.machine()), SilenceMax(replica.machine()) / 2).ns >
            static_cast<std::int64_t>(passed)) {
      throw Violation("sessions live as long as promised",
                      absl::StrCat("node ", replica.node().config().id.value,
                                   " appended an entry at index ", index.value,
                                   " only to advance the cluster time, but no session, lease or "
                                   "token was due to expire"),
                      {{.kind = Evidence::Kind::kAppended,
                        .node = replica.node().config().id,
                        .index = index}});
    }
  }
}

}  // namespace lockstep::sim
