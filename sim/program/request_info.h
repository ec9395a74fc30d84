// Decodes what faults and hints need to know of a request of an external program.

#ifndef LOCKSTEP_SIM_PROGRAM_REQUEST_INFO_H_
#define LOCKSTEP_SIM_PROGRAM_REQUEST_INFO_H_

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/kv/types.h"
#include "sim/plan/fault.h"

namespace lockstep::sim {

// A range request, alone or in a transaction, or a comparison.
struct RangeRead {
  // An operation of a transaction.
  struct Step {
    bool follows_success = false;
    int index = 0;
  };

  kv::KeyRange keys;
  std::int64_t revision = 0;    // 0: the current one
  std::vector<Step> path = {};  // to the range request, or to the transaction that compares
  bool is_comparison = false;
};

struct RequestInfo {
  using Puts = std::vector<std::pair<std::string, std::string>>;  // keys and values

  bool Matches(const RequestTrigger& trigger) const;

  // Returns those of `reads` whose result `response` has. A transaction that has changed something reports nothing
  // about the keys that it compares.
  std::vector<RangeRead> ReadsIn(const std::string& response) const;

  bool is_keep_alive() const { return method == "Lease.LeaseKeepAlive"; }

  std::string method;  // such as "KV.Range"
  RequestKind kind = RequestKind::kAny;
  std::string
      key;  // the first of `ranges`; Program gives a request for a lease the first key of that lease
  std::vector<kv::KeyRange> ranges;  // all that it reads, writes, compares or watches
  Puts puts;                         // of a transaction, those that follow its success
  std::vector<kv::KeyRange> deletes;
  std::vector<RangeRead> reads;  // of all branches
  bool is_conditional = false;   // it has a comparison, or is a watch with a filter
  bool has_session = false;      // the server executes a retry only once
  std::int64_t lease = 0;
  std::int64_t ttl_seconds = 0;  // of a lease that it grants
  // It takes a lock or campaigns: by those services, or by creating a key with a lease unless the key exists.
  bool locks = false;
  std::int64_t revision = 0;  // at which it reads, or from which it watches
};

// Sets only `method` for other methods than those of keys, leases and locks, and for a malformed request.
RequestInfo DecodeRequestInfo(std::string_view path, const std::string& request);

// Whether members have a method with this name, such as "KV.Range".
bool IsMethodName(const std::string& name);

// Returns the revision in the header of any response of etcd's API.
Revision RevisionOfResponse(const std::string& response);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_PROGRAM_REQUEST_INFO_H_
