// The client for etcd's API, against a server as strict as etcd's are.

#include "server/tools/ctl/etcd_client.h"

#include <grpcpp/client_context.h>
#include <grpcpp/server.h>
#include <grpcpp/server_builder.h>
#include <gtest/gtest.h>

#include <chrono>
#include <future>
#include <memory>
#include <optional>
#include <string>

#include "net/proto/etcd/rpc.grpc.pb.h"

namespace lockstep::server::ctl {
namespace {

// Says nothing to those who watch. Ends connections on which pings come sooner than every five seconds.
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
    }
    return grpc::Status::OK;
  }

  std::string address_;
  std::unique_ptr<grpc::Server> server_;
};

TEST(EtcdClientTest, AServerThatAllowsFewPingsKeepsASilentWatchOpen) {
  // A client that pinged every second would have lost its connection after four.
  constexpr std::chrono::seconds kSilence(5);
  const StrictServer server;
  EtcdClient client({.endpoints = {server.address()}});
  const std::optional<EtcdClient::Member> member = client.Connected();
  ASSERT_TRUE(member.has_value());
  grpc::ClientContext context;
  const auto stream = pb::Watch::NewStub(member->channel)->Watch(&context);
  std::future<bool> news = std::async(std::launch::async, [&stream] {
    pb::WatchResponse response;
    return stream->Read(&response);
  });
  EXPECT_EQ(news.wait_for(kSilence), std::future_status::timeout);
  context.TryCancel();
  EXPECT_FALSE(news.get());
  EXPECT_EQ(stream->Finish().error_code(), grpc::StatusCode::CANCELLED);
}

}  // namespace
}  // namespace lockstep::server::ctl
