// An ordered index of keys: a B+ tree that counts the live (not deleted) keys of a range without scanning it.
// key_node.h describes the search within a node.

#ifndef LOCKSTEP_CORE_KV_MVCC_KEY_TREE_H_
#define LOCKSTEP_CORE_KV_MVCC_KEY_TREE_H_

#include <algorithm>
#include <array>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

#include "core/assert.h"
#include "core/kv/mvcc/key_node.h"

namespace lockstep::kv {

// The tree does not own its entries. `entry->key()` returns a std::string_view, whose bytes must neither change nor
// move while the entry is in the tree. Keys are ordered bytewise.
//
// An entry costs 11 to 15 bytes, and up to 30 after many erasures. A lookup reads about one key per level: four among a
// million.
template <class Entry>
class KeyTree {
  using Node = KeyNode<Entry>;
  using Leaf = KeyLeaf<Entry>;
  using Inner = KeyInner<Entry>;
  using Counts = KeyCounts;

 public:
  // An iterator. Insert(), Erase() and Build() invalidate it; SetLive() does not.
  class Cursor {
   public:
    bool AtEnd() const { return leaf_ == nullptr; }

    // REQUIRES, for all functions below: !AtEnd().
    Entry* entry() const { return leaf_->entries[at_]; }
    bool is_live() const { return leaf_->IsLive(at_); }
    void Next() {
      at_ += 1;
      if (at_ == leaf_->size) *this = Cursor(leaf_->next, 0);
    }
    // Advances to the next live entry, skipping up to 64 others per step.
    void NextLive() {
      std::uint64_t rest = leaf_->live >> at_ >> 1;
      at_ += 1;
      while (rest == 0) {
        *this = Cursor(leaf_->next, 0);
        if (AtEnd()) return;
        rest = leaf_->live;
      }
      at_ += static_cast<std::size_t>(std::countr_zero(rest));
    }

    bool operator==(const Cursor&) const = default;

   private:
    friend class KeyTree;
    Cursor(const Leaf* leaf, std::size_t at) : leaf_(leaf), at_(at) {}

    const Leaf* leaf_;
    std::size_t at_;
  };

  KeyTree() = default;
  KeyTree(KeyTree&& other) noexcept { Swap(other); }
  KeyTree& operator=(KeyTree&& other) noexcept {
    KeyTree(std::move(other)).Swap(*this);
    return *this;
  }
  ~KeyTree() {
    if (root_ != nullptr) DeleteAll(root_, height_);
  }

  std::size_t size() const { return total_.entries; }
  std::size_t live_count() const { return total_.live; }

  // The memory of the tree, without its entries.
  std::size_t bytes() const { return leaves_ * sizeof(Leaf) + inners_ * sizeof(Inner); }

  // REQUIRES: the key is not in the tree.
  void Insert(Entry* entry, bool is_live) {
    const std::string_view key = entry->key();
    finger_.leaf = nullptr;
    const Counts added{1, std::size_t{is_live}};
    if (root_ == nullptr) root_ = NewLeaf(nullptr);
    if (root_->size == kWidth) {
      Inner* const root = NewInner();
      root->Append(root_, total_);
      root_ = root;
      height_ += 1;
    }
    Node* node = root_;
    KeyBit above = kNoBit;
    for (std::size_t level = height_; level > 0; --level) {
      Inner& inner = *static_cast<Inner*>(node);
      KeyPosition position = inner.Find(key);
      if (position.at == 0) inner.SetFirstEntry(0, entry);
      if (inner.children[ChildAt(position)]->size == kWidth) {
        SplitOrRedistribute(inner, ChildAt(position), level - 1, key);
        position = inner.Find(key);
      }
      inner.child_counts[ChildAt(position)] += added;
      node = inner.children[ChildAt(position)];
      above = position.before;
    }
    Leaf& leaf = *static_cast<Leaf*>(node);
    const KeyPosition position = leaf.Find(key, above);
    CORE_ASSERT(!position.found);
    leaf.Add(position, entry, is_live);
    total_ += added;
  }

  // `key` may point into the entry. REQUIRES: the key is in the tree.
  void Erase(std::string_view key) {
    finger_.leaf = nullptr;
    Path path;
    const auto [leaf, at] = Locate(key, path);
    const Counts erased{1, std::size_t{leaf->IsLive(at)}};
    leaf->Remove(at);
    total_ -= erased;
    for (std::size_t level = 0; level < height_; ++level) {
      path[level].inner->child_counts[path[level].child] -= erased;
      Rebalance(*path[level].inner, path[level].child, level);
    }
    while (height_ > 0 && root_->size == 1) {
      Node* const child = static_cast<Inner*>(root_)->children[0];
      Delete(root_, height_);
      root_ = child;
      height_ -= 1;
    }
    if (root_->size == 0) {
      Delete(root_, height_);
      root_ = nullptr;
    }
  }

  // Needs no search for the entry that follows the previous call's in its leaf. REQUIRES: the entry is in the tree.
  void SetLive(const Entry* entry, bool is_live) {
    auto& [path, leaf, at] = finger_;
    if (leaf == nullptr || ++at == leaf->size || leaf->entries[at] != entry) {
      std::tie(leaf, at) = Locate(entry->key(), path);
    }
    if (leaf->IsLive(at) == is_live) return;
    leaf->live ^= std::uint64_t{1} << at;
    const auto count = [is_live](Counts& counts) { is_live ? ++counts.live : --counts.live; };
    count(total_);
    for (std::size_t level = 0; level < height_; ++level) {
      count(path[level].inner->child_counts[path[level].child]);
    }
  }

  // These count all entries, or the live ones, in [begin, end), in logarithmic time. Nullopt means no upper bound.
  std::size_t Count(std::string_view begin, std::optional<std::string_view> end) const {
    return CountBetween(begin, end).entries;
  }
  std::size_t CountLive(std::string_view begin, std::optional<std::string_view> end) const {
    return CountBetween(begin, end).live;
  }

  // Returns a cursor at the lower bound of `key`.
  Cursor From(std::string_view key) const {
    if (root_ == nullptr) return Cursor(nullptr, 0);
    const auto [leaf, position] = Descend(key, [](const Step&) {});
    return position.at < leaf->size ? Cursor(leaf, position.at) : Cursor(leaf->next, 0);
  }

  // Bulk-loads pairs of (Entry*, bool is_live). It is faster than Insert(), and fills the leaves.
  // REQUIRES: the tree is empty; the keys are ascending.
  template <class Range>
  void Build(const Range& entries) {
    CORE_ASSERT(root_ == nullptr);
    std::vector<Node*> nodes;  // of one level
    Leaf* last = nullptr;
    for (const auto& [entry, is_live] : entries) {
      if (last == nullptr || last->size == kWidth) nodes.push_back(last = NewLeaf(last));
      last->Append(entry, is_live);
    }
    if (nodes.empty()) return;
    for (; nodes.size() > 1; ++height_) {
      std::vector<Node*> above;
      for (Node* const node : nodes) {
        if (above.empty() || above.back()->size == kWidth) above.push_back(NewInner());
        static_cast<Inner*>(above.back())->Append(node, CountsOf(*node, height_));
      }
      nodes = std::move(above);
    }
    root_ = nodes.front();
    total_ = CountsOf(*root_, height_);
  }

 private:
  static constexpr std::size_t kWidth = Node::kWidth;
  // Siblings are merged if they have at most this many entries together.
  static constexpr std::size_t kMergeSizeMax = 48;
  // A full node moves entries to a sibling that has at most this many.
  static constexpr std::size_t kSiblingSizeMax = 52;
  // kMergeSizeMax keeps the average fan-out at 24 or more, except at the edges of a level.
  static constexpr std::size_t kLevelsMax = 16;

  // An inner node on the path to an entry, and the child that the path follows.
  struct Step {
    Inner* inner;
    std::size_t child;
  };
  // The lowest level comes first.
  using Path = std::array<Step, kLevelsMax>;
  // The position of an entry. It is invalid if `leaf` is null.
  struct Finger {
    Path path = {};
    Leaf* leaf = nullptr;
    std::size_t at = 0;
  };

  // Returns the index of the only child that can contain the key.
  static std::size_t ChildAt(const KeyPosition& position) {
    return position.found || position.at == 0 ? position.at : position.at - 1;
  }

  Leaf* NewLeaf(Leaf* left) {
    leaves_ += 1;
    return new Leaf(left);
  }
  Inner* NewInner() {
    inners_ += 1;
    return new Inner;
  }
  // Level 0 is that of the leaves.
  void Delete(Node* node, std::size_t level) {
    if (level == 0) {
      leaves_ -= 1;
      delete static_cast<Leaf*>(node);
    } else {
      inners_ -= 1;
      delete static_cast<Inner*>(node);
    }
  }
  void DeleteAll(Node* node, std::size_t level) {
    for (std::size_t i = 0; level > 0 && i < node->size; ++i) {
      DeleteAll(static_cast<Inner*>(node)->children[i], level - 1);
    }
    Delete(node, level);
  }

  static Counts CountsOf(const Node& node, std::size_t level) {
    return level == 0 ? static_cast<const Leaf&>(node).CountBelow(kWidth)
                      : static_cast<const Inner&>(node).CountBelow(kWidth);
  }
  static void Move(Node& node, std::size_t from, Node& to, std::size_t level) {
    if (level == 0) {
      static_cast<Leaf&>(node).Move(from, static_cast<Leaf&>(to));
    } else {
      static_cast<Inner&>(node).Move(from, static_cast<Inner&>(to));
    }
  }

  // Moves the child's entries from `from` on to a new right sibling. REQUIRES: `parent` is not full.
  void Split(Inner& parent, std::size_t child, std::size_t from, std::size_t level) {
    Node* const node = parent.children[child];
    Node* const added =
        level == 0 ? static_cast<Node*>(NewLeaf(static_cast<Leaf*>(node))) : NewInner();
    Move(*node, from, *added, level);
    const Counts moved = CountsOf(*added, level);
    parent.child_counts[child] -= moved;
    parent.Add(added, moved);
  }
  // Merges the child's right sibling into the child.
  void Merge(Inner& parent, std::size_t child, std::size_t level) {
    Node* const next = parent.children[child + 1];
    Move(*next, 0, *parent.children[child], level);
    parent.child_counts[child] += parent.child_counts[child + 1];
    parent.Remove(child + 1);
    Delete(next, level);
  }

  // Moves entries out of a full child, so that `key` fits. REQUIRES: `parent` is not full.
  void SplitOrRedistribute(Inner& parent, std::size_t child, std::size_t level,
                           std::string_view key) {
    // Returns how many entries to move so that the child and this sibling are balanced.
    const auto movable = [&](std::size_t other) {
      if (other >= parent.size || parent.children[other]->size > kSiblingSizeMax)
        return std::size_t{0};
      return (kWidth - parent.children[other]->size) / 2;
    };
    if (Last()->key() < key) {
      // Keep nodes full when keys are inserted in ascending order.
      Split(parent, child, kWidth - 1, level);
    } else if (const std::size_t to_next = movable(child + 1); to_next > 0) {
      Split(parent, child, kWidth - to_next, level);
      Merge(parent, child + 1, level);
    } else if (const std::size_t to_previous = movable(child - 1); to_previous > 0) {
      Split(parent, child, to_previous, level);
      Merge(parent, child - 1, level);
    } else {
      Split(parent, child, kWidth / 2, level);
    }
  }

  // Updates `parent`, and merges small siblings, after an erasure in the child.
  void Rebalance(Inner& parent, std::size_t child, std::size_t level) {
    Node* const node = parent.children[child];
    if (node->size == 0) {
      parent.Remove(child);
      Delete(node, level);
      return;
    }
    if (parent.entries[child] != node->entries[0]) parent.SetFirstEntry(child, node->entries[0]);
    const auto fits = [&](std::size_t other) {
      return other < parent.size && node->size + parent.children[other]->size <= kMergeSizeMax;
    };
    if (node->size >= kMergeSizeMax) return;
    if (fits(child + 1)) Merge(parent, child, level);
    if (child > 0 && fits(child - 1)) Merge(parent, child - 1, level);
  }

  Entry* Last() const {
    const Node* node = root_;
    for (std::size_t level = height_; level > 0; --level) {
      node = static_cast<const Inner*>(node)->children[node->size - 1];
    }
    return node->entries[node->size - 1];
  }

  // Returns the leaf and the position for `key`. Calls `visit` with each Step, starting at the root.
  // REQUIRES: the tree is not empty.
  template <class Visit>
  std::pair<Leaf*, KeyPosition> Descend(std::string_view key, const Visit& visit) const {
    Node* node = root_;
    KeyBit above = kNoBit;
    for (std::size_t level = height_; level > 0; --level) {
      Inner* const inner = static_cast<Inner*>(node);
      const KeyPosition position = inner->Find(key);
      visit(Step{inner, ChildAt(position)});
      node = inner->children[ChildAt(position)];
      above = position.before;
    }
    Leaf* const leaf = static_cast<Leaf*>(node);
    return {leaf, leaf->Find(key, above)};
  }

  // REQUIRES: the key is in the tree.
  std::pair<Leaf*, std::size_t> Locate(std::string_view key, Path& path) const {
    CORE_ASSERT(root_ != nullptr);
    std::size_t level = height_;
    const auto [leaf, position] = Descend(key, [&](const Step& step) { path[--level] = step; });
    CORE_ASSERT(position.found);
    return {leaf, position.at};
  }

  Counts CountBelow(std::string_view key) const {
    if (root_ == nullptr) return {};
    Counts sum;
    const auto [leaf, position] =
        Descend(key, [&](const Step& step) { sum += step.inner->CountBelow(step.child); });
    return sum += leaf->CountBelow(position.at);
  }
  Counts CountBetween(std::string_view begin, std::optional<std::string_view> end) const {
    if (end.has_value() && *end <= begin) return {};
    Counts between = end.has_value() ? CountBelow(*end) : total_;
    return between -= CountBelow(begin);
  }

  void Swap(KeyTree& other) {
    std::swap(root_, other.root_);
    std::swap(finger_, other.finger_);
    std::swap(height_, other.height_);
    std::swap(total_, other.total_);
    std::swap(leaves_, other.leaves_);
    std::swap(inners_, other.inners_);
  }

  Node* root_ = nullptr;
  std::size_t height_ = 0;  // levels above the leaves
  Counts total_;
  std::size_t leaves_ = 0;
  std::size_t inners_ = 0;
  Finger finger_;  // of the latest SetLive(), until the tree changes its shape
};

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_MVCC_KEY_TREE_H_
