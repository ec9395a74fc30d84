#include "server/node/base/contact.h"

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"

namespace lockstep::server {
namespace {

constexpr char kPlain[] = "http://";
constexpr char kEncrypted[] = "https://";

}  // namespace

std::string Url::ToString() const {
  if (!socket_path.empty()) {
    return absl::StrCat(is_encrypted ? "unixs://" : "unix://", socket_path);
  }
  return absl::StrCat(is_encrypted ? kEncrypted : kPlain, address.ToString());
}

absl::StatusOr<Url> ParseUrl(std::string_view text) {
  Url url;
  url.is_encrypted = text.starts_with(kEncrypted);
  if (!url.is_encrypted && !text.starts_with(kPlain)) {
    const bool is_socket = text.starts_with("unix://") || text.starts_with("unixs://");
    return absl::InvalidArgumentError(
        absl::StrCat("'", std::string(text), "' ",
                     is_socket ? "is a Unix socket, but members communicate only over TCP"
                               : "does not begin with http:// or https://"));
  }
  const std::string_view rest =
      text.substr(url.is_encrypted ? sizeof(kEncrypted) - 1 : sizeof(kPlain) - 1);
  const absl::StatusOr<Address> address = ParseAddress(rest);
  if (!address.ok()) {
    return absl::InvalidArgumentError(
        absl::StrCat("'", std::string(text), "' is not of the form http://HOST:PORT"));
  }
  url.address = *address;
  return url;
}

absl::StatusOr<Url> ParseClientUrl(std::string_view text) {
  for (const std::string_view scheme : {"unix://", "unixs://"}) {
    if (text.starts_with(scheme) && text.size() > scheme.size()) {
      return Url{.is_encrypted = scheme == "unixs://",
                 .address = {},
                 .socket_path = std::string(text.substr(scheme.size()))};
    }
  }
  return ParseUrl(text);
}

const Url& ChoosePeerUrl(const std::vector<Url>& urls) {
  return *absl::c_min_element(
      urls, [](const Url& a, const Url& b) { return a.address.ToString() < b.address.ToString(); });
}

std::string ToText(const Contact& contact) {
  return absl::StrCat(contact.name, "=", absl::StrJoin(contact.urls, ","));
}

std::optional<Contact> ParseContact(std::string_view client_address) {
  const std::size_t equals = client_address.find('=');
  if (equals == std::string_view::npos) {
    return std::nullopt;
  }
  Contact contact{.name = std::string(client_address.substr(0, equals)), .urls = {}};
  const std::string list(client_address.substr(equals + 1));
  if (!list.empty()) {
    contact.urls = absl::StrSplit(list, ',');
  }
  return contact;
}

std::string ClientAddressIn(const std::string& client_address) {
  const std::optional<Contact> contact = ParseContact(client_address);
  if (!contact) {
    return client_address;
  }
  for (const std::string& text : contact->urls) {
    if (const absl::StatusOr<Url> url = ParseUrl(text); url.ok()) {
      return url->address.ToString();
    }
  }
  return "";
}

}  // namespace lockstep::server
