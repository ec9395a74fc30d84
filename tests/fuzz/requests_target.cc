#include <string>
#include <utility>
#include <variant>

#include "core/assert.h"
#include "net/cluster_codec.h"
#include "net/kv_codec.h"
#include "tests/fuzz/target.h"

namespace lockstep::fuzz {
namespace {

template <class Request>
void DecodeKv(const std::string& bytes) {
  Request request;
  if (request.ParseFromString(bytes)) {
    (void)net::DecodeRequest(std::move(request));
  }
}

// A transaction that decodes must round-trip.
void DecodeTransaction(const std::string& bytes) {
  v1::TxnRequest request;
  if (!request.ParseFromString(bytes)) {
    return;
  }
  const absl::StatusOr<kv::Transact> decoded = net::DecodeRequest(std::move(request));
  if (decoded.ok()) {
    const absl::StatusOr<kv::Transact> again =
        net::DecodeRequest(net::EncodeTransaction(decoded->transaction));
    CORE_ASSERT(again.ok() && again->transaction == decoded->transaction);
  }
}

void DecodeRead(const std::string& bytes) {
  v1::GetRequest request;
  if (!request.ParseFromString(bytes)) {
    return;
  }
  const absl::StatusOr<Read> decoded = net::DecodeRequest(std::move(request));
  if (decoded.ok()) {
    CORE_ASSERT(net::DecodeRequest(net::EncodeRead(*decoded)).ok());
  }
}

template <class Request>
void DecodeChange(const std::string& bytes) {
  Request request;
  if (request.ParseFromString(bytes)) {
    (void)net::DecodeChange(request);
  }
}

void DecodeTransfer(const std::string& bytes) {
  v1::TransferLeadershipRequest request;
  if (request.ParseFromString(bytes)) {
    (void)net::DecodeTransfer(request);
  }
}

constexpr void (*kDecoders[])(const std::string&) = {
    DecodeKv<v1::PutRequest>,
    DecodeKv<v1::DeleteRequest>,
    DecodeKv<v1::PutIfAbsentRequest>,
    DecodeKv<v1::CompareAndSetRequest>,
    DecodeKv<v1::OpenSessionRequest>,
    DecodeKv<v1::CloseSessionRequest>,
    DecodeKv<v1::SessionsRequest>,
    DecodeTransaction,
    DecodeRead,
    DecodeChange<v1::JoinClusterRequest>,
    DecodeChange<v1::LeaveClusterRequest>,
    DecodeChange<v1::PromoteRequest>,
    DecodeChange<v1::DemoteRequest>,
    DecodeChange<v1::ReplaceRequest>,
    DecodeChange<v1::UpdateMemberRequest>,
    DecodeTransfer,
};

// Decodes the bytes as every request type, so that the fuzzer need not guess the type.
void ReadRequest(std::string_view bytes) {
  const std::string owned(bytes);
  for (const auto decode : kDecoders) {
    decode(owned);
  }
}

std::vector<std::string> RequestExamples() {
  v1::PutRequest put;
  put.mutable_session()->set_id(3);
  put.mutable_session()->set_sequence(7);
  put.mutable_session()->set_acknowledged(5);
  put.set_key("key");
  put.set_value("value");
  kv::Transaction transaction;
  transaction.conditions = {{"k", kv::Target::kValue, kv::Comparison::kEqual, "v", 0},
                            {"k", kv::Target::kVersion, kv::Comparison::kLess, "", 2}};
  transaction.then = {kv::Get{"k"}, kv::Put{"k", "w"}, kv::Delete{"k"}};
  transaction.otherwise = {kv::Get{"k"}};
  v1::GetRequest get;
  get.add_keys("key");
  get.set_consistency(v1::GetRequest::BOUNDED_STALENESS);
  get.set_max_age_ms(100);
  v1::JoinClusterRequest join;
  join.set_cluster_id(1);
  join.set_incarnation(4);
  join.set_peer_address("node:1");
  return {put.SerializeAsString(), net::EncodeTransaction(transaction).SerializeAsString(),
          get.SerializeAsString(), join.SerializeAsString()};
}

}  // namespace

const Target kRequests{"requests", ReadRequest, RequestExamples};

}  // namespace lockstep::fuzz
