#include "server/shell/config/ignored_settings.h"

#include "absl/strings/str_cat.h"
#include "server/node/base/contact.h"
#include "server/shell/config/table.h"

namespace lockstep::server {
namespace {

std::string NodeText(const MemberFolder& folder) {
  return absl::StrCat("the data directory belongs to node ", folder.settings.node_id.value);
}

}  // namespace

std::optional<Lapse> NeverLapses(const MemberFolder&) { return std::nullopt; }

std::optional<Lapse> LapseOfNodeId(const MemberFolder& folder) {
  if (folder.given.front() == std::to_string(folder.settings.node_id.value)) {
    return std::nullopt;
  }
  return Lapse{NodeText(folder) + ", which was rebuilt from its peers after corruption",
               "none needed; node IDs are never reused"};
}

std::optional<Lapse> LapseOfClusterState(const MemberFolder& folder) {
  if (folder.given.front() != "new") {
    return std::nullopt;
  }
  return Lapse{NodeText(folder) + " and is in use",
               "set it to 'existing', so that the node does not start without this data"};
}

std::optional<Lapse> LapseOfPeers(const MemberFolder& folder) {
  std::vector<std::string> differences;
  const auto& members = folder.membership.members;
  for (const auto& [id, member] : folder.settings.members) {
    const raft::Member* known = folder.membership.Find(id);
    if (known == nullptr) {
      differences.push_back(absl::StrCat("node ", id.value, " is not a member"));
    } else if (id != folder.settings.node_id) {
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
    if (id != folder.settings.node_id && folder.settings.members.count(id) == 0) {
      differences.push_back(absl::StrCat("node ", id.value, " is also a member"));
    }
  }
  // One that was made anew has erased its old number from the list, and may be the only one.
  if (differences.empty() || folder.settings.members.empty()) {
    return std::nullopt;
  }
  std::string text = "the cluster's membership:";
  for (const std::string& difference : differences) {
    absl::StrAppend(&text, &difference == &differences.front() ? " " : "; ", difference);
  }
  return Lapse{
      text,
      "add members by starting them with --join, and remove them with 'lockstepctl member remove'; "
      "each node advertises its own addresses, or use 'lockstepctl member update'"};
}

std::optional<Lapse> LapseOfJoining(const MemberFolder& folder) {
  return Lapse{NodeText(folder) + ", which is already a member",
               "none needed: the setting is still used to find members that have moved; to join "
               "again, remove the member and start with an empty data-dir"};
}

std::optional<Lapse> LapseOfJoinAs(const MemberFolder& folder) {
  const bool learner = folder.given.front() == "learner";
  if (folder.self == nullptr || learner == (folder.self->learner && !folder.self->promote)) {
    return std::nullopt;
  }
  return Lapse{absl::StrCat("the node is a ", folder.self->voter ? "voter" : "learner"),
               absl::StrCat("lockstepctl member ", learner ? "demote " : "promote ",
                            folder.settings.node_id.value)};
}

std::optional<Lapse> LapseOfJoinReplaces(const MemberFolder& folder) {
  const NodeId replaced = folder.settings.join_replaces;
  if (folder.self == nullptr || folder.membership.Find(replaced) == nullptr ||
      folder.self->replaces == replaced) {
    return std::nullopt;
  }
  return Lapse{absl::StrCat("node ", replaced.value, " is still a member"),
               absl::StrCat("lockstepctl member remove ", replaced.value)};
}

std::optional<Lapse> LapseOfJoinPriority(const MemberFolder& folder) {
  if (folder.self == nullptr || folder.self->priority == folder.settings.join_priority) {
    return std::nullopt;
  }
  return Lapse{absl::StrCat("the node has the priority ", folder.self->priority),
               absl::StrCat("lockstepctl member update ", folder.settings.node_id.value,
                            " --priority ", folder.settings.join_priority)};
}

std::vector<IgnoredSetting> FindIgnoredSettings(const Settings& settings,
                                                const raft::Membership& membership) {
  std::vector<IgnoredSetting> lapsed;
  for (const Setting& setting : AllSettings()) {
    const auto given = settings.given.find(setting.name);
    if (given == settings.given.end() || setting.lapse == nullptr) {
      continue;
    }
    const std::optional<Lapse> lapse =
        setting.lapse({settings, membership, membership.Find(settings.node_id), given->second});
    if (lapse) {
      lapsed.push_back({setting.name, lapse->counts, lapse->change});
    }
  }
  return lapsed;
}

}  // namespace lockstep::server
