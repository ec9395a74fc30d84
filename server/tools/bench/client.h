// One of the clients that a load stands for: it asks one thing after the other, and learns from the answers.

#ifndef LOCKSTEP_SERVER_TOOLS_BENCH_CLIENT_H_
#define LOCKSTEP_SERVER_TOOLS_BENCH_CLIENT_H_

#include <cstdint>
#include <string>
#include <vector>

#include "server/tools/bench/api.h"
#include "server/tools/bench/workload.h"

namespace lockstep::server::bench {

class Client {
 public:
  // `number` must be unique. All clients share `workload` and `revisions`, which must outlive them. `revisions` holds
  // the last seen mod revision of each key, for kTxn.
  Client(std::uint64_t number, Workload* workload, std::vector<std::uint64_t>* revisions)
      : number_(number), workload_(*workload), revisions_(*revisions) {}

  // Generates the next request. A kPut writes `keys` keys.
  void Next(std::uint64_t keys, Request* request);

  // Checks the response of the finished `call`, and updates the client's state. Returns the error, or "".
  std::string CheckCall(const Request& request, const rpc::ClientCall& call, Api& api);

 private:
  std::string CheckResponse(const Request& request, const Response& response);

  const std::uint64_t number_;
  Workload& workload_;
  std::vector<std::uint64_t>& revisions_;
  bool knows_revision_ = false;  // whether revision_ is that of the private key
  std::uint64_t revision_ = 0;
  std::uint64_t lease_ = 0;  // granted by kLease, and not yet revoked
};

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_CLIENT_H_
