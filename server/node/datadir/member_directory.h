// Makes a node's data follow the directory member/, which etcd's operators delete or replace to reset or restore
// a member.
//
// The node's files lie beside member/, where every release finds them. member/ is a *placeholder* with a random
// ID, and the *link*, a file beside it, has the same ID. In a placeholder, snap/db is a directory: it cannot be
// copied as a database, and etcd cannot start on it.
//
//   member/ is           linked data                    data without a link             no data
//   missing              set aside; start empty         kept                            start empty
//   its placeholder      kept
//   an outdated copy     refused                        kept                            refused
//   another placeholder  swapped for that one's data    kept                            that one's data returns
//   a complete restore   set aside; import              see (*)                         import
//   anything else        refused                        see (*)                         refused
//
// (*) If a file in member/ was modified after the node's file `join` (or else `members`), the start is refused.
//     Otherwise the data is kept, and member/ is renamed to stale-member-ID/.
//
// INVARIANTS
//   (1) A node's files are never deleted. They are set aside in replaced-ID/.
//   (2) Only linked data is set aside: a link proves that member/ was changed after the node last started. Release
//       0.2 ignores member/, so a start of it voids the link. So do lockstepctl's `recover` and `snapshot restore`.
//   (3) While files move in either direction the link says so. After a crash, all of them go to replaced-ID/ and
//       the table applies again. Every other step leaves a state of the table.
//   (4) If member/ is on another volume, its operator expects the data there. Existing data is kept, with a warning;
//       everything else is refused.
//   (5) A copy of a placeholder cannot roll the data back, so it is refused if the node may have run since it was
//       taken. Each start and clean stop writes the next *generation* to the placeholder, and then to the *stamp*, a
//       file that stays with the data. A killed node leaves the generation that it ran with, so the stamp of a running
//       node also has the birth times of both files. Both change if the whole data directory is copied.

#ifndef LOCKSTEP_SERVER_NODE_DATADIR_MEMBER_DIRECTORY_H_
#define LOCKSTEP_SERVER_NODE_DATADIR_MEMBER_DIRECTORY_H_

#include <filesystem>

#include "absl/status/status.h"
#include "server/node/base/event_log.h"
#include "server/node/base/file_system.h"
#include "server/node/base/settings.h"
#include "server/node/datadir/member_link.h"

namespace lockstep::server {

// Applies the table, before the node's files are opened. Only a node in etcd mode (`lockstepd etcd`) follows etcd's
// procedures; any other fails where the table would change which data it has.
absl::Status FollowMemberDirectory(const Host& host, const Settings& settings, EventLog* log);

// Creates the placeholder and the link, unless there is a link. REQUIRES: the node's files exist.
absl::Status LinkMemberDirectory(const Host& host, const std::filesystem::path& data_dir);

// These outdate all copies of member/, and do nothing without a link. A failure leaves a valid state.
// REQUIRES: this process has the node's files open.
absl::Status StampMemberAtStart(const Host& host, const std::filesystem::path& data_dir);
absl::Status StampMemberAtStop(FileSystem& files, const std::filesystem::path& data_dir);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_DATADIR_MEMBER_DIRECTORY_H_
