// What the commands that ask a cluster have in common.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_CLUSTER_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_CLUSTER_H_

#include <string>

#include "net/client.h"
#include "server/tools/ctl/options.h"
#include "server/tools/ctl/output/output.h"

namespace lockstep::server::ctl {

namespace pb = etcdserverpb;

// The cluster that the common flags name.
net::ClientOptions ClusterOf(const Invocation& invocation);

// REQUIRES: !outcome.done()
template <class T>
Printed PrintFailure(const net::Outcome<T>& outcome, bool json) {
  return outcome.not_done() != nullptr ? Print(*outcome.not_done(), json)
                                       : Print(*outcome.unknown(), json);
}

// The failure of a command that consists of several requests. It is not "certainly not done" if an
// earlier request `had_effect`.
Printed PrintIncomplete(const net::Error& error, bool had_effect, bool json);

// A line on standard error for people, while a command goes on.
void Tell(const std::string& text);

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_CLUSTER_H_
