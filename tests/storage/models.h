// What the stores are compared with: the same contracts over plain vectors and maps, and random
// work that keeps to them.

#ifndef LOCKSTEP_TESTS_STORAGE_MODELS_H_
#define LOCKSTEP_TESTS_STORAGE_MODELS_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "core/kv/rows.h"
#include "core/raft/message.h"
#include "core/random.h"
#include "storage/identity.h"
#include "storage/state/state_store.h"

namespace lockstep::storage {

inline constexpr Identity kTestIdentity = {{7}, {2}};
// SQLite treats row IDs from here on as negative.
inline constexpr std::uint64_t kSecondHalf = std::uint64_t{1} << 63;

// What log.db should hold.
class LogModel {
 public:
  const raft::DurableState& state() const { return state_; }

  // A write that fits the state: votes, appends, overwrites, resets, compactions, of small and
  // large entries. Its id follows the last one's.
  raft::Write Draw(Random& random) const;

  void Apply(const raft::Write& write);

 private:
  raft::LogPosition Last() const;
  raft::LogPosition PositionOf(std::uint64_t index) const;
  ClusterTime TimeOf(std::uint64_t index) const;
  std::vector<raft::Entry> DrawEntries(Random& random, const raft::LogPosition& after,
                                       ClusterTime time) const;

  raft::DurableState state_;
  ClusterTime base_time_;  // of the entry at the base, if it was ever here
  WriteId last_write_;
};

// What state.db should hold.
class StateModel {
 public:
  const kv::Image& image() const { return image_; }

  // Changes that fit the image.
  kv::Delta DrawDelta(Random& random) const;
  // Another state altogether, as a leader sends it.
  static kv::Image DrawImage(Random& random);

  void Apply(const kv::Delta& delta);
  void Install(const kv::Image& image) { image_ = image; }

 private:
  kv::Image image_;
};

// Of one voter, in a cluster that sends rows of any content.
raft::MembershipAt SomeMembership();

// What leads from a state without rows to `image`.
kv::Delta DeltaOf(const kv::Image& image);

// A snapshot of `image` in parts of so many rows.
std::vector<raft::SnapshotPart> SplitIntoParts(const kv::Image& image, std::size_t rows);

// What a view of the store holds, read in parts of about so many bytes. The view stays open.
absl::StatusOr<kv::Image> ReadView(StateStore* store, std::uint64_t view, std::uint64_t bytes);

// `size` bytes of any value.
std::string DrawBytes(Random& random, std::uint64_t size);

}  // namespace lockstep::storage

#endif  // LOCKSTEP_TESTS_STORAGE_MODELS_H_
