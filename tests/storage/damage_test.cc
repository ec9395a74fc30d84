// The bytes of a small node's files are damaged, one at a time. What is read then is either exactly
// what was written, or an error that names the file: never other data, and never a changed file.
//
// Every byte is tried if the environment sets LOCKSTEP_EVERY_BYTE; otherwise every byte of the
// first 200 of a page, where its structure lies, and one in five of the rest.

#include <gtest/gtest.h>

#include <cstdlib>
#include <fstream>
#include <string>
#include <vector>

#include "core/random.h"
#include "storage/log/log_store.h"
#include "storage/node_store.h"
#include "storage/sqlite/sqlite.h"
#include "storage/state/state_store.h"
#include "tests/storage/models.h"
#include "tests/storage/temporary_folder.h"

namespace lockstep::storage {
namespace {

// What damage inverts of the byte at an offset.
unsigned MaskAt(std::size_t offset) {
  constexpr unsigned kMasks[] = {0x01, 0x80, 0xff};
  return kMasks[offset % 3];
}

raft::Write MakeWrite(std::uint64_t id, Random& random) {
  raft::Write write;
  write.id = {id};
  write.hard_state = raft::HardState{{id}, {1}};
  for (std::uint64_t i = 1; i <= 3; ++i) {
    const std::uint64_t index = (id - 1) * 3 + i;
    write.entries.push_back({{index},
                             {id},
                             {index * 1000},
                             raft::EntryKind::kCommand,
                             Bytes(DrawBytes(random, random.Below(80)))});
  }
  return write;
}

// One with an entry that fills several pages, and some compacted.
raft::Write MakeLargeWrite(std::uint64_t id) {
  raft::Write write;
  write.id = {id};
  write.entries.push_back({{(id - 1) * 3 + 1},
                           {id},
                           {1'000'000},
                           raft::EntryKind::kCommand,
                           Bytes(std::string(4500, 'x'))});
  write.compact_to = {{2}, {1}};
  return write;
}

kv::Image MakeImage() {
  kv::Image image;
  image.summary = {.applied_index = {40},
                   .applied_term = {3},
                   .time = {5000},
                   .revision = {30},
                   .digest = 0x0123456789abcdef};
  for (std::uint64_t id = 2; id <= 30; id += 4) {
    image.rows.push_back({id << 16, "key" + std::to_string(id) + ", some value"});
  }
  image.rows.push_back({30 << 16 | 1, std::string(4500, 'y')});
  for (const std::uint64_t id : {5, 9}) {
    image.rows.push_back({std::uint64_t{1} << 63 | id, "a session"});
  }
  return image;
}

absl::StatusOr<raft::DurableState> ReadLog(const TemporaryFolder& folder) {
  absl::StatusOr<LogStore> store = LogStore::Open(folder / "log.db", "", kTestIdentity);
  if (!store.ok()) {
    return store.status();
  }
  EXPECT_FALSE(store->is_new()) << "a damaged file is taken for a new one";
  return store->is_new() ? raft::DurableState() : store->Load();
}

absl::StatusOr<kv::Image> ReadState(const TemporaryFolder& folder) {
  absl::StatusOr<StateStore> store = StateStore::Open(folder / "state.db", "", kTestIdentity);
  if (!store.ok()) {
    return store.status();
  }
  EXPECT_FALSE(store->is_new()) << "a damaged file is taken for a new one";
  return store->is_new() ? kv::Image() : store->Load();
}

bool IsTried(std::size_t offset) {
  static const bool every_byte = std::getenv("LOCKSTEP_EVERY_BYTE") != nullptr;
  return every_byte || offset % 4096 < 200 || offset % 5 == 0;
}

// Inverts the bits of `mask` in a byte of the file, for as long as it lives.
class Damage {
 public:
  Damage(const std::string& path, std::size_t offset, char byte, unsigned mask)
      : file_(path, std::ios::in | std::ios::out | std::ios::binary), offset_(offset), byte_(byte) {
    Put(static_cast<char>(static_cast<unsigned char>(byte) ^ mask));
  }
  ~Damage() { Put(byte_); }

 private:
  void Put(char byte) {
    file_.seekp(static_cast<std::streamoff>(offset_));
    file_.put(byte);
    file_.flush();
  }

  std::fstream file_;
  std::size_t offset_;
  char byte_;
};

struct Outcome {
  int tried = 0;
  int same = 0;
  int refused = 0;
};

// Damages each byte of file `name` in several ways and reads `database` (which may be another file:
// damage to a WAL) with `read`. `last` is what was written.
template <class State, class Read>
Outcome DamageEveryByte(const TemporaryFolder& folder, const std::string& name,
                        const std::string& database, Read read, const State& last) {
  Outcome outcome;
  const std::string bytes = folder.Contents().at(name);
  for (std::size_t offset = 0; offset < bytes.size(); ++offset) {
    if (!IsTried(offset)) {
      continue;
    }
    ++outcome.tried;
    const std::string where =
        name + ", byte " + std::to_string(offset) + ", mask " + std::to_string(MaskAt(offset));
    const Damage damage(folder / name, offset, bytes[offset], MaskAt(offset));
    const auto contents = folder.Contents();
    const absl::StatusOr<State> state = read(folder);
    if (folder.Contents() != contents) {
      ADD_FAILURE() << where << ": reading has changed a file";
      return outcome;
    }
    if (!state.ok()) {
      ++outcome.refused;
      EXPECT_NE(std::string(state.status().message()).find(database), std::string::npos)
          << where << ": " << state.status();
      EXPECT_TRUE(absl::IsDataLoss(state.status()))
          << where << " is not told from another program's file: " << state.status();
    } else if (*state == last) {
      ++outcome.same;
    } else {
      ADD_FAILURE() << where << ": read as something else";
      return outcome;
    }
  }
  return outcome;
}

// The first file says whose log it is, the second one has it.
TEST(DamageTest, NoByteOfTheLogCanChangeWhatIsRead) {
  const TemporaryFolder folder;
  std::vector<raft::DurableState> states;
  {
    Random random(1);
    auto store = NodeStore::Open(folder.path(), "", kTestIdentity);
    ASSERT_TRUE(store.ok()) << store.status();
    const std::vector<raft::Write> writes = {MakeWrite(1, random),
                                             MakeWrite(2, random),
                                             MakeLargeWrite(3),
                                             {.id = {4}, .hard_state = raft::HardState{{4}, {1}}}};
    for (const raft::Write& write : writes) {
      ASSERT_TRUE(store->log().Save({&write, 1}).ok());
      TemporaryFolder copy;
      copy.Restore(folder.Contents());
      states.push_back(*ReadLog(copy));
    }
  }
  ASSERT_EQ(states.back().entries.size(), 5u);
  const Outcome database =
      DamageEveryByte<raft::DurableState>(folder, "log.db", "log.db", ReadLog, states.back());
  EXPECT_GT(database.refused, 100) << "headers, and the row of the identity";
  EXPECT_GT(database.same, database.tried / 10) << "unused parts of pages";
  const Outcome entries = DamageEveryByte<raft::DurableState>(folder, "log.db-entries", "log.db",
                                                              ReadLog, states.back());
  EXPECT_GT(entries.tried, 1000);
  EXPECT_EQ(entries.refused, entries.tried);
}

TEST(DamageTest, NoByteOfTheStateCanChangeWhatIsRead) {
  const TemporaryFolder folder;
  {
    auto store = NodeStore::Open(folder.path(), "", kTestIdentity);
    ASSERT_TRUE(store.ok()) << store.status();
    ASSERT_TRUE(store->state().Apply(DeltaOf(MakeImage())).ok());
  }
  const auto state = ReadState(folder);
  ASSERT_TRUE(state.ok()) << state.status();
  ASSERT_EQ(*state, MakeImage());
  const Outcome database =
      DamageEveryByte<kv::Image>(folder, "state.db", "state.db", ReadState, *state);
  EXPECT_GT(database.refused, 1000) << "headers and rows";
  EXPECT_GT(database.same, database.tried / 10) << "unused parts of pages";
}

// No checksum covers the ID of the summary's row, by which each checkpoint finds it.
TEST(DamageTest, ASummaryWithAWrongIdIsNeitherUpdatedNorRead) {
  const TemporaryFolder folder;
  {
    auto store = NodeStore::Open(folder.path(), "", kTestIdentity);
    ASSERT_TRUE(store.ok()) << store.status();
    const auto other = Connection::Open(folder / "state.db", "", Connection::Mode::kExisting);
    ASSERT_TRUE(other.ok()) << other.status();
    ASSERT_EQ((*other)->Execute("UPDATE summary SET one = 33"), absl::OkStatus());
    EXPECT_TRUE(absl::IsDataLoss(store->state().Apply(DeltaOf(MakeImage()))));
  }
  EXPECT_TRUE(absl::IsDataLoss(ReadState(folder).status()));
}

// A header can also say that a file may not be written: SQLite reads it, and refuses later.
TEST(DamageTest, WhoeverStartsOnAHeaderWithAWrongBitCanWrite) {
  const TemporaryFolder folder;
  Random random(1);
  const raft::Write write = MakeWrite(1, random);
  {
    auto store = NodeStore::Open(folder.path(), "", kTestIdentity);
    ASSERT_TRUE(store.ok()) << store.status();
    ASSERT_TRUE(store->log().Save({&write, 1}).ok());
  }
  const auto contents = folder.Contents();
  constexpr std::size_t kHeaderBytes = 100;
  for (const std::string name : {"log.db", "state.db"}) {
    for (std::size_t bit = 0; bit < kHeaderBytes * 8; ++bit) {
      auto damaged = contents;
      damaged[name][bit / 8] = static_cast<char>(damaged[name][bit / 8] ^ 1 << bit % 8);
      folder.Restore(damaged);
      auto store = NodeStore::Open(folder.path(), "", kTestIdentity);
      const std::string where = name + ", bit " + std::to_string(bit);
      if (!store.ok()) {
        EXPECT_TRUE(absl::IsDataLoss(store.status())) << where << ": " << store.status();
        continue;
      }
      EXPECT_EQ(store->log().Save({&write, 1}), absl::OkStatus()) << where;
      EXPECT_EQ(store->state().Apply(DeltaOf(MakeImage())), absl::OkStatus()) << where;
    }
  }
}

TEST(DamageTest, TwoEmptiedDatabasesAreNoFirstStart) {
  const TemporaryFolder folder;
  ASSERT_TRUE(NodeStore::Open(folder.path(), "", kTestIdentity).ok());
  auto contents = folder.Contents();
  contents["log.db"].clear();
  contents["state.db"].clear();
  folder.Restore(contents);
  EXPECT_TRUE(absl::IsDataLoss(NodeStore::Open(folder.path(), "", kTestIdentity).status()));
  EXPECT_EQ(folder.Contents(), contents);
}

}  // namespace
}  // namespace lockstep::storage
