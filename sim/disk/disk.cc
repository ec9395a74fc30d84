#include "sim/disk/disk.h"

#include <algorithm>
#include <map>
#include <utility>

#include "core/assert.h"
#include "sim/base/heap.h"

namespace lockstep::sim {
namespace {

server::FileInfo InfoOf(const Inode& inode) {
  return {.type = inode.is_directory ? server::FileType::kDirectory : server::FileType::kRegular,
          .size = inode.image.bytes().size(),
          .modified = {inode.modified},
          .owner = inode.owner,
          .mode = inode.mode};
}

// Bytes of the file that Disk::FlipBitAt() spares.
ByteSpan Spared(std::string_view name, const Inode& file) {
  const std::uint64_t size = file.image.bytes().size();
  ByteSpan spared;
  if (name.ends_with("-wal")) {
    spared = file.unsynced | file.last_synced | file.earlier_synced;
    spared.end = size;
  }
  return {std::min(spared.begin, size),
          std::max(std::min(spared.begin, size), std::min(spared.end, size))};
}

std::string_view StemOf(std::string_view path) {
  path.remove_prefix(path.rfind('/') + 1);  // npos + 1 is 0
  return path.substr(0, path.find('-'));
}

}  // namespace

Disk::~Disk() { CORE_ASSERT(handles_.empty()); }

IoResult Disk::Open(std::string_view name, OpenMode mode, std::unique_ptr<FileHandle>& handle) {
  const HeapScope unmeasured(nullptr);
  if (!alive()) {
    last_error_ = IoResult::kIoError;
    return IoResult::kIoError;
  }
  std::shared_ptr<Inode> file = name.empty() ? nullptr : tree_.Find(name);
  const bool creates = file == nullptr && (mode.create || name.empty());
  const OperationKind kind = creates ? OperationKind::kCreate : OperationKind::kOpen;
  const Decision decision = Admit(kind);
  IoResult result = IoResult::kOk;
  if (decision.verdict == Verdict::kFail) {
    result = decision.error;
  } else if (file != nullptr && mode.create && mode.exclusive) {
    result = IoResult::kExists;
  } else if (file == nullptr && !creates) {
    result = IoResult::kNotFound;
  } else if (creates) {
    file = MakeInode();
    result = Link(name, file);
  } else if (mode.create && file->is_directory) {
    result = IoResult::kInvalid;
  }
  result = Report(kind, decision, result, name);
  if (result == IoResult::kOk) {
    handle.reset(new FileHandle(*this, std::string(name), std::move(file)));
  }
  return result;
}

IoResult Disk::Link(std::string_view name, std::shared_ptr<Inode> inode) {
  if (room() == 0) {
    ++counters_.injected_errors;
    return IoResult::kFull;
  }
  return name.empty() ? IoResult::kOk : tree_.Add(name, std::move(inode));
}

template <class Action>
IoResult Disk::Perform(OperationKind kind, std::string_view name, const Action& action) {
  const HeapScope unmeasured(nullptr);
  if (!alive()) {
    return IoResult::kIoError;
  }
  const Decision decision = Admit(kind);
  // A sync that is cut does nothing.
  const bool acts =
      decision.verdict == Verdict::kProceed ||
      (decision.verdict == Verdict::kPowerCut && kind != OperationKind::kSyncDirectory);
  return Report(kind, decision, acts ? action() : decision.error, name);
}

IoResult Disk::Delete(std::string_view name) {
  return Perform(OperationKind::kDelete, name, [&] { return tree_.Remove(name); });
}

IoResult Disk::Rename(std::string_view from, std::string_view to) {
  return Perform(OperationKind::kRename, from, [&] { return tree_.Rename(from, to); });
}

IoResult Disk::MakeDirectory(std::string_view name) {
  return Perform(OperationKind::kCreate, name, [&] {
    if (Exists(name)) {
      return IoResult::kExists;
    }
    std::shared_ptr<Inode> directory = MakeInode();
    directory->is_directory = true;
    directory->mode = 0755;
    return Link(name, std::move(directory));
  });
}

IoResult Disk::SyncDirectory(std::string_view name) {
  return Perform(OperationKind::kSyncDirectory, name, [&] {
    const std::shared_ptr<Inode> directory = tree_.Find(name);
    if (directory == nullptr) {
      return IoResult::kNotFound;
    }
    if (syncs_lie_) {
      has_lied_ = true;
    } else {
      tree_.Sync(*directory);
    }
    return IoResult::kOk;
  });
}

IoResult Disk::Stat(std::string_view name, server::FileInfo& info) {
  return Perform(OperationKind::kStat, name, [&] {
    const std::shared_ptr<Inode> inode = tree_.Find(name);
    if (inode == nullptr) {
      return IoResult::kNotFound;
    }
    info = InfoOf(*inode);
    return IoResult::kOk;
  });
}

IoResult Disk::ListDirectory(std::string_view name, std::vector<std::string>& names) {
  return Perform(OperationKind::kStat, name, [&] {
    const std::shared_ptr<Inode> directory = tree_.Find(name);
    if (directory == nullptr) {
      return IoResult::kNotFound;
    }
    for (const auto& [entry, inode] : directory->entries) {
      names.push_back(entry);
    }
    return directory->is_directory ? IoResult::kOk : IoResult::kInvalid;
  });
}

IoResult Disk::SetAttributes(std::string_view name, std::optional<server::FileOwner> owner,
                             std::optional<std::uint32_t> mode) {
  if (!alive()) {
    return IoResult::kIoError;
  }
  const std::shared_ptr<Inode> inode = tree_.Find(name);
  if (inode == nullptr) {
    return IoResult::kNotFound;
  }
  inode->owner = owner.value_or(inode->owner);
  inode->mode = mode.value_or(inode->mode);
  return IoResult::kOk;
}

void Disk::Crash(Random& random, CrashMode mode) {
  process_runs_ = false;
  power_cut_ = false;
  DisarmFaults();
  forgot_ = forgot_ || has_lied_;
  has_lied_ = false;
  tree_.Settle(random, mode);
  // In order of creation, so that the draws do not depend on names.
  std::map<std::uint64_t, Inode*> by_number;
  for (const auto& [name, file] : tree_.Files()) {
    by_number.emplace(file->number, file);
  }
  for (const auto& [number, file] : by_number) {
    file->image.Settle(random, mode, sector_bytes_);
  }
}

void Disk::StartProcess() {
  CORE_ASSERT(!power_cut_);
  CORE_ASSERT(handles_.empty());
  process_runs_ = true;
  errors_at_start_ = counters_.injected_errors;
}

void Disk::Wipe() {
  CORE_ASSERT(handles_.empty());
  tree_ = DirectoryTree();
  rotten_.clear();
  has_lied_ = false;
  forgot_ = false;
  wal_corrupted_ = false;
}

bool Disk::Explains(std::string_view text) const {
  return has_failed() || forgot_ || std::ranges::any_of(rotten_, [text](const std::string& file) {
           return text.find(file) != std::string_view::npos;
         });
}

void Disk::ReplaceDatabase(std::string_view database, const Disk& other) {
  for (const Disk* disk : {static_cast<const Disk*>(this), &other}) {
    for (const std::string& name : disk->List()) {
      if (name.starts_with(database)) {
        Replace(name, other.Exists(name) ? other.Content(name) : "");
      }
    }
  }
  MarkRotten(database);
}

bool Disk::FlipBitAt(std::uint64_t millionth) {
  const auto bits_of = [](std::string_view name, const Inode& file) {
    const ByteSpan spared = Spared(name, file);
    return 8 * (file.image.bytes().size() - (spared.end - spared.begin));
  };
  std::uint64_t total = 0;
  for (const auto& [name, file] : tree_.Files()) {
    total += bits_of(name, *file);
  }
  const std::uint64_t bit =
      total / 1'000'000 * millionth + total % 1'000'000 * millionth / 1'000'000;
  std::uint64_t before = 0;
  for (const auto& [name, file] : tree_.Files()) {
    const std::uint64_t bits = bits_of(name, *file);
    if (bit < before + bits) {
      const ByteSpan spared = Spared(name, *file);
      const std::uint64_t at = bit - before;
      FlipBit(name, at < 8 * spared.begin ? at : at + 8 * (spared.end - spared.begin));
      return true;
    }
    before += bits;
  }
  return false;
}

void Disk::Corrupt(std::string_view name, std::uint64_t offset, Corruption how) {
  std::string bytes = Content(name);
  CORE_ASSERT(offset < bytes.size());
  const std::uint64_t begin = offset - offset % sector_bytes_;
  if (how == Corruption::kTruncation) {
    bytes.resize(begin);
  }
  Random random(offset);
  for (std::uint64_t at = begin; at < begin + sector_bytes_ && at < bytes.size(); ++at) {
    bytes[at] = how == Corruption::kZeros ? '\0' : static_cast<char>(random.Next());
  }
  InodeAt(name).image.Replace(std::move(bytes));
  MarkRotten(name);
  wal_corrupted_ = wal_corrupted_ || name.ends_with("-wal");
}

void Disk::CorruptRecentWrite(std::uint64_t nth, Corruption how) {
  CORE_ASSERT(nth > 0);
  for (std::uint64_t i = nth - 1; i < recent_writes_.size(); ++i) {
    const RecentWrite& write = recent_writes_[i];
    for (const auto& [name, file] : tree_.Files()) {
      if (file->number == write.file && write.last_byte < file->image.bytes().size()) {
        Corrupt(name, write.last_byte, how);
        return;
      }
    }
  }
}

void Disk::Evict(Inode& file) {
  file.image.Evict();
  forgot_ = forgot_ || has_lied_;
}

// What rots in a write-ahead log may be in the database when it is noticed.
void Disk::MarkRotten(std::string_view file) { rotten_.emplace(StemOf(file)); }

bool Disk::MayBeCorrupt(std::string_view path) const { return rotten_.contains(StemOf(path)); }

std::vector<std::string> Disk::List() const {
  std::vector<std::string> names;
  for (const auto& [name, file] : tree_.Files()) {
    names.push_back(name.substr(1));
  }
  return names;
}

Inode& Disk::InodeAt(std::string_view name) const {
  const std::shared_ptr<Inode> inode = tree_.Find(name);
  CORE_ASSERT(inode != nullptr);
  return *inode;
}

void Disk::Replace(std::string_view name, std::string content) {
  std::shared_ptr<Inode> file = tree_.Find(name);
  if (file == nullptr) {
    file = MakeInode();
    const IoResult added = tree_.Add(name, file);
    CORE_ASSERT(added == IoResult::kOk);
  }
  file->modified = ++last_modified_;
  file->image.Replace(std::move(content));
  // The name is as durable as the contents.
  tree_.SyncName(name);
}

void Disk::FlipBit(std::string_view name, std::uint64_t bit) {
  InodeAt(name).image.FlipBit(bit);
  MarkRotten(name);
}

std::unique_ptr<Disk> Disk::Clone() const {
  auto clone = std::make_unique<Disk>();
  clone->CopyFilesOf(*this);
  clone->syncs_lie_ = syncs_lie_;
  clone->sector_bytes_ = sector_bytes_;
  clone->capacity_ = capacity_;
  clone->size_ = size_;
  clone->user_ = user_;
  return clone;
}

void Disk::CopyFilesOf(const Disk& other) {
  CORE_ASSERT(handles_.empty());
  next_file_number_ = other.next_file_number_;
  has_lied_ = other.has_lied_;
  forgot_ = other.forgot_;
  reverts_ = other.reverts_;
  wal_corrupted_ = other.wal_corrupted_;
  recent_writes_ = other.recent_writes_;
  rotten_ = other.rotten_;
  tree_ = other.tree_.Clone();
  last_modified_ = other.last_modified_;
}

void Disk::RevertTo(const Disk& earlier) {
  const std::uint64_t reverts = reverts_;
  CopyFilesOf(earlier);
  reverts_ = reverts + 1;
}

void Disk::Arm(DiskFault fault) {
  CORE_ASSERT(fault.nth > 0);
  CORE_ASSERT(fault.error == IoResult::kIoError || fault.error == IoResult::kFull);
  faults_.push_back(fault);
}

void Disk::CutPowerAt(std::uint64_t nth, OperationKinds kinds) {
  CORE_ASSERT(nth > 0);
  cut_in_ = nth;
  cut_kinds_ = kinds;
}

void Disk::DisarmFaults() {
  faults_.clear();
  cut_in_ = 0;
}

Disk::Decision Disk::Admit(OperationKind kind, std::uint64_t bytes, std::string_view read_file) {
  CORE_ASSERT(std::this_thread::get_id() == owner_);
  ++counters_.operations;
  ++counters_.by_kind[static_cast<std::size_t>(kind)];
  Decision decision;
  for (DiskFault& fault : faults_) {
    if (!fault.kinds.Contains(kind) || fault.nth == 0 || fault.bytes.value_or(bytes) != bytes ||
        (fault.file != nullptr && read_file.find(fault.file) == std::string_view::npos)) {
      continue;  // not of its kind, or spent
    }
    if (--fault.nth > 0) {
      continue;
    }
    fault.nth = fault.for_ever ? 1 : 0;
    if (fault.wrong_bit.has_value()) {
      decision.wrong_bit = fault.wrong_bit;
    } else {
      decision = {.verdict = Verdict::kFail, .error = fault.error, .evicts = fault.evicts};
    }
  }
  if (cut_in_ > 0 && cut_kinds_.Contains(kind) && --cut_in_ == 0) {
    return {Verdict::kPowerCut, IoResult::kIoError};
  }
  if (decision.verdict == Verdict::kFail) {
    ++counters_.injected_errors;
    counters_.failed_syncs += kind == OperationKind::kSync ? 1 : 0;
    const bool stores = kind == OperationKind::kWrite || kind == OperationKind::kSync;
    counters_.write_errors += stores && decision.error == IoResult::kIoError ? 1 : 0;
  }
  return decision;
}

IoResult Disk::Report(OperationKind kind, const Decision& decision, IoResult result,
                      std::string_view file, std::uint64_t offset, std::uint64_t size,
                      std::string_view data) {
  const bool cut = decision.verdict == Verdict::kPowerCut;
  if (cut) [[unlikely]] {
    power_cut_ = true;
    result = decision.error;
  }
  if (result != IoResult::kOk) [[unlikely]] {
    last_error_ = result;
  }
  if (observer_) [[unlikely]] {
    observer_({kind, file, offset, size, data, result, cut});
  }
  return result;
}

void Disk::SetRoom(std::uint64_t bytes) { capacity_ = std::min(size_, BytesInFiles() + bytes); }

std::uint64_t Disk::room() const {
  return capacity_ == kPlenty ? kPlenty : capacity_ - std::min(capacity_, BytesInFiles());
}

std::uint64_t Disk::BytesInFiles() const {
  const HeapScope unmeasured(nullptr);
  std::vector<const Inode*> files;
  for (const auto& [name, file] : tree_.Files()) {
    files.push_back(file);
  }
  for (const FileHandle* handle : handles_) {
    if (std::ranges::find(files, handle->file_.get()) == files.end()) {
      files.push_back(handle->file_.get());
    }
  }
  std::uint64_t bytes = 0;
  for (const Inode* file : files) {
    bytes += file->image.bytes().size();
  }
  return bytes;
}

std::vector<std::string> Disk::ListDeletedOpenFiles() const {
  std::vector<std::string> names;
  const auto files = tree_.Files();
  for (const FileHandle* handle : handles_) {
    const auto is_same = [handle](const auto& each) { return each.second == handle->file_.get(); };
    if (!handle->file_->is_directory && std::ranges::none_of(files, is_same)) {
      names.push_back(handle->name());
    }
  }
  return names;
}

std::shared_ptr<Inode> Disk::MakeInode() {
  auto file = std::make_shared<Inode>();
  file->number = next_file_number_++;
  file->owner = user_;
  file->modified = ++last_modified_;
  return file;
}

FileHandle::FileHandle(Disk& disk, std::string name, std::shared_ptr<Inode> file)
    : disk_(disk),
      name_(std::move(name)),
      file_(std::move(file)),
      sharing_(file_->sharing.expired() ? std::make_shared<Sharing>() : file_->sharing.lock()) {
  file_->sharing = sharing_;
  disk_.handles_.push_back(this);
}

FileHandle::~FileHandle() {
  sharing_->wal_index.Unlock(wal_index_held_);
  sharing_->lock.Lower(lock_held_, LockLevel::kNone);
  if (holds_flock_) {
    file_->is_locked = false;
  }
  std::erase(disk_.handles_, this);
}

IoResult FileHandle::Read(std::uint64_t offset, std::size_t size, char* to, std::size_t& read) {
  read = 0;
  if (!disk_.alive()) {
    return IoResult::kIoError;
  }
  if (file_->is_directory) {
    return IoResult::kInvalid;
  }
  const Decision decision = disk_.Admit(OperationKind::kRead, size, name_);
  if (decision.verdict == Verdict::kProceed) {
    const std::string_view bytes = file_->image.bytes();
    if (offset < bytes.size()) {
      read = bytes.copy(to, size, offset);
    }
    if (decision.wrong_bit.has_value() && read > 0) [[unlikely]] {
      const std::uint64_t bit = *decision.wrong_bit % (8 * read);
      to[bit / 8] = static_cast<char>(to[bit / 8] ^ 1 << bit % 8);
      // A file without a name is no part of the stored data.
      if (disk_.Exists(name_)) {
        disk_.MarkRotten(name_);
      }
    }
    disk_.counters_.bytes_read += read;
  }
  return disk_.Report(OperationKind::kRead, decision, decision.error, name_, offset, size,
                      {to, read});
}

IoResult FileHandle::Write(std::uint64_t offset, std::string_view data) {
  const HeapScope unmeasured(nullptr);
  if (!disk_.alive()) {
    return IoResult::kIoError;
  }
  Decision decision = disk_.Admit(OperationKind::kWrite, data.size());
  const std::uint64_t size = file_->image.bytes().size();
  if (disk_.capacity_ != Disk::kPlenty && offset + data.size() > size &&
      offset + data.size() > size + disk_.room() && decision.verdict == Verdict::kProceed)
      [[unlikely]] {
    decision = {Verdict::kFail, IoResult::kFull};
    ++disk_.counters_.injected_errors;
  }
  if (decision.verdict != Verdict::kFail) {
    file_->image.Write(offset, data);
    file_->unsynced = file_->unsynced | ByteSpan{offset, offset + data.size()};
    file_->modified = ++disk_.last_modified_;
    disk_.counters_.bytes_written += data.size();
    disk_.recent_writes_.push_front({file_->number, offset + data.size() - 1});
    if (disk_.recent_writes_.size() > Disk::kRecentWrites) {
      disk_.recent_writes_.pop_back();
    }
  } else if (decision.evicts) {
    disk_.Evict(*file_);
  }
  return disk_.Report(OperationKind::kWrite, decision, decision.error, name_, offset, data.size(),
                      data);
}

IoResult FileHandle::Truncate(std::uint64_t size) {
  const HeapScope unmeasured(nullptr);
  if (!disk_.alive()) {
    return IoResult::kIoError;
  }
  const Decision decision = disk_.Admit(OperationKind::kTruncate);
  if (decision.verdict != Verdict::kFail) {
    file_->image.Truncate(size);
  }
  return disk_.Report(OperationKind::kTruncate, decision, decision.error, name_, size);
}

IoResult FileHandle::Flush(bool is_sync) {
  const HeapScope unmeasured(nullptr);
  if (!disk_.alive()) {
    return IoResult::kIoError;
  }
  const Decision decision = disk_.Admit(OperationKind::kSync);
  const bool syncs = is_sync && decision.verdict == Verdict::kProceed;
  if (syncs && disk_.syncs_lie_) {
    disk_.has_lied_ = true;
  } else if (syncs) {
    file_->image.Sync();
    if (!file_->unsynced.empty()) {
      file_->earlier_synced = std::exchange(file_->last_synced, file_->unsynced);
      file_->unsynced = {};
    }
  } else if (decision.evicts) {
    disk_.Evict(*file_);
  } else if (decision.verdict == Verdict::kFail) {
    file_->image.FailSync();
  }
  return disk_.Report(OperationKind::kSync, decision, decision.error, name_);
}

IoResult FileHandle::Stat(server::FileInfo& info) const {
  info = InfoOf(*file_);
  return disk_.alive() ? IoResult::kOk : IoResult::kIoError;
}

bool FileHandle::TryLock() {
  holds_flock_ = holds_flock_ || !file_->is_locked;
  file_->is_locked = true;
  return holds_flock_;
}

}  // namespace lockstep::sim
