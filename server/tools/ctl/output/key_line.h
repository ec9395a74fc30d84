// The file format of `lockstepctl export` and `import`: one JSON object per key and line.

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
  std::int64_t time_to_live = 0;  // the lease's TTL in seconds
  std::int64_t created = 0;       // the create revision of a key with a lease; 0: unknown
};

// Returns the key's line, including the newline. `time_to_live` is ignored for a key without a lease.
std::string WriteKeyLine(const mvccpb::KeyValue& found, std::int64_t time_to_live);

// Parses a line, ignoring unknown members. Returns InvalidArgument with the reason if it is malformed.
absl::StatusOr<KeyLine> ReadKeyLine(const std::string& line);

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_OUTPUT_KEY_LINE_H_
