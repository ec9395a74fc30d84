// A watch that outlives the members that serve it: it goes on at another one where it was, so that no
// event is left out and none comes twice.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_WATCHER_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_WATCHER_H_

#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/kv/types.h"
#include "core/types.h"
#include "net/error.h"
#include "server/tools/ctl/etcd_client.h"

namespace lockstep::server::ctl {

struct WatchOptions {
  std::vector<kv::KeyRange> keys;  // each range is a watch of its own
  std::int64_t start = 0;          // the first revision that is wanted; 0: what comes after now
  bool with_previous = false;
};

// Not thread-safe.
class Watcher {
 public:
  // `client` must live for as long.
  Watcher(EtcdClient* client, const WatchOptions& options);
  ~Watcher();

  Watcher(const Watcher&) = delete;
  Watcher& operator=(const Watcher&) = delete;

  enum class Next : std::uint8_t {
    kNothing,  // the time was over
    kEvents,
    kEnded,  // error() says why; there is nothing more to come
  };
  // Waits for events. Those of one range come in the order of their revisions.
  Next Wait(Duration limit);

  // Of the last Wait(), if it returned kEvents.
  const std::vector<mvccpb::Event>& events() const { return events_; }
  const net::Error& error() const { return error_; }
  // The reason is that the history which it needs was compacted.
  bool compacted() const { return compacted_; }

  // The member that serves it; empty if none does at the moment, and then trouble() has the reason.
  const std::string& member() const { return member_; }
  const std::string& trouble() const { return trouble_; }
  // How often a member has begun to serve it.
  std::uint64_t begun() const { return begun_; }
  // The first revision from which on all events have come or will; 0: no member has answered yet.
  std::int64_t from() const { return from_; }

 private:
  class Stream;

  // Where a range's watch is.
  struct Place {
    kv::KeyRange keys;
    std::int64_t next =
        0;  // the first revision of which events are missing; 0: what comes from now on
    std::size_t had = 0;   // how many events of that revision have come
    std::size_t skip = 0;  // how many of them this stream is about to repeat
  };

  // False, after a pause, if no member could be reached.
  bool Open();
  // By value: it destroys the stream that holds the error.
  void Lose(net::Error error);
  void Take(pb::WatchResponse* response);
  void TakeEvents(Place* place, pb::WatchResponse* response);
  void End(net::Error error);

  EtcdClient& client_;
  const bool with_previous_;
  std::vector<Place> places_;
  std::unique_ptr<Stream> stream_;
  std::map<std::int64_t, std::size_t> by_id_;  // the stream's ids of places_
  std::vector<mvccpb::Event> events_;
  bool ended_ = false;
  bool compacted_ = false;
  net::Error error_;
  std::string member_;
  std::string trouble_;
  std::uint64_t begun_ = 0;
  std::int64_t from_ = 0;
};

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_WATCHER_H_
