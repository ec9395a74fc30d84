// What a node spends on answers to clients at one moment, in bytes.
//
// An answer counts from the moment when the replica has it until whoever sends it has let go of its
// Hold.

#ifndef LOCKSTEP_SERVER_NODE_RUNTIME_ANSWER_BYTES_H_
#define LOCKSTEP_SERVER_NODE_RUNTIME_ANSWER_BYTES_H_

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <utility>

namespace lockstep::server {

// Thread-safe. What it handed out may outlive it.
class AnswerBytes {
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
      if (counted_ != nullptr) {
        counted_->fetch_sub(bytes_);
      }
    }

    std::uint64_t bytes() const { return bytes_; }
    // Expires with the hold.
    std::weak_ptr<void> Observe() { return life_ = std::make_shared<bool>(); }

   private:
    friend class AnswerBytes;
    using Counter = std::atomic<std::uint64_t>;
    Hold(std::shared_ptr<Counter> counted, std::uint64_t bytes)
        : counted_(std::move(counted)), bytes_(bytes) {}

    std::shared_ptr<Counter> counted_;
    std::uint64_t bytes_ = 0;
    std::shared_ptr<void> life_;
  };

  // Counts an answer of `bytes`, unless more than `max` would then count. When nothing else counts,
  // one always fits, however large it is.
  std::optional<Hold> Take(std::uint64_t bytes, std::uint64_t max) {
    const std::uint64_t before = counted_->fetch_add(bytes);
    Hold hold(counted_, bytes);
    if (before != 0 && before + bytes > max) {
      return std::nullopt;
    }
    return hold;
  }

  // What counts now.
  std::uint64_t counted() const { return *counted_; }

 private:
  const std::shared_ptr<Hold::Counter> counted_ = std::make_shared<Hold::Counter>(0);
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_RUNTIME_ANSWER_BYTES_H_
