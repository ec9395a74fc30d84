// The C++ client library (net::Client) in the simulator, with random options. In addition to the run's faults, it may
// encounter unreachable members, members without lockstep.v1.Kv/Execute, and connections that break just before a
// response.

#ifndef LOCKSTEP_SIM_WORKLOAD_SCRIPTS_LIBRARY_CLIENT_H_
#define LOCKSTEP_SIM_WORKLOAD_SCRIPTS_LIBRARY_CLIENT_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "net/client.h"
#include "net/transport.h"
#include "sim/workload/user/user.h"

namespace lockstep::sim {

// Reasons why a call may fail even in a healthy cluster.
struct Excuses {
  bool gives_up = false;  // the script accepts any error, including a timeout
  bool cancels = false;   // the script cancels long before the deadline
  bool may_be_invalid = false;
  bool needs_route = false;  // the call needs a member that may not be an endpoint
};

class LibraryClient {
 public:
  // Wraps the client's transport in another one.
  using Wrap = std::function<std::shared_ptr<net::StreamingTransport>(
      std::shared_ptr<net::StreamingTransport>)>;

  explicit LibraryClient(User& user, const Wrap& wrap = nullptr);

  net::Client& client() { return *client_; }
  // Returns the net::Outcome of `call`, a call of the library. Checks its progress, and records it in the trace as
  // `action` on `subject`.
  template <class Function>
  auto Traced(const char* action, std::string_view subject, const Function& call,
              Excuses excuses = {}) {
    const std::vector<CallStart> starts = Begin();
    const story::Call traced = RecordBegin(action, subject);
    absl::Cleanup if_killed = [&] { RecordIfKilled(user_.world.recorder, user_.process, traced); };
    auto outcome = call();
    std::move(if_killed).Cancel();
    Revision revision;
    if constexpr (requires { revision = outcome.value().revision; }) {
      revision = outcome.done() ? outcome.value().revision : Revision();
    }
    RecordEnd(traced, action, outcome.error(), revision);
    CheckProgress(starts, outcome.error(), action, excuses);
    return outcome;
  }
  // Scripts must call this last, because a destructor must not block while the process may be killed.
  void Shutdown() { client_->Shutdown(); }

  // Makes all members unreachable for this client.
  void Disconnect();
  void Reconnect();

  // Captures the state of each endpoint at the start of a call.
  std::vector<CallStart> Begin() const;
  // Whether the endpoints and connections have been healthy since `starts`, so that nothing excuses a failure.
  bool IsHealthy(const std::vector<CallStart>& starts) const;
  // Throws Violation if a call has failed in a healthy cluster, or rejects a response. The errors that the data can
  // explain are left to the script.
  void CheckProgress(const std::vector<CallStart>& starts, const std::optional<net::Error>& error,
                     const char* what, Excuses excuses) const;

  // Returns the number of responses that were dropped on purpose.
  std::uint64_t losses() const;

 private:
  class Connections;

  // Like IsHealthy(), but ignores whether the connections drop responses.
  bool IsClusterHealthy(const std::vector<CallStart>& starts) const;
  story::Call RecordBegin(const char* action, std::string_view subject);
  void RecordEnd(const story::Call& call, const char* action,
                 const std::optional<net::Error>& error, Revision revision);

  User& user_;
  std::vector<NodeId> members_;  // the endpoints
  std::shared_ptr<Connections> connections_;
  std::unique_ptr<net::Client> client_;
};

// Throws Violation unless `holds`.
void Require(const User& user, bool holds, Property property, const std::string& what,
             std::vector<Evidence> more = {});

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORKLOAD_SCRIPTS_LIBRARY_CLIENT_H_
