// Sorts out the faults that never began in a live run.

#ifndef LOCKSTEP_SIM_SHELL_UNUSED_FAULTS_H_
#define LOCKSTEP_SIM_SHELL_UNUSED_FAULTS_H_

#include <string>
#include <vector>

#include "sim/world/run.h"

namespace lockstep::sim {

// Withdraws the notices about unused faults that have begun outside the run's recording: before a restore, or in
// another cluster of the stand-in. The logs are those of Program::log(): of the whole run, and of its recording.
void WithdrawUnused(const std::vector<std::string>& whole_log,
                    const std::vector<std::string>& recorded_log, RunResult* run);

// Returns those of `unused` that are among `generated`, or with the second function the others: the user's own.
std::vector<FaultNotice> GeneratedAmong(std::vector<FaultNotice> unused,
                                        const std::vector<Fault>& generated);
std::vector<FaultNotice> GivenAmong(std::vector<FaultNotice> unused,
                                    const std::vector<Fault>& generated);

// Returns the faults of a failed run, except those that never began.
std::vector<Fault> BegunFaults(std::vector<Fault> faults, const Failure& failure);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_UNUSED_FAULTS_H_
