// Moves out all that a large aggregate has gathered.

#ifndef LOCKSTEP_CORE_BASE_TAKE_H_
#define LOCKSTEP_CORE_BASE_TAKE_H_

#include <memory>
#include <utility>

namespace lockstep {

// Leaves `from` as constructed. std::exchange(from, {}) does the same by an assignment, which looks
// at each member of both sides. REQUIRES: T's default constructor does not throw.
template <class T>
T Take(T& from) {
  T taken = std::move(from);
  std::destroy_at(&from);
  std::construct_at(&from);
  return taken;
}

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_BASE_TAKE_H_
