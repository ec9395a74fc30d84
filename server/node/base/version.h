// What this program is, and which formats it reads and writes.

#ifndef LOCKSTEP_SERVER_NODE_BASE_VERSION_H_
#define LOCKSTEP_SERVER_NODE_BASE_VERSION_H_

#include <string>

namespace lockstep::server {

inline constexpr char kVersion[] = LOCKSTEP_VERSION;  // the project's, from meson.build

// For --version: the program's name and version, and the version of each format on disk.
std::string DescribeVersion(const std::string& program);

}  // namespace lockstep::server

namespace lockstep::server::etcd {

// The etcd version that the API is compatible with. Clients parse it to detect features: use only digits and dots.
inline constexpr char kEtcdVersion[] = "3.6.14";
inline constexpr char kEtcdClusterVersion[] = "3.6.0";

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_BASE_VERSION_H_
