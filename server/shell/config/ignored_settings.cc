#include "server/shell/config/ignored_settings.h"

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "server/node/base/contact.h"
#include "server/shell/config/table.h"

namespace lockstep::server {
namespace {

std::string NodeText(const MemberState& state) {
  return absl::StrCat("the data directory belongs to node ", state.settings.node_id.value);
}

}  // namespace

std::optional<Override> NoOverride(const MemberState&) { return std::nullopt; }

std::optional<Override> NodeIdOverride(const MemberState& state) {
  if (state.given.front() == std::to_string(state.settings.node_id.value)) {
    return std::nullopt;
  }
  return Override{NodeText(state) + ", which was rebuilt from its peers after corruption",
                  "none needed; node IDs are never reused"};
}

std::optional<Override> ClusterStateOverride(const MemberState& state) {
  if (state.given.front() != "new") {
    return std::nullopt;
  }
  return Override{NodeText(state) + " and is in use",
                  "set it to 'existing', so that the node does not start without this data"};
}

std::optional<Override> PeersOverride(const MemberState& state) {
  std::vector<std::string> differences;
  const auto& members = state.membership.members;
  for (const auto& [id, member] : state.settings.members) {
    const raft::Member* known = state.membership.Find(id);
    if (known == nullptr) {
      differences.push_back(absl::StrCat("node ", id.value, " is not a member"));
    } else if (id != state.settings.node_id) {
      const std::string peer = member.peer.ToString();
      if (!known->peer_address.empty() && known->peer_address != peer) {
        differences.push_back(absl::StrCat("node ", id.value, " is at ", known->peer_address,
                                           ", and ", peer,
                                           " is only tried if it does not respond there"));
      }
      const std::string client = ClientAddressIn(known->client_address);
      if (member.client && !client.empty() && client != member.client->ToString()) {
        differences.push_back(absl::StrCat("clients reach node ", id.value, " at ", client,
                                           ", not at ", member.client->ToString()));
      }
    }
  }
  for (const auto& [id, member] : members) {
    if (id != state.settings.node_id && state.settings.members.count(id) == 0) {
      differences.push_back(absl::StrCat("node ", id.value, " is also a member"));
    }
  }
  // A node that was rebuilt from its peers has erased its old ID from the list, which may leave it empty.
  if (differences.empty() || state.settings.members.empty()) {
    return std::nullopt;
  }
  return Override{
      "the cluster's membership: " + absl::StrJoin(differences, "; "),
      "add members by starting them with --join, and remove them with 'lockstepctl member remove'; "
      "each node advertises its own addresses, or use 'lockstepctl member update'"};
}

std::optional<Override> JoiningOverride(const MemberState& state) {
  return Override{NodeText(state) + ", which is already a member",
                  "none needed: the setting is still used to find members that have moved; to join "
                  "again, remove the member and start with an empty data-dir"};
}

std::optional<Override> JoinAsOverride(const MemberState& state) {
  const bool learner = state.given.front() == "learner";
  if (state.self == nullptr || learner == (state.self->learner && !state.self->promote)) {
    return std::nullopt;
  }
  return Override{absl::StrCat("the node is a ", state.self->voter ? "voter" : "learner"),
                  absl::StrCat("lockstepctl member ", learner ? "demote " : "promote ",
                               state.settings.node_id.value)};
}

std::optional<Override> JoinReplacesOverride(const MemberState& state) {
  const NodeId replaced = state.settings.join_replaces;
  if (state.self == nullptr || state.membership.Find(replaced) == nullptr ||
      state.self->replaces == replaced) {
    return std::nullopt;
  }
  return Override{absl::StrCat("node ", replaced.value, " is still a member"),
                  absl::StrCat("lockstepctl member remove ", replaced.value)};
}

std::optional<Override> JoinPriorityOverride(const MemberState& state) {
  if (state.self == nullptr || state.self->priority == state.settings.join_priority) {
    return std::nullopt;
  }
  return Override{absl::StrCat("the node has the priority ", state.self->priority),
                  absl::StrCat("lockstepctl member update ", state.settings.node_id.value,
                               " --priority ", state.settings.join_priority)};
}

std::vector<IgnoredSetting> FindIgnoredSettings(const Settings& settings,
                                                const raft::Membership& membership) {
  std::vector<IgnoredSetting> ignored;
  for (const Setting& setting : AllSettings()) {
    const auto given = settings.given.find(setting.name);
    if (given == settings.given.end() || setting.override_rule == nullptr) {
      continue;
    }
    const std::optional<Override> found = setting.override_rule(
        {settings, membership, membership.Find(settings.node_id), given->second});
    if (found) {
      ignored.push_back({setting.name, found->in_effect, found->change});
    }
  }
  return ignored;
}

}  // namespace lockstep::server
