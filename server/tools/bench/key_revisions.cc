#include "server/tools/bench/key_revisions.h"

#include <algorithm>
#include <string>

#include "absl/strings/str_cat.h"
#include "net/proto/etcd/rpc.pb.h"
#include "server/shell/os/interrupt.h"
#include "server/shell/rpc/client_connection.h"

namespace lockstep::server::bench {

absl::StatusOr<std::vector<std::uint64_t>> ListRevisions(const Address& address,
                                                         const KeySpace& space, Duration timeout,
                                                         const rpc::TlsClient* tls) {
  constexpr std::int64_t kPage = 10'000;
  std::vector<std::uint64_t> revisions;
  revisions.reserve(space.keys);
  etcdserverpb::RangeRequest request;
  request.set_range_end(KeyOf(space.keys, space.key_size));
  request.set_limit(kPage);
  request.set_keys_only(true);
  while (revisions.size() < space.keys) {
    request.set_key(KeyOf(revisions.size(), space.key_size));
    const absl::StatusOr<std::string> response =
        rpc::Ask(address, "/etcdserverpb.KV/Range", request, timeout, tls);
    absl::Status status = response.status();
    status.Update(CheckInterrupted());
    if (!status.ok()) {
      return status;
    }
    etcdserverpb::RangeResponse page;
    if (!page.ParseFromString(*response)) {
      return absl::UnavailableError(address.ToString() + ": its keys cannot be read");
    }
    const std::size_t end = std::min<std::size_t>(revisions.size() + kPage, space.keys);
    for (const mvccpb::KeyValue& found : page.kvs()) {
      if (found.key() != KeyOf(revisions.size(), space.key_size)) {
        break;
      }
      revisions.push_back(static_cast<std::uint64_t>(found.mod_revision()));
    }
    if (revisions.size() != end) {
      return absl::NotFoundError(absl::StrCat(address.ToString(), ": there is no key ",
                                              KeyOf(revisions.size(), space.key_size),
                                              ": use --fill"));
    }
  }
  return revisions;
}

}  // namespace lockstep::server::bench
