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

  // Returns true if the set contains the whole range [key, end), in etcd's encoding. For an empty range it checks only
  // `key`.
  bool Covers(std::string_view key, std::string_view end) const;

 private:
  struct Interval {
    std::string begin;
    std::optional<std::string> end;  // exclusive; nullopt if unbounded
  };
  std::vector<Interval> intervals_;  // ascending, with gaps between them
};

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_AUTH_KEY_SET_H_
