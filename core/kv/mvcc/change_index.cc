#include "core/kv/mvcc/change_index.h"

#include <algorithm>
#include <bit>
#include <cstddef>
#include <iterator>

namespace lockstep::kv {
namespace {

// A binary search visits one key at each step.
std::uint64_t UnitsOfSearch(std::size_t size) {
  return static_cast<std::uint64_t>(std::bit_width(size));
}

}  // namespace

std::uint64_t ChangeIndex::SortedPart::bytes() const {
  constexpr std::uint64_t kNodeBytes = 80;
  return kNodeBytes + std::bit_ceil(by_key.size()) * sizeof(Versions::Offset);
}

// A part is dropped whole, because its compacted changes may have lost their keys already.
void ChangeIndex::Compact(Revision compacted) {
  while (!parts_.empty() && parts_.begin()->second.first_revision < compacted) {
    bytes_ -= parts_.begin()->second.bytes();
    parts_.erase(parts_.begin());
  }
}

const Version* ChangeIndex::Find(const Version& change, const KeyRange& keys,
                                 std::vector<Versions::Offset>* offsets, Work& work) const {
  const auto found = parts_.find(Versions::SegmentNumber(&change));
  if (found == parts_.end() || found->second.last->row_id() < change.row_id()) return nullptr;
  const SortedPart& part = found->second;
  const auto is_below = [&](Versions::Offset at) { return part.KeyAt(at) < keys.key; };
  const auto is_in = [&](Versions::Offset at) { return IsInRange(part.KeyAt(at), keys); };
  const auto begin = std::partition_point(part.by_key.begin(), part.by_key.end(), is_below);
  work.Spend(UnitsOfSearch(part.by_key.size()));
  if (begin == part.by_key.end() || !is_in(*begin)) return part.last;

  const auto end = std::partition_point(begin, part.by_key.end(), is_in);
  const Versions::Offset after = Versions::OffsetOf(&change);
  std::copy_if(begin, end, std::back_inserter(*offsets),
               [after](Versions::Offset at) { return at > after; });
  constexpr std::uint64_t kOffsetsPerUnit = 32;
  work.Spend(UnitsOfSearch(part.by_key.size()) +
             static_cast<std::uint64_t>(end - begin) / kOffsetsPerUnit);
  return part.last;
}

void ChangeIndex::Extend(const History& history, const Version& change, Work& work) {
  const auto [found, is_new] = parts_.try_emplace(Versions::SegmentNumber(&change));
  SortedPart& part = found->second;
  if (is_new) {
    part.last = Versions::FirstOfSegment(&change);
    if (part.last->revision() < history.compacted()) {
      part.last = history.ChangeFrom({history.compacted(), 0});
    }
    part.first_revision = part.last->revision();
  } else {
    bytes_ -= part.bytes();
    part.last = Versions::Next(part.last);
  }
  const std::string_view key = part.last->key->key();
  const auto is_not_above = [&](Versions::Offset at) { return part.KeyAt(at) <= key; };
  part.by_key.insert(std::partition_point(part.by_key.begin(), part.by_key.end(), is_not_above),
                     Versions::OffsetOf(part.last));
  bytes_ += part.bytes();
  work.Spend(UnitsOfSearch(part.by_key.size()));
}

}  // namespace lockstep::kv
