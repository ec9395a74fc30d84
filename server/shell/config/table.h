// The table of all settings. Flags, the configuration file, --help and what is said of settings
// that have lapsed go by its rows; a new setting is a new row.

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

// One row. The functions of server/shell/config/rows.h make one from a pointer to the field that it
// sets.
struct Setting {
  std::string name;
  std::string group;       // heading in --help
  std::string value_name;  // in --help; carries the unit
  std::string help;
  SettingKind kind = SettingKind::kText;
  // Takes the values as text (exactly one but for kList, which takes at least one). InvalidArgument
  // says what is wrong with them, without the setting's name.
  std::function<absl::Status(const std::vector<std::string>& values, Settings* settings)> set;
  // The value as --help shows it as default; empty for none.
  std::function<std::string(const Settings& settings)> show;
  LapseRule lapse = nullptr;  // null: it counts at every start

  // The same row with a rule for what becomes of the setting once the node is a member.
  Setting OnceMember(LapseRule rule) && {
    lapse = rule;
    return std::move(*this);
  }
};

// All settings. Each group of --help has its rows in this order.
const std::vector<Setting>& AllSettings();
const Setting* FindSetting(std::string_view name);

// As setting.set(), for values as people write them (server/shell/config/normalize.h), and notes them
// as given.
absl::Status Give(const Setting& setting, const std::vector<std::string>& values,
                  Settings* settings);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_CONFIG_TABLE_H_
