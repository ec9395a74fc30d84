// A watch that outlives the members that serve it: it resumes at another one, so that no event is lost
// or repeated.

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
  std::int64_t start = 0;          // the first revision that is wanted; 0: what comes after now
  bool with_previous = false;
};

// Not thread-safe.
class Watcher {
 public:
  // `client` must outlive it. The first Wait() creates the watch.
  Watcher(Client* client, const WatchOptions& options);
  ~Watcher();

  Watcher(const Watcher&) = delete;
  Watcher& operator=(const Watcher&) = delete;

  enum class Next : std::uint8_t {
    kNothing,  // the time was over
    kEvents,
    kEnded,  // error() says why; there is nothing more to come
  };
  // Waits for events. Those of one range come in the order of their revisions. While it looks for a
  // member, it may exceed `limit` by ClientOptions::attempt_timeout.
  Next Wait(Duration limit);

  // Of the last Wait(), if it returned kEvents.
  const std::vector<mvccpb::Event>& events() const { return events_; }
  // With the cause kCompacted, read the keys again and watch from there.
  const Error& error() const { return error_; }

  // The member that serves it; empty if none does at the moment, and then trouble() has the reason.
  const std::string& member() const { return member_; }
  const std::string& trouble() const { return trouble_; }
  // How often a member has begun to serve it.
  std::uint64_t begun() const { return begun_; }
  // The first revision from which on all events have come or will; 0: no member has answered yet.
  std::int64_t from() const { return from_; }

 private:
  // Where a range's watch is.
  struct Position {
    kv::KeyRange keys;
    std::int64_t next = 0;  // the first revision with events to come; 0: from now on
    std::size_t had = 0;    // how many events of that revision have come
    std::size_t skip = 0;   // how many of them this stream is about to repeat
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
  Instant heard_at_;                           // when it was opened, or last had a response
  std::map<std::int64_t, std::size_t> by_id_;  // the stream's ids of positions_
  std::vector<mvccpb::Event> events_;
  bool ended_ = false;
  Error error_;
  std::string member_;
  std::string trouble_;
  std::uint64_t begun_ = 0;
  std::int64_t from_ = 0;
};

}  // namespace lockstep::net

#endif  // LOCKSTEP_NET_CLIENT_WATCHER_H_
