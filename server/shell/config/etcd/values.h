// What the flags of etcd are set to, wherever that was said.

#ifndef LOCKSTEP_SERVER_SHELL_CONFIG_ETCD_VALUES_H_
#define LOCKSTEP_SERVER_SHELL_CONFIG_ETCD_VALUES_H_

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace lockstep::server::etcd {

class Values {
 public:
  // Takes the value of a flag, by any name that it ever had. What was set before is replaced.
  // InvalidArgument if there is no such flag, or if a switch is told something else than yes or no.
  absl::Status Set(std::string_view flag, const std::string& text);

  // Whether `text` differs from the value that a security flag has been given, or asks for
  // TLS on a port that has been given none.
  // REQUIRES: there is such a flag.
  bool Contradicts(std::string_view flag, const std::string& text) const;

  bool IsGiven(std::string_view flag) const;
  // What it was set to, else what holds without it; a switch is "true" or "false".
  // REQUIRES: there is such a flag.
  std::string Get(std::string_view flag) const;
  bool IsOn(std::string_view flag) const { return Get(flag) == "true"; }

  // What people should know, and what is no error.
  std::vector<std::string> notes;
  // Numbers without a unit are nanoseconds, where flags have times with one.
  bool from_file = false;

 private:
  std::map<std::string, std::string, std::less<>> given_;
};

// The program's arguments, without its name. InvalidArgument names the first that is wrong.
absl::StatusOr<Values> ReadFlags(const std::vector<std::string>& arguments);

// Adds what variables say (each "NAME=VALUE") of flags that are not set. Those that begin as etcd's do
// and mean nothing are noted.
absl::Status AddVariables(const std::vector<std::string>& environment, Values* values);

// All that a file in YAML or JSON says. InvalidArgument has the form "FILE:LINE: what is wrong".
absl::StatusOr<Values> ReadConfigFile(const std::string& path);

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_SHELL_CONFIG_ETCD_VALUES_H_
