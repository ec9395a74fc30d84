#include "sim/check/model/reference.h"

#include <algorithm>
#include <iterator>
#include <variant>

#include "core/assert.h"
#include "core/kv/auth/limits.h"
#include "core/kv/codec.h"
#include "core/kv/command/compressed_value.h"
#include "core/kv/command/requests.h"
#include "sim/base/fail.h"
#include "sim/check/model/model_limits.h"
#include "sim/trace/describe.h"

namespace lockstep::sim {

std::string IdentityOf(const kv::Command& command) {
  const auto* transact = std::get_if<kv::Transact>(&command);
  if (transact == nullptr) {
    return kv::EncodeCommand(command);
  }
  if (transact->session != SessionId()) {
    return kv::EncodeCommand(
        kv::Transact{.session = transact->session, .sequence = transact->sequence});
  }
  kv::Transact fit = *transact;
  kv::DropCompressedValues(fit.transaction);
  return kv::EncodeCommand(fit);
}

void Reference::BeginWith(const kv::Image& image) {
  std::string error;
  const std::optional<kv::Contents> contents = kv::ReadRows(image.rows, &error);
  CORE_ASSERT(contents.has_value() && last_index() == Index());
  base_ = image.summary.applied_index;
  now_ = image.summary.time;
  store_.BeginWith(*contents, image.summary.revision);
  SetClusterVersion(image.membership.membership.rules);
  auth_history_[base_] = auth_ = ModelAuth::FromRows(contents->auth);
  for (const auto& [id, lease] : store_.leases()) {
    lease_history_[id][base_] = lease;
  }
  revisions_ = {store_.revision()};
  scalars_ = {{now_, store_.compacted()}};
  if (machine_.has_value()) {
    machine_->Reload(store_);
  }
}

void Reference::SetClusterVersion(std::uint32_t version) {
  cluster_version_ = version;
  if (cluster_version_ >= raft::kOldestServedVersion) {
    store_.KeepHistory();
  }
}

void Reference::Apply(const raft::Entry& entry) {
  CORE_ASSERT(entry.index == last_index().Next());
  now_ = entry.time;
  term_ = entry.term;
  // Expiries precede the entry, whatever its kind.
  sessions_.Advance(now_);
  std::erase_if(auth_.tokens, [this](const auto& each) { return each.second.ends <= now_; });
  results_.emplace_back();
  senders_.push_back({"", store_.revision()});
  revisions_.push_back(store_.revision());  // now, since a hosted state machine may throw
  if (entry.kind == raft::EntryKind::kMembership) {
    const std::optional<raft::Membership> membership = raft::DecodeMembership(entry.payload.view());
    CORE_ASSERT(membership.has_value());
    SetClusterVersion(membership->rules);
  } else if (entry.kind == raft::EntryKind::kCommand) {
    const std::optional<kv::Command> command = kv::DecodeCommand(entry.payload.view(), &sender_);
    if (!command.has_value() || kv::VersionOf(*command) > cluster_version_) {
      results_.back() = Reason::kUndecodable;
    } else {
      by_command_[IdentityOf(*command)].push_back(entry.index);
      senders_.back().user = auth_.NameOf(sender_);
      results_.back() = ExecuteIfPermitted(*command, entry.index);
      RecordLease(*command, *results_.back(), entry.index);
    }
  }
  revisions_.back() = store_.revision();
  scalars_.push_back({now_, store_.compacted(), mode(), store_.number_offset});
  last_inactive_ = mode() == kv::ClusterMode::kActive ? last_inactive_ : entry.index;
  if (auth_ != auth()) {
    auth_history_.emplace(entry.index, auth_);
  }
}

void Reference::ExpireLeases(const std::vector<LeaseId>& candidates, Index index) {
  for (const auto& [id, lease] : store_.ExpireLeases(candidates, now_)) {
    expiries_.push_back({index, id, lease});
    lease_history_[id][index] = std::nullopt;
  }
}

std::optional<ModelStore::Lease> Reference::LeaseAt(LeaseId id, Index index) const {
  const auto history = lease_history_.find(id);
  if (history == lease_history_.end() || history->second.begin()->first > index) {
    return std::nullopt;
  }
  return std::prev(history->second.upper_bound(index))->second;
}

void Reference::RecordLease(const kv::Command& command, const kv::CommandResult& result,
                            Index index) {
  if (const auto* record = std::get_if<kv::RecordRenewals>(&command)) {
    for (const LeaseRenewal& renewal : record->renewals) {
      if (store_.leases().contains(renewal.lease)) {
        lease_history_[renewal.lease][index] = store_.leases().at(renewal.lease);
      }
    }
  } else if (const auto* granted = std::get_if<kv::LeaseGranted>(&result)) {
    lease_history_[granted->lease][index] = store_.leases().at(granted->lease);
  } else if (std::holds_alternative<kv::LeaseRenewed>(result)) {
    const LeaseId lease = std::get<kv::RenewLease>(command).lease;
    lease_history_[lease][index] = store_.leases().at(lease);
  } else if (std::holds_alternative<kv::LeaseRevoked>(result) &&
             std::holds_alternative<kv::RevokeLease>(command)) {
    lease_history_[std::get<kv::RevokeLease>(command).lease][index] = std::nullopt;
  }
}

kv::CommandResult Reference::ExecuteIfPermitted(const kv::Command& command, Index index) {
  if (auth_.is_enabled || std::holds_alternative<kv::LogIn>(command)) {
    if (const auto denial = auth_.Denies(sender_, NeedsOf(command, store_))) {
      return *denial;
    }
  }
  const auto is_foreign = [this](SessionId session) {
    const std::vector<kv::SessionInfo> open =
        auth_.IsRoot(sender_) ? std::vector<kv::SessionInfo>() : sessions();
    return std::ranges::any_of(open, [&](const kv::SessionInfo& each) {
      return each.id == session && session_users_.at(session) != auth_.NameOf(sender_);
    });
  };
  if (const auto* close = std::get_if<kv::CloseSession>(&command);
      close && is_foreign(close->session)) {
    return Reason::kPermissionDenied;
  }
  if (const auto* transact = std::get_if<kv::Transact>(&command);
      transact && is_foreign(transact->session)) {
    return Reason::kUnknownSession;
  }
  if (IsRefusedAsInactive(command)) {
    return Reason::kNotActive;
  }
  if (const auto refusal = auth_.AlarmRefuses(command)) {
    return *refusal;
  }
  return Execute(command, index);
}

kv::CommandResult Reference::Execute(const kv::Command& command, Index index) {
  if (const auto* change = std::get_if<kv::AuthChange>(&command)) {
    if (const auto error = auth_.Execute(*change)) {
      return *error;
    }
    for (const auto& [session, user] : session_users_) {
      if (change->action == kv::AuthChange::Action::kDeleteUser && user == change->user) {
        sessions_.Close(session);
      }
    }
    return kv::AuthChanged{revision()};
  }
  if (const auto* log_in = std::get_if<kv::LogIn>(&command)) {
    const auto error = auth_.Execute(*log_in, index, now_);
    return error ? kv::CommandResult(*error) : kv::TokenIssued{index, revision()};
  }
  if (std::holds_alternative<kv::RenewToken>(command)) {
    const auto error = auth_.Renew(sender_, now_);
    return error ? kv::CommandResult(*error) : kv::AuthChanged{revision()};
  }
  if (const auto* set = std::get_if<kv::SetAlarm>(&command)) {
    const bool was_active = auth_.alarms.erase(set->alarm) == 1;
    if (set->is_active) {
      auth_.alarms.insert(set->alarm);
    }
    return kv::AlarmSet{was_active, revision()};
  }
  if (const auto* open = std::get_if<kv::OpenSession>(&command)) {
    const SessionId session{index.value + store_.number_offset};
    session_users_[session] = auth_.NameOf(sender_);
    return sessions_.Open(session, *open);
  }
  if (const auto* close = std::get_if<kv::CloseSession>(&command)) {
    return sessions_.Close(close->session);
  }
  if (const auto* compact = std::get_if<kv::Compact>(&command)) {
    return store_.Execute(*compact);
  }
  if (const auto* grant = std::get_if<kv::GrantLease>(&command)) {
    if (const auto limit = LimitRefuses(command, senders_.back().user, auth_, store_)) {
      return *limit;
    }
    const bool has_owner = auth_.is_enabled && cluster_version_ > raft::kOldestServedVersion;
    return store_.Execute(kv::GrantLease{grant->lease, grant->time_to_live,
                                         has_owner ? kv::LeaseOwnerOf(senders_.back().user) : 0},
                          index, now_);
  }
  if (const auto* revoke = std::get_if<kv::RevokeLease>(&command)) {
    return store_.Execute(*revoke);
  }
  if (const auto* renew = std::get_if<kv::RenewLease>(&command)) {
    return store_.Execute(*renew, index, now_);
  }
  if (const auto* record = std::get_if<kv::RecordRenewals>(&command)) {
    return store_.Execute(*record, now_);
  }
  if (const auto* expire = std::get_if<kv::ExpireLeases>(&command)) {
    ExpireLeases(expire->leases, index);
    senders_.back().revision_after_expiries = revision();
    return kv::LeaseRevoked{revision()};
  }
  if (const auto* standby = std::get_if<kv::StandbyCommand>(&command)) {
    return ExecuteAtStandby(*standby, index);
  }
  return ExecuteOnce(std::get<kv::Transact>(command), index);
}

kv::CommandResult Reference::Invoke(const kv::Invocation& invocation, Index index) {
  if (!machine_.has_value() || !machine_->IsRow(RowPrefixOf(invocation.machine))) {
    throw Violation("state-machine-contract",
                    Sentence("entry ", index, " is a command for the state machine ",
                             Quoted(invocation.machine), ", which no node runs"),
                    {when::Appended(NodeId(), index)});
  }
  return machine_->Apply(invocation.input, index, store_);
}

kv::CommandResult Reference::Transact(const kv::Transaction& transaction, Index index) {
  const Revision before = store_.revision();
  kv::CommandResult result = store_.Execute(transaction);
  if (!machine_.has_value()) {
    return result;
  }
  for (const ModelStore::Change& change : store_.ChangesBetween(before, store_.revision())) {
    if (machine_->IsRow(change.key)) {
      throw Violation("state-machine-contract",
                      Sentence("only the state machine may change its row ", Quoted(change.key),
                               ", but the transaction in entry ", index, " did"),
                      {when::Appended(NodeId(), index)});
    }
  }
  return result;
}

// A refusal is not kept, so a retry may be executed.
kv::CommandResult Reference::ExecuteOnce(const kv::Transact& command, Index index) {
  const bool is_in_session = command.session != SessionId();
  if (is_in_session) {
    if (std::optional<kv::CommandResult> reply = sessions_.Admit(command)) {
      return *std::move(reply);
    }
  }
  if (const std::string& user = senders_.back().user;
      auth_.users.contains(user) && !auth_.users.at(user).limits.empty()) {
    if (const auto limit = LimitRefuses(command, user, auth_, store_)) {
      return *limit;
    }
  }
  kv::CommandResult result = command.invocation.has_value() ? Invoke(*command.invocation, index)
                                                            : Transact(command.transaction, index);
  if (const auto* done = std::get_if<kv::TransactionResult>(&result); done && is_in_session) {
    sessions_.Keep(command, *done);
    // A command that only reads may be executed again.
    executed_.insert_or_assign({command.session, command.sequence}, Execution{index, *done});
  }
  return result;
}

const Reference::Execution* Reference::ExecutedInSession(SessionId session,
                                                         std::uint64_t sequence) const {
  const auto found = executed_.find(std::pair(session, sequence));
  return found == executed_.end() ? nullptr : &found->second;
}

const std::vector<Index>* Reference::EntriesWith(const kv::Command& command) const {
  const auto found = by_command_.find(IdentityOf(command));
  return found == by_command_.end() ? nullptr : &found->second;
}

}  // namespace lockstep::sim
