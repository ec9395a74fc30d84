#include "sim/world/service.h"

#include <algorithm>
#include <string>

#include "absl/strings/str_cat.h"
#include "core/raft/node.h"
#include "sim/base/violation.h"
#include "sim/oracles/majorities.h"
#include "sim/world/liveness.h"
#include "sim/world/world.h"

namespace lockstep::sim {
namespace {

// So many looks must there be before it is asked at how many of them the cluster got on.
constexpr std::uint64_t kLooksMin = 40;

// An election and a commit take a few syncs in a row, and elections may have to be repeated.
constexpr std::int64_t kSyncsMax = 20;

// How long after it was sent the copy of a message may arrive.
Duration LateCopyMax(const Settings& settings) {
  return Microseconds(settings.late_copy_permille == 0 ? 0 : settings.late_copy_us);
}

// A leader that cannot lead has to notice it, and others to be elected; both may take several
// attempts. A disk that stores nothing is given more time.
Duration StretchMax(const Settings& settings) {
  return Microseconds(20 * settings.election_timeout_us + settings.disk_stall_timeout_us +
                      settings.delay_tail_us) +
         LateCopyMax(settings);
}

// Voters as bits, so that all sets of them can be gone through.
using Set = std::uint64_t;
Set Just(std::size_t index) { return Set{1} << index; }

bool IsMajority(const raft::Membership& membership, Set set) {
  return LacksMajority(membership, [set](NodeId id) { return (set & Just(id.value - 1)) != 0; })
      .empty();
}

// Whether a leader reaches a majority of its voters now, as the network knows it.
bool ReachesMajority(const World& world, const SimNode& leader) {
  Set reached = 0;
  for (std::size_t i = 0; i < world.node_count(); ++i) {
    const SimNode& other = world.node(NodeId{i + 1});
    if (other.running() && !other.paused() &&
        (other.id() == leader.id() || (!world.network().IsCut(leader.id(), other.id()) &&
                                       !world.network().IsCut(other.id(), leader.id())))) {
      reached |= Just(i);
    }
  }
  return IsMajority(leader.replica().node().membership().membership, reached);
}

// Whether a node follows a leader from which it can get nothing but late copies. Each AppendEntries of the current
// term resets its election timer (Figure 2 of the Raft paper), and it grants no pre-vote meanwhile.
bool FollowsLostLeader(const World& world) {
  for (std::size_t i = 1; i <= world.node_count(); ++i) {
    const SimNode& node = world.node(NodeId{i});
    const NodeId id = node.running() ? node.replica().node().leader() : NodeId();
    if (id == NodeId() || id == node.id() || id.value > world.node_count()) {
      continue;
    }
    const SimNode& leader = world.node(id);
    if (!leader.running() || leader.paused() || leader.replica().node().role() != Role::kLeader ||
        world.network().IsCut(id, node.id())) {
      return true;
    }
  }
  return false;
}

}  // namespace

// Where whatever follows a late message waits for it, links are down as long as messages are late.
bool Service::IsJudged(const Settings& settings) {
  return settings.in_order == 0 || settings.tail_permille == 0 ||
         4 * settings.delay_tail_us <= settings.election_timeout_us;
}

// Whether nothing is lost or late but by faults: then so much more can be asked for.
bool Service::IsMild(const Settings& settings) {
  return settings.loss_permille == 0 && settings.tail_permille == 0 &&
         settings.disk_stall_permille == 0;
}

void Service::Look(const World& world) {
  if (world.now() < next_look_ || !IsJudged(world.plan().settings)) {
    return;
  }
  const Duration timeout = Microseconds(world.plan().settings.election_timeout_us);
  next_look_ = world.now() + timeout / 2;
  LookAtNodes(world);
  if (GetsOn(world)) {
    got_on_at_ = world.now();
  }
  if (!CanGetOn(world, timeout * 4)) {
    return;
  }
  const Duration stretch = world.now() - got_on_at_;
  if (stretch > timeout * 2 && stretch <= timeout * 2 + LateCopyMax(world.plan().settings) &&
      FollowsLostLeader(world)) {
    return;  // no election is due yet
  }
  ++looks_;
  if (stretch <= timeout * 2) {
    return;  // an entry may take a while
  }
  ++idle_looks_;
  const Duration max = StretchMax(world.plan().settings) + slowest_ * kSyncsMax;
  const bool is_too_long = stretch > max && CanGetOn(world, max);
  const bool is_too_often =
      disks_ == Disks::kFast && looks_ >= kLooksMin && idle_looks_ > looks_ / 2;
  if (is_too_long || (is_too_often && IsMild(world.plan().settings))) {
    throw Violation("a majority gets on",
                    absl::StrCat("the commit index stayed at ", committed_.value, " for ",
                                 stretch.ns / 1'000'000,
                                 " ms, but a majority was healthy and connected (no progress at ",
                                 idle_looks_, " of ", looks_, " checks):\n", PostMortem(world)),
                    {{.kind = Evidence::Kind::kCommitted,
                      .node = world.judge().canonical().FirstToCommit(committed_),
                      .index = committed_}});
  }
}

void Service::LookAtNodes(const World& world) {
  const std::size_t count = world.node_count();
  nodes_.resize(count);
  links_.resize(count * count);
  const auto see = [this, &world](Seen& seen, std::uint64_t changes, bool is_well) {
    if (is_well != seen.is_well || changes != seen.changes) {
      seen = {.changes = changes, .is_well = is_well, .since = world.now()};
      looks_ = idle_looks_ = 0;
    }
  };
  for (std::size_t i = 0; i < count; ++i) {
    const SimNode& node = world.node(NodeId{i + 1});
    // A write may wait for the one before it. A disk that needs too long for both counts as stalled.
    const bool counts_slow =
        disks_ == Disks::kAlsoSlow && node.IsWellOrSlow() &&
        node.disk_delay() * 2 < Microseconds(world.plan().settings.disk_stall_timeout_us);
    if (counts_slow) {
      slowest_ = std::max(slowest_, node.disk_delay());
    }
    see(nodes_[i], node.disturbances(), node.IsWell() || counts_slow);
    for (std::size_t j = 0; j < count; ++j) {
      const NodeId other{j + 1};
      see(links_[i * count + j], world.network().changes(node.id(), other),
          world.network().IsWhole(node.id(), other));
    }
  }
}

bool Service::CanGetOn(const World& world, Duration time) const {
  const std::size_t count = nodes_.size();
  const SimTime since = world.now() - time;
  std::vector<Set> reaches(count);
  Set well = 0;
  for (std::size_t i = 0; i < count; ++i) {
    well |= nodes_[i].is_well && nodes_[i].since <= since ? Just(i) : 0;
    for (std::size_t j = 0; j < count; ++j) {
      const Seen& link = links_[i * count + j];
      reaches[i] |= link.is_well && link.since <= since ? Just(j) : 0;
    }
  }
  const raft::Membership& members = world.judge().committed_membership();
  if (!IsMajority(members, well)) {
    return false;
  }
  const auto can = [&](Set set) {
    for (std::size_t i = 0; i < count; ++i) {
      if ((set & Just(i)) != 0 && (reaches[i] & set) != set) {
        return false;
      }
    }
    if (!IsMajority(members, set)) {
      return false;
    }
    for (std::size_t i = 0; i < count; ++i) {
      if ((set & Just(i)) != 0 &&
          !IsMajority(world.node(NodeId{i + 1}).replica().node().membership().membership, set)) {
        return false;
      }
    }
    return true;
  };
  for (Set set = well; set != 0; set = (set - 1) & well) {
    if (can(set)) {
      return true;
    }
  }
  return false;
}

bool Service::GetsOn(const World& world) {
  const Index committed = world.judge().canonical().last_index();
  if (committed > committed_) {
    committed_ = committed;
    return true;
  }
  const NodeId leader = world.Leader();
  if (leader == NodeId() || world.node(leader).paused()) {
    return false;
  }
  const raft::Node& leading = world.node(leader).replica().node();
  if (StoresMore(leading)) {
    return true;
  }
  return leading.commit_index() == leading.log().last_index() &&
         ReachesMajority(world, world.node(leader));
}

bool Service::StoresMore(const raft::Node& leader) {
  const auto stored_by = [&leader](NodeId id) {
    const raft::Progress* progress = leader.progress(id);
    return progress == nullptr ? leader.durable_index() : progress->match_index();
  };
  const auto rises = [](auto& known, auto now) {
    const bool is_more = now > known;
    known = std::max(known, now);
    return is_more;
  };
  const raft::Membership& members = leader.membership().membership;
  bool more = rises(stored_, raft::ReachedByQuorum(members, stored_by));
  for (const auto& [id, member] : members.members) {
    more |= rises(caught_up_[id], std::min(stored_by(id), committed_));
    if (const raft::Progress* progress = leader.progress(id)) {
      const raft::ReceivedParts& now = progress->received();
      more |= rises(received_[{id, now.last_included.index}], now.next);
    }
  }
  return more;
}

}  // namespace lockstep::sim
