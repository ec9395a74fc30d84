#include "core/kv/machine.h"

#include <algorithm>
#include <iterator>
#include <span>
#include <utility>
#include <variant>

#include "core/assert.h"
#include "core/kv/command_view.h"
#include "core/kv/digest.h"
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

  Machine machine;
  machine.applied_index_ = summary.applied_index;
  machine.applied_term_ = summary.applied_term;
  machine.time_ = summary.time;
  machine.membership_ = std::move(membership);
  machine.membership_digest_ = DigestOf(machine.membership_);
  machine.store_ = *std::move(store);
  machine.store_.SetRules(machine.rules());
  machine.sessions_ = *std::move(sessions);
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
  expected.is_read = ReadCommand(entry.payload.view(), expected.command);
  if (!expected.is_read) return;
  if (auto* transact = std::get_if<TransactView>(&expected.command)) {
    transact->transaction.source = &entry.payload;
    store_.Expect(transact->transaction);
  }
}

const TransactionView* Machine::TransactionAhead(std::size_t entries) {
  const Expected& ahead = ExpectedAt({applied_index_.value + entries});
  const auto* transact = std::get_if<TransactView>(&ahead.command);
  return ahead.entry != nullptr && ahead.is_read && transact != nullptr ? &transact->transaction
                                                                        : nullptr;
}

std::optional<CommandResult> Machine::Apply(const raft::Entry& entry, bool is_awaited) {
  CORE_ASSERT(entry.index == applied_index_.Next());
  CORE_ASSERT(entry.term >= applied_term_);
  CORE_ASSERT(entry.time >= time_);
  applied_index_ = entry.index;
  applied_term_ = entry.term;
  time_ = entry.time;

  // Before the command: whether its session has ended is a matter of the log alone.
  sessions_.EndExpired(time_);
  store_.EndLeases(time_);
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
  if (!expected.is_read || VersionOf(command) > rules()) return CommandError::kUndecodable;
  return Execute(command, is_awaited);
}

std::optional<ClusterTime> Machine::NextExpiry() {
  const std::optional<ClusterTime> session = sessions_.NextExpiry();
  const std::optional<ClusterTime> lease = store_.leases().NextExpiry();
  if (!session.has_value() || !lease.has_value()) return session.has_value() ? session : lease;
  return std::min(*session, *lease);
}

Summary Machine::summary() const {
  Summary summary;
  summary.applied_index = applied_index_;
  summary.applied_term = applied_term_;
  summary.time = time_;
  summary.revision = store_.revision();
  summary.digest = store_.digest() + sessions_.digest() + membership_digest_ + DigestOf(summary);
  return summary;
}

Delta Machine::TakeDelta() {
  Delta delta;
  delta.summary = summary();
  delta.membership = membership_;
  store_.TakeKeysDelta(delta);
  sessions_.TakeDelta(SessionId{applied_index_.value}, delta);
  store_.TakeOthersDelta(applied_index_, delta);
  return delta;
}

Image Machine::ToImage() const {
  Image image{summary(), membership_, store_.history().Rows()};
  const Contents others{.keys = {},
                        .sessions = sessions_.Rows(),
                        .history = store_.history().Kept(),
                        .leases = store_.leases().Rows()};
  for (Row& row : ToRows(others)) image.rows.push_back(std::move(row));
  return image;
}

CommandResult Machine::Execute(const CommandView& command, bool is_awaited) {
  if (const auto* transact = std::get_if<TransactView>(&command)) {
    return Execute(*transact, is_awaited);
  }
  if (const auto* open = std::get_if<OpenSession>(&command)) return Execute(*open);
  if (const auto* close = std::get_if<CloseSession>(&command)) return Execute(*close);
  if (const auto* compact = std::get_if<Compact>(&command)) return store_.Execute(*compact);
  if (const auto* grant = std::get_if<GrantLease>(&command)) {
    return store_.Execute(*grant, applied_index_, time_);
  }
  if (const auto* revoke = std::get_if<RevokeLease>(&command)) return store_.Execute(*revoke);
  return store_.Execute(std::get<RenewLease>(command), time_);
}

CommandResult Machine::Execute(const OpenSession& command) {
  const SessionId id = {applied_index_.value};
  if (!sessions_.Open(id, command, time_)) return CommandError::kTooManySessions;
  return SessionOpened{id};
}

CommandResult Machine::Execute(const CloseSession& command) {
  return SessionClosed{sessions_.Close(command.session)};
}

CommandResult Machine::Execute(const TransactView& command, bool is_awaited) {
  // What writes nothing may be executed again: nobody needs to remember what it has read.
  const bool remembered = command.session != SessionId() &&
                          (rules() < raft::kRulesWithOwners || CanWrite(command.transaction));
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
