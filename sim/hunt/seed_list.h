// A set of seeds that users write as "1-20,42".

#ifndef LOCKSTEP_SIM_HUNT_SEED_LIST_H_
#define LOCKSTEP_SIM_HUNT_SEED_LIST_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace lockstep::sim {

class SeedList {
 public:
  // The ranges may overlap, and be in any order. Returns nullopt if `text` is invalid, or has a seed of 2^63 or more.
  static std::optional<SeedList> Parse(const std::string& text);

  std::uint64_t size() const;
  // Returns the lowest seed that is at least `seed`, if any.
  std::optional<std::uint64_t> FirstFrom(std::uint64_t seed) const;
  bool Contains(std::uint64_t seed) const { return FirstFrom(seed) == seed; }
  std::string ToString() const;

 private:
  struct Range {
    std::uint64_t first;
    std::uint64_t last;
  };

  SeedList() = default;

  std::vector<Range> ranges_;  // ascending, with gaps between them
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_HUNT_SEED_LIST_H_
