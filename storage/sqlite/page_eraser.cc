// The layouts are those of sqlite.org/fileformat2.html, sections 1.4 to 1.8.

#include "storage/sqlite/page_eraser.h"

#include <algorithm>
#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/str_format.h"
#include "storage/file/big_endian.h"
#include "storage/file/raw_file.h"
#include "storage/sqlite/wal_check.h"
#include "storage/status.h"

namespace lockstep::storage {
namespace {

constexpr std::size_t kPageLinkBytes = 4;

// Returns the varint at `*at`, and advances. Beyond the page it reads zeros.
std::uint64_t TakeSqliteVarint(std::string_view page, std::size_t* at) {
  std::uint64_t number = 0;
  for (int count = 1;; ++count) {
    const std::uint64_t byte = BigEndianAt(page, std::min((*at)++, page.size()), 1);
    if (count == 9) {
      return number << 8 | byte;
    }
    number = number << 7 | (byte & 0x7f);
    if (byte < 0x80) {
      return number;
    }
  }
}

struct PageRegion {
  std::size_t offset = 0;
  std::size_t size = 0;
  std::size_t used = 0;  // from its start
  std::uint64_t overflow_bytes =
      0;  // of a cell, which then ends with the number of its first overflow page
};

PageRegion ParseTableCell(std::string_view page, std::size_t offset, bool is_leaf) {
  std::size_t at = is_leaf ? offset : offset + kPageLinkBytes;
  const std::uint64_t payload = is_leaf ? TakeSqliteVarint(page, &at) : 0;
  TakeSqliteVarint(page, &at);  // the row ID
  std::uint64_t local = payload;
  if (const std::uint64_t local_max = page.size() - 35; payload > local_max) {
    const std::uint64_t local_min = (page.size() - 12) * 32 / 255 - 23;
    local = local_min + (payload - local_min) % (page.size() - kPageLinkBytes);
    local = local <= local_max ? local : local_min;
    at += kPageLinkBytes;
  }
  const std::size_t size = at + local - offset;
  return {offset, size, size, payload - local};
}

// Returns the header, cells and freeblocks of a table's page, or nullopt unless they account for all of the page.
std::optional<std::vector<PageRegion>> ParseTablePage(std::string_view page) {
  constexpr char kInterior = 5;
  constexpr char kLeaf = 13;
  constexpr std::size_t kFreeblockHeaderBytes = 4;
  const bool is_leaf = page[0] == kLeaf;
  const std::size_t pointers = is_leaf ? 8 : 12;
  const std::size_t pointers_end = pointers + 2 * BigEndianAt(page, 3, 2);
  const std::size_t content = BigEndianAt(page, 5, 2);
  if ((!is_leaf && page[0] != kInterior) || pointers_end > page.size()) {
    return std::nullopt;
  }
  std::vector<PageRegion> regions = {{0, content == 0 ? page.size() : content, pointers_end}};
  for (std::size_t at = pointers; at < pointers_end; at += 2) {
    regions.push_back(ParseTableCell(page, BigEndianAt(page, at, 2), is_leaf));
  }
  for (std::size_t at = BigEndianAt(page, 1, 2), previous = 0; at != 0;
       at = BigEndianAt(page, at, 2)) {
    if (at <= std::exchange(previous, at) || at + kFreeblockHeaderBytes > page.size()) {
      return std::nullopt;
    }
    regions.push_back({at, BigEndianAt(page, at + 2, 2), kFreeblockHeaderBytes});
  }
  std::ranges::sort(regions, {}, &PageRegion::offset);
  std::size_t end = 0;
  std::size_t total = BigEndianAt(page, 7, 1);  // fragments
  for (const PageRegion& region : regions) {
    if (region.offset < end || region.used > region.size) {
      return std::nullopt;
    }
    end = region.offset + region.size;
    total += region.size;
  }
  return end <= page.size() && total == page.size() ? std::optional(std::move(regions))
                                                    : std::nullopt;
}

class PageFile {
 public:
  PageFile(const std::string& path, const RawFile& file, const PageCounts& pages)
      : path_(path), file_(file), pages_(pages) {}

  absl::Status Erase(std::uint64_t number) const {
    if (number < 2 || number > pages_.all || number == LockPage() || number == MapPageOf(number)) {
      return absl::OkStatus();
    }
    LOCKSTEP_ASSIGN_OR_RETURN(const MapEntry entry, EntryOf(number));
    if (entry.kind == Kind::kFree) {
      return absl::OkStatus();
    }
    LOCKSTEP_ASSIGN_OR_RETURN(const std::string page, Read(number));
    std::string erased(page.size(), '\0');
    if (entry.kind == Kind::kRoot || entry.kind == Kind::kTree) {
      const std::optional<std::vector<PageRegion>> regions = ParseTablePage(page);
      if (!regions.has_value()) {
        return Malformed(number);
      }
      for (const PageRegion& region : *regions) {
        page.copy(&erased[region.offset], region.used, region.offset);
      }
    } else if (BigEndianAt(page, 0, kPageLinkBytes) == 0) {
      LOCKSTEP_ASSIGN_OR_RETURN(const std::size_t payload, PayloadOfLastOverflow(number, entry));
      page.copy(erased.data(), kPageLinkBytes + payload);
    } else {
      return absl::OkStatus();  // a full overflow page
    }
    return erased == page ? absl::OkStatus() : file_.Write(OffsetOf(number), erased);
  }

 private:
  enum class Kind : std::uint8_t { kRoot = 1, kFree, kFirstOverflow, kLaterOverflow, kTree };
  struct MapEntry {
    Kind kind;
    std::uint64_t parent;
  };
  static constexpr std::uint64_t kMapEntryBytes = 5;

  std::uint64_t OffsetOf(std::uint64_t number) const { return (number - 1) * pages_.page_bytes; }
  std::uint64_t LockPage() const { return (std::uint64_t{1} << 30) / pages_.page_bytes + 1; }
  std::uint64_t MapPageOf(std::uint64_t number) const {
    const std::uint64_t map = number - (number - 2) % (pages_.page_bytes / kMapEntryBytes + 1);
    return map == LockPage() ? map + 1 : map;
  }

  absl::Status Malformed(std::uint64_t number) const {
    return absl::DataLossError(absl::StrFormat("%s: corrupt: page %d is malformed", path_, number));
  }

  absl::StatusOr<std::string> Read(std::uint64_t number) const {
    if (number == 0) {
      return Malformed(number);
    }
    std::string page;
    LOCKSTEP_RETURN_IF_ERROR(file_.ReadAll(OffsetOf(number), pages_.page_bytes, &page));
    return page;
  }

  absl::StatusOr<MapEntry> EntryOf(std::uint64_t number) const {
    const std::uint64_t map = MapPageOf(number);
    if (number <= 2 || number <= map) {
      return Malformed(number);
    }
    std::string entry;
    LOCKSTEP_RETURN_IF_ERROR(
        file_.ReadAll(OffsetOf(map) + kMapEntryBytes * (number - map - 1), kMapEntryBytes, &entry));
    const MapEntry parsed{static_cast<Kind>(entry[0]), BigEndianAt(entry, 1, kPageLinkBytes)};
    if (parsed.kind < Kind::kRoot || parsed.kind > Kind::kTree || parsed.parent > pages_.all) {
      return Malformed(map);
    }
    return parsed;
  }

  // Follows the chain back to its cell, which has the size.
  absl::StatusOr<std::size_t> PayloadOfLastOverflow(std::uint64_t number, MapEntry entry) const {
    const std::uint64_t capacity = pages_.page_bytes - kPageLinkBytes;
    std::uint64_t first = number;
    std::uint64_t full_pages = 0;
    for (; entry.kind == Kind::kLaterOverflow && full_pages < pages_.all; ++full_pages) {
      first = entry.parent;
      LOCKSTEP_ASSIGN_OR_RETURN(entry, EntryOf(first));
    }
    LOCKSTEP_ASSIGN_OR_RETURN(const std::string leaf, Read(entry.parent));
    for (const PageRegion& cell : ParseTablePage(leaf).value_or(std::vector<PageRegion>())) {
      if (cell.overflow_bytes > 0 && (cell.overflow_bytes - 1) / capacity == full_pages &&
          BigEndianAt(leaf, cell.offset + cell.size - kPageLinkBytes, kPageLinkBytes) == first) {
        return cell.overflow_bytes - full_pages * capacity;
      }
    }
    return Malformed(number);
  }

  const std::string& path_;
  const RawFile& file_;
  const PageCounts pages_;
};

}  // namespace

absl::Status PageEraser::NoteWal(const Connection& writer, std::uint64_t page_bytes) {
  if (std::exchange(noted_commits_, writer.wal_commits()) == writer.wal_commits()) {
    return absl::OkStatus();
  }
  LOCKSTEP_ASSIGN_OR_RETURN(
      const auto wal, RawFile::Open(writer.path() + "-wal", writer.vfs(), RawFile::Kind::kWal));
  if (wal.has_value()) {
    LOCKSTEP_ASSIGN_OR_RETURN(
        const auto written,
        PagesInWal(*wal, static_cast<std::uint64_t>(writer.wal_pages()), page_bytes, noted_));
    due_.insert(written.begin(), written.lower_bound(next_));
  }
  return absl::OkStatus();
}

absl::StatusOr<bool> PageEraser::Step(const Connection& writer, const PageCounts& pages,
                                      std::uint64_t count) {
  LOCKSTEP_ASSIGN_OR_RETURN(const auto file,
                            RawFile::Open(writer.path(), writer.vfs(), RawFile::Kind::kDatabase,
                                          RawFile::Access::kReadAndWrite));
  if (!file.has_value()) {
    return absl::DataLossError(writer.path() + ": deleted while in use");
  }
  for (; count > 0 && next_ <= pages.all; --count) {
    due_.insert(next_++);
  }
  const PageFile page_file(writer.path(), *file, pages);
  for (const std::uint64_t number : std::exchange(due_, {})) {
    LOCKSTEP_RETURN_IF_ERROR(page_file.Erase(number));
  }
  LOCKSTEP_RETURN_IF_ERROR(file->Sync());
  // SQLite would write the erased bytes back from its cache.
  LOCKSTEP_RETURN_IF_ERROR(writer.Execute("PRAGMA shrink_memory"));
  return next_ > pages.all;
}

}  // namespace lockstep::storage
