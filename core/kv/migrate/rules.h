// What entries did at earlier cluster versions.
//
// A member cannot know offline which entries are committed, so it cannot convert its log. It applies each entry by the
// rules of the version that was in force, until a leader has raised that to raft::kOldestServedVersion.

#ifndef LOCKSTEP_CORE_KV_MIGRATE_RULES_H_
#define LOCKSTEP_CORE_KV_MIGRATE_RULES_H_

#include <cstdint>

namespace lockstep::kv {

// As constructed: the rules of the newest version.
struct Rules {
  // Sessions keep no reply to a read, and make space by evicting replies and other sessions.
  bool bounds_sessions = true;
  // A transaction may be refused for the size of its reply, and then has no effect.
  bool bounds_replies = true;
  // Earlier revisions can be read (core/kv/mvcc/history.h).
  bool keeps_history = true;
  // One revision holds any number of changes. Otherwise every 65,536 changes take another revision.
  bool has_large_revisions = true;
  // Conditions order lease IDs as signed numbers.
  bool has_signed_leases = true;
  // Only the keys that a sorted or filtered range returns count towards kReplyBytesMax.
  bool counts_selected_keys = true;
  // A command may carry credentials.
  bool has_credentials = true;
  // Only ExpireLeases lets a lease expire. Otherwise the time of any entry does.
  bool expires_leases_by_command = true;
  // A lease records the user who has granted it.
  bool has_lease_owners = true;
};

Rules RulesOf(std::uint32_t cluster_version);

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_MIGRATE_RULES_H_
