#include "server/shell/config/rows.h"

#include <charconv>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "storage/status.h"

namespace lockstep::server {
namespace {

// Returns a Setting::set that replaces `field` with a list, to which add(text, &list) appends each value.
template <class List, class Add>
auto ListSetter(List Settings::*field, Add add) {
  return [=](const std::vector<std::string>& values, Settings* settings) -> absl::Status {
    List list;
    for (const std::string& value : values) {
      LOCKSTEP_RETURN_IF_ERROR(add(value, &list));
    }
    settings->*field = std::move(list);
    return absl::OkStatus();
  };
}

absl::Status AddDialed(const std::string& text, std::vector<Address>* addresses) {
  LOCKSTEP_ASSIGN_OR_RETURN(addresses->emplace_back(), ParseDialed(text));
  return absl::OkStatus();
}

absl::Status AddMember(const std::string& text, std::map<NodeId, Member>* members) {
  const std::size_t equals = text.find('=');
  if (equals == std::string::npos) {
    return absl::InvalidArgumentError(
        absl::StrCat("'", text, "' is not a member: expected ID=PEER_ADDRESS[,CLIENT_ADDRESS]"));
  }
  const absl::StatusOr<std::uint64_t> id = ParseNumber(text.substr(0, equals), 1, INT64_MAX);
  if (!id.ok()) {
    return absl::InvalidArgumentError(absl::StrCat("in '", text, "': ", id.status().message()));
  }
  const std::string addresses = text.substr(equals + 1);
  const std::size_t comma = addresses.find(',');
  LOCKSTEP_ASSIGN_OR_RETURN(const Address peer, ParseDialed(addresses.substr(0, comma)));
  Member member{peer, std::nullopt};
  if (comma != std::string::npos) {
    LOCKSTEP_ASSIGN_OR_RETURN(member.client, ParseDialed(addresses.substr(comma + 1)));
  }
  if (!members->emplace(NodeId{*id}, member).second) {
    return absl::InvalidArgumentError(absl::StrCat("node ", *id, " is listed twice"));
  }
  return absl::OkStatus();
}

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

absl::StatusOr<Address> ParseDialed(const std::string& text) {
  absl::StatusOr<Address> address = ParseAddress(text);
  if (address.ok() && address->port == 0) {
    return absl::InvalidArgumentError(
        absl::StrCat("'", text, "' is not a valid member address: its port is 0"));
  }
  return address;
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
  const auto found = absl::c_find(words, text);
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
  const auto parse = [check](const std::string& text) -> absl::StatusOr<std::string> {
    LOCKSTEP_RETURN_IF_ERROR(check(text));
    return text;
  };
  return {name, group, value_name, help, SettingKind::kText, Setter(field, parse), field};
}

Setting Listen(const char* name, const char* group, const char* unset,
               std::optional<Address> Settings::*field, const char* help) {
  const bool may_be_off = std::string(unset) == "off";
  const auto parse = [=](const std::string& text) -> absl::StatusOr<std::optional<Address>> {
    if (may_be_off && text == "off") {
      return std::nullopt;
    }
    return ParseAddress(text);
  };
  const auto show = [=](const Settings& settings) {
    return settings.*field ? (settings.*field)->ToString() : unset;
  };
  const char* const value_name = may_be_off ? "HOST:PORT|off" : "HOST:PORT";
  return {name, group, value_name, help, SettingKind::kText, Setter(field, parse), show};
}

Setting Dialed(const char* name, const char* group, std::optional<Address> Settings::*field,
               const char* help) {
  return {name, group, "HOST:PORT", help, SettingKind::kText, Setter(field, &ParseDialed)};
}

Setting DialedList(const char* name, const char* group, std::vector<Address> Settings::*field,
                   const char* help) {
  return {name, group, "HOST:PORT", help, SettingKind::kList, ListSetter(field, &AddDialed)};
}

Setting TextList(const char* name, const char* group, const char* value_name,
                 std::vector<std::string> Settings::*field, const char* help) {
  const auto add = [](const std::string& text, std::vector<std::string>* texts) {
    texts->push_back(text);
    return absl::OkStatus();
  };
  return {name, group, value_name, help, SettingKind::kList, ListSetter(field, add)};
}

Setting MemberList(const char* name, const char* group, std::map<NodeId, Member> Settings::*field,
                   const char* help) {
  const char* const value_name = "ID=PEER_ADDRESS[,CLIENT_ADDRESS]";
  return {name, group, value_name, help, SettingKind::kList, ListSetter(field, &AddMember)};
}

}  // namespace lockstep::server
