// A net::Client in the simulator, with drawn options. Beside the faults of the world, it may meet members that
// it cannot reach, members that lack lockstep.v1.Kv/Execute, and connections that break at the worst moment.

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
#include "sim/workload/user.h"

namespace lockstep::sim {

// What a script has done that lets a call fail in a healthy cluster.
struct Excuses {
  bool gives_up = false;  // with any error, also a deadline
  bool cancels = false;   // long before the deadline
  bool may_be_invalid = false;
  bool needs_route = false;  // to a member that may be none of the endpoints
};

class LibraryClient {
 public:
  // Puts another transport between the client and the given one.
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
    absl::Cleanup if_killed = [&] { RecordIfKilled(user_.world.story, user_.process, traced); };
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
  // The script must call it last: a destructor must not wait while the process may be killed.
  void Shutdown() { client_->Shutdown(); }

  // From now on the client reaches nobody.
  void Disconnect();

  // The state of the world when a call begins.
  std::vector<CallStart> Begin() const;
  // Whether nothing since long before `starts` explains a failure.
  bool IsHealthy(const std::vector<CallStart>& starts) const;
  // Throws Violation if a call has failed in a healthy cluster, or rejects a response. The errors that the data can
  // explain are left to the script.
  void CheckProgress(const std::vector<CallStart>& starts, const std::optional<net::Error>& error,
                     const char* what, Excuses excuses) const;

  // How many responses the connections have lost on purpose.
  std::uint64_t losses() const;

 private:
  class Connections;

  // As IsHealthy(), but whether or not its connections lose responses.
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
