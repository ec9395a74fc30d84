// `lockstepctl compact`: discards the MVCC history before a revision.

#include <CLI/CLI.hpp>
#include <cstdint>
#include <string>

#include "absl/strings/str_cat.h"
#include "server/tools/ctl/command.h"
#include "server/tools/ctl/flags.h"
#include "server/tools/ctl/output/output.h"
#include "storage/status.h"

namespace lockstep::server::ctl {
namespace {

class CompactCommand final : public Command {
 public:
  void DeclareFlags(CLI::App& app) override {
    app.add_option("REVISION", revision_text_, "Oldest revision that stays readable.")->required();
    app.add_flag("--physical", physical_,
                 "No effect on Lockstep, which frees disk space in the background. Only etcd waits "
                 "for the removal.");
  }

  absl::Status Parse(const Context&) override {
    LOCKSTEP_ASSIGN_OR_RETURN(revision_, ParseRevision("compact: REVISION", revision_text_));
    return absl::OkStatus();
  }

  Printed Run(const Context& context) override {
    pb::CompactionRequest request;
    request.set_revision(revision_);
    request.set_physical(physical_);
    const net::Outcome<pb::CompactionResponse> outcome = context.client->Compact(request);
    if (!outcome.done()) {
      return PrintFailure(outcome, context.json);
    }
    return context.json ? PrintJson(OkJson().Number("compacted", revision_))
                        : PrintLine(absl::StrCat("compacted revision ", revision_));
  }

 private:
  std::string revision_text_;
  std::int64_t revision_ = 0;
  bool physical_ = false;
};

}  // namespace

void AddCompact(CLI::App& app, CommandSet& commands) {
  commands.Add<CompactCommand>(app, "compact",
                               "Compact the key history before a revision. By default "
                               "the cluster compacts history that is a day old.");
}

}  // namespace lockstep::server::ctl
