#include "server/node/etcd/snapshot_service.h"

#include <algorithm>
#include <atomic>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>

#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "net/proto/etcd/rpc.pb.h"
#include "net/transport.h"
#include "server/node/backup/freshness.h"
#include "server/node/backup/node_snapshot.h"
#include "server/node/base/version.h"
#include "server/node/etcd/call.h"
#include "server/node/etcd/errors.h"
#include "storage/status.h"

namespace lockstep::server::etcd {
namespace {

// Each snapshot has a thread, and pins the write-ahead log of state.db.
constexpr std::size_t kConcurrentSnapshotsMax = 2;

constexpr std::size_t kMessagesPerChunk = 8;

// For one attempt to have a quorum confirm a read.
constexpr Duration kConfirmTimeout = Seconds(1);
// How many election timeouts a member gets to find a leader and replay its log.
constexpr int kReplayTimeouts = 5;
constexpr Duration kPollInterval = Milliseconds(50);

}  // namespace

// Makes and sends one snapshot, in a task of its own.
class SnapshotService::SnapshotTask {
 public:
  SnapshotTask(SnapshotService* service, std::uint64_t stream, kv::Credentials credentials,
               bool allows_stale)
      : service_(*service),
        node_(service->context_),
        stream_(stream),
        credentials_(std::move(credentials)),
        allows_stale_(allows_stale),
        monitor_(node_.environment->NewMonitor()),
        task_(node_.environment->Spawn("snapshot", [this] {
          const absl::Status status = Run();
          --service_.running_;
          PostToStream({}, status);
          has_ended_ = true;
        })) {}

  // Waits for the task, which ends soon after Cancel().
  void Join() { task_.reset(); }

  bool has_ended() const { return has_ended_; }

  // Thread-safe.
  void Cancel() {
    const net::MonitorLock lock(*monitor_);
    is_canceled_ = true;
    monitor_->NotifyAll();
  }
  // Lets the task send the next chunk. Thread-safe.
  void NotifyWritable() {
    const net::MonitorLock lock(*monitor_);
    is_writable_ = true;
    monitor_->NotifyAll();
  }

 private:
  absl::Status Run() {
    LOCKSTEP_RETURN_IF_ERROR(AwaitReadableState());
    const absl::Status fresh =
        allows_stale_ ? absl::OkStatus()
                      : CheckNoNewerCluster(node_, [this] { return !CheckCanceled().ok(); });
    if (absl::IsFailedPrecondition(fresh)) {
      return RefuseStale(fresh.message());
    }
    const absl::Status sent = fresh.ok() ? Send() : fresh;
    return absl::IsUnavailable(sent) || absl::IsResourceExhausted(sent)
               ? Error(sent.code(), std::string(sent.message()))
               : sent;
  }

  // Checks that the client is root, with a read of the given consistency.
  ReplyResult RequireRoot(Consistency consistency) const {
    return node_.dispatcher->Execute(Read{.keys = {},
                                          .consistency = consistency,
                                          .auth = kv::AuthQuery{kv::AuthQuery::Kind::kRequireRoot}},
                                     credentials_, node_.Now() + kConfirmTimeout);
  }

  // Not Unavailable: etcdctl would retry that for minutes.
  static absl::Status RefuseStale(absl::string_view cause) {
    return absl::FailedPreconditionError(absl::StrCat(cause, ". ", net::kAllowStaleAdvice));
  }

  // A member without a quorum saves its state only on request, and only one that it would serve to a reader.
  absl::Status AwaitReadableState() const {
    const auto is_response = [](const ReplyResult& reply) {
      return std::holds_alternative<ReadResult>(reply) ||
             std::holds_alternative<kv::CommandResult>(reply);
    };
    const Instant end = node_.Now() + node_.settings->core.raft.election_timeout * kReplayTimeouts;
    while (true) {
      ReplyResult reply = RequireRoot(Consistency::kLinearizable);
      if (allows_stale_ && !is_response(reply)) {
        reply = RequireRoot(Consistency::kSerializable);
      }
      if (is_response(reply)) {
        return ErrorOf(reply).value_or(absl::OkStatus());
      }
      if (node_.Now() >= end) {
        return allows_stale_ ? absl::FailedPreconditionError(
                                   ErrorOf(reply).value_or(absl::OkStatus()).message())
                             : RefuseStale(
                                   "no quorum confirms that this member has all acknowledged "
                                   "writes: use another member");
      }
      LOCKSTEP_RETURN_IF_ERROR(CheckCanceled());
      node_.environment->Sleep(kPollInterval);
    }
  }

  absl::Status Send() {
    LOCKSTEP_ASSIGN_OR_RETURN(NodeSnapshot snapshot,
                              NodeSnapshot::Open(node_, [this] { return CheckCanceled(); }));
    const std::size_t message_bytes = node_.thresholds.snapshot_message_bytes;
    std::string unsent;
    std::vector<std::string> messages;
    const auto sink = [&](std::string_view bytes, std::uint64_t remaining) {
      std::string_view rest = unsent.append(bytes);
      while (rest.size() >= (remaining == 0 ? 1 : message_bytes)) {
        const std::string blob(rest.substr(0, message_bytes));
        rest.remove_prefix(blob.size());
        messages.push_back(Message(blob, rest.size() + remaining));
        if (messages.size() == kMessagesPerChunk) {
          LOCKSTEP_RETURN_IF_ERROR(SendChunk(std::exchange(messages, {}), snapshot));
        }
      }
      unsent.erase(0, unsent.size() - rest.size());
      return absl::OkStatus();
    };
    LOCKSTEP_ASSIGN_OR_RETURN(const Exported exported, snapshot.Write(sink));
    messages.push_back(Message(exported.hash, 0));
    return SendChunk(std::move(messages), snapshot);
  }

  static std::string Message(const std::string& bytes, std::uint64_t left) {
    pb::SnapshotResponse message;
    message.set_remaining_bytes(left);
    message.set_blob(bytes);
    message.set_version(kEtcdClusterVersion);
    return message.SerializeAsString();
  }

  // Returns once the stream can accept the next chunk.
  absl::Status SendChunk(std::vector<std::string> messages, const NodeSnapshot& snapshot) {
    PostToStream(std::move(messages), std::nullopt);
    const Instant end = node_.Now() + node_.thresholds.snapshot_send_timeout;
    while (!AwaitWritable()) {
      LOCKSTEP_RETURN_IF_ERROR(snapshot.Check());
      if (node_.Now() >= end) {
        return Error(absl::StatusCode::kDeadlineExceeded,
                     "the client has stopped reading the snapshot");
      }
    }
    return CheckCanceled();
  }

  // False if the stream is not writable within the poll interval.
  bool AwaitWritable() {
    const net::MonitorLock lock(*monitor_);
    monitor_->Await(node_.Now() + kPollInterval, [this]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(monitor_) {
      return is_writable_ || is_canceled_;
    });
    return std::exchange(is_writable_, false);
  }

  absl::Status CheckCanceled() const {
    const net::MonitorLock lock(*monitor_);
    return is_canceled_ ? Error(absl::StatusCode::kCancelled, "request canceled")
                        : absl::OkStatus();
  }

  // On the port's thread, closes the stream if `end` is set, and otherwise sends `messages`.
  void PostToStream(std::vector<std::string> messages, std::optional<absl::Status> end);

  SnapshotService& service_;
  const ServiceContext& node_;
  const std::uint64_t stream_;
  const kv::Credentials credentials_;
  const bool allows_stale_;
  const std::unique_ptr<net::Monitor> monitor_;
  bool is_canceled_ ABSL_GUARDED_BY(monitor_) = false;
  bool is_writable_ ABSL_GUARDED_BY(monitor_) = false;
  std::atomic<bool> has_ended_ = false;
  std::unique_ptr<net::Task> task_;  // declared last, because it uses the other members
};

// The port's side of a call.
class SnapshotService::Stream final : public rpc::Exchange {
 public:
  Stream(SnapshotService* service, rpc::Client* client)
      : service_(*service),
        client_(*client),
        id_(service->streams_.Add(this)),
        allows_stale_(client->Header(net::kAllowStaleHeader) == "true") {}
  ~Stream() override {
    service_.streams_.Remove(id_);
    if (snapshot_ != nullptr) {
      snapshot_->Cancel();
    }
  }

  void OnMessage(std::string message) override {
    if (std::exchange(has_begun_, true)) {
      return;
    }
    if (!pb::SnapshotRequest().ParseFromString(message)) {
      End(MalformedRequest());
      return;
    }
    snapshot_ = service_.Begin(id_, client_.credentials(), allows_stale_);
    if (snapshot_ == nullptr) {
      End(Error(Reason::kOverloaded));
    }
  }
  void OnHalfClosed() override {
    if (!std::exchange(has_begun_, true)) {
      End(MalformedRequest());
    }
  }
  void OnWritable() override {
    if (snapshot_ != nullptr) {
      snapshot_->NotifyWritable();
    }
  }

  void Send(const std::vector<std::string>& messages) {
    for (const std::string& message : messages) {
      client_.SendBytes(message);
    }
    if (client_.waiting_bytes() <= rpc::Client::kWritableBelowBytes) {
      OnWritable();
    }
  }
  void End(const absl::Status& status) { client_.Finish(ToStatus(status)); }

 private:
  SnapshotService& service_;
  rpc::Client& client_;
  const std::uint64_t id_;
  const bool allows_stale_;
  bool has_begun_ = false;
  std::shared_ptr<SnapshotTask> snapshot_;
};

void SnapshotService::SnapshotTask::PostToStream(std::vector<std::string> messages,
                                                 std::optional<absl::Status> end) {
  service_.run_(
      [&service = service_, id = stream_, messages = std::move(messages), end = std::move(end)] {
        Stream* const stream = service.streams_.Find(id);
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

SnapshotService::SnapshotService(const ServiceContext* context, std::atomic<std::size_t>* running,
                                 RunOnPort run)
    : context_(*context), running_(*running), run_(std::move(run)) {}

SnapshotService::~SnapshotService() { Stop(); }

RpcTable SnapshotService::Rpcs() {
  return {
      {methods::kSnapshot,
       [this](rpc::Client* client) { return std::make_unique<Stream>(this, client); }},
  };
}

void SnapshotService::Stop() {
  for (const std::shared_ptr<SnapshotTask>& task : tasks_) {
    task->Cancel();
  }
  for (const std::shared_ptr<SnapshotTask>& task : tasks_) {
    task->Join();
  }
  tasks_.clear();
}

std::shared_ptr<SnapshotService::SnapshotTask> SnapshotService::Begin(std::uint64_t stream,
                                                                      kv::Credentials credentials,
                                                                      bool allows_stale) {
  tasks_.erase(std::remove_if(tasks_.begin(), tasks_.end(),
                              [](const auto& task) { return task->has_ended(); }),
               tasks_.end());
  if (running_++ >= kConcurrentSnapshotsMax) {
    --running_;
    return nullptr;
  }
  return tasks_.emplace_back(
      std::make_shared<SnapshotTask>(this, stream, std::move(credentials), allows_stale));
}

}  // namespace lockstep::server::etcd
