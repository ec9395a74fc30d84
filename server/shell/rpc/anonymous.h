// Bounds what clients without credentials can make a port spend.
//
// A connection is anonymous during its TLS handshake and, while the port requires credentials, until it has presented
// a verified certificate, a valid token or a valid password. For anonymous connections:
//   - the credentials of a call are checked before its body is read (http2_anonymous.cc);
//   - all share one budget of memory, and some are closed when it is exceeded;
//   - those of a loop share one queue, which gets at most half of its time while others have work (port_loop.cc).

#ifndef LOCKSTEP_SERVER_SHELL_RPC_ANONYMOUS_H_
#define LOCKSTEP_SERVER_SHELL_RPC_ANONYMOUS_H_

#include <nghttp2/nghttp2.h>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "server/node/rpc/call.h"

namespace lockstep::server::rpc {

// The functions are called on the thread of the connection's loop.
struct AnonymousPolicy {
  std::function<bool()> requires_credentials = [] { return false; };
  // Completes the call with OK if its metadata proves a user, and else with the error for the method `path`.
  // Null: no method of the port needs a user.
  std::function<void(std::string_view path, std::unique_ptr<Call> call)> check = nullptr;
  // The memory budget that all anonymous connections share.
  std::size_t bytes_max = 32 << 20;
  // Reports connections that were closed to stay within the budget.
  std::function<void(std::size_t connections)> on_closed = [](std::size_t) {};
};

// Tracks the memory of a port's anonymous connections. Newer connections have higher IDs.
class AnonymousMemory {
 public:
  void Set(std::uint64_t connection, const std::string& host, std::size_t bytes);
  void Remove(std::uint64_t connection);

  // Returns the connections to close if the total exceeds `bytes_max`. Picks each from the host that then holds the
  // most memory: its large connections first, then its oldest.
  std::vector<std::uint64_t> Excess(std::size_t bytes_max) const;

 private:
  struct Use {
    std::string host;
    std::size_t bytes = 0;
  };

  std::map<std::uint64_t, Use> connections_;
  std::size_t bytes_ = 0;
};

// These two count the heap memory of C libraries, whose buffers a client can enlarge by announcing a length.
// Returns an allocator that tracks its live bytes in `*bytes`, which must outlive the nghttp2 session.
nghttp2_mem CountingAllocator(std::int64_t* bytes);

// Returns the bytes that OpenSSL has allocated minus those freed on this thread. Only differences are meaningful.
std::int64_t TlsBytesOfThread();

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_SHELL_RPC_ANONYMOUS_H_
