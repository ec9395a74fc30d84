// Client sessions (dissertation §6.3): the replies of commands that were applied, kept so that a
// command which arrives twice is executed once and answered alike.
//
// A session's id is the index of the entry that opened it. It ends once its time to live has passed
// since its last command, counted in cluster time: every replica ends it at the same entry. A
// command that is answered from memory, or refused, counts as use too. A session that is not there
// is an error and is never made up: its client may have had effects that nobody remembers.

#ifndef LOCKSTEP_CORE_KV_MACHINE_SESSIONS_H_
#define LOCKSTEP_CORE_KV_MACHINE_SESSIONS_H_

#include <compare>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/kv/bounds.h"
#include "core/kv/migrate/rules.h"
#include "core/kv/rows.h"
#include "core/kv/types.h"

namespace lockstep::kv {

// A session is stored in one row. Without Rules::bounds_sessions its replies can be larger than a row may be
// (SQLite: 1,000,000,000 bytes): it cannot be stored until they are acknowledged or forgotten.
inline constexpr std::uint64_t kStoredReplyBytesMax = 900'000'000;

class Sessions {
 public:
  // No sessions.
  Sessions() = default;
  Sessions(Sessions&&) = default;
  Sessions& operator=(Sessions&&) = default;
  Sessions(const Sessions&) = delete;
  Sessions& operator=(const Sessions&) = delete;

  // Resumes from all sessions of a state with this summary, by id, rising. Nullopt, with `error`
  // saying why, if they cannot be that. `rules` are those of the state.
  static std::optional<Sessions> FromRows(const Summary& summary, const Rules& rules,
                                          std::vector<SessionRow> rows, std::string* error);

  void SetBounds(const Bounds& bounds) { bounds_ = bounds; }

  // Goes by other rules from now on, and forgets what they do not keep.
  void SetRules(const Rules& rules);

  // Ends every session whose time has come at `now`.
  void EndExpired(ClusterTime now);

  // The earliest time at which a session ends if it is not used before. Nullopt without sessions.
  std::optional<ClusterTime> NextExpiry();

  // False if there are too many, and none makes room. REQUIRES: id is greater than that of any
  // session before it.
  bool Open(SessionId id, const OpenSession& command, ClusterTime now, std::string_view user = {});

  // False if there is no such session.
  bool Close(SessionId id);

  // By SessionRow::user.
  bool IsOfOtherUser(SessionId id, std::string_view user) const;
  void CloseAllOf(std::string_view user);

  // What a command of a session is answered without being executed: its saved reply or an error.
  // Nullopt: it is to be executed, and its reply to be saved if `remembered`. Drops the replies
  // that the command acknowledges; an acknowledgement is never taken back by a smaller one.
  // REQUIRES: EndExpired(now) was called.
  std::optional<CommandResult> Admit(SessionId id, std::uint64_t sequence,
                                     std::uint64_t acknowledged, bool remembered, ClusterTime now);

  // REQUIRES: the last call was an Admit() of this command, which returned nullopt.
  // A reply may be incomplete only if it would exceed kept_reply_bytes_max().
  void Save(SessionId id, std::uint64_t sequence, const TransactionResult& reply,
            bool is_complete = true);
  std::uint64_t kept_reply_bytes_max() const {
    return rules_.bounds_sessions ? bounds_.kept_reply_bytes_max : UINT64_MAX;
  }
  std::uint64_t reply_bytes() const { return reply_bytes_; }

  // Whether each session fits a row. With Rules::bounds_sessions they do.
  bool CanBeStored() const;

  // All sessions, by id, rising.
  std::vector<SessionRow> Rows() const;
  std::vector<SessionInfo> List(ClusterTime now) const;

  // Appends what happened to sessions since the last call, or since construction.
  // `last_id` is at least the id of any session opened so far.
  void TakeDelta(SessionId last_id, Delta& delta);

  std::uint64_t digest() const;  // sum of DigestOf() over all rows
  std::size_t size() const { return sessions_.size(); }

 private:
  struct SavedReply {
    TransactionResult result;
    std::uint64_t bytes = 0;
    // 0 until digest() has counted it. Most replies are acknowledged before, and never hashed.
    mutable std::uint64_t digest = 0;
  };
  struct Session {
    Duration time_to_live;
    std::string owner;
    std::string user;
    ClusterTime last_used;
    std::uint64_t acknowledged = 0;
    std::map<std::uint64_t, SavedReply> replies;  // by sequence, all above `acknowledged`
    std::set<std::uint64_t> forgotten;            // the same, of those that are kept no more
    std::uint64_t reply_bytes = 0;
    ClusterTime expiry;    // Expiry::at
    bool changed = false;  // since the last delta; its id is in changed_ then
  };
  // A session that may end at `at`, but not before: using a session does not move it here.
  struct Expiry {
    ClusterTime at;
    SessionId id;
    friend auto operator<=>(const Expiry&, const Expiry&) = default;
  };

  static ClusterTime EndOf(const Session& session);
  static std::uint64_t OwnDigest(SessionId id, const Session& session);
  static SessionRow RowOf(SessionId id, const Session& session);
  void Acknowledge(SessionId id, Session& session, std::uint64_t acknowledged);
  void AddReply(SessionId id, Session& session, std::uint64_t sequence, TransactionResult reply);
  void DropReply(Session& session, std::map<std::uint64_t, SavedReply>::iterator reply);
  // What stays of a reply is that there was one.
  void ForgetReply(SessionId id, Session& session,
                   std::map<std::uint64_t, SavedReply>::iterator reply);
  // Both only with Rules::bounds_sessions.
  void MakeRoom(ClusterTime now);
  void ForgetRepliesOfIdleSessions();
  // Moves the first expiry to when its session ends as things stand, and returns it.
  Expiry UpdateFirstExpiry();
  void MarkChanged(SessionId id, Session& session);
  void End(std::map<SessionId, Session>::iterator session);

  Rules rules_;
  Bounds bounds_;
  std::map<SessionId, Session> sessions_;
  std::set<Expiry> expiries_;         // one for each session
  mutable std::uint64_t digest_ = 0;  // of what is counted: all but some replies
  // The replies that were saved since digest() counted; some may be gone.
  mutable std::vector<std::pair<SessionId, std::uint64_t>> uncounted_;
  std::uint64_t reply_bytes_ = 0;  // of all sessions
  ClusterTime no_room_before_;     // none makes room earlier: spares a walk over all sessions
  // Sessions up to this id are stored by earlier deltas.
  SessionId delta_id_;
  std::vector<SessionId> changed_;  // each once; some may have ended since
  std::vector<SessionId> removed_;  // stored ones that ended; each once
};

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_MACHINE_SESSIONS_H_
