// log.db-entries may be a link to a file on another disk (the setting wal-dir). It is a regular file, so that one
// rename switches between the entries and a link, through any VFS.
//
// LAYOUT  "lockstep log link\n", the absolute path of the entries, "\n"

#ifndef LOCKSTEP_STORAGE_LOG_LINK_H_
#define LOCKSTEP_STORAGE_LOG_LINK_H_

#include <optional>
#include <string>

#include "absl/status/statusor.h"

namespace lockstep::storage {

std::string LogLinkTo(const std::string& target);

// The target of the link at `path`. Nullopt if there is no such file, or it is not a link.
absl::StatusOr<std::optional<std::string>> ReadLogLink(const std::string& path,
                                                       const std::string& vfs);

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_LOG_LINK_H_
