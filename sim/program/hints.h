// Compares an external program's traffic with the committed data, and finds patterns that usually are bugs of that
// program. They are only hints, since its intent is unknown. docs/simulator/serve.md has the rules.
// A note is an event that a correct program survives, and so is reported only after a failure.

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

#include "sim/base/scheduler.h"
#include "sim/base/violation.h"
#include "sim/check/model/model_store.h"
#include "sim/history/history.h"
#include "sim/program/request_info.h"

namespace lockstep::sim {

inline constexpr std::size_t kHintsMax = 10;

struct Hint {
  std::string text;  // one line
  std::vector<Evidence> evidence;
};

// In both classes, `call` is a call's number in the trace, and `store` is the committed data. All arguments of the
// constructors must outlive them.

// Finds writes that took effect twice, and writes that outlasted a lock.
class WriteHints {
 public:
  WriteHints(const ModelStore& store, const Scheduler& scheduler)
      : store_(store), scheduler_(scheduler) {}

  void Sent(std::uint64_t call, std::uint64_t connection, std::string_view method,
            const RequestInfo& request);
  void Received(std::uint64_t call, std::uint64_t connection, std::string_view method,
                const std::string& response);
  void Ended(std::uint64_t call, history::Outcome outcome);

  // Whether the client behind `connection` is known to use `lease`.
  bool UsesLease(std::uint64_t connection, LeaseId lease) const;
  void AddTo(std::vector<Hint>* hints, std::vector<Hint>* notes) const;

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

  // Connections that name the same lease belong to one client, which one of them represents.
  void Link(std::uint64_t connection, std::int64_t lease);
  std::uint64_t Representative(std::uint64_t connection) const;
  // Connections with only one request all count as client 0.
  std::uint64_t ClientOf(const Write& write) const;

  // Returns the change that a write with an unknown outcome has made, or null.
  const ModelStore::Change* EffectOf(const Write& write, const std::set<Revision>& claimed) const;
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

  const ModelStore& store_;
  const Scheduler& scheduler_;
  Writes writes_;
  std::map<std::uint64_t, std::uint64_t> value_counts_;  // of successful puts, by fingerprint
  std::map<std::uint64_t, std::uint64_t> requests_;      // their number, by connection
  std::map<std::uint64_t, std::uint64_t> parents_;       // a union-find forest of connections
  std::map<std::int64_t, std::uint64_t> lease_users_;    // the first connection that named each
  std::map<std::int64_t, Revision> revoked_;             // when the program asked for that
};

// Finds changes that fell between a broken watch, or a read, and the next watch of the same range.
class WatchHints {
 public:
  WatchHints(const ModelStore& store, const Scheduler& scheduler)
      : store_(store), scheduler_(scheduler) {}

  void Sent(std::uint64_t call, const RequestInfo& request);
  void Received(std::uint64_t call, const std::string& response);
  void Ended(std::uint64_t call, bool is_broken);
  void AddTo(std::vector<Hint>* hints, std::vector<Hint>* notes) const;

 private:
  struct Range {
    Revision known;  // the program has seen all changes up to this
    std::uint64_t watches = 0;
    std::uint64_t last_call = 0;  // the last read, or the last broken watch
    bool is_broken = false;
    SimTime continues_until;  // a later watch is unrelated to that call
    // Dropped if a read follows before `gap_read_by`.
    std::optional<Hint> gap;
    SimTime gap_read_by;
  };
  struct Stream {
    std::deque<std::pair<RequestInfo, SimTime>> creating;
    std::map<std::int64_t, Range*> watches;  // by watch ID
  };

  Range& RangeOf(const kv::KeyRange& keys) { return ranges_[{keys.key, keys.end}]; }
  Range& Created(std::uint64_t call, const RequestInfo& request, SimTime sent, Revision current);
  void Closed(std::uint64_t call, Range& range, bool is_broken) const;
  // Returns the first change of `keys` in (after, last], or null.
  const ModelStore::Change* FirstChange(const kv::KeyRange& keys, Revision after,
                                        Revision last) const;
  // Returns the ranges that begin within `keys`, and creates that of `keys` itself.
  std::vector<Range*> RangesIn(const kv::KeyRange& keys);

  const ModelStore& store_;
  const Scheduler& scheduler_;
  std::map<std::pair<std::string, std::string>, Range> ranges_;
  std::map<std::uint64_t, std::pair<RequestInfo, Revision>>
      reads_;  // by call, with the revision at its start
  std::optional<Hint> last_stale_read_;
  std::map<std::uint64_t, Stream> streams_;  // by call
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_PROGRAM_HINTS_H_
