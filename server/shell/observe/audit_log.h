// The audit log: a line of JSON for each change, appended by a thread of its own (docs/reference/audit-log.md).

#ifndef LOCKSTEP_SERVER_SHELL_OBSERVE_AUDIT_LOG_H_
#define LOCKSTEP_SERVER_SHELL_OBSERVE_AUDIT_LOG_H_

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "core/kv/auth_types.h"
#include "server/node/base/event_log.h"
#include "server/shell/os/line_writer.h"

namespace lockstep::server {

class AuditLog {
 public:
  // `log` must outlive the result. InvalidArgument names the file and the cause.
  static absl::StatusOr<std::unique_ptr<AuditLog>> Open(const std::string& path, EventLog* log);
  // Returns the status that Open() would, without creating the file. OK for an empty path. A new file directly in
  // `data_dir` is OK too, because the node creates that directory before it calls Open().
  static absl::Status Check(const std::string& path, const std::string& data_dir);
  ~AuditLog();
  AuditLog(const AuditLog&) = delete;
  AuditLog& operator=(const AuditLog&) = delete;

  // Never blocks: if the file is too slow, drops records and reports that in both logs. Not thread-safe.
  void Write(const std::vector<kv::AuditRecord>& records);

 private:
  AuditLog(std::unique_ptr<LineWriter> writer, EventLog* log);

  EventLog& log_;
  std::unique_ptr<LineWriter> writer_;
  std::uint64_t dropped_ = 0;  // since the last line
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OBSERVE_AUDIT_LOG_H_
