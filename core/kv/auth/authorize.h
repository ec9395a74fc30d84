// Checks the permissions of requests as etcd does (docs/reference/auth.md has the table).

#ifndef LOCKSTEP_CORE_KV_AUTH_AUTHORIZE_H_
#define LOCKSTEP_CORE_KV_AUTH_AUTHORIZE_H_

#include <optional>
#include <string_view>

#include "core/kv/auth/auth.h"
#include "core/kv/command/command_view.h"
#include "core/kv/mvcc/leases.h"
#include "core/kv/types.h"
#include "core/request_limits.h"

namespace lockstep::kv {

// Checks the requests of one sender. Each function returns the reason for a denial, or nullopt if access is granted.
class Authorizer {
 public:
  using Denial = std::optional<Reason>;

  // REQUIRES: the arguments outlive this, and do not change.
  Authorizer(const Auth& auth, const Leases& leases, const Credentials& credentials)
      : auth_(auth),
        leases_(leases),
        is_member_(credentials.proof == Credentials::Proof::kMember),
        sender_(auth.Resolve(credentials)) {}

  const Principal& sender() const { return sender_; }

  Denial Check(const CommandView& command) const;
  Denial Check(const Read& read) const;
  Denial CheckRead(std::string_view key, std::string_view end) const {
    return Check(Permission::Type::kRead, key, end);
  }
  Denial RequireRoot() const;

 private:
  Denial RequireUser() const;
  Denial RequireMember() const { return is_member_ ? Denial() : Reason::kPermissionDenied; }
  Denial Check(Permission::Type type, std::string_view key, std::string_view end) const;
  Denial Check(const TransactionView& transaction) const;
  Denial Check(const OperationView& operation, const TransactionView& whole) const;
  Denial Check(const AuthQuery& query) const;
  // Checks all keys that are attached to the lease.
  Denial Check(Permission::Type type, LeaseId lease) const;

  const Auth& auth_;
  const Leases& leases_;
  const bool is_member_;
  const Principal sender_;
};

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_AUTH_AUTHORIZE_H_
