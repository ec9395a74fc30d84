#include "storage/sqlite/free_space.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "storage/file/raw_file.h"
#include "storage/sqlite/wal_check.h"
#include "storage/status.h"

namespace lockstep::storage {
namespace {

absl::StatusOr<std::uint64_t> QueryCount(Statement& statement) {
  const absl::StatusOr<bool> row = statement.Step();
  const std::uint64_t count = row.value_or(false) ? statement.Integer(0) : 0;
  statement.Reset();
  LOCKSTEP_RETURN_IF_ERROR(row.status());
  return count;
}

}  // namespace

PageCounter::PageCounter(const Connection& connection)
    : connection_(connection),
      all_(connection.Declare("PRAGMA page_count")),
      free_(connection.Declare("PRAGMA freelist_count")) {}

absl::StatusOr<PageCounts> PageCounter::Count() {
  LOCKSTEP_ASSIGN_OR_RETURN(const std::uint64_t all, QueryCount(all_));
  LOCKSTEP_ASSIGN_OR_RETURN(const std::uint64_t free, QueryCount(free_));
  if (page_bytes_ == 0) {
    LOCKSTEP_ASSIGN_OR_RETURN(page_bytes_, connection_.QueryInteger("PRAGMA page_size"));
  }
  return PageCounts{.all = all, .free = free, .page_bytes = page_bytes_};
}

absl::Status EnableShrinking(const Connection& connection) {
  LOCKSTEP_ASSIGN_OR_RETURN(const std::uint64_t mode,
                            connection.QueryInteger("PRAGMA auto_vacuum"));
  if (mode != 0) {
    return absl::OkStatus();
  }
  LOCKSTEP_RETURN_IF_ERROR(connection.SetPragma("temp_store", "MEMORY", "2"));
  LOCKSTEP_RETURN_IF_ERROR(connection.Execute("PRAGMA auto_vacuum=INCREMENTAL"));
  return connection.Execute("VACUUM");
}

std::uint64_t PagesToShrink(const PageCounts& pages, std::uint64_t disk_free_bytes) {
  constexpr std::uint64_t kFreePagesKept = 64;
  const bool is_reusable =
      pages.free * pages.page_bytes / kReusableBytesPerDiskByte <= disk_free_bytes;
  if (pages.free <= kFreePagesKept || (pages.free <= pages.all / 4 && is_reusable)) {
    return 0;
  }
  return PagesToShrinkFully(pages, disk_free_bytes);
}

std::uint64_t PagesToShrinkFully(const PageCounts& pages, std::uint64_t disk_free_bytes) {
  // SQLite may search its whole list of free pages for each page that it frees.
  constexpr std::uint64_t kSearchedPages = std::uint64_t{1} << 30;
  return std::min(std::clamp<std::uint64_t>(kSearchedPages / pages.free, 256, 4096),
                  OptionalWriteBytes(disk_free_bytes) / pages.page_bytes);
}

absl::Status TruncateRedundantTails(const Connection& connection, std::uint64_t frames) {
  const auto open = [&](const char* suffix, RawFile::Kind kind) {
    return RawFile::Open(connection.path() + suffix, connection.vfs(), kind,
                         RawFile::Access::kReadAndWrite);
  };
  LOCKSTEP_ASSIGN_OR_RETURN(const auto wal, open("-wal", RawFile::Kind::kWal));
  LOCKSTEP_ASSIGN_OR_RETURN(const auto database, open("", RawFile::Kind::kDatabase));
  if (!wal.has_value() || !database.has_value()) {
    return absl::DataLossError(connection.path() + ": deleted while in use");
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const std::uint64_t page_bytes,
                            connection.QueryInteger("PRAGMA page_size"));
  LOCKSTEP_RETURN_IF_ERROR(wal->Truncate(WalSizeOf(frames, page_bytes)));
  LOCKSTEP_RETURN_IF_ERROR(wal->Sync());
  WalCursor cursor;
  LOCKSTEP_ASSIGN_OR_RETURN(const auto replaced, PagesInWal(*wal, frames, page_bytes, cursor));
  std::uint64_t pages = database->size_bytes() / page_bytes;
  while (pages > 1 && replaced.contains(pages)) {
    --pages;
  }
  return database->Truncate(pages * page_bytes);
}

absl::Status Shrink(const Connection& connection, std::uint64_t pages) {
  return connection.Execute(absl::StrCat("PRAGMA incremental_vacuum(", pages, ")"));
}

}  // namespace lockstep::storage
