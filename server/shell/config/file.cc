// The configuration file: the only place that sees toml++, whose header takes seconds to compile.

#include <toml++/toml.h>

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "server/shell/config/command_line.h"
#include "server/shell/config/table.h"
#include "server/shell/os/read_file.h"

namespace lockstep::server {
namespace {

absl::Status At(const std::string& path, const toml::source_region& where,
                const std::string& what) {
  return absl::InvalidArgumentError(absl::StrCat(path, ":", where.begin.line, ": ", what));
}

// A list may be written as one string or as an array of strings.
bool TextsOf(const toml::node& node, std::vector<std::string>* texts) {
  if (const auto* one = node.as_string()) {
    texts->push_back(one->get());
    return true;
  }
  const toml::array* const array = node.as_array();
  if (array == nullptr || array->empty()) {
    return false;
  }
  for (const toml::node& element : *array) {
    if (!element.is_string()) {
      return false;
    }
    texts->push_back(element.as_string()->get());
  }
  return true;
}

bool ValuesOf(const Setting& setting, const toml::node& node, std::vector<std::string>* values) {
  if (setting.kind == SettingKind::kList) {
    return TextsOf(node, values);
  }
  if (const auto* text = node.as_string()) {
    values->push_back(text->get());
  } else if (const auto* number = node.as_integer();
             number != nullptr && setting.kind == SettingKind::kNumber) {
    values->push_back(std::to_string(number->get()));
  } else if (const auto* is_on = node.as_boolean();
             is_on != nullptr && setting.kind == SettingKind::kText) {
    values->push_back(is_on->get() ? "true" : "false");
  }
  return !values->empty();
}

const char* FormOf(const Setting& setting) {
  switch (setting.kind) {
    case SettingKind::kNumber:
      return "a whole number";
    case SettingKind::kText:
      return "a quoted string";
    case SettingKind::kList:
      return "a list of quoted strings";
  }
  return "";
}

absl::Status Apply(const std::string& path, const std::string& key, const toml::node& node,
                   Settings* settings) {
  std::string name = key;
  std::replace(name.begin(), name.end(), '_', '-');
  const Setting* const setting = FindSetting(name);
  if (setting == nullptr) {
    return At(path, node.source(), absl::StrCat("unknown setting '", key, "'"));
  }
  if (settings->given.count(setting->name) != 0) {
    return At(path, node.source(), absl::StrCat(setting->name, ": given twice"));
  }
  std::vector<std::string> values;
  if (!ValuesOf(*setting, node, &values)) {
    return At(path, node.source(), absl::StrCat(key, ": expected ", FormOf(*setting)));
  }
  if (const absl::Status status = ApplySetting(*setting, values, settings); !status.ok()) {
    return At(path, node.source(), absl::StrCat(key, ": ", std::string(status.message())));
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status ReadConfigFile(const std::string& path, Settings* settings) {
  const absl::StatusOr<std::string> text = ReadTextFile(path);
  if (!text.ok()) {
    return text.status();
  }
  toml::table table;
  try {
    table = toml::parse(*text, path);
  } catch (const toml::parse_error& failure) {
    return At(path, failure.source(), std::string(failure.description()));
  }
  for (const auto& [key, node] : table) {
    const absl::Status status = Apply(path, std::string(key.str()), node, settings);
    if (!status.ok()) {
      return status;
    }
  }
  return absl::OkStatus();
}

}  // namespace lockstep::server
