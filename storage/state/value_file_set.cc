#include "storage/state/value_file_set.h"

#include <algorithm>
#include <cstddef>
#include <utility>

#include "storage/file/raw_file.h"
#include "storage/status.h"

namespace lockstep::storage {
namespace {

// Each takes a file descriptor and a few pages.
constexpr std::size_t kOpenValueFilesMax = 32;

}  // namespace

std::uint64_t DeadShare(std::uint64_t disk_bytes, std::uint64_t live_bytes,
                        std::uint64_t all_bytes) {
  return live_bytes >= all_bytes ? 0
                                 : disk_bytes * (256 * (all_bytes - live_bytes) / all_bytes) / 256;
}

ValueFileSet::ValueFileSet(const Connection& state)
    : state_(state), readers_(std::make_shared<ValueFileReaders>(kOpenValueFilesMax)) {}

void ValueFileSet::AddBlock(std::uint32_t file, std::uint64_t block, std::uint64_t live_bytes) {
  File& entry = files_[file];
  entry.live_bytes += live_bytes;
  entry.blocks.push_back(block);
  last_number_ = std::max(last_number_, file);
  pins_.SetLastFile(last_number_);
}

void ValueFileSet::Release(std::uint32_t file, std::uint64_t bytes) {
  File& entry = files_.at(file);
  entry.live_bytes -= bytes;
  entry.may_have_dead_rows = true;
}

absl::Status ValueFileSet::Measure() {
  for (auto& [number, file] : files_) {
    file.may_have_dead_rows = true;
    LOCKSTEP_ASSIGN_OR_RETURN(file.size, MeasureValueFile(state_, number));
    file_bytes_ += file.size.file_bytes;
  }
  return absl::OkStatus();
}

absl::StatusOr<ValueExtent> ValueFileSet::Append(std::string_view values) {
  if (writer_ == nullptr) {
    LOCKSTEP_ASSIGN_OR_RETURN(writer_, ValueFileWriter::Create(state_, ++last_number_));
  }
  return writer_->Append(values);
}

absl::Status ValueFileSet::FinishFile() {
  is_writing_ = false;
  if (const std::unique_ptr<ValueFileWriter> writer = std::move(writer_)) {
    File& file = files_.at(last_number_);
    LOCKSTEP_ASSIGN_OR_RETURN(file.size, writer->Finish(file.live_bytes));
    file_bytes_ += file.size.file_bytes;
  }
  return absl::OkStatus();
}

ValueFileSet::Cleaning ValueFileSet::PlanCleaning(const CleaningLimits& limits) const {
  std::uint64_t live_bytes = 0;
  std::uint64_t block_bytes = 0;
  std::uint64_t dead_file_bytes = 0;  // an estimate
  for (const auto& [number, file] : files_) {
    if (file.live_bytes > 0) {
      const std::uint64_t all_bytes = std::max(file.size.block_bytes, file.live_bytes);
      live_bytes += file.live_bytes;
      block_bytes += all_bytes;
      dead_file_bytes += DeadShare(file.size.file_bytes, file.live_bytes, all_bytes);
    }
  }
  // If this waited until the disk is short, writes would be refused again and again while space is left.
  const bool needs_space = limits.is_disk_short || dead_file_bytes > limits.disk_bytes / 2;
  const std::uint64_t live_sixteenths_min = needs_space ? 15 : 4;
  std::vector<std::pair<std::uint64_t, std::uint32_t>> sparse;
  for (const auto& [number, file] : files_) {
    if (number > limits.after && file.live_bytes > 0 &&
        file.live_bytes * 16 < file.size.block_bytes * live_sixteenths_min) {
      sparse.emplace_back(LiveDiskBytes(number), number);
    }
  }
  std::sort(sparse.begin(), sparse.end());
  Cleaning cleaning;
  for (const auto& [bytes, number] : sparse) {
    if (cleaning.bytes >= limits.bytes || cleaning.bytes + bytes > limits.disk_bytes ||
        (limits.is_busy && !needs_space && block_bytes <= 2 * live_bytes)) {
      break;
    }
    block_bytes -= files_.at(number).size.block_bytes - files_.at(number).live_bytes;
    cleaning.files.push_back(number);
    cleaning.bytes += bytes;
  }
  return cleaning;
}

std::vector<std::uint32_t> ValueFileSet::FilesToDefragment() const {
  std::vector<std::uint32_t> numbers;
  for (const auto& [number, file] : files_) {
    if (file.may_have_dead_rows) {
      numbers.push_back(number);
    }
  }
  std::ranges::stable_sort(numbers, {}, [this](std::uint32_t file) { return LiveDiskBytes(file); });
  return numbers;
}

std::uint64_t ValueFileSet::LiveDiskBytes(std::uint32_t file) const {
  const File& entry = files_.at(file);
  return std::min(entry.live_bytes, entry.size.file_bytes);
}

std::uint64_t ValueFileSet::DeadBytes() const {
  std::uint64_t bytes = 0;
  for (const auto& [number, file] : files_) {
    bytes += DeadShare(file.size.file_bytes, file.live_bytes, file.size.block_bytes);
  }
  return bytes;
}

bool ValueFileSet::HasUnused() const {
  return std::ranges::any_of(files_, [](const auto& each) { return each.second.live_bytes == 0; });
}

std::vector<std::uint32_t> ValueFileSet::ListUnused() const {
  std::vector<std::uint32_t> unused;
  for (const auto& [number, file] : files_) {
    if (file.live_bytes == 0) {
      unused.push_back(number);
    }
  }
  return unused;
}

absl::Status ValueFileSet::DeleteUnused() {
  retired_.clear();
  for (const std::uint32_t number : ListUnused()) {
    LOCKSTEP_RETURN_IF_ERROR(Delete(number));
  }
  return absl::OkStatus();
}

absl::Status ValueFileSet::DeleteUnpinned() {
  // In this order, because a view is open before it releases its pin.
  const auto pinned = earlier_pins_.expired() ? pins_.last_file_of_view() : std::nullopt;
  if (!pinned) {
    return absl::OkStatus();
  }
  for (const std::uint32_t number : retired_) {
    LOCKSTEP_RETURN_IF_ERROR(number > *pinned ? Delete(number) : absl::OkStatus());
  }
  retired_ = ListUnused();
  earlier_pins_ = pins_.ObservePins();
  return absl::OkStatus();
}

absl::Status ValueFileSet::Delete(std::uint32_t number) {
  readers_->Close(number);
  LOCKSTEP_RETURN_IF_ERROR(RawFile::Delete(ValueFilePath(state_.path(), number), state_.vfs()));
  file_bytes_ -= files_.extract(number).mapped().size.file_bytes;
  return absl::OkStatus();
}

}  // namespace lockstep::storage
