// A key as a line of JSON: what `lockstepctl export` writes and `lockstepctl import` reads.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_OUTPUT_KEY_LINE_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_OUTPUT_KEY_LINE_H_

#include <cstdint>
#include <string>

#include "absl/status/statusor.h"
#include "net/proto/etcd/kv.pb.h"

namespace lockstep::server::ctl {

struct KeyLine {
  std::string key;
  std::string value;
  std::int64_t lease = 0;         // 0: none
  std::int64_t time_to_live = 0;  // of the lease, in seconds
  std::int64_t created = 0;       // the create revision of a key with a lease; 0: unknown
};

// With its newline. `time_to_live` is the lease's, if the key has one.
std::string WriteKeyLine(const mvccpb::KeyValue& found, std::int64_t time_to_live);

// InvalidArgument says what is wrong with the line. Members that it does not know are left out.
absl::StatusOr<KeyLine> ReadKeyLine(const std::string& line);

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_OUTPUT_KEY_LINE_H_
