// The layout of a bbolt database, in which etcd keeps its data, as far as its files use it. All numbers are
// little-endian.
//
//   The file is an array of pages of equal size. What is too large for one goes on over those that follow.
//   Each begins with a header of 16 bytes:
//     number u64 · kind u16 · elements u16 · pages that follow and belong to it u32
//   Pages 0 and 1 are metas: of two changes in a row each writes the other one. After the header:
//     kMagic u32 · kVersion u32 · page size u32 · 0 u32 · page of the root u64 · 0 u64 ·
//     page of the list of free pages u64 · first page that was never used u64 · number of the change u64 ·
//     FNV-1a, 64 bits, of all since the header u64
//   A tree's pages have 16 bytes for each element, and behind them keys and values. Keys rise.
//     leaf:    is it a bucket? u32 · distance from here to its key u32 · bytes of the key u32 ·
//              bytes of the value, which follows the key, u32
//     branch:  distance from here to its key u32 · bytes of the key u32 · page of the child u64
//              The key is not above any key of the child, and above all before it.
//   The root's tree has the buckets: the value is the page of the bucket's own tree u64 · 0 u64. If the page
//   is 0, the only leaf of that tree follows, with its header.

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
inline constexpr std::size_t kMetaBytesSummed = 56;  // before it

struct PageHeader {
  std::uint64_t number = 0;
  std::uint16_t kind = 0;
  std::uint16_t elements = 0;
  std::uint32_t more_pages = 0;
};

// Returns where the header ends.
inline char* Put(const PageHeader& header, char* to) {
  to = storage::PutNumber<8>(header.number, to);
  to = storage::PutNumber<2>(header.kind, to);
  to = storage::PutNumber<2>(header.elements, to);
  return storage::PutNumber<4>(header.more_pages, to);
}
inline PageHeader TakeHeader(const char* from) {
  PageHeader header;
  header.number = storage::TakeNumber<8>(&from);
  header.kind = static_cast<std::uint16_t>(storage::TakeNumber<2>(&from));
  header.elements = static_cast<std::uint16_t>(storage::TakeNumber<2>(&from));
  header.more_pages = static_cast<std::uint32_t>(storage::TakeNumber<4>(&from));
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
