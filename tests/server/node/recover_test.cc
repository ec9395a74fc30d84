// Tests disaster recovery on real files, including concurrent access by a node.

#include "server/node/datadir/recover.h"

#include <gtest/gtest.h>
#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <optional>
#include <set>
#include <stdexcept>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/match.h"
#include "absl/strings/str_split.h"
#include "core/kv/machine/machine.h"
#include "server/node/base/settings.h"
#include "server/node/datadir/join_record.h"
#include "server/node/datadir/member_file.h"
#include "server/shell/os/system_host.h"
#include "storage/node_store.h"
#include "tests/storage/temporary_folder.h"
#include "tests/support/process.h"

namespace lockstep::server {
namespace {

namespace fs = std::filesystem;

constexpr NodeId kNode{1};
constexpr char kAddresses[] = "1=127.0.0.1:17501,127.0.0.1:17502";

class RecoverTest : public testing::Test {
 protected:
  // Creates the data directory of a killed node of the cluster "old": 1 MB of log entries, and a state.db with a WAL.
  RecoverTest() {
    fs::create_directory(data_);
    const storage::TemporaryFolder live;
    kv::Machine machine;
    for (std::uint64_t index = 1; index <= 2; ++index) {
      auto store = storage::NodeStore::Open(live.path(), "", {ClusterIdFromName("old"), kNode},
                                            {.incarnation = {5}, .membership = {}});
      EXPECT_TRUE(store.ok()) << store.status();
      const raft::Write write = {.id = {1},
                                 .hard_state = raft::HardState{{1}, kNode},
                                 .reset_to = {},
                                 .entries = {{.index = {index},
                                              .term = {1},
                                              .time = {index},
                                              .kind = raft::EntryKind::kCommand,
                                              .payload = Bytes(std::string(500'000, 'x'))}},
                                 .compact_to = {}};
      EXPECT_TRUE(store->log().Save({&write, 1}).ok());
      machine.Apply(write.entries.front());
      const kv::Delta applied{.summary = machine.ToImage().summary};
      EXPECT_TRUE(store->state().Apply(applied).ok());
      if (index == 2) {
        fs::copy(live.path(), data_);
      }
    }
    EXPECT_GT(fs::file_size(data_ / "log.db-entries"), 1'000'000U);
    EXPECT_GT(fs::file_size(data_ / "state.db-wal"), 0U);
    raft::Membership members;
    members.members[kNode] = {
        .voter = true, .peer_address = "127.0.0.1:17501", .client_address = "127.0.0.1:17502"};
    members.next_id = kNode.Next();
    std::ofstream(data_ / "members")
        << ToText(MemberFile{ClusterIdFromName("old"), kNode, members});
  }

  RecoverOptions Options() const {
    return {.data_dir = data_,
            .cluster_name = "old",
            .new_cluster_name = "new",
            .node = {},
            .peer_address = "127.0.0.1:17501",
            .client_address = "127.0.0.1:17502"};
  }

  static absl::Status PlanStatus(const RecoverOptions& options) {
    return PlanRecovery(SystemFileSystem(), options).status();
  }

  // Starts lockstepd, as a supervisor would. Returns its stderr if it exits with code 3, or else "".
  std::string Start(const std::string& cluster) const {
    const e2e::Result result = e2e::RunToEnd(
        {e2e::Program("lockstepd"), "--cluster-name", cluster, "--node-id", "1", "--data-dir",
         data_.string(), "--listen-metrics", "off", "--repair=off", "--peer", kAddresses},
        "", std::chrono::seconds(20));
    return result.exit_code == 3 ? result.err : "";
  }

  const storage::TemporaryFolder directory_;
  const fs::path data_ = fs::path(directory_.path()) / "data";
};

TEST_F(RecoverTest, NoNodeStartsDuringRecovery) {
  RecoverOptions options = Options();
  std::vector<std::string> steps;
  options.progress = [&](const std::string& current_step) {
    steps.push_back(current_step);
    if (steps.size() == 1) {
      return;  // nothing is locked yet, and nothing changed
    }
    for (const char* cluster : {"old", "new"}) {
      EXPECT_NE(Start(cluster), "")
          << "started as one of '" << cluster << "' before: " << current_step;
    }
  };
  const auto copy = Recover(SystemHost(), options);
  ASSERT_TRUE(copy.ok()) << copy.status();
  EXPECT_EQ(steps.size(), 5u);
  const auto store =
      storage::NodeStore::Open(data_.string(), "", {ClusterIdFromName("new"), kNode});
  EXPECT_TRUE(store.ok()) << store.status();
  const auto old = storage::LockNodeFiles(copy->string(), "", {ClusterIdFromName("old"), kNode});
  ASSERT_TRUE(old.ok()) << "the copy is intact: " << old.status();
  EXPECT_EQ(old->stored.log.entries.size(), 2u);
}

TEST_F(RecoverTest, TheNextRunRemovesTheCopyOfAnInterruptedOne) {
  const fs::path earlier = data_ / "before-recovery-20200101T000000.000Z";
  fs::create_directory(earlier);
  for (const char* step : {"writing the new files", "moving them into place"}) {
    RecoverOptions options = Options();
    options.progress = [step](const std::string& current_step) {
      if (current_step == step) {
        throw std::runtime_error("interrupted");
      }
    };
    EXPECT_THROW(Recover(SystemHost(), options).IgnoreError(), std::runtime_error);
  }
  const auto copy = Recover(SystemHost(), Options());
  ASSERT_TRUE(copy.ok()) << copy.status();
  std::set<fs::path> directories;
  for (const auto& each : fs::directory_iterator(data_)) {
    if (each.is_directory()) {
      directories.insert(each.path());
    }
  }
  EXPECT_EQ(directories, (std::set<fs::path>{earlier, *copy}))
      << "the copy of a completed recovery stays";
  const auto old = storage::LockNodeFiles(copy->string(), "", {ClusterIdFromName("old"), kNode});
  ASSERT_TRUE(old.ok()) << old.status();
  EXPECT_EQ(old->stored.log.entries.size(), 2u);
}

TEST_F(RecoverTest, FailsIfTheJoinRecordCannotBeRead) {
  fs::create_symlink(kJoinRecordName, data_ / kJoinRecordName);  // ELOOP
  EXPECT_TRUE(
      absl::StrContains(PlanStatus(Options()).message(), (data_ / kJoinRecordName).string()));
}

TEST_F(RecoverTest, FailsWhileANodeIsRunning) {
  const auto store =
      storage::NodeStore::Open(data_.string(), "", {ClusterIdFromName("old"), kNode});
  ASSERT_TRUE(store.ok());
  EXPECT_TRUE(absl::IsUnavailable(PlanStatus(Options())));
  EXPECT_TRUE(absl::IsUnavailable(Recover(SystemHost(), Options()).status()));
}

// Root may run the recovery for a service that runs as another user.
TEST_F(RecoverTest, PreservesOwnerAndMode) {
  if (geteuid() != 0) {
    GTEST_SKIP() << "only root can change a file's owner";
  }
  constexpr uid_t kUser = 65534;
  const std::string join = ToText(JoinRecord{.cluster = ClusterIdFromName("old"),
                                             .incarnation = {5},
                                             .repairs = {},
                                             .aside = {},
                                             .corruption = {},
                                             .node = kNode,
                                             .files_made = true});
  std::ofstream(data_ / kJoinRecordName) << join;
  ASSERT_EQ(chown(data_.c_str(), kUser, kUser), 0);
  ASSERT_EQ(chmod(data_.c_str(), 0750), 0);
  for (const auto& each : fs::directory_iterator(data_)) {
    ASSERT_EQ(chown(each.path().c_str(), kUser, kUser), 0);
    ASSERT_EQ(chmod(each.path().c_str(), 0640), 0);
  }
  ASSERT_TRUE(Recover(SystemHost(), Options()).ok());
  int seen = 0;
  for (const auto& each : fs::recursive_directory_iterator(data_)) {
    struct stat found = {};
    ASSERT_EQ(stat(each.path().c_str(), &found), 0);
    EXPECT_EQ(found.st_uid, kUser) << each.path();
    EXPECT_EQ(found.st_gid, kUser) << each.path();
    EXPECT_EQ(found.st_mode & 0777, each.is_directory() ? 0750u : 0640u) << each.path();
    ++seen;
  }
  EXPECT_EQ(seen, 4 + 1 + 6) << "the new files, the copy's directory, and the files in "
                                "it, including a WAL";
}

TEST_F(RecoverTest, RewritesTheJoinRecord) {
  std::ofstream(data_ / kJoinRecordName) << "damaged";
  const auto plan = PlanRecovery(SystemFileSystem(), Options());
  ASSERT_TRUE(plan.ok()) << plan.status();
  EXPECT_TRUE(plan->had_joined);
  ASSERT_TRUE(Recover(SystemHost(), Options()).ok());
  std::ifstream file(data_ / kJoinRecordName);
  const std::string text((std::istreambuf_iterator<char>(file)), std::istreambuf_iterator<char>());
  const std::optional<JoinRecord> record = ParseJoinRecord(text);
  ASSERT_TRUE(record.has_value());
  EXPECT_EQ(record->cluster, ClusterIdFromName("new"));
  EXPECT_EQ(record->node, kNode);
  EXPECT_TRUE(record->files_made);
}

TEST_F(RecoverTest, RepeatedRecoveryReportsCompletion) {
  ASSERT_TRUE(Recover(SystemHost(), Options()).ok());
  EXPECT_TRUE(absl::StrContains(PlanStatus(Options()).message(), "already recovered"));
  RecoverOptions again = Options();
  again.node = kNode;
  again.cluster_name = "new";
  again.new_cluster_name = "newer";
  EXPECT_TRUE(Recover(SystemHost(), again).ok());
}

TEST_F(RecoverTest, AnUnfinishedRepairDoesNotHideTheOldFiles) {
  const JoinRecord record = {.cluster = ClusterIdFromName("old"),
                             .incarnation = {6},
                             .repairs = kNode,
                             .aside = "damaged-1",
                             .corruption = "a flipped bit",
                             .node = {4},
                             .files_made = true};
  const auto shell = [this](const std::string& script) {
    return e2e::RunToEnd({"/bin/sh", "-c", "cd \"$0\" && " + script, data_.string()}, "",
                         std::chrono::seconds(20))
        .exit_code;
  };
  ASSERT_EQ(shell("mkdir damaged-1 && mv *.db* damaged-1"), 0);
  ASSERT_TRUE(storage::NodeStore::Open(data_.string(), "", {record.cluster, record.node},
                                       {.incarnation = record.incarnation, .membership = {}})
                  .ok());
  std::ofstream(data_ / kJoinRecordName) << ToText(record);

  const absl::Status refusal = Recover(SystemHost(), Options()).status();
  const std::vector<std::string> quoted = absl::StrSplit(refusal.message(), '\'');
  ASSERT_GT(quoted.size(), 2U) << refusal;
  ASSERT_NE(refusal.message().find("--node-id 1."), std::string::npos) << refusal;
  ASSERT_EQ(shell(quoted[1]), 0);
  RecoverOptions options = Options();
  options.node = kNode;
  const auto plan = PlanRecovery(SystemFileSystem(), options);
  ASSERT_TRUE(plan.ok()) << plan.status();
  EXPECT_EQ(plan->last.index, Index{2});
}

TEST_F(RecoverTest, ChecksClusterNamesAgainstTheDataDirectory) {
  RecoverOptions options = Options();
  options.cluster_name = "wrong";
  EXPECT_TRUE(absl::StrContains(PlanStatus(options).message(), "'wrong'"));
  options.cluster_name = "";
  EXPECT_TRUE(PlanRecovery(SystemFileSystem(), options).ok());
  options.new_cluster_name = "old";
  EXPECT_TRUE(absl::IsFailedPrecondition(PlanStatus(options)));
}

}  // namespace
}  // namespace lockstep::server
