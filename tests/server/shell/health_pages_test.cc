#include "server/shell/observe/health_pages.h"

#include <gtest/gtest.h>

#include <optional>
#include <string>

namespace lockstep::server {
namespace {

// "200 ok\n"; "none" if there is no such page.
std::string Told(const std::string& target, const std::optional<Status>& status,
                 bool belongs = true) {
  const std::optional<Page> page = HealthPage(target, status, belongs);
  return page ? std::to_string(page->code) + " " + page->text : "none";
}

Status Well() {
  Status status;
  status.leader = NodeId{2};
  return status;
}

TEST(HealthPages, OfANodeThatIsWell) {
  EXPECT_EQ(Told("/health", Well()), R"(200 {"health":"true","reason":""})");
  EXPECT_EQ(Told("/livez", Well()), "200 ok\n");
  EXPECT_EQ(Told("/livez?verbose", Well()), "200 [+]serializable_read ok\nok\n");
  EXPECT_EQ(Told("/readyz?verbose&exclude=data_corruption&exclude=none", Well()),
            "200 [+]serializable_read ok\n[+]linearizable_read ok\nok\n");
  EXPECT_EQ(Told("/readyz/linearizable_read", Well()), "200 ok\n");
  for (const char* const path :
       {"/", "/readyz/none", "/readyz/", "/healthy", "/livez/data_corruption"}) {
    EXPECT_EQ(Told(path, Well()), "none") << path;
  }
}

TEST(HealthPages, WithoutALeader) {
  const Status status;
  EXPECT_EQ(Told("/health", status), "503 {\"health\":\"false\",\"reason\":\"RAFT NO LEADER\"}\n");
  EXPECT_EQ(Told("/health?serializable=true", status), R"(200 {"health":"true","reason":""})");
  EXPECT_EQ(Told("/livez", status), "200 ok\n");
  EXPECT_EQ(Told("/readyz", status),
            "503 [+]data_corruption ok\n[+]serializable_read ok\n"
            "[-]linearizable_read failed: there is no leader\n");
  EXPECT_EQ(Told("/readyz?exclude=linearizable_read", status), "200 ok\n");
}

TEST(HealthPages, WithoutRoomOnTheDisk) {
  Status status = Well();
  status.short_of_space = true;
  EXPECT_EQ(Told("/health", status), "503 {\"health\":\"false\",\"reason\":\"ALARM NOSPACE\"}\n");
  EXPECT_EQ(Told("/health?exclude=NOSPACE", status), R"(200 {"health":"true","reason":""})");
  EXPECT_EQ(Told("/readyz", status), "200 ok\n");
}

TEST(HealthPages, OfANodeThatCannotBeAskedOrTrusted) {
  for (const char* const path :
       {"/health?serializable=true&exclude=NOSPACE", "/livez", "/readyz"}) {
    EXPECT_EQ(Told(path, std::nullopt).substr(0, 3), "503") << path;
  }
  EXPECT_EQ(Told("/health", Well(), false).substr(0, 3), "503");
  EXPECT_EQ(Told("/readyz", Well(), false).substr(0, 3), "503");
  EXPECT_EQ(Told("/livez", Well(), false), "200 ok\n");
}

}  // namespace
}  // namespace lockstep::server
