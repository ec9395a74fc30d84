#include "core/memory/ledger.h"

#include <algorithm>

namespace lockstep {
namespace {

constexpr std::uint64_t kNoMemoryLimit = std::uint64_t{1} << 62;

std::uint64_t Remainder(std::uint64_t total, std::uint64_t part) {
  return total - std::min(total, part);
}

}  // namespace

MemoryLedger::MemoryLedger(std::uint64_t bytes_max, std::uint64_t message_bytes)
    : bytes_max_(bytes_max),
      message_bytes_(message_bytes),
      program_bytes_(bytes_max / 8),  // with the allocator's waste
      minimums_{0,
                bytes_max / 16 * 3,
                bytes_max / 32,
                bytes_max / 32,
                bytes_max / 64,
                bytes_max / 64,
                bytes_max / 64,
                bytes_max / 64} {}

std::uint64_t MemoryLedger::Committed() const {
  std::uint64_t bytes = program_bytes_;
  for (std::size_t i = 0; i < kAccounts; ++i) {
    bytes += std::max(meters_[i].charged_bytes(), minimums_[i]);
  }
  return bytes;
}

std::uint64_t MemoryLedger::Excess() const {
  return has_limit() ? Remainder(Committed(), bytes_max_) : 0;
}

bool MemoryLedger::IsOverdrawn() const {
  std::uint64_t bytes = program_bytes_;
  for (const MemoryMeter& meter : meters_) {
    bytes += meter.charged_bytes();
  }
  return has_limit() && bytes > bytes_max_;
}

std::uint64_t MemoryLedger::LentToResponses() const {
  std::uint64_t bytes = 0;
  for (auto i = static_cast<std::size_t>(MemoryAccount::kSmallResponses); i < kAccounts; ++i) {
    bytes += Remainder(meters_[i].charged_bytes(), std::max(minimums_[i], message_bytes_));
  }
  return bytes;
}

std::uint64_t MemoryLedger::Available(MemoryAccount account) const {
  if (!has_limit()) {
    return kNoMemoryLimit;
  }
  const std::uint64_t own = used(account);
  return std::max(Remainder(Minimum(account), own) + Remainder(bytes_max_, Committed() + claimed_),
                  Remainder(message_bytes_, own));
}

std::uint64_t MemoryLedger::Attainable(MemoryAccount account) const {
  if (!has_limit()) {
    return kNoMemoryLimit;
  }
  std::uint64_t lasting = program_bytes_;
  for (std::size_t i = 0; i < kAccounts; ++i) {
    const auto each = static_cast<MemoryAccount>(i);
    lasting +=
        std::max(minimums_[i], each != account && each < MemoryAccount::kRequests ? used(each) : 0);
  }
  return std::max(Minimum(account) + Remainder(bytes_max_, lasting), message_bytes_);
}

}  // namespace lockstep
