// A set of watches on etcd's API, multiplexed over streams that each have their own connection.

#ifndef LOCKSTEP_SERVER_TOOLS_BENCH_WATCHES_H_
#define LOCKSTEP_SERVER_TOOLS_BENCH_WATCHES_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/types.h"
#include "server/node/base/address.h"
#include "server/shell/rpc/client_connection.h"
#include "server/shell/rpc/tls.h"

namespace lockstep::server::bench {

struct WatchedKeys {
  std::string key;
  std::string range_end;  // exclusive; empty: only `key`
  bool wants_previous = false;
  std::uint64_t start_revision = 0;  // 0: the next one
};

struct WatchEvent {
  std::string_view value;
  bool lacks_previous = false;  // the key had a value, which the event does not carry
};

class Watches {
 public:
  // Receives each put, once per matching watch.
  using PutHandler = std::function<void(const WatchEvent& event)>;

  // Creates a watch for each of `keys`, round-robin over `streams` streams and over `addresses`, and waits until all
  // are confirmed. Returns Unavailable if a connection is refused or lost or `timeout` passes, and Cancelled after an
  // interrupt.
  static absl::StatusOr<std::unique_ptr<Watches>> Open(const std::vector<Address>& addresses,
                                                       const rpc::TlsClient* tls,
                                                       const std::vector<WatchedKeys>& keys,
                                                       std::size_t streams, Duration timeout,
                                                       PutHandler on_put);
  ~Watches();
  Watches(const Watches&) = delete;
  Watches& operator=(const Watches&) = delete;

  // Becomes readable when Receive() has work.
  int fd() const { return epoll_; }
  // Processes the responses that have arrived. Returns Unavailable if a watch or its stream has closed.
  absl::Status Receive();
  // Returns the revision of the slowest watch's last put; 0 while a watch has received none.
  std::uint64_t SlowestRevision() const;
  // Receives until SlowestRevision() reaches `revision`. Returns Unavailable if no put arrives for `timeout`.
  absl::Status WaitForRevision(std::uint64_t revision, Duration timeout);

 private:
  struct Stream;

  explicit Watches(PutHandler on_put);
  absl::Status WaitForCreation(Duration timeout);
  // Sends what is pending, waits briefly, and receives.
  absl::Status Poll();
  void OnResponse(Stream& stream, std::string_view message);

  const PutHandler on_put_;
  const int epoll_;
  std::vector<std::unique_ptr<Stream>> streams_;
  std::size_t unconfirmed_ = 0;  // watches that the server has yet to create
  std::uint64_t puts_ = 0;       // received by all watches
};

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_WATCHES_H_
