// History stays for as long as the settings ask. Cluster::CheckRetention() checks that it goes afterwards.

#include <algorithm>
#include <iterator>
#include <map>
#include <optional>
#include <set>
#include <variant>

#include "core/kv/codec.h"
#include "sim/check/checker.h"

namespace lockstep::sim {
namespace {

class RetentionChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode& node) override { nodes_[node.number()] = {}; }

  void RequestArrives(const SimNode&, const Request& request) override {
    if (const auto* const compact = std::get_if<kv::Compact>(&request.body)) {
      requested_.insert(compact->revision);
    }
  }

  void DiskSpaceArrives(const SimNode& node, const DiskSpace& space) override {
    const std::uint64_t bytes = HistoryOf(node).live_bytes() + HistoryOf(node).past_bytes();
    NoteUsage(node, bytes + node.config().disk_reserve_bytes + space.log_file_bytes,
              space.free_bytes + 1);
  }

  void BeforeInput(const SimNode& node, Instant) override {
    State& state = nodes_[node.number()];
    state.past_bytes =
        std::max(state.past_bytes, node.replica().machine().store().history().past_bytes());
  }

  void EffectsTaken(const SimNode& node, const Effects& effects) override {
    State& state = nodes_[node.number()];
    const raft::Node& raft = RaftOf(node);
    const kv::Machine& machine = node.replica().machine();
    state.past_bytes = std::max(state.past_bytes, machine.store().history().past_bytes());
    NoteUsage(node, HistoryOf(node).live_bytes() + HistoryOf(node).past_bytes(),
              node.config().data_bytes_max);
    NoteUsage(node, node.replica().memory().used(MemoryAccount::kData),
              node.config().index_bytes_max);
    // The step may have begun with the clock's last reading.
    if (state.revisions.empty() || state.revisions.rbegin()->first < machine.revision()) {
      state.revisions[machine.revision()] = state.last_step;
    }
    state.last_step = raft.now();
    if (raft.role() == Role::kLeader && effects.write.has_value()) {
      for (const raft::Entry& entry : effects.write->entries) {
        CheckEntry(node, entry, state);
      }
    }
    if (std::exchange(state.compacted, machine.store().history().compacted()) != state.compacted) {
      state.past_bytes = machine.store().history().past_bytes();
    }
  }

 private:
  struct State {
    std::map<Revision, Instant> revisions;  // a lower bound of the time at which the node had each
    Instant last_step;
    Revision compacted;
    std::uint64_t past_bytes = 0;  // the most since that compaction
    bool has_neared_limit = false;
  };

  static const kv::History& HistoryOf(const SimNode& node) {
    return node.replica().machine().store().history();
  }

  // The history may take half of the space that is left, and one command may add a lot. A limit of 0 is none.
  void NoteUsage(const SimNode& node, std::uint64_t bytes, std::uint64_t limit) {
    if (limit != 0 && 4 * bytes >= limit) {
      nodes_[node.number()].has_neared_limit = true;
    }
  }

  void CheckEntry(const SimNode& node, const raft::Entry& entry, const State& state) const {
    constexpr std::size_t kCompactionBytesMax = 32;
    const std::optional<kv::Command> command = entry.kind == raft::EntryKind::kCommand &&
                                                       entry.term == RaftOf(node).current_term() &&
                                                       entry.payload.size() <= kCompactionBytesMax
                                                   ? kv::DecodeCommand(entry.payload.view())
                                                   : std::nullopt;
    const auto* const compact = command ? std::get_if<kv::Compact>(&*command) : nullptr;
    const ReplicaConfig& config = node.config();
    // A shortage of disk space or memory ends any retention.
    if (compact == nullptr || compact->advances || requested_.contains(compact->revision) ||
        state.has_neared_limit || node.IsTouchedBy(Cause::kFull, config.raft.election_timeout) ||
        (config.history_bytes != 0 && state.past_bytes > config.history_bytes)) {
      return;
    }
    const auto made = state.revisions.lower_bound(compact->revision);
    const Revision newest = state.revisions.rbegin()->first;
    const bool is_old = config.history_age != Duration() && made != state.revisions.end() &&
                        RaftOf(node).now() - made->second >= config.history_age;
    const bool is_beyond_count = config.history_revisions != 0 &&
                                 compact->revision.value + config.history_revisions <= newest.value;
    if (!is_old && !is_beyond_count) {
      Fail("retention", node, "compacts at revision ", compact->revision, " of ", newest,
           ", but no limit of age, number or size calls for that");
    }
  }

  std::map<NodeId, State> nodes_;
  std::set<Revision> requested_;
};

}  // namespace

void Checkers::AddRetentionCheckers() { AddToAll<RetentionChecker>(); }

}  // namespace lockstep::sim
