#include "server/node/assembly/call_gate.h"

#include <google/protobuf/descriptor.h>

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "core/admission/fair_queue.h"
#include "net/status.h"
#include "server/node/etcd/errors.h"
#include "server/node/port/call_policy.h"
#include "server/node/rpc/method_table.h"
#include "server/node/rpc/request_cost.h"

namespace lockstep::server {
namespace {

static_assert(sizeof(UnaryCall) + sizeof(Dispatcher::ClientRequest) <=
              methods::cost::kUnary.call_bytes);

// The call of such a request exists already, and takes more, so a refusal or a wait would save little. The transports
// bound the number of these calls.
constexpr std::uint64_t kAlwaysDecodedBytes = methods::cost::kTransaction.element_bytes;
// Such a transaction waits for no other while there is memory.
constexpr std::uint64_t kSmallTransactionBytes = 8 * kAlwaysDecodedBytes;

// Converts an error of etcd's API to that of the row's.
rpc::Status StatusFor(const methods::Row& row, const absl::Status& error) {
  return ApiOf(row.path) == Api::kEtcd
             ? ToStatus(error)
             : ToStatus(net::ErrorOfEtcd({error.code(), std::string(error.message())}));
}

rpc::Status TooManyOperations(const methods::Row& row, std::uint64_t max) {
  return ApiOf(row.path) == Api::kEtcd
             ? ToStatus(etcd::Error(Reason::kTooManyOperations))
             : ToStatus(net::NativeError(
                   Reason::kTooManyOperations,
                   absl::StrCat(
                       "too many operations in txn request; transaction-operations-max is ", max)));
}

// A method's streams may take as much as they leave free (Choudhury and Hahne, "Dynamic queue length thresholds", 1998).
// The rest is for other methods, for new connections, and for the keys and watches that these streams will add.
bool HasMemoryForStream(const MemoryLedger& ledger, const MemoryMeter& method,
                        std::uint64_t bytes) {
  constexpr auto kAccount = MemoryAccount::kConnections;
  const std::uint64_t own = method.charged_bytes() + bytes;
  const std::uint64_t attainable = ledger.Attainable(kAccount);
  const std::uint64_t left = attainable - std::min(attainable, ledger.used(kAccount) + bytes);
  return own <= ledger.budget().streams_of_method ||
         (own <= left && ledger.Excess() < ledger.budget().connection_overshoot);
}

}  // namespace

// One method on one loop.
struct CallGate::Entrance {
  // Returns the status for a stream that does not fit. Only clients of a method with several responses resume it.
  rpc::Status NoMemory() const {
    return ToStatus(schema.server_streaming()
                        ? rpc::Resumable(rpc::kNoMemoryForCall)
                        : etcd::Error(absl::StatusCode::kResourceExhausted, rpc::kNoMemoryForCall));
  }

  const methods::Row& row;
  const google::protobuf::MethodDescriptor& schema;
  const rpc::Method inner;
  const etcd::RunOnPort run;
  rpc::BuiltMemory::Pool& built;
};

class CallGate::ChargedStream final : public rpc::Exchange {
 public:
  ChargedStream(const MemoryLedger* ledger, const MemoryMeter* meter,
                std::shared_ptr<const Entrance> entrance, rpc::Client* client,
                std::uint64_t call_bytes, std::unique_ptr<rpc::Exchange> inner)
      : ledger_(*ledger),
        meter_(*meter),
        entrance_(std::move(entrance)),
        client_(*client),
        memory_(*meter, call_bytes),
        built_(&entrance_->built),
        inner_(std::move(inner)) {}

  void OnMessage(std::string message) override {
    if (is_refused_) {
      return;
    }
    const methods::Cost& cost = entrance_->row.cost;
    const std::uint64_t bytes =
        rpc::RequestCost(cost, *entrance_->schema.input_type(), message, 0).value();
    if ((bytes > kAlwaysDecodedBytes && !HasMemoryForStream(ledger_, meter_, bytes)) ||
        (cost.is_report() && !built_.TryResize(built_.bytes() + cost.built_bytes))) {
      is_refused_ = true;
      client_.Finish(entrance_->NoMemory());
      return;
    }
    // The handler of a stream of requests charges what it keeps of each.
    const MemoryHold decoding(meter_, entrance_->schema.client_streaming() ? bytes : 0);
    memory_.Resize(memory_.bytes() + bytes - decoding.bytes());
    inner_->OnMessage(std::move(message));
    ChargeUnread();
  }
  void OnHalfClosed() override {
    if (!is_refused_) {
      inner_->OnHalfClosed();
    }
  }
  void OnWritable() override {
    inner_->OnWritable();
    ChargeUnread();
  }
  bool accepts_messages() const override { return inner_->accepts_messages(); }
  bool blocks_others() const override { return built_.blocks_others() || inner_->blocks_others(); }

 private:
  // The replica reserves the responses of other streams. A buffer grows by doubling.
  void ChargeUnread() {
    if (entrance_->row.cost.is_report()) {
      built_.Resize(client_.AwaitDelivery() ? 2 * client_.waiting_bytes() : 0);
    }
  }

  const MemoryLedger& ledger_;
  const MemoryMeter& meter_;
  const std::shared_ptr<const Entrance> entrance_;
  rpc::Client& client_;
  MemoryHold memory_;
  rpc::BuiltMemory built_;
  const std::unique_ptr<rpc::Exchange> inner_;
  bool is_refused_ = false;
};

// Admits transactions by the cost of their operations. Clients take turns. A transaction waits only while another is
// decoded, whose end admits the next, so no timer is needed. Thread-safe.
class CallGate::TransactionQueue : public std::enable_shared_from_this<TransactionQueue> {
 public:
  struct Waiting {
    std::shared_ptr<const Entrance> entrance;
    std::unique_ptr<rpc::Call> call;
    std::uint64_t bytes = 0;
  };

  TransactionQueue(MemoryLedger* ledger, net::Environment* environment)
      : ledger_(*ledger),
        decoded_(&ledger->meter(MemoryAccount::kRequests)),
        monitor_(environment->NewMonitor()) {}

  // Runs on the call's loop.
  void Submit(Waiting waiting) {
    std::optional<Waiting> unqueued;
    {
      const net::MonitorLock lock(*monitor_);
      if (!is_stopped_ && (!waiting_.empty() || MustWait(waiting.bytes))) {
        const std::string* const peer = waiting.call->peer.get();
        waiting_.PushBack(peer == nullptr ? 1 : ClientIdOf(*peer), std::move(waiting));
      } else {
        Charge(unqueued.emplace(std::move(waiting)));
      }
    }
    if (unqueued) {
      Start(*std::move(unqueued));
    } else {
      AdmitWaiting();  // a new client may have the next turn
    }
  }

  void Stop() {
    std::vector<Waiting> failed;
    {
      const net::MonitorLock lock(*monitor_);
      is_stopped_ = true;
      failed = waiting_.TakeIf([](const Waiting&) { return true; });
    }
    for (Waiting& each : failed) {
      rpc::Refuse(std::move(each.call), ApiOf(each.entrance->row.path) == Api::kEtcd
                                            ? ToStatus(etcd::Error(Reason::kStopping))
                                            : ToStatus(net::NativeError(Reason::kStopping)));
    }
  }

 private:
  struct Share {
    Share(MemoryHold bytes, std::weak_ptr<TransactionQueue> owner)
        : hold(std::move(bytes)), queue(std::move(owner)) {}
    ~Share() {
      hold.Resize(0);
      if (const std::shared_ptr<TransactionQueue> alive = queue.lock()) {
        alive->AdmitWaiting();
      }
    }
    Share(const Share&) = delete;
    Share& operator=(const Share&) = delete;

    MemoryHold hold;
    std::weak_ptr<TransactionQueue> queue;
  };

  bool MustWait(std::uint64_t bytes) const {
    constexpr auto kAccount = MemoryAccount::kRequests;
    const std::uint64_t own = decoded_.charged_bytes();
    return own != 0 &&
           own + bytes > std::max(ledger_.budget().decoded_requests,
                                  Budget::DecodedTransactions(own + ledger_.Available(kAccount)));
  }

  // Gives the call its share, unless it does not fit even alone.
  void Charge(Waiting& waiting) {
    if (rpc::HasMemoryToDecode(ledger_, waiting.bytes)) {
      waiting.call->operations_memory =
          std::make_shared<Share>(MemoryHold(decoded_, waiting.bytes), weak_from_this());
    }
  }

  void Start(Waiting waiting) const {
    if (waiting.call->operations_memory == nullptr) {
      rpc::Refuse(std::move(waiting.call),
                  StatusFor(waiting.entrance->row, rpc::NoMemoryToDecode(ledger_, waiting.bytes)));
    } else if (waiting.call->cancellation.is_canceled()) {
      rpc::Refuse(std::move(waiting.call), {.code = absl::StatusCode::kCancelled});
    } else {
      waiting.entrance->inner.serve(std::move(waiting.call));
    }
  }

  std::optional<Waiting> TakeNext() {
    const net::MonitorLock lock(*monitor_);
    bool is_first = true;  // small transactions must not starve a large one whose turn it is
    std::optional<Waiting> next = waiting_.TakeFirst([&](std::uint64_t, const Waiting& each) {
      return std::exchange(is_first, false) && !MustWait(each.bytes) ? std::optional(each.bytes)
                                                                     : std::nullopt;
    });
    if (next) {
      Charge(*next);
    }
    return next;
  }

  void AdmitWaiting() {
    while (std::optional<Waiting> next = TakeNext()) {
      const std::shared_ptr<const Entrance> entrance = next->entrance;
      entrance->run([this, admitted = std::make_shared<Waiting>(*std::move(next))] {
        Start(std::move(*admitted));
      });
    }
  }

  const MemoryLedger& ledger_;
  const MemoryMeter decoded_;
  const std::unique_ptr<net::Monitor> monitor_;
  FairQueue<std::uint64_t, Waiting> waiting_ ABSL_GUARDED_BY(monitor_);
  bool is_stopped_ ABSL_GUARDED_BY(monitor_) = false;
};

CallGate::CallGate(MemoryLedger* ledger, net::Environment* environment,
                   std::uint64_t operations_max)
    : ledger_(*ledger),
      operations_max_(operations_max),
      transactions_(std::make_shared<TransactionQueue>(ledger, environment)) {}

void CallGate::Stop() { transactions_->Stop(); }

void CallGate::Serve(const std::shared_ptr<const Entrance>& entrance,
                     std::unique_ptr<rpc::Call> call) {
  constexpr auto kAccount = MemoryAccount::kRequests;
  const methods::Row& row = entrance->row;
  const std::optional<std::uint64_t> bytes =
      rpc::RequestCost(row.cost, *entrance->schema.input_type(), call->request, operations_max_);
  if (!bytes) {
    return rpc::Refuse(std::move(call), TooManyOperations(row, operations_max_));
  }
  const bool takes_turn = row.cost.has_operations && *bytes > kAlwaysDecodedBytes &&
                          (*bytes > kSmallTransactionBytes || *bytes > ledger_.Available(kAccount));
  if (!takes_turn && *bytes > kSmallTransactionBytes &&
      *bytes > Budget::OneDecodedRequest(ledger_.Available(kAccount))) {
    return rpc::Refuse(std::move(call), StatusFor(row, rpc::NoMemoryToDecode(ledger_, *bytes)));
  }
  call->built = rpc::BuiltMemory(&entrance->built);
  if (row.cost.is_report() && !call->built.TryResize(row.cost.built_bytes)) {
    return rpc::Refuse(std::move(call), NoMemoryForCall(ApiOf(row.path)));
  }
  call->memory =
      MemoryHold(ledger_.meter(kAccount), row.cost.call_bytes + (takes_turn ? 0 : *bytes));
  if (takes_turn) {
    transactions_->Submit({entrance, std::move(call), *bytes});
  } else {
    entrance->inner.serve(std::move(call));
  }
}

void CallGate::Guard(rpc::Methods* methods, const etcd::RunOnPort& run) {
  for (auto& [path, method] : *methods) {
    const methods::Row& row = methods::RowAt(path);
    rpc::BuiltMemory::Pool& built =
        built_.try_emplace(path, &ledger_, row.cost.built_bytes).first->second;
    const auto entrance = std::make_shared<const Entrance>(
        Entrance{row, methods::DescriptorOf(row), method, run, built});
    if (method.open == nullptr) {
      method.operations_max = row.cost.has_operations ? operations_max_ : 0;
      method.serve = [this, entrance](std::unique_ptr<rpc::Call> call) {
        Serve(entrance, std::move(call));
      };
      continue;
    }
    const MemoryMeter* const meter =
        &streams_.try_emplace(path, &ledger_.meter(MemoryAccount::kConnections)).first->second;
    method.open = [this, entrance, meter](rpc::Client* client) -> std::unique_ptr<rpc::Exchange> {
      // The stream keeps its token, and no other header.
      const std::uint64_t bytes = entrance->row.cost.call_bytes + client->Metadata().token.size();
      if (!HasMemoryForStream(ledger_, *meter, bytes)) {
        client->Finish(entrance->NoMemory());
        return nullptr;
      }
      std::unique_ptr<rpc::Exchange> inner = entrance->inner.open(client);
      return inner == nullptr ? nullptr
                              : std::make_unique<ChargedStream>(&ledger_, meter, entrance, client,
                                                                bytes, std::move(inner));
    };
  }
}

}  // namespace lockstep::server
