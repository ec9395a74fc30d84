// The dependencies and thresholds that a node's gRPC services share.

#ifndef LOCKSTEP_SERVER_NODE_RUNTIME_SERVICE_CONTEXT_H_
#define LOCKSTEP_SERVER_NODE_RUNTIME_SERVICE_CONTEXT_H_

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/types.h"
#include "net/environment.h"
#include "net/proto/cluster.pb.h"
#include "net/transport.h"
#include "server/node/base/auth_crypto.h"
#include "server/node/base/event_log.h"
#include "server/node/base/file_system.h"
#include "server/node/base/settings.h"
#include "server/node/datadir/directory.h"
#include "server/node/rpc/method_table.h"
#include "server/node/runtime/dispatcher.h"
#include "server/node/runtime/peer_directory.h"

namespace lockstep::server {

class TlsInspector;

// The distinct labels in the table of methods.
struct MethodLabels {
  constexpr MethodLabels() {
    for (const methods::Row* const row : methods::kAll) {
      const auto is_same = [row](std::string_view label) { return label == row->label; };
      if (row->label != methods::kNoLabel &&
          std::none_of(labels.begin(), labels.begin() + size, is_same)) {
        labels.at(size++) = row->label;
      }
    }
  }

  std::array<const char*, std::size(methods::kAll)> labels = {};
  std::size_t size = 0;
};
inline constexpr MethodLabels kMethodLabels;

// The `method` label of the request metrics. Several RPCs may share one.
class Method {
 public:
  static constexpr std::span<const char* const> kLabels{kMethodLabels.labels.data(),
                                                        kMethodLabels.size};

  // REQUIRES: `label` is in kLabels.
  constexpr Method(const char* label) {  // NOLINT(google-explicit-constructor)
    while (kMethodLabels.labels.at(index_) != std::string_view(label)) {
      ++index_;
    }
  }

  std::size_t index() const { return index_; }
  friend bool operator==(Method, Method) = default;

 private:
  std::size_t index_ = 0;
};

// Records request metrics. Thread-safe. Does not block.
class RequestMetrics {
 public:
  virtual ~RequestMetrics() = default;

  virtual void CountRequest(Method method, absl::StatusCode code, Duration took) = 0;
  virtual void CountRead(ReadPath path) = 0;
  virtual void CountPhases(const RequestRecord& request) = 0;
  // `number` may be negative.
  virtual void AddWatches(std::int64_t number) = 0;
  virtual void AddWatchStreams(std::int64_t number) = 0;
};

// etcd's allowance for gRPC overhead, on top of the request size limit.
inline constexpr std::size_t kRequestOverheadBytes = 512 << 10;

// Sizes and durations without a setting of their own. The simulator generates tiny values.
struct ServiceThresholds {
  // An etcd request fails once it has waited this long for a leader, other members or a disk.
  Duration request_timeout = Seconds(7);
  // The TTL of a lock or campaign that names no lease.
  Duration default_lock_ttl = Seconds(60);
  // A large response is encoded in pieces of this size, plus at most one key or event.
  std::size_t encoded_piece_bytes = 64 << 10;
  // The size of a watch fragment, for clients that accept fragments.
  std::size_t watch_fragment_bytes = 2 << 20;
  // A larger watch response is split between revisions. gRPC clients accept 4 MiB by default.
  std::size_t watch_response_bytes = 2 << 20;
  // Keys and bytes that a scan reads in one step. More would delay other requests, and many clients
  // accept no message of more than 4 MiB.
  std::uint64_t scan_first_keys = 10;  // in the first step; doubles up to scan_keys
  std::uint64_t scan_keys = 1024;
  std::uint64_t scan_bytes = 1 << 20;
  // A range that needs more memory is streamed. If 0, only a range that exceeds the response limit is.
  std::uint64_t streamed_range_bytes = 0;
  // Keys and versions that Inspect.GetUsage visits in one step. Smaller, more frequent steps delay writes more.
  std::uint64_t usage_step_units = 2048;
  // The maximum of renewals in flight per keep-alive stream. Later ones wait.
  std::size_t renewals_in_flight = 500;
  // Snapshot bytes per message, as in etcd.
  std::size_t snapshot_message_bytes = 32 << 10;
  // A snapshot's call fails if its stream does not become writable for this long.
  Duration snapshot_send_timeout = Seconds(60);
  // How often readiness and free disk space are checked, unless the node is healthy and idle.
  Duration health_interval = Milliseconds(100);
  // The number of concurrent password hashes, and the capacity of their queue.
  std::size_t password_tasks = 1;
  std::size_t queued_passwords_max = 10'000;
  // Each gRPC server (client port, peer port) caches this many tokens, so that it need not verify them for each
  // request.
  std::size_t cached_tokens_max = 50'000;
  // A standby proposes its source's changes in entries of about this size.
  std::size_t standby_entry_bytes = 256 << 10;
  // Changes that it has received wait in memory up to this size, and beyond it in a file.
  std::size_t standby_buffer_bytes = 2 << 20;
  // Keys in one step of a comparison with the other cluster, and in one visit to the core thread.
  std::size_t standby_page_keys = 1024;
};

// How a member reaches the cluster that it follows or replays to.
struct RemoteAccess {
  std::shared_ptr<net::StreamingTransport> transport;
  std::string user = {};  // empty: no login
  std::string password = {};
};

// All objects that this points to outlive the services.
struct ServiceContext {
  const Settings* settings = nullptr;
  ServiceThresholds thresholds;
  net::Environment* environment = nullptr;
  FileSystem* files = nullptr;
  Dispatcher* dispatcher = nullptr;
  RequestMetrics* metrics = nullptr;
  PeerDirectory* directory = nullptr;        // the addresses of other nodes
  net::Transport* peer_transport = nullptr;  // for calls to other members
  // For Status requests to client ports, which may have other TLS settings.
  net::Transport* client_transport = nullptr;
  AuthCrypto* crypto = nullptr;
  bool verifies_peers = false;  // the peer port requires a member's certificate
  // Returns the peer secrets, or "" while a member may run a release without them. Thread-safe; may be null.
  std::function<std::string()> required_peer_secrets = nullptr;
  Incarnation incarnation;  // identifies the node's data directory
  std::optional<std::string> log_link_target = std::nullopt;  // the log file in wal-dir, if set
  // The connections to the other members. Thread-safe.
  std::function<std::vector<PeerLinkStats>()> links;
  Instant started;
  EventLog* log = nullptr;
  // The state of each certificate file. Thread-safe; may be null.
  std::function<std::vector<v1::CertificateExpiry>()> certificates = nullptr;
  // See StateStore::PinValueFiles().
  std::function<std::shared_ptr<void>()> pin_value_files = nullptr;
  // Reads the settings' credential files anew. Thread-safe.
  std::function<absl::StatusOr<RemoteAccess>(const std::vector<std::string>& addresses,
                                             bool uses_tls)>
      remote_access = nullptr;
  // Whether anything listens at HOST:PORT. Thread-safe.
  std::function<bool(const std::string& address, Duration timeout)> accepts_connections = nullptr;
  std::shared_ptr<const TlsInspector> tls_inspector = nullptr;  // null if no port can have TLS

  Instant Now() const { return environment->Now(); }

  // Whether the member has had no leader for longer than an election or a restart explains. The bound is etcd's.
  bool HasLostLeader() const {
    return dispatcher->TimeWithoutLeader() >= settings->core.raft.election_timeout * 3;
  }

  // Sizes of the node's databases with their companion files, such as SQLite's -wal.
  std::uint64_t log_db_bytes() const {
    return DatabaseBytes(*files, settings->data_dir + "/log.db") +
           (log_link_target ? files->Stat(*log_link_target).value_or(FileInfo()).size : 0);
  }
  std::uint64_t state_db_bytes() const {
    return DatabaseBytes(*files, settings->data_dir + "/state.db") + dispatcher->value_file_bytes();
  }
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_RUNTIME_SERVICE_CONTEXT_H_
