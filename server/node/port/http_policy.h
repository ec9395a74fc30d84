// Decides which connections and request bodies a server for HTTP/1.1 keeps, and which JSON requests the gateway takes.

#ifndef LOCKSTEP_SERVER_NODE_PORT_HTTP_POLICY_H_
#define LOCKSTEP_SERVER_NODE_PORT_HTTP_POLICY_H_

#include <cstddef>
#include <cstdint>
#include <list>
#include <map>
#include <optional>
#include <vector>

#include "core/admission/ledger.h"
#include "core/types.h"

namespace lockstep::server::rpc {

// Not thread-safe.
class HttpPolicy {
 public:
  using Id = std::uint64_t;

  // The memory charged per connection: headers, buffers and a small body.
  static constexpr std::size_t kConnectionBytes = 96 << 10;

  // The budgets of all connections with their unread pages, and of all large bodies being received. They are caps on the
  // accounts of `memory`, which must outlive this.
  HttpPolicy(std::size_t connections_bytes_max, std::size_t receiving_bytes_max,
             MemoryLedger* memory);

  // ---- Connections. Those that a method returns must be closed. All methods ignore them from then on.

  // Makes room for a new connection. If there is none, the result includes `id`. Monitors give way first, but only down
  // to their reserve, which they may have even beyond the budget.
  std::vector<Id> Open(Id id, bool is_monitor);
  // Called for each request of the API. Returns false if the connection must be closed, because it was a monitor's and
  // there is no room for a client's.
  bool BeginApiRequest(Id id);
  void Close(Id id);
  // Sets what the connection holds beyond kConnectionBytes, such as a page, and makes room for it at once. Otherwise
  // a batch of pages would take the memory of the port's new connections. The result may include `id`.
  [[nodiscard]] std::vector<Id> SetExtraBytes(Id id, std::size_t bytes);
  void ReleaseExtraBytes(Id id) { Resize(id, 0); }
  // A connection is evictable unless it has a call in flight. It then becomes the most recently used one.
  void SetEvictable(Id id, bool is_evictable);
  bool IsEvictable(Id id) const;
  // Returns the least recently used evictable connections, as far as the budget is exceeded.
  std::vector<Id> Evict();

  // Whether a connection must be closed for a response that it has not read for `idle`, and not caught up with for
  // `behind`.
  bool MustEndResponse(Duration idle, Duration behind, bool blocks_others) const;

  // ---- Bodies. Newer requests have higher IDs.

  // The body of a request has grown to `bytes`. Returns the requests whose bodies must be dropped, and which must then
  // be refused. One body is always allowed, and a slow upload ends only if others need its memory.
  std::vector<Id> ReceiveBody(Id request, std::size_t bytes, Instant began, Instant now);
  void ReleaseBody(Id request) { bodies_.erase(request); }

 private:
  struct Connection {
    MemoryHold memory;
    bool is_monitor = false;
    std::optional<std::list<Id>::iterator> evictable = {};  // its place in EvictableLike()
  };
  struct Body {
    MemoryHold memory;
    Instant began;
  };

  std::list<Id>& EvictableLike(const Connection& connection) {
    return connection.is_monitor ? monitors_ : evictable_clients_;
  }
  void Resize(Id id, std::size_t extra_bytes);
  bool IsOverBudget() const;

  const std::size_t connections_bytes_max_;
  const std::size_t receiving_bytes_max_;
  const MemoryLedger& memory_;
  MemoryMeter connection_meter_;
  MemoryMeter monitor_meter_{&connection_meter_};
  MemoryMeter body_meter_;
  std::map<Id, Connection> connections_;
  // The least recently used first.
  std::list<Id> evictable_clients_;
  std::list<Id> monitors_;
  std::map<Id, Body> bodies_;  // the large ones
};

// Whether the gateway may take another request while `pending_bytes` of them await their responses. Large ones are
// refused at `pending_bytes_max`, and small ones at twice as much. Thread-safe.
bool AdmitsJsonRequest(const MemoryLedger& memory, std::uint64_t pending_bytes,
                       std::uint64_t pending_bytes_max, bool is_small);

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_NODE_PORT_HTTP_POLICY_H_
