#include "core/admission/ledger.h"

#include <algorithm>

namespace lockstep {
namespace {

std::uint64_t Remainder(std::uint64_t total, std::uint64_t part) {
  return total - std::min(total, part);
}

}  // namespace

MemoryLedger::MemoryLedger(std::uint64_t bytes_max, std::uint64_t message_bytes)
    : bytes_max_(bytes_max), budget_(bytes_max), message_bytes_(message_bytes) {
  if (has_limit()) {
    const std::uint64_t responses = budget_.each_response_account;
    minimums_ = {0,         budget_.raft, budget_.connections, budget_.requests,
                 responses, responses,    responses,           responses};
  }
}

std::uint64_t MemoryLedger::Committed() const {
  std::uint64_t bytes = budget_.program + shortfall_;
  for (std::size_t i = 0; i < kAccounts; ++i) {
    bytes += std::max(meters_[i].charged_bytes(), minimums_[i]);
  }
  return bytes;
}

std::uint64_t MemoryLedger::Excess() const {
  return has_limit() ? Remainder(Committed(), bytes_max_) : 0;
}

std::uint64_t MemoryLedger::Used() const {
  std::uint64_t bytes = 0;
  for (const MemoryMeter& meter : meters_) {
    bytes += meter.charged_bytes();
  }
  return bytes;
}

bool MemoryLedger::IsOverdrawn() const {
  return has_limit() && budget_.program + shortfall_ + Used() > bytes_max_;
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
    return Budget::kNoLimit;
  }
  const std::uint64_t own = used(account);
  return std::max(Remainder(Minimum(account), own) + Remainder(bytes_max_, Committed() + claimed_),
                  Remainder(message_bytes_, own));
}

std::uint64_t MemoryLedger::Attainable(MemoryAccount account) const {
  if (!has_limit()) {
    return Budget::kNoLimit;
  }
  std::uint64_t lasting = budget_.program + lasting_shortfall_;
  for (std::size_t i = 0; i < kAccounts; ++i) {
    const auto each = static_cast<MemoryAccount>(i);
    lasting +=
        std::max(minimums_[i], each != account && each < MemoryAccount::kRequests ? used(each) : 0);
  }
  return std::max(Minimum(account) + Remainder(bytes_max_, lasting), message_bytes_);
}

}  // namespace lockstep
