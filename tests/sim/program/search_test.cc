// Key patterns, the profile of an external program, and the faults that are generated from it.

#include <gtest/gtest.h>
#include <rapidcheck/gtest.h>

#include <algorithm>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "sim/faults/faults.h"
#include "sim/plan/format/text.h"
#include "sim/plan/generate/program.h"
#include "sim/program/key_pattern.h"
#include "sim/program/profile.h"

namespace lockstep::sim {
namespace {

TEST(KeyPattern, ReplacesNumbersAndIds) {
  EXPECT_EQ(PatternOfKey("/config/name"), "/config/name");
  EXPECT_EQ(PatternOfKey("größe/7"), "größe/*");
  EXPECT_EQ(PatternOfKey("order/17/item/3"), "order/*/item/*");
  EXPECT_EQ(PatternOfKey("svc/10.0.0.1:80"), "svc/*");
  EXPECT_EQ(PatternOfKey("job-7c9e6679-abcd-40de"), "job-*");
  EXPECT_EQ(PatternOfKey("a/\xff\x01"), "a/*");
}

TEST(KeyPattern, MatchesWholeKeys) {
  EXPECT_TRUE(MatchesPattern("a/1/b/2", "a/*/b/*"));
  EXPECT_TRUE(MatchesPattern("a/", "a/*"));
  EXPECT_FALSE(MatchesPattern("a/1/c", "a/*/b"));
  EXPECT_FALSE(MatchesPattern("ab", "a"));
  EXPECT_FALSE(MatchesPattern("aba", "ab*ba"));
}

RC_GTEST_PROP(KeyPattern, MatchesItsKey, ()) {
  const auto key = *rc::gen::scale(
      3, rc::gen::container<std::string>(rc::gen::elementOf(std::string("az1/-*\xff"))));
  RC_ASSERT(MatchesPattern(key, PatternOfKey(key)));
}

SeenRequest Seen(const std::string& method, RequestKind kind, const std::string& key,
                 bool has_watch = false, bool has_lease = false) {
  return {.info = {.method = method, .kind = kind, .key = key, .ranges = {{key, ""}}},
          .timeout = Seconds(2),
          .held = {true, has_watch, has_lease, false},
          .leases = has_lease ? 1U : 0U};
}

// Puts three keys, then watches, grants a lease of `ttl` seconds, renews it, and puts nine more.
ProgramProfile RegistryProfile(std::int64_t ttl = 5) {
  std::vector<SeenRequest> requests;
  for (int i = 1; i <= 12; ++i) {
    requests.push_back(
        Seen("KV.Put", RequestKind::kWrite, "svc/" + std::to_string(i), i > 3, i > 3));
    if (i == 3) {
      requests.push_back(Seen("Watch.Watch", RequestKind::kWatch, "svc/", true));
      requests.push_back(Seen("Lease.LeaseGrant", RequestKind::kLease, "", true));
      requests.back().info.ttl_seconds = ttl;
      requests.push_back(Seen("Lease.LeaseKeepAlive", RequestKind::kLease, "svc/1", true, true));
    }
  }
  return ProfileOf({requests}, "");
}

// Five candidates each grant a lease and queue for a lock. Then one renews its lease.
ProgramProfile QueueProfile() {
  std::vector<SeenRequest> requests;
  for (std::size_t leases = 1; leases <= 5; ++leases) {
    requests.push_back(Seen("KV.Txn", RequestKind::kWrite, "lock/1", false, true));
    requests.back().leases = leases;
  }
  requests.push_back(Seen("Lease.LeaseKeepAlive", RequestKind::kLease, "lock/1", false, true));
  requests.back().leases = 2;
  return ProfileOf({requests}, "");
}

std::vector<std::string> DescribeKind(const std::vector<SingleFault>& faults, FaultKind kind) {
  std::vector<std::string> texts;
  for (const auto& [fault, cause] : faults) {
    if (fault.kind == kind && !cause.has_value()) {
      texts.push_back(Describe(fault));
    }
  }
  std::ranges::sort(texts);
  return texts;
}

// Sets up two users, and logs in. Then it lists, watches, registers a key with a lease, and puts six others.
ProgramProfile AuthenticatedProfile() {
  using enum RequestKind;
  std::vector<SeenRequest> requests = {Seen("Auth.UserAdd", kAny, ""),
                                       Seen("Auth.UserAdd", kAny, ""),
                                       Seen("Auth.Authenticate", kAny, ""),
                                       Seen("KV.Range", kRead, "job/"),
                                       Seen("Watch.Watch", kWatch, "job/", true),
                                       Seen("Lease.LeaseGrant", kLease, "", true),
                                       Seen("KV.Put", kWrite, "svc", true, true)};
  requests.back().info.lease = 7;
  for (int i = 0; i < 6; ++i) {
    requests.push_back(Seen("KV.Put", kWrite, "job/1", true, true));
    requests.push_back(Seen("Lease.LeaseKeepAlive", kLease, "svc", true, true));
  }
  for (std::size_t i = 3; i < requests.size(); ++i) {
    requests[i].held.back() = true;
  }
  return ProfileOf({requests}, "");
}

ProgramPlanOptions OptionsFor(FaultGroup group) { return {.kinds = GeneratedProgramFaults(group)}; }

TEST(ProgramProfile, KeysWithRandomNamesShareASite) {
  std::vector<SeenRequest> requests = {Seen("KV.Put", RequestKind::kWrite, "/config/name")};
  for (char letter = 'g'; letter <= 'z'; ++letter) {
    requests.push_back(Seen("KV.Put", RequestKind::kWrite, std::string("/users/") + letter));
  }
  const ProgramProfile profile = ProfileOf({requests}, "");
  ASSERT_EQ(profile.sites.size(), 2U);
  EXPECT_EQ(profile.sites[1].trigger.key, "/users/*");
  EXPECT_EQ(profile.sites[1].Where(Precondition::kNone).last, 20U);
  EXPECT_EQ(ProfileOf({requests}, "/c").sites.size(), 1U);
}

TEST(ProgramProfile, ManyDirectoriesKeepTheirOwnSites) {
  std::vector<SeenRequest> requests;
  for (char type = 'g'; type <= 'z'; ++type) {
    for (char name = 'g'; name <= 'z'; ++name) {
      requests.push_back(Seen("KV.Txn", RequestKind::kWrite,
                              std::string("/registry/") + type + '/' + name + "/x"));
    }
  }
  const ProgramProfile profile = ProfileOf({requests}, "");
  ASSERT_EQ(profile.sites.size(), 20U);
  EXPECT_EQ(profile.sites[0].trigger.key, "/registry/g/*");
}

TEST(ProgramProfile, SavedProfileGivesTheSameFaults) {
  const ProgramPlanOptions options = OptionsFor(FaultGroup::kAll);
  EXPECT_EQ(SingleFaults(ReadProfile(WriteProfile(RegistryProfile())), options),
            SingleFaults(RegistryProfile(), options));
  EXPECT_EQ(SingleFaults(ReadProfile(WriteProfile(QueueProfile())), options),
            SingleFaults(QueueProfile(), options));
  EXPECT_EQ(SingleFaults(ReadProfile(WriteProfile(AuthenticatedProfile())), options),
            SingleFaults(AuthenticatedProfile(), options));
  EXPECT_THROW(ReadProfile("{}"), std::runtime_error);
}

TEST(ProgramFaults, SinglesMeetEachCallWhereTheyHaveAnEffect) {
  using Texts = std::vector<std::string>;
  const std::vector<SingleFault> faults =
      SingleFaults(RegistryProfile(), OptionsFor(FaultGroup::kDefault));
  EXPECT_EQ(
      DescribeKind(faults, FaultKind::kLoseResponse),
      (Texts{"lose-response for=4 on=KV.Put key=svc/* nth=4",
             "lose-response on=KV.Put key=svc/* nth=4", "lose-response on=Lease.LeaseGrant nth=1",
             "lose-response on=Lease.LeaseKeepAlive key=svc/* nth=1",
             "lose-response on=Watch.Watch key=svc/ nth=1",
             "lose-response skip=1 on=Watch.Watch key=svc/ nth=1"}));
  EXPECT_EQ(DescribeKind(faults, FaultKind::kWithholdKeepAlives),
            (Texts{"withhold-keep-alives for=7 on=KV.Put key=svc/* nth=6",
                   "withhold-keep-alives for=forever on=Lease.LeaseKeepAlive key=svc/* nth=1"}));
  for (const FaultKind absent :
       {FaultKind::kExpireToken, FaultKind::kExpireLease, FaultKind::kRevokeLease}) {
    EXPECT_EQ(DescribeKind(faults, absent), Texts());
  }
  std::set<FaultKind> all;
  std::set<FaultKind> early;
  for (const SingleFault& single : faults) {
    all.insert(single.fault.kind);
  }
  for (std::size_t i = 0; i < all.size(); ++i) {
    early.insert(faults[i].fault.kind);
  }
  EXPECT_EQ(early, all);
}

TEST(ProgramFaults, EachStepOfARecoveryMeetsAFaultEarly) {
  std::vector<SingleFault> faults =
      SingleFaults(AuthenticatedProfile(), OptionsFor(FaultGroup::kDefault));
  faults.resize(35);
  std::vector<std::string> steps;
  std::set<std::string> causes;
  for (const auto& [fault, cause] : faults) {
    if (cause.has_value()) {
      const RequestTrigger& trigger = fault.request.value();
      steps.push_back(trigger.method + " " + trigger.key + ": " + NameOfSingleFault(fault));
      causes.insert(Describe(*cause));
    }
  }
  EXPECT_EQ(steps, (std::vector<std::string>{
                       "Watch.Watch job/: expire-token after=break-watch",
                       "Watch.Watch job/: lose-request after=break-watch",
                       "Watch.Watch job/: lose-response skip=1 after=break-watch",
                       "KV.Range job/: lose-request after=compact-watch",
                       "Watch.Watch job/: delay-request after=compact-watch",
                       "Lease.LeaseGrant : lose-request after=withhold-keep-alives",
                       "KV.Put svc: lose-request after=withhold-keep-alives",
                       "KV.Put svc: lose-response after=withhold-keep-alives",
                       "Lease.LeaseKeepAlive svc: lose-request after=reset-connections",
                       "Lease.LeaseKeepAlive svc: expire-token after=reset-connections",
                       "Auth.Authenticate : lose-request after=expire-token"}));
  EXPECT_EQ(causes, (std::set<std::string>{
                        "break-watch for=3 on=KV.Put key=job/* nth=2",
                        "compact-watch for=0.3 revisions=2 on=KV.Put key=job/* nth=2",
                        "expire-token on=KV.Put key=job/* nth=2",
                        "reset-connections on=KV.Put key=job/* nth=2",
                        "withhold-keep-alives for=forever on=Lease.LeaseKeepAlive key=svc nth=2"}));
}

TEST(ProgramFaults, PromisingSitesComeFirst) {
  const ProgramProfile profile = AuthenticatedProfile();
  EXPECT_EQ(
      SingleFaults(profile, {.kinds = {FaultKind::kBreakWatch}}).front().fault.request.value().key,
      "job/*");
  std::vector<SingleFault> faults = SingleFaults(profile, OptionsFor(FaultGroup::kDefault));
  ASSERT_GT(faults.size(), 120U);
  faults.resize(65);
  for (const SingleFault& single : faults) {
    EXPECT_NE(single.fault.request.value().method, "Auth.UserAdd") << Describe(single.fault);
  }
  EXPECT_GT(DescribeKind(faults, FaultKind::kLoseRequest).size(),
            2 * DescribeKind(faults, FaultKind::kTransfer).size());
}

TEST(ProgramFaults, WritesOutlastTheirDeadlineWithinTheLongestOutage) {
  ProgramPlanOptions options = {.kinds = {FaultKind::kDelayRequest}};
  const auto count = [&options] {
    return std::ranges::count(
        SingleFaults(RegistryProfile(), options), "delay-request for=4",
        [](const SingleFault& single) { return NameOfSingleFault(single.fault); });
  };
  EXPECT_EQ(count(), 1);
  options.outage_max = Seconds(3);
  EXPECT_EQ(count(), 0);
}

TEST(ProgramFaults, EachRankIsASingleFaultWhereThatLeaseExists) {
  const std::vector<SingleFault> faults =
      SingleFaults(QueueProfile(), OptionsFor(FaultGroup::kAll));
  EXPECT_EQ(
      DescribeKind(faults, FaultKind::kRevokeLease),
      (std::vector<std::string>{"revoke-lease on=KV.Txn key=lock/* nth=2",
                                "revoke-lease on=Lease.LeaseKeepAlive key=lock/* nth=1",
                                "revoke-lease rank=1 on=KV.Txn key=lock/* nth=2",
                                "revoke-lease rank=1 on=Lease.LeaseKeepAlive key=lock/* nth=1",
                                "revoke-lease rank=2 on=KV.Txn key=lock/* nth=3",
                                "revoke-lease rank=2 on=Lease.LeaseKeepAlive key=lock/* nth=1",
                                "revoke-lease rank=3 on=KV.Txn key=lock/* nth=3",
                                "revoke-lease rank=4 on=KV.Txn key=lock/* nth=4"}));
  EXPECT_EQ(DescribeKind(faults, FaultKind::kWithholdKeepAlives).size(), 8U);
}

TEST(ProgramFaults, SeedsVaryTheRankAndTheKeepAlive) {
  const ProgramPlanOptions options = {.kinds = {FaultKind::kWithholdKeepAlives}};
  std::set<std::int64_t> ranks;
  std::set<std::int64_t> blind_ranks;
  std::set<std::uint64_t> keep_alives;
  for (std::uint64_t seed = 1; seed <= 60; ++seed) {
    ranks.insert(DrawProgramFaults(seed, QueueProfile(), options).front().amount);
    const Fault blind = DrawProgramFaults(seed, options).front();
    blind_ranks.insert(blind.amount);
    if (const RequestTrigger trigger = blind.request.value(); !trigger.method.empty()) {
      keep_alives.insert(trigger.nth);
    }
  }
  EXPECT_EQ(ranks, (std::set<std::int64_t>{0, 1, 2, 3, 4}));
  EXPECT_EQ(blind_ranks, (std::set<std::int64_t>{0, 1, 2, 3}));
  EXPECT_GE(keep_alives.size(), 3U);
}

TEST(ProgramFaults, OutageOutlastsTheTtlUpToTheMaximum) {
  for (const auto& [ttl, seconds] : {std::pair(1, 6), {10, 12}, {60, 15}}) {
    const ProgramProfile profile = RegistryProfile(ttl);
    EXPECT_EQ(SingleFaults(profile, {.kinds = {FaultKind::kCutOff}}).front().fault.lasts,
              Seconds(seconds));
  }
}

TEST(ProgramFaults, SeedsAreValidAndEndQuietly) {
  const ProgramProfile profile = RegistryProfile();
  int singles = 0;
  int recoveries = 0;
  Duration longest;
  for (std::uint64_t seed = 1; seed <= 600; ++seed) {
    ProgramPlanOptions options = OptionsFor(FaultGroup::kAll);
    options.nodes = 1 + static_cast<std::int64_t>(seed % 3);
    Plan plan = HealthyProgramPlan(options.nodes);
    plan.faults = DrawProgramFaults(seed, profile, options);
    ASSERT_FALSE(plan.faults.empty());
    singles += plan.faults.size() == 1 ? 1 : 0;
    recoveries += plan.faults.back().request.value().after.has_value() ? 1 : 0;
    for (const Fault& fault : plan.faults) {
      longest = std::max(longest, fault.lasts == kForever ? Duration() : fault.lasts);
      EXPECT_LE(fault.request.value().nth, 9U) << seed;
      EXPECT_TRUE(fault.lasts <= options.outage_max || fault.kind == FaultKind::kWithholdKeepAlives)
          << seed;
    }
    const std::vector<Fault> blind = DrawProgramFaults(seed, options);
    plan.faults.insert(plan.faults.end(), blind.begin(), blind.end());
    std::string error;
    EXPECT_EQ(ReadPlan(WritePlan(plan), &error).value_or(Plan()).faults, plan.faults)
        << seed << error;
  }
  EXPECT_EQ(longest, ProgramPlanOptions().outage_max);
  EXPECT_GT(singles, 200);
  EXPECT_GT(recoveries, 150);
}

}  // namespace
}  // namespace lockstep::sim
