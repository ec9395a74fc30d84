#include "sim/workload/sessions.h"

#include <utility>

namespace lockstep::sim {
namespace {

// The maximum distance between a new command and the oldest one in flight.
constexpr std::uint64_t kWindow = 512;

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

kv::Transact ClientSession::Begin(kv::Transaction transaction) {
  kv::Transact command;
  if (is_used_) {
    command.session = *session_;
    command.sequence = ++last_sequence_;
    under_way_.emplace(command.session, command.sequence);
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

void ClientSession::Ends(const kv::Transact& command) {
  under_way_.erase({command.session, command.sequence});
}

std::uint64_t ClientSession::FirstBeside(const kv::Transact& command) const {
  return under_way_.lower_bound({command.session, 0})->second;
}

}  // namespace lockstep::sim
