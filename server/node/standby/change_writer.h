// Proposes a source's changes to the standby, in entries of bounded size with several in flight.

#ifndef LOCKSTEP_SERVER_NODE_STANDBY_CHANGE_WRITER_H_
#define LOCKSTEP_SERVER_NODE_STANDBY_CHANGE_WRITER_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <set>
#include <string>

#include "absl/status/status.h"
#include "core/kv/format/tables.h"
#include "server/node/standby/change_gate.h"
#include "server/node/standby/local.h"

namespace lockstep::server::standby {

// After an error, it must not be used any more. The standby then has some whole revisions of what was added.
class ChangeWriter {
 public:
  // `revision` is the standby's. `gate` must outlive this. It is null for a snapshot, which has users and leases itself.
  ChangeWriter(Local local, Revision revision, ChangeGate* gate)
      : local_(std::move(local)),
        gate_(gate),
        proposed_(revision),
        complete_(revision),
        last_(revision) {}

  // The revision of the last change, and the last one that is known to have no further change.
  Revision last() const { return last_; }
  Revision complete() const { return complete_; }

  // A change of a later revision completes the previous one. REQUIRES: its revision is above complete().
  absl::Status Add(const kv::KeyRowView& change);
  void CompleteRevision();
  // Proposes the complete revisions. Waits only for the gate, and while too many entries are in flight.
  absl::Status Flush();
  // Also waits until they are applied.
  absl::Status Finish();

 private:
  absl::Status Propose(kv::StandbyCommand::Action action, std::string data);
  absl::Status AwaitAtMost(std::size_t in_flight);

  const Local local_;
  ChangeGate* const gate_;
  Revision proposed_;  // the store's revision after the entries so far
  Revision complete_;
  Revision last_;
  std::string whole_;         // the changes up to complete_ that are not proposed
  std::string open_;          // those of last_, if it is not complete
  std::uint64_t staged_ = 0;  // the fragments before them
  // The leases that those changes name.
  std::set<LeaseId> whole_leases_;
  std::set<LeaseId> open_leases_;
  std::deque<Promise<ReplyResult>> in_flight_;
};

}  // namespace lockstep::server::standby

#endif  // LOCKSTEP_SERVER_NODE_STANDBY_CHANGE_WRITER_H_
