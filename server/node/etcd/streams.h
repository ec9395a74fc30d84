// The calls of etcd's API that stay open: watches, and leases that are kept alive. What the replica says
// comes on its thread, and is told to the client on the port's, if the call is still there.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_STREAMS_H_
#define LOCKSTEP_SERVER_NODE_ETCD_STREAMS_H_

#include <cstdint>
#include <functional>
#include <map>
#include <utility>

#include "server/node/rpc/call.h"

namespace lockstep::server::etcd {

// Calls a task on the port's thread, in turn.
using RunOnPort = std::function<void(std::function<void()>)>;

// The open calls of one kind. Belongs to the port's thread.
template <class Stream>
class OpenStreams {
 public:
  void Add(std::uint64_t number, Stream* stream) { open_.emplace(number, stream); }
  void Remove(std::uint64_t number) { open_.erase(number); }
  // Null if the call has ended.
  Stream* Find(std::uint64_t number) const {
    const auto found = open_.find(number);
    return found == open_.end() ? nullptr : found->second;
  }
  // `visit` may end the call that it is given.
  template <class Visit>
  void ForEach(Visit visit) const {
    for (const auto& [number, stream] : std::map(open_)) {
      visit(*stream);
    }
  }

 private:
  std::map<std::uint64_t, Stream*> open_;
};

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_STREAMS_H_
