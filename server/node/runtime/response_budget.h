// What a node spends on answers to clients at one moment, in bytes.
//
// An answer counts from the moment when the replica has it until whoever sends it has let go of its
// Hold.

#ifndef LOCKSTEP_SERVER_NODE_RUNTIME_RESPONSE_BUDGET_H_
#define LOCKSTEP_SERVER_NODE_RUNTIME_RESPONSE_BUDGET_H_

#include <atomic>
#include <cstdint>
#include <memory>
#include <utility>

namespace lockstep::server {

// Thread-safe. What it handed out may outlive it.
class ResponseBudget {
  struct Counter {
    explicit Counter(std::shared_ptr<Counter> of) : whole(std::move(of)) {}
    const std::shared_ptr<Counter> whole;
    std::atomic<std::uint64_t> bytes = 0;
    std::atomic<bool> is_contended = false;
  };

 public:
  // Answers of this size and more take long to encode. No small one should wait for them.
  static constexpr std::uint64_t kLarge = 64 << 10;

  // So many bytes count while this lives. As constructed: none.
  class Hold {
   public:
    Hold() = default;
    Hold(Hold&& other) noexcept { *this = std::move(other); }
    Hold& operator=(Hold&& other) noexcept {
      std::swap(counted_, other.counted_);
      std::swap(bytes_, other.bytes_);
      std::swap(life_, other.life_);
      return *this;
    }
    ~Hold() {
      for (Counter* counter = counted_.get(); counter != nullptr; counter = counter->whole.get()) {
        counter->bytes.fetch_sub(bytes_);
      }
    }

    std::uint64_t bytes() const { return bytes_; }
    // Whether other clients wait for such bytes.
    bool is_contended() const { return counted_ != nullptr && counted_->is_contended; }
    // Expires with the hold.
    std::weak_ptr<void> Observe() { return life_ = std::make_shared<bool>(); }

   private:
    friend class ResponseBudget;
    Hold(std::shared_ptr<Counter> counted, std::uint64_t bytes)
        : counted_(std::move(counted)), bytes_(bytes) {}

    std::shared_ptr<Counter> counted_;
    std::uint64_t bytes_ = 0;
    std::shared_ptr<void> life_;
  };

  // What counts here also counts in `whole`, unless that is null.
  explicit ResponseBudget(const ResponseBudget* whole = nullptr)
      : counted_(std::make_shared<Counter>(whole == nullptr ? nullptr : whole->counted_)) {}

  Hold Take(std::uint64_t bytes) {
    for (Counter* counter = counted_.get(); counter != nullptr; counter = counter->whole.get()) {
      counter->bytes.fetch_add(bytes);
    }
    return {counted_, bytes};
  }

  void SetContended(bool is_contended) { counted_->is_contended = is_contended; }

  // What counts now.
  std::uint64_t counted() const { return counted_->bytes; }

 private:
  const std::shared_ptr<Counter> counted_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_RUNTIME_RESPONSE_BUDGET_H_
