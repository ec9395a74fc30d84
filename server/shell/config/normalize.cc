#include "server/shell/config/normalize.h"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string_view>

#include "core/base/parsing.h"

namespace lockstep::server {
namespace {

std::string WithoutBlanks(std::string text) {
  text.erase(std::remove_if(text.begin(), text.end(), [](char c) { return c == ' ' || c == '\t'; }),
             text.end());
  return text;
}

// Returns `amount` / `unit` if that is a whole number, or else `text`.
std::string InUnits(std::optional<std::uint64_t> amount, std::uint64_t unit,
                    const std::string& text) {
  return amount && *amount % unit == 0 ? std::to_string(*amount / unit) : text;
}

}  // namespace

std::string NormalizeValue(const Setting& setting, const std::string& text) {
  const std::string_view form = setting.value_name;
  if (form == "MILLISECONDS") {
    const std::optional<Duration> time = ParseDuration(text, Milliseconds(1));
    return time ? InUnits(static_cast<std::uint64_t>(time->ns), 1'000'000, text) : text;
  }
  if (form == "BYTES") {
    return InUnits(ParseBytes(text), 1, text);
  }
  if (form == "MIB") {
    return InUnits(ParseBytes(text, 1 << 20), 1 << 20, text);
  }
  if (form == "on|off") {
    const std::optional<bool> on = ParseSwitch(text);
    return on ? (*on ? "on" : "off") : text;
  }
  if (form == "LEVEL") {
    const std::string level = LowerCase(text);
    return level == "warn" ? "warning" : level;
  }
  if (form == "FORMAT" || form == "new|existing" || form == "voter|learner") {
    return LowerCase(text);
  }
  if (form.find("HOST:PORT") != std::string_view::npos ||
      form.find("ADDRESS") != std::string_view::npos) {
    const std::string address = WithoutBlanks(text);
    return LowerCase(address) == "off" ? "off" : address;
  }
  return text;
}

}  // namespace lockstep::server
