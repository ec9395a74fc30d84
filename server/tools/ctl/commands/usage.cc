// `lockstepctl usage`: what takes the space of a cluster or of a snapshot file.

#include "server/node/inspect/usage.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "server/shell/os/system_host.h"
#include "server/tools/ctl/command.h"
#include "server/tools/ctl/commands/inspect.h"
#include "server/tools/ctl/commands/limits.h"
#include "server/tools/ctl/doctor/space_checks.h"
#include "storage/status.h"

namespace lockstep::server::ctl {
namespace {

using UsageTable = std::vector<std::vector<std::string>>;

std::string UsageJson(const v1::Usage& row) {
  return Json()
      .Bytes("name", row.name())
      .Number("keys", row.keys())
      .Number("live_bytes", row.live_bytes())
      .Number("history_versions", row.history_versions())
      .Number("history_bytes", row.history_bytes())
      .Number("writes", row.writes())
      .Object();
}

// Appends `parent` and the prefixes below it. `rest` has those that are not printed yet, each before its extensions.
void AppendTree(const v1::Usage& total, const v1::Usage& parent, const std::string& indent,
                std::vector<const v1::Usage*>& rest, UsageTable& table) {
  const std::uint64_t all = std::max<std::uint64_t>(total.live_bytes() + total.history_bytes(), 1);
  table.push_back(
      {absl::StrCat((100 * (parent.live_bytes() + parent.history_bytes()) + all / 2) / all, "%"),
       absl::StrCat(parent.keys()), FormatBytes(parent.live_bytes()),
       FormatBytes(parent.history_bytes()),
       parent.name().empty() ? "(all keys)" : indent + Quoted(parent.name())});
  for (const v1::Usage*& next : rest) {
    if (next != nullptr && next->name().starts_with(parent.name())) {
      AppendTree(total, *std::exchange(next, nullptr), indent + "  ", rest, table);
    }
  }
}

std::string KeyTable(const char* title, const google::protobuf::RepeatedPtrField<v1::Usage>& keys) {
  UsageTable table = {{"LIVE", "HISTORY", "OLD VERSIONS", "WRITES", title}};
  for (const v1::Usage& key : keys) {
    table.push_back({key.keys() == 0 ? "deleted" : FormatBytes(key.live_bytes()),
                     FormatBytes(key.history_bytes()), absl::StrCat(key.history_versions()),
                     key.keys() == 0 ? "-" : absl::StrCat(key.writes()), Quoted(key.name())});
  }
  return keys.empty() ? "" : "\n" + Table(table);
}

std::string IndexJson(const IndexReport& index) {
  Json json;
  for (const IndexPart& part : PartsOf(index.parts)) {
    json.Number(absl::StrCat(part.name, "_bytes"), part.bytes);
  }
  const auto holder_json = [](const v1::LeaseHolder& holder) {
    return Json()
        .Text("client", FormatClient(holder.client()))
        .Bytes("user", holder.client().user())
        .Number("leases", holder.leases())
        .Object();
  };
  return json.Number("leases", index.leases)
      .Raw("lease_holders", JsonArray(index.holders, holder_json))
      .Object();
}

std::string IndexTables(const IndexReport& index) {
  UsageTable parts = {{"MEMORY", "PART OF THE INDEX"}};
  for (const IndexPart& part : PartsOf(index.parts)) {
    parts.push_back({FormatBytes(part.bytes),
                     absl::StrCat(part.name, part.cause == SpaceCause::kLeases
                                                 ? absl::StrCat(" (", index.leases, ")")
                                                 : "")});
  }
  UsageTable holders = {{"LEASES", "CLIENT", "USER"}};
  for (const v1::LeaseHolder& holder : index.holders) {
    const v1::Activity& client = holder.client();
    holders.push_back({absl::StrCat(holder.leases()), Quoted(FormatClient(client)),
                       client.user().empty() ? "-" : Quoted(client.user())});
  }
  return "\n" + Table(parts) + (index.holders.empty() ? "" : "\n" + Table(holders));
}

class UsageCommand final : public Command {
 public:
  Needs needs() const override { return snapshot_ ? Needs::kGlobalFlags : Needs::kClient; }

  void DeclareFlags(CLI::App& app) override {
    app.add_option("PREFIX", *request_.mutable_prefix(), "Count only keys with this prefix.");
    app.add_option("--snapshot", snapshot_,
                   "Read a snapshot of Lockstep or etcd, or a stopped etcd's member/snap/db, "
                   "instead of the cluster.")
        ->type_name("FILE");
    app.add_option("--sort", sort_, "Rank prefixes by bytes (the default) or keys.")
        ->check(CLI::IsMember({"bytes", "keys"}).description(""))
        ->type_name("ORDER");
    app.add_option("--limit", limit_,
                   "Maximum number of rows in each list, up to 1000. Default: 10.")
        ->check(CLI::Range(1U, kUsageLimitMax).description(""))
        ->type_name("N");
    app.add_option("--separators", *request_.mutable_separators(),
                   "Characters that end a prefix. Default: /:")
        ->type_name("CHARS");
  }

  Printed Run(const Context& context) override {
    request_.set_limit(limit_);
    request_.set_by_keys(sort_ == "keys");
    if (snapshot_) {
      const absl::StatusOr<v1::UsageResponse> usage = ReadSnapshot(*snapshot_);
      return usage.ok() ? Print(*usage, context.json) : PrintInvalid(usage.status(), context.json);
    }
    const Survey survey = QueryEndpoints(*context.client, context.endpoints, context.timeout / 4);
    if (survey.View() == nullptr) {
      return PrintIncomplete(EndpointError(survey.responses.front()), /*had_effect=*/false,
                             context.json);
    }
    if (const std::string stale = DescribeStaleness(*survey.View()); !stale.empty()) {
      Log("warning: " + stale);
    }
    const net::Outcome<v1::UsageResponse> usage =
        context.client->Usage(survey.ViewEndpoint(), request_);
    if (const std::optional<net::Error> error = usage.error();
        error && error->kind == net::ErrorKind::kDeadline) {
      Log("the scan takes about a second for each million keys and versions: raise --timeout");
    }
    if (!usage.done()) {
      return PrintFailure(usage, context.json);
    }
    std::optional<IndexReport> index;
    v1::GetLimitsResponse limits;
    if (request_.prefix().empty()) {
      const auto limited = context.client->GetLimits("", survey.ViewEndpoint());
      if (limited.done()) {
        limits = limited.value();
        KeepFullestUsers(limit_, &limits);
      } else if (const auto error = limited.error();
                 error && error->cause != net::ErrorCause::kUnimplemented) {
        Log("warning: the limits of users cannot be read: " + error->text);
      }
      index = QueryIndex(*context.client, survey, usage.value().node_id(), context.timeout / 4);
    }
    if (index && index->holders.size() > limit_) {
      index->holders.resize(limit_);
    }
    return Print(usage.value(), context.json, index, limits);
  }

 private:
  absl::StatusOr<v1::UsageResponse> ReadSnapshot(const std::string& path) const {
    LOCKSTEP_ASSIGN_OR_RETURN(const bolt::Reader reader,
                              bolt::Reader::Open(SystemFileSystem(), path));
    if (!reader.is_bare_database()) {
      LOCKSTEP_RETURN_IF_ERROR(reader.CheckHash());
    }
    return UsageOfSnapshot(reader, request_);
  }

  v1::UsageRequest request_;
  std::optional<std::string> snapshot_;
  std::string sort_;
  std::uint32_t limit_ = 10;
};

}  // namespace

std::optional<IndexReport> QueryIndex(net::Client& client, Survey survey, std::uint64_t node,
                                      Duration timeout) {
  const v1::StatusResponse* const status = survey.StatusOf(node);
  if (status == nullptr || !status->has_index()) {
    return std::nullopt;
  }
  IndexReport index{status->index(), status->leases()};
  if (index.leases > 0) {
    QueryOtherMembers(client, timeout, &survey);
    index.holders = SumLeaseHolders(QueryActivity(client, survey, timeout).members);
  }
  for (v1::LeaseHolder& holder : index.holders) {
    holder.set_leases(std::min(holder.leases(), index.leases));  // it may be an estimate
  }
  return index;
}

Printed Print(const v1::UsageResponse& usage, bool json, const std::optional<IndexReport>& index,
              const v1::GetLimitsResponse& limits) {
  if (json) {
    Json object =
        OkJson({usage.revision()})
            .Number("compact_revision", usage.compact_revision())
            .Number("node_id", usage.node_id())
            .Bool("approximate", usage.approximate())
            .Raw("total", UsageJson(usage.total()))
            .Raw("prefixes", JsonArray(usage.prefixes(), UsageJson))
            .Raw("largest_keys", JsonArray(usage.largest_keys(), UsageJson))
            .Raw("most_rewritten_keys", JsonArray(usage.most_rewritten_keys(), UsageJson));
    if (!limits.users().empty()) {
      object.Raw("limits", JsonArray(limits.users(), LimitsJson));
    }
    return PrintJson(index ? object.Raw("index", IndexJson(*index)) : object);
  }
  UsageTable tree = {{"SHARE", "KEYS", "LIVE", "HISTORY", "PREFIX"}};
  std::vector<const v1::Usage*> rest(usage.prefixes().pointer_begin(),
                                     usage.prefixes().pointer_end());
  // Omits tiny prefixes of single keys, such as jobs/17/ for jobs/17/state.
  std::erase_if(rest, [&usage](const v1::Usage* row) {
    return row->keys() <= 1 &&
           1000 * (row->live_bytes() + row->history_bytes()) < usage.total().live_bytes();
  });
  AppendTree(usage.total(), usage.total(), "", rest, tree);
  return PrintLine(
      absl::StrCat(Table(tree), KeyTable("LARGEST KEYS", usage.largest_keys()),
                   KeyTable("MOST REWRITTEN KEYS", usage.most_rewritten_keys()),
                   index ? IndexTables(*index) : "", LimitsTable(limits), "\n",
                   usage.node_id() == 0 ? "snapshot" : absl::StrCat("node ", usage.node_id()),
                   " at revision ", usage.revision(), ", with history since revision ",
                   std::max<std::uint64_t>(usage.compact_revision(), 1),
                   usage.approximate() ? " (approximate: it was compacted during the scan)" : ""));
}

void AddUsage(CLI::App& app, CommandSet& commands) {
  commands.Add<UsageCommand>(app, "usage",
                             "Show the prefixes, keys and leases that take the most space.");
}

}  // namespace lockstep::server::ctl
