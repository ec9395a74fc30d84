// A visit is a short use of one feature, after which a node needs to keep nothing for the client.

#ifndef LOCKSTEP_SIM_LOAD_VISITS_H_
#define LOCKSTEP_SIM_LOAD_VISITS_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>

#include "net/transport.h"
#include "sim/load/load_client.h"

namespace lockstep::sim {

// A connection and its streams, which stay open from one visit to the next.
struct Visitor {
  LoadClient client;
  std::unique_ptr<net::CallStream> watches = nullptr;
  std::unique_ptr<net::CallStream> keep_alives = nullptr;
  std::unique_ptr<net::CallStream> observer = nullptr;
  std::string election = {};  // the one that it observes
};

inline constexpr std::size_t kVisitKinds = 10;
// The TTL of their leases and sessions.
inline constexpr std::int64_t kVisitTtlSeconds = 5;

// `number` must be unique in the run. A visit that is not `orderly` leaves it to the node to clean up. The caller must
// then destroy the visitor.
void Visit(Visitor& visitor, std::size_t kind, std::int64_t number, bool orderly);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_LOAD_VISITS_H_
