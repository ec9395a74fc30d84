// A queue in which lanes take turns by cost: start-time fair queuing (Goyal, Vin and Cheng, 1996).
//
// Each lane is served in order. The next turn belongs to the lane that has received the least since it had to wait, so a
// lane of small items is not behind more than one item of each other lane, whatever their sizes.

#ifndef LOCKSTEP_CORE_ADMISSION_FAIR_QUEUE_H_
#define LOCKSTEP_CORE_ADMISSION_FAIR_QUEUE_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <list>
#include <map>
#include <optional>
#include <utility>
#include <vector>

namespace lockstep {

// `Key` names a lane, and must be ordered. Callbacks must not change the queue.
template <class Key, class Item>
class FairQueue {
 public:
  void PushBack(const Key& key, Item item) { Activate(key).items.push_back(std::move(item)); }
  void PushFront(const Key& key, Item item) { Activate(key).items.push_front(std::move(item)); }
  // Returns an item that has had its turn, but could not use it. Its lane comes first again. Within the lane, it
  // follows the first items for which `precedes(item)` is true.
  template <class Precedes>
  void PutBack(const Key& key, Item item, Precedes&& precedes) {
    Lane& lane = Activate(key);
    lane.items.insert(std::ranges::find_if_not(lane.items, precedes), std::move(item));
    auto turn = turns_.extract({lane.start, lane.turn});
    lane.start = 0;
    turn.key() = {0, lane.turn};
    turns_.insert(std::move(turn));
  }

  // Offers the first item of each lane to `cost_of(key, item)`, in the order of their turns, until that returns a cost
  // instead of nullopt. Charges that lane, and removes and returns the item. The lanes before it keep their turns.
  template <class CostOf>
  std::optional<Item> TakeFirst(CostOf&& cost_of) {
    for (auto turn = turns_.begin(); turn != turns_.end(); ++turn) {
      auto& [key, lane] = *turn->second;
      const std::optional<std::uint64_t> cost = cost_of(key, lane.items.front());
      if (!cost) {
        continue;
      }
      std::optional<Item> item = std::move(lane.items.front());
      lane.items.pop_front();
      --size_;
      // A lane that could not use its turns has saved none.
      now_ = std::max(now_, lane.start);
      lane.start = now_ + *cost;
      cheapest_ = *cost == 0 || (cheapest_ != 0 && cheapest_ < *cost) ? cheapest_ : *cost;
      auto taken = turns_.extract(turn);
      if (!lane.items.empty()) {
        lane.turn = ++last_turn_;
        taken.key() = {lane.start, lane.turn};
        turns_.insert(std::move(taken));
      }
      RemoveIdleLanes();
      return item;
    }
    return std::nullopt;
  }

  // Removes and returns the lane's first item, without a charge. REQUIRES: Contains(key).
  Item TakeFirstOf(const Key& key) {
    Lane& lane = lanes_.at(key);
    Item item = std::move(lane.items.front());
    lane.items.pop_front();
    --size_;
    if (lane.items.empty()) {
      turns_.erase({lane.start, lane.turn});
    }
    RemoveIdleLanes();
    return item;
  }

  // Removes and returns the items for which `matches(item)` is true, without a charge.
  template <class Matches>
  std::vector<Item> TakeIf(Matches&& matches) {
    std::vector<Item> taken;
    for (auto turn = turns_.begin(); turn != turns_.end();) {
      std::list<Item>& items = turn->second->second.items;
      for (auto item = items.begin(); item != items.end();) {
        if (matches(*item)) {
          taken.push_back(std::move(*item));
          item = items.erase(item);
        } else {
          ++item;
        }
      }
      turn = items.empty() ? turns_.erase(turn) : std::next(turn);
    }
    size_ -= taken.size();
    RemoveIdleLanes();
    return taken;
  }

  // Calls `visit(key, items)` for each lane that has items, in the order of their turns.
  template <class Visit>
  void VisitLanes(Visit&& visit) const {
    for (const auto& [turn, lane] : turns_) {
      visit(lane->first, std::as_const(lane->second.items));
    }
  }

  bool Contains(const Key& key) const {
    const auto lane = lanes_.find(key);
    return lane != lanes_.end() && !lane->second.items.empty();
  }
  bool empty() const { return size_ == 0; }
  std::size_t size() const { return size_; }
  std::size_t lanes() const { return turns_.size(); }

 private:
  struct Lane {
    std::list<Item> items;
    std::uint64_t start = 0;  // the virtual time of its next turn
    std::uint64_t turn = 0;   // orders lanes with the same start
  };
  using Lanes = std::map<Key, Lane>;

  // Counts an item that the caller adds to the lane.
  Lane& Activate(const Key& key) {
    const auto lane = lanes_.try_emplace(key).first;
    if (lane->second.items.empty()) {
      // Slightly ahead, or a stream of new lanes would stop the virtual time.
      lane->second.start = std::max(lane->second.start, now_ + cheapest_);
      lane->second.turn = ++last_turn_;
      turns_.emplace(std::pair(lane->second.start, lane->second.turn), lane);
    }
    ++size_;
    return lane->second;
  }

  // An empty lane is remembered for its last cost, but only while the others are about as many.
  void RemoveIdleLanes() {
    if (turns_.empty()) {
      lanes_.clear();
      now_ = 1;
      cheapest_ = 0;
    } else if (lanes_.size() > 2 * turns_.size() + kIdleLanes) {
      std::erase_if(lanes_, [](const auto& each) { return each.second.items.empty(); });
    }
  }

  static constexpr std::size_t kIdleLanes = 64;

  Lanes lanes_;
  // The lanes that have items, by start time and then by arrival.
  std::map<std::pair<std::uint64_t, std::uint64_t>, typename Lanes::iterator> turns_;
  std::uint64_t now_ = 1;       // virtual time: the latest start of an item that was taken
  std::uint64_t cheapest_ = 0;  // the lowest cost but 0 since the queue was empty
  std::uint64_t last_turn_ = 0;
  std::size_t size_ = 0;
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_ADMISSION_FAIR_QUEUE_H_
