#include "server/tools/bench/revisions.h"

#include <algorithm>
#include <string>

#include "absl/strings/str_cat.h"
#include "net/proto/etcd/rpc.pb.h"
#include "server/node/rpc/method_table.h"
#include "server/shell/os/interrupt.h"
#include "server/shell/rpc/client_connection.h"
#include "storage/status.h"

namespace lockstep::server::bench {
namespace {

absl::StatusOr<etcdserverpb::RangeResponse> CallRange(const Address& address,
                                                      const etcdserverpb::RangeRequest& request,
                                                      Duration timeout, const rpc::TlsClient* tls) {
  LOCKSTEP_ASSIGN_OR_RETURN(const std::string bytes,
                            rpc::CallUnary(address, methods::kRange.path, request, timeout, tls));
  LOCKSTEP_RETURN_IF_ERROR(CheckInterrupted());
  etcdserverpb::RangeResponse response;
  if (!response.ParseFromString(bytes)) {
    return absl::UnavailableError(address.ToString() + ": its keys cannot be read");
  }
  return response;
}

}  // namespace

absl::StatusOr<std::uint64_t> CurrentRevision(const Address& address, Duration timeout,
                                              const rpc::TlsClient* tls) {
  etcdserverpb::RangeRequest request;
  request.set_key("k");
  LOCKSTEP_ASSIGN_OR_RETURN(const auto response, CallRange(address, request, timeout, tls));
  return static_cast<std::uint64_t>(response.header().revision());
}

absl::StatusOr<std::vector<std::uint64_t>> ListRevisions(const Address& address,
                                                         const KeySpace& space, Duration timeout,
                                                         const rpc::TlsClient* tls) {
  constexpr std::int64_t kPage = 10'000;
  std::vector<std::uint64_t> revisions;
  revisions.reserve(space.keys);
  etcdserverpb::RangeRequest request;
  request.set_limit(kPage);
  request.set_keys_only(true);
  while (revisions.size() < space.keys) {
    // A range that ends with the page spares the store counting all other keys.
    const std::size_t end = std::min<std::size_t>(revisions.size() + kPage, space.keys);
    request.set_key(space.Key(revisions.size()));
    request.set_range_end(space.Key(end));
    LOCKSTEP_ASSIGN_OR_RETURN(const auto page, CallRange(address, request, timeout, tls));
    for (const mvccpb::KeyValue& found : page.kvs()) {
      if (found.key() != space.Key(revisions.size())) {
        break;
      }
      revisions.push_back(static_cast<std::uint64_t>(found.mod_revision()));
    }
    if (revisions.size() != end) {
      return absl::NotFoundError(absl::StrCat(address.ToString(), ": there is no key ",
                                              space.Key(revisions.size()), ": use --fill"));
    }
  }
  return revisions;
}

}  // namespace lockstep::server::bench
