#include "server/tools/ctl/pages.h"

#include <algorithm>
#include <string>

#include "absl/strings/match.h"

namespace lockstep::server::ctl {
namespace {

constexpr std::int64_t kFirstPage = 100;  // keys
constexpr std::int64_t kLargestPage = 10'000;
constexpr std::size_t kPageBytes = 1 << 20;  // about

bool IsInPages(const pb::RangeRequest& request) {
  return !request.range_end().empty() && !request.count_only() &&
         (request.sort_target() == pb::RangeRequest::KEY);
}

// What the next page is asked for, after `last`.
void GoOn(const std::string& last, pb::RangeRequest* request) {
  if (request->sort_order() == pb::RangeRequest::DESCEND) {
    request->set_range_end(last);
  } else {
    request->set_key(last + '\0');
  }
}

// Keys of the next page, by how large this one was.
std::int64_t NextSize(std::int64_t size, const pb::RangeResponse& page) {
  const std::size_t bytes = page.ByteSizeLong();
  if (bytes > kPageBytes) {
    return std::max<std::int64_t>(size / 2, 1);
  }
  return bytes < kPageBytes / 4 ? std::min(size * 2, kLargestPage) : size;
}

// The member would answer if it were asked for less.
bool IsTooLarge(const net::Outcome<pb::RangeResponse>& outcome) {
  const net::NotDone* const refused = outcome.not_done();
  return refused != nullptr && refused->kind == net::ErrorKind::kInvalid &&
         absl::StrContains(refused->reason, "too large");
}

}  // namespace

net::Outcome<PagesRead> ReadPages(EtcdClient* client, pb::RangeRequest request,
                                  const TakePage& take) {
  const bool in_pages = IsInPages(request);
  const std::int64_t limit = request.limit();
  std::int64_t size = kFirstPage;
  PagesRead read;
  while (true) {
    const std::int64_t left = limit - read.keys;
    if (in_pages) {
      request.set_limit(limit == 0 ? size : std::min(size, left));
    }
    const net::Outcome<pb::RangeResponse> outcome = client->Range(request);
    if (in_pages && size > 1 && IsTooLarge(outcome)) {
      size = std::max<std::int64_t>(size / 4, 1);
      continue;
    }
    if (!outcome.done()) {
      return *outcome.not_done();  // a read is never unknown
    }
    const pb::RangeResponse& page = outcome.value();
    if (read.revision == 0) {
      read.revision = request.revision() != 0 ? request.revision() : page.header().revision();
      read.count = page.count();
      request.set_revision(read.revision);
    }
    read.keys += page.kvs_size();
    read.more = page.more();
    if (!take(page)) {
      return net::NotDone{net::ErrorKind::kClosed, "interrupted"};
    }
    if (in_pages && page.more() && page.kvs().empty()) {
      return net::NotDone{net::ErrorKind::kInvalid,
                          "the member reports more keys but returns none"};
    }
    if (!page.more() || !in_pages || (limit != 0 && read.keys >= limit)) {
      return read;
    }
    GoOn(page.kvs(page.kvs_size() - 1).key(), &request);
    size = NextSize(size, page);
  }
}

}  // namespace lockstep::server::ctl
