// A member that has nothing gets all data by a snapshot, in parts, while clients write: its
// connection breaks once on the way, and it is killed once, and it goes on where it was.
// scripts/measure-snapshot runs it with a gigabyte.
//
// LOCKSTEP_SNAPSHOT_KEYS: how many (default 2000). LOCKSTEP_SNAPSHOT_BYTES: of each value (default
// 4000). LOCKSTEP_SNAPSHOT_RATE: --snapshot-bytes-per-second (default 2,000,000).
// LOCKSTEP_SNAPSHOT_SECONDS: for how long the writes before it are counted (default 2).

#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <iostream>
#include <string>
#include <thread>
#include <vector>

#include "core/random.h"
#include "tests/e2e/cluster.h"
#include "tests/e2e/measuring.h"
#include "tests/e2e/memory.h"
#include "tests/storage/temporary_folder.h"

namespace lockstep::e2e {
namespace {

void SleepFor(std::chrono::milliseconds time) { std::this_thread::sleep_for(time); }

// Writes small values for as long as it lives, with so many clients' threads.
class Load {
 public:
  Load(net::Client* client, int threads) {
    for (int i = 0; i < threads; ++i) {
      threads_.emplace_back([this, client, i] {
        while (!stop_) {
          const Clock::time_point begin = Clock::now();
          const bool done = client->Put("load" + std::to_string(i), std::string(100, 'l')).done();
          done_ += done ? 1 : 0;
          written_ += done ? 1 : 0;
          const auto took =
              std::chrono::duration_cast<std::chrono::milliseconds>(Clock::now() - begin).count();
          std::int64_t slowest = slowest_ms_;
          while (took > slowest && !slowest_ms_.compare_exchange_weak(slowest, took)) {
          }
        }
      });
    }
  }
  ~Load() {
    stop_ = true;
    for (std::thread& thread : threads_) {
      thread.join();
    }
  }

  void Begin() {
    begin_ = Clock::now();
    done_ = 0;
    slowest_ms_ = 0;
  }
  double PerSecond() const { return static_cast<double>(done_) / SecondsSince(begin_); }
  std::int64_t slowest_ms() const { return slowest_ms_; }
  // What the history has of all writes, about.
  double bytes() const { return static_cast<double>(written_) * 140; }

 private:
  Clock::time_point begin_ = Clock::now();
  std::atomic<std::uint64_t> done_ = 0;
  std::atomic<std::uint64_t> written_ = 0;
  std::atomic<std::int64_t> slowest_ms_ = 0;
  std::atomic<bool> stop_ = false;
  std::vector<std::thread> threads_;
};

// Incompressible values, by transactions of some 100 kB.
void WriteAll(net::Client* client, std::uint64_t keys, std::uint64_t value_bytes) {
  const std::uint64_t batch = std::clamp<std::uint64_t>(100'000 / value_bytes, 1, 100);
  std::atomic<std::uint64_t> next = 0;
  std::atomic<std::uint64_t> failed = 0;
  std::vector<std::thread> writers;
  for (int i = 0; i < 16; ++i) {
    writers.emplace_back([&] {
      for (std::uint64_t begin = 0; (begin = next.fetch_add(batch)) < keys;) {
        kv::Transaction transaction;
        for (std::uint64_t n = begin; n < std::min(begin + batch, keys); ++n) {
          std::string value(value_bytes, 'v');
          Random random(n);
          std::generate(value.begin(), value.end(),
                        [&random] { return static_cast<char>(random.Next()); });
          transaction.then.emplace_back(kv::Put{"key" + std::to_string(n), std::move(value)});
        }
        failed += client->Transact(transaction, {Seconds(60)}).done() ? 0 : 1;
      }
    });
  }
  for (std::thread& writer : writers) {
    writer.join();
  }
  ASSERT_EQ(failed, 0u);
}

TEST(SnapshotTest, AnInterruptedSnapshotGoesOnWhereItWasWhileClientsWrite) {
  const std::uint64_t keys = FromEnvironment("LOCKSTEP_SNAPSHOT_KEYS", 2000);
  const std::uint64_t value_bytes = FromEnvironment("LOCKSTEP_SNAPSHOT_BYTES", 4000);
  const std::uint64_t rate = FromEnvironment("LOCKSTEP_SNAPSHOT_RATE", 2'000'000);
  const std::uint64_t seconds = FromEnvironment("LOCKSTEP_SNAPSHOT_SECONDS", 2);
  const double data = static_cast<double>(keys * value_bytes);
  const std::uint64_t part = std::min<std::uint64_t>(keys * value_bytes / 100, 1 << 20);
  const storage::TemporaryFolder folder;
  Cluster cluster(folder.path(), {.flags = {"--entries-retained", "100", "--checkpoint-entries",
                                            "500", "--snapshot-part-bytes", std::to_string(part),
                                            "--snapshot-bytes-per-second", std::to_string(rate)}});
  const int leader = cluster.WaitForLeader();
  const int follower = leader % 3 + 1;
  const auto client = cluster.NewClient();
  cluster.Kill(follower);
  Clock::time_point begin = Clock::now();
  WriteAll(client.get(), keys, value_bytes);
  std::cout << keys << " keys of " << value_bytes << " bytes written in " << SecondsSince(begin)
            << " s" << std::endl;

  Load load(client.get(), 16);
  SleepFor(std::chrono::seconds(1));
  load.Begin();
  SleepFor(std::chrono::seconds(seconds));
  const double before = load.PerSecond();
  std::cout << "before: " << before << " writes a second, the slowest " << load.slowest_ms()
            << " ms" << std::endl;

  const auto read = [&] {
    return cluster.Metric(leader, "lockstep_snapshot_read_bytes_total").value_or(0);
  };
  const auto wait_until_read = [&](double share) {
    const Clock::time_point since = Clock::now();
    while (read() < share * data) {
      ASSERT_LT(SecondsSince(since), 300) << cluster.log(leader);
      SleepFor(std::chrono::milliseconds(20));
    }
  };
  Memory of_leader(cluster.pid(leader));
  load.Begin();
  begin = Clock::now();
  cluster.Start(follower);
  wait_until_read(0.3);
  cluster.Pause(follower);  // its connections are given up
  SleepFor(std::chrono::seconds(3));
  cluster.Resume(follower);
  wait_until_read(0.6);
  const double first_life = SecondsSince(begin);
  const double whole = data + load.bytes();  // at most, as it was when the snapshot began
  cluster.Kill(follower);
  const Clock::time_point again = Clock::now();
  cluster.Start(follower);
  const double ready = SecondsSince(again);
  Memory of_follower(cluster.pid(follower));
  const auto installed = [&] {
    return cluster.log(follower).find("snapshot-installed") != std::string::npos;
  };
  while (!installed()) {
    ASSERT_LT(SecondsSince(again), 300) << cluster.log(leader) << cluster.log(follower);
    SleepFor(std::chrono::milliseconds(20));
  }
  const double meanwhile = load.PerSecond();
  of_leader.Stop();
  of_follower.Stop();
  std::cout << "meanwhile: " << meanwhile << " writes a second (" << 100 * meanwhile / before
            << " %), the slowest " << load.slowest_ms() << " ms\n"
            << "installed after " << first_life << " s, a kill -9, and " << SecondsSince(again)
            << " s, " << ready << " s of them until it was ready; " << read() / data
            << " times the data was read\n"
            << "memory of the leader: " << of_leader.Describe()
            << "\nmemory of the follower: " << of_follower.Describe() << std::endl;

  if (cluster.WaitForLeader() == leader) {  // a loaded machine may have elected another
    EXPECT_LT(read(), 1.2 * whole) << "it began anew";
    EXPECT_GE(cluster.Metric(leader, "lockstep_snapshots_resumed_total").value_or(0), 1);
  }
}

}  // namespace
}  // namespace lockstep::e2e
