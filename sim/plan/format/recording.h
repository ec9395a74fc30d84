// The `input` lines of a plan, which record an external program (sim/plan/recording.h).

#ifndef LOCKSTEP_SIM_PLAN_FORMAT_RECORDING_H_
#define LOCKSTEP_SIM_PLAN_FORMAT_RECORDING_H_

#include <string>

#include "sim/plan/format/words.h"
#include "sim/plan/recording.h"

namespace lockstep::sim {

// Returns the line, without its line break.
std::string Describe(const ProgramInput& input);

// Throws BadLine. `read_fault` parses the words of an `at` line.
ProgramInput ReadInput(LineWords words, Fault (*read_fault)(const LineWords&));

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_PLAN_FORMAT_RECORDING_H_
