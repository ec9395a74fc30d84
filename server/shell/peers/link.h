// One of the two outgoing connections to a peer, with its queue and reconnection logic.

#ifndef LOCKSTEP_SERVER_SHELL_PEERS_LINK_H_
#define LOCKSTEP_SERVER_SHELL_PEERS_LINK_H_

#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/random.h"
#include "net/introduction.h"
#include "net/shell/mutex.h"
#include "net/shell/outbox.h"
#include "server/shell/peers/stream.h"
#include "server/shell/peers/transport.h"

namespace lockstep::server {

enum class LinkKind : std::uint8_t {
  kMessages,  // independent messages: heartbeats, votes, responses
  kSequence,  // ordered messages: appends with entries, snapshot chunks
};

// Sends the messages of one outbox to one peer, and reopens the stream when it breaks. Thread-safe.
//
// The link's thread connects, reads, and writes large or delayed batches. The caller writes small messages inline,
// which saves a wake-up. The thread shares ownership of the link and is not joined, because a DNS lookup cannot be
// interrupted.
class PeerLink : public std::enable_shared_from_this<PeerLink> {
 public:
  using Clock = std::chrono::steady_clock;

  // `dependent` is another link to the same peer, which reconnects whenever this link's stream breaks.
  PeerLink(PeerTarget target, LinkKind kind, const PeerTransportOptions& options,
           net::Outbox::Limits limits, std::shared_ptr<PeerLink> dependent = nullptr);

  // Starts the thread. To be called once.
  void Open();

  // Replaces the peer's addresses. Returns false and changes nothing if they omit the connected address.
  // REQUIRES: target.id is unchanged.
  [[nodiscard]] bool Retarget(const PeerTarget& target);

  // Call Pump() afterwards.
  void Queue(raft::Message message);
  // Writes the queued messages, or wakes the link's thread to do so. Never waits for the network.
  void Pump();

  // Reports that the peer has connected to this node. If the link is down, it retries without backoff.
  void PeerAppeared();

  // Stops the link. No loss is reported after this returns; the connection closes soon after.
  void Stop();
  // Returns when the thread is done, or at `deadline`.
  void WaitUntilStopped(Clock::time_point deadline);

  // Adds the counters of this link to `stats`. A kMessages link also sets the addresses and the connection state.
  void AddStats(PeerLinkStats* stats) const;

 private:
  // Ends the stream, if it is up, so that the next one gets a new connection.
  void Reconnect();
  // Writes one batch if the stream is writable. Returns whether another could follow immediately.
  bool WriteBatch(PeerStream& stream) ABSL_EXCLUSIVE_LOCKS_REQUIRED(writing_);

  // The link's thread:
  void Run();
  // Serves one stream to its end, and returns why it has ended.
  std::string Serve(const std::string& address);
  // Returns whether to keep the stream. Calls Accept() once the peer has accepted it.
  bool ShouldContinue(const PeerStream& stream) ABSL_EXCLUSIVE_LOCKS_REQUIRED(writing_);

  // Returns false if the stream must not be used.
  bool Accept(const std::optional<net::Answerer>& responder) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Chooses the next address, and returns how long to wait before it is tried.
  Duration OnStreamEnded(const std::string& why) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Describes the responder, the node that accepted the stream, if it is not the expected peer. Otherwise returns "".
  std::string DescribeMismatch(const std::optional<net::Answerer>& responder) const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  bool HasOtherAddresses() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    return target_.addresses.size() > 1;
  }
  void ReportConnectionChange() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void ReportLoss() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Drops ordered messages that became stale while the link was down, and reports any loss.
  void DropStale() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const NodeId peer_;
  const LinkKind kind_;
  const PeerTransportOptions options_;
  const std::shared_ptr<PeerLink> dependent_;
  net::Outbox outbox_;

  // Guards the use of the stream. Only the link's thread blocks on it, and never while holding mutex_.
  net::Mutex writing_;

  mutable net::Mutex mutex_;
  net::CondVar changed_;
  bool stopped_ ABSL_GUARDED_BY(mutex_) = false;
  bool done_ ABSL_GUARDED_BY(mutex_) = false;  // the thread has finished
  PeerTarget target_ ABSL_GUARDED_BY(mutex_);
  std::size_t address_index_ ABSL_GUARDED_BY(mutex_) = 0;  // into target_.addresses
  std::string address_ ABSL_GUARDED_BY(mutex_);            // the address of the latest stream
  std::string mismatch_ ABSL_GUARDED_BY(mutex_);           // DescribeMismatch() for that stream
  Clock::time_point accepted_at_ ABSL_GUARDED_BY(mutex_);
  std::string error_ ABSL_GUARDED_BY(mutex_);
  // Owned by the thread; cleared with both mutexes held.
  PeerStream* stream_ ABSL_GUARDED_BY(mutex_) = nullptr;
  bool accepted_ ABSL_GUARDED_BY(mutex_) = false;       // the peer has accepted the last stream
  bool ready_ ABSL_GUARDED_BY(mutex_) = false;          // the accepted stream is still in use
  bool peer_appeared_ ABSL_GUARDED_BY(mutex_) = false;  // since the last attempt began
  Duration backoff_ ABSL_GUARDED_BY(mutex_);
  Random random_ ABSL_GUARDED_BY(mutex_);
  std::uint64_t sent_messages_ ABSL_GUARDED_BY(mutex_) = 0;
  std::uint64_t sent_batches_ ABSL_GUARDED_BY(mutex_) = 0;
  std::uint64_t sent_bytes_ ABSL_GUARDED_BY(mutex_) = 0;
  std::uint64_t streams_failed_ ABSL_GUARDED_BY(mutex_) = 0;
  std::uint64_t disconnections_ ABSL_GUARDED_BY(mutex_) = 0;
  std::uint64_t streams_opened_ ABSL_GUARDED_BY(mutex_) = 0;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_PEERS_LINK_H_
