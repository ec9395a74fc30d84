// Records the gRPC calls of a simulated process in the trace: the start and end of each call, and a note for each
// message on a stream.

#ifndef LOCKSTEP_SIM_REPORT_TRACED_TRANSPORT_H_
#define LOCKSTEP_SIM_REPORT_TRACED_TRANSPORT_H_

#include <google/protobuf/message.h>

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "net/transport.h"
#include "sim/base/process.h"
#include "sim/base/violation.h"
#include "sim/machine/rpc_network.h"
#include "sim/report/trace_recorder.h"

namespace lockstep::sim {

// Describes the calls of a method, given by its path: "/etcdserverpb.KV/Range".
class TracedMethod {
 public:
  explicit TracedMethod(std::string_view path) : path_(path) {}

  std::string name() const;  // "KV.Range"
  std::string Request(std::string_view bytes) const { return Text(bytes, /*is_request=*/true); }
  std::string Response(std::string_view bytes) const { return Text(bytes, /*is_request=*/false); }
  history::Outcome OutcomeOf(const net::CallStatus& status) const;

 private:
  std::string Text(std::string_view bytes, bool is_request) const;

  const std::string path_;
};

// Both format a message on one line.
std::string ToText(const google::protobuf::Message& message);

std::string ResponseText(std::string_view method, std::string_view response);

// Records the end of `call` if its process was killed. Call it when a task unwinds in the middle of the call.
void RecordIfKilled(story::TraceRecorder& recorder, const Process& process,
                    const story::Call& call);

class TracedTransport final : public net::StreamingTransport {
 public:
  // REQUIRES: `network`, `process` and `recorder` outlive this and its streams.
  TracedTransport(RpcNetwork& network, Process& process, const Caller& caller,
                  story::TraceRecorder& recorder)
      : network_(network),
        process_(process),
        caller_(caller),
        recorder_(recorder),
        transport_(network, process, caller) {}
  TracedTransport(const TracedTransport&) = delete;
  TracedTransport& operator=(const TracedTransport&) = delete;

  net::CallResult Call(const std::string& address, std::string_view method,
                       std::string_view request, const net::CallParameters& parameters) override;
  std::unique_ptr<net::CallStream> Open(const std::string& address, std::string_view method,
                                        const net::CallParameters& parameters) override;
  absl::StatusOr<std::vector<std::string>> LookUp(const std::string& service,
                                                  const std::string& domain,
                                                  Duration timeout) override {
    return transport_.LookUp(service, domain, timeout);
  }

  // Returns the call that last returned or was read from. For a stream, adds its first request and latest response.
  std::vector<Evidence> LastCall() const;

  // Added to each call.
  std::vector<std::pair<std::string, std::string>>& headers() { return transport_.headers; }

 private:
  class Stream;
  // Numbers of events; 0: none.
  struct Numbers {
    std::uint64_t call = 0;
    std::uint64_t request = 0;
    std::uint64_t response = 0;
  };

  story::Call NewCall(const std::string& address);

  RpcNetwork& network_;
  Process& process_;
  const Caller caller_;
  story::TraceRecorder& recorder_;
  SimTransport transport_;
  const std::shared_ptr<Numbers> last_ = std::make_shared<Numbers>();  // streams may outlive this
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_REPORT_TRACED_TRANSPORT_H_
