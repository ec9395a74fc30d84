// The table of etcd's flags, and how lockstepd treats each. Every flag is also an environment variable and a key of the
// configuration file.

#ifndef LOCKSTEP_SERVER_SHELL_CONFIG_ETCD_FLAGS_H_
#define LOCKSTEP_SERVER_SHELL_CONFIG_ETCD_FLAGS_H_

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace lockstep::server::etcd {

enum class Use : std::uint8_t {
  kSupported,
  kIgnored,  // accepted without effect
  kRefused,  // an error unless left at its default
};

struct Flag {
  const char* name;
  const char* default_value;  // "true" or "false" makes the flag a switch
  Use use;
  // The flag's effect (kSupported), why it has none (kIgnored), or the alternative (kRefused).
  const char* help;
  // The Lockstep setting (server/shell/config/table.cc) that takes the value unchanged, or null.
  const char* setting = nullptr;

  bool is_switch() const;
  // Whether it decides who may connect, or how securely. A value of such a flag is never dropped in
  // favor of one from another source.
  bool is_security() const;
};

// Returns the flags in the order of --help.
const std::vector<Flag>& AllFlags();

// Also accepts the names of earlier etcd releases. Returns null for an unknown flag.
const Flag* FindFlag(std::string_view name);

// Whether the name of a flag or key, known or not, suggests a security setting. Ignores case.
bool SuggestsSecurity(std::string_view name);

// Whether a flag or key with this value makes a port use TLS.
bool ListensWithTls(std::string_view name, std::string_view value);

// Returns the text of `etcd --help`.
std::string DescribeFlags();

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_SHELL_CONFIG_ETCD_FLAGS_H_
