// The result of a start that failed.

#ifndef LOCKSTEP_SERVER_NODE_BASE_START_FAILURE_H_
#define LOCKSTEP_SERVER_NODE_BASE_START_FAILURE_H_

#include <string>

#include "server/node/base/exit_codes.h"

namespace lockstep::server {

// Why a node did not start: one line, and how the program is to end.
struct StartFailure {
  ExitCode code = ExitCode::kFailure;
  std::string text;
  bool damaged = false;  // the node's files are: as they are, they will never be of use again
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_BASE_START_FAILURE_H_
