// Keys in their order, counted: a B+ tree that tells how many of a range live without walking
// through it. key_node.h says how it finds a key.

#ifndef LOCKSTEP_CORE_KV_MVCC_KEY_TREE_H_
#define LOCKSTEP_CORE_KV_MVCC_KEY_TREE_H_

#include <algorithm>
#include <array>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "core/assert.h"
#include "core/kv/mvcc/key_node.h"

namespace lockstep::kv {

// Holds pointers to entries, which belong to somebody else. `entry->key()` is a std::string_view;
// it must neither change nor move while the entry is here. Keys are any bytes, and ordered as
// such.
//
// An entry takes 11 to 15 bytes; after many were erased, up to 30. To find a key, about one other
// is read per level of the tree: four among a million.
template <class Entry>
class KeyTree {
  using Node = KeyNode<Entry>;
  using Leaf = KeyLeaf<Entry>;
  using Inner = KeyInner<Entry>;
  using Tally = KeyTally;

 public:
  // A place at an entry, or the end. Insert, Erase and Build make it invalid, SetLiving does not.
  class Cursor {
   public:
    bool AtEnd() const { return leaf_ == nullptr; }

    // All below REQUIRE that it is not at the end.
    Entry* entry() const { return leaf_->entries[at_]; }
    bool lives() const { return leaf_->Lives(at_); }
    void Next() {
      at_ += 1;
      if (at_ == leaf_->size) *this = Cursor(leaf_->next, 0);
    }
    // To the next one that lives. Passes up to 64 others at once.
    void NextLiving() {
      std::uint64_t rest = leaf_->living >> at_ >> 1;
      at_ += 1;
      while (rest == 0) {
        *this = Cursor(leaf_->next, 0);
        if (AtEnd()) return;
        rest = leaf_->living;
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
  // How many of them live.
  std::size_t living() const { return total_.living; }

  // What the tree itself takes, without the entries.
  std::size_t bytes() const { return leaves_ * sizeof(Leaf) + inners_ * sizeof(Inner); }

  // REQUIRES: no entry with this key is here.
  void Insert(Entry* entry, bool lives) {
    const std::string_view key = entry->key();
    const Tally added{1, std::size_t{lives}};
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
      KeyPlace place = inner.Find(key);
      if (place.at == 0) inner.Rename(0, entry);
      if (inner.children[ChildAt(place)]->size == kWidth) {
        MakeRoom(inner, ChildAt(place), level - 1, key);
        place = inner.Find(key);
      }
      inner.tallies[ChildAt(place)] += added;
      node = inner.children[ChildAt(place)];
      above = place.before;
    }
    Leaf& leaf = *static_cast<Leaf*>(node);
    const KeyPlace place = leaf.Find(key, above);
    CORE_ASSERT(!place.found);
    leaf.Add(place, entry, lives);
    total_ += added;
  }

  // REQUIRES: it is here. `key` may be the entry's own.
  void Erase(std::string_view key) {
    Path path;
    const auto [leaf, at] = Locate(key, path);
    const Tally erased{1, std::size_t{leaf->Lives(at)}};
    leaf->Remove(at);
    total_ -= erased;
    for (std::size_t level = 0; level < height_; ++level) {
      path[level].inner->tallies[path[level].child] -= erased;
      Mend(*path[level].inner, path[level].child, level);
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

  // Whether the entry counts as living. REQUIRES: it is here.
  void SetLiving(std::string_view key, bool lives) {
    Path path;
    const auto [leaf, at] = Locate(key, path);
    if (leaf->Lives(at) == lives) return;
    leaf->living ^= std::uint64_t{1} << at;
    const auto count = [lives](Tally& tally) { lives ? ++tally.living : --tally.living; };
    count(total_);
    for (std::size_t level = 0; level < height_; ++level) {
      count(path[level].inner->tallies[path[level].child]);
    }
  }

  // How many entries have keys in [begin, end), and how many of these live. Without `end`, all
  // from `begin` on. Costs the same for few and for many.
  std::size_t Count(std::string_view begin, std::optional<std::string_view> end) const {
    return Between(begin, end).entries;
  }
  std::size_t CountLiving(std::string_view begin, std::optional<std::string_view> end) const {
    return Between(begin, end).living;
  }

  // The first entry whose key is not below `key`; the end if there is none.
  Cursor From(std::string_view key) const {
    if (root_ == nullptr) return Cursor(nullptr, 0);
    const auto [leaf, place] = Descend(key, [](const Step&) {});
    return place.at < leaf->size ? Cursor(leaf, place.at) : Cursor(leaf->next, 0);
  }

  // Takes a range of pairs (Entry*, bool lives): faster than one by one, and no leaf is left half
  // full. REQUIRES: nothing is here; the keys rise.
  template <class Range>
  void Build(const Range& entries) {
    CORE_ASSERT(root_ == nullptr);
    std::vector<Node*> nodes;  // of one level
    Leaf* last = nullptr;
    for (const auto& [entry, lives] : entries) {
      if (last == nullptr || last->size == kWidth) nodes.push_back(last = NewLeaf(last));
      last->Append(entry, lives);
    }
    if (nodes.empty()) return;
    for (; nodes.size() > 1; ++height_) {
      std::vector<Node*> above;
      for (Node* const node : nodes) {
        if (above.empty() || above.back()->size == kWidth) above.push_back(NewInner());
        static_cast<Inner*>(above.back())->Append(node, TallyOf(*node, height_));
      }
      nodes = std::move(above);
    }
    root_ = nodes.front();
    total_ = TallyOf(*root_, height_);
  }

 private:
  static constexpr std::size_t kWidth = Node::kWidth;
  // Neighbours that have no more than this together become one.
  static constexpr std::size_t kJoined = 48;
  // A full node gives to a neighbour that has no more than this.
  static constexpr std::size_t kRoomy = 52;
  // Because of kJoined, a level has 24 times the nodes of the one above, but for its ends.
  static constexpr std::size_t kLevelsMax = 16;

  // An inner node on the way to an entry, and which child was taken.
  struct Step {
    Inner* inner;
    std::size_t child;
  };
  // From the lowest on.
  using Path = std::array<Step, kLevelsMax>;

  // Which child has a key, if any has it.
  static std::size_t ChildAt(const KeyPlace& place) {
    return place.found || place.at == 0 ? place.at : place.at - 1;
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

  static Tally TallyOf(const Node& node, std::size_t level) {
    return level == 0 ? static_cast<const Leaf&>(node).Below(kWidth)
                      : static_cast<const Inner&>(node).Below(kWidth);
  }
  static void Move(Node& node, std::size_t from, Node& to, std::size_t level) {
    if (level == 0) {
      static_cast<Leaf&>(node).Move(from, static_cast<Leaf&>(to));
    } else {
      static_cast<Inner&>(node).Move(from, static_cast<Inner&>(to));
    }
  }

  // Gives what a child has from `from` on to a new one behind it. REQUIRES: `parent` is not full.
  void Split(Inner& parent, std::size_t child, std::size_t from, std::size_t level) {
    Node* const node = parent.children[child];
    Node* const added =
        level == 0 ? static_cast<Node*>(NewLeaf(static_cast<Leaf*>(node))) : NewInner();
    Move(*node, from, *added, level);
    const Tally moved = TallyOf(*added, level);
    parent.tallies[child] -= moved;
    parent.Add(added, moved);
  }
  // Gives all that the next child has to this one.
  void Join(Inner& parent, std::size_t child, std::size_t level) {
    Node* const next = parent.children[child + 1];
    Move(*next, 0, *parent.children[child], level);
    parent.tallies[child] += parent.tallies[child + 1];
    parent.Remove(child + 1);
    Delete(next, level);
  }

  // Takes something from a full child, so that `key` can come. REQUIRES: `parent` is not full.
  void MakeRoom(Inner& parent, std::size_t child, std::size_t level, std::string_view key) {
    // How many a neighbour can take, so that both have as many.
    const auto room = [&](std::size_t other) {
      if (other >= parent.size || parent.children[other]->size > kRoomy) return std::size_t{0};
      return (kWidth - parent.children[other]->size) / 2;
    };
    if (Last()->key() < key) {
      // More may follow in this order: what they leave behind stays full.
      Split(parent, child, kWidth - 1, level);
    } else if (const std::size_t to_next = room(child + 1); to_next > 0) {
      Split(parent, child, kWidth - to_next, level);
      Join(parent, child + 1, level);
    } else if (const std::size_t to_previous = room(child - 1); to_previous > 0) {
      Split(parent, child, to_previous, level);
      Join(parent, child - 1, level);
    } else {
      Split(parent, child, kWidth / 2, level);
    }
  }

  // Puts right what `parent` has of a child that lost something.
  void Mend(Inner& parent, std::size_t child, std::size_t level) {
    Node* const node = parent.children[child];
    if (node->size == 0) {
      parent.Remove(child);
      Delete(node, level);
      return;
    }
    if (parent.entries[child] != node->entries[0]) parent.Rename(child, node->entries[0]);
    const auto fits = [&](std::size_t other) {
      return other < parent.size && node->size + parent.children[other]->size <= kJoined;
    };
    if (node->size >= kJoined) return;
    if (fits(child + 1)) Join(parent, child, level);
    if (child > 0 && fits(child - 1)) Join(parent, child - 1, level);
  }

  Entry* Last() const {
    const Node* node = root_;
    for (std::size_t level = height_; level > 0; --level) {
      node = static_cast<const Inner*>(node)->children[node->size - 1];
    }
    return node->entries[node->size - 1];
  }

  // To the leaf that has a key, if any has it. Tells `passed` each Step on the way, from the root
  // on. REQUIRES: the tree is not empty.
  template <class Passed>
  std::pair<Leaf*, KeyPlace> Descend(std::string_view key, const Passed& passed) const {
    Node* node = root_;
    KeyBit above = kNoBit;
    for (std::size_t level = height_; level > 0; --level) {
      Inner* const inner = static_cast<Inner*>(node);
      const KeyPlace place = inner->Find(key);
      passed(Step{inner, ChildAt(place)});
      node = inner->children[ChildAt(place)];
      above = place.before;
    }
    Leaf* const leaf = static_cast<Leaf*>(node);
    return {leaf, leaf->Find(key, above)};
  }

  // REQUIRES: it is here.
  std::pair<Leaf*, std::size_t> Locate(std::string_view key, Path& path) const {
    CORE_ASSERT(root_ != nullptr);
    std::size_t level = height_;
    const auto [leaf, place] = Descend(key, [&](const Step& step) { path[--level] = step; });
    CORE_ASSERT(place.found);
    return {leaf, place.at};
  }

  Tally Below(std::string_view key) const {
    if (root_ == nullptr) return {};
    Tally sum;
    const auto [leaf, place] =
        Descend(key, [&](const Step& step) { sum += step.inner->Below(step.child); });
    return sum += leaf->Below(place.at);
  }
  Tally Between(std::string_view begin, std::optional<std::string_view> end) const {
    if (end.has_value() && *end <= begin) return {};
    Tally between = end.has_value() ? Below(*end) : total_;
    return between -= Below(begin);
  }

  void Swap(KeyTree& other) {
    std::swap(root_, other.root_);
    std::swap(height_, other.height_);
    std::swap(total_, other.total_);
    std::swap(leaves_, other.leaves_);
    std::swap(inners_, other.inners_);
  }

  Node* root_ = nullptr;
  std::size_t height_ = 0;  // levels above the leaves
  Tally total_;
  std::size_t leaves_ = 0;
  std::size_t inners_ = 0;
};

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_MVCC_KEY_TREE_H_
