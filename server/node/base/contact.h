// Parses URLs, and a member's name and client URLs as the member list stores them (raft::Member::client_address).
//
// The field is HOST:PORT for a member that was started with Lockstep's flags, and NAME=URL,URL, with any number of
// URLs, for one that was started in etcd mode.

#ifndef LOCKSTEP_SERVER_NODE_BASE_CONTACT_H_
#define LOCKSTEP_SERVER_NODE_BASE_CONTACT_H_

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/node/base/address.h"

namespace lockstep::server {

struct Contact {
  std::string name;               // may be empty
  std::vector<std::string> urls;  // empty until the member has published them

  friend bool operator==(const Contact&, const Contact&) = default;
};

// A URL of the form http://HOST:PORT or https://HOST:PORT.
struct Url {
  bool is_encrypted = false;
  Address address;
  std::string socket_path = {};  // of unix://PATH or unixs://PATH, in place of the address

  std::string ToString() const;
  friend bool operator==(const Url&, const Url&) = default;
};
// Returns InvalidArgument, with `text` and the reason, if the URL is malformed.
absl::StatusOr<Url> ParseUrl(std::string_view text);
// Like ParseUrl(), but also accepts a Unix socket.
absl::StatusOr<Url> ParseClientUrl(std::string_view text);

// Returns the URL whose address is lowest as text, so that all members choose the same peer address.
// REQUIRES: `urls` is not empty.
const Url& ChoosePeerUrl(const std::vector<Url>& urls);

// Returns NAME=URL,URL. REQUIRES: the name is not empty, and has no '=' and no ','.
std::string ToText(const Contact& contact);
// Returns nullopt for the address of a member that was started with Lockstep's flags.
std::optional<Contact> ParseContact(std::string_view client_address);

// Returns HOST:PORT from either form of the field, using the first TCP URL. The result is empty if there is none.
std::string ClientAddressIn(const std::string& client_address);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_BASE_CONTACT_H_
