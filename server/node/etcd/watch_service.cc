#include "server/node/etcd/watch_service.h"

#include <algorithm>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "absl/strings/str_cat.h"
#include "core/kv/format/canonical_writer.h"
#include "net/proto/etcd/rpc.pb.h"
#include "server/node/etcd/call.h"
#include "server/node/etcd/errors.h"
#include "server/node/etcd/fields.h"
#include "server/node/port/call_policy.h"

namespace lockstep::server::etcd {
namespace {

// The maximum of create requests in flight per stream. Flow control holds a client back at half of it.
constexpr std::size_t kPendingCreatesMax = 100'000;
// The memory of such a request, without its keys.
constexpr std::size_t kCreateBytes = methods::kWatch.cost.element_bytes;

// Formats the error as Go prints a gRPC status, because clients compare the text.
std::string ReasonOf(Reason denial) {
  const absl::Status error = Error(denial);
  const char* const code = absl::IsPermissionDenied(error)    ? "PermissionDenied"
                           : absl::IsUnauthenticated(error)   ? "Unauthenticated"
                           : absl::IsResourceExhausted(error) ? "ResourceExhausted"
                                                              : "InvalidArgument";
  return absl::StrCat("rpc error: code = ", code, " desc = ", error.message());
}

std::string ReasonOf(const WatchRefused& refused) {
  switch (refused.reason) {
    case WatchRefused::Reason::kDenied:
      return ReasonOf(refused.denial);
    case WatchRefused::Reason::kIdTaken:
      return "mvcc: duplicate watch ID provided on the WatchStream";
    case WatchRefused::Reason::kEmptyRange:
      return "mvcc: watcher range is empty";
    case WatchRefused::Reason::kNoSuchRevision:
      return "etcdserver: mvcc: required revision has been compacted";
    case WatchRefused::Reason::kTooMany:
      return "etcdserver: too many watches on one stream or member";
  }
  return "";
}

bool IsOfFence(const WatchResponse& response) {
  const auto* const canceled = std::get_if<WatchCanceled>(&response.said);
  const auto* const refused = std::get_if<WatchRefused>(&response.said);
  return (canceled != nullptr && canceled->denial == Reason::kNotActive) ||
         (refused != nullptr && refused->denial == Reason::kNotActive);
}

// Returns null unless the response ends a watch that etcd would serve. Python's etcd3 ignores such a response, but
// reports the end of the stream. The other libraries then resume their remaining watches.
const char* CauseToEndStream(const WatchResponse& response) {
  if (const auto* const canceled = std::get_if<WatchCanceled>(&response.said)) {
    return canceled->denial ? "one of its watches has lost its permission" : nullptr;
  }
  const auto* const refused = std::get_if<WatchRefused>(&response.said);
  if (refused != nullptr && refused->denial == Reason::kWatchesLimit) {
    return "user limit exceeded: watches";
  }
  return refused != nullptr && refused->reason == WatchRefused::Reason::kTooMany
             ? "too many watches on one stream or member"
             : nullptr;
}

CreateWatch DecodeCreate(pb::WatchCreateRequest* request) {
  CreateWatch create{
      .id = request->watch_id(),
      .keys = {std::move(*request->mutable_key()), std::move(*request->mutable_range_end())},
      // A negative revision wraps to one that is never reached.
      .start = {static_cast<std::uint64_t>(request->start_revision())},
      .with_previous = request->prev_kv(),
      .tells_progress = request->progress_notify()};
  if (create.keys.key.empty()) {
    create.keys.key = kv::kNoEnd;  // also the smallest possible key
  }
  // Only a standby asks for fragments of all keys.
  create.outlasts_fence =
      request->fragment() && create.keys.key == kv::kNoEnd && create.keys.end == kv::kNoEnd;
  for (const int filter : request->filters()) {
    create.without_puts |= filter == pb::WatchCreateRequest::NOPUT;
    create.without_deletes |= filter == pb::WatchCreateRequest::NODELETE;
  }
  return create;
}

using Events = std::span<const std::shared_ptr<const WatchEvent>>;

std::size_t EncodedBytes(const WatchEvent& event) {
  constexpr std::size_t kTypeBytes = 2;
  return (event.is_delete ? kTypeBytes : 0) + KeyValueFieldBytes(event.key_value) +
         (event.previous ? KeyValueFieldBytes(*event.previous) : 0);
}

// Appends `event` to a serialized WatchResponse.
void AppendEvent(const WatchEvent& event, std::string* to) {
  AppendMessageHead(pb::WatchResponse::kEventsFieldNumber, EncodedBytes(event), to);
  kv::CanonicalWriter(to).Number(mvccpb::Event::kTypeFieldNumber,
                                 event.is_delete ? mvccpb::Event::DELETE : mvccpb::Event::PUT);
  AppendKeyValue(mvccpb::Event::kKvFieldNumber, event.key_value, to);
  if (event.previous) {
    AppendKeyValue(mvccpb::Event::kPrevKvFieldNumber, *event.previous, to);
  }
}

// Caches the encoded events of small responses, so that each is encoded once for all watchers.
class EventCache {
 public:
  const std::string& Of(const std::shared_ptr<const WatchEvent>& event) {
    const auto [found, is_new] = bytes_.emplace(event.get(), std::string());
    if (is_new) {
      AppendEvent(*event, &found->second);
    }
    return found->second;
  }

 private:
  std::map<const WatchEvent*, std::string> bytes_;  // never iterated
};

// A large response. All streams share its events until they have encoded them.
class EventsTail final : public rpc::MessageTail {
 public:
  EventsTail(std::string head, Events events, std::size_t event_bytes, std::size_t piece_bytes)
      : piece_bytes_(piece_bytes),
        head_(std::move(head)),
        events_(events.begin(), events.end()),
        bytes_(head_.size() + event_bytes) {}

  std::size_t bytes() const override { return bytes_; }

  void AppendPiece(std::string* message) override {
    const std::size_t begin = message->size();
    message->append(std::exchange(head_, {}));
    while (next_ < events_.size() && message->size() - begin < piece_bytes_) {
      AppendEvent(*std::exchange(events_[next_++], nullptr), message);
    }
    bytes_ -= message->size() - begin;
  }

 private:
  const std::size_t piece_bytes_;  // a piece may exceed this by one event
  std::string head_;
  std::vector<std::shared_ptr<const WatchEvent>> events_;
  std::size_t next_ = 0;
  std::size_t bytes_;
};

}  // namespace

class WatchService::Stream final : public rpc::Exchange {
 public:
  Stream(WatchService* service, rpc::Client* client)
      : service_(*service), client_(*client), id_(service->context_.dispatcher->NewWatchStream()) {
    service_.streams_.Add(id_.value, this);
    service_.context_.metrics->AddWatchStreams(1);
  }
  ~Stream() override {
    service_.context_.metrics->AddWatchStreams(-1);
    service_.context_.metrics->AddWatches(-std::ssize(watches_));
    for (const auto& [id, watch] : watches_) {
      activity().CloseWatch(watch.row);
    }
    service_.streams_.Remove(id_.value);
    service_.context_.dispatcher->EndWatch(id_);
  }

  void OnMessage(std::string message) override {
    // A watch's keys stay in memory, so their size is limited. As in etcd, only gRPC's limit applies.
    if (const absl::Status size = CheckSize(message.size(), service_.context_);
        absl::IsResourceExhausted(size)) {
      client_.Finish(ToStatus(size));
      return;
    }
    pb::WatchRequest request;
    if (!request.ParseFromString(message)) {
      client_.Finish(ToStatus(MalformedRequest()));
      return;
    }
    Dispatcher& dispatcher = *service_.context_.dispatcher;
    if (request.has_create_request()) {
      // Flow control holds the others back, but a stream's first request has already arrived.
      const bool lacks_memory =
          message.size() > kCreateBytes &&
          message.size() > dispatcher.memory().Available(MemoryAccount::kRequests);
      if (pending_creates_.size() >= kPendingCreatesMax || lacks_memory) {
        End("too many watches are being created");
        return;
      }
      CreateWatch create = DecodeCreate(request.mutable_create_request());
      pending_creates_.push_back({request.create_request().fragment(),
                                  std::string(LabelOf(create.keys)), create.start,
                                  MemoryHold(dispatcher.memory().meter(MemoryAccount::kRequests),
                                             kCreateBytes + message.size())});
      create.is_buffered = client_.converts_messages();
      create.credentials = client_.credentials();
      dispatcher.Watch(id_, std::move(create), &service_);
    } else if (request.has_cancel_request()) {
      dispatcher.Watch(id_, CancelWatch{request.cancel_request().watch_id()}, &service_);
    } else if (request.has_progress_request()) {
      dispatcher.Watch(id_, RequestWatchProgress{}, &service_);
    }
  }
  void OnHalfClosed() override {}  // the watches continue
  void OnWritable() override {
    holds_large_response_ = false;
    if (const std::uint64_t consumed = std::exchange(unacknowledged_bytes_, 0); consumed > 0) {
      service_.context_.dispatcher->WatchTaken(id_, consumed);
    }
  }
  bool accepts_messages() const override {
    const MemoryLedger& memory = service_.context_.dispatcher->memory();
    return pending_creates_.empty() || (pending_creates_.size() < kPendingCreatesMax / 2 &&
                                        !memory.IsBorrowing(MemoryAccount::kRequests));
  }
  bool blocks_others() const override {
    return UnreadEventsBlockOthers(service_.context_, holds_large_response_);
  }

  void OnResponse(const WatchResponse& response, EventCache* cache) {
    std::visit([&](const auto& body) { Send(body, cache); }, response.said);
    unacknowledged_bytes_ += response.bytes;
    holds_large_response_ = holds_large_response_ || response.is_large;
    if (!client_.AwaitDelivery()) {
      OnWritable();
    }
  }

  void End(const char* cause) { client_.Finish(ToStatus(rpc::Resumable(cause))); }
  void EndAtFence() { client_.Finish(ToStatus(Error(Reason::kNotActive))); }

 private:
  struct PendingCreate {
    bool is_fragmented = false;
    std::string key;
    Revision start;
    MemoryHold memory;
  };
  struct OpenWatch {
    bool is_fragmented = false;
    ActivityTable::Row* row = nullptr;
  };

  ActivityTable& activity() const { return service_.context_.dispatcher->activity(); }

  pb::WatchResponse Response(WatchId watch, Revision revision) {
    pb::WatchResponse response;
    FillHeader(service_.context_, revision, response.mutable_header());
    response.set_watch_id(watch);
    return response;
  }

  void Send(const WatchCreated& created, EventCache*) {
    service_.context_.metrics->AddWatches(1);
    const RequestRecord request{.peer = peer_,
                                .user = created.user.substr(0, kLabelBytesMax),
                                .kind = RequestKind::kWatch,
                                .key = pending_creates_.front().key};
    watches_[created.id] = {pending_creates_.front().is_fragmented,
                            activity().OpenWatch(request, service_.context_.Now())};
    Revision revision = created.revision;
    if (const Revision start = pending_creates_.front().start;
        resumes_from_creation_ && start != Revision()) {
      // The connection may break before the first event. Revision 1 has no events.
      revision = std::min(revision, std::max(start.Previous(), Revision{1}));
    }
    pending_creates_.pop_front();
    pb::WatchResponse response = Response(created.id, revision);
    response.set_created(true);
    client_.Send(response);
  }
  void Send(const WatchRefused& refused, EventCache*) {
    pending_creates_.pop_front();
    pb::WatchResponse response = Response(-1, refused.revision);
    response.set_created(true);
    response.set_canceled(true);
    response.set_cancel_reason(ReasonOf(refused));
    client_.Send(response);
  }
  void Send(const WatchCanceled& canceled, EventCache*) {
    const bool is_compacted = canceled.compacted != Revision();
    pb::WatchResponse response =
        Response(canceled.id, is_compacted ? Revision() : canceled.revision);
    response.set_canceled(true);
    response.set_compact_revision(static_cast<std::int64_t>(canceled.compacted.value));
    if (canceled.denial) {
      response.set_cancel_reason(ReasonOf(*canceled.denial));
    }
    if (!is_compacted) {
      service_.context_.metrics->AddWatches(-1);
      activity().CloseWatch(watches_.at(canceled.id).row);
      watches_.erase(canceled.id);
    }
    client_.Send(response);
  }
  void Send(const WatchProgress& progress, EventCache*) {
    client_.Send(Response(progress.id.value_or(-1), progress.revision));
  }
  // Many revisions are split over several responses, since clients limit the size of one.
  void Send(const WatchEvents& batch, EventCache* cache) {
    const std::size_t bytes_max = service_.context_.thresholds.watch_response_bytes;
    const auto revision_of = [&batch](std::size_t i) {
      return batch.events[i]->key_value.mod_revision;
    };
    std::size_t begin = 0;
    std::size_t size = 0;  // of the events from `begin` on
    for (std::size_t next = 0; next < batch.events.size();) {
      const std::size_t first = next;
      std::size_t added = 0;
      for (; next < batch.events.size() && revision_of(next) == revision_of(first); ++next) {
        added += EncodedBytes(*batch.events[next]);
      }
      if (first > begin && size + added > bytes_max) {
        SendEvents(batch.id, revision_of(first - 1),
                   std::span(batch.events).subspan(begin, first - begin), cache);
        begin = first;
        size = 0;
      }
      size += added;
    }
    SendEvents(batch.id, batch.revision, std::span(batch.events).subspan(begin), cache);
  }

  void SendEvents(WatchId id, Revision revision, Events all, EventCache* cache) {
    pb::WatchResponse head = Response(id, revision);
    const auto [is_fragmented, row] = watches_.at(id);
    std::size_t total = 0;
    std::size_t begin = 0;
    std::size_t size = 0;  // of the events from `begin` on
    for (std::size_t i = 0; i < all.size(); ++i) {
      const std::size_t next = EncodedBytes(*all[i]);
      if (is_fragmented && size != 0 &&
          size + next > service_.context_.thresholds.watch_fragment_bytes) {
        head.set_fragment(true);
        SendMessage(head, all.subspan(begin, i - begin), std::exchange(size, 0), cache);
        begin = i;
      }
      size += MessageFieldBytes(next);
      total += next;
    }
    activity().CountEvents(row, total, service_.context_.Now());
    head.clear_fragment();
    SendMessage(head, all.subspan(begin), size, cache);
  }

  // `size` is the encoded size of the event fields.
  void SendMessage(const pb::WatchResponse& head, Events events, std::size_t size,
                   EventCache* cache) {
    std::string message = head.SerializeAsString();
    const std::size_t piece_bytes = service_.context_.thresholds.encoded_piece_bytes;
    if (size > piece_bytes) {
      client_.BeginMessage(message.size() + size);
      client_.SendPart(std::make_unique<EventsTail>(std::move(message), events, size, piece_bytes));
      return;
    }
    message.reserve(message.size() + size);
    for (const std::shared_ptr<const WatchEvent>& event : events) {
      message += cache->Of(event);
    }
    client_.SendBytes(message);
  }

  WatchService& service_;
  rpc::Client& client_;
  const WatchStreamId id_;
  const std::shared_ptr<const std::string> peer_ = std::make_shared<std::string>(client_.peer());
  const bool resumes_from_creation_ = client_.Metadata().resumes_from_creation;
  std::deque<PendingCreate> pending_creates_;
  std::map<WatchId, OpenWatch> watches_;
  std::uint64_t unacknowledged_bytes_ = 0;
  bool holds_large_response_ = false;
};

RpcTable WatchService::Rpcs() {
  return {
      {methods::kWatch,
       [this](rpc::Client* client) { return std::make_unique<Stream>(this, client); }},
  };
}

void WatchService::Deliver(std::vector<WatchResponse> responses) {
  run_([this, responses = std::move(responses)] { Dispatch(responses); });
}

void WatchService::Dispatch(const std::vector<WatchResponse>& responses) {
  EventCache cache;
  for (const WatchResponse& response : responses) {
    if (Stream* const stream = streams_.Find(response.stream.value)) {
      // Clients resume a watch after the end of its stream, but not after a cancellation.
      IsOfFence(response) ? stream->EndAtFence() : stream->OnResponse(response, &cache);
    }
  }
  for (const WatchResponse& response : responses) {
    if (const char* const cause = CauseToEndStream(response)) {
      if (Stream* const stream = streams_.Find(response.stream.value)) {
        stream->End(cause);
      }
    }
  }
}

}  // namespace lockstep::server::etcd
