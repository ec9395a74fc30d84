// One group of connected keys, compiled for the search: operations as conditions on and changes of
// a state that is one number.

#ifndef LOCKSTEP_SIM_HISTORY_LINEARIZABILITY_PROBLEM_H_
#define LOCKSTEP_SIM_HISTORY_LINEARIZABILITY_PROBLEM_H_

#include <cstdint>
#include <deque>
#include <span>
#include <string_view>
#include <vector>

#include "absl/container/inlined_vector.h"
#include "sim/history/history.h"
#include "sim/history/linearizability_rows.h"
#include "sim/history/linearizability_values.h"
#include "sim/history/linearizability_windows.h"

namespace lockstep::sim::history {

// Keys that transactions connect, and the operations on them that claim something, in their order.
struct KeyGroup {
  std::vector<std::string_view> keys;  // in the order of their first use
  std::vector<std::size_t> operations;
};

// In the order of the first use of each group. `history` must outlive the groups. Empty
// transactions count as operations on the empty key.
// REQUIRES: the history is valid.
std::vector<KeyGroup> GroupKeys(const History& history);

// The operations of one group. Operations are named by their position here, in the order of their
// calls. Those that need not take effect and could not help any other are left out.
class Problem {
 public:
  using Op = std::uint32_t;
  using State = std::uint32_t;
  using Turn = std::uint32_t;  // the first demand that must be met after something happened
  using Sort = std::uint32_t;  // operations of one sort do the same
  template <class T>
  using Few = absl::InlinedVector<T, 2>;

  struct Entry {
    std::size_t position = 0;  // in History::operations
    std::int64_t called_at = 0;
    std::int64_t returned_at = 0;  // kNever if it need not take effect
    bool required = false;         // outcome kOk, or another one depends on it
    bool looks_only = false;
    Sort sort = 0;
    Turn callable = 0;  // can take effect from this turn on
    // A required one: its demand's turn. Another one: it helps nobody after this turn.
    Turn last = 0;
  };

  // `history` and `group` must outlive the problem. `narrow`: narrows the operations' windows first
  // (linearizability_windows.h), which takes some time and may save much.
  Problem(const History& history, const KeyGroup& group, bool narrow);

  // There is no order: that showed while compiling.
  bool contradictory() const { return contradictory_; }
  const std::vector<Entry>& operations() const { return operations_; }
  // The required operations in the order of their returns: at turn t, demands()[t] is the next one
  // that must have taken effect before anything called later can.
  const std::vector<Op>& demands() const { return demands_; }
  std::size_t sorts() const { return sorts_.size(); }

  State InitialState();
  // Whether the operation can take effect in this state; if so sets `next` to the state after it.
  bool Apply(Op op, State state, State* next);
  // A condition on the value of one key.
  using Slot = Key;  // a key of the group
  struct Guard {
    Slot slot;
    KeyValues::Id value;
    bool equal;
    friend bool operator==(const Guard&, const Guard&) = default;
  };
  bool CanApply(Op op, State state) const { return FormIn(op, state) != nullptr; }
  // Why the operation cannot take effect in `state`: conditions of which one must be brought about
  // first. None if it never can. REQUIRES: it cannot.
  Few<Guard> Blockers(Op op, State state) const;
  // Whether the operation may make one of the conditions true, where it can take effect.
  bool MayBring(Op op, const Few<Guard>& guards) const;
  // Whether the order of the two may matter: one changes a key that the other looks at or changes.
  bool Conflict(Op a, Op b) const;

  // Facts are numbered for the keys that are not appended to.
  std::size_t facts() const { return facts_; }
  struct Facts {
    Few<Fact> needed;   // the operation takes effect only where these hold
    Few<Key> changed;   // it does change these keys
    Few<Fact> brought;  // may hold after it
  };
  const Facts& FactsOf(Op op) const { return sorts_[operations_[op].sort].facts; }
  // Calls visit(fact) for every fact that holds in `before` and not in `after`.
  template <class Visit>
  void VisitLost(State before, State after, const Visit& visit) const {
    const std::span<const KeyValues::Id> old_row = Row(before);
    const std::span<const KeyValues::Id> row = Row(after);
    for (Slot slot = 0; slot < row.size(); ++slot) {
      if (old_row[slot] != row[slot] && plain(slot)) visit(fact_begins_[slot] + old_row[slot]);
    }
  }
  // By fact: whether it holds in the initial state.
  std::vector<bool> InitialFacts();
  std::size_t keys() const { return values_.size(); }

 private:
  struct Change {
    Slot slot;
    std::uint32_t operand;  // a KeyValues::Id, or a KeyValues::Piece
    bool append;
  };
  // What an operation does where all guards hold, and one of `any` (if it is not empty). An
  // operation has one form, or two of which at most one applies (a cond_txn of unknown outcome).
  struct Form {
    Few<Guard> guards;
    Few<Guard> any;
    Few<Change> changes;
    bool possible = true;  // false: contradicts itself
  };
  using Forms = absl::InlinedVector<Form, 1>;
  // What the operations of one sort do.
  struct Behavior {
    Forms forms;
    Facts facts;
    // Bit sets by slot: which keys they look at, and which they change.
    Few<std::uint64_t> keys_seen;
    Few<std::uint64_t> keys_changed;
  };

  // Fills in values_, sorts_ with their forms, and operations_ (linearizability_compile.cc).
  class Compiler;
  void Compile(const History& history, const KeyGroup& group);

  void Summarize(Behavior& behavior) const;
  void NarrowOperations();
  void OrderDemands();
  void DropUseless();

  bool plain(Slot slot) const { return values_[slot].kind() == KeyValues::Kind::kPlain; }
  const Forms& FormsOf(const Entry& entry) const { return sorts_[entry.sort].forms; }
  // The form of the operation that applies in `state`, or null.
  const Form* FormIn(Op op, State state) const;
  std::span<const KeyValues::Id> Row(const State& state) const;

  std::deque<KeyValues> values_;  // by slot
  ValueView initial_;
  bool contradictory_ = false;
  std::vector<Behavior> sorts_;
  std::vector<Entry> operations_;
  std::vector<Op> demands_;
  RowTable rows_;  // states of several keys; the state of one key is its value's id
  std::vector<KeyValues::Id> next_row_;
  std::size_t facts_ = 0;
  std::vector<Fact> fact_begins_;  // by slot
};

}  // namespace lockstep::sim::history

#endif  // LOCKSTEP_SIM_HISTORY_LINEARIZABILITY_PROBLEM_H_
