// The layout of a bbolt database, as far as etcd uses it. All numbers are little-endian.
//
// The file is an array of pages of equal size. Data that is too large for a page continues in overflow pages.
// A page starts with a header of 16 bytes:
//   page number u64 · kind u16 · element count u16 · overflow page count u32
// Pages 0 and 1 are meta pages, which transactions write alternately. After the header:
//   kMagic u32 · kVersion u32 · page size u32 · 0 u32 · root page u64 · 0 u64 · freelist page u64 ·
//   first unused page u64 · transaction ID u64 · 64-bit FNV-1a of these fields u64
// A tree page has 16 bytes for each element, followed by the keys and values. Keys ascend. A key offset is relative to
// its element, and a value follows its key.
//   leaf:    is bucket u32 · key offset u32 · key size u32 · value size u32
//   branch:  key offset u32 · key size u32 · child page u64
//            The key is at most the child's lowest key, and greater than all keys of earlier children.
// The root tree lists the buckets. Each value is the bucket's root page u64 · 0 u64. If that page is 0, the bucket is
// inline: its only leaf follows, with a page header.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_FILES_BOLT_FORMAT_H_
#define LOCKSTEP_SERVER_NODE_ETCD_FILES_BOLT_FORMAT_H_

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "storage/file/little_endian.h"

namespace lockstep::server::bolt {

enum PageKind : std::uint16_t { kBranch = 1, kLeaf = 2, kMeta = 4, kFreeList = 16 };

inline constexpr std::size_t kHeaderBytes = 16;
inline constexpr std::size_t kElementBytes = 16;
inline constexpr std::size_t kBucketBytes = 16;

inline constexpr std::uint32_t kMagic = 0xED0CDAED;
inline constexpr std::uint32_t kVersion = 2;
inline constexpr std::size_t kMetaBytes = 64;        // with the checksum
inline constexpr std::size_t kMetaBytesSummed = 56;  // without the checksum

struct PageHeader {
  std::uint64_t number = 0;
  std::uint16_t kind = 0;
  std::uint16_t elements = 0;
  std::uint32_t overflow_pages = 0;
};

// Writes `header` at `to`, and returns the position after it.
inline char* Put(const PageHeader& header, char* to) {
  to = storage::PutNumber<8>(header.number, to);
  to = storage::PutNumber<2>(header.kind, to);
  to = storage::PutNumber<2>(header.elements, to);
  return storage::PutNumber<4>(header.overflow_pages, to);
}
inline PageHeader TakeHeader(const char* from) {
  PageHeader header;
  header.number = storage::TakeNumber<8>(&from);
  header.kind = static_cast<std::uint16_t>(storage::TakeNumber<2>(&from));
  header.elements = static_cast<std::uint16_t>(storage::TakeNumber<2>(&from));
  header.overflow_pages = static_cast<std::uint32_t>(storage::TakeNumber<4>(&from));
  return header;
}

inline std::uint64_t ChecksumOfMeta(std::string_view meta) {
  std::uint64_t hash = 0xcbf29ce484222325;
  for (const char c : meta.substr(0, kMetaBytesSummed)) {
    hash = (hash ^ static_cast<unsigned char>(c)) * 0x100000001b3;
  }
  return hash;
}

}  // namespace lockstep::server::bolt

#endif  // LOCKSTEP_SERVER_NODE_ETCD_FILES_BOLT_FORMAT_H_
