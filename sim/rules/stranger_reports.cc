// A node of another cluster is reported at most once a minute, so that it cannot flood the log.

#include <cstdint>
#include <map>
#include <memory>

#include "absl/strings/str_cat.h"
#include "sim/rules/rule.h"

namespace lockstep::sim {
namespace {

class StrangerReportRule : public NodeListener {
 public:
  void Started(const SimNode&) override { senders_.clear(); }

  void MessageHandled(const SimNode& node, const raft::Message& message) override {
    const auto* stranger = RaftOf(node).claims().Find(message.from, message.incarnation);
    if (stranger == nullptr) {
      return;
    }
    const auto [found, is_new] = senders_.try_emplace(message.from);
    Sender& sender = found->second;
    if (is_new) {
      sender.first = stranger->met;
    }
    sender.last = stranger->met;
    sender.turns += is_new || sender.incarnation != message.incarnation ? 1 : 0;
    sender.incarnation = message.incarnation;
  }

  void EffectsTaken(const SimNode& node, const Effects& effects) override {
    for (const raft::Event& event : effects.events) {
      if (event.kind != raft::Event::Kind::kOtherCluster) {
        continue;
      }
      Sender& sender = senders_[event.peer];
      const std::int64_t allowed = sender.turns + (sender.last - sender.first).ns / Seconds(60).ns;
      if (++sender.reports > allowed) {
        Break("other clusters are reported once a minute", node,
              absl::StrCat("reported node ", event.peer.value, " of another cluster ",
                           sender.reports, " times, but the limit is ", allowed));
      }
    }
  }

 private:
  // The strangers that have used one node ID.
  struct Sender {
    Incarnation incarnation;  // of the latest
    std::int64_t turns = 0;   // each different incarnation is reported immediately
    Instant first;
    Instant last;
    std::int64_t reports = 0;
  };

  std::map<NodeId, Sender> senders_;
};

}  // namespace

Rule MakeStrangerReportRule() { return std::make_unique<StrangerReportRule>(); }

}  // namespace lockstep::sim
