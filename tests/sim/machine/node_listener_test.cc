// Tests that a simulated node notifies its listeners of each event, in order.

#include "sim/machine/node_listener.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <vector>

#include "core/kv/command/requests.h"
#include "core/raft/node.h"
#include "sim/disk/vfs.h"
#include "sim/machine/node.h"
#include "sim/machine/node_services.h"
#include "sim/machine/rpc_network.h"
#include "sim/plan/generate/draw.h"
#include "sim/plan/plan.h"
#include "sim/world/world.h"

namespace lockstep::sim {
namespace {

class CallbackRecorder : public NodeListener {
 public:
  void Loaded(const SimNode&, const StoredState&) override { calls.push_back("loaded"); }
  void Started(const SimNode&) override { calls.push_back("started"); }
  void Stops(const SimNode& node, bool) override {
    calls.push_back(node.running() ? "stops" : "stops without having run");
  }
  void RequestArrives(const SimNode&, const Request&) override { calls.push_back("request"); }
  void RequestHandled(const SimNode&, RequestId) override { calls.push_back("handled"); }
  void EffectsTaken(const SimNode&, const Effects&) override { calls.push_back("effects"); }
  void Responds(const SimNode&, const Reply&) override { calls.push_back("response"); }
  void StepDone(const SimNode&) override { calls.push_back("done"); }
  void LogWriteQueued(const SimNode&, std::span<const raft::Write>) override {
    calls.push_back("queued");
  }
  void StoresLog(const SimNode&, std::span<const raft::Write>) override {
    calls.push_back("stores");
  }
  void LogStored(const SimNode&, WriteId) override { calls.push_back("stored"); }
  void LogReported(const SimNode&, WriteId) override { calls.push_back("reported"); }

  std::vector<std::string> calls;
};

class NodeListenerTest : public testing::Test {
 protected:
  NodeListenerTest() { SeedSqlite(1); }

  // Runs the scheduler until `done` is true. Returns the callbacks made meanwhile.
  template <typename Done>
  std::vector<std::string> RecordUntil(const Done& done) {
    recorder_.calls.clear();
    while (!done()) {
      scheduler_.RunCallback(scheduler_.Pop());
    }
    return recorder_.calls;
  }

  static Settings SingleNode() {
    Settings settings;
    settings.nodes = 1;
    return settings;
  }

  const Settings settings_ = SingleNode();
  Scheduler scheduler_;
  Trace trace_;
  ProbeCounts probes_;
  Causes causes_;
  Network network_{NetworkSettingsOf(settings_), 1, 1, Random(1), scheduler_, probes_, causes_};
  CallbackRecorder recorder_;
  int responses_ = 0;
  RpcNetwork calls_{scheduler_, network_, trace_, Random(2), Seconds(1)};
  SimNode node_{NodeId{1},
                settings_,
                ClockError(),
                Random(1),
                MachineContext{scheduler_, network_, trace_, probes_, causes_, calls_},
                {&recorder_}};
};

TEST_F(NodeListenerTest, ReportsAWriteFromRequestToResponse) {
  node_.Start();
  EXPECT_EQ(recorder_.calls, (std::vector<std::string>{"loaded", "started", "effects", "done"}));
  RecordUntil([&] { return node_.replica().node().commit_index() > Index(); });
  RecordUntil([&] { return !node_.driver().stores_log(); });

  recorder_.calls.clear();
  node_.services().context().dispatcher->Submit(
      kv::Transact{.transaction = kv::PutTransaction("k", "v")}, {}, Instant::Never(),
      [this](const server::ReplyResult&, const MemoryHold&) { ++responses_; });
  RecordUntil([&] { return !recorder_.calls.empty(); });
  EXPECT_EQ(recorder_.calls,
            (std::vector<std::string>{"request", "handled", "effects", "queued", "done"}));
  EXPECT_EQ(
      RecordUntil([&] { return responses_ > 0; }),
      (std::vector<std::string>{"stores", "stored", "reported", "effects", "response", "done"}));
}

TEST_F(NodeListenerTest, ReportsAStopBeforeTheReplicaIsDestroyed) {
  node_.Start();
  recorder_.calls.clear();
  node_.Crash();
  EXPECT_EQ(recorder_.calls, std::vector<std::string>{"stops"});
  EXPECT_FALSE(node_.running());
}

// Counts the frequent callbacks, and behaves as if it did not override one of them.
class CallbackCounter : public NodeListener {
 public:
  explicit CallbackCounter(FrequentCallback not_overridden) : not_overridden_(not_overridden) {}

  void BeforeInput(const SimNode& node, Instant local) override {
    if (Count(kBeforeInput)) NodeListener::BeforeInput(node, local);
  }
  void MessageArrives(const SimNode& node, const raft::Message& message) override {
    if (Count(kMessageArrives)) NodeListener::MessageArrives(node, message);
  }
  void MessageHandled(const SimNode& node, const raft::Message& message) override {
    if (Count(kMessageHandled)) NodeListener::MessageHandled(node, message);
  }
  void MessageDone(const SimNode& node, const raft::Message& message) override {
    if (Count(kMessageDone)) NodeListener::MessageDone(node, message);
  }
  void RequestArrives(const SimNode& node, const Request& request) override {
    if (Count(kRequestArrives)) NodeListener::RequestArrives(node, request);
  }
  void RequestHandled(const SimNode& node, RequestId id) override {
    if (Count(kRequestHandled)) NodeListener::RequestHandled(node, id);
  }
  void TimerHandled(const SimNode& node) override {
    if (Count(kTimerHandled)) NodeListener::TimerHandled(node);
  }
  void EffectsTaken(const SimNode& node, const Effects& effects) override {
    if (Count(kEffectsTaken)) NodeListener::EffectsTaken(node, effects);
  }
  void Sends(const SimNode& node, const raft::Message& message, std::uint64_t number) override {
    if (Count(kSends)) NodeListener::Sends(node, message, number);
  }
  void Responds(const SimNode& node, const Reply& reply) override {
    if (Count(kResponds)) NodeListener::Responds(node, reply);
  }
  void StepDone(const SimNode& node) override {
    if (Count(kStepDone)) NodeListener::StepDone(node);
  }

  std::array<std::uint64_t, kFrequentCallbacks> calls{};

 private:
  bool Count(FrequentCallback callback) {
    ++calls[callback];
    return callback == not_overridden_;
  }

  const FrequentCallback not_overridden_;
};

TEST(SubscriptionTest, ADefaultCallbackIsCalledOnceAndAllOthersAlways) {
  CallbackCounter complete(NodeListener::kFrequentCallbacks);
  std::deque<CallbackCounter> partial;
  const Plan plan = DrawPlan(3);
  Trace trace;
  World world(plan, trace);
  for (std::uint8_t callback = 0; callback < NodeListener::kFrequentCallbacks; ++callback) {
    world.cluster().node(NodeId{1}).AddListener(
        &partial.emplace_back(static_cast<NodeListener::FrequentCallback>(callback)));
  }
  world.cluster().node(NodeId{1}).AddListener(&complete);
  world.Start();
  world.Run(std::nullopt);

  for (std::uint8_t callback = 0; callback < NodeListener::kFrequentCallbacks; ++callback) {
    SCOPED_TRACE(static_cast<int>(callback));
    EXPECT_GT(complete.calls[callback], 1U);
    auto expected = complete.calls;
    expected[callback] = 1;
    EXPECT_EQ(partial[callback].calls, expected);
  }
}

}  // namespace
}  // namespace lockstep::sim
