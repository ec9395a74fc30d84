#include "server/node/runtime/inbox_limits.h"

#include <string>

#include "core/admission/cost.h"
#include "core/base/buggify.h"

namespace lockstep::server {

// A request is paced if flow control holds its sender back. That already bounds the queue, so its limits are higher.
std::optional<Refusal> InboxLimits::Enter(ClientRequest& request) {
  request.bytes = PayloadOf(request.body);
  const Ticket ticket = TicketOf(request);
  const std::size_t requests = ticket.size->requests.fetch_add(1);
  const std::size_t bytes = ticket.size->bytes.fetch_add(ticket.bytes);
  const std::uint64_t bytes_max =
      request.is_paced ? limits_.paced_request_bytes_max : limits_.queued_request_bytes_max;
  std::optional<Refusal> refusal;
  if (requests >= (request.is_paced ? limits_.paced_requests_max : limits_.queued_requests_max) ||
      Buggify(BuggifyPoint::kRefuseRequest)) {
    refusal = {.reason = Reason::kQueueFull};
  } else if (bytes != 0 && bytes + ticket.bytes > bytes_max) {
    refusal = {.reason = Reason::kOverloaded,
               .text = "too many queued requests: " + std::to_string(bytes) +
                       " bytes are queued, and the limit is " + std::to_string(bytes_max)};
  }
  if (refusal) {
    Leave(ticket);
    ++refused_;
  }
  return refusal;
}

AdmissionCounts InboxLimits::counts() const {
  AdmissionCounts counts{.requests = paced_.requests + unpaced_.requests,
                         .request_bytes = paced_.bytes + unpaced_.bytes + background_.bytes,
                         .responses_refused = responses_refused_,
                         .refused = refused_};
  for (std::size_t i = 0; i < waited_ns_.size(); ++i) {
    counts.waited[i] = {waited_ns_[i]};
  }
  return counts;
}

}  // namespace lockstep::server
