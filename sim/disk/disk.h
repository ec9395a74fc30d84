// The simulated disk of one node: its files, what of them is durable, and how it fails.
//
// A node's process opens files through Vfs (vfs.h), SimFileSystem (file_system.h) or Open(). When the process is killed or the
// power is cut, the disk stops answering: every handle gets kIoError and changes nothing, so the
// dead process's SQLite connections can be destroyed without a trace. Once they are gone,
// StartProcess() brings up the next one.
//
// THE MODEL
//   (1) A write, truncate, creation, deletion or rename is visible at once and durable after the sync
//       that covers it: FileHandle::Sync() for contents, SyncDirectory() for names.
//   (2) A power cut decides for each change of contents on its own, in the order in which they
//       were made; a write may be torn between sectors (file_image.h, SetSectorBytes()).
//   (3) A power cut keeps, of each directory, a prefix of the changes of names since its last
//       SyncDirectory(). So a file that was synced but whose name was not may vanish, a directory may
//       vanish with all that is in it, and a deletion may be undone; the contents come back as (2)
//       says. A rename is atomic, and is a change of both of its directories.
//   (4) Syncing a file does not make its name durable. SQLite knows: it syncs the directory with
//       the first sync of a journal or WAL that it may have created, as its Unix VFS does.
//   (5) After a sync that failed, what it should have covered stays at risk, whatever later
//       syncs report.
//   (6) A write-back error (DiskFault::evicts) is reported once, by a write or a sync. What was not
//       durable in that file is gone, and the next sync succeeds.
// LIMITS
//   A write that fails by a DiskFault has no effect, not a part of it. A power cut leaves sectors
//   old or new: only Corrupt() makes garbage.
//   A database and its WAL are torn independently of each other. SQLite itself loses an
//   acknowledged transaction under (3) in rollback mode with synchronous=FULL (its manual asks
//   for EXTRA there); in WAL mode it does not.
//
// One thread owns a Disk. It must outlive its handles and Vfs objects.

#ifndef LOCKSTEP_SIM_DISK_DISK_H_
#define LOCKSTEP_SIM_DISK_DISK_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

#include "core/random.h"
#include "server/node/base/file_system.h"
#include "sim/disk/directory_tree.h"
#include "sim/disk/file_image.h"
#include "sim/disk/operation.h"
#include "sim/disk/sharing.h"

namespace lockstep::sim {

class FileHandle;

struct OpenMode {
  bool create = false;     // if there is no such file
  bool exclusive = false;  // with `create`: fail with kExists if there is one
};

enum class Corruption : std::uint8_t {
  kGarbage,     // the sector holds random bytes
  kZeros,       // the sector holds zeros
  kTruncation,  // the file ends where the sector began
};

class Disk {
 public:
  Disk() = default;
  ~Disk();  // REQUIRES: no handle is open.
  Disk(const Disk&) = delete;
  Disk& operator=(const Disk&) = delete;

  std::uint64_t sector_bytes() const { return sector_bytes_; }
  void SetSectorBytes(std::uint64_t bytes) { sector_bytes_ = bytes; }

  // ---- For the process ----

  // Opens `name`, or a temporary file that nobody else sees if it is empty. On success sets
  // `handle`; otherwise returns kNotFound, kExists, kIoError or kFull and leaves it alone.
  IoResult Open(std::string_view name, OpenMode mode, std::unique_ptr<FileHandle>& handle);

  // Deletes the name of a file or of an empty directory; handles that have the file open keep it.
  IoResult Delete(std::string_view name);
  IoResult Rename(std::string_view from, std::string_view to);
  IoResult MakeDirectory(std::string_view name);

  // Makes the names in a directory durable; by default those in the root.
  IoResult SyncDirectory(std::string_view name = {});

  IoResult Stat(std::string_view name, server::FileInfo& info);
  IoResult ListDirectory(std::string_view name, std::vector<std::string>& names);
  // Changes those that are given. No operation, no count.
  IoResult SetAttributes(std::string_view name, std::optional<server::FileOwner> owner,
                         std::optional<std::uint32_t> mode);

  // Who owns what the process creates.
  server::FileOwner user() const { return user_; }
  void SetUser(server::FileOwner user) { user_ = user; }

  // ---- Life and death of the process ----

  // True while a process runs and operations reach the disk. A new disk has a running process.
  bool alive() const { return process_runs_ && !power_cut_; }

  // The process dies (kill -9). Nothing that it wrote is lost, and nothing becomes durable.
  void KillProcess() { process_runs_ = false; }

  // The power is cut now, or was at the point set by CutPowerAt(): the process is dead, what
  // survives is decided as THE MODEL says, and that is durable. Armed faults are taken back.
  void Crash(Random& random, CrashMode mode);

  // True from the moment when a power cut set by CutPowerAt() strikes until Crash() settles it.
  bool crashed() const { return power_cut_; }

  // Starts the next process after KillProcess() or Crash().
  // REQUIRES: no handle is open; crashed() is false.
  void StartProcess();

  // Replaces the disk by an empty one. REQUIRES: no handle is open.
  void Wipe();

  // ---- Faults to come ----

  // REQUIRES: fault.nth > 0, and fault.error is kIoError or kFull; only reads have a wrong bit.
  void Arm(DiskFault fault);

  // Cuts the power during the n-th operation of `kinds` from now (1 is the next). That operation
  // fails with kIoError. Its change may reach the platter all the same, like any unsynced one:
  // Crash() decides. A sync or open that is cut does nothing. Then crashed() is true, and every
  // later operation fails until Crash() and StartProcess().
  // Replaces an earlier power cut that has not come yet. REQUIRES: nth > 0.
  void CutPowerAt(std::uint64_t nth, OperationKinds kinds = OperationKinds::Changes());

  // Takes back everything that has not struck, and ends what strikes for ever.
  void DisarmFaults();

  // From now on Sync() and SyncDirectory() report success and make nothing durable, or are honest
  // again.
  void LieAboutSyncs(bool lie) { syncs_lie_ = lie; }

  // From now on the files may grow by so many bytes in all, and by what is truncated or deleted.
  // With kPlenty, as at first, there is always room; with none there is none for new files either.
  void SetRoom(std::uint64_t bytes);
  static constexpr std::uint64_t kPlenty = std::uint64_t{1} << 40;
  std::uint64_t room() const;
  // Sets the size of the disk, which no SetRoom() enlarges.
  void SetSize(std::uint64_t bytes) { capacity_ = size_ = bytes; }
  // Includes the files that are deleted, but still open.
  std::uint64_t BytesInFiles() const;
  std::size_t open_files() const { return handles_.size(); }
  // The last names of the files that are deleted, but still open.
  std::vector<std::string> ListDeletedOpenFiles() const;

  // ---- What was done to it, so that an error can be told from a bug: it has a cause or not ----

  // Whether an error that says `text` can come from what was done to this disk: an operation of
  // this process was made to fail, bits of a file that the text names were turned over, or a power
  // cut took what a lying sync had promised.
  bool Explains(std::string_view text) const;

  // Whether bits of this file were changed, or of one whose name is equal up to the first '-': its
  // write-ahead log, or another backup.
  bool MayBeCorrupt(std::string_view path) const;

  // Whether an operation of this process was made to fail.
  bool has_failed() const { return counters_.injected_errors > errors_at_start_; }

  // How the operation ended that failed last; kOk if none has.
  IoResult last_error() const { return last_error_; }

  // Whether what a sync had reported as safe may be gone.
  bool may_have_forgotten() const { return forgot_ || reverts_ > 0; }
  // Whether a power cut after a lying sync is the reason.
  bool forgot_by_lying() const { return forgot_; }

  // Turns over the bit at so many millionths of the length of all named files together, in the
  // order of their names. Of write-ahead logs it spares what the last syncs covered and what
  // none has: damage there can look like a power cut (LIMIT of storage/sqlite/wal_check.h).
  // False if there is nothing to turn over.
  bool FlipBitAt(std::uint64_t millionth);

  // Corrupts the sector that holds byte `offset`. All else in the file becomes durable as it is.
  // REQUIRES: Exists(name); offset < size.
  void Corrupt(std::string_view name, std::uint64_t offset, Corruption how);

  // The same where the n-th most recent write ended (1 is the last), or the next older one that is
  // still in a file: corruption there is the easiest to mistake for a torn write.
  void CorruptRecentWrite(std::uint64_t nth, Corruption how);
  static constexpr std::size_t kRecentWrites = 256;

  // Whether Corrupt() has hit a write-ahead log, whose last transactions may be gone unnoticed.
  bool may_have_lost_transactions() const { return wal_corrupted_; }

  // ---- Watching ----

  const Counters& counters() const { return counters_; }

  // Calls `observer` after each operation; null ends it. It must not use this disk's handles or
  // open files, nor throw, since SQLite's frames lie beneath; it may Clone().
  void Observe(std::function<void(const Operation&)> observer) { observer_ = std::move(observer); }

  // ---- For tests and for damage: no operation, no count ----

  // The paths of all files, without a leading '/'. Sorted within each directory.
  std::vector<std::string> List() const;
  bool Exists(std::string_view name) const { return tree_.Find(name) != nullptr; }

  // A mount point cannot be renamed or removed. REQUIRES: Exists(name).
  void MakeMountPoint(std::string_view name) { InodeAt(name).is_mount_point = true; }
  bool IsMountPoint(std::string_view name) const {
    return Exists(name) && InodeAt(name).is_mount_point;
  }

  // A logical time, or 0 if there is no such file.
  Duration BirthTime(std::string_view name) const {
    return {Exists(name) ? static_cast<std::int64_t>(InodeAt(name).number) : 0};
  }

  // What a process would read. REQUIRES: Exists(name).
  const std::string& Content(std::string_view name) const { return InodeAt(name).image.bytes(); }

  // What CrashMode::kDropAll would leave, if the name itself is left. REQUIRES: Exists(name).
  std::string DurableContent(std::string_view name) const { return InodeAt(name).image.Durable(); }

  // Gives `name` these contents durably, making the file if need be. REQUIRES: its directory exists.
  void Replace(std::string_view name, std::string content);

  // Puts the files of `database` on `other` in the place of its own here, which counts as damage.
  void ReplaceDatabase(std::string_view database, const Disk& other);

  // Bit rot (FileImage::FlipBit). REQUIRES: Exists(name); bit < 8 * size.
  void FlipBit(std::string_view name, std::uint64_t bit);

  // A copy with the same files and the same things at risk. It has no handles, no faults armed, no
  // observer, counters of zero, and its process runs.
  std::unique_ptr<Disk> Clone() const;
  // Takes the files of `other` in place of its own, with what is at risk and what is corrupt.
  // REQUIRES: no handle is open.
  void CopyFilesOf(const Disk& other);
  // The same for an earlier Clone() of this disk: it has forgotten what was synced since.
  void RevertTo(const Disk& earlier);
  std::uint64_t reverts() const { return reverts_; }

 private:
  friend class FileHandle;

  struct RecentWrite {
    std::uint64_t file;  // its number
    std::uint64_t last_byte;
  };

  // What becomes of an operation.
  enum class Verdict { kProceed, kFail, kPowerCut };
  struct Decision {
    Verdict verdict = Verdict::kProceed;
    IoResult error = IoResult::kOk;  // what the process gets if the verdict is not kProceed
    std::optional<std::uint64_t> wrong_bit = std::nullopt;  // of a read that proceeds
    bool evicts = false;                                    // of an operation that fails
  };

  // Counts an operation, which asks for so many bytes. A power cut goes before an error.
  Decision Admit(OperationKind kind, std::uint64_t bytes = 0, std::string_view read_file = {});
  // Tells the observer of an operation that Admit() has counted.
  IoResult Report(OperationKind kind, const Decision& decision, IoResult result,
                  std::string_view file, std::uint64_t offset = 0, std::uint64_t size = 0,
                  std::string_view data = {});

  // One operation on names, which `action` carries out unless it is to fail.
  template <class Action>
  IoResult Perform(OperationKind kind, std::string_view name, const Action& action);
  // Creates the name of a new inode, if there is room.
  IoResult Link(std::string_view name, std::shared_ptr<Inode> inode);

  // REQUIRES: Exists(name).
  Inode& InodeAt(std::string_view name) const;
  std::shared_ptr<Inode> MakeInode();
  void Evict(Inode& file);
  void MarkRotten(std::string_view file);

  DirectoryTree tree_;
  server::FileOwner user_;
  std::int64_t last_modified_ = 0;
  std::uint64_t next_file_number_ = 1;
  std::uint64_t sector_bytes_ = kSectorBytes;
  std::deque<RecentWrite> recent_writes_;  // the last one first

  bool process_runs_ = true;
  bool power_cut_ = false;
  bool syncs_lie_ = false;
  bool has_lied_ = false;  // since the last power cut
  bool forgot_ = false;
  std::uint64_t reverts_ = 0;
  bool wal_corrupted_ = false;
  std::uint64_t size_ = kPlenty;
  std::uint64_t capacity_ = kPlenty;  // of all files together; kPlenty: without a bound
  IoResult last_error_ = IoResult::kOk;
  std::uint64_t errors_at_start_ = 0;  // Counters::injected_errors when this process started
  std::set<std::string, std::less<>> rotten_;  // databases with wrong bits, perhaps repaired since
  std::vector<const FileHandle*> handles_;

  std::vector<DiskFault> faults_;
  OperationKinds cut_kinds_ = {};
  std::uint64_t cut_in_ = 0;  // operations until the power cut, it included; 0 is "none"
  Counters counters_;
  std::function<void(const Operation&)> observer_;
  const std::thread::id owner_ = std::this_thread::get_id();
};

// An open file. Every function but those on locks is answered with kIoError once the process that
// opened it is dead.
class FileHandle {
 public:
  ~FileHandle();  // Gives its locks back. A temporary file ends with its handle.
  FileHandle(const FileHandle&) = delete;
  FileHandle& operator=(const FileHandle&) = delete;

  // Reads up to `size` bytes at `offset` into `to`; `read` says how many there were.
  IoResult Read(std::uint64_t offset, std::size_t size, char* to, std::size_t& read);
  IoResult Write(std::uint64_t offset, std::string_view data);
  IoResult Truncate(std::uint64_t size);
  IoResult Sync() { return Flush(/*is_sync=*/true); }
  // Makes nothing durable, but fails as Sync() does.
  IoResult WriteBack() { return Flush(/*is_sync=*/false); }
  IoResult Stat(server::FileInfo& info) const;

  // An exclusive flock() until the handle is closed. It is independent of SQLite's locks.
  bool TryLock();
  bool is_locked() const { return file_->is_locked; }

  const std::string& name() const { return name_; }
  Disk& disk() const { return disk_; }

  // What the connections of this process share about the file, and what this one holds of it.
  Sharing& sharing() const { return *sharing_; }
  LockLevel& lock_held() { return lock_held_; }
  WalIndex::Holder& wal_index_held() { return wal_index_held_; }

 private:
  friend class Disk;
  using Decision = Disk::Decision;
  using Verdict = Disk::Verdict;

  FileHandle(Disk& disk, std::string name, std::shared_ptr<Inode> file);
  IoResult Flush(bool is_sync);

  Disk& disk_;
  const std::string name_;
  const std::shared_ptr<Inode> file_;
  const std::shared_ptr<Sharing> sharing_;
  bool holds_flock_ = false;
  LockLevel lock_held_ = LockLevel::kNone;
  WalIndex::Holder wal_index_held_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_DISK_DISK_H_
