#include "server/node/datadir/member_link.h"

#include <optional>
#include <string>
#include <string_view>

#include "absl/strings/str_cat.h"
#include "server/node/datadir/directory.h"
#include "server/node/datadir/sealed_text.h"
#include "storage/status.h"

namespace lockstep::server {
namespace {

namespace fs = std::filesystem;

constexpr char kLinkHeader[] =
    "lockstep-member-link 1\n"
    "# The data lies beside member/, not in it. Back up with 'etcdctl snapshot save'.\n";
constexpr char kMovingLine[] = "moving\n";

// TakeNumber() does not read 0.
std::string LineUnlessZero(const char* name, std::uint64_t number) {
  return number == 0 ? "" : absl::StrCat(name, " ", number, "\n");
}

struct MemberStamp {
  std::uint64_t generation = 0;
  // 0 after a clean stop, or if unknown.
  std::uint64_t placeholder_birth = 0;
  std::uint64_t own_birth = 0;
};

std::uint64_t BirthOf(FileSystem& files, const fs::path& path) {
  return static_cast<std::uint64_t>(files.BirthTime(path).ns);
}

// Returns nullopt if the stamp is missing, corrupt, or not that of the placeholder `id`.
absl::StatusOr<std::optional<MemberStamp>> ReadStamp(FileSystem& files, const fs::path& path,
                                                     std::uint64_t id) {
  if (!MayExist(files, path)) {
    return std::nullopt;
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const std::string text, ReadFile(files, path));
  std::string_view body = Unseal(text).value_or("");
  if (TakeNumber(&body, "id") != id) {
    return std::nullopt;
  }
  return MemberStamp{.generation = TakeNumber(&body, "generation").value_or(0),
                     .placeholder_birth = TakeNumber(&body, "placeholder-birth").value_or(0),
                     .own_birth = TakeNumber(&body, "own-birth").value_or(0)};
}

absl::Status WriteStamp(FileSystem& files, const fs::path& path, std::uint64_t id,
                        MemberStamp stamp) {
  return ReplaceFile(files, path,
                     Seal(absl::StrCat("id ", id, "\ngeneration ", stamp.generation, "\n",
                                       LineUnlessZero("placeholder-birth", stamp.placeholder_birth),
                                       LineUnlessZero("own-birth", stamp.own_birth))));
}

}  // namespace

absl::Status WriteLink(FileSystem& files, const fs::path& path, MemberLink link) {
  return ReplaceFile(
      files, path,
      Seal(absl::StrCat(kLinkHeader, "id ", link.id, "\n", link.moving ? kMovingLine : "",
                        LineUnlessZero("generation", link.generation),
                        LineUnlessZero("previous", link.previous))));
}

absl::StatusOr<MemberLink> ReadLink(FileSystem& files, const fs::path& path) {
  if (!MayExist(files, path)) {
    return MemberLink();
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const std::string text, ReadFile(files, path));
  std::optional<std::string_view> body = Unseal(text);
  if (!body || !Take(&*body, kLinkHeader)) {
    return MemberLink();
  }
  return MemberLink{.id = TakeNumber(&*body, "id").value_or(0),
                    .moving = Take(&*body, kMovingLine),
                    .generation = TakeNumber(&*body, "generation").value_or(0),
                    .previous = TakeNumber(&*body, "previous").value_or(0)};
}

absl::Status CheckStamp(FileSystem& files, const fs::path& member, const fs::path& directory) {
  const fs::path file = member / kPlaceholderFile;
  const fs::path path = directory / kMemberStampName;
  LOCKSTEP_ASSIGN_OR_RETURN(const MemberLink placeholder, ReadLink(files, file));
  LOCKSTEP_ASSIGN_OR_RETURN(const auto stamp, ReadStamp(files, path, placeholder.id));
  // A crash in AdvanceStamp() leaves the placeholder ahead.
  if (!stamp || placeholder.previous == stamp->generation) {
    return absl::OkStatus();
  }
  const bool is_copied_alone = stamp->own_birth != 0 && stamp->own_birth == BirthOf(files, path) &&
                               stamp->placeholder_birth != BirthOf(files, file);
  if (placeholder.generation == stamp->generation && !is_copied_alone) {
    return absl::OkStatus();
  }
  return absl::FailedPreconditionError(absl::StrCat(
      member.string(),
      ": it is a copy, and the data may have changed since it was taken. The data lies beside "
      "member/, so a copy of member/ alone is no backup, and nothing was rolled back. To roll "
      "back, restore a snapshot. To continue with the latest data in ",
      directory.string(), ", delete ", path.string()));
}

absl::Status AdvanceStamp(FileSystem& files, const fs::path& data_dir, net::Environment* starting) {
  const fs::path member = data_dir / kEtcdMemberDirectory;
  const fs::path file = member / kPlaceholderFile;
  const fs::path path = data_dir / kMemberStampName;
  LOCKSTEP_ASSIGN_OR_RETURN(MemberLink link, ReadLink(files, data_dir / kMemberLinkName));
  if (link.id == 0) {
    return absl::OkStatus();
  }
  // If member/ was changed while the node ran, the next start must see that.
  LOCKSTEP_RETURN_IF_ERROR(CheckStamp(files, member, data_dir));
  LOCKSTEP_ASSIGN_OR_RETURN(const MemberLink placeholder, ReadLink(files, file));
  LOCKSTEP_ASSIGN_OR_RETURN(const auto last, ReadStamp(files, path, link.id));
  if (placeholder.id != link.id || (!last && starting == nullptr)) {
    return absl::OkStatus();
  }
  // A start's generation is random: a copy may have one that a power cut has undone, or from before the stamp was deleted.
  link.generation =
      (starting != nullptr ? starting->RandomNumber() >> 2 : placeholder.generation) + 1;
  link.previous = last ? last->generation : 0;
  LOCKSTEP_RETURN_IF_ERROR(WriteLink(files, file, link));
  MemberStamp stamp{.generation = link.generation};
  if (starting != nullptr) {
    const fs::path fresh = path.string() + ".new";  // ReplaceFile() fills and renames this file
    LOCKSTEP_RETURN_IF_ERROR(files.Create(fresh, 0644).status());
    stamp.placeholder_birth = BirthOf(files, file);
    stamp.own_birth = BirthOf(files, fresh);
  }
  return WriteStamp(files, path, link.id, stamp);
}

}  // namespace lockstep::server
