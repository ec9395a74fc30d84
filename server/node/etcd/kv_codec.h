// Keys and transactions as etcd's API writes them, and as the core does.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_KV_CODEC_H_
#define LOCKSTEP_SERVER_NODE_ETCD_KV_CODEC_H_

#include <functional>
#include <memory>

#include "absl/status/statusor.h"
#include "core/kv/types.h"
#include "net/proto/etcd/rpc.pb.h"
#include "server/node/rpc/call.h"

namespace lockstep::server::etcd {

namespace pb = etcdserverpb;

// Each fails with what etcd says of such a request.
absl::StatusOr<kv::Range> Decode(const pb::RangeRequest& request);
absl::StatusOr<kv::Put> Decode(pb::PutRequest request);
absl::StatusOr<kv::DeleteRange> Decode(const pb::DeleteRangeRequest& request);
// `operations_max` bounds the longest of its lists; a nested transaction gets what that list leaves.
absl::StatusOr<kv::Transaction> Decode(pb::TxnRequest request, int operations_max);

void Encode(const kv::KeyValue& key_value, mvccpb::KeyValue* out);
void Encode(const kv::RangeResult& result, pb::RangeResponse* out);
// The same, to follow a response that has only a header: for answers with many keys.
std::unique_ptr<rpc::MessageTail> EncodeInPieces(kv::RangeResult result, std::size_t piece_bytes);
void Encode(const kv::PutResult& result, pb::PutResponse* out);
void Encode(const kv::DeleteRangeResult& result, pb::DeleteRangeResponse* out);
// Of a transaction that Decode() has made. The response's own header is left to the caller.
void Encode(const kv::TransactionResult& result, pb::TxnResponse* out);
// The same two, but lists of keys are left to the tail, which may be null. Those of nested transactions are not.
// `adjust` sees the response without these lists.
std::unique_ptr<rpc::MessageTail> EncodeInPieces(kv::DeleteRangeResult result,
                                                 std::size_t piece_bytes,
                                                 pb::DeleteRangeResponse* out);
std::unique_ptr<rpc::MessageTail> EncodeInPieces(
    kv::TransactionResult result, std::size_t piece_bytes,
    const std::function<void(pb::TxnResponse*)>& adjust, pb::TxnResponse* out);

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_KV_CODEC_H_
