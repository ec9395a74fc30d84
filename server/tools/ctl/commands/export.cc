// `lockstepctl export`: prints the keys at one revision as JSON lines. It writes while it reads, so that memory stays
// bounded.

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <iostream>
#include <map>
#include <optional>
#include <string>

#include "absl/strings/str_cat.h"
#include "server/tools/ctl/command.h"
#include "server/tools/ctl/flags.h"
#include "server/tools/ctl/import/counted.h"
#include "server/tools/ctl/import/requests.h"
#include "server/tools/ctl/output/key_line.h"
#include "storage/status.h"

namespace lockstep::server::ctl {
namespace {

// Caches the granted TTLs of leases.
class LeaseTtlCache {
 public:
  explicit LeaseTtlCache(net::Client* client) : client_(*client) {}

  // Returns the TTL in seconds, or nullopt with failure() set. A lease that has expired since its key was read gets
  // one second, so that the imported key expires too.
  std::optional<std::int64_t> Get(std::int64_t lease) {
    if (lease == 0) {
      return 0;
    }
    const auto found = cache_.find(lease);
    if (found != cache_.end()) {
      return found->second;
    }
    pb::LeaseTimeToLiveRequest request;
    request.set_id(lease);
    net::Outcome<pb::LeaseTimeToLiveResponse> outcome = client_.LeaseTimeToLive(request);
    if (!outcome.done()) {
      failure_ = *outcome.not_done();
      return std::nullopt;
    }
    if (cache_.size() >= kCachedMax) {
      cache_.clear();
    }
    return cache_[lease] = std::max<std::int64_t>(outcome.value().grantedttl(), 1);
  }
  const std::optional<net::NotDone>& failure() const { return failure_; }

 private:
  static constexpr std::size_t kCachedMax = 1'000'000;

  net::Client& client_;
  std::map<std::int64_t, std::int64_t> cache_;
  std::optional<net::NotDone> failure_;
};

class ExportCommand final : public Command {
 public:
  void DeclareFlags(CLI::App& app) override {
    app.add_option("PREFIX", prefix_, "Prefix of the keys to export. Default: all keys.");
    app.add_option("--revision,--rev", revision_text_,
                   "Revision to export. Default: the current one.")
        ->type_name("NUMBER");
  }

  absl::Status Parse(const Context&) override {
    LOCKSTEP_ASSIGN_OR_RETURN(revision_, ParseRevision("export --revision", revision_text_));
    return absl::OkStatus();
  }

  Printed Run(const Context& context) override {
    LeaseTtlCache ttls(context.client);
    pb::RangeRequest request;
    SetKeys(KeysWithPrefix(prefix_), &request);
    request.set_revision(revision_);
    const net::Outcome<net::PagesRead> outcome =
        context.client->RangePages(request, [&ttls](const pb::RangeResponse& page) {
          std::string text;
          for (const mvccpb::KeyValue& found : page.kvs()) {
            const std::optional<std::int64_t> time_to_live = ttls.Get(found.lease());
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
      Log("the export is incomplete: discard its output");
      return Print(ttls.failure().value_or(*outcome.not_done()), context.json);
    }
    Log(absl::StrCat("exported ", Counted(outcome.value().keys, "key"), " as of revision ",
                     outcome.value().revision));
    return {};
  }

 private:
  std::string prefix_;
  std::optional<std::string> revision_text_;
  std::int64_t revision_ = 0;  // 0: the current revision
};

}  // namespace

void AddExport(CLI::App& app, CommandSet& commands) {
  commands.Add<ExportCommand>(
      app, "export", "Print all keys, or those with a prefix, at one revision, as JSON lines.");
}

}  // namespace lockstep::server::ctl
