#include "sim/shell/fault_shrinker.h"

#include <algorithm>
#include <cstddef>
#include <string>
#include <utility>

#include "absl/strings/match.h"
#include "sim/faults/faults.h"
#include "sim/hunt/stopwatch.h"
#include "sim/program/hints.h"
#include "sim/shell/unused_faults.h"

namespace lockstep::sim {
namespace {

using Faults = CommandRunner::Faults;

constexpr std::size_t kAttemptsPerSet = 3;
constexpr std::size_t kRatingRuns = 10;
constexpr std::size_t kPairsMax = 30;
constexpr std::size_t kRunsPerVariant = 5;
constexpr std::int64_t kRanksMax = 3;

bool HasHint(const Failure& failure) { return absl::StrContains(failure.text, "\nhint: "); }

// Whether each fault that waits for another one has it.
bool CanBegin(const Faults& faults) {
  return std::ranges::all_of(faults, [&](const Fault& fault) {
    return !fault.request || !fault.request->after ||
           std::ranges::any_of(faults, [&](const Fault& other) {
             return &other != &fault && other.kind == fault.request->after;
           });
  });
}

// No fault at all comes first, since the test itself may be flaky.
std::vector<Faults> SinglesOf(const Faults& faults) {
  std::vector<Faults> sets = {{}};
  for (const Fault& fault : faults) {
    sets.push_back({fault});
  }
  return sets;
}

std::vector<Faults> PairsOf(const Faults& faults) {
  std::vector<Faults> sets;
  for (std::size_t i = 0; i < faults.size(); ++i) {
    for (std::size_t j = i + 1; j < faults.size() && sets.size() < kPairsMax; ++j) {
      sets.push_back({faults[i], faults[j]});
    }
  }
  return sets;
}

std::vector<Faults> WithoutOne(const Faults& faults) {
  std::vector<Faults> sets(faults.size(), faults);
  for (std::size_t i = 0; i < sets.size(); ++i) {
    sets[i].erase(sets[i].begin() + static_cast<std::ptrdiff_t>(i));
  }
  return sets;
}

// Clients queue for a lock in any order, so the same fault may end the lease of another role in each run.
std::vector<Faults> RankedVariantsOf(Faults faults, const Failure& failure,
                                     const ProgramPlanOptions& options) {
  constexpr FaultKind kWithhold = FaultKind::kWithholdKeepAlives;
  Fault& first = faults.front();
  if (first.kind != kWithhold && first.kind != FaultKind::kRevokeLease) {
    if (!absl::StrContains(failure.text, kExpiredWithLease) ||
        std::ranges::count(options.kinds, kWithhold) == 0) {
      return {};
    }
    first = {.at = first.at, .kind = kWithhold, .lasts = kForever, .request = first.request};
  }
  std::vector<Faults> sets;
  for (first.amount = 1; first.amount <= kRanksMax; ++first.amount) {
    sets.push_back(faults);
  }
  return sets;
}

// A fault also repeats badly if it races with the program's start, ends too soon, or affects a member that the client
// uses only sometimes.
std::vector<Faults> VariantsOf(const Faults& faults, const Failure& failure,
                               const ProgramPlanOptions& options) {
  if (faults.empty() || !faults.front().request.has_value()) {
    return {};
  }
  std::vector<Faults> sets = RankedVariantsOf(faults, failure, options);
  for (const std::uint64_t later : {1U, 3U}) {
    if (std::optional<RequestTrigger>& trigger = sets.emplace_back(faults).front().request) {
      trigger->nth += later;
    }
  }
  if (const Duration lasts = faults.front().lasts;
      lasts != Duration() && lasts < options.outage_max) {
    sets.emplace_back(faults).front().lasts = std::min(lasts * 3, options.outage_max);
  }
  const FaultRow& row = RowOf(faults.front().kind);
  for (const FaultKind kind : {FaultKind::kCutOff, FaultKind::kCrashAll}) {
    if ((row.node || row.kind == FaultKind::kSilenceConnection) && faults.size() == 1 &&
        std::ranges::count(options.kinds, kind) != 0) {
      sets.push_back({{.at = faults.front().at,
                       .kind = kind,
                       .lasts = faults.front().lasts,
                       .request = faults.front().request}});
    }
  }
  return sets;
}

class FaultShrinker {
 public:
  FaultShrinker(const CommandRunner& runner, const Faults& faults, std::uint64_t schedule,
                const Failure& failure, Duration time)
      : runner_(runner),
        schedule_(schedule),
        failure_(failure),
        time_(time),
        result_{.faults = BegunFaults(faults, failure)} {}

  ShrunkFaults Shrink() {
    const Faults all = result_.faults;
    Reduce();
    if (!result_.failed_run && has_seen_other_message_) {  // the message differs in each run
      compares_messages_ = false;
      result_ = {.faults = all};
      Reduce();
    }
    if (result_.failures + 1 < result_.runs) {
      TakeReliableVariant();
    }
    result_.is_complete = HasTime();
    return std::move(result_);
  }

 private:
  void Reduce() {
    if (!TakeFirstThatFails(SinglesOf(result_.faults)) &&
        !TakeFirstThatFails(PairsOf(result_.faults))) {
      while (result_.faults.size() > 3 && TakeFirstThatFails(WithoutOne(result_.faults))) {
      }
    }
    Rate();
  }

  bool HasTime() const { return !Interrupted() && watch_.Elapsed() < time_; }

  // Starved runs count only if the host is always busy, which it was if the seed's own failure is starved.
  bool IsTrusted(const LiveResult& result) const {
    return result.run.starvation.empty() || !ProgramLineOf(failure_, kStarvationLine).empty();
  }

  bool FailsInSameTest(const LiveResult& result) const {
    return result.run.failure && IsTrusted(result) &&
           CoarseCauseOf(*result.run.failure) == CoarseCauseOf(failure_);
  }

  bool FailsAlike(const LiveResult& result) const {
    return FailsInSameTest(result) &&
           (!compares_messages_ ||
            MessagePatternOf(result.run.failure.value()) == MessagePatternOf(failure_));
  }

  bool TakeFirstThatFails(std::vector<Faults> sets) {
    std::erase_if(sets, [this](const Faults& set) {
      return set.size() >= result_.faults.size() || !CanBegin(set);
    });
    std::vector<Faults> attempts;
    for (std::size_t i = 0; i < kAttemptsPerSet; ++i) {
      attempts.insert(attempts.end(), sets.begin(), sets.end());
    }
    bool has_found = false;
    const auto done = [&](std::size_t index, LiveResult result) {
      has_found = FailsAlike(result) && (HasHint(*result.run.failure) || !HasHint(failure_));
      if (has_found) {
        result_.faults = BegunFaults(attempts[index], *result.run.failure);
        result_.failed_run = std::move(result);
      }
      return !has_found;
    };
    runner_.RunAll(attempts, schedule_, done, [this] { return HasTime(); });
    return has_found;
  }

  void TakeReliableVariant() {
    const std::vector<Faults> variants =
        VariantsOf(result_.faults, failure_, runner_.plan_options());
    std::vector<Faults> attempts;
    for (const Faults& variant : variants) {
      attempts.insert(attempts.end(), kRunsPerVariant, variant);
    }
    std::vector<std::size_t> failures(variants.size());
    const auto done = [&](std::size_t index, const LiveResult& result) {
      return !FailsAlike(result) || ++failures[index / kRunsPerVariant] < kRunsPerVariant;
    };
    runner_.RunAll(attempts, schedule_, done, [this] { return HasTime(); });
    const auto reliable = std::ranges::find(failures, kRunsPerVariant);
    if (reliable == failures.end()) {
      return;
    }
    ShrunkFaults before = std::exchange(
        result_, {.faults = variants[static_cast<std::size_t>(reliable - failures.begin())]});
    Rate();
    if (result_.failures <= before.failures) {
      result_ = std::move(before);
    }
  }

  void Rate() {
    const auto done = [this](std::size_t, LiveResult result) {
      ++(IsTrusted(result) ? result_.runs : result_.starved);
      has_seen_other_message_ |= FailsInSameTest(result) && !FailsAlike(result);
      if (FailsAlike(result)) {
        ++result_.failures;
        if (!result_.failed_run ||
            (HasHint(*result.run.failure) && !HasHint(*result_.failed_run->run.failure))) {
          result_.failed_run = std::move(result);
        }
      }
      return true;
    };
    runner_.RunAll(std::vector(kRatingRuns, result_.faults), schedule_, done,
                   [this] { return HasTime(); });
  }

  const CommandRunner& runner_;
  const std::uint64_t schedule_;
  const Failure& failure_;
  const Duration time_;
  const Stopwatch watch_;
  ShrunkFaults result_;
  bool compares_messages_ = true;
  bool has_seen_other_message_ = false;
};

}  // namespace

ShrunkFaults ShrinkFaults(const CommandRunner& runner, const std::vector<Fault>& faults,
                          std::uint64_t schedule, const Failure& failure, Duration time) {
  return FaultShrinker(runner, faults, schedule, failure, time).Shrink();
}

}  // namespace lockstep::sim
