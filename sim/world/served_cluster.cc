// The part of Cluster that handles the inputs of an external program, and accounts for its faults.

#include <set>
#include <string>
#include <utility>
#include <vector>

#include "sim/world/cluster.h"

namespace lockstep::sim {

void Cluster::Handle(const ProgramInput& input) {
  RunUntil(input.at);
  ++program_inputs_;
  if (input.kind == ProgramInput::Kind::kInject) {
    injected_.push_back(input.fault);
    has_called_settle_ = false;
    BeginOrArm(input.fault);
  } else if (input.kind == ProgramInput::Kind::kHeal || input.kind == ProgramInput::Kind::kSettle) {
    healed_ = true;
    has_called_settle_ |= input.kind == ProgramInput::Kind::kSettle;
    program_.Disarm();
    input.kind == ProgramInput::Kind::kHeal ? nemesis_.EndAll() : nemesis_.EndEndless();
  } else if (input.kind == ProgramInput::Kind::kExit) {
    notices_ = {PendingFaults(), UnusedFaults()};
    for (FaultNotice& pending : notices_.pending) {
      pending.reason +=
          has_called_settle_
              ? "; `settle` did not succeed: check its result, and give it more time"
              : "; call `lockstep-sim settle`, or wait longer, before the last assertions";
    }
    program_.Exit(input.data, notices_.Warnings());
  } else if (input.kind == ProgramInput::Kind::kRestore) {
    program_.EndCalls();
    program_.Disarm(input.fault);
    BeginFault(input.fault);
  } else if (input.kind == ProgramInput::Kind::kRestart) {
    program_.EndCalls();
    for (const std::unique_ptr<SimNode>& node : nodes_) {
      nemesis_.CrashIfRunning(*node, {});
    }
  } else if (input.kind != ProgramInput::Kind::kIdle) {
    program_.Handle(input);
  }
  nemesis_.ApplyPendingCrashes();
}

std::vector<FaultNotice> Cluster::PendingFaults() const {
  std::vector<FaultNotice> pending;
  for (const ActiveFault& active : nemesis_.faults()) {
    const bool has_ended = active.ended || !RowOf(active.fault.kind).lasts;
    if (std::string reason = program_.WhyPending(active.number, has_ended); !reason.empty()) {
      pending.push_back({DescribeForUser(active.fault), std::move(reason)});
    }
  }
  return pending;
}

std::vector<FaultNotice> Cluster::UnusedFaults() const {
  std::multiset<std::string> begun;
  for (const ActiveFault& active : nemesis_.faults()) {
    if (active.has_target() && !program_.AwaitsResponse(active.number)) {
      begun.insert(DescribeForUser(active.fault));
    }
  }
  std::vector<FaultNotice> unused;
  for (const std::vector<Fault>* const faults : {&plan_.faults, &injected_}) {
    for (const Fault& fault : *faults) {
      if (!begun.extract(DescribeForUser(fault)).empty()) {
        continue;
      }
      const std::string reason = program_.WhyUnused(fault);
      unused.push_back({DescribeForUser(fault), !reason.empty()    ? reason
                                                : healed_          ? kFaultCanceled
                                                : fault.at > now() ? "the run ended before its time"
                                                : fault.trigger    ? "its probe was not reached"
                                                                   : "there was no leader"});
    }
  }
  return unused;
}

}  // namespace lockstep::sim
