// Helpers for streaming calls. Replies arrive on the replica's thread and are sent on the port's network thread.
// A stream may close in between, so callbacks look it up by ID.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_STREAMS_H_
#define LOCKSTEP_SERVER_NODE_ETCD_STREAMS_H_

#include <cstdint>
#include <functional>
#include <map>
#include <utility>

#include "server/node/rpc/call.h"

namespace lockstep::server::etcd {

// Queues a function for the port's thread. Functions run in order.
using RunOnPort = std::function<void(std::function<void()>)>;

// The open streams of one type, by ID. Used only on the port's thread.
template <class Stream>
class OpenStreams {
 public:
  void Add(std::uint64_t id, Stream* stream) { open_.emplace(id, stream); }
  // Assigns a new ID, and returns it. Do not mix this with IDs from elsewhere.
  std::uint64_t Add(Stream* stream) {
    Add(++last_id_, stream);
    return last_id_;
  }
  void Remove(std::uint64_t id) { open_.erase(id); }
  // Returns null if the stream has closed.
  Stream* Find(std::uint64_t id) const {
    const auto found = open_.find(id);
    return found == open_.end() ? nullptr : found->second;
  }
  // `visit` may close the stream that it is given.
  template <class Visit>
  void ForEach(Visit visit) const {
    for (const auto& [id, stream] : std::map(open_)) {
      visit(*stream);
    }
  }

 private:
  std::map<std::uint64_t, Stream*> open_;
  std::uint64_t last_id_ = 0;
};

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_STREAMS_H_
