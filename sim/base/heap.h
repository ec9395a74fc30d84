// Measures the heap memory of a simulated process, through the hooks of the real allocator.
//
// Sizes differ between builds. They may decide a verdict, but must never affect the schedule or the trace hash.

#ifndef LOCKSTEP_SIM_BASE_HEAP_H_
#define LOCKSTEP_SIM_BASE_HEAP_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace lockstep::sim {

// The blocks that were allocated within a HeapScope of this heap, and are not freed yet.
class Heap {
 public:
  // Whether the program's allocator has hooks: tcmalloc, or that of a sanitizer. Otherwise all heaps stay empty.
  static bool IsMeasurable();

  Heap();
  ~Heap();
  Heap(const Heap&) = delete;
  Heap& operator=(const Heap&) = delete;

  std::uint64_t bytes() const { return bytes_; }
  std::uint64_t peak_bytes() const { return peak_bytes_; }

  // Returns the highest value of bytes() since the last call. This does not affect peak_bytes().
  std::uint64_t TakeRecentPeak() { return std::exchange(recent_peak_bytes_, bytes_); }

  // Each block belongs to the generation in which it was allocated. The first is 0.
  void BeginGeneration() { ++generation_; }
  std::size_t generation() const { return generation_; }
  // Returns, for each generation, the number of its blocks by their size.
  std::vector<std::map<std::size_t, std::uint64_t>> CountBlocks() const;

  // Forgets the generations so far. From now on, records the call stack of each block that has one of these sizes.
  void RecordStacks(std::set<std::size_t> sizes);
  // Returns, for each generation, the number of those blocks by their size and stack, as text.
  std::vector<std::map<std::string, std::uint64_t>> CountBlocksByStack() const;

 private:
  class Blocks;

  std::uint64_t bytes_ = 0;
  std::uint64_t peak_bytes_ = 0;
  std::uint64_t recent_peak_bytes_ = 0;
  std::size_t generation_ = 0;
  std::size_t first_recorded_ = 0;  // generation
  std::set<std::size_t> recorded_sizes_;
};

// Attributes allocations to `heap` while it exists. Null stands for the simulator itself. Scopes nest, and a task must
// not wait within one.
class HeapScope {
 public:
  explicit HeapScope(Heap* heap) : outer_(current) { current = heap; }
  ~HeapScope() { current = outer_; }
  HeapScope(const HeapScope&) = delete;
  HeapScope& operator=(const HeapScope&) = delete;

  // Volatile, because compilers assume that an allocation reads no variable.
  static inline constinit thread_local Heap* volatile current = nullptr;

 private:
  Heap* const outer_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_BASE_HEAP_H_
