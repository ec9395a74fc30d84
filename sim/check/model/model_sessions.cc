#include "sim/check/model/model_sessions.h"

#include <algorithm>
#include <cstddef>
#include <tuple>
#include <type_traits>
#include <utility>
#include <variant>

#include "core/kv/command/requests.h"

namespace lockstep::sim {
namespace {

// The bounds that core/kv/bounds.h states, repeated here so that a change of them is noticed.
static_assert(kv::Bounds() == kv::Bounds{10'000, 1024, 4 << 20, 17 << 20, 64 << 20, 256 << 20});
constexpr std::uint64_t kUnwrittenGraceNs = 1'000'000'000;
constexpr std::uint64_t kIdleGraceNs = 10'000'000'000;

std::uint64_t BytesOf(const std::optional<kv::KeyValue>& value) {
  return value.has_value() ? value->key.size() + value->value.size() : 0;
}
std::uint64_t BytesOf(const std::vector<kv::KeyValue>& values) {
  std::uint64_t bytes = 0;
  for (const kv::KeyValue& value : values) {
    bytes += 96 + value.key.size() + value.value.size();
  }
  return bytes;
}
std::uint64_t BytesOf(const kv::TransactionResult& reply) {
  std::uint64_t bytes = 128;
  for (const kv::OperationResult& result : reply.results) {
    bytes += 104;
    if (const auto* get = std::get_if<kv::GetResult>(&result)) {
      bytes += BytesOf(get->found);
    } else if (const auto* put = std::get_if<kv::PutResult>(&result)) {
      bytes += BytesOf(put->previous);
    } else if (const auto* removal = std::get_if<kv::DeleteResult>(&result)) {
      bytes += BytesOf(removal->previous);
    } else if (const auto* range = std::get_if<kv::RangeResult>(&result)) {
      bytes += BytesOf(range->found);
    } else if (const auto* removals = std::get_if<kv::DeleteRangeResult>(&result)) {
      bytes += BytesOf(removals->previous);
    } else {
      bytes += BytesOf(std::get<kv::NestedResult>(result).result.front());
    }
  }
  return bytes;
}

}  // namespace

void ModelSessions::Advance(ClusterTime now) {
  now_ = now.value;
  std::erase_if(sessions_, [this](const auto& each) {
    return each.second.last_used + each.second.time_to_live <= now_;
  });
}

kv::CommandResult ModelSessions::Open(SessionId id, const kv::OpenSession& command) {
  if (sessions_.size() >= bounds_.sessions_max) {
    EvictSessions();
  }
  if (sessions_.size() >= bounds_.sessions_max) {
    return Reason::kTooManySessions;
  }
  Session& session = sessions_[id];
  session.time_to_live =
      static_cast<std::uint64_t>(std::max<std::int64_t>(command.time_to_live.ns, 0));
  session.owner = command.owner;
  session.last_used = now_;
  return kv::SessionOpened{id};
}

kv::CommandResult ModelSessions::Close(SessionId id) {
  return kv::SessionClosed{sessions_.erase(id) == 1};
}

std::optional<kv::CommandResult> ModelSessions::Admit(const kv::Transact& command) {
  const auto found = sessions_.find(command.session);
  if (found == sessions_.end()) {
    return Reason::kUnknownSession;
  }
  Session& session = found->second;
  session.last_used = now_;
  Acknowledge(session, command.acknowledged);
  if (command.sequence <= session.acknowledged) {
    return Reason::kAcknowledged;
  }
  if (const auto kept = session.replies.find(command.sequence); kept != session.replies.end()) {
    ++replays_;
    return kept->second;
  }
  if (session.evicted.contains(command.sequence)) {
    return Reason::kReplyForgotten;
  }
  // The oldest unacknowledged command is never refused, because its reply lets the client free the others.
  const bool oldest = command.sequence == session.acknowledged + 1;
  if (kv::CanWrite(command) && !oldest &&
      (session.replies.size() + session.evicted.size() >= bounds_.unacknowledged_replies_max ||
       session.bytes >= bounds_.unacknowledged_reply_bytes_max)) {
    return Reason::kTooManyUnacknowledged;
  }
  return std::nullopt;
}

void ModelSessions::Keep(const kv::Transact& command, const kv::TransactionResult& result) {
  if (!kv::CanWrite(command)) {
    return;  // it may be executed again
  }
  const std::uint64_t bytes = BytesOf(result);
  Session& session = sessions_.at(command.session);
  session.replies.emplace(command.sequence, result);
  session.bytes += bytes;
  if (bytes > bounds_.kept_reply_bytes_max) {
    EvictReply(session, command.sequence);
  }
  EvictIdleReplies();
}

std::vector<kv::SessionInfo> ModelSessions::List() const {
  std::vector<kv::SessionInfo> list;
  for (const auto& [id, session] : sessions_) {
    list.push_back({id, session.owner, Duration{static_cast<std::int64_t>(session.time_to_live)},
                    Duration{static_cast<std::int64_t>(now_ - session.last_used)},
                    session.replies.size(), session.bytes});
  }
  return list;
}

void ModelSessions::Acknowledge(Session& session, std::uint64_t acknowledged) {
  session.acknowledged = std::max(session.acknowledged, acknowledged);
  while (!session.replies.empty() && session.replies.begin()->first <= session.acknowledged) {
    EvictReply(session, session.replies.begin()->first);
  }
  session.evicted.erase(session.evicted.begin(), session.evicted.upper_bound(session.acknowledged));
}

void ModelSessions::EvictReply(Session& session, std::uint64_t sequence) {
  session.bytes -= BytesOf(session.replies.extract(sequence).mapped());
  session.evicted.insert(sequence);
}

void ModelSessions::EvictIdleReplies() {
  std::uint64_t bytes = 0;
  for (const auto& [id, session] : sessions_) {
    bytes += session.bytes;
  }
  if (bytes <= bounds_.kept_replies_bytes_max) {
    return;
  }
  std::vector<std::pair<std::uint64_t, SessionId>> by_use;
  for (const auto& [id, session] : sessions_) {
    by_use.emplace_back(session.last_used, id);
  }
  std::sort(by_use.begin(), by_use.end());
  for (const auto& [last_used, id] : by_use) {
    if (bytes <= bounds_.kept_replies_bytes_max / 4 * 3) {
      return;
    }
    Session& session = sessions_.at(id);
    bytes -= session.bytes;
    while (!session.replies.empty()) {
      EvictReply(session, session.replies.begin()->first);
    }
  }
}

// Evicts sessions that have never written first, then those that were idle for longest.
void ModelSessions::EvictSessions() {
  std::vector<std::tuple<bool, std::uint64_t, SessionId>> unused;
  for (const auto& [id, session] : sessions_) {
    const bool has_written =
        session.acknowledged > 0 || !session.replies.empty() || !session.evicted.empty();
    if (session.last_used + (has_written ? kIdleGraceNs : kUnwrittenGraceNs) <= now_) {
      unused.emplace_back(has_written, session.last_used, id);
    }
  }
  std::sort(unused.begin(), unused.end());
  unused.resize(std::min(unused.size(), std::max<std::size_t>(bounds_.sessions_max / 100, 1)));
  for (const auto& [has_written, last_used, id] : unused) {
    Close(id);
  }
}

}  // namespace lockstep::sim
