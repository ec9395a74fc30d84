// Snapshots (chapter 5): what the log may forget, how a leader sends parts of one, and how a
// follower takes them.

#include <algorithm>
#include <utility>

#include "core/assert.h"
#include "core/base/buggify.h"
#include "core/raft/node.h"

namespace lockstep::raft {

// ---- The log

void Node::CheckpointCovers(Index index, bool save_space) {
  CORE_ASSERT(index <= appliable_index());
  retention_.set_covered(index);
  retention_.set_saves_space(save_space);
  CompactLog();
}

void Node::EraseLog() {
  CompactLog(/*retains=*/false);
  writer_.EraseDropped();
}

void Node::CompactLog(bool retains) {
  const auto [to, spill_after, closes_view] = retention_.Decide(*this, sender_, retains);
  if (closes_view) {
    if (const auto* leader = std::get_if<Leader>(&role_)) {
      for (const auto& [peer, progress] : leader->peers) {
        if (progress.state() == Progress::State::kSnapshot) {
          Emit(Event::Kind::kSnapshotReplaced, peer, sender_.keeps_log_after());
        }
      }
    }
    CloseView();
  }
  spilled_.DropUpTo(spill_after, effects_.spill_jobs);
  if (to <= log_.base().index) {
    return;
  }
  // Each chunk is a job of the thread that stores checkpoints, so very small ones would delay them.
  constexpr std::uint64_t kChunkBytesMin = 16 << 10;
  const bool is_too_small = config_.append_bytes_max < kChunkBytesMin && spill_after < to &&
                            !Buggify(BuggifyPoint::kOneEntry);
  spilled_.Append(log_, std::max(spill_after, log_.base().index), to,
                  is_too_small ? kChunkBytesMin : config_.append_bytes_max, effects_.spill_jobs);
  log_.CompactTo(to);
  writer_.CompactTo(log_.base());
  Emit(Event::Kind::kCompactedLog, {}, log_.base().index);
}

void Node::ReadSpilled() {
  if (spilled_.empty()) {
    return;
  }
  std::vector<Index> positions;
  for (const auto& [peer, progress] : peers()) {
    if (now_ < progress.last_contact() + config_.election_timeout &&
        progress.state() != Progress::State::kSnapshot &&
        progress.next_index() > sendable_after()) {
      positions.push_back(progress.next_index().Previous());
    }
  }
  spilled_.ReadAhead(positions, effects_.spill_jobs);
}

void Node::SpillLoaded(SpilledChunk chunk, Instant now) {
  TimeIs(now);
  spilled_.Loaded(std::move(chunk), effects_.spill_jobs);
  CompactLog();
}

void Node::CloseView() {
  sender_.Close();
  effects_.view_unused = true;
}

// ---- Sending

// Asks for the parts that followers need next. They are sent when they have been read.
void Node::ReadSnapshots() {
  auto* leader = std::get_if<Leader>(&role_);
  if (sender_.is_open() && (leader == nullptr || now_ >= sender_.ExpiresAt(config_.snapshot_kept) ||
                            sender_.IsDelivered(*this, retention_.covered()))) {
    CloseView();
    CompactLog();
  } else if (retention_.defers_compaction() && leader == nullptr) {
    CompactLog();
  }
  if (leader != nullptr) {
    ReadSpilled();
    sender_.RequestChunks(*this, retention_.covered(), leader->peers, effects_.parts_wanted);
  }
}

void Node::PartRead(NodeId peer, std::uint64_t view, SnapshotPart part, Instant now) {
  TimeIs(now);
  auto* leader = std::get_if<Leader>(&role_);
  if (leader == nullptr || !leader->peers.contains(peer) ||
      !leader->peers.at(peer).ReadsPartAt(part.offset)) {
    return;
  }
  Progress& progress = leader->peers.at(peer);
  if (!sender_.IsOpen(view)) {
    progress.Lost();  // the log does not reach back to it any more
    return;
  }
  if (sender_.ChunkRead(part)) {
    CompactLog();
  }
  // The last part is sent again while the follower installs: that is no resumption.
  if (part.next == 0) {
    Emit(Event::Kind::kSnapshotSent, peer, part.last_included.index);
  } else if (progress.ResumesWith(part)) {
    Emit(Event::Kind::kSnapshotResumed, peer, part.last_included.index);
  }
  sender_.ChunkSent(*this, part);
  progress.PartSent(part, now_);
  SendNow(peer, current_term(), InstallSnapshot{.part = std::move(part), .round = leader->round});
}

void Node::Handle(NodeId from, const InstallSnapshotReply& reply, Term) {
  auto* leader = std::get_if<Leader>(&role_);
  if (leader == nullptr || !leader->peers.contains(from) || reply.match > log_.last_index()) {
    return;
  }
  Progress& progress = leader->peers.at(from);
  progress.Heard(0, now_);
  if (reply.offset == InstallSnapshotReply::kRejected) {
    sender_.Rejected(from, reply.last_included);
    progress.SnapshotRejected(reply.last_included, now_);
    return;
  }
  if (reply.match == Index()) {
    progress.PartAnswered(reply, config_, now_);
    return;
  }
  progress.Acknowledged(reply.match, leader->round, config_, now_);
  if (progress.state() == Progress::State::kSnapshot) {
    progress.Lost();  // it has installed another one, and took none of ours meanwhile
  }
  AdvanceLeaderCommit();
}

// ---- Receiving

void Node::Handle(NodeId from, const InstallSnapshot& request, Term) {
  Follower& follower = FollowLeader(from);
  follower.round = std::max(follower.round, request.round);
  if (receiver_.installing()) {
    return;
  }
  const SnapshotPart& part = request.part;
  if (part.last_included.index <= commit_index_ || log_.Holds(part.last_included)) {
    // Nothing to install: all of it is here. It is committed, or nobody could have applied it.
    Match(follower, part.last_included.index, part.last_included.index);
    return;
  }
  switch (receiver_.Offer(part, current_term())) {
    case SnapshotReceiver::Action::kIgnore:
      return;
    case SnapshotReceiver::Action::kRespond:
      AnswerPart(part.last_included, part.offset, receiver_.NextAfter(part.last_included));
      return;
    case SnapshotReceiver::Action::kStore:
      break;
  }
  if (part.offset == 0) {
    effects_.received_unused = false;  // it takes the place of what is stored
  }
  effects_.received_parts.push_back(part);
}

void Node::PartStored(Instant now) {
  TimeIs(now);
  const SnapshotPart part = receiver_.Stored();
  AnswerPart(part.last_included, part.offset, part.next);
  for (const SnapshotPart& refused : receiver_.TakeRefused()) {
    AnswerPart(refused.last_included, refused.offset, receiver_.NextAfter(refused.last_included));
  }
}

void Node::AnswerPart(LogPosition last_included, std::uint64_t offset, std::uint64_t next) {
  if (std::holds_alternative<Follower>(role_) && leader() != NodeId()) {
    SendWhenDurable(
        leader(), InstallSnapshotReply{
                      .match = {}, .last_included = last_included, .offset = offset, .next = next});
  }
}

// The parts of a snapshot that are stored take room, and will not be followed by others.
void Node::ForgetReceived() {
  if (receiver_.Discard()) {
    effects_.received_unused = true;
  }
}

void Node::SnapshotInstalled(AppliedState applied, Instant now) {
  TimeIs(now);
  CORE_ASSERT(receiver_.installation() == applied.position);
  CORE_ASSERT(applied.position.index > commit_index_);
  receiver_.Installed();
  log_.Reset(applied.position, applied.time);
  MembershipClaims claims = std::move(history_.claims());  // they do not come from the log
  history_ = MembershipHistory(applied.membership);
  history_.claims() = std::move(claims);
  writer_.ResetTo(applied.position);
  commit_index_ = applied.position.index;
  retention_.set_covered(applied.position.index);
  MembershipChanged();
  Emit(Event::Kind::kSnapshotInstalled, leader(), applied.position.index);
  if (auto* follower = std::get_if<Follower>(&role_); follower != nullptr && leader() != NodeId()) {
    // A leader of any later term has this prefix too (Leader Completeness, §3.6.3).
    follower->matched = std::max(follower->matched, applied.position.index);
    follower->acknowledged = follower->matched;
    SendWhenDurable(follower->leader, InstallSnapshotReply{.match = follower->matched});
  }
}

void Node::PartRejected(const std::string& why) {
  const LogPosition last_included = receiver_.Rejected();
  Emit(Event::Kind::kSnapshotRejected, leader(), last_included.index, why);
  AnswerPart(last_included, InstallSnapshotReply::kRejected, 0);
  ForgetReceived();
}

}  // namespace lockstep::raft
