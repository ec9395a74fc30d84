#include "server/shell/config/etcd/values.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "core/assert.h"
#include "core/base/parsing.h"
#include "server/shell/config/etcd/flags.h"

namespace lockstep::server::etcd {
namespace {

constexpr char kVariablePrefix[] = "ETCD_";

}  // namespace

absl::Status Values::Set(std::string_view name, const std::string& text) {
  const Flag* const flag = FindFlag(name);
  if (flag == nullptr) {
    return absl::InvalidArgumentError("unknown flag");
  }
  std::string value = text;
  if (flag->is_switch()) {
    // Go also takes the first letter.
    const std::string word = LowerCase(text);
    const std::optional<bool> on =
        word == "t" || word == "f" ? std::optional(word == "t") : ParseSwitch(text);
    if (!on) {
      return absl::InvalidArgumentError(absl::StrCat("'", text, "' is neither true nor false"));
    }
    value = *on ? "true" : "false";
  }
  given_[flag->name] = std::move(value);
  return absl::OkStatus();
}

bool Values::Contradicts(std::string_view name, const std::string& text) const {
  const Flag& flag = *FindFlag(name);
  if (!IsGiven(flag.name)) {
    return false;
  }
  if (ListensWithTls(flag.name, text) && !ListensWithTls(flag.name, Get(flag.name))) {
    return true;
  }
  return flag.is_security() &&
         (flag.is_switch() ? ParseSwitch(text) != IsOn(flag.name) : text != Get(flag.name));
}

bool Values::IsGiven(std::string_view flag) const { return given_.find(flag) != given_.end(); }

std::string Values::Get(std::string_view name) const {
  if (const auto given = given_.find(name); given != given_.end()) {
    return given->second;
  }
  const Flag* const flag = FindFlag(name);
  CORE_ASSERT(flag != nullptr);
  return flag->default_value;
}

absl::StatusOr<Values> ReadFlags(const std::vector<std::string>& arguments) {
  Values values;
  for (std::size_t i = 0; i < arguments.size(); ++i) {
    const std::string& argument = arguments[i];
    const std::size_t dashes = argument.starts_with("--") ? 2 : argument.starts_with("-") ? 1 : 0;
    if (dashes == 0 || argument.size() == dashes) {
      return absl::InvalidArgumentError(absl::StrCat("'", argument, "' is not a flag"));
    }
    const std::size_t equals = argument.find('=');
    std::string name = argument.substr(dashes, equals - dashes);
    if (name == "h") {
      name = "help";
    }
    const Flag* const flag = FindFlag(name);
    if (flag == nullptr) {
      return absl::InvalidArgumentError(absl::StrCat("unknown flag --", name));
    }
    std::string value = "true";
    if (equals != std::string::npos) {
      value = argument.substr(equals + 1);
    } else if (!flag->is_switch()) {
      if (++i == arguments.size()) {
        return absl::InvalidArgumentError(absl::StrCat("--", name, ": the value is missing"));
      }
      value = arguments[i];
      // With an unset shell variable, `--name $NAME --client-cert-auth` would lose the second flag.
      if (const Flag* const next =
              value.starts_with("--") ? FindFlag(value.substr(2, value.find('=') - 2)) : nullptr;
          next != nullptr && next->is_security()) {
        return absl::InvalidArgumentError(
            absl::StrCat("--", name, ": the value is missing before --", next->name));
      }
    }
    if (value.empty() && values.Contradicts(name, value)) {
      return absl::InvalidArgumentError(
          absl::StrCat("--", name, ": given twice, and the empty value would disable it"));
    }
    if (const absl::Status status = values.Set(name, value); !status.ok()) {
      return absl::InvalidArgumentError(absl::StrCat("--", name, ": ", status.message()));
    }
  }
  return values;
}

absl::Status AddVariables(const std::vector<std::string>& environment, Values* values) {
  std::vector<std::pair<std::string, std::string>>
      obsolete;  // a variable, and the flag that replaces it
  for (const std::string& variable : environment) {
    const std::size_t equals = variable.find('=');
    const std::string name = variable.substr(0, equals);
    if (!name.starts_with(kVariablePrefix) || equals == std::string::npos ||
        equals + 1 == variable.size() || name == "ETCD_UNSUPPORTED_ARCH") {
      continue;
    }
    std::string flag = LowerCase(std::string_view(name).substr(sizeof(kVariablePrefix) - 1));
    std::replace(flag.begin(), flag.end(), '_', '-');
    if (flag == "ca-file" || flag == "peer-ca-file") {
      obsolete.emplace_back(name, flag == "ca-file" ? "trusted-ca-file" : "peer-trusted-ca-file");
    }
    const Flag* const known = FindFlag(flag);
    if (known == nullptr || std::string_view(known->name) == "version" ||
        std::string_view(known->name) == "help" ||
        std::string_view(known->name) == "check-config") {
      values->notes.push_back(absl::StrCat("unrecognized environment variable ", name));
    } else if (values->Contradicts(flag, variable.substr(equals + 1))) {
      return absl::InvalidArgumentError(
          absl::StrCat(name, " conflicts with --", known->name, ": remove one of them"));
    } else if (values->IsGiven(known->name)) {
      values->notes.push_back(absl::StrCat(name, " has no effect: --", known->name, " is given"));
    } else if (const absl::Status status = values->Set(flag, variable.substr(equals + 1));
               !status.ok()) {
      return absl::InvalidArgumentError(absl::StrCat(name, ": ", status.message()));
    }
  }
  for (const auto& [name, flag] : obsolete) {
    if (values->Get(flag).empty()) {
      return absl::InvalidArgumentError(
          absl::StrCat(name, " would be ignored: use --", flag, " or its variable"));
    }
  }
  return absl::OkStatus();
}

}  // namespace lockstep::server::etcd
