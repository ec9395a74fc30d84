// Reads the MVCC history of an etcd database (server/node/etcd_files/records.h).

#ifndef LOCKSTEP_SERVER_NODE_ETCD_FILES_CHANGES_H_
#define LOCKSTEP_SERVER_NODE_ETCD_FILES_CHANGES_H_

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/kv/format/tables.h"
#include "core/types.h"
#include "net/proto/etcd/kv.pb.h"
#include "server/node/etcd_files/bolt_reader.h"
#include "server/node/etcd_files/records.h"

namespace lockstep::server::etcd_files {

// Returns a DataLoss error that names `file`.
absl::Status Corruption(const std::string& file, std::string_view what);

struct Meta {
  std::uint64_t index = 0;  // of the last entry that etcd had applied
  Revision compacted;
  bool is_swept = true;  // the compaction has finished
};
absl::StatusOr<Meta> ReadMeta(const bolt::Reader& reader, const std::string& file);

// Returns the leases by their IDs.
absl::StatusOr<std::map<std::uint64_t, kv::GrantLease>> ReadLeases(const bolt::Reader& reader,
                                                                   const std::string& file);

// Visits each change in order. One with an empty key only advances the revision. An error stops the iteration.
using VisitChange = std::function<absl::Status(ChangeKey, const mvccpb::KeyValue&)>;
absl::Status WalkChanges(const bolt::Reader& reader, const std::string& file,
                         const VisitChange& visit);

// Returns the change as a row, which points into `key_value`.
kv::KeyRowView RowOf(const ChangeKey& id, const mvccpb::KeyValue& key_value);

}  // namespace lockstep::server::etcd_files

#endif  // LOCKSTEP_SERVER_NODE_ETCD_FILES_CHANGES_H_
