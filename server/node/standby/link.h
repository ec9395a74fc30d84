// The link between two clusters: its stored form, the IDs of fences, and the errors of the code that works on it.
// docs/internals/standby.md explains the design.

#ifndef LOCKSTEP_SERVER_NODE_STANDBY_LINK_H_
#define LOCKSTEP_SERVER_NODE_STANDBY_LINK_H_

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/replica.h"
#include "net/proto/standby.pb.h"
#include "server/node/runtime/standby_progress.h"

namespace lockstep::server::standby {

using Link = v1::StandbyLink;
using Urls = google::protobuf::RepeatedPtrField<std::string>;

// Returns a link to `urls` that keeps what outlasts `old`.
Link NewLink(const Link& old, const Urls& urls);
// Returns a link to whichever cluster responds at `url`.
Link LinkTo(const std::string& url);

// The two clusters have different histories. Retries cannot help.
inline absl::Status Diverged(const std::string& text) { return absl::AbortedError(text); }
inline bool IsDiverged(const absl::Status& status) { return absl::IsAborted(status); }
// The history that was asked for is compacted.
inline bool IsCompacted(const absl::Status& status) { return absl::IsOutOfRange(status); }
// The URL leads to this cluster.
inline bool IsOwnCluster(const absl::Status& status) { return absl::IsAlreadyExists(status); }
// An operator's request has had no effect, and the client should repeat it.
absl::Status NotReady(const std::string& text);
bool IsNotReady(const absl::Status& status);

// Returns the key in quotes, escaped and shortened for a message.
std::string QuoteKey(std::string_view key);

struct Endpoints {
  std::vector<std::string> addresses;  // HOST:PORT
  bool uses_tls = false;
};
inline constexpr int kUrlsMax = 64;
// InvalidArgument unless the link has valid URLs with one scheme.
absl::StatusOr<Endpoints> EndpointsOf(const Link& link);

// Whether `url`, which the other cluster advertises, is valid and means the same machine here. A loopback URL does
// only if the link's URLs are such too.
bool IsUsableFromHere(const std::string& url, const Link& link);

// A fence names the standby that has raised it, and the attempt. In etcd it is the member ID of a CORRUPT alarm.
inline constexpr std::uint64_t kAttemptsMax = (1 << 20) - 1;
inline std::uint64_t FenceOf(std::uint64_t origin, std::uint64_t attempt) {
  return (origin & ~kAttemptsMax) | attempt;
}
inline bool HaveSameOwner(std::uint64_t a, std::uint64_t b) { return (a ^ b) <= kAttemptsMax; }

// The refusal of a fence that was in force at a Lockstep cluster before.
inline constexpr char kFenceWasLifted[] = "the fence was lifted";

// Whether the cluster repeats its revisions in etcd. It is fenced during its own switchover.
bool IsReplaying(kv::ClusterMode mode, const Link& link);

// Returns how a cluster at `revision` is known to differ from the other one, or "".
std::string DivergenceOf(const Link& link, Revision revision);

inline constexpr char kSourceWasInactive[] =
    "the source accepted no writes when it was last reached, so another cluster may have taken "
    "over";

v1::StandbyStatus DescribeStandby(const kv::StandbyState& state, Revision revision,
                                  const StandbyProgress::Values& progress, Instant now);

}  // namespace lockstep::server::standby

#endif  // LOCKSTEP_SERVER_NODE_STANDBY_LINK_H_
