// Follows one client request through a node, for the activity table and the slow-request log.

#ifndef LOCKSTEP_SERVER_NODE_RUNTIME_REQUEST_TRACE_H_
#define LOCKSTEP_SERVER_NODE_RUNTIME_REQUEST_TRACE_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "core/request.h"
#include "core/types.h"

namespace lockstep::server {

struct ServiceContext;

enum class RequestKind : std::uint8_t {
  kGet,
  kList,
  kPut,
  kDelete,
  kTxn,
  kLease,
  kWatch,
  kAuth,
  kOther
};
inline constexpr std::array kRequestKindNames = {"get",   "list",  "put",  "delete", "txn",
                                                 "lease", "watch", "auth", "other"};
// In the order of RequestPhase.
inline constexpr std::array kPhaseNames = {"queue", "replication", "sync", "apply", "load", "send"};

// Longer keys and user names are cut.
inline constexpr std::size_t kLabelBytesMax = 200;

// Returns the range's only key, or the longest prefix that all its keys have.
std::string_view LabelOf(const kv::KeyRange& keys);

// Who has sent a request, and what it has cost.
struct RequestRecord {
  // Adds the time since the last call, or since the request's arrival, to `phase`.
  void Spend(RequestPhase phase, Instant now) {
    if (now > since) {
      Duration& spent = phases[static_cast<std::size_t>(phase)];
      spent = spent + (now - std::exchange(since, now));
    }
  }
  // The same for a wait for admission.
  void SpendWaiting(WaitReason reason, Instant now);
  Duration duration() const;

  Instant since = {};
  std::array<Duration, kPhaseNames.size()> phases = {};
  // The reason of over half of its waiting, if there is one, and by how much that exceeds the others.
  WaitReason waited_for = WaitReason::kNone;
  Duration wait_margin = {};
  std::shared_ptr<const std::string> peer = {};  // as rpc::Call::peer
  std::string user = {};
  RequestKind kind = RequestKind::kOther;
  std::string key = {};  // or prefix
  std::uint64_t received_bytes = 0;
  std::uint64_t sent_bytes = 0;
  bool has_failed = false;
  bool is_failed_login = false;  // `user` is the name that the client has given
};

// Counts the request on destruction, and logs it if it was slow. While the dispatcher has the request, only the
// dispatcher may use this.
class RequestTrace : public RequestRecord {
 public:
  // `node` must outlive this.
  RequestTrace(const ServiceContext* node, std::shared_ptr<const std::string> client,
               Instant arrived, std::uint64_t request_bytes)
      : RequestRecord{.since = arrived, .peer = std::move(client), .received_bytes = request_bytes},
        node_(*node) {}
  ~RequestTrace();
  RequestTrace(const RequestTrace&) = delete;
  RequestTrace& operator=(const RequestTrace&) = delete;

  // Sets `kind` and `key`. A transaction has the key of its first operation.
  void Classify(const decltype(Request::body)& body);
  // Counts the request now, instead of on destruction.
  void Finish(Instant now);
  // The request is not counted, because another trace continues it.
  void Discard() { is_finished_ = true; }

 private:
  const ServiceContext& node_;
  bool is_finished_ = peer == nullptr;  // the node's own requests are not counted
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_RUNTIME_REQUEST_TRACE_H_
