// Summarizes which calls an external program makes, so that a hunt can try each fault at each of them.

#ifndef LOCKSTEP_SIM_PROGRAM_PROFILE_H_
#define LOCKSTEP_SIM_PROGRAM_PROFILE_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "core/types.h"
#include "sim/plan/fault.h"
#include "sim/program/request_info.h"

namespace lockstep::sim {

// What must exist for a fault to have an effect.
enum class Precondition : std::uint8_t { kNone, kWatch, kLease, kToken };
inline constexpr std::size_t kPreconditionCount = 4;

// Faults choose among the first few leases, such as those of a lock's holder and of its first waiters.
inline constexpr std::size_t kLeaseRanksMax = 4;

struct SeenRequest {
  RequestInfo info;  // without values
  Duration timeout;
  std::array<bool, kPreconditionCount> held = {};  // by Precondition
  std::size_t leases = 0;                          // that existed
};

// The requests with one method and one pattern of keys.
struct CallSite {
  // Numbers of requests, from 1. Both are 0 if there is none.
  struct Span {
    std::uint64_t first = 0;
    std::uint64_t last = 0;
  };
  const Span& Where(Precondition precondition) const {
    return spans.at(static_cast<std::size_t>(precondition));
  }

  RequestTrigger trigger;  // `nth` is unused
  RequestKind kind = RequestKind::kAny;
  std::array<Span, kPreconditionCount> spans = {};  // in which each precondition held
  std::vector<Span> lease_spans = {};  // in which at least 1, 2 and so on leases existed
  Duration timeout = {};               // the longest; 0 if no request had a deadline
  bool names_lease = false;
};

struct ProgramProfile {
  std::vector<CallSite> sites;  // in the order of their first requests
  Duration shortest_ttl = {};
  Duration longest_wait = {};  // of all TTLs and timeouts
};

// Each element of `runs` has the requests to one cluster. Only requests for keys with `prefix` form sites.
ProgramProfile ProfileOf(const std::vector<std::vector<SeenRequest>>& runs,
                         const std::string& prefix);

// Guesses the profile of a program that makes `requests` reads and as many writes.
ProgramProfile AssumedProfile(std::uint64_t requests, const std::string& prefix);

// As JSON, and back. ReadProfile() throws std::runtime_error.
std::string WriteProfile(const ProgramProfile& profile);
ProgramProfile ReadProfile(const std::string& text);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_PROGRAM_PROFILE_H_
