#include "sim/trace/describe.h"

#include <optional>
#include <type_traits>
#include <variant>
#include <vector>

#include "core/kv/audit.h"
#include "core/kv/codec.h"
#include "core/kv/requests.h"
#include "net/error.h"
#include "sim/history/history.h"
#include "sim/trace/user_text.h"

namespace lockstep::sim {
namespace {

std::string Number(std::uint64_t number) { return std::to_string(number); }

std::string Words(const raft::RequestVote& body) {
  return std::string(body.pre_vote ? "PreVote" : "RequestVote") +
         " last=" + Describe(body.last_log) + (body.transfer ? " transfer" : "");
}

std::string Words(const raft::RequestVoteReply& body) {
  return std::string(body.pre_vote ? "PreVoteReply " : "RequestVoteReply ") +
         (body.granted ? "granted" : "refused");
}

std::string Words(const raft::AppendEntries& body) {
  return "AppendEntries previous=" + Describe(body.previous) +
         " entries=" + Number(body.entries.size()) + " commit=" + Number(body.leader_commit.value) +
         " round=" + Number(body.round);
}

std::string Words(const raft::AppendEntriesReply& body) {
  return std::string("AppendEntriesReply ") + (body.success ? "success" : "refused") +
         " match=" + Number(body.match.value) +
         (body.success ? "" : " hint=" + Describe(body.hint)) + " round=" + Number(body.round);
}

std::string Words(const raft::InstallSnapshot& body) {
  const raft::SnapshotPart& part = body.part;
  return "InstallSnapshot last=" + Describe(part.last_included) + " offset=" + Number(part.offset) +
         " next=" + Number(part.next) + " bytes=" + Number(part.data.size()) +
         " round=" + Number(body.round);
}

std::string Words(const raft::InstallSnapshotReply& body) {
  return body.match != Index()
             ? "InstallSnapshotReply match=" + Number(body.match.value)
             : "InstallSnapshotReply last=" + Describe(body.last_included) +
                   " offset=" + Number(body.offset) + " next=" + Number(body.next);
}

std::string Words(const raft::TimeoutNow&) { return "TimeoutNow"; }
std::string Words(const raft::Knock&) { return "Knock"; }

std::string Words(const raft::ReadIndex& body) { return "ReadIndex number=" + Number(body.number); }

std::string Words(const raft::Forward& body) {
  return "Forward number=" + Number(body.number) + " bytes=" + Number(body.command.size());
}

std::string Words(const raft::ForwardReply& body) {
  return "ForwardReply number=" + Number(body.number) +
         (body.refusal == 0 ? " position=" + Describe(body.position) : " refused: " + body.text);
}

std::string Words(const raft::ReadIndexReply& body) {
  return "ReadIndexReply number=" + Number(body.number) + " index=" + Number(body.read_index.value);
}

std::string Words(const raft::Refused& body) {
  switch (body.reason) {
    case raft::Refused::Reason::kRemoved:
      return "Refused removed";
    case raft::Refused::Reason::kOtherIncarnation:
      return "Refused other incarnation";
    case raft::Refused::Reason::kForgotten:
      return "Refused forgotten";
    case raft::Refused::Reason::kOtherCluster:
      return "Refused other cluster";
  }
  return "Refused";
}

std::string Words(const kv::Condition& condition) {
  const char* sign = condition.comparison == kv::Comparison::kEqual      ? " = "
                     : condition.comparison == kv::Comparison::kNotEqual ? " != "
                     : condition.comparison == kv::Comparison::kLess     ? " < "
                                                                         : " > ";
  switch (condition.target) {
    case kv::Target::kValue:
      return condition.key + sign + history::Quote(condition.value);
    case kv::Target::kVersion:
      return "version of " + condition.key + sign + Number(condition.number);
    case kv::Target::kCreateRevision:
      return "create revision of " + condition.key + sign + Number(condition.number);
    case kv::Target::kModRevision:
      return "mod revision of " + condition.key + sign + Number(condition.number);
    case kv::Target::kLease:
      return "lease of " + condition.key + sign + Number(condition.number);
  }
  return "?";
}

std::string Words(const kv::Range& range) {
  return "range " + Describe(range.keys) +
         (range.revision == Revision() ? "" : " at revision " + Number(range.revision.value)) +
         (range.limit == 0 ? "" : ", limit " + Number(range.limit));
}

std::string Words(const kv::Operation& operation) {
  if (const auto* put = std::get_if<kv::Put>(&operation)) {
    return "put " + put->key + " " + history::Quote(put->value) +
           (put->lease == LeaseId() ? "" : " with " + LeaseName(put->lease));
  }
  if (const auto* remove = std::get_if<kv::Delete>(&operation)) {
    return "delete " + remove->key;
  }
  if (const auto* get = std::get_if<kv::Get>(&operation)) {
    return "get " + get->key;
  }
  if (const auto* range = std::get_if<kv::Range>(&operation)) {
    return Words(*range);
  }
  if (const auto* removal = std::get_if<kv::DeleteRange>(&operation)) {
    return "delete " + Describe(removal->keys);
  }
  return "a transaction";
}

std::string Words(const std::vector<kv::Operation>& operations) {
  std::string text;
  for (const kv::Operation& operation : operations) {
    text += (text.empty() ? "" : ", ") + Words(operation);
  }
  return text.empty() ? "nothing" : text;
}

const char* NameOf(const raft::RequestVote& body) {
  return body.pre_vote ? "PreVote" : "RequestVote";
}

const char* NameOf(const raft::RequestVoteReply& body) {
  return body.pre_vote ? "PreVoteReply" : "RequestVoteReply";
}

const char* NameOf(const raft::AppendEntries& body) {
  return body.entries.empty() ? "Heartbeat" : "AppendEntries";
}

const char* NameOf(const raft::AppendEntriesReply&) { return "AppendEntriesReply"; }
const char* NameOf(const raft::InstallSnapshot&) { return "InstallSnapshot"; }
const char* NameOf(const raft::InstallSnapshotReply&) { return "InstallSnapshotReply"; }
const char* NameOf(const raft::TimeoutNow&) { return "TimeoutNow"; }
const char* NameOf(const raft::Knock&) { return "Knock"; }
const char* NameOf(const raft::ReadIndex&) { return "ReadIndex"; }
const char* NameOf(const raft::ReadIndexReply&) { return "ReadIndexReply"; }
const char* NameOf(const raft::Refused&) { return "Refused"; }
const char* NameOf(const raft::Forward&) { return "Forward"; }
const char* NameOf(const raft::ForwardReply&) { return "ForwardReply"; }

}  // namespace

std::string NodeName(NodeId node) { return "n" + Number(node.value); }

std::string LeaseName(LeaseId lease) {
  return "lease " + std::to_string(static_cast<std::int64_t>(lease.value));
}

std::string Counted(std::uint64_t count, const std::string& noun) {
  return Number(count) + " " + noun + (count == 1 ? "" : "s");
}

std::vector<std::uint64_t> MembersOf(std::uint64_t group) {
  std::vector<std::uint64_t> members;
  for (std::uint64_t id = 1; group >> (id - 1) != 0; ++id) {
    if ((group >> (id - 1) & 1) != 0) {
      members.push_back(id);
    }
  }
  return members;
}

std::string Describe(raft::LogPosition position) {
  return Number(position.index.value) + "@" + Number(position.term.value);
}

std::string Describe(const raft::Entry& entry) {
  switch (entry.kind) {
    case raft::EntryKind::kNoOp:
      return "no-op";
    case raft::EntryKind::kMembership: {
      const std::optional<raft::Membership> membership =
          raft::DecodeMembership(entry.payload.view());
      return membership.has_value() ? "members: " + raft::ToText(*membership) : "unreadable";
    }
    case raft::EntryKind::kCommand:
      break;
  }
  const std::optional<kv::Command> command = kv::DecodeCommand(entry.payload.view());
  return command.has_value() ? Describe(*command) : "unreadable";
}

std::string Describe(const kv::Command& command) {
  const auto* transact = std::get_if<kv::Transact>(&command);
  if (const auto* compact = std::get_if<kv::Compact>(&command)) {
    return (compact->advances ? "advance to revision " : "compact up to revision ") +
           Number(compact->revision.value);
  }
  if (const auto* grant = std::get_if<kv::GrantLease>(&command)) {
    return "grant " + LeaseName(grant->lease) + " for " +
           FormatTime(SimTime{} + grant->time_to_live) + " s";
  }
  if (const auto* revoke = std::get_if<kv::RevokeLease>(&command)) {
    return "revoke " + LeaseName(revoke->lease);
  }
  if (const auto* renew = std::get_if<kv::RenewLease>(&command)) {
    return "renew " + LeaseName(renew->lease);
  }
  if (const auto* close = std::get_if<kv::CloseSession>(&command)) {
    return "close session " + Number(close->session.value);
  }
  // Without hashes and digests.
  if (const auto* change = std::get_if<kv::AuthChange>(&command)) {
    return std::string(kv::NameOf(change->action)) +
           (change->user.empty() ? "" : " " + change->user) +
           (change->role.empty() ? "" : " " + change->role);
  }
  if (const auto* log_in = std::get_if<kv::LogIn>(&command)) {
    return "log in as " + log_in->user;
  }
  if (std::holds_alternative<kv::RenewToken>(command)) {
    return "renew a token";
  }
  if (const auto* set = std::get_if<kv::SetAlarm>(&command)) {
    return set->is_active ? "raise an alarm" : "disarm an alarm";
  }
  if (transact == nullptr) {
    return "open a session";
  }
  if (*transact == kv::Transact()) {
    return "let time pass";
  }
  const kv::Transaction& transaction = transact->transaction;
  std::string text;
  for (const kv::Condition& condition : transaction.conditions) {
    text += (text.empty() ? "if " : " and ") + Words(condition);
  }
  text += (text.empty() ? "" : " then ") + Words(transaction.then);
  if (!transaction.otherwise.empty()) {
    text += " else " + Words(transaction.otherwise);
  }
  if (transact->invocation.has_value()) {
    text = "command " + Quoted(transact->invocation->input);
  }
  return transact->session == SessionId() ? text
                                          : text + " (session " + Number(transact->session.value) +
                                                ", sequence " + Number(transact->sequence) + ")";
}

std::string Describe(const kv::KeyRange& keys) {
  return history::Quote(keys.key) + (keys.end.empty()         ? ""
                                     : keys.end == kv::kNoEnd ? " to the end"
                                                              : " to " + history::Quote(keys.end));
}

std::string Describe(const Read& read) {
  std::string text;
  for (const std::string& key : read.keys) {
    text += (text.empty() ? "get " : ", ") + key;
  }
  if (read.range.has_value()) {
    text = Words(*read.range);
  } else if (read.transaction.has_value()) {
    text = Describe(kv::Command(kv::Transact{.transaction = *read.transaction}));
  } else if (read.query.has_value()) {
    text = "query " + Quoted(read.query->input);
  } else if (read.lease.has_value()) {
    text = "time to live of " + LeaseName(*read.lease);
  } else if (text.empty()) {
    text = read.leases             ? "list leases"
           : read.sessions         ? "list sessions"
           : read.auth.has_value() ? "read users and roles"
                                   : "read";
  }
  return text + " (" + Name(read.consistency) + ")";
}

std::string Describe(const Request& request) {
  return std::visit(
      [](const auto& body) -> std::string {
        using Body = std::decay_t<decltype(body)>;
        if constexpr (std::is_same_v<Body, Read>) {
          return Describe(body);
        } else if constexpr (std::is_same_v<Body, raft::MembershipChange>) {
          return "change the membership";
        } else if constexpr (std::is_same_v<Body, TransferLeadership>) {
          return "transfer leadership";
        } else {
          return Describe(kv::Command(body));
        }
      },
      request.body);
}

const char* Describe(WatchRefused::Reason reason) {
  switch (reason) {
    case WatchRefused::Reason::kIdTaken:
      return "the ID is in use";
    case WatchRefused::Reason::kEmptyRange:
      return "the range is empty";
    case WatchRefused::Reason::kNoSuchRevision:
      return "no such start revision";
    case WatchRefused::Reason::kTooMany:
      return "too many watches";
    case WatchRefused::Reason::kDenied:
      return "permission denied";
  }
  return "?";
}

const char* NameOf(const raft::Message& message) {
  return std::visit([](const auto& body) { return NameOf(body); }, message.body);
}

std::string Describe(const raft::Message& message) {
  return std::visit([](const auto& body) { return Words(body); }, message.body) +
         " term=" + Number(message.term.value);
}

const char* Name(raft::Role role) {
  switch (role) {
    case raft::Role::kFollower:
      return "follower";
    case raft::Role::kPreCandidate:
      return "pre-candidate";
    case raft::Role::kCandidate:
      return "candidate";
    case raft::Role::kLeader:
      return "leader";
  }
  return "?";
}

const char* Name(raft::Event::Kind kind) {
  switch (kind) {
    case raft::Event::Kind::kBecameFollower:
      return "became-follower";
    case raft::Event::Kind::kBecamePreCandidate:
      return "became-pre-candidate";
    case raft::Event::Kind::kBecameCandidate:
      return "became-candidate";
    case raft::Event::Kind::kBecameLeader:
      return "became-leader";
    case raft::Event::Kind::kSteppedDown:
      return "stepped-down";
    case raft::Event::Kind::kLeaderChanged:
      return "leader-known";
    case raft::Event::Kind::kTruncatedLog:
      return "truncated-log";
    case raft::Event::Kind::kCompactedLog:
      return "compacted-log";
    case raft::Event::Kind::kSnapshotResumed:
      return "snapshot-resumed";
    case raft::Event::Kind::kSnapshotReplaced:
      return "snapshot-replaced";
    case raft::Event::Kind::kSnapshotSent:
      return "snapshot-sent";
    case raft::Event::Kind::kSnapshotInstalled:
      return "snapshot-installed";
    case raft::Event::Kind::kSnapshotRejected:
      return "snapshot-rejected";
    case raft::Event::Kind::kCheckpointStored:
      return "checkpoint-stored";
    case raft::Event::Kind::kMembershipChanged:
      return "membership-changed";
    case raft::Event::Kind::kTransferBegan:
      return "transfer-began";
    case raft::Event::Kind::kTransferEnded:
      return "transfer-ended";
    case raft::Event::Kind::kExpelled:
      return "expelled";
    case raft::Event::Kind::kOtherCluster:
      return "other-cluster";
    case raft::Event::Kind::kShortOfSpace:
      return "no-space";
    case raft::Event::Kind::kHasSpace:
      return "space-again";
    case raft::Event::Kind::kHistoryDropped:
      return "history-dropped";
    case raft::Event::Kind::kCheckpointStalled:
      return "checkpoint-stalled";
  }
  return "?";
}

std::string Describe(const raft::Event& event) {
  const auto kind = [&] {
    switch (event.kind) {
      case raft::Event::Kind::kBecameFollower:
        return "became follower";
      case raft::Event::Kind::kBecamePreCandidate:
        return "became pre-candidate";
      case raft::Event::Kind::kBecameCandidate:
        return "became candidate";
      case raft::Event::Kind::kBecameLeader:
        return "became LEADER";
      case raft::Event::Kind::kSteppedDown:
        return "stepped down";
      case raft::Event::Kind::kLeaderChanged:
        return "knows the leader";
      case raft::Event::Kind::kTruncatedLog:
        return "truncated its log";
      case raft::Event::Kind::kCompactedLog:
        return "compacted its log";
      case raft::Event::Kind::kSnapshotResumed:
        return "went on with a snapshot";
      case raft::Event::Kind::kSnapshotReplaced:
        return "took a newer snapshot";
      case raft::Event::Kind::kSnapshotSent:
        return "sent a snapshot";
      case raft::Event::Kind::kSnapshotInstalled:
        return "installed a snapshot";
      case raft::Event::Kind::kSnapshotRejected:
        return "rejected a snapshot";
      case raft::Event::Kind::kCheckpointStored:
        return "stored a checkpoint";
      case raft::Event::Kind::kMembershipChanged:
        return "has other members";
      case raft::Event::Kind::kTransferBegan:
        return "hands leadership over";
      case raft::Event::Kind::kTransferEnded:
        return "has ended to hand leadership over";
      case raft::Event::Kind::kExpelled:
        return "is no member any more";
      case raft::Event::Kind::kOtherCluster:
        return "has met another cluster";
      case raft::Event::Kind::kShortOfSpace:
        return "is short of space";
      case raft::Event::Kind::kHasSpace:
        return "has space again";
      case raft::Event::Kind::kHistoryDropped:
        return "compacts the history early";
      case raft::Event::Kind::kCheckpointStalled:
        return "finds its checkpoint stalled";
    }
    return "?";
  };
  std::string text = std::string(kind()) + ", term " + Number(event.term.value);
  if (event.peer != NodeId()) {
    text += ", " + NodeName(event.peer);
  }
  if (event.index != Index()) {
    text += ", index " + Number(event.index.value);
  }
  return event.text.empty() ? text : text + ": " + event.text;
}

std::string Describe(const Reply& reply) {
  if (const auto* refusal = std::get_if<Refusal>(&reply.result)) {
    const auto kind = [&] {
      switch (refusal->kind) {
        case RefusalKind::kNotLeader:
          return "not leader";
        case RefusalKind::kOverloaded:
          return "overloaded";
        case RefusalKind::kInvalid:
          return "invalid";
        case RefusalKind::kDropped:
          return "dropped";
        case RefusalKind::kUnknown:
          return "unknown";
        case RefusalKind::kNotReady:
          return "not ready";
        case RefusalKind::kNoSpace:
          return "no space";
      }
      return "?";
    };
    return std::string(kind()) + ": " + refusal->text;
  }
  if (const auto* read = std::get_if<ReadResult>(&reply.result)) {
    return "read at revision " + Number(read->revision.value) +
           (read->path == ReadPath::kLease ? ", by the leader lease" : "");
  }
  if (const auto* changed = std::get_if<MembershipChanged>(&reply.result)) {
    return "members: " + raft::ToText(changed->membership.membership);
  }
  if (const auto* transferred = std::get_if<LeadershipTransferred>(&reply.result)) {
    return "leadership handed to " + NodeName(transferred->target);
  }
  const auto& result = std::get<kv::CommandResult>(reply.result);
  if (const auto* done = std::get_if<kv::TransactionResult>(&result)) {
    if (const Bytes* const output = kv::OutputOf(*done)) {
      return (done->succeeded ? "returned " : "failed with ") + Quoted(output->view()) +
             " at revision " + Number(done->revision.value);
    }
    return std::string(done->succeeded ? "succeeded" : "conditions failed") + " at revision " +
           Number(done->revision.value);
  }
  if (const auto* opened = std::get_if<kv::SessionOpened>(&result)) {
    return "session " + Number(opened->session.value);
  }
  if (const auto* closed = std::get_if<kv::SessionClosed>(&result)) {
    return closed->existed ? "session closed" : "no such session";
  }
  if (const auto* compacted = std::get_if<kv::Compacted>(&result)) {
    return "compacted at revision " + Number(compacted->revision.value);
  }
  if (const auto* granted = std::get_if<kv::LeaseGranted>(&result)) {
    return LeaseName(granted->lease) + " granted";
  }
  if (std::holds_alternative<kv::LeaseRevoked>(result)) {
    return "lease revoked";
  }
  if (std::holds_alternative<kv::LeaseRenewed>(result)) {
    return "lease renewed";
  }
  const auto* error = std::get_if<kv::CommandError>(&result);
  return error == nullptr ? "done" : "error: " + net::FromCommandError(*error).text;
}

}  // namespace lockstep::sim
