// Checks that a node does no unrequested work.

#include <algorithm>
#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <variant>

#include "sim/check/checker.h"
#include "sim/machine/rpc_network.h"

namespace lockstep::sim {
namespace {

// Between two inputs from a client or from the log, the services repeat no request often. A scan submits many
// requests, but each is for other keys.
class SpinChecker : public Checker {
 public:
  using Checker::Checker;

  void RequestArrives(const SimNode& node, const Request& request) override {
    const std::pair causes(node.machine().world.calls.frames(),
                           node.replica().machine().applied_index());
    if (std::exchange(causes_, causes) != causes || node.now() > since_ + Window(node)) {
      since_ = node.now();
      repeats_.clear();
    }
    const auto* const read = std::get_if<Read>(&request.body);
    const bool is_range = read != nullptr && read->range.has_value();
    const std::uint64_t repeats =
        ++repeats_[is_range ? std::pair(read->range->keys.key, read->range->limit) : Range()];
    // All other requests count as equal, and those of all operations may have been queued.
    // Without any frame, a test submits the requests itself.
    if (causes.first > 0 && repeats > kRepeatsMax + (is_range ? 0 : context_.planned_operations)) {
      Fail<kAtResponse>("idleness", node, "submitted the same request ", repeats,
                        " times while no client sent anything and no entry was applied");
    }
  }

 private:
  using Range = std::pair<std::string, std::uint64_t>;  // its first key and its limit

  // A stalled client has up to 24 equal lists in flight, and each may read its keys three times.
  static constexpr std::uint64_t kRepeatsMax = 150;

  // Timers repeat some requests: a backup that is due looks for a quorum eight times in each interval.
  Duration Window(const SimNode& node) const {
    const Duration timeout = node.config().raft.election_timeout;
    const Duration backups = Microseconds(context_.settings.backup_interval_us);
    return (backups == Duration() ? timeout : std::min(timeout, backups)) * 10;
  }

  std::pair<std::uint64_t, Index> causes_;
  SimTime since_;
  std::map<Range, std::uint64_t> repeats_;
};

}  // namespace

void Checkers::AddIdlenessCheckers() { AddToEach<SpinChecker>(); }

}  // namespace lockstep::sim
