#include "storage/state/state_store.h"

#include <gtest/gtest.h>
#include <rapidcheck.h>
#include <rapidcheck/gtest.h>

#include <atomic>
#include <optional>
#include <thread>
#include <vector>

#include "core/kv/format/tables.h"
#include "core/kv/format/tombstones.h"
#include "core/kv/machine/machine.h"
#include "core/random.h"
#include "storage/sqlite/sqlite.h"
#include "storage/state/merged_delta.h"
#include "tests/storage/models.h"
#include "tests/storage/temporary_folder.h"

namespace lockstep::storage {
namespace {

// A state.db in a folder of its own, opened and opened again.
class StateFile {
 public:
  StateFile() { Reopen(); }

  // What the file held, found by the opening.
  kv::Image Reopen() {
    store_.reset();
    auto store = StateStore::Open(folder_ / "state.db", "", kTestIdentity);
    Check(store.status());
    kv::Image image;
    if (store->is_new()) {
      Check(store->Create({}));
    } else {
      auto loaded = store->Load();
      Check(loaded.status());
      image = *std::move(loaded);
    }
    Check(store->StartWriting());
    store_ = *std::move(store);
    return image;
  }

  // Does to the file what only a broken disk does. To be opened again.
  void Damage(const std::string& sql) {
    store_.reset();
    auto connection = Connection::Open(folder_ / "state.db", "", Connection::Mode::kExisting);
    Check(connection.status());
    Check((*connection)->Execute(sql));
  }

  void Apply(const kv::Delta& delta) { Check(store_->Apply(delta)); }
  void Install(const kv::Image& image) {
    for (const raft::SnapshotPart& part : SplitIntoParts(image, 1000)) {
      const auto outcome = store_->StorePart(part);
      Check(outcome.status());
      EXPECT_EQ(outcome->rejected, "");
    }
  }
  // Of a new view.
  kv::Image ReadImage(std::uint64_t part_bytes = 1 << 20) {
    auto image = ReadView(&*store_, ++views_, part_bytes);
    Check(image.status());
    return *std::move(image);
  }

  StateStore& store() { return *store_; }
  std::uintmax_t wal_bytes() const { return folder_.SizeOf("state.db-wal"); }

 private:
  static void Check(const absl::Status& status) {
    if (!status.ok()) {
      throw std::runtime_error(status.ToString());
    }
  }

  TemporaryFolder folder_;
  std::optional<StateStore> store_;
  std::uint64_t views_ = 0;
};

kv::Row MakeRow(std::uint64_t id, const std::string& content = "content") { return {id, content}; }

RC_GTEST_PROP(StateStoreTest, HoldsWhatPlainMapsWouldAcrossReopenings,
              (std::uint64_t seed, const std::vector<std::uint8_t>& steps)) {
  Random random(seed);
  StateModel model;
  StateFile file;
  for (const std::uint8_t step : steps) {
    if (step % 8 == 0) {
      const kv::Image image = model.DrawImage(random);
      model.Install(image);
      file.Install(image);
    } else {
      const kv::Delta delta = model.DrawDelta(random);
      model.Apply(delta);
      file.Apply(delta);
    }
    if (step % 16 == 1) {
      RC_ASSERT(file.ReadImage(step) == model.image());
    }
    if (step >= 200) {
      RC_ASSERT(file.Reopen() == model.image());
    }
  }
  RC_ASSERT(file.ReadImage() == model.image());
  RC_ASSERT(file.Reopen() == model.image());
}

TEST(StateStoreTest, AnInstalledSnapshotDoesNotDependOnTheWriteAheadLog) {
  Random random(1);
  StateFile file;
  file.Install(StateModel().DrawImage(random));
  EXPECT_EQ(file.wal_bytes(), 0U);
}

TEST(StateStoreTest, ARowThatIsRemovedButNotStoredIsAnErrorAndEndsTheStore) {
  StateFile file;
  kv::Delta delta;
  delta.summary.applied_index = {1};
  delta.removed = {2};
  const absl::Status status = file.store().Apply(delta);
  EXPECT_EQ(status.code(), absl::StatusCode::kDataLoss);
  EXPECT_NE(std::string(status.message()).find("state.db: table index_a"), std::string::npos)
      << status;
  EXPECT_FALSE(file.store().Apply({}).ok()) << "it goes on after an error";
  EXPECT_EQ(file.Reopen(), kv::Image()) << "half of the delta was stored";
}

TEST(StateStoreTest, ARowThatIsAddedTwiceIsAnErrorAndEndsTheStore) {
  StateFile file;
  kv::Delta delta;
  delta.summary = {.applied_index = {1}, .applied_term = {}, .time = {}, .revision = {2}};
  delta.added = {MakeRow(2)};
  file.Apply(delta);
  EXPECT_FALSE(file.store().Apply(delta).ok());
  EXPECT_FALSE(file.store().Apply({}).ok()) << "it goes on after an error";
  EXPECT_EQ(file.Reopen().rows, delta.added);
}

TEST(StateStoreTest, ARowThatIsChangedButNotStoredIsAnErrorAndEndsTheStore) {
  StateFile file;
  kv::Delta delta;
  delta.summary.applied_index = {1};
  delta.changed = {MakeRow(2)};
  EXPECT_TRUE(absl::IsDataLoss(file.store().Apply(delta)));
  EXPECT_FALSE(file.store().Apply({}).ok()) << "it goes on after an error";
  EXPECT_EQ(file.Reopen(), kv::Image());
}

// A follower gets one moment's state, however long it is read and whatever is written meanwhile.
TEST(StateStoreTest, ReadsOneMomentWhileAnotherThreadWrites) {
  StateFile file;
  std::atomic<bool> stop = false;
  std::uint64_t reads = 0;
  std::uint64_t mixed = 0;
  std::uint64_t backwards = 0;
  std::thread reader([&] {
    Revision last;
    while (!stop) {
      const kv::Image image = file.ReadImage();
      ++reads;
      // Every state written has as many rows as its revision says, all of that revision.
      mixed += image.rows.size() != image.summary.revision.value - 1 ? 1 : 0;
      for (const kv::Row& row : image.rows) {
        mixed += row.id >> 16 != image.summary.revision.value ? 1 : 0;
      }
      backwards += image.summary.revision < last ? 1 : 0;
      last = image.summary.revision;
    }
  });
  std::vector<std::uint64_t> stored;
  for (std::uint64_t revision = 2; revision < 150; ++revision) {
    kv::Delta delta;
    delta.summary.applied_index = {revision};
    delta.summary.revision = {revision};
    delta.membership = SomeMembership();
    delta.removed = stored;
    stored.clear();
    for (std::uint64_t row = 0; row < revision - 1; ++row) {
      delta.added.push_back(MakeRow(revision << 16 | row));
      stored.push_back(delta.added.back().id);
    }
    file.Apply(delta);
  }
  stop = true;
  reader.join();
  EXPECT_GT(reads, 1u);
  EXPECT_EQ(mixed, 0u);
  EXPECT_EQ(backwards, 0u);
}

// A follower's snapshot stays one of the same moment, however many checkpoints and installations
// come in between, and costs nobody anything once it is closed.
TEST(StateStoreTest, AViewStaysWhatItWasWhileWritesGoOn) {
  Random random(1);
  StateModel model;
  StateFile file;
  const auto write = [&] {
    const kv::Delta delta = model.DrawDelta(random);
    model.Apply(delta);
    file.Apply(delta);
  };
  for (int i = 0; i < 10; ++i) {
    write();
  }
  const kv::Image seen = model.image();
  for (std::uint64_t bytes = 1; bytes < 2000; bytes *= 3) {
    EXPECT_EQ(*ReadView(&file.store(), 7, bytes), seen);
    write();
    const kv::Image image = model.DrawImage(random);
    model.Install(image);
    file.Install(image);
  }
  EXPECT_EQ(*ReadView(&file.store(), 8, 100), model.image()) << "another one is of now";
  ASSERT_TRUE(file.store().CloseView().ok());
  kv::Delta delta{.summary = model.image().summary, .membership = model.image().membership};
  const auto grow = [&] {
    for (int i = 0; i < 3000; ++i) {
      ++delta.summary.applied_index.value;
      file.Apply(delta);
    }
    return file.store().size_bytes();
  };
  grow();
  const std::uint64_t before = file.store().size_bytes();
  EXPECT_LE(grow(), before) << "the write-ahead log is not begun anew";
}

// The room of what was removed is used again, but not while a view can still see it.
TEST(StateStoreTest, AViewKeepsTheRoomOfWhatItSees) {
  StateFile file;
  kv::Delta delta;
  for (std::uint64_t id = 1; id <= 20; ++id) {
    delta.added.push_back(MakeRow(id << 16, std::string(30'000, 'a')));
  }
  ++delta.summary.applied_index.value;
  delta.summary.revision = {1'000};
  delta.membership = SomeMembership();
  file.Apply(delta);
  const auto overwrite = [&](char byte) {
    kv::Delta next{.summary = delta.summary, .membership = delta.membership};
    ++next.summary.applied_index.value;
    for (const kv::Row& row : delta.added) {
      next.removed.push_back(row.id);
      next.added.push_back(MakeRow(row.id + (std::uint64_t{20} << 16), std::string(30'000, byte)));
    }
    file.Apply(next);
    delta = next;
  };
  const kv::Image seen = *ReadView(&file.store(), 7, 1'000'000);
  for (char byte = 'b'; byte < 'j'; ++byte) {
    overwrite(byte);
  }
  EXPECT_EQ(*ReadView(&file.store(), 7, 1'000'000), seen);
  const std::uint64_t pinned = file.store().size_bytes();
  ASSERT_TRUE(file.store().CloseView().ok());
  overwrite('j');
  EXPECT_LT(file.store().size_bytes(), pinned / 2) << "the write-ahead log is given back";
  for (char byte = 'k'; byte < 's'; ++byte) {
    overwrite(byte);
  }
  const std::uint64_t before = file.store().size_bytes();
  for (char byte = 's'; byte <= 'z'; ++byte) {
    overwrite(byte);
  }
  EXPECT_EQ(file.store().size_bytes(), before);
}

// ---- Parts of a snapshot that is received

kv::Image SomeImage(std::uint64_t seed) {
  Random random(seed);
  kv::Image image;
  while (image.rows.size() < 6) {
    image = StateModel::DrawImage(random);
  }
  return image;
}

std::string Rejected(StateFile& file, const raft::SnapshotPart& part) {
  const auto outcome = file.store().StorePart(part);
  EXPECT_TRUE(outcome.ok()) << outcome.status();
  return outcome.ok() ? outcome->rejected : "";
}

TEST(StateStoreTest, StoresPackedTombstonesAsTheirRows) {
  // The rows of this revision carry into the IDs of the next.
  std::vector<kv::Row> rows;
  std::vector<kv::Delta> deltas(4);
  for (std::uint32_t i = 0; i < 3000; ++i) {
    const std::string key(1 + i % 200, 'k');
    kv::KeyRowView tombstone;
    tombstone.id = {{5}, kv::kRowSubMax - 1500 + i};
    tombstone.key = key;
    deltas[i / 1000].added.push_back(rows.emplace_back(kv::ToRow(tombstone)));
  }
  kv::PackTombstones(deltas[1]);
  ASSERT_TRUE(deltas[1].added.empty());
  deltas[3].removed = {rows[999].id, rows[1000].id};
  rows.erase(rows.begin() + 999, rows.begin() + 1001);
  StateFile file;
  file.Apply(Join(deltas));
  EXPECT_EQ(file.Reopen().rows, rows);
}

TEST(ReceivedPartsTest, LeaveTheDataToBeLoadedAgainIfTheyAreRejected) {
  StateFile file;
  const kv::Image before = SomeImage(1);
  file.Install(before);
  kv::Image wrong = SomeImage(2);
  ++wrong.summary.digest;
  for (const raft::SnapshotPart& part : SplitIntoParts(wrong, 1)) {
    const PartOutcome outcome = file.store().StorePart(part).value();
    EXPECT_EQ(outcome.rejected.empty(), part.next != 0);
    EXPECT_EQ(outcome.index_bytes != 0, part.next != 0);
  }
  EXPECT_EQ(file.store().ReloadMachine().value()->summary(), before.summary);
}

TEST(ReceivedPartsTest, AreKeptBesideTheDataAcrossRestartsUntilTheLastMakesThemTheData) {
  StateFile file;
  const kv::Image before = SomeImage(1);
  file.Install(before);
  const kv::Image image = SomeImage(2);
  const std::vector<raft::SnapshotPart> parts = SplitIntoParts(image, 1);
  ASSERT_GE(parts.size(), 3u);
  for (const raft::SnapshotPart& part : parts) {
    EXPECT_EQ(file.Reopen(), before);
    const auto outcome = file.store().StorePart(part);
    ASSERT_TRUE(outcome.ok()) << outcome.status();
    EXPECT_EQ(outcome->rejected, "");
    if (part.next != 0) {
      EXPECT_EQ(outcome->installed, nullptr);
      EXPECT_EQ(file.store().received(), (raft::ReceivedParts{part.last_included, part.next}));
      EXPECT_EQ(file.ReadImage(), before) << "what is not complete is seen";
    } else {
      ASSERT_NE(outcome->installed, nullptr);
      EXPECT_EQ(outcome->installed->summary(), image.summary);
    }
  }
  EXPECT_EQ(file.store().received(), raft::ReceivedParts());
  EXPECT_EQ(file.ReadImage(), image);
  EXPECT_EQ(file.Reopen(), image);
}

TEST(ReceivedPartsTest, AFirstPartBeginsAnewAndAnyOtherMustFollow) {
  StateFile file;
  const std::vector<raft::SnapshotPart> old = SplitIntoParts(SomeImage(1), 1);
  const kv::Image image = SomeImage(2);
  const std::vector<raft::SnapshotPart> parts = SplitIntoParts(image, 2);
  EXPECT_NE(Rejected(file, old[1]), "") << "there is no first part";
  EXPECT_EQ(Rejected(file, old[0]), "");
  EXPECT_EQ(Rejected(file, old[1]), "");
  EXPECT_NE(Rejected(file, old[1]), "") << "it is here already";
  EXPECT_NE(Rejected(file, parts[1]), "") << "it is of another snapshot";
  EXPECT_EQ(file.store().received().next, old[1].next) << "a rejected part changes nothing";
  for (const raft::SnapshotPart& part : parts) {
    EXPECT_EQ(Rejected(file, part), "");
  }
  EXPECT_EQ(file.Reopen(), image) << "rows of the other one are left";
}

TEST(ReceivedPartsTest, ThatAreForgottenLeaveTheDataAndTheirRoom) {
  StateFile file;
  const kv::Image image = SomeImage(1);
  file.Install(image);
  const std::vector<raft::SnapshotPart> parts = SplitIntoParts(SomeImage(2), 1);
  EXPECT_EQ(Rejected(file, parts[0]), "");
  ASSERT_TRUE(file.store().ForgetParts().ok());
  EXPECT_EQ(file.store().received(), raft::ReceivedParts());
  EXPECT_NE(Rejected(file, parts[1]), "");
  EXPECT_EQ(file.Reopen(), image);
  EXPECT_EQ(file.store().received(), raft::ReceivedParts());
}

TEST(ReceivedPartsTest, ThatAreDamagedEndTheStoreOnlyOnce) {
  StateFile file;
  const kv::Image before = SomeImage(1);
  file.Install(before);
  const kv::Image image = SomeImage(2);
  const std::vector<raft::SnapshotPart> parts = SplitIntoParts(image, 1);
  for (std::size_t i = 0; i + 1 < parts.size(); ++i) {
    EXPECT_EQ(Rejected(file, parts[i]), "");
  }
  file.Damage("DELETE FROM index_a");  // the data has gone to the tables "b"
  EXPECT_EQ(file.Reopen(), before);
  EXPECT_TRUE(absl::IsDataLoss(file.store().StorePart(parts.back()).status()));
  EXPECT_FALSE(file.store().ForgetParts().ok()) << "an error ends it";
  EXPECT_EQ(file.Reopen(), before);
  EXPECT_EQ(file.store().received(), raft::ReceivedParts());
  file.Install(image);
  EXPECT_EQ(file.Reopen(), image);
}

// Whatever a leader sends: the data stays.
TEST(ReceivedPartsTest, ThatDoNotFitTogetherAreRejected) {
  const kv::Image before = SomeImage(1);
  const kv::Image image = SomeImage(2);
  const std::vector<raft::SnapshotPart> parts = SplitIntoParts(image, 1);
  // All but one of the rows, and all of them with another digest.
  for (const bool short_part : {true, false}) {
    StateFile file;
    file.Install(before);
    kv::Image wrong = image;
    if (short_part) {
      wrong.rows.pop_back();
    } else {
      wrong.summary.digest += 1;
    }
    std::string rejected;
    for (const raft::SnapshotPart& part : SplitIntoParts(wrong, 1)) {
      ASSERT_EQ(rejected, "");
      rejected = Rejected(file, part);
    }
    EXPECT_NE(rejected, "");
    EXPECT_EQ(file.ReadImage(), before);
    EXPECT_EQ(file.Reopen(), before);
  }
  StateFile file;
  raft::SnapshotPart damaged = parts[0];
  damaged.data = Bytes(std::string(damaged.data.view()) + "x");
  EXPECT_NE(Rejected(file, damaged), "");
  raft::SnapshotPart moved = parts[1];
  moved.offset = 0;
  EXPECT_EQ(Rejected(file, moved), "") << "it could be a first part";
  moved.next += 1;
  EXPECT_NE(Rejected(file, moved), "") << "its rows end before the next part begins";
}

// Design §4: a checkpoint writes what changed, not everything.
TEST(StateStoreTest, ACheckpointCostsWhatChangedWhateverIsStored) {
  StateFile file;
  kv::Image image;
  image.summary.applied_index = {1};
  image.summary.revision = {20'000};
  for (std::uint64_t revision = 2; revision <= 20'000; ++revision) {
    image.rows.push_back(MakeRow(revision << 16, "key" + std::to_string(revision) + " value"));
  }
  file.Apply(DeltaOf(image));
  const kv::Image stored = file.Reopen();
  EXPECT_EQ(stored, image);
  const std::uint64_t before = file.store().size_bytes();
  ASSERT_GT(before, 500'000u);

  kv::Delta delta;
  delta.summary = image.summary;
  delta.summary.applied_index = {2};
  delta.summary.revision = {20'001};
  delta.added = {MakeRow(20'001 << 16, "one more")};
  file.Apply(delta);
  EXPECT_LE(file.store().size_bytes() - before, 32u + 3 * 4120) << "at most three pages";
}

}  // namespace
}  // namespace lockstep::storage
