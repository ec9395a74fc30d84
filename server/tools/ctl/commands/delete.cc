// `lockstepctl delete`: deletes one key through the native API, or a range through etcd's API.

#include <CLI/CLI.hpp>
#include <cstdint>
#include <iostream>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/node/base/text.h"
#include "server/tools/ctl/command.h"
#include "server/tools/ctl/flags.h"
#include "server/tools/ctl/import/requests.h"
#include "server/tools/ctl/output/output.h"
#include "storage/status.h"

namespace lockstep::server::ctl {
namespace {

class DeleteCommand final : public Command {
 public:
  void DeclareFlags(CLI::App& app) override {
    app.add_option("KEY", keys_, "Key to operate on.")->expected(0, 1);
    range_.AddTo(app);
    app.add_flag("--previous,--prev-kv", previous_, "Print the deleted keys and values.");
    app.add_flag("--dry-run", dry_run_, "Only print the keys that would be deleted.");
  }

  absl::Status Parse(const Context&) override {
    LOCKSTEP_ASSIGN_OR_RETURN(selected_, range_.ResolveOne("delete", keys_));
    // An empty variable of a script must not delete everything.
    if ((range_.prefix || range_.from_key) && keys_.front().empty()) {
      return Invalid("delete: an empty KEY would match all keys: use --all to delete them");
    }
    return absl::OkStatus();
  }

  Printed Run(const Context& context) override {
    if (dry_run_) {
      return ListKeys(*context.client, context.json);
    }
    return range_.given() || previous_ ? DeleteRange(*context.client, context.json)
                                       : DeleteKey(*context.client, context.json);
  }

 private:
  Printed ListKeys(net::Client& client, bool json) const {
    pb::RangeRequest request;
    SetKeys(selected_, &request);
    request.set_keys_only(!previous_);
    const auto outcome = client.RangePages(request, [&](const pb::RangeResponse& page) {
      for (const mvccpb::KeyValue& each : page.kvs()) {
        const std::string value = previous_ ? " " + Quoted(each.value()) : "";
        std::cout << (json ? ToJson(each, previous_).Line() : Quoted(each.key()) + value + "\n");
      }
      return std::cout.good();
    });
    if (!outcome.done()) {
      return std::cout ? PrintFailure(outcome, json) : Printed();  // main() reports a failed write
    }
    const net::PagesRead& read = outcome.value();
    const ExitCode code = read.keys == 0 ? ExitCode::kNotFound : ExitCode::kOk;
    const Json total = OkJson().Number("revision", read.revision).Number("would_delete", read.keys);
    return json ? PrintJson(total, code)
                : PrintLine(absl::StrCat("would delete ", read.keys), code);
  }

  Printed DeleteKey(net::Client& client, bool json) const {
    const net::Outcome<net::DeleteReply> outcome = client.Delete(selected_.key);
    if (!outcome.done()) {
      return PrintFailure(outcome, json);
    }
    const net::DeleteReply& reply = outcome.value();
    const ExitCode code = reply.previous ? ExitCode::kOk : ExitCode::kNotFound;
    if (json) {
      return PrintJson(OkJson(reply.revision).Raw("previous", ToJson(reply.previous)), code);
    }
    if (!reply.previous) {
      return {code, "", absl::StrCat("lockstepctl: there is no key ", Quoted(selected_.key), "\n")};
    }
    return PrintLine(absl::StrCat("revision ", reply.revision.value), code);
  }

  Printed DeleteRange(net::Client& client, bool json) const {
    pb::DeleteRangeRequest request;
    SetKeys(selected_, &request);
    request.set_prev_kv(previous_);
    const net::Outcome<pb::DeleteRangeResponse> outcome = client.DeleteRange(request);
    if (!outcome.done()) {
      return PrintFailure(outcome, json);
    }
    const pb::DeleteRangeResponse& response = outcome.value();
    Printed printed;
    printed.code = response.deleted() == 0 ? ExitCode::kNotFound : ExitCode::kOk;
    if (json) {
      Json object = OkJson();
      object.Number("revision", response.header().revision()).Number("deleted", response.deleted());
      if (previous_) {
        const auto to_json = [](const mvccpb::KeyValue& previous) {
          return ToJson(previous).Object();
        };
        object.Raw("previous", JsonArray(response.prev_kvs(), to_json));
      }
      printed.out = object.Line();
      return printed;
    }
    for (const mvccpb::KeyValue& previous : response.prev_kvs()) {
      absl::StrAppend(&printed.out, Quoted(previous.key()), " ", Quoted(previous.value()), "\n");
    }
    absl::StrAppend(&printed.out, "deleted ", response.deleted(), "\n");
    printed.err = response.deleted() == 0 ? kNoSuchKey
                                          : absl::StrCat("lockstepctl: deleted at revision ",
                                                         response.header().revision(), "\n");
    return printed;
  }

  std::vector<std::string> keys_;
  RangeFlags range_;
  bool previous_ = false;
  bool dry_run_ = false;
  kv::KeyRange selected_;
};

}  // namespace

void AddDelete(CLI::App& app, CommandSet& commands) {
  commands.Add<DeleteCommand>(app, "delete", "Delete a key or a range of keys.")
      .alias("del")
      ->alias("rm");
}

}  // namespace lockstep::server::ctl
