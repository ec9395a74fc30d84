#include "sim/load/exhaustion.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "net/proto/etcd/rpc.pb.h"
#include "net/proto/kv.pb.h"
#include "server/node/rpc/method_table.h"
#include "sim/base/violation.h"
#include "sim/check/model/memory_need.h"

namespace lockstep::sim {
namespace {

constexpr char kFillingPrefix[] = "~full/";

void ExhaustWatches(LoadClient& client, const Settings& settings, std::size_t key_bytes) {
  const auto watch_bytes = static_cast<std::int64_t>(std::max<std::size_t>(1024, 2 * key_bytes));
  constexpr std::int64_t kBatch = 64;
  etcdserverpb::WatchRequest request;
  request.mutable_create_request()->set_key(kFillingPrefix + std::string(key_bytes, 'w'));
  const auto stream = client.Open("Watch/Watch", request);
  for (std::int64_t watches = 0; watches * watch_bytes < settings.memory_bytes / 4; ++watches) {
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

// Each session leaves previous values unacknowledged. The values are compressible, so the writes are cheap.
void ExhaustSessions(LoadClient& client, const Settings& settings) {
  constexpr std::int64_t kValueBytes = 64 << 10;
  constexpr std::uint64_t kPutsPerSession = 4;
  v1::OpenSessionRequest open;
  open.set_time_to_live_ms(60'000);
  open.set_forward(true);
  v1::PutRequest put;
  put.set_key(kFillingPrefix);
  put.mutable_value()->assign(kValueBytes, 'x');
  put.mutable_session()->set_forward(true);
  std::vector<std::uint64_t> sessions;
  for (std::int64_t bytes = 0; bytes < settings.memory_bytes * 3 / 2;) {
    v1::OpenSessionResponse opened;
    client.Call(methods::kNativeOpenSession.path, open, &opened);
    put.mutable_session()->set_id(sessions.emplace_back(opened.session_id()));
    for (std::uint64_t sequence = 1; sequence <= kPutsPerSession; ++sequence) {
      put.mutable_session()->set_sequence(sequence);
      client.Call(methods::kNativePut.path, put);
      bytes += kValueBytes;
    }
  }
  v1::CloseSessionRequest close;
  close.set_forward(true);
  for (const std::uint64_t session : sessions) {
    close.set_session_id(session);
    client.Call(methods::kNativeCloseSession.path, close);
  }
}

// Short keys take far more in the index than in the log, so all of them can be in the log before one is applied.
std::vector<std::unique_ptr<net::CallStream>> SendBurstOfKeys(LoadClient& client,
                                                              std::int64_t index_bytes) {
  std::vector<std::unique_ptr<net::CallStream>> calls;
  for (std::uint64_t keys = 0; std::cmp_less(keys * KeyMemoryOf(0), index_bytes);) {
    etcdserverpb::TxnRequest request;
    for (int i = 0; i < 128; ++i) {
      request.add_success()->mutable_request_put()->set_key(absl::StrCat(kFillingPrefix, keys++));
    }
    calls.push_back(client.Open("KV/Txn", request));
  }
  return calls;
}

void ExhaustIndex(LoadClient& client, const Contest& contest) {
  const Settings& settings = contest.settings;
  const std::string padding(static_cast<std::size_t>(settings.filling_key_bytes), 'k');
  const auto key_memory = static_cast<std::int64_t>(KeyMemoryOf(padding.size()));
  const std::int64_t share = settings.memory_bytes / 16 * 9;
  std::int64_t keys = 0;
  net::CallStatus status;
  const auto fill_to = [&](std::int64_t bytes) {
    while (status.ok() && keys * key_memory < bytes) {
      etcdserverpb::TxnRequest request;
      for (int i = 0; i < 16; ++i) {
        request.add_success()->mutable_request_put()->set_key(
            absl::StrCat(kFillingPrefix, keys++, "/", padding));
      }
      status = client.Try("KV/Txn", request);
    }
  };
  fill_to(settings.memory_bytes / 3);
  CompeteForLastMemory(contest, share - keys * key_memory);
  // The index grows into the memory of an unread list.
  etcdserverpb::RangeRequest list = ListRequest(contest.prefix, /*is_descending=*/true);
  list.set_limit(settings.memory_bytes / 5 / settings.saturated_value_bytes);
  const auto unread = contest.connect(true).Open("KV/Range", list);
  fill_to(share - share / 16);
  LoadClient other = contest.connect(false);
  for (const auto& call : SendBurstOfKeys(other, settings.memory_bytes / 8)) {
    call->Read(client.process().Now() + Seconds(30));
  }
  fill_to(settings.memory_bytes);
  if (status.ok() || keys * key_memory < share - share / 4) {
    throw Violation("machine-limits",
                    absl::StrCat("keys may take 9/16 of the memory, but after ",
                                 keys * key_memory >> 10, " KiB of them, a write ",
                                 status.ok() ? "succeeded" : "failed: " + status.text));
  }
}

// Opens `count` calls at once. Each succeeds, waits, or is refused for lack of memory, and a get is served meanwhile.
// Returns the number of refusals.
int ExhaustCalls(const Contest& contest, const char* method, const LoadClient::Message& request,
                 int count) {
  LoadClient flooder = contest.connect(false);
  std::vector<std::unique_ptr<net::CallStream>> calls;
  while (std::ssize(calls) < count) {
    calls.push_back(flooder.Open(method, request));
  }
  Process& process = flooder.process();
  process.Sleep(Microseconds(contest.settings.election_timeout_us / 2));
  etcdserverpb::RangeRequest get;
  get.set_key(kVisitPrefix);
  contest.connect(false).Call("KV/Range", get);
  int refusals = 0;
  for (const std::unique_ptr<net::CallStream>& call : calls) {
    call->Read(process.Now());
    if (const net::CallStatus status = call->status().value_or(net::CallStatus()); !status.ok()) {
      if (!status.text.contains("memory-bytes-max")) {
        throw Violation("refusal-reason",
                        absl::StrCat(flooder.address(), " ended one of ", count, " calls of ",
                                     method, " with: ", status.text));
      }
      ++refusals;
    }
  }
  calls.clear();
  process.Sleep(Microseconds(contest.settings.election_timeout_us / 2));
  return refusals;
}

// REQUIRES: the index is full.
void ExhaustCalls(const Contest& contest) {
  etcdserverpb::TxnRequest wide;
  for (int i = 0; i < 128; ++i) {
    wide.add_success()->mutable_request_range()->set_key(kVisitPrefix);
  }
  ExhaustCalls(contest, methods::kTxn.path, wide, 32);
  // The index leaves less than half of the memory, and these take more. An empty request is valid for each method.
  const auto memory = static_cast<int>(contest.settings.memory_bytes);
  for (const auto& [method, count] : {std::pair(methods::kLeaseKeepAlive.path, memory >> 13),
                                      std::pair(methods::kObserve.path, memory >> 14),
                                      std::pair(methods::kGetUsage.path, memory >> 18)}) {
    if (ExhaustCalls(contest, method, etcdserverpb::StatusRequest(), count) == 0) {
      throw Violation("machine-limits", absl::StrCat("beside a full index, a member accepts ",
                                                     count, " calls of ", method));
    }
  }
}

// The revisions of successive responses show how many puts each request has waited for.
void ProbeDuringBurst(const Contest& contest) {
  constexpr std::int64_t kPutsPerCall = 128;
  const std::int64_t puts_max =
      std::min<std::int64_t>(contest.settings.memory_bytes / 8, 16 << 20) / 256 + kPutsPerCall;
  LoadClient writer = contest.connect(false);
  LoadClient prober = contest.connect(false);
  const auto get = [&prober] {
    etcdserverpb::RangeRequest request;
    etcdserverpb::RangeResponse response;
    request.set_key(kFillingPrefix);
    prober.Call("KV/Range", request, &response);
    return response.header().revision();
  };
  // The renewal of an unknown lease is logged like any other.
  const auto renew = [&prober] {
    etcdserverpb::LeaseKeepAliveRequest request;
    etcdserverpb::LeaseKeepAliveResponse response;
    request.set_id(INT64_MAX);
    prober.Read(*prober.Open("Lease/LeaseKeepAlive", request), &response);
    return response.header().revision();
  };
  std::int64_t revision = get();
  const auto check = [&](const char* request, std::int64_t now) {
    if (const std::int64_t puts = (now - std::exchange(revision, now)) * kPutsPerCall;
        puts > puts_max + puts_max / 2) {
      throw Violation("fairness", absl::StrCat(request, " waited for ", puts,
                                               " puts of another client, but a leader admits ",
                                               puts_max, " at a time"));
    }
  };
  // With longer keys, the limit of uncommitted bytes would admit no more puts than that.
  etcdserverpb::TxnRequest request;
  for (int i = 0; i < kPutsPerCall; ++i) {
    request.add_success()->mutable_request_put()->mutable_key()->push_back(
        static_cast<char>(0x80 + i));
  }
  std::vector<std::unique_ptr<net::CallStream>> calls;
  while (std::ssize(calls) * kPutsPerCall < 5 * puts_max) {
    calls.push_back(writer.Open("KV/Txn", request));
  }
  for (const auto& call : calls) {
    while (call->Read(prober.process().Now() + Milliseconds(1)) || !call->status()) {
      check("a get", get());
      check("a renewal", renew());
    }
  }
}

}  // namespace

void ProbeDuringBursts(const Contest& contest) {
  LoadClient client = contest.connect(false);
  ProbeDuringBurst(contest);
  // Near its limit, the index decides how many puts the leader admits.
  const std::string padding(500, 'k');
  const auto key_memory = static_cast<std::int64_t>(KeyMemoryOf(padding.size()));
  for (std::int64_t keys = 0; keys * key_memory < contest.settings.memory_bytes / 16 * 7;) {
    etcdserverpb::TxnRequest request;
    for (int i = 0; i < 16; ++i) {
      request.add_success()->mutable_request_put()->set_key(
          absl::StrCat(kFillingPrefix, keys++, "/", padding));
    }
    client.Call("KV/Txn", request);
  }
  ProbeDuringBurst(contest);
  etcdserverpb::DeleteRangeRequest removal;
  client.Call("KV/DeleteRange", *SetPrefix(kFillingPrefix, &removal));
  removal.set_key("\x80");
  removal.set_range_end("\xff\x01");
  client.Call("KV/DeleteRange", removal);
  CompactAllHistory(client);
}

void LogEmptyDeletes(LoadClient& client, const Settings& settings) {
  constexpr std::int64_t kKeyBytes = 4000;
  etcdserverpb::TxnRequest request;
  for (int i = 0; i < 8; ++i) {
    request.add_success()->mutable_request_delete_range()->set_key(kFillingPrefix +
                                                                   std::string(kKeyBytes, 'd'));
  }
  for (std::int64_t bytes = 0; bytes < settings.memory_bytes / 8; bytes += 8 * kKeyBytes) {
    client.Call("KV/Txn", request);
  }
}

void LogHeavyAndSmallPuts(LoadClient& client, std::int64_t units, std::int64_t puts) {
  constexpr std::int64_t kKeys = 128;
  constexpr std::int64_t kCompares = 8;
  etcdserverpb::TxnRequest small;
  for (std::int64_t i = 0; i < kKeys; ++i) {
    etcdserverpb::PutRequest& put = *small.add_success()->mutable_request_put();
    put.set_key(absl::StrCat(kVisitPrefix, i));
    put.set_value("v");
  }
  client.Call("KV/Txn", small);  // the keys that the heavy puts compare
  for (std::int64_t done = 0; done < units; done += kCompares * kKeys) {
    client.Call("KV/Txn", HeavyPutRequest(kVisitPrefix, kCompares));
  }
  for (std::int64_t done = 0; done < puts; done += kKeys) {
    client.Call("KV/Txn", small);
  }
}

void DeleteAndWriteAgain(LoadClient& client, const Settings& settings) {
  etcdserverpb::DeleteRangeRequest removal;
  client.Call("KV/DeleteRange", *SetPrefix(kFillingPrefix, &removal));
  client.process().Sleep(Microseconds(6 * settings.election_timeout_us));
  etcdserverpb::PutRequest put;
  put.set_key(kFillingPrefix);
  client.Call("KV/Put", put);
}

void ReplaceKeys(LoadClient& client, const Settings& settings) {
  for (int round = 0; round < 2; ++round) {
    for (const auto& call : SendBurstOfKeys(client, settings.memory_bytes / 5 * 2)) {
      etcdserverpb::TxnResponse response;
      client.Read(*call, &response);
    }
    etcdserverpb::DeleteRangeRequest removal;
    client.Call("KV/DeleteRange", *SetPrefix(kFillingPrefix, &removal));
  }
}

void ExhaustMemory(const Contest& contest) {
  const Settings& settings = contest.settings;
  LoadClient client = contest.connect(false);
  ExhaustWatches(client, settings, 0);
  ExhaustWatches(client, settings, 4000);
  ExhaustSessions(client, settings);
  ExhaustIndex(client, contest);
  ExhaustCalls(contest);
}

void ExhaustDisk(LoadClient& client, const Settings& settings, Random& random) {
  std::int64_t bytes = 0;
  net::CallStatus status;
  while (status.ok() && bytes < settings.disk_bytes) {
    etcdserverpb::TxnRequest request;
    for (int i = 0; i < 8; ++i, bytes += settings.saturated_value_bytes) {
      etcdserverpb::PutRequest& put = *request.add_success()->mutable_request_put();
      put.set_key(absl::StrCat(kFillingPrefix, bytes));
      put.set_value(RandomValue(random, settings));
    }
    status = client.Try("KV/Txn", request);
  }
  if (status.code != absl::StatusCode::kResourceExhausted || bytes < settings.disk_bytes / 3) {
    throw Violation("machine-limits",
                    absl::StrCat("a disk has ", settings.disk_bytes >> 10, " KiB, but after ",
                                 bytes >> 10, " KiB of values, a write ",
                                 status.ok() ? "succeeded" : "failed: " + status.text));
  }
  DeleteAndWriteAgain(client, settings);
}

}  // namespace lockstep::sim
