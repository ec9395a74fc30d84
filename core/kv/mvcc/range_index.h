// An interval tree: finds the ranges that contain a key without visiting the others.
//
// It is a treap (Seidel and Aragon, 1996) ordered by range start, in which each node stores the highest end in its
// subtree. Priorities are hashes of the ranges, so the shape depends only on the contents.

#ifndef LOCKSTEP_CORE_KV_MVCC_RANGE_INDEX_H_
#define LOCKSTEP_CORE_KV_MVCC_RANGE_INDEX_H_

#include <algorithm>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "core/kv/format/digest.h"
#include "core/kv/types.h"

namespace lockstep::kv {

// Each range has an owner. The owner's `number` distinguishes equal ranges.
template <class Owner>
class RangeIndex {
 public:
  // REQUIRES: the range is not empty; range.end is set; (range.key, number) is unique.
  void Insert(const KeyRange& range, std::uint64_t number, Owner* owner) {
    auto node = std::make_unique<Node>();
    node->range = range;
    node->number = number;
    node->owner = owner;
    node->priority = Hasher(number).Text(range.key).Finish();
    Update(*node);
    Insert(root_, std::move(node));
  }

  // REQUIRES: the range is in the index.
  void Erase(const KeyRange& range, std::uint64_t number) { Erase(root_, range.key, number); }

  // Calls `visit` with the owner of each range that contains the key, in order of (start, number).
  template <class Visit>
  void ForEach(std::string_view key, const Visit& visit) const {
    ForEach(root_.get(), key, /*is_started=*/false, visit);
  }

  bool empty() const { return root_ == nullptr; }

 private:
  struct Node {
    KeyRange range;
    std::uint64_t number = 0;
    std::uint64_t priority = 0;
    Owner* owner = nullptr;
    std::string_view max_end;  // in this subtree; kNoEnd is the highest
    std::unique_ptr<Node> left;
    std::unique_ptr<Node> right;
  };
  using Link = std::unique_ptr<Node>;

  static bool IsBefore(std::string_view key, std::uint64_t number, const Node& node) {
    return std::pair(key, number) < std::pair(std::string_view(node.range.key), node.number);
  }
  static std::string_view MaxEnd(std::string_view a, std::string_view b) {
    return a == kNoEnd || b == kNoEnd ? kNoEnd : std::max(a, b);
  }
  static void Update(Node& node) {
    node.max_end = node.range.end;
    if (node.left != nullptr) node.max_end = MaxEnd(node.max_end, node.left->max_end);
    if (node.right != nullptr) node.max_end = MaxEnd(node.max_end, node.right->max_end);
  }

  static void Insert(Link& at, Link node) {
    if (at == nullptr) {
      at = std::move(node);
      return;
    }
    const bool goes_left = IsBefore(node->range.key, node->number, *at);
    Link& child = goes_left ? at->left : at->right;
    Insert(child, std::move(node));
    if (child->priority > at->priority) {
      RotateUp(at, goes_left);
    } else {
      Update(*at);
    }
  }

  // Rotates a child into the position of its parent.
  static void RotateUp(Link& at, bool is_left) {
    Link child = std::move(is_left ? at->left : at->right);
    Link& inner_subtree = is_left ? child->right : child->left;
    (is_left ? at->left : at->right) = std::move(inner_subtree);
    Update(*at);
    inner_subtree = std::move(at);
    at = std::move(child);
    Update(*at);
  }

  static void Erase(Link& at, std::string_view key, std::uint64_t number) {
    if (at->number == number && at->range.key == key) {
      at = Join(std::move(at->left), std::move(at->right));
      return;
    }
    Erase(IsBefore(key, number, *at) ? at->left : at->right, key, number);
    Update(*at);
  }

  static Link Join(Link left, Link right) {
    if (left == nullptr || right == nullptr)
      return left == nullptr ? std::move(right) : std::move(left);
    Link& upper = left->priority > right->priority ? left : right;
    if (&upper == &left) {
      left->right = Join(std::move(left->right), std::move(right));
    } else {
      right->left = Join(std::move(left), std::move(right->left));
    }
    Update(*upper);
    return std::move(upper);
  }

  // `is_started` means that no range of the subtree starts after the key. Comparisons are most of the cost.
  template <class Visit>
  static void ForEach(const Node* node, std::string_view key, bool is_started, const Visit& visit) {
    const auto is_below = [key](std::string_view end) { return end == kNoEnd || key < end; };
    while (node != nullptr) {
      if (!is_started && node->range.key > key) {
        node = node->left.get();
        continue;
      }
      if (!is_below(node->max_end)) return;
      ForEach(node->left.get(), key, /*is_started=*/true, visit);
      if (is_below(node->range.end)) visit(node->owner);
      node = node->right.get();
    }
  }

  Link root_;
};

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_MVCC_RANGE_INDEX_H_
