// Checks the handling of disk errors and free space, and the sizes of the log file and the value files.

#include <algorithm>
#include <cstdint>
#include <deque>
#include <filesystem>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <variant>

#include "core/kv/codec.h"
#include "core/kv/command/command_view.h"
#include "core/raft/message.h"
#include "core/types.h"
#include "sim/check/checker.h"
#include "sim/disk/disk.h"
#include "sim/machine/node.h"
#include "sim/machine/node_listener.h"
#include "storage/state/value_file.h"

namespace lockstep::sim {
namespace {

bool HasCompressedValue(const kv::CommandView& command) {
  const auto* const transact = std::get_if<kv::TransactView>(&command);
  const auto is_compressed = [](const kv::OperationView& each) { return each.is_compressed; };
  return transact != nullptr &&
         (std::ranges::any_of(transact->transaction.then, is_compressed) ||
          std::ranges::any_of(transact->transaction.otherwise, is_compressed));
}

class StorageErrorChecker : public Checker {
 public:
  using Checker::Checker;

  void Loaded(const SimNode&, const StoredState& stored) override {
    has_gap_ = stored.log.base.index > stored.image.summary.applied_index;
  }
  void Started(const SimNode& node) override {
    if (has_gap_) {
      Fail<kAtStart>("durability", node,
                     "started, but must refuse to because its log begins after the last index of "
                     "its checkpoint");
    }
  }

  void StoresLog(const SimNode& node, std::span<const raft::Write>) override {
    errors_ = node.disk().counters().write_errors;
  }
  void StoresState(const SimNode& node, const StateWork&) override {
    errors_ = node.disk().counters().write_errors;
  }
  void LogStored(const SimNode& node, WriteId) override { CheckNoErrorWasIgnored(node); }
  void StateStored(const SimNode& node, const StateWork&, const PartOutcome&) override {
    CheckNoErrorWasIgnored(node);
  }

  void StorageFailed(const SimNode& node, const absl::Status& status, const char* what) override {
    const bool is_gone = node.disk_is_gone() && absl::IsFailedPrecondition(status);
    if (!is_gone && !node.disk().Explains(std::string(status.message()))) {
      Fail<kAtWrite>("storage-errors", node, "got a storage error (", what,
                     "), but no disk fault explains it: ", status.ToString());
    }
  }

 private:
  void CheckNoErrorWasIgnored(const SimNode& node) const {
    if (const std::uint64_t failed = node.disk().counters().write_errors - errors_; failed != 0) {
      Fail<kAtWrite>("storage-errors", node, "reported a save as successful, but ", failed,
                     " of its writes or syncs failed");
    }
  }

  bool has_gap_ = false;
  std::uint64_t errors_ = 0;  // when the last save began
};

// A leader adds no data while its disk, or a majority's as last reported, is below the reserve. It notices when a
// follower has space again. The quota follows the keys that exist.
class SpaceChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode&) override { state_ = {}; }

  void DiskSpaceArrives(const SimNode& node, const DiskSpace& space) override {
    state_.is_short = space.free_bytes + space.state_free_bytes < node.config().disk_reserve_bytes;
  }

  void DiskSpaceHandled(const SimNode& node, const DiskSpace& space) override {
    if (context_.settings.data_bytes_max != 0 && space.free_bytes == Disk::kPlenty) {
      CheckQuota(node);
    }
  }

  void MessageDone(const SimNode& node, const raft::Message& message) override {
    const auto* const reply = std::get_if<raft::AppendEntriesReply>(&message.body);
    if (reply == nullptr || message.term != RaftOf(node).current_term() ||
        !IsAddressedTo(node, message) || IsForeign(node, message)) {
      return;
    }
    state_.short_in[message.from] = reply->short_of_space ? message.term : Term();
    const raft::Progress* const progress = SenderProgress(node, message);
    const SimNode* const follower = FindNode(context_.nodes, message.from);
    // Responses may be reordered, and a follower may wait until it has somewhat more than the reserve.
    const bool is_falsely_full = progress != nullptr && progress->short_of_space() &&
                                 follower != nullptr && follower->disk().room() == Disk::kPlenty;
    SimTime& since = state_.falsely_full.try_emplace(message.from, node.now()).first->second;
    since = is_falsely_full && context_.causes.IsFaultFree(node.now() - since, node.now())
                ? since
                : node.now();
    if (node.now() > since + node.config().raft.election_timeout * 10 &&
        context_.settings.data_bytes_max == 0) {
      Fail("disk-space", node, "treats the disk of node ", message.from,
           " as full, but that has had free space for ", (node.now() - since).ns / 1'000'000,
           " ms");
    }
  }

  void RequestArrives(const SimNode& node, const Request&) override {
    last_ = RaftOf(node).log().last_index();
  }

  // The entries of a step may also be those of held commands.
  void RequestHandled(const SimNode& node, RequestId) override {
    const raft::Node& raft = RaftOf(node);
    const auto has_space = [&](NodeId voter) {
      return state_.short_in[voter] != raft.current_term();
    };
    if (raft.log().last_index() <= last_ ||
        (!state_.is_short && LacksMajority(raft.membership().membership, has_space).empty())) {
      return;
    }
    for (Index index = last_.Next(); index <= raft.log().last_index(); index = index.Next()) {
      const raft::Entry& entry = raft.log().At(index);
      const std::optional<kv::Command> command = entry.kind == raft::EntryKind::kCommand
                                                     ? kv::DecodeCommand(entry.payload.view())
                                                     : std::nullopt;
      if (command.has_value() && AddsData(*command)) {
        Fail("disk-space", node, "accepted a command that adds data, but ",
             state_.is_short ? "its own disk is low on space" : "no majority has disk space");
      }
      context_.probes.Count(Probe::kDeletedWithoutSpace);
    }
  }

 private:
  static void CheckQuota(const SimNode& node) {
    // The bounds of a key's size without its value.
    constexpr std::uint64_t kOverheadMin = 64;
    constexpr std::uint64_t kOverheadMax = 80;
    const std::uint64_t quota = node.config().data_bytes_max;
    std::uint64_t keys = 0;
    std::uint64_t values = 0;
    node.replica().machine().store().history().Walk({"", std::string(kv::kNoEnd)}, {},
                                                    [&](const kv::Version& version) {
                                                      ++keys;
                                                      values += version.value_size();
                                                      return true;
                                                    });
    const bool refuses = node.replica().GetStatus({}).short_of_space;
    if (refuses ? values + keys * kOverheadMax < quota - quota / 16
                : values + keys * kOverheadMin >= quota) {
      Fail("disk-space", node, refuses ? "refuses" : "accepts", " more data, but its ", keys,
           " keys with ", values, " bytes of values ", refuses ? "are well below" : "reach",
           " its quota of ", quota, " bytes");
    }
  }

  struct State {
    bool is_short = false;
    // The term of a follower's latest response, if it reported low space.
    std::map<NodeId, Term> short_in;
    std::map<NodeId, SimTime> falsely_full;  // since when a follower with space counts as full
  };
  State state_;
  Index last_;  // the log's last index before the request
};

// kv/refusals.cc accepts a refusal for lack of space only after a report of it. This traces each report back to the plan:
// a node's own to a limit of its machine, and what a leader counts to a response that the network has delivered.
class ShortageChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode&) override { state_ = {}; }

  void DiskSpaceArrives(const SimNode&, const DiskSpace& space) override {
    state_.is_limited = space.free_bytes != Disk::kPlenty ||
                        context_.settings.data_bytes_max != 0 ||
                        context_.settings.memory_bytes != 0;
    state_.was_limited |= state_.is_limited;
  }

  void EffectsTaken(const SimNode& node, const Effects& effects) override {
    for (const raft::Event& event : effects.events) {
      if (event.kind == raft::Event::Kind::kShortOfSpace ||
          event.kind == raft::Event::Kind::kHasSpace) {
        state_.reports = event.kind == raft::Event::Kind::kShortOfSpace;
      }
    }
    if (state_.reports && !state_.is_limited) {
      Fail("disk-space", node, "reports a lack of space, but nothing limits its disk or its data");
    }
  }

  // A response may have waited for the disk since the limit ended.
  void Sends(const SimNode& node, const raft::Message& message, std::uint64_t) override {
    if (ReportsShortage(message) && !state_.was_limited) {
      Fail("disk-space", node, "reports a lack of space to node ", message.to,
           ", but never had a limit");
    }
  }

  void MessageHandled(const SimNode& node, const raft::Message& message) override {
    if (ReportsShortage(message)) {
      state_.delivered.emplace(message.from, message.term);
    }
    const raft::Progress* const progress = RaftOf(node).progress(message.from);
    if (progress != nullptr && progress->short_of_space() &&
        !state_.delivered.contains({message.from, RaftOf(node).current_term()})) {
      Fail("disk-space", node, "treats the disk of node ", message.from,
           " as full, but got no such report in its term");
    }
  }

 private:
  static bool ReportsShortage(const raft::Message& message) {
    const auto* const reply = std::get_if<raft::AppendEntriesReply>(&message.body);
    return reply != nullptr && reply->short_of_space;
  }

  struct State {
    bool is_limited = false;  // at the last measurement
    bool was_limited = false;
    bool reports = false;
    std::set<std::pair<NodeId, Term>> delivered;  // the reports of peers
  };
  State state_;
};

constexpr char kLogFileName[] = "/log.db-entries";
constexpr std::uint64_t kBlockBytes = 512;

// Overestimates the headers.
std::uint64_t BlocksFor(std::span<const raft::Write> writes) {
  std::uint64_t bytes = 64;
  for (const raft::Write& write : writes) {
    for (const raft::Entry& entry : write.entries) {
      bytes += 32 + entry.payload.size();
    }
  }
  return 1 + bytes / (kBlockBytes - 16);
}

std::uint64_t FileBlocks(const SimNode& node) {
  const std::string path = node.flags().data_dir + kLogFileName;
  return node.disk().Exists(path) ? node.disk().Content(path).size() / kBlockBytes : 0;
}

// The log file reuses the space of compacted or reset entries, so it grows only with the peak of live entries.
class LogFileChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode& node) override {
    const raft::Log& log = RaftOf(node).log();
    highest_ = std::max(highest_, log.last_index());
    base_ = {};
    needed_ = peak_ = FileBlocks(node);
    saves_ = {{needed_, highest_}};  // all that the file holds
  }

  void StoresLog(const SimNode&, std::span<const raft::Write> writes) override {
    Save save{.blocks = BlocksFor(writes), .last = {}};
    for (const raft::Write& write : writes) {
      if (write.reset_to.has_value()) {
        base_ = write.reset_to->index;
        save.last = {};
        for (Save& earlier : saves_) {
          earlier.last = {};
        }
      }
      save.last = write.entries.empty() ? save.last : write.entries.back().index;
      base_ = write.compact_to.has_value() ? write.compact_to->index : base_;
    }
    highest_ = std::max(highest_, save.last);
    saves_.push_back(save);
    needed_ += save.blocks;
    // An erasure copies the live entries before it frees their batches. The copy is one batch, and is freed as a whole.
    const bool is_copied = std::ranges::any_of(writes, &raft::Write::erases_dropped);
    peak_ = std::max(peak_, needed_ * (is_copied ? 2 : 1));
    if (is_copied) {
      saves_ = {{needed_, std::ranges::max(saves_, {}, &Save::last).last}};
    }
  }

  void LogStored(const SimNode& node, WriteId) override {
    for (; saves_.size() > 1 && saves_.front().last <= base_; saves_.pop_front()) {
      needed_ -= saves_.front().blocks;
    }
    // The file grows by a quarter at a time.
    if (const std::uint64_t blocks = FileBlocks(node); blocks > peak_ + peak_ / 4 + 12) {
      Fail("resource-bounds", node, "has a log file of ", blocks,
           " blocks, but never needed more than ", peak_);
    }
  }

 private:
  struct Save {
    std::uint64_t blocks = 0;
    Index last;  // the last entry
  };

  std::deque<Save> saves_;    // from the first one that has an entry after `base_`
  std::uint64_t needed_ = 0;  // the blocks of saves_
  std::uint64_t peak_ = 0;
  Index base_;
  Index highest_;  // the highest index that any process has written
};

// A running node counts all value files on its disk. It would never delete any other.
class ValueFileChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode& node) override {
    totals_.clear();
    directory_ = (std::filesystem::path(node.flags().data_dir) / "").relative_path();
    files_ = Measure(node.disk());
  }

  void BeforeInput(const SimNode& node, Instant) override { NoteChanges(node.disk()); }
  void StoresState(const SimNode& node, const StateWork&) override { NoteChanges(node.disk()); }
  void StateStored(const SimNode& node, const StateWork&, const PartOutcome&) override {
    NoteChanges(node.disk());
  }

  void DiskSpaceArrives(const SimNode& node, const DiskSpace& space) override {
    const Disk& disk = node.disk();
    NoteChanges(disk);
    if (!totals_.contains(space.value_file_bytes) && disk.alive() && !disk.has_failed() &&
        !disk.MayBeCorrupt("state.db")) {
      Fail<kAtWrite>("disk-space", node, "counts ", space.value_file_bytes,
                     " bytes of value files, but those on its disk never had that size");
    }
  }

  void StoresLog(const SimNode&, std::span<const raft::Write> writes) override {
    if (context_.settings.compressed_bytes_min == 0) {
      return;
    }
    for (const raft::Write& write : writes) {
      for (const raft::Entry& entry : write.entries) {
        kv::CommandView command;
        kv::Credentials credentials;
        if (entry.kind == raft::EntryKind::kCommand &&
            kv::ReadCommand(entry.payload.view(), command, &credentials) &&
            HasCompressedValue(command)) {
          context_.probes.Count(Probe::kCompressedEntryStored);
        }
      }
    }
  }

 private:
  static std::uint64_t NameChanges(const Disk& disk) {
    return disk.counters().Of(OperationKind::kCreate) + disk.counters().Of(OperationKind::kDelete);
  }

  // Records the total size of the value files, and returns their numbers.
  std::set<std::uint32_t> Measure(const Disk& disk) {
    std::set<std::uint32_t> files;
    std::uint64_t total = 0;
    for (const std::string& name : disk.List()) {
      if (!name.starts_with(directory_)) {
        continue;
      }
      if (const auto number = storage::ValueFileNumber(name.substr(directory_.size()))) {
        files.insert(*number);
        total += disk.Content(name).size();
      }
    }
    totals_.insert(total);
    name_changes_ = NameChanges(disk);
    return files;
  }

  void NoteChanges(const Disk& disk) {
    if (NameChanges(disk) == name_changes_) {
      return;
    }
    const std::set<std::uint32_t> before = std::exchange(files_, Measure(disk));
    if (!std::ranges::includes(before, files_)) {
      context_.probes.Count(Probe::kValueFileWritten);
    }
    if (!std::ranges::includes(files_, before)) {
      context_.probes.Count(Probe::kValueFileDeleted);
    }
  }

  std::string directory_;  // the prefix of the node's files in Disk::List()
  std::set<std::uint32_t> files_;
  std::set<std::uint64_t> totals_;  // since the start, because a measurement may arrive late
  std::uint64_t name_changes_ = 0;
};

}  // namespace

void Checkers::AddDiskCheckers() {
  AddToEach<StorageErrorChecker>();
  AddToEach<SpaceChecker>();
  AddToEach<ShortageChecker>();
  AddToEach<LogFileChecker>();
  AddToEach<ValueFileChecker>();
}

}  // namespace lockstep::sim
