#include "sim/load/load.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "net/proto/etcd/rpc.pb.h"
#include "sim/base/violation.h"
#include "sim/load/administration.h"
#include "sim/load/contests.h"
#include "sim/load/exhaustion.h"
#include "sim/machine/rpc_port.h"

namespace lockstep::sim {
namespace {

namespace pb = etcdserverpb;

constexpr char kLoadPrefix[] = "~load/";
constexpr char kBulkPrefix[] = "~bulk/";
constexpr std::size_t kBulkValueBytes = 64 << 10;

}  // namespace

Load::Load(const Settings& settings, Scheduler& scheduler, RpcNetwork& network,
           std::vector<std::string> members, const Random& random)
    : settings_(settings),
      network_(network),
      members_(std::move(members)),
      random_(random.Child(0)),
      process_(scheduler, nullptr, random.Child(1)),
      puts_(static_cast<std::size_t>(settings.writers)),
      lists_(static_cast<std::size_t>(settings.listers)) {
  while (std::ssize(residents_) < settings.visitors) {
    residents_.push_back({Connect(MemberFor(residents_.size()))});
  }
}

LoadClient Load::Connect(const std::string& member, bool is_paused) {
  const Duration timeout = Microseconds(settings_.saturated_round_us +
                                        (has_fault_ ? 8 : 30) * settings_.election_timeout_us);
  return {network_, process_, member, static_cast<std::uint64_t>(++last_number_),
          timeout,  is_paused};
}

void Load::Start(std::function<void()> task) {
  process_.Start([this, task = std::move(task)] {
    try {
      task();
    } catch (const Violation& violation) {
      if (!has_fault_ || violation.property() != "progress") {
        throw;
      }
    }
  });
}

void Load::StartScript(const std::string& member, std::function<void(LoadClient&)> script) {
  Start([script = std::move(script), client = Connect(member)]() mutable { script(client); });
}

void Load::Repeat(std::function<void()> step) {
  is_stopped_ = false;
  Start([this, step = std::move(step)] {
    while (!is_stopped_) {
      step();
    }
  });
}

void Load::Stop() {
  is_stopped_ = true;
  unread_.clear();
}

// The values are random, so that compression does not change what the links and disks must carry.
void Load::Put(LoadClient& client, std::int64_t key) {
  pb::PutRequest request;
  request.set_key(absl::StrCat(kLoadPrefix, key % settings_.saturated_keys));
  request.set_value(RandomValue(random_, settings_));
  client.Call("KV/Put", request);
}

void Load::StartFilling() {
  for (std::int64_t i = 0; i < kCallsPerWriter; ++i) {
    Start([this, client = Connect(members_.front())]() mutable {
      while (next_key_ < settings_.saturated_keys) {
        PutNext(client);
      }
    });
  }
}

void Load::ResetCounts() {
  puts_.assign(puts_.size(), 0);
  lists_.assign(lists_.size(), 0);
}

void Load::StartRound() {
  StartPausedClients();
  StartWriters();
  StartListers();
  StartGets();
  StartRenewals();
  StartWatcher();
  StartExpiry();
  StartVisitors();
  StartDisturbance();
}

// Each member has guests of every kind, which arrive before or during the fault.
void Load::StartBeforeFault() {
  has_fault_ = true;
  StartPausedClients();
  for (const std::string& member : members_) {
    StartSteadyWrites(member, Microseconds(settings_.election_timeout_us / 4));
    for (std::size_t kind = 0; kind < kVisitKinds; ++kind) {
      StartScript(member, [this, kind](LoadClient& client) {
        process_.Sleep(Microseconds(random_.Between(0, settings_.saturated_round_us / 3)));
        Visitor guest{client};
        Visit(guest, kind, ++last_number_, /*orderly=*/random_.Chance(1, 2));
      });
    }
  }
}

// The residents open again the streams that the fault has ended.
void Load::EndFault() {
  has_fault_ = false;
  Start([this] {
    for (Visitor& resident : residents_) {
      for (auto* const stream : {&resident.watches, &resident.keep_alives, &resident.observer}) {
        while (*stream != nullptr && (*stream)->Read(process_.Now())) {
        }
        if (*stream != nullptr && (*stream)->status()) {
          stream->reset();
        }
      }
    }
  });
}

void Load::StartContests() {
  Start([this, member = MemberFor(random_.Below(members_.size()))] {
    const Contest contest{settings_, kLoadPrefix, std::bind_front(&Load::Connect, this, member)};
    (settings_.contests == 1 ? CompeteWithGreedyClients : CompeteWithPausedClients)(contest);
  });
}

void Load::StartWriteContests(const std::string& leader, const std::string& follower,
                              std::uint64_t large_bytes) {
  Start([=, this] {
    const auto at = [this](const std::string& member) {
      return Contest{settings_, kLoadPrefix, std::bind_front(&Load::Connect, this, member)};
    };
    CompeteWithSmallPuts(at(leader), large_bytes);
    if (follower.empty()) {
      return;
    }
    CompeteWithSmallPuts(at(follower), large_bytes);
    if (settings_.work_unit_ns != 0) {
      WriteAtBusyFollower(at(leader), at(follower));
    }
  });
}

void Load::StartWriters() {
  for (std::size_t writer = 0; writer < puts_.size(); ++writer) {
    LoadClient client = Connect(MemberFor(writer));
    for (std::int64_t i = 0; i < kCallsPerWriter * (writer == 0 ? kGreedyFactor : 1); ++i) {
      Repeat([this, writer, client]() mutable {
        PutNext(client);
        puts_[writer] += is_stopped_ ? 0 : 1;
      });
    }
  }
}

// All use one member, where the first has more calls in flight.
void Load::StartListers() {
  for (std::size_t lister = 0; lister < lists_.size(); ++lister) {
    LoadClient client = Connect(members_.back());
    for (int i = 0; i < (lister == 0 ? 4 : 1); ++i) {
      Repeat([this, lister, client]() mutable {
        client.Call("KV/Range", ListRequest(kLoadPrefix, /*is_descending=*/true));
        ++lists_[lister];
        process_.Sleep(Microseconds(settings_.saturated_round_us / 4));
      });
    }
  }
}

void Load::StartGets() {
  for (const std::string& member : members_) {
    Repeat([this, client = Connect(member)]() mutable {
      pb::RangeRequest request;
      request.set_key(absl::StrCat(kLoadPrefix, 0));
      const Instant began = process_.Now();
      client.Call("KV/Range", request);
      slowest_read_ = std::max(slowest_read_, process_.Now() - began);
      process_.Sleep(Microseconds(settings_.election_timeout_us / 4));
    });
  }
}

void Load::CheckLeaseDelay(Instant due) {
  if (const Duration wait = process_.Now() - due;
      wait > Microseconds(4 * settings_.election_timeout_us)) {
    throw Violation("fairness",
                    absl::StrCat("the renewal or expiry of a lease took ", wait.ns / 1'000'000,
                                 " ms, more than four election timeouts"));
  }
}

// These three share their member with the paused clients and the greedy writer.
void Load::StartRenewals() {
  Repeat([this, client = Connect(members_.front())]() mutable {
    pb::LeaseGrantRequest grant;
    grant.set_ttl(kVisitTtlSeconds);
    pb::LeaseGrantResponse lease;
    client.Call("Lease/LeaseGrant", grant, &lease);
    pb::LeaseKeepAliveRequest renewal;
    renewal.set_id(lease.id());
    for (pb::LeaseKeepAliveResponse response; !is_stopped_;) {
      const Instant began = process_.Now();
      client.Read(*client.Open("Lease/LeaseKeepAlive", renewal), &response);
      CheckLeaseDelay(began);
      process_.Sleep(Microseconds(settings_.election_timeout_us));
    }
  });
}

void Load::StartWatcher() {
  Repeat([this, client = Connect(members_.front())]() mutable {
    pb::PutRequest put;
    put.set_key(absl::StrCat(kVisitPrefix, "watched"));
    const auto watch = client.Open("Watch/Watch", PrefixWatchRequest(put.key(), false));
    pb::WatchResponse response;
    client.Read(*watch, &response);
    while (!is_stopped_) {
      client.Call("KV/Put", put);
      const Instant began = process_.Now();
      client.Read(*watch, &response);
      slowest_read_ = std::max(slowest_read_, process_.Now() - began);
      process_.Sleep(Microseconds(settings_.election_timeout_us / 2));
    }
  });
}

// Work that no request waits for must get its turn too: a watch catches up, and a lease expires.
void Load::StartExpiry() {
  StartScript(members_.front(), [this](LoadClient& client) {
    pb::LeaseGrantRequest grant;
    grant.set_ttl(1);
    pb::LeaseGrantResponse lease;
    client.Call("Lease/LeaseGrant", grant, &lease);
    const Instant expiry = process_.Now() + Seconds(lease.ttl());
    pb::PutRequest put;
    put.set_key(absl::StrCat(kVisitPrefix, "expiring"));
    put.set_lease(lease.id());
    pb::PutResponse written;
    if (!client.Try("KV/Put", put, &written).ok()) {
      return;  // it has expired already
    }
    pb::WatchRequest request = PrefixWatchRequest(put.key(), /*with_previous=*/false);
    request.mutable_create_request()->set_start_revision(written.header().revision());
    request.mutable_create_request()->add_filters(pb::WatchCreateRequest::NOPUT);
    const auto watch = client.Open("Watch/Watch", request);
    for (pb::WatchResponse response; response.events().empty() && !response.canceled();) {
      client.Read(*watch, &response);
    }
    CheckLeaseDelay(expiry);
  });
}

void Load::StartMalformedCalls() {
  for (const auto& [path, method] : network_.PortAt(members_.front())->methods()) {
    StartScript(members_.front(), [this, name = path](LoadClient& client) {
      client.transport()->CallUntil(process_.Now() + Milliseconds(100), client.address(), name,
                                    "\xff", {});
    });
  }
}

void Load::StartVisitors() {
  if (!residents_.empty()) {
    StartMalformedCalls();
  }
  for (Visitor& resident : residents_) {
    for (std::size_t kind = 0; kind < kVisitKinds; ++kind) {
      Start([this, &resident, kind] {
        Visit(resident, kind, ++last_number_, /*orderly=*/true);
        Visitor guest{Connect(resident.client.address())};
        Visit(guest, kind, ++last_number_, /*orderly=*/false);
      });
    }
  }
}

// They arrive over the first half of the round, so that they hold different values.
void Load::StartPausedClients() {
  const auto start = [this](std::int64_t clients, const char* method, auto request_for) {
    Start([=, this] {
      for (std::int64_t i = 0; i < clients; ++i) {
        unread_.push_back(
            Connect(members_.front(), /*is_paused=*/true).Open(method, request_for(i % 2 == 0)));
        process_.Sleep(Microseconds(settings_.saturated_round_us / 2 / clients));
      }
    });
  };
  start(settings_.paused_watchers, "Watch/Watch",
        std::bind_front(&PrefixWatchRequest, kLoadPrefix));
  start(settings_.paused_listers, "KV/Range", std::bind_front(&ListRequest, kLoadPrefix));
  start(settings_.paused_writers, "KV/Txn", [](bool) { return WritingListRequest(kLoadPrefix); });
}

// Most paused clients leave, and the history is compacted. No request may then wait for those that stay.
void Load::StartDisturbance() {
  Start([this, client = Connect(members_.front())]() mutable {
    process_.Sleep(Microseconds(settings_.saturated_round_us / 2));
    if (settings_.visitors != 0) {
      return;  // their watches need the history
    }
    for (std::size_t i = 0; i < unread_.size(); ++i) {
      if (i % 8 != 7) {
        unread_[i].reset();
      }
    }
    CompactAllHistory(client);
  });
}

void Load::StartSteadyWrites(const std::string& member, Duration interval) {
  Repeat([this, interval, client = Connect(member)] {
    Start([this, own = client]() mutable {
      const std::int64_t key = next_key_++ % kPutsPerCompaction;
      Put(own, key);
      if (key == 0) {
        CompactAllHistory(own);
      }
    });
    process_.Sleep(interval);
  });
}

void Load::StartLocalReads(const std::string& member) {
  Repeat([this, client = Connect(member)] {
    Start([this, own = client]() mutable {
      pb::RangeRequest request;
      request.set_key(absl::StrCat(kLoadPrefix, random_.Between(0, settings_.saturated_keys - 1)));
      request.set_serializable(true);
      request.set_keys_only(true);
      own.Try("KV/Range", request);
    });
    process_.Sleep(Milliseconds(20));
  });
}

void Load::StartBurst(const std::string& member, std::int64_t count, std::int64_t bytes) {
  StartScript(member, [this, count, bytes](LoadClient& client) {
    for (std::int64_t i = 0; i < count; ++i) {
      pb::PutRequest put;
      put.set_key(absl::StrCat(kLoadPrefix, i));
      put.set_value(RandomValue(random_, {.saturated_value_bytes = bytes}));
      client.Call("KV/Put", put);
    }
  });
}

void Load::StartOverwriting(const std::string& member, std::int64_t count) {
  StartScript(member, [this, count](LoadClient& client) {
    for (std::int64_t i = 0; i < count; ++i) {
      PutNext(client);
    }
  });
}

// A request whose effect does not fit the memory may be refused.
void Load::StartBulkRequests() {
  Start([this, client = Connect(members_.front())]() mutable {
    constexpr std::int64_t kOperationsPerBranch = 50;
    pb::TxnRequest copy;
    pb::TxnRequest* nested = nullptr;
    for (std::int64_t i = 0; i < settings_.bulk_keys; ++i) {
      pb::PutRequest put;
      put.set_key(absl::StrCat(kBulkPrefix, i));
      nested = i % kOperationsPerBranch == 0 ? copy.add_success()->mutable_request_txn() : nested;
      (*nested->add_success()->mutable_request_put() = put).set_ignore_value(true);
      put.mutable_value()->assign(kBulkValueBytes, 'x');
      client.Call("KV/Put", put);
      pb::RangeRequest get;
      get.set_key(put.key());
      client.Call("KV/Range", get);
    }
    const auto watch = client.Open("Watch/Watch", PrefixWatchRequest(kBulkPrefix, true));
    client.Try("KV/Txn", copy);
    client.Try("KV/Txn", WritingListRequest(kBulkPrefix));
    client.Try("KV/Range", ListRequest(kBulkPrefix, /*is_descending=*/true));
    pb::DeleteRangeRequest removal;
    SetPrefix(kBulkPrefix, &removal)->set_prev_kv(true);
    client.Try("KV/DeleteRange", removal);
    removal.set_prev_kv(false);
    client.Call("KV/DeleteRange", removal);
    for (pb::WatchResponse response; response.events().empty() && !response.canceled();) {
      client.Read(*watch, &response);
    }
  });
}

void Load::StartExhaustingMemory() {
  Start([this] {
    ExhaustMemory(
        {settings_, kLoadPrefix, std::bind_front(&Load::Connect, this, members_.front())});
  });
}

void Load::StartProbesDuringBursts(const std::string& leader) {
  Start([this, leader] {
    ProbeDuringBursts({settings_, kLoadPrefix, std::bind_front(&Load::Connect, this, leader)});
  });
}

void Load::StartExhaustingDisk() {
  Start([this, client = Connect(members_.front())]() mutable {
    ExhaustDisk(client, settings_, random_);
  });
}

void Load::StartCleanup() {
  Start([client = Connect(members_.front())]() mutable {
    pb::DeleteRangeRequest removal;
    client.Call("KV/DeleteRange", *SetPrefix(kVisitPrefix, &removal));
    DeleteUsersOfVisits(client);
    CompactAllHistory(client);
  });
}

void Load::StartDeletingAll() {
  Start([this] {
    // Only some keys are watched, because loading all values would fill the caches just before memory is measured.
    DeleteBesidePausedWatchers({settings_, absl::StrCat(kLoadPrefix, 4),
                                std::bind_front(&Load::Connect, this, members_.front())});
    LoadClient client = Connect(members_.front());
    pb::DeleteRangeRequest removal;
    client.Call("KV/DeleteRange", *SetPrefix("~", &removal));
    CompactAllHistory(client);
  });
}

}  // namespace lockstep::sim
