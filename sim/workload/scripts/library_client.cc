#include "sim/workload/scripts/library_client.h"

#include <algorithm>
#include <set>

#include "absl/strings/str_cat.h"
#include "net/client/caller.h"
#include "server/node/rpc/method_table.h"
#include "sim/base/pick.h"
#include "sim/base/violation.h"

namespace lockstep::sim {
namespace {

net::CallStatus ConnectionReset() {
  return {.code = absl::StatusCode::kUnavailable, .text = "connection reset"};
}
net::CallStatus NoRoute() {
  return {.code = absl::StatusCode::kUnavailable, .text = "no route to host", .was_sent = false};
}

// Delivers the given number of responses, and then resets the connection.
class BreakingStream final : public net::CallStream {
 public:
  BreakingStream(std::unique_ptr<net::CallStream> stream, std::uint64_t responses)
      : stream_(std::move(stream)), left_(responses) {}
  explicit BreakingStream(net::CallStatus status) : status_(std::move(status)) {}

  void Write(std::string_view request) override {
    if (stream_ != nullptr) {
      stream_->Write(request);
    }
  }
  void CloseWrites() override {
    if (stream_ != nullptr) {
      stream_->CloseWrites();
    }
  }
  std::optional<std::string> Read(Instant until) override {
    std::optional<std::string> response = stream_ == nullptr ? std::nullopt : stream_->Read(until);
    if (response.has_value() && left_-- == 0) {
      stream_ = nullptr;
      status_ = ConnectionReset();
      return std::nullopt;
    }
    return response;
  }
  const std::optional<net::CallStatus>& status() const override {
    return stream_ == nullptr ? status_ : stream_->status();
  }

 private:
  std::unique_ptr<net::CallStream> stream_;
  std::uint64_t left_ = 0;
  std::optional<net::CallStatus> status_;
};

}  // namespace

class LibraryClient::Connections final : public net::StreamingTransport {
 public:
  explicit Connections(User& user) : user_(user) {}

  net::CallResult Call(const std::string& address, std::string_view method,
                       std::string_view request, const net::CallParameters& parameters) override {
    if (!IsReachable(address)) {
      RecordFault("no route for", method);
      return {NoRoute()};
    }
    if (method == methods::kNativeExecute.path && without_execute.contains(address)) {
      return {{.code = absl::StatusCode::kUnimplemented}};
    }
    net::CallResult result = user_.transport.Call(address, method, request, parameters);
    if (is_flaky && result.status.was_sent && user_.OneIn(4)) {
      ++losses;
      RecordFault("the connection breaks before the library gets the response of", method);
      return {ConnectionReset()};
    }
    return result;
  }

  std::unique_ptr<net::CallStream> Open(const std::string& address, std::string_view method,
                                        const net::CallParameters& parameters) override {
    if (!IsReachable(address)) {
      RecordFault("no route for", method);
      return std::make_unique<BreakingStream>(NoRoute());
    }
    std::unique_ptr<net::CallStream> stream = user_.transport.Open(address, method, parameters);
    return is_flaky ? std::make_unique<BreakingStream>(std::move(stream), user_.random.Below(8))
                    : std::move(stream);
  }

  absl::StatusOr<std::vector<std::string>> LookUp(const std::string&, const std::string&,
                                                  Duration) override {
    user_.process.Sleep(Milliseconds(1));
    if (is_flaky && user_.OneIn(3)) {
      return absl::UnavailableError("the name server has failed");
    }
    return endpoints;
  }

  std::vector<std::string> endpoints;
  bool reaches_only_endpoints = false;
  std::set<std::string> without_execute;
  bool is_flaky = false;
  bool is_disconnected = false;
  std::uint64_t losses = 0;

 private:
  void RecordFault(const char* what, std::string_view method) {
    story::TraceRecorder& recorder = user_.world.recorder;
    user_.library_fault = recorder.NextCall();
    if (recorder.on()) {
      recorder.Record({.kind = story::Kind::kNote,
                       .what = "fault",
                       .client = user_.operation.client,
                       .number = user_.library_fault,
                       .text = absl::StrCat("injected fault: ", what, " ", std::string(method))});
    }
  }

  bool IsReachable(const std::string& address) const {
    if (is_disconnected) {
      return false;
    }
    return !reaches_only_endpoints || std::ranges::find(endpoints, address) != endpoints.end();
  }

  User& user_;
};

LibraryClient::LibraryClient(User& user, const Wrap& wrap)
    : user_(user), connections_(std::make_shared<Connections>(user)) {
  for (std::int64_t left = Pick(user.random, {1, 2, 3, 5}); left > 0; --left) {
    members_.push_back(user.DrawMember());
    connections_->endpoints.push_back(user.node(members_.back()).addresses().client.ToString());
  }
  // etcd's MemberAdd records no client address, and only a node's tasks publish one. No redirect leads to such a member.
  if (user.settings().node_tasks == 0 && user.world.liveness.is_active()) {
    for (const NodeId member : user.world.liveness.targets()) {
      if (member.value > InitialMemberCount(user.settings())) {
        members_.push_back(member);
        connections_->endpoints.push_back(user.node(member).addresses().client.ToString());
      }
    }
  }
  connections_->reaches_only_endpoints = user.OneIn(3);
  connections_->is_flaky = user.OneIn(2);
  if (user.OneIn(4)) {
    for (const std::string& address : connections_->endpoints) {
      if (!user.OneIn(3)) {
        connections_->without_execute.insert(address);
      }
    }
  }

  const Duration election = user.election_timeout();
  net::ClientOptions options;
  if (user.OneIn(4)) {
    options.discovery_srv = "cluster.test";
  } else {
    options.endpoints = connections_->endpoints;
  }
  options.call_timeout = election * 16;
  // The shortest timeout expires even in a healthy cluster, until it has doubled often enough.
  options.attempt_timeout = election * Pick(user.random, {1, 50, 200}) / 100;
  options.connect_timeout = election;
  options.backoff_min = election / 50;
  options.backoff_max = election / 2;
  options.session_time_to_live = election * Pick(user.random, {2, 10, 40});
  options.calls_in_flight_max = static_cast<std::uint64_t>(Pick(user.random, {2, 64}));
  options.name = "library";
  client_ = *net::Client::Create(options, &user.process,
                                 wrap == nullptr ? connections_ : wrap(connections_));
}

story::Call LibraryClient::RecordBegin(const char* action, std::string_view subject) {
  story::TraceRecorder& recorder = user_.world.recorder;
  const story::Call call{.number = recorder.NextCall(), .client = user_.operation.client};
  if (recorder.on()) {
    recorder.Called(call, action,
                    absl::StrCat("library call ", action, "(", std::string(subject), ")"));
  }
  return call;
}

void LibraryClient::RecordEnd(const story::Call& call, const char* action,
                              const std::optional<net::Error>& error, Revision revision) {
  user_.library_call = call.number;
  story::TraceRecorder& recorder = user_.world.recorder;
  if (!recorder.on()) {
    return;
  }
  const std::string name = absl::StrCat("library call ", action);
  if (error.has_value()) {
    recorder.CallEnded(call, error->certain ? history::Outcome::kFail : history::Outcome::kUnknown,
                       name, error->text);
  } else {
    recorder.CallEnded(call, history::Outcome::kOk, name,
                       revision == Revision() ? "" : absl::StrCat("at revision ", revision.value));
  }
}

void LibraryClient::Disconnect() { connections_->is_disconnected = true; }

void LibraryClient::Reconnect() { connections_->is_disconnected = false; }

std::vector<CallStart> LibraryClient::Begin() const {
  std::vector<CallStart> starts;
  starts.reserve(members_.size());
  for (const NodeId member : members_) {
    starts.push_back(user_.Begin(member));
  }
  return starts;
}

bool LibraryClient::IsHealthy(const std::vector<CallStart>& starts) const {
  return !connections_->is_flaky && IsClusterHealthy(starts);
}

bool LibraryClient::IsClusterHealthy(const std::vector<CallStart>& starts) const {
  for (std::size_t i = 0; i < starts.size(); ++i) {
    const bool has_moved =
        user_.node(starts[i].member).addresses().client.ToString() != connections_->endpoints[i];
    if (has_moved || !user_.MustProgress(starts[i])) {
      return false;
    }
  }
  return !connections_->is_disconnected && !user_.MetOverload(starts.front());
}

void LibraryClient::CheckProgress(const std::vector<CallStart>& starts,
                                  const std::optional<net::Error>& error, const char* what,
                                  Excuses excuses) const {
  using enum net::ErrorKind;
  if (!error.has_value() ||
      (error->kind != kDeadline && error->cause != net::ErrorCause::kUnspecified)) {
    return;
  }
  Require(user_, error->text != net::MalformedResponseError().text, "response-format",
          absl::StrCat(what, " has failed on a malformed response"));
  // The shortest attempts need many retries, and a member without a route adds a pause to each.
  const bool lacks_route =
      connections_->reaches_only_endpoints &&
      (excuses.needs_route || client_->options().attempt_timeout < user_.election_timeout() / 10);
  const bool gives_up = excuses.gives_up || (excuses.cancels && error->kind != kDeadline);
  const bool is_explained =
      (error->kind == kNoSpace && user_.MetLackOfSpace(starts.front())) ||
      (error->kind == kInvalid ? excuses.may_be_invalid : gives_up || lacks_route);
  // Lost responses excuse the loss of a session only in a call that is long enough for it to expire.
  const Duration took = user_.world.scheduler.now() - starts.front().time;
  const bool is_healthy =
      error->kind == kUnknownSession && took < client_->options().session_time_to_live / 8
          ? IsClusterHealthy(starts)
          : IsHealthy(starts);
  Require(user_, is_explained || !is_healthy, "progress",
          absl::StrCat(what, " has failed in a healthy cluster as ", std::string(Name(error->kind)),
                       ": ", error->text));
}

std::uint64_t LibraryClient::losses() const { return connections_->losses; }

void Require(const User& user, bool holds, Property property, const std::string& what,
             std::vector<Evidence> more) {
  if (!holds) {
    user.Fail(property, "used the client library: " + what, std::move(more));
  }
}

}  // namespace lockstep::sim
