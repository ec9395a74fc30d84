// etcd's auto-compaction by revision: limits the history to a number of revisions. Compaction by age is in
// core/replica/retention.h.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_AUTO_COMPACTION_H_
#define LOCKSTEP_SERVER_NODE_ETCD_AUTO_COMPACTION_H_

#include "core/types.h"
#include "server/node/runtime/periodic_task.h"
#include "server/node/runtime/service_context.h"

namespace lockstep::server::etcd {

class AutoCompaction {
 public:
  // Compacts periodically while this node leads. `node` must outlive this.
  explicit AutoCompaction(const ServiceContext* node);

 private:
  void MaybeCompact();

  const ServiceContext& node_;
  Revision compacted_;
  PeriodicTask task_;
};

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_AUTO_COMPACTION_H_
