// Some settings apply only until a node is a member. After that, its data directory and the cluster's membership
// override them. At each start the node logs such settings, the value in effect, and how to change it.

#ifndef LOCKSTEP_SERVER_SHELL_CONFIG_IGNORED_SETTINGS_H_
#define LOCKSTEP_SERVER_SHELL_CONFIG_IGNORED_SETTINGS_H_

#include <optional>
#include <string>
#include <vector>

#include "core/raft/membership.h"
#include "server/node/base/settings.h"

namespace lockstep::server {

struct IgnoredSetting {
  std::string setting;
  std::string in_effect;  // the state that applies instead
  std::string change;     // how to change that state

  friend bool operator==(const IgnoredSetting&, const IgnoredSetting&) = default;
};

// Returns the ignored settings of a node that restarts with data, in the order of --help. `settings.node_id` must be
// the node's actual ID, even if another was given.
std::vector<IgnoredSetting> FindIgnoredSettings(const Settings& settings,
                                                const raft::Membership& membership);

// The input of an OverrideRule.
struct MemberState {
  const Settings& settings;
  const raft::Membership& membership;
  const raft::Member* self;               // null if the node's log, which may lag, does not list it
  const std::vector<std::string>& given;  // the values of the rule's setting
};

// The state that applies instead of a setting, and how to change it.
struct Override {
  std::string in_effect;
  std::string change;
};

// Returns nullopt if the given value applies, or agrees with the member's state.
using OverrideRule = std::optional<Override> (*)(const MemberState&);

// For settings that need no warning.
std::optional<Override> NoOverride(const MemberState&);
// --node-id: the node was rebuilt under another ID.
std::optional<Override> NodeIdOverride(const MemberState& state);
// The cluster state is given as "new", but the node has data.
std::optional<Override> ClusterStateOverride(const MemberState& state);
// --peer: the configured member list differs from the cluster's.
std::optional<Override> PeersOverride(const MemberState& state);
// --join, --bootstrap-expect: the node is already a member.
std::optional<Override> JoiningOverride(const MemberState& state);
// --join-as: the member's role, voter or learner, differs.
std::optional<Override> JoinAsOverride(const MemberState& state);
// --join-replaces: the member to replace is still listed.
std::optional<Override> JoinReplacesOverride(const MemberState& state);
// --join-priority: the member's priority for leadership differs.
std::optional<Override> JoinPriorityOverride(const MemberState& state);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_CONFIG_IGNORED_SETTINGS_H_
