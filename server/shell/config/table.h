// The table of all settings. It drives flags, the configuration file, --help and the warnings about ignored settings.
// To add a setting, add a row.

#ifndef LOCKSTEP_SERVER_SHELL_CONFIG_TABLE_H_
#define LOCKSTEP_SERVER_SHELL_CONFIG_TABLE_H_

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "server/node/base/settings.h"
#include "server/shell/config/ignored_settings.h"

namespace lockstep::server {

enum class SettingKind : std::uint8_t { kText, kNumber, kList };

// The group of tuning parameters that operators rarely need. --help lists it last.
inline constexpr char kInternalGroup[] = "Internal";

// --help lists these settings first, instead of in their groups.
inline constexpr const char* kCommonSettings[] = {
    "data-dir",       "node-id",   "peer",     "join",       "listen-client",    "listen-peer",
    "listen-metrics", "cert-file", "key-file", "backup-dir", "memory-bytes-max", "log-level"};

// One row. The functions of server/shell/config/rows.h make one from a pointer to the field that it
// sets.
struct Setting {
  std::string name;
  std::string group;       // heading in --help
  std::string value_name;  // in --help; carries the unit
  std::string help;
  SettingKind kind = SettingKind::kText;
  // Parses and stores one value, or one or more for kList. InvalidArgument gives the cause without the setting's name.
  std::function<absl::Status(const std::vector<std::string>& values, Settings* settings)> set;
  // Formats the value, which --help shows as the default; empty for none.
  std::function<std::string(const Settings&)> show = [](const Settings&) { return ""; };
  OverrideRule override_rule = nullptr;  // null: the setting applies at every start

  // Returns this row with the rule that decides whether a node ignores the setting once it is a member.
  Setting OnceMember(OverrideRule rule) && {
    override_rule = rule;
    return std::move(*this);
  }
};

// All settings. Each group of --help has its rows in this order.
const std::vector<Setting>& AllSettings();
const Setting* FindSetting(std::string_view name);

// Normalizes `values` (units, case, blanks), calls setting.set(), and records them in Settings::given.
absl::Status ApplySetting(const Setting& setting, const std::vector<std::string>& values,
                          Settings* settings);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_CONFIG_TABLE_H_
