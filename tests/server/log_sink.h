// Captures a node's log in a stream, for tests.

#ifndef LOCKSTEP_TESTS_SERVER_LOG_SINK_H_
#define LOCKSTEP_TESTS_SERVER_LOG_SINK_H_

#include <ostream>
#include <string>

#include "server/shell/observe/log.h"

namespace lockstep::server {

// `stream` must outlive the sink.
inline LineSink WriteTo(std::ostream* stream) {
  return [stream](const std::string& line) {
    *stream << line << "\n";
    return true;
  };
}

}  // namespace lockstep::server

#endif  // LOCKSTEP_TESTS_SERVER_LOG_SINK_H_
