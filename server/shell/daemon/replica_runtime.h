// A running replica with all that it owns: the node's files, the threads that run it (the driver), and the connections
// to peers.

#ifndef LOCKSTEP_SERVER_SHELL_DAEMON_REPLICA_RUNTIME_H_
#define LOCKSTEP_SERVER_SHELL_DAEMON_REPLICA_RUNTIME_H_

#include <atomic>
#include <memory>
#include <optional>
#include <variant>
#include <vector>

#include "server/node/base/exit_codes.h"
#include "server/node/datadir/member_file.h"
#include "server/node/runtime/peer_directory.h"
#include "server/node/runtime/service_context.h"
#include "server/shell/driver/driver.h"
#include "server/shell/observe/log.h"
#include "server/shell/observe/metrics.h"
#include "server/shell/os/sqlite_disk.h"
#include "server/shell/peers/secrets.h"
#include "server/shell/peers/transport.h"
#include "server/shell/rpc/certificates.h"
#include "server/shell/rpc/node_transport.h"
#include "storage/node_store.h"

namespace lockstep::server {

class ReplicaRuntime final : private PeerSender {
 public:
  // All must outlive the runtime.
  struct Dependencies {
    const Settings& settings;
    const Certificates& certificates;
    AuthCrypto& crypto;
    NodeLog& log;
    Metrics& metrics;
    DriverObserver& observer;
  };

  // Opens the files, and creates them on a node's first start.
  static std::variant<std::unique_ptr<ReplicaRuntime>, StartFailure> Start(
      const Dependencies& dependencies);
  // REQUIRES: the driver has stopped.
  ~ReplicaRuntime() override;
  ReplicaRuntime(const ReplicaRuntime&) = delete;
  ReplicaRuntime& operator=(const ReplicaRuntime&) = delete;

  Driver& driver() { return *driver_; }
  PeerTransport& transport() { return transport_; }
  PeerSecrets& secrets() { return *secrets_; }
  const ServiceContext& context() const { return context_; }

  // Finishes requests and stores the applied state for up to `timeout`, then joins the threads. Returns whether all
  // work was completed. Unless `timeout` is 0, records the applied index for the next start.
  bool Stop(Duration timeout);

 private:
  ReplicaRuntime(const Dependencies& dependencies, std::unique_ptr<DirectoryLock> wal_lock,
                 storage::NodeStore store, Replica replica, std::shared_ptr<PeerSecrets> secrets);
  PeerTransportOptions TransportOptions(const OutgoingTls& tls, const Replica& replica);

  void Send(std::vector<raft::Message> messages) override { transport_.Send(std::move(messages)); }
  void SetMembership(const raft::Membership& membership) override;

  const Settings& settings_;
  NodeLog& log_;
  Metrics& metrics_;
  const std::unique_ptr<DirectoryLock> wal_lock_;
  storage::NodeStore store_;
  SqliteDisk disk_;
  MemberFileKeeper member_file_;
  PeerDirectory directory_;
  std::atomic<Driver*> started_driver_ = nullptr;  // for the transport's threads
  const std::shared_ptr<PeerSecrets> secrets_;
  PeerTransport transport_;
  ProvingTransport peer_calls_;
  rpc::NodeTransport client_calls_;
  std::unique_ptr<Driver> driver_;
  ServiceContext context_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_DAEMON_REPLICA_RUNTIME_H_
