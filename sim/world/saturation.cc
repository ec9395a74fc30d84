#include "sim/world/saturation.h"

#include <algorithm>
#include <map>
#include <numeric>
#include <string>
#include <utility>

#include "sim/base/heap.h"
#include "sim/check/checker.h"
#include "sim/world/liveness.h"
#include "sim/world/world.h"

namespace lockstep::sim {
namespace {

// Caches and buffers may grow during the first rounds, and may still hold what the last ones have allocated.
constexpr std::size_t kWarmUpRounds = 2;
constexpr std::size_t kRecentRounds = 2;
constexpr std::size_t kComparedRoundsMin = 3;

std::vector<std::string> ClientAddresses(const World& world, const std::vector<NodeId>& members) {
  std::vector<std::string> addresses;
  addresses.reserve(members.size());
  for (const NodeId id : members) {
    addresses.push_back(world.node(id).addresses().client.ToString());
  }
  return addresses;
}

std::uint64_t TotalOf(const std::vector<std::uint64_t>& counts) {
  return std::accumulate(counts.begin(), counts.end(), std::uint64_t{0});
}

void CheckFairness(const char* client, const std::vector<std::uint64_t>& calls) {
  for (std::size_t i = 0; i < calls.size(); ++i) {
    if (calls[i] < TotalOf(calls) / calls.size() / 4) {
      throw Violation("fairness", Sentence(client, " ", i + 1, " of ", calls.size(), " completed ",
                                           calls[i], " of ", TotalOf(calls),
                                           " calls, less than a quarter of an equal share"));
    }
  }
}

}  // namespace

Saturation::Saturation(World& world, Scheduler& scheduler, const Random& random)
    : world_(world),
      settings_(world.plan().settings),
      election_timeout_(Microseconds(settings_.election_timeout_us)),
      members_(world.HealthyNodes(/*only_members=*/true)),
      load_(settings_, scheduler, world.calls(), ClientAddresses(world, members_), random) {}

void Saturation::Run() {
  for (const NodeId id : members_) {
    world_.node(id).AddListener(this);
    world_.node(id).machine().latency.RestoreSpeeds();
    for (const NodeId peer : members_) {
      world_.network().Narrow(id, peer,
                              static_cast<std::uint64_t>(settings_.link_bytes_per_second));
    }
  }
  const std::size_t terms = world_.judge().terms_led();
  load_.StartFilling();
  AwaitClients();
  RunRounds();
  CheckShares();
  load_.Disconnect();
  if (settings_.absence_us != 0 && members_.size() >= 3) {
    CheckCatchUp();
  }
  if (settings_.bulk_keys != 0) {
    load_.StartBulkRequests();
    AwaitClients();
  }
  if (settings_.filling_key_bytes != 0 && settings_.memory_bytes != 0) {
    load_.StartExhaustingMemory();
    AwaitClients();
  }
  RunFor(election_timeout_ * 4);
  CheckDeletedFiles();
  if (world_.judge().terms_led() != terms) {
    throw Violation("stable-leader",
                    "the leader changed in the saturated phase:\n" + PostMortem(world_));
  }
}

void Saturation::Sends(const SimNode&, const raft::Message& message, std::uint64_t) {
  if (const auto* const snapshot = std::get_if<raft::InstallSnapshot>(&message.body)) {
    snapshots_.insert(snapshot->part.last_included.index);
  }
}

void Saturation::RunFor(Duration time) { world_.RunUntil(world_.now() + time); }

// Every call has a timeout.
void Saturation::AwaitClients() {
  load_.Stop();
  while (!load_.idle()) {
    world_.Step();
  }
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

void Saturation::RunRounds() {
  std::map<NodeId, std::vector<Usage>> usage;
  const Index first = world_.judge().canonical().last_index();
  for (std::int64_t round = 0; round < settings_.saturated_rounds; ++round) {
    load_.StartRound();
    RunFor(Microseconds(settings_.saturated_round_us));
    AwaitClients();
    load_.StartCleanup();
    AwaitClients();
    RunFor(Seconds(2 * kVisitTtlSeconds));
    for (const NodeId id : members_) {
      const Machine& machine = world_.node(id).machine();
      Heap* const heap = machine.heap();
      usage[id].push_back({heap == nullptr ? 0 : heap->bytes(), machine.disk.BytesInFiles(),
                           machine.disk.open_files()});
      if (heap != nullptr) {
        heap->BeginGeneration();
      }
    }
  }
  // The log has stopped growing only if each round replaces it.
  const auto rounds = static_cast<std::uint64_t>(settings_.saturated_rounds);
  const std::uint64_t entries = world_.judge().canonical().last_index().value - first.value;
  if (rounds >= kWarmUpRounds + kComparedRoundsMin + kRecentRounds &&
      std::cmp_greater(entries / rounds,
                       settings_.entries_retained + settings_.checkpoint_entries)) {
    for (const NodeId id : members_) {
      CheckLevelsOff(world_.node(id), usage[id]);
      CheckLeaks(world_.node(id));
    }
  }
}

void Saturation::CheckShares() const {
  const std::int64_t capacity =
      Microseconds(settings_.saturated_round_us * settings_.saturated_rounds).ns / TimePerPut().ns;
  if (settings_.writers != 0 && std::cmp_less(TotalOf(load_.puts()), capacity / 3)) {
    throw Violation("throughput", Sentence("the writers completed ", TotalOf(load_.puts()),
                                           " puts, less than a third of the ", capacity,
                                           " that the machines allow"));
  }
  CheckFairness("writer", load_.puts());
  CheckFairness("lister", load_.lists());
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
}

// Equal work leaks equal blocks. This finds a leak of a few bytes, which the total would hide.
void Saturation::CheckLeaks(const SimNode& node) const {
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
      Fail("steady-usage", node, "leaks blocks of ", bytes, " bytes: it still holds ", count,
           " from round ", kWarmUpRounds + 1, ", and some from each of the next ", end - begin - 1);
    }
  }
}

void Saturation::CheckCatchUp() {
  const NodeId leader = world_.Leader();
  const NodeId absent = members_[members_.front() == leader ? 1 : 0];
  SimNode& follower = world_.node(absent);
  const Duration absence = Microseconds(settings_.absence_us);
  snapshots_.clear();
  load_.StartSteadyWrites(world_.node(members_.back()).addresses().client.ToString(),
                          TimePerPut() * 3);
  world_.BeginFault(
      {.at = world_.now(), .kind = FaultKind::kIsolate, .node = absent.value, .lasts = absence});
  follower.Crash();
  RunFor(absence);
  follower.Start();
  // The writes take a third of the capacity. Another third must be enough for all that the follower lacks.
  const Duration bound =
      absence * 2 + TimePerPut() * 6 * settings_.saturated_keys + election_timeout_ * 8;
  const SimTime limit = world_.now() + bound;
  for (bool is_current = false; !is_current;) {
    const Index committed = world_.judge().canonical().last_index();
    RunFor(election_timeout_ / 2);
    is_current = follower.running() && follower.replica().machine().applied_index() >= committed;
    const std::size_t allowed = settings_.spills_log == 2 ? 0 : 1;
    if (snapshots_.size() > allowed) {
      Fail("catch-up", follower, "was sent ", snapshots_.size(),
           " snapshots after a reboot, but needs ", allowed);
    }
    if (!is_current && world_.now() > limit) {
      Fail("catch-up", follower, "has not caught up in ", bound.ns / 1'000'000,
           " ms, although the writes take only a third of its capacity:\n", PostMortem(world_));
    }
  }
  AwaitClients();
}

void Saturation::CheckDeletedFiles() const {
  for (const NodeId id : members_) {
    if (const auto names = world_.node(id).disk().ListDeletedOpenFiles(); !names.empty()) {
      Fail("steady-usage", world_.node(id), "is at rest, but keeps the deleted file ",
           names.front(), " open");
    }
  }
}

}  // namespace lockstep::sim
