#include "sim/check/api/api_model.h"

#include <algorithm>
#include <utility>

#include "core/assert.h"
#include "server/node/rpc/method_table.h"
#include "sim/check/api/step.h"

namespace lockstep::sim {
namespace {

const std::vector<MethodModel>& MethodModels() {
  static const std::vector<MethodModel> models = [] {
    std::vector<MethodModel> all;
    for (const auto service :
         {KvMethods, NativeMethods, LeaseMethods, AuthMethods, ClusterMethods}) {
      std::ranges::move(service(), std::back_inserter(all));
    }
    return all;
  }();
  return models;
}

}  // namespace

ApiVerdict CheckApiCall(const Reference& reference, const ApiCall& call) {
  const auto model = std::ranges::find(MethodModels(), call.method, &MethodModel::path);
  CORE_ASSERT(model != MethodModels().end());
  const bool has_succeeded = call.errors.front() == ApiError::kNone;
  const std::string observed = call.response.SerializeAsString();
  ApiVerdict verdict;
  Index oldest = call.first;
  std::ptrdiff_t best_score = -1;
  const auto explains = [&](const ApiState& before, const ApiState& after) {
    ApiStep step{call, before, after};
    std::unique_ptr<google::protobuf::Message> response(call.response.New());
    model->run(step, *response);
    oldest = step.may_be_stale || step.is_local ? call.first_local : call.first;
    const std::string expected = step.ok() ? response->SerializeAsString() : "";
    // The closest step has the longest common prefix with the response, which begins with its revision.
    const std::ptrdiff_t score =
        2 * (std::ranges::mismatch(expected, observed).in1 - expected.begin()) +
        (step.flaw == nullptr ? 1 : 0);
    if (score > best_score) {
      best_score = score;
      verdict = {false, step.is_local, step.error, std::move(response), step.flaw};
    }
    return has_succeeded ? step.ok() && step.flaw == nullptr && expected == observed
                         : step.allows_observed_error;
  };
  for (Index index = reference.last_index();; index = index.Previous()) {
    const ApiState after = ApiState::After(reference, index);
    verdict.is_explained =
        (index > call.first && explains(ApiState::Before(reference, index), after)) ||
        explains(after, after);
    if (verdict.is_explained || index <= oldest || IsUnavailable(call.errors.front())) {
      return verdict;
    }
  }
}

const std::vector<std::string_view>& ModeledMethods() {
  static const std::vector<std::string_view> modeled = [] {
    std::vector<std::string_view> paths;
    for (const methods::Row* const row : methods::kAll) {
      if (std::ranges::count(MethodModels(), std::string_view(row->path), &MethodModel::path) !=
          0) {
        paths.emplace_back(row->path);
      }
    }
    return paths;
  }();
  return modeled;
}

}  // namespace lockstep::sim
