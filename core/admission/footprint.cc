#include "core/admission/footprint.h"

#include <algorithm>

namespace lockstep {
namespace {

// Ports end the calls that hold lent memory after a second. Should one fail to, its client must not stop the member.
constexpr Duration kLentMemoryTimeout = Seconds(3);

}  // namespace

std::uint64_t Footprint::BytesBesideHistory() const {
  return machine_.store().leases().bytes() + FragmentedBytes() + machine_.session_reply_bytes() +
         watches_.bytes() + machine_.auth().bytes() + machine_.standby().staged_bytes();
}

std::uint64_t Footprint::FragmentedBytes() const {
  const std::uint64_t bytes =
      ledger_.has_limit() ? machine_.store().history().fragmented_bytes() : 0;
  return bytes - std::min(bytes, ledger_.budget().fragmentation);
}

std::uint64_t Footprint::LastingIndexBytes() const {
  const kv::History& history = machine_.store().history();
  if (history.compacted() != machine_.revision() || history.is_sweeping()) {
    return IndexBytes();
  }
  const std::uint64_t tombstones = history.past_bytes() / kv::Version::kPutBytes;
  return IndexBytes() -
         (history.bytes() + FragmentedBytes()) / (history.size() + tombstones + 1) * tombstones;
}

IndexParts Footprint::DivideIndex() const {
  const kv::History& history = machine_.store().history();
  const std::uint64_t keys = history.size();
  const std::uint64_t past = history.version_count() - keys;
  const std::uint64_t live_names =
      keys == 0 ? 0 : keys * kv::Key::AllocatedBytes(history.live_key_bytes() / keys);
  const std::uint64_t deleted_names =
      history.key_bytes() - std::min<std::uint64_t>(history.key_bytes(), live_names);
  IndexParts parts;
  parts.history = past == 0 ? 0
                            : std::min<std::uint64_t>(
                                  history.bytes(), past * kv::Version::kPutBytes + deleted_names);
  parts.keys = history.reserved_bytes() - parts.history;
  parts.leases = machine_.store().leases().bytes();
  parts.watches = watches_.bytes();
  parts.other = BytesBesideHistory() - parts.leases - parts.watches;
  return parts;
}

bool Footprint::HasErasableHistory() const {
  const kv::History& history = machine_.store().history();
  const std::uint64_t past = history.version_count() - history.size();
  return history.bytes() / (history.version_count() + 1) * past >= config_.index_bytes_max / 16 &&
         (history.is_sweeping() || history.compacted() != machine_.revision());
}

void Footprint::Charge(std::uint64_t both_indexes_bytes, std::uint64_t reserved_for_writes) {
  data_memory_.Resize(
      std::max(IndexBytes(), std::min(both_indexes_bytes, config_.index_bytes_max)));
  raft_memory_.Resize(BufferBytes() + machine_.cache().bytes());
  // The responses of writes are returned only after their entries are applied.
  if (!ledger_.IsOverdrawn() || ledger_.LentToResponses() <= reserved_for_writes) {
    lent_memory_deadline_.reset();
  } else if (!lent_memory_deadline_) {
    lent_memory_deadline_ = node_.now() + kLentMemoryTimeout;
  }
}

std::uint64_t Footprint::BufferBytes() const {
  constexpr std::uint64_t kEntryBytes = 128;
  const raft::Log& log = node_.log();
  // The backlog has its own copy of small values.
  return log.bytes() + kEntryBytes * (log.last_index().value - log.base().index.value) +
         std::max(checkpoints_.backlog_bytes(), checkpoints_.copied_bytes()) +
         checkpoints_.row_bytes() + checkpoints_.row_bytes_in_flight();
}

std::uint64_t Footprint::CacheBytesMax() const {
  if (!ledger_.has_limit()) {
    return config_.cache_bytes;
  }
  if (checkpoints_.is_installing()) {
    return 0;
  }
  // The cache may borrow half of what the data leaves unused.
  const std::uint64_t share = ledger_.budget().data;
  const std::uint64_t unused = share - std::min(share, data_memory_.bytes());
  const std::uint64_t minimum = ledger_.Minimum(MemoryAccount::kRaft);
  const std::uint64_t own =
      std::min(ledger_.budget().cache, minimum - std::min(minimum, BufferBytes()));
  // It is also the first to give way.
  return std::min(config_.cache_bytes,
                  ledger_.is_short() ? own - std::min(own, ledger_.Excess()) : own + unused / 2);
}

}  // namespace lockstep
