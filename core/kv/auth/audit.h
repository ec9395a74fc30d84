// What the audit log says of commands.

#ifndef LOCKSTEP_CORE_KV_AUTH_AUDIT_H_
#define LOCKSTEP_CORE_KV_AUTH_AUDIT_H_

#include <string_view>
#include <vector>

#include "core/kv/command/command_view.h"
#include "core/kv/mvcc/store.h"
#include "core/kv/types.h"

namespace lockstep::kv {

// Such as "user-add".
const char* NameOf(AuthChange::Action action);

// Appends a record for each change of a key since `after`. With `expires`, leases have made them.
Task<> AuditKeys(const Store& store, Revision after, Index index, std::string_view user,
                 bool expires, Work& work, std::vector<AuditRecord>* records);
// Appends one for a command that has succeeded, if it administers the cluster.
void AuditCommand(const CommandView& command, Revision revision, Index index, std::string_view user,
                  std::vector<AuditRecord>* records);

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_AUTH_AUDIT_H_
