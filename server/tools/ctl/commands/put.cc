// `lockstepctl put`, and its conditional forms `put-if-absent` and `cas`.

#include <CLI/CLI.hpp>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/shell/os/read_file.h"
#include "server/tools/ctl/command.h"
#include "server/tools/ctl/flags.h"
#include "server/tools/ctl/output/output.h"
#include "storage/status.h"

namespace lockstep::server::ctl {
namespace {

constexpr char kKeyHelp[] = "Key to operate on.";
constexpr char kValueHelp[] = "Value; - reads it from standard input.";

// Replaces a `value` of "-" with the contents of standard input.
absl::Status ResolveValue(const char* command, std::string* value) {
  if (*value == "-") {
    LOCKSTEP_ASSIGN_OR_RETURN(*value, Annotate(command, ReadStandardInput()));
  }
  return absl::OkStatus();
}

class PutCommand final : public Command {
 public:
  void DeclareFlags(CLI::App& app) override {
    app.add_option("KEY", key_, kKeyHelp)->required();
    app.add_option("VALUE", value_, kValueHelp)->required();
    app.add_option(
           "--lease", lease_text_,
           "ID of the lease to attach the key to; the key is deleted when the lease expires "
           "or is revoked.")
        ->type_name("LEASE");
    app.add_flag("--previous,--prev-kv", previous_, "Also print the key's previous value.");
  }

  absl::Status Parse(const Context&) override {
    LOCKSTEP_ASSIGN_OR_RETURN(lease_, ParseLease("put --lease", lease_text_));
    return ResolveValue("put", &value_);
  }

  Printed Run(const Context& context) override {
    const bool with_previous = previous_ || context.json;
    const net::Outcome<net::PutReply> outcome =
        lease_ != 0 ? PutWithLease(*context.client, with_previous)
                    : context.client->Put(key_, value_, {}, {.without_previous = !with_previous});
    if (!outcome.done()) {
      return PrintFailure(outcome, context.json);
    }
    const net::PutReply& reply = outcome.value();
    if (context.json) {
      return PrintJson(OkJson(reply.revision).Raw("previous", ToJson(reply.previous)));
    }
    return PrintLine(absl::StrCat("revision ", reply.revision.value,
                                  previous_ ? ", was " + DescribeValue(reply.previous) : ""));
  }

 private:
  // Uses etcd's API, because the native Put has no lease.
  net::Outcome<net::PutReply> PutWithLease(net::Client& client, bool with_previous) const {
    pb::PutRequest request;
    request.set_key(key_);
    request.set_value(value_);
    request.set_lease(lease_);
    request.set_prev_kv(with_previous);
    const net::Outcome<pb::PutResponse> outcome = client.Put(request);
    if (!outcome.done()) {
      return *outcome.error();
    }
    const pb::PutResponse& response = outcome.value();
    const auto number = [](std::int64_t value) { return static_cast<std::uint64_t>(value); };
    net::PutReply reply{.revision = {number(response.header().revision())},
                        .previous = std::nullopt};
    if (response.has_prev_kv()) {
      const mvccpb::KeyValue& previous = response.prev_kv();
      reply.previous = kv::KeyValue{.key = previous.key(),
                                    .value = Bytes(previous.value()),
                                    .create_revision = {number(previous.create_revision())},
                                    .mod_revision = {number(previous.mod_revision())},
                                    .version = number(previous.version()),
                                    .lease = {number(previous.lease())}};
    }
    return reply;
  }

  std::string key_;
  std::string value_;
  std::optional<std::string> lease_text_;
  std::int64_t lease_ = 0;
  bool previous_ = false;
};

Printed PrintConditional(const net::Outcome<net::ConditionalReply>& outcome, bool json) {
  if (!outcome.done()) {
    return PrintFailure(outcome, json);
  }
  const net::ConditionalReply& reply = outcome.value();
  const ExitCode code = reply.succeeded ? ExitCode::kOk : ExitCode::kConditionFailed;
  if (json) {
    return PrintJson(OkJson(reply.revision)
                         .Bool("succeeded", reply.succeeded)
                         .Raw("current", ToJson(reply.current)),
                     code);
  }
  if (!reply.succeeded) {
    return {code, "",
            absl::StrCat("lockstepctl: the condition did not hold: the key holds ",
                         DescribeValue(reply.current), "\n")};
  }
  return PrintLine(absl::StrCat("revision ", reply.revision.value), code);
}

class PutIfAbsentCommand final : public Command {
 public:
  void DeclareFlags(CLI::App& app) override {
    app.add_option("KEY", key_, kKeyHelp)->required();
    app.add_option("VALUE", value_, kValueHelp)->required();
  }

  absl::Status Parse(const Context&) override { return ResolveValue("put-if-absent", &value_); }

  Printed Run(const Context& context) override {
    return PrintConditional(context.client->PutIfAbsent(key_, value_), context.json);
  }

 private:
  std::string key_;
  std::string value_;
};

class CasCommand final : public Command {
 public:
  void DeclareFlags(CLI::App& app) override {
    app.add_option("KEY", key_, kKeyHelp)->required();
    app.add_option("VALUES", values_,
                   "Expected value and new value. One of them may be -, for standard input.")
        ->required()
        ->expected(1, 2);
    app.add_flag("--absent", absent_, "Expect the key not to exist; give only KEY and VALUE.");
  }

  absl::Status Parse(const Context&) override {
    const std::size_t wanted = absent_ ? 1 : 2;
    if (values_.size() != wanted) {
      return Invalid(absent_ ? "cas --absent: expected KEY VALUE"
                             : "cas: expected KEY EXPECTED VALUE, or --absent KEY VALUE");
    }
    if (!absent_ && values_[0] == "-" && values_[1] == "-") {
      return Invalid("cas: EXPECTED and VALUE cannot both be read from standard input");
    }
    for (std::string& value : values_) {
      LOCKSTEP_RETURN_IF_ERROR(ResolveValue("cas", &value));
    }
    return absl::OkStatus();
  }

  Printed Run(const Context& context) override {
    const auto expected = absent_ ? std::nullopt : std::optional(values_.front());
    return PrintConditional(context.client->CompareAndSet(key_, expected, values_.back()),
                            context.json);
  }

 private:
  std::string key_;
  std::vector<std::string> values_;  // the expected value unless absent_, then the new value
  bool absent_ = false;
};

}  // namespace

void AddPut(CLI::App& app, CommandSet& commands) {
  commands.Add<PutCommand>(app, "put", "Set a key's value.");
}

void AddPutIfAbsent(CLI::App& app, CommandSet& commands) {
  commands.Add<PutIfAbsentCommand>(app, "put-if-absent",
                                   "Set a key's value if the key does not exist.");
}

void AddCas(CLI::App& app, CommandSet& commands) {
  commands.Add<CasCommand>(app, "cas",
                           "Compare and swap: set a key's value if it has the expected one.");
}

}  // namespace lockstep::server::ctl
