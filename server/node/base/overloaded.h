// Combines lambdas into one visitor for std::visit. Abseil has this only from a release after Debian 12's.

#ifndef LOCKSTEP_SERVER_NODE_BASE_OVERLOADED_H_
#define LOCKSTEP_SERVER_NODE_BASE_OVERLOADED_H_

namespace lockstep {

template <class... Functions>
struct Overloaded : Functions... {
  using Functions::operator()...;
};
template <class... Functions>
Overloaded(Functions...) -> Overloaded<Functions...>;

}  // namespace lockstep

#endif  // LOCKSTEP_SERVER_NODE_BASE_OVERLOADED_H_
