// Sorts out the faults that never began in a live run.

#ifndef LOCKSTEP_SIM_SHELL_UNUSED_FAULTS_H_
#define LOCKSTEP_SIM_SHELL_UNUSED_FAULTS_H_

#include <functional>
#include <string>
#include <vector>

#include "sim/world/run.h"

namespace lockstep::sim {

// Withdraws the notices about unused faults that have begun outside the run's recording: before a restore, or in
// another cluster of the stand-in. `has_begun` takes FaultNotice::fault.
void WithdrawUnused(const std::function<bool(const std::string&)>& has_begun, RunResult* run);

// Whether Program::log() has a line for the beginning of `fault`.
bool LogHasFault(const std::vector<std::string>& log, const std::string& fault);

// Returns those of `unused` that are among `generated`, or with the second function the others: the user's own.
std::vector<FaultNotice> GeneratedAmong(std::vector<FaultNotice> unused,
                                        const std::vector<Fault>& generated);
std::vector<FaultNotice> GivenAmong(std::vector<FaultNotice> unused,
                                    const std::vector<Fault>& generated);

// Returns the faults of a failed run, except those that never began.
std::vector<Fault> BegunFaults(std::vector<Fault> faults, const Failure& failure);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_UNUSED_FAULTS_H_
