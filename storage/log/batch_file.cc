#include "storage/log/batch_file.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_format.h"
#include "core/assert.h"
#include "storage/file/checksum.h"
#include "storage/file/little_endian.h"
#include "storage/status.h"

namespace lockstep::storage {
namespace {

// The unit that a disk writes atomically; larger sector sizes are multiples of it.
constexpr std::size_t kLogBlockBytes = 512;
constexpr std::size_t kBlockHeaderBytes = 16;
constexpr std::size_t kContentBytes = kLogBlockBytes - kBlockHeaderBytes;
constexpr std::size_t kBatchHeaderBytes = 24;

// SQLite's Unix VFS truncates larger writes.
constexpr std::size_t kIoBytesMax = std::size_t{1} << 16;

// A growing file preallocates this many extra blocks, because a sync is cheaper if the file size is unchanged.
constexpr std::uint64_t kPreallocatedBlocksMin = 8;
constexpr std::uint64_t kPreallocatedBlocksMax = (1 << 20) / kLogBlockBytes;
// After a batch of this size, the filler would cost more than it saves.
constexpr std::size_t kLargeBatchBytes = 64 << 10;

std::uint64_t BlocksFor(std::uint64_t content_bytes) {
  return (kBatchHeaderBytes + content_bytes + kContentBytes - 1) / kContentBytes;
}

std::uint64_t ChecksumOf(std::uint64_t owner, std::string_view block) {
  return Checksum(RowKind::kLogBatch).Add(owner).Add(block.substr(4, kLogBlockBytes - 4)).value();
}

struct Block {
  std::uint64_t batch = 0;  // 0 in a size block
  std::uint64_t index = 0;
  std::string_view content;
};

bool IsEmpty(std::string_view block) { return block.find_first_not_of('\0') == block.npos; }

// Returns nullopt if the block is corrupt or was never written.
std::optional<Block> ParseLogBlock(std::uint64_t owner, std::string_view bytes) {
  const char* from = bytes.data();
  const std::uint64_t checksum = TakeNumber<4>(&from);
  Block block;
  block.batch = TakeNumber<8>(&from);
  block.index = TakeNumber<4>(&from);
  block.content = bytes.substr(kBlockHeaderBytes);
  if (IsEmpty(bytes) || checksum != ChecksumOf(owner, bytes)) {
    return std::nullopt;
  }
  return block;
}

struct BatchHeader {
  std::uint64_t size = 0;
  std::uint64_t previous = 0;
  std::uint64_t first = 0;
};

BatchHeader ParseBatchHeader(std::string_view content) {
  const char* from = content.data();
  BatchHeader header;
  header.size = TakeNumber<8>(&from);
  header.previous = TakeNumber<8>(&from);
  header.first = TakeNumber<8>(&from);
  return header;
}

}  // namespace

// Finds the batches and the free space of a file for Open().
class BatchFile::Scanner {
 public:
  Scanner(BatchFile* to, const RawFile& from) : to_(*to), from_(from) {}

  absl::Status Find() {
    LOCKSTEP_RETURN_IF_ERROR(ReadBlocks());
    LOCKSTEP_RETURN_IF_ERROR(SortIntoBatches());
    LOCKSTEP_RETURN_IF_ERROR(FindLive());
    LOCKSTEP_RETURN_IF_ERROR(CheckNothingIsLost());
    FindFree();
    return absl::OkStatus();
  }

 private:
  struct Found {
    std::uint64_t batch;
    std::uint64_t index;
    std::uint64_t position;  // in the file
    BatchHeader header;      // only in the first block of a batch
  };
  struct FoundBatch {
    Batch batch;
    std::optional<BatchHeader> header;
    bool is_complete = false;
  };

  absl::Status Corruption(std::string_view what) const {
    return absl::DataLossError(absl::StrFormat("%s: %s", to_.path_, what));
  }
  absl::Status Incomplete(std::uint64_t batch) const {
    return Corruption(absl::StrFormat("batch %d is corrupt, and later batches follow it", batch));
  }

  absl::Status ReadBlocks() {
    std::string piece;
    std::string again;
    to_.blocks_ = from_.size_bytes() / kLogBlockBytes;
    for (std::uint64_t position = 0; position < to_.blocks_;) {
      LOCKSTEP_RETURN_IF_ERROR(from_.Read(position * kLogBlockBytes, kIoBytesMax, &piece));
      for (std::size_t at = 0; at + kLogBlockBytes <= piece.size();
           at += kLogBlockBytes, ++position) {
        std::string_view bytes = std::string_view(piece).substr(at, kLogBlockBytes);
        std::optional<Block> block = ParseLogBlock(to_.owner_, bytes);
        if (!block && !IsEmpty(bytes)) {
          // Read the block again: a transient read error must not make its batch look incomplete.
          LOCKSTEP_RETURN_IF_ERROR(from_.Read(position * kLogBlockBytes, kLogBlockBytes, &again));
          bytes = again;
          block = ParseLogBlock(to_.owner_, bytes);
        }
        if (!block) {
          std::optional<std::uint64_t>& first = IsEmpty(bytes) ? first_empty_ : first_invalid_;
          first = first.value_or(position);
        } else if (block->batch == 0) {
          const char* from = block->content.data();
          to_.recorded_ = std::max(to_.recorded_, TakeNumber<8>(&from));
        } else {
          found_.push_back({block->batch, block->index, position,
                            block->index == 0 ? ParseBatchHeader(block->content) : BatchHeader()});
        }
      }
    }
    return absl::OkStatus();
  }

  // INVARIANT 4.
  absl::Status CheckNothingIsLost() const {
    const auto corrupt = [this](std::uint64_t position, const char* how) {
      return Corruption(absl::StrFormat(
          "corrupt: the block at byte %d %s; acknowledged entries may have been there",
          position * kLogBlockBytes, how));
    };
    if (first_invalid_) {
      return corrupt(*first_invalid_, "has a wrong checksum");
    }
    // Every release has written block 0, and the recorded size may be gone with it.
    if (first_empty_ && (*first_empty_ == 0 || *first_empty_ < to_.recorded_)) {
      return corrupt(*first_empty_, "is zeroed");
    }
    if (to_.blocks_ < to_.recorded_) {
      return Corruption(absl::StrFormat("corrupt: truncated from %d to %d bytes",
                                        to_.recorded_ * kLogBlockBytes, from_.size_bytes()));
    }
    return absl::OkStatus();
  }

  absl::Status SortIntoBatches() {
    std::sort(found_.begin(), found_.end(), [](const Found& a, const Found& b) {
      return std::pair(a.batch, a.index) < std::pair(b.batch, b.index);
    });
    std::uint64_t count = 0;
    for (const Found& block : found_) {
      if (batches_.empty() || batches_.back().batch.number != block.batch) {
        batches_.push_back({.batch = {.number = block.batch, .runs = {}}, .header = {}});
        count = 0;
      }
      FoundBatch& batch = batches_.back();
      if (block.index == 0) {
        if (batch.header) {
          return Corruption(absl::StrFormat("batch %d is duplicated", block.batch));
        }
        batch.header = block.header;
      }
      std::vector<Run>& runs = batch.batch.runs;
      if (!runs.empty() && runs.back().end == block.position) {
        ++runs.back().end;
      } else {
        runs.push_back({block.position, block.position + 1});
      }
      // The blocks are sorted, so the batch is complete if both their count and the last index match.
      ++count;
      batch.is_complete =
          batch.header && count == BlocksFor(batch.header->size) && block.index + 1 == count;
    }
    return absl::OkStatus();
  }

  absl::Status FindLive() {
    const auto last = std::find_if(batches_.rbegin(), batches_.rend(),
                                   [](const FoundBatch& batch) { return batch.is_complete; });
    if (last == batches_.rend()) {
      return Corruption("holds no batch written by this node");
    }
    for (auto later = batches_.rbegin(); later != last; ++later) {
      if (later->header && later->header->previous != last->batch.number) {
        return Incomplete(later->header->previous);  // INVARIANT 1
      }
    }
    to_.next_ = batches_.back().batch.number + 1;  // INVARIANT 3
    const std::uint64_t first = last->header->first;
    for (const FoundBatch* batch = &*last;;) {
      to_.batches_.push_front(batch->batch);
      if (batch->batch.number <= first) {
        return absl::OkStatus();
      }
      const std::uint64_t previous = batch->header->previous;
      const auto found = std::lower_bound(
          batches_.begin(), batches_.end(), previous,
          [](const FoundBatch& a, std::uint64_t number) { return a.batch.number < number; });
      if (found == batches_.end() || found->batch.number != previous || !found->is_complete) {
        return Incomplete(previous);
      }
      batch = &*found;
    }
  }

  // Builds the free list, starting after the last batch.
  void FindFree() {
    std::vector<Run> used;
    for (const Batch& batch : to_.batches_) {
      used.insert(used.end(), batch.runs.begin(), batch.runs.end());
    }
    const std::uint64_t end = used.back().end;
    std::ranges::sort(used, [](const Run& a, const Run& b) { return a.begin < b.begin; });
    std::uint64_t begin = 0;
    used.push_back({to_.blocks_, to_.blocks_});
    for (const Run& run : used) {
      if (begin < run.begin) {
        to_.free_.push_back({begin, run.begin});
      }
      begin = run.end;
    }
    const auto next = std::find_if(to_.free_.begin(), to_.free_.end(),
                                   [end](const Run& run) { return run.begin >= end; });
    std::rotate(to_.free_.begin(), next, to_.free_.end());
  }

  BatchFile& to_;
  const RawFile& from_;
  std::optional<std::uint64_t> first_empty_;    // position
  std::optional<std::uint64_t> first_invalid_;  // position; empty blocks do not count
  std::vector<Found> found_;
  std::vector<FoundBatch> batches_;  // in the order of their numbers
};

BatchFile::BatchFile(std::string path, std::string vfs, std::uint64_t owner)
    : path_(std::move(path)), vfs_(std::move(vfs)), owner_(owner) {}

absl::StatusOr<BatchFile> BatchFile::Create(const std::string& path, const std::string& vfs,
                                            std::uint64_t owner) {
  BatchFile created(path, vfs, owner);
  LOCKSTEP_ASSIGN_OR_RETURN(RawFile file, RawFile::Create(path, vfs));
  LOCKSTEP_RETURN_IF_ERROR(file.Truncate(0));
  created.file_.emplace(std::move(file));
  created.anchor_ = 0;
  created.blocks_ = 1;
  return created;
}

absl::StatusOr<BatchFile> BatchFile::Open(const std::string& path, const std::string& vfs,
                                          std::uint64_t owner) {
  BatchFile opened(path, vfs, owner);
  LOCKSTEP_ASSIGN_OR_RETURN(std::optional<RawFile> file,
                            RawFile::Open(path, vfs, RawFile::Kind::kWal));
  if (!file) {
    return absl::DataLossError(
        absl::StrFormat("%s: missing or empty, but its companion file exists: the node would lose "
                        "its votes and its log",
                        path));
  }
  LOCKSTEP_RETURN_IF_ERROR(Scanner(&opened, *file).Find());
  opened.file_.emplace(*std::move(file));
  return opened;
}

// Reads and verifies the raw blocks of a batch.
absl::Status BatchFile::ReadBlocks(const Batch& batch, std::string* blocks) const {
  std::string piece;
  blocks->clear();
  for (const Run& run : batch.runs) {
    for (std::uint64_t at = run.begin * kLogBlockBytes; at < run.end * kLogBlockBytes;
         at += piece.size()) {
      const std::size_t bytes = std::min<std::uint64_t>(kIoBytesMax, run.end * kLogBlockBytes - at);
      LOCKSTEP_RETURN_IF_ERROR(file_->ReadAll(at, bytes, &piece));
      blocks->append(piece);
    }
  }
  for (std::uint64_t index = 0; index * kLogBlockBytes < blocks->size(); ++index) {
    const std::optional<Block> block = ParseLogBlock(
        owner_, std::string_view(*blocks).substr(index * kLogBlockBytes, kLogBlockBytes));
    if (!block || block->batch != batch.number || block->index != index) {
      return absl::DataLossError(
          absl::StrFormat("%s: batch %d was intact before: read error", path_, batch.number));
    }
  }
  return absl::OkStatus();
}

absl::Status BatchFile::Read(const Visit& visit) const {
  std::string blocks;
  std::string content;
  for (const Batch& batch : batches_) {
    LOCKSTEP_RETURN_IF_ERROR(ReadBlocks(batch, &blocks));
    content.clear();
    for (std::size_t at = 0; at < blocks.size(); at += kLogBlockBytes) {
      content.append(blocks, at + kBlockHeaderBytes, kContentBytes);
    }
    LOCKSTEP_RETURN_IF_ERROR(
        visit(batch.number,
              std::string_view(content).substr(kBatchHeaderBytes, ParseBatchHeader(content).size)));
  }
  return absl::OkStatus();
}

// Only the last batch can be one whose sync has failed: INVARIANT 1.
absl::Status BatchFile::MakeDurable() {
  std::string blocks;
  LOCKSTEP_RETURN_IF_ERROR(ReadBlocks(batches_.back(), &blocks));
  LOCKSTEP_ASSIGN_OR_RETURN(
      std::optional<RawFile> file,
      RawFile::Open(path_, vfs_, RawFile::Kind::kWal, RawFile::Access::kReadAndWrite));
  if (!file) {
    return absl::DataLossError(absl::StrFormat("%s: deleted while in use", path_));
  }
  file_.emplace(*std::move(file));
  LOCKSTEP_RETURN_IF_ERROR(Write(batches_.back().runs, blocks));
  LOCKSTEP_RETURN_IF_ERROR(RewriteUnrecorded());
  LOCKSTEP_RETURN_IF_ERROR(file_->Sync());
  return RecordSize();
}

// Blocks after the recorded size may be in the page cache only, or were never written.
absl::Status BatchFile::RewriteUnrecorded() const {
  const std::string filler = SizeBlock(recorded_);
  std::string piece;
  for (std::uint64_t offset = recorded_ * kLogBlockBytes; offset < size_bytes();
       offset += piece.size()) {
    LOCKSTEP_RETURN_IF_ERROR(file_->ReadAll(
        offset, std::min<std::uint64_t>(kIoBytesMax, size_bytes() - offset), &piece));
    for (std::size_t at = 0; at < piece.size(); at += kLogBlockBytes) {
      const std::string_view bytes = std::string_view(piece).substr(at, kLogBlockBytes);
      if (IsEmpty(bytes)) {
        piece.replace(at, kLogBlockBytes, filler);
      } else if (!ParseLogBlock(owner_, bytes)) {
        return absl::DataLossError(
            absl::StrFormat("%s: two reads of the block at byte %d differ", path_, offset + at));
      }
    }
    LOCKSTEP_RETURN_IF_ERROR(file_->Write(offset, piece));
  }
  return absl::OkStatus();
}

std::string BatchFile::SizeBlock(std::uint64_t blocks) const {
  std::string block(kLogBlockBytes, '\0');
  PutNumber<8>(blocks, &block[kBlockHeaderBytes]);
  PutNumber<4>(ChecksumOf(owner_, block), block.data());
  return block;
}

// Moves the anchor to the lowest free block, if that is lower, so that the anchor survives a truncation.
bool BatchFile::MoveAnchorDown() {
  if (anchor_ == 0U) {
    return false;
  }
  const auto lowest = std::min_element(
      free_.begin(), free_.end(), [](const Run& a, const Run& b) { return a.begin < b.begin; });
  if (lowest == free_.end() || (anchor_ && *anchor_ < lowest->begin)) {
    return false;
  }
  const std::optional<std::uint64_t> old = std::exchange(anchor_, lowest->begin);
  if (++lowest->begin == lowest->end) {
    free_.erase(lowest);
  }
  if (old) {
    Free({{*old, *old + 1}});
  }
  return true;
}

// INVARIANT 5. REQUIRES: all blocks but the anchor are valid and durable.
absl::Status BatchFile::RecordSize() {
  const bool moved = MoveAnchorDown();
  if (!anchor_ || (!moved && recorded_ == blocks_)) {
    return absl::OkStatus();
  }
  recorded_ = blocks_;
  LOCKSTEP_RETURN_IF_ERROR(file_->Write(*anchor_ * kLogBlockBytes, SizeBlock(recorded_)));
  return file_->Sync();
}

std::string BatchFile::Encode(std::uint64_t number, std::string_view content,
                              std::uint64_t first) const {
  char header[kBatchHeaderBytes];
  char* to = PutNumber<8>(content.size(), header);
  to = PutNumber<8>(batches_.empty() ? 0 : batches_.back().number, to);
  PutNumber<8>(first, to);
  std::string_view begin(header, sizeof header);

  const std::uint64_t count = BlocksFor(content.size());
  std::string blocks(count * kLogBlockBytes, '\0');
  for (std::uint64_t index = 0; index < count; ++index) {
    char* const block = &blocks[index * kLogBlockBytes];
    PutNumber<4>(index, PutNumber<8>(number, block + 4));
    std::size_t used = kBlockHeaderBytes;
    used += begin.copy(block + used, kLogBlockBytes - used);
    begin = {};
    const std::size_t copied = content.copy(block + used, kLogBlockBytes - used);
    content.remove_prefix(copied);
    PutNumber<4>(ChecksumOf(owner_, {block, kLogBlockBytes}), block);
  }
  return blocks;
}

std::vector<BatchFile::Run> BatchFile::Allocate(std::uint64_t count) {
  std::vector<Run> runs;
  while (count > 0 && !free_.empty()) {
    Run& next = free_.front();
    const std::uint64_t taken = std::min(count, next.end - next.begin);
    runs.push_back({next.begin, next.begin + taken});
    next.begin += taken;
    count -= taken;
    if (next.begin == next.end) {
      free_.pop_front();
    }
  }
  if (count > 0) {
    runs.push_back({blocks_, blocks_ + count});
    blocks_ += count;
  }
  return runs;
}

absl::Status BatchFile::Write(const std::vector<Run>& runs, std::string_view blocks) const {
  for (const Run& run : runs) {
    for (std::uint64_t at = run.begin * kLogBlockBytes; at < run.end * kLogBlockBytes;) {
      const std::string_view piece =
          blocks.substr(0, std::min<std::uint64_t>(kIoBytesMax, run.end * kLogBlockBytes - at));
      LOCKSTEP_RETURN_IF_ERROR(file_->Write(at, piece));
      blocks.remove_prefix(piece.size());
      at += piece.size();
    }
  }
  return absl::OkStatus();
}

// Extends the file with free blocks for later batches.
absl::Status BatchFile::Preallocate() {
  const Run more = {
      blocks_, blocks_ + std::clamp(blocks_ / 4, kPreallocatedBlocksMin, kPreallocatedBlocksMax)};
  const std::string filler = SizeBlock(recorded_);
  std::string blocks;
  blocks.reserve((more.end - more.begin) * kLogBlockBytes);
  for (std::uint64_t position = more.begin; position < more.end; ++position) {
    blocks += filler;
  }
  LOCKSTEP_RETURN_IF_ERROR(Write({more}, blocks));
  free_.push_back(more);
  blocks_ = more.end;
  return absl::OkStatus();
}

absl::Status BatchFile::Add(std::string_view content, std::uint64_t first) {
  CORE_ASSERT(file_ && first <= next_);
  const std::uint64_t number = next_++;
  const std::string blocks = Encode(number, content, first);
  const std::uint64_t blocks_before = blocks_;
  Batch batch{.number = number, .runs = Allocate(blocks.size() / kLogBlockBytes)};
  LOCKSTEP_RETURN_IF_ERROR(Write(batch.runs, blocks));
  if (blocks_ != blocks_before && blocks.size() < kLargeBatchBytes) {
    const absl::Status preallocated = Preallocate();
    // A full disk need only hold the batch. But the error may be the batch's own, reported late and once (NFS).
    LOCKSTEP_RETURN_IF_ERROR(absl::IsResourceExhausted(preallocated) ? Write(batch.runs, blocks)
                                                                     : preallocated);
  }
  LOCKSTEP_RETURN_IF_ERROR(file_->Sync());
  batches_.push_back(std::move(batch));
  while (batches_.front().number < first) {
    Free(batches_.front().runs);
    batches_.pop_front();
  }
  return RecordSize();
}

absl::Status BatchFile::EraseObsolete() {
  constexpr std::uint64_t kStepBlocks = kIoBytesMax / kLogBlockBytes;
  const std::string filler = SizeBlock(recorded_);
  std::string fillers;
  for (const Run& run : free_) {
    for (std::uint64_t at = run.begin; at < run.end; at += kStepBlocks) {
      const Run step = {at, std::min(run.end, at + kStepBlocks)};
      while (fillers.size() < (step.end - step.begin) * kLogBlockBytes) {
        fillers += filler;
      }
      LOCKSTEP_RETURN_IF_ERROR(file_->Write(
          at * kLogBlockBytes,
          std::string_view(fillers).substr(0, (step.end - step.begin) * kLogBlockBytes)));
    }
  }
  return file_->Sync();
}

void BatchFile::Free(const std::vector<Run>& runs) {
  for (const Run& run : runs) {
    if (!free_.empty() && free_.back().end == run.begin) {
      free_.back().end = run.end;
    } else {
      free_.push_back(run);
    }
  }
}

std::uint64_t BatchFile::size_bytes() const { return blocks_ * kLogBlockBytes; }

}  // namespace lockstep::storage
