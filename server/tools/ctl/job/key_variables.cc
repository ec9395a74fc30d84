#include "server/tools/ctl/job/key_variables.h"

#include <cstdlib>

namespace lockstep::server::ctl {
namespace {

constexpr char kKeyVariable[] = "LOCKSTEP_KEY";
constexpr char kDataKeyVariable[] = "LOCKSTEP_DATA_KEY";
// Not LOCKSTEP_TLS_KEY, which would override a LOCKSTEP_KEY that the command sets itself.
constexpr char kSavedKeyVariable[] = "LOCKSTEP_SAVED_TLS_KEY";

std::string VariableOrEmpty(const char* name) {
  const char* const value = std::getenv(name);
  return value == nullptr ? "" : value;
}

}  // namespace

Program::Variables KeyVariables(const std::string& key) {
  return {{kKeyVariable, key}, {kDataKeyVariable, key}, {kSavedKeyVariable, TlsKeyOfKeyVariable()}};
}

std::string TlsKeyOfKeyVariable() {
  // Both are unset if the key does not fit into an environment.
  const bool replaced = VariableOrEmpty(kKeyVariable) == VariableOrEmpty(kDataKeyVariable);
  return VariableOrEmpty(replaced ? kSavedKeyVariable : kKeyVariable);
}

}  // namespace lockstep::server::ctl
