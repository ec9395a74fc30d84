#include "server/tools/ctl/commands/limits.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "core/base/parsing.h"
#include "core/kv/auth/limits.h"
#include "server/node/base/text.h"
#include "server/tools/ctl/doctor/finding.h"
#include "server/tools/ctl/flags.h"
#include "server/tools/ctl/output/output.h"

namespace lockstep::server::ctl {
namespace {

using kv::Limit;

constexpr char kLimitsNeedAuth[] = "limits have no effect until you run 'lockstepctl auth enable'";

// In the order of kv::kLimitNames.
constexpr std::array<const char*, kv::kLimitNames.size()> kLimitHelp = {
    "Maximum size of the keys that the user may write, with their values, such as 100MiB.",
    "Maximum number of those keys.",
    "Maximum number of leases that the user has granted.",
    "Maximum number of the user's watches on each member.",
    "Maximum rate of the user's requests on each member.",
    "Number of connections, from 1 to 100, as which all of the user's count on a busy member."};

std::optional<std::uint64_t> ParseLimit(Limit limit, const std::string& text) {
  if (LowerCase(text) == "none") {
    return kv::kNoLimit;
  }
  if (limit == Limit::kBytes) {
    return ParseBytes(text);
  }
  std::uint64_t number = 0;
  return absl::SimpleAtoi(text, &number) ? std::optional(number) : std::nullopt;
}

class SetLimitsCommand final : public Command {
 public:
  void DeclareFlags(CLI::App& app) override {
    app.add_option("USER", *request_.mutable_user(), "User name.")->required();
    for (std::size_t i = 0; i < texts_.size(); ++i) {
      app.add_option(absl::StrCat("--", kv::kLimitNames.at(i)), texts_.at(i), kLimitHelp.at(i))
          ->type_name(i == 0 ? "SIZE" : "N");
    }
  }

  absl::Status Parse(const Context&) override {
    kv::UserLimits limits;
    for (std::size_t i = 0; i < texts_.size(); ++i) {
      const std::optional<std::string>& text = texts_.at(i);
      if (!text) {
        continue;
      }
      const auto limit = static_cast<Limit>(i + 1);
      const std::optional<std::uint64_t> max = ParseLimit(limit, *text);
      if (!max) {
        return Invalid(absl::StrCat("user set-limits: --", Name(limit), ": expected ",
                                    limit == Limit::kBytes ? "a size such as 100MiB" : "a number",
                                    ", or none; got ", Quoted(*text)));
      }
      limits[limit] = *max;
      v1::SetLimitsRequest::Limit& added = *request_.add_limits();
      added.set_name(Name(limit));
      if (*max != kv::kNoLimit) {
        added.set_max(*max);
      }
    }
    const std::string problem = kv::ValidateLimits(request_.user(), limits);
    return problem.empty() ? absl::OkStatus() : Invalid("user set-limits: " + problem);
  }

  Printed Run(const Context& context) override {
    if (const std::optional<net::Error> error = context.client->SetLimits(request_).error()) {
      return PrintIncomplete(*error, /*had_effect=*/false, context.json);
    }
    if (const auto limits = context.client->GetLimits(request_.user()); limits.done()) {
      WarnAbout(limits.value());
    }
    return context.json ? PrintJson(OkJson()) : PrintLine("ok");
  }

 private:
  static void WarnAbout(const v1::GetLimitsResponse& limits) {
    for (const v1::LimitedUser& user : limits.users()) {
      if (!limits.auth_enabled()) {
        Log(absl::StrCat("warning: ", kLimitsNeedAuth));
      }
      for (const v1::LimitedUser::Limit& limit : user.limits()) {
        if (limit.used() > limit.max()) {
          Log(absl::StrCat("warning: the user is above its limit of ", limit.name(),
                           " already: it uses ", limit.used(), " of ", limit.max()));
        }
      }
    }
  }

  v1::SetLimitsRequest request_;
  std::array<std::optional<std::string>, kv::kLimitNames.size()> texts_;
};

}  // namespace

void AddSetLimits(CLI::App& user, CommandSet& commands) {
  commands.Add<SetLimitsCommand>(
      user, "set-limits",
      "Change some of a user's limits, and keep the others. The value none removes a limit.");
}

void KeepFullestUsers(std::size_t count, v1::GetLimitsResponse* limits) {
  const auto fullness = [](const v1::LimitedUser& user) {
    double most = 0;
    for (const v1::LimitedUser::Limit& limit : user.limits()) {
      most = std::max(most, static_cast<double>(limit.used()) /
                                std::max(1.0, static_cast<double>(limit.max())));
    }
    return most;
  };
  auto& users = *limits->mutable_users();
  std::stable_sort(users.pointer_begin(), users.pointer_end(),
                   [&](const auto* a, const auto* b) { return fullness(*a) > fullness(*b); });
  if (std::cmp_greater(users.size(), count)) {
    users.erase(users.begin() + static_cast<std::ptrdiff_t>(count), users.end());
  }
}

std::string LimitsTable(const v1::GetLimitsResponse& limits) {
  std::vector<std::vector<std::string>> table = {{"USED", "MAXIMUM", "LIMIT", "USER"}};
  for (const v1::LimitedUser& user : limits.users()) {
    for (const v1::LimitedUser::Limit& limit : user.limits()) {
      const std::string& name = limit.name();
      const bool is_bytes = name == Name(Limit::kBytes);
      const auto format = [is_bytes](std::uint64_t number) {
        return is_bytes ? FormatBytes(number) : absl::StrCat(number);
      };
      const bool is_of_member =
          name == Name(Limit::kWatches) || name == Name(Limit::kRequestsPerSecond);
      table.push_back({name == Name(Limit::kWeight) ? "-" : format(limit.used()),
                       format(limit.max()),
                       is_of_member ? absl::StrCat(name, " (node ", limits.node_id(), ")") : name,
                       Quoted(user.user())});
      if (is_bytes) {
        table.push_back({format(user.history_bytes()), "shared", "history", Quoted(user.user())});
      }
    }
  }
  return limits.users().empty()
             ? ""
             : absl::StrCat("\n", Table(table),
                            limits.auth_enabled() ? "" : absl::StrCat(kLimitsNeedAuth, "\n"));
}

std::string LimitsJson(const v1::LimitedUser& user) {
  Json json;
  json.Bytes("user", user.user()).Number("history_bytes", user.history_bytes());
  for (const v1::LimitedUser::Limit& limit : user.limits()) {
    std::string name = limit.name();
    std::ranges::replace(name, '-', '_');
    json.Raw(name, Json().Number("max", limit.max()).Number("used", limit.used()).Object());
  }
  return json.Object();
}

}  // namespace lockstep::server::ctl
