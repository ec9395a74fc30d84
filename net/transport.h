// gRPC calls, as deterministic code sees them: serialized messages to a method at an address. A transport
// tries once and chooses no address. It is implemented on gRPC for clients, on server/shell/rpc for nodes,
// and by the simulator.

#ifndef LOCKSTEP_NET_TRANSPORT_H_
#define LOCKSTEP_NET_TRANSPORT_H_

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/types.h"

namespace lockstep::net {

// With the value "true", a call of etcd's API is not held during an election: its client tries another member.
inline constexpr char kNoWaitHeader[] = "lockstep-no-wait";
// With the value "true", Maintenance.Snapshot also sends data that may lack acknowledged writes. Without it, the refusal
// of such data ends with the advice.
inline constexpr char kAllowStaleHeader[] = "lockstep-allow-stale";
inline constexpr char kAllowStaleAdvice[] =
    "'lockstepctl snapshot save --allow-stale' saves what this member has";

// Shows a peer port that the caller is a member (server/shell/peers/secrets.h).
inline constexpr char kPeerProofHeader[] = "lockstep-peer-proof";

// How a call ended.
struct CallStatus {
  absl::StatusCode code = absl::StatusCode::kOk;  // has gRPC's numbers
  std::string text = {};
  std::string detail = {};  // Lockstep's serialized error details, from a trailer; may be empty
  // False if there was no connection, so that no server has seen the request.
  bool was_sent = true;

  bool ok() const { return code == absl::StatusCode::kOk; }
};

struct CallParameters {
  Instant deadline = Instant::Never();          // also sent to the server
  Instant connect_deadline = Instant::Never();  // capped at `deadline`
  std::vector<std::pair<std::string, std::string>> headers = {};
  // If set, polled at least every 50 ms while the caller waits. True ends the call with kCancelled.
  std::function<bool()> cancelled = nullptr;
};

struct CallResult {
  CallStatus status;
  std::string response = {};  // if the status is OK
};

// A call with any number of messages in each direction. For one task at a time. The destructor cancels
// the call.
class CallStream {
 public:
  virtual ~CallStream() = default;

  // Has no effect once the call has ended.
  virtual void Write(std::string_view request) = 0;
  virtual void CloseWrites() = 0;
  // Returns the next response, or nullopt if `until` passes first or the call has ended (see status()).
  virtual std::optional<std::string> Read(Instant until) = 0;
  // Set once the call has ended and all its responses were read.
  virtual const std::optional<CallStatus>& status() const = 0;
};

// Thread-safe. All functions block. `address` is HOST:PORT; `method` is a path such as
// "/etcdserverpb.KV/Range".
class Transport {
 public:
  virtual ~Transport() = default;

  // Makes a unary call.
  virtual CallResult Call(const std::string& address, std::string_view method,
                          std::string_view request, const CallParameters& parameters) = 0;

  // Returns the HOST:PORT targets of the DNS SRV records of `service` in `domain`, or NotFound if there are none.
  virtual absl::StatusOr<std::vector<std::string>> LookUp(const std::string& service,
                                                          const std::string& domain,
                                                          Duration timeout) = 0;
};

class StreamingTransport : public Transport {
 public:
  // Never returns null. If there is no connection, the stream's status() is already set.
  virtual std::unique_ptr<CallStream> Open(const std::string& address, std::string_view method,
                                           const CallParameters& parameters) = 0;
};

}  // namespace lockstep::net

#endif  // LOCKSTEP_NET_TRANSPORT_H_
