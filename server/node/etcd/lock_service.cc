#include "server/node/etcd/lock_service.h"

#include <string>
#include <utility>

#include "net/proto/etcd/lock.pb.h"
#include "server/node/etcd/errors.h"
#include "server/node/etcd/key_queue.h"

namespace lockstep::server::etcd {
namespace {

class LockCall final : public QueueCall {
 public:
  using QueueCall::QueueCall;

 private:
  void Start(const std::string& bytes) override {
    v3lockpb::LockRequest request;
    if (request.ParseFromString(bytes)) {
      Enter(std::move(*request.mutable_name()), request.lease(), {}, false);
    } else {
      Fail(MalformedRequest());
    }
  }

  void OnAcquired(Revision now) override {
    v3lockpb::LockResponse response;
    FillHeader(node(), now, response.mutable_header());
    response.set_key(key());
    Succeed(response);
  }

  absl::Status KeyLostError() const override {
    return {absl::StatusCode::kUnknown, "mutex: session is expired"};
  }
};

struct Unlock {
  static absl::StatusOr<RequestBody> Prepare(const v3lockpb::UnlockRequest& request) {
    if (request.key().empty()) {
      return NoKey();
    }
    kv::Transact unlock;
    unlock.transaction.then.emplace_back(
        kv::DeleteRange{.keys = {request.key()}, .without_previous = true});
    return RequestBody(std::move(unlock));
  }
  static absl::Status FillResponse(const ReplyResult&, v3lockpb::UnlockResponse*) {
    return absl::OkStatus();
  }
};

}  // namespace

void AddLock(MultiStepCalls* calls, rpc::Methods* methods) {
  rpc::Methods& all = *methods;
  all["/v3lockpb.Lock/Lock"] = MethodOf<LockCall>(calls);
  all["/v3lockpb.Lock/Unlock"] =
      MethodOf<SingleStepCall<v3lockpb::UnlockRequest, v3lockpb::UnlockResponse, Unlock>>(calls);
}

}  // namespace lockstep::server::etcd
