// The limits of a connection that has yet to present credentials.

#include <gtest/gtest.h>

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "tests/server/shell/rpc/http2_connection_fixture.h"

namespace lockstep::server::rpc {
namespace {

constexpr char kLogin[] = "/etcdserverpb.Auth/Authenticate";

// Only the token "valid" passes the check.
class AnonymousConnectionTest : public Http2ConnectionTest {
 protected:
  AnonymousConnectionTest() {
    dependencies_.anonymous.requires_credentials = [] { return true; };
    dependencies_.anonymous.check = [this](std::string_view, std::unique_ptr<Call> call) {
      ASSERT_EQ(check_, nullptr);
      check_ = std::move(call);
    };
    dependencies_.methods[kLogin] =
        Unary<Call>([this](std::unique_ptr<Call> call) { served_.push_back(std::move(call)); });
  }

  // Completes all credential checks, and returns their number.
  int CompleteChecks() {
    int checks = 0;
    for (Pump(); check_ != nullptr || connection_->has_input(); Pump()) {
      if (check_ != nullptr) {
        ++checks;
        if (check_->metadata.token != "valid") {
          check_->status = {.code = absl::StatusCode::kUnauthenticated, .text = "invalid"};
        }
        Return(std::move(check_));
      }
      EXPECT_TRUE(connection_->Receive({}, now_));
    }
    return checks;
  }

  std::unique_ptr<Call> check_;
};

TEST_F(AnonymousConnectionTest, NoBodyIsReadBeforeTheCheckAndOneValidTokenIsEnough) {
  client_.Call(kUnary, std::string(500'000, 'v'), {{"token", "valid"}});
  client_.Call(kUnary, std::string(500'000, 'v'));
  Pump();
  EXPECT_TRUE(connection_->is_paused());
  EXPECT_EQ(dependencies_.usage->receiving_bytes, 0U);
  EXPECT_EQ(CompleteChecks(), 1);
  EXPECT_EQ(served_.size(), 2U);
  EXPECT_FALSE(connection_->is_anonymous());
}

TEST_F(AnonymousConnectionTest, OnlyFewSmallDeniedCallsReachTheirMethod) {
  const std::int32_t large = client_.Call(kUnary, std::string(20'000, 'v'), {{"token", "wrong"}});
  std::int32_t last = 0;
  for (int i = 0; i < 90; ++i) {
    last = client_.Call(kUnary, std::string(768, 'v'));
  }
  EXPECT_EQ(CompleteChecks(), 91);
  EXPECT_EQ(served_.size(), 64U);
  EXPECT_EQ(StatusOf(large), "16");
  EXPECT_EQ(StatusOf(last), "16");
  now_ = now_ + Seconds(1);
  client_.Call(kUnary, "v");
  CompleteChecks();
  EXPECT_EQ(served_.size(), 65U);
}

TEST_F(AnonymousConnectionTest, EachDeniedWatchStreamGetsAResponseAndMayResume) {
  dependencies_.methods[kEcho].access = Access::kKnownToken;
  {
    const net::MutexLock lock(dependencies_.usage->mutex);
    dependencies_.usage->denied_requests = DeniedRequestAllowance(0);
  }
  const std::string create = Framed(Message("create"));
  const std::int32_t stream = client_.CallRaw(kEcho, create + create, {{"token", "expired"}});
  CompleteChecks();
  EXPECT_EQ(client_.response(stream).body, create);
  EXPECT_EQ(StatusOf(stream), "14");
}

TEST_F(AnonymousConnectionTest, ManyDeniedWatchesNeitherExhaustMemoryNorBlockAValidToken) {
  dependencies_.methods[kEcho].access = Access::kKnownToken;
  connection_ = std::make_unique<Http2Connection>(7, "", &dependencies_);
  for (int i = 0; i < 300; ++i) {
    client_.Open(kEcho, {{"token", "expired"}});
  }
  CompleteChecks();
  EXPECT_LT(connection_->CountBytes(), 1U << 20);
  const int denied = open_echoes_;
  for (int i = 0; i < 300; ++i) {
    client_.Open(kEcho, {{"token", "valid"}});
  }
  CompleteChecks();
  EXPECT_EQ(open_echoes_, denied + 300);
}

TEST_F(AnonymousConnectionTest, AStreamThatEndsWithItsHeadersIsOpenedAfterTheCheck) {
  const std::int32_t stream = client_.CallRaw(kEcho, "", {{"token", "valid"}});
  Pump();
  EXPECT_EQ(open_echoes_, 0);
  CompleteChecks();
  EXPECT_EQ(StatusTextOf(stream), "end");
}

TEST_F(AnonymousConnectionTest, LoginSkipsTheTokenCheckAndSeesCancellation) {
  const std::int32_t stream = client_.Call(kLogin, "name", {{"token", "old"}});
  EXPECT_EQ(CompleteChecks(), 0);
  ASSERT_EQ(served_.size(), 1U);
  const auto& login = *served_.front();
  EXPECT_EQ(login.metadata.token, "");
  EXPECT_FALSE(login.cancellation.is_canceled());
  client_.Cancel(stream);
  CompleteChecks();
  EXPECT_TRUE(login.cancellation.is_canceled());
}

TEST_F(AnonymousConnectionTest, OnlyASuccessfulLoginLiftsTheLimits) {
  for (const auto code : {absl::StatusCode::kInvalidArgument, absl::StatusCode::kOk}) {
    client_.Call(kLogin, "name");
    CompleteChecks();
    served_.at(0)->status.code = code;
    RespondToNext();
    EXPECT_EQ(connection_->is_anonymous(), code != absl::StatusCode::kOk);
  }
}

TEST_F(AnonymousConnectionTest, BoundsTheFramesPerTurn) {
  for (int i = 0; i < 90; ++i) {
    client_.Call(kLogin, "name");
  }
  ASSERT_TRUE(connection_->Receive(client_.Output(), now_));
  EXPECT_LE(dependencies_.usage->streams, 32U);
  CompleteChecks();
  EXPECT_EQ(served_.size(), 90U);
}

}  // namespace
}  // namespace lockstep::server::rpc
