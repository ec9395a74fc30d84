#include "server/node/etcd/watch_service.h"

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "absl/strings/str_cat.h"
#include "core/kv/format/canonical_writer.h"
#include "core/kv/format/tables.h"
#include "net/proto/etcd/rpc.pb.h"
#include "server/node/etcd/call.h"
#include "server/node/etcd/errors.h"
#include "server/node/etcd/fields.h"

namespace lockstep::server::etcd {
namespace {

// Requests of one client that wait for an answer.
constexpr std::size_t kUnansweredMax = 100'000;

// For a large response, which holds memory that other streams may wait for.
constexpr Duration kLargeResponseReadTimeout = Seconds(10);

// As Go prints a status, which clients compare with.
std::string ReasonOf(kv::CommandError denial) {
  const absl::Status error = ErrorOf(denial);
  const char* const code = absl::IsPermissionDenied(error)  ? "PermissionDenied"
                           : absl::IsUnauthenticated(error) ? "Unauthenticated"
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

CreateWatch Decode(pb::WatchCreateRequest* request) {
  CreateWatch create{
      .id = request->watch_id(),
      .keys = {std::move(*request->mutable_key()), std::move(*request->mutable_range_end())},
      // One below 0 becomes one that can never come.
      .start = {static_cast<std::uint64_t>(request->start_revision())},
      .with_previous = request->prev_kv(),
      .tells_progress = request->progress_notify()};
  if (create.keys.key.empty()) {
    create.keys.key = kv::kNoEnd;  // which is also the first key that there can be
  }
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

// Adds it to the events of a WatchResponse.
void AppendEvent(const WatchEvent& event, std::string* to) {
  AppendMessageHead(pb::WatchResponse::kEventsFieldNumber, EncodedBytes(event), to);
  kv::CanonicalWriter(to).Number(mvccpb::Event::kTypeFieldNumber,
                                 event.is_delete ? mvccpb::Event::DELETE : mvccpb::Event::PUT);
  AppendKeyValue(mvccpb::Event::kKvFieldNumber, event.key_value, to);
  if (event.previous) {
    AppendKeyValue(mvccpb::Event::kPrevKvFieldNumber, *event.previous, to);
  }
}

// The events of small responses as bytes, each encoded once for all who watch it.
class EventBytes {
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
  const std::size_t piece_bytes_;  // until one more event is added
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
    service_.context_.metrics->AddWatches(-watches_);
    service_.streams_.Remove(id_.value);
    service_.context_.dispatcher->EndWatch(id_);
  }

  void OnMessage(std::string message) override {
    // Its keys stay in memory. As in etcd, only gRPC's limit applies.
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
      if (creating_.size() >= kUnansweredMax) {
        client_.Finish(ToStatus(Error(absl::StatusCode::kResourceExhausted, "too many requests")));
        return;
      }
      creating_.push_back(request.create_request().fragment());
      CreateWatch create = Decode(request.mutable_create_request());
      create.credentials = client_.credentials();
      dispatcher.Watch(id_, std::move(create), &service_);
    } else if (request.has_cancel_request()) {
      dispatcher.Watch(id_, CancelWatch{request.cancel_request().watch_id()}, &service_);
    } else if (request.has_progress_request()) {
      dispatcher.Watch(id_, RequestWatchProgress{}, &service_);
    }
  }
  void OnHalfClosed() override {}  // and hears on
  void OnWritable() override {
    client_.SetReadTimeout({});
    if (const std::uint64_t taken = std::exchange(untaken_, 0); taken > 0) {
      service_.context_.dispatcher->WatchTaken(id_, taken);
    }
  }

  void Tell(const WatchResponse& answer, EventBytes* bytes) {
    std::visit([&](const auto& said) { Say(said, bytes); }, answer.said);
    untaken_ += answer.bytes;
    if (client_.waiting_bytes() <= rpc::Client::kWritableBelowBytes) {
      OnWritable();
    } else if (answer.bytes > service_.context_.settings->core.watch_limits.large_bytes) {
      client_.SetReadTimeout(kLargeResponseReadTimeout);
    }
  }

 private:
  pb::WatchResponse Response(WatchId watch, Revision revision) {
    pb::WatchResponse response;
    FillHeader(service_.context_, revision, response.mutable_header());
    response.set_watch_id(watch);
    return response;
  }

  void CountWatches(std::int64_t number) {
    watches_ += number;
    service_.context_.metrics->AddWatches(number);
  }

  void Say(const WatchCreated& created, EventBytes*) {
    CountWatches(1);
    if (creating_.front()) {
      in_parts_.insert(created.id);
    }
    creating_.pop_front();
    pb::WatchResponse response = Response(created.id, created.revision);
    response.set_created(true);
    client_.Send(response);
  }
  void Say(const WatchRefused& refused, EventBytes*) {
    creating_.pop_front();
    pb::WatchResponse response = Response(-1, refused.revision);
    response.set_created(true);
    response.set_canceled(true);
    response.set_cancel_reason(ReasonOf(refused));
    client_.Send(response);
  }
  void Say(const WatchCanceled& canceled, EventBytes*) {
    const bool is_compacted = canceled.compacted != Revision();
    pb::WatchResponse response =
        Response(canceled.id, is_compacted ? Revision() : canceled.revision);
    response.set_canceled(true);
    response.set_compact_revision(static_cast<std::int64_t>(canceled.compacted.value));
    if (canceled.denial) {
      response.set_cancel_reason(ReasonOf(*canceled.denial));
    }
    if (!is_compacted) {
      CountWatches(-1);
      in_parts_.erase(canceled.id);
    }
    client_.Send(response);
  }
  void Say(const WatchProgress& progress, EventBytes*) {
    client_.Send(Response(progress.id.value_or(-1), progress.revision));
  }
  // Many revisions are split over several responses, since clients limit the size of one.
  void Say(const WatchEvents& news, EventBytes* bytes) {
    const std::size_t bytes_max = service_.context_.thresholds.watch_response_bytes;
    const auto revision_of = [&news](std::size_t i) {
      return news.events[i]->key_value.mod_revision;
    };
    std::size_t begin = 0;
    std::size_t size = 0;  // of the events from `begin` on
    for (std::size_t next = 0; next < news.events.size();) {
      const std::size_t first = next;
      std::size_t added = 0;
      for (; next < news.events.size() && revision_of(next) == revision_of(first); ++next) {
        added += EncodedBytes(*news.events[next]);
      }
      if (first > begin && size + added > bytes_max) {
        Send(news.id, revision_of(first - 1), std::span(news.events).subspan(begin, first - begin),
             bytes);
        begin = first;
        size = 0;
      }
      size += added;
    }
    Send(news.id, news.revision, std::span(news.events).subspan(begin), bytes);
  }

  void Send(WatchId id, Revision revision, Events all, EventBytes* bytes) {
    pb::WatchResponse head = Response(id, revision);
    const bool in_parts = in_parts_.count(id) != 0;
    std::size_t begin = 0;
    std::size_t size = 0;  // of the events from `begin` on
    for (std::size_t i = 0; i < all.size(); ++i) {
      const std::size_t next = EncodedBytes(*all[i]);
      if (in_parts && size != 0 &&
          size + next > service_.context_.thresholds.watch_fragment_bytes) {
        head.set_fragment(true);
        SendMessage(head, all.subspan(begin, i - begin), std::exchange(size, 0), bytes);
        begin = i;
      }
      size += MessageFieldBytes(next);
    }
    head.clear_fragment();
    SendMessage(head, all.subspan(begin), size, bytes);
  }

  // `size` is that of the events' fields.
  void SendMessage(const pb::WatchResponse& head, Events events, std::size_t size,
                   EventBytes* bytes) {
    std::string message = head.SerializeAsString();
    const std::size_t piece_bytes = service_.context_.thresholds.encoded_piece_bytes;
    if (size > piece_bytes) {
      client_.BeginMessage(message.size() + size);
      client_.SendPart(std::make_unique<EventsTail>(std::move(message), events, size, piece_bytes));
      return;
    }
    message.reserve(message.size() + size);
    for (const std::shared_ptr<const WatchEvent>& event : events) {
      message += bytes->Of(event);
    }
    client_.SendBytes(message);
  }

  WatchService& service_;
  rpc::Client& client_;
  const WatchStreamId id_;
  std::deque<bool> creating_;  // whether each watch that is being made wants its events in parts
  std::set<WatchId> in_parts_;
  std::int64_t watches_ = 0;
  std::uint64_t untaken_ = 0;
};

void WatchService::AddTo(rpc::Methods* methods) {
  (*methods)["/etcdserverpb.Watch/Watch"] = {
      .open = [this](rpc::Client* client) -> std::unique_ptr<rpc::Exchange> {
        return std::make_unique<Stream>(this, client);
      }};
}

void WatchService::Take(std::vector<WatchResponse> answers) {
  run_([this, answers = std::move(answers)] { Tell(answers); });
}

void WatchService::Tell(const std::vector<WatchResponse>& answers) {
  EventBytes bytes;
  for (const WatchResponse& answer : answers) {
    if (Stream* const stream = streams_.Find(answer.stream.value)) {
      stream->Tell(answer, &bytes);
    }
  }
}

}  // namespace lockstep::server::etcd
