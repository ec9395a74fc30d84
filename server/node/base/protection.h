// The rule that a copy admits no client that its original refuses. Standbys, replays and imports all apply it.

#ifndef LOCKSTEP_SERVER_NODE_BASE_PROTECTION_H_
#define LOCKSTEP_SERVER_NODE_BASE_PROTECTION_H_

#include <string>

#include "core/kv/standby_types.h"
#include "net/proto/cluster.pb.h"
#include "net/proto/etcd/rpc.pb.h"
#include "net/proto/standby.pb.h"
#include "server/node/base/settings.h"

namespace lockstep::server {

// These two return no certificates.
v1::ClientPort ClientPortOf(const Settings& settings);
v1::ClientPort ClientPortOf(const v1::StatusResponse& status);

v1::Protection ProtectionOf(const v1::ClientPort& port);

// Whether a member has a peer URL with TLS.
bool EncryptsPeers(const etcdserverpb::MemberListResponse& list);
// Whether members send each other plaintext.
bool ExposesPeers(const etcdserverpb::MemberListResponse& list);

// Returns what only `original` requires, such as "TLS and client certificates". Empty if the copy is as protected.
std::string LackingProtection(const v1::Protection& original, const v1::Protection& copy);

// Returns what this member's client port must require, because of where the cluster's data came from.
v1::Protection RequiredProtection(const Settings& settings, const kv::StandbyState& state);

// Adds the requirements of the state `before` to the link that replaces it.
void InheritProtection(const Settings& settings, const kv::StandbyState& before,
                       kv::ClusterMode next_mode, v1::StandbyLink* next);

// Returns the cause and the remedy if this member must not serve keys, and otherwise "".
std::string WhyUnprotected(const Settings& settings, const kv::StandbyState& state);

// Says how the members get the `required` protection of their ports.
std::string HowToProtect(const v1::Protection& required);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_BASE_PROTECTION_H_
