#include "server/shell/rpc/node_transport.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include <memory>
#include <string>
#include <utility>

#include "net/proto/cluster.pb.h"
#include "net/status.h"
#include "net/system_environment.h"
#include "server/node/rpc/call.h"
#include "server/node/rpc/invoke.h"
#include "server/shell/os/listener.h"
#include "server/shell/rpc/port.h"

namespace lockstep::server::rpc {
namespace {

class NodeTransportTest : public testing::Test {
 protected:
  void SetUp() override {
    absl::StatusOr<std::unique_ptr<Listener>> bound = Listener::Bind({"127.0.0.1", 0});
    ASSERT_TRUE(bound.ok()) << bound.status();
    listener_ = *std::move(bound);
    address_ = listener_->address().ToString();
  }

  void TearDown() override {
    listener_.reset();
    if (port_ != nullptr) {
      port_->Stop(Milliseconds(200));
    }
  }

  // Responds to a request for node 1, and refuses the others with a detail.
  void Serve() {
    PortOptions options;
    options.methods["/test/Transfer"] = Unary<Call>([](std::unique_ptr<Call> call) {
      v1::TransferLeadershipRequest request;
      if (request.ParseFromString(call->request) && request.node_id() == 1) {
        call->SetMessage(request);
      } else {
        call->status = {.code = absl::StatusCode::kUnavailable,
                        .text = "refused",
                        .detail_name = net::kErrorMetadataKey,
                        .detail = std::string("\0\xff", 2)};
      }
      Call::Return(std::move(call));
    });
    port_ = std::make_unique<Port>(std::move(options));
    ASSERT_TRUE(listener_->Start(0, [this](int connection) { port_->Serve(connection); }).ok());
  }

  static net::CallParameters Within(Duration timeout) {
    return {.deadline = net::SystemEnvironment().Now() + timeout};
  }

  NodeTransport transport_{nullptr, ""};
  std::unique_ptr<Port> port_;
  std::unique_ptr<Listener> listener_;
  std::string address_;
};

TEST_F(NodeTransportTest, ReturnsTheResponseOrTheErrorWithItsDetail) {
  Serve();
  v1::TransferLeadershipRequest request;
  request.set_node_id(1);
  const auto response = Invoke<v1::TransferLeadershipResponse>(
      transport_, address_, "/test/Transfer", request, Within(Seconds(60)));
  ASSERT_TRUE(response.ok()) << response.status();
  EXPECT_EQ(response->node_id(), 1U);

  const net::CallStatus status =
      transport_.Call(address_, "/test/Transfer", "", Within(Seconds(60))).status;
  EXPECT_EQ(status.code, absl::StatusCode::kUnavailable);
  EXPECT_EQ(status.text, "refused");
  EXPECT_EQ(status.detail, std::string("\0\xff", 2));
  EXPECT_TRUE(status.was_sent);
}

TEST_F(NodeTransportTest, ARequestWithoutAConnectionWasNotSent) {
  // No TCP connection can have port 0.
  for (const char* address : {"127.0.0.1:0", "no address"}) {
    const net::CallStatus status =
        transport_.Call(address, "/test/Transfer", "", Within(Seconds(60))).status;
    EXPECT_EQ(status.code, absl::StatusCode::kUnavailable) << address;
    EXPECT_FALSE(status.was_sent) << address;
  }
}

TEST_F(NodeTransportTest, ARequestThatGetsNoResponseWasSent) {
  int connection = -1;
  ASSERT_TRUE(listener_->Start(0, [&connection](int accepted) { connection = accepted; }).ok());
  const net::CallStatus status =
      transport_.Call(address_, "/test/Transfer", "", Within(Seconds(1))).status;
  listener_.reset();
  close(connection);
  EXPECT_EQ(status.code, absl::StatusCode::kDeadlineExceeded);
  EXPECT_TRUE(status.was_sent);
}

}  // namespace
}  // namespace lockstep::server::rpc
