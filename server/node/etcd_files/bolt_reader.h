// Reads a bbolt database (server/node/etcd_files/bolt_format.h) that may be of any origin: whatever its bytes are,
// reading ends, takes no more memory than a few pages, and tells in words what is wrong.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_FILES_BOLT_READER_H_
#define LOCKSTEP_SERVER_NODE_ETCD_FILES_BOLT_READER_H_

#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/node/base/file_system.h"

namespace lockstep::server::bolt {

// What is told of each record, until an error is returned, which then ends the reading. Both must be looked
// at before this returns.
using Visit = std::function<absl::Status(std::string_view key, std::string_view value)>;
using VisitBucket = std::function<absl::Status(std::string_view bucket, std::string_view key,
                                               std::string_view value)>;

// An open file, which nobody may change meanwhile. Errors name it:
//   NotFound            there is none
//   FailedPrecondition  it is no such database, or one that etcd does not make
//   DataLoss            it is damaged, or its end is missing
//   Unavailable         a process has it open to write to it
//   Internal            the system cannot read it
class Reader {
 public:
  static absl::StatusOr<Reader> Open(FileSystem& files, const std::filesystem::path& path);
  // Takes an open file over; `name` is for errors.
  static absl::StatusOr<Reader> Take(std::unique_ptr<File> file, std::string name);

  // Of the database alone.
  std::uint64_t bytes() const { return bytes_; }

  // Whether nothing follows the pages, as in etcd's data directory. In a snapshot, a SHA-256 does.
  bool is_bare_database() const;
  // Both read all of it once. An error of `check_canceled`, if there is one, ends that.
  absl::StatusOr<std::string> ComputeHash(
      const std::function<absl::Status()>& check_canceled) const;
  // OK only if the hash is there and right.
  absl::Status CheckHash(const std::function<absl::Status()>& check_canceled = nullptr) const;

  // Goes through a bucket by key, rising. One that is not there is empty.
  absl::Status Walk(std::string_view bucket, const Visit& visit) const;
  // The same for all of them, one after the other. Before its records, `visit` is told of each with an empty
  // key, which no record has.
  absl::Status WalkAll(const VisitBucket& visit) const;

 private:
  Reader(std::unique_ptr<File> file, std::string name)
      : file_(std::move(file)), name_(std::move(name)) {}

  struct Walker;

  absl::Status Begin();
  // Takes the meta at this place if it is one, and later than what was taken.
  absl::Status TakeMeta(std::uint64_t at, std::uint64_t page_bytes, bool* found);
  // Tells of each bucket its name, and what there is in its place.
  absl::Status WalkBuckets(const Visit& visit) const;
  absl::Status WalkBucket(std::string_view place, const Visit& visit) const;
  absl::Status Read(std::uint64_t at, char* to, std::size_t size) const;
  absl::Status Damaged(std::string_view what) const;

  std::unique_ptr<File> file_;
  std::string name_;
  std::uint64_t bytes_ = 0;
  bool has_hash_ = false;
  // What the last meta says.
  std::uint64_t page_bytes_ = 0;
  std::uint64_t root_ = 0;
  std::uint64_t pages_ = 0;
  std::uint64_t change_ = 0;
};

}  // namespace lockstep::server::bolt

#endif  // LOCKSTEP_SERVER_NODE_ETCD_FILES_BOLT_READER_H_
