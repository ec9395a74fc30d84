#include "core/kv/auth/authorize.h"

#include <algorithm>
#include <string>
#include <variant>

#include "core/state_machine.h"

namespace lockstep::kv {
namespace {

using Denial = Authorizer::Denial;
constexpr Permission::Type kRead = Permission::Type::kRead;
constexpr Permission::Type kWrite = Permission::Type::kWrite;

}  // namespace

Denial Authorizer::RequireUser() const {
  if (sender_.error.has_value()) return sender_.error;
  return sender_.is_root || !sender_.name.empty() ? Denial() : Reason::kNoCredentials;
}

Denial Authorizer::RequireRoot() const {
  if (const Denial denial = RequireUser(); denial || sender_.is_root) return denial;
  return auth_.FindUser(sender_.name) == nullptr ? Reason::kUserNotFound
                                                 : Reason::kPermissionDenied;
}

Denial Authorizer::Check(Permission::Type type, std::string_view key, std::string_view end) const {
  if (const Denial denial = RequireUser()) return denial;
  if (sender_.has_old_revision) return Reason::kOldAuthRevision;
  return sender_.is_root || auth_.Permits(sender_.name, type, key, end) ? Denial()
                                                                        : Reason::kPermissionDenied;
}

Denial Authorizer::Check(Permission::Type type, LeaseId lease) const {
  if (const Denial denial = RequireUser(); denial || sender_.is_root || !leases_.Holds(lease))
    return denial;
  const Leases::Keys& keys = leases_.KeysOf(lease);
  // One check covers all keys in the same interval of a role.
  for (auto key = keys.begin(); key != keys.end();) {
    if (const Denial denial = Check(type, *key, {})) return denial;
    const std::optional<std::string>& end = auth_.FindPermitted(sender_.name, type, *key)->end;
    key = end.has_value() ? keys.lower_bound(*end) : keys.end();
  }
  return std::nullopt;
}

Denial Authorizer::Check(const OperationView& operation, const TransactionView& whole) const {
  using Kind = OperationView::Kind;
  if (operation.kind == Kind::kNested) return Check(whole.nested[operation.index]);
  if (operation.kind == Kind::kGet) return Check(kRead, operation.key, {});
  if (operation.kind == Kind::kRange) {
    const KeyRange& keys = whole.ranges[operation.index].keys;
    return Check(kRead, keys.key, keys.end);
  }
  Denial denial = Check(kWrite, operation.key, operation.end);
  if (!denial && operation.lease != LeaseId()) denial = Check(kWrite, operation.lease);
  if (!denial && !operation.without_previous) denial = Check(kRead, operation.key, operation.end);
  return denial;
}

// Both branches are checked, so that a denial reveals nothing about the data.
Denial Authorizer::Check(const TransactionView& transaction) const {
  for (const ConditionView& condition : transaction.conditions) {
    if (const Denial denial = Check(kRead, condition.key, condition.end)) return denial;
  }
  for (const auto* branch : {&transaction.then, &transaction.otherwise}) {
    for (const OperationView& operation : *branch) {
      if (const Denial denial = Check(operation, transaction)) return denial;
    }
  }
  return sender_.error;
}

Denial Authorizer::Check(const CommandView& command) const {
  if (std::holds_alternative<LogIn>(command) || std::holds_alternative<StandbyCommand>(command))
    return RequireMember();
  if (sender_.is_root && !sender_.has_old_revision) return std::nullopt;
  if (const InvocationView* const invocation = InvocationOf(command)) {
    const std::string rows = RowPrefixOf(invocation->machine);
    const std::string end = RowsEndOf(invocation->machine);
    const Denial denial = Check(kWrite, rows, end);
    return denial ? denial : Check(kRead, rows, end);
  }
  if (const auto* transact = std::get_if<TransactView>(&command)) {
    const Denial denial = transact->session == SessionId() ? Denial() : RequireUser();
    return denial ? denial : Check(transact->transaction);
  }
  if (const auto* revoke = std::get_if<RevokeLease>(&command)) return Check(kWrite, revoke->lease);
  if (const auto* renew = std::get_if<RenewLease>(&command)) return Check(kWrite, renew->lease);
  const bool is_unprivileged = std::holds_alternative<OpenSession>(command) ||
                               std::holds_alternative<CloseSession>(command) ||
                               std::holds_alternative<GrantLease>(command) ||
                               std::holds_alternative<RenewToken>(command);
  return is_unprivileged ? RequireUser() : RequireRoot();
}

Denial Authorizer::Check(const AuthQuery& query) const {
  using Kind = AuthQuery::Kind;
  if (query.kind == Kind::kStatus) {
    return sender_.error == Reason::kInvalidToken ? sender_.error : Denial();
  }
  if (query.kind == Kind::kPasswordHash) return RequireMember();
  const UserRow* const user = auth_.FindUser(sender_.name);
  const bool is_own =
      ((query.kind == Kind::kUser || query.kind == Kind::kLimits) && query.name == sender_.name) ||
      (query.kind == Kind::kRole && user != nullptr &&
       std::binary_search(user->roles.begin(), user->roles.end(), query.name));
  return query.kind == Kind::kRequireUser || is_own ? RequireUser() : RequireRoot();
}

Denial Authorizer::Check(const Read& read) const {
  if (read.auth) return Check(*read.auth);
  if (sender_.is_root && !sender_.has_old_revision) return std::nullopt;
  if (read.range) return Check(kRead, read.range->keys.key, read.range->keys.end);
  if (read.transaction) return Check(TransactionView(*read.transaction));
  if (read.query)
    return Check(kRead, RowPrefixOf(read.query->machine), RowsEndOf(read.query->machine));
  if (read.sessions) return RequireRoot();
  if (read.lease) return read.without_keys ? RequireUser() : Check(kRead, *read.lease);
  if (read.leases) {
    Denial denial;
    leases_.ForEach([&](LeaseId lease) {
      denial = Check(kRead, lease);
      return !denial;
    });
    if (denial) return denial;
  }
  for (const std::string& key : read.keys) {
    if (const Denial denial = Check(kRead, key, {})) return denial;
  }
  return RequireUser();
}

}  // namespace lockstep::kv
