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
  throw Violation(property, Sentence("machine ", node.number(), " ", words...),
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

Identities::Identities(const Settings& settings, const Judge& judge, const Nodes& nodes)
    : settings_(settings), judge_(judge), nodes_(nodes), cluster_(ClusterOf(settings)) {}

void Identities::Identified(const SimNode& node, const server::Settings& server) {
  if (server.cluster_id() != cluster_) {
    FailMachine("bootstrap", node, "started with cluster ID ", server.cluster_id(),
                ", but the cluster's ID is ", cluster_);
  }
  if (node.awaits_id() ? server.node_id <= std::max(node.id(), {InitialMemberCount(settings_)})
                       : server.node_id != node.id() && !node.disk().forgot_by_lying()) {
    FailMachine("join", node, "started as node ", server.node_id, ", but ",
                node.awaits_id() ? "needs a new ID" : Sentence("is node ", node.id()));
  }
  if (node.is_repairing()) {
    CheckFilesKept(node);
  }
  if (node.IsMoveUnconfirmed(server) && !machines_[node.number()].is_move_listed) {
    const std::optional<server::MemberFile> known = node.StoredMemberFile();
    if (known.has_value() && known->membership.Find(known->node) != nullptr &&
        known->last_run.peer_address != node.addresses().peer.ToString()) {
      FailMachine("cluster-identity", node,
                  "started at a new address, but auto-move is off and the move is unconfirmed");
    }
  }
}

void Identities::FoundCorruption(const SimNode& node) {
  std::vector<std::string> names = node.disk().List();
  std::erase_if(names, [](const std::string& name) { return !IsDataFile(name); });
  machines_[node.number()].corrupt_files = names;
}

void Identities::CheckFilesKept(const SimNode& node) const {
  const std::vector<std::string> present = node.disk().List();
  for (const std::string& name : machines_.at(node.number()).corrupt_files) {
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
  machines_[node.number()].initial = initial;
}

void Identities::CheckAdded(const SimNode& node) const {
  const Incarnation incarnation = node.config().raft.incarnation;
  bool was_added = false;
  for (const raft::MembershipAt& committed : judge_.configurations()) {
    if (committed.membership.Find(node.id()) == nullptr) {
      continue;  // a late duplicate of its request may add a removed node again
    }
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

void Identities::EffectsTaken(const SimNode& node, const Effects& effects) {
  if (effects.membership.has_value() && !node.has_foreign_identity()) {
    for (const std::unique_ptr<SimNode>& each : nodes_) {
      CheckMembersAt(*each, effects.membership->membership);
    }
  }
}

void Identities::CheckMembersAt(const SimNode& node, const raft::Membership& membership) {
  Machine& machine = machines_[node.number()];
  machine.may_have_lost_record |= node.disk().forgot_by_lying();
  std::uint64_t members = 0;
  for (const auto& [id, member] : membership.members) {
    if (member.peer_address == node.addresses().peer.ToString()) {
      ++members;
      machine.incarnations.insert(member.incarnation);
    }
  }
  machine.is_move_listed |= node.has_moved() && members > 0;
  machine.incarnations.erase(Incarnation());
  // MemberAdd lists a machine before it has a directory.
  const std::uint64_t directories = node.directory_count();
  if (!machine.may_have_lost_record && (members > std::max<std::uint64_t>(directories, 1) ||
                                        machine.incarnations.size() > directories)) {
    FailMachine("join", node, "is listed as ", members, " members, and has had ",
                machine.incarnations.size(), " incarnations, but only ", directories,
                " data directories");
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
    const auto machine = machines_.find(node.number());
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
      machines_[node.number()].corrupt_files.empty() && !node.running() &&
      !disk.MayBeCorrupt("log.db") && !disk.MayBeCorrupt("state.db") && HasMemberFile(disk) &&
      !disk.MayBeCorrupt("lockstep")) {
    FailMachine("storage-errors", node,
                "has intact data, but failed to start permanently: ", node.stop_reason());
  }
}

void Identities::DiskEmptied(const SimNode& node) {
  Machine& machine = machines_[node.number()];
  machine.was_wiped = true;
  machine.initial.reset();
  machine.corrupt_files.clear();
}

}  // namespace lockstep::sim
