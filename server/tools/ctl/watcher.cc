#include "server/tools/ctl/watcher.h"

#include <grpcpp/channel.h>
#include <grpcpp/client_context.h>
#include <grpcpp/completion_queue.h>

#include <algorithm>
#include <thread>
#include <utility>

#include "absl/strings/str_cat.h"
#include "net/proto/etcd/rpc.grpc.pb.h"

namespace lockstep::server::ctl {
namespace {

using net::ErrorKind;

constexpr std::chrono::milliseconds kPause(100);
// Until a member that is connected has taken what it is asked.
constexpr std::chrono::seconds kAnswerTimeout(5);

}  // namespace

// One stream to one member, whose reads can wait for no longer than they are told.
class Watcher::Stream {
 public:
  Stream(EtcdClient* client, EtcdClient::Member member)
      : member_(std::move(member)), stub_(pb::Watch::NewStub(member_.channel)) {
    error_ = client->Introduce(member_, &context_);
    if (error_) {
      return;
    }
    RequireLeader(&context_);
    stream_ = stub_->AsyncWatch(&context_, &queue_, this);
    Await(kAnswerTimeout);
  }
  ~Stream() {
    context_.TryCancel();
    End();
    queue_.Shutdown();
    void* tag = nullptr;
    bool ok = false;
    while (queue_.Next(&tag, &ok)) {
    }
  }
  Stream(const Stream&) = delete;
  Stream& operator=(const Stream&) = delete;

  const EtcdClient::Member& member() const { return member_; }

  void Send(const pb::WatchRequest& request) {
    if (!error_) {
      stream_->Write(request, this);
      Await(kAnswerTimeout);
    }
  }

  // Null if nothing came in time, or nothing more will: error() tells.
  pb::WatchResponse* Read(std::chrono::steady_clock::duration limit) {
    if (error_) {
      return nullptr;
    }
    if (!reading_) {
      response_.Clear();
      stream_->Read(&response_, this);
      reading_ = true;
    }
    return Wait(limit) ? &response_ : nullptr;
  }

  // Why it has ended, if it has.
  const std::optional<net::Error>& error() const { return error_; }

 private:
  // For the end of what was just begun; it is the only thing under way.
  void Await(std::chrono::steady_clock::duration limit) {
    reading_ = true;
    if (!Wait(limit) && !error_) {
      context_.TryCancel();
      Wait(std::chrono::hours(1));  // which it now ends at once
    }
  }

  bool Wait(std::chrono::steady_clock::duration limit) {
    void* tag = nullptr;
    bool ok = false;
    if (queue_.AsyncNext(&tag, &ok, std::chrono::system_clock::now() + limit) !=
        grpc::CompletionQueue::GOT_EVENT) {
      return false;
    }
    reading_ = false;
    if (!ok) {
      End();
    }
    return ok;
  }

  void End() {
    if (error_ || stream_ == nullptr) {
      return;
    }
    void* tag = nullptr;
    bool ok = false;
    if (std::exchange(reading_, false)) {
      queue_.Next(&tag, &ok);
    }
    grpc::Status status;
    stream_->Finish(&status, this);
    queue_.Next(&tag, &ok);
    error_ =
        status.ok() ? net::UnknownError("the member has ended the watch") : ErrorOfEtcd(status);
  }

  const EtcdClient::Member member_;
  const std::unique_ptr<pb::Watch::Stub> stub_;
  grpc::CompletionQueue queue_;
  grpc::ClientContext context_;
  std::unique_ptr<grpc::ClientAsyncReaderWriter<pb::WatchRequest, pb::WatchResponse>> stream_;
  pb::WatchResponse response_;
  bool reading_ = false;  // something is under way
  std::optional<net::Error> error_;
};

Watcher::Watcher(EtcdClient* client, const WatchOptions& options)
    : client_(*client), with_previous_(options.with_previous) {
  for (const kv::KeyRange& keys : options.keys) {
    places_.push_back({.keys = keys, .next = options.start, .had = 0, .skip = 0});
  }
}

Watcher::~Watcher() = default;

Watcher::Next Watcher::Wait(Duration limit) {
  const auto end = std::chrono::steady_clock::now() + std::chrono::nanoseconds(limit.ns);
  events_.clear();
  do {
    if (ended_) {
      return Next::kEnded;
    }
    if (stream_ == nullptr && !Open()) {
      continue;
    }
    const auto left = std::max(end - std::chrono::steady_clock::now(),
                               std::chrono::steady_clock::duration::zero());
    if (pb::WatchResponse* const response = stream_->Read(left)) {
      Take(response);
    } else if (stream_->error()) {
      Lose(*stream_->error());
    }
    if (!events_.empty()) {
      return Next::kEvents;
    }
  } while (std::chrono::steady_clock::now() < end);
  return ended_ ? Next::kEnded : Next::kNothing;
}

bool Watcher::Open() {
  std::optional<EtcdClient::Member> member = client_.Connected();
  if (!member) {
    trouble_ = "no member can be reached";
    std::this_thread::sleep_for(kPause);
    return false;
  }
  stream_ = std::make_unique<Stream>(&client_, *std::move(member));
  by_id_.clear();
  for (Place& place : places_) {
    place.skip = place.had;
    pb::WatchRequest request;
    pb::WatchCreateRequest& create = *request.mutable_create_request();
    create.set_key(place.keys.key);
    create.set_range_end(place.keys.end);
    create.set_start_revision(place.next);
    create.set_prev_kv(with_previous_);
    // So that a watch without events knows how far it is, and does not ask for history that is gone.
    create.set_progress_notify(true);
    create.set_fragment(true);
    stream_->Send(request);
  }
  return true;
}

void Watcher::Lose(net::Error error) {
  const std::string address = stream_->member().address;
  client_.Leave(stream_->member());
  stream_ = nullptr;
  member_.clear();
  trouble_ = absl::StrCat(address, ": ", error.text);
  if (error.kind == ErrorKind::kInvalid) {
    End(std::move(error));
  } else {
    std::this_thread::sleep_for(kPause);
  }
}

void Watcher::Take(pb::WatchResponse* response) {
  const std::int64_t revision = response->header().revision();
  if (response->canceled()) {
    if (const std::int64_t compacted = response->compact_revision(); compacted != 0) {
      const auto found = by_id_.find(response->watch_id());
      const std::int64_t next = found == by_id_.end() ? from_ : places_[found->second].next;
      compacted_ = true;
      End({.kind = ErrorKind::kInvalid,
           .certain = true,
           .text = absl::StrCat("the history before revision ", compacted,
                                " was compacted, and the watch needs it from ", next,
                                " on: read the keys anew, and watch from there")});
    } else {
      const std::string& reason = response->cancel_reason();
      End({.kind = ErrorKind::kInvalid,
           .certain = true,
           .text = reason.empty() ? "the member refuses the watch" : reason});
    }
    return;
  }
  if (response->created()) {
    const std::size_t number = by_id_.size();  // they are answered in their order
    Place& place = places_[number];
    by_id_[response->watch_id()] = number;
    if (place.next == 0) {
      place.next = revision + 1;
    }
    if (by_id_.size() == places_.size()) {
      member_ = stream_->member().address;
      ++begun_;
      from_ = std::min_element(places_.begin(), places_.end(), [](const Place& a, const Place& b) {
                return a.next < b.next;
              })->next;
    }
    return;
  }
  const auto found = by_id_.find(response->watch_id());
  if (found == by_id_.end()) {
    return;
  }
  Place& place = places_[found->second];
  if (!response->events().empty()) {
    TakeEvents(&place, response);
  } else if (revision >= place.next) {  // all up to there has come
    place.next = revision + 1;
    place.had = place.skip = 0;
  }
}

void Watcher::TakeEvents(Place* place, pb::WatchResponse* response) {
  for (mvccpb::Event& event : *response->mutable_events()) {
    const std::int64_t revision = event.kv().mod_revision();
    if (revision == place->next && place->skip > 0) {
      --place->skip;
      continue;
    }
    if (revision != place->next) {
      place->next = revision;
      place->had = place->skip = 0;
    }
    ++place->had;
    events_.push_back(std::move(event));
  }
  if (!response->fragment()) {
    ++place->next;
    place->had = place->skip = 0;
  }
}

void Watcher::End(net::Error error) {
  ended_ = true;
  error_ = std::move(error);
  stream_ = nullptr;
}

}  // namespace lockstep::server::ctl
