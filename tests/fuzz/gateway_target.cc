#include <cstddef>
#include <functional>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/assert.h"
#include "net/proto/etcd/rpc.pb.h"
#include "server/node/rpc/call.h"
#include "server/shell/http/gateway.h"
#include "server/shell/os/mailbox.h"
#include "tests/fuzz/target.h"

namespace lockstep::fuzz {
namespace {

namespace rpc = server::rpc;

template <class Request, class Response>
rpc::Method ParsingMethod() {
  return rpc::Unary<rpc::Call>([](std::unique_ptr<rpc::Call> call) {
    if (Request().ParseFromString(call->request)) {
      call->SetMessage(Response());
    } else {
      call->status = {.code = absl::StatusCode::kInvalidArgument, .text = call->request};
    }
    rpc::Call::Return(std::move(call));
  });
}

class AbortingWatch final : public rpc::Exchange {
 public:
  explicit AbortingWatch(rpc::Client* client) : client_(*client) {}
  void OnMessage(std::string message) override { last_ = std::move(message); }
  // Any bytes may be part of an error's text.
  void OnHalfClosed() override {
    client_.Finish({.code = absl::StatusCode::kAborted, .text = last_});
  }

 private:
  rpc::Client& client_;
  std::string last_;
};

// The first line is the path, the second a header, and the rest the body. Every request must get one JSON response.
void ReadGatewayRequest(std::string_view bytes) {
  static const rpc::Methods methods = {
      {"/etcdserverpb.KV/Txn",
       ParsingMethod<etcdserverpb::TxnRequest, etcdserverpb::TxnResponse>()},
      {"/etcdserverpb.Auth/RoleGrantPermission",
       ParsingMethod<etcdserverpb::AuthRoleGrantPermissionRequest,
                     etcdserverpb::AuthRoleGrantPermissionResponse>()},
      {"/etcdserverpb.Watch/Watch",
       {.open = [](rpc::Client* client) { return std::make_unique<AbortingWatch>(client); }}}};
  // The gateway translates large or busy bodies on a thread of its own, which adds tasks too.
  static server::Mailbox<std::function<void()>> tasks;
  static server::etcd::Gateway gateway(
      methods, [](std::function<void()> task) { tasks.Put(std::move(task)); }, 1);
  const auto await_and_run_tasks = [] {
    std::vector<std::function<void()>> taken;
    tasks.TakeAll(std::nullopt, &taken);
    for (const std::function<void()>& task : taken) {
      task();
    }
  };
  const auto take_until = [&bytes](char end) {
    const std::string_view part = bytes.substr(0, bytes.find(end));
    bytes.remove_prefix(part.size() + (part.size() < bytes.size() ? 1 : 0));
    return part;
  };

  server::HttpRequest request;
  request.method = "POST";
  request.path = take_until('\n');
  const std::string_view name = take_until(':');
  request.TakeHeader(name, take_until('\n'));
  request.body = bytes;
  std::unique_ptr<server::HttpResponse> response =
      gateway.Api(0).serve(std::move(request), [] { tasks.Put([] {}); });
  std::optional<server::HttpResponse::Chunk> chunk = response->Next();
  while (!chunk.has_value()) {  // a lost response ends in the fuzzer's timeout
    await_and_run_tasks();
    chunk = response->Next();
  }
  CORE_ASSERT(chunk->is_last && nlohmann::json::accept(chunk->text));
  response.reset();
  while (tasks.size() > 0) {
    await_and_run_tasks();
  }
}

std::vector<std::string> GatewayRequests() {
  return {
      "/v3/kv/txn\ngrpc-timeout:5S\n"
      R"({"compare":[{"key":"aw==","target":"MOD","mod_revision":"7"}],)"
      R"("success":[{"request_txn":{"failure":[{"requestPut":{"key":"aw==","lease":1e3}}]}}]})",
      "/v3beta/auth/role/grant\nauthorization:token.1\n"
      R"({"name":"r\u00e9\"","perm":{"permType":2,"key":"aw"}})",
      "/v3/watch\ngrpc-metadata-hasleader:true\n"
      R"({"create_request":{"key":"/w==","filters":["NOPUT"]}} {"progress_request":{}})"};
}

}  // namespace

const Target kGateway{"gateway", ReadGatewayRequest, GatewayRequests};

}  // namespace lockstep::fuzz
