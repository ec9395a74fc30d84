// How each API reports the reasons why a request fails. Servers and clients share one table, in error.cc.
// An error that only one method of one API returns is defined with that method.

#ifndef LOCKSTEP_NET_REASON_H_
#define LOCKSTEP_NET_REASON_H_

#include <cstdint>
#include <optional>
#include <string_view>

#include "absl/status/status.h"
#include "core/reason.h"
#include "net/error.h"

namespace lockstep::net {

inline constexpr char kEtcdErrorPrefix[] = "etcdserver: ";

// These return the error that each API reports. `detail` is the text for a reason that has no fixed one.
Error NativeError(Reason reason, std::string_view detail = {});
absl::Status EtcdError(Reason reason, std::string_view detail = {});
absl::Status EtcdError(const Refusal& refusal);

// Returns the reason of another member's refusal. If this release does not know `reason`, or the sender has given none,
// the ErrorKind `kind` decides. Nullopt if that is not the kind of a refusal.
std::optional<Reason> DecodeReason(std::uint32_t reason, std::uint32_t kind);

// Returns the error for the text that follows kEtcdErrorPrefix, or nullopt if the text is not known. etcd's API gives
// one code to many errors, so its texts are part of the protocol.
std::optional<Error> ParseEtcdError(std::string_view text);

// Begins the text of each error for a limit of a user.
inline constexpr char kUserLimitError[] = "etcdserver: user limit exceeded: ";

}  // namespace lockstep::net

#endif  // LOCKSTEP_NET_REASON_H_
