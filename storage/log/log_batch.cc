#include "storage/log/log_batch.h"

#include <cstddef>
#include <cstdint>
#include <limits>
#include <utility>

#include "absl/strings/str_format.h"
#include "core/assert.h"
#include "storage/file/little_endian.h"
#include "storage/log/log_tables.h"

namespace lockstep::storage {
namespace {

constexpr std::size_t kLogStateBytes = 32;
constexpr std::size_t kEntryHeaderBytes = 29;

}  // namespace

void LogBatchWriter::Clear() {
  constexpr std::size_t kKeptBytesMax = 2 << 20;
  if (bytes_.capacity() > kKeptBytesMax) {
    std::string().swap(bytes_);
  }
  bytes_.assign(kLogStateBytes, '\0');
}

void LogBatchWriter::Reserve(std::span<const raft::Write> writes) {
  std::size_t bytes = bytes_.size();
  for (const raft::Write& write : writes) {
    for (const raft::Entry& entry : write.entries) {
      bytes += kEntryHeaderBytes + entry.payload.size();
    }
  }
  bytes_.reserve(bytes);
}

void LogBatchWriter::Append(const raft::Entry& entry) {
  const std::string_view payload = entry.payload.view();
  CORE_ASSERT(payload.size() <= std::numeric_limits<std::uint32_t>::max());
  char header[kEntryHeaderBytes];
  char* to = PutNumber<4>(payload.size(), header);
  to = PutNumber<1>(static_cast<std::uint64_t>(entry.kind), to);
  to = PutNumber<8>(entry.index.value, to);
  to = PutNumber<8>(entry.term.value, to);
  PutNumber<8>(entry.time.value, to);
  bytes_.append(header, sizeof header);
  bytes_.append(payload);
}

std::string_view LogBatchWriter::Finish(const raft::HardState& hard_state,
                                        const raft::LogPosition& base) {
  char* to = PutNumber<8>(hard_state.current_term.value, bytes_.data());
  to = PutNumber<8>(hard_state.voted_for.value, to);
  to = PutNumber<8>(base.index.value, to);
  PutNumber<8>(base.term.value, to);
  return bytes_;
}

std::string LogBatchReader::Read(std::string_view batch) {
  if (batch.size() < kLogStateBytes) {
    return "too short";
  }
  const char* from = batch.data();
  hard_state_.current_term = {TakeNumber<8>(&from)};
  hard_state_.voted_for = {TakeNumber<8>(&from)};
  base_.index = {TakeNumber<8>(&from)};
  base_.term = {TakeNumber<8>(&from)};
  last_index_ = Index();
  const char* const end = batch.data() + batch.size();
  while (from != end) {
    const auto left = static_cast<std::size_t>(end - from);
    const std::uint64_t size = left < kEntryHeaderBytes ? left : TakeNumber<4>(&from);
    if (left < kEntryHeaderBytes || left - kEntryHeaderBytes < size) {
      return "its last entry is truncated";
    }
    raft::Entry entry;
    entry.kind = static_cast<raft::EntryKind>(TakeNumber<1>(&from));
    entry.index = {TakeNumber<8>(&from)};
    entry.term = {TakeNumber<8>(&from)};
    entry.time = {TakeNumber<8>(&from)};
    entry.payload = Bytes::Copy({from, size});
    from += size;
    while (!entries_.empty() && entries_.back().index >= entry.index) {
      entries_.pop_back();
    }
    last_index_ = entry.index;
    entries_.push_back(std::move(entry));
  }
  return "";
}

raft::DurableState LogBatchReader::Finish(std::string* error) {
  raft::DurableState state{.hard_state = hard_state_, .base = base_, .entries = {}};
  state.entries.reserve(entries_.size());
  for (raft::Entry& entry : entries_) {
    const Index index = entry.index;
    if (index <= base_.index) {
      continue;
    }
    const auto kind = static_cast<std::uint64_t>(entry.kind);
    const char* const problem = AppendStoredEntry(std::move(entry), kind, base_, &state.entries);
    if (problem != nullptr) {
      *error = absl::StrFormat("log_index %d: %s", index.value, problem);
      return state;
    }
  }
  return state;
}

}  // namespace lockstep::storage
