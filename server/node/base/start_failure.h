// The error of a node that could not start.

#ifndef LOCKSTEP_SERVER_NODE_BASE_START_FAILURE_H_
#define LOCKSTEP_SERVER_NODE_BASE_START_FAILURE_H_

#include <string>

#include "absl/status/status.h"
#include "server/node/base/exit_codes.h"

namespace lockstep::server {

struct StartFailure {
  ExitCode code = ExitCode::kFailure;
  std::string text;
  bool is_corrupt = false;  // the node's files are corrupt, so a plain restart cannot succeed
};

// Returns a failure that concerns the data directory.
inline StartFailure DataFailure(const std::string& text) { return {ExitCode::kDataFolder, text}; }
inline StartFailure DataFailure(const absl::Status& status) {
  return DataFailure(std::string(status.message()));
}

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_BASE_START_FAILURE_H_
