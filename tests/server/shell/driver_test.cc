// The production driver on real threads, without gRPC: the test that runs under ThreadSanitizer.

#include "server/shell/driver/driver.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "tests/server/shell/driver_harness.h"
#include "tests/storage/temporary_folder.h"

namespace lockstep::server {
namespace {

bool Done(const ReplyResult& result) { return std::holds_alternative<kv::CommandResult>(result); }

bool Is(const ReplyResult& result, Reason kind) {
  const auto* refusal = std::get_if<Refusal>(&result);
  return refusal != nullptr && refusal->reason == kind;
}

bool Ready(const std::future<ReplyResult>& answer, std::chrono::milliseconds limit) {
  return answer.wait_for(limit) == std::future_status::ready;
}

TEST(MailboxTest, GivesAllItemsInTheirOrder) {
  Mailbox<int> mailbox;
  std::vector<int> taken;
  EXPECT_TRUE(mailbox.Put(1));
  EXPECT_TRUE(mailbox.Put(2));
  EXPECT_EQ(mailbox.size(), 2u);
  EXPECT_TRUE(mailbox.TakeAll(std::nullopt, &taken));
  EXPECT_EQ(taken, (std::vector<int>{1, 2}));
}

TEST(MailboxTest, AWaitEndsAtItsDeadline) {
  Mailbox<int> mailbox;
  std::vector<int> taken;
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::milliseconds(20);
  EXPECT_TRUE(mailbox.TakeAll(deadline, &taken));
  EXPECT_TRUE(taken.empty());
  EXPECT_GE(std::chrono::steady_clock::now(), deadline);
}

TEST(MailboxTest, OnceClosedItLetsNothingInAndGivesWhatItHas) {
  Mailbox<std::string> mailbox;
  EXPECT_TRUE(mailbox.Put("before"));
  mailbox.Close();
  std::string late = "late";
  EXPECT_FALSE(mailbox.Put(std::move(late)));
  EXPECT_EQ(late, "late");  // NOLINT: a refused item is not moved from
  std::vector<std::string> taken;
  EXPECT_TRUE(mailbox.TakeAll(std::nullopt, &taken));
  EXPECT_EQ(taken, std::vector<std::string>{"before"});
  taken.clear();
  EXPECT_FALSE(mailbox.TakeAll(std::nullopt, &taken));
}

TEST(MailboxTest, NothingIsLostBetweenManyThreads) {
  constexpr int kThreads = 4;
  constexpr int kItems = 5000;
  Mailbox<int> mailbox;
  std::vector<std::thread> threads;
  for (int thread = 0; thread < kThreads; ++thread) {
    threads.emplace_back([&mailbox] {
      for (int i = 0; i < kItems; ++i) {
        mailbox.Put(1);
      }
    });
  }
  int sum = 0;
  while (sum < kThreads * kItems) {
    std::vector<int> taken;
    ASSERT_TRUE(mailbox.TakeAll(std::nullopt, &taken));
    sum += static_cast<int>(taken.size());
  }
  for (std::thread& thread : threads) {
    thread.join();
  }
  EXPECT_EQ(sum, kThreads * kItems);
}

TEST(MailboxTest, TheTakerWaitsForWhoStandsIn) {
  Mailbox<int> mailbox;
  EXPECT_FALSE(mailbox.TryRunInline()) << "the taker is at work";
  std::vector<int> taken;
  auto taker = std::async(std::launch::async, [&] { mailbox.TakeAll(std::nullopt, &taken); });
  ASSERT_TRUE(Eventually([&] { return mailbox.TryRunInline(); }));
  EXPECT_FALSE(mailbox.TryRunInline());
  mailbox.Put(1);
  mailbox.Close();
  EXPECT_EQ(taker.wait_for(std::chrono::milliseconds(50)), std::future_status::timeout);
  mailbox.EndInline(std::nullopt);
  taker.get();
  EXPECT_EQ(taken, std::vector<int>{1});
}

TEST(MailboxTest, AStandInWithAnEarlierDeadlineEndsTheWait) {
  Mailbox<int> mailbox;
  const auto later = Mailbox<int>::Clock::now() + std::chrono::hours(1);
  std::vector<int> taken;
  auto taker = std::async(std::launch::async, [&] { mailbox.TakeAll(later, &taken); });
  ASSERT_TRUE(Eventually([&] { return mailbox.TryRunInline(); }));
  mailbox.EndInline(later);
  EXPECT_TRUE(mailbox.TryRunInline()) << "the taker sleeps on";
  mailbox.EndInline(later - std::chrono::minutes(1));
  EXPECT_EQ(taker.wait_for(std::chrono::seconds(30)), std::future_status::ready);
  mailbox.Close();
}

TEST(MailboxTest, AnInlineRunMayTakeWhatArrivesMeanwhile) {
  Mailbox<int> mailbox;
  std::vector<int> taken;
  auto consumer = std::async(std::launch::async, [&] { mailbox.TakeAll(std::nullopt, &taken); });
  ASSERT_TRUE(Eventually([&] { return mailbox.TryRunInline(); }));
  const auto accepts_all = [](const std::vector<int>&) { return true; };
  std::vector<int> items;
  EXPECT_FALSE(mailbox.TakeInline(accepts_all, &items));
  mailbox.Put(1);
  EXPECT_TRUE(mailbox.TakeInline(accepts_all, &items));
  EXPECT_EQ(std::exchange(items, {}), std::vector<int>{1});
  items = {2};
  mailbox.PutAll(&items);
  EXPECT_FALSE(mailbox.TakeInline([](const std::vector<int>&) { return false; }, &items));
  mailbox.EndInline(std::nullopt);
  consumer.get();
  EXPECT_EQ(taken, std::vector<int>{2});
}

TEST(MailboxTest, TakerAndStandInsNeverWorkTogether) {
  Mailbox<int> mailbox;
  std::atomic<int> working = 0;
  std::size_t done = 0;
  const auto work = [&](std::size_t items) {
    EXPECT_EQ(++working, 1);
    done += items;
    std::this_thread::sleep_for(std::chrono::microseconds(50));
    --working;
  };
  std::thread taker([&] {
    const auto soon = [] { return Mailbox<int>::Clock::now() + std::chrono::microseconds(100); };
    for (std::vector<int> taken; mailbox.TakeAll(soon(), &taken); taken.clear()) {
      work(taken.size());
    }
  });
  const auto bring = [&] {
    for (int i = 0; i < 500; ++i) {
      if (mailbox.TryRunInline()) {
        work(1);
        mailbox.EndInline(std::nullopt);
      } else {
        mailbox.Put(1);
      }
      std::this_thread::sleep_for(std::chrono::microseconds(i));
    }
  };
  std::thread other(bring);
  bring();
  other.join();
  mailbox.Close();
  taker.join();
  EXPECT_EQ(done, 1000u);
}

TEST(DriverTest, ACallerMayStandInForACoreThreadThatSleeps) {
  StandaloneNode node(std::make_unique<FakeDisk>());
  node.WaitUntilItLeads();
  const auto is_answered_here = [&](Driver::Execution caller) {
    const auto thread = std::make_shared<std::promise<std::thread::id>>();
    std::vector<Driver::ClientRequest> one;
    one.push_back({GetRequest("a"), Instant::Never(), [thread](ReplyResult, MemoryHold) {
                     thread->set_value(std::this_thread::get_id());
                   }});
    node.driver->Submit(std::move(one), caller);
    return thread->get_future().get() == std::this_thread::get_id();
  };
  EXPECT_TRUE(Eventually([&] { return is_answered_here(Driver::Execution::kMayRunInline); }));
  EXPECT_FALSE(is_answered_here(Driver::Execution::kEnqueueOnly));
}

TEST(DriverTest, AnInspectionPausesBetweenItsStepsAndEndsWithTheDriver) {
  std::atomic<int> steps = 0;
  std::atomic<int> ends = 0;
  {
    StandaloneNode node(std::make_unique<FakeDisk>());
    node.WaitUntilItLeads();
    node.driver->Inspect([&](const Replica* replica) { return ++(replica ? steps : ends) > 0; },
                         Seconds(3600));
    ASSERT_TRUE(Eventually([&] { return steps > 0; }));
    EXPECT_TRUE(
        std::holds_alternative<kv::CommandResult>(Ask(*node.driver, PutRequest("a", "")).get()));
  }
  EXPECT_EQ(steps, 1);
  EXPECT_EQ(ends, 1);
}

// Group commit: what arrives while the disk is busy shares the next transaction.
TEST(DriverTest, WritesThatWaitShareOneTransaction) {
  auto disk = std::make_unique<FakeDisk>();
  Gate gate;
  std::atomic<bool> hold = false;
  std::atomic<int> held = 0;
  disk->on_save = [&](const std::vector<raft::Write>&) {
    if (hold) {
      ++held;
      gate.Pass();
    }
    return absl::OkStatus();
  };
  StandaloneNode node(std::move(disk));
  node.WaitUntilItLeads();
  hold = true;
  std::vector<std::future<ReplyResult>> answers;
  answers.push_back(Ask(*node.driver, PutRequest("first", "")));
  ASSERT_TRUE(Eventually([&] { return held == 1; }));
  const int syncs = node.observer.syncs;
  for (int i = 0; i < 50; ++i) {
    RequestBody put = PutRequest("key", std::to_string(i));
    // So it needs no memory for its response.
    std::get<kv::Put>(std::get<kv::Transact>(put).transaction.then.front()).without_previous = true;
    answers.push_back(Ask(*node.driver, std::move(put)));
    // Each in a batch of its own on the core thread, so that there are many writes.
    ASSERT_TRUE(node.driver->GetStatusNow(Seconds(30)).has_value());
  }
  EXPECT_GE(node.driver->queues().log_writes, 40u);
  EXPECT_FALSE(Ready(answers.front(), std::chrono::milliseconds(0)));
  gate.Open();
  for (std::future<ReplyResult>& answer : answers) {
    EXPECT_TRUE(Done(answer.get()));
  }
  EXPECT_LE(node.observer.syncs - syncs, 3);
}

TEST(DriverTest, ALoadThatWaitsForTheDeviceDoesNotDelayTheNext) {
  auto disk = std::make_unique<FakeDisk>();
  Gate gate;
  std::atomic<int> loads = 0;
  disk->on_load = [&] {
    if (++loads == 1) {
      gate.Pass();
    }
    return std::vector<Bytes>{"value"};
  };
  ReplicaConfig config = TestConfig(NodeId{1});
  config.checkpoint_entries = 1;
  config.cache_bytes = 0;
  StandaloneNode node(std::move(disk), {}, config);
  node.WaitUntilItLeads();
  ASSERT_TRUE(Done(Ask(*node.driver, PutRequest("key", "value")).get()));
  ASSERT_TRUE(Eventually([&] {
    const Status status = node.driver->GetStatusNow(Seconds(30)).value();
    return status.checkpoint_index == status.summary.applied_index;
  }));
  ASSERT_TRUE(node.driver->GetStatusNow(Seconds(30)).has_value());  // that step evicts the value

  std::future<ReplyResult> first = Ask(*node.driver, GetRequest("key"));
  EXPECT_TRUE(Eventually([&] { return loads == 1; }));
  EXPECT_TRUE(Ready(Ask(*node.driver, GetRequest("key")), std::chrono::seconds(30)));
  gate.Open();
  EXPECT_EQ(std::get<ReadResult>(first.get()).keys.at(0).value().value, "value");
}

TEST(DriverTest, ACheckpointDoesNotStandInTheWayOfACommit) {
  auto disk = std::make_unique<FakeDisk>();
  Gate gate;
  std::atomic<int> stores = 0;
  disk->on_store = [&] {
    ++stores;
    gate.Pass();
    return absl::OkStatus();
  };
  ReplicaConfig config = TestConfig(NodeId{1});
  config.checkpoint_entries = 1;
  StandaloneNode node(std::move(disk), {}, config);
  node.WaitUntilItLeads();
  EXPECT_TRUE(Done(Ask(*node.driver, PutRequest("a", "1")).get()));
  ASSERT_TRUE(Eventually([&] { return stores == 1; }));
  for (int i = 0; i < 20; ++i) {
    EXPECT_TRUE(Done(Ask(*node.driver, PutRequest("b", "2")).get()));
  }
  EXPECT_EQ(node.observer.checkpoints, 0);
  gate.Open();
  EXPECT_TRUE(Eventually([&] { return node.observer.checkpoints >= 1; }));
}

TEST(DriverTest, WhatIsAppliedIsStoredWhenSomebodyAsks) {
  auto disk = std::make_unique<FakeDisk>();
  Gate gate;
  disk->on_store = [&] {
    gate.Pass();
    return absl::OkStatus();
  };
  StandaloneNode node(std::move(disk));
  node.WaitUntilItLeads();
  EXPECT_TRUE(Done(Ask(*node.driver, PutRequest("a", "1")).get()));
  std::atomic<int> stored = 0;
  std::atomic<int> not_stored = 0;
  const auto ask = [&] {
    node.driver->CheckpointApplied([&](bool done) { ++(done ? stored : not_stored); });
  };
  ask();
  EXPECT_TRUE(Done(Ask(*node.driver, PutRequest("a", "2")).get()));
  EXPECT_EQ(stored, 0);
  gate.Open();
  EXPECT_TRUE(Eventually([&] { return stored == 1; }));
  ask();
  EXPECT_TRUE(Eventually([&] { return stored == 2; }));
  ask();  // there is nothing new
  EXPECT_TRUE(Eventually([&] { return stored == 3; }));
  node.driver->Stop(Seconds(30));
  ask();
  EXPECT_EQ(stored, 3);
  EXPECT_EQ(not_stored, 1);
}

// Lets the core thread wait until the gate opens.
bool HoldsCoreThread(StandaloneNode& node, Gate& gate) {
  const auto waits = std::make_shared<std::atomic<bool>>(false);
  node.driver->GetStatus([waits, &gate](const Status*) {
    *waits = true;
    gate.Pass();
  });
  return Eventually([&] { return waits->load(); });
}

TEST(DriverTest, RequestsBeyondTheQueueAreRefusedAtOnce) {
  AdmissionLimits options;
  options.queued_requests_max = 5;
  StandaloneNode node(std::make_unique<FakeDisk>(), options);
  node.WaitUntilItLeads();
  Gate gate;
  ASSERT_TRUE(HoldsCoreThread(node, gate));
  std::vector<std::future<ReplyResult>> accepted;
  for (int i = 0; i < 5; ++i) {
    accepted.push_back(Ask(*node.driver, PutRequest("a", "1")));
  }
  std::future<ReplyResult> refused = Ask(*node.driver, PutRequest("a", "1"));
  ASSERT_TRUE(Ready(refused, std::chrono::milliseconds(0)));
  EXPECT_TRUE(Is(refused.get(), Reason::kQueueFull));
  EXPECT_EQ(node.driver->queues().refused, 1u);
  gate.Open();
  for (std::future<ReplyResult>& answer : accepted) {
    EXPECT_TRUE(Done(answer.get()));
  }
  EXPECT_TRUE(Done(Ask(*node.driver, PutRequest("a", "2")).get()));
}

TEST(DriverTest, ATransactionThatTheCallerEncodesIsStillChecked) {
  AdmissionLimits options;
  options.request_limits = Limits();
  StandaloneNode node(std::make_unique<FakeDisk>(), options);
  node.WaitUntilItLeads();
  const std::string compressible(5000, 'v');
  EXPECT_TRUE(Done(Ask(*node.driver, PutRequest("a", compressible)).get()));
  EXPECT_EQ(std::get<ReadResult>(Ask(*node.driver, GetRequest("a")).get()).keys.at(0).value().value,
            compressible);
  const std::string long_key(Limits().key_bytes_max + 1, 'k');
  EXPECT_TRUE(Is(Ask(*node.driver, PutRequest(long_key, "1")).get(), Reason::kInvalid));
}

TEST(DriverTest, RequestsOfTooManyBytesAreRefusedAtOnce) {
  AdmissionLimits options;
  options.queued_request_bytes_max = 1000;
  StandaloneNode node(std::make_unique<FakeDisk>(), options);
  node.WaitUntilItLeads();
  Gate gate;
  ASSERT_TRUE(HoldsCoreThread(node, gate));
  // One is let in, however large.
  std::future<ReplyResult> accepted = Ask(*node.driver, PutRequest("a", std::string(2000, 'x')));
  std::future<ReplyResult> refused = Ask(*node.driver, PutRequest("a", "1"));
  ASSERT_TRUE(Ready(refused, std::chrono::milliseconds(0)));
  const ReplyResult refusal = refused.get();
  ASSERT_TRUE(Is(refusal, Reason::kOverloaded));
  EXPECT_EQ(std::get<Refusal>(refusal).text,
            "too many queued requests: 2001 bytes are queued, and the limit is 1000");
  EXPECT_EQ(node.driver->queues().request_bytes, 2001u);
  gate.Open();
  EXPECT_TRUE(Done(accepted.get()));
  EXPECT_EQ(node.driver->queues().request_bytes, 0u);
  EXPECT_TRUE(Done(Ask(*node.driver, PutRequest("a", "2")).get()));
}

TEST(DriverTest, QueuedRangesAndReadOnlyTransactionsCountTheirBytes) {
  StandaloneNode node(std::make_unique<FakeDisk>(), AdmissionLimits());
  node.WaitUntilItLeads();
  Gate gate;
  ASSERT_TRUE(HoldsCoreThread(node, gate));
  const kv::Range range{.keys = {std::string(100, 'a'), std::string(20, 'z')}};
  std::future<ReplyResult> first = Ask(*node.driver, Read{.keys = {}, .range = range});
  EXPECT_EQ(node.driver->queues().request_bytes, 120U);
  std::future<ReplyResult> second =
      Ask(*node.driver, Read{.keys = {}, .transaction = kv::Transaction{{}, {range}, {range}}});
  EXPECT_EQ(node.driver->queues().request_bytes, 360U);
  gate.Open();
  EXPECT_TRUE(std::holds_alternative<ReadResult>(first.get()));
  EXPECT_TRUE(std::holds_alternative<ReadResult>(second.get()));
}

TEST(DriverTest, PacedRequestsWaitBeyondAllLimits) {
  const AdmissionLimits options{.queued_requests_max = 1,
                                .queued_request_bytes_max = 1,
                                .pending_requests_max = 8,
                                .uncommitted_bytes_max = 3000};
  ReplicaConfig config = TestConfig(NodeId{1});
  config.limits.pending_requests_max = options.pending_requests_max;
  config.raft.uncommitted_bytes_max = options.uncommitted_bytes_max;
  std::atomic<int> done = 0;
  std::atomic<int> failed = 0;
  StandaloneNode node(std::make_unique<FakeDisk>(), options, config);
  node.WaitUntilItLeads();
  std::vector<Driver::ClientRequest> burst;
  for (std::uint64_t i = 0; i < 300; ++i) {
    burst.push_back({.body = i < 200 ? PutRequest("a", std::string(1000, 'x')) : GetRequest("a"),
                     .deadline = Instant::Never(),
                     .done =
                         [&](const ReplyResult& result, MemoryHold) {
                           ++(Done(result) || std::holds_alternative<ReadResult>(result) ? done
                                                                                         : failed);
                         },
                     .client = 2 * (i % 10) + 1,
                     .is_paced = true});
  }
  node.driver->Submit(std::move(burst));
  EXPECT_TRUE(node.driver->Stop(Seconds(60))) << "a clean stop serves those that wait";
  EXPECT_EQ(done, 300);
  EXPECT_EQ(failed, 0);
}

// Clients that do not take their answers.
TEST(DriverTest, AnswersThatAreStillHeldCount) {
  constexpr std::size_t kValue = 100'000;
  AdmissionLimits options;
  options.response_bytes_max = 5 * kValue;
  ReplicaConfig config = TestConfig(NodeId{1});
  config.large_reads_bytes_max = 3 * kValue;  // half of it for one client
  StandaloneNode node(std::make_unique<FakeDisk>(), options, config);
  node.WaitUntilItLeads();
  ASSERT_TRUE(Done(Ask(*node.driver, PutRequest("a", std::string(kValue, 'x'))).get()));
  const auto counted = [&node] { return node.driver->queues().response_bytes; };

  std::mutex mutex;
  std::vector<MemoryHold> held;
  const auto ask_and_hold = [&](RequestBody body) {
    auto answer = std::make_shared<std::promise<ReplyResult>>();
    node.driver->Submit(std::move(body), {}, Instant::Never(),
                        [&, answer](ReplyResult result, MemoryHold hold) {
                          const std::lock_guard<std::mutex> lock(mutex);
                          held.push_back(std::move(hold));
                          answer->set_value(std::move(result));
                        });
    return answer->get_future().get();
  };
  EXPECT_TRUE(std::holds_alternative<ReadResult>(ask_and_hold(GetRequest("a"))));
  EXPECT_TRUE(std::holds_alternative<ReadResult>(ask_and_hold(GetRequest("a"))));
  EXPECT_EQ(counted(), 2 * (kValue + 1));
  kv::Transaction reads;
  reads.then.emplace_back(kv::Get{"a"});
  std::future<ReplyResult> waiting = Ask(*node.driver, Read{.keys = {}, .transaction = reads});
  EXPECT_FALSE(Ready(waiting, std::chrono::milliseconds(100)));

  // All others go on beside them.
  EXPECT_TRUE(std::holds_alternative<ReadResult>(Ask(*node.driver, GetRequest("b")).get()));
  EXPECT_TRUE(Done(ask_and_hold(PutRequest("a", std::string(kValue, 'y')))));
  EXPECT_EQ(counted(), 3 * (kValue + 1));
  // This client's next command waits, but not beyond its deadline.
  std::future<ReplyResult> command = Ask(*node.driver, PutRequest("a", "1"));
  EXPECT_TRUE(Is(Ask(*node.driver, PutRequest("a", "2"), Driver::Now() + Milliseconds(50)).get(),
                 Reason::kQueueFull));
  EXPECT_FALSE(Ready(command, std::chrono::milliseconds(0)));
  EXPECT_TRUE(Done(node.driver->Execute(
      {.body = PutRequest("b", "1"), .deadline = Instant::Never(), .client = 3})));

  held.clear();
  EXPECT_TRUE(Done(command.get()));
  EXPECT_EQ(node.driver->queues().responses_refused, 0u);
  EXPECT_TRUE(std::holds_alternative<ReadResult>(waiting.get()));
  EXPECT_TRUE(Eventually([&] { return counted() == 0; }));
  // One is possible, however large.
  EXPECT_TRUE(Done(Ask(*node.driver, PutRequest("a", std::string(10 * kValue, 'x'))).get()));
  EXPECT_TRUE(std::holds_alternative<ReadResult>(Ask(*node.driver, GetRequest("a")).get()));
  EXPECT_TRUE(Eventually([&] { return counted() == 0; })) << "nobody has held it";
}

TEST(DriverTest, MessagesBeyondTheQueueAreDropped) {
  AdmissionLimits options;
  options.queued_peer_bytes_max = 1 << 20;
  StandaloneNode node(std::make_unique<FakeDisk>(), options);
  Gate gate;
  std::atomic<bool> blocked = false;
  node.driver->GetStatus([&](const Status*) {
    blocked = true;
    gate.Pass();
  });
  ASSERT_TRUE(Eventually([&] { return blocked.load(); }));
  raft::InstallSnapshot snapshot;
  snapshot.part.last_included = {Index{1}, Term{1}};
  snapshot.part.data = Bytes(std::string(600'000, 'x'));
  for (int i = 0; i < 3; ++i) {
    node.driver->Receive({{ClusterId{7}, NodeId{2}, NodeId{1}, Incarnation{}, Term{1}, snapshot}});
  }
  EXPECT_EQ(node.driver->queues().peer_dropped, 2u);
  EXPECT_LE(node.driver->queues().peer_bytes, options.queued_peer_bytes_max);
  gate.Open();
  EXPECT_TRUE(Eventually([&] { return node.driver->queues().peer_bytes == 0; }));
}

// A failed sync says nothing about what the disk holds, so nothing may be promised after it.
TEST(DriverTest, AFailedDiskEndsTheNode) {
  auto disk = std::make_unique<FakeDisk>();
  std::atomic<bool> broken = false;
  disk->on_save = [&](const std::vector<raft::Write>&) {
    return broken ? absl::DataLossError("log.db: disk I/O error") : absl::OkStatus();
  };
  StandaloneNode node(std::move(disk));
  node.WaitUntilItLeads();
  broken = true;
  std::future<ReplyResult> under_way = Ask(*node.driver, PutRequest("a", "1"));
  EXPECT_TRUE(Is(under_way.get(), Reason::kStoppedInFlight));
  EXPECT_TRUE(Is(Ask(*node.driver, PutRequest("a", "1")).get(), Reason::kStopping));
  EXPECT_FALSE(node.driver->GetStatusNow(Seconds(30)).has_value());
  EXPECT_FALSE(node.driver->Stop(Seconds(30)));
  // Told by another thread than the one that answers requests.
  EXPECT_EQ(node.observer.disk_failures, 1);
}

TEST(DriverTest, AFailedCheckpointEndsTheNodeToo) {
  auto disk = std::make_unique<FakeDisk>();
  disk->on_store = [] { return absl::DataLossError("state.db: disk I/O error"); };
  StandaloneNode node(std::move(disk));
  node.WaitUntilItLeads();
  EXPECT_FALSE(node.driver->Stop(Seconds(30)));
  EXPECT_EQ(node.observer.disk_failures, 1);
}

TEST(DriverTest, ADiskWithoutRoomIsStillRead) {
  auto disk = std::make_unique<FakeDisk>();
  std::atomic<std::uint64_t>& free_bytes = disk->free_bytes;
  ReplicaConfig config = TestConfig(NodeId{1});
  config.disk_reserve_bytes = 1000;
  StandaloneNode node(std::move(disk), {}, config);
  node.WaitUntilItLeads();
  const auto is_refused = [&] {
    node.driver->PollDiskSpace(Driver::Execution::kEnqueueOnly);
    return Is(Ask(*node.driver, PutRequest("a", "1")).get(), Reason::kNoSpace);
  };
  EXPECT_FALSE(is_refused());
  free_bytes = 999;
  EXPECT_TRUE(Eventually(is_refused));
  EXPECT_TRUE(std::holds_alternative<ReadResult>(Ask(*node.driver, GetRequest("a")).get()));
  free_bytes = 2000;
  EXPECT_TRUE(Eventually([&] { return !is_refused(); }));
}

TEST(DriverTest, AStopAnswersWhatIsUnderWay) {
  auto disk = std::make_unique<FakeDisk>();
  Gate gate;
  std::atomic<bool> hold = false;
  disk->on_save = [&](const std::vector<raft::Write>&) {
    if (hold) {
      gate.Pass();
    }
    return absl::OkStatus();
  };
  StandaloneNode node(std::move(disk));
  node.WaitUntilItLeads();
  hold = true;
  std::future<ReplyResult> stuck = Ask(*node.driver, PutRequest("a", "1"));
  std::thread opener([&] {
    // The disk comes back only after the stop has given up on the request.
    std::this_thread::sleep_for(std::chrono::milliseconds(300));
    gate.Open();
  });
  EXPECT_FALSE(node.driver->Stop(Milliseconds(100)));
  opener.join();
  EXPECT_TRUE(Is(stuck.get(), Reason::kStoppedInFlight));
  EXPECT_TRUE(Is(Ask(*node.driver, PutRequest("a", "1")).get(), Reason::kStopping));
}

TEST(DriverTest, TheSenderIsToldTheMembershipWhenItChanges) {
  StandaloneNode node(std::make_unique<FakeDisk>());
  node.WaitUntilItLeads();
  raft::MembershipChange change;
  change.add = raft::NewMember{
      .incarnation = {5}, .peer_address = "two:1", .client_address = "two:2", .promote = false};
  ReplyResult reply;
  ASSERT_TRUE(Eventually([&] {
    reply = Ask(*node.driver, change).get();
    return std::holds_alternative<MembershipChanged>(reply);
  }));
  EXPECT_EQ(std::get<MembershipChanged>(reply).added, NodeId{2});
  EXPECT_EQ(node.sender.membership(), std::get<MembershipChanged>(reply).membership.membership);
  EXPECT_EQ(node.observer.expelled, 0);
}

TEST(LocalClusterTest, ARemovedMemberLearnsItAndTheOthersGoOn) {
  const storage::TemporaryFolder folder;
  LocalCluster cluster(folder.path());
  cluster.Put("a", "1");
  const int leader = cluster.WaitForLeader();
  const int removed = leader % LocalCluster::kNodes + 1;
  raft::MembershipChange change;
  change.standings = {{{static_cast<std::uint64_t>(removed)}, raft::Standing::kNone}};
  ASSERT_TRUE(Eventually([&] {
    return std::holds_alternative<MembershipChanged>(
        Ask(cluster.driver(cluster.WaitForLeader()), change).get());
  }));
  EXPECT_TRUE(Eventually([&] { return cluster.observer(removed).expelled == 1; }));
  EXPECT_EQ(cluster.observer(leader).expelled, 0);
  EXPECT_TRUE(cluster.Stop(removed)) << "what it had accepted is drained";
  cluster.Put("b", "2");
  EXPECT_EQ(cluster.Get("a"), "1");
  EXPECT_TRUE(cluster.Agree());
}

TEST(LocalClusterTest, ServesManyClientsAndAgrees) {
  const storage::TemporaryFolder folder;
  LocalCluster cluster(folder.path());
  cluster.WaitForLeader();
  std::vector<std::thread> clients;
  for (int client = 0; client < 4; ++client) {
    clients.emplace_back([&cluster, client] {
      for (int i = 0; i < 25; ++i) {
        cluster.Put("key " + std::to_string(client), std::to_string(i));
      }
    });
  }
  for (std::thread& client : clients) {
    client.join();
  }
  for (int client = 0; client < 4; ++client) {
    EXPECT_EQ(cluster.Get("key " + std::to_string(client)), "24");
  }
  EXPECT_TRUE(cluster.Agree());
}

TEST(LocalClusterTest, AFollowerSaysWhoLeads) {
  const storage::TemporaryFolder folder;
  LocalCluster cluster(folder.path());
  const int leader = cluster.WaitForLeader();
  const int follower = leader % LocalCluster::kNodes + 1;
  ASSERT_TRUE(Eventually([&] {
    const std::optional<Status> status = cluster.driver(follower).GetStatusNow(Seconds(30));
    return status && status->leader.value == static_cast<std::uint64_t>(leader);
  }));
  const ReplyResult result = Ask(cluster.driver(follower), PutRequest("a", "1")).get();
  ASSERT_TRUE(Is(result, Reason::kNotLeader));
  EXPECT_EQ(std::get<Refusal>(result).leader.value, static_cast<std::uint64_t>(leader));
}

TEST(LocalClusterTest, ALeaderThatIsCutOffIsReplacedAndLosesNothingAcknowledged) {
  const storage::TemporaryFolder folder;
  LocalCluster cluster(folder.path());
  cluster.Put("a", "before");
  const int old_leader = cluster.WaitForLeader();
  cluster.network().CutOff(NodeId{static_cast<std::uint64_t>(old_leader)});
  // It still believes to lead: the request is taken and must end by its deadline, as unknown.
  std::future<ReplyResult> lost =
      Ask(cluster.driver(old_leader), PutRequest("a", "lost"), Driver::Now() + Milliseconds(200));
  const int new_leader = cluster.WaitForLeader(old_leader);
  EXPECT_NE(new_leader, old_leader);
  EXPECT_TRUE(Done(Ask(cluster.driver(new_leader), PutRequest("b", "after")).get()));
  const ReplyResult fate = lost.get();
  EXPECT_TRUE(Is(fate, Reason::kTimedOut) || Is(fate, Reason::kNotLeader));
  cluster.network().Heal();
  EXPECT_TRUE(cluster.Agree());
  EXPECT_EQ(cluster.Get("a"), "before");
  EXPECT_EQ(cluster.Get("b"), "after");
}

TEST(SqliteDiskTest, RoomThatCannotBeMeasuredCountsAsPlenty) {
  const storage::TemporaryFolder folder;
  auto store = storage::NodeStore::Open(folder.path(), "", {{1}, {1}});
  ASSERT_TRUE(store.ok()) << store.status();
  const SqliteDisk disk(&*store, folder.path() + "/nowhere");
  DiskSpace space = disk.Space();
  space.log_file_bytes = space.state_free_bytes = 100;  // too little by itself
  DiskReserve reserve(1000);
  reserve.Measured(space, 0, 0);
  EXPECT_FALSE(reserve.is_short());
  EXPECT_FALSE(reserve.log_is_short());
}

TEST(LocalClusterTest, ACleanStopLeavesACheckpointOfEverything) {
  const storage::TemporaryFolder folder;
  LocalCluster cluster(folder.path());
  for (int i = 0; i < 10; ++i) {
    cluster.Put("a", std::to_string(i));
  }
  ASSERT_TRUE(cluster.Agree());
  const int follower = cluster.WaitForLeader() % LocalCluster::kNodes + 1;
  const Index applied = cluster.driver(follower).GetStatusNow(Seconds(30))->summary.applied_index;
  EXPECT_TRUE(cluster.Stop(follower));
  cluster.Start(follower);
  EXPECT_GE(cluster.recovered(follower), applied);
  EXPECT_TRUE(cluster.Agree());
}

// While the leader takes a stopped node for live, it keeps its entries, or begins a snapshot of the few keys that
// there are by then. A leader that was elected meanwhile has never heard of it.
void AwaitAbsence(LocalCluster& cluster, int away) {
  Term term;
  Instant leads_since;
  ASSERT_TRUE(Eventually([&] {
    const auto status = cluster.driver(cluster.WaitForLeader()).GetStatusNow(Seconds(30));
    if (status && status->term != term) {
      term = status->term;
      leads_since = Driver::Now();
    }
    return status && std::any_of(status->peers.begin(), status->peers.end(), [&](const auto& peer) {
             return peer.id.value == static_cast<std::uint64_t>(away) &&
                    peer.since_contact.value_or(Driver::Now() - leads_since) > Milliseconds(600);
           });
  }));
}

TEST(LocalClusterTest, ANodeThatMissedTheLogGetsASnapshot) {
  const storage::TemporaryFolder folder;
  LocalCluster cluster(folder.path(), 5);
  const int leader = cluster.WaitForLeader();
  const int away = leader % LocalCluster::kNodes + 1;
  cluster.Stop(away);
  AwaitAbsence(cluster, away);
  for (int i = 0; i < 60; ++i) {
    cluster.Put("key " + std::to_string(i), "value");
  }
  cluster.Start(away);
  EXPECT_TRUE(cluster.Agree());
  EXPECT_GE(cluster.observer(away).installations, 1);
  for (int i = 60; i < 70; ++i) {
    cluster.Put("key " + std::to_string(i), "value");
  }
  EXPECT_TRUE(cluster.Agree());
}

TEST(LocalClusterTest, ANodeThatIsStoppedWhileItGetsASnapshotGoesOnWhereItWas) {
  const storage::TemporaryFolder folder;
  constexpr int kKeys = 100;
  LocalCluster cluster(folder.path(), 5, [](ReplicaConfig& config) {
    config.raft.snapshot_part_bytes = 1;             // a key each
    config.raft.snapshot_bytes_per_second = 20'000;  // some 150 parts
  });
  const int leader = cluster.WaitForLeader();
  const int away = leader % LocalCluster::kNodes + 1;
  cluster.Stop(away);
  AwaitAbsence(cluster, away);
  for (int i = 0; i < kKeys; ++i) {
    cluster.Put("key " + std::to_string(i), "value");
  }
  cluster.Start(away);
  ASSERT_TRUE(Eventually([&] { return cluster.observer(away).parts_stored > kKeys / 2; }));
  const int before = cluster.observer(away).parts_stored;
  cluster.Stop(away, Duration{0});
  cluster.Start(away);
  ASSERT_TRUE(Eventually([&] { return cluster.observer(away).installations > 0; }));
  if (cluster.WaitForLeader() == leader) {  // a loaded machine may have elected another
    EXPECT_LE(cluster.observer(away).parts_stored, kKeys - before + 10);
  }
  EXPECT_TRUE(cluster.Agree());
}

TEST(LocalClusterTest, NothingAcknowledgedIsLostWhenAllNodesStopAtOnce) {
  const storage::TemporaryFolder folder;
  {
    LocalCluster cluster(folder.path());
    for (int i = 0; i < 20; ++i) {
      cluster.Put("key " + std::to_string(i), std::to_string(i));
    }
  }  // no checkpoint: the logs hold it all
  LocalCluster again(folder.path());
  for (int i = 0; i < 20; ++i) {
    EXPECT_EQ(again.Get("key " + std::to_string(i)), std::to_string(i));
  }
  EXPECT_TRUE(again.Agree());
}

}  // namespace
}  // namespace lockstep::server
