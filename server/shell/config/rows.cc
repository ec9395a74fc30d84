#include "server/shell/config/rows.h"

#include <algorithm>
#include <charconv>
#include <utility>

#include "absl/strings/str_cat.h"
#include "storage/status.h"

namespace lockstep::server {
namespace {

using ValueList = std::vector<std::string>;

absl::StatusOr<Address> ParseDialed(const std::string& text) {
  absl::StatusOr<Address> address = ParseAddress(text);
  if (address.ok() && address->port == 0) {
    return absl::InvalidArgumentError(
        absl::StrCat("'", text, "' is not a valid member address: its port is 0"));
  }
  return address;
}

absl::Status AddMember(const std::string& text, std::map<NodeId, Member>* members) {
  const std::size_t equals = text.find('=');
  if (equals == std::string::npos) {
    return absl::InvalidArgumentError(
        absl::StrCat("'", text, "' is not a member: expected ID=PEER_ADDRESS[,CLIENT_ADDRESS]"));
  }
  const absl::StatusOr<std::uint64_t> id = ParseNumber(text.substr(0, equals), 1, INT64_MAX);
  if (!id.ok()) {
    return absl::InvalidArgumentError(
        absl::StrCat("in '", text, "': ", std::string(id.status().message())));
  }
  const std::string addresses = text.substr(equals + 1);
  const std::size_t comma = addresses.find(',');
  LOCKSTEP_ASSIGN_OR_RETURN(const Address peer, ParseDialed(addresses.substr(0, comma)));
  Member member{peer, std::nullopt};
  if (comma != std::string::npos) {
    LOCKSTEP_ASSIGN_OR_RETURN(const Address client, ParseDialed(addresses.substr(comma + 1)));
    member.client = client;
  }
  if (!members->emplace(NodeId{*id}, member).second) {
    return absl::InvalidArgumentError(absl::StrCat("node ", *id, " is listed twice"));
  }
  return absl::OkStatus();
}

std::string ShowNothing(const Settings&) { return ""; }

}  // namespace

absl::StatusOr<std::uint64_t> ParseNumber(const std::string& text, std::uint64_t low,
                                          std::uint64_t high) {
  std::uint64_t number = 0;
  const char* const last = text.data() + text.size();
  const auto [end, error] = std::from_chars(text.data(), last, number);
  if (error != std::errc() || end != last || number < low || number > high) {
    return absl::InvalidArgumentError(
        absl::StrCat("'", text, "' is not a whole number from ", low, " to ", high));
  }
  return number;
}

absl::StatusOr<bool> ParseWord(const std::string& text, const Word& first, const Word& second) {
  for (const Word& word : {first, second}) {
    if (text == word.text) {
      return word.meaning;
    }
  }
  return absl::InvalidArgumentError(
      absl::StrCat("'", text, "' is neither '", first.text, "' nor '", second.text, "'"));
}

absl::StatusOr<std::size_t> ParseWordIndex(const std::string& text,
                                           const std::vector<std::string>& words) {
  const auto found = std::find(words.begin(), words.end(), text);
  if (found != words.end()) {
    return static_cast<std::size_t>(found - words.begin());
  }
  std::string list = words.front();
  for (std::size_t i = 1; i < words.size(); ++i) {
    absl::StrAppend(&list, i + 1 == words.size() ? " and " : ", ", words[i]);
  }
  return absl::InvalidArgumentError(absl::StrCat("'", text, "' is not one of ", list));
}

Setting Text(const char* name, const char* group, const char* value_name,
             absl::Status (*check)(const std::string& text), std::string Settings::*field,
             const char* help) {
  return {.name = name,
          .group = group,
          .value_name = value_name,
          .help = help,
          .kind = SettingKind::kText,
          .set = [=](const ValueList& values, Settings* settings) -> absl::Status {
            const absl::Status status = check(values.front());
            if (status.ok()) {
              settings->*field = values.front();
            }
            return status;
          },
          .show = [=](const Settings& settings) { return settings.*field; }};
}

Setting Listen(const char* name, const char* group, const char* unset,
               std::optional<Address> Settings::*field, const char* help) {
  const bool may_be_off = std::string(unset) == "off";
  return {.name = name,
          .group = group,
          .value_name = may_be_off ? "HOST:PORT|off" : "HOST:PORT",
          .help = help,
          .kind = SettingKind::kText,
          .set = [=](const ValueList& values, Settings* settings) -> absl::Status {
            if (may_be_off && values.front() == "off") {
              settings->*field = std::nullopt;
              return absl::OkStatus();
            }
            LOCKSTEP_ASSIGN_OR_RETURN(const Address address, ParseAddress(values.front()));
            settings->*field = address;
            return absl::OkStatus();
          },
          .show = [=](const Settings& settings) -> std::string {
            return settings.*field ? (settings.*field)->ToString() : unset;
          }};
}

Setting Dialed(const char* name, const char* group, std::optional<Address> Settings::*field,
               const char* help) {
  return {.name = name,
          .group = group,
          .value_name = "HOST:PORT",
          .help = help,
          .kind = SettingKind::kText,
          .set = [=](const ValueList& values, Settings* settings) -> absl::Status {
            LOCKSTEP_ASSIGN_OR_RETURN(const Address address, ParseDialed(values.front()));
            settings->*field = address;
            return absl::OkStatus();
          },
          .show = &ShowNothing};
}

Setting DialedList(const char* name, const char* group, std::vector<Address> Settings::*field,
                   const char* help) {
  return {.name = name,
          .group = group,
          .value_name = "HOST:PORT",
          .help = help,
          .kind = SettingKind::kList,
          .set = [=](const ValueList& values, Settings* settings) -> absl::Status {
            std::vector<Address> addresses;
            for (const std::string& value : values) {
              LOCKSTEP_ASSIGN_OR_RETURN(const Address address, ParseDialed(value));
              addresses.push_back(address);
            }
            settings->*field = std::move(addresses);
            return absl::OkStatus();
          },
          .show = &ShowNothing};
}

Setting MemberList(const char* name, const char* group, std::map<NodeId, Member> Settings::*field,
                   const char* help) {
  return {.name = name,
          .group = group,
          .value_name = "ID=PEER_ADDRESS[,CLIENT_ADDRESS]",
          .help = help,
          .kind = SettingKind::kList,
          .set = [=](const ValueList& values, Settings* settings) -> absl::Status {
            std::map<NodeId, Member> members;
            for (const std::string& value : values) {
              LOCKSTEP_RETURN_IF_ERROR(AddMember(value, &members));
            }
            settings->*field = std::move(members);
            return absl::OkStatus();
          },
          .show = &ShowNothing};
}

}  // namespace lockstep::server
