// bbolt databases in memory, for unit tests and drills.

#ifndef LOCKSTEP_SIM_DRILLS_BOLT_FILES_H_
#define LOCKSTEP_SIM_DRILLS_BOLT_FILES_H_

#include <algorithm>
#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "core/assert.h"
#include "core/base/status_macros.h"
#include "server/node/base/file_system.h"
#include "server/node/etcd_files/bolt_reader.h"
#include "server/node/etcd_files/bolt_writer.h"

namespace lockstep::server::bolt {

using Records = std::map<std::string, std::string>;
using Buckets = std::map<std::string, Records>;

class MemoryFile final : public File {
 public:
  explicit MemoryFile(std::string_view bytes = {}) : bytes_(bytes) {}

  const std::string& bytes() const { return bytes_; }

  absl::StatusOr<std::size_t> Read(std::uint64_t offset, char* to, std::size_t size) override {
    return offset < bytes_.size() ? bytes_.copy(to, size, offset) : 0;
  }
  absl::Status Write(std::uint64_t offset, std::string_view bytes) override {
    bytes_.resize(std::max<std::size_t>(bytes_.size(), offset + bytes.size()));
    bytes_.replace(offset, bytes.size(), bytes);
    return absl::OkStatus();
  }
  absl::Status WriteBack(std::uint64_t, std::uint64_t) override { return absl::OkStatus(); }
  absl::Status Sync() override { return absl::OkStatus(); }
  absl::StatusOr<FileInfo> Stat() override {
    FileInfo info;
    info.size = bytes_.size();
    return info;
  }
  bool TryLockShared() override { return true; }
  absl::Status Close() override { return absl::OkStatus(); }

 private:
  std::string bytes_;
};

// Serializes `buckets` as a bbolt database.
inline std::string BytesOf(const Buckets& buckets) {
  std::string pages;
  const auto append = [&pages](std::string_view more) {
    pages.append(more);
    return absl::OkStatus();
  };
  Writer writer(append, 4 * Writer::kPageBytes);
  for (const auto& [name, records] : buckets) {
    CORE_ASSERT(writer.BeginBucket(name).ok());
    for (const auto& [key, value] : records) {
      CORE_ASSERT(writer.Add(key, value).ok());
    }
  }
  CORE_ASSERT(writer.Finish().ok());
  pages.insert(0, writer.head());
  CORE_ASSERT(pages.size() == writer.bytes());
  return pages;
}

inline absl::StatusOr<Reader> ReaderOf(std::string_view bytes) {
  return Reader::FromFile(std::make_unique<MemoryFile>(bytes), "database");
}

// Parses a bbolt database.
inline absl::StatusOr<Buckets> Read(std::string_view bytes) {
  LOCKSTEP_ASSIGN_OR_RETURN(const Reader reader, ReaderOf(bytes));
  Buckets buckets;
  const absl::Status read = reader.WalkAll(
      [&buckets](std::string_view bucket, std::string_view key, std::string_view value) {
        Records& records = buckets[std::string(bucket)];
        if (!key.empty()) {
          records.emplace(key, value);
        }
        return absl::OkStatus();
      });
  return read.ok() ? absl::StatusOr<Buckets>(buckets) : read;
}

}  // namespace lockstep::server::bolt

#endif  // LOCKSTEP_SIM_DRILLS_BOLT_FILES_H_
