// The table of methods agrees with the .proto files, and its costs are charged.

#include "server/node/rpc/method_table.h"

#include <google/protobuf/descriptor.h>
#include <gtest/gtest.h>

#include <deque>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include "net/introduction.h"
#include "net/proto/etcd/rpc.pb.h"
#include "net/proto/kv.pb.h"
#include "net/system_environment.h"
#include "server/node/assembly/call_gate.h"
#include "server/node/rpc/request_cost.h"

namespace lockstep::server {
namespace {

static_assert(!std::is_default_constructible_v<methods::Cost>);
static_assert(!std::is_constructible_v<methods::Row, const char*, Access>);
static_assert(!std::is_constructible_v<methods::Row, const char*, methods::Cost>);

TEST(MethodTableTest, HasOneRowForEachMethodOfItsFiles) {
  std::multiset<std::string> rows;
  std::set<std::string> described = {net::kExchangeMethod};  // peer.proto has no descriptors
  for (const methods::Row* const row : methods::kAll) {
    rows.insert(row->path);
    if (row == &methods::kPeerExchange) {
      continue;
    }
    const google::protobuf::FileDescriptor& file = *methods::DescriptorOf(*row).file();
    for (int i = 0; i < file.service_count(); ++i) {
      const google::protobuf::ServiceDescriptor& service = *file.service(i);
      for (int j = 0; j < service.method_count(); ++j) {
        described.insert("/" + service.full_name() + "/" + service.method(j)->name());
      }
    }
  }
  EXPECT_EQ(rows, std::multiset(described.begin(), described.end()));
}

TEST(MethodTableTest, ColumnsFitTheKindOfMethod) {
  std::set<std::string_view> routes;
  for (const methods::Row* const row : methods::kAll) {
    SCOPED_TRACE(row->path);
    EXPECT_EQ(row->cost.call_bytes == 0, row->Has(methods::kPeersOnly));
    for (const std::string_view route : row->routes) {
      EXPECT_TRUE(route.empty() || routes.insert(route).second);
    }
    if (!row->Has(methods::kPeersOnly) && methods::DescriptorOf(*row).server_streaming()) {
      EXPECT_EQ(row->label, methods::kNoLabel);
      EXPECT_FALSE(row->cost.has_operations);
    } else {
      EXPECT_FALSE(row->Has(methods::kEndless));
    }
  }
}

std::string TxnOfGets(int gets) {
  etcdserverpb::TxnRequest request;
  for (int i = 0; i < gets; ++i) {
    request.add_success()->mutable_request_range()->set_key("k");
  }
  return request.SerializeAsString();
}

std::optional<std::uint64_t> CostOfRequest(const methods::Row& row, const std::string& request) {
  return rpc::RequestCost(row.cost, *methods::DescriptorOf(row).input_type(), request, 2000);
}

constexpr std::uint64_t kOperationCost = methods::kTxn.cost.element_bytes;

TEST(RequestCostTest, CountsOperationsAtAnyDepth) {
  etcdserverpb::TxnRequest outer;
  outer.add_compare();
  ASSERT_TRUE(outer.add_failure()->mutable_request_txn()->ParseFromString(TxnOfGets(10)));
  EXPECT_EQ(CostOfRequest(methods::kTxn, outer.SerializeAsString()), 12 * kOperationCost);
  v1::ExecuteRequest execute;
  execute.set_txn(outer.SerializeAsString());
  EXPECT_EQ(CostOfRequest(methods::kNativeExecute, execute.SerializeAsString()),
            12 * kOperationCost);
}

TEST(RequestCostTest, StopsAtTheFirstListThatIsTooLong) {
  EXPECT_EQ(CostOfRequest(methods::kTxn, TxnOfGets(2000)), 2000 * kOperationCost);
  EXPECT_EQ(CostOfRequest(methods::kTxn, TxnOfGets(2001)), std::nullopt);
}

TEST(RequestCostTest, UnknownFieldsHideNoOperations) {
  // A group, whose field has the number of `success` but holds no message.
  const std::string request = "\x7b\x12\x01\xff\x7c" + TxnOfGets(10);
  ASSERT_TRUE(etcdserverpb::TxnRequest().ParseFromString(request));
  EXPECT_GT(CostOfRequest(methods::kTxn, request), 10 * kOperationCost);
}

TEST(RequestCostTest, TruncatedRequestCostsNoMoreThanTheWhole) {
  const std::string request = TxnOfGets(3);
  for (std::size_t size = 0; size < request.size(); ++size) {
    EXPECT_LE(CostOfRequest(methods::kTxn, request.substr(0, size)).value(), 3 * kOperationCost);
  }
}

class CallGateTest : public testing::Test, public rpc::CallReturn {
 protected:
  // Two of these take more than a quarter of the free memory.
  static constexpr int kManyGets = 15'000;

  CallGateTest() {
    for (const methods::Row* const row : {&methods::kTxn, &methods::kPut}) {
      methods_[row->path] = rpc::Unary<rpc::Call>(
          [this](std::unique_ptr<rpc::Call> call) { served_.push_back(std::move(call)); });
    }
    gate_.Guard(&methods_,
                [this](std::function<void()> task) { tasks_.push_back(std::move(task)); });
  }
  ~CallGateTest() override { gate_.Stop(); }

  void Return(std::unique_ptr<rpc::Call> call) override { refusals_.push_back(call->status); }

  // Destroying the result cancels the call.
  std::shared_ptr<void> Send(const std::string& client, int gets,
                             const methods::Row& row = methods::kTxn) {
    auto call = std::make_unique<rpc::Call>();
    call->request = TxnOfGets(gets);
    call->peer = std::make_shared<const std::string>(client);
    call->origin.to = this;
    std::shared_ptr<void> attachment = call->cancellation.Attach();
    methods_.at(row.path).serve(std::move(call));
    return attachment;
  }

  // Completes the oldest call, and returns its client.
  std::string CompleteOne() {
    const std::unique_ptr<rpc::Call> call = std::move(served_.at(0));
    served_.pop_front();
    call->Complete();
    for (; !tasks_.empty(); tasks_.pop_front()) {
      tasks_.front()();
    }
    return *call->peer;
  }

  std::uint64_t charged() const { return ledger_.used(MemoryAccount::kRequests); }

  MemoryLedger ledger_{64 << 20, 0};
  std::deque<std::function<void()>> tasks_;
  CallGate gate_{&ledger_, &net::SystemEnvironment(), 1 << 20};
  rpc::Methods methods_;
  std::deque<std::unique_ptr<rpc::Call>> served_;
  std::vector<rpc::Status> refusals_;
};

TEST_F(CallGateTest, ChargesACallUntilItsResponseIsEncoded) {
  const auto call = Send("a", 100);
  EXPECT_EQ(charged(), methods::kTxn.cost.call_bytes + 100 * kOperationCost);
  served_.at(0)->Complete();
  EXPECT_EQ(charged(), 0U);
}

TEST_F(CallGateTest, ClientsTakeTurnsAndSmallCallsDoNotWait) {
  const std::vector calls = {Send("a", kManyGets),       Send("a", kManyGets), Send("a", kManyGets),
                             Send("a", kManyGets),       Send("b", kManyGets), Send("c", 3),
                             Send("d", 0, methods::kPut)};
  EXPECT_EQ(served_.size(), 3U);
  std::string order;
  while (!served_.empty()) {
    EXPECT_LT(charged(), (kManyGets + 100) * kOperationCost);
    order += CompleteOne();
  }
  EXPECT_EQ(order, "acdabaa");
  EXPECT_EQ(charged(), 0U);
}

TEST_F(CallGateTest, CanceledCallIsNotDecodedAndPassesItsTurnOn) {
  const auto first = Send("a", kManyGets);
  Send("b", kManyGets);
  const auto last = Send("c", kManyGets);
  EXPECT_EQ(CompleteOne(), "a");
  EXPECT_EQ(CompleteOne(), "c");
  ASSERT_EQ(refusals_.size(), 1U);
  EXPECT_EQ(refusals_[0].code, absl::StatusCode::kCancelled);
}

TEST_F(CallGateTest, RefusesALargeTransactionWhileOthersHoldTheMemory) {
  const MemoryHold lists(ledger_.meter(MemoryAccount::kLargeResponses), 40 << 20);
  const std::vector calls = {Send("a", kManyGets), Send("b", 128)};
  EXPECT_EQ(CompleteOne(), "b");
  ASSERT_EQ(refusals_.size(), 1U);
  EXPECT_EQ(refusals_[0].code, absl::StatusCode::kResourceExhausted);
  EXPECT_TRUE(refusals_[0].text.ends_with(rpc::kNoMemoryForCall)) << refusals_[0].text;
}

TEST_F(CallGateTest, StopFailsTheWaitingCalls) {
  const std::vector calls = {Send("a", kManyGets), Send("b", kManyGets)};
  gate_.Stop();
  ASSERT_EQ(refusals_.size(), 1U);
  EXPECT_EQ(refusals_[0].code, absl::StatusCode::kUnavailable);
  EXPECT_EQ(CompleteOne(), "a");
  EXPECT_TRUE(served_.empty());
}

}  // namespace
}  // namespace lockstep::server
