// Three nodes under load on a machine where everything else goes wrong, one thing after the other:
// connections rush in, or stay silent, nobody reads the logs, no files can be opened, and other
// programs look into the databases. Nothing acknowledged is lost, all is linearizable, and no node
// ends.
//
// LOCKSTEP_SOAK_SECONDS: how long all of it takes (default 15). It tells how long a client that
// writes all the time has waited at most, and what memory the nodes have at the beginning and at
// the end; and for each trouble how long no write of a mixed load succeeded, which pauses by
// itself.

#include <fcntl.h>
#include <gtest/gtest.h>
#include <sqlite3.h>
#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <chrono>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <iostream>
#include <map>
#include <memory>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "sim/history/linearizability.h"
#include "tests/e2e/cluster.h"
#include "tests/e2e/machines.h"
#include "tests/e2e/measuring.h"
#include "tests/e2e/memory.h"
#include "tests/e2e/workload.h"
#include "tests/storage/temporary_folder.h"
#include "tests/support/http.h"

namespace lockstep::e2e {
namespace {

using std::chrono::milliseconds;

// Calls something again and again, on a thread of its own, while this lives.
class Repeating {
 public:
  explicit Repeating(std::function<void()> act)
      : thread_([this, act = std::move(act)] {
          while (!stop_) {
            act();
          }
        }) {}
  ~Repeating() {
    stop_ = true;
    thread_.join();
  }
  Repeating(const Repeating&) = delete;
  Repeating& operator=(const Repeating&) = delete;

 private:
  std::atomic<bool> stop_ = false;
  std::thread thread_;
};

// The log of a process, which goes to a pipe. It is read while this lives.
class LogReader {
 public:
  explicit LogReader(const std::string& pipe)
      : descriptor_(open(pipe.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC)) {}
  ~LogReader() {
    reading_.reset();
    close(descriptor_);
  }
  LogReader(const LogReader&) = delete;
  LogReader& operator=(const LogReader&) = delete;

 private:
  void Read() const {
    char buffer[65536];
    if (read(descriptor_, buffer, sizeof(buffer)) <= 0) {
      std::this_thread::sleep_for(milliseconds(5));
    }
  }

  const int descriptor_;
  std::unique_ptr<Repeating> reading_ = std::make_unique<Repeating>([this] { Read(); });
};

// Nothing more fits into the pipe.
void Fill(const std::string& pipe) {
  const int descriptor = open(pipe.c_str(), O_WRONLY | O_NONBLOCK | O_CLOEXEC);
  const std::string text(4096, '\n');
  while (write(descriptor, text.data(), text.size()) > 0) {
  }
  EXPECT_EQ(errno, EAGAIN);
  close(descriptor);
}

// A process can open no more files than it has, while this lives.
class NoDescriptors {
 public:
  explicit NoDescriptors(pid_t pid) : pid_(pid) {
    rlimit now{};
    EXPECT_EQ(prlimit(pid_, RLIMIT_NOFILE, nullptr, &before_), 0);
    now = before_;
    now.rlim_cur = 0;
    for (const auto& open :
         std::filesystem::directory_iterator("/proc/" + std::to_string(pid) + "/fd")) {
      now.rlim_cur = std::max<rlim_t>(now.rlim_cur, std::stoul(open.path().filename()) + 1);
    }
    EXPECT_EQ(prlimit(pid_, RLIMIT_NOFILE, &now, nullptr), 0);
  }
  ~NoDescriptors() { EXPECT_EQ(prlimit(pid_, RLIMIT_NOFILE, &before_, nullptr), 0); }
  NoDescriptors(const NoDescriptors&) = delete;
  NoDescriptors& operator=(const NoDescriptors&) = delete;

 private:
  const pid_t pid_;
  rlimit before_{};
};

// As tools do that copy databases or look into them.
void LockForAMoment(const std::string& database) {
  sqlite3* opened = nullptr;
  if (sqlite3_open_v2(database.c_str(), &opened, SQLITE_OPEN_READWRITE, nullptr) == SQLITE_OK &&
      sqlite3_exec(opened, "BEGIN IMMEDIATE", nullptr, nullptr, nullptr) == SQLITE_OK) {
    std::this_thread::sleep_for(milliseconds(20));
    sqlite3_exec(opened, "ROLLBACK", nullptr, nullptr, nullptr);
  }
  sqlite3_close(opened);
  std::this_thread::sleep_for(milliseconds(100));
}

class Soak {
 public:
  explicit Soak(const std::string& folder)
      : folder_(folder),
        cluster_(folder,
                 {.nodes = 3,
                  .flags = {"--election-timeout-ms=500", "--heartbeat-ms=50",
                            "--checkpoint-entries=1000"},
                  // A pipe that is open for reading too, so that it can fill up.
                  .starter = {"/bin/bash", "-c",
                              R"(mkfifo "$0/log.$$" && exec "$@" 2<>"$0/log.$$")", folder}}) {
    ReadLogs();
    cluster_.WaitForLeader();
  }

  void Run(std::chrono::seconds length) {
    const std::vector<
        std::pair<std::string, std::function<void(std::vector<std::shared_ptr<void>>&)>>>
        troubles = {
            {"none", [](auto&) {}},
            {"connections rush in",
             [this](auto& held) {
               for (int node = 1; node <= cluster_.size(); ++node) {
                 held.push_back(std::make_shared<Repeating>([port = cluster_.ports(node)[1]] {
                   std::vector<std::unique_ptr<Connection>> rush;
                   for (int i = 0; i < 200; ++i) {
                     rush.push_back(std::make_unique<Connection>(port));
                   }
                 }));
               }
             }},
            {"connections are silent",
             [this](auto& held) {
               for (int node = 1; node <= cluster_.size(); ++node) {
                 for (const int port : cluster_.ports(node)) {
                   for (int i = 0; i < 100; ++i) {
                     held.push_back(std::make_shared<Connection>(port));
                   }
                 }
               }
             }},
            {"nobody reads the logs",
             [this](auto&) {
               logs_.clear();
               for (int node = 1; node <= cluster_.size(); ++node) {
                 Fill(LogOf(node));
               }
               // Each has something to say of it.
               EXPECT_TRUE(cluster_.NewClient()->TransferLeadership(NodeId()).done());
             }},
            {"no files can be opened",
             [this](auto& held) {
               for (int node = 1; node <= cluster_.size(); ++node) {
                 held.push_back(std::make_shared<NoDescriptors>(cluster_.pid(node)));
               }
             }},
            {"others lock the databases", [this](auto& held) {
               for (int node = 1; node <= cluster_.size(); ++node) {
                 held.push_back(std::make_shared<Repeating>([this, node] {
                   LockForAMoment(folder_ + "/node" + std::to_string(node) + "/state.db");
                 }));
               }
             }}};
    std::map<int, std::uint64_t> memory;
    for (int node = 1; node <= cluster_.size(); ++node) {
      memory[node] = Memory::Now(cluster_.pid(node));
    }
    // Enough in a short test, and in a long one no more than can be checked.
    Workload workload(
        {.pause = length > std::chrono::seconds(60) ? milliseconds(50) : milliseconds(5)},
        [this] { return cluster_.NewClient(); });
    Writer writer(cluster_.NewClient());
    for (const auto& [name, begin] : troubles) {
      const std::int64_t since = Workload::Now();
      {
        std::vector<std::shared_ptr<void>> held;
        begin(held);
        std::this_thread::sleep_for(milliseconds(length) / troubles.size());
      }
      ReadLogs();
      std::cout << name << ": at most "
                << std::chrono::duration_cast<milliseconds>(
                       workload.LongestWithoutWrite(since, Workload::Now()))
                       .count()
                << " ms without a successful write of the mixed load, its own pauses included"
                << std::endl;
      EXPECT_TRUE(workload.FirstWriteAfter(since)) << name;
    }
    workload.Stop();
    writer.Stop();
    EXPECT_EQ(writer.CountLost(cluster_.NewClient().get()), 0) << "of " << writer.written();
    EXPECT_GT(writer.written(), 100);
    cluster_.WaitForAgreement();
    for (const auto& [node, before] : memory) {
      std::cout << "node " << node << ": " << before << " MiB before, "
                << Memory::Now(cluster_.pid(node)) << " MiB after" << std::endl;
    }
    const sim::history::History history = workload.TakeHistory();
    std::cout
        << history.operations.size() << " operations, " << writer.written()
        << " keys written once and all of them read again; between two of those writes at most "
        << writer.longest_wait().count() << " ms" << std::endl;
    const auto report = sim::history::CheckLinearizability(history, {.steps_max = 200'000'000});
    ASSERT_TRUE(report.ok()) << report.status();
    EXPECT_EQ(report->verdict, sim::history::Verdict::kLinearizable);
  }

 private:
  void ReadLogs() {
    logs_.clear();
    for (int node = 1; node <= cluster_.size(); ++node) {
      logs_.push_back(std::make_unique<LogReader>(LogOf(node)));
    }
  }
  std::string LogOf(int node) const {
    return folder_ + "/log." + std::to_string(cluster_.pid(node));
  }

  const std::string folder_;
  Cluster cluster_;
  std::vector<std::unique_ptr<LogReader>> logs_;
};

TEST(SoakTest, WhateverTheMachineDoesTheClusterServes) {
  const storage::TemporaryFolder folder;
  Soak(folder.path()).Run(std::chrono::seconds(FromEnvironment("LOCKSTEP_SOAK_SECONDS", 15)));
}

}  // namespace
}  // namespace lockstep::e2e
