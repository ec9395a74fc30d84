// What other programs do to a running node's files: tools that look into databases, or copy them,
// take locks for a moment.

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

// Another program's connection, which lets go of its lock once somebody has waited so many times.
struct Foreign {
  sqlite3* database = nullptr;
  int leaves_after = 0;  // 0: never
  int waited = 0;
};
Foreign foreign;  // SQLite's xSleep has no place for it

int Sleep(sqlite3_vfs* /*vfs*/, int microseconds) noexcept {
  if (++foreign.waited == foreign.leaves_after) {
    sqlite3_exec(foreign.database, "ROLLBACK", nullptr, nullptr, nullptr);
  }
  return microseconds;
}

TEST(StorageLockTest, AnotherProgramsLockIsWaitedForAndIsAnErrorAtLast) {
  Disk disk;
  const Vfs vfs(disk, "node", Random(1));
  sqlite3_vfs patient = *sqlite3_vfs_find("node");
  patient.pNext = nullptr;
  patient.zName = "patient";
  patient.xSleep = Sleep;
  ASSERT_EQ(sqlite3_vfs_register(&patient, 0), SQLITE_OK);
  {
    auto store = storage::NodeStore::Open("", "patient", {{7}, {2}});
    ASSERT_TRUE(store.ok()) << store.status();
    ASSERT_EQ(sqlite3_open_v2("state.db", &foreign.database, SQLITE_OPEN_READWRITE, "patient"),
              SQLITE_OK);
    kv::Delta delta;
    for (const int leaves_after : {1, 50, 0}) {
      foreign.leaves_after = leaves_after;
      foreign.waited = 0;
      ASSERT_EQ(sqlite3_exec(foreign.database, "BEGIN IMMEDIATE", nullptr, nullptr, nullptr),
                SQLITE_OK);
      ++delta.summary.applied_index.value;
      const absl::Status status = store->state().Apply(delta);
      if (leaves_after > 0) {
        EXPECT_TRUE(status.ok()) << status;
        EXPECT_EQ(foreign.waited, leaves_after);
      } else {
        EXPECT_TRUE(absl::IsUnavailable(status)) << status;
        EXPECT_GT(foreign.waited, 100);
      }
    }
    sqlite3_close(foreign.database);
  }
  sqlite3_vfs_unregister(&patient);
}

}  // namespace
}  // namespace lockstep::sim
