// The replicated state of a standby, and the command that changes it (docs/internals/standby.md).

#ifndef LOCKSTEP_CORE_KV_STANDBY_TYPES_H_
#define LOCKSTEP_CORE_KV_STANDBY_TYPES_H_

#include <cstdint>
#include <string>

#include "core/types.h"

namespace lockstep::kv {

// In all modes but kActive, a cluster refuses writes, keep-alives and linearizable reads, and no lease expires.
enum class ClusterMode : std::uint8_t {
  kActive = 0,
  kSeeding,    // a standby that is loading a snapshot of its source; it serves no keys at all
  kFollowing,  // a standby with all data of its source up to its own revision
  kFenced,     // another cluster has taken over, or is about to
};

struct StandbyState {
  ClusterMode mode = ClusterMode::kActive;
  std::uint64_t version = 0;  // the number of times that this state was set
  std::string link = {};      // describes the other cluster; the state machine only stores it
  friend bool operator==(const StandbyState&, const StandbyState&) = default;
};

// Only a leader proposes this command. core/kv/standby/codec.h encodes `data`.
struct StandbyCommand {
  enum class Action : std::uint8_t {
    kBarrier = 1,  // changes nothing
    // `data` is the next StandbyState, whose version must follow the present one. Unless `number` is 0, the store also
    // advances to that revision and compacts it. A cluster that becomes active resets the TTLs of its leases.
    kSetState,

    // The remaining actions need a standby.

    // `data` has changes of keys. They continue the `number` fragments that are staged, and end with a whole revision.
    // A lease that a change names is granted if it is missing.
    kApply,
    kStage,  // like kApply, but the changes wait for the rest of their revision
    kEraseKeys,  // erases keys with all their versions; only while seeding, if the revision is compacted
    kSetLeases,  // grants leases or changes their TTLs and owners; a TTL of 0 removes a lease that has no keys
    kSetAuth,  // replaces all users and roles
  };
  Action action = Action::kBarrier;
  // The command is refused unless its entry has this term, so what an earlier leader has prepared has no effect.
  Term term = {};
  Revision revision = {};  // unless 0, it is also refused if the store is at another revision
  std::uint64_t number = 0;
  std::string data = {};
  friend bool operator==(const StandbyCommand&, const StandbyCommand&) = default;
};

struct StandbyChanged {
  Revision revision;  // of the store
  friend bool operator==(const StandbyChanged&, const StandbyChanged&) = default;
};

// The TTL of a lease that has keys, until a standby has learned the real one from its source.
inline constexpr Duration kUnknownLeaseTtl = Seconds(60);

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_STANDBY_TYPES_H_
