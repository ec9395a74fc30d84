// The recording of a live run: a plan that grows with each input, and returns to an earlier one when a backup is restored.

#ifndef LOCKSTEP_SIM_SHELL_LIVE_RECORDING_H_
#define LOCKSTEP_SIM_SHELL_LIVE_RECORDING_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <vector>

#include "core/types.h"
#include "server/node/base/address.h"
#include "sim/plan/plan.h"

namespace lockstep::sim {

// Called for each new input, with the number of inputs that are unchanged.
using OnRecorded = std::function<void(const Plan& recorded, std::size_t unchanged)>;

// Returns the plan without the inputs and ports of an earlier run.
Plan WithoutRecording(Plan plan);

class LiveRecording {
 public:
  // If `plan` has inputs, the run continues after them with a restart. `on_recorded` may be null.
  LiveRecording(Plan plan, OnRecorded on_recorded);

  const Plan& plan() const { return plan_; }
  const std::vector<ProgramInput>& inputs() const { return plan_.recording.inputs; }
  // The highest number of a call or connection.
  std::uint64_t LastNumber() const;
  // Has no effect on a run that continues.
  void SetPorts(const std::vector<server::Address>& members);

  // Rounds the time of `input` up to what a plan can express, and returns it.
  const ProgramInput& Add(ProgramInput input);
  // Call it when a new world begins to replay the inputs.
  void BeginWorld();
  // Call it before the world handles each input, with the committed revision.
  void NoteRevision(Revision committed) { revisions_.push_back(committed); }
  // Ends the recording at the moment of `backup`, and appends `restore`. REQUIRES: there is an input.
  void RollBack(Revision backup, const Fault& restore);
  void StopReporting() { on_recorded_ = nullptr; }

 private:
  Plan plan_;
  OnRecorded on_recorded_;
  std::vector<Revision> revisions_;  // for each input
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_LIVE_RECORDING_H_
