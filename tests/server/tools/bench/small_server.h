// A gRPC server of a few lines that answers as a test wants, also wrongly.

#ifndef LOCKSTEP_TESTS_SERVER_TOOLS_BENCH_SMALL_SERVER_H_
#define LOCKSTEP_TESTS_SERVER_TOOLS_BENCH_SMALL_SERVER_H_

#include <atomic>
#include <functional>
#include <string>
#include <thread>
#include <vector>

#include "server/node/base/address.h"

namespace lockstep::server::bench {

struct Reply {
  std::string message;            // protobuf's bytes
  std::string grpc_status = "0";  // empty: none
  std::string grpc_message;
  std::string http_status = "200";
  bool cut_short = false;    // the last byte of the message is missing
  bool hang_up = false;      // closes the connection instead
  bool stay_silent = false;  // never answers
};

// Serves one connection at a time in a thread of its own, on a free port of 127.0.0.1.
class SmallServer {
 public:
  // `answer` is told the method's path and the request's message, in the server's thread.
  using Answer = std::function<Reply(const std::string& path, const std::string& message)>;

  explicit SmallServer(Answer answer);
  ~SmallServer();
  SmallServer(const SmallServer&) = delete;
  SmallServer& operator=(const SmallServer&) = delete;

  Address address() const { return address_; }

 private:
  void Serve();

  const Answer answer_;
  int listener_ = -1;
  Address address_;
  std::atomic<bool> stopping_ = false;
  std::thread thread_;
};

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_TESTS_SERVER_TOOLS_BENCH_SMALL_SERVER_H_
