#include "sim/drills/deployment.h"

#include <algorithm>

#include "core/kv/command/requests.h"
#include "core/raft/node.h"
#include "net/proto/etcd/rpc.pb.h"
#include "server/node/rpc/method_table.h"
#include "sim/drills/network_replay.h"
#include "sim/machine/link_faults.h"

namespace lockstep::sim {
namespace {

constexpr char kDeploymentKey[] = "k";
constexpr Duration kRestartDelay = Seconds(2);

MachineAddresses AddressesAt(std::size_t number, std::size_t site) {
  const std::string host = absl::StrCat("10.", site, ".0.", number);
  return {.peer = {host, 7101}, .client = {host, 7201}};
}

}  // namespace

Settings DeploymentSettings(std::size_t members, std::size_t machines) {
  Settings settings = ProgramSettings();
  settings.nodes = static_cast<std::int64_t>(machines);
  settings.spares = static_cast<std::int64_t>(machines - members);
  settings.bootstrap = kBootstrapStatic;     // Start() replaces the flags
  settings.heartbeat_interval_us = 250'000;  // fewer events
  settings.delay_min_us = 200;
  settings.delay_spread_us = 2'000;
  settings.disk_spread_us = 500;
  settings.duplicate_permille = 20;
  return settings;
}

Deployment::Deployment(const Settings& settings, const Random& random)
    : plan_{.settings = settings},
      fault_random_(random.Child(4)),
      network_(NetworkSettingsOf(settings), static_cast<std::size_t>(settings.nodes), 0,
               random.Child(0), scheduler_, ignored_probes_, fault_free_),
      calls_(scheduler_, network_, trace_, random.Child(1), Seconds(1)),
      judge_(static_cast<std::size_t>(settings.nodes), ignored_probes_),
      client_(scheduler_, nullptr, random.Child(2)),
      transport_(calls_, client_, {}) {
  const MachineContext context{scheduler_, network_, trace_, ignored_probes_, fault_free_, calls_};
  for (std::size_t i = 0; std::cmp_less(i, settings.nodes); ++i) {
    nodes_.push_back(std::make_unique<SimNode>(NodeId{i + 1}, settings, ClockError(),
                                               random.Child(3).Child(i), context,
                                               std::vector<NodeListener*>{this}));
    nodes_.back()->machine().addresses = AddressesAt(i % kMachinesPerSite, i / kMachinesPerSite);
  }
  judge_.Begin(InitialMembership(settings));
  judge_.SetBounds(kCoreDefaults.bounds);
  judge_.Host(StateMachineOf(settings));
  judge_.clocks().SetDrift(settings.clock_drift_ppm);
  checkers_.emplace(CheckContext{plan_.settings, plan_, requests_, judge_, fault_free_, liveness_,
                                 ignored_probes_, nodes_},
                    judge_);
  calls_.SetLookUp([this](const std::string& service,
                          const std::string& domain) -> absl::StatusOr<std::vector<std::string>> {
    const auto found = srv_records_.find(absl::StrCat(service, ".", domain));
    if (found == srv_records_.end()) {
      return absl::NotFoundError("no such name");
    }
    return found->second;
  });
}

void Deployment::Start(SimNode& node, server::Settings flags) {
  node.Kill();
  node.Deploy(std::move(flags));
  StartAfter({}, node);
}

SimNode& Deployment::StartOn(const Disk& disk, server::Settings flags, std::size_t number) {
  SimNode& node = Node(number);
  if (!judge_.is_restored()) {
    judge_.BeginRestored();
    node.LoadRowsInFirstStart();
  }
  node.disk().CopyFilesOf(disk);
  flags.core = CommonFlags(number, 0).core;
  Start(node, std::move(flags));
  return node;
}

void Deployment::StartAfter(Duration delay, SimNode& node) {
  scheduler_.Call(scheduler_.now() + delay, [&node, restarts = node.restart_count()] {
    if (node.restart_count() == restarts) {
      node.Start();
    }
  });
}

void Deployment::LeaveModel(SimNode& node) {
  node.SetForeignIdentity(true);
  next_id_at_leaving_[node.number()] = judge_.committed_membership().next_id;
}

void Deployment::Loaded(const SimNode& node, const StoredState& /*stored*/) {
  const auto left = next_id_at_leaving_.find(node.number());
  const raft::Member* const member = judge_.committed_membership().Find(node.id());
  if (left != next_id_at_leaving_.end() && node.id() >= left->second && member != nullptr &&
      member->incarnation == node.config().raft.incarnation) {
    next_id_at_leaving_.erase(left);
    Node(node.number().value - 1).SetForeignIdentity(false);
  }
}

void Deployment::EndModel() {
  next_id_at_leaving_.clear();
  for (const std::unique_ptr<SimNode>& node : nodes_) {
    node->SetForeignIdentity(true);
  }
}

StartProgress Deployment::StartUntilOpen(SimNode& node, server::Settings flags) {
  StartProgress progress;
  node.Deploy(std::move(flags));
  if (!node.disk().alive()) {
    return progress;  // it was killed before its first step
  }
  node.StartUntilOpen(&progress);
  for (const SimTime end = scheduler_.now() + Seconds(10);
       !node.machine().is_exiting && !scheduler_.empty() && scheduler_.now() < end;) {
    HandleNextEvent();
  }
  if (!node.machine().is_exiting) {
    node.disk().KillProcess();
  }
  node.EndProcess();
  return progress;
}

void Deployment::HandleNextEvent() {
  try {
    if (const Event event = scheduler_.Pop(); event.kind == EventKind::kCallback) {
      scheduler_.RunCallback(event);
    } else {
      HandleNetworkEvent(event, network_, nodes_);
    }
  } catch (const Violation& violation) {
    // Its evidence would refer to the nodes of the main world.
    throw Violation::OfApplication(violation.property(),
                                   absl::StrCat("in a drill (", steps_, "), ", violation.what()));
  }
}

void Deployment::RunNext() {
  HandleNextEvent();
  for (const std::unique_ptr<SimNode>& node : nodes_) {
    if (node->crash_is_due()) {
      node->Kill();
      StartAfter(kRestartDelay, *node);
    }
  }
}

void Deployment::DisturbNetwork(const Plan& plan) {
  RunFor({});  // begins the starts that are due
  std::vector<NodeId> machines;
  NodeId leader;
  bool is_modeled = true;
  for (const std::unique_ptr<SimNode>& node : nodes_) {
    if (!node->has_process()) {
      continue;
    }
    machines.push_back(node->number());
    is_modeled = is_modeled && !node->has_foreign_identity();
    if (leader == NodeId() || (node->running() && RaftOf(*node).role() == Role::kLeader)) {
      leader = node->number();
    }
  }
  const std::vector<Fault> faults =
      machines.size() < 2 ? std::vector<Fault>()
                          : DrawLinkFaults(plan, plan_.settings, machines, leader, fault_random_);
  if (faults.empty()) {
    return;
  }
  Note("network faults");
  fault_free_.BeginDisturbance();
  network_.SetSettings(FaultyLinksOf(plan, plan_.settings));
  SimTime end;
  for (const Fault& fault : faults) {
    const SimTime begin = scheduler_.now() + (fault.at - SimTime());
    for (const bool begins : {true, false}) {
      scheduler_.Call(begins ? begin : begin + fault.lasts,
                      [=, this] { SetLinkFault(network_, fault, {fault.node}, begins); });
    }
    end = std::max(end, begin + fault.lasts);
  }
  while (scheduler_.now() <= end) {
    RunFor(Milliseconds(fault_random_.Between(1, 1500)));
    if (is_modeled) {
      WriteAndRead();
    }
  }
  network_.SetSettings(NetworkSettingsOf(plan_.settings));
  RunFor(std::max(network_.last_arrival() - scheduler_.now(), Duration()));
  fault_free_.EndDisturbance(scheduler_.now());
}

bool Deployment::WriteAndRead() {
  const std::size_t before = acknowledged_.size();
  for (const std::unique_ptr<SimNode>& node : nodes_) {
    if (!node->running()) {
      continue;
    }
    const std::string key = absl::StrCat("replicated-", requests_);
    const std::vector<server::ReplyResult> replies =
        ExecuteAll(*node, {kv::Transact{.transaction = kv::PutTransaction(key, "v")},
                           Read{.range = kv::Range{.keys = {"a", "z"}, .limit = 20}}});
    if (const auto* const result = CommandResultAs<kv::TransactionResult>(replies.front())) {
      acknowledged_[key] = result->revision;
    }
  }
  return acknowledged_.size() > before;
}

void Deployment::CheckReplication(Property property, const Plan& plan) {
  for (std::size_t i = 1; i < nodes_.size(); ++i) {
    if (Node(i).restart_count() == 0) {
      Note("join machine ", i);
      server::Settings flags = CommonFlags(i, 0);
      flags.cluster_name = Node(0).flags().cluster_name;
      flags.join = {Node(0).addresses().peer};
      Start(Node(i), std::move(flags));
    }
  }
  DisturbNetwork(plan);
  const auto is_equal_voter = [this](const auto& node) {
    return node->running() && RaftOf(*node).membership().membership.IsVoter(node->id()) &&
           RaftOf(*node).membership().membership.rules == raft::kRulesKnown &&
           node->replica().machine().summary() == Node(0).replica().machine().summary();
  };
  if (!Await(Seconds(40), [this] { return WriteAndRead(); }) ||
      !Await(Seconds(40), [&] { return std::ranges::all_of(nodes_, is_equal_voter); })) {
    Fail(property,
         "all machines should be voters of the newest cluster version that accept writes and have "
         "equal data, but are not after "
         "40 s");
  }
  for (const auto& [key, revision] : acknowledged_) {
    if (Node(0).replica().machine().Find(key).value_or(kv::KeyValue()).mod_revision != revision) {
      Fail(property, "key ", key, " is lost, but its put was acknowledged at revision ",
           revision.value);
    }
  }
}

void Deployment::AwaitLeadership(Property property, const SimNode& node) {
  const SimTime end = scheduler_.now() + Seconds(10);
  while (!node.running() || RaftOf(node).role() != Role::kLeader ||
         node.replica().machine().summary().applied_term != RaftOf(node).current_term()) {
    if (scheduler_.now() > end || !node.stop_reason().empty()) {
      Fail(property, "the only voter must elect itself and commit, but made no progress. ",
           node.stop_reason());
    }
    RunNext();
  }
}

std::vector<server::ReplyResult> Deployment::ExecuteAll(const SimNode& node,
                                                        std::vector<RequestBody> requests) {
  // After a violation, the callbacks outlive this call.
  const auto replies = std::make_shared<std::map<std::size_t, server::ReplyResult>>();
  for (std::size_t i = 0; i < requests.size(); ++i) {
    ++requests_;
    node.services().context().dispatcher->Submit(
        std::move(requests[i]), kv::Credentials::Member(), node.LocalTime() + kCallTimeout,
        [replies, i](server::ReplyResult reply, const auto&) {
          replies->emplace(i, std::move(reply));
        });
  }
  for (const SimTime end = scheduler_.now() + kCallTimeout;
       replies->size() < requests.size() && scheduler_.now() < end;) {
    RunNext();
  }
  std::vector<server::ReplyResult> results(requests.size(), Refusal{Reason::kStoppedInFlight});
  for (auto& [i, reply] : *replies) {
    results[i] = std::move(reply);
  }
  return results;
}

Revision Deployment::PutAsMember(const SimNode& node, const std::string& key,
                                 const std::string& value) {
  const server::ReplyResult reply =
      Execute(node, kv::Transact{.transaction = kv::PutTransaction(key, value)});
  const auto* const result = CommandResultAs<kv::TransactionResult>(reply);
  return result == nullptr ? Revision() : result->revision;
}

std::vector<WatchResponse> Deployment::Watch(const SimNode& node, CreateWatch request) {
  server::Dispatcher& dispatcher = *node.services().context().dispatcher;
  const WatchStreamId stream = dispatcher.NewWatchStream();
  request.credentials = kv::Credentials::Member();
  dispatcher.Watch(stream, std::move(request), &watched_);
  RunFor(Milliseconds(10));
  if (!node.running() || watched_.responses.empty()) {
    Fail("progress", "a watch got no response. ", node.stop_reason());
  }
  dispatcher.EndWatch(stream);
  return std::exchange(watched_.responses, {});
}

server::Settings Deployment::CommonFlags(std::size_t number, std::size_t site) {
  const MachineAddresses own = AddressesAt(number, site);
  server::Settings flags;
  flags.data_dir = kDataDirectory;
  flags.listen_peer = flags.advertise_peer = own.peer;
  flags.listen_client = flags.advertise_client = own.client;
  flags.given["advertise-peer"] = flags.given["advertise-client"] = {};
  flags.client_cert_auth = true;
  flags.core.raft.heartbeat_interval = Microseconds(plan_.settings.heartbeat_interval_us);
  flags.core.state_machine = StateMachineOf(plan_.settings);
  flags.core.maintenance_interval = {};
  return flags;
}

server::Settings Deployment::ChartFlags(std::size_t number, std::size_t replicas,
                                        std::size_t site) {
  server::Settings flags = CommonFlags(number, site);
  flags.auto_join = true;
  flags.auto_move = false;
  flags.bootstrap_expect = replicas;
  for (std::size_t each = 0; each < replicas; ++each) {
    flags.discover.push_back(AddressesAt(each, site).peer);
  }
  flags.join = {AddressesAt(replicas, site).peer, AddressesAt(replicas + 1, site).peer};
  return flags;
}

server::Settings Deployment::EtcdFlags(std::size_t number, std::size_t members, std::size_t site) {
  server::Settings flags = CommonFlags(number, site);
  server::EtcdModeSettings& etcd = flags.etcd.emplace();
  etcd.name = absl::StrCat("m", number);
  etcd.client_urls = {"http://" + flags.advertise_client->ToString()};
  for (std::size_t each = 0; each < members; ++each) {
    etcd.initial_cluster.push_back({absl::StrCat("m", each), AddressesAt(each, site).peer});
  }
  return flags;
}

std::string Deployment::PublishSrvRecords(std::vector<std::string> peers) {
  std::string domain = absl::StrCat("zone-", srv_records_.size(), ".test");
  srv_records_["_etcd-server._tcp." + domain] = std::move(peers);
  return domain;
}

void Deployment::RunFor(Duration time) {
  const SimTime end = scheduler_.now() + time;
  while (!scheduler_.empty() && scheduler_.next_time() <= end) {
    RunNext();
  }
  scheduler_.IdleUntil(end);
}

bool Deployment::Await(Duration timeout, absl::FunctionRef<bool()> condition) {
  const SimTime end = scheduler_.now() + timeout;
  while (!condition()) {
    if (scheduler_.now() >= end) {
      return false;
    }
    RunFor(Milliseconds(500));
  }
  return true;
}

bool Deployment::Put(const SimNode& node, const std::string& value) {
  etcdserverpb::PutRequest request;
  request.set_key(kDeploymentKey);
  request.set_value(value);
  return Call<etcdserverpb::PutResponse>(node.addresses().client, methods::kPut.path, request).ok();
}

std::optional<std::string> Deployment::Get(const SimNode& node) {
  etcdserverpb::RangeRequest request;
  request.set_key(kDeploymentKey);
  const auto response =
      Call<etcdserverpb::RangeResponse>(node.addresses().client, methods::kRange.path, request);
  if (!response.ok()) {
    return std::nullopt;
  }
  return response->kvs().empty() ? "" : response->kvs(0).value();
}

void Deployment::EnableAuth(const SimNode& node) {
  const auto call = [&](const char* method, const google::protobuf::MessageLite& request) {
    // All responses of this service begin with the header.
    CallOrFail<etcdserverpb::AuthEnableResponse>(
        node.addresses().client, absl::StrCat("/etcdserverpb.Auth/", method), request);
  };
  etcdserverpb::AuthUserAddRequest user;
  user.set_name(kv::kRoot);
  user.set_password(kRootPassword);
  call("UserAdd", user);
  etcdserverpb::AuthUserGrantRoleRequest grant;
  grant.set_user(kv::kRoot);
  grant.set_role(kv::kRoot);
  call("UserGrantRole", grant);
  call("AuthEnable", etcdserverpb::AuthEnableRequest());
}

void Deployment::Check(const absl::Status& status) const {
  if (!status.ok()) {
    Fail("drill-setup", "an operation failed without an injected fault: " + status.ToString());
  }
}

}  // namespace lockstep::sim
