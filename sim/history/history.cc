#include "sim/history/history.h"

#include <algorithm>
#include <span>

#include "absl/container/btree_map.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"

namespace lockstep::sim::history {
namespace {

constexpr std::size_t kQuotedBytesMax = 48;
constexpr std::size_t kDescribedStepsMax = 12;

// In the order of the enumerators.
constexpr const char* kModelNames[] = {"register", "kv", "txn", "mutex", "store"};
constexpr const char* kActionNames[] = {"read", "write", "get",      "put",     "append", "delete",
                                        "cas",  "txn",   "cond_txn", "acquire", "release"};
constexpr const char* kOutcomeNames[] = {"ok", "fail", "unknown"};

template <class Enum>
std::optional<Enum> Named(std::span<const char* const> names, std::string_view name) {
  const auto found = std::find(names.begin(), names.end(), name);
  if (found == names.end()) return std::nullopt;
  return static_cast<Enum>(found - names.begin());
}

bool Belongs(Action action, Model model) {
  switch (model) {
    case Model::kRegister:
      return action == Action::kRead || action == Action::kWrite || action == Action::kCas;
    case Model::kKv:
      return action == Action::kGet || action == Action::kPut || action == Action::kAppend ||
             action == Action::kDelete || action == Action::kCas;
    case Model::kTxn:
      return action == Action::kTxn;
    case Model::kMutex:
      return action == Action::kAcquire || action == Action::kRelease;
    case Model::kStore:
      return action == Action::kGet || action == Action::kPut || action == Action::kDelete ||
             action == Action::kCas || action == Action::kTxn || action == Action::kCondTxn;
  }
  return false;
}

bool NoWrites(const std::vector<Step>& steps) {
  return std::all_of(steps.begin(), steps.end(),
                     [](const Step& step) { return step.kind == Step::Kind::kRead; });
}

// By key: whether it holds a list rather than a value, as far as is known.
using KeyKinds = absl::btree_map<std::string, bool>;

// What is wrong with the steps and their results, or nothing.
std::string StepsError(const std::vector<Step>& steps, const std::vector<StepResult>* results,
                       const History& history, KeyKinds& kinds) {
  if (results != nullptr && results->size() != steps.size()) {
    return absl::StrFormat("%d results for %d steps", results->size(), steps.size());
  }
  for (std::size_t i = 0; i < steps.size(); ++i) {
    const Step& step = steps[i];
    const StepResult* result = results != nullptr ? &(*results)[i] : nullptr;
    const bool append = step.kind == Step::Kind::kAppend;
    const bool as_list = append || (result != nullptr && result->kind == StepResult::Kind::kList);
    if (step.kind == Step::Kind::kRead) {
      if (step.value) return absl::StrFormat("step %d reads and has a value", i + 1);
    } else if (result != nullptr && *result != StepResult{}) {
      return absl::StrFormat("step %d writes and has a result", i + 1);
    }
    if (append && !step.value) return absl::StrFormat("step %d appends nothing", i + 1);
    if (as_list) {
      if (history.model == Model::kStore) {
        return absl::StrFormat("step %d uses a list, which model store does not have", i + 1);
      }
      if (history.initial) {
        return absl::StrFormat("step %d uses a list, but keys start as %s", i + 1,
                               Quote(history.initial));
      }
    }
    const bool as_value =
        (step.kind == Step::Kind::kWrite && step.value) ||
        (result != nullptr && result->kind == StepResult::Kind::kValue && result->value);
    if ((as_list || as_value) && kinds.try_emplace(step.key, as_list).first->second != as_list) {
      return absl::StrFormat("key %s is used both as a list and as a value", Quote(step.key));
    }
  }
  return "";
}

// What is wrong with an operation's arguments and result, or nothing.
std::string ArgumentsError(const Operation& operation, const History& history, KeyKinds& kinds) {
  if (!Belongs(operation.action, history.model)) {
    return absl::StrFormat("model %s has no operation %s", Name(history.model),
                           Name(operation.action));
  }
  const bool ok = operation.outcome == Outcome::kOk;
  if (!ok && (operation.seen || operation.succeeded || !operation.results.empty())) {
    return absl::StrFormat("a result, but the outcome is %s", Name(operation.outcome));
  }
  if (!operation.linearizable && !OnlyReads(operation)) {
    return absl::StrFormat("%s is not linearizable, and writes", Name(operation.action));
  }
  switch (operation.action) {
    case Action::kPut:
    case Action::kAppend:
      if (!operation.value) return absl::StrFormat("%s without a value", Name(operation.action));
      break;
    case Action::kTxn:
      return StepsError(operation.steps, ok ? &operation.results : nullptr, history, kinds);
    case Action::kCondTxn: {
      const bool then = ok && operation.succeeded;
      const bool otherwise = ok && !operation.succeeded;
      const std::string error =
          StepsError(operation.steps, then ? &operation.results : nullptr, history, kinds);
      if (!error.empty()) return error;
      return StepsError(operation.else_steps, otherwise ? &operation.results : nullptr, history,
                        kinds);
    }
    default:
      break;
  }
  return "";
}

// What is wrong with the times, given when each client's last operation returned; or nothing.
std::string TimesError(const Operation& operation, std::int64_t last_call,
                       absl::btree_map<std::int64_t, std::int64_t>& busy_until) {
  if (operation.called_at == kNever) return "the call has no time";
  if (operation.called_at < last_call) {
    return absl::StrFormat("call %d comes after call %d: operations must be in the order of calls",
                           operation.called_at, last_call);
  }
  const bool unknown = operation.outcome == Outcome::kUnknown;
  if (unknown != (operation.returned_at == kNever)) {
    return unknown ? "the outcome is unknown, yet it returned"
                   : absl::StrFormat("the outcome is %s, yet it never returned",
                                     Name(operation.outcome));
  }
  if (operation.returned_at < operation.called_at) {
    return absl::StrFormat("return %d before call %d", operation.returned_at, operation.called_at);
  }
  const auto [found, added] = busy_until.try_emplace(operation.client, 0);
  if (!added && found->second > operation.called_at) {
    if (found->second != kNever) {
      return absl::StrFormat("client %d has another operation under way, which returns at %d",
                             operation.client, found->second);
    }
    return absl::StrFormat("client %d is used again after an operation with unknown outcome",
                           operation.client);
  }
  // A read that got no answer leaves nothing behind: its client may go on.
  found->second = unknown && OnlyReads(operation) ? operation.called_at : operation.returned_at;
  return "";
}

// `result` may be null.
std::string DescribeStep(const Step& step, const StepResult* result) {
  if (step.kind == Step::Kind::kWrite) return "write " + step.key + " " + Quote(step.value);
  if (step.kind == Step::Kind::kAppend) return "append " + step.key + " " + Quote(step.value);
  if (result == nullptr) return "read " + step.key;
  if (result->kind == StepResult::Kind::kNoClaim) return "read " + step.key + " = ?";
  const bool is_list = result->kind == StepResult::Kind::kList;
  return "read " + step.key + " = " + (is_list ? QuoteList(result->list) : Quote(result->value));
}

std::string DescribeSteps(const std::vector<Step>& steps, const std::vector<StepResult>* results) {
  std::vector<std::string> shown;
  for (std::size_t i = 0; i < std::min(steps.size(), kDescribedStepsMax); ++i) {
    shown.push_back(DescribeStep(steps[i], results != nullptr ? &(*results)[i] : nullptr));
  }
  if (shown.size() < steps.size()) {
    shown.push_back(absl::StrFormat("and %d more", steps.size() - shown.size()));
  }
  return "[" + absl::StrJoin(shown, ", ") + "]";
}

void AppendCondition(std::string* out, const Condition& condition) {
  const bool equal = condition.kind == Condition::Kind::kEqual;
  *out += condition.key + (equal ? " == " : " != ") + Quote(condition.value);
}

}  // namespace

const char* Name(Model model) { return kModelNames[static_cast<std::size_t>(model)]; }
const char* Name(Action action) { return kActionNames[static_cast<std::size_t>(action)]; }
const char* Name(Outcome outcome) { return kOutcomeNames[static_cast<std::size_t>(outcome)]; }

std::optional<Model> ModelNamed(std::string_view name) { return Named<Model>(kModelNames, name); }
std::optional<Action> ActionNamed(std::string_view name) {
  return Named<Action>(kActionNames, name);
}
std::optional<Outcome> OutcomeNamed(std::string_view name) {
  return Named<Outcome>(kOutcomeNames, name);
}

bool OnlyReads(const Operation& operation) {
  if (operation.action == Action::kTxn) return NoWrites(operation.steps);
  if (operation.action == Action::kCondTxn)
    return NoWrites(operation.steps) && NoWrites(operation.else_steps);
  return operation.action == Action::kRead || operation.action == Action::kGet;
}

bool MakesNoClaim(const Operation& operation) {
  return operation.outcome == Outcome::kFail ||
         (operation.outcome == Outcome::kUnknown && OnlyReads(operation)) ||
         !operation.linearizable;
}

absl::Status ValidateHistory(const History& history, std::size_t* bad_operation) {
  KeyKinds kinds;
  absl::btree_map<std::int64_t, std::int64_t> busy_until;  // by client
  std::int64_t last_call = std::numeric_limits<std::int64_t>::min();
  for (std::size_t i = 0; i < history.operations.size(); ++i) {
    const Operation& operation = history.operations[i];
    std::string error = ArgumentsError(operation, history, kinds);
    if (error.empty()) error = TimesError(operation, last_call, busy_until);
    if (!error.empty()) {
      if (bad_operation != nullptr) *bad_operation = i;
      return absl::InvalidArgumentError(error);
    }
    last_call = operation.called_at;
  }
  return absl::OkStatus();
}

std::string Quote(const Value& value) {
  if (!value) return "absent";
  std::string out = "\"";
  for (const char c : *value) {
    if (out.size() > kQuotedBytesMax) {
      out += absl::StrFormat("...\" (%d bytes)", value->size());
      return out;
    }
    if (c == '"' || c == '\\') {
      out += '\\';
      out += c;
    } else if (c < ' ' || c > '~') {
      out += absl::StrFormat("\\x%02x", static_cast<unsigned char>(c));
    } else {
      out += c;
    }
  }
  return out + "\"";
}

std::string QuoteList(const std::vector<std::string>& list) {
  std::string text;
  for (const std::string& element : list) text += (text.empty() ? "" : " ") + element;
  return "list " + Quote(text);
}

std::string Describe(const Operation& operation) {
  const bool ok = operation.outcome == Outcome::kOk;
  std::string out = Name(operation.action);
  if (!operation.key.empty()) out += " " + operation.key;
  switch (operation.action) {
    case Action::kRead:
    case Action::kGet:
      if (ok) out += absl::StrFormat(" = %s", Quote(operation.seen));
      break;
    case Action::kWrite:
    case Action::kPut:
    case Action::kAppend:
      out += absl::StrFormat(" %s", Quote(operation.value));
      break;
    case Action::kCas:
      out += absl::StrFormat(" %s -> %s", Quote(operation.expected), Quote(operation.value));
      if (ok) out += operation.succeeded ? " = true" : " = false";
      break;
    case Action::kDelete:
      if (ok) out += operation.succeeded ? " = true" : " = false";
      break;
    case Action::kTxn:
      out += " " + DescribeSteps(operation.steps, ok ? &operation.results : nullptr);
      break;
    case Action::kCondTxn:
      out += " if " + absl::StrJoin(operation.conditions, ", ", AppendCondition);
      if (ok) {
        out += operation.succeeded ? " (held) " : " (did not hold) ";
        out += DescribeSteps(ExecutedSteps(operation), &operation.results);
      } else {
        out += " then " + DescribeSteps(operation.steps, nullptr);
        out += " else " + DescribeSteps(operation.else_steps, nullptr);
      }
      break;
    case Action::kAcquire:
    case Action::kRelease:
      break;
  }
  if (!operation.linearizable) out += " (not linearizable)";
  if (operation.outcome == Outcome::kUnknown) out += " (unknown)";
  if (operation.outcome == Outcome::kFail) out += " (fail)";
  return out;
}

const std::vector<Step>& ExecutedSteps(const Operation& operation) {
  return operation.action == Action::kTxn || operation.succeeded ? operation.steps
                                                                 : operation.else_steps;
}

}  // namespace lockstep::sim::history
