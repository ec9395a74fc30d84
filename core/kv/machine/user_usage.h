// What a user with limits takes of the replicated state: the keys that its roles let it write, regardless of who wrote them,
// and the leases that it has granted. The counts derive from the rows, and are not stored.

#ifndef LOCKSTEP_CORE_KV_MACHINE_USER_USAGE_H_
#define LOCKSTEP_CORE_KV_MACHINE_USER_USAGE_H_

#include <cstdint>

#include "core/kv/auth/auth.h"
#include "core/kv/mvcc/growth.h"
#include "core/kv/mvcc/range_usage.h"
#include "core/kv/mvcc/store.h"

namespace lockstep::kv {

// Makes the store count the keys of all users with limits. Call it after users or roles have changed.
Task<> CountKeysOfUsers(const Auth& auth, Store& store, Work& work);

// Returns zeros unless the user has a limit of bytes or of keys.
KeyUsage KeyUsageOf(const UserRow& user, const Auth& auth, const Store& store, Work& work);
// Counts the keys that the user may write, with the deleted ones that still have history.
std::uint64_t IndexedKeysOf(const UserRow& user, const Auth& auth, const Store& store);
std::uint64_t LeaseCountOf(const UserRow& user, const Store& store);
// A user who is at or beyond a limit has none of it left.
Headroom HeadroomOf(const UserRow& user, const Auth& auth, const Store& store, Work& work);

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_MACHINE_USER_USAGE_H_
