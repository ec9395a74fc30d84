// Faults that only matter together, and runs about one thing. Drawn one by one (draw.cc) they
// would hardly ever meet. Each function draws by itself whether a plan gets what it adds, and
// leaves the faults in any order.

#ifndef LOCKSTEP_SIM_PLAN_GENERATE_SCENARIOS_H_
#define LOCKSTEP_SIM_PLAN_GENERATE_SCENARIOS_H_

#include <cstdint>
#include <vector>

#include "core/random.h"
#include "sim/plan/plan.h"

namespace lockstep::sim {

// Stops the clocks of some isolated leaders. A leader that is cut off deposes itself by its clock
// (check-quorum, §6.2); one whose clock stands still goes on leading as far as it knows, and only
// the quorum that each read asks for keeps it from answering with old data.
void StallSomeIsolatedLeaders(Random random, std::vector<Fault>& faults);

// Cuts the power in the start that follows a failed sync. Such a start reads what the disk may
// never have got, and only a power cut in the middle of it tells whether the node knows that.
void CutStartsAfterFailedSyncs(Random random, std::vector<Fault>& faults);

// Loses a node for good shortly before the faults end. With all nodes back somebody can always be
// elected; some clusters have to come right without one.
void LoseOneAtTheEnd(const Settings& settings, const std::vector<std::uint64_t>& victims,
                     Random random, std::vector<Fault>& faults);

// Cuts the power in some nodes' first start, when files are made.
void CutSomeFirstStarts(const Settings& settings, Random random, std::vector<Fault>& faults);

// Lets machines be clusters by themselves before they are started with the others. The others wait
// until such a machine was made anew, so it must not be lost for good before.
void TrySomeAlone(const Settings& settings, Random random, std::vector<Fault>& faults);

// Isolates one node for so long that it has much to catch up on when the faults end.
void KeepOneAway(const Settings& settings, Random random, std::vector<Fault>& faults);

// In some runs a member is away until it needs a snapshot, and is removed while it receives one.
void RemoveOneDuringItsSnapshot(Random random, Plan& plan);

// Keeps a node of the first release away while the cluster is founded, so that it can tell nobody
// which commands it can read.
void KeepOneFromTheFounding(const Settings& settings, Random random, std::vector<Fault>& faults);

// Makes some runs about leases: all clocks are as wrong as the bound just allows, and leadership is
// challenged again and again while a lease may last.
void DuelForLeases(Random random, Plan& plan);

// Makes some runs about leaders that take many commands which they cannot commit, while the others
// go on with few and compact their logs at once. Such a leader then gets a snapshot that ends
// before its own log does, and the power is cut before the rest of that log is written over.
void OvertakeLeaders(Random random, Plan& plan);

// Leaves some runs with few faults that last long: some voters are cut off from some others all the
// while, and a majority is not concerned. It must get on, and nobody may work in vain.
void LetFaultsLast(Random random, Plan& plan);

// Leaves some runs with one fault: from the start on, every sync of every node takes longer than an
// election timeout. A leader must be elected, and commit, all the same.
void SlowDownAllDisks(Random random, Plan& plan);

// Gives some runs in which faults narrow links a queue with room for a few messages only. Senders
// then lose appends by their own doing, and must begin again where the hole is.
void ShortenQueues(Random random, Plan& plan);

// Lets some kinds of faults strike several machines at about the same time, as a common cause does.
void CorrelateFaults(const Settings& settings, Random random, std::vector<Fault>& faults);

// Gives some runs users, roles and an administrator who changes them all the time. A few of these have no other
// clients, and alarms.
void AddUsers(Random random, Plan& plan);

// Gives some runs limits of requests, and bounds of sessions and replies, that their clients reach.
void ShrinkBounds(Random random, Plan& plan);

// In most plans, faults of a minority last through the liveness phase.
void KeepMinorityFaulty(Random random, Plan& plan);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_PLAN_GENERATE_SCENARIOS_H_
