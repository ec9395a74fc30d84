#include "server/tools/bench/load.h"

#include <sys/epoll.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cmath>
#include <cstring>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "net/client/session.h"
#include "server/shell/os/interrupt.h"
#include "server/shell/rpc/client_connection.h"
#include "server/tools/bench/revisions.h"
#include "server/tools/bench/usage.h"
#include "server/tools/bench/watches.h"
#include "server/tools/bench/workload.h"
#include "storage/status.h"

namespace lockstep::server::bench {
namespace {

constexpr Duration kTickInterval = Milliseconds(100);
// Limits the distinct error texts, which may contain a different detail each time.
constexpr std::size_t kReasonsMax = 20;
// etcd removes 1,000 revisions at a time, and pauses in between.
constexpr Duration kPhysicalCompactionTimeout = Seconds(600);

struct Channel;

// Carries one request at a time. There is one slot per unit of concurrency.
struct Slot : rpc::ClientCall {
  Slot(std::uint64_t index, Channel* to, Client owner)
      : number(index), channel(to), client(owner) {}

  const std::uint64_t number;
  Channel* const channel;
  Client client;
  Request request;
  Instant due;  // when the request was due
  Instant sent;
  bool in_flight = false;
  std::uint64_t pending_events = 0;  // kWatch: events of this put not yet received
};

// The prefix of a value that kWatch puts. It matches an event to its request.
struct PutStamp {
  std::uint64_t slot = 0;
  std::int64_t due = 0;  // Instant::ns
};

struct Channel {
  Address address;
  std::unique_ptr<rpc::ClientConnection> connection;
  std::unique_ptr<net::ClientSession> session;
  std::deque<Slot*> held_back;  // writes that wait for the session's capacity
  bool polls_writable = false;
};

class Load {
 public:
  Load(Api& api, const LoadOptions& options, const std::vector<ServerProcess>& servers)
      : api_(api),
        options_(options),
        workload_(options.space, options.mix, options.seed, options.leases),
        meter_(servers),
        epoll_(epoll_create1(EPOLL_CLOEXEC)),
        timer_(timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK | TFD_CLOEXEC)) {}

  ~Load() {
    for (const std::unique_ptr<Channel>& channel : channels_) {
      if (channel->session != nullptr) {
        api_.CloseSession(channel->address, channel->session->id(), Seconds(1));
      }
    }
    close(timer_);
    close(epoll_);
  }
  Load(const Load&) = delete;
  Load& operator=(const Load&) = delete;

  absl::Status Connect(const std::vector<Address>& addresses);
  absl::StatusOr<LoadResult> Run();

 private:
  absl::Status Watch(const std::vector<Address>& addresses);
  bool open_loop() const { return options_.rate > 0; }
  bool done_sending() const {
    return stopped_ || (options_.requests != 0 && begun_ == options_.requests);
  }
  // Whether the duration has passed. It is extended until the first response, and that of a physical compaction.
  bool time_is_up() const {
    return now_ >= until_ &&
           (result_.operations > 0 || !result_.errors.empty() || in_flight_ == 0) &&
           !(compaction_->in_flight && compaction_->request.physical);
  }

  // Returns the revision of the last kTxn; 0 if none has succeeded.
  std::uint64_t LastUpdate() const {
    const std::uint64_t last = std::ranges::max(revisions_);
    return last > listed_revision_ ? last : 0;
  }

  void BeginNext(Slot* slot, Instant due);
  void Send(Slot* slot);
  void SendDue();
  void CompactIfDue();
  void CancelIfTimedOut(Slot* slot);
  void OnCallDone(Slot* slot);
  void OnEvent(const WatchEvent& event);
  // Reuses `slot` after its request has completed.
  void Recycle(Slot* slot);
  void CountError(const std::string& reason);

  absl::Status StartMeasuring();
  absl::Status Stop();
  absl::Status Tick();
  absl::Status FlushAll();
  absl::Status Flush(Channel* channel);
  absl::Status WaitAndReceive();

  Api& api_;
  const LoadOptions options_;
  Workload workload_;
  UsageMeter meter_;
  const int epoll_;
  const int timer_;
  std::vector<std::unique_ptr<Channel>> channels_;
  std::deque<Slot> slots_;
  std::optional<Slot> compaction_;
  std::vector<Slot*> idle_;  // open loop: slots without a request
  std::unique_ptr<Watches> watches_;
  std::vector<std::uint64_t> revisions_;  // kTxn: the last seen mod revision of each key
  std::uint64_t listed_revision_ = 0;     // the highest of them at the start

  LoadResult result_;
  Instant now_;  // when the current input arrived
  Instant from_;
  Instant until_;
  Instant next_due_;
  Instant next_tick_;
  Instant next_compaction_;
  std::uint64_t begun_ = 0;
  std::uint64_t in_flight_ = 0;  // requests that await a response or events
  bool measuring_ = false;
  bool stopped_ = false;
};

absl::Status Load::Connect(const std::vector<Address>& addresses) {
  if (options_.mix.Has(Operation::kTxn)) {
    LOCKSTEP_ASSIGN_OR_RETURN(
        revisions_, ListRevisions(addresses.front(), options_.space, options_.timeout, api_.tls()));
    const auto newest = std::ranges::max_element(revisions_);
    listed_revision_ = *newest;
    if (options_.space.distribution == Distribution::kRoundRobin) {
      // Otherwise short measurements would repeat the same keys, whose values are cached.
      workload_.ResumeAfter(static_cast<std::uint64_t>(newest - revisions_.begin()));
    }
  }
  Request compaction{.operation = Operation::kCompact, .physical = options_.compacts_history};
  if (options_.compacts_history) {
    LOCKSTEP_ASSIGN_OR_RETURN(compaction.revision,
                              CurrentRevision(addresses.front(), options_.timeout, api_.tls()));
  }
  for (int i = 0; i < options_.connections; ++i) {
    auto channel = std::make_unique<Channel>();
    channel->address = addresses[static_cast<std::size_t>(i) % addresses.size()];
    LOCKSTEP_ASSIGN_OR_RETURN(
        channel->connection, rpc::ClientConnection::Open(channel->address, options_.timeout,
                                                         api_.tls(), [this](rpc::ClientCall& call) {
                                                           OnCallDone(static_cast<Slot*>(&call));
                                                         }));
    if (options_.sessions && options_.mix.Writes()) {
      LOCKSTEP_ASSIGN_OR_RETURN(const SessionId id,
                                api_.OpenSession(channel->address, options_.timeout));
      channel->session = std::make_unique<net::ClientSession>(id);
    }
    epoll_event event{.events = EPOLLIN, .data = {.ptr = channel.get()}};
    epoll_ctl(epoll_, EPOLL_CTL_ADD, channel->connection->fd(), &event);
    channels_.push_back(std::move(channel));
  }
  compaction_.emplace(0, channels_.front().get(), Client(0, &workload_, &revisions_));
  compaction_->request = std::move(compaction);
  epoll_event event{.events = EPOLLIN, .data = {.ptr = nullptr}};
  epoll_ctl(epoll_, EPOLL_CTL_ADD, timer_, &event);
  return options_.mix.watchers > 0 ? Watch(addresses) : absl::OkStatus();
}

// Watches all keys, over as many streams as there are connections for requests.
absl::Status Load::Watch(const std::vector<Address>& addresses) {
  const KeySpace& space = options_.space;
  const std::vector<WatchedKeys> all(
      options_.mix.watchers, {space.Key(0), space.Key(space.keys), options_.mix.has_api_servers()});
  LOCKSTEP_ASSIGN_OR_RETURN(
      watches_,
      Watches::Open(addresses, api_.tls(), all, static_cast<std::size_t>(options_.connections),
                    options_.timeout, [this](const WatchEvent& put) { OnEvent(put); }));
  epoll_event event{.events = EPOLLIN, .data = {.ptr = watches_.get()}};
  epoll_ctl(epoll_, EPOLL_CTL_ADD, watches_->fd(), &event);
  return absl::OkStatus();
}

void Load::BeginNext(Slot* slot, Instant due) {
  slot->due = due;
  const std::uint64_t keys =
      options_.requests == 0 ? 1 : std::min(options_.keys_per_put, options_.requests - begun_);
  begun_ += keys;
  slot->client.Next(keys, &slot->request);
  if (slot->request.operation == Operation::kWatch) {
    const PutStamp stamp{slot->number, due.ns};
    std::memcpy(slot->request.value.data(), &stamp, sizeof(stamp));
    slot->pending_events = options_.mix.watchers;
  }
  Send(slot);
}

void Load::Send(Slot* slot) {
  Channel& channel = *slot->channel;
  if (channel.session != nullptr && !IsRead(slot->request.operation)) {
    const std::optional<std::uint64_t> sequence = channel.session->Begin();
    if (!sequence) {
      channel.held_back.push_back(slot);
      return;
    }
    slot->request.session = {channel.session->id().value, *sequence,
                             channel.session->Acknowledged()};
  }
  const std::string_view path = api_.Encode(slot->request, slot);
  slot->sent = now_;
  slot->in_flight = true;
  ++in_flight_;
  channel.connection->Begin(path, slot);
}

// Open loop: sends the due requests while slots are idle, and sets the timer for the next one.
void Load::SendDue() {
  const Duration interval{std::max<std::int64_t>(1, std::llround(1e9 / options_.rate))};
  while (!done_sending() && next_due_ <= now_ && !idle_.empty()) {
    Slot* const slot = idle_.back();
    idle_.pop_back();
    BeginNext(slot, next_due_);
    next_due_ = next_due_ + interval;
  }
  itimerspec when{};
  if (!idle_.empty()) {
    when.it_value = {.tv_sec = next_due_.ns / 1'000'000'000,
                     .tv_nsec = next_due_.ns % 1'000'000'000};
  }
  timerfd_settime(timer_, TFD_TIMER_ABSTIME, &when, nullptr);
}

// At most one compaction is in flight. It does not count as an operation.
void Load::CompactIfDue() {
  if (options_.compact_every == Duration() || done_sending() || now_ < next_compaction_ ||
      compaction_->in_flight) {
    return;
  }
  next_compaction_ = now_ + options_.compact_every;
  if (workload_.NextCompaction(&compaction_->request)) {
    Send(&*compaction_);
  }
}

void Load::CountError(const std::string& reason) {
  const bool known = result_.errors.count(reason) > 0 || result_.errors.size() < kReasonsMax;
  ++result_.errors[known ? reason : "other reasons"];
}

void Load::OnEvent(const WatchEvent& event) {
  if (options_.mix.has_api_servers()) {
    result_.events += measuring_ && !stopped_ ? 1 : 0;
    if (event.lacks_previous && options_.mix.preset == Preset::kHeartbeats) {
      CountError("an event lacks the previous value");
    }
    return;
  }
  PutStamp stamp;
  if (event.value.size() < sizeof(stamp)) {
    return;  // another client wrote it
  }
  std::memcpy(&stamp, event.value.data(), sizeof(stamp));
  if (stamp.slot >= slots_.size()) {
    return;
  }
  Slot& slot = slots_[stamp.slot];
  if (slot.pending_events == 0 || slot.due.ns != stamp.due) {
    return;  // the request has failed or timed out
  }
  if (measuring_) {
    result_.latencies[static_cast<std::size_t>(Operation::kWatch)].Add(
        static_cast<std::uint64_t>((now_ - slot.due).ns));
    result_.operations += stopped_ ? 0 : 1;
  }
  if (--slot.pending_events == 0 && !slot.in_flight) {
    Recycle(&slot);
  }
}

void Load::OnCallDone(Slot* slot) {
  slot->in_flight = false;
  if (slot == &*compaction_) {
    --in_flight_;
    if (const std::string error = slot->client.CheckCall(slot->request, *slot, api_);
        !error.empty()) {
      return CountError("compaction: " + error);
    }
    ++result_.compactions;
    return;
  }
  Channel& channel = *slot->channel;
  if (channel.session != nullptr && !IsRead(slot->request.operation)) {
    channel.session->Finish(slot->request.session.sequence);
    for (std::size_t waiting = channel.held_back.size(); waiting > 0 && !stopped_; --waiting) {
      Slot* const next = channel.held_back.front();
      channel.held_back.pop_front();
      Send(next);
    }
  }
  const bool is_watched = slot->request.operation == Operation::kWatch;
  if (const std::string error = slot->client.CheckCall(slot->request, *slot, api_);
      !error.empty()) {
    CountError(error);
    slot->pending_events = 0;
  } else if (measuring_ && !is_watched) {
    result_.latencies[static_cast<std::size_t>(slot->request.operation)].Add(
        static_cast<std::uint64_t>((now_ - slot->due).ns));
    result_.operations += stopped_ ? 0 : 1 + slot->request.extra_puts.size();
  }
  if (slot->pending_events == 0) {
    Recycle(slot);
  }
}

void Load::Recycle(Slot* slot) {
  --in_flight_;
  if (open_loop()) {
    idle_.push_back(slot);
  } else if (!done_sending()) {
    BeginNext(slot, now_);
  }
}

absl::Status Load::StartMeasuring() {
  measuring_ = true;
  from_ = Now();
  until_ = from_ + options_.duration;
  LOCKSTEP_RETURN_IF_ERROR(meter_.Begin());
  if (!options_.compacts_history) {
    return absl::OkStatus();
  }
  Send(&*compaction_);
  return Flush(compaction_->channel);
}

absl::Status Load::Stop() {
  stopped_ = true;
  result_.seconds = ToSeconds(now_ - from_);
  if (open_loop() && idle_.empty() && next_due_ < until_) {
    result_.unsent = static_cast<std::uint64_t>(ToSeconds(until_ - next_due_) * options_.rate);
  }
  LOCKSTEP_ASSIGN_OR_RETURN(result_.usage, meter_.End());
  return absl::OkStatus();
}

void Load::CancelIfTimedOut(Slot* slot) {
  const Duration timeout = slot->request.physical
                               ? std::max(options_.timeout, kPhysicalCompactionTimeout)
                               : options_.timeout;
  if (slot->in_flight && now_ - slot->sent > timeout) {
    slot->channel->connection->Cancel(slot,
                                      absl::StrCat("no response in ", ToSeconds(timeout), " s"));
    slot->sent = now_;
  }
}

// Handles compactions, timeouts, the progress display and interrupts.
absl::Status Load::Tick() {
  next_tick_ = now_ + kTickInterval;
  CompactIfDue();
  CancelIfTimedOut(&*compaction_);
  for (Slot& slot : slots_) {
    CancelIfTimedOut(&slot);
    if (!slot.in_flight && slot.pending_events > 0 && now_ - slot.sent > options_.timeout) {
      slot.pending_events = 0;
      CountError(absl::StrCat("not all watches received a put's event in ",
                              ToSeconds(options_.timeout), " s"));
      Recycle(&slot);
    }
  }
  if (options_.progress) {
    const double fraction =
        options_.requests != 0
            ? static_cast<double>(begun_) / static_cast<double>(options_.requests)
            : 1 - ToSeconds(until_ - now_) / ToSeconds(options_.warmup + options_.duration);
    options_.progress(std::clamp(static_cast<int>(fraction * 100), 0, 100));
  }
  return CheckInterrupted();
}

absl::Status Load::FlushAll() {
  for (const std::unique_ptr<Channel>& channel : channels_) {
    LOCKSTEP_RETURN_IF_ERROR(Flush(channel.get()));
  }
  return absl::OkStatus();
}

absl::Status Load::Flush(Channel* channel) {
  rpc::ClientConnection& connection = *channel->connection;
  const absl::Status status = connection.Flush();
  if (connection.blocked() != channel->polls_writable) {
    channel->polls_writable = connection.blocked();
    const std::uint32_t events = channel->polls_writable ? EPOLLIN | EPOLLOUT : EPOLLIN;
    epoll_event event{.events = events, .data = {.ptr = channel}};
    epoll_ctl(epoll_, EPOLL_CTL_MOD, connection.fd(), &event);
  }
  return status;
}

absl::Status Load::WaitAndReceive() {
  std::array<epoll_event, 64> events;
  const std::int64_t wait =
      std::min(next_tick_, stopped_ || until_ < now_ ? next_tick_ : until_).ns - now_.ns;
  const int count = epoll_wait(epoll_, events.data(), static_cast<int>(events.size()),
                               static_cast<int>(std::max<std::int64_t>(0, wait) / 1'000'000) + 1);
  for (int i = 0; i < count; ++i) {
    void* const ready = events[static_cast<std::size_t>(i)].data.ptr;
    now_ = Now();
    if (ready == nullptr) {
      std::uint64_t expirations = 0;
      (void)!read(timer_, &expirations, sizeof(expirations));
      continue;
    }
    if (ready == watches_.get()) {
      // A slot that receives its last event begins a request on another connection.
      LOCKSTEP_RETURN_IF_ERROR(watches_->Receive());
      LOCKSTEP_RETURN_IF_ERROR(FlushAll());
      continue;
    }
    auto* const channel = static_cast<Channel*>(ready);
    LOCKSTEP_RETURN_IF_ERROR(channel->connection->Receive());
    LOCKSTEP_RETURN_IF_ERROR(Flush(channel));
  }
  now_ = Now();
  return absl::OkStatus();
}

absl::StatusOr<LoadResult> Load::Run() {
  now_ = Now();
  from_ = now_ + options_.warmup;
  until_ = from_ + options_.duration;
  if (options_.requests != 0) {
    LOCKSTEP_RETURN_IF_ERROR(StartMeasuring());
    until_ = Instant::Never();
    now_ = Now();
  }
  next_due_ = now_;
  next_compaction_ = now_ + options_.compact_every;
  for (int i = 0; i < options_.concurrency; ++i) {
    const auto number = static_cast<std::uint64_t>(i);
    Slot& slot = slots_.emplace_back(number, channels_[number % channels_.size()].get(),
                                     Client(number, &workload_, &revisions_));
    slot.request.ttl = options_.lease_ttl;
    if (open_loop()) {
      idle_.push_back(&slot);
    } else if (!done_sending()) {
      BeginNext(&slot, now_);
    }
  }
  while (!done_sending() || in_flight_ > 0) {
    if (!measuring_ && now_ >= from_) {
      LOCKSTEP_RETURN_IF_ERROR(StartMeasuring());
    } else if (!stopped_ && time_is_up()) {
      LOCKSTEP_RETURN_IF_ERROR(Stop());
    }
    const bool ticks = now_ >= next_tick_;
    if (ticks) {
      LOCKSTEP_RETURN_IF_ERROR(Tick());
    }
    if (open_loop() && !stopped_) {
      SendDue();
    }
    if (ticks || open_loop()) {
      LOCKSTEP_RETURN_IF_ERROR(FlushAll());
    }
    LOCKSTEP_RETURN_IF_ERROR(WaitAndReceive());
  }
  if (!stopped_) {
    LOCKSTEP_RETURN_IF_ERROR(Stop());
  }
  if (options_.mix.has_api_servers() && watches_ != nullptr) {
    LOCKSTEP_RETURN_IF_ERROR(watches_->WaitForRevision(LastUpdate(), options_.timeout));
    result_.watch_lag_seconds = ToSeconds(Now() - now_);
  }
  return std::move(result_);
}

absl::StatusOr<LoadResult> ConnectAndRun(Api& api, const std::vector<Address>& addresses,
                                         const LoadOptions& options,
                                         const std::vector<ServerProcess>& servers) {
  Load load(api, options, servers);
  LOCKSTEP_RETURN_IF_ERROR(load.Connect(addresses));
  return load.Run();
}

// Returns the options that apply `operation` to `count` leases.
LoadOptions ForLeases(Operation operation, std::uint64_t count, const LoadOptions& load) {
  return {.mix = Mix{{{operation, 100}}},
          .concurrency = 256,
          .connections = load.connections,
          .requests = count,
          .leases = load.leases,
          .lease_ttl = load.lease_ttl,
          .timeout = load.timeout};
}

}  // namespace

Histogram LoadResult::AllLatencies() const {
  Histogram all;
  for (const Histogram& one : latencies) {
    all.Merge(one);
  }
  return all;
}

absl::StatusOr<LoadResult> RunLoad(Api& api, const std::vector<Address>& addresses,
                                   const LoadOptions& options,
                                   const std::vector<ServerProcess>& servers) {
  const bool renews = options.mix.Has(Operation::kKeepAlive);
  if (renews) {
    LOCKSTEP_RETURN_IF_ERROR(GrantLeases(api, addresses, options.leases, options));
  }
  LOCKSTEP_ASSIGN_OR_RETURN(LoadResult result, ConnectAndRun(api, addresses, options, servers));
  if (renews && options.lease_ttl < kDefaultLeaseTtl) {
    // A lease that has expired cannot be revoked, which is no error here.
    LOCKSTEP_RETURN_IF_ERROR(
        ConnectAndRun(api, addresses, ForLeases(Operation::kRevoke, options.leases, options), {})
            .status());
  }
  return result;
}

absl::Status GrantLeases(Api& api, const std::vector<Address>& addresses, std::uint64_t count,
                         const LoadOptions& options) {
  LOCKSTEP_ASSIGN_OR_RETURN(
      const LoadResult granted,
      ConnectAndRun(api, addresses, ForLeases(Operation::kGrant, count, options), {}));
  return granted.errors.empty()
             ? absl::OkStatus()
             : absl::UnavailableError("a lease was not granted: " + granted.errors.begin()->first);
}

}  // namespace lockstep::server::bench
