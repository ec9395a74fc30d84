// Writes of etcd's API to servers with and without lockstep.v1.Kv/Execute.

#include <gtest/gtest.h>

#include <deque>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "net/client.h"
#include "net/system_environment.h"
#include "net/transport.h"

namespace lockstep::net {
namespace {

namespace pb = etcdserverpb;
using Names = std::vector<std::string>;

// Returns the scripted results in order, and records the names of the called methods.
class ScriptedTransport final : public StreamingTransport {
 public:
  CallResult Call(const std::string&, std::string_view method, std::string_view,
                  const CallParameters&) override {
    called.emplace_back(method.substr(method.rfind('/') + 1));
    if (script.empty()) {
      return {{.code = absl::StatusCode::kUnavailable, .was_sent = false}};
    }
    CallResult result = std::move(script.front());
    script.pop_front();
    return result;
  }
  absl::StatusOr<Names> LookUp(const std::string&, const std::string&, Duration) override {
    return Names();
  }
  std::unique_ptr<CallStream> Open(const std::string&, std::string_view,
                                   const CallParameters&) override {
    return nullptr;
  }

  std::deque<CallResult> script;
  Names called;
};

CallResult Unimplemented() { return {{.code = absl::StatusCode::kUnimplemented}}; }
CallResult Lost() { return {{.code = absl::StatusCode::kUnavailable, .text = "Socket closed"}}; }
CallResult Refused(absl::StatusCode code, const std::string& text) {
  return {{.code = code, .text = "etcdserver: " + text}};
}
CallResult Served(const std::string& response = "") { return {{}, response}; }
CallResult SessionOpened() {
  v1::OpenSessionResponse response;
  response.set_session_id(1);
  return Served(response.SerializeAsString());
}

class ClientFallbackTest : public testing::Test {
 protected:
  ClientFallbackTest() {
    write_.add_success()->mutable_request_put()->set_key("k");
    ClientOptions options;
    options.endpoints = {"a:1", "b:1"};
    options.backoff_min = Milliseconds(1);
    client_ = *Client::Create(options, &SystemEnvironment(), transport_);
  }

  const std::shared_ptr<ScriptedTransport> transport_ = std::make_shared<ScriptedTransport>();
  std::unique_ptr<Client> client_;
  pb::TxnRequest write_;
};

TEST_F(ClientFallbackTest, WithSessionsALostWriteIsRetried) {
  transport_->script = {Served(), SessionOpened(), Lost(), Served()};
  EXPECT_TRUE(client_->Txn(write_).done());
  EXPECT_EQ(transport_->called, (Names{"Execute", "OpenSession", "Execute", "Execute"}));
}

TEST_F(ClientFallbackTest, WithoutSessionsOnlyARefusedWriteIsRetried) {
  transport_->script = {Unimplemented(), Refused(absl::StatusCode::kUnavailable, "no leader"),
                        Lost(), Served()};
  EXPECT_NE(client_->Txn(write_).unknown(), nullptr);
  EXPECT_EQ(transport_->called, (Names{"Execute", "Txn", "Txn"}));
}

TEST_F(ClientFallbackTest, AnIdempotentWriteIsRetriedWithoutSessions) {
  transport_->script = {Unimplemented(), Lost(), Served()};
  EXPECT_TRUE(client_->Txn(write_, {}, {.idempotent = true}).done());
}

TEST_F(ClientFallbackTest, AWriteThatMayHaveBeenExecutedNeverLeavesItsSession) {
  transport_->script = {Served(), SessionOpened(), Lost(), Unimplemented(), Served()};
  EXPECT_TRUE(client_->Txn(write_).done());
  EXPECT_EQ(transport_->called, (Names{"Execute", "OpenSession", "Execute", "Execute", "Execute"}));
}

TEST_F(ClientFallbackTest, ARetriedGrantReportsTheTtlThatWasGranted) {
  pb::LeaseTimeToLiveResponse lease;
  lease.set_grantedttl(5);
  transport_->script = {Lost(),
                        Refused(absl::StatusCode::kFailedPrecondition, "lease already exists"),
                        Served(lease.SerializeAsString())};
  pb::LeaseGrantRequest request;
  request.set_ttl(1);
  const Outcome<pb::LeaseGrantResponse> granted = client_->LeaseGrant(request);
  ASSERT_TRUE(granted.done());
  EXPECT_GT(granted.value().id(), 0);
  EXPECT_EQ(granted.value().ttl(), 5);
}

TEST_F(ClientFallbackTest, ARetriedRevocationIsDoneOnlyIfTheLeaseIsGone) {
  transport_->script = {Lost(), Refused(absl::StatusCode::kNotFound, "requested lease not found"),
                        Lost(), Refused(absl::StatusCode::kPermissionDenied, "permission denied")};
  EXPECT_TRUE(client_->LeaseRevoke(7).done());
  EXPECT_NE(client_->LeaseRevoke(7).unknown(), nullptr);
}

}  // namespace
}  // namespace lockstep::net
