#include "server/node/etcd/snapshot_service.h"

#include <pthread.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <condition_variable>
#include <filesystem>
#include <future>
#include <mutex>
#include <optional>
#include <string>
#include <system_error>
#include <thread>

#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "net/proto/etcd/rpc.pb.h"
#include "server/node/base/etcd_version.h"
#include "server/node/etcd/call.h"
#include "server/node/etcd/errors.h"
#include "server/node/etcd_files/export.h"
#include "server/node/etcd_files/sha256.h"
#include "server/shell/os/system_host.h"
#include "storage/state_reader.h"
#include "storage/status.h"

namespace lockstep::server::etcd {
namespace {

// Each needs room for a copy of the data on the disk.
constexpr std::size_t kAtOnceMax = 2;

constexpr std::size_t kMessageBytes = 32 << 10;  // of the file, as etcd sends it
constexpr std::size_t kMessagesAtOnce = 8;

// What others have written before the call is in the file, too, if a majority confirms it so soon.
constexpr Duration kConfirmWithin = Seconds(1);
// How many election timeouts a restarted member gets to find a leader and replay its log.
constexpr int kReplayTimeouts = 5;
constexpr std::chrono::seconds kStoreWithin(60);
// A client that takes none of a piece for so long is not waited for.
constexpr std::chrono::seconds kTakeWithin(60);

constexpr char kFileName[] = "snapshot.tmp";

}  // namespace

// Makes and sends one snapshot, on a thread of its own.
class SnapshotService::Maker {
 public:
  Maker(SnapshotService* service, std::uint64_t stream)
      : service_(*service), node_(service->context_), stream_(stream), thread_([this] {
          pthread_setname_np(pthread_self(), "snapshot");
          const absl::Status status = Run();
          Tell({}, status);
          has_ended_ = true;
        }) {}
  ~Maker() { Join(); }

  // Waits for the thread, which ends soon after Cancel().
  void Join() {
    if (thread_.joinable()) {
      thread_.join();
    }
  }

  bool has_ended() const { return has_ended_; }

  // Nobody waits for it any more. Any thread.
  void Cancel() {
    const std::lock_guard<std::mutex> lock(mutex_);
    is_canceled_ = true;
    changed_.notify_all();
  }
  // The client has taken enough of the last piece. Any thread.
  void TellRoom() {
    const std::lock_guard<std::mutex> lock(mutex_);
    has_room_ = true;
    changed_.notify_all();
  }

 private:
  absl::Status Run() {
    LOCKSTEP_RETURN_IF_ERROR(StoreData());
    LOCKSTEP_ASSIGN_OR_RETURN(const std::unique_ptr<File> file,
                              SystemFileSystem().CreateTemporary(
                                  std::filesystem::path(node_.settings->data_dir) / kFileName));
    LOCKSTEP_RETURN_IF_ERROR(Write(*file));
    return Send(*file);
  }

  // Whether the member serves a read of this consistency now.
  absl::Status TryRead(Consistency consistency) const {
    const auto result = std::make_shared<std::promise<absl::Status>>();
    std::future<absl::Status> done = result->get_future();
    node_.driver->Submit(Read{.keys = {},
                              .consistency = consistency,
                              .range = kv::Range{.keys = {"a"}, .keys_only = true}},
                         Driver::Now() + kConfirmWithin,
                         [result](const ReplyResult& reply, const AnswerBytes::Hold&) {
                           result->set_value(ErrorOf(reply).value_or(absl::OkStatus()));
                         });
    return done.get();
  }

  // A member without a majority saves its own state, but only one that it would serve to a reader.
  absl::Status AwaitReadableState() const {
    const Instant end =
        Driver::Now() + node_.settings->core.raft.election_timeout * kReplayTimeouts;
    while (!TryRead(Consistency::kLinearizable).ok()) {
      const absl::Status local = TryRead(Consistency::kSerializable);
      if (local.ok()) {
        break;
      }
      if (Driver::Now() >= end) {
        // Not Unavailable: etcdctl would retry that for minutes.
        return absl::FailedPreconditionError(local.message());
      }
      LOCKSTEP_RETURN_IF_ERROR(WhyNotGoOn());
      std::this_thread::sleep_for(std::chrono::milliseconds(50));
    }
    return absl::OkStatus();
  }

  // Sees to it that state.db has what there is now.
  absl::Status StoreData() {
    LOCKSTEP_RETURN_IF_ERROR(AwaitReadableState());
    // The callback may come after this has given up.
    const auto stored = std::make_shared<std::promise<bool>>();
    node_.driver->StoreApplied([stored](bool done) { stored->set_value(done); });
    std::future<bool> done = stored->get_future();
    const auto end = std::chrono::steady_clock::now() + kStoreWithin;
    while (done.wait_for(std::chrono::milliseconds(50)) != std::future_status::ready) {
      LOCKSTEP_RETURN_IF_ERROR(WhyNotGoOn());
      if (std::chrono::steady_clock::now() > end) {
        return Error(absl::StatusCode::kUnavailable, "request timed out");
      }
    }
    return done.get() ? absl::OkStatus() : Error(absl::StatusCode::kUnavailable, "server stopped");
  }

  absl::Status Write(File& file) {
    LOCKSTEP_ASSIGN_OR_RETURN(
        const std::unique_ptr<storage::StateReader> state,
        storage::StateReader::Open(node_.settings->data_dir + "/state.db", ""));
    std::uint64_t written = 0;
    const auto go_on = [&](std::uint64_t bytes) {
      LOCKSTEP_RETURN_IF_ERROR(file.WriteBack(written, bytes - written));
      written = bytes;
      LOCKSTEP_RETURN_IF_ERROR(WhyNotGoOn());
      return CheckRoom(bytes);
    };
    LOCKSTEP_RETURN_IF_ERROR(WriteEtcdDatabase(state.get(), &file, go_on));
    // The hash is computed from what is read back, so it would vouch for pages whose write-back failed.
    return file.Sync();
  }

  // The node itself must not get short of space.
  absl::Status CheckRoom(std::uint64_t bytes) const {
    std::error_code error;
    const std::uint64_t free = std::filesystem::space(node_.settings->data_dir, error).available;
    if (error || free >= 2 * node_.settings->core.disk_reserve_bytes) {
      return absl::OkStatus();
    }
    return Error(absl::StatusCode::kResourceExhausted,
                 absl::StrCat("the disk of this member has no room for a snapshot: it was given up "
                              "at ",
                              bytes >> 20, " MiB, with ", free >> 20, " MiB left"));
  }

  absl::Status Send(File& file) {
    LOCKSTEP_ASSIGN_OR_RETURN(const FileInfo info, file.Stat());
    const std::uint64_t size = info.size;
    Sha256 hash;
    std::vector<std::string> messages;
    for (std::uint64_t at = 0; at < size;) {
      std::string bytes(std::min<std::uint64_t>(kMessageBytes, size - at), '\0');
      LOCKSTEP_ASSIGN_OR_RETURN(const std::size_t count, file.Read(at, bytes.data(), bytes.size()));
      if (count < bytes.size()) {
        return absl::InternalError("reading a snapshot: unexpected end of file");
      }
      hash.Add(bytes);
      at += bytes.size();
      messages.push_back(Message(bytes, size - at));
      if (messages.size() == kMessagesAtOnce) {
        LOCKSTEP_RETURN_IF_ERROR(SendPiece(std::exchange(messages, {})));
      }
    }
    messages.push_back(Message(hash.Finish(), 0));
    return SendPiece(std::move(messages));
  }

  static std::string Message(const std::string& bytes, std::uint64_t left) {
    pb::SnapshotResponse message;
    message.set_remaining_bytes(left);
    message.set_blob(bytes);
    message.set_version(kEtcdClusterVersion);
    return message.SerializeAsString();
  }

  // Returns once the client has room for the next.
  absl::Status SendPiece(std::vector<std::string> messages) {
    Tell(std::move(messages), std::nullopt);
    std::unique_lock<std::mutex> lock(mutex_);
    if (!changed_.wait_for(lock, kTakeWithin, [this] { return has_room_ || is_canceled_; })) {
      return Error(absl::StatusCode::kDeadlineExceeded, "the client does not take the snapshot");
    }
    has_room_ = false;
    return is_canceled_ ? Canceled() : absl::OkStatus();
  }

  absl::Status WhyNotGoOn() const {
    const std::lock_guard<std::mutex> lock(mutex_);
    return is_canceled_ ? Canceled() : absl::OkStatus();
  }
  static absl::Status Canceled() { return Error(absl::StatusCode::kCancelled, "request canceled"); }

  // Has the stream send these, or end.
  void Tell(std::vector<std::string> messages, std::optional<absl::Status> end);

  SnapshotService& service_;
  const ServiceContext& node_;
  const std::uint64_t stream_;
  mutable std::mutex mutex_;
  std::condition_variable changed_;
  bool is_canceled_ = false;  // guarded by mutex_, as the next
  bool has_room_ = false;
  std::atomic<bool> has_ended_ = false;
  std::thread thread_;  // last: it uses all others
};

// The port's side of a call.
class SnapshotService::Stream final : public rpc::Exchange {
 public:
  Stream(SnapshotService* service, rpc::Client* client)
      : service_(*service), client_(*client), number_(++service->last_stream_) {
    service_.streams_.Add(number_, this);
  }
  ~Stream() override {
    service_.streams_.Remove(number_);
    if (maker_ != nullptr) {
      maker_->Cancel();
    }
  }

  void OnMessage(std::string message) override {
    if (has_begun_) {
      return;
    }
    has_begun_ = true;
    if (!pb::SnapshotRequest().ParseFromString(message)) {
      End(NotWhatIsTaken());
      return;
    }
    maker_ = service_.Begin(number_);
    if (maker_ == nullptr) {
      End(Error(absl::StatusCode::kResourceExhausted, "too many requests"));
    }
  }
  void OnHalfClosed() override {
    if (!has_begun_) {
      has_begun_ = true;
      End(NotWhatIsTaken());
    }
  }
  void OnRoom() override {
    if (maker_ != nullptr) {
      maker_->TellRoom();
    }
  }

  void Send(const std::vector<std::string>& messages) {
    for (const std::string& message : messages) {
      client_.SendBytes(message);
    }
    if (client_.waiting_bytes() <= rpc::Client::kRoomBytes) {
      OnRoom();
    }
  }
  void End(const absl::Status& status) { client_.Finish(ToStatus(status)); }

 private:
  SnapshotService& service_;
  rpc::Client& client_;
  const std::uint64_t number_;
  bool has_begun_ = false;
  std::shared_ptr<Maker> maker_;
};

void SnapshotService::Maker::Tell(std::vector<std::string> messages,
                                  std::optional<absl::Status> end) {
  service_.run_([&service = service_, number = stream_, messages = std::move(messages),
                 end = std::move(end)] {
    Stream* const stream = service.streams_.Find(number);
    if (stream == nullptr) {
      return;
    }
    if (end) {
      stream->End(*end);
    } else {
      stream->Send(messages);
    }
  });
}

SnapshotService::SnapshotService(const ServiceContext* context, RunOnPort run)
    : context_(*context), run_(std::move(run)) {}

SnapshotService::~SnapshotService() { Stop(); }

void SnapshotService::AddTo(rpc::Methods* methods) {
  (*methods)["/etcdserverpb.Maintenance/Snapshot"] = {
      .open = [this](rpc::Client* client) -> std::unique_ptr<rpc::Exchange> {
        return std::make_unique<Stream>(this, client);
      }};
}

void SnapshotService::Stop() {
  for (const std::shared_ptr<Maker>& maker : makers_) {
    maker->Cancel();
  }
  for (const std::shared_ptr<Maker>& maker : makers_) {
    maker->Join();
  }
  makers_.clear();
}

std::shared_ptr<SnapshotService::Maker> SnapshotService::Begin(std::uint64_t stream) {
  makers_.erase(std::remove_if(makers_.begin(), makers_.end(),
                               [](const auto& maker) { return maker->has_ended(); }),
                makers_.end());
  if (makers_.size() >= kAtOnceMax) {
    return nullptr;
  }
  return makers_.emplace_back(std::make_shared<Maker>(this, stream));
}

}  // namespace lockstep::server::etcd
