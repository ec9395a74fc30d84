// Nodes that speak TLS with their clients and with each other.

#include <arpa/inet.h>
#include <gtest/gtest.h>
#include <openssl/ssl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <chrono>
#include <cstdlib>
#include <filesystem>
#include <memory>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "server/tools/bench/certificates.h"
#include "tests/e2e/cluster.h"
#include "tests/storage/temporary_folder.h"

namespace lockstep::e2e {
namespace {

using server::bench::Authority;

// What the node says to a GET over HTTP/1.1 and TLS; empty if it does not let the client in.
std::string Get(int port, const std::string& path, const net::TlsFiles& files) {
  const std::unique_ptr<SSL_CTX, void (*)(SSL_CTX*)> context(SSL_CTX_new(TLS_client_method()),
                                                             &SSL_CTX_free);
  SSL_CTX_load_verify_locations(context.get(), files.ca_file.c_str(), nullptr);
  SSL_CTX_set_verify(context.get(), SSL_VERIFY_PEER, nullptr);
  SSL_CTX_use_certificate_file(context.get(), files.cert_file.c_str(), SSL_FILETYPE_PEM);
  SSL_CTX_use_PrivateKey_file(context.get(), files.key_file.c_str(), SSL_FILETYPE_PEM);
  const std::unique_ptr<SSL, void (*)(SSL*)> tls(SSL_new(context.get()), &SSL_free);
  const int connection = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_port = htons(static_cast<std::uint16_t>(port));
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  std::string answer;
  SSL_set_fd(tls.get(), connection);
  if (connect(connection, reinterpret_cast<sockaddr*>(&address), sizeof(address)) == 0 &&
      SSL_connect(tls.get()) == 1) {
    const std::string request = "GET " + path + " HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n";
    SSL_write(tls.get(), request.data(), static_cast<int>(request.size()));
    char bytes[4096];
    for (int length = 0; (length = SSL_read(tls.get(), bytes, sizeof(bytes))) > 0;) {
      answer.append(bytes, static_cast<std::size_t>(length));
    }
  }
  close(connection);
  return answer;
}

class TlsTest : public ::testing::Test {
 protected:
  TlsTest() {
    authority_.Issue("node");
    authority_.Issue("client");
    cluster_ = std::make_unique<Cluster>(folder_ / "data", Options());
    leader_ = cluster_->WaitForLeader();
  }

  net::TlsFiles Files(const std::string& name, const std::string& authority = "authority") const {
    return {.enabled = true,
            .ca_file = folder_ / (authority + ".pem"),
            .cert_file = name.empty() ? "" : folder_ / (name + ".pem"),
            .key_file = name.empty() ? "" : folder_ / (name + ".key")};
  }

  ClusterOptions Options() const {
    return {.nodes = 3,
            .flags = {"--cert-file", folder_ / "node.pem", "--key-file", folder_ / "node.key",
                      "--trusted-ca-file", authority_.file(), "--peer-cert-file",
                      folder_ / "node.pem", "--peer-key-file", folder_ / "node.key",
                      "--peer-trusted-ca-file", authority_.file(), "--log-level", "info"},
            .starter = {},
            .tls = Files("client")};
  }

  Result Ctl(const std::vector<std::string>& arguments) const {
    std::vector<std::string> command = {Program("lockstepctl"), "--endpoints",
                                        cluster_->client_address(leader_), "--timeout", "1s"};
    command.insert(command.end(), arguments.begin(), arguments.end());
    return RunToEnd(command);
  }
  Result CtlWith(const net::TlsFiles& files, std::vector<std::string> arguments) const {
    arguments.insert(arguments.end(), {"--cacert", files.ca_file});
    if (!files.cert_file.empty()) {
      arguments.insert(arguments.end(), {"--cert", files.cert_file, "--key", files.key_file});
    }
    return Ctl(arguments);
  }

  const storage::TemporaryFolder folder_;
  const Authority authority_{folder_.path(), "authority"};
  std::unique_ptr<Cluster> cluster_;
  int leader_ = 0;
};

TEST_F(TlsTest, OnlyThoseWithAGoodCertificateAreServed) {
  EXPECT_EQ(CtlWith(Files("client"), {"put", "a", "1"}).exit_code, 0);
  EXPECT_EQ(CtlWith(Files("client"), {"get", "a"}).out, "1\n");
  cluster_->WaitForAgreement();

  const Authority stranger(folder_.path(), "stranger");
  stranger.Issue("strange");
  authority_.Issue("expired", -1);
  const Result none = CtlWith(Files(""), {"put", "a", "2"});
  EXPECT_EQ(none.exit_code, 4);
  EXPECT_NE(none.err.find("certificate required"), std::string::npos) << none.err;
  EXPECT_EQ(CtlWith(Files("strange"), {"put", "a", "2"}).exit_code, 4);
  EXPECT_EQ(CtlWith(Files("expired"), {"put", "a", "2"}).exit_code, 4);
  const Result other_node = CtlWith(Files("client", "stranger"), {"put", "a", "2"});
  EXPECT_EQ(other_node.exit_code, 4) << "the client does not know who signed the node's";
  EXPECT_NE(other_node.err.find("certificate verify failed"), std::string::npos) << other_node.err;
  EXPECT_EQ(Ctl({"put", "a", "2"}).exit_code, 4) << "in the clear";
  EXPECT_EQ(CtlWith(Files("client"), {"get", "a"}).out, "1\n");
  EXPECT_NE(cluster_->log(leader_).find("event=tls-refused"), std::string::npos);
}

TEST(AutoTlsTest, NodesMakeCertificatesForThemselves) {
  const storage::TemporaryFolder folder;
  const net::TlsFiles any = {.enabled = true, .takes_any_certificate = true};
  Cluster cluster(folder.path(), {.nodes = 3,
                                  .flags = {"--auto-tls", "on", "--peer-auto-tls", "on"},
                                  .starter = {},
                                  .tls = any});
  const int leader = cluster.WaitForLeader();
  const auto ctl = [&](std::vector<std::string> arguments) {
    arguments.insert(arguments.begin(), {Program("lockstepctl"), "--timeout", "1s", "--endpoints",
                                         cluster.client_address(leader)});
    return RunToEnd(arguments);
  };
  EXPECT_EQ(ctl({"--insecure-skip-tls-verify", "put", "a", "1"}).exit_code, 0);
  cluster.WaitForAgreement();
  EXPECT_EQ(ctl({"--tls", "get", "a"}).exit_code, 4) << "nobody whom the system trusts signed it";
  EXPECT_EQ(ctl({"get", "a"}).exit_code, 4) << "in the clear";
}

TEST_F(TlsTest, TheBenchmarkSpeaksItToo) {
  std::vector<std::string> command = {Program("lockstep-bench"),
                                      "run",
                                      "--endpoints",
                                      cluster_->client_address(leader_),
                                      "--duration",
                                      "100ms",
                                      "--warmup",
                                      "0s",
                                      "--cacert",
                                      authority_.file(),
                                      "--timeout",
                                      "1s"};
  const Result nobody = RunToEnd(command);
  EXPECT_EQ(nobody.exit_code, 1);
  EXPECT_NE(nobody.err.find("certificate"), std::string::npos) << nobody.err;
  const net::TlsFiles files = Files("client");
  command.back() = "20s";  // a busy machine may need more than a second
  command.insert(command.end(), {"--cert", files.cert_file, "--key", files.key_file});
  const Result known = RunToEnd(command);
  EXPECT_EQ(known.exit_code, 0) << known.err;
}

TEST_F(TlsTest, PagesAndTheStatusTellOfIt) {
  const int port = cluster_->ports(leader_)[1];
  EXPECT_NE(Get(port, "/readyz", Files("client")).find("\r\n\r\nok\n"), std::string::npos);
  EXPECT_NE(Get(port, "/metrics", Files("client")).find("lockstep_requests_total"),
            std::string::npos);
  EXPECT_EQ(Get(port, "/readyz", Files("")), "");
  const Result status = CtlWith(Files("client"), {"--json", "status"});
  EXPECT_NE(status.out.find("\"client_tls\":true,\"peer_tls\":true"), std::string::npos)
      << status.out;
}

TEST_F(TlsTest, RenewedCertificatesAreTakenUpWhileTheNodesRun) {
  const std::unique_ptr<net::Client> client = cluster_->NewClient();
  ASSERT_TRUE(client->Put("a", "1").done());
  // All certificates change, and who signs them.
  const Authority next(folder_.path(), "next");
  next.Issue("client");
  next.Issue("node");
  std::filesystem::rename(next.file(), authority_.file());
  const auto end = std::chrono::steady_clock::now() + std::chrono::seconds(20);
  while (CtlWith(Files("client"), {"get", "a"}).exit_code != 0 &&
         std::chrono::steady_clock::now() < end) {
    std::this_thread::sleep_for(std::chrono::milliseconds(100));
  }
  EXPECT_EQ(CtlWith(Files("client"), {"get", "a"}).out, "1\n");
  EXPECT_TRUE(client->Put("a", "2").done()) << "its connection goes on";
  // A member that comes back meets the others with the new ones.
  const int other = leader_ % 3 + 1;
  cluster_->Kill(other);
  cluster_->Start(other);
  cluster_->WaitForAgreement();
  EXPECT_NE(cluster_->log(leader_).find("event=certificate-renewed"), std::string::npos);
}

TEST(TlsFlagsTest, WhatIsWrongIsToldAtTheStart) {
  const storage::TemporaryFolder folder;
  const Authority authority(folder.path(), "authority");
  authority.Issue("node");
  authority.Issue("other");
  const auto start = [&](const std::vector<std::string>& flags) {
    std::vector<std::string> command = {Program("lockstepd"),
                                        "--node-id",
                                        "1",
                                        "--data-dir",
                                        folder / "data",
                                        "--peer",
                                        "1=127.0.0.1:1,127.0.0.1:2",
                                        "--listen-metrics",
                                        "off"};
    command.insert(command.end(), flags.begin(), flags.end());
    return RunToEnd(command);
  };
  const std::string cert = folder / "node.pem";
  const std::string key = folder / "node.key";
  const std::pair<std::vector<std::string>, const char*> wrong[] = {
      {{"--cert-file", cert}, "cert-file and key-file must be set together"},
      {{"--trusted-ca-file", cert}, "require cert-file"},
      {{"--peer-cert-file", cert, "--peer-key-file", key}, "must be set together"},
      {{"--tls-min-version", "TLS1.3", "--tls-max-version", "TLS1.2"}, "higher than"},
      {{"--cert-file", cert, "--key-file", folder / "other.key"}, "other.key"},
      {{"--cert-file", folder / "none.pem", "--key-file", key}, "none.pem"},
      {{"--cert-file", cert, "--key-file", key, "--cipher-suites", "ROT13"}, "'ROT13'"}};
  for (const auto& [flags, said] : wrong) {
    const Result result = start(flags);
    EXPECT_EQ(result.exit_code, 2) << result.err;
    EXPECT_NE(result.err.find(said), std::string::npos) << result.err;
  }
}

// gRPC's threads may be in the middle of a handshake while a program that used the client ends.
TEST(TlsDeathTest, OpenSslStillWorksWhileAClientExits) {
  GTEST_FLAG_SET(death_test_style, "threadsafe");  // a new process, which has not used OpenSSL
  const auto program = [] {
    std::atexit([] { std::_Exit(OPENSSL_init_ssl(0, nullptr) == 1 ? 0 : 1); });  // runs last
    const auto credentials = net::MakeCredentials({.enabled = true});
    OPENSSL_init_ssl(0, nullptr);
    std::exit(2);
  };
  EXPECT_EXIT(program(), ::testing::ExitedWithCode(0), "");
}

}  // namespace
}  // namespace lockstep::e2e
