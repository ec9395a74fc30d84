#include "sim/load/contests.h"

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "net/proto/etcd/rpc.pb.h"
#include "sim/base/violation.h"

namespace lockstep::sim {
namespace {

namespace pb = etcdserverpb;
using ContestCalls = std::vector<std::unique_ptr<net::CallStream>>;

// More than the memory for large responses admits.
constexpr int kPausedContestants = 4;

Duration ElectionTimeouts(const Contest& contest, std::int64_t count) {
  return Microseconds(count * contest.settings.election_timeout_us);
}

// Clients that repeat their requests until Stop(). Their tasks may outlive this.
class Flood {
 public:
  explicit Flood(Process& process) : process_(process) {}

  // Calls `step` again and again in each of `tasks` tasks.
  void Repeat(int tasks, const std::function<void()>& step) {
    for (int i = 0; i < tasks; ++i) {
      ++state_->tasks;
      process_.Start([state = state_, step] {
        while (!state->is_stopped) {
          step();
        }
        --state->tasks;
      });
    }
  }
  template <class Request>
  void KeepInFlight(int calls, LoadClient client, const char* method, const Request& request) {
    Repeat(calls, [=]() mutable { client.Call(method, request); });
  }
  // Waits for the calls in flight.
  void Stop() {
    state_->is_stopped = true;
    while (state_->tasks != 0) {
      process_.Sleep(Milliseconds(10));
    }
  }

 private:
  struct State {
    bool is_stopped = false;
    int tasks = 0;
  };

  Process& process_;
  std::shared_ptr<State> state_ = std::make_shared<State>();
};

void RaceGreedyClients(const Contest& contest, const char* what, const char* method,
                       const LoadClient::Message& request, int calls, Duration margin = {}) {
  // Two of each, because one client may get only half of a budget, and an unfair order may depend on their IDs.
  std::array greedy = {contest.connect(false), contest.connect(false)};
  Process& process = greedy.front().process();
  ContestCalls backlog;
  while (std::ssize(backlog) < calls) {
    backlog.push_back(greedy.at(backlog.size() % 2).Open(method, request));
  }
  process.Sleep(Network::kPerfectDelayMax);
  const Instant began = process.Now();
  ContestCalls modest;
  while (modest.size() < 2) {
    modest.push_back(contest.connect(false).Open(method, request));
  }
  const auto await = [&](const ContestCalls& all) {
    for (const auto& call : all) {
      call->Read(began + ElectionTimeouts(contest, 30));
    }
    return process.Now() - began;
  };
  const Duration wait = await(modest);
  const Duration total = await(backlog);
  if (wait > total / 8 * 7 + margin + Network::kPerfectDelayMax * 4) {
    throw Violation("fairness", absl::StrCat("at ", greedy.front().address(), ", one ", what,
                                             " took ", wait.ns / 1'000'000, " ms, while ", calls,
                                             " of two other clients took ", total.ns / 1'000'000));
  }
}

// Returns a request of much work and a small response: it visits the keys of the prefix, and returns none.
pb::TxnRequest ScanRequest(const Contest& contest, bool is_serializable) {
  pb::RangeRequest list = ListRequest(contest.prefix, /*is_descending=*/true);
  list.set_min_mod_revision(INT64_MAX);
  list.set_serializable(is_serializable);
  pb::TxnRequest scan;
  while (scan.success_size() * contest.settings.saturated_keys < 512 && scan.success_size() < 64) {
    *scan.add_success()->mutable_request_range() = list;
  }
  return scan;
}

pb::PutRequest PutRequestOf(const char* name, std::uint64_t value_bytes) {
  pb::PutRequest put;
  put.set_key(absl::StrCat(kVisitPrefix, name));
  Random random(value_bytes);
  put.set_value(
      RandomValue(random, {.saturated_value_bytes = static_cast<std::int64_t>(value_bytes)}));
  return put;
}

// A keep-alive takes a few steps of its member and of the leader, but does not wait for an unrelated entry.
void RenewBesideHeavyWrite(const Contest& contest, Duration slice) {
  LoadClient client = contest.connect(false);
  Process& process = client.process();
  pb::LeaseGrantRequest grant;
  grant.set_ttl(60);
  pb::LeaseGrantResponse lease;
  client.Call("Lease/LeaseGrant", grant, &lease);
  pb::LeaseKeepAliveRequest renewal;
  renewal.set_id(lease.id());

  const Instant began = process.Now();
  const auto write = contest.connect(false).Open("KV/Txn", HeavyPutRequest(contest.prefix, 64));
  Duration longest;
  while (!write->Read(process.Now() + slice) && !write->status()) {
    const Instant sent = process.Now();
    pb::LeaseKeepAliveResponse response;
    client.Read(*client.Open("Lease/LeaseKeepAlive", renewal), &response);
    longest = std::max(longest, process.Now() - sent);
  }
  const Duration total = process.Now() - began;
  if (longest > total / 2 + slice * 8 + Network::kPerfectDelayMax * 8) {
    throw Violation(
        "fairness",
        absl::StrCat("at ", client.address(), ", a keep-alive took ", longest.ns / 1'000'000,
                     " ms beside an unrelated write that took ", total.ns / 1'000'000));
  }
  pb::LeaseRevokeRequest revoke;
  revoke.set_id(lease.id());
  client.Call("Lease/LeaseRevoke", revoke);
}

ContestCalls OpenPausedCalls(const Contest& contest, const char* method,
                             const LoadClient::Message& request, int count) {
  ContestCalls calls;
  while (std::ssize(calls) < count) {
    LoadClient client = contest.connect(true);
    calls.push_back(client.Open(method, request));
    client.process().Sleep(ElectionTimeouts(contest, 1) / 10);
  }
  return calls;
}

void ListBesidePausedCalls(const Contest& contest, const char* method,
                           const LoadClient::Message& request) {
  const ContestCalls paused = OpenPausedCalls(contest, method, request, kPausedContestants);
  LoadClient client = contest.connect(false);
  // A port ends a call that blocks others within four election timeouts.
  client.Retry("KV/Range", ListRequest(contest.prefix, /*is_descending=*/true),
               ElectionTimeouts(contest, std::int64_t{3} * kPausedContestants));
}

// However many calls wait for memory, they must take nothing that a small one needs.
void GetBesideCrowd(const Contest& contest, const char* method,
                    const LoadClient::Message& request) {
  constexpr std::int64_t kMemoryPerClient = 32 << 10;
  pb::RangeRequest get;
  get.set_key(contest.prefix);
  get.set_serializable(true);
  ContestCalls crowd;
  for (std::int64_t bytes = 0; bytes < contest.settings.memory_bytes; bytes += kMemoryPerClient) {
    LoadClient paused = contest.connect(true);
    for (int i = 0; i < 3; ++i) {
      crowd.push_back(paused.Open(method, request));
    }
    LoadClient client = contest.connect(false);
    const Instant began = client.process().Now();
    client.Call("KV/Range", get);
    if (const Duration wait = client.process().Now() - began; wait > ElectionTimeouts(contest, 2)) {
      throw Violation("fairness", absl::StrCat("a get took ", wait.ns / 1'000'000, " ms beside ",
                                               crowd.size(), " paused calls of ", method));
    }
  }
}

}  // namespace

void CompeteWithGreedyClients(const Contest& contest) {
  const pb::RangeRequest list = ListRequest(contest.prefix, /*is_descending=*/true);
  // Reads get their first slice in the order of their arrival.
  const Duration slice{contest.settings.slice_units * contest.settings.work_unit_ns};
  RaceGreedyClients(contest, "list", "KV/Range", list, 12, slice * 12);
  RaceGreedyClients(contest, "scan", "KV/Txn", ScanRequest(contest, /*is_serializable=*/false), 10);
  pb::PutRequest put;
  put.set_key(contest.prefix);
  put.mutable_value()->assign(static_cast<std::size_t>(contest.settings.saturated_value_bytes),
                              'x');
  RaceGreedyClients(contest, "put", "KV/Put", put, 48);
  pb::RangeRequest get;
  get.set_key(contest.prefix);
  RaceGreedyClients(contest, "get", "KV/Range", get, 96);
  RaceGreedyClients(contest, "heavy put", "KV/Txn", HeavyPutRequest(contest.prefix, 8), 24);
  if (slice > Duration()) {
    RenewBesideHeavyWrite(contest, slice);
  }
}

void CompeteWithSmallPuts(const Contest& contest, std::uint64_t large_bytes) {
  constexpr int kSmallCalls = 16;
  LoadClient client = contest.connect(false);
  Process& process = client.process();
  const pb::PutRequest small = PutRequestOf("small", 16);
  const auto revision_of = [&client](const pb::PutRequest& put) {
    pb::PutResponse response;
    client.Call("KV/Put", put, &response);
    return response.header().revision();
  };
  // Puts that commit together would leave the log empty for a moment, so each follows a different pause.
  Flood flood(process);
  for (int i = 0; i < kSmallCalls; ++i) {
    flood.Repeat(1, [=, &process, other = contest.connect(false)]() mutable {
      process.Sleep(Network::kPerfectDelayMax * i / 4);
      other.Call("KV/Put", small);
    });
  }
  for (int attempt = 0; attempt < 3; ++attempt) {
    const std::int64_t before = revision_of(small);
    const std::int64_t overtaken = revision_of(PutRequestOf("large", large_bytes)) - before - 1;
    // Each other client may complete a put before the large one arrives, before its turn, and while it is forwarded.
    if (overtaken > 4 * kSmallCalls) {
      throw Violation("fairness",
                      absl::StrCat("at ", client.address(), ", a put of ", large_bytes,
                                   " bytes waited for ", overtaken, " small puts, but only ",
                                   kSmallCalls, " were in flight at a time"));
    }
  }
  flood.Stop();
}

void WriteAtBusyFollower(const Contest& leader, const Contest& follower) {
  constexpr int kScans = 2;
  constexpr int kPages = 4;
  LoadClient client = follower.connect(false);
  Process& process = client.process();
  Flood flood(process);
  flood.Repeat(1, [&process, writer = leader.connect(false),
                   put = HeavyPutRequest(leader.prefix, 4)]() mutable {
    const Instant began = process.Now();
    writer.Call("KV/Txn", put);
    process.Sleep((process.Now() - began) / 3);
  });
  // The reads are serializable, because others would pause whenever the follower lags.
  flood.KeepInFlight(kScans, follower.connect(false), "KV/Txn",
                     ScanRequest(follower, /*is_serializable=*/true));
  pb::RangeRequest page = ListRequest(follower.prefix, /*is_descending=*/false);
  page.set_serializable(true);
  page.set_keys_only(true);
  page.set_limit((follower.settings.slice_units + 1) / 2);  // a short read
  flood.KeepInFlight(kPages, follower.connect(false), "KV/Range", page);

  const auto check = [&](const char* what, const char* method, const LoadClient::Message& request,
                         Duration margin) {
    const Duration bound = ElectionTimeouts(follower, 2) + margin;
    const Instant began = process.Now();
    client.Call(method, request);
    if (const Duration wait = process.Now() - began; wait > bound) {
      throw Violation(
          "fairness",
          absl::StrCat("at the follower ", client.address(), ", a ", what, " took ",
                       wait.ns / 1'000'000,
                       " ms beside its greedy readers and the leader's writer, but may take ",
                       bound.ns / 1'000'000));
    }
  };
  // Nor may the reads starve. A get may follow the first slice of each greedy read, and reads get one slice in ten.
  const Duration slice{follower.settings.slice_units * follower.settings.work_unit_ns};
  const Duration earlier_reads = slice * 10 * (kScans + kPages);
  const pb::PutRequest put = PutRequestOf("small", 16);
  pb::RangeRequest get;
  get.set_key(put.key());
  get.set_serializable(true);
  for (const Instant end = process.Now() + ElectionTimeouts(follower, 12); process.Now() < end;) {
    check("put", "KV/Put", put, {});
    check("get", "KV/Range", get, earlier_reads);
    process.Sleep(ElectionTimeouts(follower, 1) / 4);
  }
  flood.Stop();
}

void CompeteWithPausedClients(const Contest& contest) {
  GetBesideCrowd(contest, "KV/Range", ListRequest(contest.prefix, /*is_descending=*/true));
  ListBesidePausedCalls(contest, "KV/Range", ListRequest(contest.prefix, /*is_descending=*/true));
  ListBesidePausedCalls(contest, "KV/Txn", WritingListRequest(contest.prefix));
  ListBesidePausedCalls(contest, "KV/RangeStream", ListRequest(contest.prefix, false));

  LoadClient client = contest.connect(false);
  pb::DeleteRangeRequest removal;
  pb::DeleteRangeResponse removed;
  client.Call("KV/DeleteRange", *SetPrefix(contest.prefix, &removal), &removed);
  pb::WatchRequest watch = PrefixWatchRequest(contest.prefix, /*with_previous=*/true);
  watch.mutable_create_request()->set_start_revision(removed.header().revision());
  const ContestCalls paused =
      OpenPausedCalls(contest, "Watch/Watch", watch, 2 * kPausedContestants);
  const auto stream = client.Open("Watch/Watch", watch);
  for (pb::WatchResponse response; response.events().empty() && !response.canceled();) {
    client.Read(*stream, &response);
  }
}

void CompeteForLastMemory(const Contest& contest, std::int64_t free_bytes) {
  const std::int64_t value_bytes = contest.settings.saturated_value_bytes;
  pb::RangeRequest get = ListRequest(contest.prefix, /*is_descending=*/false);
  get.set_limit(1);
  ContestCalls crowd;
  while (std::ssize(crowd) * value_bytes < free_bytes * 3 / 4) {
    crowd.push_back(contest.connect(true).Open("KV/Range", get));
  }
  LoadClient client = contest.connect(false);
  client.process().Sleep(ElectionTimeouts(contest, 1));
  pb::RangeRequest list = ListRequest(contest.prefix, /*is_descending=*/true);
  list.set_limit(free_bytes * 2 / 3 / value_bytes);
  client.Retry("KV/Range", list, ElectionTimeouts(contest, std::int64_t{3} * kPausedContestants));
}

void DeleteBesidePausedWatchers(const Contest& contest) {
  ContestCalls paused = OpenPausedCalls(contest, "Watch/Watch",
                                        PrefixWatchRequest(contest.prefix, /*with_previous=*/true),
                                        3 * kPausedContestants);
  LoadClient client = contest.connect(false);
  pb::PutRequest put;
  put.set_key(contest.prefix);
  put.mutable_value()->assign(static_cast<std::size_t>(contest.settings.saturated_value_bytes),
                              'x');
  client.Call("KV/Put", put);
  pb::DeleteRangeRequest removal;
  client.Call("KV/DeleteRange", *SetPrefix(contest.prefix, &removal));
  while (!paused.empty()) {
    paused.pop_back();
    const Instant began = client.process().Now();
    CompactAllHistory(client);
    if (const Duration wait = client.process().Now() - began; wait > ElectionTimeouts(contest, 2)) {
      throw Violation(
          "fairness",
          absl::StrCat("a put and a compaction took ", wait.ns / 1'000'000, " ms beside ",
                       paused.size(), " paused watchers, more than two election timeouts"));
    }
  }
}

}  // namespace lockstep::sim
