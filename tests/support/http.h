// The little of HTTP that a test of metrics needs.

#ifndef LOCKSTEP_TESTS_SUPPORT_HTTP_H_
#define LOCKSTEP_TESTS_SUPPORT_HTTP_H_

#include <string>

namespace lockstep::e2e {

// A TCP connection to 127.0.0.1:`port`, or an attempt at one. Says nothing by itself.
class Connection {
 public:
  explicit Connection(int port);
  ~Connection();
  Connection(const Connection&) = delete;
  Connection& operator=(const Connection&) = delete;

  bool connected() const { return connected_; }
  // Sends `text`, and returns all that comes until the other side ends; empty if it did not
  // connect.
  std::string Ask(const std::string& text) const;

 private:
  int socket_;
  bool connected_;
};

// The whole answer of 127.0.0.1:`port` to GET `path`, its header included; empty without one.
std::string HttpGet(int port, const std::string& path);

}  // namespace lockstep::e2e

#endif  // LOCKSTEP_TESTS_SUPPORT_HTTP_H_
