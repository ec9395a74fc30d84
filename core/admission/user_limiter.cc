#include "core/admission/user_limiter.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "core/admission/cost.h"
#include "core/kv/command/requests.h"
#include "core/kv/format/digest.h"
#include "core/kv/machine/user_usage.h"

namespace lockstep {
namespace {

using kv::Limit;

// A user may send the requests of this time at once.
constexpr Duration kRateBurst = Seconds(1);

// One write may take this much work, and this much more for each of its user's keys: enough to compare and delete all.
constexpr std::uint64_t kWorkOfAnyWrite = 65'536;
constexpr std::uint64_t kWorkPerOwnKey = 8;

std::int64_t WholeSecondOf(Instant now) { return (now - Instant()).ns / Seconds(1).ns; }

// A user at its limit must keep its leases and its token, and must see why it is refused. Access checks precede the
// request that counts.
bool CountsTowardsRate(const Request& request) {
  using enum kv::AuthQuery::Kind;
  if (const auto* const read = std::get_if<Read>(&request.body); read != nullptr && read->auth) {
    const kv::AuthQuery::Kind kind = read->auth->kind;
    if (kind == kStatus || kind == kRequireUser || kind == kRequireRoot || kind == kUser ||
        kind == kLimits) {
      return false;
    }
  }
  return !request.continues_call && !std::holds_alternative<kv::RenewLease>(request.body) &&
         !std::holds_alternative<kv::RenewToken>(request.body) &&
         !std::holds_alternative<kv::CloseSession>(request.body);
}

}  // namespace

bool UserLimiter::Sender::TryAdmit(std::uint64_t per_second, Instant now) {
  if (per_second == 0) {
    return false;
  }
  const Duration interval{
      static_cast<std::int64_t>(static_cast<std::uint64_t>(kRateBurst.ns) / per_second)};
  // The clock may have stepped back.
  idle_at = std::clamp(idle_at, now, now + kRateBurst);
  if (idle_at + interval > now + kRateBurst) {
    return false;
  }
  idle_at = idle_at + interval;
  in_previous_second = CountInSecondBefore(now);
  in_second = std::exchange(second, WholeSecondOf(now)) == WholeSecondOf(now) ? in_second + 1 : 1;
  return true;
}

std::uint64_t UserLimiter::Sender::CountInSecondBefore(Instant now) const {
  const std::int64_t age = WholeSecondOf(now) - second;
  return age == 0 ? in_previous_second : age == 1 ? in_second : 0;
}

std::optional<Refusal> UserLimiter::AdmitLimited(Request& request, Instant now) {
  const kv::Auth& auth = machine_.auth();
  if (std::exchange(auth_revision_, auth.state().revision) != auth.state().revision) {
    std::erase_if(senders_,
                  [&auth](const auto& each) { return !auth.limited_users().contains(each.first); });
  }
  const kv::UserRow* const user = auth.FindLimited(request.credentials);
  if (user == nullptr) {
    return std::nullopt;
  }
  Sender& sender = senders_[user->name];
  if (const std::uint64_t rate = ValueOf(user->limits, Limit::kRequestsPerSecond);
      rate != kv::kNoLimit && CountsTowardsRate(request) && !sender.TryAdmit(rate, now)) {
    return Refusal{.reason = Reason::kRateLimit,
                   .text = "user limit exceeded: requests-per-second"};
  }
  // Keep-alives stay with their connection, whose stream needs them in order.
  if (const std::uint64_t weight = ValueOf(user->limits, Limit::kWeight);
      weight != kv::kNoLimit && request.client != 0 &&
      !std::holds_alternative<kv::RenewLease>(request.body)) {
    sender.turn = sender.turn + 1 < weight ? sender.turn + 1 : 0;
    request.client = kv::Hasher(sender.turn).Text(user->name).Finish() | 1U;
  }
  return std::nullopt;
}

std::optional<Refusal> UserLimiter::CheckWrite(const kv::CommandView& command,
                                               const kv::Credentials& credentials) {
  RemoveAppliedProposals();
  const kv::UserRow* const user = machine_.auth().FindLimited(credentials);
  const auto* const transact = std::get_if<kv::TransactView>(&command);
  if (user == nullptr || transact == nullptr) {
    return std::nullopt;
  }
  if (TakesTooMuchWork(command, *user)) {
    return Refusal{
        .reason = Reason::kInvalid,
        .text =
            "a user with limits may not visit this many keys in a transaction that writes: read "
            "in a separate request, or use fewer ranges"};
  }
  if (user->limits.contains(Limit::kBytes) && kv::AddsData(command) &&
      TakesTooMuchHistory(transact->transaction, *user)) {
    return Refusal{.reason = Reason::kHistoryLimit,
                   .text = "user limit exceeded: bytes of history: wait for a compaction"};
  }
  return std::nullopt;
}

bool UserLimiter::TakesTooMuchWork(const kv::CommandView& command, const kv::UserRow& user) const {
  const std::uint64_t work = CostOf(command, /*bytes=*/0, machine_.store(), machine_.auth()).work;
  if (work <= kWorkOfAnyWrite) {
    return false;
  }
  // Operations on single keys are bounded by the size of a request.
  const std::uint64_t of_ranges =
      work - CostOf(command, /*bytes=*/0, kv::Store(), machine_.auth()).work;
  return of_ranges > kWorkOfAnyWrite + kWorkPerOwnKey * kv::IndexedKeysOf(user, machine_.auth(),
                                                                          machine_.store());
}

// Users with limits may fill half of the history's space. Beyond that, they share a quarter of it equally.
bool UserLimiter::TakesTooMuchHistory(const kv::TransactionView& transaction,
                                      const kv::UserRow& user) const {
  const auto found = proposed_by_user_.find(user.name);
  const PutBytes before = found == proposed_by_user_.end() ? PutBytes() : found->second;
  PutBytes puts = before;
  AddPuts(transaction, puts);
  const std::uint64_t of_all_users = proposed_bytes_ + puts.all - before.all;
  for (const auto& [used, max] : retention_.history_space()) {
    if (used + of_all_users <= max / 2) {
      continue;
    }
    kv::Work work(machine_.store().history());
    const kv::KeyUsage usage = kv::KeyUsageOf(user, machine_.auth(), machine_.store(), work);
    // New keys add no history, but what exceeds the limit cannot all be new keys.
    const std::uint64_t limit = ValueOf(user.limits, Limit::kBytes);
    const std::uint64_t headroom = limit - std::min(limit, usage.bytes);
    const std::uint64_t added =
        std::max(puts.of_existing_keys, before.all - std::min(before.all, headroom));
    if (usage.history_bytes + added > max / 4 / machine_.auth().limited_users().size() &&
        used + proposed_bytes_ - before.all + added > max / 2) {
      return true;
    }
  }
  return false;
}

void UserLimiter::AddPuts(const kv::TransactionView& transaction, PutBytes& bytes) const {
  for (const auto* branch : {&transaction.then, &transaction.otherwise}) {
    for (const kv::OperationView& operation : *branch) {
      if (operation.kind == kv::OperationView::Kind::kNested) {
        AddPuts(transaction.nested[operation.index], bytes);
      } else if (operation.kind == kv::OperationView::Kind::kPut) {
        const kv::Version* const current = machine_.store().history().Find(operation.key);
        const std::uint64_t old_size = current == nullptr ? 0 : current->value_size();
        const std::uint64_t size =
            operation.key.size() + std::max(old_size, operation.value_size());
        bytes.all += size;
        bytes.of_existing_keys += current == nullptr ? 0 : size + kv::Version::kPutBytes;
      }
    }
  }
}

void UserLimiter::Proposed(const kv::CommandView& command, const kv::Credentials& credentials,
                           Index index) {
  const kv::UserRow* const user = machine_.auth().FindLimited(credentials);
  const auto* const transact = std::get_if<kv::TransactView>(&command);
  if (user == nullptr || transact == nullptr || !user->limits.contains(Limit::kBytes)) {
    return;
  }
  PutBytes bytes;
  AddPuts(transact->transaction, bytes);
  if (bytes.all != 0) {
    PutBytes& sum = proposed_by_user_[user->name];
    sum = {sum.all + bytes.all, sum.of_existing_keys + bytes.of_existing_keys};
    proposed_bytes_ += bytes.all;
    proposals_.push_back({index, user->name, bytes});
  }
}

// Those of an earlier term may have been overwritten.
void UserLimiter::RemoveAppliedProposals() {
  const bool is_new_term = std::exchange(term_, node_.current_term()) != node_.current_term();
  for (;
       !proposals_.empty() && (is_new_term || proposals_.front().index <= machine_.applied_index());
       proposals_.pop_front()) {
    const auto& [index, user, bytes] = proposals_.front();
    PutBytes& sum = proposed_by_user_.at(user);
    sum = {sum.all - bytes.all, sum.of_existing_keys - bytes.of_existing_keys};
    proposed_bytes_ -= bytes.all;
    if (sum.all == 0) {
      proposed_by_user_.erase(user);
    }
  }
}

kv::UserUsage UserLimiter::UsageOf(const std::string& name, kv::Work& work) const {
  const kv::UserRow& user = *machine_.auth().FindUser(name);
  const kv::KeyUsage keys = kv::KeyUsageOf(user, machine_.auth(), machine_.store(), work);
  const auto used = [&](Limit limit) -> std::uint64_t {
    switch (limit) {
      case Limit::kBytes:
        return keys.bytes;
      case Limit::kKeys:
        return keys.keys;
      case Limit::kLeases:
        return kv::LeaseCountOf(user, machine_.store());
      case Limit::kWatches:
        return watches_.CountOf(name);
      case Limit::kRequestsPerSecond:
        return senders_.contains(name) ? senders_.at(name).CountInSecondBefore(node_.now()) : 0;
      case Limit::kWeight:
        break;
    }
    return 0;
  };
  kv::UserUsage usage{.user = name, .history_bytes = keys.history_bytes};
  for (const auto& [limit, max] : user.limits) {
    usage.limits.push_back({.limit = limit, .max = max, .used = used(limit)});
  }
  return usage;
}

}  // namespace lockstep
