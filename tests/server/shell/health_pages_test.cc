#include "server/shell/observe/health_pages.h"

#include <gtest/gtest.h>

#include <optional>
#include <string>

namespace lockstep::server {
namespace {

// Returns the status code and the body, as in "200 ok\n", or "none" if there is no such endpoint.
std::string GetHealth(const std::string& target, const std::optional<Status>& status,
                      bool cluster_matches = true) {
  const std::optional<Page> page = HealthPage(target, status, cluster_matches);
  return page ? std::to_string(page->code) + " " + page->text : "none";
}

Status HealthyStatus() {
  Status status;
  status.leader = NodeId{2};
  return status;
}

TEST(HealthPagesTest, HealthyNodePassesAllChecks) {
  EXPECT_EQ(GetHealth("/health", HealthyStatus()), R"(200 {"health":"true","reason":""})");
  EXPECT_EQ(GetHealth("/livez", HealthyStatus()), "200 ok\n");
  EXPECT_EQ(GetHealth("/livez?verbose", HealthyStatus()), "200 [+]serializable_read ok\nok\n");
  EXPECT_EQ(GetHealth("/readyz?verbose&exclude=data_corruption&exclude=none", HealthyStatus()),
            "200 [+]serializable_read ok\n[+]linearizable_read ok\nok\n");
  EXPECT_EQ(GetHealth("/readyz/linearizable_read", HealthyStatus()), "200 ok\n");
  for (const char* const path :
       {"/", "/readyz/none", "/readyz/", "/healthy", "/livez/data_corruption"}) {
    EXPECT_EQ(GetHealth(path, HealthyStatus()), "none") << path;
  }
}

TEST(HealthPagesTest, LeaderlessNodeIsLiveButNotReady) {
  const Status status;
  EXPECT_EQ(GetHealth("/health", status),
            "503 {\"health\":\"false\",\"reason\":\"RAFT NO LEADER\"}\n");
  EXPECT_EQ(GetHealth("/health?serializable=true", status), R"(200 {"health":"true","reason":""})");
  EXPECT_EQ(GetHealth("/livez", status), "200 ok\n");
  EXPECT_EQ(GetHealth("/readyz", status),
            "503 [+]data_corruption ok\n[+]serializable_read ok\n"
            "[-]linearizable_read failed: there is no leader\n");
  EXPECT_EQ(GetHealth("/readyz?exclude=linearizable_read", status), "200 ok\n");
}

TEST(HealthPagesTest, LaggingOrStalledLeaderIsLiveButNotReady) {
  for (bool Status::*const problem : {&Status::is_lagging, &Status::is_disk_stalled}) {
    Status status = HealthyStatus();
    status.role = Role::kLeader;
    status.*problem = true;
    EXPECT_EQ(GetHealth("/readyz", status).substr(0, 3), "503");
    EXPECT_EQ(GetHealth("/health", status).substr(0, 3), "503");
    EXPECT_EQ(GetHealth("/health?serializable=true", status).substr(0, 3), "200");
    EXPECT_EQ(GetHealth("/livez", status), "200 ok\n");
  }
}

TEST(HealthPagesTest, FullDiskReportsTheNoSpaceAlarm) {
  Status status = HealthyStatus();
  status.short_of_space = true;
  EXPECT_EQ(GetHealth("/health", status),
            "503 {\"health\":\"false\",\"reason\":\"ALARM NOSPACE\"}\n");
  EXPECT_EQ(GetHealth("/health?exclude=NOSPACE", status), R"(200 {"health":"true","reason":""})");
  EXPECT_EQ(GetHealth("/readyz", status), "200 ok\n");
}

TEST(HealthPagesTest, UnresponsiveOrForeignNodeIsUnhealthy) {
  for (const char* const path :
       {"/health?serializable=true&exclude=NOSPACE", "/livez", "/readyz"}) {
    EXPECT_EQ(GetHealth(path, std::nullopt).substr(0, 3), "503") << path;
  }
  EXPECT_EQ(GetHealth("/health", HealthyStatus(), false).substr(0, 3), "503");
  EXPECT_EQ(GetHealth("/readyz", HealthyStatus(), false).substr(0, 3), "503");
  EXPECT_EQ(GetHealth("/livez", HealthyStatus(), false), "200 ok\n");
}

}  // namespace
}  // namespace lockstep::server
