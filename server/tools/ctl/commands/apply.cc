// `lockstepctl apply` and `query`: the client of a user's state machine.

#include "server/shell/os/read_file.h"
#include "server/tools/ctl/command.h"
#include "server/tools/ctl/flags.h"
#include "storage/status.h"

namespace lockstep::server::ctl {
namespace {

class MachineCommand final : public Command {
 public:
  explicit MachineCommand(bool is_query) : is_query_(is_query) {}

  void DeclareFlags(CLI::App& app) override {
    app.add_option("MACHINE", machine_, "Name of the state machine.")->required();
    request_option_ = app.add_option("REQUEST", request_, "Bytes to send; - reads standard input.");
    app.add_option("--file", file_, "File to send instead of REQUEST.")->type_name("PATH");
    app.add_flag("--raw", raw_, "Print the response's bytes, without quotes or a newline.");
  }

  absl::Status Parse(const Context& context) override {
    if (request_option_->empty() != file_.has_value()) {
      return Invalid("expected either a REQUEST or --file");
    }
    if (raw_ && context.json) {
      return Invalid("--raw and --json are mutually exclusive");
    }
    if (file_ || request_ == "-") {
      LOCKSTEP_ASSIGN_OR_RETURN(request_, file_ ? ReadFile(*file_) : ReadStandardInput());
    }
    return absl::OkStatus();
  }

  Printed Run(const Context& context) override {
    const auto outcome = is_query_ ? context.client->Query(machine_, request_)
                                   : context.client->Apply(machine_, request_);
    if (!outcome.done()) {
      return PrintFailure(outcome, context.json);
    }
    const auto& [revision, response] = outcome.value();
    return context.json ? PrintJson(OkJson(revision).Bytes("response", response))
                        : Printed{ExitCode::kOk, raw_ ? response : Quoted(response) + "\n", ""};
  }

 private:
  const bool is_query_;
  std::string machine_;
  std::string request_;
  const CLI::Option* request_option_ = nullptr;  // an empty request is valid
  std::optional<std::string> file_;
  bool raw_ = false;
};

}  // namespace

void AddApply(CLI::App& app, CommandSet& commands) {
  commands.Add<MachineCommand>(app, "apply", "Apply a state machine's command exactly once.",
                               false);
  commands.Add<MachineCommand>(app, "query", "Send a linearizable query to a state machine.", true);
}

}  // namespace lockstep::server::ctl
