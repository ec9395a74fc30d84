#include "sim/world/saturation.h"

#include <algorithm>
#include <array>
#include <functional>
#include <map>
#include <numeric>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "core/admission/ledger.h"
#include "sim/base/heap.h"
#include "sim/base/heap_report.h"
#include "sim/check/checker.h"
#include "sim/load/administration.h"
#include "sim/load/crowds.h"
#include "sim/load/exhaustion.h"
#include "sim/world/cluster.h"
#include "sim/world/liveness.h"
#include "storage/state/value_file.h"

namespace lockstep::sim {
namespace {

// Caches and buffers may grow during the first rounds, and may still hold what the last ones have allocated.
constexpr std::size_t kWarmUpRounds = 2;
constexpr std::size_t kRecentRounds = 2;
constexpr std::size_t kComparedRoundsMin = 3;
constexpr std::size_t kCheckedRoundsMin = kWarmUpRounds + kComparedRoundsMin + kRecentRounds;

// Load has the lowest streams.
constexpr std::uint64_t kCrowdStream = 100;

std::vector<std::string> ClientAddresses(const Cluster& cluster,
                                         const std::vector<NodeId>& members) {
  std::vector<std::string> addresses;
  addresses.reserve(members.size());
  for (const NodeId id : members) {
    addresses.push_back(cluster.node(id).addresses().client.ToString());
  }
  return addresses;
}

std::uint64_t TotalOf(const std::vector<std::uint64_t>& counts) {
  return std::accumulate(counts.begin(), counts.end(), std::uint64_t{0});
}

std::uint64_t BytesInValueFiles(const Disk& disk) {
  std::uint64_t bytes = 0;
  for (const std::string& name : disk.List()) {
    bytes += storage::ValueFileNumber(name) ? disk.Content(name).size() : 0;
  }
  return bytes;
}

// The first client is entitled to `first_shares` times as much as each other one.
void CheckFairness(const char* client, const std::vector<std::uint64_t>& calls,
                   std::uint64_t first_shares = 1) {
  for (std::size_t i = 0; i < calls.size(); ++i) {
    const std::uint64_t share = TotalOf(calls) / (calls.size() - 1 + first_shares);
    if (calls[i] < share / 4) {
      throw Violation("fairness", Sentence(client, " ", i + 1, " of ", calls.size(), " completed ",
                                           calls[i], " of ", TotalOf(calls),
                                           " calls, less than a quarter of a share of ", share));
    }
  }
}

}  // namespace

Saturation::Saturation(Cluster& cluster, Scheduler& scheduler, const Random& random)
    : cluster_(cluster),
      settings_(cluster.plan().settings),
      election_timeout_(Microseconds(settings_.election_timeout_us)),
      members_(cluster.HealthyNodes(/*only_members=*/true)),
      load_(settings_, scheduler, cluster.calls(), ClientAddresses(cluster, members_), random),
      crowd_random_(random.Child(kCrowdStream)) {}

void Saturation::Run() {
  std::map<NodeId, Usage> before;
  for (const NodeId id : members_) {
    before[id] = UsageOf(id);
    cluster_.node(id).AddListener(this);
    cluster_.node(id).machine().latency.RestoreSpeeds();
    for (const NodeId peer : members_) {
      cluster_.network().Narrow(id, peer,
                                static_cast<std::uint64_t>(settings_.link_bytes_per_second));
    }
  }
  terms_ = cluster_.judge().terms_led();
  if (settings_.auth != 0) {
    RunScript(members_.front(), EnableAuthentication);
  }
  load_.StartFilling();
  AwaitClients();
  RunRounds();
  ConfirmShares();
  CheckReadsAreTimely();
  load_.Disconnect();
  if (settings_.absence_us != 0 && members_.size() >= 3) {
    CheckCatchUp();
    if (settings_.spills_log == 2 && settings_.memory_bytes != 0 && settings_.work_unit_ns != 0) {
      CheckSlowCatchUp();
    }
  }
  if (settings_.contests != 0 && settings_.memory_bytes != 0) {
    load_.StartContests();
    AwaitClients();
    if (settings_.contests == 1) {
      RunWriteContests();
    }
  }
  if (settings_.bulk_keys != 0) {
    load_.StartBulkRequests();
    AwaitClients();
  }
  if (settings_.filling_key_bytes != 0 && settings_.memory_bytes != 0) {
    CheckFullIndex();
  }
  if (settings_.writers != 0 && settings_.memory_bytes != 0 &&
      settings_.disk_bytes_per_second != 0) {
    CheckBurst();
  }
  if (settings_.fills_disk != 0) {
    CheckLeaderIsStable();
    load_.StartExhaustingDisk();
    AwaitClients();
    terms_ = cluster_.judge().terms_led();  // a leader whose disk fills first transfers leadership
  }
  CheckRelease(before);
  if (settings_.crowds_port != 0) {
    CheckClientPort();
  }
  CheckLeaderIsStable();
  if (!suspects_.empty()) {
    ConfirmLeaks();
  }
}

void Saturation::RunWriteContests() {
  CheckLeaderIsStable();
  const SimNode& leader = cluster_.node(cluster_.Leader());
  const SimNode& follower =
      cluster_.node(members_.back() == leader.id() ? members_.front() : members_.back());
  // If a request may be that large, it fits its member's share of the log only while that is empty.
  const ReplicaConfig& config = leader.config();
  const std::uint64_t large_bytes =
      std::min(config.raft.uncommitted_bytes_max / members_.size(),
               std::min(config.limits.value_bytes_max, config.limits.request_bytes_max) / 8 * 7);
  load_.StartWriteContests(leader.addresses().client.ToString(),
                           members_.size() == 1 ? "" : follower.addresses().client.ToString(),
                           large_bytes);
  AwaitClients();
}

void Saturation::CheckClientPort() {
  const NodeId member = members_[crowd_random_.Child(0).Below(members_.size())];
  RunScript(member, [this](LoadClient& client) {
    CrowdPort(cluster_.calls(), client.process(), client.address(),
              static_cast<std::uint64_t>(settings_.memory_bytes), crowd_random_.Child(1));
  });
}

void Saturation::CheckLeaderIsStable() const {
  if (cluster_.judge().terms_led() != terms_) {
    throw Violation("stable-leader",
                    "the leader changed in the saturated phase:\n" + PostMortem(cluster_));
  }
}

void Saturation::Sends(const SimNode&, const raft::Message& message, std::uint64_t) {
  if (const auto* const snapshot = std::get_if<raft::InstallSnapshot>(&message.body)) {
    snapshots_.insert(snapshot->part.last_included.index);
  }
}

void Saturation::RunFor(Duration time) { cluster_.RunUntil(cluster_.now() + time); }

// Every call has a timeout.
void Saturation::AwaitClients() {
  load_.Stop();
  while (!load_.idle()) {
    cluster_.Step();
  }
}

void Saturation::RunScript(NodeId member, std::function<void(LoadClient&)> script) {
  load_.StartScript(cluster_.node(member).addresses().client.ToString(), std::move(script));
  AwaitClients();
}

void Saturation::AwaitRecovery() {
  const SimTime since = cluster_.now();
  do {
    RunFor(election_timeout_);
    CheckLiveness(cluster_, since);
  } while (!cluster_.Settled() && cluster_.MajorityIsLeft());
}

void Saturation::ChangeLinks(NodeId member, void (Network::*change)(NodeId, NodeId)) {
  for (const NodeId peer : members_) {
    if (peer != member) {
      (cluster_.network().*change)(member, peer);
      (cluster_.network().*change)(peer, member);
    }
  }
}

// A node keeps its latest slow requests. With only a few in each round, that list would still grow in the last round.
void Saturation::CauseSlowRequests() {
  for (const NodeId id : members_) {
    SimNode& node = cluster_.node(id);
    node.machine().latency.StallDisk(cluster_.now() + node.flags().slow_request * 3 / 2);
    load_.StartSteadyWrites(node.addresses().client.ToString(), Milliseconds(1));
  }
  RunFor(Milliseconds(6));
  AwaitClients();
  AwaitRecovery();
}

void Saturation::RepeatFaults(std::int64_t round) {
  CheckLeaderIsStable();
  const NodeId leader = cluster_.Leader();
  const NodeId follower = members_.front() == leader ? members_.back() : members_.front();
  const auto move_leader = [this](NodeId to) {
    if (cluster_.Leader() != to) {
      RunScript(cluster_.Leader(),
                [id = raft::PublicIdOf(cluster_.node(to).replica().node().membership().membership,
                                       cluster_.node(to).id())](LoadClient& client) {
                  MoveLeaderTo(client, id);
                });
      AwaitRecovery();
    }
  };
  Causes& causes = cluster_.node(leader).machine().world.causes;
  causes.Begin(Cause::kFault);
  for (const Fault& fault : cluster_.plan().faults) {
    if (fault.lasts == kForever) {
      continue;
    }
    load_.StartBeforeFault();
    RunFor(Microseconds(settings_.saturated_round_us / 4));
    const NodeId target = fault.node == kCurrentLeader ? cluster_.Leader() : NodeId{fault.node};
    const std::uint32_t restarts = cluster_.node(target).restart_count();
    cluster_.BeginFault(fault);
    RunFor(std::max(fault.lasts, Microseconds(settings_.saturated_round_us)));
    AwaitClients();
    AwaitRecovery();
    load_.EndFault();
    if (cluster_.node(target).restart_count() != restarts) {
      restarted_.insert(target);
    }
  }
  CauseSlowRequests();
  RunScript(follower, [round](LoadClient& client) { AddAndRemoveLearner(client, round); });
  if (cluster_.Leader() == leader) {
    move_leader(follower);
  }
  move_leader(leader);
  causes.End(Cause::kFault, cluster_.now());
  terms_ = cluster_.judge().terms_led();
}

Saturation::Usage Saturation::UsageOf(NodeId id) const {
  const SimNode& node = cluster_.node(id);
  if (!node.running()) {
    Fail("stable-leader", node, "stopped in the saturated phase");
  }
  const Heap* const heap = node.machine().heap();
  const MemoryLedger& ledger = node.replica().memory();
  return {heap == nullptr ? 0 : heap->bytes(), node.disk().BytesInFiles(),
          BytesInValueFiles(node.disk()),      node.disk().open_files(),
          ledger.used(MemoryAccount::kData),   ledger.used(MemoryAccount::kRaft)};
}

Duration Saturation::TimePerPut() const {
  constexpr std::int64_t kOverheadBytes = 128;
  constexpr std::int64_t kUnitsPerPut = 8;
  const std::int64_t bytes = settings_.saturated_value_bytes + kOverheadBytes;
  const auto transfer = [bytes](std::int64_t rate) {
    return rate == 0 ? Duration() : Seconds(bytes) / rate;
  };
  // Without any limit, the calls in flight and the round trips set the pace.
  const Duration round_trips = (Network::kPerfectDelayMax * 3 + Latency::kPerfectDiskTimeMax) * 2;
  // state.db takes a value up to three times: into its write-ahead log, out of it, and into the file.
  return std::max({transfer(settings_.link_bytes_per_second),
                   transfer(settings_.disk_bytes_per_second) * 3,
                   Duration{settings_.work_unit_ns * (kUnitsPerPut + bytes / 512)},
                   round_trips / Load::kCallsPerWriter});
}

void Saturation::RunRound() {
  const std::int64_t round = rounds_++;
  load_.StartRound();
  RunFor(Microseconds(settings_.saturated_round_us));
  AwaitClients();
  if (settings_.repeats_faults != 0) {
    RepeatFaults(round);
  } else if (std::cmp_greater_equal(settings_.saturated_rounds, kCheckedRoundsMin)) {
    CheckLeaderIsStable();
    Causes& causes = cluster_.node(members_.front()).machine().world.causes;
    causes.Begin(Cause::kFault);
    CauseSlowRequests();
    causes.End(Cause::kFault, cluster_.now());
    terms_ = cluster_.judge().terms_led();
  }
  load_.StartCleanup();
  AwaitClients();
  RunFor(Seconds(2 * kVisitTtlSeconds));
}

void Saturation::RunRounds() {
  std::map<NodeId, std::vector<Usage>> usage;
  const Index first = cluster_.judge().canonical().last_index();
  for (std::int64_t round = 0; round < settings_.saturated_rounds; ++round) {
    RunRound();
    for (const NodeId id : members_) {
      usage[id].push_back(UsageOf(id));
      if (Heap* const heap = cluster_.node(id).machine().heap()) {
        for (const auto& generation : heap->CountBlocks()) {
          for (const auto& [bytes, count] : generation) {
            usage[id].back().blocks[bytes] += count;
          }
        }
        heap->BeginGeneration();
      }
    }
  }
  // The log has stopped growing only if each round replaces it.
  const auto rounds = static_cast<std::uint64_t>(settings_.saturated_rounds);
  const std::uint64_t entries = cluster_.judge().canonical().last_index().value - first.value;
  if (rounds >= kCheckedRoundsMin &&
      std::cmp_greater(entries / rounds,
                       settings_.entries_retained + settings_.checkpoint_entries)) {
    int growing = 0;
    for (const NodeId id : members_) {
      CheckLevelsOff(cluster_.node(id), usage[id]);
      if (!restarted_.contains(id)) {
        FindSuspectedLeaks(cluster_.node(id));
        // On one node, a buffer may follow two rising peaks by chance.
        if (const std::size_t bytes = FindGrowingArray(usage[id]); bytes != 0 && ++growing == 2) {
          Fail("steady-usage", cluster_.node(id),
               "has an array that grows with each round, now to ", bytes,
               " bytes, and so has another node");
        }
      }
    }
  }
}

void Saturation::ConfirmShares() {
  try {
    return CheckShares(settings_.saturated_rounds);
  } catch (const Violation&) {
    load_.ResetCounts();
  }
  const std::int64_t rounds = 3 * settings_.saturated_rounds;
  for (std::int64_t left = rounds; left > 0; --left) {
    RunRound();
  }
  CheckShares(rounds);
}

void Saturation::CheckShares(std::int64_t rounds) const {
  const std::int64_t capacity =
      Microseconds(settings_.saturated_round_us * rounds).ns / TimePerPut().ns;
  if (settings_.writers != 0 && std::cmp_less(TotalOf(load_.puts()), capacity / 3)) {
    throw Violation("throughput", Sentence("the writers completed ", TotalOf(load_.puts()),
                                           " puts, less than a third of the ", capacity,
                                           " that the machines allow"));
  }
  // Connections take turns while a member's share of the log is full. Until then, each call is served as it arrives, so
  // the shares follow the calls in flight.
  const std::uint64_t share =
      cluster_.node(members_.front()).config().raft.uncommitted_bytes_max / members_.size();
  const bool take_turns = std::cmp_greater_equal(
      Load::kGreedyFactor * Load::kCallsPerWriter * settings_.saturated_value_bytes, 2 * share);
  CheckFairness("writer", load_.puts(), take_turns ? 1 : Load::kGreedyFactor);
  CheckFairness("lister", load_.lists());
}

void Saturation::CheckReadsAreTimely() const {
  if (load_.slowest_read() > election_timeout_ * 2) {
    throw Violation("fairness", Sentence("a get or an event of one key took ",
                                         load_.slowest_read().ns / 1'000'000,
                                         " ms, more than two election timeouts"));
  }
}

void Saturation::CheckLevelsOff(const SimNode& node, const std::vector<Usage>& rounds) const {
  const auto check = [&](const char* what, std::uint64_t Usage::*amount, std::uint64_t margin) {
    std::uint64_t early = 0;
    for (std::size_t i = 0; i <= kWarmUpRounds; ++i) {
      early = std::max(early, rounds[i].*amount);
    }
    const std::uint64_t late = std::min(rounds.back().*amount, rounds[rounds.size() - 2].*amount);
    if (late > early + early / 4 + margin) {
      Fail("steady-usage", node, "has ", late, " ", what, " after ", settings_.saturated_rounds,
           " equal rounds of work, but had at most ", early, " after the first ",
           kWarmUpRounds + 1);
    }
  };
  check("bytes of memory", &Usage::heap_bytes, 512 << 10);
  check("bytes of files", &Usage::disk_bytes, 256 << 10);
  check("open files", &Usage::open_files, 4);
  check("bytes in the ledger's account for data", &Usage::data_account, 1 << 10);
  check("bytes in the ledger's account for Raft", &Usage::raft_account, 128 << 10);
}

// Equal work leaks equal blocks. This finds a leak of a few bytes, which the total would hide.
// A map that is copied into keeps old blocks too, so the product moves into those that live long.
void Saturation::FindSuspectedLeaks(const SimNode& node) {
  const Heap* const heap = node.machine().heap();
  if (heap == nullptr) {
    return;
  }
  const auto generations = heap->CountBlocks();
  if (std::ssize(generations) <= settings_.saturated_rounds) {
    Fail("stable-leader", node, "stopped in the saturated phase");
  }
  const auto begin = generations.begin() + kWarmUpRounds;
  const auto end = generations.begin() + settings_.saturated_rounds - kRecentRounds;
  for (const auto& [bytes, count] : *begin) {
    if (std::all_of(begin, end,
                    [size = bytes](const auto& blocks) { return blocks.contains(size); })) {
      suspects_[node.number()].insert(bytes);
    }
  }
}

// Unrelated blocks of one size may survive a few rounds by chance. A leak goes on, and has one call stack.
void Saturation::ConfirmLeaks() {
  constexpr std::size_t kRounds = kWarmUpRounds + 3 * kComparedRoundsMin + kRecentRounds;
  cluster_.node(members_.front()).machine().world.trace.FreezeFingerprint();
  for (const auto& [id, sizes] : suspects_) {
    cluster_.node(id).machine().heap()->RecordStacks(sizes);
  }
  for (const NodeId id : members_) {
    cluster_.node(id).machine().latency.RestoreSpeeds();
  }
  for (std::size_t round = 0; round < kRounds; ++round) {
    RunRound();
    for (const auto& [id, sizes] : suspects_) {
      cluster_.node(id).machine().heap()->BeginGeneration();
    }
  }
  load_.Disconnect();
  for (const auto& [id, sizes] : suspects_) {
    const auto generations = cluster_.node(id).machine().heap()->CountBlocksByStack();
    std::map<std::string, std::size_t> rounds;
    for (std::size_t round = kWarmUpRounds; round + kRecentRounds + 1 < generations.size();
         ++round) {
      for (const auto& [origin, count] : generations[round]) {
        if (++rounds[origin] == 2 * kComparedRoundsMin) {
          Fail("steady-usage", cluster_.node(id), "leaks blocks in most rounds, ", count,
               " in the last one. They have ", origin);
        }
      }
    }
  }
}

// A leak into an array leaves no old blocks. Instead, one block is replaced by one of twice its size whenever the number
// of rounds has doubled.
std::size_t Saturation::FindGrowingArray(const std::vector<Usage>& rounds) {
  constexpr std::size_t kBytesMin = 256;  // the numbers of smaller blocks vary too much
  const std::size_t first = (rounds.size() + 1) / 4 - 1;
  for (const auto& each : rounds[first].blocks) {
    const std::size_t bytes = each.first;
    const auto change = [&](std::size_t round, std::size_t size) {
      const auto count = [size](const Usage& usage) {
        return usage.blocks.contains(size) ? static_cast<std::int64_t>(usage.blocks.at(size)) : 0;
      };
      return count(rounds[round]) - count(rounds[round - 1]);
    };
    using Changes = std::array<std::int64_t, 3>;
    std::vector<Changes> steps;
    std::vector<std::size_t> times;
    for (std::size_t i = first + 1; i < rounds.size(); ++i) {
      const Changes step = {change(i, bytes), change(i, 2 * bytes), change(i, 4 * bytes)};
      if (step != Changes()) {
        steps.push_back(step);
        times.push_back(i);
      }
    }
    if (bytes >= kBytesMin && steps == std::vector<Changes>{{-1, 1, 0}, {0, -1, 1}} &&
        times[1] / 2 == times[0]) {
      return 4 * bytes;
    }
  }
  return 0;
}

void Saturation::CheckCatchUp() {
  const NodeId leader = cluster_.Leader();
  const NodeId absent = members_[members_.front() == leader ? 1 : 0];
  SimNode& follower = cluster_.node(absent);
  const Duration absence = Microseconds(settings_.absence_us);
  snapshots_.clear();
  load_.StartSteadyWrites(cluster_.node(members_.back()).addresses().client.ToString(),
                          TimePerPut() * 3);
  cluster_.BeginFault(
      {.at = cluster_.now(), .kind = FaultKind::kIsolate, .node = absent.value, .lasts = absence});
  follower.Crash();
  RunFor(absence);
  follower.Start();
  load_.StartLocalReads(follower.addresses().client.ToString());
  // The writes take a third of the capacity. Another third must be enough for all that the follower lacks.
  const Duration transfer = Seconds(settings_.saturated_keys) /
                            settings_.snapshot_bytes_per_second * settings_.saturated_value_bytes;
  // The data keeps its size. A transfer may pin the files that exist now, but not those that replace each other later.
  const std::uint64_t value_bytes_max =
      BytesInValueFiles(cluster_.node(leader).disk()) +
      4 * (cluster_.node(leader).config().checkpoint_bytes +
           static_cast<std::uint64_t>(Load::kPutsPerCompaction * settings_.saturated_value_bytes)) +
      (1 << 20);
  const Duration bound = (absence + transfer) * 2 + TimePerPut() * 6 * settings_.saturated_keys +
                         election_timeout_ * 8;
  const SimTime limit = cluster_.now() + bound;
  for (bool is_current = false; !is_current;) {
    const Index committed = cluster_.judge().canonical().last_index();
    RunFor(election_timeout_ / 2);
    is_current = follower.running() && follower.replica().machine().applied_index() >= committed;
    const std::size_t allowed = settings_.spills_log == 2 ? 0 : 1;
    if (snapshots_.size() > allowed) {
      Fail("catch-up", follower, "was sent ", snapshots_.size(),
           " snapshots after a reboot, but needs ", allowed);
    }
    if (const std::uint64_t bytes = BytesInValueFiles(cluster_.node(leader).disk());
        bytes > value_bytes_max) {
      Fail("steady-usage", cluster_.node(leader), "has ", bytes,
           " bytes of value files while a follower catches up, but its data needs at most ",
           value_bytes_max);
    }
    if (!is_current && cluster_.now() > limit) {
      Fail("catch-up", follower, "has not caught up in ", bound.ns / 1'000'000,
           " ms, although the writes take only a third of its capacity:\n", PostMortem(cluster_));
    }
  }
  AwaitClients();
}

// The entries strain each buffer in turn: heavy ones let the log run ahead, small puts leave far more in rows for
// checkpoints than they take in the log, and values fill the log behind them.
void Saturation::CheckSlowCatchUp() {
  constexpr std::int64_t kRowBytes = 128;
  constexpr std::int64_t kUnitsPerPut = 4;
  constexpr std::int64_t kHeavyUnitsMax = 64 << 10;  // keeps the run short if the CPU is fast
  const NodeId leader = cluster_.Leader();
  SimNode& follower = cluster_.node(members_[members_.front() == leader ? 1 : 0]);
  const std::int64_t values = settings_.memory_bytes / 4 / settings_.saturated_value_bytes;
  const std::int64_t small_puts = settings_.memory_bytes / 8 / kRowBytes;
  const Duration time_of_values = TimePerPut() * values;
  const std::int64_t heavy_units =
      std::min(time_of_values.ns / settings_.work_unit_ns, kHeavyUnitsMax);
  const Duration checkpoint_time{small_puts * kUnitsPerPut * settings_.work_unit_ns};

  Causes& causes = follower.machine().world.causes;
  causes.Begin(Cause::kFault);
  ChangeLinks(follower.id(), &Network::Cut);
  RunScript(leader,
            [&](LoadClient& client) { LogHeavyAndSmallPuts(client, heavy_units, small_puts); });
  const Index last_small_put = cluster_.judge().canonical().last_index();
  load_.StartOverwriting(cluster_.node(leader).addresses().client.ToString(), values);
  AwaitClients();
  const Index last = cluster_.judge().canonical().last_index();
  ChangeLinks(follower.id(), &Network::Mend);

  const auto has_applied = [&follower](Index index) {
    return follower.running() && follower.replica().machine().applied_index() >= index;
  };
  const SimTime slow_until = cluster_.now() + time_of_values + checkpoint_time * 3;
  while (!has_applied(last_small_put) && cluster_.now() < slow_until) {
    follower.machine().latency.StallState(cluster_.now() + checkpoint_time);
    RunFor(checkpoint_time / 4);
  }
  const Duration bound = (time_of_values + checkpoint_time) * 4 + election_timeout_ * 8;
  for (const SimTime limit = cluster_.now() + bound; !has_applied(last);
       RunFor(election_timeout_ / 2)) {
    if (cluster_.now() > limit) {
      Fail("catch-up", follower, "has not caught up in ", bound.ns / 1'000'000,
           " ms after its slow checkpoints:\n", PostMortem(cluster_));
    }
  }
  AwaitRecovery();
  causes.End(Cause::kFault, cluster_.now());
  load_.StartCleanup();
  AwaitClients();
}

void Saturation::CheckBurst() {
  constexpr std::int64_t kPuts = 5;
  CheckLeaderIsStable();
  SimNode& leader = cluster_.node(cluster_.Leader());
  const ReplicaConfig& config = leader.config();
  const auto bytes = static_cast<std::int64_t>(
      std::min(config.backlog_bytes_max / (kPuts + 2), config.limits.value_bytes_max));
  const auto write = [&] {
    const SimTime began = cluster_.now();
    load_.StartBurst(leader.addresses().client.ToString(), kPuts, bytes);
    AwaitClients();
    return cluster_.now() - began;
  };
  // Writes are paced by the previous checkpoint, which now and then waits for maintenance. So the best attempt counts.
  constexpr std::int64_t kAttempts = 5;
  for (std::int64_t attempt = 1;; ++attempt) {
    RunFor(election_timeout_ * attempt / 2);
    const Duration usual =
        std::max(write(), TimePerPut() * (kPuts * bytes / settings_.saturated_value_bytes));
    RunFor(usual * 2);
    const SimTime end = cluster_.now() + std::min(usual * 4, config.raft.disk_stall_timeout / 2);
    leader.machine().latency.StallState(end);
    const Duration took = write();
    cluster_.RunUntil(std::max(end, cluster_.now()) + usual);
    if (took <= usual * 3) {
      return;
    }
    if (attempt == kAttempts) {
      Fail("throughput", leader, "took ", took.ns / 1'000'000, " ms for ", kPuts,
           " puts during a slow checkpoint, but they fit its backlog, and otherwise take ",
           usual.ns / 1'000'000, " ms");
    }
  }
}

void Saturation::CheckFullIndex() {
  const NodeId leader = cluster_.Leader();
  // Later writes wait until the puts that a leader has admitted are applied. That must fit the bound of a wait.
  constexpr std::int64_t kAdmittedUnits = 20480;
  if (settings_.work_unit_ns != 0 &&
      Duration{settings_.work_unit_ns * kAdmittedUnits} < election_timeout_ * 5) {
    load_.StartProbesDuringBursts(cluster_.node(leader).addresses().client.ToString());
    AwaitClients();
  }
  load_.StartExhaustingMemory();
  AwaitClients();
  if (settings_.spills_log != 2 && members_.size() >= 3) {
    // A follower loads its full index, and later replaces it with a snapshot while it serves reads.
    const NodeId absent = members_[members_.front() == leader ? 1 : 0];
    Causes& causes = cluster_.node(leader).machine().world.causes;
    causes.Begin(Cause::kFault);
    cluster_.node(absent).Crash();
    cluster_.node(absent).Start();
    AwaitRecovery();
    ChangeLinks(absent, &Network::Cut);
    RunFor(election_timeout_ * 3);
    RunScript(leader, [this](LoadClient& client) { LogEmptyDeletes(client, settings_); });
    ChangeLinks(absent, &Network::Mend);
    load_.StartLocalReads(cluster_.node(absent).addresses().client.ToString());
    RunFor(election_timeout_ * 3 +
           Seconds(settings_.memory_bytes) / settings_.snapshot_bytes_per_second);
    AwaitClients();
    AwaitRecovery();
    causes.End(Cause::kFault, cluster_.now());
  }
  RunScript(members_.front(),
            [this](LoadClient& client) { DeleteAndWriteAgain(client, settings_); });
}

void Saturation::CheckRelease(const std::map<NodeId, Usage>& before) {
  // The bounds below do not grow with the time that a slow machine needs to free its space.
  for (const NodeId id : members_) {
    cluster_.node(id).machine().latency.MakePerfect();
  }
  if (settings_.filling_key_bytes != 0) {
    RunFor(election_timeout_ * 30);  // a slow step may have begun
    RunScript(members_.front(), [this](LoadClient& client) { ReplaceKeys(client, settings_); });
  }
  load_.StartDeletingAll();
  AwaitClients();
  if (!cluster_.Settled()) {
    AwaitRecovery();  // a snapshot that is being sent pins its value files
  }
  RunFor(election_timeout_ * 10);
  for (const NodeId id : members_) {
    const Usage usage = UsageOf(id);
    const auto check = [&](const char* what, std::uint64_t Usage::*amount, std::uint64_t margin) {
      if (usage.*amount > before.at(id).*amount + margin) {
        Fail("steady-usage", cluster_.node(id), "has ", usage.*amount, " ", what,
             " after all keys of the saturated phase were deleted, but had ", before.at(id).*amount,
             " before it",
             amount == &Usage::heap_bytes ? DescribeLargestUses(*cluster_.node(id).machine().heap())
                                          : "");
      }
    };
    // The log and the caches stay filled. Only bulk keys fill the cache of decompressed values.
    const std::int64_t cache_bytes = (2 << 20) + (settings_.bulk_keys == 0 ? 0 : 3 << 20);
    check("bytes of memory", &Usage::heap_bytes,
          static_cast<std::uint64_t>(settings_.memory_bytes / 8 + cache_bytes));
    check("bytes of value files", &Usage::value_file_bytes,
          4 * cluster_.node(id).config().checkpoint_bytes + (1 << 20));
    check("bytes in the ledger's account for data", &Usage::data_account, 4 << 10);
    if (const auto names = cluster_.node(id).disk().ListDeletedOpenFiles(); !names.empty()) {
      Fail("steady-usage", cluster_.node(id), "is at rest, but keeps the deleted file ",
           names.front(), " open");
    }
  }
}

}  // namespace lockstep::sim
