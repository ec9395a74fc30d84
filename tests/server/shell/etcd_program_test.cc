// Tests the parsing of etcd's flags, environment variables and configuration file, and the error messages.

#include <gtest/gtest.h>

#include <algorithm>
#include <fstream>
#include <string>
#include <variant>
#include <vector>

#include "server/node/base/contact.h"
#include "server/node/membership/initial_cluster.h"
#include "server/shell/config/etcd/command_line.h"
#include "server/shell/config/etcd/flags.h"
#include "tests/storage/temporary_folder.h"

namespace lockstep::server::etcd {
namespace {

using Texts = std::vector<std::string>;

Settings Parsed(const Texts& arguments, const Texts& environment = {}) {
  const absl::StatusOr<Invocation> invocation = ParseCommandLine(arguments, environment);
  EXPECT_TRUE(invocation.ok()) << invocation.status();
  return invocation.ok() ? invocation->settings : Settings();
}

std::string ErrorOf(const Texts& arguments, const Texts& environment = {}) {
  const absl::StatusOr<Invocation> invocation = ParseCommandLine(arguments, environment);
  return invocation.ok() ? "(no error)" : std::string(invocation.status().message());
}

bool HasNote(const Settings& settings, const std::string& text) {
  const Texts& notes = settings.etcd->notes;
  return std::any_of(notes.begin(), notes.end(),
                     [&](const std::string& note) { return note.find(text) != std::string::npos; });
}

TEST(EtcdFlagsTest, DefaultsToASingleMember) {
  const Settings settings = Parsed({});
  EXPECT_EQ(settings.data_dir, "default.etcd");
  EXPECT_EQ(settings.client_address(), (Address{"localhost", 2379}));
  EXPECT_EQ(settings.peer_address(), (Address{"localhost", 2380}));
  EXPECT_FALSE(settings.listen_metrics.has_value());
  ASSERT_TRUE(settings.etcd.has_value());
  EXPECT_EQ(settings.etcd->name, "default");
  EXPECT_EQ(settings.etcd->client_urls, Texts{"http://localhost:2379"});
  EXPECT_EQ(settings.etcd->initial_cluster,
            (std::vector<EtcdModeSettings::Peer>{{"default", {"localhost", 2380}}}));
  EXPECT_EQ(settings.log_format, LogFormat::kEtcd);
  EXPECT_EQ(settings.etcd->log_outputs, Texts{"stderr"});
}

// These are the flags of kubeadm's static pod manifest.
TEST(EtcdFlagsTest, AcceptsKubeadmsCommandLine) {
  const Settings settings =
      Parsed({"--advertise-client-urls=https://10.0.0.1:2379",
              "--cert-file=/pki/server.crt",
              "--client-cert-auth=true",
              "--data-dir=/var/lib/etcd",
              "--experimental-initial-corrupt-check=true",
              "--experimental-watch-progress-notify-interval=5s",
              "--feature-gates=InitialCorruptCheck=true",
              "--initial-advertise-peer-urls=https://10.0.0.1:2380",
              "--initial-cluster=node-1=https://10.0.0.1:2380,node-2=https://10.0.0.2:2380",
              "--initial-cluster-state=existing",
              "--key-file=/pki/server.key",
              "--listen-client-urls=https://127.0.0.1:2379,https://10.0.0.1:2379",
              "--listen-metrics-urls=http://127.0.0.1:2381",
              "--listen-peer-urls=https://10.0.0.1:2380",
              "--name=node-1",
              "--peer-cert-file=/pki/peer.crt",
              "--peer-client-cert-auth=true",
              "--peer-key-file=/pki/peer.key",
              "--peer-trusted-ca-file=/pki/ca.crt",
              "--snapshot-count=20000",
              "--trusted-ca-file=/pki/ca.crt"});
  EXPECT_EQ(settings.client_address(), (Address{"127.0.0.1", 2379}));
  EXPECT_EQ(settings.client_urls.back().address, (Address{"10.0.0.1", 2379}));
  EXPECT_EQ(settings.listen_metrics, (Address{"127.0.0.1", 2381}));
  EXPECT_EQ(settings.advertised_peer_address(), (Address{"10.0.0.1", 2380}));
  EXPECT_EQ(settings.cert_file, "/pki/server.crt");
  EXPECT_EQ(settings.trusted_ca_file, "/pki/ca.crt");
  EXPECT_TRUE(settings.client_cert_auth);
  EXPECT_EQ(settings.peer_key_file, "/pki/peer.key");
  EXPECT_EQ(settings.core.checkpoint_entries, 20'000u);
  EXPECT_EQ(settings.core.watch_progress_interval, Seconds(5));
  EXPECT_TRUE(settings.etcd->joins);
  EXPECT_EQ(settings.etcd->initial_cluster.size(), 2u);
}

TEST(EtcdFlagsTest, AutoTlsAppliesOnlyWithoutCertificates) {
  Texts arguments = {"--listen-client-urls=https://127.0.0.1:2379",
                     "--advertise-client-urls=https://127.0.0.1:2379",
                     "--listen-peer-urls=https://127.0.0.1:2380",
                     "--initial-advertise-peer-urls=https://127.0.0.1:2380",
                     "--initial-cluster=default=https://127.0.0.1:2380"};
  arguments.insert(arguments.end(), {"--auto-tls", "--peer-auto-tls"});
  Settings settings = Parsed(arguments);
  EXPECT_TRUE(settings.auto_tls);
  EXPECT_TRUE(settings.peer_auto_tls);
  arguments.insert(arguments.end(), {"--cert-file=c", "--key-file=k", "--peer-cert-file=c",
                                     "--peer-key-file=k", "--peer-trusted-ca-file=ca"});
  settings = Parsed(arguments);
  EXPECT_FALSE(settings.auto_tls);
  EXPECT_FALSE(settings.peer_auto_tls);
  EXPECT_EQ(settings.cert_file, "c");
}

TEST(EtcdFlagsTest, AcceptsGoFlagSyntax) {
  for (const Texts& arguments : {Texts{"--name=m1"}, Texts{"--name", "m1"}, Texts{"-name=m1"},
                                 Texts{"-name", "m1"}, Texts{"--name", "m0", "--name", "m1"}}) {
    EXPECT_EQ(Parsed(arguments).etcd->name, "m1");
  }
  EXPECT_EQ(Parsed({"--debug"}).log_level, LogLevel::kDebug);
  EXPECT_EQ(Parsed({"--debug=false"}).log_level, LogLevel::kInfo);
}

TEST(EtcdFlagsTest, MapsLimitsAndTimeoutsToSettings) {
  const Settings settings = Parsed(
      {"--heartbeat-interval=50", "--election-timeout=500", "--max-txn-ops=64",
       "--max-request-bytes=3000000", "--quota-backend-bytes=1000000", "--max-learners=2",
       "--auto-compaction-retention=2", "--log-level=warn", "--log-outputs=stdout,/var/log/etcd"});
  EXPECT_EQ(settings.replica().raft.heartbeat_interval, Milliseconds(50));
  EXPECT_EQ(settings.replica().raft.election_timeout, Milliseconds(500));
  EXPECT_EQ(settings.core.limits.transaction_operations_max, 64u);
  EXPECT_EQ(settings.core.limits.request_bytes_max, 3'000'000u);
  EXPECT_EQ(settings.core.limits.value_bytes_max, 3'000'000u) << "a request with one value";
  EXPECT_EQ(settings.core.data_bytes_max, 1'000'000u);
  EXPECT_EQ(settings.etcd->learners_max, 2u);
  EXPECT_EQ(settings.core.history_age, Seconds(7200)) << "a number counts hours";
  EXPECT_EQ(settings.log_level, LogLevel::kWarning);
  EXPECT_EQ(settings.etcd->log_outputs, (Texts{"stdout", "/var/log/etcd"}));
  EXPECT_EQ(Parsed({"--quota-backend-bytes=-1"}).core.data_bytes_max, 0u);
  EXPECT_EQ(Parsed({"--auto-compaction-retention=0"}).core.history_age, Duration());
  EXPECT_EQ(Parsed({}).core.history_age, Duration());
  EXPECT_EQ(Parsed({"--auto-compaction-retention=30m"}).core.history_age, Seconds(1800));
  const Settings counted =
      Parsed({"--auto-compaction-mode=revision", "--auto-compaction-retention=1000"});
  EXPECT_EQ(counted.core.history_revisions, 1000u);
}

TEST(EtcdVariablesTest, ApplyUnlessAFlagIsGiven) {
  const Settings settings =
      Parsed({"--name=flag"}, {"PATH=/bin", "ETCD_NAME=variable", "ETCD_DATA_DIR=/var/lib/etcd",
                               "ETCD_CERT_FILE=", "ETCD_EXPERIMENTAL_MAX_LEARNERS=3",
                               "ETCD_SERVICE_HOST=10.0.0.9", "ETCD_UNSUPPORTED_ARCH=arm64"});
  EXPECT_EQ(settings.etcd->name, "flag");
  EXPECT_EQ(settings.data_dir, "/var/lib/etcd");
  EXPECT_EQ(settings.etcd->learners_max, 3u);
  EXPECT_TRUE(HasNote(settings, "ETCD_NAME has no effect"));
  EXPECT_TRUE(HasNote(settings, "ETCD_SERVICE_HOST"));
  EXPECT_FALSE(HasNote(settings, "ETCD_UNSUPPORTED_ARCH"));
  EXPECT_EQ(ErrorOf({}, {"ETCD_CLIENT_CERT_AUTH=perhaps"}),
            "ETCD_CLIENT_CERT_AUTH: 'perhaps' is neither true nor false");
}

struct InvalidFlags {
  Texts arguments;
  const char* message;
};

TEST(EtcdFlagsTest, ReportsEachInvalidFlag) {
  const std::vector<InvalidFlags> kCases = {
      {{"--nonsense"}, "unknown flag --nonsense"},
      {{"start"}, "'start' is not a flag"},
      {{"--client-cert-auth", "true"}, "'true' is not a flag"},
      {{"--name"}, "--name: the value is missing"},
      {{"--name=a=b"}, "--name: must be UTF-8 text without '=', ',' and control characters"},
      {{"--name=a\nb"}, "--name: must be UTF-8 text without '=', ',' and control characters"},
      {{"--name=\xff"}, "--name: must be UTF-8 text without '=', ',' and control characters"},
      {{"--listen-client-urls=http://127.0.0.1:1"},
       "--advertise-client-urls: is required with --listen-client-urls"},
      {{"--advertise-client-urls=127.0.0.1:1"},
       "--advertise-client-urls: '127.0.0.1:1' does not begin with http:// or https://"},
      {{"--advertise-client-urls=http://127.0.0.1"},
       "--advertise-client-urls: 'http://127.0.0.1' is not of the form http://HOST:PORT"},
      {{"--listen-client-urls=,", "--advertise-client-urls=http://a:1"},
       "--listen-client-urls: a URL is required"},
      {{"--listen-client-urls=https://a:1", "--advertise-client-urls=https://a:1"},
       "--cert-file: is required where --listen-client-urls has https"},
      {{"--initial-cluster=a"}, "--initial-cluster: 'a' is not of the form NAME=URL"},
      {{"--name=" + std::string(240, 'n')},
       "--advertise-client-urls: the name and the client URLs may have 255 bytes together"},
      {{"--host-whitelist=,"}, "--host-whitelist: the list is empty"},
      {{"--initial-cluster-state=old"},
       "--initial-cluster-state: 'old' is neither new nor existing"},
      {{"--heartbeat-interval=300"},
       "--election-timeout: 1000 is less than 5 times --heartbeat-interval, 300"},
      {{"--election-timeout=60000"}, "--election-timeout: 60000 is more than 50000"},
      {{"--snapshot-count=many"},
       "--snapshot-count: 'many' is not a whole number from 1 to 1000000000"},
      {{"--watch-progress-notify-interval=5"},
       "--watch-progress-notify-interval: a unit is missing, as in 10m"},
      {{"--auto-compaction-mode=never"},
       "--auto-compaction-mode: 'never' is neither periodic nor revision"},
      {{"--discovery-token=t"},
       "--discovery-token: not supported; list the members in --initial-cluster, or use "
       "--discovery-srv"},
      {{"--discovery-srv=a..b"}, "--discovery-srv: 'a..b' is not a domain"},
      {{"--discovery-srv-name=blue"}, "--discovery-srv-name: requires --discovery-srv"},
      {{"--discovery-srv=example.test", "--discovery-srv-name=a b"},
       "--discovery-srv-name: 'a b' cannot be part of a DNS name"},
      {{"--discovery-srv=example.test", "--initial-cluster=default=http://localhost:2380"},
       "--discovery-srv and --initial-cluster are mutually exclusive"},
      {{"--config-file=/nowhere/etcd.yml"}, "/nowhere/etcd.yml: No such file or directory"},
  };
  for (const InvalidFlags& invalid : kCases) {
    EXPECT_EQ(ErrorOf(invalid.arguments), invalid.message);
  }
}

TEST(EtcdFlagsTest, AcceptsFlagsThatRestateTheDefault) {
  Parsed({"--force-new-cluster=false", "--discovery=", "--proxy=off", "--cors=*",
          "--enable-v2=false", "--enable-grpc-gateway=true", "--auth-token=simple",
          "--auto-tls=false"});
}

TEST(EtcdFlagsTest, PrintsAllFlagsAndEtcdsVersion) {
  const std::string help = ParseCommandLine({"--help"}, {})->print.value();
  for (const Flag& flag : AllFlags()) {
    EXPECT_NE(help.find(std::string("  --") + flag.name + " "), std::string::npos) << flag.name;
    EXPECT_EQ(FindFlag(flag.name), &flag) << flag.name << " is there twice";
  }
  EXPECT_EQ(ParseCommandLine({"--version"}, {})->print->substr(0, 21), "etcd Version: 3.6.14\n");
}

class EtcdConfigFileTest : public ::testing::Test {
 protected:
  std::string Write(const std::string& text) const {
    std::ofstream(path_) << text;
    return "--config-file=" + path_;
  }
  const storage::TemporaryFolder directory_;
  const std::string path_ = directory_.path() + "/etcd.yml";
};

TEST_F(EtcdConfigFileTest, OverridesFlagsAndVariablesAndHasTlsSections) {
  const Settings settings =
      Parsed({Write("# of k3s\n"
                    "name: server-1\n"
                    "data-dir: '/var/lib/k3s'\n"
                    "listen-client-urls: https://127.0.0.1:1\n"
                    "advertise-client-urls: https://10.0.0.1:1\n"
                    "listen-peer-urls: https://10.0.0.1:2\n"
                    "initial-advertise-peer-urls: \"https://10.0.0.1:2\"\n"
                    "client-transport-security:\n"
                    "  cert-file: client.crt\n"
                    "  key-file: client.key\n"
                    "  client-cert-auth: true\n"
                    "  trusted-ca-file: client-ca.crt\n"
                    "peer-transport-security:\n"
                    "  cert-file: peer.crt\n"
                    "  key-file: peer.key\n"
                    "  client-cert-auth: true\n"
                    "  trusted-ca-file: peer-ca.crt\n"
                    "log-outputs: [stderr, stdout]\n"
                    "heartbeat-interval: 50\n"
                    "wal-dir:\n"
                    "experimental-watch-progress-notify-interval: 5000000000\n"
                    "colour: blue\n"),
              "--name=flag"},
             {"ETCD_DATA_DIR=/elsewhere"});
  EXPECT_EQ(settings.etcd->name, "server-1");
  EXPECT_EQ(settings.data_dir, "/var/lib/k3s");
  EXPECT_EQ(settings.cert_file, "client.crt");
  EXPECT_EQ(settings.peer_cert_file, "peer.crt");
  EXPECT_EQ(settings.peer_trusted_ca_file, "peer-ca.crt");
  EXPECT_TRUE(settings.client_cert_auth);
  EXPECT_EQ(settings.etcd->log_outputs, (Texts{"stderr", "stdout"}));
  EXPECT_EQ(settings.core.watch_progress_interval, Seconds(5)) << "nanoseconds";
  EXPECT_TRUE(HasNote(settings, ":22: the key colour is ignored"));
}

TEST_F(EtcdConfigFileTest, MayBeJsonOrEmpty) {
  EXPECT_EQ(Parsed({Write(R"({"name": "m1", "client-transport-security": {"auto-tls": false}})")})
                .etcd->name,
            "m1");
  EXPECT_EQ(Parsed({Write("")}).etcd->name, "default");
}

TEST_F(EtcdConfigFileTest, ErrorsHaveALineNumber) {
  EXPECT_EQ(ErrorOf({Write("name: m1\nheartbeat-interval: {a: b}\n")}),
            path_ + ":2: heartbeat-interval: expected a string or a list of strings");
  EXPECT_EQ(ErrorOf({Write("name: m1\n\nclient-transport-security:\n  auto-tls: perhaps\n")}),
            path_ + ":4: auto-tls: 'perhaps' is neither true nor false");
  EXPECT_EQ(ErrorOf({Write("- name\n")}), path_ + ":1: expected a mapping of keys to values");
  EXPECT_EQ(ErrorOf({Write("name: [m1\nb: ")}).substr(0, path_.size() + 1), path_ + ":");
}

TEST(ContactTest, RoundTrips) {
  const Contact contact{.name = "m1", .urls = {"https://[::1]:1", "http://b:2"}};
  EXPECT_EQ(ToText(contact), "m1=https://[::1]:1,http://b:2");
  EXPECT_EQ(ParseContact(ToText(contact)), contact);
  EXPECT_EQ(ClientAddressIn(ToText(contact)), "[::1]:1");
  EXPECT_EQ(ParseContact("m1="), (Contact{.name = "m1", .urls = {}}));
  EXPECT_EQ(ClientAddressIn("m1="), "");
  EXPECT_EQ(ParseContact("10.0.0.1:7201"), std::nullopt);
  EXPECT_EQ(ClientAddressIn("10.0.0.1:7201"), "10.0.0.1:7201");
}

// Returns the identity of the member `name` in a new cluster.
std::variant<InitialIdentity, StartFailure> IdentityOf(const std::string& name,
                                                       const std::string& url,
                                                       const std::string& list,
                                                       const std::string& token = "t") {
  return IdentityInNewCluster(
      Parsed({"--name=" + name, "--initial-advertise-peer-urls=" + url, "--initial-cluster=" + list,
              "--initial-cluster-token=" + token}));
}

TEST(InitialClusterTest, MembersDeriveTheSameIds) {
  const InitialIdentity one = std::get<InitialIdentity>(
      IdentityOf("a", "http://h:2", "a=http://h:2,b=http://h:1,c=http://h:3"));
  const InitialIdentity two = std::get<InitialIdentity>(
      IdentityOf("b", "http://h:1", "c=http://h:3,a=http://h:2,b=http://h:1"));
  EXPECT_EQ(one.cluster, two.cluster);
  EXPECT_EQ(one.initial_membership, two.initial_membership);
  EXPECT_EQ(one.node, NodeId{2});
  EXPECT_EQ(two.node, NodeId{1});
  EXPECT_EQ(raft::ToText(one.initial_membership), "voters 1 2 3");
  EXPECT_EQ(one.initial_membership.Find({3})->client_address, "c=")
      << "it publishes its URLs later";
  EXPECT_EQ(raft::Validate(one.initial_membership), "");
}

TEST(InitialClusterTest, ClusterIdDependsOnMembersAndToken) {
  const auto cluster = [](const std::string& list, const std::string& token) {
    return std::get<InitialIdentity>(IdentityOf("a", "http://h:1", list, token)).cluster;
  };
  const ClusterId one = cluster("a=http://h:1", "t");
  EXPECT_NE(one, cluster("a=http://h:1", "u"));
  EXPECT_NE(one, cluster("a=http://h:1,b=http://h:2", "t"));
}

TEST(InitialClusterTest, AcceptsEquivalentAddresses) {
  EXPECT_TRUE(std::holds_alternative<InitialIdentity>(
      IdentityOf("a", "http://Node-1:1", "a=http://node-1:1")));
  EXPECT_TRUE(std::holds_alternative<InitialIdentity>(
      IdentityOf("a", "http://127.0.0.1:1", "a=http://localhost:1")));
  EXPECT_TRUE(std::holds_alternative<StartFailure>(
      IdentityOf("a", "http://127.0.0.2:1", "a=http://127.0.0.3:1")));
}

TEST(InitialClusterTest, RejectsAnInconsistentList) {
  const auto error = [](const std::string& list) {
    const auto identity = IdentityOf("a", "http://h:1", list);
    const auto* const failure = std::get_if<StartFailure>(&identity);
    return failure == nullptr ? "(none)" : failure->text;
  };
  EXPECT_EQ(error("b=http://h:1"), "--initial-cluster does not have this member, a");
  EXPECT_EQ(error("a=http://h:2"),
            "--initial-cluster has a at h:2, and --initial-advertise-peer-urls has h:1");
  EXPECT_EQ(error("a=http://h:1,=http://h:2"),
            "--initial-cluster has no name for the member at h:2");
  EXPECT_EQ(error("a=http://h:1,b=http://h:1"), "--initial-cluster has two members at h:1");
}

}  // namespace
}  // namespace lockstep::server::etcd
