// The model of a transaction, on etcd's messages. The models of all methods that read or write keys are built on it.

#ifndef LOCKSTEP_SIM_CHECK_API_TRANSACTION_H_
#define LOCKSTEP_SIM_CHECK_API_TRANSACTION_H_

#include <cstddef>
#include <vector>

#include "sim/check/api/step.h"

namespace lockstep::sim {

// The default limits (docs/reference/limits.md).
inline constexpr int kApiOperationsMax = 128;
inline constexpr std::size_t kApiKeyBytesMax = 4096;

mvccpb::KeyValue ToProto(const kv::KeyValue& key_value);

// The keys of a range at `revision`, in order.
std::vector<kv::KeyValue> KeysAt(const ModelStore& store, const kv::KeyRange& range,
                                 Revision revision);

// The stages of a transaction, in their order: etcd's rules for a request; the keys' sizes; permissions and alarms.
void RequireWellFormed(ApiStep& step, const pb::TxnRequest& request);
void RequireKeySizes(ApiStep& step, const pb::TxnRequest& request);
void RequireAuthorized(ApiStep& step, const pb::TxnRequest& request);
// Returns the response without its header, and expects that the step makes exactly the transaction's changes. The
// result is meaningless unless step.ok().
pb::TxnResponse ExecuteTxn(ApiStep& step, const pb::TxnRequest& request);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_CHECK_API_TRANSACTION_H_
