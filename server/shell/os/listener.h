// A listening socket, with a thread that accepts connections and passes them to a callback.
//
// It refuses connections while few file descriptors are left, which reserves those for the node's files and for more
// important ports.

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

// Raises the limit on open files to `wanted`, or to the hard limit if that is lower. Returns the resulting limit, which
// is never lowered.
std::uint64_t RaiseOpenFilesLimit(std::uint64_t wanted);

// Returns whether `reserved` descriptors remain after the newly `opened` one. If the process's limit is below 1024,
// `reserved` shrinks in proportion.
bool LeavesDescriptors(int opened, std::uint64_t reserved);

class Listener {
 public:
  // Binds all IPv4 and IPv6 addresses of the host, skipping those that this machine lacks as long as one works. 0.0.0.0
  // and [::] both mean all addresses of both families. On failure, returns FailedPrecondition with the address and the
  // cause. Clients cannot connect before Start().
  static absl::StatusOr<std::unique_ptr<Listener>> Bind(const Address& address);
  // Binds a Unix socket, replacing a stale one. The destructor removes the socket file.
  static absl::StatusOr<std::unique_ptr<Listener>> BindUnix(const std::string& path);

  // Calls Stop().
  ~Listener();

  Listener(const Listener&) = delete;
  Listener& operator=(const Listener&) = delete;

  // Returns the bound address, with the assigned port if port 0 was requested.
  const Address& address() const { return address_; }

  // Starts the thread, which calls `serve` with each connection: a non-blocking socket that `serve` then owns. Closes a
  // connection that would leave fewer than `reserved` descriptors. Returns FailedPrecondition if another process has
  // taken the port. Call it once.
  absl::Status Start(std::uint64_t reserved, std::function<void(int)> serve);

  // Joins the thread; `serve` is not called afterwards. Idempotent.
  void Stop();

  // Returns the total of connections closed for lack of descriptors.
  std::uint64_t refused() const { return refused_; }

 private:
  Listener() = default;
  void Run(std::uint64_t reserved, const std::function<void(int)>& serve);
  // Returns false if the process is out of descriptors or memory.
  bool Accept(int socket, std::uint64_t reserved, const std::function<void(int)>& serve);

  Address address_;
  std::string path_;  // set for a Unix socket
  std::vector<int> sockets_;
  int wake_ = -1;  // an eventfd that ends the thread
  std::atomic<std::uint64_t> refused_ = 0;
  std::thread thread_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OS_LISTENER_H_
