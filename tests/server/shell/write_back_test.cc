#include "server/shell/os/write_back.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <string>
#include <thread>

#include "storage/sqlite/sqlite.h"
#include "tests/storage/temporary_folder.h"

namespace lockstep::server {
namespace {

constexpr std::uint64_t kFillBytes = 4 << 20;

void FillDatabase(const std::string& path) {
  auto connection = storage::Connection::Open(path, "", storage::Connection::Mode::kCreate);
  ASSERT_TRUE(connection.ok()) << connection.status();
  ASSERT_TRUE((*connection)->Execute("CREATE TABLE filled (content BLOB)").ok());
  ASSERT_TRUE(
      (*connection)
          ->Execute("INSERT INTO filled VALUES (randomblob(" + std::to_string(kFillBytes) + "))")
          .ok());
}

// Fails if SQLite's writes cannot be intercepted. Checkpoints would then delay the log.
TEST(WriteBackTest, FlushesSqliteWritesPerThread) {
  const storage::TemporaryFolder directory;
  ScopedWriteBack::Enable();
  const ScopedWriteBack this_scope;
  std::uint64_t other_bytes = 0;
  std::thread other([&] {
    const ScopedWriteBack other_scope;
    FillDatabase(directory / "other.db");
    other_bytes = other_scope.done();
  });
  other.join();
  EXPECT_GE(other_bytes, kFillBytes * 9 / 10);
  EXPECT_EQ(this_scope.done(), 0U);
  FillDatabase(directory / "mine.db");
  EXPECT_GE(this_scope.done(), kFillBytes * 9 / 10);
}

TEST(WriteBackTest, LeavesSmallWritesToTheKernel) {
  WriteBack write_back;
  EXPECT_FALSE(write_back.Written(-1, 0, 100));
  EXPECT_EQ(write_back.done(), 0U);
}

TEST(WriteBackTest, AnErrorIsReturnedByEveryLaterCall) {
  WriteBack write_back;
  EXPECT_EQ(write_back.Written(-1, 0, kFillBytes), std::errc::bad_file_descriptor);
  EXPECT_EQ(write_back.Written(-1, kFillBytes, 1), std::errc::bad_file_descriptor);
  EXPECT_EQ(write_back.done(), 0U);
}

}  // namespace
}  // namespace lockstep::server
