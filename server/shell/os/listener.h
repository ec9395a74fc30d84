// A port that stays open. It takes connections and hands them to whoever serves them.
//
// It refuses connections before the process is out of descriptors, so that the node keeps some for
// its files and for the ports that matter more, and takes them again as soon as there is room.

#ifndef LOCKSTEP_SERVER_SHELL_OS_LISTENER_H_
#define LOCKSTEP_SERVER_SHELL_OS_LISTENER_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "absl/status/statusor.h"
#include "server/node/base/address.h"

namespace lockstep::server {

// Lets this process open `wanted` files, or as many as the system allows it at most. Returns how
// many it may open, which is more if it was allowed to before.
std::uint64_t RaiseOpenFilesLimit(std::uint64_t wanted);

// Whether a descriptor that was opened just now leaves `kept` others to the process (of 1024; of
// fewer in proportion).
bool LeavesDescriptors(int opened, std::uint64_t kept);

// Whether both have the same port, and host names that differ only in case or resolve to a common IP address. May block
// on DNS.
bool IsSameAddress(const Address& one, const Address& other);

class Listener {
 public:
  // Binds every address that the system has for the host, of IPv4 and IPv6. One that this machine
  // does not have is passed over as long as another works; 0.0.0.0 and [::] stand for all addresses
  // of both kinds. FailedPrecondition names the address and the system's reason. Nobody can connect
  // before Start().
  static absl::StatusOr<std::unique_ptr<Listener>> Bind(const Address& address);
  // The same for a Unix socket. It replaces one on which nobody listens, and removes its own in the end.
  static absl::StatusOr<std::unique_ptr<Listener>> BindUnix(const std::string& path);

  // As Stop().
  ~Listener();

  Listener(const Listener&) = delete;
  Listener& operator=(const Listener&) = delete;

  // With the port that it got, if 0 was asked for.
  const Address& address() const { return address_; }

  // Calls `serve` with each connection, on a thread of its own: a socket that does not block, which
  // `serve` owns. A connection that does not leave `kept` descriptors to the process is closed at
  // once. FailedPrecondition if another process was quicker. Once.
  absl::Status Start(std::uint64_t kept, std::function<void(int)> serve);

  // `serve` has returned, and is not called again. Any number of times.
  void Stop();

  // Connections that were closed for want of descriptors, ever.
  std::uint64_t refused() const { return refused_; }

 private:
  Listener() = default;
  void Run(std::uint64_t kept, const std::function<void(int)>& serve);
  // False if there was nothing to take it with.
  bool Take(int socket, std::uint64_t kept, const std::function<void(int)>& serve);

  Address address_;
  std::string path_;  // of a Unix socket
  std::vector<int> sockets_;
  int wake_ = -1;  // an eventfd that ends the thread
  std::atomic<std::uint64_t> refused_ = 0;
  std::thread thread_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OS_LISTENER_H_
