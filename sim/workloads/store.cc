// What a store does beside single keys: ranges, also of the past, deletes of ranges, nested transactions,
// leases and compaction. It has keys of its own, for the history of clients cannot tell of keys that end
// with a lease. What it is answered is judged by the reference alone (sim/oracles/reference.h).

#include <algorithm>
#include <string>
#include <utility>

#include "sim/workloads/actions.h"

namespace lockstep::sim {
namespace {

// Clients share these leases, and meet at them.
constexpr std::uint64_t kSharedLeases = 4;

std::string StoreKey(std::uint64_t key) { return "s" + std::to_string(key); }

std::string KeyOf(const StoreAsking& asking) {
  const std::vector<std::uint64_t>& keys = asking.operation.keys;
  return StoreKey(keys[asking.random.Below(keys.size())]);
}

// Of this workload's keys: one, some, or all.
kv::KeyRange SomeKeys(const StoreAsking& asking) {
  const std::string key = KeyOf(asking);
  switch (asking.random.Below(4)) {
    case 0:
      return {key};
    case 1:
      return {key, std::string(kv::kNoEnd)};
    case 2:
      return {key, StoreKey(asking.random.Below(10))};  // empty, if that comes first
    default:
      return {"s", "t"};
  }
}

LeaseId SomeLease(const StoreAsking& asking) {
  const std::vector<LeaseId>& own = asking.known.leases;
  if (!own.empty() && asking.random.Chance(1, 4)) {
    return own[asking.random.Below(own.size())];
  }
  return {1 + asking.random.Below(kSharedLeases)};
}

// Around what the client knows: of the past, and now and then of the future.
Revision SomeRevision(const StoreAsking& asking) {
  const std::uint64_t known = asking.known.revision.value;
  return {known - std::min(known, asking.random.Below(40)) + asking.random.Below(4)};
}

kv::Range SomeRange(const StoreAsking& asking, kv::KeyRange keys) {
  Random& random = asking.random;
  kv::Range range{.keys = std::move(keys)};
  if (random.Chance(1, 3)) {
    range.revision = SomeRevision(asking);
  }
  range.limit = random.Chance(1, 2) ? random.Below(4) : 0;
  range.order = static_cast<kv::SortOrder>(random.Below(3));
  range.target = static_cast<kv::SortTarget>(random.Below(5));
  if (random.Chance(1, 8)) {
    range.mod_revision_min = SomeRevision(asking);
  }
  if (random.Chance(1, 8)) {
    range.create_revision_max = SomeRevision(asking);
  }
  if (random.Chance(1, 16)) {
    range.mod_revision_max = SomeRevision(asking);
  }
  if (random.Chance(1, 16)) {
    range.create_revision_min = SomeRevision(asking);
  }
  range.keys_only = random.Chance(1, 6);
  range.count_only = random.Chance(1, 6);
  return range;
}

kv::Put SomePut(const StoreAsking& asking, std::size_t position) {
  Random& random = asking.random;
  kv::Put put{.key = KeyOf(asking), .value = asking.values.At(position)};
  put.without_previous = random.Chance(1, 3);
  if (random.Chance(1, 6)) {
    put.keeps_value = true;
    put.value.clear();
  }
  if (random.Chance(1, 6)) {
    put.keeps_lease = true;
  } else if (random.Chance(1, 3)) {
    put.lease = SomeLease(asking);
  }
  return put;
}

kv::Condition SomeCondition(const StoreAsking& asking) {
  Random& random = asking.random;
  const kv::KeyRange keys = SomeKeys(asking);
  kv::Condition condition{.key = keys.key, .end = keys.end};
  condition.comparison = static_cast<kv::Comparison>(1 + random.Below(4));
  switch (random.Below(4)) {
    case 0:
      condition.target = kv::Target::kLease;
      condition.number = random.Below(kSharedLeases + 3) - 2;  // also -1 and -2
      break;
    case 1:
      condition.target =
          random.Chance(1, 2) ? kv::Target::kModRevision : kv::Target::kCreateRevision;
      condition.number = SomeRevision(asking).value;
      break;
    case 2:
      condition.target = kv::Target::kVersion;
      condition.number = random.Below(3);
      break;
    default:
      condition.value = std::to_string(random.Below(1000));
      break;
  }
  return condition;
}

kv::Transaction SomeTransaction(const StoreAsking& asking, std::size_t position, int depth) {
  Random& random = asking.random;
  kv::Transaction transaction;
  if (random.Chance(1, 2)) {
    transaction.conditions.push_back(SomeCondition(asking));
  }
  for (auto* branch : {&transaction.then, &transaction.otherwise}) {
    for (std::uint64_t left = 1 + random.Below(3); left > 0; --left) {
      position = 4 * position + left;
      switch (random.Below(depth > 0 ? 7 : 6)) {
        case 0:
          branch->emplace_back(SomeRange(asking, SomeKeys(asking)));
          break;
        case 1:
          branch->emplace_back(kv::DeleteRange{SomeKeys(asking), random.Chance(1, 2)});
          break;
        case 2:
          branch->emplace_back(kv::Delete{KeyOf(asking)});
          break;
        case 3:
          branch->emplace_back(kv::Get{KeyOf(asking)});
          break;
        case 6:
          branch->emplace_back(kv::Nested{{SomeTransaction(asking, position, depth - 1)}});
          break;
        default:
          branch->emplace_back(SomePut(asking, position));
          break;
      }
    }
  }
  return transaction;
}

StoreRequest ReadRange(const StoreAsking& asking) {
  const PlannedOperation& operation = asking.operation;
  // Keys of other workloads too.
  kv::KeyRange keys = asking.random.Chance(1, 4) ? kv::KeyRange{"k", "l"} : SomeKeys(asking);
  return Read{.keys = {},
              .consistency = operation.consistency,
              .max_age = operation.max_age,
              .range = SomeRange(asking, std::move(keys))};
}

void RemoveWrites(kv::Transaction& transaction) {
  for (auto* branch : {&transaction.then, &transaction.otherwise}) {
    std::erase_if(*branch, [](const kv::Operation& operation) {
      return std::holds_alternative<kv::Put>(operation) ||
             std::holds_alternative<kv::Delete>(operation) ||
             std::holds_alternative<kv::DeleteRange>(operation);
    });
    for (kv::Operation& operation : *branch) {
      if (auto* nested = std::get_if<kv::Nested>(&operation)) {
        RemoveWrites(nested->transaction.front());
      }
    }
  }
}

StoreRequest Inspect(const StoreAsking& asking) {
  Read read{
      .keys = {}, .consistency = asking.operation.consistency, .max_age = asking.operation.max_age};
  switch (asking.random.Below(5)) {
    case 0:
      read.sessions = true;
      break;
    case 1:
      read.leases = true;
      break;
    case 2:
      read.lease = SomeLease(asking);
      break;
    default:
      read.transaction = SomeTransaction(asking, 1, 2);
      RemoveWrites(*read.transaction);
      break;
  }
  return read;
}

StoreRequest Grant(const StoreAsking& asking) {
  // As long as elections take, or as the faults between them.
  constexpr std::int64_t kMilliseconds[] = {50, 500, 2'000, 10'000};
  return kv::GrantLease{
      .lease =
          asking.random.Chance(1, 5) ? LeaseId() : LeaseId{1 + asking.random.Below(kSharedLeases)},
      .time_to_live = Milliseconds(kMilliseconds[asking.random.Below(std::size(kMilliseconds))])};
}

// 41^3 puts: more changes than the row IDs of one revision hold without a carry (core/kv/tables.h).
StoreRequest LargeRevision(const StoreAsking& asking) {
  constexpr std::size_t kWidth = 41;
  kv::Transaction transaction;
  for (std::size_t i = 0; i < kWidth; ++i) {
    transaction.then.emplace_back(
        kv::Put{.key = KeyOf(asking), .value = {}, .without_previous = true});
  }
  for (int level = 0; level < 2; ++level) {
    const kv::Operation nested = kv::Nested{{transaction}};
    transaction.then.assign(kWidth, nested);
  }
  transaction.then.emplace_back(kv::Put{.key = KeyOf(asking), .value = asking.values.At(0)});
  return transaction;
}

}  // namespace

std::vector<ActionRow> StoreActions() {
  return {
      {.action = ClientAction::kRange,
       .name = "range",
       .help = "Reads a range, perhaps sorted, filtered or at an earlier revision.",
       .keys_max = kKeysMax,
       .writes = false,
       .ask_store = ReadRange},
      {.action = ClientAction::kDeleteRange,
       .name = "delete-range",
       .help = "Deletes a range.",
       .keys_max = kKeysMax,
       .ask_store = [](const StoreAsking& asking) -> StoreRequest {
         kv::Transaction transaction;
         transaction.then.emplace_back(
             kv::DeleteRange{SomeKeys(asking), asking.random.Chance(1, 2)});
         return transaction;
       }},
      {.action = ClientAction::kPutOnLease,
       .name = "put-on-lease",
       .help = "Puts a key with a lease.",
       .keys_max = kKeysMax,
       .ask_store = [](const StoreAsking& asking) -> StoreRequest {
         kv::Transaction transaction;
         transaction.then.emplace_back(kv::Put{
             .key = KeyOf(asking), .value = asking.values.At(0), .lease = SomeLease(asking)});
         return transaction;
       }},
      {.action = ClientAction::kMixedTransaction,
       .name = "mixed-txn",
       .help = "A transaction with any conditions and operations, perhaps nested.",
       .keys_max = kKeysMax,
       .ask_store = [](const StoreAsking& asking) -> StoreRequest {
         return SomeTransaction(asking, 1, 2);
       }},
      {.action = ClientAction::kGrantLease,
       .name = "grant",
       .help = "Grants a lease.",
       .ask_store = Grant},
      {.action = ClientAction::kRenewLease,
       .name = "renew",
       .help = "Renews a lease.",
       .ask_store = [](const StoreAsking& asking) -> StoreRequest {
         return kv::RenewLease{SomeLease(asking)};
       }},
      {.action = ClientAction::kRevokeLease,
       .name = "revoke",
       .help = "Revokes a lease.",
       .ask_store = [](const StoreAsking& asking) -> StoreRequest {
         return kv::RevokeLease{SomeLease(asking)};
       }},
      {.action = ClientAction::kCompact,
       .name = "compact",
       .help = "Compacts the history.",
       .ask_store = [](const StoreAsking& asking) -> StoreRequest {
         return kv::Compact{SomeRevision(asking)};
       }},
      {.action = ClientAction::kWatch,
       .name = "watch",
       .help = "Watches until the end of the run, and resumes at other nodes.",
       .writes = false,
       .watches = true},
      {.action = ClientAction::kManyPuts,
       .name = "many-puts",
       .help = "Puts enough versions for their compaction to take several entries.",
       .keys_max = kKeysMax,
       .ask_store = [](const StoreAsking& asking) -> StoreRequest {
         const UniqueValues values = {.operation = asking.values.operation};  // short ones
         kv::Transaction transaction;
         for (std::size_t position = 0; position < 100; ++position) {
           transaction.then.emplace_back(kv::Put{
               .key = KeyOf(asking), .value = values.At(position), .without_previous = true});
         }
         return transaction;
       }},
      {.action = ClientAction::kAdvanceRevision,
       .name = "advance",
       .help = "Advances the revision.",
       .ask_store = [](const StoreAsking& asking) -> StoreRequest {
         const std::uint64_t ahead = asking.random.Chance(1, 2) ? asking.random.Below(1000) : 0;
         return kv::Compact{.revision = {SomeRevision(asking).value + ahead}, .advances = true};
       }},
      {.action = ClientAction::kLargeRevision,
       .name = "large-revision",
       .help = "A transaction of more than 65,536 changes.",
       .keys_max = kKeysMax,
       .ask_store = LargeRevision},
      {.action = ClientAction::kInspect,
       .name = "inspect",
       .help = "Reads leases or sessions, or with a read-only transaction.",
       .writes = false,
       .ask_store = Inspect},
  };
}

}  // namespace lockstep::sim
