// Hashes Raft's messages and state into a trace. A payload contributes only its size: index and term determine the
// content, since Log Matching is checked.

#ifndef LOCKSTEP_SIM_TRACE_TRACE_SINK_H_
#define LOCKSTEP_SIM_TRACE_TRACE_SINK_H_

#include <cstdint>
#include <string_view>

#include "core/raft/state_sink.h"
#include "core/types.h"
#include "sim/trace/trace.h"

namespace lockstep::sim {

class TraceSink final : public raft::StateSink {
 public:
  explicit TraceSink(Trace& trace) : trace_(trace) {}

  void Number(std::uint64_t number) override { trace_.Add(number); }
  void Node(NodeId node) override { trace_.Add(node.value); }
  void Text(std::string_view text) override { trace_.Add(text.size()); }
  void Section(NodeId node) override { trace_.Add(node.value); }

 private:
  Trace& trace_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_TRACE_TRACE_SINK_H_
