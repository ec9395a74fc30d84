// A client that only watches lets its token expire, and learns of that when it reconnects.

#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "sim/workload/scripts/auth_checker.h"
#include "sim/workload/scripts/resume_rules.h"

namespace lockstep::sim {

void ReconnectWithExpiredToken(User& user, AuthChecker& checker) {
  if (!checker.LogIn("root", "usual")) {
    return;
  }
  checker.InvalidateToken();
  user.transport.headers().emplace_back(kCommonNameHeader, kNoCertificate);
  const CallStart start = user.Begin(user.DrawMember());
  const Index first = checker.Begin(start.member, /*is_local=*/true);
  pb::WatchRequest request;
  request.mutable_create_request()->set_key(DrawGuardedKey(user));
  const Needs needs = {{Need::kRead, {request.create_request().key()}}};

  // jetcd has a stream for each watch. The other libraries share one.
  const int watches_per_stream = user.OneIn(2) ? 1 : 8;
  std::vector<std::unique_ptr<net::CallStream>> streams(watches_per_stream == 1 ? 8 : 1);
  for (std::unique_ptr<net::CallStream>& stream : streams) {
    stream = user.transport.Open(user.node(start.member).addresses().client.ToString(),
                                 "/etcdserverpb.Watch/Watch", {});
    for (int i = 0; i < watches_per_stream; ++i) {
      stream->Write(request.SerializeAsString());
    }
  }
  const Instant deadline = user.Deadline();
  for (const std::unique_ptr<net::CallStream>& stream : streams) {
    int responses = 0;
    for (pb::WatchResponse response;
         responses < watches_per_stream && User::Read(*stream, deadline, &response); ++responses) {
      if (response.created()) {
        const auto code = response.canceled() ? absl::StatusCode::kUnknown : absl::StatusCode::kOk;
        checker.Check(first, start, {.code = code, .text = response.cancel_reason()}, needs,
                      request);
      }
    }
    if (const std::optional<net::CallStatus>& status = stream->status()) {
      user.Require(LibrariesResumeAfter(*status), "watch-resumption", start,
                   "\"" + status->text + "\" makes jetcd close this watch instead of logging in",
                   request);
    }
    user.Require(responses > 0 || watches_per_stream > 1 || user.HasTinyLimits() ||
                     !user.MustProgress(start),
                 "watch-resumption", start, "no response reports the expired token of this watch",
                 request);
  }
}

}  // namespace lockstep::sim
