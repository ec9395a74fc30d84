// Writes a bbolt database (server/node/etcd_files/bolt_format.h) from records that come in their order. It keeps a
// page of each level of a tree in memory, however many records there are.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_FILES_BOLT_WRITER_H_
#define LOCKSTEP_SERVER_NODE_ETCD_FILES_BOLT_WRITER_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "server/node/base/file_system.h"
#include "storage/checksum.h"

namespace lockstep::server::bolt {

// After an error the object and what it has written are of no use. Errors name what the system says.
class Writer {
 public:
  // Writes to an empty file, which must outlive this, about `buffer_bytes` at a time.
  Writer(File* file, std::size_t buffer_bytes) : file_(*file), buffer_bytes_(buffer_bytes) {}

  // The records that follow are this bucket's. REQUIRES: its name is above those before it.
  absl::Status BeginBucket(std::string_view name);
  // REQUIRES: a bucket was begun; the key is not empty, and above those before it; key and value have less
  // than 2^31 bytes.
  absl::Status Add(std::string_view key, std::string_view value);
  // What there is, is a database from then on. Not synced. REQUIRES: nothing follows.
  absl::Status Finish();

  // That the file has so far, or is about to get.
  std::uint64_t bytes() const { return next_page_ * kPageBytes; }

  // Of all bucket names, keys and values so far, to compare with what is read back.
  std::uint64_t records_checksum() const { return records_checksum_.value(); }

  static constexpr std::size_t kPageBytes = 4096;

 private:
  struct Child {
    std::string key;
    std::uint64_t page = 0;
  };
  // A page of a tree that is being filled: its elements, and their keys and values one after the other.
  struct Node {
    std::string first_key;
    std::vector<char> elements;  // with distances from where the keys begin
    std::string content;

    std::size_t bytes() const;
    Child TakeLastChild();  // of a branch
  };
  // The tree of one bucket, or of all buckets, from its leaf up.
  using Tree = std::vector<Node>;

  absl::Status AddToLeaf(Tree* tree, bool is_bucket, std::string_view key, std::string_view value);
  absl::Status AddToBranch(Tree* tree, std::size_t level, std::string_view key, std::uint64_t page);
  // Makes room for an element with so many bytes.
  absl::Status MakeRoom(Tree* tree, std::size_t level, std::size_t bytes);
  // Writes the node, empties it, and returns its page.
  absl::Status WriteNode(Node* node, bool is_leaf, std::uint64_t* page);
  // Writes the rest, and returns the page of the root.
  absl::Status FinishTree(Tree* tree, std::uint64_t* root);
  absl::Status FinishBucket();
  absl::Status WriteMetas(std::uint64_t root);
  // Adds a page to the end, and those that belong to it.
  absl::Status Append(std::string_view pages);
  absl::Status Flush();

  File& file_;
  const std::size_t buffer_bytes_;
  std::string bucket_;  // empty: none was begun
  Tree records_;        // of it
  Tree buckets_;
  std::uint64_t next_page_ = 3;  // after the metas and the list of free pages
  storage::Checksum records_checksum_{storage::RowKind::kBoltRecords};
  std::string unwritten_;  // the last pages
};

}  // namespace lockstep::server::bolt

#endif  // LOCKSTEP_SERVER_NODE_ETCD_FILES_BOLT_WRITER_H_
