#include "sim/workload/sessions.h"

#include <utility>

namespace lockstep::sim {
namespace {

// The maximum distance between a new command and the oldest one in flight.
constexpr std::uint64_t kSequenceWindow = 512;

}  // namespace

void ClientSession::OnUnknownSession(SessionId session) {
  if (session_ == session) {
    session_.reset();
  }
}

std::optional<SessionId> ClientSession::MaybeRelease() {
  return session_.has_value() && closings_.Chance(1, 50) ? std::exchange(session_, std::nullopt)
                                                         : std::nullopt;
}

kv::Transact ClientSession::Begin(kv::Transaction transaction) {
  kv::Transact command;
  if (is_used_) {
    command.session = *session_;
    command.sequence = ++last_sequence_;
    in_flight_.emplace(command.session, command.sequence);
  }
  command.transaction = std::move(transaction);
  return command;
}

bool ClientSession::IsFull() const {
  if (!session_.has_value()) {
    return false;
  }
  const auto first = in_flight_.lower_bound({*session_, 0});
  return first != in_flight_.end() && first->first == *session_ &&
         last_sequence_ + 1 - first->second >= kSequenceWindow;
}

void ClientSession::Finish(const kv::Transact& command) {
  in_flight_.erase({command.session, command.sequence});
}

std::uint64_t ClientSession::OldestInFlight(const kv::Transact& command) const {
  return in_flight_.lower_bound({command.session, 0})->second;
}

}  // namespace lockstep::sim
