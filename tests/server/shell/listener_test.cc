// Tests binding, accepting and the error messages of Listener.

#include "server/shell/os/listener.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include <atomic>
#include <memory>
#include <string>

#include "tests/support/http.h"

namespace lockstep::server {
namespace {

// Starts a listener that writes "hello" to each connection.
std::unique_ptr<Listener> StartGreeter(const Address& address) {
  absl::StatusOr<std::unique_ptr<Listener>> listener = Listener::Bind(address);
  EXPECT_TRUE(listener.ok()) << listener.status();
  EXPECT_NE((*listener)->address().port, 0);
  const absl::Status started = (*listener)->Start(0, [](int connection) {
    EXPECT_EQ(write(connection, "hello", 5), 5);
    close(connection);
  });
  EXPECT_TRUE(started.ok()) << started;
  return *std::move(listener);
}

TEST(ListenerTest, ListensOnNamesAndWildcardAddresses) {
  for (const char* host : {"127.0.0.1", "localhost", "0.0.0.0", "::"}) {
    const std::unique_ptr<Listener> listener = StartGreeter({host, 0});
    for (int i = 0; i < 3; ++i) {
      EXPECT_EQ(e2e::Connection(listener->address().port).Ask(""), "hello") << host;
    }
  }
}

TEST(ListenerTest, AcceptsOnlyBetweenStartAndStop) {
  absl::StatusOr<std::unique_ptr<Listener>> bound = Listener::Bind({"127.0.0.1", 0});
  ASSERT_TRUE(bound.ok()) << bound.status();
  EXPECT_FALSE(e2e::Connection((*bound)->address().port).connected());
  std::unique_ptr<Listener> listener = StartGreeter({"127.0.0.1", 0});
  const Address address = listener->address();
  const absl::StatusOr<std::unique_ptr<Listener>> second = Listener::Bind(address);
  EXPECT_EQ(
      second.status().message(),
      "cannot listen on " + address.ToString() +
          ": Address already in use; stop the process that listens there, or choose another port");
  listener->Stop();
  EXPECT_FALSE(e2e::Connection(address.port).connected());
}

TEST(ListenerTest, BindErrorNamesTheAddress) {
  // 192.0.2.0/24 is for documentation (RFC 5737), so no machine has this address.
  EXPECT_EQ(Listener::Bind({"192.0.2.1", 7201}).status().message(),
            "cannot listen on 192.0.2.1:7201: Cannot assign requested address");
  EXPECT_NE(Listener::Bind({"no-such-host.invalid", 7201})
                .status()
                .message()
                .find("cannot listen on no-such-host.invalid:7201: "),
            absl::string_view::npos);
}

}  // namespace
}  // namespace lockstep::server
