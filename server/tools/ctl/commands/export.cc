#include "server/tools/ctl/commands/export.h"

#include <algorithm>
#include <iostream>
#include <map>
#include <optional>

#include "absl/strings/str_cat.h"
#include "server/tools/ctl/cluster.h"
#include "server/tools/ctl/import/key_range.h"
#include "server/tools/ctl/output/key_line.h"

namespace lockstep::server::ctl {
namespace {

// The times to live of leases, each asked for once.
class LeaseTimes {
 public:
  explicit LeaseTimes(net::Client* client) : client_(*client) {}

  // In seconds. One that has ended since the key was read has a second: the key is about to go, too.
  // Nullopt: failure() tells.
  std::optional<std::int64_t> Of(std::int64_t lease) {
    if (lease == 0) {
      return 0;
    }
    const auto found = known_.find(lease);
    if (found != known_.end()) {
      return found->second;
    }
    pb::LeaseTimeToLiveRequest request;
    request.set_id(lease);
    net::Outcome<pb::LeaseTimeToLiveResponse> outcome = client_.LeaseTimeToLive(request);
    if (!outcome.done()) {
      failure_ = *outcome.not_done();
      return std::nullopt;
    }
    if (known_.size() >= kKnownMax) {
      known_.clear();
    }
    return known_[lease] = std::max<std::int64_t>(outcome.value().grantedttl(), 1);
  }
  const std::optional<net::NotDone>& failure() const { return failure_; }

 private:
  static constexpr std::size_t kKnownMax = 1'000'000;

  net::Client& client_;
  std::map<std::int64_t, std::int64_t> known_;
  std::optional<net::NotDone> failure_;
};

}  // namespace

Printed Run(const ExportCommand& command, const Invocation& invocation, net::Client& client) {
  LeaseTimes times(&client);
  pb::RangeRequest request;
  SetKeys(KeysWithPrefix(command.prefix), &request);
  request.set_revision(command.revision);
  const net::Outcome<net::PagesRead> outcome =
      client.RangePages(request, [&times](const pb::RangeResponse& page) {
        std::string text;
        for (const mvccpb::KeyValue& found : page.kvs()) {
          const std::optional<std::int64_t> time_to_live = times.Of(found.lease());
          if (!time_to_live) {
            return false;
          }
          text += WriteKeyLine(found, *time_to_live);
        }
        std::cout << text << std::flush;
        return std::cout.good();
      });
  if (!std::cout) {
    return {};  // main() reports it
  }
  if (!outcome.done()) {
    Tell("the export is incomplete: discard its output");
    return Print(times.failure().value_or(*outcome.not_done()), invocation.json);
  }
  Tell(absl::StrCat("exported ", outcome.value().keys, " keys as of revision ",
                    outcome.value().revision));
  return {};
}

}  // namespace lockstep::server::ctl
