#include "server/tools/ctl/cluster.h"

#include <iostream>

namespace lockstep::server::ctl {

EtcdClientOptions ClusterOf(const Invocation& invocation) {
  return {.endpoints = invocation.endpoints,
          .tls = invocation.tls,
          .timeout = invocation.timeout,
          .user = "",
          .password = ""};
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
