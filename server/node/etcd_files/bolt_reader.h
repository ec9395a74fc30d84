// Reads an untrusted bbolt database (server/node/etcd_files/bolt_format.h). For any input, reading terminates, holds
// only a few pages in memory, and reports what is wrong.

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

// Called for each record. An error stops the iteration. The arguments are valid only during the call.
using Visit = std::function<absl::Status(std::string_view key, std::string_view value)>;
using VisitBucket = std::function<absl::Status(std::string_view bucket, std::string_view key,
                                               std::string_view value)>;

// An open database, which must not be modified while it is read. Errors name the file:
//   NotFound            the file does not exist
//   FailedPrecondition  the file is not a bbolt database as etcd writes it
//   DataLoss            the file is corrupt or truncated
//   Unavailable         another process has the file open for writing
//   Internal            an I/O error occurred
class Reader {
 public:
  static absl::StatusOr<Reader> Open(FileSystem& files, const std::filesystem::path& path);
  // Takes ownership of an open file. `name` is used in errors.
  static absl::StatusOr<Reader> FromFile(std::unique_ptr<File> file, std::string name);

  // Returns the size of the database, without a trailing hash.
  std::uint64_t bytes() const { return bytes_; }

  // Whether nothing follows the pages, as in etcd's data directory. In a snapshot, a SHA-256 does.
  bool is_bare_database() const;
  // These two read the whole file. An error from `check_canceled`, which may be null, aborts them.
  absl::StatusOr<std::string> ComputeHash(
      const std::function<absl::Status()>& check_canceled) const;
  // Returns OK only if the trailing SHA-256 is present and correct.
  absl::Status CheckHash(const std::function<absl::Status()>& check_canceled = nullptr) const;

  // Visits the records of a bucket in ascending key order. A missing bucket counts as empty.
  absl::Status Walk(std::string_view bucket, const Visit& visit) const;
  // Visits the records of all buckets. Each bucket is first announced with an empty key, which no record has.
  absl::Status WalkAll(const VisitBucket& visit) const;

 private:
  Reader(std::unique_ptr<File> file, std::string name)
      : file_(std::move(file)), name_(std::move(name)) {}

  struct Walker;

  absl::Status Initialize();
  // Adopts the meta page at offset `at` if it is valid and not older than the one already found.
  absl::Status LoadMeta(std::uint64_t at, std::uint64_t page_bytes, bool* found);
  // Visits the name and the root tree value of each bucket.
  absl::Status WalkBuckets(const Visit& visit) const;
  absl::Status WalkBucket(std::string_view descriptor, const Visit& visit) const;
  absl::Status Read(std::uint64_t at, char* to, std::size_t size) const;
  absl::Status Corruption(std::string_view what) const;

  std::unique_ptr<File> file_;
  std::string name_;
  std::uint64_t bytes_ = 0;
  bool has_hash_ = false;
  // The fields of the newest meta page.
  std::uint64_t page_bytes_ = 0;
  std::uint64_t root_ = 0;
  std::uint64_t pages_ = 0;
  std::uint64_t transaction_id_ = 0;
};

}  // namespace lockstep::server::bolt

#endif  // LOCKSTEP_SERVER_NODE_ETCD_FILES_BOLT_READER_H_
