// A node's side of admission: cancellation, timeouts, and the record of what requests have waited for.

#include "server/node/runtime/pending_calls.h"

#include <gtest/gtest.h>

#include <cstddef>
#include <memory>
#include <optional>
#include <utility>
#include <variant>
#include <vector>

#include "tests/core/replica/replicas.h"

namespace lockstep::server {
namespace {

class PendingCallsTest : public ThreeReplicasTest {
 protected:
  using Ids = std::vector<RequestId>;

  Replica& leader() { return replicas_.replica(leader_); }
  Instant At(Duration time) const { return replicas_.now() + time; }

  // No message is delivered, so a request that starts stays pending.
  RequestId Add(ClientRequest request) {
    request.deadline = Instant::Never();
    request.done = [this](ReplyResult&& reply, MemoryHold&&) {
      replies_.push_back(std::move(reply));
    };
    EXPECT_FALSE(inbox_.Enter(request).has_value());
    Request added = calls_.Add(std::move(request), leader(), At({}));
    const RequestId id = added.id;
    Start(leader().Admit(std::move(added), At({})), {});
    Start(leader().TakeAdmitted(At({})), {});
    return id;
  }
  void Start(std::optional<Admitted> admitted, Duration time) {
    if (admitted) {
      calls_.Start(*admitted, At(time));
      leader().Submit(*std::move(admitted), At(time));
    }
    for (Reply& reply : leader().TakeEffects().replies) {
      calls_.Respond(std::move(reply), leader(), withholds_keys_, At(time));
    }
  }

  bool withholds_keys_ = false;
  AdmissionLimits limits_;
  InboxLimits inbox_{limits_};
  MemoryMeter large_responses_;
  PendingCalls calls_{Milliseconds(1), &inbox_, &large_responses_};
  std::vector<ReplyResult> replies_;
};

TEST_F(PendingCallsTest, CancelsRequestsThatAreStuckForTheirTimeout) {
  const RequestId read = Add({.body = Read{.keys = {"k"}}, .stuck_timeout = Seconds(7)});
  const RequestId write = Add({.body = PutCommand("k", "v"), .stuck_timeout = Seconds(7)});
  Add({.body = PutCommand("k", "v")});
  EXPECT_EQ(calls_.TakeCanceled(leader(), At(Seconds(6))), Ids());
  EXPECT_EQ(calls_.TakeCanceled(leader(), At(Seconds(7))), (Ids{read, write}));
}

TEST_F(PendingCallsTest, WaitingForAShareIsNotBeingStuck) {
  leader().SetCapacity({.pending_requests_max = 1});
  Add({.body = PutCommand("k", "v")});
  Add({.body = PutCommand("k", "v"), .stuck_timeout = Seconds(7)});
  EXPECT_EQ(calls_.TakeCanceled(leader(), At(Seconds(60))), Ids());
  EXPECT_FALSE(leader().TakeAdmitted(At(Seconds(60))).has_value());
}

TEST_F(PendingCallsTest, AnAbandonedWriteKeepsItsShareOnceItHasStarted) {
  leader().SetCapacity({.pending_requests_max = 2});
  CancelToken token;
  std::shared_ptr<void> client = token.Attach();
  const RequestId read = Add({.body = Read{.keys = {"k"}}, .cancellation = token});
  Add({.body = PutCommand("k", "started"), .cancellation = token});
  Add({.body = PutCommand("k", "queued"), .cancellation = token});
  EXPECT_EQ(calls_.TakeCanceled(leader(), At(Seconds(1))), Ids());
  client.reset();
  EXPECT_EQ(calls_.TakeCanceled(leader(), At(Seconds(2))), Ids{read});
  Start(leader().TakeAdmitted(At(Seconds(2))), Seconds(2));
  ASSERT_EQ(replies_.size(), 1U);
  EXPECT_EQ(std::get<Refusal>(replies_.front()).reason, Reason::kQueueFull);
  EXPECT_EQ(inbox_.counts().requests, 0U);
}

TEST_F(PendingCallsTest, RecordsWhatARequestWaitsFor) {
  leader().SetCapacity({.pending_requests_max = 1});
  RequestRecord trace{.since = At({})};
  Add({.body = PutCommand("k", "v")});
  Add({.body = PutCommand("k", "v"), .trace = &trace, .arrived = At({})});
  calls_.SamplePhases(leader(), At(Milliseconds(1)));
  EXPECT_EQ(trace.waited_for, WaitReason::kPendingRequests);
  EXPECT_EQ(trace.phases[static_cast<std::size_t>(RequestPhase::kQueue)], Milliseconds(1));
  EXPECT_EQ(inbox_.counts().waited[static_cast<std::size_t>(WaitReason::kPendingRequests)],
            Milliseconds(1));
}

TEST_F(PendingCallsTest, AMemberThatWithholdsKeysStillReturnsNames) {
  replicas_.Put(leader_, "k", "v");
  replicas_.Call(leader_,
                 kv::AuthChange{.action = kv::AuthChange::Action::kAddRole, .role = "role"});
  withholds_keys_ = true;
  Add({.body = Read{.keys = {"k"}, .consistency = Consistency::kSerializable}});
  Add({.body = Read{.keys = {},
                    .consistency = Consistency::kSerializable,
                    .auth = kv::AuthQuery{kv::AuthQuery::Kind::kRoles}}});
  ASSERT_EQ(replies_.size(), 2U);
  EXPECT_TRUE(std::holds_alternative<Refusal>(replies_[0]));
  EXPECT_TRUE(std::holds_alternative<ReadResult>(replies_[1]));
}

TEST_F(PendingCallsTest, OnlyARequestThatHasStartedHasAnUnknownOutcome) {
  leader().SetCapacity({.pending_requests_max = 1});
  Add({.body = PutCommand("k", "v")});
  Add({.body = PutCommand("k", "v")});
  calls_.Abandon();
  ASSERT_EQ(replies_.size(), 2U);
  EXPECT_EQ(std::get<Refusal>(replies_[0]).reason, Reason::kStoppedInFlight);
  EXPECT_EQ(std::get<Refusal>(replies_[1]).reason, Reason::kStopping);
  EXPECT_EQ(inbox_.counts().requests, 0U);
}

}  // namespace
}  // namespace lockstep::server
