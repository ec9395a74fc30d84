// Faults that last stop nobody whom they do not concern: while voters that are a majority work and
// reach each other, the cluster gets on, whatever the others and their links do.

#ifndef LOCKSTEP_SIM_WORLD_SERVICE_H_
#define LOCKSTEP_SIM_WORLD_SERVICE_H_

#include <cstdint>
#include <map>
#include <utility>
#include <vector>

#include "core/types.h"
#include "sim/base/sim_time.h"
#include "sim/plan/plan.h"

namespace lockstep::raft {
class Node;
}

namespace lockstep::sim {

class World;

// Looks twice in an election timeout. The cluster gets on if within the last two timeouts something
// was committed, or a majority stored more than ever, or one of its nodes of what is committed or of a
// snapshot, or there was nothing to commit and somebody led who reached a majority. It can get on if
// voters that are a majority have worked and reached each other for a while.
class Service {
 public:
  // Whose work counts. With slow disks the cluster must get on too, at their pace.
  enum class Disks : std::uint8_t { kFast, kAlsoSlow };
  explicit Service(Disks disks) : disks_(disks) {}

  // To be called after each event. Throws Violation if the cluster has not got on for too long, or
  // at more than half of the looks since a fault last began or ended, though it could.
  void Look(const World& world);

 private:
  struct Seen {
    std::uint64_t changes = 0;  // as counted then
    bool is_well = false;
    SimTime since;  // it is so
  };

  static bool IsJudged(const Settings& settings);
  static bool IsMild(const Settings& settings);
  void LookAtNodes(const World& world);
  // Whether voters that are a majority have worked and reached each other for so long.
  bool CanGetOn(const World& world, Duration time) const;
  bool GetsOn(const World& world);
  // What earlier leaders have left must be there before anything is committed, and may take long.
  bool StoresMore(const raft::Node& leader);

  Disks disks_;
  Duration slowest_;  // delay of a disk that has counted
  SimTime next_look_;
  std::vector<Seen> nodes_;
  std::vector<Seen> links_;  // from * nodes + to
  Index committed_;
  // The most that leaders have known to be stored on a majority, and of what is committed on each.
  Index stored_;
  std::map<NodeId, Index> caught_up_;
  // How far each member has got with each snapshot: a later leader may send an earlier one.
  std::map<std::pair<NodeId, Index>, std::uint64_t> received_;
  SimTime got_on_at_;
  std::uint64_t looks_ = 0;       // at which it could get on, since something last changed
  std::uint64_t idle_looks_ = 0;  // and did not
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORLD_SERVICE_H_
