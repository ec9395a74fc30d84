#include "sim/shell/endpoints.h"

#include <cstdio>
#include <optional>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"

namespace lockstep::sim {

server::Address LoopbackAddress(std::uint16_t first_port, std::size_t index) {
  return {"127.0.0.1", static_cast<std::uint16_t>(first_port == 0 ? 0 : first_port + index)};
}

Environment VariablesOf(const std::vector<server::Address>& members, const server::Address& control,
                        EndpointForm form) {
  const auto join = [&](const char* scheme) {
    return absl::StrJoin(members, ",", [scheme](std::string* to, const server::Address& member) {
      absl::StrAppend(to, scheme, member.ToString());
    });
  };
  return {{"ETCDCTL_ENDPOINTS",
           form == EndpointForm::kNone
               ? std::nullopt
               : std::optional(join(form == EndpointForm::kUrls ? "http://" : ""))},
          {"LOCKSTEP_ENDPOINTS", join("")},
          {"LOCKSTEP_SIM_URL", "http://" + control.ToString()}};
}

void PrintVariables(const Environment& variables) {
  for (const auto& [name, value] : variables) {
    if (value.has_value()) {
      absl::PrintF("%s=%s\n", name, *value);
    }
  }
  std::fflush(stdout);
}

}  // namespace lockstep::sim
