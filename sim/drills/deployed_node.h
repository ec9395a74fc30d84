// A machine of a Deployment: a volume, two addresses, and a supervisor that keeps lockstepd running. Unlike a SimNode
// it has no fixed node ID, and reaches its peers by address, as server/shell/peers/link.h does.

#ifndef LOCKSTEP_SIM_DRILLS_DEPLOYED_NODE_H_
#define LOCKSTEP_SIM_DRILLS_DEPLOYED_NODE_H_

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "core/random.h"
#include "core/replica.h"
#include "server/node/base/settings.h"
#include "server/node/base/start_failure.h"
#include "server/node/datadir/member_file.h"
#include "sim/base/process.h"
#include "sim/disk/disk.h"
#include "sim/disk/file_system.h"
#include "sim/disk/vfs.h"
#include "sim/machine/launcher.h"
#include "sim/machine/node_services.h"
#include "sim/machine/replica_host.h"
#include "sim/machine/server_settings.h"
#include "storage/node_store.h"
#include "storage/store_disk.h"

namespace lockstep::sim {

class Deployment;

class DeployedNode final : public ReplicaHost {
 public:
  // `deployment` must outlive this.
  DeployedNode(Deployment* deployment, const MachineAddresses& addresses, const Random& random);
  ~DeployedNode() override { Kill(); }
  DeployedNode(const DeployedNode&) = delete;
  DeployedNode& operator=(const DeployedNode&) = delete;

  // Starts a process with `flags`, and another one whenever it has exited. Restart() uses the same flags.
  void Start(server::Settings flags);
  void Restart() { Start(flags_); }
  // kill -9, without a restart.
  void Kill();

  const MachineAddresses& addresses() const { return addresses_; }
  const server::Settings& flags() const { return flags_; }
  Disk& disk() { return disk_; }
  server::FileSystem& files() { return files_; }
  bool has_replica() const { return replica_.has_value(); }
  bool is_claimed() const { return has_replica() && services_->context().directory->is_claimed(); }
  // Why a process has last exited by itself since Start().
  const std::optional<server::StartFailure>& last_exit() const { return last_exit_; }

  Process& process() override { return *process_; }
  const Replica& replica() const override { return *replica_; }
  const ReplicaConfig& config() const override { return config_; }
  Instant LocalTime() const override { return process_->Now(); }
  bool crash_is_due() const override { return is_exiting_; }
  const StateWrite* storing_state() const override { return nullptr; }
  bool IsConnected(NodeId peer, const std::string& address) const override;

  void Submit(Request request, std::optional<Duration> patience) override;
  void Cancel(RequestId id) override;
  void Watch(WatchStreamId stream, const WatchRequest& request) override;
  void WatchTaken(WatchStreamId stream, std::uint64_t bytes) override;
  void EndWatch(WatchStreamId stream) override;
  void RequestCheckpoint() override;
  void ResponsesTaken(const std::vector<RequestId>& ids) override;
  void LookAtDisk() override {}

 private:
  class Databases final : public storage::StoreDisk {
   public:
    using StoreDisk::StoreDisk;
    DiskSpace Space() const override { return {.free_bytes = sim::Disk::kPlenty}; }
  };

  struct Link {
    DeployedNode* to = nullptr;
    std::uint64_t process = 0;  // its processes_ when the link was opened
    bool is_member = false;     // it has the expected incarnation

    bool is_open() const { return to->processes_ == process; }
  };

  void Launch();
  std::optional<server::StartFailure> StartNode(const server::Settings& settings);
  void Exit(server::StartFailure why);

  void Step(absl::FunctionRef<void(Replica&, Instant)> input);
  void CarryOut(Effects effects);
  void ScheduleDeadline(Instant deadline);

  void Reconnect();
  void ReconnectPeriodically();
  std::optional<Link> Dial(const server::PeerTarget& peer, const std::string& address);
  void Announce(DeployedNode& to, bool is_present);
  void Send(raft::Message message);

  Deployment& deployment_;
  const MachineAddresses addresses_;
  Random random_;
  Disk disk_;
  Vfs vfs_;
  SimFileSystem files_{vfs_};
  server::Settings flags_;
  std::optional<server::StartFailure> last_exit_;
  std::uint64_t processes_ = 0;  // that have ended
  std::uint64_t joins_in_doubt_ = 0;

  // The current process.
  std::unique_ptr<Process> process_;
  std::unique_ptr<SimLauncher> launcher_;
  ReplicaConfig config_;
  std::optional<storage::NodeStore> databases_;
  std::optional<Databases> store_;
  std::optional<Replica> replica_;
  std::unique_ptr<server::MemberFileKeeper> member_file_;
  std::unique_ptr<NodeServices> services_;
  std::map<NodeId, Link> links_;
  Instant timer_ = Instant::Never();
  bool is_exiting_ = false;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_DRILLS_DEPLOYED_NODE_H_
