#include "core/kv/machine.h"

#include <algorithm>
#include <iterator>
#include <span>
#include <utility>
#include <variant>

#include "core/assert.h"
#include "core/kv/audit.h"
#include "core/kv/command_view.h"
#include "core/kv/digest.h"
#include "core/kv/needed_values.h"
#include "core/kv/tables.h"

namespace lockstep::kv {
namespace {

// How many versions are looked at for an entry, to forget what is compacted: more than the entry's puts
// add, and few enough to take no time. It follows from the entry alone: replicas that differed in it, as
// one that was started in between, would diverge.
std::size_t SweptBy(const raft::Entry& entry) {
  constexpr std::size_t kAlways = 32;
  constexpr std::size_t kMost = 2048;      // about half a millisecond
  constexpr std::size_t kPutBytesMin = 8;  // in a command
  constexpr std::size_t kEmptyCommandBytesMax = 4;
  // What a leader writes because nobody else writes anything (core/replica/log_clock.h).
  const bool is_tick =
      entry.kind == raft::EntryKind::kCommand && entry.payload.size() <= kEmptyCommandBytesMax;
  return is_tick ? kMost : std::min(kMost, kAlways + entry.payload.size() / kPutBytesMin);
}

}  // namespace

std::optional<Machine> Machine::FromImage(Image image, std::string* error) {
  const auto others = std::find_if(image.rows.begin(), image.rows.end(),
                                   [](const Row& row) { return row.id >= kKeyRowsEnd; });
  auto row = image.rows.begin();
  RowView view;
  const auto next = [&]() -> const RowView* {
    if (row != image.rows.begin()) std::prev(row)->content = std::string();
    if (row == others) return nullptr;
    view = {row->id, row->content};
    ++row;
    return &view;
  };
  std::string ignored;
  return FromRows(image.summary, std::move(image.membership), {others, image.rows.end()},
                  static_cast<std::size_t>(others - image.rows.begin()), next,
                  error == nullptr ? &ignored : error);
}

std::optional<Machine> Machine::FromRows(const Summary& summary, raft::MembershipAt membership,
                                         std::span<const Row> others, std::size_t keys,
                                         const NextRow& next, std::string* error) {
  if (summary.applied_index == Index() && summary != Summary()) {
    *error = "the summary tells of changes before the first entry";
    return std::nullopt;
  }
  if (membership.index > summary.applied_index) {
    *error = "the membership is of an entry that is not applied";
    return std::nullopt;
  }

  std::optional<Contents> contents = ReadOtherRows(others, error);
  if (!contents.has_value()) return std::nullopt;
  std::optional<Store> store = Store::FromRows(summary, keys, next, *contents, error);
  if (!store.has_value()) return std::nullopt;
  std::optional<Sessions> sessions = Sessions::FromRows(summary, membership.membership.rules,
                                                        std::move(contents->sessions), error);
  if (!sessions.has_value()) return std::nullopt;
  std::optional<Auth> auth = Auth::FromRows(summary, contents->auth, error);
  if (!auth.has_value()) return std::nullopt;

  Machine machine;
  machine.applied_index_ = summary.applied_index;
  machine.applied_term_ = summary.applied_term;
  machine.time_ = summary.time;
  machine.membership_ = std::move(membership);
  machine.membership_digest_ = DigestOf(machine.membership_);
  machine.store_ = *std::move(store);
  machine.store_.SetRules(machine.rules());
  machine.sessions_ = *std::move(sessions);
  machine.auth_ = *std::move(auth);
  if (machine.summary() != summary) {
    *error = "the rows do not have the digest that the summary tells";
    return std::nullopt;
  }
  return machine;
}

void Machine::Expect(const raft::Entry& entry) {
  if (entry.kind != raft::EntryKind::kCommand) return;
  Expected& expected = ExpectedAt(entry.index);
  expected.entry = &entry;
  expected.is_read = ReadCommand(entry.payload.view(), expected.command, &expected.credentials);
  if (!expected.is_read) return;
  if (auto* transact = std::get_if<TransactView>(&expected.command)) {
    transact->transaction.source = &entry.payload;
    store_.Expect(transact->transaction);
  }
}

const CommandView* Machine::CommandOf(const raft::Entry& entry) {
  if (entry.kind != raft::EntryKind::kCommand) return nullptr;
  const Expected& expected = ExpectedAt(entry.index);
  if (expected.entry != &entry) Expect(entry);
  return expected.is_read ? &expected.command : nullptr;
}

void Machine::RequireValues(const CommandView& command, ClusterTime time, bool is_awaited,
                            ValueSet& values) const {
  const auto* transact = std::get_if<TransactView>(&command);
  if (transact == nullptr) return;
  const std::uint64_t expiring = store_.leases().KeysDue(time);
  kv::RequireValues(store_, transact->transaction,
                    {.wants_results = is_awaited || Remembers(*transact),
                     .is_uncertain = expiring > 0,
                     .deleted_before = expiring},
                    values);
}

void Machine::ForgetExpected() {
  for (Expected& expected : expected_) expected.entry = nullptr;
}

const TransactionView* Machine::TransactionAhead(std::size_t entries) {
  const Expected& ahead = ExpectedAt({applied_index_.value + entries});
  const auto* transact = std::get_if<TransactView>(&ahead.command);
  return ahead.entry != nullptr && ahead.is_read && transact != nullptr ? &transact->transaction
                                                                        : nullptr;
}

std::optional<CommandResult> Machine::Apply(const raft::Entry& entry, bool is_awaited,
                                            std::vector<AuditRecord>* audit) {
  CORE_ASSERT(entry.index == applied_index_.Next());
  CORE_ASSERT(entry.term >= applied_term_);
  CORE_ASSERT(entry.time >= time_);
  applied_index_ = entry.index;
  applied_term_ = entry.term;
  time_ = entry.time;

  // Before the command: whether its session has ended is a matter of the log alone.
  sessions_.EndExpired(time_);
  auth_.ExpireTokens(time_);
  const Revision before_expiry = store_.revision();
  store_.EndLeases(time_);
  if (audit != nullptr) AuditKeys(store_, before_expiry, entry.index, {}, /*expires=*/true, audit);
  store_.Sweep(SweptBy(entry));
  if (entry.kind == raft::EntryKind::kNoOp) return std::nullopt;
  if (entry.kind == raft::EntryKind::kMembership) {
    std::optional<raft::Membership> membership = raft::DecodeMembership(entry.payload.view());
    CORE_ASSERT(membership.has_value());
    if (membership->rules != rules()) sessions_.SetRules(membership->rules);
    if (membership->rules >= raft::kRulesWithHistory) store_.KeepHistory();
    store_.SetRules(membership->rules);
    membership_ = {entry.index, *std::move(membership)};
    membership_digest_ = DigestOf(membership_);
    return std::nullopt;
  }
  CORE_ASSERT(entry.kind == raft::EntryKind::kCommand);

  Expected& expected = ExpectedAt(entry.index);
  if (expected.entry != &entry) Expect(entry);
  expected.entry = nullptr;
  if (const auto* later = TransactionAhead(kExpectedMax / 2)) store_.ExpectKeys(*later);
  if (const auto* sooner = TransactionAhead(kExpectedMax / 4)) store_.ExpectVersions(*sooner);
  const CommandView& command = expected.command;
  const Credentials& credentials = expected.credentials;
  if (!expected.is_read || VersionOf(command) > rules() ||
      (credentials.proof != Credentials::Proof::kNone && rules() < raft::kRulesWithAuth)) {
    return CommandError::kUndecodable;
  }
  const Authorizer authorizer = Authorize(credentials);
  if (const std::optional<CommandError> error = Refuses(command, authorizer)) return *error;
  if (audit == nullptr) return Execute(command, credentials, authorizer.sender().name, is_awaited);

  const std::string user(authorizer.sender().name);  // the command may delete its token
  const Revision before = store_.revision();
  CommandResult result = Execute(command, credentials, user, is_awaited);
  AuditKeys(store_, before, entry.index, user, /*expires=*/false, audit);
  if (!std::holds_alternative<CommandError>(result))
    AuditCommand(command, store_.revision(), entry.index, user, audit);
  return result;
}

std::optional<CommandError> Machine::Refuses(const CommandView& command,
                                             const Authorizer& authorizer) const {
  // Before a session's saved reply is looked for: that may hold keys too.
  if (const std::optional<CommandError> denial = authorizer.Check(command)) return denial;
  const auto* transact = std::get_if<TransactView>(&command);
  if (const Principal& sender = authorizer.sender(); !sender.is_root) {
    const auto* close = std::get_if<CloseSession>(&command);
    if (close != nullptr && sessions_.IsOfOtherUser(close->session, sender.name))
      return CommandError::kPermissionDenied;
    if (transact != nullptr && sessions_.IsOfOtherUser(transact->session, sender.name))
      return CommandError::kUnknownSession;
  }
  if (auth_.HasAlarm(Alarm::Type::kCorrupt) &&
      ((transact != nullptr && CanWrite(transact->transaction)) ||
       std::holds_alternative<Compact>(command) || std::holds_alternative<GrantLease>(command) ||
       std::holds_alternative<RevokeLease>(command))) {
    return CommandError::kCorruptAlarm;
  }
  if (auth_.HasAlarm(Alarm::Type::kNoSpace) && AddsData(command))
    return CommandError::kNoSpaceAlarm;
  return std::nullopt;
}

std::optional<ClusterTime> Machine::NextExpiry() {
  std::optional<ClusterTime> first;
  for (const std::optional<ClusterTime> next :
       {sessions_.NextExpiry(), store_.leases().NextExpiry(), auth_.NextExpiry()}) {
    if (next.has_value() && (!first.has_value() || *next < *first)) first = next;
  }
  return first;
}

Summary Machine::summary() const {
  Summary summary;
  summary.applied_index = applied_index_;
  summary.applied_term = applied_term_;
  summary.time = time_;
  summary.revision = store_.revision();
  summary.digest = store_.digest() + sessions_.digest() + auth_.rows().digest() +
                   membership_digest_ + DigestOf(summary);
  return summary;
}

Delta Machine::TakeDelta() {
  Delta delta;
  delta.summary = summary();
  delta.membership = membership_;
  store_.TakeKeysDelta(delta);
  sessions_.TakeDelta(SessionId{applied_index_.value}, delta);
  store_.TakeOthersDelta(applied_index_, delta);
  auth_.TakeDelta(delta);
  return delta;
}

Image Machine::ToImage(std::uint64_t after) const {
  Image image{summary(), membership_, store_.history().Rows(after)};
  const Contents others{.keys = {},
                        .sessions = sessions_.Rows(),
                        .history = store_.history().Kept(),
                        .leases = store_.leases().Rows()};
  for (Row& row : ToRows(others)) image.rows.push_back(std::move(row));
  auth_.rows().AddTo(image.rows);
  return image;
}

CommandResult Machine::Execute(const CommandView& command, const Credentials& credentials,
                               std::string_view user, bool is_awaited) {
  if (const auto* transact = std::get_if<TransactView>(&command)) {
    return Execute(*transact, is_awaited);
  }
  if (const auto* open = std::get_if<OpenSession>(&command)) return Execute(*open, user);
  if (const auto* close = std::get_if<CloseSession>(&command)) return Execute(*close);
  if (const auto* compact = std::get_if<Compact>(&command)) return store_.Execute(*compact);
  if (const auto* grant = std::get_if<GrantLease>(&command)) {
    return store_.Execute(*grant, applied_index_, time_);
  }
  if (const auto* revoke = std::get_if<RevokeLease>(&command)) return store_.Execute(*revoke);
  if (const auto* renew = std::get_if<RenewLease>(&command)) return store_.Execute(*renew, time_);
  return Administer(command, credentials);
}

CommandResult Machine::Administer(const CommandView& command, const Credentials& credentials) {
  std::optional<CommandError> error;
  CommandResult done = AuthChanged{revision()};
  if (const auto* change = std::get_if<AuthChange>(&command)) {
    error = auth_.Execute(*change, applied_index_);
    // A later user of that name must not get their replies.
    if (!error && change->action == AuthChange::Action::kDeleteUser)
      sessions_.CloseAllOf(change->user);
  } else if (const auto* log_in = std::get_if<LogIn>(&command)) {
    error = auth_.Execute(*log_in, applied_index_, time_);
    done = TokenIssued{applied_index_, revision()};
  } else if (const auto* set = std::get_if<SetAlarm>(&command)) {
    done = AlarmSet{auth_.HasAlarm(set->alarm), revision()};
    error = auth_.Execute(*set, applied_index_);
  } else {
    error = auth_.Renew(credentials, time_);
  }
  return error ? *error : done;
}

CommandResult Machine::Execute(const OpenSession& command, std::string_view user) {
  const SessionId id = {applied_index_.value};
  if (!sessions_.Open(id, command, time_, user)) return CommandError::kTooManySessions;
  return SessionOpened{id};
}

CommandResult Machine::Execute(const CloseSession& command) {
  return SessionClosed{sessions_.Close(command.session)};
}

// What writes nothing may be executed again: nobody needs to remember what it has read.
bool Machine::Remembers(const TransactView& command) const {
  return command.session != SessionId() &&
         (rules() < raft::kRulesWithOwners || CanWrite(command.transaction));
}

CommandResult Machine::Execute(const TransactView& command, bool is_awaited) {
  const bool remembered = Remembers(command);
  if (command.session != SessionId()) {
    std::optional<CommandResult> answer =
        sessions_.Admit(command.session, command.sequence, command.acknowledged, remembered, time_);
    if (answer.has_value()) return *std::move(answer);
  }
  if (rules() >= raft::kRulesWithOwners) {
    if (const auto error = store_.Refuses(command.transaction)) return *error;
  }
  TransactionResult result = store_.Execute(command.transaction, is_awaited || remembered);
  if (remembered) {
    sessions_.Save(command.session, command.sequence, is_awaited ? result : std::move(result));
  }
  return result;
}

}  // namespace lockstep::kv
