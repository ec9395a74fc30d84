// Parses the requests to the control port (control.h).

#ifndef LOCKSTEP_SIM_SHELL_CONTROL_REQUEST_H_
#define LOCKSTEP_SIM_SHELL_CONTROL_REQUEST_H_

#include <cstdint>
#include <optional>
#include <string>

#include "core/types.h"
#include "sim/plan/plan.h"

namespace lockstep::sim {

struct ControlRequest {
  enum class Verb : std::uint8_t { kInject, kAdvance, kHeal, kSettle };

  Verb verb = Verb::kHeal;
  Fault fault = {};        // to inject
  Duration duration = {};  // to advance by, or the limit of settle
};

// Returns nullopt and sets `*error` if the argument is invalid, or does not suit `plan`.
// REQUIRES: ControlPort serves `verb`.
std::optional<ControlRequest> ParseControlRequest(const Plan& plan, const std::string& verb,
                                                  const std::string& argument, std::string* error);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_CONTROL_REQUEST_H_
