#include "sim/shell/live_recording.h"

#include <algorithm>
#include <span>
#include <utility>

namespace lockstep::sim {

Plan WithoutRecording(Plan plan) {
  plan.recording = {.fails_on_hints = plan.recording.fails_on_hints};
  return plan;
}

LiveRecording::LiveRecording(Plan plan, OnRecorded on_recorded)
    : plan_(std::move(plan)), on_recorded_(std::move(on_recorded)) {
  if (!inputs().empty()) {
    plan_.recording.inputs.push_back(
        {.at = inputs().back().at, .kind = ProgramInput::Kind::kRestart});
  }
}

std::uint64_t LiveRecording::LastNumber() const {
  std::uint64_t last = 0;
  for (const ProgramInput& input : inputs()) {
    last = std::max({last, input.call, input.connection});
  }
  return last;
}

void LiveRecording::SetPorts(const std::vector<server::Address>& members) {
  if (inputs().empty()) {
    plan_.recording.ports.clear();
    for (const server::Address& address : members) {
      plan_.recording.ports.push_back(address.port);
    }
  }
}

const ProgramInput& LiveRecording::Add(ProgramInput input) {
  input.at = SimTime{} + Microseconds((input.at.ns + 999) / 1000);
  plan_.recording.inputs.push_back(std::move(input));
  if (on_recorded_ != nullptr) {
    on_recorded_(plan_, inputs().size() - 1);
  }
  return inputs().back();
}

void LiveRecording::BeginWorld() {
  revisions_.clear();
  if (on_recorded_ != nullptr) {
    on_recorded_(plan_, 0);
  }
}

void LiveRecording::RollBack(Revision backup, const Fault& restore) {
  std::vector<ProgramInput>& inputs = plan_.recording.inputs;
  std::size_t first = inputs.size() - 1;
  while (first > 0 && revisions_[first] > backup &&
         inputs[first - 1].kind != ProgramInput::Kind::kRestore) {
    --first;
  }
  const SimTime at = inputs[first].at;
  // The faults of that moment must not return after a later heal or settle.
  const auto dropped = std::remove_if(inputs.begin() + static_cast<std::ptrdiff_t>(first),
                                      inputs.end(), [](const ProgramInput& input) {
                                        return input.kind != ProgramInput::Kind::kHeal &&
                                               input.kind != ProgramInput::Kind::kSettle;
                                      });
  inputs.erase(dropped, inputs.end());
  for (ProgramInput& kept : std::span(inputs).subspan(first)) {
    kept.at = at;
  }
  inputs.push_back({.at = at, .kind = ProgramInput::Kind::kRestore, .fault = restore});
}

}  // namespace lockstep::sim
