// Clients that compete for one resource of one member. The functions throw Violation if a client starves.

#ifndef LOCKSTEP_SIM_LOAD_CONTESTS_H_
#define LOCKSTEP_SIM_LOAD_CONTESTS_H_

#include <cstdint>
#include <functional>
#include <string>

#include "sim/load/load_client.h"
#include "sim/plan/plan.h"

namespace lockstep::sim {

struct Contest {
  const Settings& settings;
  std::string prefix;  // of the saturated phase's keys
  std::function<LoadClient(bool is_paused)> connect;
};

// For each kind of request, two clients send many at once. Single ones of other clients must not wait for them all,
// nor a keep-alive for one long write.
void CompeteWithGreedyClients(const Contest& contest);
// Other clients keep small puts in flight. A put of `large_bytes` must not wait until they pause.
void CompeteWithSmallPuts(const Contest& contest, std::uint64_t large_bytes);
// Greedy clients read at a follower, while a writer takes up to three quarters of the leader's time. The follower must
// keep up, or its own writers would wait ever longer. REQUIRES: work takes time.
void WriteAtBusyFollower(const Contest& leader, const Contest& follower);
// For each kind of response, paused clients take the memory and stay. Another client must get its own. Deletes the keys.
void CompeteWithPausedClients(const Contest& contest);
// Paused clients with small responses take the memory that the data leaves. Another client must get a list of that size.
void CompeteForLastMemory(const Contest& contest, std::int64_t free_bytes);
// Paused watchers of the prefix fall behind a delete of all its keys, and leave one by one. No write or compaction may
// wait for those that stay.
void DeleteBesidePausedWatchers(const Contest& contest);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_LOAD_CONTESTS_H_
