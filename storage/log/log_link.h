// log.db-entries may be a link to a file on another disk (the setting wal-dir). It is a regular file, so that one
// rename switches between the entries and a link, through any VFS.
//
// LAYOUT  "lockstep log link\n", then a line with the absolute path of the entries. While that file is being renamed,
//         a line for each of its two names

#ifndef LOCKSTEP_STORAGE_LOG_LOG_LINK_H_
#define LOCKSTEP_STORAGE_LOG_LOG_LINK_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"

namespace lockstep::storage {

// Returns the contents of a link file.
std::string LogLinkTo(const std::vector<std::string>& targets);

// Returns the targets of the link at `path`, or none if the file is missing or is not a link.
absl::StatusOr<std::vector<std::string>> ReadLogLink(const std::string& path,
                                                     const std::string& vfs);

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_LOG_LOG_LINK_H_
