// A simulated machine tells whoever listens what befalls it, in the order in which it happens.

#include "sim/machine/node_listener.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <string>
#include <vector>

#include "core/kv/requests.h"
#include "core/raft/node.h"
#include "sim/disk/vfs.h"
#include "sim/machine/node.h"
#include "sim/machine/rpc_network.h"
#include "sim/plan/plan.h"

namespace lockstep::sim {
namespace {

// Writes down what it hears.
class Recorder : public NodeListener {
 public:
  void Loaded(const SimNode&, const StoredState&) override { facts.push_back("loaded"); }
  void Started(const SimNode&) override { facts.push_back("started"); }
  void Stops(const SimNode& node, bool) override {
    facts.push_back(node.running() ? "stops" : "stops without having run");
  }
  void RequestArrives(const SimNode&, const Request&) override { facts.push_back("request"); }
  void RequestHandled(const SimNode&, RequestId) override { facts.push_back("handled"); }
  void EffectsTaken(const SimNode&, const Effects&) override { facts.push_back("effects"); }
  void Answers(const SimNode&, const Reply&) override { facts.push_back("answer"); }
  void Rested(const SimNode&) override { facts.push_back("rest"); }
  void LogWaits(const SimNode&, std::span<const raft::Write>) override { facts.push_back("waits"); }
  void StoresLog(const SimNode&, std::span<const raft::Write>) override {
    facts.push_back("stores");
  }
  void LogStored(const SimNode&, WriteId) override { facts.push_back("stored"); }
  void LogReported(const SimNode&, WriteId) override { facts.push_back("reported"); }

  std::vector<std::string> facts;
};

class NodeListenerTest : public testing::Test {
 protected:
  NodeListenerTest() { SeedSqlite(1); }

  // Handles what is due until `done`, and returns what was heard meanwhile.
  template <typename Done>
  std::vector<std::string> HeardUntil(const Done& done) {
    recorder_.facts.clear();
    while (!done()) {
      node_.Handle(scheduler_.Pop());
    }
    return recorder_.facts;
  }

  static Settings Alone() {
    Settings settings;
    settings.nodes = 1;
    return settings;
  }

  const Settings settings_ = Alone();
  Scheduler scheduler_;
  Trace trace_;
  ProbeCounts probes_;
  Quiet quiet_;
  Network network_{NetworkSettingsOf(settings_), 1, 1, Random(1), scheduler_, probes_, quiet_};
  Recorder recorder_;
  int answers_ = 0;
  RpcNetwork calls_{scheduler_, network_, trace_, Random(2), Seconds(1)};
  SimNode node_{NodeId{1},
                settings_,
                ClockError(),
                Random(1),
                Surroundings{scheduler_, network_, trace_, probes_, quiet_, calls_},
                {&recorder_},
                [this](NodeId, const Reply&) { ++answers_; }};
};

TEST_F(NodeListenerTest, HearsOfAWriteFromTheRequestToTheAnswer) {
  node_.Start();
  EXPECT_EQ(recorder_.facts, (std::vector<std::string>{"loaded", "started", "effects", "rest"}));
  HeardUntil([&] { return node_.replica().node().commit_index() > Index(); });
  HeardUntil([&] { return !node_.stores_log(); });

  recorder_.facts.clear();
  node_.Submit({.id = {1},
                .deadline = {},
                .body = kv::Transact{.transaction = kv::PutTransaction("k", "v")}},
               Seconds(1));
  EXPECT_EQ(recorder_.facts,
            (std::vector<std::string>{"request", "handled", "effects", "waits", "rest"}));
  EXPECT_EQ(
      HeardUntil([&] { return answers_ > 0; }),
      (std::vector<std::string>{"stores", "stored", "reported", "effects", "answer", "rest"}));
}

TEST_F(NodeListenerTest, HearsOfAStopWhileTheReplicaIsStillThere) {
  node_.Start();
  recorder_.facts.clear();
  node_.Crash();
  EXPECT_EQ(recorder_.facts, std::vector<std::string>{"stops"});
  EXPECT_FALSE(node_.running());
}

}  // namespace
}  // namespace lockstep::sim
