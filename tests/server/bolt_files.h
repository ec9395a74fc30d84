// Databases in memory, for tests of what writes and reads them.

#ifndef LOCKSTEP_TESTS_SERVER_BOLT_FILES_H_
#define LOCKSTEP_TESTS_SERVER_BOLT_FILES_H_

#include <sys/mman.h>
#include <unistd.h>

#include <map>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "core/assert.h"
#include "server/node/etcd_files/bolt_reader.h"
#include "server/node/etcd_files/bolt_writer.h"

namespace lockstep::server::bolt {

using Records = std::map<std::string, std::string>;
using Buckets = std::map<std::string, Records>;

// The bytes of a database that holds these.
inline std::string BytesOf(const Buckets& buckets) {
  const int file = memfd_create("database", MFD_CLOEXEC);
  CORE_ASSERT(file >= 0);
  Writer writer(file);
  for (const auto& [name, records] : buckets) {
    CORE_ASSERT(writer.BeginBucket(name).ok());
    for (const auto& [key, value] : records) {
      CORE_ASSERT(writer.Add(key, value).ok());
    }
  }
  CORE_ASSERT(writer.Finish().ok());
  std::string bytes(writer.bytes(), '\0');
  CORE_ASSERT(pread(file, bytes.data(), bytes.size(), 0) == static_cast<ssize_t>(bytes.size()));
  close(file);
  return bytes;
}

inline absl::StatusOr<Reader> ReaderOf(std::string_view bytes) {
  const int file = memfd_create("database", MFD_CLOEXEC);
  CORE_ASSERT(file >= 0);
  CORE_ASSERT(write(file, bytes.data(), bytes.size()) == static_cast<ssize_t>(bytes.size()));
  return Reader::Take(file, "database");
}

// What a database holds, or what is wrong with it.
inline absl::StatusOr<Buckets> Read(std::string_view bytes) {
  const absl::StatusOr<Reader> reader = ReaderOf(bytes);
  if (!reader.ok()) {
    return reader.status();
  }
  Buckets buckets;
  const absl::Status read = reader->WalkAll(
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

#endif  // LOCKSTEP_TESTS_SERVER_BOLT_FILES_H_
