// Reads the revisions of this cluster in order, with their values.

#ifndef LOCKSTEP_SERVER_NODE_STANDBY_HISTORY_READER_H_
#define LOCKSTEP_SERVER_NODE_STANDBY_HISTORY_READER_H_

#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/node/standby/local.h"

namespace lockstep::server::standby {

struct KeyChange {
  Revision revision;
  std::string key;
  std::uint64_t version = 0;  // 0: a delete
  LeaseId lease;
  Duration time_to_live;  // of `lease`
  // Of a put, unless its revision changes the key again.
  std::optional<std::string> value = {};
};

// Reads ahead, so that small revisions share the round trips to the core thread.
class HistoryReader {
 public:
  HistoryReader(Local local, Revision first, Revision last)
      : local_(std::move(local)), next_(first), last_(last), unread_{first, 0} {}

  // Returns the changes of the next revision: none if it is compacted or was skipped. REQUIRES: it is at most `last`.
  absl::StatusOr<std::vector<KeyChange>> Next();

 private:
  absl::Status ReadPage();

  const Local local_;
  Revision next_;
  const Revision last_;
  kv::RowId unread_;
  std::deque<KeyChange> ahead_;
};

}  // namespace lockstep::server::standby

#endif  // LOCKSTEP_SERVER_NODE_STANDBY_HISTORY_READER_H_
