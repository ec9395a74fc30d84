// Tests the parts of etcd's services without a replica. The hand-written encoders are compared with protobuf's.

#include <gtest/gtest.h>

#include <cstdint>
#include <functional>
#include <limits>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/kv/types.h"
#include "net/proto/etcd/rpc.pb.h"
#include "net/system_environment.h"
#include "server/node/auth/password_queue.h"
#include "server/node/etcd/fields.h"
#include "server/node/etcd/kv_codec.h"
#include "server/node/etcd/member_service.h"
#include "server/node/etcd/multi_step_call.h"

namespace lockstep::server::etcd {
namespace {

// Returns keys whose fields cover the boundaries of varint sizes.
std::vector<kv::KeyValue> KeysOfAllSizes() {
  constexpr std::uint64_t kLargest = std::numeric_limits<std::int64_t>::max();
  std::vector<kv::KeyValue> keys;
  for (const std::size_t size : {0, 1, 127, 128, 16'383, 16'384, 3'000'000}) {
    keys.push_back({.key = "a key", .value = std::string(size, 'v'), .version = size});
  }
  keys.push_back({.key = std::string(1000, '\0'),
                  .value = "value",
                  .create_revision = {kLargest},
                  .mod_revision = {kLargest},
                  .version = kLargest,
                  .lease = {kLargest}});
  keys.push_back({.key = "deleted", .value = {}, .mod_revision = {7}});
  return keys;
}

// The bytes must be identical, because a client may depend on the order of fields.
TEST(EtcdCodecTest, RangeEncodingMatchesProtobuf) {
  kv::RangeResult result{.found = KeysOfAllSizes()};
  result.found.resize(result.found.size() + 1000, {.key = "key", .value = std::string(200, 'v')});
  for (const bool more : {false, true}) {
    result.more = more;
    result.count = more ? 1'000'000 : 0;
    pb::RangeResponse expected;
    Encode(result, &expected);
    std::string written;
    const auto tail = EncodeInPieces(result, 64 << 10);
    ASSERT_EQ(tail->bytes(), expected.ByteSizeLong());
    tail->AppendPiece(&written);
    EXPECT_LT(written.size(), expected.ByteSizeLong());
    while (tail->bytes() > 0) {
      tail->AppendPiece(&written);
    }
    EXPECT_TRUE(written == expected.SerializeAsString());
  }
}

TEST(EtcdCodecTest, NestedTransactionsAreEncodedInPieces) {
  const kv::RangeResult range{.found = KeysOfAllSizes()};
  const kv::TransactionResult innermost{.results = {range}};
  const kv::TransactionResult inner{
      .succeeded = true,
      .results = {kv::PutResult{}, kv::NestedResult{{innermost}}, kv::RangeResult{},
                  kv::DeleteRangeResult{.deleted = 9, .previous = KeysOfAllSizes()}}};
  kv::TransactionResult result{
      .results = {kv::NestedResult{{inner}}, kv::NestedResult{{kv::TransactionResult{}}}, range}};
  result.revision = {5};
  pb::TxnResponse expected;
  Encode(result, &expected);
  pb::TxnResponse head;
  const auto tail = EncodeInPieces(result, 64 << 10, &head);
  std::string written = head.SerializeAsString();
  ASSERT_EQ(written.size() + tail->bytes(), expected.ByteSizeLong());
  while (tail->bytes() > 0) {
    const std::size_t before = written.size();
    tail->AppendPiece(&written);
    EXPECT_LT(written.size() - before, 4'000'000U);  // one of the largest values
  }
  pb::TxnResponse parsed;
  ASSERT_TRUE(parsed.ParseFromString(written));
  EXPECT_TRUE(parsed.SerializeAsString() == expected.SerializeAsString());
}

TEST(EtcdCodecTest, KeyValueEncodingMatchesProtobuf) {
  for (const kv::KeyValue& key_value : KeysOfAllSizes()) {
    mvccpb::Event expected;
    Encode(key_value, expected.mutable_kv());
    Encode(key_value, expected.mutable_prev_kv());
    std::string written;
    AppendKeyValue(mvccpb::Event::kKvFieldNumber, key_value, &written);
    AppendKeyValue(mvccpb::Event::kPrevKvFieldNumber, key_value, &written);
    EXPECT_TRUE(written == expected.SerializeAsString()) << key_value.key;
  }
}

// Replies to each request immediately.
class FakeDispatcher final : public Dispatcher {
 public:
  FakeDispatcher() : Dispatcher({}, &net::SystemEnvironment(), &ledger) {}
  static inline MemoryLedger ledger;
  void PollDiskSpace(Execution) override {}

  std::function<ReplyResult()> reply;
  Status status;

 private:
  void Enqueue(std::vector<ClientRequest> requests, Execution) override {
    for (const ClientRequest& request : requests) {
      request.done(reply(), {});
    }
  }
  void Enqueue(Control control) override { std::get<StatusQuery>(control).done(&status); }
};

struct FakeStreamClient final : rpc::Client {
  const std::string& peer() const override { return address; }
  std::string_view Header(std::string_view) const override { return {}; }
  void SetHeader(std::string_view, std::string_view) override {}
  void Send(const google::protobuf::MessageLite&) override {}
  void SendBytes(std::string_view) override {}
  void Finish(rpc::Status status) override { code = status.code; }
  std::size_t waiting_bytes() const override { return 0; }

  std::string address;
  std::optional<absl::StatusCode> code;
};

Task<absl::Status> ReadTwice(MultiStepCall& call, const std::string&) {
  const Read read{.keys = {"k"}};
  co_await call.SubmitRead(read);
  co_await call.SubmitRead(read);
  co_return absl::OkStatus();
}

class EtcdServiceTest : public ::testing::Test {
 protected:
  Settings settings_;
  FakeDispatcher dispatcher_;
  ServiceContext node_{
      .settings = &settings_, .environment = &net::SystemEnvironment(), .dispatcher = &dispatcher_};
};

TEST_F(EtcdServiceTest, LimitsOnlyConsecutiveReadRetries) {
  const auto run = [this](int refusals_per_read) {
    dispatcher_.reply = [refusals_per_read, attempts = 0]() mutable -> ReplyResult {
      if (++attempts % (refusals_per_read + 1) == 0) {
        return ReadResult();
      }
      return Refusal{.reason = Reason::kNotLeader};
    };
    std::function<void()> next;
    MultiStepCalls calls(&node_, [&next](std::function<void()> step) { next = std::move(step); });
    FakeStreamClient client;
    MultiStepCall call(&calls, &client, &ReadTwice, MultiStepCall::Codes::kExact);
    call.OnMessage({});
    while (next) {
      std::exchange(next, nullptr)();
    }
    return client.code;
  };
  EXPECT_EQ(run(100), absl::StatusCode::kOk);
  EXPECT_EQ(run(101), absl::StatusCode::kUnavailable);
}

TEST_F(EtcdServiceTest, FullPasswordQueueRefusesTheHostWithTheMostSlots) {
  node_.thresholds.password_tasks = 0;
  node_.thresholds.queued_passwords_max = 10;
  std::vector<std::string> refused;
  PasswordQueue queue(&node_);
  const auto add = [&](const std::string& peer, std::size_t bytes) {
    queue.Add(peer, bytes, [&refused, peer](PasswordQueue::Admission) { refused.push_back(peer); });
  };
  add("large:1", 8 << 10);
  add("small:1", 10);
  add("small:2", 10);
  EXPECT_EQ(refused, std::vector<std::string>{"large:1"});
}

TEST_F(EtcdServiceTest, InvalidMembershipChangeReportsItsCause) {
  dispatcher_.status.id = dispatcher_.status.leader = NodeId{1};
  dispatcher_.status.membership.membership.members[{1}].voter = true;
  dispatcher_.reply = [] { return Refusal{.reason = Reason::kInvalid, .text = "the cause"}; };
  const auto error_of = [this](const raft::MembershipChange& change) {
    MemberChange::Outcome outcome;
    MemberChanges changes(&node_);
    changes.Submit({.plan = [&](const raft::Membership&) { return std::optional(change); },
                    .done = [&](MemberChange::Outcome result) { outcome = std::move(result); }});
    changes.Stop();  // waits for the first attempt
    return std::get<absl::Status>(outcome);
  };
  EXPECT_EQ(error_of({.add = raft::NewMember()}),
            absl::FailedPreconditionError("etcdserver: the cause"));
  EXPECT_EQ(
      error_of({.standings = {{NodeId{1}, raft::Standing::kNone}}}),
      absl::UnknownError("etcdserver: re-configuration failed due to not enough started members"));
}

}  // namespace
}  // namespace lockstep::server::etcd
