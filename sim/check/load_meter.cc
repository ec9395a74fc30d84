// Records when the load on a member reaches one of its limits (sim/base/causes.h). It counts the requests itself, so a
// member that refuses or delays them without such a load has no excuse.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <variant>

#include "sim/check/checker.h"
#include "sim/machine/driver.h"

namespace lockstep::sim {
namespace {

class LoadMeter : public Checker {
 public:
  using Checker::Checker;

  void Stops(const SimNode& node, bool) override {
    state_ = {};
    SetCause(overload_, node, false);
    SetCause(pinned_, node, false);
  }
  void RequestsQueued(const SimNode& node, std::size_t count) override {
    state_.queued += count;
    if (node.running()) {
      SetCause(overload_, node, IsOverloaded(node));
    }
  }
  void RequestArrives(const SimNode& node, const Request& request) override {
    state_.queued -= std::min<std::uint64_t>(state_.queued, 1);  // a test may bypass the queue
    const Cost cost = request.cost.value_or(Cost());
    state_.started[request.id] = cost;
    state_.log_bytes += cost.log_bytes;
    state_.work += cost.work;
    CountPage(node, request);
    SetCause(overload_, node, IsOverloaded(node));
  }
  void Responds(const SimNode&, const Reply& reply) override {
    if (const auto request = state_.started.extract(reply.id)) {
      state_.log_bytes -= request.mapped().log_bytes;
      state_.work -= request.mapped().work;
    }
  }
  void StepDone(const SimNode& node) override {
    const raft::Node& raft = RaftOf(node);
    if (!node.replica().machine().store().history().is_sweeping()) {
      state_.sweeping_since = SimTime::Never();
    } else {
      state_.sweeping_since = std::min(state_.sweeping_since, node.now());
    }
    SetCause(pinned_, node,
             raft.keeps_log_after().has_value() ||
                 state_.sweeping_since < node.now() - raft.config().election_timeout / 4);
    SetCause(overload_, node, IsOverloaded(node));
  }

 private:
  // A request that needs this many round trips or pages, one after another, is no longer prompt.
  static constexpr std::uint64_t kPromptRoundsMax = 8;
  static constexpr std::uint64_t kSmallCommandBytes = 300;

  // The shares are those of docs/internals/admission.md.
  bool IsOverloaded(const SimNode& node) const {
    const server::AdmissionLimits& limits = node.driver().limits();
    const bool fits_any_request =
        limits.queued_request_bytes_max >= node.config().limits.request_bytes_max;
    if (state_.queued >= (fits_any_request ? limits.queued_requests_max : 1)) {
      return true;
    }
    const std::uint64_t started = state_.started.size();
    const std::uint64_t members = RaftOf(node).membership().membership.members.size();
    return 4 * started >= limits.pending_requests_max ||
           started * kLargeResponseBytes > limits.response_bytes_max ||
           4 * state_.work >= limits.work_max ||
           (state_.log_bytes != 0 &&
            (state_.log_bytes + kSmallCommandBytes) * members > limits.uncommitted_bytes_max) ||
           OutrunsReplication(RaftOf(node));
  }

  // Whether a leader needs many round trips to send its log to a live follower.
  static bool OutrunsReplication(const raft::Node& raft) {
    const raft::Config& config = raft.config();
    const std::uint64_t prompt = kPromptRoundsMax * config.appends_in_flight_max *
                                 (config.append_bytes_max == 1 ? 1 : config.append_entries_max);
    const std::uint64_t last = raft.log().last_index().value;
    return raft.role() == Role::kLeader && last > prompt &&
           std::ranges::any_of(raft.peers(), [&](const auto& each) {
             return each.second.match_index().value < last - prompt && IsLive(raft, each.first);
           });
  }

  void CountPage(const SimNode& node, const Request& request) {
    const auto* const read = std::get_if<Read>(&request.body);
    if (read == nullptr || !read->range || read->range->keys.end.empty()) {
      return;
    }
    std::uint64_t& pages = state_.pages[request.client];
    pages = request.continues_call ? pages + 1 : 1;
    if (pages > kPromptRoundsMax) {
      context_.causes.Record(Cause::kOverload, node.now(), node.number());
    }
  }

  struct State {
    std::uint64_t queued = 0;
    std::map<RequestId, Cost> started;
    // Sums over `started`.
    std::uint64_t log_bytes = 0;
    std::uint64_t work = 0;
    std::map<std::uint64_t, std::uint64_t> pages;  // of each client's latest list
    SimTime sweeping_since = SimTime::Never();
  };
  State state_;
  LastingCause overload_{Cause::kOverload};
  LastingCause pinned_{Cause::kPinnedData};
};

}  // namespace

void Checkers::AddLoadMeters() { AddToEach<LoadMeter>(); }

}  // namespace lockstep::sim
