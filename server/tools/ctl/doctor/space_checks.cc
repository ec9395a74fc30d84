#include "server/tools/ctl/doctor/space_checks.h"

#include <algorithm>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"

namespace lockstep::server::ctl {
namespace {

constexpr char kFreeDisk[] = "Free space on that disk or enlarge it";
constexpr char kDeleteKeys[] = ", or delete keys and run 'lockstepctl compact REVISION'.";

std::string DiskRemedy() { return absl::StrCat(kFreeDisk, kDeleteKeys); }

struct SpaceAdvice {
  const FindingKind* kind;
  std::string where;
  std::string remedy;
  SpaceCause cause = SpaceCause::kNone;
  std::string details = {};  // continues the message
};

SpaceAdvice AdviceForIndex(const v1::StatusResponse& status) {
  // A member of release 0.5 or earlier does not divide its index, so no part can be blamed.
  SpaceAdvice advice{&findings::kMemoryFilling, "in memory for the index",
                     "Raise memory-bytes-max."};
  if (status.has_index()) {
    const std::array parts = PartsOf(status.index());
    const IndexPart& largest = *std::ranges::max_element(parts, {}, &IndexPart::bytes);
    advice.remedy = absl::StrCat("Raise memory-bytes-max", largest.remedy);
    advice.cause = largest.cause;
    advice.details =
        absl::StrCat(" (",
                     absl::StrJoin(parts, ", ",
                                   [](std::string* text, const IndexPart& part) {
                                     absl::StrAppend(text, part.name, ": ", FormatSize(part.bytes));
                                   }),
                     ")",
                     largest.cause == SpaceCause::kLeases
                         ? absl::StrCat("; there are ", status.leases(), " leases")
                         : "");
  }
  return advice;
}

SpaceAdvice AdviceFor(const v1::StatusResponse& status, const v1::Space& space) {
  if (space.resource() == "memory") {
    return AdviceForIndex(status);
  }
  if (space.resource() == "quota") {
    return {&findings::kQuotaFilling, "in its quota",
            absl::StrCat("Raise data-bytes-max (--quota-backend-bytes in etcd mode) on all members",
                         kDeleteKeys),
            SpaceCause::kLiveBytes};
  }
  const std::string where = "beyond disk-reserve-mib on the disk of " + space.resource();
  const bool has_keys = space.resource() == "data-dir";
  if (has_keys && status.state_db_bytes() >= space.low_bytes() / 2) {
    return {&findings::kDiskFilling, where, DiskRemedy(), SpaceCause::kBytes};
  }
  return {&findings::kDiskFilling, where, absl::StrCat(kFreeDisk, "."), SpaceCause::kNone,
          has_keys ? "; its keys and their history take only " + FormatSize(status.state_db_bytes())
                   : ""};
}

}  // namespace

std::array<IndexPart, 5> PartsOf(const v1::IndexUsage& index) {
  return {{{"keys", index.key_bytes(), SpaceCause::kKeys, kDeleteKeys},
           {"history", index.history_bytes(), SpaceCause::kVersions,
            ", or run 'lockstepctl compact REVISION' and retain less history."},
           {"leases", index.lease_bytes(), SpaceCause::kLeases,
            ", or make the client revoke or reuse its leases. 'lockstepctl lease list' and 'lease "
            "revoke' remove those that it has left."},
           {"watches", index.watch_bytes(), SpaceCause::kWatches,
            ", or make the client cancel the watches that it no longer reads."},
           {"other", index.other_bytes(), SpaceCause::kNone,
            ", or close idle sessions ('lockstepctl session list')."}}};
}

void CheckSpace(const v1::StatusResponse& status, Findings* found) {
  const std::uint64_t id = status.node_id();
  const std::string refuses = absl::StrCat("node ", id, " refuses writes that add data");
  bool is_explained = false;
  for (const v1::Space& space : status.space()) {
    if (space.available_bytes() >= space.low_bytes()) {
      continue;
    }
    is_explained = true;
    const SpaceAdvice advice = AdviceFor(status, space);
    const std::string left =
        absl::StrCat(FormatSize(space.available_bytes()), " left ", advice.where);
    const std::string message =
        status.no_space() ? absl::StrCat(refuses, ": it has ", left)
                          : absl::StrCat("node ", id, " has ", left, " until it refuses writes");
    found->push_back({status.no_space() ? &findings::kNoSpace : advice.kind, id,
                      message + advice.details, advice.remedy, advice.cause});
  }
  if (status.no_space() && !is_explained) {
    found->push_back(
        {&findings::kNoSpace, id, refuses + ": its disk or its quota is full", DiskRemedy()});
  }
}

// A member keeps its old data until it has received a whole snapshot, which is about as large as the leader's data.
void CheckSnapshotSpace(const v1::StatusResponse& view, const v1::StatusResponse& status,
                        Findings* found) {
  for (const v1::Space& space : status.space()) {
    if (view.members_size() > 1 && space.resource() == "data-dir" &&
        space.available_bytes() < view.state_db_bytes()) {
      const SpaceAdvice advice = AdviceFor(status, space);
      found->push_back(
          {&findings::kNoSnapshotSpace, status.node_id(),
           absl::StrCat("node ", status.node_id(), " has ", FormatSize(space.available_bytes()),
                        " left ", advice.where, ", but needs about ",
                        FormatSize(view.state_db_bytes()),
                        " to catch up from a snapshot, as it may have to after a restart"),
           DiskRemedy()});
    }
  }
}

}  // namespace lockstep::server::ctl
