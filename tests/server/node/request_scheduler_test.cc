#include "server/node/runtime/request_scheduler.h"

#include <gtest/gtest.h>

#include <deque>
#include <memory>
#include <string>
#include <vector>

namespace lockstep::server {
namespace {

class RequestSchedulerTest : public ::testing::Test {
 protected:
  using Clients = std::vector<std::uint64_t>;

  static RequestBody Command(kv::Operation operation) {
    kv::Transact transact;
    transact.transaction.then.push_back(std::move(operation));
    return transact;
  }
  static RequestBody Write() { return Command(kv::Put{.key = "k", .without_previous = true}); }
  static RequestBody Swap() { return Command(kv::Put{.key = "k"}); }
  static RequestBody Get() { return Read{.keys = {"k"}}; }

  RequestScheduler& scheduler() {
    if (!scheduler_) {
      scheduler_.emplace(limits_, &ledger_, &responses_);
    }
    return *scheduler_;
  }

  void Add(int count, std::uint64_t client, const RequestBody& body, std::size_t bytes = 0,
           Instant deadline = Instant::Never()) {
    const auto* const transact = std::get_if<kv::Transact>(&body);
    const bool is_swap = transact != nullptr && *transact == std::get<kv::Transact>(Swap());
    for (int i = 0; i < count; ++i) {
      Dispatcher::ClientRequest request{.body = body,
                                        .deadline = deadline,
                                        .client = client,
                                        .bytes = bytes,
                                        .returns_values = is_swap};
      if (scheduler().CanStart(request)) {
        started_.push_back(scheduler().Start(request, {}));
      } else {
        scheduler().Enqueue(std::move(request));
      }
    }
  }

  // Starts the waiting requests that can start. Returns their clients.
  Clients StartWaiting() {
    Clients clients;
    while (auto next = scheduler().TakeNext()) {
      clients.push_back(next->client);
      started_.push_back(scheduler().Start(*next, {}));
    }
    return clients;
  }

  // Finishes the oldest request and leaves its response unread. Returns false if the response is dropped.
  bool FinishOldest(std::uint64_t bytes = 0) {
    auto finished = scheduler().Finish(started_.front().id, bytes);
    started_.pop_front();
    if (finished.hold) {
      unread_.push_back(*std::move(finished.hold));
    }
    return finished.hold.has_value();
  }

  AdmissionLimits limits_;
  MemoryLedger ledger_;
  MemoryMeter responses_;
  std::optional<RequestScheduler> scheduler_;
  std::deque<Request> started_;
  std::vector<MemoryHold> unread_;
};

TEST_F(RequestSchedulerTest, OneClientLeavesCapacityToOthers) {
  limits_.pending_requests_max = 8;
  Add(100, 3, Write());
  EXPECT_EQ(started_.size(), 2u);
  Add(1, 5, Write());
  Add(1, 3, Get());
  EXPECT_EQ(StartWaiting(), (Clients{5, 3}));
}

TEST_F(RequestSchedulerTest, ManyBusyClientsLeaveCapacityToANewOne) {
  limits_.pending_requests_max = 100;
  for (std::uint64_t client = 2; client <= 40; client += 2) {
    Add(50, client, Get());
    StartWaiting();
  }
  Add(1, 100, Get());
  EXPECT_EQ(StartWaiting(), Clients{100});
}

TEST_F(RequestSchedulerTest, ClientsTakeTurns) {
  limits_.pending_requests_max = 1;
  Add(100, 3, Write());
  Add(2, 5, Write());
  Clients order;
  for (int i = 0; i < 6; ++i) {
    FinishOldest();
    const Clients next = StartWaiting();
    ASSERT_EQ(next.size(), 1u);
    order.push_back(next.front());
  }
  EXPECT_EQ(order, (Clients{3, 5, 3, 5, 3, 3}));
}

TEST_F(RequestSchedulerTest, SmallCommandsDoNotStarveALargeOne) {
  limits_.uncommitted_bytes_max = 30'000;
  scheduler().SetMembers(3);
  Add(1, 3, Write(), 100);
  Add(1, 5, Write(), 20'000);
  Add(5, 3, Write(), 100);
  Add(1, 7, Get());
  EXPECT_EQ(StartWaiting(), Clients{7}) << "reads need no space in the log";
  FinishOldest();
  EXPECT_EQ(StartWaiting(), Clients{5});
  FinishOldest();
  FinishOldest();
  EXPECT_EQ(StartWaiting().size(), 5u);
}

TEST_F(RequestSchedulerTest, OnlyExpiredRequestsLeaveTheQueue) {
  limits_.pending_requests_max = 1;
  Add(1, 3, Write());
  Add(1, 3, Write(), 0, Instant{20});
  Add(1, 3, Write(), 0, Instant{10});
  Add(1, 5, Write(), 0, Instant{10});
  EXPECT_EQ(scheduler().TakeExpired(Instant{9}).size(), 0u);
  EXPECT_EQ(scheduler().TakeExpired(Instant{10}).size(), 2u);
  EXPECT_TRUE(scheduler().has_waiting());
  EXPECT_EQ(scheduler().TakeExpired(Instant{20}).size(), 1u);
  EXPECT_FALSE(scheduler().has_waiting());
}

TEST_F(RequestSchedulerTest, AMembershipChangeWaitsInsteadOfBeingRefused) {
  limits_.pending_requests_max = 1;
  Add(1, 3, Write());
  Add(1, 5, raft::MembershipChange());
  EXPECT_EQ(started_.size(), 1U);
  FinishOldest();
  EXPECT_EQ(StartWaiting(), Clients{5});
}

TEST_F(RequestSchedulerTest, CancelsStuckRequests) {
  using Ids = std::vector<RequestId>;
  const Instant start = Instant() + Seconds(100);
  for (const RequestBody& body : {Get(), Write()}) {
    Dispatcher::ClientRequest request{
        .body = body, .deadline = Instant::Never(), .stuck_timeout = Seconds(7)};
    started_.push_back(scheduler().Start(request, start));
  }
  const auto canceled = [&](Duration after, bool is_stuck) {
    return scheduler().FindCanceled(start + after, std::nullopt,
                                    [is_stuck](RequestId) { return is_stuck; });
  };
  EXPECT_EQ(canceled(Seconds(5), true), Ids());
  EXPECT_EQ(canceled(Seconds(60), false), Ids());
  EXPECT_EQ(canceled(Seconds(61), true), Ids()) << "stuck for 6 s in total";
  EXPECT_EQ(canceled(Seconds(62), true), (Ids{started_[0].id, started_[1].id}));
}

TEST_F(RequestSchedulerTest, CancelsAnAbandonedWriteOnlyOnceItIsLost) {
  using Ids = std::vector<RequestId>;
  CancelToken token;
  std::shared_ptr<void> client = token.Attach();
  for (const RequestBody& body : {Get(), Write(), RequestBody(raft::MembershipChange())}) {
    Dispatcher::ClientRequest request{
        .body = body, .deadline = Instant::Never(), .cancellation = token};
    started_.push_back(scheduler().Start(request, Instant()));
  }
  const auto canceled = [&](std::optional<Duration> lost_after) {
    return scheduler().FindCanceled(Instant() + Seconds(2), lost_after,
                                    [](RequestId) { return true; });
  };
  EXPECT_EQ(canceled(Duration()), Ids());
  client.reset();
  EXPECT_EQ(canceled(std::nullopt), Ids{started_[0].id});
  EXPECT_EQ(canceled(Seconds(3)), Ids{started_[0].id});
  EXPECT_EQ(canceled(Seconds(2)), (Ids{started_[0].id, started_[1].id, started_[2].id}));
}

TEST_F(RequestSchedulerTest, StalledClientsAreBoundedAndDoNotBlockOthers) {
  constexpr std::uint64_t kValue = 60'000;
  for (std::uint64_t client = 3; client < 23; client += 2) {
    Add(1000, client, Swap());
    for (StartWaiting(); !started_.empty(); StartWaiting()) {
      ASSERT_TRUE(FinishOldest(kValue));
    }
  }
  EXPECT_GT(responses_.charged_bytes(), limits_.response_bytes_max / 4);
  EXPECT_LE(responses_.charged_bytes(), limits_.response_bytes_max / 2 + 10 * kValue);
  Add(1, 101, Swap());
  EXPECT_EQ(StartWaiting(), Clients{101});
  unread_.clear();
  EXPECT_GT(StartWaiting().size(), 100u);
}

TEST_F(RequestSchedulerTest, SmallResponsesLetMoreRequestsStart) {
  Add(2000, 3, Swap());
  EXPECT_EQ(started_.size(), 512u);
  while (!started_.empty()) {
    FinishOldest(100);
  }
  EXPECT_EQ(StartWaiting().size(), 2000u - 512);
}

TEST_F(RequestSchedulerTest, ResponsesFarBeyondTheirReservationsAreDropped) {
  Add(10, 3, Swap());
  Add(1, 5, Swap());
  for (int i = 0; i < 10; ++i) {
    EXPECT_EQ(FinishOldest(100 << 20), i < 3) << i;
  }
  EXPECT_TRUE(FinishOldest(100 << 20)) << "another client's is not";
}

TEST_F(RequestSchedulerTest, ARequestThatIsSlowByALowThresholdGetsPhases) {
  limits_.slow_request = Milliseconds(1);
  RequestRecord trace;
  Dispatcher::ClientRequest request{.body = Write(), .deadline = Instant::Never(), .trace = &trace};
  const RequestId id = scheduler().Start(request, Instant() + Microseconds(900)).id;
  scheduler().Finish(id, 0, Instant() + Milliseconds(1));
  EXPECT_EQ(trace.phases[static_cast<std::size_t>(RequestPhase::kQueue)], Microseconds(900));
  EXPECT_EQ(trace.duration(), Milliseconds(1));
}

}  // namespace
}  // namespace lockstep::server
