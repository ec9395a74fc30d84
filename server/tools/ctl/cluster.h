// What commands have in common that ask the cluster by etcd's API.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_CLUSTER_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_CLUSTER_H_

#include <optional>
#include <string>

#include "net/client.h"
#include "server/tools/ctl/etcd_client.h"
#include "server/tools/ctl/options.h"
#include "server/tools/ctl/output.h"

namespace lockstep::server::ctl {

// The cluster that the common flags name.
EtcdClientOptions ClusterOf(const Invocation& invocation);

// REQUIRES: !outcome.done()
template <class T>
Printed PrintFailure(const net::Outcome<T>& outcome, bool json) {
  return outcome.not_done() != nullptr ? Print(*outcome.not_done(), json)
                                       : Print(*outcome.unknown(), json);
}

// Nullopt if the outcome is done.
template <class T>
std::optional<net::Error> ErrorOf(const net::Outcome<T>& outcome) {
  if (const net::NotDone* const not_done = outcome.not_done()) {
    return net::Error{.kind = not_done->kind, .certain = true, .text = not_done->reason};
  }
  if (const net::Unknown* const unknown = outcome.unknown()) {
    return net::Error{.kind = unknown->kind, .certain = false, .text = unknown->reason};
  }
  return std::nullopt;
}

// The failure of a command that consists of several requests. It is not "certainly not done" if an
// earlier request `had_effect`.
Printed PrintIncomplete(const net::Error& error, bool had_effect, bool json);

// A line on standard error for people, while a command goes on.
void Tell(const std::string& text);

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_CLUSTER_H_
