// Who watches which keys, and how far each has come.
//
// A watch is a place in the history of keys, and no queue. Those that were told all there is are found by
// the keys that change; the others read on in the history, a little with each input, when their client
// has room. So a slow client costs no memory, and nobody waits for it. Both happen in slices.

#ifndef LOCKSTEP_CORE_REPLICA_WATCHES_H_
#define LOCKSTEP_CORE_REPLICA_WATCHES_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "core/kv/machine/machine.h"
#include "core/kv/mvcc/range_index.h"
#include "core/kv/mvcc/task.h"
#include "core/replica/slice.h"
#include "core/replica/value_loads.h"
#include "core/types.h"
#include "core/watch.h"

namespace lockstep {

class Watches {
 public:
  // A watch that asks for progress notifications gets one after `progress_interval` without an event,
  // and within a second when compaction passes the revision that it would resume from.
  // `loads` must outlive this.
  Watches(Duration progress_interval, const WatchLimits& limits,
          const kv::Work::Limits& work_limits, ValueLoads* loads);
  Watches(const Watches&) = delete;
  Watches& operator=(const Watches&) = delete;
  ~Watches();

  // A stream begins with its first request.
  void Request(WatchStreamId stream, const WatchRequest& request, const kv::Machine& machine,
               Instant now);
  // Keeps a request until Release(): a watch must not start from a state that may be outdated.
  void Hold(WatchStreamId stream, const WatchRequest& request);
  void Release(const kv::Machine& machine, Instant now);
  // The client has answers with so many bytes, and can take as many more.
  void Taken(WatchStreamId stream, std::uint64_t bytes);
  void End(WatchStreamId stream);

  // Tells what has happened. To be called after each input, and after each entry that changes permissions.
  void Proceed(const kv::Machine& machine, Instant now);
  // Whether the events of applied entries are still being handed to the watches. No entry may be applied meanwhile.
  bool is_fanning_out() const { return fan_out_ != nullptr; }
  kv::Effort RenewSlices();
  // `machine` took the place of another: a snapshot was installed.
  void Installed(const kv::Machine& machine);

  // The first revision of a watch that is behind only because it waits for values. Compaction must wait for it, and
  // so must writes that get too far ahead of it: its client is not slow.
  std::optional<Revision> AwaitedRevision() const;

  // When Proceed() has something to do without an input. At once if watches have more to read.
  Instant next_deadline() const;

  std::vector<WatchResponse> TakeResponses() { return std::exchange(answers_, {}); }
  std::size_t size() const { return watches_.size(); }
  std::size_t stream_count() const { return streams_.size() + held_.size(); }

 private:
  struct Stream;
  struct Watch {
    std::uint64_t number = 0;  // unique here
    Stream* stream = nullptr;
    WatchId id = 0;
    CreateWatch asked;
    enum class State : std::uint8_t {
      kLive,      // was told everything up to told_
      kBehind,    // has more to read, from `next` on
      kForgotten  // the history it needs is compacted
    } state = State::kLive;
    Revision next;     // no change before this one is told
    Revision resumes;  // the revision that its client would resume from
    Instant told_at;   // something of it was said
  };
  struct Stream {
    WatchStreamId id;
    std::map<WatchId, Watch*> watches;
    WatchId next_id = 0;
    std::uint64_t large_bytes = 0;        // its part of large_bytes_
    std::uint64_t progress_requests = 0;  // that wait for the end of a fan-out
    std::uint64_t on_the_way = 0;         // bytes that the client does not have yet
    std::vector<std::uint64_t> waiting;  // watches that have more to read, once the client has room
  };
  struct News;
  struct Job;

  void Create(Stream& stream, const CreateWatch& request, const kv::Machine& machine, Instant now);
  void Cancel(Stream& stream, WatchId id);
  void CancelDenied(const kv::Machine& machine);
  void Erase(Watch& watch);
  void TellProgress(Stream& stream, Revision revision);

  void ReleaseLarge(Stream& stream);
  void AddToIndex(Watch& watch);
  void RemoveFromIndex(Watch& watch);
  void FallBehind(Watch& watch, Revision next);

  // False if it is not complete.
  bool FanOut(const kv::Machine& machine, Instant now);
  kv::Task<> TellLive(const kv::History& history, Job& job);
  void Tell(Watch& watch, News& news, const Job& job);
  void ReadOn(const kv::Machine& machine, Instant now);
  // Takes the next watch that can read on out of the queue; null if there is none.
  Watch* NextBehind();
  // Of the changes from `watch.next` on, those for one response, in whole revisions. Sets `job.next`.
  kv::Task<> Collect(const Watch& watch, const kv::History& history, Job& job,
                     std::vector<const kv::Version*>* changes) const;
  kv::Task<> ReadOn(Watch& watch, const kv::Machine& machine, Job& job);
  // The watch that is reading on starts over.
  void AbandonReading();
  void Forget(Watch& watch, Revision revision, Revision compacted);
  void TellOfSilence(Instant now);

  void Say(Stream& stream, decltype(WatchResponse::said) said, std::uint64_t payload = 0);

  Duration progress_interval_;
  WatchLimits limits_;
  kv::Work::Limits work_limits_;
  ValueLoads* loads_;
  Slice live_slice_;
  Slice behind_slice_;
  std::unique_ptr<Job> fan_out_;
  std::unique_ptr<Job> reading_;  // of one watch that is behind
  std::vector<WatchStreamId> awaiting_progress_;
  std::uint64_t large_bytes_ = 0;               // see WatchLimits::large_bytes_max
  std::vector<std::uint64_t> awaiting_memory_;  // watches that are behind, and wait for it to fall
  std::set<std::uint64_t> awaiting_values_;     // by number
  std::map<WatchStreamId, Stream> streams_;
  std::map<WatchStreamId, std::vector<WatchRequest>> held_;
  std::map<std::uint64_t, std::unique_ptr<Watch>> watches_;  // by number
  std::uint64_t last_number_ = 0;

  // The live ones, by their keys.
  std::map<std::pair<std::string, std::uint64_t>, Watch*, std::less<>> by_key_;
  kv::RangeIndex<Watch> by_range_;
  Revision told_;  // to all live ones

  // Without a history, what a change replaces is gone at once: nobody is told anything, and all watches
  // are behind.
  bool keeps_history_ = false;
  std::deque<std::uint64_t> behind_;  // that can read on, in turn
  Instant next_progress_ = Instant::Never();
  Instant progress_not_before_;
  Revision compacted_;
  kv::AuthRow auth_;  // by which all watches were judged
  std::vector<WatchResponse> answers_;
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_REPLICA_WATCHES_H_
