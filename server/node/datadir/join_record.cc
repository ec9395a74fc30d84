#include "server/node/datadir/join_record.h"

#include <cstdint>
#include <utility>

#include "absl/strings/str_cat.h"
#include "core/raft/membership.h"
#include "server/node/datadir/directory.h"
#include "server/node/datadir/sealed_text.h"
#include "storage/status.h"

namespace lockstep::server {
namespace {

constexpr char kJoinRecordHeader[] = "lockstep-join 1\n";
constexpr char kFilesMade[] = "files made\n";

}  // namespace

Incarnation GenerateIncarnation(net::Environment& environment) {
  // That of the first leader, or of a recovered member, becomes the origin of its cluster.
  return {raft::ToIdBase(environment.RandomNumber())};
}

absl::StatusOr<std::optional<JoinRecord>> ReadJoinRecord(FileSystem& files,
                                                         const std::filesystem::path& directory) {
  const absl::StatusOr<std::string> text = ReadFile(files, directory / kJoinRecordName);
  if (!text.ok() && !absl::IsNotFound(text.status())) {
    return text.status();
  }
  return ParseJoinRecord(text.value_or(""));
}

absl::StatusOr<bool> JoinRecordOverridesId(FileSystem& files,
                                           const std::filesystem::path& directory) {
  LOCKSTEP_ASSIGN_OR_RETURN(const bool exists, Exists(files, directory / kJoinRecordName));
  if (!exists) {
    return false;
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const std::string text, ReadFile(files, directory / kJoinRecordName));
  const std::optional<JoinRecord> record = ParseJoinRecord(text);
  return !record || record->repairs != NodeId();
}

std::string ToText(const JoinRecord& record) {
  std::string text = absl::StrCat(kJoinRecordHeader, "cluster ", record.cluster.value,
                                  "\nincarnation ", record.incarnation.value, "\n");
  if (record.repairs != NodeId()) {
    absl::StrAppend(&text, "repairs ", record.repairs.value, "\naside ", record.aside, "\ndamage ",
                    record.corruption, "\n");
  }
  if (record.node != NodeId()) {
    absl::StrAppend(&text, "node ", record.node.value, "\n", record.files_made ? kFilesMade : "");
  }
  return Seal(std::move(text));
}

std::optional<JoinRecord> ParseJoinRecord(std::string_view sealed) {
  std::optional<std::string_view> body = Unseal(sealed);
  if (!body || !Take(&*body, kJoinRecordHeader)) {
    return std::nullopt;
  }
  std::string_view text = *body;
  const std::optional<std::uint64_t> cluster = TakeNumber(&text, "cluster");
  const std::optional<std::uint64_t> incarnation = TakeNumber(&text, "incarnation");
  if (!cluster || !incarnation) {
    return std::nullopt;
  }
  JoinRecord record;
  record.cluster = {*cluster};
  record.incarnation = {*incarnation};
  if (const std::optional<std::uint64_t> repairs = TakeNumber(&text, "repairs")) {
    const std::optional<std::string_view> aside = TakeText(&text, "aside");
    const std::optional<std::string_view> corruption = TakeText(&text, "damage");
    if (!aside || !corruption) {
      return std::nullopt;
    }
    record.repairs = {*repairs};
    record.aside = std::string(*aside);
    record.corruption = std::string(*corruption);
  }
  if (const std::optional<std::uint64_t> node = TakeNumber(&text, "node")) {
    record.node = {*node};
    record.files_made = Take(&text, kFilesMade);
  }
  return text.empty() ? std::optional(record) : std::nullopt;
}

}  // namespace lockstep::server
