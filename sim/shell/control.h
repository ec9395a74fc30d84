// The HTTP port through which a test controls a served cluster (docs/simulator/serve.md), and its client.

#ifndef LOCKSTEP_SIM_SHELL_CONTROL_H_
#define LOCKSTEP_SIM_SHELL_CONTROL_H_

#include <functional>
#include <memory>
#include <string>

#include "server/shell/http/http_server.h"
#include "server/shell/os/listener.h"

namespace lockstep::sim {

class ControlPort {
 public:
  // Sends the response: success if `error` is empty. Any thread may call it, once.
  using Respond = std::function<void(const std::string& error)>;
  // Called on the port's thread, with "inject", "advance", "heal" or "settle", and the request's body. Must not block.
  using Handler = std::function<void(std::string verb, std::string argument, Respond respond)>;

  // Throws std::runtime_error if it cannot listen.
  ControlPort(std::unique_ptr<server::Listener> listener, Handler handler);

 private:
  std::unique_ptr<server::HttpServer> http_;
  std::unique_ptr<server::Listener> listener_;
};

// Makes one request, and waits for its response. Throws UsageError with the cause of a failure.
void CallControlPort(const std::string& url, const std::string& verb, const std::string& argument);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_CONTROL_H_
