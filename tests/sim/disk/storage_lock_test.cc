// Tools that inspect or copy a running node's databases lock them briefly. The node must wait for such locks.

#include <gtest/gtest.h>
#include <sqlite3.h>

#include "absl/status/status.h"
#include "core/kv/rows.h"
#include "core/random.h"
#include "sim/disk/disk.h"
#include "sim/disk/vfs.h"
#include "storage/node_store.h"

namespace lockstep::sim {
namespace {

// Another program's connection. It releases its lock after the node has slept `unlocks_after` times.
struct LockHolder {
  sqlite3* database = nullptr;
  int unlocks_after = 0;  // 0: never
  int sleeps = 0;
};
LockHolder lock_holder;  // global, because xSleep has no context argument

int CountSleep(sqlite3_vfs* /*vfs*/, int microseconds) noexcept {
  if (++lock_holder.sleeps == lock_holder.unlocks_after) {
    sqlite3_exec(lock_holder.database, "ROLLBACK", nullptr, nullptr, nullptr);
  }
  return microseconds;
}

TEST(StorageLockTest, WaitsForAnotherProgramsLockUntilATimeout) {
  Disk disk;
  const Vfs vfs(disk, "node", Random(1));
  sqlite3_vfs hooked = *sqlite3_vfs_find("node");
  hooked.pNext = nullptr;
  hooked.zName = "hooked";
  hooked.xSleep = CountSleep;
  ASSERT_EQ(sqlite3_vfs_register(&hooked, 0), SQLITE_OK);
  {
    auto store = storage::NodeStore::Open("", "hooked", {{7}, {2}});
    ASSERT_TRUE(store.ok()) << store.status();
    ASSERT_EQ(sqlite3_open_v2("state.db", &lock_holder.database, SQLITE_OPEN_READWRITE, "hooked"),
              SQLITE_OK);
    kv::Delta delta;
    for (const int unlocks_after : {1, 50, 0}) {
      lock_holder.unlocks_after = unlocks_after;
      lock_holder.sleeps = 0;
      ASSERT_EQ(sqlite3_exec(lock_holder.database, "BEGIN IMMEDIATE", nullptr, nullptr, nullptr),
                SQLITE_OK);
      ++delta.summary.applied_index.value;
      const absl::Status status = store->state().Apply(delta);
      if (unlocks_after > 0) {
        EXPECT_TRUE(status.ok()) << status;
        EXPECT_EQ(lock_holder.sleeps, unlocks_after);
      } else {
        EXPECT_TRUE(absl::IsUnavailable(status)) << status;
        EXPECT_GT(lock_holder.sleeps, 100);
      }
    }
    sqlite3_close(lock_holder.database);
  }
  sqlite3_vfs_unregister(&hooked);
}

}  // namespace
}  // namespace lockstep::sim
