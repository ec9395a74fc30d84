// The file `join` in a data directory: how far the node has come in joining, bootstrapping or repairing itself
// (server/node/membership/join.h).

#ifndef LOCKSTEP_SERVER_NODE_DATADIR_JOIN_RECORD_H_
#define LOCKSTEP_SERVER_NODE_DATADIR_JOIN_RECORD_H_

#include <filesystem>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "core/types.h"
#include "net/environment.h"
#include "server/node/base/file_system.h"

namespace lockstep::server {

struct JoinRecord {
  ClusterId cluster;
  Incarnation incarnation;
  // Of a repair: the member whose place it takes, 0 otherwise; where in the directory its damaged
  // files go; and what was found, in one line.
  NodeId repairs;
  std::string aside;
  std::string damage;
  NodeId node;              // 0: not known yet
  bool files_made = false;  // with `node` only

  friend bool operator==(const JoinRecord&, const JoinRecord&) = default;
};

// The record as the file holds it.
std::string ToText(const JoinRecord& record);
// Nullopt for any text that ToText() of this version does not make.
std::optional<JoinRecord> ParseJoinRecord(std::string_view text);

// Reads the join record in `directory`. Returns nullopt if it is missing or corrupt, and an error if the read fails.
absl::StatusOr<std::optional<JoinRecord>> ReadJoinRecord(FileSystem& files,
                                                         const std::filesystem::path& directory);

// At random, for the files of a node that is to be made.
Incarnation DrawIncarnation(net::Environment& environment);

// Where a data directory keeps it.
inline constexpr char kJoinRecordName[] = "join";
// And the state of a bootstrap (server/node/membership/bootstrap_protocol.h).
inline constexpr char kBootstrapFileName[] = "forming";
inline constexpr char kBootstrapChecksumsName[] = "forming-checksums";
// Of the directories into which a repair moves corrupt files (server/node/membership/repair.h).
inline constexpr char kDamagedPrefix[] = "damaged-";

// Whether the directory belongs to a node that is being, or was, made anew by a repair, so that its
// record says who it is and not the configuration; or has a corrupt record.
absl::StatusOr<bool> RecordDecides(FileSystem& files, const std::filesystem::path& directory);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_DATADIR_JOIN_RECORD_H_
