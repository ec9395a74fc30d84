// Points at which the simulator makes the product take a legal but rare path, as FoundationDB's BUGGIFY does.
// Outside a simulation, Buggify() is always false.

#ifndef LOCKSTEP_CORE_BASE_BUGGIFY_H_
#define LOCKSTEP_CORE_BASE_BUGGIFY_H_

#include <cstdint>

namespace lockstep {

// Each is a bit of the simulator's setting `buggify`, so new ones come last.
enum class BuggifyPoint : std::uint8_t {
  kStepDown,         // a leader steps down, as without a quorum
  kShortestTimeout,  // an election timer gets its least value, so that votes split
  kOneEntry,         // an append carries one entry
  kPauseApplying,    // committed entries are applied later
  kEarlyCheckpoint,  // a checkpoint begins before it is due
  kEmptyCache,       // all values that are stored leave the cache
  kQueueRequest,     // a request waits, although there is capacity
  kRefuseRequest,    // a request finds the queue full
  kDropResponse,     // a response finds no memory
  kSlowLoad,         // a load of values takes several election timeouts
  kUnloadData,       // the data leaves memory before a snapshot is installed
  kCount,
};

class Buggifier {
 public:
  virtual ~Buggifier() = default;
  virtual bool Fires(BuggifyPoint point) = 0;
};

inline constinit thread_local Buggifier* current_buggifier = nullptr;

inline bool Buggify(BuggifyPoint point) {
  return current_buggifier != nullptr && current_buggifier->Fires(point);
}

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_BASE_BUGGIFY_H_
