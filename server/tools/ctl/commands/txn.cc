// `lockstepctl txn`: executes a transaction in the syntax of transaction_text.h.

#include <CLI/CLI.hpp>
#include <string>
#include <utility>
#include <variant>

#include "absl/strings/str_cat.h"
#include "server/shell/os/read_file.h"
#include "server/tools/ctl/command.h"
#include "server/tools/ctl/flags.h"
#include "server/tools/ctl/output/output.h"
#include "server/tools/ctl/transaction_text.h"
#include "storage/status.h"

namespace lockstep::server::ctl {
namespace {

std::string OperationJson(const kv::OperationResult& result) {
  if (const auto* get = std::get_if<kv::GetResult>(&result)) {
    return Json().Text("operation", "get").Raw("found", ToJson(get->found)).Object();
  }
  if (const auto* put = std::get_if<kv::PutResult>(&result)) {
    return Json().Text("operation", "put").Raw("previous", ToJson(put->previous)).Object();
  }
  const auto& removed = std::get<kv::DeleteResult>(result);
  return Json().Text("operation", "delete").Raw("previous", ToJson(removed.previous)).Object();
}

std::string DescribeOperation(const kv::OperationResult& result) {
  if (const auto* get = std::get_if<kv::GetResult>(&result)) {
    return absl::StrCat("get     ", DescribeValue(get->found));
  }
  if (const auto* put = std::get_if<kv::PutResult>(&result)) {
    return absl::StrCat("put     was ", DescribeValue(put->previous));
  }
  return absl::StrCat("delete  was ", DescribeValue(std::get<kv::DeleteResult>(result).previous));
}

class TxnCommand final : public Command {
 public:
  void DeclareFlags(CLI::App& app) override {
    app.add_option("TEXT", text_, "Text of the transaction; - reads it from standard input.");
    app.add_option("--file", file_, "File to read the transaction from.")->type_name("PATH");
    app.footer(DescribeTransactionText());
  }

  absl::Status Parse(const Context&) override {
    if (text_.empty() == file_.empty()) {
      return Invalid("txn: expected either TEXT or --file");
    }
    if (!file_.empty() || text_ == "-") {
      LOCKSTEP_ASSIGN_OR_RETURN(text_, Annotate("txn", file_.empty() ? ReadTextFromStandardInput()
                                                                     : ReadTextFile(file_)));
    }
    LOCKSTEP_ASSIGN_OR_RETURN(transaction_, Annotate("txn", ParseTransaction(text_)));
    return absl::OkStatus();
  }

  Printed Run(const Context& context) override {
    const net::Outcome<kv::TransactionResult> outcome = context.client->Transact(transaction_);
    if (!outcome.done()) {
      return PrintFailure(outcome, context.json);
    }
    const kv::TransactionResult& result = outcome.value();
    const ExitCode code = result.succeeded ? ExitCode::kOk : ExitCode::kConditionFailed;
    if (context.json) {
      return PrintJson(OkJson(result.revision)
                           .Bool("succeeded", result.succeeded)
                           .Raw("results", JsonArray(result.results, OperationJson)),
                       code);
    }
    std::string text = absl::StrCat(result.succeeded ? "then" : "else", ", revision ",
                                    result.revision.value, "\n");
    for (const kv::OperationResult& one : result.results) {
      absl::StrAppend(&text, DescribeOperation(one), "\n");
    }
    return {code, text, ""};
  }

 private:
  std::string text_;
  std::string file_;
  kv::Transaction transaction_;
};

}  // namespace

void AddTxn(CLI::App& app, CommandSet& commands) {
  commands.Add<TxnCommand>(app, "txn", "Execute a transaction over several keys.");
}

}  // namespace lockstep::server::ctl
