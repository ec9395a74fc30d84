#include "sim/workload/scripts/namespace_transport.h"

#include <algorithm>
#include <iterator>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/assert.h"
#include "core/kv/types.h"
#include "net/proto/etcd/rpc.pb.h"
#include "net/proto/kv.pb.h"

namespace lockstep::sim {
namespace {

namespace pb = etcdserverpb;

// ---- Requests get the prefix, and responses lose it.

void AddPrefix(std::string* key) { key->insert(0, kTargetPrefix); }

template <class Request>
void TranslateRange(Request* request) {
  AddPrefix(request->mutable_key());
  if (request->range_end() == kv::kNoEnd) {
    request->set_range_end(std::string(kTargetPrefix) + '\xFF');
  } else if (!request->range_end().empty()) {
    AddPrefix(request->mutable_range_end());
  }
}

void Translate(pb::RangeRequest* request) { TranslateRange(request); }

void Translate(pb::TxnRequest* request) {
  for (pb::Compare& compare : *request->mutable_compare()) {
    TranslateRange(&compare);
  }
  for (auto* const branch : {request->mutable_success(), request->mutable_failure()}) {
    for (pb::RequestOp& operation : *branch) {
      if (operation.has_request_put()) {
        pb::PutRequest& put = *operation.mutable_request_put();
        AddPrefix(put.mutable_key());
        put.set_lease(OtherSideOf(put.lease()));
      } else if (operation.has_request_range()) {
        TranslateRange(operation.mutable_request_range());
      } else {
        CORE_ASSERT(operation.has_request_delete_range());
        TranslateRange(operation.mutable_request_delete_range());
      }
    }
  }
}

void Translate(pb::RangeResponse* response) {
  for (mvccpb::KeyValue& found : *response->mutable_kvs()) {
    found.mutable_key()->erase(0, kTargetPrefix.size());
    found.set_lease(OtherSideOf(found.lease()));
  }
}

void Translate(pb::TxnResponse* response) {
  for (pb::ResponseOp& operation : *response->mutable_responses()) {
    if (operation.has_response_range()) {
      Translate(operation.mutable_response_range());
    }
  }
}

template <class Message>
requires requires(Message message) { message.id(); }
void Translate(Message* message) { message->set_id(OtherSideOf(message->id())); }

template <class Message>
Message Parse(std::string_view bytes) {
  Message message;
  CORE_ASSERT(message.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())));
  return message;
}

template <class Message>
std::string Translated(std::string_view bytes) {
  auto message = Parse<Message>(bytes);
  Translate(&message);
  return message.SerializeAsString();
}

template <class Envelope, class Txn>
std::string TranslatedExecute(std::string_view bytes) {
  auto envelope = Parse<Envelope>(bytes);
  envelope.set_txn(Translated<Txn>(envelope.txn()));
  return envelope.SerializeAsString();
}

std::string Unchanged(std::string_view bytes) { return std::string(bytes); }

struct Translation {
  std::string_view method;  // the end of its path
  std::string (*request)(std::string_view);
  std::string (*response)(std::string_view);
};

constexpr Translation kTranslations[] = {
    {"/Range", Translated<pb::RangeRequest>, Translated<pb::RangeResponse>},
    {"/Txn", Translated<pb::TxnRequest>, Translated<pb::TxnResponse>},
    {"/Execute", TranslatedExecute<v1::ExecuteRequest, pb::TxnRequest>,
     TranslatedExecute<v1::ExecuteResponse, pb::TxnResponse>},
    {"/LeaseGrant", Translated<pb::LeaseGrantRequest>, Translated<pb::LeaseGrantResponse>},
    {"/LeaseRevoke", Translated<pb::LeaseRevokeRequest>, Unchanged},
    {"/LeaseTimeToLive", Translated<pb::LeaseTimeToLiveRequest>,
     Translated<pb::LeaseTimeToLiveResponse>},
    {"/OpenSession", Unchanged, Unchanged},
    {"/CloseSession", Unchanged, Unchanged},
};

class KeepAliveStream final : public net::CallStream {
 public:
  explicit KeepAliveStream(std::unique_ptr<net::CallStream> stream) : stream_(std::move(stream)) {}

  void Write(std::string_view request) override {
    stream_->Write(Translated<pb::LeaseKeepAliveRequest>(request));
  }
  void CloseWrites() override { stream_->CloseWrites(); }
  std::optional<std::string> Read(Instant until) override {
    const std::optional<std::string> response = stream_->Read(until);
    return response.has_value() ? std::optional(Translated<pb::LeaseKeepAliveResponse>(*response))
                                : std::nullopt;
  }
  const std::optional<net::CallStatus>& status() const override { return stream_->status(); }

 private:
  const std::unique_ptr<net::CallStream> stream_;
};

class Side : public net::StreamingTransport {
 public:
  explicit Side(std::shared_ptr<net::StreamingTransport> cluster) : cluster_(std::move(cluster)) {}

  absl::StatusOr<std::vector<std::string>> LookUp(const std::string& service,
                                                  const std::string& domain,
                                                  Duration timeout) override {
    return cluster_->LookUp(service, domain, timeout);
  }

 protected:
  net::StreamingTransport& cluster() const { return *cluster_; }

 private:
  const std::shared_ptr<net::StreamingTransport> cluster_;
};

class Target final : public Side {
 public:
  Target(std::shared_ptr<net::StreamingTransport> transport, std::set<std::int64_t>* leases)
      : Side(std::move(transport)), leases_(*leases) {}

  net::CallResult Call(const std::string& address, std::string_view method,
                       std::string_view request, const net::CallParameters& parameters) override {
    const Translation* const translation =
        std::find_if(std::begin(kTranslations), std::end(kTranslations),
                     [method](const Translation& one) { return method.ends_with(one.method); });
    if (translation == std::end(kTranslations)) {
      return {{.code = absl::StatusCode::kUnimplemented}};
    }
    if (translation->method == "/LeaseGrant") {
      leases_.insert(OtherSideOf(Parse<pb::LeaseGrantRequest>(request).id()));
    }
    net::CallResult result =
        cluster().Call(address, method, translation->request(request), parameters);
    if (result.status.ok()) {
      result.response = translation->response(result.response);
    }
    return result;
  }

  std::unique_ptr<net::CallStream> Open(const std::string& address, std::string_view method,
                                        const net::CallParameters& parameters) override {
    CORE_ASSERT(method.ends_with("/LeaseKeepAlive"));
    return std::make_unique<KeepAliveStream>(cluster().Open(address, method, parameters));
  }

 private:
  std::set<std::int64_t>& leases_;
};

class Source final : public Side {
 public:
  Source(std::shared_ptr<net::StreamingTransport> transport, const std::set<std::int64_t>* hidden)
      : Side(std::move(transport)), hidden_(*hidden) {}

  net::CallResult Call(const std::string& address, std::string_view method,
                       std::string_view request, const net::CallParameters& parameters) override {
    net::CallResult result = cluster().Call(address, method, request, parameters);
    if (result.status.ok() && method.ends_with("/LeaseLeases")) {
      auto response = Parse<pb::LeaseLeasesResponse>(result.response);
      auto& leases = *response.mutable_leases();
      leases.erase(std::remove_if(leases.begin(), leases.end(),
                                  [this](const pb::LeaseStatus& lease) {
                                    return hidden_.contains(lease.id());
                                  }),
                   leases.end());
      result.response = response.SerializeAsString();
    }
    return result;
  }

  std::unique_ptr<net::CallStream> Open(const std::string& address, std::string_view method,
                                        const net::CallParameters& parameters) override {
    return cluster().Open(address, method, parameters);
  }

 private:
  const std::set<std::int64_t>& hidden_;
};

}  // namespace

std::shared_ptr<net::StreamingTransport> AsTarget(std::shared_ptr<net::StreamingTransport> cluster,
                                                  std::set<std::int64_t>* target_leases) {
  return std::make_shared<Target>(std::move(cluster), target_leases);
}

std::shared_ptr<net::StreamingTransport> AsSource(std::shared_ptr<net::StreamingTransport> cluster,
                                                  const std::set<std::int64_t>* target_leases) {
  return std::make_shared<Source>(std::move(cluster), target_leases);
}

}  // namespace lockstep::sim
