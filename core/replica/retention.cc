#include "core/replica/retention.h"

#include <algorithm>

namespace lockstep {
namespace {

constexpr std::int64_t kMarks = 100;
constexpr Duration kCompactionRetryTimeout = Seconds(1);

}  // namespace

std::optional<Revision> Retention::DueCompaction(const kv::Machine& machine,
                                                 std::uint64_t free_bytes, Instant now,
                                                 std::uint64_t other_index_bytes) {
  const kv::History& history = machine.store().history();
  if (age_ != Duration()) {
    if (marks_.empty() || now - marks_.back().at >= age_ / kMarks) {
      marks_.push_back({now, machine.revision()});
    }
    while (!marks_.empty() && now - marks_.front().at >= age_) {
      expired_ = std::max(expired_, marks_.front().revision);
      marks_.pop_front();
    }
  }
  if (!last_revision_check_) {
    last_revision_check_ = now;
  } else if (revisions_ != 0 && now - *last_revision_check_ >= revision_check_interval_) {
    last_revision_check_ = now;
    const std::uint64_t newest = machine.revision().value;
    expired_ = std::max(expired_, Revision{newest - std::min(newest, revisions_)});
  }
  Revision due = expired_;
  // As on the disk, history may use half of the free memory. Paginated reads could not finish without history.
  const std::uint64_t index_left =
      index_bytes_ -
      std::min<std::uint64_t>(index_bytes_, history.reserved_bytes() + other_index_bytes);
  const std::uint64_t bytes_max = bytes_ == 0 ? free_bytes / 2 : std::min(bytes_, free_bytes / 2);
  const std::uint64_t past_versions = history.version_count() - history.size();
  const std::uint64_t in_index =
      past_versions == 0 ? 0 : history.bytes() / history.version_count() * past_versions;
  // The bound of a nearly full index is announced before it applies.
  history_space_[0] = {history.past_bytes(), index_left < index_bytes_ / 4
                                                 ? std::min(bytes_max, index_left / 2)
                                                 : bytes_max};
  history_space_[1] = index_bytes_ == 0 ? Space() : Space{in_index, in_index + index_left};
  // During a sweep, past_bytes() still includes compacted versions.
  if (!history.is_sweeping() && history.past_bytes() > 0) {
    const std::uint64_t revisions = machine.revision().value - history.compacted().value;
    if (free_bytes == 0) {
      due = machine.revision();
    } else if (history.past_bytes() > bytes_max ||
               (index_left < index_bytes_ / 8 && history.past_bytes() > index_left / 2)) {
      // Compact the oldest quarter. If that is not enough, the next one follows.
      due = std::max(due, Revision{history.compacted().value + revisions / 4 + 1});
    }
  }
  due = std::min(due, machine.revision());  // the deletes of the newest revision stay
  // The proposal may have been lost in a leader change.
  const bool is_in_flight =
      proposed_ > history.compacted() && now < proposed_at_ + kCompactionRetryTimeout;
  if (due <= history.compacted() || is_in_flight ||
      machine.standby().state().mode == kv::ClusterMode::kFenced ||
      machine.auth().HasAlarm(kv::Alarm::Type::kCorrupt)) {  // both refuse compactions
    return std::nullopt;
  }
  proposed_ = due;
  proposed_at_ = now;
  return due;
}

}  // namespace lockstep
