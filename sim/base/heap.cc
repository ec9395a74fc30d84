#include "sim/base/heap.h"

#include <execinfo.h>

#include <algorithm>
#include <array>

#include "absl/container/flat_hash_map.h"
#include "absl/debugging/symbolize.h"
#include "absl/strings/str_cat.h"

// Each is null unless the program has that allocator.
// NOLINTBEGIN(readability-identifier-naming,bugprone-reserved-identifier)
extern "C" {
using AllocationHook = void (*)(const void* block, std::size_t bytes);
using FreeHook = void (*)(const void* block);
[[gnu::weak]] int MallocHook_AddNewHook(AllocationHook);
[[gnu::weak]] int MallocHook_AddDeleteHook(FreeHook);
[[gnu::weak]] int MallocHook_RemoveNewHook(AllocationHook);
[[gnu::weak]] int MallocHook_RemoveDeleteHook(FreeHook);
[[gnu::weak]] int __sanitizer_install_malloc_and_free_hooks(AllocationHook, FreeHook);
}
// NOLINTEND(readability-identifier-naming,bugprone-reserved-identifier)

namespace lockstep::sim {

// The blocks of all heaps of this thread. It exists only while they do, since hooks slow the allocator down.
class Heap::Blocks {
 public:
  static void AddHeap() {
    if (instance == nullptr) {
      instance = new Blocks();
      if (MallocHook_AddNewHook != nullptr) {
        MallocHook_AddNewHook(&OnAllocation);
        MallocHook_AddDeleteHook(&OnFree);
      } else if (IsMeasurable()) {
        // These hooks cannot be removed.
        [[maybe_unused]] static const int installed =
            __sanitizer_install_malloc_and_free_hooks(&OnAllocation, &OnFree);
      }
    }
    ++instance->heaps_;
  }

  static void RemoveHeap(const Heap* heap) {
    absl::erase_if(instance->blocks_,
                   [heap](const auto& each) { return each.second.heap == heap; });
    if (--instance->heaps_ == 0) {
      const Blocks* const self = instance;
      instance = nullptr;
      delete self;
      if (MallocHook_RemoveNewHook != nullptr) {
        MallocHook_RemoveNewHook(&OnAllocation);
        MallocHook_RemoveDeleteHook(&OnFree);
      }
    }
  }

  static auto Count(const Heap* heap) {
    const HeapScope scope(nullptr);
    std::vector<std::map<std::size_t, std::uint64_t>> counts(heap->generation_ + 1);
    for (const auto& [address, block] : instance->blocks_) {
      if (block.heap == heap) {
        ++counts[block.generation][block.bytes];
      }
    }
    return counts;
  }

  static auto CountByStack(const Heap* heap) {
    const HeapScope scope(nullptr);
    std::vector<std::map<std::string, std::uint64_t>> counts(heap->generation_ -
                                                             heap->first_recorded_ + 1);
    for (const auto& [address, block] : instance->blocks_) {
      if (block.heap == heap && block.stack != nullptr) {
        ++counts[block.generation - heap->first_recorded_]
                [absl::StrCat(block.bytes, " bytes, allocated by", Describe(*block.stack))];
      }
    }
    return counts;
  }

 private:
  using Stack = std::array<void*, 16>;

  static std::string Describe(const Stack& stack) {
    std::string text;
    for (void* const address : stack) {
      std::array<char, 256> name = {};
      if (absl::Symbolize(address, name.data(), name.size())) {
        absl::StrAppend(&text, "\n  ", name.data());
      }
    }
    return text;
  }

  struct Block {
    Heap* heap = nullptr;
    std::size_t bytes = 0;
    std::size_t generation = 0;
    const Stack* stack = nullptr;
  };

  static void OnAllocation(const void* address, std::size_t bytes) {
    Heap* const heap = HeapScope::current;
    if (heap == nullptr || instance == nullptr) {
      return;
    }
    Blocks* const self = instance;
    instance = nullptr;  // the table allocates too
    Block& block = self->blocks_[address] = {heap, bytes, heap->generation_};
    if (heap->recorded_sizes_.contains(bytes)) {
      Stack stack = {};
      backtrace(stack.data(), static_cast<int>(stack.size()));
      block.stack = &*self->stacks_.insert(stack).first;
    }
    instance = self;
    heap->bytes_ += bytes;
    heap->peak_bytes_ = std::max(heap->peak_bytes_, heap->bytes_);
    heap->recent_peak_bytes_ = std::max(heap->recent_peak_bytes_, heap->bytes_);
  }

  static void OnFree(const void* address) {
    Blocks* const self = instance;
    if (self == nullptr) {
      return;
    }
    if (const auto found = self->blocks_.find(address); found != self->blocks_.end()) {
      found->second.heap->bytes_ -= found->second.bytes;
      self->blocks_.erase(found);
    }
  }

  static inline constinit thread_local Blocks* volatile instance = nullptr;

  absl::flat_hash_map<const void*, Block> blocks_;
  std::set<Stack> stacks_;
  int heaps_ = 0;
};

bool Heap::IsMeasurable() {
  return MallocHook_AddNewHook != nullptr || __sanitizer_install_malloc_and_free_hooks != nullptr;
}

Heap::Heap() { Blocks::AddHeap(); }

Heap::~Heap() { Blocks::RemoveHeap(this); }

std::vector<std::map<std::size_t, std::uint64_t>> Heap::CountBlocks() const {
  return Blocks::Count(this);
}

void Heap::RecordStacks(std::set<std::size_t> sizes) {
  first_recorded_ = ++generation_;
  recorded_sizes_ = std::move(sizes);
}

std::vector<std::map<std::string, std::uint64_t>> Heap::CountBlocksByStack() const {
  return Blocks::CountByStack(this);
}

}  // namespace lockstep::sim
