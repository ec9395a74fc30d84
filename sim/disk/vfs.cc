#include "sim/disk/vfs.h"

#include <cerrno>
#include <cstring>
#include <memory>
#include <new>
#include <string_view>
#include <utility>

#include "core/assert.h"

// Every function here that SQLite calls is noexcept: no exception may cross its C frames, so a
// failed assertion stops the process.

namespace lockstep::sim {
namespace {

constexpr int kNameBytesMax = 512;
constexpr int kSectorSize = 4096;  // SQLITE_DEFAULT_SECTOR_SIZE, the Unix VFS's answer
constexpr sqlite3_int64 kYear2000InJulianMs = 211'813'444'800'000;

// ---- Open files

// SQLite allocates it, knows its first member only, and never moves it.
struct VfsFile {
  sqlite3_file base;
  std::unique_ptr<FileHandle> handle;
  bool read_only;
  bool sync_directory_next;  // the file may be new: its next sync makes its name durable
  bool delete_on_close;
};

VfsFile& Get(sqlite3_file* file) { return *reinterpret_cast<VfsFile*>(file); }

FileHandle& Handle(sqlite3_file* file) { return *Get(file).handle; }

bool IsDead(sqlite3_file* file) { return !Handle(file).disk().alive(); }

// SQLITE_OK, SQLITE_FULL, or the given kind of I/O error.
int Code(IoResult result, int io_error) {
  switch (result) {
    case IoResult::kOk:
      return SQLITE_OK;
    case IoResult::kFull:
      return SQLITE_FULL;
    default:
      return io_error;
  }
}

int Close(sqlite3_file* file) noexcept {
  VfsFile& vfs_file = Get(file);
  int code = SQLITE_OK;
  if (vfs_file.delete_on_close && !vfs_file.handle->name().empty()) {
    Disk& disk = vfs_file.handle->disk();
    code = Code(disk.Delete(vfs_file.handle->name()), SQLITE_IOERR_DELETE);
  }
  std::destroy_at(&vfs_file.handle);
  return code;
}

int ReadAt(sqlite3_file* file, void* to, int size, sqlite3_int64 offset) noexcept {
  std::size_t read = 0;
  char* const bytes = static_cast<char*>(to);
  const std::size_t wanted = static_cast<std::size_t>(size);
  const IoResult result =
      Handle(file).Read(static_cast<std::uint64_t>(offset), wanted, bytes, read);
  if (result != IoResult::kOk) {
    return SQLITE_IOERR_READ;
  }
  if (read < wanted) {
    std::memset(bytes + read, 0, wanted - read);  // SQLite requires it
    return SQLITE_IOERR_SHORT_READ;
  }
  return SQLITE_OK;
}

int Write(sqlite3_file* file, const void* from, int size, sqlite3_int64 offset) noexcept {
  if (Get(file).read_only) {
    return SQLITE_IOERR_WRITE;
  }
  const std::string_view data(static_cast<const char*>(from), static_cast<std::size_t>(size));
  return Code(Handle(file).Write(static_cast<std::uint64_t>(offset), data), SQLITE_IOERR_WRITE);
}

int Truncate(sqlite3_file* file, sqlite3_int64 size) noexcept {
  if (Get(file).read_only) {
    return SQLITE_IOERR_TRUNCATE;
  }
  return Code(Handle(file).Truncate(static_cast<std::uint64_t>(size)), SQLITE_IOERR_TRUNCATE);
}

int Sync(sqlite3_file* file, int /*flags*/) noexcept {
  VfsFile& vfs_file = Get(file);
  IoResult result = vfs_file.handle->Sync();
  if (result != IoResult::kOk) {
    return SQLITE_IOERR_FSYNC;
  }
  if (vfs_file.sync_directory_next) {
    result = vfs_file.handle->disk().SyncDirectory(DirectoryOf(vfs_file.handle->name()));
    if (result != IoResult::kOk) {
      return SQLITE_IOERR_DIR_FSYNC;
    }
    vfs_file.sync_directory_next = false;
  }
  return SQLITE_OK;
}

int FileSize(sqlite3_file* file, sqlite3_int64* size) noexcept {
  server::FileInfo info;
  const IoResult result = Handle(file).Stat(info);
  *size = result == IoResult::kOk ? static_cast<sqlite3_int64>(info.size) : 0;
  return Code(result, SQLITE_IOERR_FSTAT);
}

static_assert(static_cast<int>(LockLevel::kNone) == SQLITE_LOCK_NONE);
static_assert(static_cast<int>(LockLevel::kShared) == SQLITE_LOCK_SHARED);
static_assert(static_cast<int>(LockLevel::kReserved) == SQLITE_LOCK_RESERVED);
static_assert(static_cast<int>(LockLevel::kPending) == SQLITE_LOCK_PENDING);
static_assert(static_cast<int>(LockLevel::kExclusive) == SQLITE_LOCK_EXCLUSIVE);

int Lock(sqlite3_file* file, int level) noexcept {
  if (IsDead(file)) {
    return SQLITE_IOERR_LOCK;
  }
  FileHandle& handle = Handle(file);
  const bool locked =
      handle.sharing().lock.Raise(handle.lock_held(), static_cast<LockLevel>(level));
  return locked ? SQLITE_OK : SQLITE_BUSY;
}

int Unlock(sqlite3_file* file, int level) noexcept {
  FileHandle& handle = Handle(file);
  handle.sharing().lock.Lower(handle.lock_held(), static_cast<LockLevel>(level));
  return SQLITE_OK;
}

int CheckReservedLock(sqlite3_file* file, int* reserved) noexcept {
  if (IsDead(file)) {
    return SQLITE_IOERR_CHECKRESERVEDLOCK;
  }
  *reserved = Handle(file).sharing().lock.reserved() ? 1 : 0;
  return SQLITE_OK;
}

int FileControl(sqlite3_file* /*file*/, int /*operation*/, void* /*argument*/) noexcept {
  return SQLITE_NOTFOUND;
}

int SectorSize(sqlite3_file* /*file*/) noexcept { return kSectorSize; }

int DeviceCharacteristics(sqlite3_file* /*file*/) noexcept {
  return SQLITE_IOCAP_POWERSAFE_OVERWRITE;
}

// The wal-index is plain memory of the process. A dead process's connections keep theirs until
// they are closed, for SQLite holds pointers into it.

static_assert(WalIndex::kSlots == SQLITE_SHM_NLOCK);

int ShmMap(sqlite3_file* file, int region, int bytes, int extend, void volatile** to) noexcept {
  *to = nullptr;
  if (IsDead(file)) {
    return SQLITE_IOERR_SHMMAP;
  }
  *to = Handle(file).sharing().wal_index.Region(static_cast<std::size_t>(region),
                                                static_cast<std::size_t>(bytes), extend != 0);
  return SQLITE_OK;
}

int ShmLock(sqlite3_file* file, int first, int count, int flags) noexcept {
  FileHandle& handle = Handle(file);
  WalIndex& index = handle.sharing().wal_index;
  WalIndex::Holder& held = handle.wal_index_held();
  if ((flags & SQLITE_SHM_UNLOCK) != 0) {
    index.Unlock(held, first, count);
    return SQLITE_OK;
  }
  if (IsDead(file)) {
    return SQLITE_IOERR_SHMLOCK;
  }
  const bool locked = (flags & SQLITE_SHM_SHARED) != 0 ? index.LockShared(held, first)
                                                       : index.LockExclusive(held, first, count);
  return locked ? SQLITE_OK : SQLITE_BUSY;
}

void ShmBarrier(sqlite3_file* /*file*/) noexcept {}  // one thread: all memory is in order

int ShmUnmap(sqlite3_file* file, int /*delete_it*/) noexcept {
  FileHandle& handle = Handle(file);
  handle.sharing().wal_index.Unlock(handle.wal_index_held());
  return SQLITE_OK;
}

constexpr sqlite3_io_methods kMethods = {
    .iVersion = 2,
    .xClose = Close,
    .xRead = ReadAt,
    .xWrite = Write,
    .xTruncate = Truncate,
    .xSync = Sync,
    .xFileSize = FileSize,
    .xLock = Lock,
    .xUnlock = Unlock,
    .xCheckReservedLock = CheckReservedLock,
    .xFileControl = FileControl,
    .xSectorSize = SectorSize,
    .xDeviceCharacteristics = DeviceCharacteristics,
    .xShmMap = ShmMap,
    .xShmLock = ShmLock,
    .xShmBarrier = ShmBarrier,
    .xShmUnmap = ShmUnmap,
    .xFetch = nullptr,
    .xUnfetch = nullptr,
};

// ---- The VFS

Vfs& Get(sqlite3_vfs* vfs) { return *static_cast<Vfs*>(vfs->pAppData); }

int Open(sqlite3_vfs* vfs, const char* name, sqlite3_file* file, int flags,
         int* out_flags) noexcept {
  file->pMethods = nullptr;  // SQLite calls xClose only if it is set
  OpenMode mode;
  mode.create = (flags & SQLITE_OPEN_CREATE) != 0;
  mode.exclusive = (flags & SQLITE_OPEN_EXCLUSIVE) != 0;
  std::unique_ptr<FileHandle> handle;
  Disk& disk = Get(vfs).disk();
  if (disk.Open(name == nullptr ? "" : name, mode, handle) != IoResult::kOk) {
    return SQLITE_CANTOPEN;
  }
  constexpr int kJournals = SQLITE_OPEN_MAIN_JOURNAL | SQLITE_OPEN_SUPER_JOURNAL | SQLITE_OPEN_WAL;
  VfsFile* const vfs_file = new (file) VfsFile();
  vfs_file->base.pMethods = &kMethods;
  vfs_file->handle = std::move(handle);
  vfs_file->read_only = (flags & SQLITE_OPEN_READONLY) != 0;
  vfs_file->sync_directory_next = mode.create && (flags & kJournals) != 0;
  vfs_file->delete_on_close = (flags & SQLITE_OPEN_DELETEONCLOSE) != 0;
  if (out_flags != nullptr) {
    *out_flags = flags;
  }
  return SQLITE_OK;
}

int Delete(sqlite3_vfs* vfs, const char* name, int sync_directory) noexcept {
  Disk& disk = Get(vfs).disk();
  const IoResult result = disk.Delete(name);
  if (result == IoResult::kNotFound) {
    return SQLITE_IOERR_DELETE_NOENT;
  }
  if (result != IoResult::kOk) {
    return SQLITE_IOERR_DELETE;
  }
  if (sync_directory != 0 && disk.SyncDirectory(DirectoryOf(name)) != IoResult::kOk) {
    return SQLITE_IOERR_DIR_FSYNC;
  }
  return SQLITE_OK;
}

int Access(sqlite3_vfs* vfs, const char* name, int flags, int* result) noexcept {
  const Disk& disk = Get(vfs).disk();
  *result = 0;
  if (!disk.alive()) {
    return SQLITE_IOERR_ACCESS;
  }
  if (disk.Exists(name)) {
    // As in the Unix VFS, an empty file is one that does not exist yet.
    *result = flags != SQLITE_ACCESS_EXISTS || !disk.Content(name).empty() ? 1 : 0;
  }
  return SQLITE_OK;
}

int FullPathname(sqlite3_vfs* /*vfs*/, const char* name, int size, char* to) noexcept {
  const std::size_t length = std::strlen(name);
  if (length >= static_cast<std::size_t>(size)) {
    return SQLITE_CANTOPEN;
  }
  std::memcpy(to, name, length + 1);
  return SQLITE_OK;
}

int Randomness(sqlite3_vfs* vfs, int size, char* to) noexcept {
  for (int i = 0; i < size; ++i) {
    to[i] = static_cast<char>(Get(vfs).random().Next());
  }
  return size;
}

// Says that the time has passed, at once: SQLite counts its calls when it waits for a lock.
int Sleep(sqlite3_vfs* /*vfs*/, int microseconds) noexcept { return microseconds; }

int CurrentTimeInt64(sqlite3_vfs* /*vfs*/, sqlite3_int64* julian_ms) noexcept {
  *julian_ms = kYear2000InJulianMs;
  return SQLITE_OK;
}

// What the Unix VFS answers with: the errno of the operation that failed last.
int GetLastError(sqlite3_vfs* vfs, int /*size*/, char* /*message*/) noexcept {
  switch (Get(vfs).disk().last_error()) {
    case IoResult::kOk:
      return 0;
    case IoResult::kIoError:
      return EIO;
    case IoResult::kFull:
      return ENOSPC;
    case IoResult::kNotFound:
      return ENOENT;
    case IoResult::kExists:
      return EEXIST;
    case IoResult::kInvalid:
      return EINVAL;
  }
  return 0;
}

}  // namespace

Vfs::Vfs(Disk& disk, std::string name, Random random)
    : disk_(disk), name_(std::move(name)), random_(random) {
  CORE_ASSERT(sqlite3_vfs_find(name_.c_str()) == nullptr);
  registration_.iVersion = 2;
  registration_.szOsFile = static_cast<int>(sizeof(VfsFile));
  registration_.mxPathname = kNameBytesMax;
  registration_.zName = name_.c_str();
  registration_.pAppData = this;
  registration_.xOpen = Open;
  registration_.xDelete = Delete;
  registration_.xAccess = Access;
  registration_.xFullPathname = FullPathname;
  registration_.xRandomness = Randomness;
  registration_.xSleep = Sleep;
  registration_.xGetLastError = GetLastError;
  registration_.xCurrentTimeInt64 = CurrentTimeInt64;
  const int code = sqlite3_vfs_register(&registration_, /*makeDflt=*/0);
  CORE_ASSERT(code == SQLITE_OK);
}

Vfs::~Vfs() { sqlite3_vfs_unregister(&registration_); }

std::string UnusedVfsName(std::string prefix) {
  while (sqlite3_vfs_find(prefix.c_str()) != nullptr) {
    prefix += '_';
  }
  return prefix;
}

void UseSqliteInOneThread() {
  // Pages of its caches one by one: a node that starts gets those that one has just given back.
  constexpr int kPagesAtOnce = 0;
  for (const int code :
       {sqlite3_config(SQLITE_CONFIG_SINGLETHREAD), sqlite3_config(SQLITE_CONFIG_MEMSTATUS, 0),
        sqlite3_config(SQLITE_CONFIG_PAGECACHE, nullptr, 0, kPagesAtOnce)}) {
    CORE_ASSERT(code == SQLITE_OK);
  }
}

void SeedSqlite(std::uint64_t seed) {
  // Zero would mean "not pinned".
  const int pinned = static_cast<int>(1 + Random(seed).Below(INT32_MAX));
  const int code = sqlite3_test_control(SQLITE_TESTCTRL_PRNG_SEED, pinned, nullptr);
  CORE_ASSERT(code == SQLITE_OK);
}

}  // namespace lockstep::sim
