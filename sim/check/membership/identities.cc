#include "sim/check/membership/identities.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/node/datadir/member_file.h"
#include "sim/base/fail.h"
#include "sim/machine/node.h"
#include "sim/machine/server_settings.h"

namespace lockstep::sim {
namespace {

template <class... Words>
[[noreturn]] void FailMachine(Property property, const SimNode& node, const Words&... words) {
  throw Violation(property, Sentence("machine ", node.id(), " ", words...),
                  {when::Started(node.id())});
}

// SQLite removes its own side files when it closes a database.
bool IsDataFile(const std::string& name) {
  return (name.starts_with("log.db") || name.starts_with("state.db")) && !name.ends_with("-wal") &&
         !name.ends_with("-shm") && !name.ends_with("-journal");
}

bool HasMemberFile(const Disk& disk) {
  return disk.Exists(server::kMemberFileName) && !disk.MayBeCorrupt(server::kMemberFileName);
}

// A member that stayed at the address of its successor would count as a failed voter for ever.
void CheckReplacesPredecessor(const SimNode& node, const raft::Membership& membership) {
  const raft::Member& self = membership.members.at(node.id());
  NodeId predecessor;
  for (const auto& [id, member] : membership.members) {
    if (id < node.id() && member.peer_address == self.peer_address) {
      predecessor = id;
    }
  }
  if (predecessor != NodeId() && self.replaces != predecessor) {
    FailMachine("join", node, "should replace node ", predecessor, ", but replaces ",
                self.replaces == NodeId() ? "nobody" : absl::StrCat("node ", self.replaces.value));
  }
}

}  // namespace

Identities::Identities(const Settings& settings, const Judge& judge)
    : settings_(settings),
      judge_(judge),
      cluster_(ClusterOf(settings)),
      last_id_{InitialMemberCount(settings)} {}

void Identities::Expect(NodeId machine, NodeId id) {
  machines_[machine].expected = id;
  last_id_ = std::max(last_id_, id);
}

void Identities::Identified(const SimNode& node, const server::Settings& server) {
  if (server.cluster_id() != cluster_) {
    FailMachine("bootstrap", node, "started with cluster ID ", server.cluster_id(),
                ", but the cluster's ID is ", cluster_);
  }
  const NodeId expected = node.is_repairing() ? machines_[node.id()].expected : node.id();
  if (server.node_id != expected) {
    FailMachine("join", node, "started as node ", server.node_id, ", but was assigned node ID ",
                expected);
  }
  if (node.is_repairing()) {
    CheckFilesKept(node);
  }
}

void Identities::FoundCorruption(const SimNode& node) {
  std::vector<std::string> names = node.disk().List();
  std::erase_if(names, [](const std::string& name) { return !IsDataFile(name); });
  machines_[node.id()].corrupt_files = names;
}

void Identities::CheckFilesKept(const SimNode& node) const {
  const std::vector<std::string> present = node.disk().List();
  for (const std::string& name : machines_.at(node.id()).corrupt_files) {
    if (!node.disk().may_have_forgotten() &&
        std::ranges::none_of(present, [&](const std::string& path) {
          return path.starts_with("damaged-") && path.ends_with("/" + name);
        })) {
      FailMachine("join", node, "deleted its corrupt ", name,
                  " in a repair, but must keep it in a damaged-* directory");
    }
  }
}

void Identities::Loaded(const SimNode& node, const StoredState& stored) {
  if (node.has_foreign_identity() || node.disk().may_have_forgotten()) {
    return;
  }
  if (node.id().value > InitialMemberCount(settings_)) {
    CheckAdded(node);
  } else if (stored.image.membership.index == Index()) {
    CheckInitialMembership(node, stored.image.membership.membership);
  }
}

// Machines that have lost their disks no longer count: the others may have bootstrapped again without them.
void Identities::CheckInitialMembership(const SimNode& node, const raft::Membership& initial) {
  const raft::Member* const self = initial.Find(node.id());
  if (self == nullptr || initial.members.size() != InitialMemberCount(settings_) ||
      (node.flags().bootstraps() && self->incarnation != node.config().raft.incarnation)) {
    FailMachine("bootstrap", node, "bootstrapped with the configuration (", raft::ToText(initial),
                "), but that must have ", InitialMemberCount(settings_),
                " members and include this machine's incarnation");
  }
  for (const auto& [id, other] : machines_) {
    if (other.initial.has_value() && *other.initial != initial) {
      FailMachine("bootstrap", node, "bootstrapped with the configuration (", raft::ToText(initial),
                  "), but machine ", id, " bootstrapped with a different one (",
                  raft::ToText(*other.initial), ")");
    }
  }
  machines_[node.id()].initial = initial;
}

void Identities::CheckAdded(const SimNode& node) const {
  const Incarnation incarnation = node.config().raft.incarnation;
  bool was_added = false;
  for (const raft::MembershipAt& committed : judge_.configurations()) {
    for (const auto& [id, member] : committed.membership.members) {
      if (id == node.id() && !std::exchange(was_added, true) && node.flags().auto_join) {
        CheckReplacesPredecessor(node, committed.membership);
      }
      const bool is_unknown = member.incarnation == Incarnation();
      if (!is_unknown && (id == node.id()) != (member.incarnation == incarnation)) {
        FailMachine("join", node, "started as node ", node.id(), " with incarnation ", incarnation,
                    ", but the configuration at index ", committed.index, " has node ", id,
                    " with incarnation ", member.incarnation);
      }
    }
  }
  if (!was_added) {
    FailMachine("join", node, "started as a member, but no committed configuration has added it");
  }
}

void Identities::Stops(const SimNode& node, bool power_cut) {
  if (power_cut && node.awaits_id()) {
    machines_[node.id()].disk_at_join = &node.disk();
  }
}

void Identities::EffectsTaken(const SimNode& node, const Effects& effects) {
  // A machine whose disk has dropped the synced record of its join joins again, as a new member.
  const auto may_have_joined_twice = [](const auto& each) {
    return each.second.disk_at_join != nullptr && each.second.disk_at_join->forgot_by_lying();
  };
  if (effects.membership.has_value() && !node.has_foreign_identity() &&
      effects.membership->membership.next_id > last_id_.Next() &&
      std::ranges::none_of(machines_, may_have_joined_twice)) {
    FailMachine("join", node, "has a configuration that assigned node IDs up to ",
                effects.membership->membership.next_id.value - 1,
                ", but machines exist only for IDs up to ", last_id_);
  }
}

void Identities::NotJoined(const SimNode& node) {
  if (!node.disk().has_failed() && !MayBeRefused(node)) {
    FailMachine("join", node, "should have joined the cluster, but exited: ", node.stop_reason());
  }
}

bool Identities::MayBeRefused(const SimNode& node) const {
  const server::Settings& flags = node.flags();
  if (node.is_repairing()) {
    // A leader that was deposed may not know a member that was added.
    return judge_.committed_membership().Find(node.id()) == nullptr ||
           node.id().value > InitialMemberCount(settings_);
  }
  if (flags.bootstraps()) {
    // After a wipe the cluster has bootstrapped without its new incarnation.
    const auto machine = machines_.find(node.id());
    return machine != machines_.end() && machine->second.was_wiped;
  }
  if (flags.etcd.has_value()) {
    return flags.etcd->joins;  // it may reach only members that lag; it is started again
  }
  return flags.join_replaces != NodeId() &&
         (judge_.committed_membership().Find(flags.join_replaces) == nullptr ||
          flags.join_replaces.value > InitialMemberCount(settings_));
}

// A corrupt join record or bootstrap state is no reason to give up: each can be rebuilt or ignored.
void Identities::GivenUp(const SimNode& node) {
  const Disk& disk = node.disk();
  if (node.has_started() && !node.is_repairing() && !node.has_foreign_identity() &&
      !node.disk_is_gone() && !disk.may_have_forgotten() &&
      machines_[node.id()].corrupt_files.empty() && !node.running() &&
      !disk.MayBeCorrupt("log.db") && !disk.MayBeCorrupt("state.db") && HasMemberFile(disk) &&
      !disk.MayBeCorrupt("lockstep")) {
    FailMachine("storage-errors", node,
                "has intact data, but failed to start permanently: ", node.stop_reason());
  }
}

void Identities::DiskEmptied(const SimNode& node) {
  Machine& machine = machines_[node.id()];
  machine.was_wiped = true;
  machine.initial.reset();
  machine.corrupt_files.clear();
}

}  // namespace lockstep::sim
