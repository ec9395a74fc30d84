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
#include "server/tools/ctl/command_table.h"
#include "server/tools/ctl/flags.h"
#include "server/tools/ctl/import/key_range.h"
#include "server/tools/ctl/output/key_line.h"
#include "storage/status.h"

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
    LeaseTimes times(context.client);
    pb::RangeRequest request;
    SetKeys(KeysWithPrefix(prefix_), &request);
    request.set_revision(revision_);
    const net::Outcome<net::PagesRead> outcome =
        context.client->RangePages(request, [&times](const pb::RangeResponse& page) {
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
      return Print(times.failure().value_or(*outcome.not_done()), context.json);
    }
    Tell(absl::StrCat("exported ", outcome.value().keys, " keys as of revision ",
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
