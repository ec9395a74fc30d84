// Tasks, monitors and calls of simulated processes.

#include "sim/base/process.h"

#include <gtest/gtest.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cstdint>
#include <deque>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "sim/base/coroutine.h"
#include "sim/base/violation.h"
#include "sim/machine/rpc_port.h"

namespace lockstep::sim {
namespace {

TEST(CoroutineTest, FinishedStackStaysMappedAndIsReused) {
  char* frame = nullptr;
  const auto note_frame = [&frame] { frame = static_cast<char*>(__builtin_frame_address(0)); };
  Coroutine(note_frame).Resume();
  char* const first = frame;
  const auto page_bytes = static_cast<std::uintptr_t>(sysconf(_SC_PAGESIZE));
  EXPECT_EQ(msync(first - reinterpret_cast<std::uintptr_t>(first) % page_bytes, 1, MS_ASYNC), 0);
  Coroutine(note_frame).Resume();
  EXPECT_EQ(frame, first);
}

TEST(CoroutineTest, LiveCoroutinesNeverShareAStack) {
  constexpr std::size_t kMoreThanThePoolHolds = 100;
  for (int round = 0; round < 2; ++round) {
    std::set<void*> frames;
    std::deque<Coroutine> coroutines;
    for (std::size_t i = 0; i < kMoreThanThePoolHolds; ++i) {
      coroutines.emplace_back([&, i] {
        frames.insert(__builtin_frame_address(0));
        coroutines[i].Yield();
      });
      coroutines.back().Resume();
    }
    ASSERT_EQ(frames.size(), kMoreThanThePoolHolds);
    for (Coroutine& coroutine : coroutines) {
      coroutine.Resume();
      EXPECT_TRUE(coroutine.finished());
    }
  }
}

class ProcessTest : public testing::Test {
 protected:
  void RunFor(Duration time) {
    const SimTime end = scheduler_.now() + time;
    while (!scheduler_.empty() && scheduler_.next_time() <= end) {
      scheduler_.RunCallback(scheduler_.Pop());
    }
    scheduler_.IdleUntil(end);
  }

  std::vector<std::string> steps_;
  Scheduler scheduler_;
  Clock clock_{Seconds(100), 0};
  Process process_{scheduler_, &clock_, Random(1)};
};

TEST_F(ProcessTest, ALockIsHeldAcrossASleep) {
  const std::unique_ptr<net::Monitor> monitor = process_.NewMonitor();
  for (const std::string name : {"a", "b"}) {
    process_.Start([&, name] {
      const net::MonitorLock lock(*monitor);
      steps_.push_back(name);
      process_.Sleep(Seconds(1));
      steps_.push_back(name);
    });
  }
  RunFor(Seconds(2));
  EXPECT_EQ(steps_, (std::vector<std::string>{"a", "a", "b", "b"}));
}

TEST_F(ProcessTest, ASleepFollowsTheClockAndWaitsForAPause) {
  process_.Start([this] { process_.Sleep(Seconds(10)); });
  process_.Pause();
  clock_.Jump(Seconds(10), scheduler_.now());
  process_.ClockChanged();
  RunFor(Seconds(1));
  EXPECT_EQ(process_.task_count(), 1U);
  process_.Resume();
  RunFor({});
  EXPECT_EQ(process_.task_count(), 0U);
}

TEST_F(ProcessTest, AKillUnwindsChildrenBeforeTheirParent) {
  const auto wait_forever = [this](const char* name) {
    const auto unwound = absl::MakeCleanup([&] { steps_.emplace_back(name); });
    process_.Sleep(Seconds(1000));
    steps_.emplace_back("went on");
  };
  process_.Start([&] {
    const std::unique_ptr<net::Task> child =
        process_.Spawn("child", [&] { wait_forever("child"); });
    wait_forever("parent");
  });
  process_.Post(Seconds(2), [this] { steps_.emplace_back("posted"); });
  RunFor(Seconds(1));
  process_.Kill();
  RunFor(Seconds(2000));
  EXPECT_EQ(steps_, (std::vector<std::string>{"child", "parent"}));
}

TEST_F(ProcessTest, CaughtKillIsRethrownAtTheNextWait) {
  process_.Start([this] {
    try {
      process_.Sleep(Seconds(1000));
    } catch (...) {
      steps_.emplace_back("caught");
    }
    process_.Sleep(Seconds(1));
    steps_.emplace_back("went on");
  });
  process_.Kill();
  EXPECT_EQ(steps_, std::vector<std::string>{"caught"});
}

TEST_F(ProcessTest, ViolationPropagatesFromATaskWithAChild) {
  process_.Start([this] {
    const std::unique_ptr<net::Task> child =
        process_.Spawn("child", [this] { process_.Sleep(Seconds(1000)); });
    process_.Sleep(Seconds(1));
    throw Violation("progress", "is broken");
  });
  EXPECT_THROW(RunFor(Seconds(1)), Violation);
  EXPECT_EQ(process_.task_count(), 0U);
}

TEST_F(ProcessTest, AHandlerMustNotBlock) {
  process_.Post({}, [this] { process_.Sleep(Seconds(1)); });
  EXPECT_THROW(RunFor({}), Violation);
}

// Serves a method that never responds.
class SimulatedCallTest : public ProcessTest {
 protected:
  class Silent final : public server::rpc::Exchange {
    void OnMessage(std::string) override {}
    void OnHalfClosed() override {}
  };

  void Call(const std::string& address) {
    client_.Start([this, address] {
      status_ =
          transport_.Call(address, "/silent", "", {.deadline = client_.Now() + Seconds(5)}).status;
    });
    RunFor(Seconds(2));
  }

  ProbeCounts probes_;
  Causes causes_;
  Trace trace_;
  Network network_{{}, 1, 1, Random(2), scheduler_, probes_, causes_};
  RpcNetwork calls_{scheduler_, network_, trace_, Random(3), Seconds(1)};
  RpcPort port_{
      calls_,
      process_,
      {.machine = {1}, .address = "a:1", .methods = {{"/silent", {.open = [](server::rpc::Client*) {
                                                        return std::make_unique<Silent>();
                                                      }}}}}};
  net::CallStatus status_;
  Process client_{scheduler_, nullptr, Random(4)};
  SimTransport transport_{calls_, client_, {.client = 0}};
};

TEST_F(SimulatedCallTest, ARefusedConnectionHasSentNothing) {
  Call("b:1");
  EXPECT_EQ(status_.code, absl::StatusCode::kUnavailable);
  EXPECT_FALSE(status_.was_sent);
}

TEST_F(SimulatedCallTest, TheDeadlineCancelsTheCallAtTheServer) {
  Call("a:1");
  EXPECT_EQ(port_.open_calls(), 1U);
  RunFor(Seconds(4));
  EXPECT_EQ(status_.code, absl::StatusCode::kDeadlineExceeded);
  EXPECT_EQ(port_.open_calls(), 0U);
}

TEST_F(SimulatedCallTest, TheDeathOfAPausedServerResetsTheCall) {
  process_.Pause();
  Call("a:1");
  process_.Kill();
  port_.Close();
  RunFor(Seconds(1));
  EXPECT_EQ(status_.code, absl::StatusCode::kUnavailable);
  EXPECT_TRUE(status_.was_sent);
}

TEST_F(SimulatedCallTest, TheServerNoticesAClientThatDiesWhileCutOff) {
  Call("a:1");
  network_.CutClient(0);
  client_.Kill();
  EXPECT_EQ(port_.open_calls(), 1U);
  RunFor(Seconds(1));
  EXPECT_EQ(port_.open_calls(), 0U);
}

}  // namespace
}  // namespace lockstep::sim
