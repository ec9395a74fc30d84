#include "server/tools/ctl/cluster.h"

#include <algorithm>
#include <iostream>

namespace lockstep::server::ctl {

net::ClientOptions ClusterOf(const Invocation& invocation) {
  net::ClientOptions options;
  options.endpoints = invocation.endpoints;
  options.tls = invocation.tls;
  options.user = invocation.user;
  options.password = invocation.password;
  options.call_timeout = invocation.timeout;
  // A long timeout is for requests that take long.
  options.attempt_timeout = std::max(options.attempt_timeout, invocation.timeout / 5);
  // Long enough for all retries of a write; a killed command's session does not stay for longer.
  options.session_time_to_live =
      std::min(invocation.timeout * 2 + Seconds(10), kSessionTimeToLiveMax);
  options.name = "lockstepctl";
  return options;
}

Printed PrintIncomplete(const net::Error& error, bool had_effect, bool json) {
  if (had_effect && !json) {
    return {ExitCode::kUnknown, "", "lockstepctl: only partly done: " + error.text + "\n"};
  }
  return error.certain && !had_effect ? Print(net::NotDone{error.kind, error.text}, json)
                                      : Print(net::Unknown{error.kind, error.text}, json);
}

void Tell(const std::string& text) { std::cerr << "lockstepctl: " + text + "\n" << std::flush; }

}  // namespace lockstep::server::ctl
