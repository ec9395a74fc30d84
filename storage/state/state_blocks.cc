#include "storage/state/state_blocks.h"

#include <algorithm>
#include <deque>
#include <iterator>
#include <span>
#include <utility>

#include "absl/strings/str_format.h"
#include "core/assert.h"
#include "core/base/compression.h"
#include "core/kv/format/tombstones.h"
#include "storage/sqlite/free_space.h"
#include "storage/status.h"

namespace lockstep::storage {
namespace {

// A block with at most this many live bytes is merged with its neighbours. Merging earlier would save space, but write
// most rows once more.
constexpr std::size_t kBytesLeftMin = kBlockBytes / 4;
// Blocks whose sizes differ by more than this factor are not merged, to avoid rewriting the larger one.
constexpr std::size_t kMergeRatioMax = 4;
// Neighbours are rewritten together, so that their rows fill whole blocks.
constexpr std::size_t kRunBytes = 16 * kBlockBytes;

bool IsSparse(const StateBlock& block) {
  return block.file == 0 && block.bytes_in_use < block.bytes / 4;
}

// Returns the added and the changed rows in ID order.
std::vector<const kv::Row*> WrittenRows(const kv::Delta& delta) {
  std::vector<const kv::Row*> rows;
  rows.reserve(delta.added.size() + delta.changed.size());
  for (const std::vector<kv::Row>* list : {&delta.added, &delta.changed}) {
    for (const kv::Row& row : *list) {
      rows.push_back(&row);
    }
  }
  std::inplace_merge(rows.begin(), rows.begin() + std::ssize(delta.added), rows.end(),
                     [](const kv::Row* a, const kv::Row* b) { return a->id < b->id; });
  return rows;
}

}  // namespace

BlockWriter::BlockWriter(const Connection& connection, Side side, ValueFileSet* files)
    : connection_(&connection),
      side_(side),
      files_(files),
      cursor_(connection, side, files->readers()),
      insert_(connection.Declare(
          Of(side, "INSERT INTO index@(id, rows, values_checksum, checksum) VALUES(?, ?, ?, ?)"))),
      insert_values_(connection.Declare(Of(side, "INSERT INTO values@(id, content) VALUES(?, ?)"))),
      delete_(connection.Declare(Of(side, "DELETE FROM index@ WHERE id = ?"))),
      delete_values_(connection.Declare(Of(side, "DELETE FROM values@ WHERE id = ?"))),
      set_bitmap_(
          connection.Declare(Of(side, "REPLACE INTO gone@(id, rows, checksum) VALUES(?, ?, ?)"))),
      delete_bitmap_(connection.Declare(Of(side, "DELETE FROM gone@ WHERE id = ?"))) {}

void BlockWriter::Resume(StateBlockMap blocks) {
  inline_bytes_ = inline_live_bytes_ = 0;
  blocks_ = std::move(blocks);
  for (const auto& [id, block] : blocks_) {
    CountInline(block);
    if (block.file != 0) {
      files_->AddBlock(block.file, id, block.bytes_in_use);
    } else if (IsSparse(block)) {
      deferred_.insert(id);
    }
  }
}

absl::Status BlockWriter::Append(std::uint64_t id, std::string_view content) {
  return Append(kv::Split({id, content}, &head_));
}

absl::Status BlockWriter::Append(const kv::SplitRow& row) {
  if (pending_.size() != 0 && (pending_.bytes + BytesInBlock(row.head) > kBlockBytes ||
                               !MayShareBlock(pending_.last_id(), row.head.id))) {
    LOCKSTEP_RETURN_IF_ERROR(Flush());
  }
  AppendToIndex(row, &pending_index_);
  (row.is_compressed() ? pending_frames_ : pending_values_).append(row.value);
  pending_.Add(row.head);
  return absl::OkStatus();
}

absl::Status BlockWriter::Flush() {
  if (pending_.size() == 0) {
    return absl::OkStatus();
  }
  const std::uint64_t id = pending_.first_id();
  LOCKSTEP_ASSIGN_OR_RETURN(const std::uint64_t values_checksum, WriteValues(id));
  insert_.BindAll(StoredBlockId(id), pending_index_, values_checksum,
                  ChecksumOfIndex(id, pending_index_, values_checksum));
  LOCKSTEP_RETURN_IF_ERROR(insert_.Run());
  pending_index_.clear();
  pending_frames_.clear();
  pending_values_.clear();
  // Copy instead of moving, so that the stored block has no spare capacity.
  blocks_.emplace(id, pending_);
  CountInline(pending_);
  pending_ = {};
  changed_.insert(id);
  return absl::OkStatus();
}

absl::StatusOr<std::uint64_t> BlockWriter::WriteValues(std::uint64_t block) {
  std::string_view frames = pending_frames_;
  if (!pending_values_.empty()) {
    Compress(pending_values_, &compressed_);
    frames = frames.empty() ? compressed_ : pending_frames_.append(compressed_);
  }
  if (frames.empty()) {
    return 0;
  }
  std::string position;
  if (files_->is_writing()) {
    LOCKSTEP_ASSIGN_OR_RETURN(const ValueExtent extent, files_->Append(frames));
    files_->AddBlock(extent.file, block, pending_.bytes);
    pending_.file = extent.file;
    position = EncodeExtent(extent);
  }
  insert_values_.BindAll(StoredBlockId(block), pending_.file == 0 ? frames : position);
  LOCKSTEP_RETURN_IF_ERROR(insert_values_.Run());
  return ChecksumOfValues(block, frames, pending_.file);
}

void BlockWriter::Release(const StateBlock& block, std::uint64_t bytes) {
  if (block.file != 0) {
    files_->Release(block.file, bytes);
  } else {
    inline_live_bytes_ -= bytes;
  }
}

void BlockWriter::CountInline(const StateBlock& block) {
  if (block.file == 0) {
    inline_bytes_ += block.bytes;
    inline_live_bytes_ += block.bytes_in_use;
  }
}

absl::Status BlockWriter::Apply(const kv::Delta& delta, std::uint64_t compact_bytes_max) {
  changed_.clear();
  for (const kv::PackedTombstones& packed : delta.tombstones) {
    kv::Delta unpacked;
    unpacked.added = kv::UnpackTombstones(packed);
    LOCKSTEP_RETURN_IF_ERROR(Insert(unpacked));
  }
  LOCKSTEP_RETURN_IF_ERROR(Remove(delta.removed));
  std::vector<std::uint64_t> replaced(delta.changed.size());
  std::ranges::transform(delta.changed, replaced.begin(), &kv::Row::id);
  LOCKSTEP_RETURN_IF_ERROR(Remove(replaced));
  LOCKSTEP_RETURN_IF_ERROR(Insert(delta));
  for (const std::uint64_t block : std::exchange(changed_, {})) {
    LOCKSTEP_RETURN_IF_ERROR(Compact(block, &compact_bytes_max));
  }
  while (!deferred_.empty() && compact_bytes_max > 0) {
    LOCKSTEP_RETURN_IF_ERROR(
        Compact(deferred_.extract(deferred_.begin()).value(), &compact_bytes_max));
  }
  return absl::OkStatus();
}

absl::Status BlockWriter::Clean(std::uint32_t file) {
  for (const std::uint64_t block : files_->BlocksOf(file)) {
    const BlockIterator first = blocks_.find(block);
    BlockIterator last = first;
    for (std::size_t bytes = 0;
         last != blocks_.end() && last->second.file == file && bytes < kRunBytes; ++last) {
      bytes += last->second.bytes_in_use;
    }
    LOCKSTEP_RETURN_IF_ERROR(Rewrite(first, last, {}));
  }
  return absl::OkStatus();
}

void BlockWriter::QueueFragmented() {
  fragmented_.clear();
  for (const auto& [id, block] : blocks_) {
    if (block.file == 0 && block.bytes_in_use != block.bytes) {
      fragmented_.push_back({id, 0});
    }
  }
  for (const std::uint32_t file : files_->FilesToDefragment()) {
    const std::vector<std::uint64_t>& ids = files_->BlocksOf(file);
    for (const std::uint64_t id : std::set<std::uint64_t>(ids.begin(), ids.end())) {
      fragmented_.push_back({id, file});
    }
  }
}

BlockWriter::RewritePlan BlockWriter::TakeFragmented(std::uint64_t bytes,
                                                     std::uint64_t disk_free_bytes,
                                                     std::uint64_t page_bytes) {
  constexpr std::uint64_t kTablesPerBlock = 3;
  RewritePlan plan;
  for (std::uint64_t written = 0; !fragmented_.empty() && written < bytes;
       fragmented_.pop_front()) {
    const QueuedBlock next = fragmented_.front();
    const auto it = blocks_.find(next.id);
    if (it == blocks_.end() || it->second.file != next.file) {
      continue;
    }
    written += it->second.bytes_in_use + kTablesPerBlock * page_bytes;
    // A value file frees nothing until all its blocks have moved.
    if (written > OptionalWriteBytes(disk_free_bytes) ||
        (next.file != 0 && files_->LiveDiskBytes(next.file) > disk_free_bytes / 2)) {
      break;
    }
    plan.blocks.push_back(next.id);
    plan.bytes += it->second.bytes_in_use;
  }
  return plan;
}

absl::Status BlockWriter::Defragment(const RewritePlan& plan) {
  for (auto id = plan.blocks.begin(); id != plan.blocks.end();) {
    const auto first = blocks_.find(*id);
    CORE_ASSERT(first != blocks_.end());
    auto last = first;
    for (std::size_t bytes = 0; id != plan.blocks.end() && last != blocks_.end() &&
                                last->first == *id && bytes < kRunBytes;
         ++last, ++id) {
      bytes += last->second.bytes_in_use;
    }
    LOCKSTEP_RETURN_IF_ERROR(Rewrite(first, last, {}));
  }
  return absl::OkStatus();
}

std::uint64_t BlockWriter::DeadBytes(std::uint64_t used_bytes) const {
  return DeadShare(std::min(used_bytes, inline_bytes_), inline_live_bytes_, inline_bytes_);
}

absl::Status BlockWriter::VerifyFileIdentities() {
  // The last block, because two checkpoints that begin at the same entry have equal first blocks.
  std::map<std::uint32_t, BlockIterator> last_blocks;
  for (auto it = blocks_.begin(); it != blocks_.end(); ++it) {
    last_blocks[it->second.file] = it;
  }
  last_blocks.erase(0);
  for (const auto& [file, block] : last_blocks) {
    LOCKSTEP_RETURN_IF_ERROR(ReadBlock(block));
  }
  return absl::OkStatus();
}

absl::Status BlockWriter::Clear() {
  for (const auto& [id, block] : blocks_) {
    Release(block, block.bytes_in_use);
  }
  blocks_.clear();
  deferred_.clear();
  fragmented_.clear();
  inline_bytes_ = 0;
  // SQLite does not write the pages that this frees.
  for (const char* table : {"gone@", "values@", "index@"}) {
    LOCKSTEP_RETURN_IF_ERROR(connection_->Execute("DELETE FROM " + Of(side_, table)));
  }
  return absl::OkStatus();
}

absl::Status BlockWriter::Remove(std::span<const std::uint64_t> ids) {
  const auto missing = [&] {
    return Damage(*connection_, absl::StrFormat("table %s: the row %d is missing",
                                                Of(side_, "index@"), ids.front()));
  };
  while (!ids.empty()) {
    const auto next = blocks_.upper_bound(ids.front());
    if (next == blocks_.begin()) {
      return missing();
    }
    auto& [id, block] = *std::prev(next);
    const std::uint32_t bytes = block.bytes_in_use;
    const std::size_t count = block.MarkDeleted(ids);
    if (count == 0) {
      return missing();
    }
    Release(block, bytes - block.bytes_in_use);
    changed_.insert(id);
    ids = ids.subspan(count);
  }
  return absl::OkStatus();
}

absl::Status BlockWriter::Insert(const kv::Delta& delta) {
  const std::vector<const kv::Row*> rows = WrittenRows(delta);
  std::span<const kv::RowValue> values = delta.values;
  for (auto row = rows.begin(); row != rows.end();) {
    const BlockIterator next = blocks_.upper_bound((*row)->id);
    const BlockIterator it = next == blocks_.begin() ? next : std::prev(next);
    if (it != next && it->second.last_id() >= (*row)->id) {
      std::deque<std::string> heads;
      std::vector<kv::SplitRow> within;
      for (; row != rows.end() && (*row)->id <= it->second.last_id(); ++row) {
        within.push_back(kv::Split(**row, &values, &heads.emplace_back()));
      }
      LOCKSTEP_RETURN_IF_ERROR(Rewrite(it, next, within));
      continue;
    }
    for (; row != rows.end() && (next == blocks_.end() || (*row)->id < next->first); ++row) {
      LOCKSTEP_RETURN_IF_ERROR(Append(kv::Split(**row, &values, &head_)));
    }
    LOCKSTEP_RETURN_IF_ERROR(Flush());
  }
  return absl::OkStatus();
}

absl::Status BlockWriter::ReadBlock(BlockIterator it) {
  cursor_.Seek(it->first);
  const absl::StatusOr<bool> found = cursor_.Next();
  cursor_.Stop();
  LOCKSTEP_RETURN_IF_ERROR(found.status());
  if (!*found || cursor_.id() != it->first || cursor_.rows().size() != it->second.size()) {
    return CorruptBlock(*connection_, side_, "index@", it->first, "missing");
  }
  return cursor_.ReadValues();
}

absl::Status BlockWriter::Rewrite(BlockIterator first, BlockIterator last,
                                  const std::vector<kv::SplitRow>& added) {
  std::deque<std::string> contents;  // `rows` point into them
  std::vector<kv::SplitRow> rows;
  for (BlockIterator it = first; it != last; ++it) {
    const StateBlock& block = it->second;
    LOCKSTEP_RETURN_IF_ERROR(ReadBlock(it));
    // The reservation keeps the views into `content` valid.
    std::string& content = contents.emplace_back();
    content.reserve(block.bytes_in_use);
    const auto keep = [&content](std::string_view bytes) {
      content.append(bytes);
      return std::string_view(content).substr(content.size() - bytes.size());
    };
    StateBlock::Reader reader(block);
    for (std::size_t i = 0; i < block.size(); ++i) {
      if (const StateBlock::Row known = reader.Next(); !known.is_deleted) {
        kv::SplitRow& row = rows.emplace_back(cursor_.rows()[i]);
        if (row.head.id != known.id || BytesInBlock(row.head) != known.bytes) {
          return cursor_.Corrupt("index@", "other rows");
        }
        row.head.content = keep(row.head.content);
        row.value = keep(row.value);
      }
    }
  }
  const auto kept = static_cast<std::ptrdiff_t>(rows.size());
  rows.insert(rows.end(), added.begin(), added.end());
  std::inplace_merge(rows.begin(), rows.begin() + kept, rows.end(),
                     [](const auto& a, const auto& b) { return a.head.id < b.head.id; });
  LOCKSTEP_RETURN_IF_ERROR(Delete(first, last));
  std::uint64_t last_id = 0;
  for (const kv::SplitRow& row : rows) {
    if (std::exchange(last_id, row.head.id) == row.head.id) {
      return Damage(*connection_, absl::StrFormat("table %s: the row %d already exists",
                                                  Of(side_, "index@"), row.head.id));
    }
    LOCKSTEP_RETURN_IF_ERROR(Append(row));
  }
  return Flush();
}

absl::Status BlockWriter::Delete(BlockIterator first, BlockIterator last) {
  for (BlockIterator it = first; it != last; ++it) {
    Release(it->second, it->second.bytes_in_use);
    inline_bytes_ -= it->second.file == 0 ? it->second.bytes : 0;
    for (Statement* statement : {&delete_, &delete_values_}) {
      statement->Bind(1, StoredBlockId(it->first));
      LOCKSTEP_RETURN_IF_ERROR(statement->Run());
    }
    if (it->second.bytes_in_use != it->second.bytes) {
      delete_bitmap_.Bind(1, StoredBlockId(it->first));
      LOCKSTEP_RETURN_IF_ERROR(delete_bitmap_.Run());
    }
  }
  blocks_.erase(first, last);
  return absl::OkStatus();
}

absl::Status BlockWriter::Compact(std::uint64_t block, std::uint64_t* budget) {
  const BlockIterator it = blocks_.find(block);
  if (it == blocks_.end()) {
    return absl::OkStatus();
  }
  std::size_t bytes = it->second.bytes_in_use;
  if (bytes == 0) {
    return Delete(it, std::next(it));
  }
  const auto fits = [&](BlockIterator neighbour) {
    const std::size_t others = neighbour->second.bytes_in_use;
    return neighbour->second.file == 0 && MayShareBlock(neighbour->first, block) &&
           bytes + others <= kBlockBytes &&
           std::min(bytes, others) >= std::max(bytes, others) / kMergeRatioMax;
  };
  BlockIterator first = it;
  BlockIterator last = std::next(it);
  if (bytes <= kBytesLeftMin && it->second.file == 0) {
    while (first != blocks_.begin() && fits(std::prev(first))) {
      --first;
      bytes += first->second.bytes_in_use;
    }
    for (; last != blocks_.end() && fits(last); ++last) {
      bytes += last->second.bytes_in_use;
    }
  }
  if (std::next(first) != last || IsSparse(it->second)) {
    if (*budget > 0) {
      *budget -= std::min<std::uint64_t>(*budget, bytes);
      return Rewrite(first, last, {});
    }
    deferred_.insert(block);
  }
  return it->second.bytes_in_use == it->second.bytes ? absl::OkStatus()
                                                     : WriteDeletionBitmap(it->first, it->second);
}

absl::Status BlockWriter::WriteDeletionBitmap(std::uint64_t block, const StateBlock& content) {
  std::string bits((content.size() + 7) / 8, '\0');
  StateBlock::Reader reader(content);
  for (std::size_t i = 0; i < content.size(); ++i) {
    if (reader.Next().is_deleted) {
      bits[i / 8] = static_cast<char>(static_cast<unsigned char>(bits[i / 8]) | 1U << i % 8);
    }
  }
  set_bitmap_.BindAll(StoredBlockId(block), bits, ChecksumOfBitmap(block, bits));
  return set_bitmap_.Run();
}

}  // namespace lockstep::storage
