// Surveys the client ports of the two clusters. All members are asked at once, and those that do not respond are omitted.

#ifndef LOCKSTEP_SERVER_NODE_STANDBY_PORTS_H_
#define LOCKSTEP_SERVER_NODE_STANDBY_PORTS_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "net/proto/cluster.pb.h"
#include "server/node/standby/local.h"

namespace lockstep::server::standby {

struct MemberPort {
  std::string name;  // for messages: "node 2", or an address
  v1::ClientPort port;
  Limits limits = {};  // known only in this cluster
};

// Returns the ports of this cluster with their certificates, this member's first.
absl::StatusOr<std::vector<MemberPort>> OwnPorts(const Local& local);

// Returns the ports at the link's URLs. Fails if none responds. Without TLS, it connects to none.
absl::StatusOr<std::vector<MemberPort>> OtherPorts(const Local& local, const Link& link);

}  // namespace lockstep::server::standby

#endif  // LOCKSTEP_SERVER_NODE_STANDBY_PORTS_H_
