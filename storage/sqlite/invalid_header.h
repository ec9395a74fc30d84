// The error of a file whose header SQLite rejects. At a start, it may be another program's file; in a file that is in
// use, it is corruption.

#ifndef LOCKSTEP_STORAGE_SQLITE_INVALID_HEADER_H_
#define LOCKSTEP_STORAGE_SQLITE_INVALID_HEADER_H_

#include "absl/status/status.h"

namespace lockstep::storage {

// The status payload that identifies the error, whose code is not unique.
inline constexpr char kInvalidHeader[] = "lockstep/invalid-header";

inline bool IsInvalidHeader(const absl::Status& status) {
  return status.GetPayload(kInvalidHeader).has_value();
}

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_SQLITE_INVALID_HEADER_H_
