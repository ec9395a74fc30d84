// How both ends of a stream say who they are. The one that opens it, so that a peer that does not
// know its address yet can answer: one that has just joined, or was away while members came and
// went. The one that answers, so that nobody takes it for another: addresses go from node to node.

#ifndef LOCKSTEP_NET_INTRODUCTION_H_
#define LOCKSTEP_NET_INTRODUCTION_H_

#include <optional>
#include <string>
#include <string_view>

#include "core/types.h"

namespace lockstep::net {

struct PeerAddress {
  NodeId id;
  std::string address;  // "host:port"

  friend bool operator==(const PeerAddress&, const PeerAddress&) = default;
};

// As the header of the stream.
std::string DescribeSender(ClusterId cluster, const PeerAddress& self);

inline constexpr char kExchangeMethod[] = "/lockstep.v1.Peer/Exchange";

// The headers of a stream: the one that its sender says it with, and the one of the answer.
inline constexpr char kIntroductionKey[] = "lockstep-peer";
inline constexpr char kAnswerKey[] = "lockstep-node";

// What the sender said with the header; nullopt if it said nothing, nothing readable, or is of
// another cluster.
std::optional<PeerAddress> ParseIntroduction(std::string_view header, ClusterId cluster);

// Who answers on a stream. Nodes of earlier releases do not say it.
struct Answerer {
  ClusterId cluster;
  NodeId id;
  Incarnation incarnation;  // of its files; 0: not told

  friend bool operator==(const Answerer&, const Answerer&) = default;
};

// As the header of the answer.
std::string DescribeAnswerer(const Answerer& self);

// What was said; nullopt if it was nothing, or nothing readable.
std::optional<Answerer> ParseAnswerer(std::string_view header);

}  // namespace lockstep::net

#endif  // LOCKSTEP_NET_INTRODUCTION_H_
