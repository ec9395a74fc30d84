// The first half of a Problem's construction: from operations of a history to conditions and changes.

#include <algorithm>
#include <map>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "sim/history/linearizability_problem.h"

namespace lockstep::sim::history {
namespace {

const ValueView kAbsent = {};
const std::string kHeldLock = "held";

}  // namespace

class Problem::Compiler {
 public:
  explicit Compiler(Problem& problem) : problem_(problem), values_(problem.values_) {}

  void Run(const History& history, const KeyGroup& group) {
    for (const std::string_view key : group.keys)
      slots_.try_emplace(key, static_cast<Slot>(slots_.size()));
    for (const std::size_t position : group.operations) {
      ChooseKinds(history.operations[position]);
      Compile(history.operations[position]);
    }
    mentioning_ = false;
    for (KeyValues& values : values_) values.Freeze();
    problem_.sorts_.reserve(group.operations.size());
    for (const std::size_t position : group.operations) {
      Add(position, history.operations[position], Compile(history.operations[position]));
    }
  }

 private:
  // The effect of a transaction's steps so far on one key.
  struct Written {
    bool set = false;  // whether the key was overwritten with `value`
    ValueView value;
    std::vector<std::string_view> appended;  // since the last overwrite
  };

  Slot SlotOf(std::string_view key) const { return slots_.find(key)->second; }

  void ChooseKinds(const Operation& operation) {
    if (operation.action == Action::kAppend) {
      values_[SlotOf(operation.key)].Use(KeyValues::Kind::kAppended);
    }
    if (operation.action != Action::kTxn) return;
    for (std::size_t i = 0; i < operation.steps.size(); ++i) {
      const bool list =
          operation.steps[i].kind == Step::Kind::kAppend ||
          (i < operation.results.size() && operation.results[i].kind == StepResult::Kind::kList);
      if (list) values_[SlotOf(operation.steps[i].key)].Use(KeyValues::Kind::kList);
    }
  }

  KeyValues::Id Id(Slot slot, const ValueView& value) {
    return mentioning_ ? KeyValues::kOther : values_[slot].IdOf(value);
  }

  void Require(Form& form, Slot slot, const ValueView& value, bool equal = true) {
    if (mentioning_) values_[slot].Mention(value);
    const Guard guard = {slot, Id(slot, value), equal};
    if (std::ranges::find(form.guards, guard) == form.guards.end()) {
      form.guards.push_back(guard);
    }
  }

  void Set(Form& form, Slot slot, const ValueView& value) {
    form.changes.push_back({slot, Id(slot, value), false});
  }

  void Append(Form& form, Slot slot, std::string_view piece) {
    if (!mentioning_) form.changes.push_back({slot, values_[slot].PieceOf(piece), true});
  }

  Forms Compile(const Operation& operation) {
    Forms forms(1);
    Form& form = forms.front();
    const bool ok = operation.outcome == Outcome::kOk;
    switch (operation.action) {
      case Action::kRead:
      case Action::kGet:
        Require(form, SlotOf(operation.key), ViewOf(operation.seen));
        break;
      case Action::kWrite:
      case Action::kPut:
        Set(form, SlotOf(operation.key), ViewOf(operation.value));
        break;
      case Action::kAppend:
        Append(form, SlotOf(operation.key), *operation.value);
        break;
      case Action::kDelete:
        if (ok) Require(form, SlotOf(operation.key), kAbsent, !operation.succeeded);
        if (!ok || operation.succeeded) Set(form, SlotOf(operation.key), kAbsent);
        break;
      case Action::kCas:
        CompileCas(operation, form);
        break;
      case Action::kAcquire:
        Require(form, SlotOf(""), kAbsent);
        Set(form, SlotOf(""), {kHeldLock, {}});
        break;
      case Action::kRelease:
        Require(form, SlotOf(""), {kHeldLock, {}});
        Set(form, SlotOf(""), kAbsent);
        break;
      case Action::kTxn:
        CompileSteps(operation.steps, ok ? &operation.results : nullptr, form);
        break;
      case Action::kCondTxn:
        if (ok) {
          CompileConditions(operation.conditions, operation.succeeded, form);
          CompileSteps(ExecutedSteps(operation), &operation.results, form);
        } else {
          CompileConditions(operation.conditions, true, form);
          CompileSteps(operation.steps, nullptr, form);
          CompileConditions(operation.conditions, false, forms.emplace_back());
          CompileSteps(operation.else_steps, nullptr, forms.back());
        }
        break;
    }
    return forms;
  }

  // A compare-and-set of unknown outcome is assumed to match: a mismatch is the same as never executing.
  void CompileCas(const Operation& operation, Form& form) {
    const Slot slot = SlotOf(operation.key);
    const bool matched = operation.outcome == Outcome::kUnknown || operation.succeeded;
    Require(form, slot, ViewOf(operation.expected), matched);
    if (matched && operation.expected != operation.value) Set(form, slot, ViewOf(operation.value));
  }

  void CompileSteps(const std::vector<Step>& steps, const std::vector<StepResult>* results,
                    Form& form) {
    std::map<Slot, Written> written;
    for (std::size_t i = 0; i < steps.size(); ++i) {
      const Slot slot = SlotOf(steps[i].key);
      switch (steps[i].kind) {
        case Step::Kind::kRead:
          if (results != nullptr) {
            const auto found = written.find(slot);
            CompileRead(slot, (*results)[i], found != written.end() ? &found->second : nullptr,
                        form);
          }
          break;
        case Step::Kind::kWrite:
          written[slot] = {true, ViewOf(steps[i].value), {}};
          break;
        case Step::Kind::kAppend:
          written[slot].appended.push_back(*steps[i].value);
          break;
      }
    }
    for (const auto& [slot, last] : written) {
      if (last.set) Set(form, slot, last.value);
      for (const std::string_view element : last.appended) Append(form, slot, element);
    }
  }

  // The transaction's own writes are known; the rest of the result is a condition on the state.
  void CompileRead(Slot slot, const StepResult& result, const Written* written, Form& form) {
    if (result.kind == StepResult::Kind::kNoClaim) return;
    ValueView seen = ViewOf(result.value);
    seen.list = result.list;
    if (written == nullptr) {
      Require(form, slot, seen);
      return;
    }
    const std::size_t appended = written->appended.size();
    if (seen.list.size() < appended) {
      form.possible = false;
      return;
    }
    const std::size_t before = seen.list.size() - appended;
    if (!std::equal(written->appended.begin(), written->appended.end(),
                    seen.list.begin() + static_cast<std::ptrdiff_t>(before))) {
      form.possible = false;
    }
    seen.list = seen.list.first(before);
    if (!written->set) {
      Require(form, slot, seen);
    } else if (!SameValue(seen, written->value)) {
      form.possible = false;
    }
  }

  void CompileConditions(const std::vector<Condition>& conditions, bool held, Form& form) {
    if (!held && conditions.empty()) form.possible = false;
    Form negated;
    for (const Condition& condition : conditions) {
      const Slot slot = SlotOf(condition.key);
      const bool equal = condition.kind == Condition::Kind::kEqual;
      Require(held ? form : negated, slot, ViewOf(condition.value), equal == held);
      // An absent key is neither equal nor unequal to a value.
      if (!equal && condition.value) Require(held ? form : negated, slot, kAbsent, !held);
    }
    form.any = negated.guards;
  }

  Sort SortOf(const Forms& forms) {
    std::vector<std::uint32_t>& words = sort_words_;
    words.clear();
    const auto add = [&](const Few<Guard>& guards) {
      words.push_back(static_cast<std::uint32_t>(guards.size()));
      for (const Guard& guard : guards) {
        words.insert(words.end(), {guard.slot, guard.value, guard.equal ? 1U : 0U});
      }
    };
    for (const Form& form : forms) {
      words.push_back(form.possible ? 1 : 0);
      add(form.guards);
      add(form.any);
      words.push_back(static_cast<std::uint32_t>(form.changes.size()));
      for (const Change& change : form.changes) {
        words.insert(words.end(), {change.slot, change.operand, change.append ? 1U : 0U});
      }
    }
    return sort_ids_.try_emplace(words, static_cast<Sort>(sort_ids_.size())).first->second;
  }

  void Add(std::size_t position, const Operation& operation, Forms forms) {
    Entry entry{.position = position,
                .called_at = operation.called_at,
                .returned_at = operation.returned_at,
                .required = operation.outcome == Outcome::kOk};
    entry.looks_only =
        std::ranges::all_of(forms, [](const Form& form) { return form.changes.empty(); });
    if (!entry.required && entry.looks_only) return;
    entry.sort = SortOf(forms);
    if (entry.sort == problem_.sorts_.size())
      problem_.sorts_.push_back({.forms = std::move(forms)});
    problem_.operations_.push_back(entry);
  }

  Problem& problem_;
  std::deque<KeyValues>& values_;
  absl::flat_hash_map<std::string_view, Slot> slots_;
  bool mentioning_ = true;  // first of two passes: values are collected and have no IDs yet
  absl::flat_hash_map<std::vector<std::uint32_t>, Sort> sort_ids_;
  std::vector<std::uint32_t> sort_words_;
};

void Problem::Compile(const History& history, const KeyGroup& group) {
  Compiler(*this).Run(history, group);
}

}  // namespace lockstep::sim::history
