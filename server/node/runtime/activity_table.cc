#include "server/node/runtime/activity_table.h"

#include <algorithm>
#include <cstring>
#include <map>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_replace.h"
#include "core/kv/mvcc/history.h"
#include "net/proto/inspect.pb.h"
#include "server/node/inspect/activity.h"
#include "server/node/inspect/usage.h"

namespace lockstep::server {

struct ActivityTable::Row {
  std::string_view key() const { return id; }
  std::size_t kind() const { return static_cast<unsigned char>(id.front()); }

  std::string id;  // the kind, the host, a space, the user, a zero byte, and the key or prefix
  std::size_t key_offset = 0;
  std::shared_ptr<const std::string> peer = {};  // of the latest request
  v1::Activity counts = {};
};

namespace {

// Returns the longest prefix of `key` that has at most `levels` components. A leading separator does not end one.
std::string_view LeadingComponents(std::string_view key, std::size_t levels) {
  static_assert(kDefaultSeparators.size() == 2);
  std::size_t length = 0;
  for (std::size_t i = 1; i < key.size() && levels > 0; ++i) {
    if (key[i] == kDefaultSeparators[0] || key[i] == kDefaultSeparators[1]) {
      length = i + 1;
      --levels;
    }
  }
  return key.substr(0, length);
}

// A cheap 13-bit hash of the last bytes, where keys usually differ.
std::size_t FilterBitOf(std::string_view id) {
  std::uint64_t tail = 0;
  if (id.size() >= sizeof(tail)) {
    std::memcpy(&tail, id.data() + id.size() - sizeof(tail), sizeof(tail));
  }
  return (tail ^ tail >> 32) * 0x9e3779b97f4a7c15 >> (64 - 13);
}

void AddRequest(const RequestRecord& request, bool is_slow, v1::Activity& counts) {
  counts.set_requests(counts.requests() + 1);
  counts.set_received_bytes(counts.received_bytes() + request.received_bytes);
  counts.set_sent_bytes(counts.sent_bytes() + request.sent_bytes);
  counts.set_duration_ns(counts.duration_ns() + request.duration().ns);
  counts.set_slow_requests(counts.slow_requests() + (is_slow ? 1 : 0));
  counts.set_errors(counts.errors() + (request.has_failed ? 1 : 0));
  counts.set_failed_logins(counts.failed_logins() + (request.is_failed_login ? 1 : 0));
}

// The rows of one kind, host and user.
class ClientRows {
 public:
  void Add(const v1::Activity& row) {
    AddActivity(row, &total_);
    Insert(row);
  }

  // A prefix sorts before its extensions, so it is complete when it is reached.
  void MoveTo(v1::ActivityResponse* response) {
    while (!rows_.empty()) {
      v1::Activity row = std::move(rows_.extract(std::prev(rows_.end())).mapped());
      if (row.prefix().empty() || IsSignificant(row)) {
        *response->add_rows() = std::move(row);
      } else {
        row.mutable_prefix()->pop_back();
        row.mutable_prefix()->resize(LeadingComponents(row.prefix(), kLabelBytesMax).size());
        Insert(row);
      }
    }
  }

 private:
  void Insert(const v1::Activity& row) {
    if (const auto [found, is_new] = rows_.emplace(row.prefix(), row); !is_new) {
      AddActivity(row, &found->second);
    }
  }
  bool IsSignificant(const v1::Activity& row) const {
    constexpr std::uint64_t kShare = 20;
    return kShare * LoadOf(row) >= LoadOf(total_) || kShare * row.requests() > total_.requests() ||
           kShare * row.watches() > total_.watches();
  }

  v1::Activity total_;
  std::map<std::string, v1::Activity> rows_;  // by prefix
};

}  // namespace

std::string ReadablePeer(std::string_view peer) {
  return absl::StrReplaceAll(std::string(peer), {{"ipv4:", ""}, {"ipv6:%5B", "["}, {"%5D", "]"}});
}

void SetActivityClient(std::string_view peer, std::string_view user, v1::Activity& row) {
  const std::string address = ReadablePeer(peer);
  const std::size_t colon = address.rfind(':');
  std::uint32_t port = 0;
  row.set_host(address.substr(0, colon));
  row.set_port(absl::SimpleAtoi(address.substr(colon + 1), &port) ? port : 0);
  row.set_user(std::string(user));
}

std::uint64_t ActivityTable::Hash::operator()(std::string_view key) const {
  return kv::History::HashOf(key);
}

ActivityTable::ActivityTable(net::Environment& environment)
    : monitor_(environment.NewMonitor()), began_(environment.Now()), previous_began_(began_) {}

ActivityTable::~ActivityTable() = default;

void ActivityTable::AdvanceWindow(Instant now) {
  if (now < began_ + kWindow) {
    return;
  }
  const bool is_recent = now < began_ + kWindow * 2;
  began_ = is_recent ? began_ + kWindow : now;
  previous_began_ = began_ + kWindow * -1;
  previous_failed_logins_ = is_recent ? failed_logins_ : 0;
  failed_logins_ = 0;
  previous_.clear();
  filter_.reset();
  last_ = nullptr;
  for (auto row = rows_.begin(); row != rows_.end();) {
    if (is_recent) {
      previous_.emplace_back(*row).counts.clear_watches();
    }
    if (const std::uint64_t watches = row->counts.watches(); watches > 0) {
      row->counts.Clear();
      row->counts.set_watches(watches);
      filter_.set(FilterBitOf(row->id));
      ++row;
    } else {
      --sizes_[row->kind()];
      index_.Erase(&*row);
      row = rows_.erase(row);
    }
  }
}

ActivityTable::Row* ActivityTable::FindOrAdd(std::size_t key_offset, std::size_t rows_max) {
  if (last_ != nullptr && last_->id == id_) {
    return last_;
  }
  const std::size_t bit = FilterBitOf(id_);
  if (Row* const* const found = filter_[bit] ? index_.Find(id_) : nullptr) {
    return last_ = *found;
  }
  std::size_t& size = sizes_[static_cast<unsigned char>(id_.front())];
  if (size >= rows_max) {
    return nullptr;
  }
  ++size;
  filter_.set(bit);
  rows_.push_back({id_, key_offset});
  index_.Insert(&rows_.back());
  return &rows_.back();
}

ActivityTable::Row& ActivityTable::RowFor(const RequestRecord& request) {
  id_.assign(1, static_cast<char>(request.kind));
  id_.append(*request.peer, 0, request.peer->rfind(':')).push_back(' ');
  id_.append(request.user).push_back('\0');
  const std::size_t key_offset = id_.size();
  id_.append(request.key);
  Row* row = FindOrAdd(key_offset, kRowsMax / 4);
  constexpr std::size_t kRowsByLevels[] = {kRowsMax, kRowsMax * 6 / 8, kRowsMax * 5 / 8,
                                           kRowsMax / 2};
  for (std::size_t levels = std::size(kRowsByLevels); row == nullptr && levels-- > 0;) {
    id_.resize(key_offset + LeadingComponents(request.key, levels).size());
    row = FindOrAdd(key_offset, kRowsByLevels[levels]);
  }
  if (row == nullptr) {
    id_.resize(1);
    return *FindOrAdd(1, kRowsMax + 1);
  }
  row->peer = request.peer;
  return *row;
}

void ActivityTable::Count(const RequestRecord& request, bool is_slow, Instant now) {
  const net::MonitorLock lock(*monitor_);
  AdvanceWindow(now);
  AddRequest(request, is_slow, RowFor(request).counts);
  failed_logins_ += request.is_failed_login ? 1 : 0;
  if (is_slow) {
    constexpr std::size_t kSlowRequestsKept = 16;
    slow_.push_front(request);
    slow_.resize(std::min(slow_.size(), kSlowRequestsKept));
  }
}

ActivityTable::Row* ActivityTable::OpenWatch(const RequestRecord& request, Instant now) {
  const net::MonitorLock lock(*monitor_);
  AdvanceWindow(now);
  Row& row = RowFor(request);
  AddRequest(request, /*is_slow=*/false, row.counts);
  row.counts.set_watches(row.counts.watches() + 1);
  return &row;
}

void ActivityTable::CountEvents(Row* watch, std::uint64_t bytes, Instant now) {
  const net::MonitorLock lock(*monitor_);
  AdvanceWindow(now);
  watch->counts.set_sent_bytes(watch->counts.sent_bytes() + bytes);
}

void ActivityTable::CloseWatch(Row* watch) {
  const net::MonitorLock lock(*monitor_);
  watch->counts.set_watches(watch->counts.watches() - 1);
}

std::uint64_t ActivityTable::watches() const {
  const net::MonitorLock lock(*monitor_);
  std::uint64_t sum = 0;
  for (const Row& row : rows_) {
    sum += row.counts.watches();
  }
  return sum;
}

std::uint64_t ActivityTable::FailedLogins(Instant now) {
  const net::MonitorLock lock(*monitor_);
  AdvanceWindow(now);
  return previous_failed_logins_ + failed_logins_;
}

void ActivityTable::Describe(Instant now, v1::ActivityResponse* response) {
  std::vector<Row> rows;
  std::deque<RequestRecord> slow;
  {
    const net::MonitorLock lock(*monitor_);
    AdvanceWindow(now);
    response->set_window_ns(std::max<std::int64_t>((now - previous_began_).ns, 1));
    rows.assign(rows_.begin(), rows_.end());  // first, since they have the latest ports
    rows.insert(rows.end(), previous_.begin(), previous_.end());
    slow = slow_;
  }
  std::map<std::string_view, ClientRows> clients;
  for (Row& row : rows) {
    if (LoadOf(row.counts) == 0) {
      continue;
    }
    const std::string_view client = row.key().substr(0, row.key_offset);
    if (row.peer != nullptr) {
      const std::size_t user = client.find(' ') + 1;
      SetActivityClient(*row.peer, client.substr(user, client.size() - user - 1), row.counts);
    }
    row.counts.set_operation(kRequestKindNames[row.kind()]);
    row.counts.set_prefix(row.id.substr(row.key_offset));
    clients[client].Add(row.counts);
  }
  for (auto& [id, client] : clients) {
    client.MoveTo(response);
  }
  std::stable_sort(
      response->mutable_rows()->pointer_begin(), response->mutable_rows()->pointer_end(),
      [](const v1::Activity* a, const v1::Activity* b) { return LoadOf(*a) > LoadOf(*b); });
  for (const RequestRecord& request : slow) {
    v1::SlowRequest& added = *response->add_slow_requests();
    v1::Activity& row = *added.mutable_request();
    SetActivityClient(*request.peer, request.user, row);
    row.set_operation(kRequestKindNames[static_cast<std::size_t>(request.kind)]);
    row.set_prefix(request.key);
    AddRequest(request, /*is_slow=*/true, row);
    added.set_waited_for(request.waited_for == WaitReason::kNone ? "" : Name(request.waited_for));
    added.set_age_ns((now - request.since).ns);
    for (std::size_t i = 0; i < kPhaseNames.size(); ++i) {
      v1::SlowRequest::Phase& phase = *added.add_phases();
      phase.set_name(kPhaseNames[i]);
      phase.set_duration_ns(request.phases[i].ns);
    }
  }
}

}  // namespace lockstep::server
