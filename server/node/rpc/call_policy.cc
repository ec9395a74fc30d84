#include "server/node/rpc/call_policy.h"

#include <string>

namespace lockstep::server::rpc {

// The prefix matters: clients take the bare text "etcdserver: no leader" as final.
absl::Status Resumable(std::string_view cause) {
  return absl::UnavailableError("open the stream again: " + std::string(cause));
}

std::optional<absl::StatusCode> ReadTimeouts::Check(const UnreadCall& call) const {
  const Duration blocking =
      call.is_stream || !call.is_repeatable ? blocking_stream : blocking_response;
  const bool is_late = call.idle > blocking || (call.is_overdrawn && call.behind > overdrawn);
  if ((call.blocks_others && is_late) || (call.is_over_budget && call.idle > over_budget)) {
    if (!call.is_repeatable) {
      return absl::StatusCode::kDataLoss;
    }
    return call.is_stream ? absl::StatusCode::kInternal : absl::StatusCode::kCancelled;
  }
  return std::nullopt;
}

Status DeniedRequestAllowance::Admit(const Request& request, const Status& denial, Instant now) {
  // Only a denial in a watch response makes jetcd log in again. It costs no more than the check that has just run,
  // unless that was refused for overload.
  if (request.is_watch && request.is_first && denial.code != absl::StatusCode::kResourceExhausted) {
    return {};
  }
  if (now >= renewal_) {
    renewal_ = now + Seconds(1);
    bytes_left_ = bytes_per_second_;
  }
  constexpr std::size_t kRequestOverhead = 256;
  if (request.bytes + kRequestOverhead <= bytes_left_) {
    bytes_left_ -= request.bytes + kRequestOverhead;
    return {};
  }
  if (!request.is_watch) {
    return denial;
  }
  const absl::Status refusal = Resumable(denial.text);
  return {.code = refusal.code(), .text = std::string(refusal.message())};
}

}  // namespace lockstep::server::rpc
