// Formats a key and its state for the text of a violation.

#ifndef LOCKSTEP_SIM_CHECK_MODEL_KEY_VALUE_TEXT_H_
#define LOCKSTEP_SIM_CHECK_MODEL_KEY_VALUE_TEXT_H_

#include <optional>
#include <string>

#include "absl/strings/str_cat.h"
#include "core/kv/types.h"
#include "sim/history/history.h"

namespace lockstep::sim {

// `k0 = "v" (create revision 2, mod revision 3, version 2)`, or `no key k0`. A long value is truncated.
inline std::string KeyValueText(const std::string& key, const std::optional<kv::KeyValue>& state) {
  if (!state.has_value()) {
    return "no key " + key;
  }
  return absl::StrCat(state->key, " = ", history::Quote(std::string(state->value.view())),
                      " (create revision ", state->create_revision.value, ", mod revision ",
                      state->mod_revision.value, ", version ", state->version,
                      state->lease == LeaseId() ? "" : absl::StrCat(", lease ", state->lease.value),
                      ")");
}

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_CHECK_MODEL_KEY_VALUE_TEXT_H_
