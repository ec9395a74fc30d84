// Tests the export of state.db as an etcd snapshot, and the restore of a data directory from such a snapshot.

#include "server/node/datadir/restore.h"

#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <optional>
#include <string>
#include <utility>

#include "server/node/base/settings.h"
#include "server/node/etcd_files/checksums.h"
#include "server/node/etcd_files/export.h"
#include "server/node/etcd_files/records.h"
#include "server/shell/os/system_host.h"
#include "sim/drills/bolt_files.h"
#include "storage/node_store.h"
#include "storage/recovery.h"
#include "tests/core/kv/log.h"
#include "tests/core/kv/parsed_image.h"
#include "tests/storage/temporary_folder.h"

namespace lockstep::server {
namespace {

namespace fs = std::filesystem;
using etcd_files::BigEndian;
using etcd_files::ToBytes;

constexpr storage::Identity kExportingNode = {{7}, {1}};

raft::Membership MembershipWithAddresses(const std::vector<NodeId>& nodes) {
  raft::Membership members = raft::MembershipOf(nodes);
  for (auto& [node, member] : members.members) {
    member.peer_address = "host" + std::to_string(node.value) + ":1";
  }
  return members;
}

kv::Transaction Put(const std::string& key, const std::string& value, LeaseId lease = {}) {
  return {.conditions = {},
          .then = {kv::Put{.key = key, .value = value, .lease = lease}},
          .otherwise = {}};
}
kv::Transaction Delete(const std::string& key) {
  return {.conditions = {}, .then = {kv::Delete{key}}, .otherwise = {}};
}

std::string PutRecord(const std::string& key, std::uint64_t revision, LeaseId lease = {}) {
  return etcd_files::ValueOf({.id = {{revision}, 0},
                              .key = key,
                              .create_revision = {revision},
                              .version = 1,
                              .lease = lease,
                              .value = "v"});
}

// Returns the row of the bucket "key" that creates `key` at `revision`.
std::pair<const std::string, std::string> PutRow(const std::string& key, std::uint64_t revision,
                                                 LeaseId lease = {}) {
  return {ToBytes({.revision = revision}), PutRecord(key, revision, lease)};
}

class RestoreTest : public testing::Test {
 protected:
  RestoreTest() {
    options_.data_dir = directory_ / "new";
    options_.identity = {{8}, {1}};
    options_.keeps_history = true;
    options_.members = MembershipWithAddresses({{1}});
  }

  // Writes a snapshot file and returns its path.
  std::string Write(const bolt::Buckets& buckets) const { return Write(bolt::BytesOf(buckets)); }
  std::string Write(std::string bytes) const {
    Sha256 hash;
    hash.Add(bytes);
    std::string path = directory_ / "snapshot";
    std::ofstream(path, std::ios::binary) << bytes << hash.Finish();
    return path;
  }

  // Stores the machine's data in a state.db and exports it as a snapshot. Returns the snapshot's path.
  std::string Export(kv::Machine* machine) const {
    const std::string data_dir = directory_ / "old";
    fs::create_directory(data_dir);
    auto store = storage::NodeStore::Open(data_dir, "", kExportingNode);
    EXPECT_TRUE(store.ok()) << store.status();
    EXPECT_TRUE(store->state().Apply(machine->TakeDelta()).ok());
    auto state = storage::StateReader::Open(data_dir + "/state.db", "");
    EXPECT_TRUE(state.ok()) << state.status();
    // A concurrent write must not appear in the snapshot.
    machine->Apply({machine->applied_index().Next(),
                    {1},
                    machine->time(),
                    raft::EntryKind::kCommand,
                    Bytes(kv::EncodeCommand(kv::Transact{{}, 0, 0, Put("later", "x")}))});
    EXPECT_TRUE(store->state().Apply(machine->TakeDelta()).ok());

    std::string database;
    std::optional<std::uint64_t> announced;
    const auto append = [&](std::string_view bytes, std::uint64_t remaining) {
      database.append(bytes);
      EXPECT_EQ(database.size() + remaining, announced.value_or(database.size() + remaining));
      announced = database.size() + remaining;
      return absl::OkStatus();
    };
    EXPECT_TRUE(WriteEtcdDatabase(state->get(), append, absl::OkStatus).ok());
    EXPECT_EQ(announced, database.size());
    return Write(database);
  }

  kv::ParsedImage Restored(const fs::path& data_dir) const {
    auto files = storage::LockNodeFiles(data_dir.string(), "", options_.identity);
    EXPECT_TRUE(files.ok()) << files.status();
    return kv::ParseImage(files->stored.image);
  }

  auto Restore(const std::string& file) const {
    return RestoreFromEtcd(SystemHost(), file, options_);
  }
  absl::Status Failure(const std::string& file) const { return Restore(file).status(); }

  const storage::TemporaryFolder directory_;
  RestoreOptions options_;
};

// Returns a store with MVCC history, leases and a compaction.
kv::LoggedMachine MachineWithHistory() {
  kv::LoggedMachine log;
  log.SetRules(raft::kOldestServedVersion);
  log.Open();
  const LeaseId lease{77};
  log.Apply(kv::GrantLease{lease, Milliseconds(90'500)});
  log.Apply(kv::GrantLease{{5}, Seconds(60)});
  for (int i = 0; i < 40; ++i) {
    log.Transact(
        Put("k" + std::to_string(i % 7), std::string(static_cast<std::size_t>(i) * 100, 'v')));
  }
  log.Apply(kv::Compact{{20}});
  log.NoOp();
  log.Transact(Delete("k3"));
  log.Transact(Put("leased", "x", lease));
  log.Transact({.conditions = {},
                .then = {kv::Put{"a", "1"}, kv::Put{"a", "2"}, kv::Delete{"k1"}},
                .otherwise = {}});
  return log;
}

TEST_F(RestoreTest, RestoresAllData) {
  kv::LoggedMachine log = MachineWithHistory();
  const kv::ParsedImage old = kv::ParseImage(log.machine.ToImage());
  ASSERT_GT(old.keys.size(), 20U);

  const auto restored = Restore(Export(&log.machine));
  ASSERT_TRUE(restored.ok()) << restored.status();
  EXPECT_EQ(restored->revision, old.summary.revision);
  EXPECT_EQ(restored->compacted, Revision{20});
  EXPECT_EQ(restored->keys, 7U);  // k0 to k6 without k1 and k3, a, leased
  EXPECT_EQ(restored->leases, 2U);

  const kv::ParsedImage fresh = Restored(options_.data_dir);
  EXPECT_EQ(fresh.keys, old.keys);
  EXPECT_EQ(fresh.history, old.history);
  EXPECT_TRUE(fresh.sessions.empty());
  ASSERT_EQ(fresh.leases.size(), 2U);
  EXPECT_EQ(fresh.leases[0].lease, LeaseId{5});
  EXPECT_EQ(fresh.leases[0].time_to_live, Seconds(60));
  EXPECT_EQ(fresh.leases[1].lease, LeaseId{77});
  EXPECT_EQ(fresh.leases[1].time_to_live, Seconds(91));
  // Session IDs are log indexes, and must not be reused.
  EXPECT_GT(fresh.summary.applied_index.value,
            old.summary.applied_index.value + storage::kNumbersSkipped - 1);
}

TEST_F(RestoreTest, RestoresAnEmptyStore) {
  kv::LoggedMachine log;
  log.NoOp();
  const auto restored = Restore(Export(&log.machine));
  ASSERT_TRUE(restored.ok()) << restored.status();
  EXPECT_EQ(restored->revision, Revision{1});
  EXPECT_EQ(restored->keys, 0U);
}

// A cluster version without MVCC history keeps only current values, so a delete leaves no tombstone.
TEST_F(RestoreTest, RestoresTheRevisionWithoutHistory) {
  kv::LoggedMachine log;
  log.Transact(Put("a", "1"));
  log.Transact(Put("b", "1"));
  log.Transact(Delete("b"));
  const auto restored = Restore(Export(&log.machine));
  ASSERT_TRUE(restored.ok()) << restored.status();
  EXPECT_EQ(restored->revision, Revision{4});
  EXPECT_EQ(restored->compacted, Revision{4});
  EXPECT_EQ(restored->keys, 1U);
}

// Members are restored independently, so their state must depend only on the file and the options.
TEST_F(RestoreTest, MembersBeginWithTheSameState) {
  kv::LoggedMachine log = MachineWithHistory();
  const std::string file = Export(&log.machine);
  options_.members = MembershipWithAddresses({{1}, {2}});
  ASSERT_TRUE(Restore(file).ok());
  const kv::ParsedImage first = Restored(options_.data_dir);
  options_.data_dir = directory_ / "second";
  options_.identity.node = {2};
  ASSERT_TRUE(Restore(file).ok());
  const kv::ParsedImage second = Restored(options_.data_dir);
  EXPECT_EQ(first.summary, second.summary);
  EXPECT_EQ(first.membership, second.membership);

  // Another cluster restored from the same file starts at a different index.
  options_.data_dir = directory_ / "third";
  options_.identity.cluster = {9};
  ASSERT_TRUE(Restore(file).ok());
  EXPECT_NE(Restored(options_.data_dir).summary.applied_index, first.summary.applied_index);
}

TEST_F(RestoreTest, BumpsTheRevision) {
  kv::LoggedMachine log = MachineWithHistory();
  const std::string file = Export(&log.machine);
  options_.bump_revision = 1000;
  EXPECT_TRUE(absl::IsInvalidArgument(Failure(file)));
  options_.keeps_history = false;
  const auto restored = Restore(file);
  ASSERT_TRUE(restored.ok()) << restored.status();
  EXPECT_EQ(restored->revision, Revision{log.machine.revision().value - 1 + 1000});
  EXPECT_EQ(restored->compacted, restored->revision);
  EXPECT_EQ(restored->keys, 7U);
}

// etcd's tools bump the revision with a record that has no key.
TEST_F(RestoreTest, RecordWithoutAKeyOnlyBumpsTheRevision) {
  const auto restored =
      Restore(Write({{"key", {PutRow("a", 2), {ToBytes({.revision = 900}), ""}}},
                     {"meta", {{"scheduledCompactRev", ToBytes({.revision = 900})}}}}));
  ASSERT_TRUE(restored.ok()) << restored.status();
  EXPECT_EQ(restored->revision, Revision{900});
  EXPECT_EQ(restored->compacted, Revision{900});
  EXPECT_EQ(restored->keys, 1U);
}

TEST_F(RestoreTest, ALargeRevisionDoesNotCollideWithTheNext) {
  const auto restored = Restore(Write(
      {{"key", {{ToBytes({.revision = 2, .sub = 65536}), PutRecord("a", 2)}, PutRow("b", 3)}}}));
  ASSERT_TRUE(restored.ok()) << restored.status();
  EXPECT_EQ(restored->revision, Revision{3});
  EXPECT_EQ(restored->keys, 2U);
  EXPECT_EQ(Restored(options_.data_dir).membership.membership.rules, raft::kRulesKnown);
}

TEST_F(RestoreTest, KeepsAKeyWhoseLeaseIsMissing) {
  const auto restored =
      Restore(Write({{"key",
                      {PutRow("a", 2, {5}),
                       PutRow("b", 3, {6}),
                       PutRow("c", 4, {6}),
                       {ToBytes({.revision = 5, .is_delete = true}),
                        etcd_files::ValueOf({.id = {{5}, 0}, .key = "b", .create_revision = {}})}}},
                     {"lease", {{BigEndian(5), etcd_files::LeaseRecord({{5}, Seconds(9)})}}}}));
  ASSERT_TRUE(restored.ok()) << restored.status();
  const kv::ParsedImage image = Restored(options_.data_dir);
  ASSERT_EQ(image.keys.size(), 4U);
  EXPECT_EQ(image.keys[0].key_value.lease, LeaseId{5});
  EXPECT_EQ(image.keys[1].key_value.lease, LeaseId{6});  // old versions are unchanged
  EXPECT_EQ(image.keys[2].key_value.lease, LeaseId());
}

TEST_F(RestoreTest, RejectsInvalidSnapshots) {
  const std::string change = ToBytes({.revision = 2});
  const auto is_refused = [&](const bolt::Buckets& buckets, const std::string& why) {
    const absl::Status failure = Failure(Write(buckets));
    return std::string(failure.message()).find(why) != std::string::npos &&
           !fs::exists(options_.data_dir);
  };
  EXPECT_TRUE(is_refused({{"auth", {{"authEnabled", "\x01"}}}}, "without a user root"));
  EXPECT_TRUE(is_refused(
      {{"key", {{ToBytes({.revision = 2, .sub = std::uint64_t{1} << 32}), PutRecord("a", 2)}}}},
      "too many changes"));
  EXPECT_TRUE(is_refused({{"key", {{"x", PutRecord("a", 2)}}}}, "cannot be decoded"));
  EXPECT_TRUE(is_refused({{"key", {{change, "\xff"}}}}, "cannot be decoded"));
  EXPECT_TRUE(is_refused({{"key", {{change, PutRecord("a", 3)}}}}, "is inconsistent"));
  EXPECT_TRUE(is_refused({{"lease", {{BigEndian(5), ""}}}}, "a lease"));
  EXPECT_TRUE(is_refused({{"meta", {{"consistent_index", "x"}}}}, "index"));
  EXPECT_TRUE(is_refused({{"meta", {{"finishedCompactRev", "x"}}}}, "compacted"));
  EXPECT_TRUE(absl::IsNotFound(Failure(directory_ / "none")));
}

// The error shows only once all versions of a key are read. No node may then start with an empty store.
TEST_F(RestoreTest, DetectsInconsistentHistoryBeforeANodeStarts) {
  const absl::Status failure = Failure(Write({{"key", {PutRow("a", 2), PutRow("a", 3)}}}));
  EXPECT_TRUE(absl::IsDataLoss(failure)) << failure;
  EXPECT_TRUE(IsRestoreInterrupted(SystemFileSystem(), options_.data_dir).value());
  ASSERT_TRUE(Restore(Write({{"key", {PutRow("a", 2)}}})).ok());
  EXPECT_FALSE(IsRestoreInterrupted(SystemFileSystem(), options_.data_dir).value());
}

TEST_F(RestoreTest, NeverOverwritesADataDirectory) {
  const std::string file = Write({{"key", {PutRow("a", 2)}}});
  ASSERT_TRUE(Restore(file).ok());
  EXPECT_TRUE(absl::IsFailedPrecondition(Failure(file))) << Failure(file);
  EXPECT_EQ(Restored(options_.data_dir).keys.size(), 1U);

  // A restore that was interrupted between the two files starts over.
  fs::remove(options_.data_dir / "log.db");
  EXPECT_TRUE(absl::IsFailedPrecondition(Failure(file))) << Failure(file);
  fs::create_directory(options_.data_dir / "restored.new");
  EXPECT_TRUE(Restore(file).ok());
}

TEST_F(RestoreTest, BareDatabaseRequiresSkippingTheHashCheck) {
  const std::string path = directory_ / "db";
  std::ofstream(path, std::ios::binary) << bolt::BytesOf({{"key", {PutRow("a", 2)}}});
  EXPECT_TRUE(absl::IsFailedPrecondition(Failure(path))) << Failure(path);
  options_.checks_hash = false;
  EXPECT_TRUE(Restore(path).ok());
}

}  // namespace
}  // namespace lockstep::server
