// Implements the methods of Client that use etcd's API.

#include <algorithm>
#include <cstddef>
#include <string>
#include <utility>

#include "absl/algorithm/container.h"
#include "net/client.h"
#include "net/client/caller.h"
#include "net/client/session_writer.h"
#include "net/status.h"

namespace lockstep::net {
namespace {

namespace pb = etcdserverpb;

constexpr Caller::Route kAnyMember = Caller::Route::kAnyMember;
constexpr char kTxn[] = "/etcdserverpb.KV/Txn";
constexpr Method kTimeToLive = {"/etcdserverpb.Lease/LeaseTimeToLive", Idempotency::kReadOnly};
// The maximum number of renewals in flight on one stream.
constexpr std::size_t kRenewalsMax = 1000;

template <class Response>
Outcome<Response> Invoke(Caller& caller, const Method& method,
                         const google::protobuf::MessageLite& request, const CallOptions& options) {
  Caller::Call call(caller, options, kAnyMember);
  return caller.Invoke<Response>(call, method, request);
}

bool CanWrite(const pb::TxnRequest& request) {
  const auto writes = [](const pb::RequestOp& operation) {
    return operation.has_request_txn() ? CanWrite(operation.request_txn())
                                       : !operation.has_request_range();
  };
  return absl::c_any_of(request.success(), writes) || absl::c_any_of(request.failure(), writes);
}

// Extracts the response of a transaction's only operation, and gives it the transaction's header.
template <class Response>
Outcome<Response> OnlyResponse(Outcome<pb::TxnResponse> outcome,
                               Response* (pb::ResponseOp::*field)()) {
  if (const std::optional<Error> error = outcome.error()) {
    return *error;
  }
  pb::TxnResponse& whole = outcome.value();
  if (whole.responses_size() != 1) {
    return MalformedResponseError();
  }
  Response response = std::move(*(whole.mutable_responses(0)->*field)());
  *response.mutable_header() = whole.header();
  return response;
}

// Whether a retry failed with `cause`, which indicates that an earlier attempt succeeded.
template <class T>
bool RetryFailedWith(const Outcome<T>& outcome, ErrorCause cause) {
  return outcome.unknown() != nullptr && outcome.unknown()->cause == cause;
}

// Returns the reason why a stream has no further response.
Error ErrorOfStream(const CallStream& stream) {
  const std::optional<CallStatus>& status = stream.status();
  return status && !status->ok() ? ErrorOfEtcd(*status)
                                 : UnknownError("the member has not responded");
}

constexpr std::int64_t kPageKeysMax = 10'000;

bool CanPaginate(const pb::RangeRequest& request) {
  return !request.range_end().empty() && !request.count_only() &&
         (request.sort_target() == pb::RangeRequest::KEY);
}

void ContinueAfter(const std::string& last, pb::RangeRequest* request) {
  if (request->sort_order() == pb::RangeRequest::DESCEND) {
    request->set_range_end(last);
  } else {
    request->set_key(last + '\0');
  }
}

// Returns the key limit of the next page, based on the size of this one.
std::int64_t NextSize(std::int64_t size, const pb::RangeResponse& page, std::uint64_t page_bytes) {
  const std::size_t bytes = page.ByteSizeLong();
  if (bytes > page_bytes) {
    return std::max<std::int64_t>(
        size / static_cast<std::int64_t>(bytes / std::max<std::uint64_t>(page_bytes, 1) + 1), 1);
  }
  return bytes < page_bytes / 4 ? std::min(size * 2, kPageKeysMax) : size;
}

}  // namespace

Outcome<pb::RangeResponse> Client::Range(const pb::RangeRequest& request, CallOptions options) {
  return Invoke<pb::RangeResponse>(*caller_, {"/etcdserverpb.KV/Range", Idempotency::kReadOnly},
                                   request, options);
}

Outcome<pb::PutResponse> Client::Put(const pb::PutRequest& request, CallOptions options) {
  pb::TxnRequest txn;
  *txn.add_success()->mutable_request_put() = request;
  return OnlyResponse(Txn(txn, std::move(options)), &pb::ResponseOp::mutable_response_put);
}

Outcome<pb::DeleteRangeResponse> Client::DeleteRange(const pb::DeleteRangeRequest& request,
                                                     CallOptions options) {
  pb::TxnRequest txn;
  *txn.add_success()->mutable_request_delete_range() = request;
  return OnlyResponse(Txn(txn, std::move(options)), &pb::ResponseOp::mutable_response_delete_range);
}

Outcome<pb::TxnResponse> Client::Txn(const pb::TxnRequest& request, CallOptions options,
                                     TxnOptions txn) {
  Caller::Call call(*caller_, options, kAnyMember);
  if (!CanWrite(request)) {
    return caller_->Invoke<pb::TxnResponse>(call, {kTxn, Idempotency::kReadOnly}, request);
  }
  const Outcome<v1::ExecuteResponse> executed = writer_->Execute(call, request.SerializeAsString());
  if (const std::optional<Error> error = executed.error()) {
    if (!error->certain || error->cause != ErrorCause::kUnimplemented) {
      return *error;
    }
    return caller_->Invoke<pb::TxnResponse>(
        call, {kTxn, txn.idempotent ? Idempotency::kIdempotent : Idempotency::kNotIdempotent},
        request);
  }
  pb::TxnResponse response;
  if (!ParseResponse(executed.value().txn(), &response)) {
    return MalformedResponseError();
  }
  return response;
}

Outcome<pb::CompactionResponse> Client::Compact(const pb::CompactionRequest& request,
                                                CallOptions options) {
  auto outcome = Invoke<pb::CompactionResponse>(
      *caller_, {"/etcdserverpb.KV/Compact", Idempotency::kIdempotent}, request, options);
  return RetryFailedWith(outcome, ErrorCause::kCompacted) ? pb::CompactionResponse() : outcome;
}

Outcome<pb::LeaseGrantResponse> Client::LeaseGrant(pb::LeaseGrantRequest request,
                                                   CallOptions options) {
  Caller::Call call(*caller_, options, kAnyMember);
  const bool is_generated = request.id() == 0;
  if (is_generated) {
    // The ID is positive, and always has 16 hexadecimal digits.
    request.set_id(
        static_cast<std::int64_t>(environment().RandomNumber() >> 2 | std::uint64_t{1} << 62));
  }
  auto outcome = caller_->Invoke<pb::LeaseGrantResponse>(
      call, {"/etcdserverpb.Lease/LeaseGrant", Idempotency::kIdempotent}, request);
  std::optional<Error> error = outcome.error();
  if (!error) {
    return outcome;
  }
  if (RetryFailedWith(outcome, ErrorCause::kLeaseExists)) {
    // The server may have granted a longer TTL than was requested.
    pb::LeaseTimeToLiveRequest read;
    read.set_id(request.id());
    const auto found = caller_->Invoke<pb::LeaseTimeToLiveResponse>(call, kTimeToLive, read);
    if (found.done()) {
      pb::LeaseGrantResponse granted;
      *granted.mutable_header() = found.value().header();
      granted.set_id(request.id());
      granted.set_ttl(found.value().grantedttl() > 0 ? found.value().grantedttl() : request.ttl());
      return granted;
    }
    error = found.error().value_or(*error);
    error->certain = false;
  }
  error->certain = error->certain || is_generated;
  return *error;
}

Outcome<pb::LeaseRevokeResponse> Client::LeaseRevoke(std::int64_t lease, CallOptions options) {
  pb::LeaseRevokeRequest request;
  request.set_id(lease);
  auto outcome = Invoke<pb::LeaseRevokeResponse>(
      *caller_, {"/etcdserverpb.Lease/LeaseRevoke", Idempotency::kIdempotent}, request, options);
  return RetryFailedWith(outcome, ErrorCause::kLeaseNotFound) ? pb::LeaseRevokeResponse() : outcome;
}

Outcome<pb::LeaseTimeToLiveResponse> Client::LeaseTimeToLive(
    const pb::LeaseTimeToLiveRequest& request, CallOptions options) {
  return Invoke<pb::LeaseTimeToLiveResponse>(*caller_, kTimeToLive, request, options);
}

Outcome<pb::LeaseLeasesResponse> Client::LeaseLeases(CallOptions options) {
  return Invoke<pb::LeaseLeasesResponse>(
      *caller_, {"/etcdserverpb.Lease/LeaseLeases", Idempotency::kReadOnly},
      pb::LeaseLeasesRequest(), options);
}

Outcome<std::vector<std::int64_t>> Client::LeaseKeepAlive(const std::vector<std::int64_t>& leases,
                                                          CallOptions options) {
  constexpr Method kMethod = {"/etcdserverpb.Lease/LeaseKeepAlive", Idempotency::kReadOnly};
  std::vector<std::int64_t> ttls;
  if (leases.empty()) {
    return ttls;
  }
  // A retry continues with the remaining leases.
  const auto renew = [&](const std::string& address,
                         const CallParameters& parameters) -> std::optional<Error> {
    const std::unique_ptr<CallStream> stream =
        caller_->Open(address, kMethod.path, parameters, /*needs_leader=*/true);
    for (std::size_t sent = ttls.size(); ttls.size() < leases.size();) {
      for (; sent < std::min(ttls.size() + kRenewalsMax, leases.size()); ++sent) {
        pb::LeaseKeepAliveRequest request;
        request.set_id(leases[sent]);
        stream->Write(request.SerializeAsString());
      }
      const std::optional<std::string> bytes = stream->Read(parameters.deadline);
      if (!bytes) {
        return ErrorOfStream(*stream);
      }
      pb::LeaseKeepAliveResponse response;
      if (!response.ParseFromString(*bytes) || response.id() != leases[ttls.size()]) {
        return MalformedResponseError();
      }
      ttls.push_back(response.ttl());
    }
    return std::nullopt;
  };
  Caller::Call call(*caller_, options, kAnyMember);
  call.SkipQueue();  // a busy client must not lose its leases
  if (const std::optional<Error> error = caller_->Retry(call, kMethod, renew)) {
    return *error;
  }
  return ttls;
}

Outcome<std::uint64_t> Client::Snapshot(const std::function<bool(std::string_view)>& take,
                                        CallOptions options, bool allows_stale) {
  constexpr Method kMethod = {
      "/etcdserverpb.Maintenance/Snapshot", Idempotency::kReadOnly, [](const Error& error) {
        if (error.kind == ErrorKind::kNotReady && error.cause == ErrorCause::kUnauthenticated) {
          return false;  // a new login helps
        }
        return error.kind != ErrorKind::kUnreachable || error.cause == ErrorCause::kUnimplemented;
      }};
  std::uint64_t size = 0;
  const auto receive = [&](const std::string& address,
                           CallParameters parameters) -> std::optional<Error> {
    parameters.deadline = Instant::Never();
    if (allows_stale) {
      parameters.headers.emplace_back(kAllowStaleHeader, "true");
    }
    const std::unique_ptr<CallStream> stream =
        caller_->Open(address, kMethod.path, parameters, /*needs_leader=*/false);
    stream->Write(pb::SnapshotRequest().SerializeAsString());
    stream->CloseWrites();
    while (const std::optional<std::string> bytes = stream->Read(Instant::Never())) {
      pb::SnapshotResponse response;
      if (!response.ParseFromString(*bytes)) {
        return MalformedResponseError();
      }
      if (!take(response.blob())) {
        return Error{.kind = ErrorKind::kClosed, .certain = true, .text = "interrupted"};
      }
      size += response.blob().size();
    }
    const std::optional<CallStatus>& status = stream->status();
    if (status && status->ok()) {
      return std::nullopt;
    }
    Error error = ErrorOfStream(*stream);
    if (error.kind != ErrorKind::kUnreachable) {
      error.text.insert(0, address + ": ");
    }
    return error;
  };
  Caller::Call call(*caller_, options, kAnyMember);
  if (const std::optional<Error> error = caller_->Retry(call, kMethod, receive)) {
    return *error;
  }
  return size;
}

Outcome<PagesRead> Client::RangePages(pb::RangeRequest request,
                                      const std::function<bool(const pb::RangeResponse&)>& take,
                                      CallOptions options, PageOptions pages) {
  const Caller::Call whole(*caller_, options, Caller::Route::kAnyMember);  // ~Client() waits for it
  const bool paginates = CanPaginate(request);
  const std::int64_t limit = std::max<std::int64_t>(request.limit(), 0);
  std::int64_t size = std::clamp<std::int64_t>(pages.first_page_keys, 1, kPageKeysMax);
  PagesRead read;
  while (true) {
    const std::int64_t left = limit - read.keys;
    if (paginates) {
      request.set_limit(limit == 0 ? size : std::min(size, left));
    }
    const Outcome<pb::RangeResponse> outcome = Range(request, options);
    if (paginates && size > 1 && outcome.Is(ErrorCause::kResponseTooLarge)) {
      size = std::max<std::int64_t>(size / 4, 1);
      continue;
    }
    if (read.revision != 0 && request.serializable() && outcome.Is(ErrorCause::kFutureRevision)) {
      request.set_serializable(
          false);  // this member lags behind the one that served the first page
      continue;
    }
    if (!outcome.done()) {
      return *outcome.not_done();  // a read is never unknown
    }
    const pb::RangeResponse& page = outcome.value();
    if (read.revision == 0) {
      read.revision = request.revision() > 0 ? request.revision() : page.header().revision();
      read.count = page.count();
      request.set_revision(read.revision);
    }
    read.keys += page.kvs_size();
    read.more = page.more();
    if (!take(page)) {
      return NotDone{ErrorKind::kClosed, "interrupted"};
    }
    if (paginates && page.more() && page.kvs().empty()) {
      return NotDone{ErrorKind::kInvalid, "the member reports more keys but returns none"};
    }
    if (!page.more() || !paginates || (limit != 0 && read.keys >= limit)) {
      return read;
    }
    ContinueAfter(page.kvs(page.kvs_size() - 1).key(), &request);
    size = NextSize(size, page, pages.page_bytes);
  }
}

}  // namespace lockstep::net
