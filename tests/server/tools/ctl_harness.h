// Runs lockstepctl's commands in the test's process, against a transport that records their requests.

#ifndef LOCKSTEP_TESTS_SERVER_TOOLS_CTL_HARNESS_H_
#define LOCKSTEP_TESTS_SERVER_TOOLS_CTL_HARNESS_H_

#include <gtest/gtest.h>

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "net/proto/kv.pb.h"
#include "net/system_environment.h"
#include "net/transport.h"
#include "server/tools/ctl/options.h"

namespace lockstep::server::ctl {

using CommandLine = std::vector<std::string>;

// Records the unary requests of one method, and returns `response` for them and on every stream. It opens sessions,
// and rejects all other methods.
class RecordingTransport final : public net::StreamingTransport {
 public:
  RecordingTransport(const std::string& method, std::string response)
      : suffix_("/" + method), response_(std::move(response)) {}

  net::CallResult Call(const std::string&, std::string_view method, std::string_view request,
                       const net::CallParameters&) override {
    if (method.ends_with(suffix_)) {
      requests_.emplace_back(request);
      return {{}, response_};
    }
    if (!method.ends_with("/OpenSession")) {
      return {{absl::StatusCode::kInvalidArgument, "unexpected method"}};
    }
    v1::OpenSessionResponse session;
    session.set_session_id(1);
    return {{}, session.SerializeAsString()};
  }
  std::unique_ptr<net::CallStream> Open(const std::string&, std::string_view,
                                        const net::CallParameters&) override {
    return std::make_unique<Stream>(response_);
  }
  absl::StatusOr<std::vector<std::string>> LookUp(const std::string&, const std::string&,
                                                  Duration) override {
    return absl::UnimplementedError("no DNS");
  }

  const std::vector<std::string>& requests() const { return requests_; }

 private:
  class Stream final : public net::CallStream {
   public:
    explicit Stream(std::string response) : response_(std::move(response)) {}
    void Write(std::string_view) override {}
    void CloseWrites() override { status_.emplace(); }
    std::optional<std::string> Read(Instant) override {
      return std::exchange(response_, std::nullopt);
    }
    const std::optional<net::CallStatus>& status() const override { return status_; }

   private:
    std::optional<std::string> response_;
    std::optional<net::CallStatus> status_;
  };

  const std::string suffix_;
  const std::string response_;
  std::vector<std::string> requests_;
};

struct CommandRun {
  Printed printed;
  std::vector<std::string> requests;  // serialized
};

// Runs a valid command line. `method`, such as "Put", is recorded and returns the serialized `response`.
inline CommandRun RunCommand(const CommandLine& line, const std::string& method = "",
                             const std::string& response = "") {
  Invocation invocation = ParseCommandLine(line).value();
  const auto transport = std::make_shared<RecordingTransport>(method, response);
  net::ClientOptions options;
  options.endpoints = {"member:1"};
  const auto client = net::Client::Create(options, &net::SystemEnvironment(), transport).value();
  invocation.context.client = client.get();
  return {invocation.command->Run(invocation.context), transport->requests()};
}

template <class Message>
Message Decoded(const std::string& bytes) {
  Message message;
  EXPECT_TRUE(message.ParseFromString(bytes));
  return message;
}

// Returns the command's last request of type XRequest, which goes to the method X unless `method` is given.
template <class Request>
Request Sent(const CommandLine& line, std::string method = "") {
  if (method.empty()) {
    method = Request().GetTypeName();
    method.erase(method.rfind("Request")).erase(0, method.rfind('.') + 1);
  }
  const std::vector<std::string> requests = RunCommand(line, method).requests;
  return Decoded<Request>(requests.at(requests.size() - 1));
}

// Returns the options of a valid command line, without running it.
template <class Options>
Options Parsed(const CommandLine& line) {
  const Invocation invocation = ParseCommandLine(line).value();
  return dynamic_cast<const CommandWithOptions<Options>&>(*invocation.command).options();
}

inline std::string ErrorOf(const CommandLine& line) {
  const absl::StatusOr<Invocation> invocation = ParseCommandLine(line);
  return invocation.ok() ? "(no error)" : std::string(invocation.status().message());
}

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_TESTS_SERVER_TOOLS_CTL_HARNESS_H_
