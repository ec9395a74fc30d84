#include "sim/hunt/seed_picker.h"

#include <algorithm>
#include <cmath>
#include <numeric>
#include <utility>

#include "sim/hunt/stopwatch.h"
#include "sim/trace/trace.h"
#include "sim/world/run.h"

namespace lockstep::sim {
namespace {

constexpr std::size_t kSamplePlans = 64;
constexpr std::size_t kCandidatesPerPick = 8;
constexpr std::size_t kCandidatesMax = 256;
// One part in four of the CPU time ignores the predictions, because some bugs need an expensive plan.
constexpr std::int64_t kUnguidedDivisor = 4;

// The variances of the regression: of the noise, and the priors of the intercept and of all other weights together.
constexpr double kNoiseVariance = 0.3;
constexpr double kInterceptVariance = 100;
constexpr double kWeightsVariance = 3;

double Dot(const std::vector<double>& a, const std::vector<double>& b) {
  return std::inner_product(a.begin(), a.end(), b.begin(), 0.0);
}

void AddScaled(double factor, const std::vector<double>& from, std::vector<double>& to) {
  for (std::size_t i = 0; i < to.size(); ++i) {
    to[i] += factor * from[i];
  }
}

// Returns the logarithms of the settings, and of the numbers of faults and operations by kind.
std::vector<double> FeaturesOf(const Plan& plan) {
  FaultCounts faults{};
  for (const Fault& fault : plan.faults) {
    ++faults.at(static_cast<std::size_t>(fault.kind));
  }
  ActionCounts actions{};
  for (const PlannedOperation& operation : plan.operations) {
    // Only the actions of an application have names.
    ++actions[(static_cast<std::size_t>(operation.action) + FingerprintOf(operation.name)) %
              actions.size()];
  }
  std::vector<double> features;
  const auto add = [&](auto value) {
    features.push_back(std::log1p(std::abs(static_cast<double>(value))));
  };
  for (const SettingField& setting : SettingFields()) {
    add(plan.settings.*setting.field);
  }
  std::ranges::for_each(faults, add);
  std::ranges::for_each(actions, add);
  add(plan.faults.size());
  add(plan.operations.size());
  return features;
}

}  // namespace

SeedPicker::SeedPicker(std::uint64_t first_seed, std::function<Plan(std::uint64_t)> plan_of,
                       std::size_t lines)
    : plan_of_(std::move(plan_of)), next_seed_(first_seed), reach_counts_(lines) {
  std::vector<Vector> sample;
  while (sample.size() < kSamplePlans) {
    sample.push_back(FeaturesOf(plan_of_(first_seed + sample.size())));
  }
  const std::size_t size = sample[0].size();
  for (std::size_t i = 0; i < size; ++i) {
    double sum = 0, squares = 0;
    for (const Vector& features : sample) {
      sum += features[i];
      squares += features[i] * features[i];
    }
    means_.push_back(sum / kSamplePlans);
    // The addend covers features that are too rare to vary in the sample.
    deviations_.push_back(std::sqrt(squares / kSamplePlans - means_[i] * means_[i] + 0.1));
  }
  cost_weights_.resize(size + 1);  // the last is the intercept
  reach_weights_.assign(lines, cost_weights_);
  covariance_.assign(size + 1, cost_weights_);
  for (std::size_t i = 0; i < size; ++i) {
    covariance_[i][i] = kWeightsVariance / static_cast<double>(size);
  }
  covariance_[size][size] = kInterceptVariance;
  while (candidates_.size() < kSamplePlans) {
    AddCandidate();
  }
}

void SeedPicker::AddCandidate() {
  Vector features = FeaturesOf(plan_of_(next_seed_));
  for (std::size_t i = 0; i < features.size(); ++i) {
    features[i] = std::clamp((features[i] - means_[i]) / deviations_[i], -4.0, 4.0);
  }
  features.push_back(1);
  candidates_[next_seed_++] = {std::move(features)};
  if (candidates_.size() > kCandidatesMax) {
    candidates_.erase(candidates_.begin());
  }
}

std::uint64_t SeedPicker::Pick() {
  // These predict the chance to reach a line, relative to the runs so far, as the mean over the reached lines.
  Vector gain_weights(cost_weights_.size());
  const auto reached_lines =
      static_cast<double>(std::ranges::count_if(reach_counts_, std::identity()));
  for (std::size_t line = 0; line < reach_counts_.size(); ++line) {
    if (const auto count = static_cast<double>(reach_counts_[line]); count > 0) {
      AddScaled(static_cast<double>(runs_) / count / reached_lines, reach_weights_[line],
                gain_weights);
    }
  }
  // The square root, because a longer run also reaches more states.
  const auto score = [&](const auto& candidate) {
    const Vector& features = candidate.second.features;
    return std::max(0.1, Dot(gain_weights, features)) /
           std::sqrt(std::exp(Dot(cost_weights_, features)));
  };
  const bool is_unguided = reached_lines == 0 || unguided_work_ * kUnguidedDivisor <= work_;
  auto picked = candidates_.extract(is_unguided ? candidates_.begin()
                                                : std::ranges::max_element(candidates_, {}, score));
  picked.mapped().is_unguided = is_unguided;
  for (std::size_t i = 0; i < (is_unguided ? 1 : kCandidatesPerPick); ++i) {
    AddCandidate();
  }
  return running_.insert(std::move(picked)).position->first;
}

void SeedPicker::Learn(std::uint64_t seed, Duration work, const std::vector<bool>& reached) {
  const Candidate run = std::move(running_.extract(seed).mapped());
  work = std::max(work, Milliseconds(1));  // a run that crashes reports none
  ++runs_;
  work_ = work_ + work;
  unguided_work_ = unguided_work_ + (run.is_unguided ? work : Duration());

  // Recursive least squares. All predictions share one covariance.
  Vector direction;
  for (const Vector& row : covariance_) {
    direction.push_back(Dot(row, run.features));
  }
  const double variance = kNoiseVariance + Dot(direction, run.features);
  for (std::size_t i = 0; i < covariance_.size(); ++i) {
    AddScaled(-direction[i] / variance, direction, covariance_[i]);
  }
  const auto fit = [&](double observed, Vector& weights) {
    AddScaled((observed - Dot(weights, run.features)) / variance, direction, weights);
  };
  fit(std::log(InSeconds(work)), cost_weights_);
  for (std::size_t line = 0; line < reached.size(); ++line) {
    fit(reached[line] ? 1 : 0, reach_weights_[line]);
    reach_counts_[line] += reached[line] ? 1 : 0;
  }
}

}  // namespace lockstep::sim
