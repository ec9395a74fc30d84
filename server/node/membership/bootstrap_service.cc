#include "server/node/membership/bootstrap_service.h"

#include <memory>
#include <utility>

namespace lockstep::server {

void EncodeView(const BootstrapView& view, v1::LookResponse* response) {
  response->set_cluster_id(view.cluster.value);
  response->set_incarnation(view.incarnation.value);
  response->set_expects(view.expects);
  response->set_client_address(view.client_address);
  response->set_phase(static_cast<v1::LookResponse::Phase>(static_cast<int>(view.state.phase) +
                                                           v1::LookResponse::FREE));
  response->set_round(view.state.round);
  response->set_proposal_round(view.state.proposal.round);
  for (const BootstrapMember& member : view.state.proposal.members) {
    v1::FormingMember& added = *response->add_members();
    added.set_peer_address(member.peer_address);
    added.set_client_address(member.client_address);
    added.set_incarnation(member.incarnation.value);
  }
}

absl::StatusOr<BootstrapView> DecodeView(const v1::LookResponse& response) {
  if (response.phase() < v1::LookResponse::FREE || response.phase() > v1::LookResponse::DECIDED) {
    return absl::InvalidArgumentError("unknown bootstrap phase: the peer runs another version");
  }
  BootstrapView view{.cluster = {response.cluster_id()},
                     .incarnation = {response.incarnation()},
                     .expects = response.expects(),
                     .client_address = response.client_address(),
                     .state = {}};
  view.state.phase = static_cast<BootstrapPhase>(response.phase() - v1::LookResponse::FREE);
  view.state.round = response.round();
  view.state.proposal.round = response.proposal_round();
  if (response.members_size() > static_cast<int>(raft::kMembersMax) ||
      view.client_address.size() > raft::kAddressBytesMax) {
    return absl::InvalidArgumentError("too many members, or too long an address");
  }
  for (const v1::FormingMember& member : response.members()) {
    view.state.proposal.members.push_back(
        {member.peer_address(), member.client_address(), {member.incarnation()}});
  }
  if (const std::string error = Validate(view.state); !error.empty()) {
    return absl::InvalidArgumentError(error);
  }
  return view;
}

void AddBootstrapService(GetBootstrapView get_view, rpc::Methods* methods) {
  (*methods)["/lockstep.v1.Forming/Look"] =
      rpc::Unary<rpc::Call>([get_view = std::move(get_view)](std::unique_ptr<rpc::Call> call) {
        v1::LookRequest request;
        if (!request.ParseFromString(call->request)) {
          call->status = {.code = absl::StatusCode::kInternal, .text = "not a LookRequest"};
        } else if (const absl::StatusOr<BootstrapView> view = get_view(request.from()); view.ok()) {
          v1::LookResponse response;
          EncodeView(*view, &response);
          call->SetMessage(response);
        } else {
          call->status = {.code = absl::StatusCode::kUnavailable,
                          .text = "this member cannot read its bootstrap record"};
        }
        rpc::Call::Return(std::move(call));
      });
}

}  // namespace lockstep::server
