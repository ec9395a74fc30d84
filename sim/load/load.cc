#include "sim/load/load.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "net/proto/etcd/rpc.pb.h"
#include "sim/load/exhaustion.h"

namespace lockstep::sim {
namespace {

namespace pb = etcdserverpb;

constexpr char kLoadPrefix[] = "~load/";
constexpr char kBulkPrefix[] = "~bulk/";
constexpr std::size_t kBulkValueBytes = 64 << 10;

// A descending list cannot be streamed.
pb::RangeRequest ListRequest(const char* prefix, bool is_descending) {
  pb::RangeRequest request;
  SetPrefix(prefix, &request)
      ->set_sort_order(is_descending ? pb::RangeRequest::DESCEND : pb::RangeRequest::NONE);
  return request;
}

pb::TxnRequest WritingListRequest(const char* prefix) {
  pb::TxnRequest request;
  request.add_success()->mutable_request_put()->set_key(kVisitPrefix);
  *request.add_success()->mutable_request_range() = ListRequest(prefix, false);
  return request;
}

pb::WatchRequest PrefixWatchRequest(const char* prefix, bool with_previous) {
  pb::WatchRequest request;
  SetPrefix(prefix, request.mutable_create_request())->set_prev_kv(with_previous);
  return request;
}

void CompactAllHistory(LoadClient& client) {
  pb::PutRequest put;  // a compaction keeps the deletes of its own revision
  put.set_key(kVisitPrefix);
  pb::PutResponse response;
  client.Call("KV/Put", put, &response);
  pb::CompactionRequest compaction;
  compaction.set_revision(response.header().revision());
  client.Try("KV/Compact", compaction);  // the leader may have been quicker
}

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
  const Duration timeout =
      Microseconds(settings_.saturated_round_us + 30 * settings_.election_timeout_us);
  return {network_, process_, member, static_cast<std::uint64_t>(++last_number_),
          timeout,  is_paused};
}

void Load::Repeat(std::function<void()> step) {
  is_stopped_ = false;
  process_.Start([this, step = std::move(step)] {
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
void Load::PutNext(LoadClient& client) {
  pb::PutRequest request;
  request.set_key(absl::StrCat(kLoadPrefix, next_key_++ % settings_.saturated_keys));
  std::string value(static_cast<std::size_t>(settings_.saturated_value_bytes), '\0');
  std::uint64_t bits = 0;
  for (char& byte : value) {
    bits = bits < 256 ? random_.Next() : bits >> 8;
    byte = static_cast<char>(bits);
  }
  request.set_value(std::move(value));
  client.Call("KV/Put", request);
}

void Load::StartFilling() {
  for (std::int64_t i = 0; i < kCallsPerWriter; ++i) {
    process_.Start([this, client = Connect(members_.front())]() mutable {
      while (next_key_ < settings_.saturated_keys) {
        PutNext(client);
      }
    });
  }
}

void Load::StartRound() {
  StartPausedClients();
  StartWriters();
  StartListers();
  StartGets();
  StartWatcher();
  StartVisitors();
  StartDisturbance();
}

void Load::StartWriters() {
  for (std::size_t writer = 0; writer < puts_.size(); ++writer) {
    LoadClient client = Connect(MemberFor(writer));
    for (std::int64_t i = 0; i < kCallsPerWriter * (writer == 0 ? 8 : 1); ++i) {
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

// It shares its member with the paused clients.
void Load::StartWatcher() {
  Repeat([this, client = Connect(members_.front())]() mutable {
    pb::PutRequest put;
    put.set_key(absl::StrCat(kVisitPrefix, "watched"));
    const auto watch = client.Open("Watch/Watch", PrefixWatchRequest(put.key().c_str(), false));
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

void Load::StartVisitors() {
  for (Visitor& resident : residents_) {
    for (std::size_t kind = 0; kind < kVisitKinds; ++kind) {
      process_.Start([this, &resident, kind] {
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
    process_.Start([=, this] {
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
  process_.Start([this, client = Connect(members_.front())]() mutable {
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
    process_.Start([this, own = client]() mutable { PutNext(own); });
    process_.Sleep(interval);
  });
}

// A request whose effect does not fit the memory may be refused.
void Load::StartBulkRequests() {
  process_.Start([this, client = Connect(members_.front())]() mutable {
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
  process_.Start(
      [this, client = Connect(members_.front())]() mutable { ExhaustMemory(client, settings_); });
}

void Load::StartCleanup() {
  process_.Start([client = Connect(members_.front())]() mutable {
    pb::DeleteRangeRequest removal;
    client.Call("KV/DeleteRange", *SetPrefix(kVisitPrefix, &removal));
    CompactAllHistory(client);
  });
}

}  // namespace lockstep::sim
