#include "core/replica/index_growth.h"

#include <algorithm>
#include <utility>
#include <variant>
#include <vector>

#include "core/kv/mvcc/history.h"
#include "core/kv/mvcc/leases.h"

namespace lockstep {
namespace {

std::uint64_t GrowthOfTransaction(const kv::Transaction& transaction) {
  const auto of_branch = [](const std::vector<kv::Operation>& operations) {
    std::uint64_t bytes = 0;
    for (const kv::Operation& operation : operations) {
      if (const auto* put = std::get_if<kv::Put>(&operation)) {
        bytes += kv::History::GrowthOfPut(put->key.size());
      } else if (const auto* nested = std::get_if<kv::Nested>(&operation)) {
        bytes += GrowthOfTransaction(nested->transaction.front());
      }
    }
    return bytes;
  };
  return std::max(of_branch(transaction.then), of_branch(transaction.otherwise));
}

}  // namespace

std::uint64_t IndexGrowth::Of(const kv::Command& command) {
  if (const auto* transact = std::get_if<kv::Transact>(&command)) {
    // Only a user's state machine knows how many rows it adds.
    return transact->invocation ? kv::History::GrowthOfPut(0)
                                : GrowthOfTransaction(transact->transaction);
  }
  return std::holds_alternative<kv::GrantLease>(command) ? kv::Leases::kLeaseBytes : 0;
}

std::uint64_t IndexGrowth::Pending(const raft::Node& leader, Index applied) {
  if (std::exchange(term_, leader.current_term()) != leader.current_term()) {
    // The entries of earlier leaders may consist of the smallest puts.
    constexpr std::uint64_t kPutBytesMin = 8;
    last_ = leader.log().last_index();
    bytes_ = inherited_bytes_ = leader.log().bytes() / kPutBytesMin * kv::History::GrowthOfPut(0);
  }
  if (applied >= last_) {
    bytes_ = inherited_bytes_ = 0;
  }
  return bytes_;
}

std::uint64_t IndexGrowth::PendingOfOwnTerm(const raft::Node& leader, Index applied) {
  const std::uint64_t bytes = Pending(leader, applied);
  return bytes - inherited_bytes_;
}

void IndexGrowth::Proposed(Index index, std::uint64_t bytes) {
  if (bytes != 0) {
    last_ = index;
    bytes_ += bytes;
  }
}

}  // namespace lockstep
