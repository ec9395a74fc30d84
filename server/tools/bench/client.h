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
  // `number` is no other client's. All clients of a load share the other two, which must outlive them:
  // `revisions` are those of the keys as they were last seen, for kTxn.
  Client(std::uint64_t number, Workload* workload, std::vector<std::uint64_t>* revisions)
      : number_(number), workload_(*workload), revisions_(*revisions) {}

  // Makes the next request. `keys`: how many a kPut puts at once.
  void Next(std::uint64_t keys, Request* request);

  // What is wrong with the answer, in words; empty if it is as it should be. `call` has ended.
  std::string Judge(const Request& request, const rpc::ClientCall& call, Api& api);

 private:
  std::string JudgeAnswer(const Request& request, const Answer& answer);

  const std::uint64_t number_;
  Workload& workload_;
  std::vector<std::uint64_t>& revisions_;
  bool knows_revision_ = false;  // of its own key, which is there
  std::uint64_t revision_ = 0;
  std::uint64_t lease_ = 0;  // that kLease has granted and not revoked
};

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_CLIENT_H_
