// Reads and writes the users and roles in etcd's database (server/node/etcd_files/records.h).

#ifndef LOCKSTEP_SERVER_NODE_ETCD_FILES_AUTH_RECORDS_H_
#define LOCKSTEP_SERVER_NODE_ETCD_FILES_AUTH_RECORDS_H_

#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/kv/auth/auth_rows.h"
#include "net/proto/etcd/auth.pb.h"
#include "server/node/etcd_files/bolt_reader.h"
#include "server/node/etcd_files/bolt_writer.h"

namespace lockstep::server::etcd_files {

void Encode(const kv::Permission& permission, authpb::Permission* out);

// Writes the three auth buckets. Tokens and alarms are not exported.
absl::Status WriteAuth(kv::AuthRows rows, bolt::Writer& writer);

// Returns no rows if the database has never had a user or role. A DataLoss error names `file` and the corrupt record.
absl::StatusOr<kv::AuthRows> ReadAuth(const bolt::Reader& reader, const std::string& file);

}  // namespace lockstep::server::etcd_files

#endif  // LOCKSTEP_SERVER_NODE_ETCD_FILES_AUTH_RECORDS_H_
