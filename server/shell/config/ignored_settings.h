// Settings that only count until a node is a member. From then on its folder and its cluster know
// better, and a node says at each start which of its settings have no effect, what counts instead,
// and how to change that.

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
  std::string counts;  // instead
  std::string change;  // how to

  friend bool operator==(const IgnoredSetting&, const IgnoredSetting&) = default;
};

// The lapsed settings of a node whose folder held data before this start. `settings` are those that
// it runs with: node_id is its own number, whatever was given. In the order of --help.
std::vector<IgnoredSetting> FindIgnoredSettings(const Settings& settings,
                                                const raft::Membership& membership);

// What the node knows of itself when a rule is asked.
struct MemberFolder {
  const Settings& settings;
  const raft::Membership& membership;
  const raft::Member* self;  // null: it is no member by its own log, which may be short of entries
  const std::vector<std::string>& given;  // for the setting that the rule is about
};

// What counts instead of a setting, and how to change that.
struct Lapse {
  std::string counts;
  std::string change;
};

// The rule of one row of the table: nullopt if what was given counts, or agrees with what does.
using LapseRule = std::optional<Lapse> (*)(const MemberFolder&);

std::optional<Lapse> NeverLapses(const MemberFolder&);
std::optional<Lapse> LapseOfNodeId(const MemberFolder& folder);
std::optional<Lapse> LapseOfClusterState(const MemberFolder& folder);
std::optional<Lapse> LapseOfPeers(const MemberFolder& folder);
std::optional<Lapse> LapseOfJoining(const MemberFolder& folder);
std::optional<Lapse> LapseOfJoinAs(const MemberFolder& folder);
std::optional<Lapse> LapseOfJoinReplaces(const MemberFolder& folder);
std::optional<Lapse> LapseOfJoinPriority(const MemberFolder& folder);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_CONFIG_IGNORED_SETTINGS_H_
