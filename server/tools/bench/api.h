// What a benchmark asks of a key-value store, whatever protocol the store speaks.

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
  kGetLease,         // the same by the leader's lease
  kGetSerializable,  // what the node that is asked has
  kGetBounded,       // all that was written some time ago
  kCompareAndSet,    // puts a key of the client's own if it was not changed since, else reads it
  kRange,            // reads all keys from one to another
  kTxn,              // as kCompareAndSet, with any key
  kWatch,            // puts, and lasts until all who watch have heard of it
  kLease,            // grants a lease, and next time revokes it
  kKeepAlive,        // renews a lease
  kList,             // reads the next page of all keys, at the revision of the first
  kCompact,          // the history: LoadOptions::compact_every
  kGrant,            // a lease with a number of the client's choice: prepares kKeepAlive
};
inline constexpr std::size_t kOperations = 14;
// As on the command line, where the last two cannot be asked for.
inline constexpr std::array<const char*, kOperations> kOperationNames = {
    "put", "get",   "get-lease", "get-serializable", "get-bounded", "cas",     "range",
    "txn", "watch", "lease",     "keep-alive",       "list",        "compact", "grant"};
inline constexpr std::size_t kOperationsToAskFor = kOperations - 2;

constexpr const char* NameOf(Operation operation) {
  return kOperationNames.at(static_cast<std::size_t>(operation));
}

constexpr bool IsRead(Operation operation) {
  return (operation >= Operation::kGet && operation <= Operation::kGetBounded) ||
         operation == Operation::kRange || operation == Operation::kList;
}

constexpr bool EtcdHas(Operation operation) {
  return operation != Operation::kGetLease && operation != Operation::kGetBounded;
}
constexpr bool LockstepHas(Operation operation) { return operation <= Operation::kCompareAndSet; }

// What makes a write exactly-once; all 0: nothing does.
struct SessionFields {
  std::uint64_t id = 0;
  std::uint64_t sequence = 0;
  std::uint64_t acknowledged = 0;
};

struct Request {
  Operation operation = Operation::kPut;
  std::uint64_t number = 0;  // of the key, from 0 on
  std::string key;
  std::string range_end;       // kRange, kList
  std::uint64_t keys = 0;      // kRange: that are there; kList: the limit, which is reached
  std::uint64_t revision = 0;  // kList: 0 is the current one; kCompact
  std::string value;           // to put
  // kPut: further keys and values. All of them are put at once, in a transaction.
  std::vector<std::pair<std::string, std::string>> more;
  std::uint64_t mod_revision = 0;  // kCompareAndSet, kTxn: that the key must have; 0: it is absent
  std::uint64_t lease = 0;         // kLease: to be revoked; 0: one is to be granted
  SessionFields session;
};

struct Answer {
  std::uint64_t found = 0;         // keys, of reads
  bool succeeded = false;          // kCompareAndSet, kTxn
  std::uint64_t mod_revision = 0;  // kCompareAndSet, kTxn: that the key has now
  std::uint64_t lease = 0;     // kLease: that was granted; kKeepAlive: 0 if there is no such lease
  std::uint64_t revision = 0;  // of the store, after a write through etcd's API
};

struct NodeStatus {
  bool leads = false;
  std::string version;
  std::uint64_t applied_index = 0;
};

class Api {
 public:
  // Null: the servers are spoken to in the clear.
  explicit Api(std::shared_ptr<const rpc::TlsClient> tls) : tls_(std::move(tls)) {}
  virtual ~Api() = default;

  const rpc::TlsClient* tls() const { return tls_.get(); }

  virtual const char* name() const = 0;

  // The path of the method that serves it, and the message.
  virtual std::string_view Encode(const Request& request, rpc::ClientCall* call) = 0;
  // Nullopt: `message` is not what the method answers to `request`.
  virtual std::optional<Answer> Decode(const Request& request, std::string_view message) = 0;

  // Waits for the answer.
  virtual absl::StatusOr<NodeStatus> Status(const Address& address, Duration timeout) = 0;
  // Unimplemented if the store has no sessions.
  virtual absl::StatusOr<SessionId> OpenSession(const Address& address, Duration timeout) = 0;
  virtual void CloseSession(const Address& address, SessionId session, Duration timeout) = 0;

 private:
  const std::shared_ptr<const rpc::TlsClient> tls_;
};

// `max_age` is that of kGetBounded.
std::unique_ptr<Api> MakeLockstepApi(Duration max_age,
                                     std::shared_ptr<const rpc::TlsClient> tls = nullptr);
std::unique_ptr<Api> MakeEtcdApi(std::shared_ptr<const rpc::TlsClient> tls = nullptr);

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_API_H_
