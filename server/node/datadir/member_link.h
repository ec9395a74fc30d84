// Recognizes a copy of member/ that is put back. A node that started on it would have forgotten its later votes and
// writes, and would reuse their revisions.
//
// The *link*, a file among the node's in member/lockstep/, has a random ID and a *generation*. Each start and clean
// stop writes the next generation to the link, and then to the *stamp* of that ID, a file beside member/. A killed node
// leaves the generation that it ran with, so the stamp of a running node also has the birth times of both files. Both
// change if the whole data directory is copied. A recovery removes the link.
//
// Releases 0.3 to 0.5 kept the link beside member/, and a *placeholder* of the same format inside it.

#ifndef LOCKSTEP_SERVER_NODE_DATADIR_MEMBER_LINK_H_
#define LOCKSTEP_SERVER_NODE_DATADIR_MEMBER_LINK_H_

#include <cstdint>
#include <filesystem>
#include <optional>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/node/base/file_system.h"

namespace lockstep::server {

// Relative to a data directory.
inline constexpr char kEtcdMemberDirectory[] = "member";
inline constexpr char kInsideMember[] = "member/lockstep";
inline constexpr char kMovingInsideMember[] = "member/lockstep.new";
inline constexpr char kMemberLinkName[] = "member-link";
inline constexpr char kMemberStampName[] = "member-stamp";
// Relative to member/.
inline constexpr char kPlaceholderFile[] = "snap/db/lockstep";

// Returns the data directory, if `directory` is its member/lockstep/.
std::optional<std::filesystem::path> DataDirectoryAround(const std::filesystem::path& directory);

struct MemberLink {
  std::uint64_t id = 0;
  bool moving = false;  // the data beside member/ is being set aside
  std::uint64_t generation = 0;
  std::uint64_t previous = 0;  // the stamp's generation when the link was written
};

absl::Status WriteLink(FileSystem& files, const std::filesystem::path& path, MemberLink link);
// The ID is 0 if the file is missing or corrupt.
absl::StatusOr<MemberLink> ReadLink(FileSystem& files, const std::filesystem::path& path);

// These take the directory of the node's files, and do nothing unless that is inside member/.

// Fails if member/ is a copy that may be outdated.
absl::Status CheckStamp(FileSystem& files, const std::filesystem::path& directory);
// Both outdate all copies of member/. A failure leaves a valid state. REQUIRES: this process has the node's files open.
absl::Status StampMemberAtStart(const Host& host, const std::filesystem::path& directory);
absl::Status StampMemberAtStop(FileSystem& files, const std::filesystem::path& directory);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_DATADIR_MEMBER_LINK_H_
