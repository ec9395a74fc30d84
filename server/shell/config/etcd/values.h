// The values of etcd's flags, from the command line, the environment or a configuration file.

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
  // Sets or replaces a flag's value; former names work too. Returns InvalidArgument for an unknown flag, or for a
  // switch whose value is not a boolean.
  absl::Status Set(std::string_view flag, const std::string& text);

  // Whether `text` differs from the value that a security flag has been given, or asks for
  // TLS on a port that has been given none.
  // REQUIRES: there is such a flag.
  bool Contradicts(std::string_view flag, const std::string& text) const;

  bool IsGiven(std::string_view flag) const;
  // Returns the given value or the default; a switch is "true" or "false".
  // REQUIRES: there is such a flag.
  std::string Get(std::string_view flag) const;
  bool IsOn(std::string_view flag) const { return Get(flag) == "true"; }

  // Warnings to log at startup.
  std::vector<std::string> notes;
  // In a configuration file, a duration without a unit is in nanoseconds.
  bool from_file = false;

 private:
  std::map<std::string, std::string, std::less<>> given_;
};

// Parses the arguments after the program's name. InvalidArgument names the first invalid one.
absl::StatusOr<Values> ReadFlags(const std::vector<std::string>& arguments);

// Sets the flags that are not given yet from `environment` ("NAME=VALUE"). Adds a note for each unknown ETCD_ variable.
absl::Status AddVariables(const std::vector<std::string>& environment, Values* values);

// Reads a YAML or JSON file. InvalidArgument has the form "FILE:LINE: what is wrong".
absl::StatusOr<Values> ReadConfigFile(const std::string& path);

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_SHELL_CONFIG_ETCD_VALUES_H_
