#include "sim/oracles/traffic.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "core/kv/part.h"
#include "sim/base/violation.h"
#include "storage/compression.h"
#include "storage/snapshot_part.h"

namespace lockstep::sim {
namespace {

// A link that has become slow is noticed by what comes too late: that goes twice. One in four may,
// and a few more.
constexpr std::uint64_t kOldAppends = 12;

[[noreturn]] void Waste(NodeId node, const std::string& text) {
  throw Violation("nothing is sent in vain", "node " + std::to_string(node.value) + " " + text,
                  {{.kind = Evidence::Kind::kSent, .node = node}});
}

std::uint64_t PayloadBytes(const raft::AppendEntries& append) {
  std::uint64_t bytes = 0;
  for (const raft::Entry& entry : append.entries) {
    bytes += entry.payload.size();
  }
  return bytes;
}

// Whether the part would be over the limit also without its last row. What a row has beside its
// key and value is left out of account.
bool IsOverLimit(const raft::SnapshotPart& part, std::uint64_t bytes_max) {
  const std::uint64_t allowed = 2 * bytes_max + 4096;
  if (part.data.size() <= allowed && !storage::IsCompressed(part.data.view())) {
    return false;
  }
  std::string error;
  std::optional<kv::Image> image = storage::UnpackPart(part, &error);
  if (!image.has_value() || image->rows.size() < 2) {
    return false;
  }
  image->rows.pop_back();
  return kv::EncodePart(*image, part.offset, true).data.size() > allowed;
}

}  // namespace

bool Traffic::Follower::HasBeenSent(Index entry) const {
  return std::any_of(sent.begin(), sent.end(), [entry](const auto& piece) {
    return piece.first <= entry && entry <= piece.second;
  });
}

void Traffic::Follower::NoteSent(Index first, Index last) {
  const auto piece = std::find_if(sent.begin(), sent.end(), [first](const auto& each) {
    return each.first <= first && first <= each.second.Next();
  });
  if (piece == sent.end()) {
    sent.emplace_back(first, last);
  } else {
    piece->second = std::max(piece->second, last);
  }
}

Traffic::Follower& Traffic::At(NodeId follower, Term term) {
  Follower& at = followers_[follower];
  if (at.term != term) {
    at = {};
    at.term = term;
  }
  return at;
}

void Traffic::Sent(const raft::Message& message, const raft::Config& config, bool quiet) {
  if (const auto* snapshot = std::get_if<raft::InstallSnapshot>(&message.body)) {
    if (IsOverLimit(snapshot->part, config.snapshot_part_bytes)) {
      Waste(node_,
            absl::StrCat("sent node ", message.to.value, " a snapshot chunk of ",
                         snapshot->part.data.size(), " bytes, but the configured chunk size is ",
                         config.snapshot_part_bytes, " bytes"));
    }
    return;
  }
  const auto* append = std::get_if<raft::AppendEntries>(&message.body);
  if (append == nullptr || append->entries.empty()) {
    return;
  }
  if (append->entries.size() > 1 && (append->entries.size() > config.append_entries_max ||
                                     PayloadBytes(*append) > config.append_bytes_max)) {
    Waste(node_, absl::StrCat("sent node ", message.to.value, " an append of ",
                              append->entries.size(), " entries and ", PayloadBytes(*append),
                              " bytes, but the limits are ", config.append_entries_max,
                              " entries and ", config.append_bytes_max, " bytes"));
  }
  Follower& follower = At(message.to, message.term);
  if (!quiet) {
    follower.new_appends = follower.old_appends = 0;
    follower.sent.clear();
    return;
  }
  const Index first = append->entries.front().index;
  (follower.HasBeenSent(first) ? follower.old_appends : follower.new_appends)++;
  follower.NoteSent(first, append->entries.back().index);
  if (follower.old_appends > kOldAppends + follower.new_appends / 4) {
    Waste(node_, absl::StrCat("retransmitted ", follower.old_appends, " appends to node ",
                              message.to.value, " while it sent ", follower.new_appends,
                              " new ones, but no message was lost"));
  }
}

void Traffic::Heard(const raft::Message& message) {
  if (const auto* reply = std::get_if<raft::AppendEntriesReply>(&message.body)) {
    Follower& follower = At(message.from, message.term);
    // Where the follower has just what the leader has, the term is the leader's to know.
    follower.has = reply->success ? raft::LogPosition{reply->match, {}} : reply->hint;
  }
}

void Traffic::WantsPart(const raft::PartWanted& part, const raft::Node& leader) const {
  const auto found = followers_.find(part.peer);
  if (part.offset != 0 || found == followers_.end() ||
      found->second.term != leader.current_term()) {
    return;
  }
  const raft::LogPosition has = found->second.has;
  const raft::Log& log = leader.log();
  const std::optional<Term> term = log.TermAt(has.index);
  if (has.index > Index() && term.has_value() && (has.term == Term() || term == has.term)) {
    Waste(node_,
          absl::StrCat("began a snapshot for node ", part.peer.value,
                       ", but its log holds all the entries that this node lacks after index ",
                       has.index.value));
  }
}

}  // namespace lockstep::sim
