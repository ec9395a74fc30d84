// Keeps the history to a number of revisions: what etcd calls auto-compaction by revision. That by time is
// the core's (core/replica/retention.h).

#ifndef LOCKSTEP_SERVER_NODE_ETCD_AUTO_COMPACTION_H_
#define LOCKSTEP_SERVER_NODE_ETCD_AUTO_COMPACTION_H_

#include <cstdint>

#include "core/types.h"
#include "server/shell/driver/driver.h"
#include "server/shell/os/repeated.h"

namespace lockstep::server::etcd {

class AutoCompaction {
 public:
  // Looks each `interval`, on a thread of its own, and compacts if this node leads. `driver` must outlive
  // this.
  AutoCompaction(Driver* driver, std::uint64_t revisions, Duration interval);

 private:
  void Look();

  Driver& driver_;
  const std::uint64_t revisions_;
  const Duration interval_;
  Revision compacted_;
  Repeated thread_;
};

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_AUTO_COMPACTION_H_
