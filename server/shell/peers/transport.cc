#include "server/shell/peers/transport.h"

#include <chrono>
#include <utility>

#include "absl/algorithm/container.h"
#include "core/assert.h"
#include "net/codec.h"
#include "server/shell/peers/link.h"

namespace lockstep::server {
namespace {

// A link that takes longer is still connecting, and its thread exits later.
constexpr std::chrono::milliseconds kShutdownWait(200);

net::Outbox::Limits InSequence(net::Outbox::Limits limits) {
  limits.in_sequence = true;
  return limits;
}

}  // namespace

struct PeerTransport::Peer {
  Peer(const PeerTarget& target, const PeerTransportOptions& options)
      : id(target.id),
        sequence(std::make_shared<PeerLink>(target, LinkKind::kSequence, options,
                                            InSequence(options.outbox))),
        messages(std::make_shared<PeerLink>(target, LinkKind::kMessages, options, options.outbox,
                                            sequence)) {}

  void Open() const {
    messages->Open();
    sequence->Open();
  }
  [[nodiscard]] bool Retarget(const PeerTarget& target) const {
    return messages->Retarget(target) && sequence->Retarget(target);
  }
  void Stop() const {
    messages->Stop();
    sequence->Stop();
  }

  const NodeId id;
  const std::shared_ptr<PeerLink> sequence;
  const std::shared_ptr<PeerLink> messages;
};

PeerTransport::PeerTransport(PeerTransportOptions options, const std::vector<PeerTarget>& peers)
    : options_(std::move(options)) {
  CORE_ASSERT(options_.backoff_min.ns > 0);
  CORE_ASSERT(options_.backoff_min <= options_.backoff_max);
  SetPeers(peers);
}

PeerTransport::~PeerTransport() { Shutdown(); }

void PeerTransport::SetPeers(const std::vector<PeerTarget>& targets) {
  std::vector<std::shared_ptr<Peer>> added;
  {
    const net::MutexLock lock(mutex_);
    if (shut_down_) {
      return;
    }
    std::vector<std::shared_ptr<Peer>> peers;
    for (const PeerTarget& target : targets) {
      CORE_ASSERT(Find(peers, target.id) == nullptr);
      CORE_ASSERT(!target.addresses.empty());
      std::shared_ptr<Peer> peer = Find(peers_, target.id);
      if (peer == nullptr || !peer->Retarget(target)) {
        peer = std::make_shared<Peer>(target, options_);
        added.push_back(peer);
      }
      peers.push_back(std::move(peer));
    }
    for (const std::shared_ptr<Peer>& peer : peers_) {
      if (!absl::c_linear_search(peers, peer)) {
        peer->Stop();
      }
    }
    peers_ = std::move(peers);
  }
  for (const std::shared_ptr<Peer>& peer : added) {
    peer->Open();
  }
}

void PeerTransport::Send(std::vector<raft::Message> messages) {
  const std::vector<std::shared_ptr<Peer>> all = peers();
  std::vector<PeerLink*> links;
  for (raft::Message& message : messages) {
    const std::shared_ptr<Peer> peer = Find(all, message.to);
    if (peer == nullptr) {
      continue;
    }
    PeerLink* const link = (net::GoesInSequence(message) ? peer->sequence : peer->messages).get();
    link->Queue(std::move(message));
    if (!absl::c_linear_search(links, link)) {
      links.push_back(link);
    }
  }
  for (PeerLink* const link : links) {
    link->Pump();
  }
}

void PeerTransport::PeerAppeared(NodeId id) {
  if (const std::shared_ptr<Peer> peer = Find(peers(), id)) {
    peer->sequence->PeerAppeared();
    peer->messages->PeerAppeared();
  }
}

std::vector<PeerLinkStats> PeerTransport::Stats() const {
  std::vector<PeerLinkStats> all;
  for (const std::shared_ptr<Peer>& peer : peers()) {
    all.push_back({.peer = peer->id});
    peer->messages->AddStats(&all.back());
    peer->sequence->AddStats(&all.back());
  }
  return all;
}

void PeerTransport::Shutdown() {
  std::vector<std::shared_ptr<Peer>> all;
  {
    const net::MutexLock lock(mutex_);
    shut_down_ = true;
    all = peers_;
  }
  for (const std::shared_ptr<Peer>& peer : all) {
    peer->Stop();
  }
  const auto deadline = std::chrono::steady_clock::now() + kShutdownWait;
  for (const std::shared_ptr<Peer>& peer : all) {
    peer->messages->WaitUntilStopped(deadline);
    peer->sequence->WaitUntilStopped(deadline);
  }
}

std::shared_ptr<PeerTransport::Peer> PeerTransport::Find(
    const std::vector<std::shared_ptr<Peer>>& peers, NodeId id) {
  const auto found = absl::c_find_if(peers, [id](const auto& peer) { return peer->id == id; });
  return found == peers.end() ? nullptr : *found;
}

std::vector<std::shared_ptr<PeerTransport::Peer>> PeerTransport::peers() const {
  const net::MutexLock lock(mutex_);
  return peers_;
}

}  // namespace lockstep::server
