// Reads the WAL that `etcdutl snapshot restore` writes. It is the only file in which all releases of etcd record
// the new cluster: etcdctl 3.4 leaves the old members in the database.
//
// A WAL is a sequence of frames, followed by zeros. A frame is a little-endian u64 (low 56 bits: length; next 3
// bits: padding), a protobuf record, and the padding. A restore writes these records, in this order:
//   checksum seed · metadata · snapshot at index 0 · one entry for each member · hard state · snapshot
// Whatever etcd votes for or accepts later is appended to them.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_FILES_RESTORED_WAL_H_
#define LOCKSTEP_SERVER_NODE_ETCD_FILES_RESTORED_WAL_H_

#include <cstdint>
#include <filesystem>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/node/base/file_system.h"

namespace lockstep::server::etcd_files {

struct RestoredCluster {
  struct Member {
    std::string name;
    std::vector<std::string> peer_urls;
    bool is_local = false;  // true for exactly one
  };

  std::uint64_t id = 0;
  std::vector<Member> members;
};

// Fails unless `directory` holds the WAL of a complete restore, to which etcd has added nothing.
absl::StatusOr<RestoredCluster> ReadRestoredWal(FileSystem& files,
                                                const std::filesystem::path& directory);

}  // namespace lockstep::server::etcd_files

#endif  // LOCKSTEP_SERVER_NODE_ETCD_FILES_RESTORED_WAL_H_
