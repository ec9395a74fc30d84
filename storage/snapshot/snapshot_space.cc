#include "storage/snapshot/snapshot_space.h"

#include <algorithm>

#include "absl/strings/str_format.h"
#include "storage/status.h"

namespace lockstep::storage {

std::string SnapshotSpace::Admit(const raft::SnapshotPart& chunk, std::uint64_t row_bytes,
                                 const Measurement& now) {
  const std::uint64_t used = (now.pages.all - now.pages.free) * now.pages.page_bytes;
  if (chunk.offset == 0) {
    used_at_first_chunk_ = used;
  }
  const std::uint64_t stored = used - std::min(used, used_at_first_chunk_.value_or(used));
  const std::uint64_t free_bytes = std::min(now.disk_free_bytes, std::uint64_t{1} << 60);
  const std::uint64_t available =
      stored + free_bytes + std::min(now.reusable_bytes, kReusableBytesPerDiskByte * free_bytes);
  const std::uint64_t allowed = std::max(available - std::min(available, now.reserve_bytes),
                                         used_at_first_chunk_.has_value() ? available / 4 : 0);
  // The rows pass through the write-ahead log, and may fill only half of each page. Installing the snapshot or
  // discarding it then clears a side.
  const std::uint64_t written = 4 * row_bytes + PagesToClearSide(now.pages) * now.pages.page_bytes;
  const bool is_refused = chunk.last_included == refused_ && allowed < refused_bytes_;
  if (!is_refused) {
    if (stored + written <= allowed && written <= free_bytes) {
      return "";
    }
    refused_ = chunk.last_included;
    refused_bytes_ = stored + stored / 8 + written;
  }
  return absl::StrFormat(
      "no space for the snapshot beside this member's data: %d MiB are available, and "
      "disk-reserve-mib is %d; enlarge the disk, delete and compact data, or replace the member",
      available >> 20, now.reserve_bytes >> 20);
}

std::uint64_t PagesToClearSide(const PageCounts& pages) {
  // A freed page takes 5 bytes in the pointer map and 4 in the free list.
  constexpr std::uint64_t kBytesPerFreedPage = 10;
  constexpr std::uint64_t kRootPages = 16;
  return kRootPages + pages.all * kBytesPerFreedPage / pages.page_bytes;
}

absl::Status DropLastBlocks(const Connection& connection, Side side, std::uint64_t count) {
  PageCounter counter(connection);
  LOCKSTEP_ASSIGN_OR_RETURN(PageCounts pages, counter.Count());
  for (const std::uint64_t wanted = pages.free + count; pages.free < wanted;) {
    LOCKSTEP_ASSIGN_OR_RETURN(
        const std::uint64_t has_blocks,
        connection.QueryInteger(Of(side, "SELECT EXISTS(SELECT 1 FROM index@)")));
    if (has_blocks == 0) {
      break;
    }
    for (const char* sql : {"DELETE FROM values@ WHERE id = (SELECT max(id) FROM index@)",
                            "DELETE FROM index@ WHERE id = (SELECT max(id) FROM index@)"}) {
      LOCKSTEP_RETURN_IF_ERROR(connection.Execute(Of(side, sql)));
    }
    LOCKSTEP_ASSIGN_OR_RETURN(pages, counter.Count());
  }
  return Shrink(connection, 2 * count);  // the last block may have freed more
}

}  // namespace lockstep::storage
