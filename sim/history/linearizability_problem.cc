#include "sim/history/linearizability_problem.h"

#include <algorithm>
#include <optional>

#include "absl/container/flat_hash_map.h"

namespace lockstep::sim::history {
namespace {

// Calls visit(key) for every key that the operation may read or write. A transaction without keys gets the empty key,
// so that it belongs to a group: it may still contradict itself.
template <class Visit>
void VisitKeys(const Operation& operation, const Visit& visit) {
  if (!IsTransaction(operation)) {
    visit(std::string_view(operation.key));
    return;
  }
  for (const Condition& condition : operation.conditions) visit(std::string_view(condition.key));
  for (const Step& step : operation.steps) visit(std::string_view(step.key));
  for (const Step& step : operation.else_steps) visit(std::string_view(step.key));
  if (operation.conditions.empty() && operation.steps.empty() && operation.else_steps.empty()) {
    visit(std::string_view());
  }
}

bool Holds(const Problem::Guard& guard, std::span<const KeyValues::Id> row) {
  return (row[guard.slot] == guard.value) == guard.equal;
}

}  // namespace

std::vector<KeyGroup> GroupKeys(const History& history) {
  absl::flat_hash_map<std::string_view, Key> numbers;
  std::vector<std::string_view> keys;  // by number
  std::vector<Key> parents;            // a union-find in which the root of a set is its first key
  const auto root = [&](Key key) {
    while (parents[key] != key) {
      parents[key] = parents[parents[key]];
      key = parents[key];
    }
    return key;
  };
  std::vector<std::optional<Key>> first_keys(history.operations.size());
  for (std::size_t i = 0; i < history.operations.size(); ++i) {
    if (MakesNoClaim(history.operations[i])) continue;
    VisitKeys(history.operations[i], [&](std::string_view key) {
      const auto [found, added] = numbers.try_emplace(key, static_cast<Key>(keys.size()));
      if (added) {
        keys.push_back(key);
        parents.push_back(found->second);
      }
      if (!first_keys[i]) first_keys[i] = found->second;
      const Key a = root(*first_keys[i]);
      const Key b = root(found->second);
      parents[std::max(a, b)] = std::min(a, b);
    });
  }
  std::vector<KeyGroup> groups(keys.size());  // by root
  for (Key key = 0; key < keys.size(); ++key) groups[root(key)].keys.push_back(keys[key]);
  for (std::size_t i = 0; i < first_keys.size(); ++i) {
    if (first_keys[i]) groups[root(*first_keys[i])].operations.push_back(i);
  }
  std::erase_if(groups, [](const KeyGroup& group) { return group.keys.empty(); });
  return groups;
}

Problem::Problem(const History& history, const KeyGroup& group, bool narrow)
    : values_(group.keys.size()),
      rows_(std::max<std::size_t>(group.keys.size(), 1)),
      next_row_(group.keys.size()) {
  if (history.model != Model::kMutex) initial_ = ViewOf(history.initial);
  Compile(history, group);
  for (const KeyValues& values : values_) {
    fact_begins_.push_back(static_cast<Fact>(facts_));
    if (values.kind() == KeyValues::Kind::kPlain) facts_ += values.size();
  }
  for (Behavior& behavior : sorts_) Summarize(behavior);
  if (narrow) NarrowOperations();
  OrderDemands();
  DropUseless();
}

// Derives the facts and the sets of keys from the forms.
void Problem::Summarize(Behavior& behavior) const {
  behavior.keys_seen.resize((values_.size() + 63) / 64);
  behavior.keys_changed.resize(behavior.keys_seen.size());
  const auto mark = [](Few<std::uint64_t>& keys, Slot slot) {
    keys[slot / 64] |= std::uint64_t{1} << (slot % 64);
  };
  const bool one_form = behavior.forms.size() == 1;
  for (const Form& form : behavior.forms) {
    for (const Guard& guard : form.any) mark(behavior.keys_seen, guard.slot);
    for (const Guard& guard : form.guards) {
      mark(behavior.keys_seen, guard.slot);
      if (one_form && guard.equal && plain(guard.slot)) {
        behavior.facts.needed.push_back(fact_begins_[guard.slot] + guard.value);
      }
    }
    for (const Change& change : form.changes) {
      mark(behavior.keys_changed, change.slot);
      if (!plain(change.slot)) continue;
      behavior.facts.brought.push_back(fact_begins_[change.slot] + change.operand);
      if (one_form) behavior.facts.changed.push_back(change.slot);
    }
  }
}

std::vector<bool> Problem::InitialFacts() {
  std::vector<bool> holds(facts_);
  for (Slot slot = 0; slot < values_.size(); ++slot) {
    if (plain(slot)) holds[fact_begins_[slot] + values_[slot].IdOf(initial_)] = true;
  }
  return holds;
}

void Problem::NarrowOperations() {
  FactTable facts{.keys = {}, .holds = InitialFacts(), .key_count = values_.size()};
  for (Slot slot = 0; slot < values_.size(); ++slot) {
    if (plain(slot)) facts.keys.resize(fact_begins_[slot] + values_[slot].size(), slot);
  }
  std::vector<Window> windows;
  for (const Entry& entry : operations_) {
    const Facts& of_sort = sorts_[entry.sort].facts;
    windows.push_back({entry.called_at, entry.returned_at, entry.required, of_sort.needed,
                       of_sort.changed, of_sort.brought});
  }
  contradictory_ = !NarrowWindows(facts, windows);
  if (contradictory_) {
    operations_.clear();
    return;
  }
  std::size_t count = 0;
  for (std::size_t i = 0; i < windows.size(); ++i) {
    if (windows[i].earliest > windows[i].latest) continue;  // cannot take effect, and need not
    Entry& entry = operations_[count++] = operations_[i];
    entry.called_at = windows[i].earliest;
    entry.required = windows[i].required;
    entry.returned_at = entry.required ? windows[i].latest : kNever;
  }
  operations_.resize(count);
  std::ranges::stable_sort(operations_, {}, &Entry::called_at);
}

void Problem::OrderDemands() {
  for (Op op = 0; op < operations_.size(); ++op) {
    if (operations_[op].required) demands_.push_back(op);
  }
  std::stable_sort(demands_.begin(), demands_.end(), [this](Op a, Op b) {
    return operations_[a].returned_at < operations_[b].returned_at;
  });
  for (Turn turn = 0; turn < demands_.size(); ++turn) operations_[demands_[turn]].last = turn;
  Turn turn = 0;
  for (Entry& entry : operations_) {
    while (turn < demands_.size() && operations_[demands_[turn]].returned_at < entry.called_at) {
      ++turn;
    }
    entry.callable = turn;
  }
}

// An unknown operation is useful only while a value that it writes may still be needed, either by a required operation
// or by another useful unknown one.
void Problem::DropUseless() {
  // One more than the last turn at which the value, or any change of the key, may be needed; or 0.
  std::vector<std::vector<Turn>> value_until(values_.size());
  std::vector<Turn> change_until(values_.size());
  for (Slot slot = 0; slot < values_.size(); ++slot) {
    value_until[slot].resize(values_[slot].size());
  }
  bool changed = false;
  const auto miss = [&](const Guard& guard, Turn until) {
    const bool exact = guard.equal && plain(guard.slot);
    Turn& missed = exact ? value_until[guard.slot][guard.value] : change_until[guard.slot];
    changed = changed || missed < until;
    missed = std::max(missed, until);
  };
  const auto miss_all = [&](const Entry& entry, Turn until) {
    for (const Form& form : FormsOf(entry)) {
      for (const Guard& guard : form.guards) miss(guard, until);
      for (const Guard& guard : form.any) miss(guard, until);
    }
  };
  const auto useful_until = [&](const Entry& entry) {
    Turn until = 0;
    for (const Form& form : FormsOf(entry)) {
      for (const Change& change : form.changes) {
        until = std::max(until, change_until[change.slot]);
        if (plain(change.slot)) until = std::max(until, value_until[change.slot][change.operand]);
      }
    }
    return until;
  };
  for (const Entry& entry : operations_) {
    if (entry.required) miss_all(entry, entry.last + 1);
  }
  do {
    changed = false;
    for (auto entry = operations_.rbegin(); entry != operations_.rend(); ++entry) {
      if (!entry->required) miss_all(*entry, useful_until(*entry));
    }
  } while (changed);

  std::vector<Op> kept(operations_.size());
  Op count = 0;
  for (Op op = 0; op < operations_.size(); ++op) {
    Entry& entry = operations_[op];
    if (!entry.required) {
      const Turn until = useful_until(entry);
      if (until <= entry.callable) continue;
      entry.last = until - 1;
    }
    kept[op] = count;
    operations_[count++] = entry;
  }
  operations_.resize(count);
  for (Op& demand : demands_) demand = kept[demand];
}

bool Problem::Conflict(Op a, Op b) const {
  const Behavior& of_a = sorts_[operations_[a].sort];
  const Behavior& of_b = sorts_[operations_[b].sort];
  for (std::size_t i = 0; i < of_a.keys_seen.size(); ++i) {
    if ((of_a.keys_changed[i] & (of_b.keys_changed[i] | of_b.keys_seen[i])) != 0) return true;
    if ((of_b.keys_changed[i] & of_a.keys_seen[i]) != 0) return true;
  }
  return false;
}

const Problem::Form* Problem::FormIn(Op op, State state) const {
  const auto holds = [row = Row(state)](const Guard& guard) { return Holds(guard, row); };
  for (const Form& form : FormsOf(operations_[op])) {
    if (form.possible && std::ranges::all_of(form.guards, holds) &&
        (form.any.empty() || std::ranges::any_of(form.any, holds))) {
      return &form;
    }
  }
  return nullptr;
}

std::span<const KeyValues::Id> Problem::Row(const State& state) const {
  if (values_.size() == 1) return {&state, 1};
  return rows_.Row(state);
}

Problem::State Problem::InitialState() {
  for (Slot slot = 0; slot < values_.size(); ++slot) next_row_[slot] = values_[slot].IdOf(initial_);
  return values_.size() == 1 ? next_row_[0] : rows_.Intern(next_row_);
}

bool Problem::Apply(Op op, State state, State* next) {
  const Form* const form = FormIn(op, state);
  if (form == nullptr) return false;
  *next = state;
  if (form->changes.empty()) return true;
  std::ranges::copy(Row(state), next_row_.begin());
  for (const Change& change : form->changes) {
    KeyValues::Id& id = next_row_[change.slot];
    id = change.append ? values_[change.slot].Append(id, change.operand) : change.operand;
  }
  *next = values_.size() == 1 ? next_row_[0] : rows_.Intern(next_row_);
  return true;
}

Problem::Few<Problem::Guard> Problem::Blockers(Op op, State state) const {
  const auto holds = [row = Row(state)](const Guard& guard) { return Holds(guard, row); };
  Few<Guard> blockers;
  for (const Form& form : FormsOf(operations_[op])) {
    if (!form.possible) continue;
    const auto broken = std::ranges::find_if_not(form.guards, holds);
    if (broken != form.guards.end()) {
      blockers.push_back(*broken);
    } else {
      blockers.insert(blockers.end(), form.any.begin(), form.any.end());
    }
  }
  return blockers;
}

bool Problem::MayBring(Op op, const Few<Guard>& guards) const {
  for (const Form& form : FormsOf(operations_[op])) {
    for (const Change& change : form.changes) {
      for (const Guard& guard : guards) {
        if (change.slot != guard.slot) continue;
        if (!plain(guard.slot) || (change.operand == guard.value) == guard.equal) return true;
      }
    }
  }
  return false;
}

}  // namespace lockstep::sim::history
