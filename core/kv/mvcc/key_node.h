// The nodes of KeyTree, a B+ tree. A node holds up to 64 sorted keys, and a search reads only one of them.
//
// A binary search would miss the CPU cache at each step, more so with long common prefixes such as /registry/pods/.
// Instead a node stores the first bit in which each key differs from its predecessor (the bit tree of Ferguson, 1992).
// These bits alone lead to the key that shares the longest prefix with the search key.

#ifndef LOCKSTEP_CORE_KV_MVCC_KEY_NODE_H_
#define LOCKSTEP_CORE_KV_MVCC_KEY_NODE_H_

#include <algorithm>
#include <array>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <string_view>

namespace lockstep::kv {

// A bit position in a key, from 1. Each byte has sixteen positions and uses nine: the first is set if the key is long
// enough to have the byte.
using KeyBit = std::uint16_t;
inline constexpr KeyBit kNoBit = 0;
inline constexpr KeyBit kFarBit = 0xffff;  // any bit after the first kBytesNumbered bytes
inline constexpr std::size_t kBytesNumbered = 4095;

// REQUIRES: `bit` is neither kNoBit nor kFarBit, or the key has no more than the numbered bytes.
inline bool IsSet(std::string_view key, KeyBit bit) {
  const std::size_t byte = bit / 16U;
  if (byte >= key.size()) return false;
  return ((0x100U | static_cast<unsigned char>(key[byte])) << bit % 16U & 0x200U) != 0;
}

// Returns the first bit in which two keys differ, or kNoBit if they are equal. Returns kFarBit if their first
// kBytesNumbered bytes are equal, whatever follows.
inline KeyBit Difference(std::string_view a, std::string_view b) {
  const std::size_t size = std::min({a.size(), b.size(), kBytesNumbered});
  std::size_t at = 0;
  while (at + 8 <= size && std::memcmp(a.data() + at, b.data() + at, 8) == 0) at += 8;
  while (at < size && a[at] == b[at]) at += 1;
  if (at == kBytesNumbered) return kFarBit;
  if (at < size) {
    const auto differing = static_cast<unsigned char>(a[at] ^ b[at]);
    return static_cast<KeyBit>(at * 16 + 2 + static_cast<unsigned>(std::countl_zero(differing)));
  }
  return a.size() == b.size() ? kNoBit : static_cast<KeyBit>(at * 16 + 1);
}

// The position of a key in a node, or its insertion point.
struct KeyPosition {
  std::size_t at;  // the lower bound
  bool found;
  // If the key is not found: the first bit in which it differs from each neighbor, or kNoBit without that neighbor.
  KeyBit before = kNoBit;
  KeyBit after = kNoBit;
};

// The base of leaves and inner nodes.
template <class Entry>
struct KeyNode {
  static constexpr std::size_t kWidth = 64;

  // REQUIRES: entries[at] is the first entry that shares the longest prefix with `key`.
  KeyPosition FindNear(std::size_t at, std::string_view key) const {
    const KeyBit bit = Difference(entries[at]->key(), key);
    if (bit == kNoBit) return {at, true};
    if (bit == kFarBit) return FindFar(at, key);
    if (!IsSet(key, bit)) {
      while (bits[at] > bit) at -= 1;
      return {at, false, bits[at], bit};
    }
    do at += 1;
    while (at < size && bits[at] > bit);
    return {at, false, bit, BitAt(at)};
  }

  void AddKey(const KeyPosition& position, Entry* entry) {
    MakeGap(entries, position.at);
    MakeGap(bits, position.at);
    entries[position.at] = entry;
    bits[position.at] = position.before;
    size += 1;
    if (position.at + 1 < size) bits[position.at + 1] = position.after;
  }
  void RemoveKey(std::size_t at) {
    if (at + 1 < size) bits[at + 1] = std::min(bits[at], bits[at + 1]);
    CloseGap(entries, at);
    CloseGap(bits, at);
    size -= 1;
  }
  // REQUIRES: the entry's key is greater than all keys of the node.
  void AppendKey(Entry* entry) {
    bits[size] = size == 0 ? kNoBit : Difference(entries[size - 1]->key(), entry->key());
    entries[size] = entry;
    size += 1;
  }
  // Moves the keys in [from, size) to the end of `to`. REQUIRES: from < size.
  void MoveKeys(std::size_t from, KeyNode& to) {
    const std::size_t joint = to.size;
    to.AppendKey(entries[from]);
    std::copy(entries.data() + from + 1, entries.data() + size, to.entries.data() + joint + 1);
    std::copy(bits.data() + from + 1, bits.data() + size, to.bits.data() + joint + 1);
    to.size = joint + size - from;
    size = from;
  }

  KeyBit BitAt(std::size_t at) const { return at < size ? bits[at] : kNoBit; }

  // These shift any array that has one element per key.
  template <class T>
  void MakeGap(std::array<T, kWidth>& values, std::size_t at) const {
    std::copy_backward(values.data() + at, values.data() + size, values.data() + size + 1);
  }
  template <class T>
  void CloseGap(std::array<T, kWidth>& values, std::size_t at) const {
    std::copy(values.data() + at + 1, values.data() + size, values.data() + at);
  }

  std::size_t size = 0;
  std::array<KeyBit, kWidth> bits{};  // Difference() from the previous key; kNoBit for the first
  std::array<Entry*, kWidth> entries{};

 private:
  // Searches linearly among keys that share their first kBytesNumbered bytes.
  KeyPosition FindFar(std::size_t at, std::string_view key) const {
    do {
      const int order = entries[at]->key().compare(key);
      if (order == 0) return {at, true};
      if (order > 0) return {at, false, bits[at], kFarBit};
      at += 1;
    } while (BitAt(at) == kFarBit);
    return {at, false, kFarBit, BitAt(at)};
  }
};

// The number of entries in a subtree or range, and how many of them are live (not deleted).
struct KeyCounts {
  KeyCounts& operator+=(const KeyCounts& other) {
    entries += other.entries;
    live += other.live;
    return *this;
  }
  KeyCounts& operator-=(const KeyCounts& other) {
    entries -= other.entries;
    live -= other.live;
    return *this;
  }

  std::size_t entries = 0;
  std::size_t live = 0;
};

template <class Entry>
struct KeyLeaf : KeyNode<Entry> {
  using KeyNode<Entry>::kWidth;

  // Links the new leaf after `left`, which may be null.
  explicit KeyLeaf(KeyLeaf* left) : previous(left), next(left != nullptr ? left->next : nullptr) {
    if (previous != nullptr) previous->next = this;
    if (next != nullptr) next->previous = this;
  }
  ~KeyLeaf() {
    if (previous != nullptr) previous->next = next;
    if (next != nullptr) next->previous = previous;
  }
  KeyLeaf(const KeyLeaf&) = delete;
  KeyLeaf& operator=(const KeyLeaf&) = delete;

  // `above` is the first bit in which `key` differs from the leaf's first key, if known and if `key` is greater.
  KeyPosition Find(std::string_view key, KeyBit above) const {
    if (this->size == 0) return {0, false};
    std::size_t nearest = 0;
    std::size_t i = 1;
    KeyBit end = kNoBit;
    if (above != kNoBit && above != kFarBit) {
      while (this->BitAt(i) > above) i += 1;
      if (this->BitAt(i) < above) return {i, false, above, this->BitAt(i)};
      nearest = i++;
      end = above;
    }
    const std::string_view numbered = key.substr(0, kBytesNumbered);
    while (this->BitAt(i) > end) {
      const KeyBit bit = this->bits[i];
      if (IsSet(numbered, bit)) {
        nearest = i++;
      } else {
        // Skip the keys that have this bit set, up to one that differs in an earlier bit.
        do i += 1;
        while (this->BitAt(i) > bit);
      }
    }
    return this->FindNear(nearest, key);
  }

  bool IsLive(std::size_t at) const { return (live >> at & 1) != 0; }
  // Returns the live bits of the entries before `at`.
  std::uint64_t LiveBitsBelow(std::size_t at) const {
    return at == kWidth ? live : live & ((std::uint64_t{1} << at) - 1);
  }

  // Counts the entries before `at`.
  KeyCounts CountBelow(std::size_t at) const {
    return {std::min(at, this->size), static_cast<std::size_t>(std::popcount(LiveBitsBelow(at)))};
  }

  void Add(const KeyPosition& position, Entry* entry, bool is_live) {
    const std::uint64_t below = LiveBitsBelow(position.at);
    live = below | (live ^ below) << 1 | std::uint64_t{is_live} << position.at;
    this->AddKey(position, entry);
  }
  void Append(Entry* entry, bool is_live) {
    live |= std::uint64_t{is_live} << this->size;
    this->AppendKey(entry);
  }
  void Remove(std::size_t at) {
    live = LiveBitsBelow(at) | live >> at >> 1 << at;
    this->RemoveKey(at);
  }
  // As MoveKeys().
  void Move(std::size_t from, KeyLeaf& to) {
    to.live |= live >> from << to.size;
    live = LiveBitsBelow(from);
    this->MoveKeys(from, to);
  }

  std::uint64_t live = 0;  // a bit for each entry
  KeyLeaf* previous;
  KeyLeaf* next;
};

// An inner node. Its keys are the first keys of its children.
template <class Entry>
struct KeyInner : KeyNode<Entry> {
  using Node = KeyNode<Entry>;
  using Node::kWidth;

  KeyPosition Find(std::string_view key) const {
    if (this->size == 0) return {0, false};
    const std::string_view numbered = key.substr(0, kBytesNumbered);
    std::size_t nearest = 0;
    for (std::size_t i = forks[0].set; i != 0;) {
      const bool set = IsSet(numbered, this->bits[i]);
      if (set) nearest = i;
      i = set ? forks[i].set : forks[i].clear;
    }
    return this->FindNear(nearest, key);
  }

  // Counts the entries under the children before `at`.
  KeyCounts CountBelow(std::size_t at) const {
    KeyCounts sum;
    for (std::size_t i = 0; i < std::min(at, this->size); ++i) sum += child_counts[i];
    return sum;
  }

  void Add(Node* child, const KeyCounts& counts) {
    const KeyPosition position = Find(child->entries[0]->key());
    this->MakeGap(children, position.at);
    this->MakeGap(child_counts, position.at);
    children[position.at] = child;
    child_counts[position.at] = counts;
    this->AddKey(position, child->entries[0]);
    RebuildForks();
  }
  void Append(Node* child, const KeyCounts& counts) {
    children[this->size] = child;
    child_counts[this->size] = counts;
    this->AppendKey(child->entries[0]);
    RebuildForks();
  }
  void Remove(std::size_t at) {
    this->CloseGap(children, at);
    this->CloseGap(child_counts, at);
    this->RemoveKey(at);
    RebuildForks();
  }
  // As MoveKeys().
  void Move(std::size_t from, KeyInner& to) {
    std::copy(&children[from], children.data() + this->size, to.children.data() + to.size);
    std::copy(&child_counts[from], child_counts.data() + this->size,
              to.child_counts.data() + to.size);
    this->MoveKeys(from, to);
    RebuildForks();
    to.RebuildForks();
  }
  // Records that the child at `at` has a new first entry.
  void SetFirstEntry(std::size_t at, Entry* first) {
    this->RemoveKey(at);
    RebuildForks();
    this->AddKey(Find(first->key()), first);
    RebuildForks();
  }

  // Must be called after each change of the keys.
  void RebuildForks() {
    std::array<std::uint8_t, kWidth> open;  // a stack of the forks on the rightmost path
    std::size_t depth = 0;
    for (std::size_t i = 0; i < this->size; ++i) {
      std::uint8_t passed = 0;
      while (depth > 0 && this->bits[open[depth - 1]] > this->bits[i]) passed = open[--depth];
      forks[i] = {passed, 0};
      if (depth > 0) forks[open[depth - 1]].set = static_cast<std::uint8_t>(i);
      open[depth++] = static_cast<std::uint8_t>(i);
    }
  }

  // `bits` as a binary tree, rooted at forks[0].set. forks[i] holds the index to test next if bits[i] is clear or set
  // in the search key; 0 ends the search.
  struct Next {
    std::uint8_t clear = 0;
    std::uint8_t set = 0;
  };
  std::array<Next, kWidth> forks{};
  std::array<Node*, kWidth> children{};
  std::array<KeyCounts, kWidth> child_counts{};
};

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_MVCC_KEY_NODE_H_
