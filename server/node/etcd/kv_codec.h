// Converts keys, operations and transactions between etcd's messages and the core's types.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_KV_CODEC_H_
#define LOCKSTEP_SERVER_NODE_ETCD_KV_CODEC_H_

#include <functional>
#include <memory>
#include <utility>

#include "absl/status/statusor.h"
#include "core/kv/types.h"
#include "net/proto/etcd/rpc.pb.h"
#include "server/node/rpc/call.h"

namespace lockstep::server::etcd {

namespace pb = etcdserverpb;

// These return etcd's error for an invalid request.
absl::StatusOr<kv::Range> Decode(const pb::RangeRequest& request);
absl::StatusOr<kv::Put> Decode(pb::PutRequest&& request);
absl::StatusOr<kv::DeleteRange> Decode(const pb::DeleteRangeRequest& request);
// `operations_max` limits the longest of compare, success and failure. Nested transactions get the remainder.
absl::StatusOr<kv::Transaction> Decode(pb::TxnRequest&& request, int operations_max);

void Encode(const kv::KeyValue& key_value, mvccpb::KeyValue* out);
void Encode(const kv::RangeResult& result, pb::RangeResponse* out);
// Returns the fields that follow the header as a tail, which is encoded in pieces of about `piece_bytes`.
std::unique_ptr<rpc::MessageTail> EncodeInPieces(kv::RangeResult result, std::size_t piece_bytes);
void Encode(const kv::PutResult& result, pb::PutResponse* out);
void Encode(const kv::DeleteRangeResult& result, pb::DeleteRangeResponse* out);
// Fills all but the outer header. REQUIRES: the transaction came from Decode().
void Encode(const kv::TransactionResult& result, pb::TxnResponse* out);

// Like Encode(), but lists of keys go into the returned tail, which may be null.
std::unique_ptr<rpc::MessageTail> EncodeInPieces(kv::DeleteRangeResult result,
                                                 std::size_t piece_bytes,
                                                 pb::DeleteRangeResponse* out);
std::unique_ptr<rpc::MessageTail> EncodeInPieces(kv::TransactionResult result,
                                                 std::size_t piece_bytes, pb::TxnResponse* out);
// Whether that leaves all values of the transaction's result to the tail.
bool IsEncodedInPieces(const kv::Transaction& transaction);

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_KV_CODEC_H_
