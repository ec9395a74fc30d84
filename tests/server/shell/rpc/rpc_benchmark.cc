// Measures the cost of a request and its response between the socket and the core: HTTP/2, gRPC framing, protobuf and
// the codec. On a busy machine, count instructions:
//   valgrind --tool=callgrind build/tests/server/rpc_benchmark --benchmark_min_time=0.01

#include <benchmark/benchmark.h>

#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "net/kv_codec.h"
#include "server/shell/rpc/http2_connection.h"
#include "tests/server/shell/rpc/http2_client.h"

namespace lockstep::server::rpc {
namespace {

constexpr char kPath[] = "/lockstep.v1.Kv/Put";
constexpr int kCallsInARead = 50;

// Responds to each put as if a replica had executed it.
class Service final : public CallReturn {
 public:
  Service() {
    dependencies_.returns = this;
    dependencies_.methods[kPath] = Unary<Call>([this](std::unique_ptr<Call> call) {
      v1::PutRequest request;
      request.ParseFromString(call->request);
      benchmark::DoNotOptimize(net::DecodeRequest(std::move(request)));
      served_.push_back(std::move(call));
    });
  }

  void Return(std::unique_ptr<Call>) override {}

  void RespondToAll() {
    kv::TransactionResult result;
    result.results.emplace_back(kv::PutResult());
    for (std::unique_ptr<Call>& call : std::exchange(served_, {})) {
      v1::PutResponse response;
      net::EncodeResponse(result, &response);
      call->SetMessage(response);
      connection.Respond(std::move(call));
    }
  }

 private:
  Dependencies dependencies_;
  std::vector<std::unique_ptr<Call>> served_;

 public:
  Http2Connection connection{1, "ipv4:127.0.0.1:1", &dependencies_};
};

void Put(benchmark::State& state) {
  Service service;
  Http2Client client;
  v1::PutRequest request;
  request.set_key("benchmark/key/1000000000");
  request.set_value(std::string(256, 'v'));
  const std::string message = request.SerializeAsString();
  std::string output;
  for (auto _ : state) {
    state.PauseTiming();
    client.Input(std::exchange(output, {}));
    for (int i = 0; i < kCallsInARead; ++i) {
      client.Call(kPath, message);
    }
    const std::string input = client.Output();
    state.ResumeTiming();
    service.connection.Receive(input, Instant{1});
    service.RespondToAll();
    service.connection.TakeOutput(&output, 1 << 20);
  }
  state.SetItemsProcessed(state.iterations() * kCallsInARead);
}
BENCHMARK(Put);

}  // namespace
}  // namespace lockstep::server::rpc

BENCHMARK_MAIN();
