#include "storage/log/log_link.h"

#include <climits>
#include <cstddef>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "storage/file/raw_file.h"
#include "storage/status.h"

namespace lockstep::storage {
namespace {

constexpr char kLinkHeader[] = "lockstep log link\n";
constexpr std::size_t kLinkHeaderBytes = sizeof(kLinkHeader) - 1;

}  // namespace

std::string LogLinkTo(const std::vector<std::string>& targets) {
  return absl::StrCat(kLinkHeader, absl::StrJoin(targets, "\n"), "\n");
}

absl::StatusOr<std::vector<std::string>> ReadLogLink(const std::string& path,
                                                     const std::string& vfs) {
  LOCKSTEP_ASSIGN_OR_RETURN(const auto file, RawFile::Open(path, vfs, RawFile::Kind::kWal));
  std::string text;
  if (file) {
    LOCKSTEP_RETURN_IF_ERROR(file->Read(0, kLinkHeaderBytes + 2 * std::size_t{PATH_MAX}, &text));
  }
  if (!text.starts_with(absl::StrCat(kLinkHeader, "/")) || !text.ends_with('\n')) {
    return std::vector<std::string>();
  }
  return std::vector<std::string>(
      absl::StrSplit(text.substr(kLinkHeaderBytes), '\n', absl::SkipEmpty()));
}

}  // namespace lockstep::storage
