// `lockstepctl standby`. The leader does the work, so an interrupted command can simply be repeated.

#include <unistd.h>

#include <csignal>
#include <iostream>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "net/client/caller.h"
#include "net/proto/standby.pb.h"
#include "server/node/base/tls_inspector.h"
#include "server/node/rpc/method_table.h"
#include "server/tools/ctl/command.h"
#include "server/tools/ctl/doctor/finding.h"
#include "server/tools/ctl/flags.h"
#include "storage/status.h"

namespace lockstep::server::ctl {
namespace {

using StandbyStatus = v1::StandbyStatus;
using StandbyOutcome = net::Outcome<StandbyStatus>;

constexpr Duration kStandbyPollInterval = Milliseconds(100);
// The leader may need this long to reach the other cluster, and to undo a switchover.
constexpr Duration kLeaderWorkTime = Seconds(20);

class StandbyClient {
 public:
  explicit StandbyClient(const Context& context) : context_(context), caller_(CallerOf(context)) {}

  StandbyOutcome Call(const std::string& method, const google::protobuf::MessageLite& request,
                      Duration work_time = {}) {
    const std::string path = "/lockstep.v1.Standby/" + method;
    // A repeated switchover may pause the writes again.
    const net::Method described{path, method == "Status"       ? net::Idempotency::kReadOnly
                                      : method == "Switchover" ? net::Idempotency::kNotIdempotent
                                                               : net::Idempotency::kIdempotent};
    net::Caller::Call call(caller_, {.timeout = context_.timeout + work_time},
                           net::Caller::Route::kLeader);
    StandbyStatus status;
    // A member that hangs is passed over soon, but a leader at work gets its time.
    const std::optional<net::Error> error = caller_.Retry(
        call, described, [&](const std::string& address, net::CallParameters parameters) {
          std::optional<net::Error> failed =
              caller_.Send(address, methods::kStandbyStatus.path, v1::StandbyStatusRequest(),
                           &status, parameters);
          if (failed) {
            failed->certain = true;
          } else if (method != "Status") {
            parameters.deadline = parameters.deadline + work_time;
            failed = caller_.Send(address, path, request, &status, parameters);
          }
          return failed;
        });
    return error ? StandbyOutcome(*error) : StandbyOutcome(status);
  }
  net::Environment& environment() { return caller_.environment(); }
  StandbyOutcome Status() { return Call("Status", v1::StandbyStatusRequest()); }

  // Polls until `is_done` holds, nothing is copied any more, or the cluster does not respond. Logs the progress.
  template <class Predicate>
  StandbyOutcome Await(const Predicate& is_done) {
    for (ProgressLogger progress;; caller_.environment().Sleep(kStandbyPollInterval)) {
      StandbyOutcome outcome = Status();
      if (!outcome.done() || outcome.value().urls().empty() ||
          !outcome.value().divergence().empty() || is_done(outcome.value())) {
        return outcome;
      }
      progress.Show([&outcome] { return DescribeProgress(outcome.value()); });
    }
  }

  // Waits briefly until the leader has checked each predecessor. Returns `outcome` if it does not respond.
  StandbyOutcome AwaitPredecessors(StandbyOutcome outcome) {
    const auto is_checked = [](const StandbyStatus::Predecessor& each) {
      return each.is_fenced() || !each.problem().empty();
    };
    const Instant end = environment().Now() + kLeaderWorkTime;
    while (outcome.done() && !absl::c_all_of(outcome.value().predecessors(), is_checked) &&
           environment().Now() < end) {
      environment().Sleep(kStandbyPollInterval);
      StandbyOutcome next = Status();
      outcome = next.done() ? std::move(next) : std::move(outcome);
    }
    return outcome;
  }

 private:
  static std::string DescribeProgress(const StandbyStatus& status) {
    if (!status.error().empty()) {
      return "retrying after an error: " + Quoted(status.error());
    }
    if (status.snapshot_bytes_left() != 0) {
      return absl::StrCat("downloading a snapshot: ", FormatSize(status.snapshot_bytes_left()),
                          " left");
    }
    return status.has_caught_up() && status.comparing()
               ? "comparing all keys"
               : absl::StrCat("copying: this cluster is at revision ", status.revision(),
                              ", and the other one at ", status.other_revision());
  }

  const Context& context_;
  net::Caller caller_;
};

bool IsStandby(const StandbyStatus& status) {
  return status.mode() == StandbyStatus::SEEDING || status.mode() == StandbyStatus::FOLLOWING;
}

std::string UrlsOf(const StandbyStatus& status) {
  return Quoted(absl::StrJoin(status.urls(), ","));
}

std::string DescribeMode(const StandbyStatus& status) {
  switch (status.mode()) {
    case StandbyStatus::SEEDING:
      return "seeding: loads a snapshot of its source, and serves no keys";
    case StandbyStatus::FOLLOWING:
      return "following: serves only serializable reads and watches";
    case StandbyStatus::FENCED:
      return "fenced: serves only serializable reads of a given revision";
    case StandbyStatus::REPLAYING:
      return "replaying: accepts writes, and repeats them in etcd";
    default:
      return "active: accepts writes";
  }
}

std::string DescribeComparison(const StandbyStatus& status) {
  if (!status.divergence().empty()) {
    return "DIVERGED: " + Quoted(status.divergence());
  }
  return status.has_compared_age_ns()
             ? absl::StrCat("equal: compared ", status.compared_keys(),
                            status.compared_keys() == 1 ? " key " : " keys ",
                            FormatDuration({status.compared_age_ns()}), " ago")
             : "not compared yet";
}

std::string DescribePredecessor(const StandbyStatus::Predecessor& predecessor) {
  return absl::StrCat(predecessor.is_etcd() ? "etcd" : "Lockstep", " at ",
                      Quoted(absl::StrJoin(predecessor.urls(), ",")),
                      predecessor.is_fenced() ? ": accepts no writes of clients"
                      : predecessor.problem().empty()
                          ? ": not checked yet"
                          : ": UNSAFE: " + Quoted(predecessor.problem()));
}

std::string PredecessorJson(const StandbyStatus::Predecessor& predecessor) {
  return Json()
      .Raw("urls", JsonArray(predecessor.urls(), &JsonString))
      .Text("kind", predecessor.is_etcd() ? "etcd" : "lockstep")
      .Bool("fenced", predecessor.is_fenced())
      .Bytes("problem", predecessor.problem())
      .Object();
}

Json StandbyJson(const StandbyStatus& status) {
  Json json = OkJson(Revision{status.revision()});
  json.Text("mode", absl::AsciiStrToLower(StandbyStatus::Mode_Name(status.mode())));
  if (status.switched_at() != 0) {
    json.Number("switched_at", status.switched_at());
  }
  if (!status.predecessors().empty()) {
    json.Raw("predecessors", JsonArray(status.predecessors(), &PredecessorJson));
  }
  if (status.urls().empty()) {
    return status.divergence().empty()
               ? json
               : json.Text("data", "diverged").Bytes("divergence", status.divergence());
  }
  json.Raw("urls", JsonArray(status.urls(), &JsonString))
      .Text("other_kind", status.other_is_etcd() ? "etcd" : "lockstep")
      .Number("other_revision", status.other_revision())
      .Bool("caught_up", status.has_caught_up())
      .Bool("switching", status.switching())
      .Text("data", !status.divergence().empty()   ? "diverged"
                    : status.has_compared_age_ns() ? "equal"
                                                   : "not-compared")
      .Bytes("divergence", status.divergence())
      .Bytes("last_error", status.error());
  if (status.has_lag_ns()) {
    json.Number("lag_ms", status.lag_ns() / Milliseconds(1).ns);
  }
  if (status.has_compared_age_ns()) {
    json.Number("compared_keys", status.compared_keys())
        .Number("compared_age_ms", status.compared_age_ns() / Milliseconds(1).ns);
  }
  return json;
}

// `headline`, if given, replaces the table.
Printed PrintStandby(const StandbyOutcome& outcome, bool json, const std::string& headline = {}) {
  if (!outcome.done()) {
    return PrintFailure(outcome, json);
  }
  const StandbyStatus& status = outcome.value();
  const ExitCode code = status.divergence().empty() ? ExitCode::kOk : ExitCode::kConditionFailed;
  if (json) {
    return PrintJson(StandbyJson(status), code);
  }
  if (!headline.empty() && code == ExitCode::kOk) {
    return PrintLine(headline);
  }
  std::vector<std::vector<std::string>> rows = {{"mode", DescribeMode(status)},
                                                {"revision", absl::StrCat(status.revision())}};
  if (!status.urls().empty()) {
    rows.push_back(
        {IsStandby(status) ? "source" : "target",
         absl::StrCat(status.other_is_etcd() ? "etcd" : "Lockstep", " at ", UrlsOf(status),
                      status.other_revision() == 0
                          ? ""
                          : absl::StrCat(", revision ", status.other_revision()))});
    if (status.has_lag_ns()) {
      rows.push_back(
          {"lag", absl::StrCat(status.has_caught_up() ? "at most " : "not caught up for ",
                               FormatDuration({status.lag_ns()}))});
    }
  }
  if (!status.urls().empty() || !status.divergence().empty()) {
    rows.push_back({"data", DescribeComparison(status)});
  }
  for (const StandbyStatus::Predecessor& predecessor : status.predecessors()) {
    rows.push_back({"predecessor", DescribePredecessor(predecessor)});
  }
  if (!status.error().empty()) {
    rows.push_back({"error", Quoted(status.error())});
  }
  if (status.mode() == StandbyStatus::REPLAYING && !status.divergence().empty()) {
    rows.push_back({"next", "run 'lockstepctl standby replay' again, or with --stop"});
  }
  if (status.switching()) {
    rows.push_back({"switchover",
                    absl::StrCat("UNFINISHED: run 'lockstepctl standby switchover",
                                 IsStandby(status) ? "" : " --to etcd", "' again, or add --undo")});
  }
  return {code, Table(rows), ""};
}

// Prints what is about to happen. Only a terminal is asked for a confirmation.
bool Announce(const std::string& plan, bool is_confirmed) {
  std::cerr << plan << std::flush;
  if (is_confirmed || isatty(STDIN_FILENO) == 0) {
    return true;
  }
  std::cerr << "Continue? [y/N] " << std::flush;
  std::string typed;
  std::getline(std::cin, typed);
  return typed == "y" || typed == "yes";
}

Printed PrintUnconfirmed(bool json) {
  return Print(net::NotDone{net::ErrorKind::kClosed, "not confirmed"}, json);
}

class StandbyStatusCommand final : public Command {
 public:
  Printed Run(const Context& context) override {
    return PrintStandby(StandbyClient(context).Status(), context.json);
  }
};

// `follow` and `replay`.
class StandbyLinkCommand final : public Command {
 public:
  explicit StandbyLinkCommand(bool follows) : follows_(follows) {}

  void DeclareFlags(CLI::App& app) override {
    app.add_option(follows_ ? "--from" : "--to", urls_,
                   follows_
                       ? "Client URLs of the members of the source, an etcd or Lockstep cluster."
                       : "URLs of etcd's members, at a port that its clients do not use.")
        ->type_name("URL,...");
    app.add_flag("--no-wait", no_wait_, "Return without waiting until the copy has caught up.");
    if (!follows_) {
      app.add_flag("--stop", stops_, "Stop the replay, and fence etcd.");
    }
    app.footer(
        "The members read their credentials for the other cluster from the files that their "
        "standby-* settings name. The copy goes on if this command is interrupted.");
  }

  absl::Status Parse(const Context&) override {
    if (urls_.empty() != stops_) {
      return Invalid(follows_ ? "standby follow: expected --from"
                              : "standby replay: expected either --to or --stop");
    }
    for (absl::string_view url : absl::StrSplit(urls_, ',', absl::SkipWhitespace())) {
      url = absl::StripSuffix(absl::StripAsciiWhitespace(url), "/");
      if (!absl::c_all_of(url, absl::ascii_isgraph)) {
        return Invalid("standby: a URL may have only printable ASCII characters");
      }
      request_.add_urls(absl::StrCat(absl::StrContains(url, "://") ? "" : "http://", url));
    }
    return request_.urls().empty() && !stops_ ? Invalid("standby: expected a URL")
                                              : absl::OkStatus();
  }

  Printed Run(const Context& context) override {
    StandbyClient client(context);
    StandbyOutcome outcome = client.Call(follows_ ? "Follow" : "Replay", request_, kLeaderWorkTime);
    if (!outcome.done() || no_wait_ || stops_) {
      return PrintStandby(stops_ ? client.AwaitPredecessors(outcome) : outcome, context.json);
    }
    outcome = client.Await([](const StandbyStatus& status) {
      return status.has_caught_up() && status.mode() != StandbyStatus::SEEDING;
    });
    if (std::optional<net::Error> error = outcome.error()) {
      error->text +=
          error->cause == net::ErrorCause::kUnauthenticated ||
                  error->cause == net::ErrorCause::kPermissionDenied
              ? "; the standby has the source's users by now: run 'standby status' as one of them"
              : "; the copy goes on: see 'standby status'";
      return PrintIncomplete(*error, /*had_effect=*/true, context.json);
    }
    return PrintStandby(outcome, context.json);
  }

 private:
  const bool follows_;
  std::string urls_;
  bool no_wait_ = false;
  bool stops_ = false;
  v1::LinkRequest request_;
};

std::string SwitchoverPlan(const StandbyStatus& status) {
  if (!IsStandby(status)) {
    return absl::StrCat(
        "The switchover will fence this cluster, which then refuses writes. It will replay the "
        "last\n"
        "revisions and leases to etcd at ",
        UrlsOf(status), ", and stop renewing etcd's leases.\n");
  }
  return absl::StrCat(
      "The switchover will fence the source at ", UrlsOf(status), ", which then refuses writes.\n",
      status.other_is_etcd()
          ? "The fence is a CORRUPT alarm. etcd's health checks will fail, but it will still "
            "serve\n"
            "reads, which soon become stale. So stop it once its clients have moved.\n"
          : "",
      "This cluster will copy the last revisions and leases, and then accept writes.\n");
}

// The leader goes on without the command.
void EndInterruptedSwitchover(int) {
  constexpr std::string_view kText =
      "\nlockstepctl: interrupted, but the switchover may still finish: run this command again, or "
      "with --undo\n";
  std::ignore = write(STDERR_FILENO, kText.data(), kText.size());
  _exit(static_cast<int>(ExitCode::kUnknown));
}

class SwitchoverCommand final : public Command {
 public:
  void DeclareFlags(CLI::App& app) override {
    app.add_option("--to", destination_,
                   "The cluster that is to accept writes: this one, or the etcd to which it "
                   "replays. Default: this.")
        ->check(CLI::IsMember({"this", "etcd"}));
    app.add_flag("--dry-run", is_dry_run_,
                 "Compare all keys and print the plan, but fence nothing.");
    app.add_flag("--yes", is_confirmed_, "Do not prompt for a confirmation on a terminal.");
    app.add_option("--accept", accepted_,
                   "Differences that the clients are prepared for: tls, server-ca, server-names, "
                   "client-ca, or keys that they could not write.")
        ->type_name("KIND,...")
        ->delimiter(',')
        ->check(CLI::IsMember({ClientObstacle::kTls, ClientObstacle::kServerCa,
                               ClientObstacle::kServerNames, ClientObstacle::kClientCa,
                               ClientObstacle::kKeys})
                    .description(""));
    app.add_flag("--undo", undoes_, "Undo an unfinished switchover: lift its fence.");
    app.add_option(
           "--fence-timeout", fence_timeout_text_,
           "Longest pause of writes, after which the switchover undoes itself. Default: 5s.")
        ->type_name("DURATION");
    app.footer(
        "Run it on the standby, or on the cluster that replays to etcd. After an interruption, run "
        "it again, or with --undo. It exits with 9 if the switchover had finished before.");
  }

  absl::Status Parse(const Context&) override {
    if (undoes_ && (is_dry_run_ || fence_timeout_text_)) {
      return Invalid("standby switchover: --undo takes neither --dry-run nor --fence-timeout");
    }
    LOCKSTEP_ASSIGN_OR_RETURN(fence_timeout_, ParseTime("standby switchover --fence-timeout",
                                                        fence_timeout_text_.value_or("5s")));
    return absl::OkStatus();
  }

  Printed Run(const Context& context) override {
    StandbyClient client(context);
    if (undoes_) {
      return PrintStandby(
          client.Call("UndoSwitchover", v1::StandbyStatusRequest(), kLeaderWorkTime), context.json);
    }
    StandbyOutcome outcome = client.Status();
    if (outcome.done() &&
        (outcome.value().urls().empty() || IsStandby(outcome.value()) == goes_to_etcd())) {
      return PrintNothingToMove(outcome.value(), context.json);
    }
    // Writes may be paused during an unfinished switchover, whose comparison is done anyway.
    if (outcome.done() && (is_dry_run_ || !outcome.value().switching())) {
      outcome = Compare(client);
    }
    if (!outcome.done()) {
      return PrintFailure(outcome, context.json);
    }
    if (!outcome.value().divergence().empty() && !outcome.value().switching()) {
      return Print(net::NotDone{net::ErrorKind::kInvalid,
                                "the two clusters have diverged: " + outcome.value().divergence()},
                   context.json);
    }
    if (is_dry_run_) {
      v1::SwitchoverRequest request;
      request.mutable_accepted()->Add(accepted_.begin(), accepted_.end());
      if (const auto error = client.Call("CheckClients", request, kLeaderWorkTime).error()) {
        return Print(net::NotDone{error->kind, error->text}, context.json);
      }
    }
    if (!outcome.value().urls().empty() &&
        !Announce(SwitchoverPlan(outcome.value()), is_confirmed_ || is_dry_run_)) {
      return PrintUnconfirmed(context.json);
    }
    if (is_dry_run_) {
      return PrintStandby(outcome, context.json);
    }
    for (const int number : {SIGINT, SIGTERM, SIGHUP}) {
      std::signal(number, &EndInterruptedSwitchover);
    }
    outcome = SwitchOver(client);
    if (!outcome.done()) {
      Printed printed = PrintFailure(outcome, context.json);
      if (outcome.unknown() != nullptr && !context.json) {
        printed.err += "lockstepctl: run this command again, or with --undo\n";
      }
      return printed;
    }
    return PrintStandby(
        outcome, context.json,
        absl::StrCat("switched at revision ", RevisionOfSwitchover(outcome.value()), ": ",
                     goes_to_etcd()
                         ? "etcd accepts writes; restart its members at the clients' port"
                         : "this cluster accepts writes"));
  }

 private:
  bool goes_to_etcd() const { return destination_ == "etcd"; }
  static std::uint64_t RevisionOfSwitchover(const StandbyStatus& status) {
    return status.switched_at() != 0 ? status.switched_at() : status.revision();
  }

  Printed PrintNothingToMove(const StandbyStatus& status, bool json) const {
    const bool is_fenced = status.mode() == StandbyStatus::FENCED;
    const bool has_finished = status.has_switched_at() && is_fenced == goes_to_etcd();
    const std::string text =
        has_finished ? absl::StrCat("nothing has moved: the switchover to ",
                                    is_fenced ? "etcd" : "this cluster", " finished earlier",
                                    status.switched_at() == 0
                                        ? ""
                                        : absl::StrCat(", at revision ", status.switched_at()))
        : goes_to_etcd()
            ? "this cluster does not replay to etcd: run 'lockstepctl standby replay' first"
        : status.urls().empty() ? "this cluster is not a standby"
                                : "this cluster is not a standby, but replays to etcd: add --to "
                                  "etcd to move the writes there";
    Printed printed = Print(net::NotDone{net::ErrorKind::kInvalid, text}, json);
    printed.code = has_finished && !is_dry_run_ ? ExitCode::kFinishedEarlier : printed.code;
    return printed;
  }

  // Continues after an interruption, such as an election, for as long as writes may pause. Then it undoes the switchover.
  StandbyOutcome SwitchOver(StandbyClient& client) const {
    v1::SwitchoverRequest request;
    request.set_fence_timeout_ns(fence_timeout_.ns);
    request.mutable_accepted()->Add(accepted_.begin(), accepted_.end());
    const auto attempt = [&] {
      return client.Call("Switchover", request, kLeaderWorkTime + fence_timeout_);
    };
    const Instant end = client.environment().Now() + fence_timeout_;
    StandbyOutcome outcome = attempt();
    if (outcome.unknown() == nullptr) {
      return outcome;
    }
    const std::string cause = outcome.error()->text;
    std::cerr << "lockstepctl: " << Quoted(cause) << "\n";
    while (!outcome.done() && client.environment().Now() < end) {
      outcome = attempt();
      client.environment().Sleep(outcome.done() ? Duration() : kStandbyPollInterval);
      if (!outcome.done() && outcome.unknown() == nullptr) {
        break;
      }
    }
    if (outcome.done()) {
      return outcome;
    }
    const StandbyOutcome undone =
        client.Call("UndoSwitchover", v1::StandbyStatusRequest(), kLeaderWorkTime);
    if (undone.done()) {
      return net::NotDone{net::ErrorKind::kNotReady, "the switchover was undone: " + cause};
    }
    if (absl::StrContains(undone.error()->text, "has finished")) {
      outcome = attempt();  // only reports that
    }
    return outcome.done() ? outcome : net::Unknown{.reason = undone.error()->text};
  }

  // Fails once an error has lasted a while, since the comparison would wait for the other cluster forever.
  static StandbyOutcome Compare(StandbyClient& client) {
    constexpr int kFailedPollsMax = 50;
    StandbyOutcome outcome = client.Call("Compare", v1::StandbyStatusRequest(), kLeaderWorkTime);
    if (!outcome.done()) {
      return net::NotDone{outcome.error()->kind, outcome.error()->text};
    }
    int failed_polls = 0;
    outcome = client.Await([&failed_polls](const StandbyStatus& status) {
      failed_polls = status.error().empty() ? 0 : failed_polls + 1;
      return failed_polls > kFailedPollsMax ||
             (!status.comparing() && status.has_compared_age_ns());
    });
    if (outcome.done() && failed_polls > kFailedPollsMax) {
      return net::NotDone{net::ErrorKind::kNotReady,
                          "nothing was fenced: " + outcome.value().error()};
    }
    return outcome;
  }

  std::string destination_ = "this";
  bool is_dry_run_ = false;
  bool is_confirmed_ = false;
  bool undoes_ = false;
  std::vector<std::string> accepted_;
  std::optional<std::string> fence_timeout_text_;
  Duration fence_timeout_;
};

class PromoteStandbyCommand final : public Command {
 public:
  void DeclareFlags(CLI::App& app) override {
    app.add_flag("--yes", is_confirmed_, "Do not prompt for a confirmation on a terminal.");
    app.add_flag("--force", forces_,
                 "Promote a fenced cluster, or a standby whose source responds or was fenced by "
                 "another cluster.");
    app.footer(
        "The last writes of the source may be lost. If it comes back, this cluster fences it.");
  }

  Printed Run(const Context& context) override {
    StandbyClient client(context);
    StandbyOutcome outcome = client.Status();
    if (!outcome.done()) {
      return PrintFailure(outcome, context.json);
    }
    const StandbyStatus& status = outcome.value();
    if (status.mode() == StandbyStatus::ACTIVE || status.mode() == StandbyStatus::REPLAYING) {
      return PrintStandby(outcome, context.json, "this cluster accepts writes already");
    }
    if (!Announce(
            absl::StrCat(
                "This cluster will accept writes, without any that another cluster has made after "
                "revision ",
                status.revision(),
                ".\nIt will skip revisions and compact its history, which cancels all watches.\n"),
            is_confirmed_)) {
      return PrintUnconfirmed(context.json);
    }
    v1::PromoteStandbyRequest request;
    request.set_force(forces_);
    outcome = client.Call("Promote", request, kLeaderWorkTime);
    return PrintStandby(outcome, context.json,
                        outcome.done()
                            ? absl::StrCat("promoted at revision ", outcome.value().revision(),
                                           ": this cluster accepts writes")
                            : "");
  }

 private:
  bool is_confirmed_ = false;
  bool forces_ = false;
};

class RetireCommand final : public Command {
 public:
  void DeclareFlags(CLI::App& app) override {
    app.add_flag("--force", forces_, "Retire a predecessor although its address responds.");
    app.footer(
        "Nothing fences a retired cluster again, so remove it from the proxy, and erase it.");
  }

  Printed Run(const Context& context) override {
    v1::RetireRequest request;
    request.set_force(forces_);
    return PrintStandby(StandbyClient(context).Call("Retire", request, kLeaderWorkTime),
                        context.json);
  }

 private:
  bool forces_ = false;
};

}  // namespace

void AddStandby(CLI::App& app, CommandSet& commands) {
  CLI::App& standby = commands.AddFamily(
      app, "standby", "Follow another cluster, and move the writes without downtime.",
      "follow, status, switchover, promote, replay or retire");
  commands.Add<StandbyLinkCommand>(
      standby, "follow", "Make an empty or fenced cluster a standby of another one.", true);
  commands.Add<StandbyStatusCommand>(standby, "status",
                                     "Show the lag, and whether the two clusters' data is equal.");
  commands.Add<SwitchoverCommand>(standby, "switchover",
                                  "Fence the active cluster, and let the other one take over.");
  commands.Add<PromoteStandbyCommand>(standby, "promote",
                                      "Make a standby active after the loss of its source.");
  commands.Add<StandbyLinkCommand>(
      standby, "replay", "Repeat this cluster's revisions in etcd, for the way back.", false);
  commands.Add<RetireCommand>(standby, "retire",
                              "Stop guarding the clusters from which this one has taken over.");
}

}  // namespace lockstep::server::ctl
