#include "sim/machine/first_release.h"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <variant>

#include "absl/strings/str_cat.h"
#include "core/base/compression.h"
#include "core/kv/codec.h"
#include "core/kv/format/tables.h"
#include "core/raft/membership.h"
#include "sim/base/violation.h"
#include "storage/snapshot/chunk_compression.h"

namespace lockstep::sim {
namespace {

bool IsReadable(const raft::Entry& entry, std::uint32_t cluster_version) {
  if (entry.kind == raft::EntryKind::kMembership) {
    const std::optional<raft::Membership> membership = raft::DecodeMembership(entry.payload.view());
    return membership.has_value() &&
           (cluster_version == 1 ? membership->IsPlain() : membership->rules <= cluster_version);
  }
  if (entry.kind != raft::EntryKind::kCommand) {
    return true;
  }
  const std::optional<kv::Command> command = kv::DecodeCommand(entry.payload.view());
  return !command.has_value() ||
         kv::VersionOf(*command) <= cluster_version;  // undecodable commands are skipped
}

bool IsReadable(const raft::SnapshotPart& chunk) {
  std::string error;
  std::optional<kv::Image> image = storage::UnpackChunk(chunk, &error);
  if (!image.has_value()) {
    return true;  // a corrupt chunk is rejected
  }
  const std::optional<kv::Contents> contents = kv::ReadRows(std::move(image->rows), &error);
  return image->membership.membership.IsPlain() && contents.has_value() &&
         std::ranges::all_of(contents->sessions, [](const kv::SessionRow& session) {
           return session.forgotten.empty() && session.owner.empty();
         });
}

bool IsAboutRenewals(const raft::Message& message) {
  const auto* const reply = std::get_if<raft::ForwardReply>(&message.body);
  return std::holds_alternative<raft::Renewals>(message.body) ||
         std::holds_alternative<raft::RenewalsRequest>(message.body) ||

         (reply != nullptr && reply->lease.has_value());
}

[[noreturn]] void FailUnreadable(const raft::Message& message, const std::string& what,
                                 const char* release = "the first release") {
  throw Violation("compatibility",
                  absl::StrCat("node ", message.from.value, " sent node ", message.to.value, " ",
                               what, ", but that node runs ", release, " and cannot read it"),
                  {{.kind = Evidence::Kind::kSent, .node = message.from}});
}

}  // namespace

void AsFirstRelease(raft::Message* message) {
  message->origin = Origin();
  message->rules_known = 0;
  if (auto* append = std::get_if<raft::AppendEntries>(&message->body)) {
    append->previous_time = ClusterTime();
    append->disputed = Index();
  }
}

void CheckFirstReleaseReads(const raft::Message& message) {
  if (IsAboutRenewals(message)) {
    FailUnreadable(message, "a message about renewals in memory");
  } else if (const auto* append = std::get_if<raft::AppendEntries>(&message.body)) {
    for (const raft::Entry& entry : append->entries) {
      if (!IsReadable(entry, 1)) {
        FailUnreadable(message, "the entry at index " + std::to_string(entry.index.value));
      }
    }
  } else if (const auto* snapshot = std::get_if<raft::InstallSnapshot>(&message.body)) {
    if (!IsReadable(snapshot->part)) {
      FailUnreadable(message, "a snapshot chunk in a later format");
    }
  } else if (const auto* refused = std::get_if<raft::Refused>(&message.body)) {
    if (refused->reason > raft::Refused::Reason::kForgotten) {
      FailUnreadable(message, "a refusal with a reason of a later release");
    }
  }
}

void CheckOlderVersionReads(const raft::Message& message, std::uint32_t version) {
  bool is_readable = !IsAboutRenewals(message) || version >= raft::kRulesOfRelease05;
  if (const auto* append = std::get_if<raft::AppendEntries>(&message.body)) {
    is_readable = std::ranges::all_of(append->entries, [version](const raft::Entry& entry) {
      return IsReadable(entry, version);
    });
  } else if (const auto* snapshot = std::get_if<raft::InstallSnapshot>(&message.body)) {
    std::string error;
    const std::optional<kv::Image> image = storage::UnpackChunk(snapshot->part, &error);
    is_readable = !image.has_value() || (image->membership.membership.rules <= version &&
                                         (version >= raft::kRulesWithCompressedSnapshots ||
                                          !IsCompressed(snapshot->part.data.view())));
  }
  if (!is_readable) {
    FailUnreadable(message, "data of a later cluster version",
                   version == raft::kRulesOfRelease02   ? "release 0.2"
                   : version == raft::kRulesOfRelease03 ? "release 0.3"
                   : version == raft::kRulesOfRelease04 ? "release 0.4"
                                                        : "release 0.5");
  }
}

}  // namespace lockstep::sim
