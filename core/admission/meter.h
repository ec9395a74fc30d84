// Counts bytes of memory for as long as their holders exist.

#ifndef LOCKSTEP_CORE_ADMISSION_METER_H_
#define LOCKSTEP_CORE_ADMISSION_METER_H_

#include <atomic>
#include <cstdint>
#include <memory>
#include <utility>

namespace lockstep {

// Thread-safe. A hold may outlive its meter.
class MemoryMeter {
 public:
  // Bytes charged to this meter are also charged to `parent`, unless it is null.
  explicit MemoryMeter(const MemoryMeter* parent)
      : counter_(std::make_shared<Counter>(parent == nullptr ? nullptr : parent->counter_)) {}
  MemoryMeter() : MemoryMeter(nullptr) {}

  std::uint64_t charged_bytes() const { return counter_->bytes; }
  void SetContended(bool is_contended) {
    counter_->is_contended.store(is_contended, std::memory_order_relaxed);
  }

 private:
  friend class MemoryHold;
  struct Counter {
    explicit Counter(std::shared_ptr<Counter> parent_counter) : parent(std::move(parent_counter)) {}
    const std::shared_ptr<Counter> parent;
    std::atomic<std::uint64_t> bytes = 0;
    std::atomic<bool> is_contended = false;
  };

  const std::shared_ptr<Counter> counter_;
};

// Charges bytes to a meter until it is destroyed. A default-constructed hold has no meter.
class MemoryHold {
 public:
  MemoryHold() = default;
  explicit MemoryHold(const MemoryMeter& meter, std::uint64_t bytes = 0)
      : counter_(meter.counter_) {
    Resize(bytes);
  }
  MemoryHold(MemoryHold&& other) noexcept { *this = std::move(other); }
  MemoryHold& operator=(MemoryHold&& other) noexcept {
    std::swap(counter_, other.counter_);
    std::swap(bytes_, other.bytes_);
    std::swap(liveness_, other.liveness_);
    return *this;
  }
  ~MemoryHold() { Resize(0); }

  std::uint64_t bytes() const { return bytes_; }
  void Resize(std::uint64_t bytes) {
    const std::uint64_t change = bytes - std::exchange(bytes_, bytes);  // modulo 2^64
    for (auto* counter = counter_.get(); counter != nullptr && change != 0;
         counter = counter->parent.get()) {
      counter->bytes += change;
    }
  }

  // Whether other clients are waiting for this memory.
  bool is_contended() const {
    const auto* counter = counter_.get();
    while (counter != nullptr && !counter->is_contended) {
      counter = counter->parent.get();
    }
    return counter != nullptr;
  }
  // Returns a pointer that expires with the hold.
  std::weak_ptr<void> Observe() { return liveness_ = std::make_shared<bool>(); }

 private:
  std::shared_ptr<MemoryMeter::Counter> counter_;
  std::uint64_t bytes_ = 0;
  std::shared_ptr<void> liveness_;
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_ADMISSION_METER_H_
