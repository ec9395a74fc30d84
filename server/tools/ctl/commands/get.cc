// `lockstepctl get`: reads single keys through the native API, and ranges and old revisions through etcd's API.

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <iostream>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "core/request_limits.h"
#include "server/node/base/text.h"
#include "server/tools/ctl/command.h"
#include "server/tools/ctl/flags.h"
#include "server/tools/ctl/import/requests.h"
#include "server/tools/ctl/output/output.h"
#include "storage/status.h"

namespace lockstep::server::ctl {
namespace {

// Writes each page of keys as it arrives. In JSON, "ok" follows the keys and shows whether they are complete.
class KeyWriter {
 public:
  KeyWriter(const pb::RangeRequest& request, bool raw, bool json)
      : request_(request), raw_(raw), json_(json) {}

  bool Write(const pb::RangeResponse& page) {
    std::string text;
    for (const mvccpb::KeyValue& found : page.kvs()) {
      if (json_) {
        absl::StrAppend(&text, std::exchange(begun_, true) ? "," : "{\"keys\":[",
                        ToJson(found, !request_.keys_only()).Object());
      } else if (raw_) {
        text += found.value();
      } else if (request_.keys_only()) {
        absl::StrAppend(&text, Quoted(found.key()), "\n");
      } else if (request_.range_end().empty()) {
        absl::StrAppend(&text, Quoted(found.value()), "\n");
      } else {
        absl::StrAppend(&text, Quoted(found.key()), " ", Quoted(found.value()), "\n");
      }
    }
    std::cout << text << std::flush;
    return std::cout.good();
  }

  Printed End(const net::Outcome<net::PagesRead>& outcome) const {
    if (!outcome.done()) {
      Printed printed = PrintFailure(outcome, json_);
      if (json_ && begun_) {
        printed.out = "]," + printed.out.substr(1);  // the rest of the same object
      }
      return printed;
    }
    const net::PagesRead& read = outcome.value();
    Printed printed;
    printed.code = read.keys == 0 ? ExitCode::kNotFound : ExitCode::kOk;
    if (json_) {
      printed.out = absl::StrCat(begun_ ? "]," : "{\"keys\":[],",
                                 OkJson()
                                     .Number("revision", read.revision)
                                     .Number("count", read.count)
                                     .Bool("more", read.more)
                                     .Object()
                                     .substr(1),
                                 "\n");
    } else if (read.keys == 0) {
      printed.err = kNoSuchKey;
    }
    return printed;
  }

 private:
  const pb::RangeRequest& request_;
  const bool raw_;
  const bool json_;
  bool begun_ = false;
};

Printed PrintCount(const net::PagesRead& read, bool json) {
  if (!json) {
    return {ExitCode::kOk, absl::StrCat(read.count, "\n"), ""};
  }
  return PrintJson(OkJson().Number("revision", read.revision).Number("count", read.count));
}

void AddNumber(CLI::App& app, const char* names, std::optional<std::string>* text,
               const char* help) {
  app.add_option(names, *text, help)->type_name("NUMBER");
}

class GetCommand final : public Command {
 public:
  void DeclareFlags(CLI::App& app) override {
    app.add_option("KEY", keys_, "Keys to read, or the start of a range.");
    app.add_flag("--raw", raw_, "Print the bytes of one key's value and nothing else.");
    app.add_option("--consistency", consistency_text_,
                   "Consistency of the read. linearizable: sees every completed write. lease: the "
                   "same, by the leader's lease, as long as clock drift stays within "
                   "clock-drift-ppm. serializable: the member's local data, possibly stale; works "
                   "without a leader. bounded: sees every write older than --max-age.")
        ->type_name("linearizable|lease|serializable|bounded")
        ->default_str("linearizable");
    app.add_option("--max-age", max_age_text_,
                   "Maximum staleness with --consistency bounded, such as 500ms or 5s.")
        ->type_name("TIME");
    range_.AddTo(app);
    AddNumber(app, "--revision,--rev", &revision_,
              "Revision to read at. Default: the current one.");
    AddNumber(app, "--limit", &limit_, "Maximum number of keys.");
    app.add_option("--order", order_, "Sort order.")
        ->type_name("ascend|descend")
        ->default_str("ascend");
    app.add_option(
           "--sort-by", sort_by_,
           "Field to sort by. Except by key, the response is not paginated and is limited "
           "to a quarter of the member's memory-bytes-max (at least 256 MiB, at most 1,900 MiB).")
        ->type_name("key|version|create|modify|value")
        ->default_str("key");
    app.add_flag("--keys-only", keys_only_, "Print keys without their values.");
    app.add_flag("--count-only", count_only_, "Print only the number of keys.");
    AddNumber(app, "--min-create-revision,--min-create-rev", &min_create_,
              "Minimum create revision of the keys returned.");
    AddNumber(app, "--max-create-revision,--max-create-rev", &max_create_,
              "Maximum create revision of the keys returned.");
    AddNumber(app, "--min-mod-revision,--min-mod-rev", &min_mod_,
              "Minimum modification revision of the keys returned.");
    AddNumber(app, "--max-mod-revision,--max-mod-rev", &max_mod_,
              "Maximum modification revision of the keys returned.");
  }

  absl::Status Parse(const Context& context) override {
    if (keys_.empty() && !range_.all) {
      return Invalid("get: expected a KEY");
    }
    if (raw_ && keys_.size() != 1) {
      return Invalid("get --raw: expected one key");
    }
    if (raw_ && context.json) {
      return Invalid("get: --raw and --json are mutually exclusive");
    }
    const std::optional<Consistency> consistency = ConsistencyNamed(consistency_text_);
    if (!consistency) {
      return Invalid(absl::StrCat("get --consistency: '", consistency_text_,
                                  "' is not one of linearizable, lease, serializable, bounded"));
    }
    if ((*consistency == Consistency::kBoundedStaleness) != max_age_text_.has_value()) {
      return Invalid(max_age_text_ ? "get: --max-age requires --consistency bounded"
                                   : "get --consistency bounded: expected --max-age");
    }
    consistency_ = *consistency;
    if (IsRange()) {
      return ParseRange();
    }
    if (max_age_text_) {
      LOCKSTEP_ASSIGN_OR_RETURN(max_age_, ParseTime("get --max-age", *max_age_text_));
    }
    return absl::OkStatus();
  }

  Printed Run(const Context& context) override {
    return IsRange() ? GetRange(context) : GetKeys(context);
  }

 private:
  // Whether the flags request more than the current values of single keys.
  bool IsRange() const {
    return range_.given() || limit_ || revision_ || order_ || sort_by_ || keys_only_ ||
           count_only_ || min_create_ || max_create_ || min_mod_ || max_mod_;
  }

  absl::Status ParseRange() {
    LOCKSTEP_ASSIGN_OR_RETURN(const kv::KeyRange keys, range_.ResolveOne("get", keys_));
    if (raw_ && !keys.end.empty()) {
      return Invalid("get --raw: expected one key");
    }
    if (keys_only_ && count_only_) {
      return Invalid("get: --keys-only and --count-only are mutually exclusive");
    }
    if (consistency_ != Consistency::kLinearizable && consistency_ != Consistency::kSerializable) {
      return Invalid(
          "get --consistency: range and revision flags require linearizable or serializable");
    }
    SetKeys(keys, &request_);
    request_.set_keys_only(keys_only_);
    request_.set_count_only(count_only_);
    request_.set_serializable(consistency_ == Consistency::kSerializable);
    const struct {
      const char* flag;
      const std::optional<std::string>& text;
      void (pb::RangeRequest::*set)(std::int64_t);
    } numbers[] = {
        {"--limit", limit_, &pb::RangeRequest::set_limit},
        {"--revision", revision_, &pb::RangeRequest::set_revision},
        {"--min-create-revision", min_create_, &pb::RangeRequest::set_min_create_revision},
        {"--max-create-revision", max_create_, &pb::RangeRequest::set_max_create_revision},
        {"--min-mod-revision", min_mod_, &pb::RangeRequest::set_min_mod_revision},
        {"--max-mod-revision", max_mod_, &pb::RangeRequest::set_max_mod_revision}};
    for (const auto& [flag, text, set] : numbers) {
      LOCKSTEP_ASSIGN_OR_RETURN(const std::int64_t number,
                                ParseRevision(absl::StrCat("get ", flag), text));
      (request_.*set)(number);
    }
    LOCKSTEP_ASSIGN_OR_RETURN(
        const std::size_t order,
        ParseChoice("get --order", order_.value_or("ascend"), {"ascend", "descend"}));
    request_.set_sort_order(order == 1 ? pb::RangeRequest::DESCEND : pb::RangeRequest::ASCEND);
    // The choices are in the order of SortTarget.
    LOCKSTEP_ASSIGN_OR_RETURN(const std::size_t target,
                              ParseChoice("get --sort-by", sort_by_.value_or("key"),
                                          {"key", "version", "create", "modify", "value"}));
    request_.set_sort_target(static_cast<pb::RangeRequest::SortTarget>(target));
    return absl::OkStatus();
  }

  // Adds the user and the keys to "permission denied".
  template <class T>
  net::Outcome<T> ExplainDenial(const Context& context, net::Outcome<T> outcome) const {
    std::optional<net::Error> error = outcome.error();
    if (!error || error->cause != net::ErrorCause::kPermissionDenied) {
      return outcome;
    }
    absl::StrAppend(&error->text, ": ", DescribeCaller(context), " may not read",
                    range_.all         ? " all keys"
                    : range_.prefix    ? " the whole prefix"
                    : range_.given()   ? " the whole range from"
                    : keys_.size() > 1 ? " all of"
                                       : "");
    for (const std::string& key : keys_) {
      absl::StrAppend(&error->text, " ", Quoted(key));
    }
    return *error;
  }

  Printed GetKeys(const Context& context) const {
    const bool json = context.json;
    const net::Outcome<net::GetReply> outcome = ExplainDenial(
        context,
        context.client->Get(keys_, {}, {.consistency = consistency_, .max_age = max_age_}));
    if (!outcome.done()) {
      return PrintFailure(outcome, json);
    }
    const net::GetReply& reply = outcome.value();
    const bool all = std::all_of(reply.keys.begin(), reply.keys.end(),
                                 [](const auto& found) { return found.has_value(); });
    Printed printed;
    printed.code = all ? ExitCode::kOk : ExitCode::kNotFound;
    if (json) {
      const auto to_json = [](const std::optional<kv::KeyValue>& found) { return ToJson(found); };
      printed.out = OkJson(reply.revision).Raw("keys", JsonArray(reply.keys, to_json)).Line();
      return printed;
    }
    for (std::size_t i = 0; i < reply.keys.size(); ++i) {
      if (!reply.keys[i]) {
        absl::StrAppend(&printed.err, "lockstepctl: there is no key ", Quoted(keys_[i]), "\n");
      } else if (raw_) {
        printed.out += reply.keys[i]->value;
      } else if (reply.keys.size() == 1) {
        absl::StrAppend(&printed.out, Quoted(reply.keys[i]->value), "\n");
      } else {
        absl::StrAppend(&printed.out, Quoted(keys_[i]), " ", Quoted(reply.keys[i]->value), "\n");
      }
    }
    return printed;
  }

  // Writes to standard output while it reads, so that memory stays bounded.
  Printed GetRange(const Context& context) const {
    const bool json = context.json;
    KeyWriter writer(request_, raw_, json);
    const net::Outcome<net::PagesRead> outcome = ExplainDenial(
        context, context.client->RangePages(request_, [&writer](const pb::RangeResponse& page) {
          return writer.Write(page);
        }));
    if (!std::cout) {
      return {};  // main() reports it
    }
    return outcome.done() && count_only_ ? PrintCount(outcome.value(), json) : writer.End(outcome);
  }

  std::vector<std::string> keys_;
  bool raw_ = false;
  std::string consistency_text_ = "linearizable";
  std::optional<std::string> max_age_text_;
  RangeFlags range_;
  std::optional<std::string> limit_;
  std::optional<std::string> revision_;
  std::optional<std::string> order_;
  std::optional<std::string> sort_by_;
  bool keys_only_ = false;
  bool count_only_ = false;
  std::optional<std::string> min_create_;
  std::optional<std::string> max_create_;
  std::optional<std::string> min_mod_;
  std::optional<std::string> max_mod_;

  // Parse() sets these.
  Consistency consistency_ = Consistency::kLinearizable;
  Duration max_age_{};
  pb::RangeRequest request_;  // if IsRange()
};

}  // namespace

void AddGet(CLI::App& app, CommandSet& commands) {
  commands.Add<GetCommand>(app, "get", "Read keys, all at the same revision.");
}

}  // namespace lockstep::server::ctl
