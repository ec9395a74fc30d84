#include "sim/users/calm.h"

#include <algorithm>
#include <cstdint>
#include <variant>

#include "core/kv/machine.h"
#include "core/raft/node.h"
#include "core/raft/progress.h"
#include "core/types.h"

namespace lockstep::sim {
namespace {

bool HasLoweredLimits(const std::unique_ptr<SimNode>& node) {
  const ReplicaConfig defaults;
  return node->config().limits.pending_requests_max < defaults.limits.pending_requests_max ||
         node->config().raft.uncommitted_bytes_max < defaults.raft.uncommitted_bytes_max;
}

}  // namespace

bool Calm::IsInStep(const SimNode& node) const {
  constexpr std::uint64_t kLagMax = 16;
  const raft::Node& raft = node.replica().node();
  const Index last = std::max(judge_.canonical().last_index(), raft.log().last_index());
  const auto& members = raft.membership().membership.members;
  return raft.leader() != NodeId() &&
         node.replica().machine().applied_index().value + kLagMax >= last.value &&
         (raft.role() != Role::kLeader ||
          std::none_of(members.begin(), members.end(), [&raft](const auto& member) {
            const raft::Progress* const progress = raft.progress(member.first);
            return progress != nullptr && progress->state() == raft::Progress::State::kSnapshot;
          }));
}

void Calm::EffectsTaken(const SimNode& node, const Effects& effects) {
  const auto begins_transfer = [](const raft::Event& event) {
    return event.kind == raft::Event::Kind::kTransferBegan;
  };
  if (std::any_of(effects.events.begin(), effects.events.end(), begins_transfer)) {
    since_ = node.now() + node.config().raft.election_timeout;  // it ends by then
  } else if (judge_.committed_membership().Find(node.id()) != nullptr && !IsInStep(node)) {
    since_ = std::max(since_, node.now());
  }
}

void Calm::Answers(const SimNode& node, const Reply& reply) {
  const auto* refusal = std::get_if<Refusal>(&reply.result);
  if (refusal != nullptr && refusal->kind == RefusalKind::kOverloaded &&
      std::any_of(nodes_.begin(), nodes_.end(), HasLoweredLimits)) {
    since_ = std::max(since_, node.now());
  }
}

}  // namespace lockstep::sim
