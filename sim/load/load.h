// The clients of the saturated phase. Each Start function adds tasks, which run while the caller runs the world.

#ifndef LOCKSTEP_SIM_LOAD_LOAD_H_
#define LOCKSTEP_SIM_LOAD_LOAD_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "core/random.h"
#include "sim/base/process.h"
#include "sim/load/load_client.h"
#include "sim/load/visits.h"
#include "sim/plan/plan.h"

namespace lockstep::sim {

class Load {
 public:
  // `members` are client addresses. The first three arguments must outlive this.
  Load(const Settings& settings, Scheduler& scheduler, RpcNetwork& network,
       std::vector<std::string> members, const Random& random);
  ~Load() { process_.Kill(); }
  Load(const Load&) = delete;
  Load& operator=(const Load&) = delete;

  // Writes each key once.
  void StartFilling();
  // Starts all clients of the plan. Each round does the same work.
  void StartRound();
  // Starts clients that a fault is about to interrupt. Until EndFault(), a failed call only ends its task.
  void StartBeforeFault();
  void EndFault();
  // Runs `script` on a new connection.
  void StartScript(const std::string& member, std::function<void(LoadClient&)> script);
  // See Settings::contests.
  void StartContests();
  // The contests of writers that depend on their member's role. `follower` is empty if there is none.
  void StartWriteContests(const std::string& leader, const std::string& follower,
                          std::uint64_t large_bytes);
  // Overwrites one of a few keys through `member` in each `interval`, and compacts after every kPutsPerCompaction.
  void StartSteadyWrites(const std::string& member, Duration interval);
  // Sends serializable gets to a member that catches up. They may fail.
  void StartLocalReads(const std::string& member);
  // Writes `count` values of `bytes` through `member`, one after the other.
  void StartBurst(const std::string& member, std::int64_t count, std::int64_t bytes);
  // Overwrites `count` values through `member`, one after the other.
  void StartOverwriting(const std::string& member, std::int64_t count);
  // Sends small requests that each affect all of Settings::bulk_keys.
  void StartBulkRequests();
  // See Settings::filling_key_bytes.
  void StartExhaustingMemory();
  void StartProbesDuringBursts(const std::string& leader);
  // See Settings::fills_disk.
  void StartExhaustingDisk();
  // Deletes what visits have left, and compacts all history.
  void StartCleanup();
  // Deletes all keys of the phase, and compacts all history.
  void StartDeletingAll();
  // Lets the tasks finish, and disconnects the paused clients.
  void Stop();
  bool idle() const { return process_.task_count() == 0; }
  // Closes the connections that outlast a round.
  void Disconnect() { residents_.clear(); }

  // The completed calls of each writer and of each lister, in all rounds since ResetCounts().
  const std::vector<std::uint64_t>& puts() const { return puts_; }
  const std::vector<std::uint64_t>& lists() const { return lists_; }
  void ResetCounts();
  // The longest wait for one key, or for one event.
  Duration slowest_read() const { return slowest_read_; }

  static constexpr std::int64_t kCallsPerWriter = 4;
  // The first writer has this many times the calls of each other one.
  static constexpr std::int64_t kGreedyFactor = 8;
  static constexpr std::int64_t kPutsPerCompaction = 8;

 private:
  LoadClient Connect(const std::string& member, bool is_paused = false);
  const std::string& MemberFor(std::size_t client) const {
    return members_[client % members_.size()];
  }
  void Start(std::function<void()> task);
  // Calls `step` again and again, until Stop().
  void Repeat(std::function<void()> step);
  void Put(LoadClient& client, std::int64_t key);
  void PutNext(LoadClient& client) { Put(client, next_key_++); }
  // For what must pass through the log, behind the puts of the writers.
  void CheckLeaseDelay(Instant due);
  void StartWriters();
  void StartListers();
  void StartGets();
  void StartRenewals();
  void StartWatcher();
  void StartExpiry();
  void StartVisitors();
  void StartMalformedCalls();
  void StartPausedClients();
  void StartDisturbance();

  const Settings& settings_;
  RpcNetwork& network_;
  const std::vector<std::string> members_;
  Random random_;
  Process process_;
  bool is_stopped_ = false;
  bool has_fault_ = false;
  std::int64_t last_number_ = 1'000'000;  // of a connection or a visit; all have the same length
  std::int64_t next_key_ = 0;
  std::deque<Visitor> residents_;
  std::vector<std::unique_ptr<net::CallStream>> unread_;
  std::vector<std::uint64_t> puts_;
  std::vector<std::uint64_t> lists_;
  Duration slowest_read_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_LOAD_LOAD_H_
