// Generates client operations. Each workload has its own random stream, so that adding one does not change the others.

#include <algorithm>
#include <iterator>
#include <numeric>
#include <utility>

#include "sim/base/pick.h"
#include "sim/plan/generate/draft.h"
#include "sim/workload/actions.h"

namespace lockstep::sim::generate {
namespace {

// Reads and writes of single keys, and transactions.
void AddKeyOperations(std::int64_t at_us, std::int64_t end_us, std::int64_t per_second,
                      Random random, Draft& plan) {
  using enum ClientAction;
  const std::int64_t gap_us = 2'000'000 / per_second;  // twice the mean
  const std::uint64_t read_percent = random.Below(70) + 10;
  while ((at_us += random.Between(0, gap_us)) < end_us) {
    const ClientAction action = random.Below(100) < read_percent
                                    ? kGet
                                    : static_cast<ClientAction>(random.Between(
                                          static_cast<int>(kPut), static_cast<int>(kTransfer)));
    PlannedOperation& operation = plan.Add(action, at_us, random);
    if (action != kTransaction && action != kTransfer &&
        !(action == kGet && random.Chance(1, 10))) {
      continue;
    }
    std::vector<std::uint64_t> keys(static_cast<std::size_t>(plan.settings.keys));
    std::iota(keys.begin(), keys.end(), 0);
    for (std::size_t i = keys.size() - 1; i > 0; --i) {
      std::swap(keys[i], keys[random.Below(i + 1)]);
    }
    if (const std::size_t wanted = 2 + random.Below(2); keys.size() < wanted) {
      operation.action = kPut;
    } else {
      keys.resize(wanted);
      operation.keys = std::move(keys);
    }
  }
}

// Ranges, leases and compaction, in most runs.
void AddStoreOperations(std::int64_t at_us, std::int64_t end_us, std::int64_t count_max,
                        Random random, Draft& plan) {
  using enum ClientAction;
  if (random.Chance(1, 4)) {
    return;
  }
  static constexpr ClientAction kActions[] = {kRange,
                                              kRange,
                                              kRange,
                                              kDeleteRange,
                                              kPutOnLease,
                                              kPutOnLease,
                                              kMixedTransaction,
                                              kGrantLease,
                                              kGrantLease,
                                              kRenewLease,
                                              kRevokeLease,
                                              kCompact};
  const std::int64_t gap_us = Pick(random, {100'000, 200'000, 1'000'000});  // twice the mean
  while ((at_us += random.Between(0, gap_us)) < end_us && count_max-- > 0) {
    const ClientAction action = kActions[random.Below(std::size(kActions))];
    PlannedOperation& operation = plan.Add(action, at_us, random);
    if (const std::uint64_t other = plan.DrawKey(random);
        other != operation.keys.front() && RowOf(action).keys_max > 1) {
      operation.keys.push_back(other);
    }
    if (action == kRange && random.Chance(1, 3)) {
      operation.consistency = Consistency::kSerializable;
    }
  }
}

// In most runs, gives some gets a weaker consistency than the default.
void DrawConsistencies(Random random, Draft& plan) {
  using enum ClientAction;
  const auto permille = static_cast<std::uint64_t>(Pick(random, {0, 300, 600, 900}));
  const std::int64_t timeout = plan.settings.election_timeout_us;
  for (PlannedOperation& operation : plan.operations) {
    if (operation.action != kGet || !random.Chance(permille, 1000)) {
      continue;
    }
    const std::uint64_t kind = random.Below(5);
    operation.consistency = kind == 0  ? Consistency::kSerializable
                            : kind < 3 ? Consistency::kBoundedStaleness
                                       : Consistency::kLease;
    if (operation.consistency == Consistency::kBoundedStaleness) {
      operation.max_age =
          Microseconds(Pick(random, {timeout / 10, timeout, 5 * timeout, 20 * timeout}));
    }
  }
}

// In some runs, builds a long MVCC history with several large transactions, and then compacts it.
void AddLongHistories(Random random, Draft& plan) {
  using enum ClientAction;
  for (std::int64_t left = random.Chance(1, 4) ? Pick(random, {1, 2, 4}) : 0; left > 0; --left) {
    std::int64_t at_us = random.Between(0, plan.settings.fault_phase_us);
    for (std::int64_t puts = random.Between(5, 20); puts >= 0; --puts) {
      plan.Add(puts > 0 ? kManyPuts : kCompact, at_us, random);
      at_us += random.Between(0, 50'000);
    }
  }
}

// In half of the runs, adds a random mix of scripts that use the gRPC APIs.
void AddScripts(std::int64_t end_us, Random random, Draft& plan) {
  using enum ClientAction;
  if (random.Chance(1, 2)) {
    return;
  }
  const Settings& settings = plan.settings;
  // The duration of the liveness phase's load. With one entry in flight, a cluster commits only about 700 a second.
  const std::int64_t span_us = 4 * std::max<std::int64_t>(settings.election_timeout_us, 500'000);
  for (const ActionRow& row : ActionRows()) {
    const ClientAction action = row.action;
    Random times = random.Child(static_cast<std::uint64_t>(action));
    // Most other scripts check the data that kEtcdKv writes.
    if (!row.is_script() || (action >= kAuthAdmin && action != kDoctor && action != kUsage) ||
        (action != kEtcdKv && times.Chance(1, 2))) {
      continue;
    }
    const bool queues = action == kEtcdLock || action == kEtcdCampaign || action == kLibraryLock;
    const bool is_short =
        action == kLibraryWrite || action == kLibraryPages || action == kInvalidRequest;
    const std::int64_t gap_us = (action == kEtcdKv      ? 1
                                 : action == kEtcdLease ? 2
                                 : is_short             ? 6
                                                        : 20) *
                                Pick(times, {150'000, 500'000});
    for (std::int64_t at_us = times.Between(0, gap_us); at_us < end_us;) {
      plan.Add(action, at_us, times).keys = {0};
      // Bursts build queues and reach the admission limits.
      const bool is_burst = times.Chance(queues ? 2 : 1, queues ? 3 : 5);
      at_us += 1 + times.Between(
                       0, !is_burst ? gap_us : Pick(times, {10, settings.election_timeout_us / 2}));
    }
    const std::int64_t checked = action == kEtcdKv      ? 120
                                 : action == kEtcdLease ? 10
                                 : queues || is_short   ? 3
                                                        : 1;
    for (std::int64_t left = checked * (plan.is_dense ? 1 : 3); left > 0; --left) {
      const std::int64_t after_us = times.Between(0, queues ? span_us / 4 : span_us);
      plan.Add(action, LivenessLoadBegins(settings).ns / 1000 + after_us, times).keys = {0};
    }
  }
}

}  // namespace

void AddOperations(const Random& seed, std::int64_t per_second, Draft& plan) {
  using enum ClientAction;
  const Settings& settings = plan.settings;
  // The load continues briefly after the faults end, so that recovery is tested under load.
  const std::int64_t moment_us = 4 * settings.election_timeout_us;
  const std::int64_t end_us = settings.fault_phase_us + moment_us;
  const std::int64_t phase_us = LivenessLoadBegins(settings).ns / 1000;
  AddKeyOperations(0, end_us, per_second, seed.Child(kOperations).Child(1), plan);
  if (!plan.is_benchmark) {
    const Random load = seed.Child(kLivenessLoad);
    AddKeyOperations(phase_us, phase_us + moment_us, 1 + 4'000'000 / settings.election_timeout_us,
                     load.Child(1), plan);
    AddStoreOperations(phase_us, phase_us + moment_us, 8, load.Child(2), plan);
  }
  DrawConsistencies(seed.Child(kReads).Child(1), plan);
  if (plan.is_benchmark) {
    return;
  }
  const Random store = seed.Child(kStore);
  AddStoreOperations(0, end_us, kMany, store.Child(1), plan);
  AddLongHistories(store.Child(3), plan);
  AddScripts(end_us, seed.Child(kScripts), plan);

  // Adds operations at random times in the fault phase. Their number is picked from `counts`.
  const auto scatter = [&](ClientAction action, Random random,
                           std::initializer_list<std::int64_t> counts) {
    for (std::int64_t left = Pick(random, counts); left > 0; --left) {
      const std::int64_t at_us = random.Between(0, settings.fault_phase_us);
      PlannedOperation& operation = plan.Add(action, at_us, random);
      if (action == kInspect && random.Chance(1, 3)) {
        operation.consistency = Consistency::kSerializable;
      } else if (action == kRevokeAny && random.Chance(1, 2)) {
        operation.action = kDeleteAny;
      }
    }
  };
  scatter(kWatch, store.Child(2), {0, 1, 2, 4});
  scatter(kAdvanceRevision, store.Child(4), {0, 0, 2, 8});
  scatter(kRevokeAny, seed.Child(kInterference), {0, 0, 4, 16});
  scatter(kInspect, seed.Child(kInspections), {0, 10, 50});
  if (settings.node_tasks != 0) {  // the health monitor closes streams
    scatter(kIdleKeepAlive, store.Child(6), {0, 1, 3});
  }
  if (HasAction(plan, kEtcdKv)) {  // plans without scripts lower limits that this one needs
    scatter(kLastingClient, store.Child(7), {0, 2, 4, 6});
    scatter(kHeldLease, store.Child(20), {0, 2, 8});
  }
  if (Random large = store.Child(5); large.Chance(1, 512)) {
    scatter(kLargeRevision, large, {1});          // it makes a run ten times as slow
    plan.settings.snapshot_part_bytes = 1 << 20;  // a chunk for each row would be slower still
    plan.settings.tiny_thresholds = 0;  // the model counts all keys for each page of a list
  } else if (settings.pending_requests_max > 1) {  // a stalled read occupies one slot
    // A stalled client matters most where the budgets of reads and watches are small.
    const bool has_small_budget = settings.large_read_bytes < Settings().large_read_bytes;
    scatter(kStalledClient, seed.Child(kStalls), {0, 0, 0, 1, has_small_budget, has_small_budget});
    // A stalled client would hold the only slot: the simulated ports do not reset an unread response.
    if (has_small_budget && !HasAction(plan, kStalledClient)) {
      plan.settings.exclusive_read_bytes = 20;
    }
  }
}

}  // namespace lockstep::sim::generate
