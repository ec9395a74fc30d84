// lockstepd and lockstepctl as people run them: what is wrong gets one clear line and its own exit
// code, what is right works, and a dead leader costs no data.

#include <fcntl.h>
#include <gtest/gtest.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <csignal>
#include <filesystem>
#include <fstream>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "tests/e2e/cluster.h"
#include "tests/storage/temporary_folder.h"
#include "tests/support/http.h"
#include "tests/support/process.h"

namespace lockstep::e2e {
namespace {

using Arguments = std::vector<std::string>;

Result Lockstepd(Arguments arguments) {
  arguments.insert(arguments.begin(), Program("lockstepd"));
  return RunToEnd(arguments);
}

int Lines(const std::string& text) {
  return static_cast<int>(std::count(text.begin(), text.end(), '\n'));
}

// A node alone in its cluster, with ports of its own.
Arguments StandaloneNode(const std::string& folder, const Arguments& more = {}) {
  const std::vector<int> ports = FreePorts(2);
  Arguments arguments = {
      "--node-id",
      "1",
      "--data-dir",
      folder,
      "--listen-metrics",
      "off",
      "--peer",
      "1=127.0.0.1:" + std::to_string(ports[0]) + ",127.0.0.1:" + std::to_string(ports[1])};
  arguments.insert(arguments.end(), more.begin(), more.end());
  return arguments;
}

TEST(LockstepdTest, WrongFlagsAreOneLineAndExitCode2) {
  const storage::TemporaryFolder folder;
  for (const Arguments& arguments :
       {Arguments{"--nonsense"}, Arguments{}, StandaloneNode(folder / "d", {"--heartbeat-ms", "x"}),
        StandaloneNode(folder / "d", {"--node-id", "2"}),
        Arguments{"--config", folder / "absent.toml"}}) {
    const Result result = Lockstepd(arguments);
    EXPECT_EQ(result.exit_code, 2);
    EXPECT_EQ(Lines(result.err), 1) << result.err;
    EXPECT_EQ(result.err.rfind("lockstepd: ", 0), 0u) << result.err;
    EXPECT_EQ(result.out, "");
  }
  EXPECT_FALSE(std::filesystem::exists(folder / "d"));
}

TEST(LockstepdTest, HelpVersionAndCheckTouchNothing) {
  const storage::TemporaryFolder folder;
  EXPECT_EQ(Lockstepd({"--help"}).exit_code, 0);
  const Result version = Lockstepd({"--version"});
  EXPECT_EQ(version.exit_code, 0);
  EXPECT_EQ(version.out.rfind("lockstepd ", 0), 0u) << version.out;
  EXPECT_NE(version.out.find("log.db 4"), std::string::npos) << version.out;
  EXPECT_EQ(Lockstepd(StandaloneNode(folder / "d", {"--check-config"})).exit_code, 0);
  EXPECT_FALSE(std::filesystem::exists(folder / "d"));
}

TEST(LockstepdTest, ADataFolderThatIsNotItsOwnIsExitCode3AndUnchanged) {
  const storage::TemporaryFolder folder;
  std::filesystem::create_directory(folder / "damaged");
  std::ofstream(folder / "damaged/log.db") << std::string(10'000, 'x');
  std::ofstream(folder / "file") << "a file";
  for (const char* name : {"damaged", "file"}) {
    const Result result = Lockstepd(StandaloneNode(folder / name));
    EXPECT_EQ(result.exit_code, 3) << result.err;
    EXPECT_NE(result.err.find("event=start-failed"), std::string::npos) << result.err;
    EXPECT_NE(result.err.find(folder / name), std::string::npos) << result.err;
  }
  EXPECT_EQ(std::filesystem::file_size(folder / "damaged/log.db"), 10'000u);
}

// Starts a lone node and waits until it is ready.
std::unique_ptr<Process> Started(Arguments arguments) {
  arguments.insert(arguments.begin(), Program("lockstepd"));
  auto process = std::make_unique<Process>(arguments);
  for (int i = 0; i < 4000 && process->out().find("is ready") == std::string::npos; ++i) {
    std::this_thread::sleep_for(std::chrono::milliseconds(5));
  }
  EXPECT_NE(process->out().find("is ready"), std::string::npos) << process->err();
  return process;
}

TEST(LockstepdTest, AnotherNodesFolderIsNamed) {
  const storage::TemporaryFolder folder;
  const auto process = Started(StandaloneNode(folder / "d"));
  process->Signal(SIGTERM);
  ASSERT_EQ(process->Wait(std::chrono::seconds(20)).value().exit_code, 0) << process->err();

  const Result other_cluster = Lockstepd(StandaloneNode(folder / "d", {"--cluster-name", "other"}));
  EXPECT_EQ(other_cluster.exit_code, 3);
  EXPECT_NE(other_cluster.err.find("belongs to node 1 of cluster"), std::string::npos)
      << other_cluster.err;

  const std::vector<int> ports = FreePorts(2);
  const Result other_node = Lockstepd(
      {"--node-id", "2", "--data-dir", folder / "d", "--listen-metrics", "off", "--peer",
       "2=127.0.0.1:" + std::to_string(ports[0]) + ",127.0.0.1:" + std::to_string(ports[1])});
  EXPECT_EQ(other_node.exit_code, 3);
  EXPECT_NE(other_node.err.find("not to node 2"), std::string::npos) << other_node.err;

  // And its own node starts as if nothing had been tried.
  const auto again = Started(StandaloneNode(folder / "d"));
}

TEST(LockstepdTest, ASecondProcessOnTheFolderOrThePortIsRefused) {
  const storage::TemporaryFolder folder;
  const Arguments first = StandaloneNode(folder / "d");
  const auto process = Started(first);

  const Result same_folder = Lockstepd(StandaloneNode(folder / "d"));
  EXPECT_EQ(same_folder.exit_code, 3);
  EXPECT_NE(same_folder.err.find("another process"), std::string::npos) << same_folder.err;

  Arguments same_ports = first;
  same_ports[3] = folder / "e";
  const Result in_use = Lockstepd(same_ports);
  EXPECT_EQ(in_use.exit_code, 4);
  EXPECT_NE(in_use.err.find("Address already in use; stop the process"), std::string::npos)
      << in_use.err;
  EXPECT_FALSE(std::filesystem::exists(folder / "e"));
  EXPECT_TRUE(process->running());
}

// With files limited to so many blocks a write fails as on a full disk.
TEST(LockstepdTest, AFailingDiskEndsTheNodeWithExitCode5) {
  const storage::TemporaryFolder folder;
  const Arguments arguments = StandaloneNode(folder / "d");
  Arguments limited = {"/bin/sh", "-c", "trap '' XFSZ; ulimit -f 400; exec \"$@\"", "sh",
                       Program("lockstepd")};
  limited.insert(limited.end(), arguments.begin(), arguments.end());
  Process process(limited);
  const std::string address = arguments.back().substr(arguments.back().find(',') + 1);
  int puts = 0;
  while (process.running() && puts < 200) {
    RunToEnd({Program("lockstepctl"), "--endpoints", address, "--timeout", "2s", "put", "key", "-"},
             std::string(50'000, 'x'));
    ++puts;
  }
  const std::optional<Ended> ended = process.Wait(std::chrono::seconds(20));
  ASSERT_TRUE(ended.has_value());
  EXPECT_EQ(ended->exit_code, 5) << process.err();
  EXPECT_NE(process.err().find("event=disk-failed"), std::string::npos) << process.err();
}

// Both signals wait while the process is stopped, so that the second comes in mid-shutdown.
TEST(LockstepdTest, ASecondSignalForcesTheEnd) {
  const storage::TemporaryFolder folder;
  const auto process = Started(StandaloneNode(folder / "d"));
  process->Signal(SIGSTOP);
  process->Signal(SIGINT);
  process->Signal(SIGTERM);
  process->Signal(SIGCONT);
  EXPECT_EQ(process->Wait(std::chrono::seconds(20)).value().exit_code, 6) << process->err();
}

std::string ClientAddress(const Arguments& lone_node) {
  return lone_node.back().substr(lone_node.back().find(',') + 1);
}

Result Ctl(const std::string& endpoint, Arguments arguments) {
  arguments.insert(arguments.begin(), {Program("lockstepctl"), "--endpoints", endpoint});
  return RunToEnd(arguments);
}

// logrotate sends one of these, and a session that ends another.
TEST(LockstepdTest, OtherSignalsEndNothing) {
  const storage::TemporaryFolder folder;
  const Arguments arguments = StandaloneNode(folder / "d");
  const auto process = Started(arguments);
  for (const int number : {SIGHUP, SIGUSR1, SIGUSR2}) {
    process->Signal(number);
  }
  EXPECT_EQ(Ctl(ClientAddress(arguments), {"put", "a", "1"}).exit_code, 0);
  process->Signal(SIGTERM);
  EXPECT_EQ(process->Wait(std::chrono::seconds(20)).value().exit_code, 0) << process->err();
  EXPECT_NE(process->err().find("event=signal-ignored signal=Hangup"), std::string::npos)
      << process->err();
}

// As a unit of Type=notify needs it.
TEST(LockstepdTest, ItsSupervisorLearnsHowFarItIs) {
  const storage::TemporaryFolder folder;
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  const std::string path = folder / "notify";
  path.copy(address.sun_path, sizeof(address.sun_path) - 1);
  const int supervisor = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  ASSERT_EQ(bind(supervisor, reinterpret_cast<sockaddr*>(&address), sizeof(address)), 0);
  Arguments command = {"/usr/bin/env", "NOTIFY_SOCKET=" + path, Program("lockstepd")};
  const Arguments arguments = StandaloneNode(folder / "d");
  command.insert(command.end(), arguments.begin(), arguments.end());
  Process process(command);
  const auto next = [supervisor] {
    pollfd readable{.fd = supervisor, .events = POLLIN, .revents = 0};
    char text[100];
    const ssize_t size = poll(&readable, 1, 20'000) == 1 ? recv(supervisor, text, 100, 0) : 0;
    return std::string(text, static_cast<std::size_t>(std::max<ssize_t>(size, 0)));
  };
  EXPECT_EQ(next(), "READY=1") << process.err();
  process.Signal(SIGTERM);
  EXPECT_EQ(next(), "STOPPING=1") << process.err();
  EXPECT_EQ(process.Wait(std::chrono::seconds(20)).value().exit_code, 0);
  close(supervisor);
}

// What /etc/hosts says needs no name server, and one that is silent keeps nobody waiting. In
// namespaces of its own, which only root can have.
TEST(LockstepdTest, NamesAreFoundAsTheSystemFindsThem) {
  const storage::TemporaryFolder folder;
  const std::string script =
      "set -e; cd " + folder.path() +
      "\n"
      // What `ip link set lo up` does, which need not be installed.
      "python3 -c 'import fcntl, socket, struct; "
      "fcntl.ioctl(socket.socket(), 0x8914, struct.pack(\"16sh\", b\"lo\", 1))'\n"
      "printf '127.0.0.1 localhost\\n127.0.0.11 node1\\n' >hosts; echo 'nameserver 127.0.0.9' "
      ">resolv\n"
      "mount --bind hosts /etc/hosts; mount --bind resolv /etc/resolv.conf\n"
      "python3 -c 'import socket, time; s = socket.socket(type=socket.SOCK_DGRAM); "
      "s.bind((\"127.0.0.9\", 53)); time.sleep(60)' & silent=$!\n" +
      Program("lockstepd") +
      " --node-id 1 --data-dir d --peer 1=node1:7101,node1:7201 --listen-metrics off 2>log & "
      "node=$!\n" +
      Program("lockstepctl") + " --endpoints node1:7201 --timeout 20s put a b\n" +
      "kill $node $silent; wait $node\n";
  if (RunToEnd({"/usr/bin/unshare", "-mn", "/bin/true"}).exit_code != 0) {
    GTEST_SKIP() << "needs root";
  }
  const auto begin = std::chrono::steady_clock::now();
  const Result result = RunToEnd({"/usr/bin/unshare", "-mn", "/bin/bash", "-c", script});
  EXPECT_EQ(result.exit_code, 0) << result.err;
  EXPECT_NE(result.out.find("revision 2"), std::string::npos) << result.out;
  EXPECT_LT(std::chrono::steady_clock::now() - begin, std::chrono::seconds(25));
}

// A collector that hangs, a pager, a terminal after Ctrl-S.
TEST(LockstepdTest, ALogThatNobodyReadsStopsNothing) {
  int ends[2];
  ASSERT_EQ(pipe(ends), 0);
  fcntl(ends[0], F_SETFD, FD_CLOEXEC);
  ASSERT_GT(fcntl(ends[1], F_SETPIPE_SZ, 4096), 0);
  const std::string full(4096, 'x');
  ASSERT_EQ(write(ends[1], full.data(), full.size()), 4096);
  const storage::TemporaryFolder folder;
  const Arguments arguments = StandaloneNode(folder / "d");
  Arguments command = {"/bin/sh", "-c", "exec \"$@\" 2>&" + std::to_string(ends[1]), "sh",
                       Program("lockstepd")};
  command.insert(command.end(), arguments.begin(), arguments.end());
  Process process(command);
  close(ends[1]);
  for (const char* priority : {"1", "2", "3"}) {
    const Result changed =
        Ctl(ClientAddress(arguments), {"member", "update", "1", "--priority", priority});
    EXPECT_EQ(changed.exit_code, 0) << changed.err;
  }
  process.Signal(SIGTERM);
  EXPECT_EQ(process.Wait(std::chrono::seconds(20)).value().exit_code, 0);
  close(ends[0]);
}

// With a node that runs, and has the key `a`.
class LockstepctlTest : public ::testing::Test {
 protected:
  void SetUp() override { ASSERT_EQ(Ctl(endpoint, {"put", "a", "1"}).exit_code, 0); }

  const storage::TemporaryFolder folder;
  const Arguments arguments = StandaloneNode(folder / "d");
  const std::unique_ptr<Process> process = Started(arguments);
  const std::string endpoint = ClientAddress(arguments);
};

// What is said before anybody can be asked must not sound like success.
TEST_F(LockstepctlTest, AnAnswerThatCannotBeWrittenIsToldByTheExitCode) {
  for (const std::string command :
       {"get --raw a", "get a", "--json status", "put a 2", "--help", "--version"}) {
    const Result result = RunToEnd(
        {"/bin/sh", "-c",
         Program("lockstepctl") + " --endpoints " + endpoint + " " + command + " >/dev/full"});
    EXPECT_EQ(result.exit_code, 6) << command;
    EXPECT_NE(result.err.find("cannot write to standard output"), std::string::npos) << result.err;
  }
  EXPECT_EQ(RunToEnd({"/bin/sh", "-c", Program("lockstepd") + " --help >/dev/full"}).exit_code, 1);
  EXPECT_EQ(Ctl(endpoint, {"get", "a"}).out, "2\n") << "what is done stays done";
  EXPECT_EQ(
      RunToEnd({"/bin/sh", "-c", Program("lockstepctl") + " --json get >/dev/full"}).exit_code, 2)
      << "what was wrong was not done";
}

TEST_F(LockstepctlTest, WhatCannotBeReadIsNotStored) {
  for (const std::string command :
       {"put a - </", "put a - <&-", "cas a 1 - </", "cas a - 2 </", "put-if-absent b - </",
        "txn - </", "txn --file /", "txn --file /nonexistent"}) {
    const Result result = RunToEnd(
        {"/bin/sh", "-c", Program("lockstepctl") + " --endpoints " + endpoint + " " + command});
    EXPECT_EQ(result.exit_code, 2) << command;
    EXPECT_EQ(Lines(result.err), 1) << result.err;
  }
  EXPECT_EQ(Ctl(endpoint, {"get", "a"}).out, "1\n");
}

TEST_F(LockstepctlTest, AProxyInTheEnvironmentIsNotAsked) {
  for (const std::string variable : {"http_proxy", "https_proxy", "grpc_proxy"}) {
    const Result result =
        RunToEnd({"/usr/bin/env", variable + "=http://127.0.0.1:9", Program("lockstepctl"),
                  "--endpoints", endpoint, "put", "a", "1"});
    EXPECT_EQ(result.exit_code, 0) << variable << ": " << result.err;
  }
}

// Else one of its files would get the number of the output, and messages would go into it.
TEST(LockstepdTest, ServesWithoutStandardFiles) {
  const storage::TemporaryFolder folder;
  const Arguments arguments = StandaloneNode(folder / "d");
  const std::string endpoint = ClientAddress(arguments);
  Arguments command = {"/bin/sh", "-c", "exec \"$@\" <&- >&- 2>&-", "sh", Program("lockstepd")};
  command.insert(command.end(), arguments.begin(), arguments.end());
  Process process(command);
  ASSERT_EQ(Ctl(endpoint, {"put", "a", "1"}).exit_code, 0);
  for (const std::string descriptor : {"0", "1", "2"}) {
    EXPECT_EQ(std::filesystem::read_symlink("/proc/" + std::to_string(process.pid()) + "/fd/" +
                                            descriptor),
              "/dev/null");
  }
  const Result unread = RunToEnd(
      {"/bin/sh", "-c", Program("lockstepctl") + " --endpoints " + endpoint + " put a - <&-"});
  EXPECT_EQ(unread.exit_code, 2);
  EXPECT_NE(unread.err.find("standard input: Bad file descriptor"), std::string::npos)
      << unread.err;
}

// More connections than the process may have files: the rest are refused, and when these have gone
// all is as it was.
TEST(LockstepdTest, ARushOfConnectionsLeavesRoomForTheNode) {
  const storage::TemporaryFolder folder;
  const int metrics = FreePorts(1).front();
  Arguments arguments = StandaloneNode(folder / "d");
  const std::string endpoint = ClientAddress(arguments);
  arguments.insert(arguments.end(), {"--listen-metrics", "127.0.0.1:" + std::to_string(metrics)});
  arguments.erase(arguments.begin() + 4, arguments.begin() + 6);  // "off"
  Arguments command = {"/bin/sh", "-c", "ulimit -n 256; exec \"$@\"", "sh", Program("lockstepd")};
  command.insert(command.end(), arguments.begin(), arguments.end());
  Process process(command);
  ASSERT_EQ(Ctl(endpoint, {"put", "a", "1"}).exit_code, 0) << process.err();
  std::vector<std::unique_ptr<Connection>> rush;
  const int port = std::stoi(endpoint.substr(endpoint.find(':') + 1));
  for (int i = 0; i < 300; ++i) {
    rush.push_back(std::make_unique<Connection>(port, 2));
  }
  for (int i = 0; i < 2000 && process.err().find("connections-refused") == std::string::npos; ++i) {
    std::this_thread::sleep_for(std::chrono::milliseconds(10));
  }
  EXPECT_NE(process.err().find("event=connections-refused"), std::string::npos) << process.err();
  EXPECT_EQ(Ctl(endpoint, {"--timeout", "3s", "get", "a"}).out, "1\n") << "to another host";
  for (int i = 0; i < 5; ++i) {  // silent ones, to the monitor's port
    rush.push_back(std::make_unique<Connection>(metrics));
  }
  EXPECT_NE(HttpGet(metrics, "/metrics").find("lockstep_term"), std::string::npos);
  rush.clear();
  EXPECT_EQ(Ctl(endpoint, {"put", "a", "2"}).exit_code, 0);
}

class ClusterTest : public ::testing::Test {
 protected:
  Result Ctl(const Arguments& arguments, const std::string& input = "") {
    Arguments command = {Program("lockstepctl"), "--endpoints", endpoints_};
    command.insert(command.end(), arguments.begin(), arguments.end());
    return RunToEnd(command, input);
  }

  void SetUp() override {
    for (const std::string& endpoint : cluster_.endpoints()) {
      endpoints_ += (endpoints_.empty() ? "" : ",") + endpoint;
    }
    leader_ = cluster_.WaitForLeader();
  }

  const storage::TemporaryFolder folder_;
  Cluster cluster_{folder_.path(),
                   {.nodes = 3, .flags = {"--election-timeout-ms", "300", "--heartbeat-ms", "50"}}};
  std::string endpoints_;
  int leader_ = 0;
};

TEST_F(ClusterTest, EveryCommandDoesWhatItSays) {
  EXPECT_EQ(Ctl({"get", "a"}).exit_code, 1);
  EXPECT_EQ(Ctl({"put", "a", "1"}).exit_code, 0);
  EXPECT_EQ(Ctl({"get", "a"}).out, "1\n");
  EXPECT_EQ(Ctl({"put-if-absent", "a", "2"}).exit_code, 3);
  EXPECT_EQ(Ctl({"put-if-absent", "b", "2"}).exit_code, 0);
  EXPECT_EQ(Ctl({"cas", "a", "9", "3"}).exit_code, 3);
  EXPECT_EQ(Ctl({"cas", "a", "1", "3"}).exit_code, 0);
  EXPECT_EQ(Ctl({"cas", "--absent", "c", "4"}).exit_code, 0);
  EXPECT_EQ(Ctl({"get", "a", "b", "c"}).out, "a 3\nb 2\nc 4\n");
  const Result then = Ctl({"txn", "-"}, "if value a = 3\nthen put a 5\nelse get b\n");
  EXPECT_EQ(then.exit_code, 0) << then.err;
  EXPECT_EQ(Ctl({"txn", "if value a = 3; then put a 6; else get b"}).exit_code, 3);
  EXPECT_EQ(Ctl({"get", "a"}).out, "5\n");
  EXPECT_EQ(Ctl({"delete", "a"}).exit_code, 0);
  EXPECT_EQ(Ctl({"delete", "a"}).exit_code, 1);
}

TEST_F(ClusterTest, BytesComeBackAsTheyWere) {
  const std::string bytes("\x00\xff\n\x01 binary", 11);
  ASSERT_EQ(Ctl({"put", "a", "-"}, bytes).exit_code, 0);
  EXPECT_EQ(Ctl({"get", "--raw", "a"}).out, bytes);
  EXPECT_EQ(Ctl({"get", "a"}).out, "\"\\x00\\xff\\n\\x01 binary\"\n");
  const std::string json = Ctl({"get", "--json", "a"}).out;
  EXPECT_NE(json.find("\"value_base64\":\"AP8KASBiaW5hcnk=\""), std::string::npos) << json;
}

TEST_F(ClusterTest, StatusShowsEveryNodeAndWhoIsAway) {
  const Result all = Ctl({"status"});
  EXPECT_EQ(all.exit_code, 0);
  EXPECT_EQ(Lines(all.out), 4) << all.out;
  const int follower = leader_ % 3 + 1;
  cluster_.Kill(follower);
  const Result two = Ctl({"status"});
  EXPECT_EQ(two.exit_code, 4);
  EXPECT_NE(two.out.find("unreachable"), std::string::npos) << two.out;
  EXPECT_NE(Ctl({"--json", "status"}).out.find("\"reachable\":false"), std::string::npos);
}

TEST_F(ClusterTest, WrongArgumentsAreOneLineAndExitCode2) {
  for (const Arguments& arguments :
       {Arguments{}, Arguments{"frob"}, Arguments{"put", "a"}, Arguments{"put", "a", "b", "c"},
        Arguments{"get"}, Arguments{"get", "--raw", "a", "b"},
        Arguments{"get", "--raw", "--json", "a"}, Arguments{"cas", "a", "b"},
        Arguments{"cas", "--absent", "a", "b", "c"}, Arguments{"cas", "a", "-", "-"},
        Arguments{"txn", "nonsense"}, Arguments{"txn"}, Arguments{"--timeout", "soon", "get", "a"},
        Arguments{"--timeout", "0", "get", "a"}}) {
    const Result result = Ctl(arguments);
    EXPECT_EQ(result.exit_code, 2) << result.err;
    EXPECT_EQ(Lines(result.err), 1) << result.err;
    const bool json = std::find(arguments.begin(), arguments.end(), "--json") != arguments.end();
    EXPECT_EQ(result.out.rfind("{\"ok\":false", 0) == 0, json) << result.out;
  }
  EXPECT_EQ(RunToEnd({Program("lockstepctl"), "--endpoints", "nowhere", "status"}).exit_code, 2);
}

TEST_F(ClusterTest, WhatIsRefusedIsCertainlyNotDone) {
  const Result empty = Ctl({"put", "", "v"});
  EXPECT_EQ(empty.exit_code, 4) << empty.err;
  EXPECT_NE(empty.err.find("certainly not done"), std::string::npos) << empty.err;
  const Result large = Ctl({"--json", "put", "k", "-"}, std::string((3 << 19) + 1, 'v'));
  EXPECT_EQ(large.exit_code, 4) << large.out;
  EXPECT_NE(large.out.find("\"outcome\":\"not-done\",\"error\":\"invalid\""), std::string::npos)
      << large.out;
  EXPECT_NE(large.out.find("1572864"), std::string::npos) << large.out;
}

// Without a majority a write ends in time; whether it is certain or unknown, it is said.
TEST_F(ClusterTest, WithoutAMajorityAWriteEndsInTime) {
  cluster_.Kill(leader_ % 3 + 1);
  cluster_.Kill((leader_ + 1) % 3 + 1);
  const auto begin = std::chrono::steady_clock::now();
  const Result result = Ctl({"--timeout", "1s", "put", "a", "1"});
  EXPECT_LT(std::chrono::steady_clock::now() - begin, std::chrono::seconds(5));
  EXPECT_TRUE(result.exit_code == 4 || result.exit_code == 5) << result.exit_code << result.err;
}

// A planned restart: the others need not find out by themselves that their leader has gone.
TEST_F(ClusterTest, ALeaderThatIsStoppedHandsOver) {
  ASSERT_EQ(Ctl({"put", "a", "1"}).exit_code, 0);
  const std::uint64_t term = cluster_.StatusOf(leader_)->term();
  const int follower = leader_ % 3 + 1;
  EXPECT_EQ(cluster_.Terminate(leader_).exit_code, 0);
  const std::string log = cluster_.log(leader_);
  EXPECT_NE(log.find("event=handed-over"), std::string::npos) << log;
  const std::optional<v1::StatusResponse> status = cluster_.StatusOf(follower);
  ASSERT_TRUE(status.has_value());
  EXPECT_EQ(status->term(), term + 1);
  EXPECT_NE(status->leader_id(), static_cast<std::uint64_t>(leader_));
  EXPECT_NE(status->leader_id(), 0u);
}

TEST_F(ClusterTest, ATransferThatCannotSucceedIsRefusedAtOnce) {
  const Result again = Ctl({"leader", "transfer", std::to_string(leader_)});
  EXPECT_EQ(again.exit_code, 0) << again.err;
  const auto begin = std::chrono::steady_clock::now();
  const Result nobody = Ctl({"--timeout", "60s", "leader", "transfer", "99"});
  EXPECT_EQ(nobody.exit_code, 4);
  EXPECT_NE(nobody.err.find("node 99 is not a voter"), std::string::npos) << nobody.err;
  EXPECT_LT(std::chrono::steady_clock::now() - begin, std::chrono::seconds(30));
}

TEST_F(ClusterTest, AKilledLeaderLosesNothingThatWasAcknowledged) {
  for (int i = 0; i < 20; ++i) {
    ASSERT_EQ(Ctl({"put", "key" + std::to_string(i), std::to_string(i)}).exit_code, 0);
  }
  cluster_.Kill(leader_);
  const int next = cluster_.WaitForLeader();
  EXPECT_NE(next, leader_);
  for (int i = 0; i < 20; ++i) {
    EXPECT_EQ(Ctl({"get", "key" + std::to_string(i)}).out, std::to_string(i) + "\n");
  }
  EXPECT_EQ(Ctl({"put", "after", "the fall"}).exit_code, 0);
  cluster_.Start(leader_);
  cluster_.WaitForAgreement();
}

TEST_F(ClusterTest, APausedLeaderIsReplacedAndFollowsWhenItWakes) {
  cluster_.Pause(leader_);
  const int next = cluster_.WaitForLeader();
  EXPECT_NE(next, leader_);
  EXPECT_EQ(Ctl({"put", "a", "while it slept"}).exit_code, 0);
  cluster_.Resume(leader_);
  cluster_.WaitForAgreement();
  EXPECT_EQ(Ctl({"get", "a"}).out, "\"while it slept\"\n");
}

TEST_F(ClusterTest, AllNodesKilledAtOnceKeepEverything) {
  ASSERT_EQ(Ctl({"put", "a", "1"}).exit_code, 0);
  for (int node = 1; node <= 3; ++node) {
    cluster_.Kill(node);
  }
  for (int node = 1; node <= 3; ++node) {
    cluster_.Start(node);
  }
  cluster_.WaitForLeader();
  EXPECT_EQ(Ctl({"get", "a"}).out, "1\n");
  cluster_.WaitForAgreement();
}

TEST_F(ClusterTest, SigtermIsACleanShutdown) {
  ASSERT_EQ(Ctl({"put", "a", "1"}).exit_code, 0);
  const Ended ended = cluster_.Terminate(leader_);
  EXPECT_EQ(ended.exit_code, 0);
  const std::string log = cluster_.log(leader_);
  EXPECT_NE(log.find("event=shutting-down"), std::string::npos) << log;
  EXPECT_NE(log.find("event=checkpoint-stored"), std::string::npos) << log;
  EXPECT_NE(log.find("event=stopped clean=yes"), std::string::npos) << log;
}

TEST_F(ClusterTest, TheLogTellsTheStory) {
  // A follower hears from the leader before its own connection to it is up, and cannot lose it until then.
  const std::string connected = "event=peer-connected peer=" + std::to_string(leader_);
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::seconds(20);
  for (int node = 1; node <= 3; ++node) {
    while (node != leader_ && cluster_.log(node).find(connected) == std::string::npos) {
      ASSERT_LT(std::chrono::steady_clock::now(), deadline) << cluster_.log(node);
      std::this_thread::sleep_for(std::chrono::milliseconds(10));
    }
  }
  cluster_.Kill(leader_);
  const int next = cluster_.WaitForLeader();
  std::this_thread::sleep_for(std::chrono::milliseconds(300));
  const std::string log = cluster_.log(next);
  for (const char* event : {"event=starting", "event=recovered", "event=ready",
                            "event=peer-connected", "event=became-leader", "event=peer-lost"}) {
    EXPECT_NE(log.find(event), std::string::npos) << event << "\n" << log;
  }
  for (std::size_t at = 0; at < log.size(); at = log.find('\n', at) + 1) {
    const std::string line = log.substr(at, log.find('\n', at) - at);
    EXPECT_NE(line.find(" node=" + std::to_string(next) + " term="), std::string::npos) << line;
    EXPECT_NE(line.find(" role="), std::string::npos) << line;
  }
}

}  // namespace
}  // namespace lockstep::e2e
