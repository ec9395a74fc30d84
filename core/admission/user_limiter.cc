#include "core/admission/user_limiter.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "core/kv/command/requests.h"
#include "core/kv/format/digest.h"
#include "core/kv/machine/user_usage.h"

namespace lockstep {
namespace {

using kv::Limit;

// A user may send the requests of this time at once.
constexpr Duration kRateBurst = Seconds(1);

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

std::optional<Refusal> UserLimiter::CheckHistory(const kv::CommandView& command,
                                                 const kv::Credentials& credentials) const {
  if (!retention_.is_history_scarce() || !std::holds_alternative<kv::TransactView>(command)) {
    return std::nullopt;
  }
  const kv::UserRow* const user = machine_.auth().FindLimited(credentials);
  kv::Work work(machine_.store().history());
  if (user == nullptr || !kv::AddsData(command) ||
      kv::KeyUsageOf(*user, machine_.auth(), machine_.store(), work).history_bytes <=
          ValueOf(user->limits, Limit::kBytes)) {
    return std::nullopt;
  }
  return Refusal{
      .reason = Reason::kHistoryLimit,
      .text = "user limit exceeded: bytes of history: wait for a compaction, or raise the limit"};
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
