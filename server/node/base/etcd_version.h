// The etcd version that the API is compatible with. Clients parse it to detect features: use only digits and dots.

#ifndef LOCKSTEP_SERVER_NODE_BASE_ETCD_VERSION_H_
#define LOCKSTEP_SERVER_NODE_BASE_ETCD_VERSION_H_

namespace lockstep::server::etcd {

inline constexpr char kEtcdVersion[] = "3.6.14";
inline constexpr char kEtcdClusterVersion[] = "3.6.0";

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_BASE_ETCD_VERSION_H_
