#include "server/tools/ctl/commands/downgrade.h"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "core/raft/membership.h"
#include "core/stored_state.h"
#include "server/node/datadir/member_file.h"
#include "server/node/datadir/wal_directory.h"
#include "server/shell/os/system_host.h"
#include "storage/node_store.h"
#include "storage/status.h"

namespace lockstep::server::ctl {
namespace {

// The highest cluster version in the data or the log, committed or not.
std::uint32_t RulesIn(const StoredState& stored) {
  std::uint32_t rules = stored.image.membership.membership.rules;
  for (const raft::Entry& entry : stored.log.entries) {
    if (entry.kind == raft::EntryKind::kMembership) {
      const std::optional<raft::Membership> membership =
          raft::DecodeMembership(entry.payload.view());
      rules = std::max(rules, membership ? membership->rules : raft::kRulesKnown);
    }
  }
  return rules;
}

absl::StatusOr<storage::NodeFiles> LockIfOldEnough(const DowngradeCommand& command) {
  LOCKSTEP_ASSIGN_OR_RETURN(const storage::Identity identity,
                            IdentityOfDirectory(SystemFileSystem(), command.data_dir,
                                                command.cluster_name, command.node));
  LOCKSTEP_ASSIGN_OR_RETURN(
      storage::NodeFiles files,
      storage::LockNodeFiles(command.data_dir.string(), "", identity, storage::Expect::kFiles,
                             storage::kPageBytesDefault, storage::Data::kIndexIfLarge));
  const std::uint32_t rules = RulesIn(files.stored);
  if (rules > raft::kRulesOfRelease02) {
    return absl::FailedPreconditionError(
        absl::StrCat(command.data_dir.string(), ": the cluster is at version ", rules,
                     ", which releases 0.1 and 0.2 cannot read. To roll back, restore a "
                     "snapshot with the older release"));
  }
  return files;
}

// Returns the oldest release that can open the directory now.
absl::StatusOr<std::string> Downgrade(const DowngradeCommand& command) {
  // Older releases know no wal-dir.
  LOCKSTEP_ASSIGN_OR_RETURN(storage::NodeFiles files,
                            LockAndMoveLogBack(SystemFileSystem(), command.data_dir, {},
                                               [&] { return LockIfOldEnough(command); }));
  if (RulesIn(files.stored) >= raft::kRulesWithOrigin) {
    LOCKSTEP_RETURN_IF_ERROR(storage::LowerNodeFiles(std::move(files), storage::Release::k02));
    return "0.2";
  }
  LOCKSTEP_RETURN_IF_ERROR(storage::LowerNodeFiles(std::move(files)));
  return "0.1";
}

}  // namespace

Printed RunDowngrade(const DowngradeCommand& command, bool json) {
  const absl::StatusOr<std::string> release = Downgrade(command);
  if (!release.ok()) {
    return Print(net::NotDone{net::ErrorKind::kInvalid, std::string(release.status().message())},
                 json);
  }
  Printed printed;
  printed.out = json ? absl::StrCat("{\"ok\": true, \"release\": \"", *release, "\"}\n")
                     : absl::StrCat("done: lockstepd ", *release, " can be started on ",
                                    command.data_dir.string(), "\n");
  return printed;
}

}  // namespace lockstep::server::ctl
