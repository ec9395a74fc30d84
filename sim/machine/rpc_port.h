// The server's end of simulated gRPC calls (rpc_network.h). It replaces server/shell/rpc/port.h, and runs the same
// rules (server/node/port/). A call without a socket (port_sockets.h) is a connection of its own, to which only the
// timeouts of unread responses and the limits of denied requests apply.

#ifndef LOCKSTEP_SIM_MACHINE_RPC_PORT_H_
#define LOCKSTEP_SIM_MACHINE_RPC_PORT_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/admission/ledger.h"
#include "server/node/port/call_policy.h"
#include "server/node/rpc/call.h"
#include "sim/base/process.h"
#include "sim/machine/port_sockets.h"
#include "sim/machine/rpc_network.h"

namespace lockstep::sim {

// The error text of a call whose client did not read in time.
inline constexpr char kStreamReset[] = "stream reset";
// Of one that was beyond the port's limit of open calls.
inline constexpr char kStreamRefused[] = "stream refused";

// Listens from construction until Close() or destruction.
class RpcPort final : public server::rpc::CallReturn, private PortSockets::Calls {
 public:
  struct Options {
    NodeId machine;
    std::string address;
    server::rpc::Methods methods;
    std::function<void()> after_turn = [] {};  // called after a request was passed to its method
    // The flow-control window: a service waits once a client has this many unread bytes.
    std::size_t window_bytes = server::rpc::Client::kWritableBelowBytes;
    // When a call is reset at a full window, its client loses the unread messages from the first larger one on.
    std::size_t frame_bytes = 16 << 10;
    server::rpc::ReadTimeouts timeouts = {};
    // If set, watch streams without a certificate pass this check and the allowance, as on an anonymous connection.
    std::function<void(std::string_view, std::unique_ptr<server::rpc::Call>)> check_credentials =
        nullptr;
    server::rpc::DeniedRequestAllowance denied_requests = {};
    MemoryLedger* memory = nullptr;  // null: no limit
    std::size_t queued_passwords_max = SIZE_MAX;
    Duration snapshot_send_timeout = Seconds(60);
  };

  // REQUIRES: the address is free; `network` and `process` outlive the port; every unary call is returned before the
  // port is destroyed.
  RpcPort(RpcNetwork& network, Process& process, Options options);
  ~RpcPort() override;
  RpcPort(const RpcPort&) = delete;
  RpcPort& operator=(const RpcPort&) = delete;

  NodeId machine() const { return options_.machine; }
  const server::rpc::Methods& methods() const { return options_.methods; }
  std::uint64_t calls_begun() const { return calls_begun_; }
  std::size_t open_calls() const { return calls_.size(); }
  // Whether a socket is open, or the rules still count anything for one.
  bool has_socket_state() const { return sockets_ != nullptr && !sockets_->IsEmpty(); }
  // By the member's clock.
  Instant last_call_ended() const { return last_call_ended_; }
  // Returns the method of an open call that may wait for entries without a deadline, such as a watch; empty if there is
  // none. With `requires_leader`, only calls with that header count. A stream that needs a credential check counts only if
  // it was opened before `checked_until`.
  std::string FindWaitingCall(bool requires_leader, SimTime checked_until) const;
  // When a watch stream last ended with "no leader", by the member's clock.
  std::optional<Instant> last_leaderless_watch() const { return last_leaderless_watch_; }
  // When the latest write that ended with "request timed out" had arrived.
  SimTime last_timed_out_write() const { return last_timed_out_write_; }
  // The Range calls that a service still works on although their clients have left.
  std::set<std::uint64_t> AbandonedReads() const;
  // The last time that a Range of a stalled client, which reads no response and sets no deadline, timed out.
  SimTime last_timeout() const { return last_timeout_; }

  // Resets all connections, and destroys their stream handlers. No new call arrives.
  void Close();

  // Takes back a unary call that a service has completed, and sends its response.
  void Return(std::unique_ptr<server::rpc::Call> call) override;

 private:
  friend class RpcNetwork;
  friend class RpcStream;
  class ServerCall;
  using Headers = std::vector<std::pair<std::string, std::string>>;

  // These handle the client's frames.
  void Open(const RpcNetwork::Connection& connection, const std::string& method,
            const Headers& headers, std::optional<Duration> timeout);
  void Receive(std::uint64_t id, std::string message);
  void HalfClose(std::uint64_t id);
  void Acknowledge(std::uint64_t id, std::size_t bytes);
  void Cancel(std::uint64_t id);
  void Notify(const std::shared_ptr<ClientSocket>& socket);

  bool ReceiveFrame(std::int32_t id, std::size_t message_bytes, std::size_t bytes,
                    bool is_first) override;
  void ReceiveMessage(std::int32_t id, std::string message) override;
  void CheckTimeouts(std::int32_t id, bool are_buffers_full) override;
  void Disconnect(std::int32_t id) override;

  void Serve(ServerCall& call);
  // Passes the request of a unary call to its method.
  void Dispatch(ServerCall& call);
  void EndServing(std::uint64_t id, std::int32_t socket, std::size_t request_bytes);
  void ServeWaiting(PortConnection& connection);

  void NoteCrowding();
  // Records the causes that a new call has together with others of its kind.
  void RecordOverlap(const ServerCall& call);
  // Null if the call has ended.
  ServerCall* Find(std::uint64_t id) const;
  bool NeedsCredentialCheck(const ServerCall& call) const;
  void CheckCredentials(ServerCall& call);
  void EndCheck(const server::rpc::Call& check);
  // Ends the call and returns false if its client lacks the credentials for a message of this size.
  bool Admit(ServerCall& call, std::size_t bytes);
  // Applies the read timeouts from now on, for as long as any call has a full window.
  void ScheduleTick();
  void Tick();
  void CheckUnreadSnapshot(const ServerCall& call) const;
  // Returns false if the call may stay.
  bool EndIfUnread(ServerCall& call, bool are_buffers_full);
  void Respond(const std::shared_ptr<server::rpc::Call>& returned);

  RpcNetwork& network_;
  Process& process_;
  Options options_;
  // Of the calls without a socket.
  server::rpc::PortLimits limits_{.buffer_budget_bytes = SIZE_MAX,
                                  .read_timeouts = options_.timeouts};
  server::rpc::PortUsage usage_;
  std::unique_ptr<PortSockets> sockets_;                        // null until the first one connects
  std::map<std::uint64_t, RpcNetwork::Connection> accepted_;    // and not yet seen by the process
  std::map<std::uint64_t, std::unique_ptr<ServerCall>> calls_;  // by connection
  std::uint64_t calls_begun_ = 0;
  // When each recent call of that kind has ended, by connection. Its work may outlast it.
  std::map<std::uint64_t, SimTime> snapshots_;
  std::map<std::uint64_t, SimTime> hashings_;
  Instant last_call_ended_;
  std::list<std::shared_ptr<server::rpc::Call>> returned_;  // until Respond()
  std::set<std::uint64_t> reads_;  // Range calls that have not been returned
  std::optional<Instant> last_leaderless_watch_;
  SimTime last_timed_out_write_;
  SimTime last_timeout_;
  bool is_tick_scheduled_ = false;
  Instant last_crowded_;  // when enough streams were open for one to wait for the memory of others
  // Shared with posted functions, which may outlive the port.
  const std::shared_ptr<bool> is_open_ = std::make_shared<bool>(true);
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_MACHINE_RPC_PORT_H_
