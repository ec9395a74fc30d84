#include <memory>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/tools/ctl/range_flags.h"
#include "server/tools/ctl/subcommands.h"

namespace lockstep::server::ctl {
namespace {

struct GetArguments {
  std::vector<std::string> keys;
  bool raw = false;
  std::string consistency = "linearizable";
  std::optional<std::string> max_age;
  RangeFlags range;
  std::optional<std::string> limit;
  std::optional<std::string> revision;
  std::optional<std::string> order;
  std::optional<std::string> sort_by;
  bool keys_only = false;
  bool count_only = false;
  std::optional<std::string> min_create;
  std::optional<std::string> max_create;
  std::optional<std::string> min_mod;
  std::optional<std::string> max_mod;
};

// Whether it asks for more than the present values of some keys.
bool IsRange(const GetArguments& a) {
  return a.range.given() || a.limit || a.revision || a.order || a.sort_by || a.keys_only ||
         a.count_only || a.min_create || a.max_create || a.min_mod || a.max_mod;
}

absl::StatusOr<Command> MakeGetRange(const GetArguments& a, Consistency consistency) {
  const absl::StatusOr<kv::KeyRange> keys = a.range.ResolveOne("get", a.keys);
  if (!keys.ok()) {
    return keys.status();
  }
  if (a.raw && !keys->end.empty()) {
    return Invalid("get --raw: expected one key");
  }
  if (a.keys_only && a.count_only) {
    return Invalid("get: --keys-only and --count-only are mutually exclusive");
  }
  if (consistency != Consistency::kLinearizable && consistency != Consistency::kSerializable) {
    return Invalid(
        "get --consistency: range and revision flags require linearizable or serializable");
  }
  GetRangeCommand command{.keys = *keys,
                          .raw = a.raw,
                          .keys_only = a.keys_only,
                          .count_only = a.count_only,
                          .serializable = consistency == Consistency::kSerializable};
  const struct {
    const char* flag;
    const std::optional<std::string>& text;
    std::int64_t& number;
  } numbers[] = {{"--limit", a.limit, command.limit},
                 {"--revision", a.revision, command.revision},
                 {"--min-create-revision", a.min_create, command.min_create_revision},
                 {"--max-create-revision", a.max_create, command.max_create_revision},
                 {"--min-mod-revision", a.min_mod, command.min_mod_revision},
                 {"--max-mod-revision", a.max_mod, command.max_mod_revision}};
  for (const auto& one : numbers) {
    if (const absl::Status status =
            ParseRevision(absl::StrCat("get ", one.flag), one.text, &one.number);
        !status.ok()) {
      return status;
    }
  }
  const absl::StatusOr<std::size_t> order =
      ParseChoice("get --order", a.order.value_or("ascend"), {"ascend", "descend"});
  if (!order.ok()) {
    return order.status();
  }
  command.descending = *order == 1;
  const absl::StatusOr<std::size_t> sort_by = ParseChoice(
      "get --sort-by", a.sort_by.value_or("key"), {"key", "version", "create", "modify", "value"});
  if (!sort_by.ok()) {
    return sort_by.status();
  }
  command.sort_by = static_cast<GetRangeCommand::SortBy>(*sort_by);
  return command;
}

absl::StatusOr<Command> MakeGet(const GetArguments& a, bool json) {
  if (a.keys.empty() && !a.range.all) {
    return Invalid("get: expected a KEY");
  }
  if (a.raw && a.keys.size() != 1) {
    return Invalid("get --raw: expected one key");
  }
  if (a.raw && json) {
    return Invalid("get: --raw and --json are mutually exclusive");
  }
  const std::optional<Consistency> consistency = ConsistencyNamed(a.consistency);
  if (!consistency) {
    return Invalid(absl::StrCat("get --consistency: '", a.consistency,
                                "' is not one of linearizable, lease, serializable, bounded"));
  }
  if ((*consistency == Consistency::kBoundedStaleness) != a.max_age.has_value()) {
    return Invalid(a.max_age ? "get: --max-age requires --consistency bounded"
                             : "get --consistency bounded: expected --max-age");
  }
  if (IsRange(a)) {
    return MakeGetRange(a, *consistency);
  }
  GetCommand command{.keys = a.keys, .raw = a.raw, .consistency = *consistency, .max_age = {}};
  if (a.max_age) {
    const absl::StatusOr<Duration> max_age = ParseTime("get --max-age", *a.max_age);
    if (!max_age.ok()) {
      return max_age.status();
    }
    command.max_age = *max_age;
  }
  return command;
}

void AddNumber(CLI::App* app, const char* names, std::optional<std::string>* text,
               const char* help) {
  app->add_option(names, *text, help)->type_name("NUMBER");
}

}  // namespace

void AddGet(CLI::App& app, const bool* json, Subcommands* all) {
  const auto a = std::make_shared<GetArguments>();
  CLI::App* const get = app.add_subcommand("get", "Read keys, all at the same revision.");
  get->add_option("KEY", a->keys, "Keys to read, or the start of a range.");
  get->add_flag("--raw", a->raw, "Print the bytes of one key's value and nothing else.");
  get->add_option("--consistency", a->consistency,
                  "Consistency of the read. linearizable: sees every completed write. lease: the "
                  "same, by the leader's lease, as long as clock drift stays within "
                  "clock-drift-ppm. serializable: the member's local data, possibly stale; works "
                  "without a leader. bounded: sees every write older than --max-age.")
      ->type_name("linearizable|lease|serializable|bounded")
      ->default_str("linearizable");
  get->add_option("--max-age", a->max_age,
                  "Maximum staleness with --consistency bounded, such as 500ms or 5s.")
      ->type_name("TIME");
  a->range.AddTo(get);
  AddNumber(get, "--revision,--rev", &a->revision,
            "Revision to read at. Default: the current one.");
  AddNumber(get, "--limit", &a->limit, "Maximum number of keys.");
  get->add_option("--order", a->order, "Sort order.")
      ->type_name("ascend|descend")
      ->default_str("ascend");
  get->add_option("--sort-by", a->sort_by,
                  "Field to sort by. Except by key, the response is not paginated and is limited "
                  "to 256 MiB.")
      ->type_name("key|version|create|modify|value")
      ->default_str("key");
  get->add_flag("--keys-only", a->keys_only, "Print keys without their values.");
  get->add_flag("--count-only", a->count_only, "Print only the number of keys.");
  AddNumber(get, "--min-create-revision,--min-create-rev", &a->min_create,
            "Minimum create revision of the keys returned.");
  AddNumber(get, "--max-create-revision,--max-create-rev", &a->max_create,
            "Maximum create revision of the keys returned.");
  AddNumber(get, "--min-mod-revision,--min-mod-rev", &a->min_mod,
            "Minimum modification revision of the keys returned.");
  AddNumber(get, "--max-mod-revision,--max-mod-rev", &a->max_mod,
            "Maximum modification revision of the keys returned.");
  all->push_back({get, [a, json] { return MakeGet(*a, *json); }});
}

}  // namespace lockstep::server::ctl
