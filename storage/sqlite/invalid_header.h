// The error of a file whose header SQLite rejects. At a start, it may be another program's file; in a file that is in
// use, it is corruption.

#ifndef LOCKSTEP_STORAGE_SQLITE_INVALID_HEADER_H_
#define LOCKSTEP_STORAGE_SQLITE_INVALID_HEADER_H_

#include "absl/status/status.h"
#include "absl/strings/match.h"

namespace lockstep::storage {

// The message suffix that identifies the error, whose status code is not unique.
inline constexpr char kInvalidHeader[] = ": not a Lockstep database, or its header is corrupt";

inline bool IsInvalidHeader(const absl::Status& status) {
  return absl::IsFailedPrecondition(status) && absl::EndsWith(status.message(), kInvalidHeader);
}

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_SQLITE_INVALID_HEADER_H_
