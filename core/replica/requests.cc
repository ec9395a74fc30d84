#include "core/replica/requests.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "core/assert.h"

namespace lockstep {
namespace {

constexpr char kOverwritten[] = "the entry was overwritten by a new leader";
constexpr char kSkipped[] = "a snapshot replaced the entry before its result was known";

// Returns the position of the awaited entry, or null if there is none.
const raft::LogPosition* PositionOf(const Awaited& awaited) {
  if (const auto* entry = std::get_if<AwaitsEntry>(&awaited)) {
    return &entry->position;
  }
  const auto* membership = std::get_if<AwaitsMembership>(&awaited);
  return membership == nullptr ? nullptr : &membership->position;
}

}  // namespace

bool Requests::IsPending(RequestId id) const {
  return pending_.count(id) != 0 ||
         (id <= last_command_ &&
          std::any_of(waiters_.begin(), waiters_.end(),
                      [&](const Waiter& each) { return each.request == id; }));
}

void Requests::Accept(RequestId id, Instant deadline, Awaited awaited) {
  CORE_ASSERT(!IsPending(id));
  const raft::LogPosition* const position = PositionOf(awaited);
  const Index index = position == nullptr ? Index() : position->index;
  if (deadline != Instant::Never()) {
    deadlines_.insert({deadline, id, index});
  }
  const bool is_command = std::holds_alternative<AwaitsEntry>(awaited);
  if (position != nullptr) {
    // Only a command that is sent again waits for an entry before the last one.
    auto after = waiters_.end();
    while (after != waiters_.begin() && std::prev(after)->position.index > index) {
      --after;
    }
    oldest_term_ = std::min(oldest_term_, position->term);
    waiters_.insert(after, {*position, id, deadline, is_command});
  }
  if (is_command) {
    ++commands_;
    last_command_ = std::max(last_command_, id);
  } else {
    pending_.emplace(id, Pending{deadline, std::move(awaited)});
  }
}

AwaitsRead* Requests::FindRead(RequestId id) {
  const auto found = pending_.find(id);
  return found == pending_.end() ? nullptr : &std::get<AwaitsRead>(found->second.awaited);
}

bool Requests::IsStartedRead(RequestId id) const {
  const auto found = pending_.find(id);
  const auto* const read =
      found == pending_.end() ? nullptr : std::get_if<AwaitsRead>(&found->second.awaited);
  return read != nullptr && read->is_started;
}

std::size_t Requests::reads() const {
  return static_cast<std::size_t>(std::count_if(
      pending_.begin(), pending_.end(),
      [](const auto& each) { return std::holds_alternative<AwaitsRead>(each.second.awaited); }));
}

Requests::Waiters::iterator Requests::FindWaiter(Index index, RequestId request) {
  auto waiter = std::lower_bound(
      waiters_.begin(), waiters_.end(), index,
      [](const Waiter& each, Index wanted) { return each.position.index < wanted; });
  for (; waiter != waiters_.end() && waiter->position.index == index; ++waiter) {
    if (waiter->request == request) {
      return waiter;
    }
  }
  return waiters_.end();
}

void Requests::RemoveIfCommand(Waiters::iterator waiter) {
  if (!waiter->is_command) {
    return;
  }
  if (waiter->deadline != Instant::Never()) {
    deadlines_.erase({waiter->deadline, waiter->request, waiter->position.index});
  }
  --commands_;
  waiters_.erase(waiter);
}

void Requests::Respond(RequestId id, decltype(Reply::result) result, bool is_counted) {
  if (const auto found = pending_.find(id); found != pending_.end()) {
    const raft::LogPosition* const position = PositionOf(found->second.awaited);
    const Index index = position == nullptr ? Index() : position->index;
    deadlines_.erase({found->second.deadline, id, index});
    if (position != nullptr) {
      const auto waiter = FindWaiter(index, id);
      if (waiter != waiters_.end()) {
        waiters_.erase(waiter);
      } else {
        CORE_ASSERT(await_leaving_joint_.erase(id) == 1);
      }
    }
    pending_.erase(found);
  }
  replies_.push_back({.id = id, .result = std::move(result), .is_counted = is_counted});
}

void Requests::Refuse(RequestId id, Reason reason, std::string text) {
  Respond(id, Refusal{.reason = reason, .leader = {}, .text = std::move(text)});
}

Refusal NotLeaderRefusal(NodeId leader) {
  return {.reason = Reason::kNotLeader, .leader = leader, .text = "this node is not the leader"};
}

bool Requests::Withdraw(RequestId id) {
  const auto found = pending_.find(id);
  if (found == pending_.end()) {
    return false;
  }
  CORE_ASSERT(PositionOf(found->second.awaited) == nullptr);
  deadlines_.erase({found->second.deadline, id, Index()});
  pending_.erase(found);
  return true;
}

void Requests::ExtendDeadline(RequestId id, Instant deadline) {
  Pending& pending = pending_.at(id);
  if (deadline > pending.deadline) {
    deadlines_.erase({std::exchange(pending.deadline, deadline), id, Index()});
    if (deadline != Instant::Never()) {
      deadlines_.insert({deadline, id, Index()});
    }
  }
}

void Requests::Expire(Instant now) {
  while (!deadlines_.empty() && deadlines_.begin()->at <= now) {
    const Deadline due = *deadlines_.begin();
    if (const auto waiter = FindWaiter(due.index, due.request); waiter != waiters_.end()) {
      RemoveIfCommand(waiter);
    }
    Refuse(due.request, Reason::kTimedOut, "the deadline passed");
  }
}

void Requests::Cancel(RequestId id) {
  if (!pending_.contains(id)) {
    const auto waiter = std::find_if(waiters_.begin(), waiters_.end(),
                                     [id](const Waiter& each) { return each.request == id; });
    if (waiter == waiters_.end()) {
      return;
    }
    RemoveIfCommand(waiter);
  }
  Refuse(id, Reason::kTimedOut, "the request timed out or was canceled");
}

Instant Requests::next_deadline() const {
  return deadlines_.empty() ? Instant::Never() : deadlines_.begin()->at;
}

void Requests::EntryApplied(const raft::Entry& entry, std::optional<kv::CommandResult> result) {
  while (HasWaiterUpTo(entry.index)) {
    const Waiter waiter = waiters_.front();
    RemoveIfCommand(waiters_.begin());
    if (waiter.position.term != entry.term) {
      Refuse(waiter.request, Reason::kDropped, kOverwritten);
    } else if (!waiter.is_command) {
      waiters_.pop_front();
      await_leaving_joint_.insert(waiter.request);
    } else {
      CORE_ASSERT(result.has_value());
      if (!HasWaiterUpTo(entry.index)) {  // the common case: no other waiter needs the result
        Respond(waiter.request, *std::move(result));
        return;
      }
      Respond(waiter.request, *result);
    }
  }
}

void Requests::TermApplied(Term term) {
  if (term <= oldest_term_) {
    return;
  }
  oldest_term_ = term;
  for (const Waiter& waiter : Waiters(waiters_)) {
    if (waiter.position.term < term) {
      RemoveIfCommand(FindWaiter(waiter.position.index, waiter.request));
      Refuse(waiter.request, Reason::kDropped, kOverwritten);
    }
  }
}

void Requests::MembershipApplied(const raft::MembershipAt& now) {
  while (!await_leaving_joint_.empty()) {
    const RequestId id = *await_leaving_joint_.begin();
    const Incarnation added = std::get<AwaitsMembership>(pending_.at(id).awaited).added;
    Respond(id, MembershipChanged{.membership = now,
                                  .added = added == Incarnation()
                                               ? NodeId()
                                               : raft::FindIncarnation(now.membership, added)});
  }
}

void Requests::SnapshotApplied(Index applied) {
  while (HasWaiterUpTo(applied)) {
    const RequestId request = waiters_.front().request;
    RemoveIfCommand(waiters_.begin());
    Refuse(request, Reason::kTimedOut, kSkipped);
  }
  while (!await_leaving_joint_.empty()) {
    Refuse(*await_leaving_joint_.begin(), Reason::kTimedOut, kSkipped);
  }
}

void ProposedCommands::Add(const kv::TransactView& command, const kv::Credentials& credentials,
                           raft::LogPosition position) {
  if (command.session == SessionId()) {
    return;
  }
  const Key key{command.session, command.sequence};
  positions_[key] = {position, credentials};
  keys_.emplace_back(position.index, key);
}

std::optional<raft::LogPosition> ProposedCommands::Find(const kv::TransactView& command,
                                                        const kv::Credentials& credentials,
                                                        const raft::Log& log, Index applied) const {
  const auto found = positions_.find({command.session, command.sequence});
  const bool waits = found != positions_.end() && found->second.credentials == credentials &&
                     found->second.position.index > applied && log.Holds(found->second.position) &&
                     found->second.position.term == log.last().term;
  return waits ? std::optional(found->second.position) : std::nullopt;
}

void ProposedCommands::Close(SessionId session) {
  auto each = positions_.lower_bound({session, 0});
  while (each != positions_.end() && each->first.first == session) {
    each = positions_.erase(each);
  }
}

void ProposedCommands::EraseUpTo(Index applied) {
  for (; !keys_.empty() && keys_.front().first <= applied; keys_.pop_front()) {
    const auto found = positions_.find(keys_.front().second);
    if (found != positions_.end() && found->second.position.index <= applied) {
      positions_.erase(found);
    }
  }
}

}  // namespace lockstep
