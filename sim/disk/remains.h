// Searches the files of a simulated disk for what is left of deleted values.

#ifndef LOCKSTEP_SIM_DISK_REMAINS_H_
#define LOCKSTEP_SIM_DISK_REMAINS_H_

#include <cstddef>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "sim/disk/disk.h"

namespace lockstep::sim {

// Returns the name of a file of state.db that has a piece of one of `values`, or "". The values must be random, so that
// compression leaves them as they are.
inline std::string FileWithRemainsOf(const Disk& disk, const std::vector<std::string>& values) {
  // The strides are coprime, so any 80 consecutive bytes are found.
  constexpr std::size_t kPieceBytes = 8;
  constexpr std::size_t kFileStride = 9;
  std::set<std::string_view> pieces;
  for (const std::string_view value : values) {
    for (std::size_t at = 0; at + kPieceBytes <= value.size(); at += kPieceBytes) {
      pieces.insert(value.substr(at, kPieceBytes));
    }
  }
  for (const std::string& name : disk.List()) {
    const std::string_view content = disk.Content(name);
    const std::size_t end = name.starts_with("state.db") ? content.size() : 0;
    for (std::size_t at = 0; at < end; at += kFileStride) {
      if (pieces.contains(content.substr(at, kPieceBytes))) {
        return name;
      }
    }
  }
  return "";
}

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_DISK_REMAINS_H_
