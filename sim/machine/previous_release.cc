#include "sim/machine/previous_release.h"

#include <algorithm>
#include <optional>
#include <string>
#include <variant>

#include "absl/strings/str_cat.h"
#include "core/kv/codec.h"
#include "core/raft/membership.h"
#include "sim/base/violation.h"
#include "storage/snapshot/chunk_compression.h"

namespace lockstep::sim {
namespace {

bool IsReadable(const raft::Entry& entry) {
  if (entry.kind == raft::EntryKind::kMembership) {
    const std::optional<raft::Membership> membership = raft::DecodeMembership(entry.payload.view());
    return membership.has_value() && membership->rules <= raft::kOldestServedVersion;
  }
  if (entry.kind != raft::EntryKind::kCommand) {
    return true;
  }
  const std::optional<kv::Command> command = kv::DecodeCommand(entry.payload.view());
  // Undecodable commands are skipped.
  return !command.has_value() || kv::VersionOf(*command) <= raft::kOldestServedVersion;
}

bool IsReadable(const raft::Body& body) {
  if (const auto* append = std::get_if<raft::AppendEntries>(&body)) {
    return std::ranges::all_of(append->entries,
                               [](const raft::Entry& entry) { return IsReadable(entry); });
  }
  if (const auto* snapshot = std::get_if<raft::InstallSnapshot>(&body)) {
    std::string error;
    const std::optional<kv::Image> image = storage::UnpackChunk(snapshot->part, &error);
    // A corrupt chunk is rejected.
    return !image.has_value() || image->membership.membership.rules <= raft::kOldestServedVersion;
  }
  return true;
}

}  // namespace

void CheckPreviousReleaseReads(const raft::Message& message) {
  if (!IsReadable(message.body)) {
    throw Violation("compatibility",
                    absl::StrCat("node ", message.from.value, " sent node ", message.to.value,
                                 " data of a later cluster version, but that node runs the "
                                 "previous release and cannot read it"),
                    {{.kind = Evidence::Kind::kSent, .node = message.from}});
  }
}

}  // namespace lockstep::sim
