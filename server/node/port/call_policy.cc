#include "server/node/port/call_policy.h"

#include <algorithm>
#include <string>

#include "absl/strings/str_cat.h"

namespace lockstep::server::rpc {
namespace {

// Limits the calls in service for each connection, so that one busy client does not starve the others.
constexpr std::size_t kServedMax = 2048;

// A connection may open this many calls even beyond the port's limit.
constexpr std::size_t kGuaranteedCalls = 100;
// And this many, beside its streams, even while there is no memory for calls.
constexpr std::size_t kGuaranteedCallsWithoutMemory = 8;

// The charge of an open call covers a request of this size.
constexpr std::size_t kTinyRequestBytes = 1 << 10;

// Further pages of a connection are rendered when the client has read these.
constexpr std::size_t kUnreadPageBytesMax = 512 << 10;

// Limits the credential checks and pages of all anonymous connections, since these outlive a closed connection.
constexpr long kAnonymousTicketsMax = 1024;
constexpr std::size_t kAnonymousPagesMax = 8;  // that wait on one connection

// Returns an error with `code`, or for a streaming call or a login one after which its client resumes.
Status TemporaryError(const CallAccount& call, absl::StatusCode code, const std::string& cause) {
  const absl::Status error =
      call.is_stream || call.is_login ? Resumable(cause) : absl::Status(code, cause);
  return {.code = error.code(), .text = std::string(error.message())};
}

}  // namespace

// The prefix matters: clients take the bare text "etcdserver: no leader" as final.
absl::Status Resumable(std::string_view cause) {
  return absl::UnavailableError("open the stream again: " + std::string(cause));
}

std::optional<absl::StatusCode> CheckUnreadCall(const ReadTimeouts& timeouts,
                                                const UnreadCall& call) {
  const Duration blocking =
      call.is_stream || !call.is_repeatable ? timeouts.blocking_stream : timeouts.blocking_response;
  const bool is_late =
      call.idle > blocking || (call.is_overdrawn && call.behind > timeouts.overdrawn);
  const bool is_unaffordable = call.is_over_budget && call.idle > timeouts.over_budget;
  if ((call.blocks_others && is_late) || is_unaffordable) {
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

CallPolicy::~CallPolicy() {
  usage_.busy_connections -= serving_ > 0 ? 1 : 0;
  usage_.serving_bytes -= serving_bytes_;
  usage_.serving_upload_bytes -= serving_upload_bytes_;
}

bool CallPolicy::TryOpen() {
  if ((usage_.streams >= limits_.streams_max && open_calls_ >= kGuaranteedCalls) ||
      (limits_.lacks_call_memory && open_calls_ - exchanges_ >= kGuaranteedCallsWithoutMemory)) {
    return false;
  }
  ++open_calls_;
  ++usage_.streams;
  return true;
}

bool CallPolicy::TryKeepHeaders(CallAccount& call, std::size_t bytes) {
  // The first limit always admits the largest messages, even if the memory is short.
  const std::size_t max = std::min(limits_.receiving_bytes_max, limits_.serving_bytes_max);
  if (bytes > kTinyRequestBytes && usage_.receiving_bytes + bytes > max) {
    return false;
  }
  if (bytes != 0) {
    usage_.receiving_bytes += call.header_bytes = bytes;
  }
  return true;
}

void CallPolicy::ReleaseHeaders(CallAccount& call) {
  if (call.header_bytes != 0) {
    usage_.receiving_bytes -= std::exchange(call.header_bytes, 0);
  }
}

void CallPolicy::Close(CallAccount& call) {
  ReleaseHeaders(call);
  Release(call, call.receiving_bytes);
  SetUnsent(call, 0, /*is_finished=*/true);
  page_bytes_ -= call.page_bytes;
  --open_calls_;
  exchanges_ -= call.has_exchange ? 1 : 0;
  --usage_.streams;
}

void CallPolicy::BeginUpload(CallAccount& call) {
  call.is_large = true;
  uploads_.emplace(call.id, &call);
  upload_bytes_ += call.message_bytes;
  const std::size_t left = limits_.receiving_bytes_max -
                           std::min(limits_.receiving_bytes_max, usage_.receiving_bytes.load());
  if (uploads_.size() > 1 && upload_bytes_ > Budget::InterleavedUploads(left) &&
      !std::exchange(has_narrow_windows_, true)) {
    windows_.SetNarrowWindows(true);
  }
  GrantWindows();
}

void CallPolicy::EndUpload(CallAccount& call) {
  call.is_large = false;
  uploads_.erase(call.id);
  upload_bytes_ -= call.message_bytes;
  if (uploads_.empty() && std::exchange(has_narrow_windows_, false)) {
    windows_.SetNarrowWindows(false);
  }
  GrantWindows();
}

void CallPolicy::GrantWindows() {
  std::size_t granted = 0;
  for (const auto& [id, call] : uploads_) {
    if (!has_narrow_windows_ || granted > Budget::GrantedUploads(limits_.receiving_bytes_max)) {
      return;
    }
    granted += call->message_bytes;
    if (!std::exchange(call->is_granted, true)) {
      windows_.GrantWindow(id, call->message_bytes);
    }
  }
}

bool CallPolicy::TryReceive(CallAccount& call, std::size_t bytes) {
  const std::size_t all = usage_.receiving_bytes;
  const std::size_t max = limits_.receiving_bytes_max;
  const bool is_tiny = std::max(bytes, call.message_bytes) <= kTinyRequestBytes;
  // A small request that arrives whole is served even when others have filled the buffers.
  const bool is_guaranteed =
      waiting_.empty() && call.receiving_bytes == 0 && bytes == call.message_bytes &&
      bytes <= kNarrowWindow &&
      (is_tiny ? open_calls_ <= kGuaranteedCalls || all / 2 < max : all / 5 * 4 < max);
  // Uploads wait for their turn instead.
  const bool exceeds_served = !call.is_stream && !is_tiny && !IsUpload(call.message_bytes) &&
                              usage_.serving_bytes > limits_.serving_bytes_max;
  // So is the only upload of a connection, within half of that margin: others have many incomplete ones.
  const bool is_only_upload = call.is_large && uploads_.size() == 1 && all + bytes <= max + max / 8;
  if (exceeds_served ||
      (all != call.receiving_bytes && all + bytes > max && !is_guaranteed && !is_only_upload)) {
    return false;
  }
  usage_.receiving_bytes += bytes;
  call.receiving_bytes += bytes;
  return true;
}

Status CallPolicy::Refusal(const CallAccount& call) const {
  return TemporaryError(
      call, absl::StatusCode::kResourceExhausted,
      absl::StrCat("too many requests in flight: ", usage_.request_bytes(), " bytes"));
}

bool CallPolicy::TryReceiveBody(CallAccount& call, std::size_t bytes) {
  if (usage_.receiving_bytes + bytes > limits_.receiving_bytes_max) {
    return false;
  }
  usage_.receiving_bytes += bytes;
  call.receiving_bytes += bytes;
  return true;
}

bool CallPolicy::CanServe() const {
  const std::size_t shares = std::max<std::size_t>(usage_.busy_connections, 2);
  const bool has_share = serving_ < kServedMax && serving_ * shares < limits_.served.calls &&
                         serving_bytes_ * shares < limits_.served.bytes;
  return (serving_ == 0 || has_share) && AcceptsResponses();
}

void CallPolicy::BeginServing(CallAccount& call, std::size_t request_bytes) {
  Release(call, call.receiving_bytes);
  if (serving_++ == 0) {
    ++usage_.busy_connections;
  }
  serving_bytes_ += request_bytes;
  usage_.serving_bytes += request_bytes;
  if (IsUpload(request_bytes)) {
    serving_upload_bytes_ += request_bytes;
    usage_.serving_upload_bytes += request_bytes;
  }
}

void CallPolicy::EndServing(std::size_t request_bytes) {
  if (--serving_ == 0) {
    --usage_.busy_connections;
  }
  serving_bytes_ -= request_bytes;
  usage_.serving_bytes -= request_bytes;
  if (IsUpload(request_bytes)) {
    serving_upload_bytes_ -= request_bytes;
    usage_.serving_upload_bytes -= request_bytes;
  }
}

bool CallPolicy::AcceptsPage() const {
  return AcceptsResponses() && page_bytes_ <= (limits_.lacks_call_memory ? 0 : kUnreadPageBytesMax);
}

bool CallPolicy::AreBuffersFull(bool has_blocked_streams) const {
  return usage_.receiving_bytes + usage_.finished_bytes >= limits_.buffer_budget_bytes ||
         2 * usage_.streams > limits_.streams_max || has_narrow_windows_ ||
         (!AcceptsResponses() && !waiting_.empty()) || has_blocked_streams;
}

Status CallPolicy::CheckIncomplete(const CallAccount& call, Duration idle,
                                   bool are_buffers_full) const {
  return are_buffers_full && HasRequestTimedOut(idle)
             ? TemporaryError(call, absl::StatusCode::kDeadlineExceeded,
                              "timed out waiting for the rest of the request")
             : Status();
}

std::optional<absl::StatusCode> CallPolicy::CheckUnread(const CallAccount& call,
                                                        const Unread& unread,
                                                        bool are_buffers_full) const {
  const Call* const response = unread.response;
  const bool is_over_budget =
      response == nullptr ? are_buffers_full
                          : response->is_over_budget() ||
                                (are_buffers_full && call.unsent_bytes > kSmallResponseBytes);
  return CheckUnreadCall(
      limits_.read_timeouts,
      {.idle = unread.idle,
       .is_stream = unread.is_stream,
       .is_over_budget = unread.is_finished && (is_over_budget || unread.is_page),
       .blocks_others = unread.blocks_others,
       .is_repeatable = response == nullptr || response->is_repeatable(),
       .is_overdrawn = limits_.is_memory_overdrawn,
       .behind = unread.behind});
}

std::shared_ptr<void> CallPolicy::TakeCheckTicket() const {
  const std::shared_ptr<void>& ticket = usage_.anonymous_ticket;
  return ticket.use_count() <= kAnonymousTicketsMax ? ticket : nullptr;
}

std::shared_ptr<void> CallPolicy::TakePageTicket(std::size_t waiting_pages) const {
  return waiting_pages < kAnonymousPagesMax ? TakeCheckTicket() : nullptr;
}

Status CallPolicy::AdmitAnonymous(const CallAccount& call, const AnonymousMessage& message,
                                  DeniedRequestAllowance& allowance, Instant now) const {
  if (message.bytes > kAnonymousMessageBytesMax) {
    return call.denial.ok() ? Status{.code = absl::StatusCode::kInvalidArgument,
                                     .text = "etcdserver: request is too large"}
                            : call.denial;
  }
  if (call.denial.ok()) {
    return {};
  }
  // A denied watch stream stays open. Such streams must leave capacity for the login that follows.
  if (message.is_watch && message.opens_stream && open_calls_ > kAnonymousStreamsMax / 2) {
    return TemporaryError(call, call.denial.code, call.denial.text);
  }
  return allowance.Admit({.bytes = message.bytes + message.metadata_bytes,
                          .is_watch = message.is_watch,
                          .is_first = message.is_first},
                         call.denial, now);
}

}  // namespace lockstep::server::rpc
