// Encodes and decodes commands (core/kv/codec.h) by hand, because protobuf's generated code is several times slower.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <variant>
#include <vector>

#include "core/assert.h"
#include "core/kv/auth/limits.h"
#include "core/kv/codec.h"
#include "core/kv/command.pb.h"
#include "core/kv/command/command_view.h"
#include "core/kv/command/operation_view.h"
#include "core/kv/format/canonical_reader.h"
#include "core/kv/format/canonical_writer.h"
#include "core/kv/migrate/encoded_version.h"
#include "core/kv/standby/codec.h"

namespace lockstep::kv {
namespace {

// The C++ enums must match the protobuf enums.
static_assert(static_cast<int>(Target::kValue) == format::TARGET_VALUE);
static_assert(static_cast<int>(Target::kVersion) == format::TARGET_VERSION);
static_assert(static_cast<int>(Target::kCreateRevision) == format::TARGET_CREATE_REVISION);
static_assert(static_cast<int>(Target::kModRevision) == format::TARGET_MOD_REVISION);
static_assert(static_cast<int>(Target::kLease) == format::TARGET_LEASE);
static_assert(static_cast<int>(Comparison::kEqual) == format::COMPARISON_EQUAL);
static_assert(static_cast<int>(Comparison::kNotEqual) == format::COMPARISON_NOT_EQUAL);
static_assert(static_cast<int>(Comparison::kLess) == format::COMPARISON_LESS);
static_assert(static_cast<int>(Comparison::kGreater) == format::COMPARISON_GREATER);

// The protobuf field of each alternative of Command and CommandView, in their order.
constexpr unsigned kBodyFields[] = {
    format::Command::kOpenSessionFieldNumber,  format::Command::kTransactFieldNumber,
    format::Command::kCloseSessionFieldNumber, format::Command::kCompactFieldNumber,
    format::Command::kGrantLeaseFieldNumber,   format::Command::kRevokeLeaseFieldNumber,
    format::Command::kRenewLeaseFieldNumber,   format::Command::kAuthChangeFieldNumber,
    format::Command::kLogInFieldNumber,        format::Command::kRenewTokenFieldNumber,
    format::Command::kSetAlarmFieldNumber,     format::Command::kRecordRenewalsFieldNumber,
    format::Command::kExpireLeasesFieldNumber, format::Command::kStandbyFieldNumber};
static_assert(std::size(kBodyFields) == std::variant_size_v<Command>);

// Serializes a command. A counting pass computes the length prefix of each submessage.
template <class Out>
class CommandWriter {
 public:
  explicit CommandWriter(Out* out) : out_(out) {}

  void Write(const Command& command, const Credentials& credentials) {
    using Fields = format::Command;
    const bool has_credentials = credentials.proof != Credentials::Proof::kNone;
    out_.Number(Fields::kVersionFieldNumber, EncodedVersionOf(VersionOf(command), has_credentials));
    std::visit([&](const auto& body) { this->WriteMessage(kBodyFields[command.index()], body); },
               command);
    if (has_credentials) WriteMessage(Fields::kCredentialsFieldNumber, credentials);
  }

  void Write(const Credentials& credentials) {
    using Fields = format::Credentials;
    out_.Number(Fields::kProofFieldNumber, static_cast<std::uint64_t>(credentials.proof))
        .Bytes(Fields::kNameFieldNumber, credentials.name)
        .Number(Fields::kNumberFieldNumber, credentials.number);
  }

  void Write(const AuthChange& change) {
    using Fields = format::AuthChange;
    out_.Number(Fields::kActionFieldNumber, static_cast<std::uint64_t>(change.action))
        .Bytes(Fields::kUserFieldNumber, change.user)
        .Bytes(Fields::kRoleFieldNumber, change.role)
        .Bytes(Fields::kPasswordHashFieldNumber, change.password_hash)
        .Number(Fields::kNoPasswordFieldNumber, change.no_password ? 1 : 0)
        .Bytes(Fields::kKeyFieldNumber, change.permission.key)
        .Bytes(Fields::kEndFieldNumber, change.permission.end)
        .Number(Fields::kPermissionTypeFieldNumber,
                static_cast<std::uint64_t>(change.permission.type))
        .Bytes(Fields::kLimitsFieldNumber, EncodeLimits(change.limits));
  }

  void Write(const LogIn& log_in) {
    using Fields = format::LogIn;
    out_.Bytes(Fields::kUserFieldNumber, log_in.user)
        .Bytes(Fields::kPasswordHashFieldNumber, log_in.password_hash)
        .Bytes(Fields::kTokenDigestFieldNumber, log_in.token_digest)
        .Number(Fields::kTimeToLiveNsFieldNumber,
                static_cast<std::uint64_t>(log_in.time_to_live.ns));
  }

  void Write(const RenewToken&) {}

  void Write(const SetAlarm& set) {
    using Fields = format::SetAlarm;
    out_.Number(Fields::kMemberFieldNumber, set.alarm.member.value)
        .Number(Fields::kTypeFieldNumber, static_cast<std::uint64_t>(set.alarm.type))
        .Number(Fields::kIsActiveFieldNumber, set.is_active ? 1 : 0);
  }

  void Write(const OpenSession& open) {
    using Fields = format::OpenSession;
    out_.Number(Fields::kTimeToLiveNsFieldNumber, static_cast<std::uint64_t>(open.time_to_live.ns))
        .Bytes(Fields::kOwnerFieldNumber, open.owner);
  }

  void Write(const CloseSession& close) {
    out_.Number(format::CloseSession::kSessionFieldNumber, close.session.value);
  }

  void Write(const Compact& compact) {
    out_.Number(format::Compact::kRevisionFieldNumber, compact.revision.value)
        .Number(format::Compact::kAdvancesFieldNumber, compact.advances ? 1 : 0);
  }

  void Write(const GrantLease& grant) {
    using Fields = format::GrantLease;
    out_.Number(Fields::kLeaseFieldNumber, grant.lease.value)
        .Number(Fields::kTimeToLiveNsFieldNumber,
                static_cast<std::uint64_t>(grant.time_to_live.ns));
  }

  void Write(const RevokeLease& revoke) {
    out_.Number(format::RevokeLease::kLeaseFieldNumber, revoke.lease.value);
  }

  void Write(const RenewLease& renew) {
    out_.Number(format::RenewLease::kLeaseFieldNumber, renew.lease.value);
  }

  void Write(const LeaseRenewal& renewal) {
    out_.Number(format::Renewal::kLeaseFieldNumber, renewal.lease.value)
        .Number(format::Renewal::kClusterTimeNsFieldNumber, renewal.time.value);
  }

  void Write(const RecordRenewals& record) {
    WriteMessages(format::RecordRenewals::kRenewalsFieldNumber, record.renewals);
  }

  void Write(const ExpireLeases& expire) {
    for (const LeaseId lease : expire.leases) {
      WriteMessage(format::ExpireLeases::kLeasesFieldNumber, RevokeLease{lease});
    }
  }

  void Write(const StandbyCommand& command) {
    using Fields = format::StandbyCommand;
    out_.Number(Fields::kActionFieldNumber, static_cast<std::uint64_t>(command.action))
        .Number(Fields::kTermFieldNumber, command.term.value)
        .Number(Fields::kRevisionFieldNumber, command.revision.value)
        .Number(Fields::kNumberFieldNumber, command.number)
        .Bytes(Fields::kDataFieldNumber, command.data);
  }

  void Write(const Transact& transact) {
    using Fields = format::Transact;
    out_.Number(Fields::kSessionFieldNumber, transact.session.value)
        .Number(Fields::kSequenceFieldNumber, transact.sequence)
        .Number(Fields::kAcknowledgedFieldNumber, transact.acknowledged);
    const Transaction& transaction = transact.transaction;
    WriteMessages(Fields::kConditionsFieldNumber, transaction.conditions);
    WriteMessages(Fields::kThenFieldNumber, transaction.then);
    WriteMessages(Fields::kOtherwiseFieldNumber, transaction.otherwise);
    if (transact.invocation.has_value())
      WriteMessage(Fields::kInvocationFieldNumber, *transact.invocation);
  }

  void Write(const Invocation& invocation) {
    out_.Bytes(format::Invocation::kMachineFieldNumber, invocation.machine)
        .Bytes(format::Invocation::kInputFieldNumber, invocation.input);
  }

  void Write(const Condition& condition) {
    using Fields = format::Condition;
    out_.Bytes(Fields::kKeyFieldNumber, condition.key)
        .Number(Fields::kTargetFieldNumber, static_cast<std::uint64_t>(condition.target))
        .Number(Fields::kComparisonFieldNumber, static_cast<std::uint64_t>(condition.comparison))
        .Bytes(Fields::kValueFieldNumber, condition.value)
        .Number(Fields::kNumberFieldNumber, condition.number)
        .Bytes(Fields::kEndFieldNumber, condition.end);
  }

  void Write(const Operation& operation) {
    using Fields = format::Operation;
    if (const auto* get = std::get_if<Get>(&operation)) {
      out_.Present(Fields::kGetKeyFieldNumber, get->key);
    } else if (const auto* put = std::get_if<Put>(&operation)) {
      WriteMessage(Fields::kPutFieldNumber, *put);
    } else if (const auto* removal = std::get_if<Delete>(&operation)) {
      out_.Present(Fields::kDeleteKeyFieldNumber, removal->key);
    } else if (const auto* range = std::get_if<Range>(&operation)) {
      WriteMessage(Fields::kRangeFieldNumber, *range);
    } else if (const auto* range_removal = std::get_if<DeleteRange>(&operation)) {
      WriteMessage(Fields::kDeleteRangeFieldNumber, *range_removal);
    } else {
      WriteMessage(Fields::kNestedFieldNumber, std::get<Nested>(operation));
    }
  }

  void Write(const Range& range) {
    using Fields = format::Range;
    out_.Bytes(Fields::kKeyFieldNumber, range.keys.key)
        .Bytes(Fields::kEndFieldNumber, range.keys.end)
        .Number(Fields::kRevisionFieldNumber, range.revision.value)
        .Number(Fields::kLimitFieldNumber, range.limit)
        .Number(Fields::kOrderFieldNumber, static_cast<std::uint64_t>(range.order))
        .Number(Fields::kTargetFieldNumber, static_cast<std::uint64_t>(range.target))
        .Number(Fields::kModRevisionMinFieldNumber, range.mod_revision_min.value)
        .Number(Fields::kModRevisionMaxFieldNumber, range.mod_revision_max.value)
        .Number(Fields::kCreateRevisionMinFieldNumber, range.create_revision_min.value)
        .Number(Fields::kCreateRevisionMaxFieldNumber, range.create_revision_max.value)
        .Number(Fields::kKeysOnlyFieldNumber, range.keys_only ? 1 : 0)
        .Number(Fields::kCountOnlyFieldNumber, range.count_only ? 1 : 0);
  }

  void Write(const DeleteRange& removal) {
    using Fields = format::DeleteRange;
    out_.Bytes(Fields::kKeyFieldNumber, removal.keys.key)
        .Bytes(Fields::kEndFieldNumber, removal.keys.end)
        .Number(Fields::kWithoutPreviousFieldNumber, removal.without_previous ? 1 : 0);
  }

  void Write(const Nested& nested) {
    using Fields = format::Nested;
    for (const Transaction& transaction : nested.transaction) {
      WriteMessages(Fields::kConditionsFieldNumber, transaction.conditions);
      WriteMessages(Fields::kThenFieldNumber, transaction.then);
      WriteMessages(Fields::kOtherwiseFieldNumber, transaction.otherwise);
    }
  }

  void Write(const Put& put) {
    using Fields = format::Put;
    out_.Bytes(Fields::kKeyFieldNumber, put.key)
        .Bytes(Fields::kValueFieldNumber, put.compressed.empty() ? put.value : std::string_view())
        .Number(Fields::kWithoutPreviousFieldNumber, put.without_previous ? 1 : 0)
        .Number(Fields::kLeaseFieldNumber, put.lease.value)
        .Number(Fields::kKeepsValueFieldNumber, put.keeps_value ? 1 : 0)
        .Number(Fields::kKeepsLeaseFieldNumber, put.keeps_lease ? 1 : 0)
        .Bytes(Fields::kCompressedFieldNumber, put.compressed);
  }

 private:
  template <class Value>
  void WriteMessage(unsigned field, const Value& value) {
    ByteCount size;
    CommandWriter<ByteCount>(&size).Write(value);
    out_.Message(field, size.size());
    if constexpr (std::is_same_v<Out, ByteCount>) {
      out_.Skip(size.size());
    } else {
      Write(value);
    }
  }

  template <class Values>
  void WriteMessages(unsigned field, const Values& values) {
    for (const auto& value : values) WriteMessage(field, value);
  }

  CanonicalWriterTo<Out> out_;
};

// ---- Reading

bool Parse(CanonicalReader in, ConditionView& condition) {
  using Fields = format::Condition;
  condition.key = in.Bytes(Fields::kKeyFieldNumber);
  if (!in.OneOf(Fields::kTargetFieldNumber, Target::kValue, Target::kLease, condition.target) ||
      !in.OneOf(Fields::kComparisonFieldNumber, Comparison::kEqual, Comparison::kGreater,
                condition.comparison))
    return false;
  condition.value = in.Bytes(Fields::kValueFieldNumber);
  condition.number = in.Number(Fields::kNumberFieldNumber);
  condition.end = in.Bytes(Fields::kEndFieldNumber);
  return in.Done();
}

bool ParsePut(CanonicalReader in, OperationView& put) {
  using Fields = format::Put;
  put.key = in.Bytes(Fields::kKeyFieldNumber);
  put.value = in.Bytes(Fields::kValueFieldNumber);
  if (!in.Flag(Fields::kWithoutPreviousFieldNumber, put.without_previous)) return false;
  if (in.Done()) return true;  // the common case
  put.lease = {in.Number(Fields::kLeaseFieldNumber)};
  if (!in.Flag(Fields::kKeepsValueFieldNumber, put.keeps_value) ||
      !in.Flag(Fields::kKeepsLeaseFieldNumber, put.keeps_lease))
    return false;
  if (put.value.empty()) {
    put.value = in.Bytes(Fields::kCompressedFieldNumber);
    put.is_compressed = !put.value.empty();
  }
  return in.Done() && (!put.is_compressed || CompressedValue::IsValid(put.key, put.value));
}

bool Parse(CanonicalReader in, Range& range) {
  using Fields = format::Range;
  range.keys.key = in.Bytes(Fields::kKeyFieldNumber);
  range.keys.end = in.Bytes(Fields::kEndFieldNumber);
  range.revision = {in.Number(Fields::kRevisionFieldNumber)};
  range.limit = in.Number(Fields::kLimitFieldNumber);
  if (!in.OneOf(Fields::kOrderFieldNumber, SortOrder::kNone, SortOrder::kDescending, range.order) ||
      !in.OneOf(Fields::kTargetFieldNumber, SortTarget::kKey, SortTarget::kValue, range.target))
    return false;
  range.mod_revision_min = {in.Number(Fields::kModRevisionMinFieldNumber)};
  range.mod_revision_max = {in.Number(Fields::kModRevisionMaxFieldNumber)};
  range.create_revision_min = {in.Number(Fields::kCreateRevisionMinFieldNumber)};
  range.create_revision_max = {in.Number(Fields::kCreateRevisionMaxFieldNumber)};
  return in.Flag(Fields::kKeysOnlyFieldNumber, range.keys_only) &&
         in.Flag(Fields::kCountOnlyFieldNumber, range.count_only) && in.Done();
}

bool ParseDeleteRange(CanonicalReader in, OperationView& removal) {
  using Fields = format::DeleteRange;
  removal.key = in.Bytes(Fields::kKeyFieldNumber);
  removal.end = in.Bytes(Fields::kEndFieldNumber);
  return in.Flag(Fields::kWithoutPreviousFieldNumber, removal.without_previous) && in.Done();
}

template <class Fields>
bool ParseTransaction(CanonicalReader in, TransactionView& transaction, int depth);

// `whole` is the transaction that contains the operation, and `depth` is its nesting level.
bool Parse(CanonicalReader in, OperationView& operation, TransactionView& whole, int depth) {
  using Fields = format::Operation;
  using Kind = OperationView::Kind;
  if (const auto get = in.Present(Fields::kGetKeyFieldNumber)) {
    operation = {.kind = Kind::kGet, .key = *get};
  } else if (const auto put = in.Present(Fields::kPutFieldNumber)) {
    operation.kind = Kind::kPut;
    if (!ParsePut(CanonicalReader(*put), operation) || (operation.is_compressed && depth > 0))
      return false;
  } else if (const auto deleted = in.Present(Fields::kDeleteKeyFieldNumber)) {
    operation = {.kind = Kind::kDelete, .key = *deleted};
  } else if (const auto range = in.Present(Fields::kRangeFieldNumber)) {
    operation = {.kind = Kind::kRange, .index = whole.ranges.size()};
    if (!Parse(CanonicalReader(*range), whole.ranges.emplace_back())) return false;
  } else if (const auto range_removal = in.Present(Fields::kDeleteRangeFieldNumber)) {
    operation.kind = Kind::kDeleteRange;
    if (!ParseDeleteRange(CanonicalReader(*range_removal), operation)) return false;
  } else if (const auto nested = in.Present(Fields::kNestedFieldNumber)) {
    operation = {.kind = Kind::kNested, .index = whole.nested.size()};
    if (depth == kCommandNestingMax) return false;
    TransactionView inner;
    if (!ParseTransaction<format::Nested>(CanonicalReader(*nested), inner, depth + 1)) return false;
    whole.nested.push_back(std::move(inner));
  } else {
    return false;
  }
  whole.is_plain &= IsPlain(operation);
  return in.Done();
}

template <class Operations>
bool ParseOperations(CanonicalReader& in, unsigned field, Operations& operations,
                     TransactionView& transaction, int depth) {
  while (const auto bytes = in.Present(field)) {
    if (operations.size() == kCommandOperationsMax) return false;
    if (!Parse(CanonicalReader(*bytes), operations.emplace_back(), transaction, depth))
      return false;
  }
  return true;
}

template <class Fields>
bool ParseTransaction(CanonicalReader in, TransactionView& transaction, int depth) {
  while (const auto bytes = in.Present(Fields::kConditionsFieldNumber)) {
    if (transaction.conditions.size() == kCommandOperationsMax) return false;
    if (!Parse(CanonicalReader(*bytes), transaction.conditions.emplace_back())) return false;
  }
  return ParseOperations(in, Fields::kThenFieldNumber, transaction.then, transaction, depth) &&
         ParseOperations(in, Fields::kOtherwiseFieldNumber, transaction.otherwise, transaction,
                         depth) &&
         in.Done();
}

bool Parse(CanonicalReader in, InvocationView& invocation) {
  invocation.machine = in.Bytes(format::Invocation::kMachineFieldNumber);
  invocation.input = in.Bytes(format::Invocation::kInputFieldNumber);
  return in.Done();
}

bool Parse(CanonicalReader in, TransactView& transact) {
  using Fields = format::Transact;
  transact.session = SessionId{in.Number(Fields::kSessionFieldNumber)};
  transact.sequence = in.Number(Fields::kSequenceFieldNumber);
  transact.acknowledged = in.Number(Fields::kAcknowledgedFieldNumber);
  if (const auto invocation = in.Present(Fields::kInvocationFieldNumber)) {
    return Parse(CanonicalReader(*invocation), transact.invocation.emplace()) && in.Done();
  }
  return ParseTransaction<Fields>(in, transact.transaction, 0);
}

bool Parse(CanonicalReader in, Compact& compact) {
  compact.revision = {in.Number(format::Compact::kRevisionFieldNumber)};
  return in.Flag(format::Compact::kAdvancesFieldNumber, compact.advances) && in.Done();
}

bool Parse(CanonicalReader in, GrantLease& grant) {
  grant.lease = {in.Number(format::GrantLease::kLeaseFieldNumber)};
  const std::uint64_t time_to_live = in.Number(format::GrantLease::kTimeToLiveNsFieldNumber);
  grant.time_to_live = {static_cast<std::int64_t>(time_to_live)};
  return in.Done();
}

bool Parse(CanonicalReader in, RevokeLease& revoke) {
  revoke.lease = {in.Number(format::RevokeLease::kLeaseFieldNumber)};
  return in.Done();
}

bool Parse(CanonicalReader in, RenewLease& renew) {
  renew.lease = {in.Number(format::RenewLease::kLeaseFieldNumber)};
  return in.Done();
}

bool Parse(CanonicalReader in, RecordRenewals& record) {
  while (const auto bytes = in.Present(format::RecordRenewals::kRenewalsFieldNumber)) {
    CanonicalReader fields(*bytes);
    LeaseRenewal& renewal = record.renewals.emplace_back();
    renewal.lease = {fields.Number(format::Renewal::kLeaseFieldNumber)};
    renewal.time = {fields.Number(format::Renewal::kClusterTimeNsFieldNumber)};
    if (!fields.Done() || record.renewals.size() > kCommandOperationsMax) return false;
  }
  return in.Done();
}

bool Parse(CanonicalReader in, ExpireLeases& expire) {
  while (const auto bytes = in.Present(format::ExpireLeases::kLeasesFieldNumber)) {
    RevokeLease each;
    if (!Parse(CanonicalReader(*bytes), each) || expire.leases.size() == kCommandOperationsMax)
      return false;
    expire.leases.push_back(each.lease);
  }
  return in.Done();
}

bool Parse(CanonicalReader in, StandbyCommand& command) {
  using Fields = format::StandbyCommand;
  if (!in.OneOf(Fields::kActionFieldNumber, StandbyCommand::Action::kBarrier,
                StandbyCommand::Action::kSetAuth, command.action))
    return false;
  command.term = {in.Number(Fields::kTermFieldNumber)};
  command.revision = {in.Number(Fields::kRevisionFieldNumber)};
  command.number = in.Number(Fields::kNumberFieldNumber);
  command.data = in.Bytes(Fields::kDataFieldNumber);
  return in.Done();
}

bool Parse(CanonicalReader in, OpenSession& open_session) {
  const std::uint64_t time_to_live = in.Number(format::OpenSession::kTimeToLiveNsFieldNumber);
  open_session.time_to_live = Duration{static_cast<std::int64_t>(time_to_live)};
  open_session.owner = in.Bytes(format::OpenSession::kOwnerFieldNumber);
  return in.Done();
}

bool Parse(CanonicalReader in, CloseSession& close_session) {
  close_session.session = SessionId{in.Number(format::CloseSession::kSessionFieldNumber)};
  return in.Done();
}

bool Parse(CanonicalReader in, AuthChange& change) {
  using Fields = format::AuthChange;
  if (!in.OneOf(Fields::kActionFieldNumber, AuthChange::Action::kEnable,
                AuthChange::Action::kSetLimits, change.action))
    return false;
  change.user = in.Bytes(Fields::kUserFieldNumber);
  change.role = in.Bytes(Fields::kRoleFieldNumber);
  change.password_hash = in.Bytes(Fields::kPasswordHashFieldNumber);
  if (!in.Flag(Fields::kNoPasswordFieldNumber, change.no_password)) return false;
  change.permission.key = in.Bytes(Fields::kKeyFieldNumber);
  change.permission.end = in.Bytes(Fields::kEndFieldNumber);
  if (!in.OneOf(Fields::kPermissionTypeFieldNumber, Permission::Type::kRead,
                Permission::Type::kReadWrite, change.permission.type))
    return false;
  const std::optional<UserLimits> limits = DecodeLimits(in.Bytes(Fields::kLimitsFieldNumber));
  change.limits = limits.value_or(UserLimits());
  return limits.has_value() && in.Done();
}

bool Parse(CanonicalReader in, LogIn& log_in) {
  using Fields = format::LogIn;
  log_in.user = in.Bytes(Fields::kUserFieldNumber);
  log_in.password_hash = in.Bytes(Fields::kPasswordHashFieldNumber);
  log_in.token_digest = in.Bytes(Fields::kTokenDigestFieldNumber);
  log_in.time_to_live = {static_cast<std::int64_t>(in.Number(Fields::kTimeToLiveNsFieldNumber))};
  return in.Done();
}

bool Parse(CanonicalReader in, SetAlarm& set) {
  using Fields = format::SetAlarm;
  set.alarm.member = {in.Number(Fields::kMemberFieldNumber)};
  return in.OneOf(Fields::kTypeFieldNumber, Alarm::Type::kNoSpace, Alarm::Type::kCorrupt,
                  set.alarm.type) &&
         in.Flag(Fields::kIsActiveFieldNumber, set.is_active) && in.Done();
}

bool Parse(CanonicalReader in, Credentials& credentials) {
  using Fields = format::Credentials;
  if (!in.OneOf(Fields::kProofFieldNumber, Credentials::Proof::kMember,
                Credentials::Proof::kInvalid, credentials.proof))
    return false;
  credentials.name = in.Bytes(Fields::kNameFieldNumber);
  credentials.number = in.Number(Fields::kNumberFieldNumber);
  return in.Done();
}

bool Parse(CanonicalReader in, RenewToken&) { return in.Done(); }

// Parses the first of kBodyFields that is present, from `kIndex` on.
template <std::size_t kIndex = 0>
bool ParseBody(CanonicalReader& in, CommandView& command) {
  if constexpr (kIndex == std::size(kBodyFields)) {
    return false;
  } else {
    const auto body = in.Present(kBodyFields[kIndex]);
    return body ? Parse(CanonicalReader(*body), command.emplace<kIndex>())
                : ParseBody<kIndex + 1>(in, command);
  }
}

bool Parse(CanonicalReader in, CommandView& command, Credentials& credentials) {
  using Fields = format::Command;
  const std::uint64_t version = in.Number(Fields::kVersionFieldNumber);
  bool is_valid = ParseBody(in, command);
  const auto credential_bytes = in.Present(Fields::kCredentialsFieldNumber);
  if (credential_bytes) {
    is_valid = is_valid && Parse(CanonicalReader(*credential_bytes), credentials);
  } else if (credentials.proof != Credentials::Proof::kNone) {
    credentials = {};
  }
  return is_valid && in.Done() &&
         version == EncodedVersionOf(VersionOf(command), credential_bytes.has_value());
}

// ---- Conversions between commands and views

Operation ToOperation(const OperationView& view, const TransactionView& whole) {
  switch (view.kind) {
    case OperationView::Kind::kGet:
      return Get{std::string(view.key)};
    case OperationView::Kind::kPut: {
      Put put{std::string(view.key), {}, view.without_previous, view.lease, view.keeps_value,
              view.keeps_lease};
      (view.is_compressed ? put.compressed : put.value) = view.value;
      return put;
    }
    case OperationView::Kind::kDelete:
      return Delete{std::string(view.key)};
    case OperationView::Kind::kRange:
      return whole.ranges[view.index];
    case OperationView::Kind::kDeleteRange:
      return DeleteRange{{std::string(view.key), std::string(view.end)}, view.without_previous};
    case OperationView::Kind::kNested:
      return Nested{{ToTransaction(whole.nested[view.index])}};
  }
  CORE_ASSERT(false);
}

Command ToCommand(const CommandView& view) {
  return std::visit(
      [](const auto& body) -> Command {
        if constexpr (std::is_same_v<std::decay_t<decltype(body)>, TransactView>) {
          Transact transact{body.session, body.sequence, body.acknowledged,
                            ToTransaction(body.transaction)};
          if (body.invocation.has_value()) {
            transact.invocation = {std::string(body.invocation->machine),
                                   std::string(body.invocation->input)};
          }
          return transact;
        } else {
          return body;
        }
      },
      view);
}

// Appends a range or a nested transaction to `whole`, since an OperationView holds only its index.
OperationView OperationViewOf(const Operation& operation, TransactionView& whole) {
  OperationView view = ShallowViewOf(operation);
  whole.is_plain &= IsPlain(view);
  if (const auto* range = std::get_if<Range>(&operation)) {
    view.index = whole.ranges.size();
    whole.ranges.push_back(*range);
  } else if (const auto* nested = std::get_if<Nested>(&operation)) {
    view.index = whole.nested.size();
    whole.nested.emplace_back(nested->transaction.front());
  }
  return view;
}

bool HasPut(const TransactionView& transaction) {
  const auto is_put = [](const OperationView& each) {
    return each.kind == OperationView::Kind::kPut;
  };
  return std::any_of(transaction.then.begin(), transaction.then.end(), is_put) ||
         std::any_of(transaction.otherwise.begin(), transaction.otherwise.end(), is_put) ||
         std::any_of(transaction.nested.begin(), transaction.nested.end(), HasPut);
}

}  // namespace

Bytes EncodeCommand(const Command& command, const Credentials& credentials) {
  ByteCount size;
  CommandWriter<ByteCount>(&size).Write(command, credentials);
  return Bytes::Make(size.size(), [&](char* to) {
    BufferOutput cursor(to);
    CommandWriter<BufferOutput>(&cursor).Write(command, credentials);
    CORE_ASSERT(cursor.next() == to + size.size());
  });
}

bool ReadCommand(std::string_view bytes, CommandView& view, Credentials* credentials) {
  Credentials ignored;
  return bytes.size() <= kCommandBytesMax &&
         Parse(CanonicalReader(bytes), view, credentials == nullptr ? ignored : *credentials);
}

std::optional<Command> DecodeCommand(std::string_view bytes, Credentials* credentials) {
  CommandView view;
  if (!ReadCommand(bytes, view, credentials)) return std::nullopt;
  std::optional<Command> command = ToCommand(view);
  auto* const transact = std::get_if<Transact>(&*command);
  if (transact != nullptr && !DecompressValues(transact->transaction)) return std::nullopt;
  return command;
}

Transaction ToTransaction(const TransactionView& view) {
  Transaction transaction;
  for (const ConditionView& each : view.conditions) {
    transaction.conditions.push_back({std::string(each.key), each.target, each.comparison,
                                      std::string(each.value), each.number, std::string(each.end)});
  }
  for (const OperationView& each : view.then) {
    transaction.then.push_back(ToOperation(each, view));
  }
  for (const OperationView& each : view.otherwise) {
    transaction.otherwise.push_back(ToOperation(each, view));
  }
  return transaction;
}

TransactionView::TransactionView(const Transaction& transaction) {
  for (const Condition& each : transaction.conditions) {
    conditions.push_back(
        {each.key, each.target, each.comparison, each.value, each.number, each.end});
  }
  for (const Operation& each : transaction.then) then.push_back(OperationViewOf(each, *this));
  for (const Operation& each : transaction.otherwise)
    otherwise.push_back(OperationViewOf(each, *this));
}

bool CanWrite(const TransactionView& transaction) {
  using Kind = OperationView::Kind;
  const auto writes = [&transaction](const OperationView& operation) {
    return operation.kind == Kind::kNested
               ? CanWrite(transaction.nested[operation.index])
               : operation.kind != Kind::kGet && operation.kind != Kind::kRange;
  };
  return std::any_of(transaction.then.begin(), transaction.then.end(), writes) ||
         std::any_of(transaction.otherwise.begin(), transaction.otherwise.end(), writes);
}

bool CanWrite(const TransactView& command) {
  return command.invocation.has_value() || CanWrite(command.transaction);
}

const InvocationView* InvocationOf(const CommandView& command) {
  const auto* transact = std::get_if<TransactView>(&command);
  return transact != nullptr && transact->invocation.has_value() ? &*transact->invocation : nullptr;
}

bool AddsData(const CommandView& command) {
  if (const auto* standby = std::get_if<StandbyCommand>(&command))
    return SizeOfPuts(*standby).count > 0;
  const auto* transact = std::get_if<TransactView>(&command);
  return std::holds_alternative<GrantLease>(command) ||
         (transact != nullptr &&
          (transact->invocation.has_value() || HasPut(transact->transaction)));
}

}  // namespace lockstep::kv
