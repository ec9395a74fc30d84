#include "net/client/retry.h"

namespace lockstep::net {
namespace {

Next AfterErrorOfWrite(const Error& error, bool maybe_done) {
  switch (error.kind) {
    case ErrorKind::kAcknowledged:
      return Next::kEnd;
    case ErrorKind::kUnknownSession:
      // Without its session nobody can tell any more whether an earlier attempt was executed.
      return maybe_done ? Next::kEnd : Next::kAgain;
    default:
      return Next::kElsewhere;
  }
}

}  // namespace

Next AfterError(Repeated repeated, const Error& error, bool maybe_done) {
  if (error.kind == ErrorKind::kInvalid || error.kind == ErrorKind::kNoSpace) {
    return Next::kEnd;
  }
  if (repeated == Repeated::kIsNoticed) {
    return AfterErrorOfWrite(error, maybe_done);
  }
  return repeated == Repeated::kActsAgain && maybe_done ? Next::kEnd : Next::kElsewhere;
}

}  // namespace lockstep::net
