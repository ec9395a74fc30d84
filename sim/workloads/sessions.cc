#include "sim/workloads/sessions.h"

#include <algorithm>
#include <utility>

#include "sim/base/violation.h"

namespace lockstep::sim {
namespace {

// How far a client's commands run ahead of the first one that is under way.
constexpr std::uint64_t kWindow = 512;

// What the cluster grants its clients.
constexpr std::uint64_t kSessionsMax = 10'000;
constexpr std::uint64_t kReplyBytesMax = 4 << 20;

}  // namespace

void ClientSession::Unknown(SessionId session) {
  if (session_ == session) {
    session_.reset();
  }
}

std::optional<SessionId> ClientSession::GiveBack() {
  return session_.has_value() && closings_.Chance(1, 50) ? std::exchange(session_, std::nullopt)
                                                         : std::nullopt;
}

kv::Transact ClientSession::Next(kv::Transaction transaction) {
  kv::Transact command;
  if (is_used_) {
    command.session = *session_;
    command.sequence = ++last_sequence_;
  }
  command.transaction = std::move(transaction);
  return command;
}

bool ClientSession::IsFull() const {
  if (!session_.has_value()) {
    return false;
  }
  const auto first = under_way_.lower_bound({*session_, 0});
  return first != under_way_.end() && first->first == *session_ &&
         last_sequence_ + 1 - first->second >= kWindow;
}

void ClientSession::Begins(const kv::Transact& command) {
  if (command.session != SessionId()) {
    under_way_.emplace(command.session, command.sequence);
  }
}

void ClientSession::Ends(const kv::Transact& command) {
  const auto found = under_way_.find({command.session, command.sequence});
  if (found != under_way_.end()) {
    under_way_.erase(found);  // whoever asks whether a session is closed repeats its first command
  }
}

std::uint64_t ClientSession::FirstBeside(const kv::Transact& command) const {
  return under_way_.lower_bound({command.session, 0})->second;
}

void CheckSessionLimit(kv::CommandError error, const Plan& plan, std::uint64_t requests) {
  const Settings& settings = plan.settings;
  const bool has_large_reply = std::any_of(
      plan.operations.begin(), plan.operations.end(),
      [](const PlannedOperation& each) { return each.action == ClientAction::kLargeRevision; });
  // A reply holds four values at most, or all of a few ranges, and what tells of them.
  const std::uint64_t reply_bytes = static_cast<std::uint64_t>(4 + 3 * settings.keys) *
                                    (static_cast<std::uint64_t>(settings.value_bytes) + 200);
  const bool may_be_reached = error == kv::CommandError::kTooManySessions
                                  ? requests > kSessionsMax
                                  : has_large_reply || kWindow * reply_bytes >= kReplyBytesMax;
  if (!may_be_reached) {
    throw Violation("clients within the limits are served",
                    error == kv::CommandError::kTooManySessions
                        ? "a client was refused a session, and there cannot be so many"
                        : "a client that acknowledges its replies was told that it does not");
  }
}

}  // namespace lockstep::sim
