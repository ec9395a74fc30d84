// What a node that joins keeps, so that a crash at any moment changes nothing. That it then becomes
// a member is for tests/e2e/cluster/membership_test.py to show.

#include "server/node/membership/join.h"

#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <iterator>
#include <memory>
#include <sstream>
#include <string>

#include "server/node/datadir/directory.h"
#include "server/node/datadir/join_record.h"
#include "server/node/datadir/member_directory.h"
#include "server/node/datadir/member_file.h"
#include "server/node/datadir/node_files.h"
#include "server/node/datadir/sealed_text.h"
#include "server/node/membership/bootstrap.h"
#include "server/node/membership/start.h"
#include "server/shell/daemon/launcher.h"
#include "server/shell/os/system_host.h"
#include "storage/node_store.h"
#include "tests/server/log_sink.h"
#include "tests/storage/temporary_folder.h"
#include "tests/support/process.h"

namespace lockstep::server {
namespace {

TEST(JoinRecordTest, IsReadAsItWasWritten) {
  const JoinRecord records[] = {
      {.cluster = {7}, .incarnation = {42}, .node = {}},
      {.cluster = {7}, .incarnation = {42}, .node = {3}},
      {.cluster = {7}, .incarnation = {INT64_MAX}, .node = {3}, .files_made = true},
      {.cluster = {7},
       .incarnation = {42},
       .repairs = {2},
       .aside = "damaged-20250131T120000Z",
       .corruption = "log.db: table entry, log_index 7: wrong checksum",
       .node = {},
       .files_made = false}};
  for (const JoinRecord& record : records) {
    EXPECT_EQ(ParseJoinRecord(ToText(record)), record) << ToText(record);
  }
  EXPECT_EQ(ToText(records[2]),
            "lockstep-join 1\ncluster 7\nincarnation 9223372036854775807\nnode 3\nfiles made\n"
            "checksum 1172894816\n");
  EXPECT_EQ(ToText(records[3]),
            "lockstep-join 1\ncluster 7\nincarnation 42\nrepairs 2\n"
            "aside damaged-20250131T120000Z\n"
            "damage log.db: table entry, log_index 7: wrong checksum\nchecksum 1447710668\n");
}

TEST(BootstrapRecordTest, DetectsCorruptionThatLeavesAValidState) {
  const storage::TemporaryFolder temporary;
  const std::filesystem::path directory = temporary.path();
  const auto state = [](std::uint64_t round) { return BootstrapState{.round = round}; };
  const auto accepts = [&](std::uint64_t round) {
    std::ofstream(directory / kBootstrapFileName) << ToText(state(round));
    return ReadBootstrapState(SystemFileSystem(), directory).value_or(std::nullopt).has_value();
  };
  EXPECT_TRUE(accepts(3)) << "release 0.3 wrote no checksums";
  ASSERT_EQ(WriteBootstrapState(SystemFileSystem(), directory, state(3), state(4)),
            absl::OkStatus());
  EXPECT_EQ(ReadFile(SystemFileSystem(), directory / kBootstrapFileName).value(), ToText(state(4)));
  EXPECT_TRUE(accepts(4));
  EXPECT_TRUE(accepts(3)) << "after a crash between the two files";
  EXPECT_FALSE(accepts(5));

  Settings member;
  member.data_dir = directory.string();
  EXPECT_TRUE(ViewOfMember(SystemFileSystem(), member).ok())
      << "else an emptied node waits for ever";
}

TEST(JoinRecordTest, NothingElseIsRead) {
  const std::string whole = ToText({.cluster = {7},
                                    .incarnation = {42},
                                    .repairs = {2},
                                    .aside = "damaged-1",
                                    .corruption = "gone",
                                    .node = {3},
                                    .files_made = true});
  for (std::size_t end = 0; end < whole.size(); ++end) {
    EXPECT_EQ(ParseJoinRecord(whole.substr(0, end)), std::nullopt) << end;
  }
  for (std::size_t bit = 0; bit < whole.size() * 8; ++bit) {
    std::string flipped = whole;
    flipped[bit / 8] = static_cast<char>(flipped[bit / 8] ^ 1 << bit % 8);
    EXPECT_EQ(ParseJoinRecord(flipped), std::nullopt) << flipped;
  }
  EXPECT_NE(ParseJoinRecord(Seal("lockstep-join 1\ncluster 7\nincarnation 42\n")), std::nullopt);
  for (const char* text : {"", "lockstep-join 2\ncluster 7\nincarnation 42\n",
                           "lockstep-join 1\ncluster 0\nincarnation 42\n",
                           "lockstep-join 1\ncluster 7\nincarnation 9223372036854775808\n",
                           "lockstep-join 1\ncluster 7\nincarnation -1\n",
                           "lockstep-join 1\ncluster 7\nincarnation 42\nfiles made\n",
                           "lockstep-join 1\ncluster 7\nincarnation 42\nrepairs 2\nnode 3\n",
                           "lockstep-join 1\ncluster 7\nincarnation 42\nnode 3\nfiles made\n\n"}) {
    EXPECT_EQ(ParseJoinRecord(Seal(text)), std::nullopt) << text;
  }
}

TEST(MemberFileTest, IsReadAsItWasWrittenOrNotAtAll) {
  MemberFile file{.cluster = {7}, .node = {2}, .membership = {}};
  file.membership.members[{2}] = {
      .voter = true, .priority = 3, .peer_address = "10.0.0.2:1", .client_address = "10.0.0.2:2"};
  file.membership.members[{5}] = {.learner = true, .peer_address = "10.0.0.5:1"};
  file.membership.next_id = {6};
  const std::string whole = ToText(file);
  EXPECT_NE(whole.find("# node 2: 10.0.0.2:1 10.0.0.2:2\n"), std::string::npos) << whole;
  EXPECT_EQ(ParseMemberFile(whole), file);
  for (std::size_t bit = 0; bit < whole.size() * 8; ++bit) {
    std::string flipped = whole;
    flipped[bit / 8] = static_cast<char>(flipped[bit / 8] ^ 1 << bit % 8);
    EXPECT_EQ(ParseMemberFile(flipped), std::nullopt) << flipped;
  }
}

TEST(DirectoryTest, TimestampsAreInUtc) {
  EXPECT_EQ(FormatTimestamp({}), "19700101T000000.000Z");
  EXPECT_EQ(FormatTimestamp(Seconds(1'709'251'199) + Duration{123'000'000}),
            "20240229T235959.123Z");
  EXPECT_EQ(FormatTimestamp(Seconds(4'133'894'400)), "21001231T000000.000Z");
}

class JoinTest : public ::testing::Test {
 protected:
  // Of a cluster where nobody answers.
  Settings UnansweredSettings() const {
    const std::vector<int> ports = e2e::FreePorts(3);
    const auto port = [&ports](std::size_t n) { return static_cast<std::uint16_t>(ports[n]); };
    Settings settings;
    settings.data_dir = folder_.path() + "/data";
    settings.join = {{"127.0.0.1", port(0)}};
    settings.listen_peer = Address{"127.0.0.1", port(1)};
    settings.listen_client = Address{"127.0.0.1", port(2)};
    return settings;
  }

  std::variant<std::monostate, NodeId, StartFailure> JoinOnce(const Settings& settings) {
    SystemLauncher launcher(&log_, {}, [] { return true; });
    return Join(launcher, settings);
  }
  // The text of the failure, or what came instead.
  std::string FailureOf(const Settings& settings) {
    const auto joined = JoinOnce(settings);
    const auto* failure = std::get_if<StartFailure>(&joined);
    if (failure == nullptr) {
      return "(none)";
    }
    EXPECT_EQ(failure->code, ExitCode::kDataFolder);
    return failure->text;
  }

  std::string Record(const Settings& settings) const {
    std::ifstream file(settings.data_dir + "/join", std::ios::binary);
    return {std::istreambuf_iterator<char>(file), std::istreambuf_iterator<char>()};
  }

  const storage::TemporaryFolder folder_;
  std::ostringstream log_text_;
  NodeLog log_{NodeId{}, LogLevel::kInfo, LogFormat::kLogfmt, WriteTo(&log_text_)};
};

TEST_F(JoinTest, TheIncarnationIsKeptBeforeAnybodyIsAsked) {
  const Settings settings = UnansweredSettings();
  EXPECT_TRUE(std::holds_alternative<std::monostate>(JoinOnce(settings)));
  const std::optional<JoinRecord> record = ParseJoinRecord(Record(settings));
  ASSERT_TRUE(record.has_value());
  EXPECT_EQ(record->cluster, settings.cluster_id());
  EXPECT_EQ(record->node, NodeId());
  EXPECT_TRUE(std::holds_alternative<std::monostate>(JoinOnce(settings)));
  EXPECT_EQ(ParseJoinRecord(Record(settings)), record) << "and not drawn again";
}

TEST_F(JoinTest, ANumberThatWasGivenIsUsedWithoutAsking) {
  const Settings settings = UnansweredSettings();
  ASSERT_TRUE(std::holds_alternative<std::monostate>(JoinOnce(settings)));
  JoinRecord record = ParseJoinRecord(Record(settings)).value();
  record.node = {4};
  std::ofstream(settings.data_dir + "/join") << ToText(record);
  for (int i = 0; i < 2; ++i) {
    const auto joined = JoinOnce(settings);
    ASSERT_TRUE(std::holds_alternative<NodeId>(joined)) << FailureOf(settings);
    EXPECT_EQ(std::get<NodeId>(joined), NodeId{4});
  }
  record.files_made = true;
  EXPECT_EQ(ParseJoinRecord(Record(settings)), record);
  const absl::StatusOr<storage::NodeStore> store = storage::NodeStore::Open(
      settings.data_dir, "", {settings.cluster_id(), {4}}, {}, storage::Expect::kFiles);
  ASSERT_TRUE(store.ok()) << store.status();
  EXPECT_EQ(store->incarnation(), record.incarnation);
  EXPECT_NE(log_text_.str().find("event=join-ignored"), std::string::npos);
}

TEST_F(JoinTest, AFolderThatDoesNotFitIsNamedAndLeftAlone) {
  Settings settings = UnansweredSettings();
  ASSERT_TRUE(std::holds_alternative<std::monostate>(JoinOnce(settings)));
  settings.cluster_name = "other";
  EXPECT_NE(FailureOf(settings).find("named 'other'"), std::string::npos);
  std::ofstream(settings.data_dir + "/join") << "lockstep-join 1\n";
  EXPECT_NE(FailureOf(settings).find("/join: corrupt"), std::string::npos);
  EXPECT_EQ(Record(settings), "lockstep-join 1\n");
  std::filesystem::remove(settings.data_dir + "/join");
  std::ofstream(settings.data_dir + "/log.db") << "somebody's";
  EXPECT_NE(FailureOf(settings).find("/log.db: belongs to a node that did not join its cluster"),
            std::string::npos);
  settings.data_dir += "2";
  settings.expects_data = true;
  EXPECT_NE(FailureOf(settings).find("initial-cluster-state is 'existing'"), std::string::npos);
}

// Started with etcd's flags, as the second of three.
TEST_F(JoinTest, TheListOfANewClusterCountsUntilThereAreFiles) {
  Settings settings = UnansweredSettings();
  settings.join.clear();
  settings.advertise_peer = Address{"h", 2};
  settings.etcd.emplace();
  settings.etcd->name = "b";
  settings.etcd->initial_cluster = {{"a", {"h", 1}}};
  const auto wrong = JoinOnce(settings);
  ASSERT_TRUE(std::holds_alternative<StartFailure>(wrong));
  EXPECT_EQ(std::get<StartFailure>(wrong).code, ExitCode::kUsage);
  settings.etcd->initial_cluster = {{"a", {"h", 1}}, {"c", {"h", 3}}, {"b", {"h", 2}}};
  ASSERT_EQ(std::get<NodeId>(JoinOnce(settings)), NodeId{2});
  const JoinRecord record = ReadJoinRecord(SystemFileSystem(), settings.data_dir).value().value();
  absl::StatusOr<storage::NodeStore> store = storage::NodeStore::Open(
      settings.data_dir, "", {record.cluster, {2}}, {}, storage::Expect::kFiles);
  ASSERT_TRUE(store.ok()) << store.status();
  EXPECT_EQ(store->incarnation(), record.incarnation);
  EXPECT_EQ(raft::ToText(store->TakeStored().image.membership.membership), "voters 1 2 3");
  settings.etcd->initial_cluster = {{"x", {"h", 9}}};
  EXPECT_EQ(std::get<NodeId>(JoinOnce(settings)), NodeId{2}) << "the files count";
}

TEST_F(JoinTest, AnErrorWhileLookingForTheDivergenceNoteStopsTheStart) {
  const Settings settings = UnansweredSettings();
  ASSERT_EQ(MakeDirectories(SystemFileSystem(), settings.data_dir), absl::OkStatus());
  std::filesystem::create_symlink("diverged", settings.data_dir + "/diverged");  // ELOOP
  SystemLauncher launcher(&log_, {}, [] { return true; });
  const auto opened = OpenNodeFiles(launcher.host(), settings, &log_);
  const auto* failure = std::get_if<StartFailure>(&opened);
  ASSERT_NE(failure, nullptr);
  EXPECT_NE(failure->text.find("/diverged: "), std::string::npos) << failure->text;
  EXPECT_FALSE(failure->is_corrupt);
}

TEST_F(JoinTest, AMemberWithOtherFlagsGoesOnWithThoseOfEtcd) {
  Settings settings = UnansweredSettings();
  ASSERT_EQ(MakeDirectories(SystemFileSystem(), settings.data_dir), absl::OkStatus());
  const ClusterId cluster = settings.cluster_id();
  {
    const auto store = storage::NodeStore::Open(settings.data_dir, "", {cluster, NodeId{2}},
                                                {.incarnation = {5}, .membership = {}});
    ASSERT_TRUE(store.ok()) << store.status();
  }
  settings.join.clear();
  settings.etcd.emplace();
  EXPECT_NE(FailureOf(settings).find("no member has run with this data yet"), std::string::npos);
  const MemberFile members{.cluster = cluster, .node = {2}, .membership = {}};
  ASSERT_EQ(ReplaceFile(SystemFileSystem(), settings.data_dir + "/members", ToText(members)),
            absl::OkStatus());
  EXPECT_EQ(std::get<NodeId>(JoinOnce(settings)), NodeId{2});
  EXPECT_EQ(ReadJoinRecord(SystemFileSystem(), settings.data_dir).value().value().cluster, cluster);
}

// Release 0.2 ignores member/: it may have accepted writes after that was deleted.
TEST_F(JoinTest, ARollbackVoidsTheLinkToTheMemberDirectory) {
  Settings settings = UnansweredSettings();
  settings.etcd.emplace();
  const std::filesystem::path data = settings.data_dir;
  ASSERT_EQ(MakeDirectories(SystemFileSystem(), data), absl::OkStatus());
  ASSERT_TRUE(storage::NodeStore::Open(data, "", {{7}, {1}}).ok());
  const std::string current = ToText(MemberFile{{7}, {1}, raft::MembershipOf({{1}})});
  std::string older(Unseal(current).value());
  older.erase(older.find('#'), older.find("# node") - older.find('#'));
  for (const bool rolled_back : {true, false}) {
    ASSERT_TRUE(WriteLink(SystemFileSystem(), data / kMemberLinkName, {.id = 1}).ok());
    ASSERT_EQ(ReplaceFile(SystemFileSystem(), data / kMemberFileName,
                          rolled_back ? Seal(older) : current),
              absl::OkStatus());
    ASSERT_EQ(RemoveAll(SystemFileSystem(), data / "member"), absl::OkStatus());
    ASSERT_TRUE(FollowMemberDirectory(SystemHost(), settings, &log_).ok());
    EXPECT_EQ(std::filesystem::exists(data / "log.db"), rolled_back);
  }
}

TEST_F(JoinTest, ADamagedRecordIsMadeAnewFromWholeFiles) {
  const Settings settings = UnansweredSettings();
  ASSERT_TRUE(std::holds_alternative<std::monostate>(JoinOnce(settings)));
  JoinRecord record = ParseJoinRecord(Record(settings)).value();
  record.node = {3};
  ASSERT_EQ(ReplaceFile(SystemFileSystem(), settings.data_dir + "/join", ToText(record)),
            absl::OkStatus());
  ASSERT_EQ(std::get<NodeId>(JoinOnce(settings)), NodeId{3});
  const std::string whole = Record(settings);
  ASSERT_EQ(ReplaceFile(SystemFileSystem(), settings.data_dir + "/join", whole + "x"),
            absl::OkStatus());
  EXPECT_NE(FailureOf(settings).find("corrupt"), std::string::npos) << "nobody knows the number";

  MemberFile members{.cluster = settings.cluster_id(), .node = {3}, .membership = {}};
  ASSERT_EQ(ReplaceFile(SystemFileSystem(), settings.data_dir + "/members", ToText(members)),
            absl::OkStatus());
  EXPECT_EQ(std::get<NodeId>(JoinOnce(settings)), NodeId{3});
  EXPECT_NE(log_text_.str().find("event=join-record-restored"), std::string::npos);
  EXPECT_EQ(Record(settings), whole);
}

TEST_F(JoinTest, ARepairKeepsTheOldFilesInPlaceUntilItIsAccepted) {
  Settings settings = UnansweredSettings();
  ASSERT_EQ(MakeDirectories(SystemFileSystem(), settings.data_dir), absl::OkStatus());
  {
    const auto store =
        storage::NodeStore::Open(settings.data_dir, "", {settings.cluster_id(), NodeId{2}});
    ASSERT_TRUE(store.ok()) << store.status();
  }
  settings.node_id = {2};
  EXPECT_EQ(BeginRepair(SystemHost(), settings, "read wrongly", &log_), std::nullopt);
  EXPECT_FALSE(JoinRecordOverridesId(SystemFileSystem(), settings.data_dir).value())
      << "the files are whole when they are read again";
  const std::string log = settings.data_dir + "/log.db";
  std::filesystem::rename(log, log + ".away");
  ASSERT_EQ(ReplaceFile(SystemFileSystem(), log, std::string(10'000, 'x')), absl::OkStatus());
  EXPECT_TRUE(BeginRepair(SystemHost(), settings, "damage", &log_).has_value());
  EXPECT_FALSE(JoinRecordOverridesId(SystemFileSystem(), settings.data_dir).value())
      << "not damage, but another program's file";
  std::filesystem::remove(log);
  EXPECT_EQ(BeginRepair(SystemHost(), settings, "two\nlines", &log_), std::nullopt);
  ASSERT_TRUE(JoinRecordOverridesId(SystemFileSystem(), settings.data_dir).value());
  EXPECT_TRUE(std::holds_alternative<std::monostate>(JoinOnce(settings)));
  const JoinRecord record = ParseJoinRecord(Record(settings)).value();
  EXPECT_EQ(record.repairs, NodeId{2});
  EXPECT_EQ(record.corruption, "two lines");
  EXPECT_FALSE(std::filesystem::exists(settings.data_dir + "/" + record.aside));
  EXPECT_TRUE(std::filesystem::exists(settings.data_dir + "/state.db"));
  settings.repair = false;
  EXPECT_EQ(FailureOf(settings), "two lines; repair is off");
}

}  // namespace
}  // namespace lockstep::server
