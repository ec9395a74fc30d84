// Where clients reach a member, as the cluster's list of members holds it (raft::Member::client_address).
//
// A member that was started with Lockstep's flags has its address there: HOST:PORT. One that was started
// with etcd's flags has a name and any number of URLs, and has NAME=URL,URL there.

#ifndef LOCKSTEP_SERVER_NODE_BASE_CONTACT_H_
#define LOCKSTEP_SERVER_NODE_BASE_CONTACT_H_

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/node/base/address.h"

namespace lockstep::server {

struct Contact {
  std::string name;               // empty: it has none
  std::vector<std::string> urls;  // none until the member has said where it is reached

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
// InvalidArgument quotes `text` and says what is wrong with it.
absl::StatusOr<Url> ParseUrl(std::string_view text);
// The same, or a Unix socket.
absl::StatusOr<Url> ParseClientUrl(std::string_view text);

// A member has one peer address. Of several URLs, all members choose this one: the lowest as text.
// REQUIRES: there is one.
const Url& ChoosePeerUrl(const std::vector<Url>& urls);

// What the list is to hold. REQUIRES: the name is not empty, and has no '=' and no ','.
std::string ToText(const Contact& contact);
// Nullopt for the address of a member that was started with Lockstep's flags.
std::optional<Contact> ParseContact(std::string_view client_address);

// HOST:PORT of what the list holds, of the first URL if there are several; empty if there is none.
std::string ClientAddressIn(const std::string& client_address);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_BASE_CONTACT_H_
