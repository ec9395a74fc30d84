#include "net/client/retry.h"

#include <gtest/gtest.h>

namespace lockstep::net {
namespace {

constexpr Idempotency kIdempotencies[] = {Idempotency::kReadOnly, Idempotency::kDeduplicated,
                                          Idempotency::kIdempotent, Idempotency::kNotIdempotent};

RetryAction After(Idempotency idempotency, ErrorKind kind, bool maybe_done) {
  return ChooseRetryAction(idempotency, {.kind = kind}, maybe_done);
}

TEST(RetryTest, AnInvalidRequestIsNeverRetried) {
  for (const Idempotency idempotency : kIdempotencies) {
    EXPECT_EQ(After(idempotency, ErrorKind::kInvalid, false), RetryAction::kFail);
  }
}

TEST(RetryTest, AnUnexecutedRequestIsRetriedElsewhere) {
  for (const Idempotency idempotency : kIdempotencies) {
    EXPECT_EQ(After(idempotency, ErrorKind::kNotLeader, false), RetryAction::kRetryElsewhere);
    EXPECT_EQ(After(idempotency, ErrorKind::kUnreachable, false), RetryAction::kRetryElsewhere);
  }
}

TEST(RetryTest, AnUnknownOutcomeFailsOnlyNonIdempotentRequests) {
  for (const Idempotency idempotency : kIdempotencies) {
    EXPECT_EQ(After(idempotency, ErrorKind::kUnknown, true),
              idempotency == Idempotency::kNotIdempotent ? RetryAction::kFail
                                                         : RetryAction::kRetryElsewhere);
  }
}

TEST(RetryTest, AWriteThatLostItsSessionIsRetriedOnlyIfUnexecuted) {
  EXPECT_EQ(After(Idempotency::kDeduplicated, ErrorKind::kUnknownSession, false),
            RetryAction::kRetry);
  EXPECT_EQ(After(Idempotency::kDeduplicated, ErrorKind::kUnknownSession, true),
            RetryAction::kFail);
}

TEST(RetryTest, AWriteThatNoNodeCanAcceptFails) {
  EXPECT_EQ(After(Idempotency::kDeduplicated, ErrorKind::kNoSpace, false), RetryAction::kFail);
  EXPECT_EQ(After(Idempotency::kDeduplicated, ErrorKind::kAcknowledged, true), RetryAction::kFail);
}

}  // namespace
}  // namespace lockstep::net
