#include "core/state_machine.h"

#include <algorithm>

namespace lockstep {

bool IsValidName(std::string_view name) {
  constexpr std::size_t kNameBytesMax = 64;
  return !name.empty() && name.size() <= kNameBytesMax &&
         std::all_of(name.begin(), name.end(), [](char c) {
           return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '-' || c == '_';
         });
}

std::string Validate(const StateMachineType& type) {
  if (!IsValidName(type.name)) {
    return "the name of a state machine must be 1 to 64 lowercase letters, digits, '-' and '_'";
  }
  return type.make == nullptr ? "state machine " + type.name + " has no function `make`" : "";
}

std::string RowPrefixOf(std::string_view name) {
  return "lockstep/machine/" + std::string(name) + "/";
}

std::string RowsEndOf(std::string_view name) {
  std::string end = RowPrefixOf(name);
  ++end.back();
  return end;
}

}  // namespace lockstep
