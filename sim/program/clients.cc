#include "sim/program/clients.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"

namespace lockstep::sim {

void ProgramClients::Link(std::uint64_t connection, std::int64_t lease) {
  if (lease == 0) {
    return;
  }
  const std::uint64_t first = Representative(lease_users_.emplace(lease, connection).first->second);
  if (const std::uint64_t own = Representative(connection); own != first) {
    parents_[std::max(own, first)] = std::min(own, first);
  }
}

std::uint64_t ProgramClients::Representative(std::uint64_t connection) const {
  while (parents_.contains(connection)) {
    connection = parents_.at(connection);
  }
  return connection;
}

bool ProgramClients::UsesLease(std::uint64_t connection, LeaseId lease) const {
  const auto user = lease_users_.find(static_cast<std::int64_t>(lease.value));
  return user != lease_users_.end() && Representative(user->second) == Representative(connection);
}

std::uint64_t ProgramClients::ClientOf(std::uint64_t connection) const {
  return requests_.at(connection) == 1 ? 0 : Representative(connection);
}

std::string ProgramClients::NameOf(std::uint64_t connection) const {
  std::uint64_t number = 0;
  for (const std::vector<std::uint64_t>& connections : Connections()) {
    ++number;
    if (std::ranges::binary_search(connections, connection)) {
      return absl::StrCat("client ", number);
    }
  }
  return "client 0";
}

std::vector<std::vector<std::uint64_t>> ProgramClients::Connections() const {
  std::map<std::uint64_t, std::vector<std::uint64_t>> by_client;
  for (const auto& [connection, count] : requests_) {
    by_client[ClientOf(connection)].push_back(connection);
  }
  by_client.erase(0);
  std::vector<std::vector<std::uint64_t>> clients;
  clients.reserve(by_client.size());
  for (auto& [first, connections] : by_client) {
    clients.push_back(std::move(connections));
  }
  return clients;
}

}  // namespace lockstep::sim
