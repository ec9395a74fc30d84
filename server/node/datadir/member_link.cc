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

constexpr char kLinkHeader[] = "lockstep-member-link 1\n";
constexpr char kEarlierLinkComment[] =
    "# The data lies beside member/, not in it. Back up with 'etcdctl snapshot save'.\n";
constexpr char kMovingLine[] = "moving\n";

// TakeNumber() does not read 0.
std::string LineUnlessZero(const char* name, std::uint64_t number) {
  return number == 0 ? "" : absl::StrCat(name, " ", number, "\n");
}

struct MemberStamp {
  std::uint64_t generation = 0;
  // 0 after a clean stop, or if unknown.
  std::uint64_t link_birth = 0;
  std::uint64_t own_birth = 0;
};

std::uint64_t BirthOf(FileSystem& files, const fs::path& path) {
  return static_cast<std::uint64_t>(files.BirthTime(path).ns);
}

// Returns nullopt if the stamp is missing, corrupt, or not that of the link `id`.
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
                     .link_birth = TakeNumber(&body, "link-birth").value_or(0),
                     .own_birth = TakeNumber(&body, "own-birth").value_or(0)};
}

absl::Status WriteStamp(FileSystem& files, const fs::path& path, std::uint64_t id,
                        MemberStamp stamp) {
  return ReplaceFile(files, path,
                     Seal(absl::StrCat("id ", id, "\ngeneration ", stamp.generation, "\n",
                                       LineUnlessZero("link-birth", stamp.link_birth),
                                       LineUnlessZero("own-birth", stamp.own_birth))));
}

fs::path StampPath(const fs::path& data_dir, std::uint64_t id) {
  return data_dir / absl::StrCat(kMemberStampName, "-", id);
}

// `starting` is null at a stop.
absl::Status AdvanceStamp(FileSystem& files, const fs::path& directory,
                          net::Environment* starting) {
  const std::optional<fs::path> data_dir = DataDirectoryAround(directory);
  if (!data_dir) {
    return absl::OkStatus();
  }
  // If member/ was changed while the node ran, the next start must see that.
  LOCKSTEP_RETURN_IF_ERROR(CheckStamp(files, directory));
  const fs::path file = directory / kMemberLinkName;
  LOCKSTEP_ASSIGN_OR_RETURN(MemberLink link, ReadLink(files, file));
  if (link.id == 0) {
    if (starting == nullptr) {
      return absl::OkStatus();
    }
    // A link without a stamp would look like a copy.
    link.id = (starting->RandomNumber() >> 2) + 1;
    LOCKSTEP_RETURN_IF_ERROR(
        WriteStamp(files, StampPath(*data_dir, link.id), link.id, {.generation = 1}));
  }
  const fs::path path = StampPath(*data_dir, link.id);
  LOCKSTEP_ASSIGN_OR_RETURN(const auto last, ReadStamp(files, path, link.id));
  // A start's generation is random: a copy may have one that a power cut has undone.
  link.generation = (starting != nullptr ? starting->RandomNumber() >> 2 : link.generation) + 1;
  link.previous = last ? last->generation : 0;
  LOCKSTEP_RETURN_IF_ERROR(WriteLink(files, file, link));
  MemberStamp stamp{.generation = link.generation};
  if (starting != nullptr) {
    const fs::path fresh = path.string() + ".new";  // ReplaceFile() fills and renames this file
    LOCKSTEP_RETURN_IF_ERROR(files.Create(fresh, 0600).status());
    stamp.link_birth = BirthOf(files, file);
    stamp.own_birth = BirthOf(files, fresh);
  }
  return WriteStamp(files, path, link.id, stamp);
}

}  // namespace

std::optional<fs::path> DataDirectoryAround(const fs::path& directory) {
  const fs::path named = directory.has_filename() ? directory : directory.parent_path();
  if (named.parent_path().filename() / named.filename() != kInsideMember) {
    return std::nullopt;
  }
  const fs::path around = named.parent_path().parent_path();
  return around.empty() ? "." : around;
}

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
  Take(&*body, kEarlierLinkComment);
  return MemberLink{.id = TakeNumber(&*body, "id").value_or(0),
                    .moving = Take(&*body, kMovingLine),
                    .generation = TakeNumber(&*body, "generation").value_or(0),
                    .previous = TakeNumber(&*body, "previous").value_or(0)};
}

absl::Status CheckStamp(FileSystem& files, const fs::path& directory) {
  const std::optional<fs::path> data_dir = DataDirectoryAround(directory);
  const fs::path file = directory / kMemberLinkName;
  LOCKSTEP_ASSIGN_OR_RETURN(const MemberLink link, data_dir ? ReadLink(files, file) : MemberLink());
  if (link.id == 0) {
    return absl::OkStatus();
  }
  const fs::path member = *data_dir / kEtcdMemberDirectory;
  const fs::path path = StampPath(*data_dir, link.id);
  LOCKSTEP_ASSIGN_OR_RETURN(const auto stamp, ReadStamp(files, path, link.id));
  bool is_current = false;
  if (stamp) {
    const bool is_copied_alone = stamp->own_birth != 0 &&
                                 stamp->own_birth == BirthOf(files, path) &&
                                 stamp->link_birth != BirthOf(files, file);
    // A crash in AdvanceStamp() leaves the link ahead.
    is_current = link.previous == stamp->generation ||
                 (link.generation == stamp->generation && !is_copied_alone);
  } else {
    // A corrupt stamp proves nothing, and a volume of its own may outlast the data directory.
    LOCKSTEP_ASSIGN_OR_RETURN(is_current,
                              MayExist(files, path) ? true : IsLinkOrMountPoint(files, member));
  }
  if (is_current) {
    return absl::OkStatus();
  }
  return absl::FailedPreconditionError(absl::StrCat(
      member.string(),
      ": it is a copy, and the member may have run since it was taken. To restore it as a new "
      "cluster that reuses no revision, run 'lockstepctl recover --data-dir ",
      data_dir->string(), "'. Only if the member has not run since, delete ", file.string()));
}

absl::Status StampMemberAtStart(const Host& host, const fs::path& directory) {
  return AdvanceStamp(host.files, directory, &host.environment);
}

absl::Status StampMemberAtStop(FileSystem& files, const fs::path& directory) {
  return AdvanceStamp(files, directory, /*starting=*/nullptr);
}

}  // namespace lockstep::server
