#include "server/shell/observe/diagnostics_rpc.h"

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "net/proto/inspect.pb.h"
#include "server/node/base/text.h"
#include "server/shell/config/etcd/flags.h"
#include "server/shell/config/table.h"

namespace lockstep::server {
namespace {

// Returns a line "NAME = VALUE" for each setting, and "--NAME = VALUE" for each of etcd's flags that has an effect.
std::string SettingsWithoutSecrets(const Settings& settings) {
  std::string text;
  const auto add = [&](const std::string& name, std::string value) {
    // In etcd mode, the cluster's name is its token. A URL may have credentials before its host or in its query.
    if (name.ends_with("auth-token")) {
      value = value.starts_with("jwt") ? "jwt" : "simple";
    } else if (name.ends_with("-token") || name.ends_with("-password") ||
               (settings.etcd && name == "cluster-name") ||
               value.find_first_of("@?", value.find(':')) != std::string::npos) {
      value = "(redacted)";
    }
    absl::StrAppend(&text, name, " = ", Quoted(value), "\n");
  };
  for (const Setting& setting : AllSettings()) {
    const std::string shown = setting.show(settings);  // empty for lists
    const auto given = settings.given.find(setting.name);
    add(setting.name,
        shown.empty() && given != settings.given.end() ? absl::StrJoin(given->second, " ") : shown);
  }
  if (settings.etcd) {
    for (const auto& [name, value] : settings.etcd->flags) {
      const etcd::Flag* const flag = etcd::FindFlag(name);
      if (flag != nullptr && flag->use == etcd::Use::kSupported && name != "lockstep-settings") {
        add("--" + name, value);
      }
    }
  }
  return text;
}

// A bundle is for sharing, and names no users.
std::string MetricsWithoutUsers(const std::string& metrics) {
  const auto has_no_user = [](absl::string_view line) {
    return !absl::StrContains(line, "user=\"");
  };
  return absl::StrJoin(absl::StrSplit(metrics, '\n', has_no_user), "\n");
}

}  // namespace

Rpc DiagnosticsRpc(std::function<std::string()> metrics, const NodeLog* log) {
  const auto serve = [metrics = std::move(metrics), log](CallPtr& call) {
    ReturnCall(call, [metrics, log](UnaryCall& done) {
      v1::DiagnosticsResponse response;
      response.set_settings(SettingsWithoutSecrets(*done.node.settings));
      response.set_metrics(MetricsWithoutUsers(metrics()));
      response.set_warnings(log->recent_warnings());
      done.Succeed(response);
    });
    return absl::OkStatus();
  };
  return {methods::kGetDiagnostics, serve};
}

}  // namespace lockstep::server
