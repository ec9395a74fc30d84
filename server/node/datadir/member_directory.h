// Keeps the files of a node with etcd's flags inside the directory member/, which etcd's operators copy to back a member
// up, and delete or replace to reset or restore it.
//
// The files are in member/lockstep/. Beside that, snap/db is a directory, on which etcd cannot start. Files are created
// in the data directory itself, by a join, a restore or an earlier release, and are moved before the node opens them.
//
//   the files are        member/ is                     a start
//   inside member/       as the node left it            uses them
//                        a copy that may be outdated    is refused (member_link.h)
//                        mixed with files of etcd       is refused
//   nowhere              missing or empty               starts empty
//                        a complete restore             imports it
//   beside it, linked    its placeholder                moves them
//                        missing, empty or a restore    sets them aside in replaced-ID/, and continues as without them
//   beside it, unlinked  without files of etcd          moves them
//                        with some                      see (*)
//   Anything else is refused. The link and the placeholder are those of releases 0.3 to 0.5.
//
// (*) If a file in member/ was modified after the node's file `join` (or else `members`), the start is refused.
//     Otherwise the data is kept, and member/ is renamed to stale-member-ID/.
//
// INVARIANTS
//   (1) A start never deletes a node's files.
//   (2) Only linked data is set aside: a link proves that member/ was changed after the node last started. Release
//       0.2 ignores member/, so a start of it voids the link. So do lockstepctl's `recover` and `snapshot restore`.
//   (3) While files move in either direction, member/lockstep/ is called member/lockstep.new/, and every start first
//       moves the rest into it. Earlier releases refuse to start on a member/ with either.
//   (4) Files do not move to another volume. If member/ is on one, data beside it is kept, with a warning, and a node
//       without data is refused.

#ifndef LOCKSTEP_SERVER_NODE_DATADIR_MEMBER_DIRECTORY_H_
#define LOCKSTEP_SERVER_NODE_DATADIR_MEMBER_DIRECTORY_H_

#include <filesystem>

#include "absl/status/status.h"
#include "server/node/base/event_log.h"
#include "server/node/base/file_system.h"
#include "server/node/base/settings.h"
#include "server/node/datadir/member_link.h"

namespace lockstep::server {

// Returns the directory that has the node's files: member/lockstep/ in `data_dir` if that exists, or else `data_dir`.
std::filesystem::path NodeDirectoryOf(FileSystem& files, const std::filesystem::path& data_dir);

// Completes a move that was interrupted, if there is one.
absl::Status FinishMoveIntoMember(FileSystem& files, const std::filesystem::path& data_dir);

// Applies the table, except for the move. Only a node in etcd mode (`lockstepd etcd`) follows etcd's procedures; any
// other fails where the table would change which data it has. REQUIRES: settings.data_dir is a result of
// NodeDirectoryOf(), after FinishMoveIntoMember().
absl::Status FollowMemberDirectory(const Host& host, const Settings& settings, EventLog* log);

// Moves the node's files unless they are inside member/, and updates settings->data_dir. On a full disk they may stay.
// REQUIRES: FollowMemberDirectory() has succeeded, and the files are closed.
absl::Status MoveIntoMember(FileSystem& files, Settings* settings, EventLog* log);
// Moves them back, for an earlier release.
absl::Status MoveOutOfMember(FileSystem& files, const std::filesystem::path& data_dir);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_DATADIR_MEMBER_DIRECTORY_H_
