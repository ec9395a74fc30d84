// The saturated phase: clients ask for more than the machines can do (docs/simulator/saturation.md).

#ifndef LOCKSTEP_SIM_WORLD_SATURATION_H_
#define LOCKSTEP_SIM_WORLD_SATURATION_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <vector>

#include "sim/load/load.h"
#include "sim/machine/network.h"
#include "sim/machine/node.h"
#include "sim/machine/node_listener.h"

namespace lockstep::sim {

class Cluster;

class Saturation final : private NodeListener {
 public:
  // REQUIRES: the world is at rest, and has a leader. This must live as long as its nodes run.
  Saturation(Cluster& cluster, Scheduler& scheduler, const Random& random);

  // Throws as Cluster::Run() does.
  void Run();

 private:
  struct Usage {
    std::uint64_t heap_bytes = 0;
    std::uint64_t disk_bytes = 0;
    std::uint64_t value_file_bytes = 0;
    std::uint64_t open_files = 0;
    std::uint64_t data_account = 0;
    std::uint64_t raft_account = 0;
    std::map<std::size_t, std::uint64_t> blocks = {};  // of the heap, by size
  };

  void Sends(const SimNode& node, const raft::Message& message, std::uint64_t number) override;

  void RunFor(Duration time);
  void AwaitClients();
  void RunScript(NodeId member, std::function<void(LoadClient&)> script);
  void RunRound();
  void RunRounds();
  void RunWriteContests();
  // See Settings::repeats_faults. The same member leads afterwards.
  void RepeatFaults(std::int64_t round);
  void CauseSlowRequests();
  void AwaitRecovery();
  // Cuts or restores all links of a member.
  void ChangeLinks(NodeId member, void (Network::*change)(NodeId, NodeId));
  void CheckLeaderIsStable() const;
  Usage UsageOf(NodeId id) const;
  void CheckShares(std::int64_t rounds) const;
  void CheckReadsAreTimely() const;
  // Shares are a statistic: starvation persists in further rounds, and chance does not.
  void ConfirmShares();
  void CheckLevelsOff(const SimNode& node, const std::vector<Usage>& rounds) const;
  void FindSuspectedLeaks(const SimNode& node);
  void ConfirmLeaks();
  // Returns its size, or 0.
  static std::size_t FindGrowingArray(const std::vector<Usage>& rounds);
  void CheckCatchUp();
  // A follower receives the entries that it has missed faster than it applies them, and its checkpoints are slow.
  void CheckSlowCatchUp();
  void CheckFullIndex();
  // Writes that fit the backlog keep their throughput while a checkpoint is slow.
  void CheckBurst();
  // Deletes all data, after which each node must give back what it has taken.
  void CheckRelease(const std::map<NodeId, Usage>& before);
  // See Settings::crowds_port.
  void CheckClientPort();
  // The time of one put on the slowest of link, disk and CPU.
  Duration TimePerPut() const;

  Cluster& cluster_;
  const Settings& settings_;
  const Duration election_timeout_;
  const std::vector<NodeId> members_;
  Load load_;
  const Random crowd_random_;
  std::size_t terms_ = 0;                             // with a leader, until the last fault
  std::map<NodeId, std::set<std::size_t>> suspects_;  // the sizes of blocks that may leak
  std::set<NodeId> restarted_;                        // by a repeated fault
  std::set<Index> snapshots_;                         // that were sent
  std::int64_t rounds_ = 0;                           // so far
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORLD_SATURATION_H_
