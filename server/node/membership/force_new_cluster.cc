#include "server/node/membership/force_new_cluster.h"

#include <filesystem>
#include <optional>
#include <string>
#include <utility>
#include <variant>

#include "absl/strings/str_cat.h"
#include "server/node/base/contact.h"
#include "server/node/datadir/directory.h"
#include "server/node/datadir/join_record.h"
#include "server/node/datadir/member_file.h"
#include "server/node/datadir/recover.h"
#include "server/node/datadir/sealed_text.h"
#include "server/node/datadir/wal_directory.h"
#include "server/node/membership/identity.h"
#include "storage/status.h"

namespace lockstep::server {
namespace {

// Another member's ports are closed for less than this between its recovery and the start of its node.
constexpr Duration kPortHandoverMax = Seconds(1);

// This file has the ID of the cluster, as long as every start since its creation has had --force-new-cluster.
constexpr char kForcedName[] = "forced";

std::string ForcedMarkOf(ClusterId cluster) {
  return Seal(absl::StrCat("cluster ", cluster.value, "\n"));
}

// Fails if that is uncertain: a second recovery would drop the members that were added since, and their writes.
absl::StatusOr<bool> WasForced(FileSystem& files, const std::filesystem::path& directory) {
  if (!MayExist(files, directory / kForcedName)) {
    return false;
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const std::string mark, ReadFile(files, directory / kForcedName));
  LOCKSTEP_ASSIGN_OR_RETURN(const std::string members,
                            ReadFile(files, directory / kMemberFileName));
  const std::optional<MemberFile> known = ParseMemberFile(members);
  if (!known || !Unseal(mark)) {
    return absl::FailedPreconditionError(
        absl::StrCat((directory / (known ? kForcedName : kMemberFileName)).string(),
                     ": corrupt, so the flag may have acted already: start once without it"));
  }
  return mark == ForcedMarkOf(known->cluster);
}

absl::Status CheckOthersAreLost(Launcher& launcher, const Settings& settings,
                                const RecoverPlan& plan) {
  const std::string live = WhyOthersAreLive(launcher, settings, plan.members, plan.node);
  return live.empty() ? absl::OkStatus()
                      : absl::FailedPreconditionError(
                            absl::StrCat(live,
                                         ", so two clusters would accept writes. Start without the "
                                         "flag, or stop the other "
                                         "members first. To make a separate cluster of a copy, run "
                                         "'lockstepctl recover' on it"));
}

}  // namespace

bool ForcesNewCluster(const Settings& settings) {
  return settings.etcd && settings.etcd->forces_new_cluster;
}

absl::StatusOr<std::unique_ptr<BootstrapPorts>> ForceNewCluster(Launcher& launcher,
                                                                const Settings& settings) {
  if (!ForcesNewCluster(settings)) {
    return nullptr;
  }
  const Host host = launcher.host();
  EventLog* const log = &launcher.log();
  const std::filesystem::path directory = settings.data_dir;
  LOCKSTEP_ASSIGN_OR_RETURN(const bool is_unfinished,
                            Exists(host.files, directory / kRecoveryMarkerName));
  if (!is_unfinished && !MayExist(host.files, directory / kMemberFileName)) {
    return nullptr;  // without data, or recovered and not started since
  }
  if (!is_unfinished) {
    LOCKSTEP_ASSIGN_OR_RETURN(const bool was_forced, WasForced(host.files, directory));
    if (was_forced) {
      log->Write(LogLevel::kWarning, "new-cluster-not-forced",
                 {Field("reason",
                        "--force-new-cluster acts only once: remove it. To use it again, "
                        "start once without it, or run 'lockstepctl recover'")});
      return nullptr;
    }
  }
  if (!settings.wal_dir.empty() && !is_unfinished) {  // it may have been moved
    LOCKSTEP_RETURN_IF_ERROR(OpenWalDirectory(host, directory, settings.wal_dir).status());
  }
  RecoverOptions options;
  options.data_dir = directory;
  options.state_machine = settings.core.state_machine;
  options.new_cluster_name = absl::StrCat("forced-", GenerateIncarnation(host.environment).value);
  options.peer_address = settings.advertised_peer_address().ToString();
  options.client_address = ToText(Contact{settings.etcd->name, settings.etcd->client_urls});
  LOCKSTEP_ASSIGN_OR_RETURN(const RecoverPlan plan, PlanRecovery(host.files, options));
  if (plan.members.members.size() == 1 && plan.members.Find(plan.node) != nullptr) {
    return nullptr;
  }
  auto ports = launcher.Listen(settings, {});
  if (const auto* failure = std::get_if<StartFailure>(&ports)) {
    return absl::FailedPreconditionError(failure->text);
  }
  LOCKSTEP_RETURN_IF_ERROR(CheckOthersAreLost(launcher, settings, plan));
  host.environment.Sleep(kPortHandoverMax);
  LOCKSTEP_RETURN_IF_ERROR(CheckOthersAreLost(launcher, settings, plan));
  LOCKSTEP_ASSIGN_OR_RETURN(const std::filesystem::path copy, Recover(host, options));
  log->Write(LogLevel::kWarning, "new-cluster-forced", {Field("old_files", copy.string())});
  return std::get<std::unique_ptr<BootstrapPorts>>(std::move(ports));
}

absl::Status RecordForcing(FileSystem& files, const Settings& settings) {
  const std::filesystem::path path = std::filesystem::path(settings.data_dir) / kForcedName;
  if (!ForcesNewCluster(settings)) {
    return MayExist(files, path) ? RemoveAll(files, path) : absl::OkStatus();
  }
  const std::string mark = ForcedMarkOf(settings.cluster_id());
  return ReadFile(files, path).value_or("") == mark ? absl::OkStatus()
                                                    : ReplaceFile(files, path, mark);
}

}  // namespace lockstep::server
