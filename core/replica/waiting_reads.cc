#include "core/replica/waiting_reads.h"

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "core/kv/codec.h"
#include "core/kv/needed_values.h"
#include "core/kv/payload.h"

namespace lockstep {
namespace {

void RefuseWithoutLeader(RequestId id, NodeId leader, Requests& requests) {
  const AwaitsRead& awaited = *requests.FindRead(id);
  const Read* const asked =
      awaited.resumes ? std::get_if<Read>(&awaited.resumes->body) : &awaited.read;
  if (asked != nullptr && asked->consistency == Consistency::kSerializable) {
    requests.Answer(id, Refusal{.kind = RefusalKind::kNotLeader,
                                .leader = leader,
                                .text = kStateUnconfirmed,
                                .is_state_unconfirmed = true});
    return;
  }
  requests.Answer(
      id, Refusal{.kind = RefusalKind::kNotLeader,
                  .leader = leader,
                  .text = "this node is not the leader, and the one it knew has changed or does "
                          "not answer"});
}

void RequireValues(const Read& read, const kv::Store& store, kv::ValueSet& values) {
  if (read.range) {
    kv::RequireValues(store, *read.range, values);
  } else if (read.transaction) {
    kv::RequireValues(store, kv::TransactionView(*read.transaction), {}, values);
  }
  for (const std::string& key : read.keys) {
    kv::RequireValue(store, key, values);
  }
}

Refusal TooLarge(std::string text) {
  return {.kind = RefusalKind::kInvalid,
          .leader = {},
          .text = std::move(text),
          .is_response_too_large = true};
}

// Takes what `read` asks for from the state, or says why it cannot be had.
std::optional<kv::CommandError> Carry(const Read& read, const kv::Machine& machine,
                                      ReadResult* result) {
  if (read.auth) {
    return machine.auth().Read(*read.auth, &result->auth);
  }
  if (read.range) {
    auto range = machine.Read(*read.range);
    if (const auto* error = std::get_if<kv::CommandError>(&range)) {
      return *error;
    }
    result->range = std::get<kv::RangeResult>(std::move(range));
  } else if (read.transaction) {
    auto transaction = machine.Read(*read.transaction);
    if (const auto* error = std::get_if<kv::CommandError>(&transaction)) {
      return *error;
    }
    result->transaction = std::get<kv::TransactionResult>(std::move(transaction));
  } else if (read.sessions) {
    result->sessions = machine.ListSessions();
  } else if (read.leases) {
    result->leases = machine.ListLeases();
  } else if (read.lease) {
    if (std::optional<kv::LeaseInfo> lease = machine.FindLease(*read.lease)) {
      if (read.without_keys) {
        lease->keys.clear();
      }
      result->leases.push_back(*std::move(lease));
    }
  }
  result->keys.reserve(read.keys.size());
  for (const std::string& key : read.keys) {
    result->keys.push_back(machine.Find(key));
  }
  return std::nullopt;
}

}  // namespace

std::uint64_t PayloadOf(const ReadResult& result) {
  std::uint64_t bytes = kv::PayloadOf(result.range.found) + kv::PayloadOf(result.transaction);
  for (const std::optional<kv::KeyValue>& key_value : result.keys) {
    bytes += kv::PayloadOf(key_value);
  }
  return bytes;
}

void WaitingReads::Submit(Request request, raft::Node& node, std::optional<Index> applied,
                          Instant now, Requests& requests) {
  AwaitsRead awaited{.read = std::get<Read>(std::move(request.body)),
                     .waits_for_leader = request.waits_for_leader,
                     .credentials = std::move(request.credentials),
                     .client = request.client};
  std::optional<Index> from;  // on which the state may answer, if that is known already
  switch (awaited.read.consistency) {
    case Consistency::kLinearizable:
      break;
    case Consistency::kLease:
      from = node.LeaseReadIndex(now);
      awaited.path = ReadPath::kLease;
      break;
    case Consistency::kSerializable:
      from = applied;
      awaited.path = ReadPath::kLocal;
      break;
    case Consistency::kBoundedStaleness:
      from = node.FreshIndex(awaited.read.max_age, now);
      awaited.path = ReadPath::kLocal;
      break;
  }
  requests.Accept(request.id, request.deadline, std::move(awaited));
  if (from) {
    confirmed_.emplace(*from, request.id);
  } else if (!node.Read(request.id, now)) {
    LostLeader(request.id, node.leader(), requests);
  }
}

void WaitingReads::Confirm(Request request, raft::Node& node, Requests& requests) {
  const RequestId id = request.id;
  const Instant deadline = request.deadline;
  AwaitsRead awaited{.read = {}, .waits_for_leader = request.waits_for_leader};
  awaited.resumes = std::make_unique<Request>(std::move(request));
  requests.Accept(id, deadline, std::move(awaited));
  if (!node.Read(id, node.now())) {
    LostLeader(id, node.leader(), requests);
  }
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
  // Who asks for a serializable read wants an answer without a leader, and is told why there is none.
  if (awaited.waits_for_leader && awaited.read.consistency != Consistency::kSerializable) {
    leaderless_.push_back(id);
  } else {
    RefuseWithoutLeader(id, leader, requests);
  }
}

void WaitingReads::AskAgain(raft::Node& node, const Requests& requests) {
  if (MustAskAgain(node) || leaderless_.size() > 2 * requests.size()) {
    std::erase_if(leaderless_,
                  [&](RequestId id) { return !requests.Holds(id) || node.Read(id, node.now()); });
  }
}

bool WaitingReads::MustAskAgain(const raft::Node& node) const {
  return !leaderless_.empty() && node.leader() != NodeId() && !node.expelled();
}

void WaitingReads::Learned(const raft::NodeEffects& from_node, NodeId leader, Requests& requests) {
  for (const RequestId request : from_node.refused_reads) {
    if (requests.Holds(request)) {
      LostLeader(request, leader, requests);
    }
  }
  for (const raft::ReadyReads& ready : from_node.ready_reads) {
    for (const RequestId request : ready.requests) {
      if (AwaitsRead* const awaited = requests.FindRead(request)) {
        awaited->path = ready.forwarded ? ReadPath::kForwarded : ReadPath::kQuorum;
        confirmed_.emplace(ready.read_index, request);
      }
    }
  }
}

void WaitingReads::ValuesRead(ValuesLoaded loaded, const Requests& requests) {
  const RequestId id{loaded.wanted.owner};
  if (!requests.Holds(id)) {
    loads_.Release(id.value);
    budget_.Release(id);
  }
  if (loads_.Loaded(std::move(loaded))) {
    loaded_.push_back(id);
  }
}

void WaitingReads::Answer(const kv::Machine& machine, ClusterTime now, Requests& requests) {
  for (const RequestId id : std::exchange(loaded_, {})) {
    Serve(id, machine, now, requests);
  }
  while (const std::optional<RequestId> id = budget_.Next(requests)) {
    Serve(*id, machine, now, requests);
  }
  while (!confirmed_.empty() && confirmed_.begin()->first <= machine.applied_index()) {
    const RequestId id = confirmed_.begin()->second;
    confirmed_.erase(confirmed_.begin());
    Serve(id, machine, now, requests);
  }
}

void WaitingReads::Serve(RequestId id, const kv::Machine& machine, ClusterTime now,
                         Requests& requests) {
  const AwaitsRead* const awaited = requests.FindRead(id);
  if (awaited == nullptr) {
    loads_.Release(id.value);
    budget_.Release(id);
    return;
  }
  if (awaited->resumes != nullptr) {
    resumed_.push_back(id);
    return;
  }
  if (const auto denial = machine.Authorize(awaited->credentials).Check(awaited->read)) {
    return Finish(id, kv::CommandResult(*denial), requests);
  }
  if (!machine.cache().has_all() && !HasValues(id, *awaited, machine, requests)) {
    return;
  }
  loads_.Release(id.value);
  ReadResult result{.revision = machine.revision(), .keys = {}, .path = awaited->path};
  result.now = now;
  if (const auto error = Carry(awaited->read, machine, &result)) {
    Finish(id, kv::CommandResult(*error), requests);
  } else if (const std::uint64_t bytes = PayloadOf(result); bytes > response_bytes_max_) {
    Finish(id,
           TooLarge("the answer would have " + std::to_string(bytes) + " bytes; one has at most " +
                    std::to_string(response_bytes_max_)),
           requests);
  } else if (budget_.Admit(id, awaited->client, bytes)) {
    if (awaited->client != 0 && budget_.Holds(id)) {
      requests.Answer(id, std::move(result), /*is_counted=*/true);
    } else {
      Finish(id, std::move(result), requests);
    }
  }
}

bool WaitingReads::HasValues(RequestId id, const AwaitsRead& awaited, const kv::Machine& machine,
                             Requests& requests) {
  // Values that are only compared or sorted are not in the response.
  const std::uint64_t bytes_max =
      std::max(awaited.read.transaction ? 0 : response_bytes_max_, kv::kReplyBytesMax);
  kv::ValueSet& values = loads_.Begin(id.value, machine, bytes_max);
  RequireValues(awaited.read, machine.store(), values);
  if (values.is_complete()) {
    return true;
  }
  if (values.is_too_large()) {
    Finish(id,
           TooLarge("the request returns, compares or sorts more than " +
                    std::to_string(bytes_max) + " bytes of values: use a limit or a smaller range"),
           requests);
  } else if (budget_.Admit(id, awaited.client, values.bytes())) {
    loads_.Load(id.value);
  } else {
    loads_.Release(id.value);
  }
  return false;
}

void WaitingReads::Finish(RequestId id, decltype(Reply::result) result, Requests& requests) {
  loads_.Release(id.value);
  budget_.Release(id);
  requests.Answer(id, std::move(result));
}

}  // namespace lockstep
