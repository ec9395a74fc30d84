// How etcd's client libraries resume a watch, according to the source of the versions that tests/clients pins.

#ifndef LOCKSTEP_SIM_WORKLOAD_SCRIPTS_RESUME_RULES_H_
#define LOCKSTEP_SIM_WORKLOAD_SCRIPTS_RESUME_RULES_H_

#include <algorithm>
#include <array>
#include <cstdint>
#include <utility>

#include "net/proto/etcd/rpc.pb.h"
#include "net/transport.h"

namespace lockstep::sim {

// The revision from which each library would resume one watch. Python's etcd3 never resumes.
class ResumePoints {
 public:
  explicit ResumePoints(std::int64_t start) : go_(start), jetcd_(start), npm_(start) {}

  // REQUIRES: the response cancels nothing, and no fragment follows it.
  void Update(const etcdserverpb::WatchResponse& response) {
    const std::int64_t header = response.header().revision();
    npm_ = header + 1;
    if (!response.events().empty()) {
      go_ = jetcd_ = response.events().rbegin()->kv().mod_revision() + 1;
      return;
    }
    jetcd_ = std::max(jetcd_, header);
    if (!response.created()) {
      go_ = header + 1;
    } else if (go_ == 0) {
      go_ = header;
    }
  }

  std::array<std::pair<const char*, std::int64_t>, 3> ByLibrary() const {
    return {{{"Go's client", go_}, {"jetcd", jetcd_}, {"npm's etcd3", npm_}}};
  }

 private:
  std::int64_t go_;
  std::int64_t jetcd_;
  std::int64_t npm_;
};

// Whether Go's client and jetcd resume their watches after this status, instead of closing them.
inline bool LibrariesResumeAfter(const net::CallStatus& status) {
  return status.code == absl::StatusCode::kInternal ||
         (status.code == absl::StatusCode::kUnavailable && status.text != "etcdserver: no leader");
}

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORKLOAD_SCRIPTS_RESUME_RULES_H_
