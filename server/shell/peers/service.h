// The receiving half of a node's connections to its peers: decodes and checks what arrives and
// hands it on. The sending half is server/shell/peers/transport.h.
//
// A message that is mangled, of another cluster or for another node is counted and dropped; the
// messages around it and the stream live on. A stream whose batches cannot be read ends with
// INVALID_ARGUMENT. Nothing that arrives can do more than that.

#ifndef LOCKSTEP_SERVER_SHELL_PEERS_SERVICE_H_
#define LOCKSTEP_SERVER_SHELL_PEERS_SERVICE_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

#include "core/raft/message.h"
#include "core/types.h"
#include "net/introduction.h"
#include "server/node/rpc/call.h"
#include "server/shell/rpc/port.h"

namespace lockstep::server {

struct PeerServiceStats {
  std::uint64_t streams = 0;  // open now
  // Since the start.
  std::uint64_t delivered = 0;
  std::uint64_t mangled = 0;
  std::uint64_t foreign = 0;                            // of another cluster, or for another node
  std::map<NodeId, std::uint64_t> received_bytes = {};  // by the ID that the sender claims
};

// Belongs to the thread of the port that has its method, but for what is said to be for any thread.
class PeerService {
 public:
  // Takes the messages that have come in one turn of the port. Those of one stream are in order.
  using Sink = std::function<void(std::vector<raft::Message> messages)>;

  // Told of each stream whose sender has said who it is (net/introduction.h): when it opens, and
  // once more when it has ended.
  using Acquaintance = std::function<void(const net::PeerAddress& peer, bool here)>;

  // Says on each stream that it is `self`, with the files of `incarnation` (0: not told).
  PeerService(
      ClusterId cluster, NodeId self, Sink sink,
      Acquaintance acquaintance = [](const net::PeerAddress&, bool) {},
      Incarnation incarnation = {});

  // The service's method, which may be called for as long as this lives.
  void AddTo(rpc::Methods* methods);

  // Gives the sink what has come since the last time.
  void Flush();

  // Refuses new streams, for the moments until its port stops. Any thread.
  void Refuse() { refuses_ = true; }

  // Any thread.
  PeerServiceStats stats() const;
  // What was wrong with the last message that was dropped, with its sender's address; empty if none
  // was. Any thread.
  std::string last_rejection() const;

 private:
  class Stream;

  void CountReceived(NodeId sender, std::size_t bytes);
  void Receive(const std::string& sender, std::string_view bytes);
  void Reject(const std::string& sender, std::string_view why);

  const net::Answerer self_;
  const Sink sink_;
  const Acquaintance acquaintance_;
  std::vector<raft::Message> gathered_;

  std::atomic<bool> refuses_ = false;
  std::atomic<std::uint64_t> streams_ = 0;
  std::atomic<std::uint64_t> delivered_ = 0;
  std::atomic<std::uint64_t> mangled_ = 0;
  std::atomic<std::uint64_t> foreign_ = 0;
  mutable std::mutex mutex_;
  std::string last_rejection_;                      // guarded by mutex_
  std::map<NodeId, std::uint64_t> received_bytes_;  // guarded by mutex_
};

// What a port for peers needs besides its methods: whole snapshots fit in a message, and a peer
// that was cut off, which says no goodbye, is noticed after some election timeouts.
rpc::PortOptions PeerPortOptions(Duration election_timeout);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_PEERS_SERVICE_H_
