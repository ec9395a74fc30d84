#include "core/kv/machine/machine.h"

#include <algorithm>
#include <iterator>
#include <span>
#include <utility>
#include <variant>

#include "absl/strings/escaping.h"
#include "core/assert.h"
#include "core/kv/auth/audit.h"
#include "core/kv/auth/limits.h"
#include "core/kv/command/command_view.h"
#include "core/kv/command/requests.h"
#include "core/kv/format/digest.h"
#include "core/kv/format/tables.h"
#include "core/kv/machine/user_usage.h"
#include "core/kv/mvcc/needed_values.h"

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

// An entry may pause after it has swept this many versions.
constexpr std::size_t kSweepStep = 128;
// It may also pause after it has visited this much of a sparse segment.
constexpr std::size_t kSegmentStepBytes = kSweepStep * Version::kPutBytes;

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
  return FromRows(image.summary, std::move(image.membership), {others, image.rows.end()}, next,
                  error == nullptr ? &ignored : error);
}

std::optional<Machine> Machine::FromRows(const Summary& summary, raft::MembershipAt membership,
                                         std::span<const Row> others, const NextRow& next,
                                         std::string* error) {
  if (summary.applied_index == Index() && summary != Summary()) {
    *error = "the summary records changes before the first entry";
    return std::nullopt;
  }
  if (membership.index > summary.applied_index) {
    *error = "the membership comes from an entry that is not applied";
    return std::nullopt;
  }

  std::optional<Contents> contents = ReadOtherRows(others, error);
  if (!contents.has_value()) return std::nullopt;
  std::optional<Standby> standby = Standby::FromRows(std::move(contents->standby), error);
  if (!standby.has_value()) return std::nullopt;
  Summary numbered = summary;  // bounds the numbers of rows
  numbered.applied_index = standby->NumberAt(summary.applied_index);
  std::optional<Store> store = Store::FromRows(numbered, next, *contents, error);
  if (!store.has_value()) return std::nullopt;
  const Rules rules = RulesOf(membership.membership.rules);
  std::optional<Sessions> sessions =
      Sessions::FromRows(numbered, rules, std::move(contents->sessions), error);
  if (!sessions.has_value()) return std::nullopt;
  std::optional<Auth> auth = Auth::FromRows(numbered, contents->auth, error);
  if (!auth.has_value()) return std::nullopt;

  Machine machine;
  machine.applied_index_ = summary.applied_index;
  machine.applied_term_ = summary.applied_term;
  machine.time_ = summary.time;
  machine.membership_ = std::move(membership);
  machine.membership_digest_ = DigestOf(machine.membership_);
  machine.store_ = *std::move(store);
  machine.rules_ = rules;
  machine.store_.SetRules(rules);
  machine.sessions_ = *std::move(sessions);
  machine.auth_ = *std::move(auth);
  machine.standby_ = *std::move(standby);
  if (machine.summary() != summary) {
    *error = "the rows do not match the digest in the summary";
    return std::nullopt;
  }
  Work work(machine.store_.history());
  CountKeysOfUsers(machine.auth_, machine.store_, work).Take();
  return machine;
}

void Machine::Unload() {
  CORE_ASSERT(!is_applying());
  keys_before_ = key_count();
  before_ = summary();
  is_unloaded_ = true;
  hosted_.Discard();
  store_.Unload();
  sessions_ = Sessions();
}

// A command with many operations takes forty times its size once it is read, and the ledger does not count that. So a
// larger one is read only when it is next, and is freed once it is applied.
constexpr std::size_t kKeptCommandBytes = 16 << 10;

void Machine::Expect(const raft::Entry& entry) {
  if (entry.kind != raft::EntryKind::kCommand) return;
  if (entry.payload.size() > kKeptCommandBytes && entry.index != applied_index_.Next()) return;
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
  CORE_ASSERT(entry.index == applied_index_.Next());
  const Expected& expected = ExpectedAt(entry.index);
  if (expected.entry != &entry) Expect(entry);
  return expected.is_read ? &expected.command : nullptr;
}

std::optional<std::string> Machine::WhyNotAppliable(const raft::Entry& entry) {
  const CommandView* const command = CommandOf(entry);
  const InvocationView* const invocation = command == nullptr ? nullptr : InvocationOf(*command);
  if (invocation == nullptr || hosted_.Is(invocation->machine)) return std::nullopt;
  return "log entry " + std::to_string(entry.index.value) + " is a command for state machine \"" +
         absl::CEscape(std::string(invocation->machine)) +
         "\", which this program does not have: use the program that was built with it";
}

void Machine::PrefetchValues(const CommandView& command, bool is_awaited, Work& work) const {
  if (const auto* transact = std::get_if<TransactView>(&command)) {
    kv::PrefetchValues(store_, transact->transaction, is_awaited || Remembers(*transact), work);
  }
}

void Machine::ClearExpected() {
  for (Expected& expected : expected_) expected.entry = nullptr;
}

const TransactionView* Machine::TransactionAhead(std::size_t entries) {
  const Expected& ahead = ExpectedAt({applied_index_.value + entries});
  const auto* transact = std::get_if<TransactView>(&ahead.command);
  return ahead.entry != nullptr && ahead.is_read && transact != nullptr ? &transact->transaction
                                                                        : nullptr;
}

// Most entries are one put, and need not pay for a summary.
bool Machine::MayPause(const CommandView* command, ClusterTime time) const {
  if (ExpiresLeasesAt(time)) return true;
  if (command == nullptr) return false;
  const auto* transact = std::get_if<TransactView>(command);
  if (transact == nullptr) {
    return std::holds_alternative<RevokeLease>(*command) ||
           std::holds_alternative<ExpireLeases>(*command) ||
           std::holds_alternative<StandbyCommand>(*command) || MayChangeCountedKeys(*command);
  }
  const TransactionView& transaction = transact->transaction;
  return transact->invocation.has_value() || !transaction.is_plain || transaction.then.size() > 1 ||
         transaction.otherwise.size() > 1 || !cache().has_all() ||
         std::any_of(transaction.conditions.begin(), transaction.conditions.end(),
                     [](const ConditionView& condition) { return !condition.end.empty(); });
}

bool Machine::MayChangeCountedKeys(const CommandView& command) const {
  if (const auto* change = std::get_if<AuthChange>(&command)) {
    return change->action == AuthChange::Action::kSetLimits || !auth_.limited_users().empty();
  }
  const auto* standby = std::get_if<StandbyCommand>(&command);
  return standby != nullptr && standby->action == StandbyCommand::Action::kSetAuth;
}

std::optional<CommandResult> Machine::Apply(const raft::Entry& entry, bool is_awaited,
                                            std::vector<AuditRecord>* audit) {
  Work work(store_.history());
  return Apply(entry, is_awaited, audit, work).Take();
}

Task<std::optional<CommandResult>> Machine::Apply(const raft::Entry& entry, bool is_awaited,
                                                  std::vector<AuditRecord>* audit, Work& work,
                                                  std::uint64_t result_bytes_max) {
  CORE_ASSERT(!is_applying());
  CORE_ASSERT(entry.index == applied_index_.Next());
  CORE_ASSERT(entry.term >= applied_term_);
  CORE_ASSERT(entry.time >= time_);
  const CommandView* const command = CommandOf(entry);
  Expected& expected = ExpectedAt(entry.index);
  expected.entry = nullptr;
  const std::size_t swept = SweptBy(entry);
  if (audit != nullptr || store_.history().may_sweep() || MayPause(command, entry.time)) {
    keys_before_ = key_count();
    before_ = summary();
  }
  // The entry itself may move during a pause.
  const raft::EntryKind kind = entry.kind;
  const Bytes payload = entry.payload;
  if (auto* transact = std::get_if<TransactView>(&expected.command)) {
    transact->transaction.source = &payload;
  }
  result_bytes_max_ = is_awaited ? result_bytes_max : 0;
  applied_index_ = entry.index;
  applied_term_ = entry.term;
  time_ = entry.time;
  work.CountItem();
  if (const auto* later = TransactionAhead(kExpectedMax / 2)) store_.ExpectKeys(*later);
  if (const auto* sooner = TransactionAhead(kExpectedMax / 4)) store_.ExpectVersions(*sooner);

  // Before the command: whether its session has ended is a matter of the log alone.
  sessions_.EndExpired(time_);
  auth_.ExpireTokens(time_);
  if (ExpiresLeasesAt(time_)) {
    const Revision before_expiry = store_.revision();
    co_await store_.EndLeases(time_, work);
    if (audit != nullptr) {
      co_await AuditKeys(store_, before_expiry, applied_index_, "", /*expires=*/true, work, audit);
    }
  }
  for (std::size_t unswept = swept; unswept > 0;) {
    const std::size_t step =
        store_.history().is_sweeping() ? std::min(unswept, kSweepStep) : unswept;
    unswept -= step;
    work.Spend(store_.Sweep(step, kSegmentStepBytes));
    while (store_.history().is_defragmenting()) {
      co_await work.Pause();
      work.Spend(store_.Sweep(0, kSegmentStepBytes));
    }
    if (unswept > 0) co_await work.Pause();
  }

  std::optional<CommandResult> result;
  const Credentials& credentials = expected.credentials;
  if (kind != raft::EntryKind::kCommand) {
    if (kind == raft::EntryKind::kMembership) ApplyMembership(applied_index_, payload);
  } else if (command == nullptr || VersionOf(*command) > rules() ||
             (credentials.proof != Credentials::Proof::kNone && !rules_.has_credentials)) {
    result = Reason::kUndecodable;
  } else {
    const Authorizer authorizer = Authorize(credentials);
    const std::string user(authorizer.sender().name);  // the command may delete its token
    const Revision before = store_.revision();
    if (const std::optional<Reason> error = Refuses(*command, credentials, authorizer)) {
      result = *error;
    } else {
      const bool must_count = MayChangeCountedKeys(*command);
      result = co_await Execute(*command, credentials, user, is_awaited, work);
      if (must_count) co_await CountKeysOfUsers(auth_, store_, work);
    }
    // The source of a standby audits the changes, and knows who has made them.
    if (audit != nullptr && !std::holds_alternative<StandbyCommand>(*command)) {
      const bool expires = std::holds_alternative<ExpireLeases>(*command);
      co_await AuditKeys(store_, before, applied_index_, expires ? std::string_view() : user,
                         expires, work, audit);
      if (!std::holds_alternative<Reason>(*result))
        AuditCommand(*command, store_.revision(), applied_index_, user, audit);
    }
  }
  if (payload.size() > kKeptCommandBytes) expected = Expected();
  before_.reset();
  co_return std::move(result);
}

void Machine::ApplyMembership(Index index, const Bytes& payload) {
  std::optional<raft::Membership> membership = raft::DecodeMembership(payload.view());
  CORE_ASSERT(membership.has_value());
  if (membership->rules != rules()) SetRules(RulesOf(membership->rules));
  if (rules_.keeps_history) store_.KeepHistory();
  membership_ = {index, *std::move(membership)};
  membership_digest_ = DigestOf(membership_);
}

void Machine::SetRules(const Rules& rules) {
  rules_ = rules;
  sessions_.SetRules(rules);
  store_.SetRules(rules);
}

std::optional<Reason> Machine::Refuses(const CommandView& command, const Credentials& credentials,
                                       const Authorizer& authorizer) const {
  // Before a session's saved reply is looked for: that may hold keys too.
  if (const std::optional<Reason> denial = authorizer.Check(command)) return denial;
  const auto* transact = std::get_if<TransactView>(&command);
  if (const Principal& sender = authorizer.sender(); !sender.is_root) {
    const auto* close = std::get_if<CloseSession>(&command);
    if (close != nullptr && sessions_.IsOfOtherUser(close->session, sender.name))
      return Reason::kPermissionDenied;
    if (transact != nullptr && sessions_.IsOfOtherUser(transact->session, sender.name))
      return Reason::kUnknownSession;
  }
  if (!standby_.is_active() && NeedsActiveCluster(command, credentials)) return Reason::kNotActive;
  if (auth_.HasAlarm(Alarm::Type::kCorrupt) &&
      ((transact != nullptr && CanWrite(*transact)) || std::holds_alternative<Compact>(command) ||
       std::holds_alternative<GrantLease>(command) ||
       std::holds_alternative<RevokeLease>(command) ||
       std::holds_alternative<ExpireLeases>(command))) {
    return Reason::kCorruptAlarm;
  }
  if (auth_.HasAlarm(Alarm::Type::kNoSpace) && AddsData(command)) return Reason::kNoSpaceAlarm;
  return std::nullopt;
}

// Sessions, tokens and alarms belong to this cluster alone. A standby also limits its own history.
bool Machine::NeedsActiveCluster(const CommandView& command, const Credentials& credentials) const {
  if (std::holds_alternative<Compact>(command)) {
    return credentials.proof != Credentials::Proof::kMember ||
           standby_.state().mode == ClusterMode::kFenced;
  }
  return !std::holds_alternative<OpenSession>(command) &&
         !std::holds_alternative<CloseSession>(command) &&
         !std::holds_alternative<LogIn>(command) && !std::holds_alternative<RenewToken>(command) &&
         !std::holds_alternative<SetAlarm>(command) &&
         !std::holds_alternative<RecordRenewals>(command) &&
         !std::holds_alternative<StandbyCommand>(command);
}

std::optional<ClusterTime> Machine::NextExpiry() {
  std::optional<ClusterTime> first =
      rules_.expires_leases_by_command ? std::nullopt : store_.leases().NextExpiry();
  for (const std::optional<ClusterTime> next : {sessions_.NextExpiry(), auth_.NextExpiry()}) {
    if (next.has_value() && (!first.has_value() || *next < *first)) first = next;
  }
  return first;
}

Summary Machine::summary() const {
  if (before_.has_value()) return *before_;
  Summary summary;
  summary.applied_index = applied_index_;
  summary.applied_term = applied_term_;
  summary.time = time_;
  summary.revision = store_.revision();
  summary.digest = store_.digest() + sessions_.digest() + auth_.rows().digest() +
                   standby_.rows().digest() + membership_digest_ + DigestOf(summary);
  return summary;
}

std::vector<LeaseInfo> Machine::ListLeases() const {
  Work work(store_.history());
  std::vector<LeaseInfo> leases;
  store_.leases().List(work, &leases).Take();
  return leases;
}

std::optional<LeaseInfo> Machine::FindLease(LeaseId lease) const {
  Work work(store_.history());
  std::vector<LeaseInfo> found;
  store_.leases().Describe(lease, /*with_keys=*/true, work, &found).Take();
  return found.empty() ? std::nullopt : std::optional(std::move(found.front()));
}

Delta Machine::TakeKeyRows() {
  Delta delta;
  store_.TakeKeyRows(delta);
  return delta;
}

Delta Machine::TakeDelta() {
  CORE_ASSERT(!is_applying());
  Delta delta;
  delta.summary = summary();
  delta.membership = membership_;
  store_.TakeKeysDelta(delta);
  sessions_.TakeDelta(SessionId{RowNumber().value}, delta);
  store_.TakeOthersDelta(RowNumber(), delta);
  auth_.TakeDelta(delta);
  standby_.TakeDelta(delta);
  return delta;
}

Image Machine::ToImage(std::uint64_t after) const {
  Image image{summary(), membership_, store_.history().Rows(after)};
  const Contents others{.keys = {},
                        .sessions = sessions_.Rows(),
                        .history = store_.history().ToHistoryRow(),
                        .leases = store_.leases().Rows()};
  for (Row& row : ToRows(others)) image.rows.push_back(std::move(row));
  auth_.rows().AddTo(image.rows);
  standby_.rows().AddTo(image.rows);
  return image;
}

Task<CommandResult> Machine::Execute(const CommandView& command, const Credentials& credentials,
                                     std::string_view user, bool is_awaited, Work& work) {
  if (const auto* transact = std::get_if<TransactView>(&command)) {
    const UserRow* const limited = auth_.FindLimited(credentials);
    const Headroom headroom =
        limited == nullptr ? Headroom() : HeadroomOf(*limited, auth_, store_, work);
    return transact->invocation ? Invoke(*transact, headroom, work)
                                : Execute(*transact, headroom, is_awaited, work);
  }
  if (const auto* open = std::get_if<OpenSession>(&command)) return Execute(*open, user);
  if (const auto* close = std::get_if<CloseSession>(&command)) return Execute(*close);
  if (const auto* compact = std::get_if<Compact>(&command)) return store_.Execute(*compact);
  if (const auto* grant = std::get_if<GrantLease>(&command)) {
    return Execute(*grant, credentials, user);
  }
  if (const auto* revoke = std::get_if<RevokeLease>(&command)) return store_.Execute(*revoke, work);
  if (const auto* renew = std::get_if<RenewLease>(&command)) return store_.Execute(*renew, time_);
  if (const auto* record = std::get_if<RecordRenewals>(&command)) {
    return store_.Execute(*record, time_, work);
  }
  if (const auto* expire = std::get_if<ExpireLeases>(&command)) {
    return store_.Execute(*expire, time_, work);
  }
  if (const auto* standby = std::get_if<StandbyCommand>(&command)) return Execute(*standby, work);
  return Administer(command, credentials);
}

Task<CommandResult> Machine::Execute(const StandbyCommand& command, Work& work) {
  if (command.action != StandbyCommand::Action::kBarrier) hosted_.Discard();  // rows may change
  const Standby::Context context{applied_index_, applied_term_, time_, store_,
                                 auth_,          sessions_,     work};
  CommandResult result = co_await standby_.Execute(command, context);
  co_return std::move(result);
}

CommandResult Machine::Administer(const CommandView& command, const Credentials& credentials) {
  std::optional<Reason> error;
  CommandResult done = AuthChanged{store_.revision()};
  if (const auto* change = std::get_if<AuthChange>(&command)) {
    error = auth_.Execute(*change, RowNumber());
    // A later user of that name must not get their replies.
    if (!error && change->action == AuthChange::Action::kDeleteUser)
      sessions_.CloseAllOf(change->user);
  } else if (const auto* log_in = std::get_if<LogIn>(&command)) {
    error = auth_.Execute(*log_in, applied_index_, time_);
    done = TokenIssued{applied_index_, store_.revision()};
  } else if (const auto* set = std::get_if<SetAlarm>(&command)) {
    done = AlarmSet{auth_.HasAlarm(set->alarm), store_.revision()};
    error = auth_.Execute(*set, applied_index_);
  } else {
    error = auth_.Renew(credentials, time_);
  }
  return error ? *error : done;
}

CommandResult Machine::Execute(const OpenSession& command, std::string_view user) {
  const SessionId id = {RowNumber().value};
  if (!sessions_.Open(id, command, time_, user)) return Reason::kTooManySessions;
  return SessionOpened{id};
}

CommandResult Machine::Execute(const CloseSession& command) {
  return SessionClosed{sessions_.Close(command.session)};
}

CommandResult Machine::Execute(GrantLease command, const Credentials& credentials,
                               std::string_view user) {
  if (const UserRow* const limited = auth_.FindLimited(credentials);
      limited != nullptr && !store_.leases().Holds(command.lease) &&
      LeaseCountOf(*limited, store_) >= ValueOf(limited->limits, Limit::kLeases)) {
    return Reason::kLeasesLimit;
  }
  command.owner = rules_.has_lease_owners && auth_.is_enabled() ? LeaseOwnerOf(user) : 0;
  return store_.Execute(command, RowNumber(), time_);
}

// What writes nothing may be executed again: nobody needs to remember what it has read.
bool Machine::Remembers(const TransactView& command) const {
  return command.session != SessionId() && (!rules_.bounds_sessions || CanWrite(command));
}

Task<CommandResult> Machine::Execute(const TransactView& command, Headroom headroom,
                                     bool is_awaited, Work& work) {
  const bool remembered = Remembers(command);
  if (command.session != SessionId()) {
    std::optional<CommandResult> answer =
        sessions_.Admit(command.session, command.sequence, command.acknowledged, remembered, time_);
    if (answer.has_value()) co_return *std::move(answer);
  }
  // Only a leader without the state machine accepts such a transaction.
  if (hosted_.IsWrittenBy(command.transaction)) hosted_.Discard();
  const Store::Mode mode{.may_refuse = rules_.bounds_replies,
                         .wants_results = is_awaited || remembered,
                         .headroom = headroom};
  // All members must save the same reply, whatever memory they have.
  work.SetResultBytesMax(
      std::max(result_bytes_max_, remembered ? sessions_.kept_reply_bytes_max() : 0));
  TransactionResult result;
  const std::optional<Reason> error =
      co_await store_.Execute(command.transaction, mode, work, &result);
  if (error.has_value()) co_return *error;
  if (remembered) {
    sessions_.Save(command.session, command.sequence, result, work.is_result_complete());
  }
  if (!work.is_result_complete()) co_return Reason::kReplyForgotten;
  co_return std::move(result);
}

Task<CommandResult> Machine::Invoke(const TransactView& command, Headroom headroom, Work& work) {
  CORE_ASSERT(hosted_.Is(command.invocation->machine));
  const bool remembered = Remembers(command);
  if (remembered) {
    std::optional<CommandResult> answer =
        sessions_.Admit(command.session, command.sequence, command.acknowledged, remembered, time_);
    if (answer.has_value()) co_return *std::move(answer);
  }
  // Its changes are unknown until it has made them, so the last command may cross a limit.
  if (headroom.bytes == 0) co_return Reason::kBytesLimit;
  if (headroom.keys == 0) co_return Reason::kKeysLimit;
  TransactionResult result = co_await hosted_.Apply(command.invocation->input, store_, work);
  if (remembered) {
    // The text of an exception may differ between builds, so it must not become part of the state.
    TransactionResult saved = result.succeeded ? result : InvocationResult(false, "");
    saved.revision = result.revision;
    sessions_.Save(command.session, command.sequence, saved);
  }
  co_return std::move(result);
}

}  // namespace lockstep::kv
