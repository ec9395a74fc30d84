#include "net/client/retry.h"

#include <gtest/gtest.h>

namespace lockstep::net {
namespace {

constexpr Idempotency kAll[] = {Idempotency::kReadOnly, Idempotency::kDeduplicated,
                                Idempotency::kIdempotent, Idempotency::kNotIdempotent};

RetryAction After(Idempotency repeated, ErrorKind kind, bool maybe_done) {
  return ChooseRetryAction(repeated, {.kind = kind}, maybe_done);
}

TEST(RetryTest, AnInvalidRequestIsNeverSentAgain) {
  for (const Idempotency repeated : kAll) {
    EXPECT_EQ(After(repeated, ErrorKind::kInvalid, false), RetryAction::kFail);
  }
}

TEST(RetryTest, WhatWasCertainlyNotDoneIsTriedElsewhere) {
  for (const Idempotency repeated : kAll) {
    EXPECT_EQ(After(repeated, ErrorKind::kNotLeader, false), RetryAction::kRetryElsewhere);
    EXPECT_EQ(After(repeated, ErrorKind::kUnreachable, false), RetryAction::kRetryElsewhere);
  }
}

TEST(RetryTest, OnlyWhatWouldActAgainEndsOnceItMayHaveBeenDone) {
  for (const Idempotency repeated : kAll) {
    EXPECT_EQ(After(repeated, ErrorKind::kUnknown, true), repeated == Idempotency::kNotIdempotent
                                                              ? RetryAction::kFail
                                                              : RetryAction::kRetryElsewhere);
  }
}

TEST(RetryTest, AWriteWithoutItsSessionIsSentAgainOnlyIfItCannotHaveBeenDone) {
  EXPECT_EQ(After(Idempotency::kDeduplicated, ErrorKind::kUnknownSession, false),
            RetryAction::kRetry);
  EXPECT_EQ(After(Idempotency::kDeduplicated, ErrorKind::kUnknownSession, true),
            RetryAction::kFail);
}

TEST(RetryTest, AWriteThatNoNodeCanTakeEnds) {
  EXPECT_EQ(After(Idempotency::kDeduplicated, ErrorKind::kNoSpace, false), RetryAction::kFail);
  EXPECT_EQ(After(Idempotency::kDeduplicated, ErrorKind::kAcknowledged, true), RetryAction::kFail);
}

}  // namespace
}  // namespace lockstep::net
