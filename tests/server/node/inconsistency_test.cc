// Members whose data differs, or that still replay their log, are not reported as healthy.

#include <gtest/gtest.h>

#include <cstdint>
#include <string>
#include <vector>

#include "core/replica.h"
#include "net/proto/cluster.pb.h"
#include "server/shell/observe/health_pages.h"
#include "server/shell/rpc/http_api.h"
#include "server/tools/ctl/commands/status.h"
#include "server/tools/ctl/output/output.h"

namespace lockstep::server {
namespace {

std::vector<int> HealthCodes(const Status& status) {
  std::vector<int> codes;
  for (const char* target : {"/livez", "/readyz", "/health"}) {
    codes.push_back(HealthPage(target, status, true).value_or(Page{}).code);
  }
  return codes;
}

TEST(InconsistencyTest, FailsReadinessButNotLiveness) {
  Status status;
  status.leader = {1};
  EXPECT_EQ(HealthCodes(status), (std::vector{200, 200, 200}));
  status.is_replaying = true;
  EXPECT_EQ(HealthCodes(status), (std::vector{200, 503, 503}));
  status.is_replaying = false;
  status.inconsistency = "digests differ";
  EXPECT_EQ(HealthCodes(status), (std::vector{200, 503, 503}));
}

ctl::EndpointStatus StatusWithDigest(std::uint64_t index, std::uint64_t digest,
                                     bool inconsistent = false) {
  v1::StatusResponse status;
  status.set_leader_id(1);
  status.set_applied_index(index);
  status.set_digest(digest);
  status.set_inconsistent(inconsistent);
  return {.endpoint = "node", .status = status, .reason = ""};
}

TEST(InconsistencyTest, StatusIsNotHealthyWhereReadinessFails) {
  ctl::EndpointStatus corrupt = StatusWithDigest(5, 1);
  corrupt.status->add_alarms()->set_type("CORRUPT");
  ctl::EndpointStatus partitioned = StatusWithDigest(5, 1);
  partitioned.status->add_members()->set_node_id(1);
  const std::string table = ctl::Print(std::vector{corrupt, partitioned}, false).out;
  EXPECT_EQ(table.find("healthy"), std::string::npos) << table;
}

TEST(InconsistencyTest, StatusComparesDigestsAtEqualIndexes) {
  const std::vector equal = {StatusWithDigest(5, 1), StatusWithDigest(5, 1),
                             StatusWithDigest(6, 2)};
  EXPECT_EQ(ctl::Print(equal, false).code, ctl::ExitCode::kOk);
  for (const auto& responses : {std::vector{StatusWithDigest(5, 1), StatusWithDigest(5, 2)},
                                std::vector{StatusWithDigest(5, 1, true)}}) {
    const ctl::Printed table = ctl::Print(responses, false);
    EXPECT_EQ(table.code, ctl::ExitCode::kConditionFailed);
    EXPECT_EQ(table.out.find("healthy"), std::string::npos) << table.out;
    EXPECT_EQ(ctl::Print(responses, true).out.find(R"("healthy":true)"), std::string::npos);
  }
}

}  // namespace
}  // namespace lockstep::server
