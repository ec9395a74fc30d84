// `lockstepctl watch`: prints each change of some keys, or runs a program for it.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_WATCH_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_WATCH_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "core/kv/types.h"
#include "net/client.h"
#include "net/error.h"
#include "net/proto/etcd/kv.pb.h"

namespace lockstep::server::ctl {

struct WatchOptions {
  std::vector<kv::KeyRange> keys;
  std::int64_t revision = 0;  // the start revision; 0: the next one
  bool with_previous = false;
  std::vector<std::string> program;  // empty: print the events
};

// Returns the line that `watch` and `history` print for an event.
std::string FormatEvent(const mvccpb::Event& event, bool json, bool with_previous);

// A member also cancels a watch as compacted at a revision that is too large to load. Returns the error of reading
// `key` at `revision`, whose cause is kCompacted only after a real compaction.
std::optional<net::Error> TryReadAt(net::Client& client, const std::string& key,
                                    std::int64_t revision);

inline constexpr char kTooLargeToWatch[] =
    " exceed the size limit of a watch, a quarter of the member's memory-bytes-max or at least 256 "
    "MiB: "
    "select fewer keys, or use 'get --revision'";

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_WATCH_H_
