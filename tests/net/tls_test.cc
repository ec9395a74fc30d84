#include "net/tls.h"

#include <gtest/gtest.h>
#include <openssl/ssl.h>

#include <cstdlib>

namespace lockstep::net {
namespace {

// gRPC's threads may be in the middle of a handshake while a program that used the client exits.
TEST(TlsDeathTest, OpenSslStillWorksWhileAClientExits) {
  GTEST_FLAG_SET(death_test_style, "threadsafe");  // a new process, which has not used OpenSSL
  const auto program = [] {
    std::atexit([] { std::_Exit(OPENSSL_init_ssl(0, nullptr) == 1 ? 0 : 1); });  // runs last
    const auto credentials = MakeCredentials({.enabled = true});
    OPENSSL_init_ssl(0, nullptr);
    std::exit(2);
  };
  EXPECT_EXIT(program(), ::testing::ExitedWithCode(0), "");
}

}  // namespace
}  // namespace lockstep::net
