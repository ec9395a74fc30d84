#include "sim/shell/control_request.h"

#include "core/base/parsing.h"
#include "sim/plan/format/text.h"
#include "sim/shell/settler.h"

namespace lockstep::sim {

std::optional<ControlRequest> ParseControlRequest(const Plan& plan, const std::string& verb,
                                                  const std::string& argument, std::string* error) {
  using Verb = ControlRequest::Verb;
  constexpr Duration kDurationMax = Seconds(24 * 3600);
  if (verb == "heal") {
    return ControlRequest{.verb = Verb::kHeal};
  }
  if (verb == "inject") {
    const std::optional<Fault> fault = ParseFault(plan, argument, error);
    return fault ? std::optional(ControlRequest{.verb = Verb::kInject, .fault = *fault})
                 : std::nullopt;
  }
  const bool settles = verb == "settle";
  const std::optional<Duration> duration =
      settles && argument.empty() ? kDefaultSettleLimit : ParseDuration(argument, Seconds(1));
  if (!duration.has_value() || duration->ns <= 0 || *duration > kDurationMax) {
    *error = "expected a duration such as 61s, of at most 24h, not '" + argument + "'";
    return std::nullopt;
  }
  return ControlRequest{.verb = settles ? Verb::kSettle : Verb::kAdvance, .duration = *duration};
}

}  // namespace lockstep::sim
