// The flags of etcd, and what becomes of each. A flag is also a variable of the environment and a key of
// the configuration file.

#ifndef LOCKSTEP_SERVER_SHELL_CONFIG_ETCD_FLAGS_H_
#define LOCKSTEP_SERVER_SHELL_CONFIG_ETCD_FLAGS_H_

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace lockstep::server::etcd {

enum class Use : std::uint8_t {
  kServed,   // does what it says
  kNothing,  // is taken, and there is nothing to do
  kRefused,  // is an error, unless it asks for what is so anyway
};

struct Flag {
  const char* name;
  const char* initial;  // what holds without it; "true" or "false" makes it a switch
  Use use;
  // kServed: what it does. kNothing: why there is nothing to do. kRefused: what to do instead.
  const char* help;
  // A setting of Lockstep (server/shell/config/table.cc) that takes the value as it is; null: there is none.
  const char* setting = nullptr;

  bool is_switch() const;
  // Whether it decides who may connect, or how securely. A value of such a flag is never dropped in
  // favor of one from another source.
  bool is_security() const;
};

// In the order of --help.
const std::vector<Flag>& AllFlags();

// Also by the name that it had in an earlier release of etcd. Null: there is no such flag.
const Flag* FindFlag(std::string_view name);

// Whether the name of a flag or key, known or not, suggests a security setting. Ignores case.
bool SuggestsSecurity(std::string_view name);

// Whether a flag or key with this value makes a port use TLS.
bool ListensWithTls(std::string_view name, std::string_view value);

// What `etcd --help` prints.
std::string DescribeFlags();

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_SHELL_CONFIG_ETCD_FLAGS_H_
