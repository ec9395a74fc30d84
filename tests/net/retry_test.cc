#include "net/client/retry.h"

#include <gtest/gtest.h>

namespace lockstep::net {
namespace {

constexpr Repeated kAll[] = {Repeated::kHasNoEffect, Repeated::kIsNoticed,
                             Repeated::kChangesNothing, Repeated::kActsAgain};

Next After(Repeated repeated, ErrorKind kind, bool maybe_done) {
  return AfterError(repeated, {.kind = kind}, maybe_done);
}

TEST(RetryTest, AnInvalidRequestIsNeverSentAgain) {
  for (const Repeated repeated : kAll) {
    EXPECT_EQ(After(repeated, ErrorKind::kInvalid, false), Next::kEnd);
  }
}

TEST(RetryTest, WhatWasCertainlyNotDoneIsTriedElsewhere) {
  for (const Repeated repeated : kAll) {
    EXPECT_EQ(After(repeated, ErrorKind::kNotLeader, false), Next::kElsewhere);
    EXPECT_EQ(After(repeated, ErrorKind::kUnreachable, false), Next::kElsewhere);
  }
}

TEST(RetryTest, OnlyWhatWouldActAgainEndsOnceItMayHaveBeenDone) {
  for (const Repeated repeated : kAll) {
    EXPECT_EQ(After(repeated, ErrorKind::kUnknown, true),
              repeated == Repeated::kActsAgain ? Next::kEnd : Next::kElsewhere);
  }
}

TEST(RetryTest, AWriteWithoutItsSessionIsSentAgainOnlyIfItCannotHaveBeenDone) {
  EXPECT_EQ(After(Repeated::kIsNoticed, ErrorKind::kUnknownSession, false), Next::kAgain);
  EXPECT_EQ(After(Repeated::kIsNoticed, ErrorKind::kUnknownSession, true), Next::kEnd);
}

TEST(RetryTest, AWriteThatNoNodeCanTakeEnds) {
  EXPECT_EQ(After(Repeated::kIsNoticed, ErrorKind::kNoSpace, false), Next::kEnd);
  EXPECT_EQ(After(Repeated::kIsNoticed, ErrorKind::kAcknowledged, true), Next::kEnd);
}

}  // namespace
}  // namespace lockstep::net
