// `lockstepctl top`: the recent load of all members by client, user and prefix, and their slow requests.

#include <CLI/CLI.hpp>
#include <algorithm>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_format.h"
#include "server/node/base/health_rules.h"
#include "server/node/inspect/activity.h"
#include "server/tools/ctl/command.h"
#include "server/tools/ctl/commands/inspect.h"

namespace lockstep::server::ctl {
namespace {

using Cells = std::vector<std::string>;

// A sum of rows. Members' windows differ, so rates are added instead of counts.
struct TopRow {
  void Add(const v1::Activity& row, const v1::ActivityResponse& member) {
    const double seconds = static_cast<double>(std::max<std::int64_t>(member.window_ns(), 1)) / 1e9;
    first = first == nullptr ? &row : first;
    AddActivity(row, &sum);
    requests += static_cast<double>(row.requests()) / seconds;
    received += static_cast<double>(row.received_bytes()) / seconds;
    sent += static_cast<double>(row.sent_bytes()) / seconds;
  }
  double mean_ms() const {
    return static_cast<double>(sum.duration_ns()) / 1e6 /
           static_cast<double>(std::max<std::uint64_t>(sum.requests(), 1));
  }
  double Rank(const std::string& sort) const {
    const auto watches = static_cast<double>(sum.watches());
    return sort == "requests"  ? requests
           : sort == "bytes"   ? received + sent
           : sort == "watches" ? watches
           : sort == "time"    ? requests * mean_ms()
                               : 1024 * requests + received + sent + watches;
  }
  Cells ToCells() const {
    return {absl::StrFormat("%.1f", requests),
            FormatBytes(static_cast<std::uint64_t>(received)),
            FormatBytes(static_cast<std::uint64_t>(sent)),
            absl::StrFormat("%.1f ms", mean_ms()),
            absl::StrCat(sum.slow_requests()),
            absl::StrCat(sum.errors()),
            absl::StrCat(sum.watches())};
  }
  Json ToJson() const {
    return Json()
        .Raw("requests_per_second", absl::StrCat(requests))
        .Raw("received_bytes_per_second", absl::StrCat(received))
        .Raw("sent_bytes_per_second", absl::StrCat(sent))
        .Raw("mean_ms", absl::StrCat(mean_ms()))
        .Number("requests", sum.requests())
        .Number("slow_requests", sum.slow_requests())
        .Number("errors", sum.errors())
        .Number("watches", sum.watches());
  }

  const v1::Activity* first = nullptr;  // has the labels
  v1::Activity sum;
  double requests = 0;
  double received = 0;
  double sent = 0;
};

// A table, and the same rows as JSON objects.
class TopSection {
 public:
  // `labels` are the names of the last columns.
  TopSection(Cells header, Cells labels) : labels_(std::move(labels)), table_{std::move(header)} {
    for (const std::string& label : labels_) {
      table_.front().push_back(absl::AsciiStrToUpper(label));
    }
  }

  static std::string Label(const v1::Activity& row, const std::string& name) {
    return name == "client"      ? FormatClient(row)
           : name == "user"      ? row.user()
           : name == "operation" ? row.operation()
                                 : row.prefix();
  }

  void Add(Cells cells, Json object, const v1::Activity& row = {}) {
    for (const std::string& name : labels_) {
      const std::string label = Label(row, name);
      cells.push_back(label.empty() ? "-" : Quoted(label));
      object.Bytes(name, label);
    }
    table_.push_back(std::move(cells));
    objects_.push_back(object.Object());
  }

  std::string ToText(const char* title) const {
    return objects_.empty() ? "" : title + Table(table_);
  }
  std::string ToJson() const { return JsonArray(objects_, std::identity()); }

 private:
  const Cells labels_;
  std::vector<Cells> table_;
  Cells objects_;
};

Cells RateColumns() { return {"REQ/S", "IN/S", "OUT/S", "MEAN", "SLOW", "ERRORS", "WATCHES"}; }

TopSection MemberSection(const Survey& survey, const ClusterActivity& activity) {
  Cells header = RateColumns();
  header.insert(header.end(), {"LOG SYNC", "STALLED", "NODE"});
  TopSection section(header, {});
  for (const v1::ActivityResponse& member : activity.members) {
    TopRow total;
    for (const v1::Activity& row : member.rows()) {
      total.Add(row, member);
    }
    const v1::StatusResponse* const found = survey.StatusOf(member.node_id());
    const v1::StatusResponse& status =
        found != nullptr ? *found : v1::StatusResponse::default_instance();
    const double sync_ms = static_cast<double>(status.log_sync_median_ns()) / 1e6;
    Cells cells = total.ToCells();
    cells.push_back(absl::StrFormat("%.1f ms", sync_ms));
    cells.push_back(absl::StrCat(status.stalled_percent(), "%"));
    cells.push_back(absl::StrCat(member.node_id(), status.role() == v1::LEADER ? " (leader)" : "",
                                 status.stalled_percent() >= kStarvedPercent ? " (starved)" : ""));
    section.Add(cells, total.ToJson()
                           .Raw("log_sync_ms", absl::StrCat(sync_ms))
                           .Number("stalled_percent", status.stalled_percent())
                           .Number("node_id", member.node_id()));
  }
  return section;
}

TopSection LoadSection(const ClusterActivity& activity, const TopOptions& options) {
  std::map<Cells, TopRow> groups;
  for (const v1::ActivityResponse& member : activity.members) {
    for (const v1::Activity& row : member.rows()) {
      Cells group;
      for (const std::string& name : options.by) {
        group.push_back(name == "client" ? row.host() : TopSection::Label(row, name));
      }
      groups[group].Add(row, member);
    }
  }
  std::multimap<double, const TopRow*, std::greater<>> ranked;
  for (const auto& [group, row] : groups) {
    ranked.emplace(row.Rank(options.sort), &row);
  }
  TopSection section(RateColumns(), options.by);
  std::uint32_t left = options.limit;
  for (auto row = ranked.begin(); row != ranked.end() && left > 0; ++row, --left) {
    section.Add(row->second->ToCells(), row->second->ToJson(), *row->second->first);
  }
  return section;
}

TopSection FailedLoginSection(const ClusterActivity& activity, std::uint32_t limit) {
  std::map<Cells, TopRow> clients;
  for (const v1::ActivityResponse& member : activity.members) {
    for (const v1::Activity& row : member.rows()) {
      if (row.failed_logins() > 0) {
        clients[{row.host(), row.user()}].Add(row, member);
      }
    }
  }
  std::multimap<std::uint64_t, const v1::Activity*, std::greater<>> ranked;
  for (const auto& [client, row] : clients) {
    ranked.emplace(row.sum.failed_logins(), row.first);
  }
  TopSection section({"FAILURES"}, {"client", "user"});
  for (auto row = ranked.begin(); row != ranked.end() && limit > 0; ++row, --limit) {
    section.Add({absl::StrCat(row->first)}, Json().Number("failures", row->first), *row->second);
  }
  return section;
}

TopSection SlowSection(const ClusterActivity& activity, int rows_per_member) {
  TopSection section({"NODE", "AGE", "TOOK", "PHASES"}, {"client", "user", "operation", "key"});
  for (const v1::ActivityResponse& member : activity.members) {
    for (int i = 0; i < std::min(rows_per_member, member.slow_requests_size()); ++i) {
      const v1::SlowRequest& slow = member.slow_requests(i);
      const std::int64_t took = std::max<std::int64_t>(slow.request().duration_ns(), 1);
      Json object = Json()
                        .Number("node_id", member.node_id())
                        .Number("age_ms", slow.age_ns() / 1'000'000)
                        .Number("took_ms", took / 1'000'000);
      std::string phases;
      for (const v1::SlowRequest::Phase& phase : slow.phases()) {
        object.Number(Quoted(phase.name()) + "_ms", phase.duration_ns() / 1'000'000);
        if (const std::int64_t percent = 100 * phase.duration_ns() / took; percent >= 10) {
          absl::StrAppend(&phases, phases.empty() ? "" : ", ", Quoted(phase.name()), " ", percent,
                          "%");
        }
      }
      if (!slow.waited_for().empty()) {
        object.Text("waited_for", slow.waited_for());
        absl::StrAppend(&phases, "; waited for ", Quoted(slow.waited_for()));
      }
      section.Add({absl::StrCat(member.node_id()), FormatDuration({slow.age_ns()}),
                   FormatDuration({took}), phases},
                  object, slow.request());
    }
  }
  return section;
}

class TopCommand final : public Command {
 public:
  void DeclareFlags(CLI::App& app) override {
    app.add_option("--by", options_.by,
                   "Group by some of client, user, operation and prefix, separated by commas. "
                   "Default: all.")
        ->delimiter(',')
        ->check(CLI::IsMember(TopOptions().by).description(""))
        ->type_name("COLUMNS");
    app.add_option("--sort", options_.sort,
                   "Rank by requests, bytes, watches, time, or load (the default): bytes plus 1 "
                   "KiB per request.")
        ->check(CLI::IsMember({"load", "requests", "bytes", "watches", "time"}).description(""))
        ->type_name("ORDER");
    app.add_option("--limit", options_.limit, "Maximum number of rows. Default: 20.")
        ->check(CLI::Range(1U, 1'000'000U).description(""))
        ->type_name("N");
  }

  Printed Run(const Context& context) override {
    Survey survey = QueryEndpoints(*context.client, context.endpoints, context.timeout / 4);
    QueryOtherMembers(*context.client, context.timeout / 4, &survey);
    return Print(survey, QueryActivity(*context.client, survey, context.timeout / 2), options_,
                 context.json);
  }

 private:
  TopOptions options_;
};

}  // namespace

Printed Print(const Survey& survey, const ClusterActivity& activity, const TopOptions& options,
              bool json) {
  if (activity.members.empty()) {
    return PrintIncomplete(activity.errors.back(), /*had_effect=*/false, json);
  }
  const TopSection members = MemberSection(survey, activity);
  const TopSection load = LoadSection(activity, options);
  const TopSection logins = FailedLoginSection(activity, options.limit);
  const TopSection slow = SlowSection(activity, json ? 16 : 3);
  if (json) {
    return PrintJson(OkJson()
                         .Raw("members", members.ToJson())
                         .Raw("rows", load.ToJson())
                         .Raw("failed_logins", logins.ToJson())
                         .Raw("slow_requests", slow.ToJson())
                         .Raw("errors", JsonArray(activity.errors, [](const net::Error& error) {
                                return JsonString(error.text);
                              })));
  }
  Printed printed{.out = members.ToText("") + load.ToText("\n") +
                         logins.ToText("\nFailed logins:\n") +
                         slow.ToText("\nLatest slow requests:\n"),
                  .err = ""};
  for (const net::Error& error : activity.errors) {
    absl::StrAppend(&printed.err, "lockstepctl: warning: not counted: ", error.text, "\n");
  }
  return printed;
}

void AddTop(CLI::App& app, CommandSet& commands) {
  commands.Add<TopCommand>(app, "top",
                           "Show the load of the last 10 to 20 seconds by client, user and prefix, "
                           "failed logins, and slow requests.");
}

}  // namespace lockstep::server::ctl
