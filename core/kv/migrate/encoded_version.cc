#include "core/kv/migrate/encoded_version.h"

#include <algorithm>
#include <optional>
#include <variant>
#include <vector>

#include "core/kv/codec.h"
#include "core/kv/command/command_view.h"
#include "core/kv/command/operation_view.h"
#include "core/kv/migrate/versions.h"
#include "core/kv/standby/codec.h"

namespace lockstep::kv {
namespace {

// Each overload returns the lowest cluster version that supports its argument.

std::uint32_t VersionOfBody(const OpenSession& open) {
  return open.owner.empty() ? 1 : kRulesWithOwners;
}
std::uint32_t VersionOfBody(const CloseSession&) { return kRulesWithOwners; }
std::uint32_t VersionOfBody(const Compact& compact) {
  return compact.advances ? kRulesWithAdvance : kRulesWithHistory;
}
std::uint32_t VersionOfBody(const GrantLease&) { return kRulesWithHistory; }
std::uint32_t VersionOfBody(const RevokeLease&) { return kRulesWithHistory; }
std::uint32_t VersionOfBody(const RenewLease&) { return kRulesWithHistory; }
std::uint32_t VersionOfBody(const AuthChange& change) {
  const bool is_new = change.action == AuthChange::Action::kSetLimits || !change.limits.empty();
  return is_new ? kRulesWithUserLimits : kRulesWithAuth;
}
std::uint32_t VersionOfBody(const LogIn&) { return kRulesWithAuth; }
std::uint32_t VersionOfBody(const RenewToken&) { return kRulesWithAuth; }
std::uint32_t VersionOfBody(const SetAlarm&) { return kRulesWithAuth; }
std::uint32_t VersionOfBody(const RecordRenewals&) { return kRulesWithRenewalsInMemory; }
std::uint32_t VersionOfBody(const ExpireLeases&) { return kRulesWithRenewalsInMemory; }
std::uint32_t VersionOfBody(const StandbyCommand& command) {
  bool is_new = false;
  if (command.action == StandbyCommand::Action::kSetAuth) {
    is_new = std::ranges::any_of(DecodeUsersAndRoles(command.data).value_or(AuthRows()).users,
                                 [](const UserRow& user) { return !user.limits.empty(); });
  } else if (command.action == StandbyCommand::Action::kSetLeases) {
    is_new = std::ranges::any_of(DecodeLeases(command.data).value_or(std::vector<GrantLease>()),
                                 [](const GrantLease& lease) { return lease.owner != 0; });
  }
  return is_new ? kRulesWithUserLimits : kRulesWithStandby;
}

std::uint32_t VersionOfOperation(const OperationView& operation) {
  if (operation.is_compressed) return kRulesWithCompressedValues;
  if (!IsPlain(operation)) return kRulesWithHistory;
  return operation.without_previous ? kRulesWithOwners : 1;
}
std::uint32_t VersionOfOperation(const Operation& operation) {
  return VersionOfOperation(ShallowViewOf(operation));
}

template <class AnyTransact>
std::uint32_t VersionOfBody(const AnyTransact& transact) {
  if (transact.invocation.has_value()) return kRulesWithInvocations;
  const auto& transaction = transact.transaction;
  std::uint32_t version = 1;
  for (const auto& condition : transaction.conditions) {
    const bool is_new = condition.target == Target::kLease || !condition.end.empty();
    if (is_new) version = kRulesWithHistory;
  }
  for (const auto* branch : {&transaction.then, &transaction.otherwise}) {
    for (const auto& operation : *branch)
      version = std::max(version, VersionOfOperation(operation));
  }
  return version;
}

// Accepts a Command or a CommandView.
template <class AnyCommand>
std::uint32_t VersionOfAny(const AnyCommand& command) {
  return std::visit([](const auto& body) { return VersionOfBody(body); }, command);
}

// Whether the result needs kRulesWithHistory.
bool IsNew(const OperationResult& result) {
  if (result.index() > OperationResult(DeleteResult()).index()) return true;
  const auto has_lease = [](const std::optional<KeyValue>& key_value) {
    return key_value.has_value() && key_value->lease != LeaseId();
  };
  if (const auto* get = std::get_if<GetResult>(&result)) return has_lease(get->found);
  if (const auto* put = std::get_if<PutResult>(&result)) return has_lease(put->previous);
  return has_lease(std::get<DeleteResult>(result).previous);
}

}  // namespace

std::uint32_t VersionOf(const Command& command) { return VersionOfAny(command); }
std::uint32_t VersionOf(const CommandView& command) { return VersionOfAny(command); }

std::uint32_t EncodedVersionOf(std::uint32_t body_version, bool has_credentials) {
  return std::max(body_version, has_credentials ? kRulesWithAuth : 1);
}

std::uint32_t EncodedVersionOf(const SessionRow& row) {
  if (!row.user.empty()) return kRulesWithAuth;
  const bool is_new = std::any_of(row.replies.begin(), row.replies.end(), [](const auto& reply) {
    return std::any_of(reply.second.results.begin(), reply.second.results.end(), IsNew);
  });
  if (is_new) return kRulesWithHistory;
  return row.forgotten.empty() && row.owner.empty() ? 1 : kRulesWithOwners;
}

}  // namespace lockstep::kv
