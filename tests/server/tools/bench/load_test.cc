// Tests the load generator's requests, and its handling of valid and invalid responses.

#include "server/tools/bench/load.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "net/proto/cluster.pb.h"
#include "net/proto/etcd/rpc.pb.h"
#include "net/proto/kv.pb.h"
#include "tests/server/tools/bench/fake_server.h"

namespace lockstep::server::bench {
namespace {

namespace pb = etcdserverpb;

const std::map<std::string, std::uint64_t> kNoErrors;

// Uses one connection, because FakeServer serves one at a time.
LoadOptions SmallLoad(Operation operation, std::uint64_t requests) {
  LoadOptions options;
  options.mix = Mix{{{operation, 100}}};
  options.space.keys = 10;
  options.concurrency = 4;
  options.connections = 1;
  options.requests = requests;
  options.timeout = Seconds(30);
  return options;
}

// An in-memory store with parts of etcd's and Lockstep's APIs.
class Store {
 public:
  Reply operator()(const std::string& path, const std::string& message) {
    ++calls[path];
    if (path == "/etcdserverpb.KV/Put") {
      pb::PutRequest request;
      EXPECT_TRUE(request.ParseFromString(message));
      values[request.key()] = request.value();
      return {.message = pb::PutResponse().SerializeAsString()};
    }
    if (path == "/etcdserverpb.KV/Range") {
      pb::RangeRequest request;
      EXPECT_TRUE(request.ParseFromString(message));
      serializable += request.serializable() ? 1 : 0;
      pb::RangeResponse response;
      const auto end = request.range_end().empty() ? values.upper_bound(request.key())
                                                   : values.lower_bound(request.range_end());
      for (auto found = values.lower_bound(request.key()); found != end; ++found) {
        mvccpb::KeyValue& key_value = *response.add_kvs();
        key_value.set_key(found->first);
        key_value.set_mod_revision(revisions[found->first]);
        key_value.set_value(found->second);
      }
      return {.message = response.SerializeAsString()};
    }
    if (path == "/etcdserverpb.KV/Txn") {
      return {.message = Transact(message).SerializeAsString()};
    }
    if (path.find("/etcdserverpb.Lease/") == 0) {
      return HandleLeaseCall(path, message);
    }
    if (path == "/lockstep.v1.Kv/Put") {
      v1::PutRequest request;
      EXPECT_TRUE(request.ParseFromString(message));
      values[request.key()] = request.value();
      sequences.push_back(request.session().sequence());
      EXPECT_LT(request.session().acknowledged(), request.session().sequence() + 1);
      return {.message = v1::PutResponse().SerializeAsString()};
    }
    if (path == "/lockstep.v1.Kv/Get") {
      v1::GetRequest request;
      EXPECT_TRUE(request.ParseFromString(message));
      consistencies.push_back(request.consistency());
      v1::GetResponse response;
      v1::GetResult& result = *response.add_results();
      if (values.contains(request.keys(0))) {
        result.mutable_found()->set_value(values[request.keys(0)]);
      }
      return {.message = response.SerializeAsString()};
    }
    return {.grpc_status = "12", .grpc_message = "no%20such%20method"};
  }

  // Puts if there is no condition or the key's mod revision matches, else reads.
  pb::TxnResponse Transact(const std::string& message) {
    pb::TxnRequest request;
    EXPECT_TRUE(request.ParseFromString(message));
    pb::TxnResponse response;
    const bool holds = request.compare_size() == 0 ||
                       revisions[request.compare(0).key()] == request.compare(0).mod_revision();
    response.set_succeeded(holds);
    if (!holds) {
      ++conflicts;
      mvccpb::KeyValue& now = *response.add_responses()->mutable_response_range()->add_kvs();
      now.set_mod_revision(revisions[request.compare(0).key()]);
      return response;
    }
    response.mutable_header()->set_revision(++revision);
    for (const pb::RequestOp& operation : request.success()) {
      values[operation.request_put().key()] = operation.request_put().value();
      revisions[operation.request_put().key()] = revision;
      response.add_responses()->mutable_response_put();
    }
    largest_batch = std::max(largest_batch, request.success_size());
    return response;
  }

  Reply HandleLeaseCall(const std::string& path, const std::string& message) {
    if (path == "/etcdserverpb.Lease/LeaseGrant") {
      pb::LeaseGrantRequest request;
      EXPECT_TRUE(request.ParseFromString(message));
      const std::int64_t id = request.id() != 0 ? request.id() : ++revision;
      if (!leases.insert(id).second) {
        return {.grpc_status = "9", .grpc_message = "etcdserver: lease already exists"};
      }
      last_ttl = request.ttl();
      pb::LeaseGrantResponse response;
      response.set_id(id);
      return {.message = response.SerializeAsString()};
    }
    if (path == "/etcdserverpb.Lease/LeaseRevoke") {
      pb::LeaseRevokeRequest request;
      EXPECT_TRUE(request.ParseFromString(message));
      EXPECT_EQ(leases.erase(request.id()), 1u);
      return {.message = pb::LeaseRevokeResponse().SerializeAsString()};
    }
    pb::LeaseKeepAliveRequest request;
    EXPECT_TRUE(request.ParseFromString(message));
    ++renewals[request.id()];
    pb::LeaseKeepAliveResponse response;
    response.set_id(request.id());
    response.set_ttl(leases.contains(request.id()) ? 60 : 0);
    return {.message = response.SerializeAsString()};
  }

  std::map<std::string, std::string> values;
  std::map<std::string, std::int64_t> revisions;  // only transactions set them
  std::int64_t revision = 1;
  std::set<std::int64_t> leases;
  std::int64_t last_ttl = 0;
  std::map<std::int64_t, int> renewals;  // by lease
  int conflicts = 0;
  int largest_batch = 0;
  std::map<std::string, int> calls;
  std::vector<std::uint64_t> sequences;
  std::vector<int> consistencies;
  int serializable = 0;
};

TEST(LoadTest, PutsAndGetsOnBothStores) {
  for (const bool etcd : {true, false}) {
    Store store;
    FakeServer server(std::ref(store));
    const std::unique_ptr<Api> api = etcd ? MakeEtcdApi() : MakeLockstepApi(Seconds(1));
    LoadOptions fill = SmallLoad(Operation::kPut, 10);
    fill.space.distribution = Distribution::kSequential;
    const absl::StatusOr<LoadResult> filled = RunLoad(*api, {server.address()}, fill, {});
    ASSERT_TRUE(filled.ok()) << filled.status();
    EXPECT_EQ(filled->operations, 10u);
    EXPECT_EQ(filled->errors, kNoErrors);
    EXPECT_EQ(filled->AllLatencies().count(), 10u);
    EXPECT_EQ(store.values.size(), 10u);
    for (const Operation operation : {Operation::kGet, Operation::kGetSerializable}) {
      const absl::StatusOr<LoadResult> got =
          RunLoad(*api, {server.address()}, SmallLoad(operation, 500), {});
      ASSERT_TRUE(got.ok()) << got.status();
      EXPECT_EQ(got->operations, 500u);
      EXPECT_EQ(got->errors, kNoErrors);
    }
    EXPECT_EQ(store.serializable, etcd ? 500 : 0);
    EXPECT_EQ(std::count(store.consistencies.begin(), store.consistencies.end(),
                         v1::GetRequest::SERIALIZABLE),
              etcd ? 0 : 500);
  }
}

TEST(LoadTest, BatchesPutsInTransactions) {
  Store store;
  FakeServer server(std::ref(store));
  LoadOptions fill = SmallLoad(Operation::kPut, 10);
  fill.space.distribution = Distribution::kSequential;
  fill.keys_per_put = 4;
  const absl::StatusOr<LoadResult> filled = RunLoad(*MakeEtcdApi(), {server.address()}, fill, {});
  ASSERT_TRUE(filled.ok()) << filled.status();
  EXPECT_EQ(filled->errors, kNoErrors);
  EXPECT_EQ(filled->operations, 10u) << "each key is one";
  EXPECT_EQ(store.values.size(), 10u);
  EXPECT_EQ(store.largest_batch, 4);
  EXPECT_EQ(store.calls["/etcdserverpb.KV/Txn"], 3);
}

TEST(LoadTest, RangeFailsIfAKeyIsMissing) {
  Store store;
  FakeServer server(std::ref(store));
  for (std::uint64_t i = 0; i < 10; ++i) {
    store.values[KeySpace().Key(i)] = "x";
  }
  LoadOptions options = SmallLoad(Operation::kRange, 300);
  options.mix.range_keys = 7;
  absl::StatusOr<LoadResult> got = RunLoad(*MakeEtcdApi(), {server.address()}, options, {});
  ASSERT_TRUE(got.ok()) << got.status();
  EXPECT_EQ(got->errors, kNoErrors);
  EXPECT_EQ(got->operations, 300u);
  store.values.erase(KeySpace().Key(5));  // each range of seven has it
  got = RunLoad(*MakeEtcdApi(), {server.address()}, options, {});
  ASSERT_TRUE(got.ok()) << got.status();
  EXPECT_EQ(got->operations, 0u);
}

TEST(LoadTest, TransactionsStartFromListedRevisions) {
  Store store;
  FakeServer server(std::ref(store));
  for (std::uint64_t i = 0; i < 10; ++i) {
    store.values[KeySpace().Key(i)] = "x";
    store.revisions[KeySpace().Key(i)] = static_cast<std::int64_t>(100 + i);
  }
  LoadOptions options = SmallLoad(Operation::kTxn, 300);
  options.concurrency = 1;  // avoids conflicts
  const absl::StatusOr<LoadResult> done = RunLoad(*MakeEtcdApi(), {server.address()}, options, {});
  ASSERT_TRUE(done.ok()) << done.status();
  EXPECT_EQ(done->errors, kNoErrors);
  EXPECT_EQ(store.conflicts, 0);
  store.values.erase(KeySpace().Key(3));
  EXPECT_EQ(RunLoad(*MakeEtcdApi(), {server.address()}, options, {}).status().code(),
            absl::StatusCode::kNotFound);
}

TEST(LoadTest, HeartbeatsContinueWithTheKeysThatTheLastLoadMissed) {
  Store store;
  FakeServer server(std::ref(store));
  LoadOptions options = SmallLoad(Operation::kTxn, 5);
  options.space.distribution = Distribution::kRoundRobin;
  options.space.objects = Objects::kNodeLeases;
  for (std::uint64_t i = 0; i < 10; ++i) {
    store.values[options.space.Key(i)] = "x";
  }
  for (int load = 0; load < 2; ++load) {
    ASSERT_TRUE(RunLoad(*MakeEtcdApi(), {server.address()}, options, {}).ok());
  }
  EXPECT_EQ(store.conflicts, 0);
  for (const auto& [key, value] : store.values) {
    EXPECT_NE(value, "x") << key;
  }
}

TEST(LoadTest, LeasesAreRevokedAndKeptAlive) {
  Store store;
  FakeServer server(std::ref(store));
  const absl::StatusOr<LoadResult> granted =
      RunLoad(*MakeEtcdApi(), {server.address()}, SmallLoad(Operation::kLease, 100), {});
  ASSERT_TRUE(granted.ok()) << granted.status();
  EXPECT_EQ(granted->errors, kNoErrors);
  EXPECT_LE(store.leases.size(), 4u) << "each client has one at most";
  store.leases.clear();
  LoadOptions options = SmallLoad(Operation::kKeepAlive, 100);
  options.leases = 30;
  for (int round = 0; round < 2; ++round) {  // the leases already exist in the second round
    const absl::StatusOr<LoadResult> renewed =
        RunLoad(*MakeEtcdApi(), {server.address()}, options, {});
    ASSERT_TRUE(renewed.ok()) << renewed.status();
    EXPECT_EQ(renewed->errors, kNoErrors);
    EXPECT_EQ(renewed->operations, 100u);
    EXPECT_EQ(store.leases.size(), 30u);
  }
}

TEST(LoadTest, ShortLeasesAreRenewedInTurnAndThenRevoked) {
  Store store;
  FakeServer server(std::ref(store));
  LoadOptions options = SmallLoad(Operation::kKeepAlive, 90);
  options.leases = 30;
  options.lease_ttl = Seconds(10);
  options.space.distribution = Distribution::kSequential;
  ASSERT_TRUE(RunLoad(*MakeEtcdApi(), {server.address()}, options, {}).ok());
  EXPECT_EQ(store.last_ttl, 10);
  EXPECT_EQ(store.renewals.size(), 30u);
  for (const auto& [lease, times] : store.renewals) {
    EXPECT_EQ(times, 3) << lease;
  }
  EXPECT_TRUE(store.leases.empty());
}

TEST(LoadTest, CompactsEarlierHistoryOnceAndPhysically) {
  std::vector<pb::CompactionRequest> compactions;
  FakeServer server([&compactions](const std::string& path, const std::string& message) {
    if (path == "/etcdserverpb.KV/Compact") {
      EXPECT_TRUE(compactions.emplace_back().ParseFromString(message));
    }
    pb::RangeResponse response;  // only a header, which all responses have
    response.mutable_header()->set_revision(path == "/etcdserverpb.KV/Range" ? 7 : 100);
    return Reply{.message = response.SerializeAsString()};
  });
  LoadOptions options = SmallLoad(Operation::kPut, 0);
  options.warmup = Duration();
  options.duration = Milliseconds(1);
  options.compacts_history = true;
  const absl::StatusOr<LoadResult> result =
      RunLoad(*MakeEtcdApi(), {server.address()}, options, {});
  ASSERT_TRUE(result.ok()) << result.status();
  EXPECT_EQ(result->compactions, 1u);
  ASSERT_EQ(compactions.size(), 1u);
  EXPECT_EQ(compactions[0].revision(), 7);
  EXPECT_TRUE(compactions[0].physical());
}

TEST(LoadTest, MissingKeyIsAnError) {
  Store store;
  FakeServer server(std::ref(store));
  const absl::StatusOr<LoadResult> got =
      RunLoad(*MakeEtcdApi(), {server.address()}, SmallLoad(Operation::kGet, 7), {});
  ASSERT_TRUE(got.ok()) << got.status();
  EXPECT_EQ(got->operations, 0u);
  ASSERT_EQ(got->errors.size(), 1u);
  EXPECT_EQ(got->errors.begin()->second, 7u);
  EXPECT_NE(got->errors.begin()->first.find("key not found"), std::string::npos);
}

TEST(LoadTest, CountsBadResponsesByReason) {
  const std::vector<std::pair<Reply, std::string>> cases = {
      {{.grpc_status = "14", .grpc_message = "no leader, 100%25 sure"},
       "UNAVAILABLE: no leader, 100% sure"},
      {{.grpc_status = "99"}, "status 99"},
      {{.grpc_status = ""}, "the response has no gRPC status"},
      {{.grpc_status = "", .http_status = "404"},
       "HTTP status 404 instead of a gRPC response; peers and gRPC clients need HTTP/2, also "
       "through a proxy"},
      {{.message = "12345", .truncated = true}, "the response is truncated"},
      {{.message = "\xff\xff\xff"}, "malformed response"},
  };
  for (const auto& [reply, reason] : cases) {
    FakeServer server(
        [response = reply](const std::string&, const std::string&) { return response; });
    const absl::StatusOr<LoadResult> result =
        RunLoad(*MakeEtcdApi(), {server.address()}, SmallLoad(Operation::kPut, 20), {});
    ASSERT_TRUE(result.ok()) << result.status();
    const std::map<std::string, std::uint64_t> expected = {{reason, 20}};
    EXPECT_EQ(result->errors, expected);
    EXPECT_EQ(result->operations, 0u);
  }
}

TEST(LoadTest, RequestsTimeOut) {
  FakeServer server(
      [](const std::string&, const std::string&) { return Reply{.stay_silent = true}; });
  LoadOptions options = SmallLoad(Operation::kPut, 4);
  options.timeout = Milliseconds(200);
  const absl::StatusOr<LoadResult> result =
      RunLoad(*MakeEtcdApi(), {server.address()}, options, {});
  ASSERT_TRUE(result.ok()) << result.status();
  const std::map<std::string, std::uint64_t> expected = {{"no response in 0.2 s", 4}};
  EXPECT_EQ(result->errors, expected);
}

// On a busy machine, one response may take longer than the whole duration.
TEST(LoadTest, ExtendsDurationUntilFirstResponse) {
  FakeServer server([](const std::string&, const std::string&) {
    std::this_thread::sleep_for(std::chrono::milliseconds(100));
    return Reply();
  });
  LoadOptions options = SmallLoad(Operation::kPut, 0);
  options.concurrency = 1;
  options.warmup = Duration();
  options.duration = Milliseconds(1);
  const absl::StatusOr<LoadResult> result =
      RunLoad(*MakeEtcdApi(), {server.address()}, options, {});
  ASSERT_TRUE(result.ok()) << result.status();
  EXPECT_EQ(result->errors, kNoErrors);
  EXPECT_EQ(result->operations, 1u);
  EXPECT_GE(result->seconds, 0.1);
}

TEST(LoadTest, ReportsLostAndRefusedConnections) {
  Address gone;
  {
    FakeServer server(
        [](const std::string&, const std::string&) { return Reply{.hang_up = true}; });
    const absl::StatusOr<LoadResult> result =
        RunLoad(*MakeEtcdApi(), {server.address()}, SmallLoad(Operation::kPut, 4), {});
    EXPECT_EQ(result.status().message(),
              server.address().ToString() + ": the server closed the connection");
    gone = server.address();
  }
  const absl::StatusOr<LoadResult> result =
      RunLoad(*MakeEtcdApi(), {gone}, SmallLoad(Operation::kPut, 4), {});
  EXPECT_EQ(result.status().message(), gone.ToString() + ": Connection refused");
}

TEST(LoadTest, NoRequestIsSentBeforeItIsDue) {
  Store store;
  FakeServer server(std::ref(store));
  LoadOptions options = SmallLoad(Operation::kPut, 100);
  options.rate = 1000;
  const absl::StatusOr<LoadResult> result =
      RunLoad(*MakeEtcdApi(), {server.address()}, options, {});
  ASSERT_TRUE(result.ok()) << result.status();
  EXPECT_EQ(result->errors, kNoErrors);
  EXPECT_EQ(store.calls["/etcdserverpb.KV/Put"], 100);
  EXPECT_GE(result->seconds, 0.099);
}

// Avoids coordinated omission: a stall also delays the requests that could not be sent during it.
TEST(LoadTest, OpenLoopLatencyCountsFromDueTime) {
  bool stalled = false;
  FakeServer server([&stalled](const std::string&, const std::string&) {
    if (!std::exchange(stalled, true)) {
      std::this_thread::sleep_for(std::chrono::milliseconds(200));
    }
    return Reply();
  });
  LoadOptions options = SmallLoad(Operation::kPut, 200);
  options.rate = 1000;
  options.concurrency = 1;
  const absl::StatusOr<LoadResult> result =
      RunLoad(*MakeEtcdApi(), {server.address()}, options, {});
  ASSERT_TRUE(result.ok()) << result.status();
  EXPECT_EQ(result->operations, 200u);
  EXPECT_GE(result->AllLatencies().Quantile(0.5), 100'000'000u);
}

}  // namespace
}  // namespace lockstep::server::bench
