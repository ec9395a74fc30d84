// The way back to etcd: the leader repeats each revision there as one request, and hands over.

#ifndef LOCKSTEP_SERVER_NODE_STANDBY_REPLAYER_H_
#define LOCKSTEP_SERVER_NODE_STANDBY_REPLAYER_H_

#include <atomic>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "server/node/standby/history_reader.h"
#include "server/node/standby/worker.h"

namespace lockstep::server::standby {

class Replayer final : public Worker {
 public:
  Replayer(const Local& local, const Link& link);
  ~Replayer() override { is_stopping_ = true; }

  absl::Status CheckSwitchover(const Local& local) override;
  absl::Status Switchover(const Local& local, Duration fence_timeout) override;

 private:
  absl::StatusOr<Instant> Poll(const Local& local) override;
  // Connects, unless etcd_ is set. An error of any of the following methods must reset that.
  absl::StatusOr<Member> Connect(const Local& local);
  absl::Status CheckHistory(const Member& etcd, const LocalState& state) const;
  absl::Status CheckUsers(const Member& etcd);
  void RenewUntilStopped(Remote remote);
  // Replays up to `revision`, or until `deadline` has passed.
  absl::Status ReplayUpTo(const Member& etcd, Revision revision, Instant deadline);
  // These return etcd's revision afterwards.
  absl::StatusOr<Revision> Replay(const Member& etcd, const std::vector<KeyChange>& changes);
  absl::StatusOr<std::optional<Revision>> ReplayAsRevocation(const Member& etcd,
                                                             const std::vector<KeyChange>& changes);
  absl::StatusOr<std::size_t> AddDeletes(const Member& etcd, const std::vector<KeyChange>& changes,
                                         std::size_t first, pb::TxnRequest* request) const;
  absl::Status CopyLeases(const Member& etcd);
  absl::Status CopyCompaction(const Member& etcd);
  absl::Status Prepare(const Local& local);
  absl::Status HandOver(const Local& local);

  std::atomic<bool> is_stopping_ = false;
  const Local local_;
  std::optional<Member> etcd_;
  Revision replayed_;  // etcd's revision, while etcd_ is set
  LeaseTtls leases_;   // etcd's, likewise
  kv::AuthRow their_auth_;
  // The states of etcd and of this cluster in which their users were found equal.
  std::optional<std::pair<kv::AuthRow, kv::AuthRow>> compared_auth_;
  Revision compacted_;
  Instant next_upkeep_;
  Instant next_protection_check_;
  Duration idle_pause_;
  std::unique_ptr<net::Task> renewer_;  // declared last, because it uses the other members
};

// Makes this cluster active again, unless its switchover to etcd has finished.
absl::Status UndoHandOver(const Local& local);

}  // namespace lockstep::server::standby

#endif  // LOCKSTEP_SERVER_NODE_STANDBY_REPLAYER_H_
