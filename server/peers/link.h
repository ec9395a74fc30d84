// One of the two connections to a peer (server/peers/transport.h).

#ifndef LOCKSTEP_SERVER_PEERS_LINK_H_
#define LOCKSTEP_SERVER_PEERS_LINK_H_

#include <grpcpp/alarm.h>

#include <algorithm>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include "core/random.h"
#include "net/codec.h"
#include "net/introduction.h"
#include "net/outbox.h"
#include "net/proto/peer.grpc.pb.h"
#include "server/peers/transport.h"

namespace lockstep::server {

// What a link carries.
enum class PeerLoad : std::uint8_t {
  kMessages,  // each for itself
  kSequence,  // appends with entries, and parts of snapshots
};

// One stream after another to one peer, fed from one outbox. Shared with gRPC's callbacks.
//
// INVARIANTS
//   (1) At most one stream is live, at most one alarm is set, and never both.
//   (2) At most one write is in flight: `writing_` is set under the mutex by whoever starts it.
//   (3) The stream's hold, which keeps gRPC from ending it between a decision to write and the
//       write, is released once: when its read has failed and no write is in flight.
//   (4) `stream_` is there to be cancelled for as long as it is set: it is taken away before the
//       stream deletes itself, and `ending_` then stands for it until that is done.
//   (5) No callback lets go of a channel that may be the last: the last channel of a process joins
//       gRPC's callback threads when it goes, and must not do so on one of them. So a link that
//       opens a stream makes a channel before it frees the one before, and its owner frees the
//       last.
class PeerLink : public std::enable_shared_from_this<PeerLink> {
 public:
  struct Stats {
    std::string address;
    std::vector<std::string> addresses;
    bool connected = false;
    std::string error;
    net::Outbox::Stats outbox;
    std::uint64_t sent_messages = 0;
    std::uint64_t sent_batches = 0;
    std::uint64_t streams_opened = 0;
  };

  // `behind` goes the same way: once this link's stream has broken, it begins anew, too.
  PeerLink(PeerTarget target, PeerLoad load, const PeerTransportOptions& options,
           net::Outbox::Limits limits, std::shared_ptr<PeerLink> behind = nullptr)
      : peer_(target.id),
        load_(load),
        options_(options),
        behind_(std::move(behind)),
        outbox_(limits),
        target_(std::move(target)),
        address_(target_.addresses.front()),
        backoff_(options.backoff_min),
        random_(std::random_device()()) {}

  // Starts the next stream, if the link was not stopped.
  void Open();

  // Where the peer may be from now on. False, and nothing is changed, if that is not where the link
  // leads to.
  // REQUIRES: target.id is that of before.
  [[nodiscard]] bool Retarget(const PeerTarget& target);

  // Pump() is to follow.
  void Queue(raft::Message message) {
    const std::uint64_t bytes = net::EncodedBytesBound(message);
    if (bytes > net::kPeerMessageBytesMax || stopped()) {
      outbox_.CountDropped(1);
      return;
    }
    outbox_.Push(std::move(message), bytes);
  }
  // Starts a write if there is something to write and none is in flight.
  void Pump();

  // Begins to end the link. WaitUntilStopped() is true once gRPC has let go of it.
  void Stop();
  [[nodiscard]] bool WaitUntilStopped(std::chrono::steady_clock::time_point deadline);
  // REQUIRES: that was true. Not to be called by a gRPC callback.
  void FreeChannel() { stub_.reset(); }

  Stats stats() const {
    const std::lock_guard<std::mutex> lock(mutex_);
    return {address_,      target_.addresses, ready_ && stranger_.empty(),
            error_,        outbox_.stats(),   sent_messages_,
            sent_batches_, streams_opened_};
  }

 private:
  class Stream;

  bool stopped() const {
    const std::lock_guard<std::mutex> lock(mutex_);
    return stopped_;
  }

  // Ends the stream, if it is up, so that the next one gets a new connection.
  void Reconnect();

  void TellLoss() const {
    if (options_.on_lost) {
      options_.on_lost(peer_);
    }
  }

  // With mutex_ held: who has answered, if that is not the peer; else empty.
  std::string StrangerIn(const std::optional<net::Answerer>& answerer) const;
  static std::optional<std::size_t> TurnOf(const std::string& address, const PeerTarget& target) {
    const auto found = std::find(target.addresses.begin(), target.addresses.end(), address);
    return found == target.addresses.end()
               ? std::nullopt
               : std::optional(static_cast<std::size_t>(found - target.addresses.begin()));
  }
  bool HasOtherAddresses() const { return target_.addresses.size() > 1; }

  // Of the live stream.
  void Accepted(const std::optional<net::Answerer>& answerer);
  // True if the stream's hold is to be released.
  [[nodiscard]] bool WriteEnded(bool ok, std::uint64_t messages);
  [[nodiscard]] bool ReadEnded();
  void Ending();
  void Ended(const std::string& why);

  const NodeId peer_;
  const PeerLoad load_;
  const PeerTransportOptions options_;
  const std::shared_ptr<PeerLink> behind_;
  net::Outbox outbox_;

  mutable std::mutex mutex_;
  std::condition_variable ended_;
  // Guarded by mutex_:
  bool stopped_ = false;
  PeerTarget target_;
  std::size_t turn_ = 0;  // of the target's addresses
  std::string address_;   // of the last stream that was opened
  std::string stranger_;  // who has accepted that in the peer's place; empty: nobody
  std::chrono::steady_clock::time_point accepted_at_;
  std::string error_;
  std::unique_ptr<v1::Peer::Stub> stub_;  // of the last stream that was opened
  bool accepted_ = false;                 // the peer has accepted that
  Stream* stream_ = nullptr;              // deletes itself, between Ending() and Ended()
  bool ending_ = false;
  bool ready_ = false;  // the peer has accepted the stream, and it has not failed
  bool writing_ = false;
  bool read_ended_ = false;
  std::unique_ptr<grpc::Alarm> alarm_;
  Duration backoff_;
  Random random_;
  std::uint64_t sent_messages_ = 0;
  std::uint64_t sent_batches_ = 0;
  std::uint64_t streams_opened_ = 0;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_PEERS_LINK_H_
