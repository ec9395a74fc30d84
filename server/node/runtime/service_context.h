// What the gRPC services of a node share.

#ifndef LOCKSTEP_SERVER_NODE_RUNTIME_SERVICE_CONTEXT_H_
#define LOCKSTEP_SERVER_NODE_RUNTIME_SERVICE_CONTEXT_H_

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "core/types.h"
#include "net/proto/cluster.pb.h"
#include "server/node/base/settings.h"
#include "server/node/runtime/peer_directory.h"
#include "server/shell/driver/driver.h"
#include "server/shell/observe/metrics.h"
#include "server/shell/peers/transport.h"

namespace lockstep::server {

// All of it outlives the services.
struct ServiceContext {
  const Settings* settings = nullptr;
  Driver* driver = nullptr;
  Metrics* metrics = nullptr;
  const PeerDirectory* directory = nullptr;
  const rpc::TlsClient* peer_tls = nullptr;  // for connections to peers; null: plaintext
  Incarnation incarnation;                   // of the node's files
  // The connections to the other members. Thread-safe.
  std::function<std::vector<PeerLinkStats>()> links;
  // Sizes of a node's files with all that belongs to them, in bytes. Thread-safe.
  std::function<std::uint64_t()> log_db_bytes;
  std::function<std::uint64_t()> state_db_bytes;
  Instant started;

  // What the data may grow to, in bytes. Unless it has a bound of its own, the disk is the only one. `disk` is of
  // now.
  std::uint64_t quota_bytes(const DiskSpace& disk) const {
    const std::uint64_t quota = settings->core.data_bytes_max;
    return quota != 0 ? quota : state_db_bytes() + disk.free_bytes;
  }
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_RUNTIME_SERVICE_CONTEXT_H_
