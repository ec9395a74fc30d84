#include "server/shell/observe/recent_warnings.h"

#include <gtest/gtest.h>

#include <string>

namespace lockstep::server {
namespace {

TEST(RecentWarningsTest, AFrequentEventDisplacesOnlyItself) {
  RecentWarnings warnings;
  warnings.Add("cause", "first");
  for (int i = 0; i < 10; ++i) {
    warnings.Add("symptom", std::to_string(i));
  }
  EXPECT_EQ(warnings.Text(), "first\n2\n3\n4\n5\n6\n7\n8\n9\n");
}

TEST(RecentWarningsTest, TextIsRedactedUnlessItIsKnownToBeShareable) {
  const auto shown = [](const char* event, const Field& field) {
    return RedactFields(event, {field}).front().value();
  };
  for (const char* const name : {"key", "user", "client"}) {
    EXPECT_EQ(shown("slow-request", Field(name, "private")), "(redacted)");
  }
  EXPECT_EQ(shown("new-event", Field("reason", "private")), "(redacted)");
  EXPECT_EQ(shown("new-event", Field("bytes", 7)), "7");
  EXPECT_EQ(shown("tls-refused", Field("reason", "expired")), "expired");
  EXPECT_EQ(shown("peer-lost", Field("error", "reset")), "reset");
}

}  // namespace
}  // namespace lockstep::server
