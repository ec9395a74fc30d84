#include "core/leases/lease_authority.h"

#include <algorithm>
#include <iterator>
#include <utility>
#include <variant>

#include "core/base/buggify.h"
#include "core/kv/codec.h"

namespace lockstep {
namespace {

// The leases in one entry, and so the work of one step.
constexpr std::size_t kLeasesAtOnce = 1024;
// Expiries in flight. They must not crowd out the clients' writes.
constexpr std::size_t kExpiryEntriesMax = 32;
// An idle leader looks for expired leases at most this often, so that leases that expire together share an entry.
constexpr Duration kExpiryInterval = Milliseconds(100);

std::size_t LeasesAtOnce() { return Buggify(BuggifyPoint::kOneEntry) ? 1 : kLeasesAtOnce; }

std::optional<Reason> ErrorOf(const LeaseCall& call, const kv::Machine& machine) {
  if (!call.is_query && machine.auth().is_enabled()) {
    if (const auto denial = machine.Authorize(call.credentials)
                                .Check(kv::CommandView(kv::RenewLease{call.lease}))) {
      return denial;
    }
  }
  if (!machine.standby().is_active()) {
    return Reason::kNotActive;
  }
  return machine.store().leases().Holds(call.lease) ? std::nullopt
                                                    : std::optional(Reason::kLeaseNotFound);
}

}  // namespace

void LeaseAuthority::NoteRole(const raft::Node& node) {
  const bool leads = node.role() == raft::Role::kLeader;
  if (leading_ && (!leads || leading_->term != node.current_term())) {
    for (auto* const queue :
         {&leading_->decided, &leading_->deferred, &leading_->arrived, &leading_->fresh}) {
      for (WaitingCall& waiting : *queue) {
        waiting.call.reply.reset();
        finished_.push_back(std::move(waiting.call));
      }
    }
    leading_.reset();
    exchange_.Stop();
  }
  if (leads && !leading_) {
    leading_.emplace(Leading{.term = node.current_term()});
    exchange_.BeginCollecting(node);
  }
}

void LeaseAuthority::Submit(LeaseCall call, const raft::Node& node) {
  NoteRole(node);
  leading_->fresh.push_back({.call = std::move(call), .index = node.commit_index()});
}

void LeaseAuthority::Proposed(const kv::CommandView& command, Index index, const raft::Node& node,
                              const kv::Machine& machine) {
  NoteRole(node);
  leading_->barriers.Add(command, index, machine);
}

// The state must be between two entries, and have all that earlier leaders have committed.
bool LeaseAuthority::MayDecide(const raft::Node& node, const kv::Machine& machine) const {
  return machine.rules() >= raft::kOldestServedVersion && !machine.is_applying() &&
         (leading_->is_serving ||
          node.log().TermAt(machine.applied_index()) == node.current_term());
}

void LeaseAuthority::Proceed(raft::Node& node, const kv::Machine& machine) {
  NoteRole(node);
  exchange_.table().Trim();
  if (!leading_) {
    return;
  }
  for (auto* const queue : {&leading_->arrived, &leading_->deferred, &leading_->decided}) {
    while (!queue->empty() && queue->front().call.deadline < node.now()) {
      queue->pop_front();
    }
  }
  if (!leading_->is_serving && MayDecide(node, machine)) {
    TakeOver(node, machine);
  }
  if (!leading_->is_serving) {
    DecideUnaffected(node, machine);
    return;
  }
  if (RenewalTable& table = exchange_.table();
      table.configuration() != node.committed_membership().index) {
    table.SetConfiguration(node.committed_membership().index);
    table.Extend(node.cluster_time());
  }
  DecideUnaffected(node, machine);
  if (MayDecide(node, machine)) {
    std::deque<Expiring>& expiring = leading_->expiring;
    while (!expiring.empty() && expiring.front().index <= machine.applied_index()) {
      // A fence or an alarm may have come before the entry.
      for (const LeaseId lease : expiring.front().leases) {
        if (machine.store().leases().Holds(lease)) {
          leading_->expiries.Return(lease);
        }
      }
      expiring.pop_front();
    }
    DecideCalls(node, machine);  // first, since a keep-alive that has waited may save its lease
    ExpireLeases(node, machine);
    LogIfDue(node, machine);
  }
  FinishConfirmed(node);
}

void LeaseAuthority::TakeOver(raft::Node& node, const kv::Machine& machine) {
  Leading& leading = *leading_;
  if (!leading.unknown_until) {
    leading.unknown_until = machine.store().leases().size() == 0 ? std::optional(ClusterTime())
                                                                 : exchange_.Collected(node);
    if (!leading.unknown_until) {
      return;
    }
    exchange_.Stop();
    leading.logging = Logging{.until = {}};
  }
  if (ContinueLogging(node, machine)) {
    leading.logging.reset();
    leading.is_serving = true;
    exchange_.BeginReplicating(node, *leading.unknown_until);
  }
}

// An entry that is not applied may grant the lease or a permission, so an error needs the current state.
void LeaseAuthority::DecideUnaffected(raft::Node& node, const kv::Machine& machine) {
  Leading& leading = *leading_;
  leading.barriers.EraseUpTo(machine.applied_index());
  if (std::exchange(leading.checked_at, machine.applied_index()) != machine.applied_index()) {
    // The entry for which they waited may have been applied, well before their index.
    leading.fresh.insert(leading.fresh.begin(), std::make_move_iterator(leading.arrived.begin()),
                         std::make_move_iterator(leading.arrived.end()));
    leading.arrived.clear();
  }
  for (; !leading.fresh.empty(); leading.fresh.pop_front()) {
    WaitingCall& waiting = leading.fresh.front();
    const bool is_behind = machine.is_applying() || waiting.index > machine.applied_index();
    if (is_behind && leading.is_serving && !waiting.call.is_query &&
        !leading.barriers.Affect(waiting.call.lease) && !ErrorOf(waiting.call, machine)) {
      Decide(std::move(waiting.call), node, machine);
    } else {
      leading.arrived.push_back(std::move(waiting));
    }
  }
}

void LeaseAuthority::DecideCalls(raft::Node& node, const kv::Machine& machine) {
  for (auto* const queue : {&leading_->deferred, &leading_->arrived}) {
    // A call that is deferred again goes to the end.
    for (std::size_t left = queue->size();
         left > 0 && queue->front().index <= machine.applied_index(); --left) {
      LeaseCall call = std::move(queue->front().call);
      queue->pop_front();
      Decide(std::move(call), node, machine);
    }
  }
}

void LeaseAuthority::Decide(LeaseCall call, raft::Node& node, const kv::Machine& machine) {
  Leading& leading = *leading_;
  RenewalTable& table = exchange_.table();
  const kv::LeaseRow* const row = machine.store().leases().Find(call.lease);
  const std::optional<Reason> error = ErrorOf(call, machine);
  const ClusterTime now = table.Extend(node.cluster_time());
  if (!error && !call.is_query) {
    const bool is_expiring = std::ranges::any_of(leading.expiring, [&call](const Expiring& entry) {
      return std::ranges::binary_search(entry.leases, call.lease);
    });
    if (is_expiring || (now > table.WindowEndOf(*row) && !call.is_logged)) {
      call.is_logged = !is_expiring && Propose(kv::RenewLease{call.lease}, node);
      leading.deferred.push_back({.call = std::move(call), .index = node.log().last_index()});
      return;
    }
    // If its own entry took longer than the window, that entry has the renewal.
    if (now <= table.WindowEndOf(*row)) {
      table.Add({call.lease, now});
      const Duration age{static_cast<std::int64_t>(now.value - row->renewed.value)};
      leading.next_logging =
          std::min(leading.next_logging,
                   std::max(node.now() + (table.window() / 2 - age), leading.earliest_logging));
    }
  }
  call.reply = error ? raft::LeaseReply{.error = static_cast<std::uint8_t>(*error)}
                     : raft::LeaseReply{.time_to_live = row->time_to_live,
                                        .revision = machine.revision(),
                                        .expiry = table.ExpiryOf(*row)};
  if (call.is_query) {
    const ClusterTime expiry = std::max(call.reply->expiry, now);
    call.reply->time_to_live = {static_cast<std::int64_t>(expiry.value - now.value)};
  }
  leading.decided.push_back({.call = std::move(call), .time = now});
}

void LeaseAuthority::FinishConfirmed(const raft::Node& node) {
  std::deque<WaitingCall>& decided = leading_->decided;
  const ClusterTime confirmed = decided.empty() ? ClusterTime() : exchange_.ConfirmedUntil(node);
  for (; !decided.empty() && decided.front().time <= confirmed; decided.pop_front()) {
    finished_.push_back(std::move(decided.front().call));
  }
}

bool LeaseAuthority::ContinueLogging(raft::Node& node, const kv::Machine& machine) {
  Logging& logging = *leading_->logging;
  if (!logging.is_proposed && node.now() >= leading_->retry_at) {
    const std::size_t count = LeasesAtOnce();
    kv::RecordRenewals command{table().ByLease(logging.after, count)};
    const bool is_last = command.renewals.size() < count;
    const LeaseId last = is_last ? LeaseId() : command.renewals.back().lease;
    std::erase_if(command.renewals, [&machine](const LeaseRenewal& renewal) {
      const kv::LeaseRow* const row = machine.store().leases().Find(renewal.lease);
      return row == nullptr || row->renewed >= renewal.time;
    });
    if (!command.renewals.empty()) {
      if (!Propose(command, node)) {
        return false;
      }
      logging.last = node.log().last_index();
    }
    logging.after = last;
    logging.is_proposed = is_last;
  }
  return logging.is_proposed && machine.applied_index() >= logging.last;
}

void LeaseAuthority::LogIfDue(raft::Node& node, const kv::Machine& machine) {
  Leading& leading = *leading_;
  RenewalTable& table = exchange_.table();
  // Only a pass frees the renewals of leases that have ended.
  const bool is_bloated = leading.next_logging != Instant::Never() && !table.MayTrim() &&
                          table.size() > machine.store().leases().size() * 9 / 8 + kLeasesAtOnce;
  if (!leading.logging && (node.now() >= leading.next_logging || is_bloated)) {
    leading.logging = Logging{.until = table.until()};
    leading.next_logging = Instant::Never();
    leading.earliest_logging = node.now() + table.window() / 10;
  }
  if (leading.logging && ContinueLogging(node, machine)) {
    table.SetLoggedUntil(leading.logging->until);
    table.Extend(node.cluster_time());  // so that the followers learn of it
    leading.logging.reset();
  }
}

void LeaseAuthority::ExpireLeases(raft::Node& node, const kv::Machine& machine) {
  Leading& leading = *leading_;
  if (leading.expiring.size() == kExpiryEntriesMax || node.now() < leading.retry_at ||
      !machine.LetsLeasesExpire()) {
    return;
  }
  // An entry that is not applied may grant or renew a lease, and keep-alives may wait behind it.
  const bool is_idle = machine.applied_index() == node.log().last_index();
  const ClusterTime now =
      std::max(leading.expires_until, is_idle ? node.cluster_time() : machine.time());
  leading.expires_until = now;
  const kv::Leases& leases = machine.store().leases();
  std::vector<LeaseId> expired = leading.expiries.TakeExpired(leases, table(), now, LeasesAtOnce());
  leading.has_more_expiries = leading.expiries.Next(leases).value_or(now.Next()) <= now;
  leading.last_expiry_check = node.now();
  if (expired.empty()) {
    return;
  }
  if (!Propose(kv::ExpireLeases{expired}, node)) {
    for (const LeaseId lease : expired) {
      leading.expiries.Return(lease);
    }
    return;
  }
  std::ranges::sort(expired);
  leading.expiring.push_back({node.log().last_index(), std::move(expired)});
}

bool LeaseAuthority::Propose(const kv::Command& command, raft::Node& node) {
  const bool is_appended = std::holds_alternative<raft::LogPosition>(
      node.Propose(kv::EncodeCommand(command, kv::Credentials::Member()), node.now()));
  if (!is_appended) {
    leading_->retry_at = node.now() + node.config().heartbeat_interval;
  }
  return is_appended;
}

Instant LeaseAuthority::NextDeadline(const raft::Node& node, const kv::Machine& machine) const {
  if (!leading_) {
    return Instant::Never();
  }
  return std::min(exchange_.next_retry(),
                  MayDecide(node, machine) ? NextProposal(node, machine) : Instant::Never());
}

// What waits for an entry needs no deadline, since applying it is an input.
Instant LeaseAuthority::NextProposal(const raft::Node& node, const kv::Machine& machine) const {
  const Leading& leading = *leading_;
  Instant deadline = !leading.logging               ? leading.next_logging
                     : leading.logging->is_proposed ? Instant::Never()
                                                    : node.now();
  if (leading.is_serving && leading.expiring.size() < kExpiryEntriesMax &&
      machine.LetsLeasesExpire()) {
    const std::optional<ClusterTime> next = leading.expiries.Next(machine.store().leases());
    if (leading.has_more_expiries) {
      deadline = node.now();
    } else if (next && machine.applied_index() == node.log().last_index()) {
      const ClusterTime now = node.cluster_time();
      const auto left = std::min<std::uint64_t>(std::max(*next, now).value - now.value,
                                                static_cast<std::uint64_t>(table().window().ns));
      deadline = std::min(deadline, std::max(node.now() + Duration{static_cast<std::int64_t>(left)},
                                             leading.last_expiry_check + kExpiryInterval));
    }
  }
  return std::max(deadline, leading.retry_at);
}

}  // namespace lockstep
