// Real processes on small disks: they are filled until writes are refused, and emptied again.

#include <gtest/gtest.h>
#include <sched.h>
#include <sys/mount.h>
#include <sys/stat.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <chrono>
#include <cstdint>
#include <cstdio>
#include <filesystem>
#include <memory>
#include <string>
#include <system_error>
#include <thread>
#include <vector>

#include "core/random.h"
#include "tests/e2e/cluster.h"
#include "tests/e2e/measuring.h"
#include "tests/storage/temporary_folder.h"

namespace lockstep::e2e {
namespace {

constexpr int kNodes = 3;

// A file system in memory for each node's folder, which only this process and its children see.
class SmallDisks {
 public:
  SmallDisks(const std::string& folder, std::uint64_t mib) {
    if (unshare(CLONE_NEWNS) != 0 ||
        mount("none", "/", nullptr, MS_REC | MS_PRIVATE, nullptr) != 0) {
      problem_ = std::error_code(errno, std::generic_category()).message();
      return;
    }
    for (int node = 1; node <= kNodes; ++node) {
      const std::string path = folder + "/node" + std::to_string(node);
      mkdir(path.c_str(), 0700);
      const std::string size = "size=" + std::to_string(mib) + "m";
      if (mount("tmpfs", path.c_str(), "tmpfs", 0, size.c_str()) != 0) {
        problem_ = std::error_code(errno, std::generic_category()).message();
        return;
      }
      paths_.push_back(path);
    }
  }
  ~SmallDisks() {
    for (const std::string& path : paths_) {
      umount2(path.c_str(), MNT_DETACH);
    }
  }
  SmallDisks(const SmallDisks&) = delete;
  SmallDisks& operator=(const SmallDisks&) = delete;

  // Why there are none; empty if there are.
  const std::string& problem() const { return problem_; }

  // On the fullest.
  std::uint64_t FreeBytes() const {
    std::uint64_t least = UINT64_MAX;
    for (const std::string& path : paths_) {
      least = std::min<std::uint64_t>(least, std::filesystem::space(path).available);
    }
    return least;
  }

 private:
  std::string problem_;
  std::vector<std::string> paths_;
};

class FullDiskTest : public testing::Test {
 protected:
  // As large as that, they are filled with the default settings.
  const std::uint64_t large_mib_ = FromEnvironment("LOCKSTEP_DISK_MIB", 0);
  const std::uint64_t value_bytes_ = FromEnvironment("LOCKSTEP_VALUE_BYTES", 100'000);
  const int writers_ = large_mib_ > 0 ? 32 : 4;

  const storage::TemporaryFolder folder_;
  const SmallDisks disks_{folder_.path(), large_mib_ > 0 ? large_mib_ : 64};

  static std::string Key(int writer, int number) {
    return std::to_string(writer) + "." + std::to_string(number);
  }
  std::string Value(const std::string& key) const {
    std::string value = key;
    for (Random random(1); value.size() < value_bytes_;) {  // incompressible
      const std::uint64_t bytes = random.Next();
      value.append(reinterpret_cast<const char*>(&bytes), sizeof bytes);
    }
    return value;
  }

  // Each writer puts key after key until it is told that there is no space, for a second: a leader
  // may be about to make way. Returns how many keys each has put.
  std::vector<int> Fill(Cluster& cluster) {
    std::vector<int> stored(static_cast<std::size_t>(writers_));
    std::vector<std::thread> threads;
    for (int writer = 0; writer < writers_; ++writer) {
      threads.emplace_back([&, writer] {
        const std::unique_ptr<net::Client> client = cluster.NewClient();
        int& number = stored[static_cast<std::size_t>(writer)];
        for (int refused = 0; refused < 10;) {
          const std::string key = Key(writer, number);
          const auto put = client->Put(key, Value(key));
          if (put.done()) {
            ++number;
            refused = 0;
            continue;
          }
          // Not known if an earlier attempt was not answered in time. The key is put again.
          const net::ErrorKind kind =
              put.not_done() != nullptr ? put.not_done()->kind : put.unknown()->kind;
          ASSERT_EQ(kind, net::ErrorKind::kNoSpace) << net::Name(kind);
          ++refused;
          std::this_thread::sleep_for(std::chrono::milliseconds(100));
        }
      });
    }
    for (std::thread& thread : threads) {
      thread.join();
    }
    return stored;
  }

  void ReadAndDelete(Cluster& cluster, const std::vector<int>& stored) {
    std::vector<std::thread> threads;
    for (int writer = 0; writer < writers_; ++writer) {
      threads.emplace_back([&, writer] {
        const std::unique_ptr<net::Client> client = cluster.NewClient();
        for (int i = 0; i < stored[static_cast<std::size_t>(writer)]; ++i) {
          const std::string key = Key(writer, i);
          const auto got = client->Get(key);
          ASSERT_TRUE(got.done());
          ASSERT_TRUE(got.value().keys.front().has_value()) << key << " was acknowledged";
          ASSERT_EQ(got.value().keys.front()->value, Value(key));
          ASSERT_TRUE(client->Delete(key).done());
        }
      });
    }
    for (std::thread& thread : threads) {
      thread.join();
    }
  }
};

TEST_F(FullDiskTest, ItIsReadAndEmptiedAndFilledAgain) {
  if (!disks_.problem().empty()) {
    GTEST_SKIP() << "only root may mount file systems: " << disks_.problem();
  }
  ClusterOptions options{.nodes = kNodes, .flags = {}};
  if (large_mib_ == 0) {
    options.flags = {"--disk-reserve-mib=24", "--checkpoint-bytes=2000000"};
  }
  Cluster cluster(folder_.path(), options);
  cluster.WaitForLeader();
  std::atomic<bool> over = false;
  std::atomic<std::uint64_t> least = UINT64_MAX;
  std::thread watcher([&] {
    while (!over) {
      least = std::min<std::uint64_t>(least, disks_.FreeBytes());
      std::this_thread::sleep_for(std::chrono::milliseconds(2));
    }
  });
  for (int round = 0; round < 3; ++round) {
    const std::vector<int> stored = Fill(cluster);
    int keys = 0;
    for (const int each : stored) {
      keys += each;
    }
    const std::uint64_t after_filling = least;
    ReadAndDelete(cluster, stored);
    std::printf("round %d: %d keys stored; least room %.1f MiB, and %.1f MiB after deletes\n",
                round, keys, static_cast<double>(after_filling) / (1 << 20),
                static_cast<double>(least) / (1 << 20));
    EXPECT_GT(keys, 100) << "what was deleted has made no room";
  }
  over = true;
  watcher.join();
  cluster.WaitForAgreement();
  int full = 0;
  for (int node = 1; node <= kNodes; ++node) {
    EXPECT_EQ(cluster.log(node).find("disk-failed"), std::string::npos) << cluster.log(node);
    full += cluster.log(node).find("no-space") != std::string::npos ? 1 : 0;
  }
  // Writes stop once no quorum has space, so the last member may never reach its reserve.
  EXPECT_GT(full, kNodes / 2);
}

}  // namespace
}  // namespace lockstep::e2e
