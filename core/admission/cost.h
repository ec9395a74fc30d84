// States the class and the cost of a request. Admission decides by these, and never looks into the request itself.

#ifndef LOCKSTEP_CORE_ADMISSION_COST_H_
#define LOCKSTEP_CORE_ADMISSION_COST_H_

#include <cstddef>
#include <cstdint>

#include "core/kv/auth/auth.h"
#include "core/kv/command/command_view.h"
#include "core/kv/mvcc/store.h"
#include "core/request.h"

namespace lockstep {

// The requests of one class can wait for the same things. A client's requests of one class start in order, and never
// wait behind those of another class.
enum class RequestClass : std::uint8_t {
  kLocalRead,  // needs no leader
  kRead,       // any other
  kRenewal,    // a keep-alive
  kAdministration,  // a membership change or a leadership transfer; either may be needed to end an overload
  // These enter the log.
  kLogin,    // may be needed to correct the member list
  kCommand,  // adds nothing to the index
  kGrant,    // of a lease
  kWrite,    // may change keys
};
inline constexpr std::size_t kRequestClasses = static_cast<std::size_t>(RequestClass::kWrite) + 1;

constexpr bool EntersLog(RequestClass kind) { return kind >= RequestClass::kLogin; }

RequestClass ClassOf(const RequestBody& body);
RequestClass ClassOf(const kv::CommandView& command);

// Returns the total size of the request's keys and values.
std::uint64_t PayloadOf(const RequestBody& body);

// Returns the part of the cost that does not depend on the data. Any thread may call it.
Cost CostOf(const RequestBody& body);
// Returns the rest of the work: that for the keys in the request's ranges or of its lease, or for the user or role that it
// rewrites.
// REQUIRES: request.cost->depends_on_data.
std::uint64_t WorkOnData(const Request& request, const kv::Store& store, const kv::Auth& auth);
// Returns the whole cost of a forwarded command that takes `bytes` in the log.
Cost CostOf(const kv::CommandView& command, std::uint64_t bytes, const kv::Store& store,
            const kv::Auth& auth);

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_ADMISSION_COST_H_
