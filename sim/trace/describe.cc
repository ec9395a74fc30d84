#include "sim/trace/describe.h"

#include <algorithm>
#include <cstddef>
#include <variant>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "core/base/parsing.h"
#include "core/kv/auth/audit.h"
#include "core/kv/codec.h"
#include "core/kv/command/requests.h"
#include "net/error.h"
#include "net/reason.h"
#include "sim/history/history.h"

namespace lockstep::sim {
namespace {

std::string Number(std::uint64_t number) { return std::to_string(number); }

// ---- Messages. The first word is the name of the kind.

std::string BodyText(const raft::RequestVote& body) {
  return std::string(body.pre_vote ? "PreVote" : "RequestVote") +
         " last=" + Describe(body.last_log) + (body.transfer ? " transfer" : "");
}

std::string BodyText(const raft::RequestVoteReply& body) {
  return std::string(body.pre_vote ? "PreVoteReply " : "RequestVoteReply ") +
         (body.granted ? "granted" : "refused");
}

std::string BodyText(const raft::AppendEntries& body) {
  return "AppendEntries previous=" + Describe(body.previous) +
         " entries=" + Number(body.entries.size()) + " commit=" + Number(body.leader_commit.value) +
         " round=" + Number(body.round);
}

std::string BodyText(const raft::AppendEntriesReply& body) {
  return std::string("AppendEntriesReply ") + (body.success ? "success" : "refused") +
         " match=" + Number(body.match.value) +
         (body.success ? "" : " hint=" + Describe(body.hint)) + " round=" + Number(body.round);
}

std::string BodyText(const raft::InstallSnapshot& body) {
  const raft::SnapshotPart& chunk = body.part;
  return "InstallSnapshot last=" + Describe(chunk.last_included) +
         " offset=" + Number(chunk.offset) + " next=" + Number(chunk.next) +
         " bytes=" + Number(chunk.data.size()) + " round=" + Number(body.round);
}

std::string BodyText(const raft::InstallSnapshotReply& body) {
  return body.match != Index()
             ? "InstallSnapshotReply match=" + Number(body.match.value)
             : "InstallSnapshotReply last=" + Describe(body.last_included) +
                   " offset=" + Number(body.offset) + " next=" + Number(body.next);
}

std::string BodyText(const raft::TimeoutNow&) { return "TimeoutNow"; }
std::string BodyText(const raft::Knock&) { return "Knock"; }

std::string BodyText(const raft::ReadIndex& body) {
  return "ReadIndex number=" + Number(body.number);
}

std::string BodyText(const raft::Forward& body) {
  return "Forward number=" + Number(body.number) +
         (body.query ? " query of " + LeaseName(*body.query)
                     : " bytes=" + Number(body.command.size()));
}

std::string BodyText(const raft::ForwardReply& body) {
  return "ForwardReply number=" + Number(body.number) +
         (body.lease      ? " lease"
          : !body.refusal ? " position=" + Describe(body.position)
                          : " refused: " + body.text);
}

std::string BodyText(const raft::RenewalsRequest& body) {
  return absl::StrCat("RenewalsRequest number=", body.number, " table=", body.term.value,
                      " after=", body.after.value, " current=", body.current_at.value);
}

std::string BodyText(const raft::Renewals& body) {
  return absl::StrCat("Renewals number=", body.number, " table=", body.term.value,
                      " after=", body.after.value, " until=", body.until.value,
                      " leases=", body.renewals.size(), body.is_last ? " last" : "",
                      body.unknown_until ? "" : " incomplete");
}

std::string BodyText(const raft::ReadIndexReply& body) {
  return "ReadIndexReply number=" + Number(body.number) + " index=" + Number(body.read_index.value);
}

std::string BodyText(const raft::Refused& body) {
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

// ---- Transactions

std::string BodyText(const kv::Condition& condition) {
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

std::string BodyText(const kv::Range& range) {
  return "range " + Describe(range.keys) +
         (range.revision == Revision() ? "" : " at revision " + Number(range.revision.value)) +
         (range.limit == 0 ? "" : ", limit " + Number(range.limit));
}

std::string BodyText(const kv::Put& put) {
  return "put " + put.key + " " + history::Quote(put.value) +
         (put.lease == LeaseId() ? "" : " with " + LeaseName(put.lease));
}

std::string BodyText(const kv::Get& get) { return "get " + get.key; }
std::string BodyText(const kv::Delete& removal) { return "delete " + removal.key; }
std::string BodyText(const kv::DeleteRange& removal) { return "delete " + Describe(removal.keys); }
std::string BodyText(const kv::Nested&) { return "a transaction"; }

std::string BodyText(const std::vector<kv::Operation>& operations) {
  std::string text;
  for (const kv::Operation& operation : operations) {
    text += (text.empty() ? "" : ", ") +
            std::visit([](const auto& body) { return BodyText(body); }, operation);
  }
  return text.empty() ? "nothing" : text;
}

// ---- Commands and other requests

std::string BodyText(const kv::Transact& transact) {
  if (transact == kv::Transact()) {
    return "let time pass";
  }
  const kv::Transaction& transaction = transact.transaction;
  std::string text;
  for (const kv::Condition& condition : transaction.conditions) {
    text += (text.empty() ? "if " : " and ") + BodyText(condition);
  }
  text += (text.empty() ? "" : " then ") + BodyText(transaction.then);
  if (!transaction.otherwise.empty()) {
    text += " else " + BodyText(transaction.otherwise);
  }
  if (transact.invocation.has_value()) {
    text = "command " + Quoted(transact.invocation->input);
  }
  return transact.session == SessionId() ? text
                                         : absl::StrCat(text, " (session ", transact.session.value,
                                                        ", sequence ", transact.sequence, ")");
}

std::string BodyText(const kv::Compact& compact) {
  return (compact.advances ? "advance to revision " : "compact up to revision ") +
         Number(compact.revision.value);
}

std::string BodyText(const kv::GrantLease& grant) {
  return "grant " + LeaseName(grant.lease) + " for " + FormatTime(SimTime{} + grant.time_to_live) +
         " s";
}

// Omits hashes and digests.
std::string BodyText(const kv::AuthChange& change) {
  return std::string(kv::NameOf(change.action)) + (change.user.empty() ? "" : " " + change.user) +
         (change.role.empty() ? "" : " " + change.role);
}

std::string BodyText(const kv::SetAlarm& set) {
  return set.is_active ? "raise an alarm" : "disarm an alarm";
}

std::string BodyText(const kv::CloseSession& close) {
  return "close session " + Number(close.session.value);
}

std::string BodyText(const kv::RecordRenewals& record) {
  return "record the renewals of " + Number(record.renewals.size()) + " leases";
}

std::string BodyText(const kv::ExpireLeases& expire) {
  return expire.leases.size() == 1 ? "expire " + LeaseName(expire.leases.front())
                                   : "expire " + Number(expire.leases.size()) + " leases";
}

std::string BodyText(const kv::StandbyCommand&) { return "a command of a standby"; }
std::string BodyText(const kv::OpenSession&) { return "open a session"; }
std::string BodyText(const kv::RevokeLease& revoke) { return "revoke " + LeaseName(revoke.lease); }
std::string BodyText(const kv::RenewLease& renew) { return "renew " + LeaseName(renew.lease); }
std::string BodyText(const kv::LogIn& log_in) { return "log in as " + log_in.user; }
std::string BodyText(const kv::RenewToken&) { return "renew a token"; }
std::string BodyText(const Read& read) { return Describe(read); }
std::string BodyText(const raft::MembershipChange&) { return "change the membership"; }
std::string BodyText(const TransferLeadership&) { return "transfer leadership"; }

// ---- Replies

std::string RefusalName(Reason reason) {
  return absl::StrReplaceAll(std::string(net::Name(net::NativeError(reason).kind)), {{"-", " "}});
}

std::string BodyText(const kv::TransactionResult& result) {
  const std::string revision = " at revision " + Number(result.revision.value);
  if (const Bytes* const output = kv::OutputOf(result)) {
    return (result.succeeded ? "returned " : "failed with ") + Quoted(output->view()) + revision;
  }
  return (result.succeeded ? "succeeded" : "conditions failed") + revision;
}

std::string BodyText(const kv::SessionOpened& opened) {
  return "session " + Number(opened.session.value);
}

std::string BodyText(const kv::SessionClosed& closed) {
  return closed.existed ? "session closed" : "no such session";
}

std::string BodyText(const kv::Compacted& compacted) {
  return "compacted at revision " + Number(compacted.revision.value);
}

std::string BodyText(const kv::LeaseGranted& granted) {
  return LeaseName(granted.lease) + " granted";
}
std::string BodyText(const kv::LeaseRevoked&) { return "lease revoked"; }
std::string BodyText(const kv::LeaseRenewed&) { return "lease renewed"; }
std::string BodyText(const kv::AuthChanged&) { return "done"; }
std::string BodyText(const kv::TokenIssued&) { return "done"; }
std::string BodyText(const kv::AlarmSet&) { return "done"; }
std::string BodyText(const kv::StandbyChanged&) { return "done"; }
std::string BodyText(Reason error) { return "error: " + net::FromRejection(error).text; }

template <class... Bodies>
std::string VariantText(const std::variant<Bodies...>& any) {
  return std::visit([](const auto& body) { return BodyText(body); }, any);
}

// ---- Raft's events

struct RaftEventText {
  const char* name;
  const char* text;
};

RaftEventText TextOfRaftEvent(raft::Event::Kind kind) {
  using enum raft::Event::Kind;
  switch (kind) {
    case kBecameFollower:
      return {"became-follower", "became follower"};
    case kBecamePreCandidate:
      return {"became-pre-candidate", "became pre-candidate"};
    case kBecameCandidate:
      return {"became-candidate", "became candidate"};
    case kBecameLeader:
      return {"became-leader", "became LEADER"};
    case kSteppedDown:
      return {"stepped-down", "stepped down"};
    case kLeaderChanged:
      return {"leader-known", "knows the leader"};
    case kTruncatedLog:
      return {"truncated-log", "truncated its log"};
    case kCompactedLog:
      return {"compacted-log", "compacted its log"};
    case kSnapshotResumed:
      return {"snapshot-resumed", "went on with a snapshot"};
    case kSnapshotReplaced:
      return {"snapshot-replaced", "took a newer snapshot"};
    case kSnapshotSent:
      return {"snapshot-sent", "sent a snapshot"};
    case kSnapshotInstalled:
      return {"snapshot-installed", "installed a snapshot"};
    case kSnapshotRejected:
      return {"snapshot-rejected", "rejected a snapshot"};
    case kCheckpointStored:
      return {"checkpoint-stored", "stored a checkpoint"};
    case kMembershipChanged:
      return {"membership-changed", "has other members"};
    case kTransferBegan:
      return {"transfer-began", "hands leadership over"};
    case kTransferEnded:
      return {"transfer-ended", "has ended to hand leadership over"};
    case kExpelled:
      return {"expelled", "is no member any more"};
    case kOtherCluster:
      return {"other-cluster", "has met another cluster"};
    case kShortOfSpace:
      return {"no-space", "is short of space"};
    case kHasSpace:
      return {"space-again", "has space again"};
    case kHistoryDropped:
      return {"history-dropped", "compacts the history early"};
    case kCheckpointStalled:
      return {"checkpoint-stalled", "finds its checkpoint stalled"};
    case kSessionsEvicted:
      return {"sessions-evicted", "closes sessions for lack of memory"};
    case kPeerTooOld:
      return {"member-outdated", "ignores a member of an unsupported release"};
  }
  return {"?", "?"};
}

}  // namespace

std::string NodeName(NodeId node) { return "n" + Number(node.value); }

std::string LeaseIdText(std::int64_t id) {
  const auto bits = static_cast<std::uint64_t>(id);
  const std::uint64_t magnitude = id < 0 ? 0 - bits : bits;
  return absl::StrCat(id < 0 ? "-" : "", magnitude < 10 ? "" : "0x", absl::Hex(magnitude));
}

std::string LeaseName(LeaseId lease) {
  return "lease " + LeaseIdText(static_cast<std::int64_t>(lease.value));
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

std::string Describe(const kv::Command& command) { return VariantText(command); }
std::string Describe(const Request& request) { return VariantText(request.body); }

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
    text = BodyText(*read.range);
  } else if (read.transaction.has_value()) {
    text = BodyText(kv::Transact{.transaction = *read.transaction});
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

std::string Describe(const raft::Message& message) {
  return VariantText(message.body) + " term=" + Number(message.term.value);
}

std::string NameOf(const raft::Message& message) {
  const auto* append = std::get_if<raft::AppendEntries>(&message.body);
  const std::string text = VariantText(message.body);
  return append != nullptr && append->entries.empty() ? "Heartbeat"
                                                      : text.substr(0, text.find(' '));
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

const char* Name(raft::Event::Kind kind) { return TextOfRaftEvent(kind).name; }

std::string Describe(const raft::Event& event) {
  std::string text = absl::StrCat(TextOfRaftEvent(event.kind).text, ", term ", event.term.value);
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
    return absl::StrCat(RefusalName(refusal->reason), ": ", refusal->text);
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
  return VariantText(std::get<kv::CommandResult>(reply.result));
}

std::string Printable(std::string_view text) {
  std::string line;
  for (const char c : text) {
    line += absl::ascii_iscntrl(static_cast<unsigned char>(c)) ? absl::CEscape(std::string(1, c))
                                                               : std::string(1, c);
  }
  return line;
}

std::string EscapeBinary(std::string_view text) {
  std::string escaped;
  while (!text.empty()) {
    const std::size_t length = text.front() == '\0' ? 0 : Utf8Length(text);
    const std::string next(text.substr(0, std::max<std::size_t>(length, 1)));
    escaped += length == 0 ? absl::CHexEscape(next) : next;
    text.remove_prefix(next.size());
  }
  return escaped;
}

std::string Quoted(std::string_view bytes) {
  constexpr std::size_t kBytesMax = 200;
  return absl::StrCat("\"", absl::CHexEscape(std::string(bytes.substr(0, kBytesMax))),
                      bytes.size() > kBytesMax ? "\"..." : "\"");
}

std::string ShellQuoted(std::string_view text) {
  const auto is_plain = [](char c) {
    return absl::ascii_isalnum(static_cast<unsigned char>(c)) ||
           std::string_view("_-+./:,@").find(c) != std::string_view::npos;
  };
  if (!text.empty() && std::ranges::all_of(text, is_plain)) {
    return std::string(text);
  }
  return absl::StrCat("'", absl::StrReplaceAll(std::string(text), {{"'", "'\\''"}}), "'");
}

std::string KeyValueText(const std::string& key, const std::optional<kv::KeyValue>& state) {
  if (!state.has_value()) {
    return "no key " + key;
  }
  return absl::StrCat(state->key, " = ", history::Quote(std::string(state->value.view())),
                      " (create revision ", state->create_revision.value, ", mod revision ",
                      state->mod_revision.value, ", version ", state->version,
                      state->lease == LeaseId() ? "" : absl::StrCat(", lease ", state->lease.value),
                      ")");
}

}  // namespace lockstep::sim
