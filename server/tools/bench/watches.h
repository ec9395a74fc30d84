// Watches as etcd's clients have them: streams with many of them each, over connections of their own.

#ifndef LOCKSTEP_SERVER_TOOLS_BENCH_WATCHES_H_
#define LOCKSTEP_SERVER_TOOLS_BENCH_WATCHES_H_

#include <cstddef>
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

// The keys from one to another.
struct WatchedKeys {
  std::string key;
  std::string range_end;  // empty: the one key
  bool wants_previous = false;
};

class Watches {
 public:
  // Called with the value of each key that was put, once for each watch that tells it.
  using Heard = std::function<void(std::string_view value)>;

  // Makes a watch for each of `keys`, dealt to so many streams, and waits until the server has them all.
  // The connections go to `addresses` in turn. Unavailable: one was refused or lost, or it took longer than
  // `timeout`. Cancelled: CheckInterrupted().
  static absl::StatusOr<std::unique_ptr<Watches>> Open(const std::vector<Address>& addresses,
                                                       const rpc::TlsClient* tls,
                                                       const std::vector<WatchedKeys>& keys,
                                                       std::size_t streams, Duration timeout,
                                                       Heard heard);
  ~Watches();
  Watches(const Watches&) = delete;
  Watches& operator=(const Watches&) = delete;

  // Can be read when Receive() has something to do.
  int fd() const { return epoll_; }
  // Takes what has arrived. Unavailable: a watch has ended.
  absl::Status Receive();

 private:
  struct Stream;

  explicit Watches(Heard heard);
  absl::Status Wait(Duration timeout);
  void Take(Stream& stream, std::string_view message);

  const Heard heard_;
  const int epoll_;
  std::vector<std::unique_ptr<Stream>> streams_;
  std::size_t missing_ = 0;  // watches that the server does not have yet
};

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_WATCHES_H_
