#include "storage/state/scrubber.h"

#include <cstddef>
#include <iterator>

#include "core/kv/rows.h"
#include "storage/state/state_rows.h"
#include "storage/status.h"

namespace lockstep::storage {

Scrubber::Pass Scrubber::BeginPass(const StateBlockMap& blocks, std::uint64_t origin) {
  Pass pass;
  if (const std::uint64_t skipped = blocks.empty() ? 0 : origin % blocks.size(); skipped > 0) {
    pass.began_after = std::next(blocks.begin(), static_cast<std::ptrdiff_t>(skipped))->first - 1;
  }
  if (const auto keys_end = blocks.lower_bound(kv::kKeyRowsEnd); keys_end != blocks.begin()) {
    pass.last_key_row = std::prev(keys_end)->second.last_id();
  }
  pass.verified = pass.began_after;
  return pass;
}

absl::StatusOr<bool> Scrubber::Step(const Connection& connection, Side side,
                                    const StateBlockMap& blocks, const Maintenance& step) {
  if (!pass_) {
    // Otherwise a small file would be read from SQLite's cache forever.
    LOCKSTEP_RETURN_IF_ERROR(connection.Execute("PRAGMA shrink_memory"));
    pass_ = BeginPass(blocks, step.scrub_origin);
  }
  Pass& pass = *pass_;
  RowReader reader(connection, side, Values::kVerified);
  reader.Start(pass.verified);
  for (std::uint64_t read = 0; read < step.scrub_bytes;) {
    LOCKSTEP_ASSIGN_OR_RETURN(const bool has_row, reader.Next());
    const std::uint64_t id = has_row ? reader.row().id : 0;
    if (pass.has_wrapped ? !has_row || id > pass.began_after : !has_row && pass.began_after == 0) {
      pass_.reset();
      return true;
    }
    if (!has_row) {
      pass.has_wrapped = true;
      reader.Start(pass.verified = 0);
    } else if (id > pass.last_key_row && id < kv::kKeyRowsEnd) {
      reader.Start(pass.verified = kv::kKeyRowsEnd - 1);
    } else {
      pass.verified = id;
      read += BytesInBlock(reader.row());
    }
  }
  return false;
}

}  // namespace lockstep::storage
