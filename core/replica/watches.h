// Tracks watches and the next revision of each. A watch waits while `loads` reads values that are not cached from
// state.db.
//
// A watch is a position in the MVCC history, and has no queue. As in etcd, synced watches are indexed by key, and each
// change is fanned out to them. Unsynced watches catch up from the history while their stream has capacity. So a slow
// client costs no memory and delays no other. Both kinds of work run in slices of bounded cost.

#ifndef LOCKSTEP_CORE_REPLICA_WATCHES_H_
#define LOCKSTEP_CORE_REPLICA_WATCHES_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/admission/reservations.h"
#include "core/kv/machine/machine.h"
#include "core/kv/mvcc/change_index.h"
#include "core/kv/mvcc/range_index.h"
#include "core/kv/mvcc/task.h"
#include "core/replica/value_loads.h"
#include "core/types.h"
#include "core/watch.h"

namespace lockstep {

class Watches {
 public:
  // A watch with progress notifications gets one after `progress_interval` without an event, and within a second when
  // compaction passes the revision that it would resume from. `loads` and `ledger` must outlive this.
  Watches(Duration progress_interval, const WatchLimits& limits,
          const kv::Work::Limits& work_limits, ValueLoads* loads, MemoryLedger* ledger);
  Watches(const Watches&) = delete;
  Watches& operator=(const Watches&) = delete;
  ~Watches();

  // Handles a request. The first request of a stream opens it.
  void Request(WatchStreamId stream, const WatchRequest& request, const kv::Machine& machine,
               Instant now);
  // Keeps a request until Release(): a watch must not start from a state that may be outdated.
  void Hold(WatchStreamId stream, const WatchRequest& request);
  void Release(const kv::Machine& machine, Instant now);
  // Records that `bytes` of responses were delivered, which frees that much capacity on the stream.
  void Taken(WatchStreamId stream, std::uint64_t bytes);
  void End(WatchStreamId stream);

  // Produces the responses that are due. Call it after each input, and after each entry that changes permissions.
  void Proceed(const kv::Machine& machine, Instant now);
  // Returns true while a fan-out, or a check of permissions, is paused. No entry may be applied meanwhile.
  bool is_fanning_out() const { return fan_out_ != nullptr || recheck_.has_value(); }
  // Starts the next slices, and returns the work done in the last ones.
  kv::Effort RenewSlices();
  // Must be called after the machine was replaced or unloaded.
  void Installed(const kv::Machine& machine);

  // Returns the lowest next revision of the watches that are unsynced only because they wait for values. Their clients
  // are not slow, so compaction waits for them, and so do writes that get too far ahead.
  std::optional<Revision> AwaitedRevision() const;

  // Returns when Proceed() next has work without an input: immediately if a watch can catch up.
  Instant next_deadline() const;

  std::vector<WatchResponse> TakeResponses();
  // Whether a watch waits only because other streams have not delivered their large responses.
  bool has_starved_watch() const;
  std::size_t size() const { return watches_.size(); }
  std::uint64_t CountOf(std::string_view user) const;
  std::size_t unsynced_count() const { return watches_.size() - synced_count_; }
  // The memory of the watches and of their index of the history, without their events.
  std::uint64_t bytes() const { return bytes_ + change_index_.bytes(); }
  std::size_t stream_count() const;

 private:
  struct EventBatch;
  struct Stream;
  struct Watch {
    std::uint64_t number = 0;  // unique across streams
    Stream* stream = nullptr;
    WatchId id = 0;
    CreateWatch request;
    enum class State : std::uint8_t {
      kSynced,     // has sent all events up to synced_revision_
      kUnsynced,   // must read the history from `next` on
      kCompacted,  // the history it needs is compacted
      kErased      // a paused fan-out may still point to it
    } state = State::kSynced;
    Revision next;             // the first revision that is left to send
    Revision resume_revision;  // where the client would resume
    Instant last_response_at;
    RequestId ticket;             // in queue_, for its next response; 0: none
    EventBatch* batch = nullptr;  // its events in the fan-out in progress
  };
  struct Stream {
    WatchStreamId id;
    std::map<WatchId, Watch*> watches;
    WatchId next_id = 0;
    MemoryHold memory;                 // of the unread events that have no ticket
    std::vector<RequestId> tickets;    // of the others
    std::uint64_t ticketed_bytes = 0;  // unread, up to the end of the last response with a ticket
    std::uint64_t progress_requests = 0;  // deferred until the fan-out ends
    std::uint64_t unread_bytes = 0;       // sent, but not yet delivered
    std::vector<std::uint64_t> waiting;   // unsynced watches that wait for capacity
  };
  struct Job;
  // What decides whether a watch may exist.
  struct Access {
    kv::AuthRow auth;
    kv::ClusterMode mode = kv::ClusterMode::kActive;
    friend bool operator==(const Access&, const Access&) = default;
  };
  // A walk through by_user_ that cancels the watches which are no longer permitted.
  struct Recheck {
    // It skips the users who have lost nothing after this auth revision. Nullopt: it skips none.
    std::optional<std::uint64_t> since = {};
    std::pair<std::string, std::uint64_t> next = {};
  };

  void Create(Stream& stream, const CreateWatch& request, const kv::Machine& machine, Instant now);
  void Cancel(Stream& stream, WatchId id);
  void BeginRecheckIfDue(const kv::Machine& machine);
  // Returns false if the recheck has paused.
  bool CancelDenied(const kv::Machine& machine);
  void Erase(Watch& watch);
  void SendProgressIfSynced(Stream& stream, Revision revision);

  // While events take more than their minimum of memory, a stream may have only about this much. Paused clients then
  // hold little more than their position.
  std::uint64_t ScarceBytesMax() const { return limits_.event_bytes_max / 64 + 1; }
  bool IsFull(const Stream& stream) const {
    return stream.unread_bytes >= limits_.unread_bytes_max ||
           (stream.memory.bytes() >= ScarceBytesMax() &&
            ledger_.IsBorrowing(MemoryAccount::kEvents)) ||
           (!stream.tickets.empty() && ledger_.has_limit());
  }
  // The memory that events may take without a ticket.
  std::uint64_t AvailableMemory() const;
  // Reserves the memory of the job's response. Returns false if the watch must wait for it.
  bool Reserve(Watch& watch, Job& job);
  void ReleaseTicket(Watch& watch);
  void ReleaseTickets(Stream& stream);
  // Resumes the watches that have got their memory.
  void AdmitWaiting();
  void AddToIndex(Watch& watch);
  void RemoveFromIndex(Watch& watch);
  void MarkUnsynced(Watch& watch, Revision next);

  // Returns false if the fan-out has paused.
  bool FanOut(const kv::Machine& machine, Instant now);
  kv::Task<> NotifySynced(const kv::History& history, Job& job);
  void SendEvents(Watch& watch, EventBatch& batch, const Job& job);
  void CatchUp(const kv::Machine& machine, Instant now);
  // Dequeues the next unsynced watch whose stream has capacity. Returns null if there is none.
  Watch* NextUnsynced();
  // Collects the changes for one response, in whole revisions from `watch.next` on. Sets `job.next`.
  kv::Task<> Collect(const Watch& watch, const kv::History& history, Job& job,
                     std::vector<const kv::Version*>* changes);
  kv::Task<> CatchUp(Watch& watch, const kv::Machine& machine, Job& job);
  // Cancels the catch-up in progress, and requeues its watch.
  void AbortCatchUp();
  void CancelCompacted(Watch& watch, Revision revision, Revision compacted);
  // Cancels all watches as compacted, so that their clients read the keys again.
  void CancelAll(const kv::Machine& machine);
  void SendPeriodicProgress(Instant now);

  // `event_bytes` is the size of the events in `body`. With a fixed overhead, it uses stream capacity until Taken().
  void Send(Stream& stream, decltype(WatchResponse::said) body, std::uint64_t event_bytes = 0);

  Duration progress_interval_;
  WatchLimits limits_;
  kv::Work::Limits work_limits_;
  ValueLoads* loads_;
  MemoryLedger& ledger_;
  Reservations queue_;
  Slice synced_slice_;
  Slice unsynced_slice_;
  std::unique_ptr<Job> fan_out_;
  std::unique_ptr<Job> catch_up_;  // serves one unsynced watch
  std::vector<WatchStreamId> awaiting_progress_;
  RequestId last_ticket_;
  std::map<RequestId, std::uint64_t> awaiting_memory_;  // the watch of each queued ticket
  std::set<std::uint64_t> awaiting_values_;             // by number
  std::map<WatchStreamId, Stream> streams_;
  std::map<WatchStreamId, std::vector<WatchRequest>> held_;
  std::map<std::uint64_t, std::unique_ptr<Watch>> watches_;  // by number
  std::map<std::pair<std::string_view, std::uint64_t>, Watch*>
      by_user_;                                               // their requests hold the names
  std::map<std::string, std::uint64_t, std::less<>> counts_;  // by user
  std::uint64_t last_number_ = 0;
  std::uint64_t bytes_ = 0;

  // The synced watches, by key and by range. Their requests hold the keys.
  std::map<std::pair<std::string_view, std::uint64_t>, Watch*> by_key_;
  kv::RangeIndex<Watch> by_range_;
  std::size_t synced_count_ = 0;
  Revision synced_revision_;  // all synced watches have sent the events up to here

  std::deque<std::uint64_t> unsynced_;  // watches that can catch up, round-robin
  kv::ChangeIndex change_index_;        // shared by their searches
  Instant next_progress_ = Instant::Never();
  Instant progress_not_before_;
  Revision compacted_;
  bool is_active_ = true;  // the cluster, at the last Proceed()
  std::optional<Access> checked_ =
      Access();  // when the last recheck began; nullopt if it was abandoned
  std::optional<Recheck> recheck_;
  std::vector<WatchResponse> responses_;
  // The WatchCreated in responses_ whose watches start in the past.
  struct Creation {
    std::size_t response = 0;
    std::uint64_t watch = 0;
    Revision start;
  };
  std::vector<Creation> creations_;
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_REPLICA_WATCHES_H_
