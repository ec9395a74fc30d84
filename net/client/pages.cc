// Implements Client::RangePages().

#include <algorithm>
#include <string>

#include "net/client.h"
#include "net/client/caller.h"

namespace lockstep::net {
namespace {

namespace pb = etcdserverpb;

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
