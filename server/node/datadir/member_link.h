// Reads and writes the placeholder's file, the link and the stamp, which member_directory.h defines.

#ifndef LOCKSTEP_SERVER_NODE_DATADIR_MEMBER_LINK_H_
#define LOCKSTEP_SERVER_NODE_DATADIR_MEMBER_LINK_H_

#include <cstdint>
#include <filesystem>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/node/base/file_system.h"

namespace lockstep::server {

// Relative to a data directory.
inline constexpr char kEtcdMemberDirectory[] = "member";
inline constexpr char kMemberLinkName[] = "member-link";
inline constexpr char kMemberStampName[] = "member-stamp";
// Relative to member/.
inline constexpr char kPlaceholderFile[] = "snap/db/lockstep";

// The content of the link, and of the placeholder's file.
struct MemberLink {
  std::uint64_t id = 0;
  bool moving = false;
  // Only a placeholder has these, and releases 0.3 and 0.4 ignore them.
  std::uint64_t generation = 0;
  std::uint64_t previous = 0;  // the stamp's generation when the placeholder was written
};

absl::Status WriteLink(FileSystem& files, const std::filesystem::path& path, MemberLink link);
// The ID is 0 if the file is missing or corrupt.
absl::StatusOr<MemberLink> ReadLink(FileSystem& files, const std::filesystem::path& path);

// Fails if `member` is an outdated copy of the placeholder of the data in `directory`.
absl::Status CheckStamp(FileSystem& files, const std::filesystem::path& member,
                        const std::filesystem::path& directory);
// Writes the next generation to the placeholder and the stamp. `starting` is null at a stop.
absl::Status AdvanceStamp(FileSystem& files, const std::filesystem::path& data_dir,
                          net::Environment* starting);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_DATADIR_MEMBER_LINK_H_
