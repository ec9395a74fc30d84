// Compares the keys of two clusters, and plans the writes that make the target equal to the source: the
// same keys, values and leases, created in the same order. That order decides who holds a lock.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_IMPORT_COPY_PLAN_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_IMPORT_COPY_PLAN_H_

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "net/proto/etcd/kv.pb.h"

namespace lockstep::server::ctl {

struct CopyPlan {
  struct Put {
    std::string key;
    bool delete_first = false;  // so that it gets a new create revision
  };

  std::vector<std::string> deletes;
  std::vector<Put> puts;  // to be written in this order

  bool empty() const { return deletes.empty() && puts.empty(); }
};

// Keeps the keys in memory, but not their values.
class CopyPlanner {
 public:
  // All keys of the target must be added before those of the source.
  void AddTarget(const mvccpb::KeyValue& found);
  void AddSource(const mvccpb::KeyValue& found);

  // Keys with a lease are ordered among themselves, and so are the others: an expired lease does not
  // cause all later keys to be copied again. Keys that the target created at or before
  // `obsolete_revision` are created again.
  CopyPlan Finish(std::int64_t obsolete_revision) &&;

 private:
  struct TargetKey {
    std::int64_t created = 0;
    std::int64_t lease = 0;
    std::string value_hash;
  };
  struct SourceKey {
    std::string key;
    std::int64_t created = 0;
    std::int64_t created_in_target = 0;  // 0: missing
    bool leased = false;
    bool equal = false;
  };

  std::map<std::string, TargetKey> only_in_target_;
  std::vector<SourceKey> source_;
};

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_IMPORT_COPY_PLAN_H_
