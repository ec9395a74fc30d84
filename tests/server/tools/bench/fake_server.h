// A minimal gRPC server whose responses, including invalid ones, come from the test.

#ifndef LOCKSTEP_TESTS_SERVER_TOOLS_BENCH_FAKE_SERVER_H_
#define LOCKSTEP_TESTS_SERVER_TOOLS_BENCH_FAKE_SERVER_H_

#include <atomic>
#include <functional>
#include <string>
#include <thread>
#include <vector>

#include "server/node/base/address.h"

namespace lockstep::server::bench {

struct Reply {
  std::string message;            // serialized
  std::string grpc_status = "0";  // empty: none
  std::string grpc_message;
  std::string http_status = "200";
  bool truncated = false;    // the last byte of the message is missing
  bool hang_up = false;      // closes the connection instead
  bool stay_silent = false;  // never responds
};

// Serves one connection at a time in a thread of its own, on a free port of 127.0.0.1.
class FakeServer {
 public:
  // Called on the server's thread with the method's path and the serialized request.
  using Handler = std::function<Reply(const std::string& path, const std::string& message)>;

  explicit FakeServer(Handler handler);
  ~FakeServer();
  FakeServer(const FakeServer&) = delete;
  FakeServer& operator=(const FakeServer&) = delete;

  Address address() const { return address_; }

 private:
  void Serve();

  const Handler handler_;
  int listener_ = -1;
  Address address_;
  std::atomic<bool> stopping_ = false;
  std::thread thread_;
};

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_TESTS_SERVER_TOOLS_BENCH_FAKE_SERVER_H_
