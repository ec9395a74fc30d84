// The log's file reuses the space of what is compacted or reset: it grows only with what it must hold at
// one time.

#include <algorithm>
#include <cstdint>
#include <deque>
#include <memory>
#include <span>
#include <string>

#include "absl/strings/str_cat.h"
#include "core/raft/message.h"
#include "core/raft/node.h"
#include "core/types.h"
#include "sim/disk/disk.h"
#include "sim/machine/node.h"
#include "sim/machine/node_listener.h"
#include "sim/rules/rule.h"

namespace lockstep::sim {
namespace {

constexpr char kFile[] = "log.db-entries";
constexpr std::uint64_t kBlockBytes = 512;

// With generous headers.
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
  return node.disk().Exists(kFile) ? node.disk().Content(kFile).size() / kBlockBytes : 0;
}

class LogFileRule : public NodeListener {
 public:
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
    peak_ = std::max(peak_, needed_);
  }

  void LogStored(const SimNode& node, WriteId) override {
    for (; saves_.size() > 1 && saves_.front().last <= base_; saves_.pop_front()) {
      needed_ -= saves_.front().blocks;
    }
    // The file grows by a quarter at a time.
    if (const std::uint64_t blocks = FileBlocks(node); blocks > peak_ + peak_ / 4 + 12) {
      Break("resource bounds", node,
            absl::StrCat("has a log file of ", blocks, " blocks, but never needed more than ",
                         peak_));
    }
  }

 private:
  struct Save {
    std::uint64_t blocks = 0;
    Index last;  // of its entries
  };

  std::deque<Save> saves_;    // from the first one that has an entry after `base_`
  std::uint64_t needed_ = 0;  // their blocks
  std::uint64_t peak_ = 0;
  Index base_;
  Index highest_;  // that any process has written
};

}  // namespace

Rule MakeLogFileRule() { return std::make_unique<LogFileRule>(); }

}  // namespace lockstep::sim
