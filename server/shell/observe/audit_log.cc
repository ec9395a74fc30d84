#include "server/shell/observe/audit_log.h"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstddef>
#include <cstring>
#include <filesystem>
#include <system_error>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "absl/time/time.h"
#include "core/base/parsing.h"
#include "server/node/base/text.h"

namespace lockstep::server {
namespace {

constexpr std::size_t kQueuedBytesMax = 64 << 20;

// Returns a JSON member. Invalid UTF-8 is encoded as base64, under NAME_base64.
std::string MemberOf(const char* name, const std::string& bytes) {
  return IsUtf8(bytes) ? absl::StrCat(",\"", name, "\":", JsonString(bytes))
                       : absl::StrCat(",\"", name, "_base64\":\"", absl::Base64Escape(bytes), "\"");
}

absl::Status CannotOpen(const std::string& path, int error) {
  return absl::InvalidArgumentError(absl::StrCat("audit-log: ", path, ": ", std::strerror(error)));
}

}  // namespace

absl::Status AuditLog::Check(const std::string& path, const std::string& data_dir) {
  if (std::error_code error; std::filesystem::is_directory(path, error)) {
    return CannotOpen(path, EISDIR);
  }
  if (path.empty() || access(path.c_str(), W_OK) == 0) {
    return absl::OkStatus();
  }
  if (errno != ENOENT) {
    return CannotOpen(path, errno);
  }
  const std::filesystem::path directory = std::filesystem::path(path).parent_path() / ".";
  if (directory.lexically_normal() == (std::filesystem::path(data_dir) / ".").lexically_normal()) {
    return absl::OkStatus();
  }
  return access(directory.c_str(), W_OK | X_OK) == 0 ? absl::OkStatus() : CannotOpen(path, errno);
}

absl::StatusOr<std::unique_ptr<AuditLog>> AuditLog::Open(const std::string& path, EventLog* log) {
  auto writer = LineWriter::OpenFile(path, 0600, kQueuedBytesMax);
  if (!writer.ok()) {
    return absl::InvalidArgumentError(absl::StrCat("audit-log: ", writer.status().message()));
  }
  return std::unique_ptr<AuditLog>(new AuditLog(*std::move(writer), log));
}

AuditLog::AuditLog(std::unique_ptr<LineWriter> writer, EventLog* log)
    : log_(*log), writer_(std::move(writer)) {}

AuditLog::~AuditLog() { writer_->Flush(Seconds(2)); }

void AuditLog::Write(const std::vector<kv::AuditRecord>& records) {
  const std::string time =
      absl::FormatTime("%Y-%m-%dT%H:%M:%E3SZ", absl::Now(), absl::UTCTimeZone());
  dropped_ += writer_->TakeFailures();
  std::uint64_t most_dropped = dropped_;
  for (const kv::AuditRecord& record : records) {
    const bool is_written = writer_->Put(
        absl::StrCat(R"({"time":")", time, R"(","index":)", record.index.value,
                     ",\"revision\":", record.revision.value, MemberOf("user", record.user),
                     MemberOf("action", record.action), MemberOf("subject", record.subject),
                     record.detail.empty() ? "" : MemberOf("detail", record.detail),
                     dropped_ == 0 ? "" : absl::StrCat(",\"dropped_before\":", dropped_), "}"));
    dropped_ = is_written ? 0 : dropped_ + 1;
    most_dropped = std::max(most_dropped, dropped_);
  }
  if (most_dropped > 0) {
    log_.WriteLimited(LogLevel::kError, "audit-dropped", Seconds(10), "audit-dropped",
                      {Field("records", most_dropped)});
  }
}

}  // namespace lockstep::server
