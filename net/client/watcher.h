// A watch that survives member failures: it resumes at another member without losing or repeating events.

#ifndef LOCKSTEP_NET_CLIENT_WATCHER_H_
#define LOCKSTEP_NET_CLIENT_WATCHER_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/kv/types.h"
#include "core/types.h"
#include "net/client.h"
#include "net/error.h"

namespace lockstep::net {

class CallStream;

struct WatchOptions {
  std::vector<kv::KeyRange> keys;  // each range is a watch of its own
  std::int64_t start = 0;          // the start revision; 0: the one after the current revision
  bool with_previous = false;
};

// Not thread-safe.
class Watcher {
 public:
  // `client` must outlive the watcher. The first Wait() creates the watch.
  Watcher(Client* client, const WatchOptions& options);
  ~Watcher();

  Watcher(const Watcher&) = delete;
  Watcher& operator=(const Watcher&) = delete;

  enum class Next : std::uint8_t {
    kNothing,  // timed out
    kEvents,
    kEnded,  // failed permanently; error() has the reason
  };
  // Waits for events. The events of each range arrive in revision order. While reconnecting, the call may exceed
  // `limit` by ClientOptions::attempt_timeout.
  Next Wait(Duration limit);

  // Returns the events of the last Wait(), if that returned kEvents.
  const std::vector<mvccpb::Event>& events() const { return events_; }
  // Returns why the watch ended. If the cause is kCompacted, read the keys again and watch from that revision.
  const Error& error() const { return error_; }

  // Returns the address of the serving member. If that is empty, there is none, and trouble() has the reason.
  const std::string& member() const { return member_; }
  const std::string& trouble() const { return last_error_; }
  // Returns how many times the watch was created on a member.
  std::uint64_t begun() const { return begun_; }
  // Returns the revision from which the watch was last created, or 0 if no member has responded yet.
  std::int64_t from() const { return from_; }

 private:
  // The progress of one range's watch.
  struct Position {
    kv::KeyRange keys;
    std::int64_t next = 0;  // the next expected revision; 0: the one after the current revision
    std::size_t had = 0;    // events of that revision that were received
    std::size_t skip = 0;   // events that this stream is about to repeat
  };

  void Open();
  void Receive(Instant until);
  // Resumes at another member, unless the error is permanent.
  void Lose(Error error);
  void TakeCancellation(const etcdserverpb::WatchResponse& response);
  void Take(etcdserverpb::WatchResponse* response);
  void TakeEvents(Position* position, etcdserverpb::WatchResponse* response);
  void End(Error error);

  Caller& caller_;
  const bool with_previous_;
  std::vector<Position> positions_;
  std::unique_ptr<CallStream> stream_;
  std::string address_;                        // of the stream
  Instant heard_at_;                           // when the stream was opened, or last had a response
  std::map<std::int64_t, std::size_t> by_id_;  // indexes into positions_, by watch ID
  std::vector<mvccpb::Event> events_;
  bool ended_ = false;
  Error error_;
  std::string member_;
  std::string last_error_;
  std::uint64_t begun_ = 0;
  std::int64_t from_ = 0;
};

}  // namespace lockstep::net

#endif  // LOCKSTEP_NET_CLIENT_WATCHER_H_
