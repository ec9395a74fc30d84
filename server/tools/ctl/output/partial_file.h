// Writes a file that appears under its name only when it is complete and durable.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_OUTPUT_PARTIAL_FILE_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_OUTPUT_PARTIAL_FILE_H_

#include <unistd.h>

#include <cstdint>
#include <filesystem>
#include <memory>
#include <string_view>
#include <utility>

#include "server/node/datadir/directory.h"
#include "server/shell/os/system_host.h"
#include "storage/status.h"

namespace lockstep::server::ctl {

// A temporary file, PATH.part, that Commit() renames to `path`. The destructor deletes it otherwise.
class PartialFile {
 public:
  explicit PartialFile(const std::filesystem::path& path)
      : path_(path),
        part_(path.string() + ".part"),
        file_(SystemFileSystem().Create(part_, 0600)) {}
  ~PartialFile() {
    if (!is_renamed_ && file_.ok()) {
      unlink(part_.c_str());
    }
  }
  PartialFile(const PartialFile&) = delete;
  PartialFile& operator=(const PartialFile&) = delete;

  const std::filesystem::path& part() const { return part_; }
  // Whether the file was renamed. If Commit() has failed, the rename may not be durable.
  bool is_renamed() const { return is_renamed_; }
  absl::Status status() const { return AsInternal(file_.status()); }

  absl::Status Write(std::string_view bytes) {
    const std::uint64_t offset = std::exchange(written_, written_ + bytes.size());
    LOCKSTEP_RETURN_IF_ERROR(AsInternal((*file_)->Write(offset, bytes)));
    return AsInternal((*file_)->WriteBack(offset, bytes.size()));
  }

  absl::Status Commit() {
    LOCKSTEP_RETURN_IF_ERROR(AsInternal((*file_)->Sync()));
    const absl::Status moved = MoveFile(SystemFileSystem(), part_, path_);
    is_renamed_ = moved.ok() || !MayExist(SystemFileSystem(), part_);
    return AsInternal(moved);
  }

 private:
  // A full local disk must not be reported as an overloaded cluster.
  static absl::Status AsInternal(const absl::Status& status) {
    return status.ok() ? status : absl::InternalError(status.message());
  }

  const std::filesystem::path path_;
  const std::filesystem::path part_;
  const absl::StatusOr<std::unique_ptr<File>> file_;
  std::uint64_t written_ = 0;
  bool is_renamed_ = false;
};

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_OUTPUT_PARTIAL_FILE_H_
