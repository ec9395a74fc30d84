#include "net/proto/cluster.pb.h"
#include "net/proto/kv.pb.h"
#include "server/node/rpc/method_table.h"
#include "server/tools/bench/api.h"
#include "storage/status.h"

namespace lockstep::server::bench {
namespace {

class LockstepApi : public Api {
 public:
  LockstepApi(Duration max_age, std::shared_ptr<const rpc::TlsClient> tls)
      : Api(std::move(tls)), max_age_(max_age) {}

  const char* name() const override { return "lockstep"; }

  std::string_view Encode(const Request& request, rpc::ClientCall* call) override {
    switch (request.operation) {
      case Operation::kPut:
        if (!request.extra_puts.empty()) {
          EncodePuts(request);
          call->SetRequest(txn_);
          return methods::kNativeTxn.path;
        }
        SetSession(request, &put_);
        put_.set_key(request.key);
        put_.set_value(request.value);
        put_.set_without_previous(true);
        call->SetRequest(put_);
        return methods::kNativePut.path;
      case Operation::kCompareAndSet:
        EncodeTransaction(request);
        call->SetRequest(txn_);
        return methods::kNativeTxn.path;
      default:
        get_.Clear();
        get_.add_keys(request.key);
        get_.set_consistency(ConsistencyOf(request.operation));
        if (request.operation == Operation::kGetBounded) {
          get_.set_max_age_ms(max_age_.ns / 1'000'000);
        }
        call->SetRequest(get_);
        return methods::kNativeGet.path;
    }
  }

  std::optional<Response> Decode(const Request& request, std::string_view message) override {
    const int size = static_cast<int>(message.size());
    if (request.operation == Operation::kPut && request.extra_puts.empty()) {
      return put_response_.ParseFromArray(message.data(), size) ? std::optional(Response())
                                                                : std::nullopt;
    }
    if (request.operation == Operation::kPut) {
      return txn_response_.ParseFromArray(message.data(), size) && txn_response_.succeeded()
                 ? std::optional(Response())
                 : std::nullopt;
    }
    if (request.operation != Operation::kCompareAndSet) {
      if (!get_response_.ParseFromArray(message.data(), size)) {
        return std::nullopt;
      }
      const bool exists = get_response_.results_size() == 1 && get_response_.results(0).has_found();
      return Response{.found = exists ? 1U : 0U};
    }
    if (!txn_response_.ParseFromArray(message.data(), size) || txn_response_.results_size() != 1) {
      return std::nullopt;
    }
    return Response{.succeeded = txn_response_.succeeded(),
                    .mod_revision = txn_response_.succeeded()
                                        ? txn_response_.header().revision()
                                        : txn_response_.results(0).get().found().mod_revision()};
  }

  absl::StatusOr<NodeStatus> Status(const Address& address, Duration timeout) override {
    LOCKSTEP_ASSIGN_OR_RETURN(
        const std::string response,
        rpc::CallUnary(address, methods::kNativeStatus.path, v1::StatusRequest(), timeout, tls()));
    v1::StatusResponse status;
    if (!status.ParseFromString(response)) {
      return absl::UnavailableError(address.ToString() + ": not a Lockstep status response");
    }
    return NodeStatus{.is_leader = status.role() == v1::LEADER,
                      .version = status.version(),
                      .applied_index = status.applied_index()};
  }

  absl::StatusOr<SessionId> OpenSession(const Address& address, Duration timeout) override {
    v1::OpenSessionRequest request;
    request.set_time_to_live_ms(60'000);
    request.set_owner("lockstep-bench");
    LOCKSTEP_ASSIGN_OR_RETURN(
        const std::string response,
        rpc::CallUnary(address, methods::kNativeOpenSession.path, request, timeout, tls()));
    v1::OpenSessionResponse opened;
    if (!opened.ParseFromString(response) || opened.session_id() == 0) {
      return absl::UnavailableError(address.ToString() + ": cannot open a session");
    }
    return SessionId{opened.session_id()};
  }

  // Errors are ignored, because the session expires anyway.
  void CloseSession(const Address& address, SessionId session, Duration timeout) override {
    v1::CloseSessionRequest request;
    request.set_session_id(session.value);
    (void)rpc::CallUnary(address, methods::kNativeCloseSession.path, request, timeout, tls());
  }

 private:
  static v1::GetRequest::Consistency ConsistencyOf(Operation operation) {
    switch (operation) {
      case Operation::kGetLease:
        return v1::GetRequest::LEASE;
      case Operation::kGetSerializable:
        return v1::GetRequest::SERIALIZABLE;
      case Operation::kGetBounded:
        return v1::GetRequest::BOUNDED_STALENESS;
      default:
        return v1::GetRequest::LINEARIZABLE;
    }
  }

  template <class Message>
  static void SetSession(const Request& request, Message* message) {
    if (request.session.id == 0) {
      message->clear_session();
      return;
    }
    v1::Session& session = *message->mutable_session();
    session.set_id(request.session.id);
    session.set_sequence(request.session.sequence);
    session.set_acknowledged(request.session.acknowledged);
  }

  void AddPut(const std::string& key, const std::string& value) {
    v1::Operation::Put& put = *txn_.add_then()->mutable_put();
    put.set_without_previous(true);
    put.set_key(key);
    put.set_value(value);
  }

  void EncodePuts(const Request& request) {
    txn_.Clear();
    SetSession(request, &txn_);
    AddPut(request.key, request.value);
    for (const auto& [key, value] : request.extra_puts) {
      AddPut(key, value);
    }
  }

  void EncodeTransaction(const Request& request) {
    txn_.Clear();
    SetSession(request, &txn_);
    v1::Condition& condition = *txn_.add_conditions();
    condition.set_key(request.key);
    condition.set_target(v1::Condition::MOD_REVISION);
    condition.set_comparison(v1::Condition::EQUAL);
    condition.set_number(request.mod_revision);
    AddPut(request.key, request.value);
    txn_.add_otherwise()->mutable_get()->set_key(request.key);
  }

  const Duration max_age_;
  // The messages are reused to avoid allocations.
  v1::PutRequest put_;
  v1::PutResponse put_response_;
  v1::GetRequest get_;
  v1::GetResponse get_response_;
  v1::TxnRequest txn_;
  v1::TxnResponse txn_response_;
};

}  // namespace

std::unique_ptr<Api> MakeLockstepApi(Duration max_age, std::shared_ptr<const rpc::TlsClient> tls) {
  return std::make_unique<LockstepApi>(max_age, std::move(tls));
}

}  // namespace lockstep::server::bench
