// The window to a follower is used, and follows what its link carries. An append counts as lost when
// raft::Config::retransmit_timeout says, and a link that takes nothing is not flooded.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <variant>

#include "absl/strings/str_cat.h"
#include "sim/rules/rule.h"

namespace lockstep::sim {
namespace {

constexpr char kWindow[] = "windows follow their links";
constexpr char kLoss[] = "losses are noticed in time";
constexpr std::uint64_t kWindowBytesMax = 64 << 20;

std::uint64_t Micros(Duration time) { return static_cast<std::uint64_t>(time.ns / 1000); }

bool Replicates(const raft::Progress* progress) {
  return progress != nullptr && progress->state() == raft::Progress::State::kReplicate;
}

void CheckWindowIsUsed(const SimNode& node, NodeId follower, const raft::Progress& progress) {
  const raft::Node& raft = RaftOf(node);
  if (progress.next_index() > raft.log().last_index()) {
    return;
  }
  const raft::Window& window = progress.window();
  std::uint64_t in_flight = 0;
  for (const raft::Window::Append& append : window.appends()) {
    in_flight += append.bytes;
  }
  if (window.empty() || (!window.measures() && in_flight < window.bytes_max() &&
                         window.appends().size() < raft.config().appends_in_flight_max)) {
    Break(kWindow, node,
          absl::StrCat("has not sent index ", progress.next_index().value, " to node ",
                       follower.value, ", but only ", in_flight, " bytes of a window of ",
                       window.bytes_max(), " bytes are in flight"));
  }
}

// An acknowledgement has just come, and more is in flight.
void CheckLossDeadline(const SimNode& node, NodeId follower, const raft::Progress& progress) {
  const raft::Config& config = RaftOf(node).config();
  const raft::Window& window = progress.window();
  const std::uint64_t carried_us =
      Micros(window.Aim(config)) * window.appends().front().bytes / window.bytes_max();
  const Duration carried = Microseconds(static_cast<std::int64_t>(carried_us));
  const Duration patience = progress.LossDeadline(config) - RaftOf(node).now();
  if (patience < config.retransmit_timeout + carried ||
      patience > window.LossTimeout(config) + carried * 4) {
    Break(kLoss, node,
          absl::StrCat("set the retransmission timeout for node ", follower.value, " to ",
                       patience.ns / 1000, " us, but it must be between ",
                       (config.retransmit_timeout + carried).ns / 1000, " and ",
                       (window.LossTimeout(config) + carried * 4).ns / 1000, " us"));
  }
}

// One late response may mean only that the leader was paused.
void CheckTimeoutGrowth(const SimNode& node, NodeId follower, const raft::Window& window,
                        Duration before) {
  const raft::Config& config = RaftOf(node).config();
  const Duration bound = std::max(config.election_timeout, before) * 2;
  if (const Duration timeout = window.LossTimeout(config); timeout > bound) {
    Break(kLoss, node,
          absl::StrCat("raised the retransmission timeout for node ", follower.value, " from ",
                       Micros(before), " to ", Micros(timeout),
                       " us, but one response may raise it only to ", Micros(bound), " us"));
  }
}

class FlowControlRule : public NodeListener {
 public:
  explicit FlowControlRule(const RuleContext& context) : context_(context) {}

  void Started(const SimNode&) override { repeats_.clear(); }

  void MessageArrives(const SimNode& node, const raft::Message& message) override {
    repeats_.erase(message.from);
    before_.reset();
    timeout_before_.reset();
    if (std::holds_alternative<raft::AppendEntriesReply>(message.body)) {
      const raft::Progress* progress = SenderOf(context_, node, message);
      if (progress != nullptr) {
        timeout_before_ = progress->window().LossTimeout(RaftOf(node).config());
      }
      if (Replicates(progress) && progress->in_flight() > 0) {
        before_ = Before{progress->window().appends().front(), progress->in_flight(),
                         progress->window().bytes_max()};
      }
    }
  }

  void MessageHandled(const SimNode& node, const raft::Message& message) override {
    const raft::Progress* progress = RaftOf(node).progress(message.from);
    if (timeout_before_.has_value() && progress != nullptr) {
      CheckTimeoutGrowth(node, message.from, progress->window(), *timeout_before_);
    }
    if (!before_.has_value() || !Replicates(progress) ||
        progress->in_flight() >= before_->in_flight) {
      return;
    }
    if (progress->in_flight() + 1 == before_->in_flight && !before_->first.again) {
      CheckWindowAdapts(node, message.from, progress->window());
    }
    if (progress->in_flight() > 0) {
      CheckLossDeadline(node, message.from, *progress);
    }
  }

  void EffectsTaken(const SimNode& node, const Effects&) override {
    const raft::Node& raft = RaftOf(node);
    if (raft.role() != Role::kLeader) {
      return;
    }
    for (const auto& [id, member] : raft.membership().membership.members) {
      if (const raft::Progress* progress = raft.progress(id);
          Replicates(progress) && IsLive(raft, id)) {
        CheckWindowIsUsed(node, id, *progress);
      }
    }
  }

  void Sends(const SimNode& node, const raft::Message& message, std::uint64_t) override {
    const auto* append = std::get_if<raft::AppendEntries>(&message.body);
    if (append == nullptr || append->entries.empty()) {
      return;
    }
    const raft::Node& raft = RaftOf(node);
    Repeats& repeats = repeats_[message.to];
    if (repeats.term != message.term || repeats.previous != append->previous.index) {
      repeats = {message.term, append->previous.index, 0, {}};
    }
    const Duration pause =
        std::min(raft.config().heartbeat_interval, raft.config().retransmit_timeout);
    // The first repetition needs no pause: it follows the first word of a loss.
    if (++repeats.count > 2 && raft.now() < repeats.last + pause) {
      Break("nothing is sent in vain", node,
            absl::StrCat("retransmitted the entries after index ", repeats.previous.value,
                         " to node ", message.to.value, " after ",
                         (raft.now() - repeats.last).ns / 1000, " us, but must wait ",
                         pause.ns / 1000, " us"));
    }
    repeats.last = raft.now();
  }

 private:
  struct Before {
    raft::Window::Append first;
    std::uint64_t in_flight = 0;
    std::uint64_t window = 0;
  };
  // Of one append, while the follower says nothing.
  struct Repeats {
    Term term;
    Index previous;
    std::size_t count = 0;
    Instant last;
  };

  // All that was in flight with the acknowledged append has been carried since it left.
  void CheckWindowAdapts(const SimNode& node, NodeId follower, const raft::Window& window) const {
    const raft::Config& config = RaftOf(node).config();
    const raft::Window::Append& first = before_->first;
    if (first.with_it < config.window_bytes_min) {
      return;
    }
    const Duration took = RaftOf(node).now() - first.sent;
    const Duration aim = window.Aim(config);
    const std::uint64_t carries = std::min(
        first.with_it * Micros(aim) / std::max<std::uint64_t>(Micros(took), 1), kWindowBytesMax);
    const bool is_too_small =
        carries > before_->window && window.bytes_max() < std::min(carries, 2 * before_->window);
    const bool is_too_large =
        took > aim && window.bytes_max() >= before_->window &&
        std::max({carries, config.window_bytes_min, first.bytes}) + 8 < before_->window;
    if (is_too_small || is_too_large) {
      Break(kWindow, node,
            absl::StrCat("went from a window of ", before_->window, " bytes to one of ",
                         window.bytes_max(), " for node ", follower.value, ", but must ",
                         is_too_small ? "grow" : "shrink", " it toward the ", carries,
                         " bytes that the link carries"));
    }
  }

  const RuleContext context_;
  std::optional<Before> before_;  // a response of a follower to which appends are in flight
  std::optional<Duration> timeout_before_;  // any response of a follower
  std::map<NodeId, Repeats> repeats_;
};

}  // namespace

Rule MakeFlowControlRule(const RuleContext& context) {
  return std::make_unique<FlowControlRule>(context);
}

}  // namespace lockstep::sim
