// The flags by which get, delete and watch are told of more keys than those that are named.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_RANGE_FLAGS_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_RANGE_FLAGS_H_

#include <CLI/CLI.hpp>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "core/kv/types.h"

namespace lockstep::server::ctl {

struct RangeFlags {
  bool prefix = false;
  bool from_key = false;
  bool all = false;
  std::optional<std::string> range_end;

  // This must live for as long as `app`.
  void AddTo(CLI::App* app);

  bool given() const { return prefix || from_key || all || range_end; }

  // What the flags make of the keys that are named. `command` is named in the error.
  absl::StatusOr<std::vector<kv::KeyRange>> Resolve(const std::string& command,
                                                    const std::vector<std::string>& keys) const;
  // The same where there can be only one range.
  absl::StatusOr<kv::KeyRange> ResolveOne(const std::string& command,
                                          const std::vector<std::string>& keys) const;
};

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_RANGE_FLAGS_H_
