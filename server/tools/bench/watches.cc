#include "server/tools/bench/watches.h"

#include <sys/epoll.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <optional>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/str_cat.h"
#include "core/kv/format/canonical_reader.h"
#include "net/proto/etcd/kv.pb.h"
#include "net/proto/etcd/rpc.pb.h"
#include "server/node/rpc/method_table.h"
#include "server/shell/os/interrupt.h"
#include "server/tools/bench/usage.h"
#include "storage/status.h"

namespace lockstep::server::bench {
namespace {

namespace pb = etcdserverpb;

// Returns a PUT event and sets `revision` to its own, else returns nullopt. Fully parsing events would cost the client
// more than the server.
std::optional<WatchEvent> ParsePut(std::string_view event, std::uint64_t* revision) {
  kv::CanonicalReader reader(event);
  if (reader.Number(mvccpb::Event::kTypeFieldNumber) != mvccpb::Event::PUT) {
    return std::nullopt;
  }
  kv::CanonicalReader key_value(
      reader.Present(mvccpb::Event::kKvFieldNumber).value_or(std::string_view()));
  (void)key_value.Bytes(mvccpb::KeyValue::kKeyFieldNumber);
  (void)key_value.Number(mvccpb::KeyValue::kCreateRevisionFieldNumber);
  *revision = key_value.Number(mvccpb::KeyValue::kModRevisionFieldNumber);
  const bool is_update = key_value.Number(mvccpb::KeyValue::kVersionFieldNumber) > 1;
  return WatchEvent{
      .value = key_value.Bytes(mvccpb::KeyValue::kValueFieldNumber),
      .lacks_previous = is_update && !reader.Present(mvccpb::Event::kPrevKvFieldNumber)};
}

}  // namespace

struct Watches::Stream {
  Address address;
  rpc::ClientCall call;
  std::unique_ptr<rpc::ClientConnection> connection;
  std::string error;  // why the stream has closed; empty while it is open
  absl::flat_hash_map<std::uint64_t, std::uint64_t> revisions;  // of the last put, by watch ID
};

Watches::Watches(PutHandler on_put)
    : on_put_(std::move(on_put)), epoll_(epoll_create1(EPOLL_CLOEXEC)) {}

Watches::~Watches() { close(epoll_); }

absl::StatusOr<std::unique_ptr<Watches>> Watches::Open(const std::vector<Address>& addresses,
                                                       const rpc::TlsClient* tls,
                                                       const std::vector<WatchedKeys>& keys,
                                                       std::size_t streams, Duration timeout,
                                                       PutHandler on_put) {
  std::unique_ptr<Watches> watches(new Watches(std::move(on_put)));
  for (std::size_t i = 0; i < std::min(streams, keys.size()); ++i) {
    Stream& stream = *watches->streams_.emplace_back(std::make_unique<Stream>());
    stream.address = addresses[i % addresses.size()];
    stream.call.Listen([all = watches.get(), &stream](std::string_view message) {
      all->OnResponse(stream, message);
    });
    LOCKSTEP_ASSIGN_OR_RETURN(
        stream.connection,
        rpc::ClientConnection::Open(stream.address, timeout, tls, [&stream](rpc::ClientCall& call) {
          stream.error = call.error().empty() ? "the server closed the watch stream" : call.error();
        }));
    epoll_event event{.events = EPOLLIN, .data = {.ptr = &stream}};
    epoll_ctl(watches->epoll_, EPOLL_CTL_ADD, stream.connection->fd(), &event);
  }
  for (std::size_t i = 0; i < keys.size(); ++i) {
    pb::WatchRequest request;
    request.mutable_create_request()->set_key(keys[i].key);
    request.mutable_create_request()->set_range_end(keys[i].range_end);
    request.mutable_create_request()->set_prev_kv(keys[i].wants_previous);
    request.mutable_create_request()->set_start_revision(
        static_cast<std::int64_t>(keys[i].start_revision));
    watches->streams_[i % watches->streams_.size()]->call.AddRequest(request);
  }
  watches->unconfirmed_ = keys.size();
  for (const std::unique_ptr<Stream>& stream : watches->streams_) {
    stream->connection->Begin(methods::kWatch.path, &stream->call);
  }
  LOCKSTEP_RETURN_IF_ERROR(watches->WaitForCreation(timeout));
  return watches;
}

absl::Status Watches::Poll() {
  for (const std::unique_ptr<Stream>& stream : streams_) {
    LOCKSTEP_RETURN_IF_ERROR(stream->connection->Flush());
  }
  std::array<epoll_event, 1> event;
  epoll_wait(epoll_, event.data(), 1, 10);  // there may be more to send by then
  LOCKSTEP_RETURN_IF_ERROR(Receive());
  return CheckInterrupted();
}

absl::Status Watches::WaitForCreation(Duration timeout) {
  for (const Instant deadline = Now() + timeout; unconfirmed_ > 0;) {
    LOCKSTEP_RETURN_IF_ERROR(Poll());
    if (Now() >= deadline) {
      return absl::UnavailableError(absl::StrCat(streams_.front()->address.ToString(), ": ",
                                                 unconfirmed_,
                                                 " watches were not created in time"));
    }
  }
  return absl::OkStatus();
}

std::uint64_t Watches::SlowestRevision() const {
  std::uint64_t slowest = UINT64_MAX;
  for (const std::unique_ptr<Stream>& stream : streams_) {
    for (const auto& [id, revision] : stream->revisions) {
      slowest = std::min(slowest, revision);
    }
  }
  return slowest;
}

absl::Status Watches::WaitForRevision(std::uint64_t revision, Duration timeout) {
  for (Instant last_put = Now(); SlowestRevision() < revision;) {
    const std::uint64_t before = puts_;
    LOCKSTEP_RETURN_IF_ERROR(Poll());
    if (puts_ != before) {
      last_put = Now();
    } else if (Now() - last_put > timeout) {
      return absl::UnavailableError(absl::StrCat("a watch has not reached revision ", revision,
                                                 ", and received nothing in ", ToSeconds(timeout),
                                                 " s"));
    }
  }
  return absl::OkStatus();
}

absl::Status Watches::Receive() {
  std::array<epoll_event, 64> events;
  const int count = epoll_wait(epoll_, events.data(), static_cast<int>(events.size()), 0);
  for (int i = 0; i < count; ++i) {
    Stream& stream = *static_cast<Stream*>(events[static_cast<std::size_t>(i)].data.ptr);
    absl::Status status = stream.connection->Receive();
    if (!stream.error.empty()) {
      return absl::UnavailableError(absl::StrCat(stream.address.ToString(), ": ", stream.error));
    }
    LOCKSTEP_RETURN_IF_ERROR(status);
    LOCKSTEP_RETURN_IF_ERROR(stream.connection->Flush());
  }
  return absl::OkStatus();
}

void Watches::OnResponse(Stream& stream, std::string_view message) {
  kv::CanonicalReader reader(message);
  (void)reader.Present(pb::WatchResponse::kHeaderFieldNumber);
  const std::uint64_t id = reader.Number(pb::WatchResponse::kWatchIdFieldNumber);
  const bool is_created = reader.Number(pb::WatchResponse::kCreatedFieldNumber) != 0;
  const bool is_canceled = reader.Number(pb::WatchResponse::kCanceledFieldNumber) != 0;
  const bool is_compacted = reader.Number(pb::WatchResponse::kCompactRevisionFieldNumber) != 0;
  std::string_view reason = reader.Bytes(pb::WatchResponse::kCancelReasonFieldNumber);
  reason = is_compacted ? "it fell behind the compaction" : reason;
  (void)reader.Number(pb::WatchResponse::kFragmentFieldNumber);
  if (is_created && !is_canceled) {
    --unconfirmed_;
    stream.revisions.try_emplace(id, 0);
  }
  std::uint64_t revision = 0;
  while (const auto event = reader.Present(pb::WatchResponse::kEventsFieldNumber)) {
    if (const auto put = ParsePut(*event, &revision)) {
      ++puts_;
      on_put_(*put);
    }
  }
  if (revision != 0) {
    stream.revisions[id] = revision;
  }
  if (is_canceled || !reader.Done()) {
    stream.error = is_canceled ? absl::StrCat("a watch was canceled: ", std::string(reason))
                               : "malformed watch response";
  }
}

}  // namespace lockstep::server::bench
