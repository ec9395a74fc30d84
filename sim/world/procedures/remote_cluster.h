// How one cluster looks to the standby tasks of the other: behind a link that may fail, and perhaps like etcd.
//
// The simulated etcd is a cluster without the methods of lockstep.v1, and with what etcd's source code and real runs show:
//   - before 3.5.16, a watch that starts at the compacted revision loses the deletes of that revision;
//   - in 3.5, another alarm ends the effect of CORRUPT, which is still listed;
//   - before 3.5.36, an alarm turns off the permission checks.

#ifndef LOCKSTEP_SIM_WORLD_PROCEDURES_REMOTE_CLUSTER_H_
#define LOCKSTEP_SIM_WORLD_PROCEDURES_REMOTE_CLUSTER_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <set>
#include <span>
#include <string>

#include "net/transport.h"
#include "sim/world/cluster.h"

namespace lockstep::sim {

// What is at one of the places that the URLs of `lockstepctl standby` name.
struct Site {
  // Returns the address of a machine, for the other site. A replay uses the other port.
  std::string AddressOf(std::size_t machine, bool is_other_port) const;

  std::size_t number = 1;
  Cluster* cluster = nullptr;
  std::int64_t etcd_release = kNoEtcd;
  Duration watch_delay = {};  // other responses overtake those of a watch
  int closures = 0;           // while above 0, only the other port is open
  int lost_requests = 0;      // while above 0, calls to this site are lost
  int lost_responses = 0;
  int lost_snapshots = 0;        // likewise, only the responses of Snapshot
  std::uint64_t cluster_id = 0;  // unless 0, it replaces the one in etcd's responses
  std::set<std::uint64_t> ineffective_fences =
      {};  // the member IDs of CORRUPT alarms that etcd only lists
};

// Whether a restored etcd would hold a request with this token, instead of refusing it. It takes the end of TEXT.NUMBER
// for an index, and waits until it has applied that.
bool EtcdAwaitsToken(const std::string& token);

// Returns the transport of a process in `caller`. All arguments must outlive the result.
std::shared_ptr<net::StreamingTransport> NewRemoteTransport(std::span<Site> sites, Cluster& caller,
                                                            Process& process);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORLD_PROCEDURES_REMOTE_CLUSTER_H_
