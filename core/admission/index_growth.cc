#include "core/admission/index_growth.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "core/kv/mvcc/history.h"
#include "core/kv/mvcc/leases.h"
#include "core/kv/standby/codec.h"

namespace lockstep {
namespace {

std::uint64_t GrowthOfTransaction(const kv::TransactionView& transaction) {
  const auto of_branch = [&transaction](const auto& operations) {
    std::uint64_t bytes = 0;
    for (const kv::OperationView& operation : operations) {
      if (operation.kind == kv::OperationView::Kind::kPut) {
        bytes += kv::History::GrowthOfPut(operation.key.size());
      } else if (operation.kind == kv::OperationView::Kind::kNested) {
        bytes += GrowthOfTransaction(transaction.nested[operation.index]);
      }
    }
    return bytes;
  };
  return std::max(of_branch(transaction.then), of_branch(transaction.otherwise));
}

}  // namespace

std::uint64_t IndexGrowth::Of(const kv::CommandView& command) {
  if (const auto* transact = std::get_if<kv::TransactView>(&command)) {
    // Only a user's state machine knows how many rows it adds.
    return transact->invocation ? kv::History::GrowthOfPut(0)
                                : GrowthOfTransaction(transact->transaction);
  }
  if (const auto* standby = std::get_if<kv::StandbyCommand>(&command)) {
    const kv::PutsSize puts = kv::SizeOfPuts(*standby);
    return puts.count * kv::History::GrowthOfPut(0) + 2 * puts.key_bytes;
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
