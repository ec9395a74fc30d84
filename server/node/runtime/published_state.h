// Copies of a replica's state that any thread may read. The core thread updates them before it responds.

#ifndef LOCKSTEP_SERVER_NODE_RUNTIME_PUBLISHED_STATE_H_
#define LOCKSTEP_SERVER_NODE_RUNTIME_PUBLISHED_STATE_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <utility>

#include "core/replica.h"
#include "net/environment.h"
#include "server/node/runtime/polling_task.h"

namespace lockstep::server {

class PublishedState {
 public:
  // The replica's current term.
  Term term() const { return {term_.load()}; }
  // See raft::IdBaseOf().
  std::uint64_t member_id_base() const { return member_id_base_; }
  // The cluster ID of etcd's API, if that is the origin (StandbyLink.reports_origin), or else 0.
  std::uint64_t reported_origin() const { return reported_origin_; }
  // Whether the replica knows a leader.
  bool has_leader() const { return has_leader_; }
  // How long the replica has known no leader; zero if it knows one.
  Duration TimeWithoutLeader() const;
  // The revision that the replica has applied.
  Revision revision() const { return {revision_.load()}; }
  std::uint64_t value_file_bytes() const { return value_file_bytes_; }
  // False only if authentication is disabled, and replaying the log after a restart cannot enable it. It is updated
  // before the reply to the change is sent.
  bool auth_is_enabled() const { return auth_is_enabled_; }
  // See AdmissionLimits::withholds_keys. It is updated before any response, and a client's response with keys is dropped.
  bool withholds_keys() const { return withholds_keys_; }
  // See Replica::has_starved_watch().
  bool has_starved_watch() const { return has_starved_watch_; }
  // Whether requests wait until clients have read their responses.
  bool awaits_taken_responses() const { return awaits_taken_responses_; }
  // Signals that the replica's status may have changed, other than by a heartbeat. It is repeated while entries or
  // checkpoints are in flight, since the status then also depends on the time.
  ChangeSignal& changes() { return changes_; }
  // The term in which this node leads a cluster whose standby state was ever set; otherwise 0.
  Term standby_term() const { return {standby_term_.load()}; }
  // Signals that standby_term() has changed, or the standby state during that term.
  ChangeSignal& standby_changes() { return standby_changes_; }

 protected:
  // `environment` must outlive this. See AdmissionLimits::withholds_keys for the function.
  PublishedState(net::Environment* environment,
                 std::function<bool(const kv::StandbyState&)> must_withhold_keys)
      : environment_(*environment), must_withhold_keys_(std::move(must_withhold_keys)) {}
  ~PublishedState() = default;

  net::Environment& environment() const { return environment_; }

  // On the core thread.
  void Publish(const Replica& replica);
  void Publish(const DiskSpace& space) { value_file_bytes_ = space.value_file_bytes; }
  void PublishWaits(const Replica& replica) {
    awaits_taken_responses_ = replica.awaits_taken_responses();
  }

 private:
  net::Environment& environment_;
  const std::function<bool(const kv::StandbyState&)> must_withhold_keys_;
  ChangeSignal changes_{environment_};
  ChangeSignal standby_changes_{environment_};

  // Owned by the core thread.
  std::uint64_t standby_version_ = 0;            // at the last Publish()
  std::uint64_t published_standby_version_ = 0;  // likewise, also at a follower

  std::atomic<std::uint64_t> term_ = 0;
  std::atomic<std::uint64_t> standby_term_ = 0;
  std::atomic<std::uint64_t> revision_ = 0;
  std::atomic<std::uint64_t> value_file_bytes_ = 0;
  std::atomic<std::uint64_t> member_id_base_ = 0;
  std::atomic<std::uint64_t> reported_origin_ = 0;
  std::atomic<bool> has_leader_ = false;
  std::atomic<Instant> leaderless_since_ = Instant::Never();
  std::atomic<bool> auth_is_enabled_ = true;  // assumed until the first Publish()
  std::atomic<bool> has_starved_watch_ = false;
  std::atomic<bool> awaits_taken_responses_ = false;
  std::atomic<bool> withholds_keys_ = false;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_RUNTIME_PUBLISHED_STATE_H_
