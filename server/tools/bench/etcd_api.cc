#include "core/kv/format/canonical_reader.h"
#include "net/proto/etcd/rpc.pb.h"
#include "server/node/rpc/method_table.h"
#include "server/tools/bench/api.h"
#include "storage/status.h"

namespace lockstep::server::bench {
namespace {

namespace pb = etcdserverpb;

// Bounds how long the leases of kLease outlive a benchmark.
constexpr std::int64_t kShortLeaseSeconds = 60;

bool Revokes(const Request& request) {
  return request.operation == Operation::kRevoke ||
         (request.operation == Operation::kLease && request.lease != 0);
}

// Counts the keys of a RangeResponse; nullopt if it is malformed. Fully parsing thousands of keys would cost the client
// more than the server.
std::optional<std::uint64_t> CountKeys(std::string_view message) {
  kv::CanonicalReader reader(message);
  (void)reader.Present(pb::RangeResponse::kHeaderFieldNumber);
  std::uint64_t keys = 0;
  while (reader.Present(pb::RangeResponse::kKvsFieldNumber)) {
    ++keys;
  }
  (void)reader.Number(pb::RangeResponse::kMoreFieldNumber);
  (void)reader.Number(pb::RangeResponse::kCountFieldNumber);
  return reader.Done() ? std::optional(keys) : std::nullopt;
}

// Returns the revision of a TxnResponse that succeeded with one operation, else 0. Unlike a full parse, this does not
// allocate.
std::uint64_t RevisionOfUpdate(std::string_view message) {
  kv::CanonicalReader reader(message);
  kv::CanonicalReader header(
      reader.Present(pb::TxnResponse::kHeaderFieldNumber).value_or(std::string_view()));
  (void)header.Number(pb::ResponseHeader::kClusterIdFieldNumber);
  (void)header.Number(pb::ResponseHeader::kMemberIdFieldNumber);
  const bool succeeded = reader.Number(pb::TxnResponse::kSucceededFieldNumber) != 0 &&
                         reader.Present(pb::TxnResponse::kResponsesFieldNumber) && reader.Done();
  return succeeded ? header.Number(pb::ResponseHeader::kRevisionFieldNumber) : 0;
}

class EtcdApi : public Api {
 public:
  using Api::Api;

  const char* name() const override { return "etcd"; }

  std::string_view Encode(const Request& request, rpc::ClientCall* call) override {
    switch (request.operation) {
      case Operation::kPut:
        if (!request.extra_puts.empty()) {
          EncodePuts(request);
          call->SetRequest(txn_);
          return methods::kTxn.path;
        }
        [[fallthrough]];
      case Operation::kWatch:
        put_.set_key(request.key);
        put_.set_value(request.value);
        call->SetRequest(put_);
        return methods::kPut.path;
      case Operation::kCompareAndSet:
      case Operation::kTxn:
        EncodeTransaction(request);
        call->SetRequest(update_);
        return methods::kTxn.path;
      case Operation::kLease:
      case Operation::kGrant:
      case Operation::kRevoke:
      case Operation::kKeepAlive:
        return EncodeLease(request, call);
      case Operation::kCompact: {
        pb::CompactionRequest compaction;
        compaction.set_revision(static_cast<std::int64_t>(request.revision));
        compaction.set_physical(request.physical);
        call->SetRequest(compaction);
        return methods::kCompact.path;
      }
      default:
        const bool lists = request.operation == Operation::kList;
        range_.set_key(request.key);
        range_.set_range_end(lists || request.operation == Operation::kRange ? request.range_end
                                                                             : "");
        range_.set_limit(lists ? static_cast<std::int64_t>(request.keys) : 0);
        range_.set_revision(lists ? static_cast<std::int64_t>(request.revision) : 0);
        range_.set_serializable(request.operation == Operation::kGetSerializable);
        call->SetRequest(range_);
        return methods::kRange.path;
    }
  }

  std::optional<Response> Decode(const Request& request, std::string_view message) override {
    const int size = static_cast<int>(message.size());
    switch (request.operation) {
      case Operation::kPut:
        if (!request.extra_puts.empty()) {
          return txn_response_.ParseFromArray(message.data(), size) && txn_response_.succeeded()
                     ? std::optional(Response())
                     : std::nullopt;
        }
        [[fallthrough]];
      case Operation::kWatch:
        return put_response_.ParseFromArray(message.data(), size)
                   ? std::optional(Response{
                         .revision = static_cast<std::uint64_t>(put_response_.header().revision())})
                   : std::nullopt;
      case Operation::kCompareAndSet:
      case Operation::kTxn:
        return DecodeTransaction(message);
      case Operation::kLease:
      case Operation::kGrant:
      case Operation::kRevoke:
      case Operation::kKeepAlive:
        return DecodeLease(request, message);
      case Operation::kCompact:
        return pb::CompactionResponse().ParseFromArray(message.data(), size)
                   ? std::optional(Response())
                   : std::nullopt;
      default:
        const std::optional<std::uint64_t> found = CountKeys(message);
        return found ? std::optional(Response{.found = *found}) : std::nullopt;
    }
  }

  absl::StatusOr<NodeStatus> Status(const Address& address, Duration timeout) override {
    LOCKSTEP_ASSIGN_OR_RETURN(
        const std::string response,
        rpc::CallUnary(address, methods::kStatus.path, pb::StatusRequest(), timeout, tls()));
    pb::StatusResponse status;
    if (!status.ParseFromString(response)) {
      return absl::UnavailableError(address.ToString() + ": not an etcd status response");
    }
    return NodeStatus{
        .is_leader = status.leader() != 0 && status.leader() == status.header().member_id(),
        .version = status.version(),
        .applied_index = status.raftappliedindex()};
  }

  absl::StatusOr<SessionId> OpenSession(const Address&, Duration) override {
    return absl::UnimplementedError("etcd has no sessions");
  }
  void CloseSession(const Address&, SessionId, Duration) override {}

 private:
  void AddPut(const std::string& key, const std::string& value) {
    pb::PutRequest& put = *txn_.add_success()->mutable_request_put();
    put.set_key(key);
    put.set_value(value);
  }

  void EncodePuts(const Request& request) {
    txn_.Clear();
    AddPut(request.key, request.value);
    for (const auto& [key, value] : request.extra_puts) {
      AddPut(key, value);
    }
  }

  // As kube-apiserver does: puts if the key's mod revision is unchanged, else reads it.
  void EncodeTransaction(const Request& request) {
    if (update_.compare().empty()) {
      pb::Compare& compare = *update_.add_compare();
      compare.set_result(pb::Compare::EQUAL);
      compare.set_target(pb::Compare::MOD);
      update_.add_success();
      update_.add_failure();
    }
    pb::Compare& compare = *update_.mutable_compare(0);
    compare.set_key(request.key);
    compare.set_mod_revision(static_cast<std::int64_t>(request.mod_revision));
    pb::PutRequest& put = *update_.mutable_success(0)->mutable_request_put();
    put.set_key(request.key);
    put.set_value(request.value);
    update_.mutable_failure(0)->mutable_request_range()->set_key(request.key);
  }

  std::optional<Response> DecodeTransaction(std::string_view message) {
    if (const std::uint64_t revision = RevisionOfUpdate(message); revision != 0) {
      return Response{.succeeded = true, .mod_revision = revision, .revision = revision};
    }
    if (!txn_response_.ParseFromArray(message.data(), static_cast<int>(message.size())) ||
        txn_response_.responses_size() != 1) {
      return std::nullopt;
    }
    const auto& kvs = txn_response_.responses(0).response_range().kvs();
    const std::int64_t now = txn_response_.succeeded() ? txn_response_.header().revision()
                             : kvs.empty()             ? 0
                                                       : kvs[0].mod_revision();
    return Response{.succeeded = txn_response_.succeeded(),
                    .mod_revision = static_cast<std::uint64_t>(now),
                    .revision = static_cast<std::uint64_t>(txn_response_.header().revision())};
  }

  static std::string_view EncodeLease(const Request& request, rpc::ClientCall* call) {
    const auto lease = static_cast<std::int64_t>(request.lease);
    if (request.operation == Operation::kKeepAlive) {
      pb::LeaseKeepAliveRequest renewal;
      renewal.set_id(lease);
      call->SetRequest(renewal);
      return methods::kLeaseKeepAlive.path;
    }
    if (Revokes(request)) {
      pb::LeaseRevokeRequest revoke;
      revoke.set_id(lease);
      call->SetRequest(revoke);
      return methods::kLeaseRevoke.path;
    }
    pb::LeaseGrantRequest grant;
    grant.set_id(lease);
    grant.set_ttl(request.operation == Operation::kGrant ? request.ttl.ns / Seconds(1).ns
                                                         : kShortLeaseSeconds);
    call->SetRequest(grant);
    return methods::kLeaseGrant.path;
  }

  static std::optional<Response> DecodeLease(const Request& request, std::string_view message) {
    const std::string bytes(message);
    if (request.operation == Operation::kKeepAlive) {
      pb::LeaseKeepAliveResponse renewed;
      return renewed.ParseFromString(bytes) && renewed.id() != 0
                 ? std::optional(Response{.lease = renewed.ttl() > 0 ? request.lease : 0})
                 : std::nullopt;
    }
    if (Revokes(request)) {
      pb::LeaseRevokeResponse revoked;
      return revoked.ParseFromString(bytes) ? std::optional(Response()) : std::nullopt;
    }
    pb::LeaseGrantResponse granted;
    return granted.ParseFromString(bytes) && granted.id() != 0
               ? std::optional(Response{.lease = static_cast<std::uint64_t>(granted.id())})
               : std::nullopt;
  }

  // The messages are reused to avoid allocations.
  pb::PutRequest put_;
  pb::PutResponse put_response_;
  pb::RangeRequest range_;
  pb::TxnRequest txn_;
  pb::TxnRequest update_;
  pb::TxnResponse txn_response_;
};

}  // namespace

std::unique_ptr<Api> MakeEtcdApi(std::shared_ptr<const rpc::TlsClient> tls) {
  return std::make_unique<EtcdApi>(std::move(tls));
}

}  // namespace lockstep::server::bench
