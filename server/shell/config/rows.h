// What the rows of the table are made with: each function here makes one row, for a kind of values
// and a pointer to the field that the setting sets.

#ifndef LOCKSTEP_SERVER_SHELL_CONFIG_ROWS_H_
#define LOCKSTEP_SERVER_SHELL_CONFIG_ROWS_H_

#include <concepts>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <type_traits>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/base/config_field.h"
#include "core/types.h"
#include "server/node/base/settings.h"
#include "server/shell/config/table.h"

namespace lockstep::server {

// The field itself, in Settings or in what the core is told.
template <class S, class Struct, class Field>
auto& FieldOf(S& settings, Field Struct::*field) {
  if constexpr (std::is_same_v<Struct, Settings>) {
    return settings.*field;
  } else {
    return ConfigField(settings.core, field);
  }
}

// What people count in, and how many of what the field counts that is.
struct Unit {
  const char* name;
  std::uint64_t size;
};
inline constexpr Unit kMilliseconds{"MILLISECONDS", 1'000'000};  // of a Duration
inline constexpr Unit kBytes{"BYTES", 1};
inline constexpr Unit kMebibytes{"MIB", 1 << 20};

template <std::integral Number>
void SetCount(std::uint64_t count, Number* field) {
  *field = static_cast<Number>(count);
}
inline void SetCount(std::uint64_t count, Duration* field) {
  field->ns = static_cast<std::int64_t>(count);
}
inline void SetCount(std::uint64_t count, NodeId* field) { field->value = count; }

inline std::uint64_t CountOf(std::integral auto field) { return static_cast<std::uint64_t>(field); }
inline std::uint64_t CountOf(Duration field) { return static_cast<std::uint64_t>(field.ns); }
inline std::uint64_t CountOf(NodeId field) { return field.value; }

absl::StatusOr<std::uint64_t> ParseNumber(const std::string& text, std::uint64_t low,
                                          std::uint64_t high);

// A whole number of `unit` from `low` to `high`. A field that is below stands for "not given".
template <class Struct, class Field>
Setting Number(const char* name, const char* group, Unit unit, std::uint64_t low,
               std::uint64_t high, Field Struct::*field, const char* help) {
  return {.name = name,
          .group = group,
          .value_name = unit.name,
          .help = help,
          .kind = SettingKind::kNumber,
          .set = [=](const std::vector<std::string>& values, Settings* settings) -> absl::Status {
            const absl::StatusOr<std::uint64_t> number = ParseNumber(values.front(), low, high);
            if (!number.ok()) {
              return number.status();
            }
            SetCount(*number * unit.size, &FieldOf(*settings, field));
            return absl::OkStatus();
          },
          .show = [=](const Settings& settings) -> std::string {
            const std::uint64_t number = CountOf(FieldOf(settings, field)) / unit.size;
            return number < low ? "" : std::to_string(number);
          }};
}

// The same for what has no unit but what is counted, as --help calls it.
template <class Struct, class Field>
Setting Number(const char* name, const char* group, const char* counted, std::uint64_t low,
               std::uint64_t high, Field Struct::*field, const char* help) {
  return Number(name, group, Unit{counted, 1}, low, high, field, help);
}

// One of two words, which --help lists in this order.
struct Word {
  const char* text;
  bool meaning;
};
absl::StatusOr<bool> ParseWord(const std::string& text, const Word& first, const Word& second);

template <class Struct>
Setting Either(const char* name, const char* group, Word first, Word second, bool Struct::*field,
               const char* help) {
  return {.name = name,
          .group = group,
          .value_name = std::string(first.text) + "|" + second.text,
          .help = help,
          .kind = SettingKind::kText,
          .set = [=](const std::vector<std::string>& values, Settings* settings) -> absl::Status {
            const absl::StatusOr<bool> meaning = ParseWord(values.front(), first, second);
            if (!meaning.ok()) {
              return meaning.status();
            }
            FieldOf(*settings, field) = *meaning;
            return absl::OkStatus();
          },
          .show = [=](const Settings& settings) -> std::string {
            return FieldOf(settings, field) == first.meaning ? first.text : second.text;
          }};
}

// One of several words, each of which stands for the value of Enum at its place.
absl::StatusOr<std::size_t> ParsePlace(const std::string& text,
                                       const std::vector<std::string>& words);

template <class Enum>
Setting OneOf(const char* name, const char* group, const char* value_name,
              std::vector<std::string> words, Enum Settings::*field, const char* help) {
  return {.name = name,
          .group = group,
          .value_name = value_name,
          .help = help,
          .kind = SettingKind::kText,
          .set = [=](const std::vector<std::string>& values, Settings* settings) -> absl::Status {
            const absl::StatusOr<std::size_t> place = ParsePlace(values.front(), words);
            if (!place.ok()) {
              return place.status();
            }
            settings->*field = static_cast<Enum>(*place);
            return absl::OkStatus();
          },
          .show = [=](const Settings& settings) -> std::string {
            return words[static_cast<std::size_t>(settings.*field)];
          }};
}

// Any text that `check` has nothing against.
Setting Text(const char* name, const char* group, const char* value_name,
             absl::Status (*check)(const std::string& text), std::string Settings::*field,
             const char* help);

// Where to listen. An address that is not set is shown as `unset`; if that is "off", people may say
// so.
Setting Listen(const char* name, const char* group, const char* unset,
               std::optional<Address> Settings::*field, const char* help);

// Where others dial: port 0 means nothing there.
Setting Dialed(const char* name, const char* group, std::optional<Address> Settings::*field,
               const char* help);
Setting DialedList(const char* name, const char* group, std::vector<Address> Settings::*field,
                   const char* help);

// Members with their numbers: ID=PEER_ADDRESS[,CLIENT_ADDRESS].
Setting MemberList(const char* name, const char* group, std::map<NodeId, Member> Settings::*field,
                   const char* help);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_CONFIG_ROWS_H_
