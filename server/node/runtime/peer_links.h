// The interface through which a node configures and observes its peer connections.

#ifndef LOCKSTEP_SERVER_NODE_RUNTIME_PEER_LINKS_H_
#define LOCKSTEP_SERVER_NODE_RUNTIME_PEER_LINKS_H_

#include <algorithm>
#include <cstdint>
#include <string>
#include <vector>

#include "core/types.h"

namespace lockstep::server {

// A peer and its candidate addresses.
struct PeerTarget {
  NodeId id;
  std::vector<std::string> addresses;  // at least one; the first one is tried first
  Incarnation incarnation;             // identifies its data directory; 0 if unknown

  friend bool operator==(const PeerTarget&, const PeerTarget&) = default;
};

struct PeerLinkStats {
  NodeId peer;
  std::string address;                 // connected, or tried last
  std::vector<std::string> addresses;  // all candidates
  bool connected = false;              // the peer has accepted the message stream
  std::string error;                   // the last connection error, if any
  // Sums over both streams to the peer: one for urgent messages, one for entries and snapshots.
  std::uint64_t queued_messages = 0;
  std::uint64_t queued_bytes = 0;
  std::uint64_t sent_messages = 0;  // handed to the stream, which may break before they arrive
  std::uint64_t sent_batches = 0;
  std::uint64_t dropped_messages = 0;
  std::uint64_t streams_opened = 0;  // accepted by the peer
  std::uint64_t streams_failed = 0;  // including attempts to connect
  std::uint64_t sent_bytes = 0;
};

// Returns null if there is no link to `peer`.
inline const PeerLinkStats* FindLink(const std::vector<PeerLinkStats>& links, NodeId peer) {
  const auto found = std::ranges::find(links, peer, &PeerLinkStats::peer);
  return found == links.end() ? nullptr : &*found;
}

// Thread-safe.
class PeerLinks {
 public:
  virtual ~PeerLinks() = default;

  // Replaces the set of peers. Connects to those that are new, or no longer at the address in use. Closes the streams
  // to removed peers, and drops their queued messages.
  // REQUIRES: no two peers have the same id.
  virtual void SetPeers(const std::vector<PeerTarget>& peers) = 0;
  // Returns one entry per peer, in the order of the last SetPeers().
  virtual std::vector<PeerLinkStats> Stats() const = 0;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_RUNTIME_PEER_LINKS_H_
