#include "server/node/membership/bootstrap.h"

#include <algorithm>
#include <cstddef>
#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "core/raft/membership.h"
#include "net/environment.h"
#include "net/introduction.h"
#include "net/proto/forming.pb.h"
#include "server/node/base/address.h"
#include "server/node/datadir/directory.h"
#include "server/node/datadir/join_record.h"
#include "server/node/datadir/member_file.h"
#include "server/node/datadir/sealed_text.h"
#include "server/node/membership/discovery.h"
#include "server/node/membership/identity.h"
#include "server/node/rpc/invoke.h"
#include "server/node/rpc/method_table.h"
#include "storage/status.h"

namespace lockstep::server {
namespace {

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

// Returns InvalidArgument if the response is malformed.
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

constexpr Duration kPollInterval = Milliseconds(100);
constexpr Duration kPollTimeout = Seconds(2);  // includes the TCP and TLS handshakes
constexpr Duration kResolveInterval = Seconds(2);
constexpr Duration kResolveTimeout = Seconds(1);
constexpr Duration kLogInterval = Seconds(5);
constexpr Duration kMembersConnectWithin = Milliseconds(1500);  // three times their longest backoff

const char* Name(BootstrapPhase phase) {
  constexpr const char* kNames[] = {"free", "accepted", "abandoned", "decided"};
  return kNames[static_cast<int>(phase)];
}

struct PollResult {
  std::string address;
  absl::StatusOr<BootstrapView> view = absl::UnknownError("");
};

class Bootstrapper {
 public:
  Bootstrapper(Launcher& launcher, const Settings& settings, Incarnation incarnation,
               BootstrapState stored, net::Transport& transport)
      : launcher_(launcher),
        environment_(launcher.host().environment),
        transport_(transport),
        settings_(settings),
        incarnation_(incarnation),
        log_(launcher.log()),
        monitor_(environment_.NewMonitor()),
        protocol_({settings.cluster_id(), incarnation, settings.bootstrap_expect},
                  std::move(stored)) {
    if (const Address address = settings.advertise_peer.value_or(settings.peer_address());
        IsDialable(address)) {
      configured_own_ = address.ToString();
    }
    for (const Address& address : settings.join) {
      protocol_.Notice(address.ToString());
    }
  }

  BootstrapOutcome Run() {
    const auto ports = launcher_.Listen(settings_, PeerMethods());
    if (const auto* failure = std::get_if<StartFailure>(&ports)) {
      return *failure;
    }
    log_.Write(
        LogLevel::kInfo, "forming",
        {Field("cluster", settings_.cluster_name), Field("expects", settings_.bootstrap_expect)});
    const std::string backups = WhyNoEmptyCluster(launcher_.host().files, settings_);
    const Instant listens_until =
        environment_.Now() + (settings_.auto_join ? kMembersConnectWithin : Duration());
    while (!launcher_.StopRequested()) {
      const bool has_listened = environment_.Now() >= listens_until;
      Resolve();
      Record(PollAll());
      const bool is_held = CopyProtocol().state().phase == BootstrapPhase::kFree &&
                           (!has_listened || !backups.empty());
      if (std::optional<StartFailure> failure = is_held ? std::nullopt : Advance()) {
        return *failure;
      }
      const BootstrapProtocol protocol = CopyProtocol();
      if (protocol.state().phase == BootstrapPhase::kDecided) {
        return protocol.state().proposal;
      }
      if (std::optional<std::string> refusal = protocol.Refusal()) {
        return Existing(*std::move(refusal));
      }
      if (is_held && !settings_.auto_join) {
        return DataFailure(backups);
      }
      if (has_listened) {
        log_.WriteLimited(is_held ? LogLevel::kWarning : LogLevel::kInfo, "forming-waits",
                          kLogInterval, "forming-waits",
                          {Field("for", is_held              ? backups
                                        : dns_error_.empty() ? protocol.Waiting()
                                                             : dns_error_)});
      }
      environment_.Sleep(kPollInterval);
    }
    return std::monostate();
  }

 private:
  // Lets Run() read the protocol without holding the lock during I/O. The port's thread calls only Notice() and view().
  BootstrapProtocol CopyProtocol() const {
    const net::MonitorLock lock(*monitor_);
    return protocol_;
  }

  ExistingCluster Existing(std::string refusal) {
    ExistingCluster existing{.refusal = std::move(refusal), .members = {}, .own_address = own_};
    const net::MonitorLock lock(*monitor_);
    for (const std::string& address : protocol_.Others()) {
      existing.members.push_back({.peer_address = address});
    }
    return existing;
  }

  rpc::Methods PeerMethods() {
    rpc::Methods methods;
    // Members of a running cluster that lists this address keep connecting, and announce their own.
    methods[net::kExchangeMethod].open = [this](rpc::Client* client) {
      if (const std::optional<net::PeerAddress> member = net::ParseIntroduction(
              client->Header(net::kIntroductionKey), settings_.cluster_id())) {
        const net::MonitorLock lock(*monitor_);
        protocol_.Notice(member->address);
      }
      client->Finish({.code = absl::StatusCode::kUnavailable, .text = "the node has no data yet"});
      return nullptr;
    };
    AddBootstrapService(
        [this](const std::string& from) {
          const net::MonitorLock lock(*monitor_);
          protocol_.Notice(from);
          return protocol_.view();
        },
        &methods);
    return methods;
  }

  // The last successful DNS response stays valid until the next one.
  void Resolve() {
    if (resolved_at_ && environment_.Now() < *resolved_at_ + kResolveInterval) {
      return;
    }
    absl::StatusOr<std::vector<std::string>> found =
        DiscoverPeers(transport_, settings_, kResolveTimeout);
    resolved_at_ = environment_.Now();
    dns_error_ = found.ok() ? "" : std::string(found.status().message());
    if (found.ok()) {
      found_ = *std::move(found);
    }
  }

  // Thread-safe.
  absl::StatusOr<BootstrapView> Poll(const std::string& address,
                                     const v1::LookRequest& request) const {
    const auto response =
        rpc::Invoke<v1::LookResponse>(transport_, address, methods::kFormingLook.path, request,
                                      {.deadline = environment_.Now() + kPollTimeout});
    switch (response.status().code()) {
      case absl::StatusCode::kOk:
        return DecodeView(*response);
      case absl::StatusCode::kUnavailable:
        return absl::UnavailableError(absl::StrCat(
            "no connection: ", absl::StripPrefix(response.status().message(), address + ": ")));
      case absl::StatusCode::kDeadlineExceeded:
        return absl::DeadlineExceededError("no response");
      default:
        return absl::UnknownError("does not serve the bootstrap protocol");
    }
  }

  // Polls concurrently, so that the timeouts of unresponsive machines do not add up.
  std::vector<PollResult> PollAll() {
    std::vector<std::string> addresses;
    {
      const net::MonitorLock lock(*monitor_);
      UpdateAddresses();
      addresses = protocol_.Others();
    }
    v1::LookRequest request;
    request.set_from(own_.empty() ? configured_own_ : own_);
    std::vector<PollResult> results(addresses.size());
    std::vector<std::unique_ptr<net::Task>> calls;
    for (std::size_t i = 0; i < addresses.size(); ++i) {
      calls.push_back(environment_.Spawn("bootstrap-poll", [&, i] {
        results[i] = {addresses[i], Poll(addresses[i], request)};
      }));
    }
    while (!calls.empty()) {
      calls.pop_back();
    }
    return results;
  }

  void UpdateAddresses() ABSL_EXCLUSIVE_LOCKS_REQUIRED(monitor_) {
    const bool listed = std::find(found_.begin(), found_.end(), configured_own_) != found_.end();
    own_ = listed ? configured_own_ : detected_own_;
    std::string client;
    if (const Address address = settings_.advertise_client.value_or(settings_.client_address());
        IsDialable(address)) {
      client = address.ToString();
    } else if (const auto peer = ParseAddress(own_); peer.ok()) {
      client = Address{peer->host, address.port}.ToString();
    }
    protocol_.SetAddresses(found_, own_, client);
  }

  void Record(const std::vector<PollResult>& all) {
    const net::MonitorLock lock(*monitor_);
    std::vector<std::string> own;
    for (const PollResult& polled : all) {
      if (!polled.view.ok()) {
        protocol_.Miss(polled.address, std::string(polled.view.status().message()));
        continue;
      }
      protocol_.Hear(polled.address, *polled.view);
      const bool listed = std::find(found_.begin(), found_.end(), polled.address) != found_.end();
      if (polled.view->incarnation == incarnation_ && listed) {
        own.push_back(polled.address);
      }
    }
    if (own.size() == 1) {
      detected_own_ = own.front();
    }
    UpdateAddresses();
  }

  std::optional<StartFailure> Advance() {
    while (const std::optional<BootstrapState> next = CopyProtocol().Next()) {
      const absl::Status stored = WriteBootstrapState(launcher_.host().files, settings_.data_dir,
                                                      CopyProtocol().state(), *next);
      if (!stored.ok()) {
        return DataFailure(stored);
      }
      log_.Write(LogLevel::kInfo, "forming-state",
                 {Field("phase", Name(next->phase)), Field("round", next->round)});
      const net::MonitorLock lock(*monitor_);
      protocol_.Set(*next);
    }
    return std::nullopt;
  }

  Launcher& launcher_;
  net::Environment& environment_;
  net::Transport& transport_;
  const Settings& settings_;
  const Incarnation incarnation_;
  EventLog& log_;
  std::string configured_own_;  // empty if only a wildcard address is configured
  std::string detected_own_;    // the address at which a poll reached this node itself
  std::string own_;
  std::vector<std::string> found_;
  std::string dns_error_;
  std::optional<Instant> resolved_at_;

  const std::unique_ptr<net::Monitor> monitor_;
  BootstrapProtocol protocol_ ABSL_GUARDED_BY(monitor_);
};

}  // namespace

void AddBootstrapService(GetBootstrapView get_view, rpc::Methods* methods) {
  (*methods)[methods::kFormingLook.path] =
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

absl::StatusOr<std::optional<BootstrapState>> ReadBootstrapState(
    FileSystem& files, const std::filesystem::path& directory) {
  const std::filesystem::path path = directory / kBootstrapFileName;
  if (!MayExist(files, path)) {
    return std::nullopt;
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const std::string text, ReadFile(files, path));
  std::optional<BootstrapState> state = ParseBootstrapState(text);
  if (!state) {
    return absl::DataLossError(absl::StrCat(path.string(), ": corrupt, or of a newer version"));
  }
  if (MayExist(files, directory / kBootstrapChecksumsName)) {  // releases up to 0.3 wrote none
    LOCKSTEP_ASSIGN_OR_RETURN(const std::string checksums,
                              ReadFile(files, directory / kBootstrapChecksumsName));
    if (checksums.find(ChecksumLine(text)) == std::string::npos) {
      return absl::DataLossError(absl::StrCat(path.string(), ": does not match ",
                                              kBootstrapChecksumsName,
                                              ": start this node with an empty data-dir"));
    }
  }
  return state;
}

absl::Status WriteBootstrapState(FileSystem& files, const std::filesystem::path& directory,
                                 const BootstrapState& previous, const BootstrapState& next) {
  const std::string text = ToText(next);
  const absl::Status stored = ReplaceFile(files, directory / kBootstrapChecksumsName,
                                          ChecksumLine(ToText(previous)) + ChecksumLine(text));
  return stored.ok() ? ReplaceFile(files, directory / kBootstrapFileName, text) : stored;
}

BootstrapOutcome Bootstrap(Launcher& launcher, const Settings& settings, Incarnation incarnation) {
  const auto stored = ReadBootstrapState(launcher.host().files, settings.data_dir);
  if (!stored.ok()) {
    return DataFailure(stored.status());
  }
  const auto transports = launcher.OpenTransports(settings);
  if (const auto* failure = std::get_if<StartFailure>(&transports)) {
    return *failure;
  }
  return Bootstrapper(launcher, settings, incarnation, stored->value_or(BootstrapState()),
                      *std::get<Transports>(transports).peers)
      .Run();
}

absl::StatusOr<BootstrapView> ViewOfMember(FileSystem& files, const Settings& settings) {
  BootstrapView view{.cluster = settings.cluster_id(),
                     .incarnation = {},
                     .expects = 0,
                     .client_address = "",
                     .state = {}};
  auto record = ReadBootstrapState(files, settings.data_dir);
  if (absl::IsDataLoss(record.status())) {
    record = ReadBootstrapState(files, settings.data_dir);  // the read itself may have been wrong
  }
  if (!record.ok() && !absl::IsDataLoss(record.status())) {
    return record.status();
  }
  const std::optional<BootstrapState> state = record.value_or(std::nullopt);
  if (state && state->phase == BootstrapPhase::kDecided) {
    view.state = *state;
    const auto& members = state->proposal.members;
    if (settings.node_id.value <= members.size()) {
      view.incarnation = members[settings.node_id.value - 1].incarnation;
    }
  }
  return view;
}

void SetAdvertised(FileSystem& files, NodeId node, Settings* settings, EventLog* log) {
  const auto set = [](const std::string& text, std::optional<Address>* address) {
    if (const auto parsed = ParseAddress(text); parsed.ok() && !*address) {
      *address = *parsed;
    }
  };
  if (const std::optional<MemberFile> known = ReadMemberFile(files, settings->data_dir, log)) {
    if (const raft::Member* self = known->membership.Find(known->node); self != nullptr) {
      set(self->peer_address, &settings->advertise_peer);
      set(self->client_address, &settings->advertise_client);
    }
  }
  const auto state = ReadBootstrapState(files, settings->data_dir).value_or(std::nullopt);
  if (node == NodeId() || !state || state->phase != BootstrapPhase::kDecided ||
      node.value > state->proposal.members.size()) {
    return;
  }
  const BootstrapMember& member = state->proposal.members[node.value - 1];
  set(member.peer_address, &settings->advertise_peer);
  set(member.client_address, &settings->advertise_client);
}

}  // namespace lockstep::server
