// The operations of a benchmark, and their encoding for Lockstep's and etcd's gRPC APIs.

#ifndef LOCKSTEP_SERVER_TOOLS_BENCH_API_H_
#define LOCKSTEP_SERVER_TOOLS_BENCH_API_H_

#include <array>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "core/types.h"
#include "server/node/base/address.h"
#include "server/shell/rpc/client_connection.h"
#include "server/shell/rpc/tls.h"

namespace lockstep::server::bench {

enum class Operation : std::uint8_t {
  kPut,
  kGet,              // linearizable
  kGetLease,         // linearizable under the leader's lease
  kGetSerializable,  // reads the node's local state
  kGetBounded,       // reads with bounded staleness
  kCompareAndSet,    // puts the client's private key if it is unchanged, else reads it
  kRange,            // reads a range of keys
  kTxn,              // as kCompareAndSet, with any key
  kWatch,            // puts, and completes when all watchers have the event
  kLease,            // grants a lease, and next time revokes it
  kKeepAlive,        // renews a lease
  kList,             // reads the next page of all keys, at the revision of the first
  kCompact,          // compacts the MVCC history
  kGrant,            // grants a lease, to prepare kKeepAlive
  kRevoke,           // revokes a lease of kGrant
};
inline constexpr std::size_t kOperations = 15;
// The names on the command line. --op does not accept the last three.
inline constexpr std::array<const char*, kOperations> kOperationNames = {
    "put",   "get",   "get-lease", "get-serializable", "get-bounded", "cas",     "range",
    "txn",   "watch", "lease",     "keep-alive",       "list",        "compact", "grant",
    "revoke"};
inline constexpr std::size_t kSelectableOperations = kOperations - 3;

constexpr const char* NameOf(Operation operation) {
  return kOperationNames.at(static_cast<std::size_t>(operation));
}

constexpr bool IsRead(Operation operation) {
  return (operation >= Operation::kGet && operation <= Operation::kGetBounded) ||
         operation == Operation::kRange || operation == Operation::kList;
}

constexpr bool EtcdSupports(Operation operation) {
  return operation != Operation::kGetLease && operation != Operation::kGetBounded;
}
constexpr bool LockstepSupports(Operation operation) {
  return operation <= Operation::kCompareAndSet;
}

// Identifies a write for exactly-once execution. All 0: the write has no session.
struct SessionFields {
  std::uint64_t id = 0;
  std::uint64_t sequence = 0;
  std::uint64_t acknowledged = 0;  // lets the server discard stored replies
};

struct Request {
  Operation operation = Operation::kPut;
  std::uint64_t key_number = 0;  // starts at 0
  std::string key;
  std::string range_end;       // kRange, kList
  std::uint64_t keys = 0;      // kRange, kList: the expected count, also kList's limit
  std::uint64_t revision = 0;  // kList: 0 is the current one; kCompact
  std::string value;
  // kPut: further keys and values, which are put in one transaction with the first.
  std::vector<std::pair<std::string, std::string>> extra_puts;
  std::uint64_t mod_revision = 0;  // kCompareAndSet, kTxn: expected; 0: the key is absent
  std::uint64_t lease = 0;         // kLease: the lease to revoke; 0 grants one
  Duration ttl;                    // kGrant
  bool physical = false;  // kCompact: asks for a response only after the history is removed
  SessionFields session;
};

struct Response {
  std::uint64_t found = 0;         // reads: the number of keys
  bool succeeded = false;          // kCompareAndSet, kTxn
  std::uint64_t mod_revision = 0;  // kCompareAndSet, kTxn: the key's, after the request
  std::uint64_t lease = 0;         // kLease: the new lease; kKeepAlive: 0 if it has expired
  std::uint64_t revision = 0;      // the store's, after a write through etcd's API
};

struct NodeStatus {
  bool is_leader = false;
  std::string version;
  std::uint64_t applied_index = 0;
};

class Api {
 public:
  // A null `tls` means plaintext.
  explicit Api(std::shared_ptr<const rpc::TlsClient> tls) : tls_(std::move(tls)) {}
  virtual ~Api() = default;

  const rpc::TlsClient* tls() const { return tls_.get(); }

  virtual const char* name() const = 0;

  // Sets the request message of `call`, and returns the path of the gRPC method.
  virtual std::string_view Encode(const Request& request, rpc::ClientCall* call) = 0;
  // Returns nullopt if `message` is not a valid response to `request`.
  virtual std::optional<Response> Decode(const Request& request, std::string_view message) = 0;

  // The next three functions block, and each opens its own connection.
  virtual absl::StatusOr<NodeStatus> Status(const Address& address, Duration timeout) = 0;
  // Returns Unimplemented if the store has no sessions.
  virtual absl::StatusOr<SessionId> OpenSession(const Address& address, Duration timeout) = 0;
  virtual void CloseSession(const Address& address, SessionId session, Duration timeout) = 0;

 private:
  const std::shared_ptr<const rpc::TlsClient> tls_;
};

// `max_age` is the staleness bound of kGetBounded.
std::unique_ptr<Api> MakeLockstepApi(Duration max_age,
                                     std::shared_ptr<const rpc::TlsClient> tls = nullptr);
std::unique_ptr<Api> MakeEtcdApi(std::shared_ptr<const rpc::TlsClient> tls = nullptr);

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_API_H_
