// The names on a simulated disk, and which of them would survive a power cut: each directory keeps a prefix of its
// changes since its last sync. A rename is atomic, and is a change of both directories.
//
// A path's components are separated by '/'. Empty components and "." are ignored, so that "a", "/a" and "//a" are
// the same file, and "" and "/" are the root.

#ifndef LOCKSTEP_SIM_DISK_DIRECTORY_TREE_H_
#define LOCKSTEP_SIM_DISK_DIRECTORY_TREE_H_

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/random.h"
#include "server/node/base/file_system.h"
#include "sim/disk/file_image.h"
#include "sim/disk/operation.h"
#include "sim/disk/sharing.h"

namespace lockstep::sim {

struct ByteSpan {
  std::uint64_t begin = ~std::uint64_t{0};
  std::uint64_t end = 0;

  bool empty() const { return begin >= end; }
  // Returns the smallest span that covers both.
  friend ByteSpan operator|(ByteSpan a, ByteSpan b) {
    return {std::min(a.begin, b.begin), std::max(a.end, b.end)};
  }
};

// A file or a directory.
struct Inode {
  std::uint64_t number = 0;  // in order of creation
  bool is_directory = false;
  bool is_mount_point = false;
  // Changes to these three fields are durable immediately.
  server::FileOwner owner;
  std::uint32_t mode = 0644;
  std::int64_t modified = 0;  // logical time; increases with each write to the disk

  std::map<std::string, std::shared_ptr<Inode>, std::less<>> entries;  // only for a directory

  FileImage image;  // a file's contents
  // The bytes written since the last sync, and those covered by the last sync and by the sync before it.
  ByteSpan unsynced;
  ByteSpan last_synced;
  ByteSpan earlier_synced;

  // The lock and WAL index that the SQLite connections to this file share. Alive while the file is open.
  std::weak_ptr<Sharing> sharing;
  bool is_locked = false;  // by FileHandle::TryLock()
};

// Returns "a/b" for "a/b/c", and "" for "c".
std::string_view DirectoryOf(std::string_view path);

class DirectoryTree {
 public:
  DirectoryTree();

  // Returns null if `path` does not exist.
  std::shared_ptr<Inode> Find(std::string_view path) const;
  // Returns all files with their absolute paths, sorted within each directory.
  std::vector<std::pair<std::string, Inode*>> Files() const;

  // These fail in the same cases as the corresponding system calls.
  IoResult Add(std::string_view path, std::shared_ptr<Inode> inode);
  IoResult Remove(std::string_view path);
  IoResult Rename(std::string_view from, std::string_view to);

  void Sync(const Inode& directory);
  // Makes the creation and deletion of this one name durable.
  void SyncName(std::string_view path);
  // Simulates a power cut: decides which unsynced changes survive, and makes the outcome durable.
  void Settle(Random& random, CrashMode mode);

  // Returns a deep copy with the same unsynced changes, and no file open or locked.
  DirectoryTree Clone() const;

 private:
  struct Entry {
    std::shared_ptr<Inode> directory;  // null if the parent does not exist
    std::string name;
  };
  // A creation has no `from`, and a deletion has no `to`.
  struct Change {
    Entry from;
    Entry to;
    std::shared_ptr<Inode> inode;
    std::shared_ptr<Inode> replaced;  // the inode previously at `to`

    std::vector<std::uint64_t> Directories() const;  // inode numbers
  };

  Entry Locate(std::string_view path) const;
  void Apply(Change change);

  std::shared_ptr<Inode> root_;
  std::vector<Change> changes_;  // unsynced, oldest first
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_DISK_DIRECTORY_TREE_H_
