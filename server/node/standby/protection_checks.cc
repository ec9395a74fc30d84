#include "server/node/standby/protection_checks.h"

#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/node/base/protection.h"
#include "server/node/base/tls_inspector.h"
#include "server/node/standby/ports.h"

namespace lockstep::server::standby {
namespace {

// Returns all that any of the ports requires.
v1::Protection StrongestOf(const std::vector<MemberPort>& ports) {
  v1::Protection strongest;
  for (const MemberPort& each : ports) {
    strongest.MergeFrom(ProtectionOf(each.port));
  }
  return strongest;
}

}  // namespace

absl::Status CheckStandbyProtection(const Member& source, Link* link) {
  LOCKSTEP_ASSIGN_OR_RETURN(const std::vector<MemberPort> theirs,
                            OtherPorts(source.local(), *link));
  const v1::Protection required = StrongestOf(theirs);
  if (!required.tls()) {
    return absl::OkStatus();
  }
  *link->mutable_required() = required;
  LOCKSTEP_ASSIGN_OR_RETURN(const std::vector<MemberPort> ours, OwnPorts(source.local()));
  for (const MemberPort& each : ours) {
    const std::string lacking = LackingProtection(required, ProtectionOf(each.port));
    if (!lacking.empty() && !each.port.may_be_unprotected()) {
      return absl::FailedPreconditionError(
          absl::StrCat("the source requires ", lacking, ", but the client port of ", each.name,
                       " does not: restart each member with ", HowToProtect(required)));
    }
  }
  const ServiceContext& node = source.local().node();
  if (node.settings->peers_use_tls() || node.links().empty() ||
      node.settings->standby_allow_unprotected) {
    return absl::OkStatus();
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const pb::MemberListResponse list, source.EtcdMembers());
  return EncryptsPeers(list)
             ? absl::FailedPreconditionError(
                   "the source has TLS between its members, but this cluster does not: restart "
                   "each member with peer-cert-file, peer-key-file and peer-trusted-ca-file; or "
                   "with standby-allow-unprotected, if the data may be exposed")
             : absl::OkStatus();
}

absl::Status RecordProtection(const Member& source, LocalState* state) {
  const Local& local = source.local();
  LOCKSTEP_ASSIGN_OR_RETURN(const Endpoints endpoints, EndpointsOf(state->link));
  if (!endpoints.uses_tls || state->link.required().client_certificates()) {
    return absl::OkStatus();
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const v1::ClientPort port, local.node().tls_inspector->Probe(
                                                           source.address(), local.is_canceled()));
  if (LackingProtection(ProtectionOf(port), state->link.required()).empty()) {
    return absl::OkStatus();
  }
  Link link = state->link;
  *link.mutable_required() = ProtectionOf(port);
  return local.SetState(state, state->mode(), link);
}

absl::Status CheckReplayProtection(const Member& etcd, const Link& link) {
  const Local& local = etcd.local();
  const Settings& settings = *local.node().settings;
  LOCKSTEP_ASSIGN_OR_RETURN(const LocalState state, local.State());
  v1::Protection required = ProtectionOf(ClientPortOf(settings));
  required.MergeFrom(state.link.required());
  required.set_authentication(state.auth.is_enabled);
  if (settings.standby_allow_unprotected || LackingProtection(required, {}).empty()) {
    return absl::OkStatus();
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const RemoteState theirs, etcd.State());
  LOCKSTEP_ASSIGN_OR_RETURN(const std::vector<MemberPort> ports, OtherPorts(local, link));
  required.set_peer_tls(required.tls() && settings.peers_use_tls());
  bool exposes_peers = false;
  if (required.peer_tls()) {
    LOCKSTEP_ASSIGN_OR_RETURN(const pb::MemberListResponse list, etcd.EtcdMembers());
    exposes_peers = ExposesPeers(list);
  }
  for (const MemberPort& each : ports) {
    v1::Protection offered = ProtectionOf(each.port);
    offered.set_peer_tls(!exposes_peers);
    offered.set_authentication(theirs.auth.is_enabled);
    if (const std::string lacking = LackingProtection(required, offered); !lacking.empty()) {
      return absl::FailedPreconditionError(
          absl::StrCat("this cluster requires ", lacking, ", but in etcd, ", each.name,
                       " does not: secure etcd alike, or restart this cluster's members with "
                       "standby-allow-unprotected, if the data may be exposed"));
    }
  }
  return absl::OkStatus();
}

}  // namespace lockstep::server::standby
