#include "server/tools/bench/resumed_watches.h"

#include <cstdint>
#include <memory>
#include <string>

#include "absl/strings/str_cat.h"
#include "net/proto/etcd/rpc.pb.h"
#include "server/node/rpc/method_table.h"
#include "server/shell/rpc/client_connection.h"
#include "server/tools/bench/revisions.h"
#include "server/tools/bench/watches.h"
#include "storage/status.h"

namespace lockstep::server::bench {
namespace {

absl::Status PutKeyUnderEach(const std::vector<WatchedKeys>& prefixes, const Address& address,
                             Duration timeout, const rpc::TlsClient* tls) {
  etcdserverpb::TxnRequest batch;
  for (const WatchedKeys& prefix : prefixes) {
    etcdserverpb::PutRequest& put = *batch.add_success()->mutable_request_put();
    put.set_key(prefix.key + "key");
    put.set_value("x");
    if (batch.success_size() == kKeysPerPutMax || &prefix == &prefixes.back()) {
      LOCKSTEP_RETURN_IF_ERROR(
          rpc::CallUnary(address, methods::kTxn.path, batch, timeout, tls).status());
      batch.Clear();
    }
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<LoadResult> RunResumedWatches(Api& api, const std::vector<Address>& addresses,
                                             const LoadOptions& options,
                                             const std::vector<ServerProcess>& servers) {
  const Address& address = addresses.front();
  KeySpace first_key = options.space;
  first_key.keys = 1;
  LOCKSTEP_ASSIGN_OR_RETURN(const auto start,
                            ListRevisions(address, first_key, options.timeout, api.tls()));
  LOCKSTEP_ASSIGN_OR_RETURN(const std::uint64_t current,
                            CurrentRevision(address, options.timeout, api.tls()));
  std::vector<WatchedKeys> prefixes;
  for (std::uint64_t i = 0; i < options.mix.watchers; ++i) {
    const std::string name = absl::StrCat("w0/", current, "/", i);  // no earlier round has used it
    prefixes.push_back(
        {.key = name + "/", .range_end = name + "0", .start_revision = start.front()});
  }
  LOCKSTEP_RETURN_IF_ERROR(PutKeyUnderEach(prefixes, address, options.timeout, api.tls()));
  LOCKSTEP_RETURN_IF_ERROR(Pause(options.warmup));

  LoadResult result;
  UsageMeter meter(servers);
  LOCKSTEP_RETURN_IF_ERROR(meter.Begin());
  const auto on_put = [&result, begin = Now()](const WatchEvent&) {
    ++result.operations;
    result.latencies[static_cast<std::size_t>(Operation::kWatch)].Add(
        static_cast<std::uint64_t>((Now() - begin).ns));
  };
  LOCKSTEP_ASSIGN_OR_RETURN(
      const std::unique_ptr<Watches> watches,
      Watches::Open({address}, api.tls(), prefixes, 1, options.timeout, on_put));
  LOCKSTEP_RETURN_IF_ERROR(watches->WaitForRevision(current + 1, options.timeout));
  LOCKSTEP_ASSIGN_OR_RETURN(result.usage, meter.End());
  result.seconds = result.usage.seconds;
  return result;
}

}  // namespace lockstep::server::bench
