// An operator runs the commands of docs/operate/standby.md in any order, and may be interrupted. Lineage checks what must
// hold whatever the operator does. Finish() checks that the manual's next step works once the faults have ended.

#ifndef LOCKSTEP_SIM_WORLD_PROCEDURES_STANDBY_H_
#define LOCKSTEP_SIM_WORLD_PROCEDURES_STANDBY_H_

#include <array>
#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include "net/proto/standby.pb.h"
#include "sim/world/procedures/administrator.h"
#include "sim/world/procedures/lineage.h"
#include "sim/world/procedures/remote_cluster.h"

namespace lockstep::sim {

class StandbyProcedure {
 public:
  // Unless `is_open`, the clients of cluster 2 wait until it is a standby. REQUIRES: it exists, and has not started.
  StandbyProcedure(World& world, Lineage& lineage, bool is_open);

  void Begin(const Fault& step);
  // Stops the cluster that is left without writes, and returns the clusters that are not.
  std::vector<Cluster*> Finish();
  void Stop();

 private:
  using Status = absl::StatusOr<v1::StandbyStatus>;

  // Sites count from 0 here.
  Cluster& ClusterAt(std::size_t site) const { return *sites_.at(site).cluster; }
  const Reference& ModelAt(std::size_t site) const { return ClusterAt(site).judge().reference(); }
  bool has_etcd() const { return sites_[0].etcd_release != kNoEtcd; }

  // ---- In standby.cc

  void Perform(const Fault& step, std::size_t site);
  // Waits for the duration of the step. Returns false if the faults end first.
  bool Outlast(const Fault& step);
  void SetPortsClosed(std::size_t site, bool are_closed);
  void RaiseAndClearAlarm();
  void Replace(const Fault& step);
  // Puts `cluster` at the addresses with `number`. REQUIRES: it has not started.
  void Attach(std::size_t site, std::size_t number, Cluster& cluster);
  // Both return whether the call has succeeded.
  bool Tamper(std::size_t site, std::int64_t what);
  bool SetStrayFence(std::size_t site, bool is_raised);
  void SaveSnapshot(std::size_t site, Duration timeout);
  // Runs the command of the step once.
  Status Run(const Fault& step, std::size_t site, Duration timeout = Seconds(20));
  Status Run(FaultKind kind, std::size_t site) { return Run({.kind = kind}, site); }
  Status Command(std::size_t site, const char* method, const google::protobuf::MessageLite& request,
                 Duration timeout = Seconds(20));
  // Calls the site's leader, as far as there is one.
  template <class Response>
  absl::StatusOr<Response> Call(std::size_t site, const std::string& method,
                                const google::protobuf::MessageLite& request,
                                Duration timeout = Seconds(2)) {
    SimTransport transport(ClusterAt(site).calls(), admin_.environment(), {});
    return server::rpc::Invoke<Response>(transport, DrawMember(site), method, request,
                                         {.deadline = admin_.environment().Now() + timeout});
  }
  std::string DrawMember(std::size_t site);

  // ---- In standby_finish.cc

  void Require(const std::string& what, absl::FunctionRef<bool()> condition);
  void Complete();
  void CheckRefusals(std::size_t site);
  void RepeatLastLink();
  void Retire(std::size_t site);
  // Switches over to a new cluster, and back.
  void VisitThirdCluster(std::size_t writer);
  // Takes the manual's next step. Returns true if none is left.
  bool Advance();
  // Returns why the copy that `site` runs cannot lead to a switchover, by the models and the operator's steps.
  const char* FindObstacle(std::size_t site) const;
  bool HasUnsafeAlarms() const;
  void HoldLease(std::size_t site);
  void CheckClientsCanMove(std::size_t to);
  Status CheckPredecessors(std::size_t writer);

  World& world_;
  Lineage& lineage_;
  // The operator works on the first two. VisitThirdCluster() moves one of them to the end.
  std::array<Site, 3> sites_;
  Random random_;
  std::size_t steps_begun_ = 0;
  std::size_t steps_done_ = 0;
  bool is_finishing_ = false;
  bool is_complete_ = false;
  int unsafe_attempts_ = 0;    // switchovers from an etcd that must not be fenced
  bool was_promoted_ = false;  // or that was requested
  bool has_replayed_ = false;  // likewise
  std::array<bool, 2> may_have_stray_fence_ = {};
  std::optional<Fault>
      last_link_;  // the last step that follows or replays, unless it has succeeded
  std::string last_result_;
  Administrator admin_;  // last: its tasks use the other members
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORLD_PROCEDURES_STANDBY_H_
