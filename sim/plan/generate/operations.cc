#include "sim/plan/generate/operations.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "sim/base/pick.h"
#include "sim/workload/actions.h"

namespace lockstep::sim {

std::vector<PlannedOperation> DrawOperations(const Settings& settings,
                                             std::int64_t operations_per_second,
                                             const Random& parent) {
  Random random = parent.Child(1);
  std::vector<PlannedOperation> operations;
  // Work goes on for a moment after the faults end, so that recovery is seen under load.
  const std::int64_t end_us = settings.fault_phase_us + 4 * settings.election_timeout_us;
  const std::int64_t gap_us = 2'000'000 / operations_per_second;  // twice the mean
  const std::uint64_t read_percent = random.Below(70) + 10;
  std::int64_t at_us = 0;
  while (true) {
    at_us += random.Between(0, gap_us);
    if (at_us >= end_us) {
      return operations;
    }
    PlannedOperation operation{.at = SimTime{} + Microseconds(at_us)};
    operation.client = random.Below(static_cast<std::uint64_t>(settings.clients));
    operation.action =
        random.Below(100) < read_percent
            ? ClientAction::kGet
            : static_cast<ClientAction>(random.Between(static_cast<int>(ClientAction::kPut),
                                                       static_cast<int>(ClientAction::kTransfer)));
    std::vector<std::uint64_t> keys;
    for (std::int64_t key = 0; key < settings.keys; ++key) {
      keys.push_back(static_cast<std::uint64_t>(key));
    }
    for (std::size_t i = keys.size() - 1; i > 0; --i) {
      std::swap(keys[i], keys[random.Below(i + 1)]);
    }
    const bool several = operation.action == ClientAction::kTransaction ||
                         operation.action == ClientAction::kTransfer ||
                         (operation.action == ClientAction::kGet && random.Chance(1, 10));
    const std::size_t wanted = several ? 2 + random.Below(2) : 1;
    if (keys.size() < wanted) {
      operation.action = ClientAction::kPut;
      keys.resize(1);
    } else {
      keys.resize(wanted);
    }
    operation.keys = keys;
    operations.push_back(operation);
  }
}

std::vector<PlannedOperation> DrawStoreOperations(const Settings& settings, Random random) {
  std::vector<PlannedOperation> operations;
  if (random.Chance(1, 4)) {
    return operations;
  }
  using enum ClientAction;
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
  const std::int64_t end_us = settings.fault_phase_us + 4 * settings.election_timeout_us;
  for (std::int64_t at_us = random.Between(0, gap_us); at_us < end_us;
       at_us += random.Between(0, gap_us)) {
    PlannedOperation operation{.at = SimTime{} + Microseconds(at_us)};
    operation.client = random.Below(static_cast<std::uint64_t>(settings.clients));
    operation.action = kActions[random.Below(std::size(kActions))];
    operation.keys = {random.Below(static_cast<std::uint64_t>(settings.keys))};
    const std::uint64_t other = random.Below(static_cast<std::uint64_t>(settings.keys));
    if (other != operation.keys.front() && RowOf(operation.action).keys_max > 1) {
      operation.keys.push_back(other);
    }
    if (operation.action == kRange && random.Chance(1, 3)) {
      operation.consistency = Consistency::kSerializable;
    }
    operations.push_back(std::move(operation));
  }
  return operations;
}

std::vector<PlannedOperation> DrawLivenessLoad(const Settings& settings, const Random& parent) {
  Settings shorter = settings;
  shorter.fault_phase_us = 0;
  std::vector<PlannedOperation> load =
      DrawOperations(shorter, 1 + 4'000'000 / settings.election_timeout_us, parent);
  std::vector<PlannedOperation> more = DrawStoreOperations(shorter, parent.Child(2));
  more.resize(std::min<std::size_t>(more.size(), 8));
  load.insert(load.end(), more.begin(), more.end());
  for (PlannedOperation& operation : load) {
    operation.at = LivenessLoadBegins(settings) + (operation.at - SimTime{});
  }
  return load;
}

std::vector<PlannedOperation> DrawLongHistories(const Settings& settings, Random random) {
  std::vector<PlannedOperation> operations;
  if (!random.Chance(1, 4)) {
    return operations;
  }
  for (std::int64_t left = Pick(random, {1, 2, 4}); left > 0; --left) {
    std::int64_t at_us = random.Between(0, settings.fault_phase_us);
    const auto add = [&](ClientAction action) {
      operations.push_back({.at = SimTime{} + Microseconds(at_us),
                            .client = random.Below(static_cast<std::uint64_t>(settings.clients)),
                            .action = action,
                            .keys = {random.Below(static_cast<std::uint64_t>(settings.keys))}});
      at_us += random.Between(0, 50'000);
    };
    for (std::int64_t puts = random.Between(5, 20); puts > 0; --puts) {
      add(ClientAction::kManyPuts);
    }
    add(ClientAction::kCompact);
  }
  return operations;
}

std::vector<PlannedOperation> DrawAdvances(const Settings& settings, Random random) {
  std::vector<PlannedOperation> advances;
  for (std::int64_t left = Pick(random, {0, 0, 2, 8}); left > 0; --left) {
    advances.push_back({.at = SimTime{} + Microseconds(random.Between(0, settings.fault_phase_us)),
                        .client = random.Below(static_cast<std::uint64_t>(settings.clients)),
                        .action = ClientAction::kAdvanceRevision,
                        .keys = {0}});
  }
  return advances;
}

std::vector<PlannedOperation> DrawLargeRevision(const Settings& settings, Random random) {
  if (!random.Chance(1, 512)) {
    return {};
  }
  return {{.at = SimTime{} + Microseconds(random.Between(0, settings.fault_phase_us)),
           .client = random.Below(static_cast<std::uint64_t>(settings.clients)),
           .action = ClientAction::kLargeRevision,
           .keys = {random.Below(static_cast<std::uint64_t>(settings.keys))}}};
}

std::vector<PlannedOperation> DrawWatches(const Settings& settings, Random random) {
  std::vector<PlannedOperation> watches;
  for (std::int64_t left = Pick(random, {0, 1, 2, 4}); left > 0; --left) {
    watches.push_back({.at = SimTime{} + Microseconds(random.Between(0, settings.fault_phase_us)),
                       .client = random.Below(static_cast<std::uint64_t>(settings.clients)),
                       .action = ClientAction::kWatch,
                       .keys = {random.Below(static_cast<std::uint64_t>(settings.keys))}});
  }
  return watches;
}

std::vector<PlannedOperation> DrawScripts(const Settings& settings, bool is_dense, Random random) {
  std::vector<PlannedOperation> scripts;
  if (random.Chance(1, 2)) {
    return scripts;
  }
  const std::int64_t end_us = settings.fault_phase_us + 4 * settings.election_timeout_us;
  for (const ActionRow& row : ActionRows()) {
    Random times = random.Child(static_cast<std::uint64_t>(row.action));
    // Most other scripts judge what the KV requests have written.
    const bool is_kv = row.action == ClientAction::kEtcdKv;
    if (!row.is_script() ||
        (row.action >= ClientAction::kAuthAdmin && row.action != ClientAction::kDoctor) ||
        (!is_kv && times.Chance(1, 2))) {
      continue;
    }
    const bool queues = row.action == ClientAction::kEtcdLock ||
                        row.action == ClientAction::kEtcdCampaign ||
                        row.action == ClientAction::kLibraryLock;
    const std::int64_t gap_us =
        (is_kv                                    ? 1
         : row.action == ClientAction::kEtcdLease ? 2
         : row.action == ClientAction::kLibraryWrite || row.action == ClientAction::kLibraryPages ||
                 row.action == ClientAction::kInvalidRequest
             ? 6
             : 20) *
        Pick(times, {150'000, 500'000});
    for (std::int64_t at_us = times.Between(0, gap_us); at_us < end_us;) {
      PlannedOperation script{
          .at = SimTime{} + Microseconds(at_us), .action = row.action, .keys = {0}};
      script.client = times.Below(static_cast<std::uint64_t>(settings.clients));
      scripts.push_back(std::move(script));
      // Bursts make queues, and fill the limits of admission.
      const bool is_burst = times.Chance(queues ? 2 : 1, queues ? 3 : 5);
      at_us += 1 + times.Between(
                       0, !is_burst ? gap_us : Pick(times, {10, settings.election_timeout_us / 2}));
    }
    const std::int64_t checked = (is_kv ? 40 : queues ? 3 : 1) * (is_dense ? 1 : 3);
    for (std::int64_t i = 0; i < checked; ++i) {
      scripts.push_back(
          {.at = LivenessLoadBegins(settings) +
                 Microseconds(times.Between(0, (queues ? 1 : 4) * settings.election_timeout_us)),
           .client = times.Below(static_cast<std::uint64_t>(settings.clients)),
           .action = row.action,
           .keys = {0}});
    }
  }
  return scripts;
}

void DrawConsistencies(const Settings& settings, Random random,
                       std::vector<PlannedOperation>& operations) {
  const std::uint64_t permille = static_cast<std::uint64_t>(Pick(random, {0, 300, 600, 900}));
  const std::int64_t timeout = settings.election_timeout_us;
  for (PlannedOperation& operation : operations) {
    if (operation.action != ClientAction::kGet || !random.Chance(permille, 1000)) {
      continue;
    }
    switch (random.Below(5)) {
      case 0:
        operation.consistency = Consistency::kSerializable;
        break;
      case 1:
      case 2:
        operation.consistency = Consistency::kBoundedStaleness;
        operation.max_age =
            Microseconds(Pick(random, {timeout / 10, timeout, 5 * timeout, 20 * timeout}));
        break;
      default:
        operation.consistency = Consistency::kLease;
        break;
    }
  }
}

std::vector<PlannedOperation> DrawInspections(const Settings& settings, Random random) {
  std::vector<PlannedOperation> reads;
  for (std::int64_t left = Pick(random, {0, 10, 50}); left > 0; --left) {
    PlannedOperation& read = reads.emplace_back();
    read.at = SimTime{} + Microseconds(random.Between(0, settings.fault_phase_us));
    read.client = random.Below(static_cast<std::uint64_t>(settings.clients));
    read.action = ClientAction::kInspect;
    read.keys = {random.Below(static_cast<std::uint64_t>(settings.keys))};
    read.consistency =
        random.Chance(1, 3) ? Consistency::kSerializable : Consistency::kLinearizable;
  }
  return reads;
}

std::vector<PlannedOperation> DrawInterference(const Settings& settings, Random random) {
  std::vector<PlannedOperation> operations;
  for (std::int64_t left = Pick(random, {0, 0, 4, 16}); left > 0; --left) {
    operations.push_back(
        {.at = SimTime{} + Microseconds(random.Between(0, settings.fault_phase_us)),
         .client = random.Below(static_cast<std::uint64_t>(settings.clients)),
         .action = random.Chance(1, 2) ? ClientAction::kRevokeAny : ClientAction::kDeleteAny,
         .keys = {0}});
  }
  return operations;
}

}  // namespace lockstep::sim
