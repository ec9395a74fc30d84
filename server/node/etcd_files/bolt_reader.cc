#include "server/node/etcd_files/bolt_reader.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/node/etcd_files/bolt_format.h"
#include "server/node/etcd_files/checksums.h"
#include "storage/status.h"

namespace lockstep::server::bolt {
namespace {

using storage::TakeNumber;

// bbolt uses the system's page size, which lies in this range.
constexpr std::uint64_t kPageBytesMin = 1 << 10;
constexpr std::uint64_t kPageBytesMax = 64 << 10;
// Limits for a page with its overflow pages. By default, etcd accepts requests of up to 1.5 MiB.
constexpr std::uint64_t kLeafBytesMax = 256 << 20;
constexpr std::uint64_t kBranchBytesMax = 4 << 20;
// Even the largest possible bbolt file has fewer levels.
constexpr int kLevelsMax = 24;

// bbolt writes whole pages, and a hash of 32 bytes may follow.
constexpr std::uint64_t kPagesGranularity = 512;

struct ArchiveFormat {
  std::string_view name;
  std::size_t magic_offset;
  std::string_view magic;
  std::string_view unpack_command;
};
constexpr ArchiveFormat kArchiveFormats[] = {
    {"gzip", 0, "\x1f\x8b", "gunzip"}, {"zip", 0, "PK\x03\x04", "unzip"},
    {"xz", 0, "\xfd\x37zXZ", "unxz"},  {"zstd", 0, "\x28\xb5\x2f\xfd", "unzstd"},
    {"bzip2", 0, "BZh", "bunzip2"},    {"tar", 257, "ustar", "tar -xf"}};
constexpr std::size_t kArchiveHeaderBytes = 512;

// Explains why a file that begins with `header` has no meta page.
std::string WhyNoDatabase(std::string_view header) {
  for (const ArchiveFormat& format : kArchiveFormats) {
    if (header.substr(std::min(format.magic_offset, header.size())).starts_with(format.magic)) {
      return absl::StrCat("the file is in ", std::string(format.name), " format; unpack it with '",
                          std::string(format.unpack_command), "', and use the snapshot inside");
    }
  }
  return "not an etcd database, or its header is corrupt";
}

}  // namespace

// Traverses one tree.
struct Reader::Walker {
  struct Element {
    bool is_bucket = false;
    std::string_view key;
    std::string_view value;
    std::uint64_t child = 0;
  };
  using VisitElement = std::function<absl::Status(const Element& element)>;

  absl::Status Corruption(std::uint64_t page, std::string_view what) const {
    return reader.Corruption(absl::StrCat("page ", page, " ", std::string(what)));
  }

  absl::Status WalkPage(std::uint64_t page, int level, std::string_view lower) {
    if (page < 2 || page >= reader.pages_) {
      return Corruption(page, "is referenced by a tree, but out of range");
    }
    if (level > kLevelsMax) {
      return Corruption(page, "is part of a cyclic or too deep tree");
    }
    const std::uint64_t at = page * reader.page_bytes_;
    std::string bytes(reader.page_bytes_, '\0');
    LOCKSTEP_RETURN_IF_ERROR(reader.Read(at, bytes.data(), bytes.size()));
    const PageHeader header = TakeHeader(bytes.data());
    if (header.number != page) {
      return Corruption(page, "has the wrong page number");
    }
    if (header.kind != kLeaf && header.kind != kBranch) {
      return Corruption(page, "is neither a branch nor a leaf page");
    }
    const std::uint64_t size = (std::uint64_t{header.overflow_pages} + 1) * reader.page_bytes_;
    if (header.overflow_pages >= reader.pages_ - page ||
        size > (header.kind == kLeaf ? kLeafBytesMax : kBranchBytesMax)) {
      return Corruption(page, "has an invalid size");
    }
    if (header.overflow_pages > 0) {
      bytes.resize(size);
      LOCKSTEP_RETURN_IF_ERROR(reader.Read(
          at + reader.page_bytes_, bytes.data() + reader.page_bytes_, size - reader.page_bytes_));
    }
    return WalkNode(page, bytes, level, lower);
  }

  // `bytes` begin with the page's header.
  absl::Status WalkNode(std::uint64_t page, std::string_view bytes, int level,
                        std::string_view lower) {
    const PageHeader header = TakeHeader(bytes.data());
    const bool is_leaf = header.kind == kLeaf;
    if (header.elements == 0 && (!is_leaf || level > 0)) {
      return Corruption(page, "is empty, but not a root page");
    }
    for (std::size_t i = 0; i < header.elements; ++i) {
      const std::optional<Element> element = ElementAt(bytes, i, is_leaf);
      if (!element) {
        return Corruption(page, "has an element outside its bounds");
      }
      if (element->key.empty()) {
        return Corruption(page, "has an element without a key");
      }
      // `last` carries over between pages, so this also checks the order across them.
      if ((has_last && element->key <= last) || (i == 0 && element->key < lower)) {
        return Corruption(page, "has a key that is out of order");
      }
      if (!is_leaf) {
        LOCKSTEP_RETURN_IF_ERROR(WalkPage(element->child, level + 1, element->key));
        continue;
      }
      last = element->key;
      has_last = true;
      LOCKSTEP_RETURN_IF_ERROR(visit(*element));
    }
    return absl::OkStatus();
  }

  // Nullopt if it is not within the page.
  static std::optional<Element> ElementAt(std::string_view bytes, std::size_t number,
                                          bool is_leaf) {
    const std::size_t at = kHeaderBytes + number * kElementBytes;
    if (at + kElementBytes > bytes.size()) {
      return std::nullopt;
    }
    const char* from = bytes.data() + at;
    Element element;
    element.is_bucket = is_leaf && TakeNumber<4>(&from) != 0;
    const std::uint64_t key = at + TakeNumber<4>(&from);
    const std::uint64_t key_bytes = TakeNumber<4>(&from);
    std::uint64_t value_bytes = 0;
    if (is_leaf) {
      value_bytes = TakeNumber<4>(&from);
    } else {
      element.child = TakeNumber<8>(&from);
    }
    if (key > bytes.size() || key_bytes + value_bytes > bytes.size() - key) {
      return std::nullopt;
    }
    element.key = bytes.substr(key, key_bytes);
    element.value = bytes.substr(key + key_bytes, value_bytes);
    return element;
  }

  const Reader& reader;
  VisitElement visit;
  std::string last = {};  // the key that was visited last
  bool has_last = false;
};

absl::StatusOr<Reader> Reader::Open(FileSystem& files, const std::filesystem::path& path) {
  LOCKSTEP_ASSIGN_OR_RETURN(std::unique_ptr<File> file, files.OpenForReading(path));
  return FromFile(std::move(file), path.string());
}

absl::StatusOr<Reader> Reader::FromFile(std::unique_ptr<File> file, std::string name) {
  Reader reader(std::move(file), std::move(name));
  LOCKSTEP_RETURN_IF_ERROR(reader.Initialize());
  return reader;
}

absl::Status Reader::Initialize() {
  LOCKSTEP_ASSIGN_OR_RETURN(const FileInfo info, file_->Stat());
  if (info.type != FileType::kRegular) {
    return absl::FailedPreconditionError(absl::StrCat(name_, ": not a file"));
  }
  // A running etcd holds the exclusive lock.
  if (!file_->TryLockShared()) {
    return absl::UnavailableError(absl::StrCat(name_, ": in use by another process"));
  }
  const std::uint64_t size = info.size;
  if (size == 0) {
    return absl::FailedPreconditionError(
        absl::StrCat(name_, ": the file is empty; use another copy, or an earlier backup"));
  }
  has_hash_ = size % kPagesGranularity == Sha256::kBytes;
  bytes_ = has_hash_ ? size - Sha256::kBytes : size;

  // The offset of the second meta page is the page size, which is unknown if the first is corrupt.
  bool has_meta = false;
  LOCKSTEP_RETURN_IF_ERROR(LoadMeta(0, 0, &has_meta));
  const std::uint64_t known = page_bytes_;
  for (std::uint64_t page = kPageBytesMin; page <= kPageBytesMax; page *= 2) {
    if (known == 0 || known == page) {
      LOCKSTEP_RETURN_IF_ERROR(LoadMeta(page, page, &has_meta));
    }
  }
  if (!has_meta) {
    std::string header(std::min<std::uint64_t>(size, kArchiveHeaderBytes), '\0');
    LOCKSTEP_RETURN_IF_ERROR(Read(0, header.data(), header.size()));
    return absl::FailedPreconditionError(absl::StrCat(name_, ": ", WhyNoDatabase(header)));
  }
  if (pages_ > bytes_ / page_bytes_) {
    return Corruption(absl::StrCat("truncated: it has ", bytes_, " bytes of at least ", pages_,
                                   " pages with ", page_bytes_, " bytes each"));
  }
  return absl::OkStatus();
}

absl::Status Reader::LoadMeta(std::uint64_t at, std::uint64_t page_bytes, bool* found) {
  char bytes[kHeaderBytes + kMetaBytes];
  if (at + sizeof bytes > bytes_) {
    return absl::OkStatus();
  }
  LOCKSTEP_RETURN_IF_ERROR(Read(at, bytes, sizeof bytes));
  const char* from = bytes + kHeaderBytes;
  const std::uint64_t checksum = ChecksumOfMeta({from, kMetaBytes});
  const bool is_meta = TakeNumber<4>(&from) == kMagic && TakeNumber<4>(&from) == kVersion;
  const std::uint64_t page = TakeNumber<4>(&from);
  from += 4;
  const std::uint64_t root = TakeNumber<8>(&from);
  from += 16;
  const std::uint64_t pages = TakeNumber<8>(&from);
  const std::uint64_t transaction_id = TakeNumber<8>(&from);
  const bool is_size = page >= kPageBytesMin && page <= kPageBytesMax && (page & (page - 1)) == 0;
  if (!is_meta || TakeNumber<8>(&from) != checksum || !is_size ||
      (page_bytes != 0 && page != page_bytes) || (*found && transaction_id < transaction_id_)) {
    return absl::OkStatus();
  }
  *found = true;
  page_bytes_ = page;
  root_ = root;
  pages_ = pages;
  transaction_id_ = transaction_id;
  return absl::OkStatus();
}

absl::StatusOr<std::string> Reader::ComputeHash(
    const std::function<absl::Status()>& check_canceled) const {
  Sha256 hash;
  std::string bytes(std::min<std::uint64_t>(bytes_, 1 << 20), '\0');
  for (std::uint64_t at = 0; at < bytes_; at += bytes.size()) {
    bytes.resize(std::min<std::uint64_t>(bytes.size(), bytes_ - at));
    LOCKSTEP_RETURN_IF_ERROR(Read(at, bytes.data(), bytes.size()));
    hash.Add(bytes);
    if (check_canceled) {
      LOCKSTEP_RETURN_IF_ERROR(check_canceled());
    }
  }
  return hash.Finish();
}

bool Reader::is_bare_database() const { return !has_hash_ && bytes_ % kPagesGranularity == 0; }

absl::Status Reader::CheckHash(const std::function<absl::Status()>& check_canceled) const {
  if (!has_hash_) {
    return absl::FailedPreconditionError(
        absl::StrCat(name_,
                     ": the snapshot's SHA-256 trailer is missing or truncated: use another copy, "
                     "or an earlier backup. If the file was "
                     "copied from a data directory, restore it with --skip-hash-check"));
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const std::string hash, ComputeHash(check_canceled));
  std::string stored(Sha256::kBytes, '\0');
  LOCKSTEP_RETURN_IF_ERROR(Read(bytes_, stored.data(), stored.size()));
  return stored == hash ? absl::OkStatus() : Corruption("SHA-256 mismatch");
}

absl::Status Reader::Walk(std::string_view bucket, const Visit& visit) const {
  return WalkBuckets([&](std::string_view name, std::string_view descriptor) {
    return name == bucket ? WalkBucket(descriptor, visit) : absl::OkStatus();
  });
}

absl::Status Reader::WalkAll(const VisitBucket& visit) const {
  return WalkBuckets([&](std::string_view name, std::string_view descriptor) {
    LOCKSTEP_RETURN_IF_ERROR(visit(name, {}, {}));
    return WalkBucket(descriptor, [&](std::string_view key, std::string_view value) {
      return visit(name, key, value);
    });
  });
}

absl::Status Reader::WalkBuckets(const Visit& visit) const {
  const auto visit_element = [&](const Walker::Element& element) {
    return element.is_bucket && element.value.size() >= kBucketBytes
               ? visit(element.key, element.value)
               : Corruption("a record lies outside any bucket");
  };
  return Walker{.reader = *this, .visit = visit_element}.WalkPage(root_, 0, {});
}

absl::Status Reader::WalkBucket(std::string_view descriptor, const Visit& visit) const {
  const auto visit_element = [&](const Walker::Element& element) {
    return element.is_bucket ? Corruption("unexpected nested bucket")
                             : visit(element.key, element.value);
  };
  Walker walker{.reader = *this, .visit = visit_element};
  const char* from = descriptor.data();
  if (const std::uint64_t root = TakeNumber<8>(&from); root != 0) {
    return walker.WalkPage(root, 0, {});
  }
  const std::string_view inline_page = descriptor.substr(kBucketBytes);
  if (inline_page.size() < kHeaderBytes || TakeHeader(inline_page.data()).kind != kLeaf) {
    return Corruption("a bucket has no root page");
  }
  return walker.WalkNode(0, inline_page, 0, {});
}

absl::Status Reader::Read(std::uint64_t at, char* to, std::size_t size) const {
  LOCKSTEP_ASSIGN_OR_RETURN(const std::size_t count, file_->Read(at, to, size));
  return count == size ? absl::OkStatus() : Corruption("truncated while it was read");
}

absl::Status Reader::Corruption(std::string_view what) const {
  return absl::DataLossError(absl::StrCat(name_, ": corrupt: ", std::string(what)));
}

}  // namespace lockstep::server::bolt
