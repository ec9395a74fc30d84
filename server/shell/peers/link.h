// One of the two connections to a peer (server/shell/peers/transport.h).

#ifndef LOCKSTEP_SERVER_SHELL_PEERS_LINK_H_
#define LOCKSTEP_SERVER_SHELL_PEERS_LINK_H_

#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "core/random.h"
#include "net/introduction.h"
#include "net/shell/outbox.h"
#include "server/shell/peers/stream.h"
#include "server/shell/peers/transport.h"

namespace lockstep::server {

// What a link carries.
enum class PeerLoad : std::uint8_t {
  kMessages,  // each for itself
  kSequence,  // appends with entries, and parts of snapshots
};

// One stream after another to one peer, fed from one outbox. Thread-safe.
//
// A thread of its own connects, listens, and writes what is large or had to wait. Small messages are
// written by whoever brings them, so that they wake no thread on this side. The thread shares the
// link and is not joined: nothing can interrupt the system while it looks a name up.
class PeerLink : public std::enable_shared_from_this<PeerLink> {
 public:
  using Clock = std::chrono::steady_clock;

  struct Stats {
    std::string address;
    std::vector<std::string> addresses;
    bool connected = false;
    std::string error;
    net::Outbox::Stats outbox;
    std::uint64_t sent_messages = 0;
    std::uint64_t sent_batches = 0;
    std::uint64_t streams_opened = 0;
    std::uint64_t streams_failed = 0;
    std::uint64_t sent_bytes = 0;
  };

  // `behind` goes the same way: once this link's stream has broken, it begins anew, too.
  PeerLink(PeerTarget target, PeerLoad load, const PeerTransportOptions& options,
           net::Outbox::Limits limits, std::shared_ptr<PeerLink> behind = nullptr);

  // Starts the thread. To be called once.
  void Open();

  // Where the peer may be from now on. False, and nothing is changed, if that is not where the link
  // leads to.
  // REQUIRES: target.id is that of before.
  [[nodiscard]] bool Retarget(const PeerTarget& target);

  // Pump() is to follow.
  void Queue(raft::Message message);
  // Writes what is queued, or has the link's thread do it. Waits for no connection.
  void Pump();

  // The peer has connected to this node. If the link is down, it tries again without its backoff.
  void PeerAppeared();

  // Ends the link. No loss is told once this has returned; the connection is closed soon after.
  void Stop();
  // Returns when the thread is done, or at `deadline`.
  void WaitUntilStopped(Clock::time_point deadline);

  Stats stats() const;

 private:
  // Ends the stream, if it is up, so that the next one gets a new connection.
  void Reconnect();
  // Hands the stream one batch if it takes one. True if it would take more that waits.
  // REQUIRES: writing_ is held.
  bool WriteBatch(PeerStream& stream);

  // The link's thread:
  void Run();
  // Serves one stream to its end, and returns why it has ended.
  std::string Serve(const std::string& address);
  // Whether the stream is still wanted. Notices that it was accepted.
  bool GoesOn(const PeerStream& stream);

  // With mutex_ held:
  // False if the stream is not to be used.
  bool Accept(const std::optional<net::Answerer>& answerer);
  // Chooses the next address, and returns how long to wait before it is tried.
  Duration Ended(const std::string& why);
  // Who has answered, if that is not the peer; else empty.
  std::string StrangerIn(const std::optional<net::Answerer>& answerer) const;
  bool HasOtherAddresses() const { return target_.addresses.size() > 1; }
  void TellLoss() const;
  // Of a sequence that has waited for a connection. Reports the loss, if there is one.
  void DropStale();

  const NodeId peer_;
  const PeerLoad load_;
  const PeerTransportOptions options_;
  const std::shared_ptr<PeerLink> behind_;
  net::Outbox outbox_;

  // Held by whoever uses the stream. Only the link's thread waits for it, and never with mutex_.
  std::mutex writing_;

  mutable std::mutex mutex_;
  std::condition_variable changed_;
  // Guarded by mutex_:
  bool stopped_ = false;
  bool done_ = false;  // the thread is
  PeerTarget target_;
  std::size_t turn_ = 0;  // of the target's addresses
  std::string address_;   // of the last stream that was opened
  std::string stranger_;  // who has accepted that in the peer's place; empty: nobody
  Clock::time_point accepted_at_;
  std::string error_;
  PeerStream* stream_ = nullptr;  // the thread's; it is taken away with both mutexes held
  bool accepted_ = false;         // the peer has accepted the last stream
  bool ready_ = false;            // and that is still in use
  bool peer_appeared_ = false;    // since the last attempt began
  Duration backoff_;
  Random random_;
  std::uint64_t sent_messages_ = 0;
  std::uint64_t sent_batches_ = 0;
  std::uint64_t sent_bytes_ = 0;
  std::uint64_t streams_failed_ = 0;
  std::uint64_t streams_opened_ = 0;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_PEERS_LINK_H_
