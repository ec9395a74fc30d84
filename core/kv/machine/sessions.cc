#include "core/kv/machine/sessions.h"

#include <algorithm>
#include <iterator>
#include <limits>
#include <utility>
#include <variant>

#include "core/assert.h"
#include "core/kv/command/payload.h"
#include "core/kv/format/digest.h"
#include "core/kv/format/tables.h"
#include "core/kv/mvcc/work.h"

namespace lockstep::kv {
namespace {

// So many replies are remembered for the next time that the digest is asked for.
constexpr std::size_t kUncountedMax = 4096;

// What a result takes beside its keys and values.
std::uint64_t OverheadOf(const OperationResult& result);

// About what a reply takes in memory, and the same on every machine.
std::uint64_t OverheadOf(const TransactionResult& reply) {
  constexpr std::uint64_t kReplyBytes = 128;
  std::uint64_t bytes = kReplyBytes;
  for (const OperationResult& result : reply.results) bytes += OverheadOf(result);
  return bytes;
}

std::uint64_t OverheadOf(const OperationResult& result) {
  constexpr std::uint64_t kResultBytes = 104;
  std::uint64_t bytes = kResultBytes;
  if (const auto* range = std::get_if<RangeResult>(&result)) {
    bytes += kResultKeyValueBytes * range->found.size();
  } else if (const auto* removal = std::get_if<DeleteRangeResult>(&result)) {
    bytes += kResultKeyValueBytes * removal->previous.size();
  } else if (const auto* nested = std::get_if<NestedResult>(&result)) {
    bytes += OverheadOf(nested->result.front());
  }
  return bytes;
}

std::uint64_t SizeOf(const TransactionResult& reply) {
  return OverheadOf(reply) + PayloadOf(reply);
}

// Why `row` cannot be a row of a state with this summary; null if it can.
const char* Contradiction(const SessionRow& row, const Summary& summary) {
  if (row.id == SessionId()) return "has no ID";
  if (row.id.value > summary.applied_index.value) return "was opened after the state";
  if (row.last_used > summary.time) return "was used after the state";
  if ((!row.replies.empty() && row.replies.begin()->first <= row.acknowledged) ||
      (!row.forgotten.empty() && *row.forgotten.begin() <= row.acknowledged)) {
    return "keeps a reply that was acknowledged";
  }
  for (const auto& [sequence, reply] : row.replies) {
    if (reply.revision > summary.revision) return "keeps a reply that is newer than the state";
    if (row.forgotten.count(sequence) != 0) return "keeps a reply that is marked as evicted";
  }
  return nullptr;
}

}  // namespace

std::optional<Sessions> Sessions::FromRows(const Summary& summary, const Rules& rules,
                                           std::vector<SessionRow> rows, std::string* error) {
  Sessions sessions;
  sessions.rules_ = rules;
  sessions.delta_id_ = SessionId{summary.applied_index.value};
  for (SessionRow& row : rows) {
    const std::string name = "session row " + std::to_string(row.id.value) + " ";
    if (const char* why = Contradiction(row, summary)) {
      *error = name + why;
      return std::nullopt;
    }
    if (!sessions.sessions_.empty() && row.id <= sessions.sessions_.rbegin()->first) {
      *error = name + "is out of order or duplicated";
      return std::nullopt;
    }
    Session& session =
        sessions.sessions_.emplace_hint(sessions.sessions_.end(), row.id, Session())->second;
    session.time_to_live = row.time_to_live;
    session.last_used = row.last_used;
    session.acknowledged = row.acknowledged;
    session.owner = std::move(row.owner);
    session.user = std::move(row.user);
    for (auto& [sequence, reply] : row.replies) {
      sessions.AddReply(row.id, session, sequence, std::move(reply));
    }
    for (const std::uint64_t sequence : row.forgotten) {
      sessions.digest_ += DigestOfForgotten(row.id, sequence);
    }
    session.forgotten = std::move(row.forgotten);
    sessions.digest_ +=
        OwnDigest(row.id, session) + DigestOfOwner(row.id, session.owner, session.user);
    session.expiry = EndOf(session);
    sessions.expiries_.insert(Expiry{session.expiry, row.id});
  }
  return sessions;
}

void Sessions::SetRules(const Rules& rules) {
  rules_ = rules;
  if (!rules_.bounds_sessions) return;
  for (auto& [id, session] : sessions_) {
    for (auto reply = session.replies.begin(); reply != session.replies.end();) {
      const auto next = std::next(reply);
      if (reply->second.bytes > bounds_.kept_reply_bytes_max) ForgetReply(id, session, reply);
      reply = next;
    }
  }
  ForgetRepliesOfIdleSessions();
}

void Sessions::EndExpired(ClusterTime now) {
  while (!expiries_.empty() && expiries_.begin()->at <= now) {
    const Expiry first = UpdateFirstExpiry();
    if (first.at <= now) End(sessions_.find(first.id));
  }
}

std::optional<ClusterTime> Sessions::NextExpiry() {
  while (!expiries_.empty()) {
    const ClusterTime at = expiries_.begin()->at;
    if (UpdateFirstExpiry().at == at) return at;
  }
  return std::nullopt;
}

bool Sessions::Open(SessionId id, const OpenSession& command, ClusterTime now,
                    std::string_view user) {
  CORE_ASSERT(sessions_.empty() || sessions_.rbegin()->first < id);
  CORE_ASSERT(delta_id_ < id);
  if (rules_.bounds_sessions && sessions_.size() >= bounds_.sessions_max && now >= no_room_before_)
    MakeRoom(now);
  if (sessions_.size() >= bounds_.sessions_max) return false;
  Session& session = sessions_.emplace_hint(sessions_.end(), id, Session())->second;
  session.time_to_live = command.time_to_live;
  session.owner = command.owner;
  session.user = user;
  session.last_used = now;
  session.expiry = EndOf(session);
  digest_ += OwnDigest(id, session) + DigestOfOwner(id, session.owner, session.user);
  expiries_.insert(Expiry{session.expiry, id});
  MarkChanged(id, session);
  // It may make room before all others. Who has started since the last search does not know when
  // that was: it must decide nothing.
  no_room_before_ =
      std::min(no_room_before_,
               ClusterTime{now.value + static_cast<std::uint64_t>(kUnwrittenSessionSpared.ns)});
  return true;
}

bool Sessions::Close(SessionId id) {
  const auto found = sessions_.find(id);
  if (found == sessions_.end()) return false;
  End(found);
  return true;
}

bool Sessions::IsOfOtherUser(SessionId id, std::string_view user) const {
  const auto found = sessions_.find(id);
  return found != sessions_.end() && found->second.user != user;
}

void Sessions::CloseAllOf(std::string_view user) {
  for (auto session = sessions_.begin(); session != sessions_.end();) {
    const auto next = std::next(session);
    if (session->second.user == user) End(session);
    session = next;
  }
}

std::optional<CommandResult> Sessions::Admit(SessionId id, std::uint64_t sequence,
                                             std::uint64_t acknowledged, bool remembered,
                                             ClusterTime now) {
  const auto found = sessions_.find(id);
  if (found == sessions_.end()) return Reason::kUnknownSession;
  Session& session = found->second;
  digest_ -= OwnDigest(id, session);
  session.last_used = now;
  Acknowledge(id, session, acknowledged);
  digest_ += OwnDigest(id, session);
  MarkChanged(id, session);

  if (sequence <= session.acknowledged) return Reason::kAcknowledged;
  const auto saved = session.replies.find(sequence);
  if (saved != session.replies.end()) return saved->second.result;
  if (session.forgotten.count(sequence) != 0) return Reason::kReplyForgotten;
  if (!remembered) return std::nullopt;
  // Without the first of those that it waits for, a client can acknowledge none of the others,
  // whose replies would keep that one out for ever.
  const bool is_first = rules_.bounds_sessions && sequence == session.acknowledged + 1;
  if (!is_first &&
      (session.replies.size() + session.forgotten.size() >= bounds_.unacknowledged_replies_max ||
       session.reply_bytes >= bounds_.unacknowledged_reply_bytes_max)) {
    return Reason::kTooManyUnacknowledged;
  }
  return std::nullopt;
}

void Sessions::Save(SessionId id, std::uint64_t sequence, const TransactionResult& reply,
                    bool is_complete) {
  const auto found = sessions_.find(id);
  CORE_ASSERT(found != sessions_.end());
  CORE_ASSERT(sequence > found->second.acknowledged);
  // A reply that is not kept is not even copied: it may have millions of keys.
  const bool is_kept =
      !rules_.bounds_sessions || (is_complete && SizeOf(reply) <= bounds_.kept_reply_bytes_max);
  AddReply(id, found->second, sequence, is_kept ? reply : TransactionResult());
  if (!rules_.bounds_sessions) return;
  if (!is_kept) ForgetReply(id, found->second, found->second.replies.find(sequence));
  ForgetRepliesOfIdleSessions();
}

std::uint64_t Sessions::digest() const {
  for (const auto& [id, sequence] : uncounted_) {
    const auto session = sessions_.find(id);
    if (session == sessions_.end()) continue;
    const auto reply = session->second.replies.find(sequence);
    if (reply == session->second.replies.end() || reply->second.digest != 0) continue;
    reply->second.digest = DigestOfReply(id, sequence, reply->second.result);
    digest_ += reply->second.digest;
  }
  uncounted_.clear();
  return digest_;
}

bool Sessions::CanBeStored() const {
  return reply_bytes_ <= kStoredReplyBytesMax ||
         std::all_of(sessions_.begin(), sessions_.end(), [](const auto& each) {
           return each.second.reply_bytes <= kStoredReplyBytesMax;
         });
}

std::vector<SessionRow> Sessions::Rows() const {
  std::vector<SessionRow> rows;
  rows.reserve(sessions_.size());
  for (const auto& [id, session] : sessions_) rows.push_back(RowOf(id, session));
  return rows;
}

std::vector<SessionInfo> Sessions::List(ClusterTime now) const {
  std::vector<SessionInfo> list;
  list.reserve(sessions_.size());
  for (const auto& [id, session] : sessions_) {
    list.push_back({.id = id,
                    .owner = session.owner,
                    .time_to_live = session.time_to_live,
                    .idle = {static_cast<std::int64_t>(now.value - session.last_used.value)},
                    .replies = session.replies.size(),
                    .reply_bytes = session.reply_bytes});
  }
  return list;
}

void Sessions::TakeDelta(SessionId last_id, Delta& delta) {
  std::sort(removed_.begin(), removed_.end());
  for (const SessionId id : std::exchange(removed_, {})) {
    delta.removed.push_back(RowIdOf(Table::kSessions, id.value));
  }

  std::sort(changed_.begin(), changed_.end());
  for (const SessionId id : std::exchange(changed_, {})) {
    const auto found = sessions_.find(id);
    if (found == sessions_.end()) continue;
    found->second.changed = false;
    std::vector<Row>& rows = id <= delta_id_ ? delta.changed : delta.added;
    rows.push_back(ToRow(RowOf(id, found->second)));
  }
  delta_id_ = last_id;
}

// A time to live that is not positive ends the session at the next entry.
ClusterTime Sessions::EndOf(const Session& session) {
  const std::uint64_t last_used = session.last_used.value;
  const std::uint64_t left = std::numeric_limits<std::uint64_t>::max() - last_used;
  const auto time_to_live =
      static_cast<std::uint64_t>(std::max<std::int64_t>(session.time_to_live.ns, 0));
  return ClusterTime{last_used + std::min(time_to_live, left)};
}

std::uint64_t Sessions::OwnDigest(SessionId id, const Session& session) {
  return DigestOfSession(id, session.time_to_live, session.last_used, session.acknowledged);
}

SessionRow Sessions::RowOf(SessionId id, const Session& session) {
  SessionRow row;
  row.id = id;
  row.time_to_live = session.time_to_live;
  row.last_used = session.last_used;
  row.acknowledged = session.acknowledged;
  row.forgotten = session.forgotten;
  row.owner = session.owner;
  row.user = session.user;
  for (const auto& [sequence, reply] : session.replies) {
    row.replies.emplace_hint(row.replies.end(), sequence, reply.result);
  }
  return row;
}

void Sessions::Acknowledge(SessionId id, Session& session, std::uint64_t acknowledged) {
  if (acknowledged <= session.acknowledged) return;
  session.acknowledged = acknowledged;
  const auto kept = session.replies.upper_bound(acknowledged);
  while (session.replies.begin() != kept) DropReply(session, session.replies.begin());
  while (!session.forgotten.empty() && *session.forgotten.begin() <= acknowledged) {
    digest_ -= DigestOfForgotten(id, *session.forgotten.begin());
    session.forgotten.erase(session.forgotten.begin());
  }
}

void Sessions::AddReply(SessionId id, Session& session, std::uint64_t sequence,
                        TransactionResult reply) {
  SavedReply saved;
  saved.bytes = SizeOf(reply);
  saved.result = std::move(reply);
  if (uncounted_.size() == kUncountedMax) digest();
  uncounted_.emplace_back(id, sequence);
  session.reply_bytes += saved.bytes;
  reply_bytes_ += saved.bytes;
  const std::size_t before = session.replies.size();
  session.replies.emplace_hint(session.replies.end(), sequence, std::move(saved));
  CORE_ASSERT(session.replies.size() == before + 1);
}

void Sessions::DropReply(Session& session, std::map<std::uint64_t, SavedReply>::iterator reply) {
  digest_ -= reply->second.digest;
  session.reply_bytes -= reply->second.bytes;
  reply_bytes_ -= reply->second.bytes;
  session.replies.erase(reply);
}

void Sessions::ForgetReply(SessionId id, Session& session,
                           std::map<std::uint64_t, SavedReply>::iterator reply) {
  const std::uint64_t sequence = reply->first;
  DropReply(session, reply);
  session.forgotten.insert(sequence);
  digest_ += DigestOfForgotten(id, sequence);
  MarkChanged(id, session);
}

// Forgets more than it must, so that it has to walk over all sessions once for many replies.
void Sessions::ForgetRepliesOfIdleSessions() {
  if (reply_bytes_ <= bounds_.kept_replies_bytes_max) return;
  std::vector<std::pair<ClusterTime, SessionId>> by_use;
  for (const auto& [id, session] : sessions_) {
    if (!session.replies.empty()) by_use.emplace_back(session.last_used, id);
  }
  std::sort(by_use.begin(), by_use.end());
  for (const auto& [last_used, id] : by_use) {
    if (reply_bytes_ <= bounds_.kept_replies_bytes_max / 4 * 3) return;
    Session& session = sessions_.find(id)->second;
    while (!session.replies.empty()) ForgetReply(id, session, session.replies.begin());
  }
}

void Sessions::MakeRoom(ClusterTime now) {
  struct Candidate {
    bool has_written = false;
    ClusterTime last_used;
    SessionId id;
    auto operator<=>(const Candidate&) const = default;
  };
  std::vector<Candidate> candidates;
  no_room_before_ = ClusterTime{std::numeric_limits<std::uint64_t>::max()};
  for (const auto& [id, session] : sessions_) {
    const bool has_written =
        session.acknowledged > 0 || !session.replies.empty() || !session.forgotten.empty();
    const Duration spared = has_written ? kIdleSessionSpared : kUnwrittenSessionSpared;
    const ClusterTime until = {session.last_used.value + static_cast<std::uint64_t>(spared.ns)};
    no_room_before_ = std::min(no_room_before_, until);
    if (until <= now) candidates.push_back({has_written, session.last_used, id});
  }
  std::sort(candidates.begin(), candidates.end());
  const std::size_t at_once = bounds_.sessions_max * kSessionsEndedAtOnce / kSessionsMax;
  candidates.resize(std::min(candidates.size(), std::max<std::size_t>(at_once, 1)));
  for (const Candidate& candidate : candidates) End(sessions_.find(candidate.id));
}

Sessions::Expiry Sessions::UpdateFirstExpiry() {
  auto node = expiries_.extract(expiries_.begin());
  const auto session = sessions_.find(node.value().id);
  CORE_ASSERT(session != sessions_.end());
  session->second.expiry = EndOf(session->second);
  node.value().at = session->second.expiry;
  const Expiry updated = node.value();
  expiries_.insert(std::move(node));
  return updated;
}

void Sessions::MarkChanged(SessionId id, Session& session) {
  if (session.changed) return;
  session.changed = true;
  changed_.push_back(id);
}

void Sessions::End(std::map<SessionId, Session>::iterator session) {
  const auto& [id, ended] = *session;
  digest_ -= OwnDigest(id, ended) + DigestOfOwner(id, ended.owner, ended.user);
  for (const auto& [sequence, reply] : ended.replies) digest_ -= reply.digest;
  for (const std::uint64_t sequence : ended.forgotten) digest_ -= DigestOfForgotten(id, sequence);
  reply_bytes_ -= ended.reply_bytes;
  expiries_.erase(Expiry{ended.expiry, id});
  if (id <= delta_id_) removed_.push_back(id);
  sessions_.erase(session);
}

}  // namespace lockstep::kv
