#include "server/node/runtime/activity_table.h"

#include <gtest/gtest.h>

#include <memory>
#include <string>

#include "absl/strings/str_cat.h"
#include "net/system_environment.h"
#include "server/node/inspect/activity.h"
#include "server/node/runtime/lease_holders.h"

namespace lockstep::server {
namespace {

class ActivityTableTest : public ::testing::Test {
 protected:
  static RequestRecord Record(const std::string& key, const std::string& peer = "ipv4:10.0.0.1:5") {
    return {.peer = std::make_shared<std::string>(peer), .kind = RequestKind::kPut, .key = key};
  }
  v1::ActivityResponse Describe() {
    v1::ActivityResponse response;
    table_.Describe(now_, &response);
    return response;
  }
  std::string Rows() {
    std::string text;
    const v1::ActivityResponse response = Describe();
    for (const v1::Activity& row : response.rows()) {
      absl::StrAppend(&text, row.prefix(), "=", row.requests(), "+", row.watches(), " ");
    }
    return text;
  }

  ActivityTable table_{net::SystemEnvironment()};
  Instant now_ = net::SystemEnvironment().Now();
};

TEST_F(ActivityTableTest, FailedLoginsCountForTwoWindows) {
  RequestRecord login = Record("");
  login.is_failed_login = true;
  table_.Count(login, false, now_);
  EXPECT_EQ(table_.FailedLogins(now_ + ActivityTable::kWindow), 1U);
  EXPECT_EQ(table_.FailedLogins(now_ + ActivityTable::kWindow * 2), 0U);
}

TEST_F(ActivityTableTest, LeaseHoldersAreThoseWhoseLeasesRemain) {
  LeaseHolders holders(net::SystemEnvironment());
  const RequestRecord leaker = Record("", "ipv4:10.0.0.8:5");
  const RequestRecord busy = Record("", "ipv4:10.0.0.9:5");
  const auto is_leaked = [](LeaseId lease) { return lease.value % 4 == 0; };
  for (std::uint64_t id = 1; id <= 80'000; ++id) {
    if (holders.Add({id}, is_leaked({id}) ? leaker : busy)) {
      holders.Prune(is_leaked);
    }
  }
  holders.Prune(is_leaked);
  v1::ActivityResponse response;
  holders.Describe(&response);
  ASSERT_EQ(response.lease_holders_size(), 1);
  EXPECT_EQ(response.lease_holders(0).client().host(), "10.0.0.8");
  EXPECT_NEAR(static_cast<double>(response.lease_holders(0).leases()), 20'000, 3000);
}

TEST_F(ActivityTableTest, NamesAHotKeyAndThePrefixOfUniqueKeys) {
  for (int i = 0; i < 10'000; ++i) {
    table_.Count(Record(i % 5 == 0 ? "/app/leader" : absl::StrCat("/app/jobs/", i, "/state")),
                 false, now_);
  }
  EXPECT_EQ(Rows(), "/app/jobs/=8000+0 /app/leader=2000+0 ");
}

TEST_F(ActivityTableTest, IsBoundedAndLosesNoRequest) {
  for (int i = 0; i < 10'000; ++i) {
    table_.Count(Record("k", absl::StrCat("ipv6:%5B::", i, "%5D:7")), true, now_);
  }
  const v1::ActivityResponse response = Describe();
  ASSERT_EQ(response.rows_size(), static_cast<int>(ActivityTable::kRowsMax) + 1);
  EXPECT_EQ(response.rows(0).host(), "");
  EXPECT_EQ(response.rows(0).requests(), 10'000 - ActivityTable::kRowsMax);
  ASSERT_EQ(response.slow_requests_size(), 16);
  EXPECT_EQ(response.slow_requests(0).request().host(), "[::9999]");
  EXPECT_EQ(response.slow_requests(0).request().port(), 7U);

  now_ = now_ + ActivityTable::kWindow * 2;
  table_.Count(Record("new"), false, now_);
  EXPECT_EQ(Rows(), "new=1+0 ");
}

TEST_F(ActivityTableTest, RequestsExpireAndOpenWatchesStay) {
  table_.Count(Record("put"), false, now_);
  ActivityTable::Row* const watch = table_.OpenWatch(Record("watch"), now_);
  now_ = now_ + ActivityTable::kWindow;
  EXPECT_EQ(Rows(), "watch=1+1 put=1+0 ");
  now_ = now_ + ActivityTable::kWindow;
  EXPECT_EQ(Rows(), "watch=0+1 ");
  EXPECT_EQ(table_.OpenWatch(Record("watch"), now_), watch);
  table_.CloseWatch(watch);
  table_.CloseWatch(watch);
  now_ = now_ + ActivityTable::kWindow * 2;
  EXPECT_EQ(Rows(), "");
}

TEST(RangeLabelTest, IsTheCommonPrefix) {
  EXPECT_EQ(LabelOf({"a/b"}), "a/b");
  EXPECT_EQ(LabelOf({"pods/", "pods0"}), "pods/");
  EXPECT_EQ(LabelOf({"pods/second-page", "pods0"}), "pods/");
  EXPECT_EQ(LabelOf({"a/b", "a/x"}), "a/");
  EXPECT_EQ(LabelOf({"a/b", std::string(kv::kNoEnd)}), "");
}

}  // namespace
}  // namespace lockstep::server
