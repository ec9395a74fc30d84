// Builds the audit log's records for applied commands.

#ifndef LOCKSTEP_CORE_KV_AUTH_AUDIT_H_
#define LOCKSTEP_CORE_KV_AUTH_AUDIT_H_

#include <string_view>
#include <vector>

#include "core/kv/command/command_view.h"
#include "core/kv/mvcc/store.h"
#include "core/kv/types.h"

namespace lockstep::kv {

// Returns the action's name in the audit log, such as "user-add".
const char* NameOf(AuthChange::Action action);

// Appends a record for each key change after revision `after`. `expires` means that lease expiry caused the changes.
Task<> AuditKeys(const Store& store, Revision after, Index index, std::string_view user,
                 bool expires, Work& work, std::vector<AuditRecord>* records);
// Appends a record if `command` is administrative. REQUIRES: the command succeeded.
void AuditCommand(const CommandView& command, Revision revision, Index index, std::string_view user,
                  std::vector<AuditRecord>* records);

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_AUTH_AUDIT_H_
