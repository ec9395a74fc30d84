// The network between an external program and the port of one member. It relays each TCP connection, and can make it
// silent, half-open or reset.

#ifndef LOCKSTEP_SIM_SHELL_WIRE_H_
#define LOCKSTEP_SIM_SHELL_WIRE_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <thread>
#include <utility>
#include <vector>

#include "net/shell/mutex.h"

namespace lockstep::sim {

// Thread-safe. `connection` is a number that is unique in the run, and `fault` is a fault's number.
class Wire {
 public:
  // `serve` takes ownership of the member's end of each connection. `last_connection` must outlive this. Throws
  // std::system_error.
  Wire(std::function<void(int)> serve, std::atomic<std::uint64_t>* last_connection);
  ~Wire();
  Wire(const Wire&) = delete;
  Wire& operator=(const Wire&) = delete;

  // Takes ownership of the program's non-blocking socket.
  void Accept(int socket);
  // Returns the connection that was the `nth` to be passed to `serve`, from 1; 0 if there is none.
  std::uint64_t ConnectionAt(std::uint64_t nth);
  // Returns the program's port of an open connection, and the member's.
  std::optional<std::pair<std::uint16_t, std::uint16_t>> PortsOf(std::uint64_t connection);

  // While this is set, no connection carries bytes.
  void SetSilent(bool is_silent);
  void Silence(std::uint64_t connection, std::size_t fault);
  // Closes the member's end of each connection, unnoticed by the program.
  void MakeHalfOpen(std::size_t fault);
  // Resumes the connections that `fault` has silenced, and resets those that it has made half-open.
  void End(std::size_t fault);
  void ResetAll();
  // Closes all connections, after passing on what the member has sent.
  void Close();

 private:
  struct Link;
  using Links = std::map<std::uint64_t, std::unique_ptr<Link>>;  // by connection

  void Loop();
  // Copies bytes unless the link is silent, and updates its events. Erases it once both ends have closed.
  void Pump(Links::iterator entry) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Returns false if epoll refuses.
  bool Watch(std::uint64_t connection, int descriptor, std::uint32_t events,
             std::uint32_t* watched) const;

  const std::function<void(int)> serve_;
  std::atomic<std::uint64_t>* const last_connection_;
  const int epoll_;
  const int wake_;  // an eventfd that ends the thread

  net::Mutex mutex_;
  Links links_ ABSL_GUARDED_BY(mutex_);
  std::vector<std::uint64_t> served_ ABSL_GUARDED_BY(mutex_);
  bool is_silent_ ABSL_GUARDED_BY(mutex_) = false;
  std::thread thread_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_WIRE_H_
