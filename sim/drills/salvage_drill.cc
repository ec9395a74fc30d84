// Tests `lockstepctl recover --salvage` on a copy of a node's files with a flipped bit. Each key must be intact or
// reported as lost, users and leases must be unchanged, and nothing may be lost without the flag. A second run first
// appends transactions that depend on the corrupt values to the log.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <iterator>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/kv/codec.h"
#include "core/kv/format/tables.h"
#include "core/kv/machine/machine.h"
#include "core/kv/machine/recovered_state.h"
#include "server/node/base/settings.h"
#include "sim/drills/drills.h"
#include "sim/drills/offline_drill.h"
#include "sim/trace/describe.h"
#include "storage/node_store.h"
#include "storage/recovery.h"
#include "storage/sqlite/sqlite.h"

namespace lockstep::sim {
namespace {

class SalvageDrill : public OfflineDrill {
 public:
  SalvageDrill(const storage::Identity& identity, const Disk& disk, server::RecoverOptions options,
               Random random)
      : OfflineDrill(disk, random,
                     FailureOf("recovery", "with a flipped bit in the state.db", identity.node)),
        identity_(identity),
        options_(std::move(options)),
        state_path_((options_.data_dir / "state.db").string()) {}

  // `intact` is the data after the last entry.
  void RunWithLongerLog(const kv::Image& intact) {
    if (options_.state_machine == nullptr && AppendTransactions(intact.summary)) {
      hits_only_values_ = true;
      Run(ReadData());
    }
  }

  void Run(const kv::Image& intact) {
    if (!OpenStore(options_.data_dir, identity_).ok()) {
      return;
    }
    const std::vector<std::string> values = ValueFilesIn(disk(), options_.data_dir);
    const bool hits_value_file = !values.empty() && random().Chance(1, 2);
    const std::string path = hits_value_file ? values[random().Below(values.size())] : state_path_;
    if (hits_value_file) {
      CorruptValueFile(path);
    }
    const bool is_in_value = hits_value_file || FlipBit();
    const std::string corrupt = disk().Content(path);
    const absl::Status without_flag = server::PlanRecovery(files(), options_).status();
    // Otherwise an interruption may bring back a write-ahead log that has an intact copy of the page.
    CutPower(CrashMode::kKeepAll);
    options_.salvage = true;
    if (const absl::Status status = Recover(); !status.ok()) {
      if ((is_in_value && options_.state_machine == nullptr) || without_flag.ok() ||
          disk().Content(path) != corrupt) {
        Fail(
            "the salvage may fail only for more than values, and must then change nothing, but "
            "returned ",
            status.ToString());
      }
      return;
    }
    CutPower(CrashMode::kKeepAll);
    const std::filesystem::path copy = FindCopy();
    if (disk().Content((copy / std::filesystem::path(path).filename()).string()) != corrupt) {
      Fail("the salvage must keep a copy of the corrupt file, but has not");
    }
    const storage::Losses losses = Check(server::ReadLosses(files(), copy));
    if (losses.empty() != without_flag.ok()) {
      Fail(losses.lost.size() + losses.uncertain.size(),
           " keys are listed, and a recovery without --salvage must fail if and only if there are "
           "any, but it returned ",
           without_flag.ToString());
    }
    const storage::NodeFiles salvaged = Check(LockFiles(
        options_.data_dir, {server::ClusterIdFromName(options_.new_cluster_name), identity_.node}));
    if (std::string error; !kv::Machine::FromImage(salvaged.stored.image, &error).has_value()) {
      Fail("the salvaged data must be consistent, but " + error);
    }
    kv::Contents expected = ContentsOf(intact);
    kv::RevokeJwts(expected.auth);
    Compare(expected, ContentsOf(salvaged.stored.image), losses);
  }

 private:
  kv::Image ReadData() {
    storage::NodeFiles locked = Check(LockFiles(options_.data_dir, identity_));
    return Check(storage::ReadLastState(&locked, options_.data_dir)).image;
  }

  // Returns false if the checkpoint has no keys, or if the log does not end at `last`.
  bool AppendTransactions(const kv::Summary& last) {
    absl::StatusOr<storage::NodeStore> store = OpenStore(options_.data_dir, identity_);
    if (!store.ok()) {
      return false;
    }
    const StoredState stored = store->TakeStored();
    const raft::DurableState& log = stored.log;
    const raft::LogPosition end =
        log.entries.empty() ? log.base
                            : raft::LogPosition{log.entries.back().index, log.entries.back().term};
    const Keys checkpoint = KeysOf(ContentsOf(stored.image));
    if (checkpoint.empty() || end != raft::LogPosition{last.applied_index, last.applied_term}) {
      return false;
    }
    std::vector<kv::Put> pairs = {{"w1", "new"}, {"w2", ""}};
    for (int i = 0; i < 3; ++i) {
      const auto& [key, key_value] = *std::next(
          checkpoint.begin(), static_cast<std::ptrdiff_t>(random().Below(checkpoint.size())));
      pairs.push_back({key, key_value ? std::string(key_value->value.view()) : ""});
    }
    raft::Write write;
    write.id = {1};
    for (std::uint64_t count = 1 + random().Below(8); write.entries.size() < count;) {
      write.entries.push_back(
          {{end.index.value + 1 + write.entries.size()},
           end.term,
           last.time,
           raft::EntryKind::kCommand,
           kv::EncodeCommand(kv::Transact{.transaction = DrawTransaction(pairs, /*nests=*/true)},
                             kv::Credentials::Member())});
    }
    Check(store->log().Save({&write, 1}));
    return true;
  }

  // Uses only the keys and values of `pairs`, so that transactions depend on each other.
  kv::Transaction DrawTransaction(const std::vector<kv::Put>& pairs, bool nests) {
    const auto any = [&]() -> const kv::Put& { return pairs[random().Below(pairs.size())]; };
    kv::Transaction transaction;
    for (std::uint64_t left = random().Below(3); left > 0; --left) {
      const kv::Put& compared = any();
      transaction.conditions.push_back(
          {.key = compared.key,
           .target = random().Chance(3, 4) ? kv::Target::kValue : kv::Target::kVersion,
           .comparison = static_cast<kv::Comparison>(random().Between(1, 4)),
           .value = random().Chance(2, 3) ? compared.value : any().value,
           .end = random().Chance(1, 6) ? any().key : ""});
    }
    for (auto* const branch : {&transaction.then, &transaction.otherwise}) {
      for (std::uint64_t left = random().Below(3); left > 0; --left) {
        const std::string& key = any().key;
        if (const std::uint64_t kind = random().Below(8); kind == 0) {
          branch->emplace_back(kv::Delete{key});
        } else if (kind == 1) {
          branch->emplace_back(kv::DeleteRange{{key, any().key}});
        } else if (kind == 2 && nests) {
          branch->emplace_back(kv::Nested{{DrawTransaction(pairs, /*nests=*/false)}});
        } else {
          branch->emplace_back(
              kv::Put{.key = key, .value = kind < 5 ? "" : any().value, .keeps_value = kind < 5});
        }
      }
    }
    return transaction;
  }

  // Returns a prefix of each compressed block of values. The rest may be on other pages.
  std::vector<std::string> ValueBlocks() {
    const auto connection = Check(storage::Connection::Open(state_path_, files().vfs(),
                                                            storage::Connection::Mode::kExisting));
    storage::Statement select =
        Check(connection->Prepare("SELECT substr(content, 1, 24) FROM values_a UNION ALL "
                                  "SELECT substr(content, 1, 24) FROM values_b"));
    std::vector<std::string> blocks;
    while (select.Step().value_or(false)) {
      // A position in a value file is mostly zeros, and could match other bytes of state.db.
      constexpr std::size_t kPositionBytes = 16;
      if (std::string block = select.Text(0); block.size() != kPositionBytes) {
        blocks.push_back(std::move(block));
      }
    }
    return blocks;
  }

  // Flips a bit in a block of values, near the header of its page, or anywhere. Returns true in the first case.
  bool FlipBit() {
    const std::vector<std::string> blocks = ValueBlocks();
    std::string bytes = disk().Content(state_path_);
    const std::string block = blocks.empty() ? "" : blocks[random().Below(blocks.size())];
    const std::size_t found = block.empty() ? std::string::npos : bytes.find(block);
    const bool is_in_value =
        found != std::string::npos && (hits_only_values_ || random().Chance(1, 2));
    std::size_t at = random().Below(bytes.size());
    if (is_in_value) {
      at = found + random().Below(block.size());
    } else if (found != std::string::npos && random().Chance(2, 3)) {
      const std::size_t page_bytes = std::size_t{512} << random().Below(4);
      at = found / page_bytes * page_bytes + random().Below(16);
    }
    FlipRandomBit(bytes[at]);
    disk().Replace(state_path_, std::move(bytes));
    return is_in_value;
  }

  // Truncates the file or flips a bit, at a byte that is in use.
  void CorruptValueFile(const std::string& path) {
    std::string bytes = disk().Content(path);
    const std::size_t at =
        std::min(bytes.find_first_not_of('\0', random().Below(bytes.size())), bytes.size() - 1);
    if (at > 0 && random().Chance(1, 4)) {
      bytes.resize(at);
    } else {
      FlipRandomBit(bytes[at]);
    }
    disk().Replace(path, std::move(bytes));
  }

  absl::Status Recover() {
    const auto command = [this] { return server::Recover(host(), options_).status(); };
    if (random().Chance(1, 2)) {
      constexpr std::uint64_t kSteps = 90;
      Interrupt(kSteps);
      absl::Status status = RunCommand(command);
      const bool is_complete =
          !FindCopy().empty() &&
          !disk().Exists((options_.data_dir / server::kRecoveryMarkerName).string());
      if (is_complete || !was_interrupted()) {
        return is_complete ? absl::OkStatus() : status;
      }
    }
    return RunCommand(command);
  }

  std::filesystem::path FindCopy() {
    for (const std::string& name : NamesIn(options_.data_dir)) {
      if (name.starts_with("before-recovery-")) {
        return options_.data_dir / name;
      }
    }
    return {};
  }

  kv::Contents ContentsOf(const kv::Image& image) const {
    std::string error;
    std::optional<kv::Contents> contents = kv::ReadRows(image.rows, &error);
    if (!contents.has_value()) {
      Fail("all rows must be readable, but " + error);
    }
    return *std::move(contents);
  }

  using Keys = std::map<std::string, std::optional<kv::KeyValue>>;

  // Clears the revisions, which a recovery may raise.
  static Keys KeysOf(const kv::Contents& contents) {
    Keys keys;
    for (const kv::KeyRow& row : contents.keys) {
      kv::KeyValue current = row.key_value;
      current.create_revision = current.mod_revision = {};
      keys[current.key] = current.version == 0 ? std::nullopt : std::optional(current);
    }
    return keys;
  }

  void Compare(const kv::Contents& intact, const kv::Contents& salvaged,
               const storage::Losses& losses) const {
    Keys expected = KeysOf(intact);
    Keys found = KeysOf(salvaged);
    for (const auto& [key, key_value] : found) {
      expected.try_emplace(key);
    }
    for (const auto& [key, key_value] : expected) {
      const std::optional<kv::KeyValue> wanted =
          losses.lost.contains(key) ? std::nullopt : key_value;
      if (found[key] != wanted && !losses.uncertain.contains(key)) {
        Fail("the salvage has left ", KeyValueText(key, found[key]),
             ", but by its list there must be ", KeyValueText(key, wanted));
      }
    }
    if (salvaged.auth.state != intact.auth.state || salvaged.auth.users != intact.auth.users ||
        salvaged.auth.roles != intact.auth.roles ||
        salvaged.leases.size() != intact.leases.size()) {
      Fail("the salvage has changed users, roles or leases, but must keep them or fail");
    }
  }

  const storage::Identity identity_;
  server::RecoverOptions options_;
  const std::string state_path_;
  bool hits_only_values_ = false;
};

}  // namespace

void RunSalvageDrill(const storage::Identity& identity, const Disk& disk,
                     server::RecoverOptions options, const kv::Image& intact, Random random) {
  SalvageDrill(identity, disk, options, random).Run(intact);
  SalvageDrill(identity, disk, std::move(options), random.Child(2)).RunWithLongerLog(intact);
}

}  // namespace lockstep::sim
