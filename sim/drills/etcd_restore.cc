#include "sim/drills/etcd_restore.h"

#include <cstddef>

#include "absl/strings/str_cat.h"
#include "core/kv/format/canonical_writer.h"
#include "server/node/etcd_files/checksums.h"
#include "server/node/etcd_files/records.h"
#include "sim/drills/bolt_files.h"
#include "storage/file/little_endian.h"

namespace lockstep::sim {
namespace {

// The format is described in server/node/etcd_files/restored_wal.h. Field numbers are those of etcd's messages.
class WalWriter {
 public:
  enum Type : std::uint8_t { kMetadata = 1, kEntry, kHardState, kSeed, kSnapshot };

  void Add(Type type, const std::string& data) {
    checksum_.Add(data);
    std::string record;
    kv::CanonicalWriter(&record).Number(1, type).Number(2, checksum_.value()).Bytes(3, data);
    const std::uint64_t padding = (8 - record.size() % 8) % 8;
    char header[8];
    storage::PutNumber<8>(record.size() | (padding == 0 ? 0 : (0x80 | padding) << 56), header);
    bytes_.append(header, sizeof header).append(record).append(padding, '\0');
  }

  void AddNumbers(Type type, std::uint64_t first, std::uint64_t second) {
    std::string data;
    kv::CanonicalWriter(&data).Number(1, first).Number(2, second);
    Add(type, data);
  }

  // Returns the file, padded as if preallocated.
  std::string Finish() const { return bytes_ + std::string(100, '\0'); }

 private:
  server::Crc32c checksum_;
  std::string bytes_;
};

}  // namespace

std::string EtcdRestore::Database() const {
  namespace records = server::etcd_files;
  const kv::KeyRowView row{.id = {{2}, 0},
                           .key = kKey,
                           .create_revision = {2},
                           .version = 1,
                           .lease = {},
                           .value = value};
  server::bolt::Buckets buckets;
  buckets[records::kKeyBucket][records::ToBytes({.revision = 2})] = records::ValueOf(row);
  buckets[records::kMetaBucket][records::kConsistentIndex] = records::BigEndian(hosts.size());
  return server::bolt::BytesOf(buckets);
}

std::string EtcdRestore::Wal(bool etcd_has_run) const {
  const std::uint64_t local_id = hosts.size();
  WalWriter wal;
  wal.Add(WalWriter::kSeed, "");
  wal.AddNumbers(WalWriter::kMetadata, local_id, cluster);
  wal.Add(WalWriter::kSnapshot, "");
  for (std::size_t i = 0; i < hosts.size(); ++i) {
    const std::string json =
        absl::StrCat(R"({"peerURLs":["http://)", hosts[i], R"(:2380"],"name":")", hosts[i], "\"}");
    std::string change;
    kv::CanonicalWriter(&change).Number(3, i + 1).Bytes(4, json);
    std::string entry;
    kv::CanonicalWriter(&entry).Number(1, 1).Number(2, 1).Number(3, i + 1).Bytes(4, change);
    wal.Add(WalWriter::kEntry, entry);
  }
  wal.AddNumbers(WalWriter::kHardState, 1, 0);
  wal.AddNumbers(WalWriter::kSnapshot, hosts.size(), 1);
  if (etcd_has_run) {
    wal.AddNumbers(WalWriter::kHardState, 2, local_id);
  }
  return wal.Finish();
}

}  // namespace lockstep::sim
