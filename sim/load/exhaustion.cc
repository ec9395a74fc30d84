#include "sim/load/exhaustion.h"

#include <cstddef>
#include <cstdint>
#include <string>

#include "absl/strings/str_cat.h"
#include "net/proto/etcd/rpc.pb.h"
#include "sim/base/violation.h"

namespace lockstep::sim {
namespace {

constexpr char kFillingPrefix[] = "~full/";

void ExhaustWatches(LoadClient& client, const Settings& settings) {
  constexpr std::int64_t kWatchBytes = 1024;
  constexpr std::int64_t kBatch = 64;
  etcdserverpb::WatchRequest request;
  request.mutable_create_request()->set_key(kFillingPrefix);
  const auto stream = client.Open("Watch/Watch", request);
  for (std::int64_t watches = 0; watches * kWatchBytes < settings.memory_bytes / 4; ++watches) {
    for (std::int64_t i = 0; watches % kBatch == 0 && i < kBatch; ++i) {
      stream->Write(request.SerializeAsString());
    }
    if (!stream->Read(client.process().Now() + Seconds(10)) && stream->status()) {
      return;
    }
  }
  throw Violation("machine-limits",
                  client.address() + " refuses no watch, though they take a quarter of its memory");
}

void ExhaustIndex(LoadClient& client, const Settings& settings) {
  const std::int64_t key_memory = 280 + 2 * settings.filling_key_bytes;
  std::int64_t keys = 0;
  net::CallStatus status;
  while (status.ok() && keys * key_memory < settings.memory_bytes) {
    etcdserverpb::TxnRequest request;
    for (int i = 0; i < 16; ++i) {
      std::string key = absl::StrCat(kFillingPrefix, keys++, "/");
      key.append(static_cast<std::size_t>(settings.filling_key_bytes), 'k');
      request.add_success()->mutable_request_put()->set_key(key);
    }
    status = client.Try("KV/Txn", request);
  }
  if (status.ok() || keys * key_memory < settings.memory_bytes / 3) {
    throw Violation("machine-limits",
                    absl::StrCat("keys may take half of the memory, but after ",
                                 keys * key_memory >> 10, " KiB of them, a write ",
                                 status.ok() ? "succeeded" : "failed: " + status.text));
  }
}

}  // namespace

void ExhaustMemory(LoadClient& client, const Settings& settings) {
  ExhaustWatches(client, settings);
  ExhaustIndex(client, settings);
  etcdserverpb::DeleteRangeRequest removal;
  client.Call("KV/DeleteRange", *SetPrefix(kFillingPrefix, &removal));
  client.process().Sleep(Microseconds(6 * settings.election_timeout_us));
  etcdserverpb::PutRequest put;
  put.set_key(kFillingPrefix);
  client.Call("KV/Put", put);
}

}  // namespace lockstep::sim
