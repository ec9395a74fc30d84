#include "storage/log/spill_store.h"

#include <algorithm>
#include <cstddef>
#include <string_view>
#include <variant>

#include "storage/file/checksum.h"
#include "storage/log/log_batch.h"
#include "storage/status.h"

namespace lockstep::storage {
namespace {

// SQLite's Unix VFS truncates larger writes.
constexpr std::size_t kSpillIoBytes = 64 << 10;

std::uint64_t SpillChecksum(std::string_view bytes) {
  return Checksum(RowKind::kLogBatch).Add(bytes).value();
}

}  // namespace

absl::StatusOr<raft::SpilledChunk> SpillStore::Do(const raft::SpillJob& job) {
  if (const auto* const read = std::get_if<raft::SpillRead>(&job)) {
    return Read(read->chunk);
  }
  if (const auto* const drop = std::get_if<raft::SpillDrop>(&job)) {
    while (!extents_.empty() && extents_.begin()->first < drop->before) {
      bytes_ -= extents_.extract(extents_.begin()).mapped().bytes;
    }
  } else if (const absl::Status status = Write(std::get<raft::SpillWrite>(job));
             absl::IsResourceExhausted(status)) {
    extents_.clear();  // the chunks before a gap are useless, and the node needs the space
    bytes_ = 0;
  } else if (!status.ok()) {
    return status;
  }
  return raft::SpilledChunk();
}

absl::Status SpillStore::Write(const raft::SpillWrite& write) {
  LogBatchWriter batch;
  for (const raft::Entry& entry : write.entries) {
    batch.Append(entry);
  }
  const std::string_view bytes = batch.Finish({}, write.base);
  const Extent last = extents_.empty() ? Extent() : extents_.rbegin()->second;
  Extent extent{last.file, last.offset + last.bytes, bytes.size(), SpillChecksum(bytes)};
  // The files grow with the total, so that there are few.
  if (extent.file == nullptr || extent.offset >= std::max(file_bytes_min_, bytes_ / 3)) {
    LOCKSTEP_ASSIGN_OR_RETURN(RawFile file, RawFile::Create(path_, vfs_));
    LOCKSTEP_RETURN_IF_ERROR(RawFile::Delete(path_, vfs_));
    extent.file = std::make_shared<RawFile>(std::move(file));
    extent.offset = 0;
  }
  for (std::size_t at = 0; at < bytes.size(); at += kSpillIoBytes) {
    LOCKSTEP_RETURN_IF_ERROR(
        extent.file->Write(extent.offset + at, bytes.substr(at, kSpillIoBytes)));
  }
  bytes_ += extent.bytes;
  extents_.emplace(write.chunk, std::move(extent));
  return absl::OkStatus();
}

absl::StatusOr<raft::SpilledChunk> SpillStore::Read(std::uint64_t chunk) const {
  const raft::SpilledChunk lost{.chunk = chunk, .entries = {}};
  const auto found = extents_.find(chunk);
  if (found == extents_.end()) {
    return lost;
  }
  const Extent& extent = found->second;
  std::string bytes;
  bytes.reserve(extent.bytes);
  for (std::string piece; bytes.size() < extent.bytes; bytes += piece) {
    const absl::Status status = extent.file->ReadAll(
        extent.offset + bytes.size(),
        std::min<std::size_t>(kSpillIoBytes, extent.bytes - bytes.size()), &piece);
    if (absl::IsDataLoss(status)) {
      return lost;
    }
    LOCKSTEP_RETURN_IF_ERROR(status);
  }
  LogBatchReader reader;
  if (SpillChecksum(bytes) != extent.checksum || !reader.Read(bytes).empty()) {
    return lost;
  }
  std::string error;
  raft::DurableState decoded = reader.Finish(&error);
  return error.empty() ? raft::SpilledChunk{chunk, std::move(decoded.entries)} : lost;
}

}  // namespace lockstep::storage
