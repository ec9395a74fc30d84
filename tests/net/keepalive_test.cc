// The client's pings, against a server as strict as etcd's are.

#include <grpcpp/server.h>
#include <grpcpp/server_builder.h>
#include <gtest/gtest.h>

#include <chrono>
#include <memory>
#include <string>

#include "net/client.h"
#include "net/client/watcher.h"
#include "net/proto/etcd/rpc.grpc.pb.h"

namespace lockstep::net {
namespace {

namespace pb = etcdserverpb;

// Creates watches and sends no events. Closes a connection that pings more often than every five seconds.
class StrictServer final : public pb::Watch::Service {
 public:
  StrictServer() {
    grpc::ServerBuilder builder;
    int port = 0;
    builder.AddListeningPort("127.0.0.1:0", grpc::InsecureServerCredentials(), &port);
    builder.AddChannelArgument(GRPC_ARG_HTTP2_MIN_RECV_PING_INTERVAL_WITHOUT_DATA_MS, 5000);
    builder.AddChannelArgument(GRPC_ARG_HTTP2_MAX_PING_STRIKES, 1);
    builder.RegisterService(this);
    server_ = builder.BuildAndStart();
    address_ = "127.0.0.1:" + std::to_string(port);
  }
  ~StrictServer() override { server_->Shutdown(std::chrono::system_clock::now()); }

  const std::string& address() const { return address_; }

 private:
  grpc::Status Watch(
      grpc::ServerContext*,
      grpc::ServerReaderWriter<pb::WatchResponse, pb::WatchRequest>* stream) override {
    for (pb::WatchRequest request; stream->Read(&request);) {
      pb::WatchResponse response;
      response.set_created(true);
      stream->Write(response);
    }
    return grpc::Status::OK;
  }

  std::string address_;
  std::unique_ptr<grpc::Server> server_;
};

TEST(KeepaliveTest, AServerThatAllowsFewPingsKeepsASilentWatchOpen) {
  // A client that pinged every second would have lost its connection after four.
  constexpr Duration kSilence = Seconds(5);
  const StrictServer server;
  ClientOptions options;
  options.endpoints = {server.address()};
  const absl::StatusOr<std::unique_ptr<Client>> client = Client::Connect(options);
  ASSERT_TRUE(client.ok()) << client.status();
  Watcher watcher(client->get(), {.keys = {{"k"}}});
  while (watcher.begun() == 0) {
    ASSERT_EQ(watcher.Wait(Milliseconds(50)), Watcher::Next::kNothing);
  }
  EXPECT_EQ(watcher.Wait(kSilence), Watcher::Next::kNothing);
  EXPECT_EQ(watcher.begun(), 1u);
  EXPECT_EQ(watcher.member(), server.address());
}

}  // namespace
}  // namespace lockstep::net
