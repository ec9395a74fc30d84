#include "server/shell/os/write_back.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <string>
#include <thread>

#include "storage/sqlite/sqlite.h"
#include "tests/storage/temporary_folder.h"

namespace lockstep::server {
namespace {

constexpr std::uint64_t kBytes = 4 << 20;

void Fill(const std::string& path) {
  auto connection = storage::Connection::Open(path, "", storage::Connection::Mode::kCreate);
  ASSERT_TRUE(connection.ok()) << connection.status();
  ASSERT_TRUE((*connection)->Execute("CREATE TABLE filled (content BLOB)").ok());
  ASSERT_TRUE(
      (*connection)
          ->Execute("INSERT INTO filled VALUES (randomblob(" + std::to_string(kBytes) + "))")
          .ok());
}

// Fails where SQLite does not let its writes be seen: checkpoints would delay the log there.
TEST(WriteBackTest, WhatSqliteWritesOnAThreadIsBroughtToTheDiskMeanwhile) {
  const storage::TemporaryFolder folder;
  ScopedWriteBack::Enable();
  const ScopedWriteBack mine;
  std::uint64_t of_other = 0;
  std::thread other([&] {
    const ScopedWriteBack its;
    Fill(folder / "other.db");
    of_other = its.done();
  });
  other.join();
  EXPECT_GE(of_other, kBytes * 9 / 10);
  EXPECT_EQ(mine.done(), 0U);
  Fill(folder / "mine.db");
  EXPECT_GE(mine.done(), kBytes * 9 / 10);
}

TEST(WriteBackTest, ALittleIsLeftToTheSystem) {
  WriteBack write_back;
  EXPECT_FALSE(write_back.Written(-1, 0, 100));
  EXPECT_EQ(write_back.done(), 0U);
}

TEST(WriteBackTest, AnErrorIsReturnedByEveryLaterCall) {
  WriteBack write_back;
  EXPECT_EQ(write_back.Written(-1, 0, kBytes), std::errc::bad_file_descriptor);
  EXPECT_EQ(write_back.Written(-1, kBytes, 1), std::errc::bad_file_descriptor);
  EXPECT_EQ(write_back.done(), 0U);
}

}  // namespace
}  // namespace lockstep::server
