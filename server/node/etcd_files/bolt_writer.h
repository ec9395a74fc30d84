// Writes a bbolt database (server/node/etcd_files/bolt_format.h) from records that come in their order. It keeps a
// page of each level of a tree in memory, however many records there are.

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

// After an error the object and what it has written are of no use. Errors are those of the sink.
class Writer {
 public:
  using Sink = std::function<absl::Status(std::string_view pages)>;

  // Gives `sink` all pages after head(), in their order, about `buffer_bytes` at a time.
  Writer(Sink sink, std::size_t buffer_bytes)
      : sink_(std::move(sink)), buffer_bytes_(buffer_bytes) {}

  // The records that follow are this bucket's. REQUIRES: its name is above those before it.
  absl::Status BeginBucket(std::string_view name);
  // REQUIRES: a bucket was begun; the key is not empty, and above those before it; key and value have less
  // than 2^31 bytes.
  absl::Status Add(std::string_view key, std::string_view value);
  // Writes the last pages. REQUIRES: nothing follows.
  absl::Status Finish();
  // The first pages of the file. They depend only on the sizes of the records. REQUIRES: Finish() has succeeded.
  std::string head() const;

  // That the file has so far, or is about to get.
  std::uint64_t bytes() const { return next_page_ * kPageBytes; }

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
  // Adds a page to the end, and those that belong to it.
  absl::Status Append(std::string_view pages);
  absl::Status Flush();

  const Sink sink_;
  const std::size_t buffer_bytes_;
  std::string bucket_;  // empty: none was begun
  Tree records_;        // of it
  Tree buckets_;
  std::uint64_t next_page_ = 3;  // after the metas and the list of free pages
  std::uint64_t root_ = 0;
  std::string unwritten_;  // the last pages
};

}  // namespace lockstep::server::bolt

#endif  // LOCKSTEP_SERVER_NODE_ETCD_FILES_BOLT_WRITER_H_
