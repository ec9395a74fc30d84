// Accounts for the memory of responses in flight, in bytes.
//
// A response counts from when the replica produces it until its sender destroys the Hold.

#ifndef LOCKSTEP_SERVER_NODE_RUNTIME_RESPONSE_BUDGET_H_
#define LOCKSTEP_SERVER_NODE_RUNTIME_RESPONSE_BUDGET_H_

#include <atomic>
#include <cstdint>
#include <memory>
#include <utility>

namespace lockstep::server {

// Thread-safe. A Hold may outlive its budget.
class ResponseBudget {
  struct Counter {
    explicit Counter(std::shared_ptr<Counter> parent_counter) : parent(std::move(parent_counter)) {}
    const std::shared_ptr<Counter> parent;
    std::atomic<std::uint64_t> bytes = 0;
    std::atomic<bool> is_contended = false;
  };

 public:
  // Responses of at least this size are slow to encode. Smaller ones should not wait for them.
  static constexpr std::uint64_t kLarge = 64 << 10;

  // Charges bytes to a budget until it is destroyed. A default-constructed Hold charges none.
  class Hold {
   public:
    Hold() = default;
    Hold(Hold&& other) noexcept { *this = std::move(other); }
    Hold& operator=(Hold&& other) noexcept {
      std::swap(counter_, other.counter_);
      std::swap(bytes_, other.bytes_);
      std::swap(liveness_, other.liveness_);
      return *this;
    }
    ~Hold() {
      for (Counter* counter = counter_.get(); counter != nullptr; counter = counter->parent.get()) {
        counter->bytes.fetch_sub(bytes_);
      }
    }

    std::uint64_t bytes() const { return bytes_; }
    // Whether other clients are waiting for this budget.
    bool is_contended() const { return counter_ != nullptr && counter_->is_contended; }
    // Returns a pointer that expires with the hold.
    std::weak_ptr<void> Observe() { return liveness_ = std::make_shared<bool>(); }

   private:
    friend class ResponseBudget;
    Hold(std::shared_ptr<Counter> counted, std::uint64_t bytes)
        : counter_(std::move(counted)), bytes_(bytes) {}

    std::shared_ptr<Counter> counter_;
    std::uint64_t bytes_ = 0;
    std::shared_ptr<void> liveness_;
  };

  // Bytes charged to this budget are also charged to `parent`, unless it is null.
  explicit ResponseBudget(const ResponseBudget* parent = nullptr)
      : counter_(std::make_shared<Counter>(parent == nullptr ? nullptr : parent->counter_)) {}

  Hold Charge(std::uint64_t bytes) {
    for (Counter* counter = counter_.get(); counter != nullptr; counter = counter->parent.get()) {
      counter->bytes.fetch_add(bytes);
    }
    return {counter_, bytes};
  }

  void SetContended(bool is_contended) { counter_->is_contended = is_contended; }

  // Returns the bytes that are currently held.
  std::uint64_t charged_bytes() const { return counter_->bytes; }

 private:
  const std::shared_ptr<Counter> counter_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_RUNTIME_RESPONSE_BUDGET_H_
