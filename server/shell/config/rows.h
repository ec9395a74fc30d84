// Factories for the rows of the settings table. Each takes a pointer to the field that the setting sets.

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
#include "storage/status.h"

namespace lockstep::server {

// Returns the field, which is in Settings or in Settings::core, the replica's configuration.
template <class S, class Struct, class Field>
auto& FieldOf(S& settings, Field Struct::*field) {
  if constexpr (std::is_same_v<Struct, Settings>) {
    return settings.*field;
  } else {
    return ConfigField(settings.core, field);
  }
}

// A setting's unit, and its size in the field's own unit.
struct Unit {
  const char* name;
  std::uint64_t size;
};
inline constexpr Unit kMilliseconds{"MILLISECONDS", 1'000'000};  // for a Duration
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

// These return InvalidArgument with a text that quotes `text`. ParseDialed() rejects port 0.
absl::StatusOr<std::uint64_t> ParseNumber(const std::string& text, std::uint64_t low,
                                          std::uint64_t high);
absl::StatusOr<Address> ParseDialed(const std::string& text);

// Returns a Setting::set that stores the result of parse(text), a StatusOr, in `field`.
template <class Struct, class Field, class Parse>
auto Setter(Field Struct::*field, Parse parse) {
  return [=](const std::vector<std::string>& values, Settings* settings) -> absl::Status {
    LOCKSTEP_ASSIGN_OR_RETURN(FieldOf(*settings, field), parse(values.front()));
    return absl::OkStatus();
  };
}

// A whole number of `unit` in [low, high]. A field below `low` means "not given".
template <class Struct, class Field>
Setting Number(const char* name, const char* group, Unit unit, std::uint64_t low,
               std::uint64_t high, Field Struct::*field, const char* help) {
  const auto set = [=](const std::vector<std::string>& values, Settings* settings) -> absl::Status {
    LOCKSTEP_ASSIGN_OR_RETURN(const std::uint64_t number, ParseNumber(values.front(), low, high));
    SetCount(number * unit.size, &FieldOf(*settings, field));
    return absl::OkStatus();
  };
  const auto show = [=](const Settings& settings) {
    const std::uint64_t number = CountOf(FieldOf(settings, field)) / unit.size;
    return number < low ? "" : std::to_string(number);
  };
  return {name, group, unit.name, help, SettingKind::kNumber, set, show};
}

// A plain count. `counted` is its placeholder in --help.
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
  const auto parse = [=](const std::string& text) { return ParseWord(text, first, second); };
  const auto show = [=](const Settings& settings) {
    return FieldOf(settings, field) == first.meaning ? first.text : second.text;
  };
  const std::string value_name = std::string(first.text) + "|" + second.text;
  return {name, group, value_name, help, SettingKind::kText, Setter(field, parse), show};
}

// Returns the index of `text` in `words`. OneOf() uses the index as the enum's value.
absl::StatusOr<std::size_t> ParseWordIndex(const std::string& text,
                                           const std::vector<std::string>& words);

template <class Enum>
Setting OneOf(const char* name, const char* group, const char* value_name,
              std::vector<std::string> words, Enum Settings::*field, const char* help) {
  const auto parse = [=](const std::string& text) -> absl::StatusOr<Enum> {
    LOCKSTEP_ASSIGN_OR_RETURN(const std::size_t index, ParseWordIndex(text, words));
    return static_cast<Enum>(index);
  };
  const auto show = [=](const Settings& settings) {
    // etcd's flags can select a value that has no word.
    const auto index = static_cast<std::size_t>(settings.*field);
    return index < words.size() ? words[index] : std::string();
  };
  return {name, group, value_name, help, SettingKind::kText, Setter(field, parse), show};
}

// Any text that `check` accepts.
Setting Text(const char* name, const char* group, const char* value_name,
             absl::Status (*check)(const std::string& text), std::string Settings::*field,
             const char* help);

// A listen address, shown as `unset` if it is not set. If `unset` is "off", that is also a valid value.
Setting Listen(const char* name, const char* group, const char* unset,
               std::optional<Address> Settings::*field, const char* help);

// An address to connect to, so port 0 is invalid.
Setting Dialed(const char* name, const char* group, std::optional<Address> Settings::*field,
               const char* help);
Setting DialedList(const char* name, const char* group, std::vector<Address> Settings::*field,
                   const char* help);

Setting TextList(const char* name, const char* group, const char* value_name,
                 std::vector<std::string> Settings::*field, const char* help);

// A list of ID=PEER_ADDRESS[,CLIENT_ADDRESS].
Setting MemberList(const char* name, const char* group, std::map<NodeId, Member> Settings::*field,
                   const char* help);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_CONFIG_ROWS_H_
