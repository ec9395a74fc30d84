// Compares an external program's traffic with the committed data, and finds patterns that usually are bugs of that
// program. They are only hints, since its intent is unknown. docs/simulator/serve.md has the rules.

#ifndef LOCKSTEP_SIM_PROGRAM_HINTS_H_
#define LOCKSTEP_SIM_PROGRAM_HINTS_H_

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "net/transport.h"
#include "sim/base/scheduler.h"
#include "sim/base/violation.h"
#include "sim/check/model/model_store.h"
#include "sim/history/history.h"
#include "sim/program/clients.h"
#include "sim/program/request_info.h"

namespace lockstep::sim {

// Stands between a key and a revision in hints and notes. Shrinking looks for it.
inline constexpr char kExpiredWithLease[] = " expired with its lease at revision ";

inline constexpr std::size_t kHintsMax = 10;

struct Hint {
  std::string text;  // one line
  std::vector<Evidence> evidence;
  bool is_ambiguous = false;  // a correct program may do the same
};

struct Findings {
  std::vector<Hint> hints;
  // A correct program can cause these too, for example by ending before it has recovered.
  std::vector<Hint> hints_after_failure;
  // Events that a correct program survives. They too are reported only after a failure.
  std::vector<Hint> notes;
};

// In all classes, `call` is a call's number in the trace, and `store` is the committed data. All arguments of the
// constructors must outlive them.

// Finds writes that took effect twice, and clients that outlasted their lock.
class WriteHints {
 public:
  WriteHints(const ModelStore& store, const Scheduler& scheduler, const ProgramClients& clients)
      : store_(store), scheduler_(scheduler), clients_(clients) {}

  void Sent(std::uint64_t call, std::uint64_t connection, const RequestInfo& request);
  void Received(std::uint64_t call, const std::string& response);
  void Ended(std::uint64_t call, history::Outcome outcome);
  void AddTo(Findings* findings) const;

 private:
  // Also a lease grant, since that shows that a client has noticed the loss of its lock.
  struct Write {
    std::uint64_t connection = 0;
    RequestInfo request;
    SimTime sent;
    Revision sent_revision;  // the store's revision at that time
    SimTime ended = SimTime::Never();
    bool is_unknown = false;
    Revision revision = {};  // from the response; 0 unless it succeeded
  };
  using Writes = std::map<std::uint64_t, Write>;  // by call

  std::uint64_t ClientOf(const Write& write) const { return clients_.ClientOf(write.connection); }

  // Returns the change that a write with an unknown outcome has made, or null.
  const ModelStore::Change* EffectOf(const Write& write, const std::set<Revision>& claimed) const;
  // Whether a later attempt of `write`, whose outcome is unknown too, may have made `change`.
  bool HasLaterAttempt(Writes::const_iterator write, const ModelStore::Change& change) const;
  // Describes the harm if `retry` repeats the write that made `first`. Otherwise returns "".
  std::string DescribeRepeat(const ModelStore::Change& first, const Write& retry) const;
  std::optional<Hint> FindRepeat(Writes::const_iterator write,
                                 const std::set<Revision>& claimed) const;
  // Adds the last write that took effect despite an error, and the last key that expired.
  void AddNotesTo(const std::set<Revision>& claimed, std::vector<Hint>* notes) const;
  // Returns the revision at which the key of a successful put vanished, if its lease has expired. Otherwise returns 0.
  Revision ExpiryOf(const Write& put) const;
  std::optional<Hint> FindUnfencedWrite(Writes::const_iterator lock,
                                        const std::set<Revision>& claimed) const;
  std::optional<Hint> FindLostLock(Writes::const_iterator lock) const;
  // Whether `other` has acquired the same lock with another lease, and held it after the revision `lost`.
  bool TakesOver(const Write& other, const Write& lock, Revision lost) const;
  // Whether another client has acquired the lock since its holder lost it.
  bool WasTakenOver(const Write& lock) const;

  const ModelStore& store_;
  const Scheduler& scheduler_;
  const ProgramClients& clients_;
  Writes writes_;
  std::map<std::uint64_t, std::uint64_t> value_counts_;  // of successful puts, by fingerprint
  std::map<std::int64_t, Revision> revoked_;             // when the program asked for that
  std::map<std::int64_t, Revision> renewed_;             // likewise, the last time
};

// Finds changes that fell between a watch, or a read, and the next watch of the same range; changes that a resumed
// watch repeated; and watches that were never resumed.
class WatchHints {
 public:
  WatchHints(const ModelStore& store, const Scheduler& scheduler, const ProgramClients& clients)
      : store_(store), scheduler_(scheduler), clients_(clients) {}

  void Sent(std::uint64_t call, std::uint64_t connection, const RequestInfo& request);
  void Received(std::uint64_t call, const std::string& response);
  void Ended(std::uint64_t call, const net::CallStatus& status);
  void AddTo(Findings* findings) const;

 private:
  struct Ending {
    std::uint64_t call = 0;
    std::uint64_t connection = 0;
    Revision known;
    std::string cause;  // empty if the program has closed the watch
  };
  // A call that reads or puts keys.
  struct Access {
    std::uint64_t connection = 0;
    RequestInfo request;
    SimTime sent;
    Revision sent_revision;  // the store's revision at that time
  };
  struct Gap {
    Hint hint;
    Revision last;    // that the watch has skipped
    SimTime read_by;  // a read that is sent by then closes the gap
    // If it follows a read in a write transaction: the connections of that and of the watch. Such a read often serves
    // only the write, so the gap is ambiguous unless they are one client's.
    std::optional<std::pair<std::uint64_t, std::uint64_t>> connections = {};
  };
  enum class LastCall : std::uint8_t { kRead, kBrokenWatch, kClosedWatch };
  struct Range {
    Revision known;  // the program has seen all changes up to this
    Revision put;    // the last successful put, if the range is one key
    std::uint64_t watches = 0;
    std::uint64_t last_call = 0;  // the last read, or the last watch that has ended
    LastCall last_kind = LastCall::kRead;
    std::optional<std::uint64_t> writer;  // the connection of the last read, if that was in a write
    SimTime last_call_ended;
    std::vector<Ending> endings;  // a new watch resumes the last one
    std::optional<Gap> gap;
    std::multiset<Revision>
        broken_after;  // the last event of each broken watch that is not resumed yet
    std::optional<Hint> repeat;
  };
  struct Watch {
    Range* range = nullptr;
    std::int64_t start = 0;   // as requested
    Revision inherited = {};  // the last event of the broken watch that this resumes
    Revision received = {};   // the last event of either
  };
  struct Stream {
    std::uint64_t connection = 0;
    std::deque<std::pair<RequestInfo, SimTime>> creating;
    std::map<std::int64_t, Watch> watches;  // by watch ID
  };

  Range& RangeOf(const kv::KeyRange& keys) { return ranges_[{keys.key, keys.end}]; }
  void Responded(std::uint64_t call, const Access& access, const std::string& response);
  // Drops the gaps that a read of `keys` at `revision` closes.
  void CloseGaps(const kv::KeyRange& keys, SimTime sent, Revision revision);
  bool IsAmbiguous(const Gap& gap) const;
  Watch Created(std::uint64_t call, const RequestInfo& request, SimTime sent, Revision current);
  // Records the gap, if any, before a watch that has skipped all changes up to `before`.
  void FindGap(std::uint64_t call, const RequestInfo& request, SimTime sent, Revision before);
  // Notes a change up to `before` that the watch which ended in `loss` has not delivered, preferably a deletion.
  void NoteUndelivered(std::uint64_t call, const kv::KeyRange& keys, const Ending& loss,
                       Revision before);
  void NotCreated(std::uint64_t call, const RequestInfo& request, const std::string& cause);
  static void Notified(std::uint64_t call, Watch& watch, const std::string& key, Revision revision);
  // `cause` is empty if the program has closed the watch.
  void Closed(std::uint64_t call, const Watch& watch, const std::string& cause);
  std::optional<Hint> FindLostWatch(const kv::KeyRange& keys, const Range& range) const;
  // Returns the first change of `keys` in (after, last], or null.
  const ModelStore::Change* FirstChange(const kv::KeyRange& keys, Revision after,
                                        Revision last) const;
  // Returns the ranges that begin within `keys`, and creates that of `keys` itself.
  std::vector<Range*> RangesIn(const kv::KeyRange& keys);

  const ModelStore& store_;
  const Scheduler& scheduler_;
  const ProgramClients& clients_;
  std::map<std::pair<std::string, std::string>, Range> ranges_;
  std::map<std::uint64_t, Access> accesses_;  // by call, until its response
  std::optional<Hint> last_stale_read_;
  std::optional<Hint> last_future_watch_;
  std::optional<Hint> last_undelivered_;
  std::map<std::uint64_t, Stream> streams_;  // by call
};

// Finds clients that repeat a request which cannot succeed or never log in again, and keys that expired and were never
// put again.
class StuckHints {
 public:
  StuckHints(const ModelStore& store, const Scheduler& scheduler, const ProgramClients& clients)
      : store_(store), scheduler_(scheduler), clients_(clients) {}

  void Sent(std::uint64_t call, std::uint64_t connection, const RequestInfo& request,
            const std::string& token);
  void Received(std::uint64_t call, const std::string& response);
  void Ended(std::uint64_t call, const net::CallStatus& status);
  void AddTo(Findings* findings) const;
  // This note is the least specific one.
  void AddUnrepeatedCallTo(Findings* findings) const;

 private:
  // The latest request of a call.
  struct Pending {
    std::uint64_t connection = 0;
    RequestInfo request;
    std::string token;
    SimTime sent;
  };
  // The requests that failed for one permanent cause.
  struct Futile {
    SimTime refused;  // first
    std::uint64_t first_call = 0;
    std::uint64_t repeats = 0;
    std::uint64_t last_call = 0;
    std::uint64_t connection = 0;
    std::string method = {};
  };
  // The last keep-alive of a lease.
  struct Renewal {
    std::uint64_t call = 0;
    std::uint64_t connection = 0;
    std::string outcome = {};  // empty unless it or its stream has failed
  };
  struct ExpiredKey {
    const ModelStore::Change* deletion = nullptr;
    std::int64_t lease = 0;
    std::int64_t renewed = 0;  // that lease, or else the one that it has replaced
  };

  void CountFutile(std::uint64_t call, const std::string& cause, const std::string& token = "");
  bool IsLockKey(const std::string& key, std::int64_t lease) const;
  // Returns, by pattern, the keys whose lease expired although the program had renewed it or its predecessor, less one
  // for each key that was later created with a lease. Omits the keys of locks and elections.
  std::map<std::string, std::deque<ExpiredKey>> FindUnreplacedKeys() const;

  const ModelStore& store_;
  const Scheduler& scheduler_;
  const ProgramClients& clients_;
  std::map<std::uint64_t, Pending> pending_;                      // by call
  std::map<std::pair<std::string, std::string>, Futile> futile_;  // by cause and token
  std::map<std::int64_t, Renewal> renewals_;                      // by lease
  SimTime last_login_;
  // The last call that failed, until a request has the same method and key.
  std::optional<std::pair<RequestInfo, Hint>> unrepeated_;
  // The keys that each lease has tried to lock. For the Lock and Election services, the directory of such a key.
  std::map<std::int64_t, std::set<std::string>> locks_;
  std::set<std::int64_t> revoked_;                      // by the program
  std::set<Revision> deletions_;                        // likewise
  std::pair<Revision, Hint> last_failed_registration_;  // with the store's revision at that time
};

// Finds locks and leases that remain after the call which should have acquired, used or released them has failed.
class LeakHints {
 public:
  LeakHints(const ModelStore& store, const Scheduler& scheduler, const ProgramClients& clients)
      : store_(store), scheduler_(scheduler), clients_(clients) {}

  void Sent(std::uint64_t call, std::uint64_t connection, const RequestInfo& request);
  void Received(std::uint64_t call, const std::string& response);
  void Ended(std::uint64_t call, const net::CallStatus& status);
  void AddTo(Findings* findings) const;

 private:
  enum class Purpose : std::uint8_t { kAcquire, kPut, kRelease };
  struct Attempt {
    std::uint64_t call = 0;
    std::uint64_t connection = 0;
    std::int64_t lease = 0;
    Purpose purpose = Purpose::kPut;
    std::string method;
    std::string key;  // or the name of a lock, which begins its keys
    std::string error = {};
    SimTime failed = {};
    std::uint64_t renewals = 0;  // since then
  };

  std::optional<Hint> FindLeak(const Attempt& failure) const;

  const ModelStore& store_;
  const Scheduler& scheduler_;
  const ProgramClients& clients_;
  std::map<std::uint64_t, Attempt> attempts_;  // by call, until its end
  std::map<std::int64_t, Attempt> failures_;   // by lease, until an attempt succeeds
  std::set<std::int64_t> lock_leases_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_PROGRAM_HINTS_H_
