// The file `join` in a data directory records the node's progress in joining, bootstrapping or repairing itself, so
// that a start can resume after a crash.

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
  Incarnation incarnation;  // the random ID of the node's files
  // Set only for a repair: the member that this node replaces, the subdirectory for the corrupt files, and a one-line
  // description of the corruption.
  NodeId repairs;
  std::string aside;
  std::string corruption;
  NodeId node;              // 0: not known yet
  bool files_made = false;  // the databases exist; implies that `node` is set

  friend bool operator==(const JoinRecord&, const JoinRecord&) = default;
};

std::string ToText(const JoinRecord& record);
// Returns nullopt for any text that this release's ToText() does not produce.
std::optional<JoinRecord> ParseJoinRecord(std::string_view text);

// Reads the join record in `directory`. Returns nullopt if it is missing or corrupt, and an error if the read fails.
absl::StatusOr<std::optional<JoinRecord>> ReadJoinRecord(FileSystem& files,
                                                         const std::filesystem::path& directory);

// Generates an incarnation: the random ID that distinguishes a node's new files from any earlier ones.
Incarnation GenerateIncarnation(net::Environment& environment);

inline constexpr char kJoinRecordName[] = "join";
// The secrets by which members authenticate each other (server/shell/peers/secrets.h). A repair keeps the file.
inline constexpr char kPeerSecretName[] = "peer-secret";
// The files that hold the state of a bootstrap (server/node/membership/bootstrap_protocol.h).
inline constexpr char kBootstrapFileName[] = "forming";
inline constexpr char kBootstrapChecksumsName[] = "forming-checksums";
// The name prefix of the directories into which a repair moves corrupt files (server/node/membership/start.h).
inline constexpr char kCorruptDirectoryPrefix[] = "damaged-";

// Whether the node ID must come from the join record instead of the settings. That is so during and after a repair, and
// if the record is corrupt.
absl::StatusOr<bool> JoinRecordOverridesId(FileSystem& files,
                                           const std::filesystem::path& directory);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_DATADIR_JOIN_RECORD_H_
