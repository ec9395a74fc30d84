#include "server/node/etcd_files/bolt_writer.h"

#include "core/assert.h"
#include "server/node/etcd_files/bolt_format.h"
#include "storage/status.h"

namespace lockstep::server::bolt {
namespace {

using storage::PutNumber;
using storage::TakeNumber;

constexpr std::uint64_t kFreeListPage = 2;

}  // namespace

std::size_t Writer::Node::bytes() const { return kHeaderBytes + elements.size() + content.size(); }

Writer::Child Writer::Node::TakeLastChild() {
  const char* from = elements.data() + elements.size() - kElementBytes;
  const std::uint64_t key_at = TakeNumber<4>(&from);
  Child child{.key = content.substr(key_at, TakeNumber<4>(&from))};
  child.page = TakeNumber<8>(&from);
  elements.resize(elements.size() - kElementBytes);
  content.resize(key_at);
  return child;
}

absl::Status Writer::BeginBucket(std::string_view name) {
  CORE_ASSERT(name > bucket_);
  LOCKSTEP_RETURN_IF_ERROR(FinishBucket());
  bucket_ = name;
  return absl::OkStatus();
}

absl::Status Writer::Add(std::string_view key, std::string_view value) {
  CORE_ASSERT(!bucket_.empty() && !key.empty());
  return AddToLeaf(&records_, false, key, value);
}

absl::Status Writer::Finish() {
  LOCKSTEP_RETURN_IF_ERROR(FinishBucket());
  LOCKSTEP_RETURN_IF_ERROR(FinishTree(&buckets_, &root_));
  return Flush();
}

absl::Status Writer::AddToLeaf(Tree* tree, bool is_bucket, std::string_view key,
                               std::string_view value) {
  LOCKSTEP_RETURN_IF_ERROR(SpillIfFull(tree, 0, key.size() + value.size()));
  Node& leaf = tree->front();
  char element[kElementBytes];
  char* to = PutNumber<4>(is_bucket ? 1 : 0, element);
  to = PutNumber<4>(leaf.content.size(), to);
  to = PutNumber<4>(key.size(), to);
  PutNumber<4>(value.size(), to);
  leaf.elements.insert(leaf.elements.end(), element, element + kElementBytes);
  if (leaf.content.empty()) {
    leaf.first_key = key;
  }
  leaf.content.append(key).append(value);
  return absl::OkStatus();
}

absl::Status Writer::AddToBranch(Tree* tree, std::size_t level, std::string_view key,
                                 std::uint64_t page) {
  LOCKSTEP_RETURN_IF_ERROR(SpillIfFull(tree, level, key.size()));
  Node& branch = (*tree)[level];
  char element[kElementBytes];
  char* to = PutNumber<4>(branch.content.size(), element);
  to = PutNumber<4>(key.size(), to);
  PutNumber<8>(page, to);
  branch.elements.insert(branch.elements.end(), element, element + kElementBytes);
  if (branch.content.empty()) {
    branch.first_key = key;
  }
  branch.content.append(key);
  return absl::OkStatus();
}

absl::Status Writer::SpillIfFull(Tree* tree, std::size_t level, std::size_t bytes) {
  if (tree->size() == level) {
    tree->emplace_back();
  }
  Node* const node = &(*tree)[level];
  // bbolt needs two children in a branch. A full branch moves its last child to the next page, because only one more
  // may follow.
  const bool is_leaf = level == 0;
  const std::size_t elements_min = is_leaf ? 1 : 3;
  if (node->elements.size() < elements_min * kElementBytes ||
      node->bytes() + kElementBytes + bytes <= kPageBytes) {
    return absl::OkStatus();
  }
  const Child last = is_leaf ? Child() : node->TakeLastChild();
  Child full{.key = node->first_key};
  LOCKSTEP_RETURN_IF_ERROR(WriteNode(node, is_leaf, &full.page));
  LOCKSTEP_RETURN_IF_ERROR(AddToBranch(tree, level + 1, full.key, full.page));
  return is_leaf ? absl::OkStatus() : AddToBranch(tree, level, last.key, last.page);
}

absl::Status Writer::WriteNode(Node* node, bool is_leaf, std::uint64_t* page) {
  const std::size_t pages = (node->bytes() + kPageBytes - 1) / kPageBytes;
  const std::size_t count = node->elements.size() / kElementBytes;
  *page = next_page_;
  std::string bytes(kHeaderBytes, '\0');
  bytes.reserve(pages * kPageBytes);
  Put({.number = *page,
       .kind = is_leaf ? kLeaf : kBranch,
       .elements = static_cast<std::uint16_t>(count),
       .overflow_pages = static_cast<std::uint32_t>(pages - 1)},
      bytes.data());
  for (std::size_t i = 0; i < count; ++i) {
    // Make the key offset relative to its element instead of to `content`.
    char* const offset_field = node->elements.data() + i * kElementBytes + (is_leaf ? 4 : 0);
    const char* from = offset_field;
    const std::uint64_t offset = TakeNumber<4>(&from);
    PutNumber<4>(offset + (count - i) * kElementBytes, offset_field);
  }
  bytes.append(node->elements.data(), node->elements.size()).append(node->content);
  bytes.resize(pages * kPageBytes, '\0');
  node->elements.clear();
  node->content.clear();
  return Append(bytes);
}

absl::Status Writer::FinishTree(Tree* tree, std::uint64_t* root) {
  if (tree->empty()) {
    tree->emplace_back();  // a tree without records is a leaf without elements
  }
  for (std::size_t level = 0;; ++level) {
    // AddToBranch() may add a level to the tree during this loop.
    const std::string first_key = (*tree)[level].first_key;
    LOCKSTEP_RETURN_IF_ERROR(WriteNode(&(*tree)[level], level == 0, root));
    if (level + 1 == tree->size()) {
      tree->clear();
      return absl::OkStatus();
    }
    LOCKSTEP_RETURN_IF_ERROR(AddToBranch(tree, level + 1, first_key, *root));
  }
}

absl::Status Writer::FinishBucket() {
  if (bucket_.empty()) {
    return absl::OkStatus();
  }
  std::uint64_t root = 0;
  LOCKSTEP_RETURN_IF_ERROR(FinishTree(&records_, &root));
  char value[kBucketBytes];
  PutNumber<8>(0, PutNumber<8>(root, value));
  return AddToLeaf(&buckets_, true, bucket_, {value, sizeof value});
}

std::string Writer::head() const {
  std::string pages(3 * kPageBytes, '\0');
  for (std::uint64_t number = 0; number < 2; ++number) {
    char* const page = pages.data() + number * kPageBytes;
    char* const meta = Put({.number = number, .kind = kMeta}, page);
    char* to = PutNumber<4>(kMagic, meta);
    to = PutNumber<4>(kVersion, to);
    to = PutNumber<8>(kPageBytes, to);
    to = PutNumber<8>(root_, to);
    to = PutNumber<8>(0, to);
    to = PutNumber<8>(kFreeListPage, to);
    to = PutNumber<8>(next_page_, to);
    to = PutNumber<8>(number, to);
    PutNumber<8>(ChecksumOfMeta({meta, kMetaBytes}), to);
  }
  Put({.number = kFreeListPage, .kind = kFreeList}, pages.data() + kFreeListPage * kPageBytes);
  return pages;
}

absl::Status Writer::Append(std::string_view pages) {
  unwritten_.append(pages);
  next_page_ += pages.size() / kPageBytes;
  return unwritten_.size() < buffer_bytes_ ? absl::OkStatus() : Flush();
}

absl::Status Writer::Flush() {
  LOCKSTEP_RETURN_IF_ERROR(sink_(unwritten_));
  unwritten_.clear();
  return absl::OkStatus();
}

}  // namespace lockstep::server::bolt
