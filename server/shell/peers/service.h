// The receiving half of the peer transport: decodes, validates and delivers Raft messages. The sending half is
// server/shell/peers/transport.h.
//
// A message that is malformed, from another cluster or for another node is counted and dropped, and the stream
// continues. A malformed batch ends its stream with INVALID_ARGUMENT, and a message of a sender that is not admitted
// with UNAUTHENTICATED.

#ifndef LOCKSTEP_SERVER_SHELL_PEERS_SERVICE_H_
#define LOCKSTEP_SERVER_SHELL_PEERS_SERVICE_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "core/raft/message.h"
#include "core/types.h"
#include "net/introduction.h"
#include "net/shell/mutex.h"
#include "server/node/rpc/call.h"
#include "server/shell/rpc/port.h"

namespace lockstep::server {

struct PeerServiceStats {
  std::uint64_t streams = 0;  // open now
  // Totals since the start.
  std::uint64_t delivered = 0;
  std::uint64_t malformed = 0;
  std::uint64_t foreign = 0;                            // of a non-member, or for another node
  std::map<NodeId, std::uint64_t> received_bytes = {};  // by the ID that the sender claims
};

// Belongs to the peer port's I/O thread, except for the functions marked thread-safe.
class PeerService {
 public:
  // Receives the messages of one iteration of the port's event loop, in order within each stream.
  using Sink = std::function<void(std::vector<raft::Message> messages)>;

  // Called when a stream opens and when it closes, if its sender has identified itself (net/introduction.h).
  using OnPresence = std::function<void(const net::PeerAddress& peer, bool is_connected)>;

  // Identifies this node on each stream by `self` and `incarnation` (0: omitted).
  PeerService(
      ClusterId cluster, NodeId self, Sink sink,
      OnPresence on_presence = [](const net::PeerAddress&, bool) {}, Incarnation incarnation = {});

  // Returns the function that says whether the sender of a new stream is admitted at present.
  using Admission = std::function<std::function<bool()>(const rpc::Client& client)>;

  // Registers the service's method, which must not be called after this object is destroyed. A null `admission` admits
  // every sender.
  void AddTo(rpc::Methods* methods, Admission admission = nullptr);

  // Passes the messages received since the last call to the sink, and those of senders that were admitted meanwhile.
  void Flush();

  // Refuses new streams during shutdown. Thread-safe.
  void Refuse() { refuses_ = true; }

  // Thread-safe.
  PeerServiceStats stats() const;
  // Returns the sender's address and the reason for the last dropped message, or "". Thread-safe.
  std::string last_rejection() const;

 private:
  class Stream;

  void CountReceived(NodeId sender, std::size_t bytes);
  // Returns false if the message is dropped only because its sender is not admitted.
  bool Receive(const std::string& sender, std::string_view bytes, bool is_admitted);
  void Reject(const std::string& sender, std::string_view why);

  const net::Answerer self_;
  const Sink sink_;
  const OnPresence on_presence_;
  std::vector<raft::Message> pending_;
  std::list<Stream*> unadmitted_;  // the streams whose senders have never been admitted

  std::atomic<bool> refuses_ = false;
  std::atomic<std::uint64_t> streams_ = 0;
  std::atomic<std::uint64_t> delivered_ = 0;
  std::atomic<std::uint64_t> malformed_ = 0;
  std::atomic<std::uint64_t> foreign_ = 0;
  mutable net::Mutex mutex_;
  std::string last_rejection_ ABSL_GUARDED_BY(mutex_);
  std::map<NodeId, std::uint64_t> received_bytes_ ABSL_GUARDED_BY(mutex_);
};

// Returns the peer port's options, without methods. A whole snapshot fits in a message, and keepalives detect a
// partitioned peer within several election timeouts.
rpc::PortOptions PeerPortOptions(Duration election_timeout);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_PEERS_SERVICE_H_
