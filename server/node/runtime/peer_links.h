// A node's connections to its peers, as far as its logic sees them.

#ifndef LOCKSTEP_SERVER_NODE_RUNTIME_PEER_LINKS_H_
#define LOCKSTEP_SERVER_NODE_RUNTIME_PEER_LINKS_H_

#include <cstdint>
#include <string>
#include <vector>

#include "core/types.h"

namespace lockstep::server {

// A peer, and where it may be.
struct PeerTarget {
  NodeId id;
  std::vector<std::string> addresses;  // at least one; the first one is tried first
  Incarnation incarnation;             // of its files; 0: not known

  friend bool operator==(const PeerTarget&, const PeerTarget&) = default;
};

struct PeerLinkStats {
  NodeId peer;
  std::string address;                 // where it is connected, or tried last
  std::vector<std::string> addresses;  // where it may be
  bool connected = false;              // the peer has accepted the message stream
  std::string error;                   // why it was not connected, last; empty if that was never so
  // Of both streams together.
  std::uint64_t queued_messages = 0;
  std::uint64_t queued_bytes = 0;
  std::uint64_t sent_messages = 0;  // handed to the stream, which may break before they arrive
  std::uint64_t sent_batches = 0;
  std::uint64_t dropped_messages = 0;
  std::uint64_t streams_opened = 0;  // that the peer accepted
  std::uint64_t streams_failed = 0;  // including attempts to connect
  std::uint64_t sent_bytes = 0;
};

// Thread-safe.
class PeerLinks {
 public:
  virtual ~PeerLinks() = default;

  // From now on exactly these are the peers. Connects to those that are new, or are no longer at the
  // address in use; closes the streams to the others, and drops what is queued for them.
  // REQUIRES: no two peers have the same id.
  virtual void SetPeers(const std::vector<PeerTarget>& peers) = 0;
  // In the order of the last SetPeers().
  virtual std::vector<PeerLinkStats> Stats() const = 0;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_RUNTIME_PEER_LINKS_H_
