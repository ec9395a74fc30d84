// Guesses which connections of an external program belong to one client.

#ifndef LOCKSTEP_SIM_PROGRAM_CLIENTS_H_
#define LOCKSTEP_SIM_PROGRAM_CLIENTS_H_

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "core/kv/types.h"

namespace lockstep::sim {

// Connections that name the same lease are one client. So are all connections with only one request, which a client of
// HTTP/1.1 may open for each call.
class ProgramClients {
 public:
  void CountRequest(std::uint64_t connection) { ++requests_[connection]; }
  // Records that `connection` has named `lease`, unless that is 0.
  void Link(std::uint64_t connection, std::int64_t lease);

  bool UsesLease(std::uint64_t connection, LeaseId lease) const;
  // Returns the client's first connection, or 0 for a connection with one request. Later requests may change it.
  // REQUIRES, for these two: CountRequest(connection) was called.
  std::uint64_t ClientOf(std::uint64_t connection) const;
  // Returns a name such as "client 3". Takes time in proportion to all connections.
  std::string NameOf(std::uint64_t connection) const;
  // Returns the connections of the clients 1, 2 and so on.
  std::vector<std::vector<std::uint64_t>> Connections() const;

 private:
  std::uint64_t Representative(std::uint64_t connection) const;

  std::map<std::uint64_t, std::uint64_t> requests_;    // their number, by connection
  std::map<std::uint64_t, std::uint64_t> parents_;     // a union-find forest of connections
  std::map<std::int64_t, std::uint64_t> lease_users_;  // the first connection that named each
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_PROGRAM_CLIENTS_H_
