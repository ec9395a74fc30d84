#include "server/tools/ctl/output/output.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "server/node/base/health_rules.h"
#include "server/node/base/text.h"
#include "server/tools/ctl/doctor/finding.h"
#include "server/tools/ctl/output/json.h"

namespace lockstep::server::ctl {
namespace {

std::string ToJson(const std::optional<kv::KeyValue>& found) {
  if (!found) {
    return "null";
  }
  return Json()
      .Bytes("key", found->key)
      .Bytes("value", found->value)
      .Number("create_revision", found->create_revision.value)
      .Number("mod_revision", found->mod_revision.value)
      .Number("version", found->version)
      .Object();
}

std::string ToJson(const kv::OperationResult& result) {
  if (const auto* get = std::get_if<kv::GetResult>(&result)) {
    return Json().Text("operation", "get").Raw("found", ToJson(get->found)).Object();
  }
  if (const auto* put = std::get_if<kv::PutResult>(&result)) {
    return Json().Text("operation", "put").Raw("previous", ToJson(put->previous)).Object();
  }
  const auto& removed = std::get<kv::DeleteResult>(result);
  return Json().Text("operation", "delete").Raw("previous", ToJson(removed.previous)).Object();
}

Json Ok(Revision revision) {
  Json json;
  json.Bool("ok", true).Number("revision", revision.value);
  return json;
}

Printed Line(ExitCode code, const std::string& line) { return {code, line + "\n", ""}; }

std::string Describe(const std::optional<kv::KeyValue>& found) {
  return found ? Quoted(found->value) : "(absent)";
}

std::string Describe(const kv::OperationResult& result) {
  if (const auto* get = std::get_if<kv::GetResult>(&result)) {
    return absl::StrCat("get     ", Describe(get->found));
  }
  if (const auto* put = std::get_if<kv::PutResult>(&result)) {
    return absl::StrCat("put     was ", Describe(put->previous));
  }
  return absl::StrCat("delete  was ", Describe(std::get<kv::DeleteResult>(result).previous));
}

Printed PrintError(ExitCode code, const char* outcome, const char* meaning, net::ErrorKind kind,
                   const std::string& reason, bool json) {
  if (json) {
    return Line(code, Json()
                          .Bool("ok", false)
                          .Text("outcome", outcome)
                          .Text("error", net::Name(kind))
                          .Text("message", reason)
                          .Object());
  }
  return {code, "",
          absl::StrCat("lockstepctl: ", meaning, ": ", reason, " (", std::string(net::Name(kind)),
                       ")\n")};
}

const char* RoleName(v1::Role role) {
  switch (role) {
    case v1::FOLLOWER:
      return "follower";
    case v1::PRE_CANDIDATE:
      return "pre-candidate";
    case v1::CANDIDATE:
      return "candidate";
    case v1::LEADER:
      return "leader";
    default:
      return "unknown";
  }
}

std::string Hex(std::uint64_t number) { return absl::StrFormat("%016x", number); }

std::string ToJson(const NodeAnswer& answer) {
  Json json;
  json.Text("endpoint", answer.endpoint).Bool("reachable", answer.status.has_value());
  if (!answer.status) {
    return json.Text("reason", answer.reason).Object();
  }
  const v1::StatusResponse& status = *answer.status;
  json.Number("node_id", status.node_id())
      .Text("cluster_id", std::to_string(status.cluster_id()))
      .Text("role", RoleName(status.role()))
      .Bool("healthy", status.leader_id() != 0 && !status.other_cluster() &&
                           !status.inconsistent() && !status.replaying() && !status.disk_stalled())
      .Number("term", status.term())
      .Number("leader_id", status.leader_id())
      .Text("leader_address", status.leader_address())
      .Number("first_index", status.first_index())
      .Number("last_index", status.last_index())
      .Number("durable_index", status.durable_index())
      .Number("commit_index", status.commit_index())
      .Number("applied_index", status.applied_index())
      .Number("checkpoint_index", status.checkpoint_index())
      .Number("revision", status.revision())
      .Text("digest", Hex(status.digest()))
      .Number("keys", status.keys())
      .Number("sessions", status.sessions())
      .Number("pending_requests", status.pending_requests())
      .Number("log_db_bytes", status.log_db_bytes())
      .Number("state_db_bytes", status.state_db_bytes())
      .Number("disk_free_bytes", status.disk_free_bytes())
      .Bool("no_space", status.no_space())
      .Bool("other_cluster", status.other_cluster())
      .Bool("inconsistent", status.inconsistent())
      .Bool("replaying", status.replaying())
      .Text("origin", std::to_string(status.origin()))
      .Raw("troubles",
           JsonArray(status.troubles(), [](const std::string& text) { return JsonString(text); }))
      .Bool("client_tls", status.client_tls())
      .Bool("peer_tls", status.peer_tls())
      .Text("version", status.version())
      .Number("log_format_version", status.log_format_version())
      .Number("state_format_version", status.state_format_version())
      .Number("uptime_ms", static_cast<std::uint64_t>(status.uptime_ns() / 1'000'000));
  return json.Object();
}

std::string Table(const std::vector<std::vector<std::string>>& rows) {
  std::vector<std::size_t> widths;
  for (const std::vector<std::string>& row : rows) {
    widths.resize(std::max(widths.size(), row.size()));
    // The last cell of a row may run on: it is a sentence where a node did not answer.
    for (std::size_t i = 0; i + 1 < row.size(); ++i) {
      widths[i] = std::max(widths[i], row[i].size());
    }
  }
  std::string text;
  for (const std::vector<std::string>& row : rows) {
    for (std::size_t i = 0; i < row.size(); ++i) {
      const bool last = i + 1 == row.size();
      absl::StrAppend(&text, row[i], last ? "\n" : std::string(widths[i] - row[i].size() + 2, ' '));
    }
  }
  return text;
}

std::string DescribeHealth(const v1::StatusResponse& status) {
  const char* const health = status.other_cluster()    ? "other cluster"
                             : status.inconsistent()   ? "inconsistent"
                             : status.leader_id() == 0 ? "no leader"
                             : status.replaying()      ? "replaying"
                             : status.disk_stalled()   ? "disk stalled"
                             : status.no_space()       ? "no space"
                                                       : "healthy";
  const char* const encrypted = status.client_tls() && status.peer_tls() ? ", TLS"
                                : status.client_tls()                    ? ", TLS with clients"
                                : status.peer_tls()                      ? ", TLS with peers"
                                                                         : "";
  return absl::StrCat(health, encrypted, status.alarms().empty() ? "" : ", alarm raised");
}

std::vector<std::string> Row(const NodeAnswer& answer) {
  if (!answer.status) {
    return {answer.endpoint, "-",
            absl::StrCat(answer.is_denied ? "needs --user: " : "unreachable: ", answer.reason)};
  }
  const v1::StatusResponse& status = *answer.status;
  return {answer.endpoint,
          std::to_string(status.node_id()),
          RoleName(status.role()),
          std::to_string(status.term()),
          status.leader_id() == 0 ? "-" : std::to_string(status.leader_id()),
          std::to_string(status.applied_index()),
          std::to_string(status.commit_index()),
          std::to_string(status.revision()),
          std::to_string(status.keys()),
          Hex(status.digest()),
          FormatSize(status.log_db_bytes()),
          FormatSize(status.state_db_bytes()),
          DescribeHealth(status)};
}

// Members compare their digests only now and then, and those of older releases report no difference.
std::vector<NodeAnswer> WithDigestsCompared(std::vector<NodeAnswer> answers) {
  for (NodeAnswer& answer : answers) {
    if (!answer.status) {
      continue;
    }
    v1::StatusResponse& own = *answer.status;
    for (const NodeAnswer& other : answers) {
      if (!own.inconsistent() && other.status && DigestsDiffer(own, *other.status)) {
        own.set_inconsistent(true);
        own.add_troubles(absl::StrCat("its digest at index ", own.applied_index(),
                                      " differs from that of node ", other.status->node_id(),
                                      ": they hold different data. Run 'lockstepctl doctor'"));
      }
    }
  }
  return answers;
}

const char* StandingName(v1::Member::Standing standing) {
  switch (standing) {
    case v1::Member::VOTER:
      return "voter";
    case v1::Member::LEARNER:
      return "learner";
    case v1::Member::LEAVING:
      return "leaving";
    default:
      return "unknown";
  }
}

std::string ToJson(const v1::Member& member) {
  return Json()
      .Number("node_id", member.node_id())
      .Text("standing", StandingName(member.standing()))
      .Bool("promote", member.promote())
      .Number("replaces", member.replaces())
      .Number("priority", member.priority())
      .Text("peer_address", member.peer_address())
      .Text("client_address", member.client_address())
      .Object();
}

using View = std::optional<v1::StatusResponse>;

std::vector<std::uint64_t> UnreachableIn(const View& view) {
  return view ? UnreachableMembers(*view) : std::vector<std::uint64_t>();
}

Json& AddAvailability(const View& view, Json& json) {
  if (!view) {
    return json;
  }
  const std::vector<std::uint64_t> unreachable = UnreachableMembers(*view);
  return json
      .Raw("unreachable_members",
           JsonArray(unreachable, [](std::uint64_t id) { return std::to_string(id); }))
      .Raw("fault_tolerance", std::to_string(CountVoters(*view, unreachable).fault_tolerance()));
}

// Empty if all members are reachable.
std::string DescribeAvailability(const View& view) {
  const std::vector<std::uint64_t> unreachable = UnreachableIn(view);
  if (unreachable.empty()) {
    return "";
  }
  std::string text = "\n";
  for (const std::uint64_t id : unreachable) {
    const std::optional<Duration> silence = SilenceOf(*view, id);
    absl::StrAppend(&text, "node ", id,
                    silence ? absl::StrCat(" has not been heard for ", FormatDuration(*silence))
                            : absl::StrCat(" is not connected to node ", view->node_id()),
                    "; ");
  }
  const int tolerance = CountVoters(*view, unreachable).fault_tolerance();
  return absl::StrCat(text,
                      tolerance < 0 ? "the other voters are no quorum"
                      : tolerance == 0
                          ? "one more failure loses the quorum"
                          : absl::StrCat(tolerance + 1, " more failures lose the quorum"),
                      ". Run 'lockstepctl doctor'.\n");
}

std::string NoteOf(const v1::Member& member, std::uint64_t leader, const View& view) {
  if (const v1::Member* const seen = view ? FindMember(*view, member.node_id()) : nullptr;
      seen != nullptr && IsUnreachable(*view, *seen)) {
    return "unreachable";
  }
  if (member.node_id() == leader) {
    return "leader";
  }
  if (!member.promote() || member.standing() != v1::Member::LEARNER) {
    return "";
  }
  return member.replaces() == 0 ? "becomes a voter once it has caught up"
                                : absl::StrCat("takes the place of node ", member.replaces(),
                                               " once it has caught up");
}

// Empty if all responses are from one cluster.
std::string DescribeDifferentClusters(const std::vector<NodeAnswer>& answers) {
  for (const NodeAnswer& a : answers) {
    for (const NodeAnswer& b : answers) {
      if (a.status && b.status && !IsSameCluster(*a.status, *b.status)) {
        return absl::StrCat(
            "\n", a.endpoint, " and ", b.endpoint,
            " belong to different clusters: check --endpoints, and run 'lockstepctl doctor'\n");
      }
    }
  }
  return "";
}

}  // namespace

Printed Print(const v1::MembersResponse& members, bool json, const View& view) {
  if (json) {
    const auto to_json = [](const v1::Member& member) { return ToJson(member); };
    return Line(ExitCode::kOk,
                AddAvailability(view, Json()
                                          .Bool("ok", true)
                                          .Text("cluster_id", std::to_string(members.cluster_id()))
                                          .Number("membership_index", members.membership_index())
                                          .Number("leader_id", members.leader_id())
                                          .Raw("members", JsonArray(members.members(), to_json)))
                    .Object());
  }
  std::vector<std::vector<std::string>> rows = {
      {"NODE", "STANDING", "PRIORITY", "PEER", "CLIENT", "NOTE"}};
  for (const v1::Member& member : members.members()) {
    rows.push_back({std::to_string(member.node_id()), StandingName(member.standing()),
                    std::to_string(member.priority()), member.peer_address(),
                    member.client_address(), NoteOf(member, members.leader_id(), view)});
  }
  // Scripts read the table's rows.
  return {ExitCode::kOk, Table(rows), DescribeAvailability(view)};
}

Printed Print(const LeaderTransferCommand&, NodeId leader, bool json) {
  if (json) {
    return Line(ExitCode::kOk, Json().Bool("ok", true).Number("node_id", leader.value).Object());
  }
  return Line(ExitCode::kOk, absl::StrCat("leadership went to node ", leader.value));
}

Printed Print(const v1::SessionsResponse& response, bool json) {
  std::vector<const v1::SessionInfo*> sessions;
  for (const v1::SessionInfo& session : response.sessions()) {
    sessions.push_back(&session);
  }
  std::stable_sort(sessions.begin(), sessions.end(),
                   [](const v1::SessionInfo* a, const v1::SessionInfo* b) {
                     return a->idle_ms() > b->idle_ms();
                   });
  if (json) {
    const auto to_json = [](const v1::SessionInfo* session) {
      return Json()
          .Number("session_id", session->session_id())
          .Text("owner", session->owner())
          .Number("idle_ms", static_cast<std::uint64_t>(session->idle_ms()))
          .Number("time_to_live_ms", static_cast<std::uint64_t>(session->time_to_live_ms()))
          .Number("replies", session->replies())
          .Number("reply_bytes", session->reply_bytes())
          .Object();
    };
    return Line(ExitCode::kOk, Json()
                                   .Bool("ok", true)
                                   .Number("sessions_max", response.sessions_max())
                                   .Raw("sessions", JsonArray(sessions, to_json))
                                   .Object());
  }
  const auto seconds = [](std::int64_t ms) { return absl::StrFormat("%.1f s", ms / 1000.0); };
  std::vector<std::vector<std::string>> rows = {
      {"SESSION", "IDLE", "ENDS AFTER", "REPLIES", "SIZE", "OWNER"}};
  for (const v1::SessionInfo* session : sessions) {
    rows.push_back({std::to_string(session->session_id()), seconds(session->idle_ms()),
                    seconds(session->time_to_live_ms()), std::to_string(session->replies()),
                    FormatSize(session->reply_bytes()),
                    session->owner().empty() ? "-" : session->owner()});
  }
  return {ExitCode::kOk,
          absl::StrCat(Table(rows), response.sessions_size(), " of ", response.sessions_max(),
                       " sessions\n"),
          ""};
}

Printed Print(const SessionCloseCommand& command, std::uint64_t existed, bool json) {
  const ExitCode code = existed == command.sessions.size() ? ExitCode::kOk : ExitCode::kNotFound;
  if (json) {
    return Line(code, Json().Bool("ok", true).Number("closed", existed).Object());
  }
  return Line(code, absl::StrCat("closed ", existed, " of ", command.sessions.size()));
}

Printed Print(const PutCommand& command, const net::PutReply& reply, bool json) {
  if (json) {
    return Line(ExitCode::kOk, Ok(reply.revision).Raw("previous", ToJson(reply.previous)).Object());
  }
  return Line(ExitCode::kOk,
              absl::StrCat("revision ", reply.revision.value,
                           command.with_previous ? ", was " + Describe(reply.previous) : ""));
}

Printed Print(const GetCommand& command, const net::GetReply& reply, bool json) {
  const bool all = std::all_of(reply.keys.begin(), reply.keys.end(),
                               [](const auto& found) { return found.has_value(); });
  Printed printed;
  printed.code = all ? ExitCode::kOk : ExitCode::kNotFound;
  if (json) {
    const auto to_json = [](const std::optional<kv::KeyValue>& found) { return ToJson(found); };
    printed.out = Ok(reply.revision).Raw("keys", JsonArray(reply.keys, to_json)).Object() + "\n";
    return printed;
  }
  for (std::size_t i = 0; i < reply.keys.size(); ++i) {
    if (!reply.keys[i]) {
      absl::StrAppend(&printed.err, "lockstepctl: there is no key ", Quoted(command.keys[i]), "\n");
    } else if (command.raw) {
      printed.out += reply.keys[i]->value;
    } else if (reply.keys.size() == 1) {
      absl::StrAppend(&printed.out, Quoted(reply.keys[i]->value), "\n");
    } else {
      absl::StrAppend(&printed.out, Quoted(command.keys[i]), " ", Quoted(reply.keys[i]->value),
                      "\n");
    }
  }
  return printed;
}

Printed Print(const DeleteCommand& command, const net::DeleteReply& reply, bool json) {
  const ExitCode code = reply.previous ? ExitCode::kOk : ExitCode::kNotFound;
  if (json) {
    return Line(code, Ok(reply.revision).Raw("previous", ToJson(reply.previous)).Object());
  }
  if (!reply.previous) {
    return {code, "", absl::StrCat("lockstepctl: there is no key ", Quoted(command.key), "\n")};
  }
  return Line(code, absl::StrCat("revision ", reply.revision.value));
}

Printed Print(const net::ConditionalReply& reply, bool json) {
  const ExitCode code = reply.succeeded ? ExitCode::kOk : ExitCode::kConditionFailed;
  if (json) {
    return Line(code, Ok(reply.revision)
                          .Bool("succeeded", reply.succeeded)
                          .Raw("current", ToJson(reply.current))
                          .Object());
  }
  if (!reply.succeeded) {
    return {code, "",
            absl::StrCat("lockstepctl: the condition did not hold: the key holds ",
                         Describe(reply.current), "\n")};
  }
  return Line(code, absl::StrCat("revision ", reply.revision.value));
}

Printed Print(const kv::TransactionResult& result, bool json) {
  const ExitCode code = result.succeeded ? ExitCode::kOk : ExitCode::kConditionFailed;
  if (json) {
    const auto to_json = [](const kv::OperationResult& one) { return ToJson(one); };
    return Line(code, Ok(result.revision)
                          .Bool("succeeded", result.succeeded)
                          .Raw("results", JsonArray(result.results, to_json))
                          .Object());
  }
  std::string text =
      absl::StrCat(result.succeeded ? "then" : "else", ", revision ", result.revision.value, "\n");
  for (const kv::OperationResult& one : result.results) {
    absl::StrAppend(&text, Describe(one), "\n");
  }
  return {code, text, ""};
}

Printed Print(const std::vector<NodeAnswer>& answers, bool json, const View& view) {
  const std::vector<NodeAnswer> nodes = WithDigestsCompared(answers);
  const bool all = std::all_of(nodes.begin(), nodes.end(),
                               [](const NodeAnswer& answer) { return answer.status.has_value(); });
  const bool differ = std::any_of(nodes.begin(), nodes.end(), [](const NodeAnswer& answer) {
    return answer.status && answer.status->inconsistent();
  });
  const ExitCode code = !all     ? ExitCode::kNotDone
                        : differ ? ExitCode::kConditionFailed
                                 : ExitCode::kOk;
  if (json) {
    const auto to_json = [](const NodeAnswer& answer) { return ToJson(answer); };
    return Line(
        code,
        AddAvailability(
            view, Json().Bool("ok", code == ExitCode::kOk).Raw("nodes", JsonArray(nodes, to_json)))
            .Object());
  }
  std::vector<std::vector<std::string>> rows = {{"ENDPOINT", "NODE", "ROLE", "TERM", "LEADER",
                                                 "APPLIED", "COMMITTED", "REVISION", "KEYS",
                                                 "DIGEST", "LOG.DB", "STATE.DB", "HEALTH"}};
  for (const NodeAnswer& answer : nodes) {
    rows.push_back(Row(answer));
    if (answer.status && answer.status->leader_id() != 0 && !UnreachableIn(view).empty()) {
      rows.back().back() += ", cluster degraded";
    }
  }
  std::string troubles;
  for (const NodeAnswer& answer : nodes) {
    if (answer.status) {
      for (const std::string& trouble : answer.status->troubles()) {
        absl::StrAppend(&troubles, "\nnode ", answer.status->node_id(), ": ", trouble, "\n");
      }
    }
  }
  return {code,
          Table(rows) + DescribeDifferentClusters(nodes) + troubles + DescribeAvailability(view),
          ""};
}

Printed Print(const net::NotDone& not_done, bool json) {
  return PrintError(ExitCode::kNotDone, "not-done", "certainly not done", not_done.kind,
                    not_done.reason, json);
}

Printed Print(const net::Unknown& unknown, bool json) {
  return PrintError(ExitCode::kUnknown, "unknown", "it is not known whether it was done",
                    unknown.kind, unknown.reason, json);
}

}  // namespace lockstep::server::ctl
