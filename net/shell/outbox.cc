#include "net/shell/outbox.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "core/assert.h"

namespace lockstep::net {

Outbox::Outbox(Limits limits) : limits_(limits) {
  CORE_ASSERT(limits.messages_max > 0);
  CORE_ASSERT(limits.bytes_max > 0);
  CORE_ASSERT(limits.batch_messages_max > 0);
  CORE_ASSERT(limits.batch_bytes_max > 0);
}

void Outbox::Push(raft::Message message, std::uint64_t bytes) {
  const MutexLock lock(mutex_);
  if (limits_.in_sequence) {
    if (Waits(message)) {
      return;
    }
    if (const auto* snapshot = std::get_if<raft::InstallSnapshot>(&message.body)) {
      DropPartsUnlessContinuedBy(snapshot->part);
    }
    refuses_ = refuses_ || !Fits(bytes);
    if (refuses_) {
      ++dropped_;
      return;
    }
  }
  queue_.push_back({std::move(message), bytes});
  queued_bytes_ += bytes;
  while (queue_.size() > 1 &&
         (queue_.size() > limits_.messages_max || queued_bytes_ > limits_.bytes_max)) {
    DropOldest();
  }
}

void Outbox::DropPartsUnlessContinuedBy(const raft::SnapshotPart& part) {
  const auto is_part = [](const Waiting& each) {
    return std::holds_alternative<raft::InstallSnapshot>(each.message.body);
  };
  const auto last = std::find_if(queue_.rbegin(), queue_.rend(), is_part);
  if (last == queue_.rend()) {
    return;
  }
  const raft::SnapshotPart& before = std::get<raft::InstallSnapshot>(last->message.body).part;
  if (part.offset != 0 && part.offset == before.next &&
      part.last_included == before.last_included) {
    return;
  }
  for (const Waiting& each : queue_) {
    queued_bytes_ -= is_part(each) ? each.bytes : 0;
  }
  dropped_ += std::erase_if(queue_, is_part);
}

bool Outbox::Fits(std::uint64_t bytes) const {
  return queue_.empty() ||
         (queue_.size() < limits_.messages_max && queued_bytes_ + bytes <= limits_.bytes_max);
}

// Queued appends are contiguous, so an append within their range is redundant.
bool Outbox::Waits(const raft::Message& message) const {
  const auto* append = std::get_if<raft::AppendEntries>(&message.body);
  if (append == nullptr || queue_.empty()) {
    return false;
  }
  const auto* first = std::get_if<raft::AppendEntries>(&queue_.front().message.body);
  const auto* last = std::get_if<raft::AppendEntries>(&queue_.back().message.body);
  const auto end = [](const raft::AppendEntries& each) {
    return each.previous.index.value + each.entries.size();
  };
  return first != nullptr && last != nullptr && queue_.front().message.term == message.term &&
         first->previous.index <= append->previous.index && end(*append) <= end(*last);
}

bool Outbox::NoticedLoss() {
  const MutexLock lock(mutex_);
  if (!refuses_ || queue_.size() > limits_.messages_max / 2 ||
      queued_bytes_ > limits_.bytes_max / 2) {
    return false;
  }
  refuses_ = false;
  return true;
}

std::vector<raft::Message> Outbox::TakeBatch() {
  const MutexLock lock(mutex_);
  std::vector<raft::Message> batch;
  std::uint64_t bytes = 0;
  while (!queue_.empty() && batch.size() < limits_.batch_messages_max &&
         (batch.empty() || bytes + queue_.front().bytes <= limits_.batch_bytes_max)) {
    bytes += queue_.front().bytes;
    batch.push_back(std::move(queue_.front().message));
    queue_.pop_front();
  }
  queued_bytes_ -= bytes;
  taken_ += batch.size();
  return batch;
}

void Outbox::KeepNewest(std::uint64_t messages) {
  const MutexLock lock(mutex_);
  while (queue_.size() > messages) {
    DropOldest();
  }
}

void Outbox::DropStale() {
  const MutexLock lock(mutex_);
  std::deque<Waiting> kept;
  while (!queue_.empty()) {
    if (queue_.size() > 1 &&
        !std::holds_alternative<raft::ForwardReply>(queue_.front().message.body)) {
      DropOldest();
    } else {
      kept.push_back(std::move(queue_.front()));
      queue_.pop_front();
    }
  }
  queue_ = std::move(kept);
}

void Outbox::CountDropped(std::uint64_t messages) {
  const MutexLock lock(mutex_);
  dropped_ += messages;
}

Outbox::Stats Outbox::stats() const {
  const MutexLock lock(mutex_);
  return {queue_.size(), queued_bytes_, taken_, dropped_};
}

void Outbox::DropOldest() {
  queued_bytes_ -= queue_.front().bytes;
  queue_.pop_front();
  ++dropped_;
}

}  // namespace lockstep::net
