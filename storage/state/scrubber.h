// Verifies the rows of state.db and their values, in steps.

#ifndef LOCKSTEP_STORAGE_STATE_SCRUBBER_H_
#define LOCKSTEP_STORAGE_STATE_SCRUBBER_H_

#include <cstdint>
#include <optional>

#include "absl/status/statusor.h"
#include "core/stored_state.h"
#include "storage/sqlite/sqlite.h"
#include "storage/state/state_blocks.h"
#include "storage/state/state_tables.h"

namespace lockstep::storage {

// A pass begins at any block, wraps around after the last, and ends where it began. It skips the key rows that were
// added since it began, or it would never end under writes that are faster than the scrub.
class Scrubber {
 public:
  // Verifies about `step.scrub_bytes` of the side, which has `blocks`. Returns whether that has ended the pass; the next
  // call then begins another one. Returns DataLoss if a row is corrupt.
  absl::StatusOr<bool> Step(const Connection& connection, Side side, const StateBlockMap& blocks,
                            const Maintenance& step);

 private:
  // The fields are row IDs.
  struct Pass {
    std::uint64_t began_after = 0;
    std::uint64_t last_key_row = 0;  // when the pass began
    std::uint64_t verified = 0;      // the next step continues after it
    bool has_wrapped = false;
  };

  static Pass BeginPass(const StateBlockMap& blocks, std::uint64_t origin);

  std::optional<Pass> pass_;
};

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_STATE_SCRUBBER_H_
