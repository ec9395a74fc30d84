#include "core/kv/machine/recovered_state.h"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "core/assert.h"
#include "core/kv/format/digest.h"
#include "core/kv/format/tables.h"

namespace lockstep::kv {

void RevokeJwts(AuthRows& auth) {
  constexpr std::uint64_t kChangesMax = 1'000'000'000;
  // Without the row there never were users.
  if (!auth.state.has_value()) return;
  auth.state->revision = std::max(auth.state->revision, auth.state->revision + kChangesMax);
  for (UserRow& user : auth.users) user.password_revision = auth.state->revision;
}

Image MakeRecoveredImage(const Image& old, RecoveryTarget target) {
  CORE_ASSERT(target.revision >= old.summary.revision);
  std::string error;
  std::optional<Contents> contents = ReadRows(old.rows, &error);
  CORE_ASSERT(contents.has_value());
  const std::uint64_t omitted_digest =
      old.summary.digest - DigestOf(old.summary, old.membership, *contents);
  contents->sessions.clear();
  contents->auth.tokens.clear();
  contents->auth.alarms.clear();
  RevokeJwts(contents->auth);
  std::erase_if(contents->standby,
                [](const Row& row) { return TableOf(row.id) == Table::kStagedChanges; });
  const std::uint64_t skipped = target.revision.value - old.summary.revision.value;
  const auto move = [&](Revision& revision) {
    revision.value += revision > target.certain ? skipped : 0;
  };
  for (KeyRow& row : contents->keys) {
    move(row.id.revision);
    move(row.key_value.mod_revision);
    move(row.key_value.create_revision);
  }
  // Clients may have seen revisions that are lost. A read or watch from there must fail as compacted
  // instead of returning another history. Data without a history gets its first history row here.
  contents->history = HistoryRow{.compacted = target.revision, .sweep = 1};
  // Renewals may be lost too, and no lease may expire before its holder expects it.
  for (LeaseRow& lease : contents->leases) lease.renewed = old.summary.time;
  Summary summary = old.summary;
  summary.applied_index = target.begins_at;
  summary.applied_term =
      std::max(summary.applied_term, Term{1});  // the old log may have been empty
  summary.revision = target.revision;
  Image image = MakeImage(summary, {target.begins_at, std::move(target.membership)}, *contents);
  image.summary.digest += omitted_digest;
  return image;
}

}  // namespace lockstep::kv
