#include "core/replica/waiting_reads.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "absl/container/inlined_vector.h"
#include "core/kv/codec.h"
#include "core/kv/command/payload.h"
#include "core/kv/mvcc/needed_values.h"
#include "core/kv/mvcc/task.h"
#include "core/replica/read_execution.h"

namespace lockstep {
namespace {

void RefuseWithoutLeader(RequestId id, NodeId leader, Requests& requests) {
  const AwaitsRead& awaited = *requests.FindRead(id);
  const Read* const read =
      awaited.resumes ? std::get_if<Read>(&awaited.resumes->body) : &awaited.read;
  Refusal refusal = NotLeaderRefusal(leader);
  if (read != nullptr && read->consistency == Consistency::kSerializable) {
    refusal.text = kStateUnconfirmed;
    refusal.reason = Reason::kStateUnconfirmed;
  } else {
    refusal.text += ", and the leader has changed or does not respond";
  }
  requests.Respond(id, std::move(refusal));
}

// At most this many long reads of a client run round-robin. The others wait, and hold little memory.
constexpr std::size_t kConcurrentLongReads = 8;

Revision OldestNeeded(const kv::Range& range, Revision oldest) {
  return range.revision == Revision() ? oldest : std::min(oldest, range.revision);
}

Revision OldestNeeded(const kv::TransactionView& transaction, Revision oldest) {
  for (const kv::Range& range : transaction.ranges) {
    oldest = OldestNeeded(range, oldest);
  }
  for (const kv::TransactionView& nested : transaction.nested) {
    oldest = OldestNeeded(nested, oldest);
  }
  return oldest;
}

// The oldest revision that the read needs. Nullopt if it needs the machine as it is now.
std::optional<Revision> OldestNeeded(const Read& read, const kv::Machine& machine) {
  if (read.sessions || read.leases || read.lease || read.query ||
      !machine.store().history().keeps_history()) {
    return std::nullopt;
  }
  const Revision oldest =
      read.range ? OldestNeeded(*read.range, machine.revision()) : machine.revision();
  return read.transaction ? OldestNeeded(*read.transaction, oldest) : oldest;
}

// Another cluster may have newer data than one that is not active, and a seeding one has no consistent data at all.
bool NeedsActiveCluster(const AwaitsRead& awaited, const kv::Standby& standby) {
  const Read& read = awaited.read;
  if (read.auth || read.sessions) {
    return false;
  }
  const bool is_own = awaited.credentials.proof == kv::Credentials::Proof::kMember;
  if (standby.is_seeding()) {
    return !is_own || !read.leases;
  }
  // A fenced cluster never catches up. Its successor compares keys at a given revision, which is not stale.
  const bool serves_serializable = standby.state().mode != kv::ClusterMode::kFenced ||
                                   (read.range && read.range->revision != Revision());
  return !is_own && !awaited.reserves_result &&
         (read.consistency != Consistency::kSerializable || !serves_serializable);
}

Reservations::Lane LaneOf(const AwaitsRead& awaited) {
  const Read& read = awaited.read;
  return {.client = awaited.client,
          .is_get = read.range ? read.range->keys.end.empty()
                               : read.keys.size() == 1 || !awaited.returns_range,
          .is_write = awaited.reserves_result};
}

// Responses are encoded one at a time, so the program's overhead covers the copies of a moderate one.
std::uint64_t MemoryOfResult(const Request& write, std::uint64_t bytes) {
  constexpr std::uint64_t kModerateBytes = 2 << 20;
  return write.is_buffered && bytes > kModerateBytes ? bytes + 3 * (bytes - kModerateBytes) : bytes;
}

Refusal ResponseTooLarge(std::string text) {
  return {.reason = Reason::kResponseTooLarge, .text = std::move(text)};
}

kv::Task<std::optional<Reason>> ReserveResult(const Read& read, const kv::Machine& machine,
                                              kv::Work& work) {
  const kv::TransactionView transaction(*read.transaction);
  co_await machine.store().ReserveResult(transaction, work);
  co_return std::nullopt;
}

}  // namespace

// The task refers to the request, so it must not be resumed after the reply.
struct WaitingReads::Running {
  Running(ValueLoads* loads, const kv::Machine& machine, const kv::Work::Limits& limits,
          RequestId id)
      : work(loads, machine.store().history(), machine.revision(), limits, id),
        index_bytes(machine.store().history().bytes()) {}

  bool IsPreemptedBy(Revision compacted) const { return !oldest || compacted > *oldest; }

  ValueLoads::Work work;
  std::uint64_t index_bytes;  // at the start
  ReadResult result;
  kv::Task<std::optional<Reason>> task;
  std::optional<Revision> oldest;  // OldestNeeded()
  bool blocks_apply = false;       // an entry that would preempt the read must wait
  bool has_paused = false;         // at the end of a slice
};

WaitingReads::WaitingReads(std::uint64_t response_bytes_max, std::uint64_t read_and_index_bytes_max,
                           const kv::Work::Limits& limits, Admission* admission, ValueLoads* loads,
                           const RenewalTable* renewals)
    : response_bytes_max_(response_bytes_max),
      read_and_index_bytes_max_(read_and_index_bytes_max),
      limits_(limits),
      admission_(*admission),
      budget_(admission->reservations()),
      loads_(loads),
      renewals_(renewals),
      short_slice_(limits.slice),
      long_slice_(limits.slice) {}

WaitingReads::~WaitingReads() = default;

void WaitingReads::Submit(Request request, raft::Node& node, std::optional<Index> applied,
                          Instant now, Requests& requests, ClusterTime lease_expiry) {
  AwaitsRead awaited{.read = std::get<Read>(std::move(request.body)),
                     .waits_for_leader = request.waits_for_leader,
                     .credentials = std::move(request.credentials),
                     .client = request.client,
                     .running_deadline = request.running_deadline,
                     .lease_expiry = lease_expiry};
  std::optional<Index> read_index;  // the read index, if it is known already
  switch (awaited.read.consistency) {
    case Consistency::kLinearizable:
      break;
    case Consistency::kLease:
      read_index = node.LeaseReadIndex(now);
      awaited.path = ReadPath::kLease;
      break;
    case Consistency::kSerializable:
      read_index = applied;
      awaited.path = ReadPath::kLocal;
      if (!applied) {
        if (unconfirmed_.size() > 2 * requests.size()) {
          std::erase_if(unconfirmed_, [&](RequestId id) { return !requests.IsPending(id); });
        }
        unconfirmed_.push_back(request.id);
      }
      break;
    case Consistency::kBoundedStaleness:
      read_index = node.FreshIndex(awaited.read.max_age, now);
      awaited.path = ReadPath::kLocal;
      break;
  }
  awaited.index = read_index;
  requests.Accept(request.id, request.deadline, std::move(awaited));
  if (read_index) {
    confirmed_.emplace(*read_index, request.id);
  } else if (!node.Read(request.id, now)) {
    LostLeader(request.id, node.leader(), requests);
  }
}

void WaitingReads::ServeLocally(Index applied, Requests& requests) {
  if (unconfirmed_.empty()) {
    return;
  }
  for (const RequestId id : std::exchange(unconfirmed_, {})) {
    AwaitsRead* const awaited = requests.FindRead(id);
    if (awaited != nullptr && (!awaited->index || *awaited->index > applied)) {
      awaited->path = ReadPath::kLocal;
      awaited->index = applied;
      confirmed_.emplace(applied, id);
    }
  }
  std::erase_if(confirmed_, [&](const auto& each) {
    const AwaitsRead* const awaited = requests.FindRead(each.second);
    return awaited != nullptr && awaited->index != each.first;
  });
}

void WaitingReads::AwaitReadBarrier(Request request, raft::Node& node, Requests& requests) {
  const RequestId id = request.id;
  const Instant deadline = request.deadline;
  AwaitsRead awaited{.read = {}, .waits_for_leader = request.waits_for_leader};
  awaited.resumes = std::make_unique<Request>(std::move(request));
  requests.Accept(id, deadline, std::move(awaited));
  if (!node.Read(id, node.now())) {
    LostLeader(id, node.leader(), requests);
  }
}

bool WaitingReads::ReserveResponse(Request& request, const kv::TransactionView& transaction,
                                   const kv::Machine& machine, raft::Node& node,
                                   Requests& requests) {
  const RequestId id = request.id;
  const kv::TransactionCost cost = kv::CostOf(machine.store(), transaction);
  if ((!cost.has_long_range && cost.result_bytes < limits_.large_bytes) ||
      !writes_.insert(id).second) {
    return true;
  }
  const Reservations::Lane lane{
      .client = request.client, .is_get = !cost.returns_range, .is_write = true};
  const std::uint64_t memory = MemoryOfResult(request, cost.result_bytes);
  if (!cost.has_long_range && budget_.WouldAdmit(lane, memory)) {
    budget_.Reserve(id, lane, memory);
    return true;
  }
  Read read{.keys = {}, .transaction = kv::ToTransaction(transaction)};
  AwaitReadBarrier(std::move(request), node, requests);
  if (AwaitsRead* const awaited = requests.FindRead(id)) {
    awaited->read = std::move(read);
    awaited->client = lane.client;
    awaited->reserves_result = true;
    awaited->returns_range = cost.returns_range;
  }
  return false;
}

void WaitingReads::CountResponses(std::vector<Reply>& replies) {
  for (auto reply = replies.begin(); reply != replies.end() && !writes_.empty(); ++reply) {
    if (writes_.erase(reply->id) == 0) {
      continue;
    }
    const auto* const result =
        std::get_if<kv::TransactionResult>(std::get_if<kv::CommandResult>(&reply->result));
    const std::uint64_t bytes = result == nullptr ? 0 : kv::PayloadOf(*result);
    reply->is_counted = bytes >= limits_.large_bytes && budget_.Holds(reply->id);
    if (reply->is_counted) {  // the data may have grown since the reservation
      budget_.Resize(reply->id, std::max(bytes, budget_.HeldBytes(reply->id)));
    } else {
      budget_.Release(reply->id);
    }
  }
}

std::uint64_t WaitingReads::ReservedForWrites() const {
  std::uint64_t bytes = 0;
  for (const RequestId id : writes_) {
    bytes += budget_.HeldBytes(id);
  }
  return bytes;
}

std::vector<Request> WaitingReads::TakeResumed(Requests& requests) {
  std::vector<Request> resumed;
  for (const RequestId id : std::exchange(resumed_, {})) {
    if (AwaitsRead* const awaited = requests.FindRead(id)) {
      resumed.push_back(std::move(*awaited->resumes));
      requests.Withdraw(id);
    }
  }
  return resumed;
}

void WaitingReads::LostLeader(RequestId id, NodeId leader, Requests& requests) {
  const AwaitsRead& awaited = *requests.FindRead(id);
  // A serializable read must not wait for a leader, so it is refused with the reason.
  if (awaited.waits_for_leader && awaited.read.consistency != Consistency::kSerializable) {
    leaderless_.push_back(id);
  } else {
    RefuseWithoutLeader(id, leader, requests);
  }
}

void WaitingReads::RetryLeaderless(raft::Node& node, const Requests& requests) {
  if (MustRetryLeaderless(node) || leaderless_.size() > 2 * requests.size()) {
    std::erase_if(leaderless_, [&](RequestId id) {
      return !requests.IsPending(id) || node.Read(id, node.now());
    });
  }
}

bool WaitingReads::MustRetryLeaderless(const raft::Node& node) const {
  return !leaderless_.empty() && node.leader() != NodeId() && !node.expelled();
}

void WaitingReads::HandleReadIndexes(const raft::NodeEffects& from_node, NodeId leader,
                                     Requests& requests) {
  const auto find_waiting = [&requests](RequestId id) {
    AwaitsRead* const awaited = requests.FindRead(id);
    return awaited != nullptr && !awaited->index ? awaited : nullptr;  // see ServeLocally()
  };
  for (const RequestId request : from_node.refused_reads) {
    if (find_waiting(request) != nullptr) {
      LostLeader(request, leader, requests);
    }
  }
  for (const raft::ReadyReads& ready : from_node.ready_reads) {
    for (const RequestId request : ready.requests) {
      if (AwaitsRead* const awaited = find_waiting(request)) {
        awaited->path = ready.forwarded ? ReadPath::kForwarded : ReadPath::kQuorum;
        awaited->index = ready.read_index;
        confirmed_.emplace(ready.read_index, request);
      }
    }
  }
}

void WaitingReads::ValuesRead(RequestId id, const Requests& requests) {
  if (!requests.IsPending(id)) {
    TakeRunning(id);
    budget_.Release(id);
  } else if (!running_.at(id)->work.is_loading()) {
    ready_.push_back(id);
  }
}

void WaitingReads::PrefetchConfirmed(const kv::Machine& machine, Requests& requests) const {
  absl::InlinedVector<std::uint64_t, kPrefetchedReads> hashes;
  auto each = confirmed_.begin();
  for (std::size_t i = 0; i < kPrefetchedReads && each != confirmed_.end(); ++i, ++each) {
    const AwaitsRead* const awaited = requests.FindRead(each->second);
    if (awaited != nullptr && (awaited->read.range || !awaited->read.keys.empty())) {
      const Read& read = awaited->read;
      hashes.push_back(kv::History::HashOf(read.range ? read.range->keys.key : read.keys.front()));
    }
  }
  machine.store().history().PrefetchGets(hashes);
}

void WaitingReads::ServeReady(const kv::Machine& machine, Index appliable, ClusterTime now,
                              Requests& requests) {
  if (blocking_ != 0) {
    restart_after_ = appliable;
  }
  if (!machine.is_applying() && !between_entries_.empty()) {
    ready_.insert(ready_.begin(), between_entries_.begin(), between_entries_.end());
    between_entries_.clear();
  }
  const std::function<bool(RequestId)> is_pending = [&requests](RequestId id) {
    return requests.IsPending(id);
  };
  std::size_t served = 0;  // of confirmed_
  while (short_slice_.left() > 0) {
    RequestId id;
    if (!ready_.empty()) {
      id = ready_.front();
      ready_.pop_front();
    } else if (!restarts_.empty() && MayRestart(machine)) {
      id = restarts_.front();
      restarts_.pop_front();
    } else if (const std::optional<RequestId> admitted = budget_.Next(is_pending)) {
      id = *admitted;
    } else if (!confirmed_.empty() && confirmed_.begin()->first <= machine.applied_index()) {
      if (served++ % kPrefetchedReads == 0) {
        PrefetchConfirmed(machine, requests);
      }
      id = confirmed_.begin()->second;
      confirmed_.erase(confirmed_.begin());
    } else {
      break;
    }
    Serve(id, machine, now, requests, short_slice_);
  }
  while (long_slice_.left() > 0 && !long_.empty()) {
    auto turn = long_.upper_bound(last_client_);
    turn = turn == long_.end() ? long_.begin() : turn;
    last_client_ = turn->first;
    const RequestId id = turn->second.front();
    turn->second.pop_front();
    if (turn->second.empty()) {
      long_.erase(turn);
    }
    Serve(id, machine, now, requests, long_slice_);
  }
}

bool WaitingReads::HasWork(const kv::Machine& machine) const {
  // After a full slice, or a long read that has released its memory, a read may be admitted.
  const bool may_admit = budget_.has_waiting() &&
                         (short_slice_.left() == 0 || long_slice_.left() < long_slice_.units());
  const bool may_restart = !restarts_.empty() && MayRestart(machine);
  return !ready_.empty() || !long_.empty() || may_admit || may_restart ||
         (!confirmed_.empty() && confirmed_.begin()->first <= machine.applied_index());
}

RequestPhase WaitingReads::PhaseOf(RequestId id) const {
  const auto found = running_.find(id);
  if (found == running_.end()) {
    return RequestPhase::kQueue;
  }
  return found->second->work.is_loading() ? RequestPhase::kLoad : RequestPhase::kApply;
}

kv::Effort WaitingReads::RenewSlices() {
  kv::Effort effort = short_slice_.Renew();
  return effort += long_slice_.Renew();
}

kv::Effort WaitingReads::CarrySlicesOver() {
  kv::Effort effort = short_slice_.CarryOver();
  return effort += long_slice_.CarryOver();
}

bool WaitingReads::BlocksApply(Revision compacts_to, const Requests& requests) const {
  if (without_history_ == 0 && compacts_to == Revision()) {
    return false;
  }
  return std::any_of(running_.begin(), running_.end(), [&](const auto& each) {
    return each.second->blocks_apply && each.second->IsPreemptedBy(compacts_to) &&
           requests.IsPending(each.first);
  });
}

void WaitingReads::Preempt(Revision compacted, Requests& requests) {
  if (without_history_ == 0 && compacted == Revision()) {
    return;
  }
  std::set<RequestId> preempted;
  for (const auto& [id, running] : running_) {
    if (running->IsPreemptedBy(compacted)) {
      preempted.insert(id);
    }
  }
  const auto is_preempted = [&preempted](RequestId id) { return preempted.contains(id); };
  std::erase_if(ready_, is_preempted);
  for (auto& [client, queue] : long_) {
    std::erase_if(queue, is_preempted);
  }
  std::erase_if(long_, [](const auto& each) { return each.second.empty(); });
  for (const RequestId id : preempted) {
    TakeRunning(id);
    ready_.push_back(id);
    if (AwaitsRead* const awaited = requests.FindRead(id)) {
      awaited->was_preempted = true;
    }
  }
}

std::unique_ptr<WaitingReads::Running> WaitingReads::TakeRunning(RequestId id) {
  auto found = running_.extract(id);
  if (found.empty()) {
    return nullptr;
  }
  if (!found.mapped()->oldest) {
    --without_history_;
    blocking_ -= found.mapped()->blocks_apply ? 1U : 0U;
  }
  return std::move(found.mapped());
}

void WaitingReads::Serve(RequestId id, const kv::Machine& machine, ClusterTime now,
                         Requests& requests, Slice& slice) {
  std::unique_ptr<Running> running = TakeRunning(id);
  AwaitsRead* const awaited = requests.FindRead(id);
  if (awaited == nullptr) {
    budget_.Release(id);
    return;
  }
  if (awaited->resumes != nullptr && !awaited->reserves_result) {
    resumed_.push_back(id);
    return;
  }
  awaited->is_started = true;
  if (running != nullptr) {
    running->work.Resume(limits_.slice);
  } else {
    const std::optional<Revision> oldest = OldestNeeded(awaited->read, machine);
    if (!oldest && awaited->was_preempted && !MayRestart(machine)) {
      restarts_.push_back(id);
      return;
    }
    if (machine.is_unloaded() || (!oldest && machine.is_applying())) {
      between_entries_.push_back(id);
      return;
    }
    if (const auto denial = awaited->reserves_result
                                ? std::nullopt
                                : machine.Authorize(awaited->credentials).Check(awaited->read)) {
      return Finish(id, kv::CommandResult(*denial), requests);
    }
    if (!machine.standby().is_active() && NeedsActiveCluster(*awaited, machine.standby())) {
      return Finish(id, kv::CommandResult(Reason::kNotActive), requests);
    }
    running = std::make_unique<Running>(loads_, machine, limits_, id);
    running->oldest = oldest;
    running->blocks_apply = awaited->was_preempted;
    running->result.revision = machine.revision();
    running->result.path = awaited->path;
    if (awaited->read.auth && awaited->read.auth->kind == kv::AuthQuery::Kind::kRequireUser) {
      // The user's name, for a call that outlives its token.
      running->result.auth.names.emplace_back(
          machine.Authorize(awaited->credentials).sender().name);
    }
    running->task = awaited->reserves_result
                        ? ReserveResult(awaited->read, machine, running->work)
                        : ExecuteRead(awaited->read, awaited->lease_expiry, machine, *renewals_,
                                      admission_.users(), running->work, &running->result);
  }
  running->result.now = now;
  const bool is_admitted = Admit(id, *awaited, *running, requests);
  slice.Use(running->work.TakeEffort());
  if (is_admitted) {
    FinishOrQueue(id, *awaited, std::move(running), requests);
  }
}

std::uint64_t WaitingReads::MemoryOf(const Read& read, const kv::Work& work) const {
  const std::uint64_t bytes = work.memory_bytes();
  return read.is_buffered && bytes >= limits_.large_bytes ? 2 * bytes : bytes;
}

bool WaitingReads::Reserve(RequestId id, const AwaitsRead& awaited, const Running& running,
                           Requests& requests) {
  const kv::Work& work = running.work;
  const std::uint64_t memory = awaited.reserves_result
                                   ? MemoryOfResult(*awaited.resumes, work.memory_bytes())
                                   : MemoryOf(awaited.read, work);
  if (memory < limits_.large_bytes) {
    return true;
  }
  std::uint64_t left = budget_.Attainable(LaneOf(awaited));
  if (const std::uint64_t cap = read_and_index_bytes_max_;
      cap != 0 && !awaited.reserves_result && budget_.IsExclusive(LaneOf(awaited), memory)) {
    left = std::min(left, cap - std::min(cap, running.index_bytes));
  }
  if (memory > std::max(left, budget_.HeldBytes(id))) {
    Finish(
        id,
        ResponseTooLarge(
            "the request needs " + std::to_string(memory) +
            " bytes for what it returns or sorts, but memory-bytes-max leaves " +
            std::to_string(left) +
            (awaited.reserves_result ? ": write without previous values, or in smaller ranges"
             : awaited.read.range || awaited.read.transaction ? ": read it in pages, in key order"
                                                              : ": raise that limit")),
        requests);
    return false;
  }
  return admission_.ReserveResponse(id, LaneOf(awaited), memory);
}

bool WaitingReads::Admit(RequestId id, const AwaitsRead& awaited, Running& running,
                         Requests& requests) {
  // Values that are only sorted are not in the response.
  const std::uint64_t bytes_max = std::max(response_bytes_max_, kv::kReplyBytesMax);
  kv::Work& work = running.work;
  while (work.state() == kv::Work::State::kReserving || work.is_loading()) {
    // Pages of one revision need the history.
    const bool needs_pages = running.oldest && awaited.read.memory_bytes_max != 0 &&
                             work.memory_bytes() > awaited.read.memory_bytes_max;
    // Reserve() names the memory limit, if that is the lower one.
    const bool fits_memory = work.memory_bytes() <= budget_.Attainable(LaneOf(awaited));
    if ((work.bytes() > bytes_max && fits_memory) || needs_pages) {
      Finish(id,
             ResponseTooLarge("the request returns or sorts more than " +
                              std::to_string(bytes_max) + " bytes: use a limit or a smaller range"),
             requests);
      return false;
    }
    if (!Reserve(id, awaited, running, requests)) {
      return false;
    }
    if (work.is_loading()) {
      break;
    }
    work.Resume(limits_.slice);
  }
  return true;
}

void WaitingReads::FinishOrQueue(RequestId id, const AwaitsRead& awaited,
                                 std::unique_ptr<Running> running, Requests& requests) {
  if (!running->task.is_done()) {
    if (running->work.is_loading()) {
      running->work.RequestValues();
    } else {
      std::deque<RequestId>& queue = long_[awaited.client];
      const std::size_t turn =
          std::exchange(running->has_paused, true) ? kConcurrentLongReads - 1 : queue.size();
      queue.insert(queue.begin() + static_cast<std::ptrdiff_t>(std::min(turn, queue.size())), id);
    }
    requests.ExtendDeadline(id, awaited.running_deadline);
    if (!running->oldest) {
      ++without_history_;
      blocking_ += running->blocks_apply ? 1U : 0U;
    }
    running_.emplace(id, std::move(running));
  } else if (const std::optional<Reason> error = running->task.Take()) {
    Finish(id, kv::CommandResult(*error), requests);
  } else if (awaited.reserves_result) {
    resumed_.push_back(id);
  } else if (const std::uint64_t bytes = running->work.bytes(); bytes > response_bytes_max_) {
    Finish(id,
           ResponseTooLarge("the response would have " + std::to_string(bytes) +
                            " bytes; the limit is " + std::to_string(response_bytes_max_)),
           requests);
  } else if (Reserve(id, awaited, *running, requests)) {
    budget_.Resize(id, MemoryOf(awaited.read, running->work));
    if (awaited.client != 0 && budget_.Holds(id)) {
      requests.Respond(id, std::move(running->result), /*is_counted=*/true);
    } else {
      Finish(id, std::move(running->result), requests);
    }
  }
}

void WaitingReads::Finish(RequestId id, decltype(Reply::result) result, Requests& requests) {
  budget_.Release(id);
  requests.Respond(id, std::move(result));
}

}  // namespace lockstep
