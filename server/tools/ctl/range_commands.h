// lockstepctl's commands about ranges of keys, old revisions and keys with a lease.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_RANGE_COMMANDS_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_RANGE_COMMANDS_H_

#include <cstdint>
#include <string>

#include "core/kv/types.h"

namespace lockstep::net {
class Client;
}

namespace lockstep::server::ctl {

struct Invocation;
struct Printed;
struct PutCommand;

// `get` with any of the flags that ask for more than the present values of some keys.
struct GetRangeCommand {
  enum class SortBy : std::uint8_t { kKey, kVersion, kCreate, kModify, kValue };

  kv::KeyRange keys;
  std::int64_t limit = 0;     // 0: none
  std::int64_t revision = 0;  // 0: the present one
  SortBy sort_by = SortBy::kKey;
  bool descending = false;
  bool raw = false;
  bool keys_only = false;
  bool count_only = false;
  bool serializable = false;
  // Inclusive; 0: no bound.
  std::int64_t min_create_revision = 0;
  std::int64_t max_create_revision = 0;
  std::int64_t min_mod_revision = 0;
  std::int64_t max_mod_revision = 0;
};

struct DeleteRangeCommand {
  kv::KeyRange keys;
  bool with_previous = false;
};

struct CompactCommand {
  std::int64_t revision = 0;
  bool physical = false;  // wait until the data is off the disk of the member that is asked
};

// Writes to standard output while it reads, so that memory stays bounded.
Printed Run(const GetRangeCommand& command, const Invocation& invocation, net::Client& client);
Printed Run(const DeleteRangeCommand& command, const Invocation& invocation, net::Client& client);
Printed Run(const CompactCommand& command, const Invocation& invocation, net::Client& client);
// REQUIRES: the command has a lease.
Printed RunPutWithLease(const PutCommand& command, const Invocation& invocation,
                        net::Client& client);

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_RANGE_COMMANDS_H_
