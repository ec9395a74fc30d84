// Tests the findings of `lockstepctl doctor` on given status responses.

#include "server/tools/ctl/doctor/doctor.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "net/system_environment.h"
#include "server/node/runtime/sync_times.h"
#include "server/tools/ctl/commands/doctor.h"
#include "server/tools/ctl/doctor/causes.h"

namespace lockstep::server::ctl {
namespace {

// A healthy cluster that node 1 leads, with an election timeout of a second.
class SurveyedCluster {
 public:
  explicit SurveyedCluster(std::uint64_t voters, std::uint64_t learners = 0) {
    v1::StatusResponse status;
    status.set_leader_id(1);
    status.set_role(v1::FOLLOWER);
    status.set_commit_index(100);
    status.set_applied_index(100);
    status.set_version("0.3.0");
    status.set_election_timeout_ns(Seconds(1).ns);
    for (std::uint64_t id = 1; id <= voters + learners; ++id) {
      v1::Member& member = *status.add_members();
      member.set_node_id(id);
      member.set_standing(id <= voters ? v1::Member::VOTER : v1::Member::LEARNER);
      member.set_client_address(absl::StrCat("client:", id));
      member.set_reached_at("peer:1");
    }
    for (const v1::Member& member : status.members()) {
      EndpointStatus& response = survey.responses.emplace_back();
      response.endpoint = member.client_address();
      response.status = status;
      response.status->set_node_id(member.node_id());
      if (member.node_id() > 1) {
        v1::PeerStatus& added = *node(1).add_peers();
        added.set_node_id(member.node_id());
        added.set_match_index(100);
        added.set_silence_ns(0);
      }
    }
    node(1).set_role(v1::LEADER);
  }

  v1::StatusResponse& node(int id) { return *survey.responses[id - 1].status; }
  v1::PeerStatus& peer(int id) { return *node(1).mutable_peers(id - 2); }
  void BlockClientPort(int id) { survey.responses[id - 1].status.reset(); }
  void Disconnect(int id) {
    for (EndpointStatus& response : survey.responses) {
      if (response.status) {
        response.status->mutable_members(id - 1)->clear_reached_at();
      }
    }
  }
  void Kill(int id) {
    if (id != 1) {
      peer(id).set_silence_ns(Seconds(1).ns);
    }
    Disconnect(id);
    BlockClientPort(id);
  }

  // Returns "name" or "name:node" for each finding.
  std::string Found(const SurveyedCluster* first = nullptr) const {
    return absl::StrJoin(Diagnose(first != nullptr ? first->survey : survey, survey), " ",
                         [](std::string* text, const Finding& each) {
                           EXPECT_FALSE(each.next_step.empty());
                           absl::StrAppend(text, each.kind->name,
                                           each.node == 0 ? "" : absl::StrCat(":", each.node));
                         });
  }
  Printed Output(bool json) const {
    return Print(Diagnosis{survey, Diagnose(survey, survey)}, json);
  }

  Survey survey;
};

TEST(DoctorTest, FaultToleranceCountsVotersOnly) {
  EXPECT_EQ(SurveyedCluster(1).Found(), "");
  EXPECT_EQ(SurveyedCluster(1, 2).Found(), "");
  EXPECT_EQ(SurveyedCluster(2, 1).Found(), "no-fault-tolerance");
  SurveyedCluster cluster(5, 1);
  cluster.Kill(6);
  cluster.Kill(5);
  EXPECT_EQ(cluster.Found(), "member-unreachable:5 member-unreachable:6");
  cluster.Kill(4);
  EXPECT_TRUE(cluster.Found().ends_with(" no-fault-tolerance"));
  cluster.Kill(3);
  EXPECT_TRUE(cluster.Found().starts_with("quorum-lost ")) << "before the leader steps down";
}

TEST(DoctorTest, DistinguishesClientPortsFromPeerLinks) {
  SurveyedCluster cluster(5);
  cluster.peer(2).set_silence_ns(Seconds(3).ns - 1);
  cluster.BlockClientPort(3);
  EXPECT_EQ(cluster.Found(), "client-port-unreachable:3");
  cluster.peer(2).set_silence_ns(Seconds(3).ns);
  cluster.node(4).set_leader_id(0);
  EXPECT_EQ(cluster.Found(), "member-partitioned:2 client-port-unreachable:3 member-partitioned:4");
}

TEST(DoctorTest, ASilentMemberWithAStalledDiskIsNotReportedAsPartitioned) {
  SurveyedCluster cluster(5);
  cluster.peer(2).set_silence_ns(Seconds(3).ns);
  cluster.node(2).set_disk_stalled(true);
  EXPECT_EQ(cluster.Found(), "disk-stalled:2");
}

TEST(DoctorTest, ABrokenLinkBetweenFollowersIsReportedUnlessOneIsCutOff) {
  SurveyedCluster cluster(5);
  cluster.node(3).mutable_members(1)->clear_reached_at();
  EXPECT_EQ(cluster.Found(), "peer-link-down:3");
  cluster.peer(3).set_silence_ns(Seconds(3).ns);
  EXPECT_EQ(cluster.Found(), "member-partitioned:3");
  cluster.peer(3).set_silence_ns(0);
  cluster.Kill(2);
  EXPECT_EQ(cluster.Found(), "member-unreachable:2");
}

TEST(DoctorTest, NextStepsNameTheVoterToReplace) {
  SurveyedCluster cluster(3, 1);
  cluster.node(3).set_cluster_id(9);
  EXPECT_NE(cluster.Output(false).out.find("--join-replaces 3"), std::string::npos);
  cluster.Kill(3);
  cluster.Kill(4);
  EXPECT_NE(cluster.Output(false).out.find("or replace node 3."), std::string::npos);
}

TEST(DoctorTest, ForeignNodeIsNotReportedAsStopped) {
  SurveyedCluster cluster(3);
  cluster.node(3).set_cluster_id(9);
  cluster.peer(3).set_silence_ns(Seconds(3).ns);
  EXPECT_NE(cluster.Output(false).out.find("Check the data-dir"), std::string::npos);
  EXPECT_EQ(cluster.Output(false).out.find("why it stopped"), std::string::npos);
  cluster.Kill(3);
  EXPECT_NE(cluster.Output(false).out.find("why it stopped"), std::string::npos);
}

TEST(DoctorTest, ALeaderThatDoesNotRespondCountsWhileAFollowerIsConnectedToIt) {
  SurveyedCluster cluster(3);
  cluster.BlockClientPort(1);
  EXPECT_EQ(cluster.Found(), "client-port-unreachable:1");
  cluster.Disconnect(1);
  EXPECT_EQ(cluster.Found(), "quorum-lost member-unreachable:1");
}

TEST(DoctorTest, ViewPrefersLeaderWithHighestTerm) {
  SurveyedCluster cluster(3);
  cluster.node(3).set_role(v1::LEADER);
  cluster.node(1).set_term(2);
  EXPECT_EQ(cluster.survey.View()->node_id(), 1U);
  cluster.node(3).set_term(3);
  EXPECT_EQ(cluster.survey.View()->node_id(), 3U);
}

TEST(DoctorTest, AVoterLagsIfItLacksWhatTheFirstSurveySawCommitted) {
  const SurveyedCluster first(3, 1);
  SurveyedCluster latest(3, 1);
  latest.node(1).set_commit_index(1'000'000);
  latest.peer(4).set_match_index(0);
  EXPECT_EQ(latest.Found(&first), "");
  latest.peer(2).set_match_index(99);
  latest.node(3).set_applied_index(99);
  EXPECT_EQ(latest.Found(&first), "member-lagging:2 member-lagging:3");
}

TEST(DoctorTest, LaggingVotersDoNotCountForTheQuorum) {
  SurveyedCluster cluster(3, 1);
  cluster.node(4).set_lagging(true);
  EXPECT_EQ(cluster.Found(), "member-lagging:4");
  cluster.peer(3).set_lagging(true);
  EXPECT_EQ(cluster.Found(), "member-lagging:3 member-lagging:4 no-fault-tolerance");
  cluster.peer(2).set_lagging(true);
  EXPECT_TRUE(cluster.Found().starts_with("quorum-lost "));
}

TEST(DoctorTest, DoesNotSuggestARecoveryWhileTheQuorumCatchesUp) {
  SurveyedCluster cluster(3);
  cluster.Kill(3);
  cluster.peer(2).set_lagging(true);
  cluster.peer(2).set_state("snapshot");
  EXPECT_TRUE(cluster.Found().starts_with("quorum-lost "));
  EXPECT_EQ(cluster.Output(false).out.find("lockstepctl recover"), std::string::npos);
  cluster.Kill(2);
  EXPECT_NE(cluster.Output(false).out.find("lockstepctl recover"), std::string::npos);
}

TEST(DoctorTest, AMemberWithPeersNeedsSpaceForTheLeadersData) {
  for (const int last : {1, 3}) {
    SurveyedCluster cluster(static_cast<std::uint64_t>(last));
    v1::Space& space = *cluster.node(last).add_space();
    space.set_resource("data-dir");
    space.set_available_bytes(500);
    cluster.node(1).set_state_db_bytes(500);
    EXPECT_EQ(cluster.Found(), "");
    cluster.node(1).set_state_db_bytes(501);
    EXPECT_EQ(cluster.Found(), last == 1 ? "" : "no-snapshot-space:3");
  }
}

TEST(DoctorTest, DigestsAreComparedAtEqualIndexesOfOneCluster) {
  SurveyedCluster cluster(3);
  cluster.node(3).set_digest(7);
  EXPECT_EQ(cluster.Found(), "digest-mismatch");
  cluster.node(3).set_applied_index(101);
  EXPECT_EQ(cluster.Found(), "");
  cluster.node(3).set_applied_index(100);
  cluster.node(3).set_cluster_id(9);
  EXPECT_EQ(cluster.Found(), "other-cluster client-port-unreachable:3");
}

TEST(DoctorTest, IgnoresFieldsThatEarlierReleasesLack) {
  SurveyedCluster cluster(3);
  cluster.node(1).clear_election_timeout_ns();
  cluster.node(1).set_version("0.1.0");
  cluster.node(1).set_no_space(true);
  for (const int id : {2, 3}) {
    cluster.Disconnect(id);
    cluster.peer(id).clear_silence_ns();
    v1::SettingValue& setting = *cluster.node(id).add_shared_settings();
    setting.set_name("heartbeat-ms");
    setting.set_value("100");
  }
  cluster.peer(2).set_since_contact_ns(Milliseconds(100).ns);
  EXPECT_EQ(cluster.Found(), "no-space:1 member-partitioned:3 no-fault-tolerance version-mismatch");
}

TEST(DoctorTest, PeerPortRisksNameOnlyTheMembersThatReportThem) {
  SurveyedCluster cluster(3);
  cluster.node(2).mutable_peer_port_risk()->set_cause(v1::PeerPortRisk::NO_PEER_CERTIFICATES);
  EXPECT_EQ(cluster.Found(), "peer-auth-missing");
  EXPECT_NE(cluster.Output(false).out.find(" on node 2, "), std::string::npos);
  cluster.node(3).mutable_peer_port_risk()->set_cause(v1::PeerPortRisk::SHARED_CA);
  EXPECT_EQ(cluster.Found(), "peer-auth-missing peer-ca-shared");
  cluster.node(2).mutable_peer_port_risk()->set_local_only(true);
  EXPECT_EQ(cluster.Found(), "peer-ca-shared");
}

TEST(DoctorTest, FindingsStartAtTheirThresholds) {
  SurveyedCluster cluster(1);
  v1::StatusResponse& node = cluster.node(1);
  v1::Space& space = *node.add_space();
  space.set_resource("memory");
  space.set_low_bytes(100);
  v1::CertificateExpiry& certificate = *node.add_certificates();
  node.mutable_backup()->set_interval_ns(Seconds(10).ns);
  const auto found_beyond = [&](std::int64_t by) {
    node.set_log_sync_median_ns(Milliseconds(99 + by).ns);
    space.set_available_bytes(static_cast<std::uint64_t>(100 - by));
    certificate.set_expires_in_seconds(std::int64_t{30} * 86'400 - by);
    node.set_uptime_ns(Seconds(20 + by).ns);
    return cluster.Found();
  };
  EXPECT_EQ(found_beyond(0), "");
  EXPECT_EQ(found_beyond(1),
            "slow-disk:1 memory-filling:1 certificate-expiring:1 backup-overdue:1");
  node.set_log_sync_in_flight_ns(Seconds(5).ns);
  node.set_no_space(true);
  certificate.set_expires_in_seconds(INT64_MIN);
  node.mutable_backup()->set_age_ns(Seconds(20).ns);
  EXPECT_EQ(cluster.Found(), "disk-stalled:1 no-space:1 certificate-expired:1");
}

// Returns the text of all findings. The prefix app/ has all of the little data that there is.
std::string ExplainedFindings(const SurveyedCluster& cluster,
                              const v1::ActivityResponse& activity) {
  v1::UsageResponse usage;
  usage.mutable_total()->set_keys(50);
  usage.mutable_total()->set_live_bytes(2000);
  *usage.add_prefixes() = usage.total();
  usage.mutable_prefixes(0)->set_name("app/");
  Diagnosis diagnosis{cluster.survey, Diagnose(cluster.survey, cluster.survey)};
  AddCauses(
      {activity}, [&usage](const v1::UsageRequest&) { return usage; }, &diagnosis);
  return Print(diagnosis, /*json=*/false).out;
}

TEST(DoctorTest, BlamesAPrefixOnlyIfKeysExplainTheShortage) {
  SurveyedCluster cluster(1);
  v1::StatusResponse& node = cluster.node(1);
  node.set_no_space(true);
  node.set_leases(118'000);
  v1::Space& space = *node.add_space();
  space.set_resource("memory");
  space.set_low_bytes(4 << 20);
  node.mutable_index()->set_key_bytes(1 << 20);
  v1::ActivityResponse activity;
  activity.set_node_id(1);
  v1::Activity& row = *activity.add_rows();
  row.set_host("10.0.0.9");
  row.set_user("watcher");
  row.set_watches(9000);
  v1::LeaseHolder& holder = *activity.add_lease_holders();
  holder.mutable_client()->set_host("10.0.0.8");
  holder.mutable_client()->set_user("leaker");
  holder.set_leases(117'000);
  const auto named = [&] {
    const std::string text = ExplainedFindings(cluster, activity);
    std::string found;
    for (const char* const each : {"app/", "delete keys", "leaker", "watcher"}) {
      found += text.find(each) == std::string::npos ? "" : absl::StrCat(each, ";");
    }
    return found;
  };
  EXPECT_EQ(named(), "app/;delete keys;");
  node.mutable_index()->set_lease_bytes(30 << 20);
  EXPECT_EQ(named(), "leaker;");
  node.mutable_index()->set_watch_bytes(31 << 20);
  EXPECT_EQ(named(), "watcher;");
  space.set_resource("data-dir");
  EXPECT_EQ(named(), "") << "other files have filled the disk";
  node.set_state_db_bytes(1 << 30);
  EXPECT_EQ(named(), "app/;delete keys;");
}

TEST(DoctorTest, SlowReplicationNamesTheRoundTripsUnlessItsCauseIsKnown) {
  SurveyedCluster cluster(3);
  cluster.peer(2).set_replication_time_ns(Milliseconds(400).ns);
  v1::ActivityResponse activity;
  activity.set_node_id(3);
  activity.add_rows()->set_requests(20);
  activity.mutable_rows(0)->set_slow_requests(20);
  v1::SlowRequest::Phase& phase = *activity.add_slow_requests()->add_phases();
  phase.set_name("replication");
  phase.set_duration_ns(Milliseconds(400).ns);
  EXPECT_NE(ExplainedFindings(cluster, activity).find("400 ms to node 2"), std::string::npos);
  cluster.node(1).set_stalled_percent(50);
  const std::string text = ExplainedFindings(cluster, activity);
  EXPECT_TRUE(text.starts_with("warning member-starved: node 1 ")) << text;
  EXPECT_EQ(text.find("slow-requests"), std::string::npos) << text;
}

TEST(DoctorTest, SlowRequestsNameWhatTheyWaitedFor) {
  SurveyedCluster cluster(3);
  v1::ActivityResponse activity;
  activity.set_node_id(3);
  activity.add_rows()->set_requests(20);
  activity.mutable_rows(0)->set_slow_requests(20);
  v1::SlowRequest& slow = *activity.add_slow_requests();
  slow.mutable_request()->set_duration_ns(Milliseconds(400).ns);
  slow.add_phases()->set_name("queue");
  EXPECT_EQ(ExplainedFindings(cluster, activity).find("waited for"), std::string::npos);
  slow.set_waited_for("work");
  EXPECT_NE(ExplainedFindings(cluster, activity).find("they waited for 'work'"), std::string::npos);
}

TEST(DoctorTest, AMembersTextCannotForgeLines) {
  SurveyedCluster cluster(1);
  cluster.node(1).add_troubles("a\nno findings\x1b[0m");
  const Printed text = cluster.Output(false);
  EXPECT_EQ(text.code, ExitCode::kWarning);
  EXPECT_TRUE(text.out.starts_with("warning member-trouble: node 1 reports: a?no findings?[0m\n"));
  EXPECT_NE(cluster.Output(true).out.find(R"(a\nno findings\u001b)"), std::string::npos);
}

TEST(SyncTimesTest, FiveOfTheLastNineRecentSyncsMakeTheMedian) {
  SyncTimes times(net::SystemEnvironment());
  Instant now{};
  const auto sync = [&](int count, Duration took) {
    for (int i = 0; i < count; ++i) {
      times.Begin(now);
      now = now + took;
      EXPECT_EQ(times.InFlight(now), took);
      times.End(now);
    }
    EXPECT_EQ(times.InFlight(now + Seconds(1)), Duration{});
    return times.Median(now);
  };
  EXPECT_EQ(sync(4, Seconds(1)), Duration{});
  EXPECT_EQ(sync(1, Seconds(1)), Seconds(1));
  EXPECT_EQ(times.Median(now + Seconds(300)), Duration{});
  EXPECT_EQ(sync(4, Milliseconds(1)), Seconds(1));
  EXPECT_EQ(sync(1, Milliseconds(1)), Milliseconds(1));
}

}  // namespace
}  // namespace lockstep::server::ctl
