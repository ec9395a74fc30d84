#include "server/node/membership/form.h"

#include <algorithm>
#include <chrono>
#include <future>
#include <iterator>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "net/proto/forming.pb.h"
#include "net/srv.h"
#include "server/node/datadir/directory.h"
#include "server/node/datadir/member_file.h"
#include "server/node/membership/forming_service.h"
#include "server/node/rpc/health.h"
#include "server/shell/os/listener.h"
#include "server/shell/os/system_host.h"
#include "server/shell/rpc/certificates.h"
#include "server/shell/rpc/client_connection.h"
#include "server/shell/rpc/port.h"

namespace lockstep::server {
namespace {

constexpr char kFileName[] = "forming";

constexpr std::chrono::milliseconds kLookEvery(100);
constexpr Duration kAnswerWithin = Seconds(2);  // includes the TCP and TLS handshakes
constexpr std::chrono::seconds kResolveEvery(2);
constexpr Duration kResolveWithin = Seconds(1);
constexpr Duration kRepeatInterval = Seconds(5);
constexpr std::uint64_t kKeptDescriptors = 64;  // for all but connections

const char* Name(FormingPhase phase) {
  switch (phase) {
    case FormingPhase::kFree:
      return "free";
    case FormingPhase::kAccepted:
      return "accepted";
    case FormingPhase::kAbandoned:
      return "abandoned";
    case FormingPhase::kDecided:
      return "decided";
  }
  return "?";
}

// What another machine shows, or why it shows nothing.
struct Looked {
  std::string address;
  absl::StatusOr<FormingView> view;
};

class Former {
 public:
  Former(const Settings& settings, Incarnation incarnation, FormingState stored, EventLog* log)
      : settings_(settings),
        incarnation_(incarnation),
        log_(*log),
        forming_({settings.cluster_id(), incarnation, settings.bootstrap_expect},
                 std::move(stored)) {
    if (const Address address = settings.advertise_peer.value_or(*settings.listen_peer);
        IsDialable(address)) {
      configured_own_ = address.ToString();
    }
  }

  ~Former() {
    peer_listener_.reset();
    client_listener_.reset();
    for (rpc::Port* const port : {peer_port_.get(), client_port_.get()}) {
      if (port != nullptr) {
        port->Stop(Milliseconds(200));
      }
    }
  }

  std::variant<std::monostate, Proposal, StartFailure> Run(const std::function<bool()>& give_up) {
    if (std::optional<StartFailure> failure = Listen()) {
      return *failure;
    }
    log_.Write(
        LogLevel::kInfo, "forming",
        {Field("cluster", settings_.cluster_name), Field("expects", settings_.bootstrap_expect)});
    while (!give_up()) {
      Resolve();
      TakeIn(LookAtAll());
      if (std::optional<StartFailure> failure = Advance()) {
        return *failure;
      }
      const FormingState& state = forming_.state();
      if (state.phase == FormingPhase::kDecided) {
        return state.proposal;
      }
      if (const std::optional<std::string> refusal = forming_.Refusal()) {
        return StartFailure{ExitCode::kNotJoined, *refusal};
      }
      log_.WriteLimited(LogLevel::kInfo, "forming-waits", kRepeatInterval, "forming-waits",
                        {Field("for", trouble_.empty() ? forming_.Waiting() : trouble_)});
      std::this_thread::sleep_for(kLookEvery);
    }
    return std::monostate();
  }

 private:
  std::optional<StartFailure> Listen() {
    const auto fail = [](const char* setting, const absl::Status& why) {
      return StartFailure{ExitCode::kAddressInUse,
                          absl::StrCat(setting, ": ", std::string(why.message()))};
    };
    for (const auto& [setting, address, listener] :
         {std::tuple("listen-peer", *settings_.listen_peer, &peer_listener_),
          std::tuple("listen-client", *settings_.listen_client, &client_listener_)}) {
      absl::StatusOr<std::unique_ptr<Listener>> bound = Listener::Bind(address);
      if (!bound.ok()) {
        return fail(setting, bound.status());
      }
      *listener = *std::move(bound);
    }

    absl::StatusOr<std::unique_ptr<Certificates>> certificates =
        Certificates::Load(settings_, &log_);
    if (!certificates.ok()) {
      return StartFailure{ExitCode::kUsage, std::string(certificates.status().message())};
    }
    certificates_ = *std::move(certificates);
    rpc::PortOptions peers;
    rpc::PortOptions clients;
    certificates_->Secure(&clients, &peers);
    AddForming(
        [this](const std::string& from) {
          const std::lock_guard<std::mutex> lock(mutex_);
          forming_.Notice(from);
          return forming_.view();
        },
        &peers.methods);
    peer_port_ = std::make_unique<rpc::Port>(std::move(peers));
    health_.AddTo(&clients.methods);
    client_port_ = std::make_unique<rpc::Port>(std::move(clients));
    for (const auto& [setting, listener, port] :
         {std::tuple("listen-peer", peer_listener_.get(), peer_port_.get()),
          std::tuple("listen-client", client_listener_.get(), client_port_.get())}) {
      if (const absl::Status started = listener->Start(
              kKeptDescriptors, [port = port](int connection) { port->Serve(connection); });
          !started.ok()) {
        return fail(setting, started);
      }
    }
    return std::nullopt;
  }

  // Asks the name server now and then. What it said last is good until it says something else.
  void Resolve() {
    if (settings_.discovery_srv.empty()) {
      found_.clear();
      for (const Address& address : settings_.discover) {
        found_.push_back(address.ToString());
      }
      return;
    }
    if (resolved_at_ && std::chrono::steady_clock::now() < *resolved_at_ + kResolveEvery) {
      return;
    }
    absl::StatusOr<std::vector<std::string>> found =
        net::LookUpService(net::kPeerService, settings_.discovery_srv,
                           {.server = settings_.dns_server, .timeout = kResolveWithin});
    resolved_at_ = std::chrono::steady_clock::now();
    trouble_ = found.ok() ? "" : std::string(found.status().message());
    if (found.ok()) {
      found_ = *std::move(found);
    }
  }

  // Thread-safe.
  absl::StatusOr<FormingView> Look(const std::string& address,
                                   const v1::LookRequest& request) const {
    const auto response = rpc::Invoke<v1::LookResponse>(
        address, "/lockstep.v1.Forming/Look", request,
        {.timeout = kAnswerWithin, .tls = certificates_->outgoing().peers.get()});
    switch (response.status().code()) {
      case absl::StatusCode::kOk:
        return DecodeView(*response);
      case absl::StatusCode::kUnavailable:
        return absl::UnavailableError("no connection");
      case absl::StatusCode::kDeadlineExceeded:
        return absl::DeadlineExceededError("no answer");
      default:
        return absl::UnknownError("runs something else");
    }
  }

  // Concurrently, so that the timeouts of unresponsive machines do not add up.
  std::vector<Looked> LookAtAll() {
    std::vector<std::string> whom;
    {
      const std::lock_guard<std::mutex> lock(mutex_);
      TellAddresses();
      whom = forming_.Others();
    }
    v1::LookRequest request;
    request.set_from(own_.empty() ? configured_own_ : own_);
    std::vector<std::future<Looked>> calls;
    for (const std::string& address : whom) {
      calls.push_back(std::async(std::launch::async, [&] {
        return Looked{address, Look(address, request)};
      }));
    }
    std::vector<Looked> looked;
    for (std::future<Looked>& call : calls) {
      looked.push_back(call.get());
    }
    return looked;
  }

  // With mutex_ held.
  void TellAddresses() {
    const bool listed = std::find(found_.begin(), found_.end(), configured_own_) != found_.end();
    own_ = listed ? configured_own_ : detected_own_;
    std::string client;
    if (const Address address = settings_.advertise_client.value_or(*settings_.listen_client);
        IsDialable(address)) {
      client = address.ToString();
    } else if (const auto peer = ParseAddress(own_); peer.ok()) {
      client = Address{peer->host, address.port}.ToString();
    }
    forming_.SetAddresses(found_, own_, client);
  }

  void TakeIn(const std::vector<Looked>& all) {
    const std::lock_guard<std::mutex> lock(mutex_);
    std::vector<std::string> own;
    for (const Looked& looked : all) {
      if (!looked.view.ok()) {
        forming_.Miss(looked.address, std::string(looked.view.status().message()));
        continue;
      }
      forming_.Hear(looked.address, *looked.view);
      const bool listed = std::find(found_.begin(), found_.end(), looked.address) != found_.end();
      if (looked.view->incarnation == incarnation_ && listed) {
        own.push_back(looked.address);
      }
    }
    if (own.size() == 1) {
      detected_own_ = own.front();
    }
    TellAddresses();
  }

  std::optional<StartFailure> Advance() {
    while (const std::optional<FormingState> next = forming_.Next()) {
      const absl::Status stored = ReplaceFile(
          SystemFileSystem(), std::filesystem::path(settings_.data_dir) / kFileName, ToText(*next));
      if (!stored.ok()) {
        return StartFailure{ExitCode::kDataFolder, std::string(stored.message())};
      }
      log_.Write(LogLevel::kInfo, "forming-state",
                 {Field("phase", Name(next->phase)), Field("round", next->round)});
      const std::lock_guard<std::mutex> lock(mutex_);
      forming_.Set(*next);
    }
    return std::nullopt;
  }

  const Settings& settings_;
  const Incarnation incarnation_;
  EventLog& log_;
  std::string configured_own_;  // empty: it listens everywhere and does not say where it is reached
  std::string detected_own_;    // where it has found itself
  std::string own_;
  std::vector<std::string> found_;
  std::string trouble_;  // with the name server
  std::optional<std::chrono::steady_clock::time_point> resolved_at_;

  std::mutex mutex_;  // written with it held by the thread that runs; read by the port's
  Forming forming_;
  rpc::Health health_{{{"", true}, {"lockstep.v1.Kv", false}}};
  std::unique_ptr<Certificates> certificates_;
  std::unique_ptr<rpc::Port> peer_port_;
  std::unique_ptr<rpc::Port> client_port_;
  std::unique_ptr<Listener> peer_listener_;
  std::unique_ptr<Listener> client_listener_;
};

}  // namespace

std::variant<std::monostate, FormingState, StartFailure> ReadForming(
    const std::filesystem::path& folder) {
  const std::filesystem::path path = folder / kFileName;
  if (!MayExist(SystemFileSystem(), path)) {
    return std::monostate();
  }
  const absl::StatusOr<std::string> text = ReadFile(SystemFileSystem(), path);
  if (!text.ok()) {
    return StartFailure{ExitCode::kDataFolder, std::string(text.status().message())};
  }
  std::optional<FormingState> state = ParseFormingState(*text);
  if (!state) {
    return StartFailure{ExitCode::kDataFolder,
                        absl::StrCat(path.string(), ": damaged, or of a newer version")};
  }
  return *std::move(state);
}

std::string BeginForming(const std::filesystem::path& folder) {
  return std::string(
      ReplaceFile(SystemFileSystem(), folder / kFileName, ToText(FormingState())).message());
}

std::variant<std::monostate, Proposal, StartFailure> Form(const Settings& settings,
                                                          Incarnation incarnation, EventLog* log,
                                                          const std::function<bool()>& give_up) {
  auto stored = ReadForming(settings.data_dir);
  if (const auto* failure = std::get_if<StartFailure>(&stored)) {
    return *failure;
  }
  auto* state = std::get_if<FormingState>(&stored);
  return Former(settings, incarnation, state == nullptr ? FormingState() : std::move(*state), log)
      .Run(give_up);
}

FormingView ViewOfMember(const Settings& settings) {
  FormingView view{.cluster = settings.cluster_id(),
                   .incarnation = {},
                   .expects = 0,
                   .client_address = "",
                   .state = {}};
  const auto read = ReadForming(settings.data_dir);
  const auto* state = std::get_if<FormingState>(&read);
  if (state != nullptr && state->phase == FormingPhase::kDecided) {
    view.state = *state;
    const auto& members = state->proposal.members;
    if (settings.node_id.value <= members.size()) {
      view.incarnation = members[settings.node_id.value - 1].incarnation;
    }
  }
  return view;
}

void SetAdvertised(NodeId node, Settings* settings, EventLog* log) {
  const auto set = [](const std::string& text, std::optional<Address>* address) {
    if (const auto parsed = ParseAddress(text); parsed.ok() && !*address) {
      *address = *parsed;
    }
  };
  if (const std::optional<MemberFile> known =
          ReadMemberFile(SystemFileSystem(), settings->data_dir, log)) {
    if (const raft::Member* self = known->membership.Find(known->node); self != nullptr) {
      set(self->peer_address, &settings->advertise_peer);
      set(self->client_address, &settings->advertise_client);
    }
  }
  const auto read = ReadForming(settings->data_dir);
  const auto* state = std::get_if<FormingState>(&read);
  if (node == NodeId() || state == nullptr || state->phase != FormingPhase::kDecided ||
      node.value > state->proposal.members.size()) {
    return;
  }
  const FormingMember& member = state->proposal.members[node.value - 1];
  set(member.peer_address, &settings->advertise_peer);
  set(member.client_address, &settings->advertise_client);
}

}  // namespace lockstep::server
