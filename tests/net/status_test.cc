#include "net/status.h"

#include <grpcpp/create_channel.h>
#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <vector>

#include "net/proto/kv.grpc.pb.h"
#include "net/shell/call_status.h"
#include "tests/net/fake_kv.h"

namespace lockstep::net {
namespace {

// One row of the table in net/status.h.
struct Row {
  Error error;
  grpc::StatusCode code;
  bool certain;
};

Error NotLeader() { return FromRefusal({Reason::kNotLeader, {3}, "follower"}, "127.0.0.1:1234"); }

std::vector<Row> Table() {
  using grpc::StatusCode;
  return {
      {NotLeader(), StatusCode::UNAVAILABLE, true},
      {FromRefusal({Reason::kOverloaded, {}, "full"}, ""), StatusCode::RESOURCE_EXHAUSTED, true},
      {FromRefusal({Reason::kInvalid, {}, "key is empty"}, ""), StatusCode::INVALID_ARGUMENT, true},
      {FromRefusal({Reason::kDropped, {}, "overwritten"}, ""), StatusCode::ABORTED, true},
      {FromRefusal({Reason::kTimedOut, {}, "deposed"}, ""), StatusCode::UNKNOWN, false},
      {FromRefusal({Reason::kNoSpace, {}, "no space"}, ""), StatusCode::RESOURCE_EXHAUSTED, true},
      {FromRejection(Reason::kUnknownSession), StatusCode::FAILED_PRECONDITION, true},
      {FromRejection(Reason::kAcknowledged), StatusCode::FAILED_PRECONDITION, true},
      {FromRejection(Reason::kTooManyUnacknowledged), StatusCode::RESOURCE_EXHAUSTED, true},
      {FromRejection(Reason::kTooManySessions), StatusCode::RESOURCE_EXHAUSTED, true},
      {FromRejection(Reason::kUndecodable), StatusCode::UNIMPLEMENTED, true},
      {FromRejection(Reason::kLeaseNotFound), StatusCode::INVALID_ARGUMENT, true},
      {InvalidError("keys is empty"), StatusCode::INVALID_ARGUMENT, true},
      {OverloadedError("queue"), StatusCode::RESOURCE_EXHAUSTED, true},
      {ShuttingDownError(), StatusCode::UNAVAILABLE, true},
      {UnknownError("stopped"), StatusCode::UNKNOWN, false},
  };
}

class StatusTest : public testing::Test {
 protected:
  // What a client gets of a read that is answered so.
  grpc::Status Ask(const FakeNode::Answer& answer, grpc::ClientContext* context) {
    node_.Script({answer});
    v1::GetRequest request;
    request.add_keys("k");
    v1::GetResponse response;
    return stub_->Get(context, request, &response);
  }

  FakeNode node_{std::make_shared<FakeCluster>()};
  std::unique_ptr<v1::Kv::Stub> stub_ =
      v1::Kv::NewStub(grpc::CreateChannel(node_.address(), grpc::InsecureChannelCredentials()));
};

TEST_F(StatusTest, EveryErrorArrivesAsItWasSentWithTheCodeOfTheTable) {
  for (const Row& row : Table()) {
    grpc::ClientContext context;
    const grpc::Status status = Ask({.step = {}, .error = row.error}, &context);
    EXPECT_EQ(status.error_code(), row.code) << row.error.text;
    EXPECT_EQ(ErrorOf(CallStatusOf(status, context)), row.error) << row.error.text;
    EXPECT_EQ(row.error.certain, row.certain) << row.error.text;
  }
}

TEST_F(StatusTest, ABrokenConnectionLeavesOpenWhatHappened) {
  grpc::ClientContext context;
  const grpc::Status status =
      Ask({.step = FakeNode::Step::kLoseReply, .error = std::nullopt}, &context);
  const Error error = ErrorOf(CallStatusOf(status, context));
  // The same code as "not the leader", which is certain.
  EXPECT_EQ(status.error_code(), grpc::StatusCode::UNAVAILABLE);
  EXPECT_EQ(error.kind, ErrorKind::kUnknown);
  EXPECT_FALSE(error.certain);
}

TEST_F(StatusTest, ADeadlineThatPassedLeavesOpenWhatHappened) {
  grpc::ClientContext context;
  context.set_deadline(std::chrono::system_clock::now() + std::chrono::milliseconds(30));
  const grpc::Status status = Ask({.step = FakeNode::Step::kHang, .error = std::nullopt}, &context);
  const Error error = ErrorOf(CallStatusOf(status, context));
  EXPECT_EQ(error.kind, ErrorKind::kDeadline);
  EXPECT_FALSE(error.certain);
}

TEST(EtcdErrorTest, WhatIsCertain) {
  using absl::StatusCode;
  const auto error = [](StatusCode code, const char* text) {
    return ErrorOfEtcd({.code = code, .text = text});
  };
  EXPECT_EQ(
      error(StatusCode::kOutOfRange, "etcdserver: mvcc: required revision has been compacted"),
      FromRejection(Reason::kCompacted));
  EXPECT_FALSE(error(StatusCode::kUnavailable,
                     "etcdserver: request timed out, possibly due to connection lost")
                   .certain);
  EXPECT_TRUE(error(StatusCode::kUnavailable, "etcdserver: no leader").certain);
  EXPECT_FALSE(error(StatusCode::kUnavailable, "Socket closed").certain);
  EXPECT_FALSE(error(StatusCode::kUnknown, "no leader").certain);
  EXPECT_EQ(error(StatusCode::kInvalidArgument, "etcdserver: key is not provided"),
            InvalidError("key is not provided"));
  EXPECT_EQ(error(StatusCode::kDeadlineExceeded, "").kind, ErrorKind::kDeadline);
}

TEST(EtcdErrorTest, CausesAreTypes) {
  using absl::StatusCode;
  const auto cause = [](StatusCode code, const char* text) {
    return ErrorOfEtcd({.code = code, .text = text}).cause;
  };
  EXPECT_EQ(cause(StatusCode::kInvalidArgument, "etcdserver: request is too large"),
            ErrorCause::kRequestTooLarge);
  EXPECT_EQ(
      cause(StatusCode::kResourceExhausted, "etcdserver: the answer is too large: ask for less"),
      ErrorCause::kResponseTooLarge);
  EXPECT_EQ(cause(StatusCode::kPermissionDenied, "anything"), ErrorCause::kPermissionDenied);
  EXPECT_EQ(cause(StatusCode::kUnauthenticated, "etcdserver: invalid auth token"),
            ErrorCause::kUnauthenticated);
  EXPECT_EQ(cause(StatusCode::kUnimplemented, ""), ErrorCause::kUnimplemented);
  EXPECT_EQ(
      ErrorOfCancelReason("rpc error: code = PermissionDenied desc = etcdserver: permission denied")
          .cause,
      ErrorCause::kPermissionDenied);
}

TEST(ErrorTest, NamesAreDistinct) {
  std::set<std::string_view> names;
  for (int kind = 1; kind <= static_cast<int>(ErrorKind::kClosed); ++kind) {
    EXPECT_TRUE(names.insert(Name(static_cast<ErrorKind>(kind))).second) << kind;
  }
}

}  // namespace
}  // namespace lockstep::net
