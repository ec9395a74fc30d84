// Writes a bbolt database (server/node/etcd_files/bolt_format.h) from sorted records. It keeps only one page for each
// tree level in memory.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_FILES_BOLT_WRITER_H_
#define LOCKSTEP_SERVER_NODE_ETCD_FILES_BOLT_WRITER_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"

namespace lockstep::server::bolt {

// All errors come from the sink. After an error, the writer and its output are unusable.
class Writer {
 public:
  using Sink = std::function<absl::Status(std::string_view pages)>;

  // Gives `sink` all pages after head(), in their order, about `buffer_bytes` at a time.
  Writer(Sink sink, std::size_t buffer_bytes)
      : sink_(std::move(sink)), buffer_bytes_(buffer_bytes) {}

  // Starts the bucket for the following records. REQUIRES: `name` is greater than all earlier bucket names.
  absl::Status BeginBucket(std::string_view name);
  // REQUIRES: a bucket was begun; `key` is not empty, and greater than the bucket's earlier keys; the key and the value
  // have less than 2^31 bytes.
  absl::Status Add(std::string_view key, std::string_view value);
  // Writes the remaining pages. No bucket or record may be added afterwards.
  absl::Status Finish();
  // Returns the file's first pages, which depend only on the records' sizes. REQUIRES: Finish() has succeeded.
  std::string head() const;

  // Returns the size of the file so far, including buffered pages.
  std::uint64_t bytes() const { return next_page_ * kPageBytes; }

  static constexpr std::size_t kPageBytes = 4096;

 private:
  struct Child {
    std::string key;
    std::uint64_t page = 0;
  };
  // A tree page that is being filled: its elements, and their concatenated keys and values.
  struct Node {
    std::string first_key;
    std::vector<char> elements;  // key offsets are relative to `content`
    std::string content;

    std::size_t bytes() const;
    Child TakeLastChild();  // of a branch
  };
  // The tree of one bucket, or of all buckets, from its leaf up.
  using Tree = std::vector<Node>;

  absl::Status AddToLeaf(Tree* tree, bool is_bucket, std::string_view key, std::string_view value);
  absl::Status AddToBranch(Tree* tree, std::size_t level, std::string_view key, std::uint64_t page);
  // Writes out the node at `level` if an element of size `bytes` does not fit.
  absl::Status SpillIfFull(Tree* tree, std::size_t level, std::size_t bytes);
  // Writes the node, empties it, and returns its page.
  absl::Status WriteNode(Node* node, bool is_leaf, std::uint64_t* page);
  // Writes the remaining nodes, and returns the root page.
  absl::Status FinishTree(Tree* tree, std::uint64_t* root);
  absl::Status FinishBucket();
  // Appends a page and its overflow pages to the output.
  absl::Status Append(std::string_view pages);
  absl::Status Flush();

  const Sink sink_;
  const std::size_t buffer_bytes_;
  std::string bucket_;  // empty: none was begun
  Tree records_;        // of the current bucket
  Tree buckets_;
  std::uint64_t next_page_ = 3;  // after the meta pages and the freelist
  std::uint64_t root_ = 0;
  std::string unwritten_;  // buffered pages
};

}  // namespace lockstep::server::bolt

#endif  // LOCKSTEP_SERVER_NODE_ETCD_FILES_BOLT_WRITER_H_
