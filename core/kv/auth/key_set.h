// A union of ranges of keys.

#ifndef LOCKSTEP_CORE_KV_AUTH_KEY_SET_H_
#define LOCKSTEP_CORE_KV_AUTH_KEY_SET_H_

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/kv/types.h"

namespace lockstep::kv {

class KeySet {
 public:
  KeySet() = default;
  explicit KeySet(const std::vector<KeyRange>& ranges);

  // Whether it has every key of the range that is written as in KeyRange. Of an empty range, its first key.
  bool Covers(std::string_view key, std::string_view end) const;

 private:
  struct Interval {
    std::string begin;
    std::optional<std::string> end;  // exclusive; nullopt: there is none
  };
  std::vector<Interval> intervals_;  // ascending, with gaps between them
};

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_AUTH_KEY_SET_H_
