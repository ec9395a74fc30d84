// Clients that read many large values at one moment, beside one that writes small ones: it goes on,
// and the memory that the answers took is given back. LOCKSTEP_READERS=24 makes it a long one; each
// reads 128 MiB. It tells how long the longest put took.

#include <grpcpp/create_channel.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <iostream>
#include <string>
#include <thread>
#include <vector>

#include "net/proto/kv.grpc.pb.h"
#include "tests/e2e/cluster.h"
#include "tests/e2e/measuring.h"
#include "tests/e2e/memory.h"
#include "tests/storage/temporary_folder.h"

namespace lockstep::e2e {
namespace {

constexpr int kKeys = 128;
constexpr std::size_t kValue = 1 << 20;

// Reads one value 128 times in one request, without a client of ours between. It waits for memory, and is not refused.
bool ReadMuch(const std::string& address) {
  grpc::ChannelArguments arguments;
  arguments.SetMaxReceiveMessageSize(-1);
  arguments.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);
  const auto kv = v1::Kv::NewStub(
      grpc::CreateCustomChannel(address, grpc::InsecureChannelCredentials(), arguments));
  v1::GetRequest request;
  for (int i = 0; i < kKeys; ++i) {
    request.add_keys("big");
  }
  grpc::ClientContext context;
  v1::GetResponse response;
  return kv->Get(&context, request, &response).ok() && response.results_size() == kKeys &&
         response.results(kKeys - 1).found().value().size() == kValue;
}

TEST(LargeReadsTest, PutsGoOnBesideThemAndTheirMemoryIsGivenBack) {
  const storage::TemporaryFolder folder;
  Cluster cluster(folder.path());
  const int leader = cluster.WaitForLeader();
  const std::uint64_t count = FromEnvironment("LOCKSTEP_READERS", 2);
  const auto writer = cluster.NewClient();
  ASSERT_TRUE(writer->Put("big", std::string(kValue, 'x')).done());
  const std::uint64_t before = Memory::Now(cluster.pid(leader));
  Memory memory(cluster.pid(leader));

  std::atomic<std::uint64_t> reading = count;
  std::atomic<int> failed = 0;
  std::vector<std::thread> readers;
  for (std::uint64_t i = 0; i < count; ++i) {
    readers.emplace_back([&] {
      failed += ReadMuch(cluster.client_address(leader)) ? 0 : 1;
      --reading;
    });
  }
  double longest = 0;
  int puts = 0;
  while (reading > 0) {
    const Clock::time_point begin = Clock::now();
    EXPECT_TRUE(writer->Put("small", std::to_string(++puts)).done());
    longest = std::max(longest, SecondsSince(begin));
  }
  for (std::thread& reader : readers) {
    reader.join();
  }
  EXPECT_EQ(failed, 0);

  std::uint64_t after = 0;
  for (int i = 0; i < 300; ++i) {
    after = Memory::Now(cluster.pid(leader));
    if (after < before + 100) {
      break;
    }
    std::this_thread::sleep_for(std::chrono::milliseconds(100));
  }
  memory.Stop();
  EXPECT_LT(after, before + 100);
  std::cout << count << " readers, " << puts << " puts, the longest took " << longest
            << " s; the leader's memory: " << memory.Describe() << "\n";
}

}  // namespace
}  // namespace lockstep::e2e
