#include "storage/free_space.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "storage/status.h"

namespace lockstep::storage {

FreePages::FreePages(const Connection& connection)
    : connection_(connection), count_(connection.Declare("PRAGMA freelist_count")) {}

absl::StatusOr<std::uint64_t> FreePages::Bytes() {
  const absl::StatusOr<bool> row = count_.Step();
  const std::uint64_t pages = row.value_or(false) ? count_.Integer(0) : 0;
  count_.Reset();
  LOCKSTEP_RETURN_IF_ERROR(row.status());
  if (page_bytes_ == 0) {
    LOCKSTEP_ASSIGN_OR_RETURN(page_bytes_, connection_.QueryInteger("PRAGMA page_size"));
  }
  return pages * page_bytes_;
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

absl::StatusOr<bool> Shrink(const Connection& connection) {
  constexpr std::uint64_t kFreePagesKept = 64;
  LOCKSTEP_ASSIGN_OR_RETURN(const std::uint64_t free,
                            connection.QueryInteger("PRAGMA freelist_count"));
  if (free <= kFreePagesKept) {
    return false;
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const std::uint64_t all, connection.QueryInteger("PRAGMA page_count"));
  if (free <= all / 4) {
    return false;
  }
  // SQLite may search its whole list of free pages for each page that it frees.
  constexpr std::uint64_t kSearchedPages = std::uint64_t{1} << 30;
  const std::uint64_t pages = std::clamp<std::uint64_t>(kSearchedPages / free, 256, 4096);
  LOCKSTEP_RETURN_IF_ERROR(
      connection.Execute(absl::StrCat("PRAGMA incremental_vacuum(", pages, ")")));
  return true;
}

}  // namespace lockstep::storage
