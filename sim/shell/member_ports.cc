#include "sim/shell/member_ports.h"

#include <algorithm>
#include <chrono>
#include <future>
#include <utility>

#include "server/node/native/cluster_service.h"
#include "sim/machine/node_services.h"
#include "sim/machine/rpc_port.h"
#include "sim/shell/client_process.h"

namespace lockstep::sim {
namespace {

// A simulated member stops faster than a real client acknowledges its GOAWAY.
constexpr Duration kDrainGrace = Milliseconds(200);

}  // namespace

MemberPorts::MemberPorts(const std::vector<std::vector<server::Address>>& addresses,
                         std::uint64_t last_number, Callbacks callbacks)
    : callbacks_(std::move(callbacks)), last_call_(last_number), last_connection_(last_number) {
  for (const std::vector<server::Address>& own : addresses) {
    members_.emplace_back().addresses = own;
    Bind(members_.back());
  }
}

void MemberPorts::Bind(Member& member) {
  for (server::Address& address : member.addresses) {
    auto listener = server::Listener::Bind(address);
    ThrowIfError(listener.status());
    address = (*listener)->address();
    member.listeners.push_back(*std::move(listener));
  }
}

std::vector<server::Address> MemberPorts::addresses() const {
  std::vector<server::Address> first;
  first.reserve(members_.size());
  for (const Member& member : members_) {
    first.push_back(member.addresses.front());
  }
  return first;
}

void MemberPorts::Attach(World& world) {
  world_ = &world;
  world.cluster().program().on_output = [this](ProgramOutput output) {
    members_[output.node.value - 1].outputs.push_back(std::move(output));
  };
}

void MemberPorts::Detach() {
  for (Member& member : members_) {
    member.front.reset();
    member.outputs.clear();
  }
  cut_offs_.clear();
  world_ = nullptr;
}

void MemberPorts::NoticeStops() {
  for (std::size_t i = 0; world_ != nullptr && i < members_.size(); ++i) {
    members_[i].is_stopping |= world_->cluster().nodes()[i]->is_stopping();
  }
}

void MemberPorts::Update() {
  NoticeStops();
  for (NodeId id{1}; id.value <= members_.size(); id = id.Next()) {
    Update(id, members_[id.value - 1]);
  }
}

void MemberPorts::Update(NodeId id, Member& member) {
  const SimNode& node = world_->cluster().node(id);
  if (member.is_stopping) {  // etcd ends its remaining calls only by closing their connections
    std::erase_if(member.outputs, [](const ProgramOutput& output) {
      return output.end && output.end->code == absl::StatusCode::kUnavailable;
    });
  }
  if (member.front != nullptr && node.restart_count() != member.restart_count) {
    if (member.is_stopping) {
      member.front->Send(std::exchange(member.outputs, {}));
      member.front->Drain(kDrainGrace);
    }
    Close(member);
  }
  if (member.front == nullptr && member.listeners.empty()) {
    Bind(member);
  }
  if (const RpcPort* const port = world_->cluster().calls().PortAt(ClientAddressOf(id));
      member.front == nullptr && port != nullptr) {
    Open(id, member, *port);
  }
  if (member.front != nullptr) {
    member.is_paused = node.paused();
    member.front->wire().SetSilent(member.is_paused || !cut_offs_.empty());
    if (member.is_stopping) {
      member.front->Drain({});
    }
    if (!member.outputs.empty()) {
      member.front->Send(std::move(member.outputs));
    }
  }
  member.outputs.clear();
}

void MemberPorts::Open(NodeId id, Member& member, const RpcPort& port) {
  const auto submit = [this](ProgramInput input) {
    callbacks_.post(
        [this, input = std::move(input)]() mutable { callbacks_.handle(std::move(input)); });
  };
  member.restart_count = world_->cluster().node(id).restart_count();
  member.is_stopping = false;
  member.front = std::make_unique<Front>(std::exchange(member.listeners, {}), port.methods(),
                                         Front::Options{id, &last_call_, &last_connection_, submit,
                                                        [this, id] { return Sample(id); }});
  world_->cluster().node(id).machine().services().ExportTo(member.front->metrics());
}

void MemberPorts::Close(Member& member) {
  member.front->ReleasePorts();
  Bind(member);
  member.front.reset();
}

bool MemberPorts::HasChanges() const {
  for (NodeId id{1}; id.value <= members_.size(); id = id.Next()) {
    const Member& member = members_[id.value - 1];
    const SimNode& node = world_->cluster().node(id);
    if (member.front == nullptr
            ? world_->cluster().calls().PortAt(ClientAddressOf(id)) != nullptr
            : !member.outputs.empty() || node.restart_count() != member.restart_count ||
                  node.is_stopping() || node.paused() != member.is_paused) {
      return true;
    }
  }
  return false;
}

bool MemberPorts::IsConnected(std::uint64_t connection) const {
  return std::ranges::any_of(members_, [connection](const Member& member) {
    return member.front != nullptr && member.front->wire().PortsOf(connection).has_value();
  });
}

void MemberPorts::Apply(const ShellFault& fault) {
  const FaultKind kind = fault.fault.kind;
  if (kind == FaultKind::kCutOff && fault.begins) {
    cut_offs_.insert(fault.number);
  } else {
    cut_offs_.erase(fault.number);
  }
  for (const Member& member : members_) {
    if (member.front == nullptr) {
      continue;
    }
    if (Wire& wire = member.front->wire(); !fault.begins) {
      wire.End(fault.number);
    } else if (kind == FaultKind::kSilenceConnection) {
      wire.Silence(fault.connection, fault.number);
    } else if (kind == FaultKind::kHalfOpen) {
      wire.MakeHalfOpen(fault.number);
    } else if (kind == FaultKind::kResetConnections) {
      wire.ResetAll();
    }
  }
}

std::vector<server::ProcessEntry> MemberPorts::ProcessesAt(NodeId id,
                                                           std::uint64_t connection) const {
  Front* const front = members_[id.value - 1].front.get();
  const auto ports = front != nullptr ? front->wire().PortsOf(connection) : std::nullopt;
  return ports ? ProcessesWithConnection(ports->first, ports->second)
               : std::vector<server::ProcessEntry>();
}

// Runs on a port's thread. It only reads the world, so it is no input.
server::NodeSample MemberPorts::Sample(NodeId id) {
  const auto promise = std::make_shared<std::promise<server::NodeSample>>();
  std::future<server::NodeSample> sample = promise->get_future();
  callbacks_.post([this, id, promise] {
    if (const SimNode& node = world_->cluster().node(id); node.running() && !node.paused()) {
      const server::ServiceContext& context = node.services().context();
      const Status status = node.replica().GetStatus(node.LocalTime());
      promise->set_value({.status = status,
                          .described = server::DescribeNode(context, status),
                          .links = context.links(),
                          .log_db_bytes = context.log_db_bytes(),
                          .state_db_bytes = context.state_db_bytes()});
    }
  });
  return sample.wait_for(std::chrono::seconds(1)) == std::future_status::ready
             ? sample.get()
             : server::NodeSample();
}

}  // namespace lockstep::sim
