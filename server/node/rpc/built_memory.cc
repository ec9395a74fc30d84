#include "server/node/rpc/built_memory.h"

#include <algorithm>

namespace lockstep::server::rpc {
namespace {

constexpr MemoryAccount kBuiltAccount = MemoryAccount::kLargeResponses;

}  // namespace

BuiltMemory::Pool::Pool(MemoryLedger* ledger, std::uint64_t minimum_bytes)
    : ledger_(*ledger),
      minimum_bytes_(std::max(minimum_bytes, ledger->budget().streams_of_method)),
      meter_(&ledger->meter(kBuiltAccount)) {}

bool BuiltMemory::TryResize(std::uint64_t bytes) {
  if (pool_ != nullptr && bytes > hold_.bytes()) {
    const std::uint64_t others = pool_->meter_.charged_bytes() - hold_.bytes();
    const bool fits = bytes <= kSmallResponseBytes || others + bytes <= pool_->minimum_bytes_ ||
                      others + (bytes - hold_.bytes()) <= pool_->ledger_.Available(kBuiltAccount);
    pool_->meter_.SetContended(!fits);
    if (!fits) {
      return false;
    }
  }
  Resize(bytes);
  return true;
}

void BuiltMemory::Resize(std::uint64_t bytes) {
  if (hold_.bytes() != 0) {
    hold_.Resize(bytes);
  } else if (pool_ != nullptr && bytes != 0) {  // most calls never touch the shared meter
    hold_ = MemoryHold(pool_->meter_, bytes);
  }
}

bool BuiltMemory::blocks_others() const {
  return hold_.bytes() != 0 && (hold_.is_contended() || pool_->ledger_.is_short());
}

}  // namespace lockstep::server::rpc
