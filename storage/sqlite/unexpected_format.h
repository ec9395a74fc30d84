// The error of a file whose header SQLite rejects, or whose schema lacks a table or column. At a start, it may be
// another program's file; in a file that is in use, it is corruption.

#ifndef LOCKSTEP_STORAGE_SQLITE_UNEXPECTED_FORMAT_H_
#define LOCKSTEP_STORAGE_SQLITE_UNEXPECTED_FORMAT_H_

#include "absl/status/status.h"

namespace lockstep::storage {

// The status payload that identifies the error, whose code is not unique.
inline constexpr char kUnexpectedFormat[] = "lockstep/unexpected-format";

inline bool IsUnexpectedFormat(const absl::Status& status) {
  return status.GetPayload(kUnexpectedFormat).has_value();
}

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_SQLITE_UNEXPECTED_FORMAT_H_
