// What the gRPC services of a node share.

#ifndef LOCKSTEP_SERVER_NODE_RUNTIME_SERVICE_CONTEXT_H_
#define LOCKSTEP_SERVER_NODE_RUNTIME_SERVICE_CONTEXT_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/types.h"
#include "net/environment.h"
#include "net/transport.h"
#include "server/node/base/auth_crypto.h"
#include "server/node/base/event_log.h"
#include "server/node/base/file_system.h"
#include "server/node/base/settings.h"
#include "server/node/datadir/directory.h"
#include "server/node/runtime/dispatcher.h"
#include "server/node/runtime/peer_directory.h"
#include "server/node/runtime/peer_links.h"
#include "server/node/runtime/request_metrics.h"

namespace lockstep::server {

// What etcd allows for gRPC beyond the size of a request.
inline constexpr std::size_t kRequestOverheadBytes = 512 << 10;

// Sizes and times that no setting of their own changes. The simulator draws tiny ones.
struct ServiceThresholds {
  // An etcd request that is stuck fails after this long: see Dispatcher::ClientRequest::stuck_timeout.
  Duration request_timeout = Seconds(7);
  // The TTL of a lock or campaign that names no lease.
  Duration default_lock_ttl = Seconds(60);
  // Of a large response, encoded at a time, until one more key or event is added.
  std::size_t encoded_piece_bytes = 64 << 10;
  // Of a watch response, for a client that accepts fragments.
  std::size_t watch_fragment_bytes = 2 << 20;
  // Of one with several revisions. gRPC clients accept 4 MiB by default.
  std::size_t watch_response_bytes = 2 << 20;
  // Keys and bytes that a scan reads in one step. More would delay other requests, and many clients
  // accept no message of more than 4 MiB.
  std::uint64_t scan_first_keys = 10;
  std::uint64_t scan_keys = 1024;
  std::uint64_t scan_bytes = 1 << 20;
  // A range that would take more memory is streamed. 0: only one that exceeds the limit of a response.
  std::uint64_t streamed_range_bytes = 0;
  // Renewals of one keep-alive stream that are in flight. Later ones wait.
  std::size_t renewals_in_flight = 500;
  // Of a snapshot in one message, as etcd sends it.
  std::size_t snapshot_message_bytes = 32 << 10;
  // How often readiness and free disk space are checked.
  Duration health_interval = Milliseconds(100);
  // How often history is compacted to Settings::history_revisions_max.
  Duration compaction_interval = Seconds(60);
  // Passwords that are hashed at a time, and that may wait for it.
  std::size_t password_tasks = 1;
  std::size_t queued_passwords_max = 10'000;
  // Tokens that a port remembers, so that it need not verify them for each request.
  std::size_t cached_tokens_max = 50'000;
};

// All of it outlives the services.
struct ServiceContext {
  const Settings* settings = nullptr;
  ServiceThresholds thresholds;
  net::Environment* environment = nullptr;
  FileSystem* files = nullptr;
  Dispatcher* dispatcher = nullptr;
  RequestMetrics* metrics = nullptr;
  PeerDirectory* directory = nullptr;
  net::Transport* peer_transport = nullptr;  // for calls to other members
  // For Status requests to client ports, which may have other TLS settings.
  net::Transport* client_transport = nullptr;
  AuthCrypto* crypto = nullptr;
  bool verifies_peers = false;  // whoever reaches the peer port has shown a member's certificate
  Incarnation incarnation;      // of the node's files
  std::optional<std::string> log_link_target = std::nullopt;  // the log's entries, with wal-dir
  // The connections to the other members. Thread-safe.
  std::function<std::vector<PeerLinkStats>()> links;
  Instant started;
  EventLog* log = nullptr;
  // Seconds until each certificate expires, by the setting that names its file. Thread-safe; may be null.
  std::function<std::map<std::string, std::int64_t>()> certificate_expiries = nullptr;

  Instant Now() const { return environment->Now(); }

  // Sizes of the node's databases with their companion files.
  std::uint64_t log_db_bytes() const {
    return DatabaseBytes(*files, settings->data_dir + "/log.db") +
           (log_link_target ? files->Stat(*log_link_target).value_or(FileInfo()).size : 0);
  }
  std::uint64_t state_db_bytes() const {
    return DatabaseBytes(*files, settings->data_dir + "/state.db");
  }
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_RUNTIME_SERVICE_CONTEXT_H_
