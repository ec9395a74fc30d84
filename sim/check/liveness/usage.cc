// Checks what a node uses, by the simulator's own measurements and recounts.

#include <algorithm>
#include <cstdint>
#include <map>
#include <string_view>
#include <variant>

#include "core/kv/mvcc/history.h"
#include "core/kv/mvcc/versions.h"
#include "sim/base/heap.h"
#include "sim/base/heap_report.h"
#include "sim/check/checker.h"

namespace lockstep::sim {
namespace {

class MachineLimitChecker : public Checker {
 public:
  using Checker::Checker;

  void StepDone(const SimNode& node) override {
    const Settings& settings = context_.settings;
    const Heap* const heap = node.machine().heap();
    if (heap != nullptr &&
        std::cmp_greater(heap->peak_bytes(), settings.memory_bytes + kMarginBytes)) {
      Fail("machine-limits", node, "has allocated ", heap->peak_bytes() >> 10,
           " KiB, but its machine has ", settings.memory_bytes >> 10, " KiB, and a margin of ",
           kMarginBytes >> 10, DescribeLargestUses(*heap));
    }
    if (settings.open_files != 0 &&
        std::cmp_greater(node.disk().open_files(), settings.open_files)) {
      Fail("machine-limits", node, "has ", node.disk().open_files(),
           " open files, but its machine allows ", settings.open_files);
    }
  }

 private:
  // For the caches of SQLite and Zstandard, which do not shrink with the machine, and for differences between builds.
  static constexpr std::int64_t kMarginBytes = 4 << 20;
};

// On a small machine, the margin above is as large as the index. So the index is also checked by itself, from sizes that
// CounterChecker recounts.
class IndexLimitChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode&) override { previous_bytes_ = 0; }

  void EffectsTaken(const SimNode& node, const Effects& effects) override {
    const kv::History& history = node.replica().machine().store().history();
    std::uint64_t bytes = history.reserved_bytes();
    if (HasEvent(effects, raft::Event::Kind::kSnapshotInstalled)) {
      bytes += previous_bytes_;  // both were in memory
    }
    previous_bytes_ = history.bytes();
    // Its share, and the one command that may cross it.
    if (const std::int64_t max = context_.settings.memory_bytes / 32 * 19;
        std::cmp_greater(bytes, max)) {
      Fail("machine-limits", node, "needs ", bytes >> 10, " KiB for its keys, but they may take ",
           max >> 10);
    }
  }

 private:
  std::uint64_t previous_bytes_ = 0;
};

// The margin also exceeds Raft's whole account. Committed entries cannot be refused, but they can wait to be applied. So
// the rows that they leave for a checkpoint must fit beside the log.
class RowLimitChecker : public Checker {
 public:
  using Checker::Checker;

  void EffectsTaken(const SimNode& node, const Effects& effects) override {
    for (const StateWrite& write : effects.state_writes) {
      if (const auto* const checkpoint = std::get_if<Checkpoint>(&write)) {
        Check(node, RowBytesOf(*checkpoint));
      }
    }
  }

 private:
  // What an entry, a row or a value takes at least, apart from its content.
  static constexpr std::uint64_t kItemBytes = 96;

  // Without packed tombstones: one entry may delete all keys, and the index reserves the memory for that.
  static std::uint64_t RowBytesOf(const Checkpoint& checkpoint) {
    std::uint64_t bytes = 0;
    for (const kv::Delta& delta : checkpoint.deltas) {
      bytes += kItemBytes * delta.values.size();
      for (const auto* const rows : {&delta.added, &delta.changed}) {
        for (const kv::Row& row : *rows) {
          bytes += kItemBytes + row.content.size();
        }
      }
    }
    return bytes;
  }

  void Check(const SimNode& node, std::uint64_t row_bytes) const {
    const auto memory = static_cast<std::uint64_t>(context_.settings.memory_bytes);
    const raft::Log& log = RaftOf(node).log();
    const std::uint64_t log_bytes =
        log.bytes() + kItemBytes * (log.last_index().value - log.base().index.value);
    // The account, and the appends that are in flight when it becomes full.
    const raft::Config& raft = node.config().raft;
    const std::uint64_t account =
        memory / 16 * 3 + raft.appends_in_flight_max * raft.append_bytes_max;
    // A log is freed only by a checkpoint. So a small one is always allowed, with the entry that makes it due.
    const std::uint64_t small = memory / 64 + memory / 32;
    if (const std::uint64_t max = std::max(small, account - std::min(account, log_bytes));
        row_bytes > max) {
      Fail("machine-limits", node, "has collected ", row_bytes >> 10,
           " KiB of rows for a checkpoint, but beside a log of ", log_bytes >> 10,
           " KiB they may take ", max >> 10);
    }
  }
};

// A counter that has drifted stays wrong, so it is enough to recount now and then.
class CounterChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode&) override { steps_left_ = 0; }

  void StepDone(const SimNode& node) override {
    if (steps_left_-- == 0) {
      steps_left_ = 16 + RecountLog(node);
      steps_left_ += RecountHistory(node);
      steps_left_ += RecountSessions(node);
    }
  }

 private:
  static void Compare(const SimNode& node, const char* what, std::uint64_t counter,
                      std::uint64_t recount) {
    if (counter != recount) {
      Fail("counters", node, "counts ", counter, " ", what, ", but has ", recount);
    }
  }

  // These return the number of items that they have visited.
  static std::uint64_t RecountLog(const SimNode& node) {
    const raft::Node& raft = RaftOf(node);
    const raft::Log& log = raft.log();
    std::uint64_t bytes = 0;
    std::uint64_t uncommitted = 0;
    for (Index index = log.first_index(); index <= log.last_index(); index = index.Next()) {
      const raft::Entry& entry = log.At(index);
      bytes += entry.payload.size();
      const bool is_uncommitted = index > raft.commit_index() && entry.term == raft.current_term();
      uncommitted += is_uncommitted ? entry.payload.size() : 0;
    }
    Compare(node, "bytes in its log", log.bytes(), bytes);
    if (raft.role() == Role::kLeader) {
      Compare(node, "uncommitted bytes", raft.uncommitted_bytes(), uncommitted);
    }
    return log.last_index().value - log.base().index.value;
  }

  static std::uint64_t RecountHistory(const SimNode& node) {
    const kv::History& history = node.replica().machine().store().history();
    std::map<std::string_view, const kv::Key*> keys;
    history.Walk({{}, std::string(kv::kNoEnd)}, Revision(), [&keys](const kv::Version& version) {
      return keys.emplace(version.key->key(), version.key).second;
    });
    Compare(node, "keys", history.size(), keys.size());
    for (const kv::Version* change = history.ChangeFrom({Revision{1}, 0}); change != nullptr;
         change = kv::Versions::Next(change)) {
      keys.emplace(change->key->key(), change->key);
    }
    std::uint64_t versions = 0;
    std::uint64_t live_bytes = 0;
    std::uint64_t past_bytes = 0;
    std::uint64_t absent = 0;
    std::uint64_t leased = 0;
    std::uint64_t key_bytes = 0;
    std::uint64_t live_key_bytes = 0;
    for (const auto& [name, key] : keys) {
      key_bytes += kv::Key::AllocatedBytes(name.size());
      leased += key->newest->lease() == LeaseId() ? 0U : 1U;
      live_key_bytes += key->newest->is_delete() ? 0 : name.size();
      for (const kv::Version* version = key->newest; version != nullptr; version = version->older) {
        ++versions;
        (version == key->newest && !version->is_delete() ? live_bytes : past_bytes) +=
            version->bytes();
        absent += version->has_value() ? 0U : 1U;
      }
    }
    Compare(node, "versions", history.version_count(), versions);
    Compare(node, "keys with a lease", node.replica().machine().store().leases().key_count(),
            leased);
    Compare(node, "bytes of current versions", history.live_bytes(), live_bytes);
    Compare(node, "bytes of past versions", history.past_bytes(), past_bytes);
    Compare(node, "bytes of keys", history.key_bytes(), key_bytes);
    Compare(node, "bytes of current keys", history.live_key_bytes(), live_key_bytes);
    Compare(node, "values that are only on disk", history.cache().absent(), absent);
    std::uint64_t cached_bytes = 0;
    for (const kv::CachedValue& cached : history.cache().stored()) {
      cached_bytes += kv::ValueCache::kOverheadBytes + cached.value.size();
    }
    Compare(node, "bytes in its cache", history.cache().bytes(), cached_bytes);
    return versions;
  }

  static std::uint64_t RecountSessions(const SimNode& node) {
    const kv::Machine& machine = node.replica().machine();
    const auto sessions = machine.ListSessions();
    std::uint64_t bytes = 0;
    for (const kv::SessionInfo& session : sessions) {
      bytes += session.reply_bytes;
    }
    Compare(node, "bytes of saved responses", machine.session_reply_bytes(), bytes);
    return sessions.size();
  }

  std::uint64_t steps_left_ = 0;
};

}  // namespace

void Checkers::AddUsageCheckers() {
  AddToAll<MachineLimitChecker>();
  AddToEach<CounterChecker>();
  if (context_.settings.memory_bytes != 0) {
    AddToEach<IndexLimitChecker>();
    AddToAll<RowLimitChecker>();
  }
}

}  // namespace lockstep::sim
