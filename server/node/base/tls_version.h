#ifndef LOCKSTEP_SERVER_NODE_BASE_TLS_VERSION_H_
#define LOCKSTEP_SERVER_NODE_BASE_TLS_VERSION_H_

#include <cstdint>

namespace lockstep::server::rpc {

// The supported TLS versions, oldest first.
enum class TlsVersion : std::uint8_t { kTls12, kTls13 };

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_NODE_BASE_TLS_VERSION_H_
