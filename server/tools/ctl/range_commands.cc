#include "server/tools/ctl/range_commands.h"

#include <iostream>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/node/base/text.h"
#include "server/tools/ctl/cluster.h"
#include "server/tools/ctl/import/key_range.h"
#include "server/tools/ctl/output/json.h"

namespace lockstep::server::ctl {
namespace {

constexpr char kNoSuchKey[] = "lockstepctl: there is no such key\n";

pb::RangeRequest::SortTarget TargetOf(GetRangeCommand::SortBy sort_by) {
  switch (sort_by) {
    case GetRangeCommand::SortBy::kVersion:
      return pb::RangeRequest::VERSION;
    case GetRangeCommand::SortBy::kCreate:
      return pb::RangeRequest::CREATE;
    case GetRangeCommand::SortBy::kModify:
      return pb::RangeRequest::MOD;
    case GetRangeCommand::SortBy::kValue:
      return pb::RangeRequest::VALUE;
    case GetRangeCommand::SortBy::kKey:
      break;
  }
  return pb::RangeRequest::KEY;
}

pb::RangeRequest RequestOf(const GetRangeCommand& command) {
  pb::RangeRequest request;
  SetKeys(command.keys, &request);
  request.set_limit(command.limit);
  request.set_revision(command.revision);
  request.set_sort_target(TargetOf(command.sort_by));
  request.set_sort_order(command.descending ? pb::RangeRequest::DESCEND : pb::RangeRequest::ASCEND);
  request.set_keys_only(command.keys_only);
  request.set_count_only(command.count_only);
  request.set_serializable(command.serializable);
  request.set_min_create_revision(command.min_create_revision);
  request.set_max_create_revision(command.max_create_revision);
  request.set_min_mod_revision(command.min_mod_revision);
  request.set_max_mod_revision(command.max_mod_revision);
  return request;
}

// Writes the keys as they come. The object in JSON says at its end whether it has all.
class KeyWriter {
 public:
  KeyWriter(const GetRangeCommand& command, bool json) : command_(command), json_(json) {}

  bool Write(const pb::RangeResponse& page) {
    std::string text;
    for (const mvccpb::KeyValue& found : page.kvs()) {
      if (json_) {
        absl::StrAppend(&text, std::exchange(begun_, true) ? "," : "{\"keys\":[",
                        ToJson(found, !command_.keys_only).Object());
      } else if (command_.raw) {
        text += found.value();
      } else if (command_.keys_only) {
        absl::StrAppend(&text, Quoted(found.key()), "\n");
      } else if (command_.keys.end.empty()) {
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
                                 Json()
                                     .Bool("ok", true)
                                     .Number("revision", static_cast<std::uint64_t>(read.revision))
                                     .Number("count", static_cast<std::uint64_t>(read.count))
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
  const GetRangeCommand& command_;
  const bool json_;
  bool begun_ = false;
};

Printed PrintCount(const net::PagesRead& read, bool json) {
  if (!json) {
    return {ExitCode::kOk, absl::StrCat(read.count, "\n"), ""};
  }
  return {ExitCode::kOk,
          Json().Bool("ok", true)
                  .Number("revision", static_cast<std::uint64_t>(read.revision))
                  .Number("count", static_cast<std::uint64_t>(read.count))
                  .Object() +
              "\n",
          ""};
}

}  // namespace

Printed Run(const GetRangeCommand& command, const Invocation& invocation, net::Client& client) {
  KeyWriter writer(command, invocation.json);
  const net::Outcome<net::PagesRead> outcome = client.RangePages(
      RequestOf(command), [&writer](const pb::RangeResponse& page) { return writer.Write(page); });
  if (!std::cout) {
    return {};  // main() reports it
  }
  return outcome.done() && command.count_only ? PrintCount(outcome.value(), invocation.json)
                                              : writer.End(outcome);
}

Printed Run(const DeleteRangeCommand& command, const Invocation& invocation, net::Client& client) {
  pb::DeleteRangeRequest request;
  SetKeys(command.keys, &request);
  request.set_prev_kv(command.with_previous);
  const net::Outcome<pb::DeleteRangeResponse> outcome = client.DeleteRange(request);
  if (!outcome.done()) {
    return PrintFailure(outcome, invocation.json);
  }
  const pb::DeleteRangeResponse& response = outcome.value();
  Printed printed;
  printed.code = response.deleted() == 0 ? ExitCode::kNotFound : ExitCode::kOk;
  if (invocation.json) {
    Json json;
    json.Bool("ok", true)
        .Number("revision", static_cast<std::uint64_t>(response.header().revision()))
        .Number("deleted", static_cast<std::uint64_t>(response.deleted()));
    if (command.with_previous) {
      const auto to_json = [](const mvccpb::KeyValue& was) { return ToJson(was).Object(); };
      json.Raw("previous", JsonArray(response.prev_kvs(), to_json));
    }
    printed.out = json.Object() + "\n";
    return printed;
  }
  for (const mvccpb::KeyValue& was : response.prev_kvs()) {
    absl::StrAppend(&printed.out, Quoted(was.key()), " ", Quoted(was.value()), "\n");
  }
  absl::StrAppend(&printed.out, "deleted ", response.deleted(), "\n");
  printed.err = response.deleted() == 0 ? kNoSuchKey : "";
  return printed;
}

Printed Run(const CompactCommand& command, const Invocation& invocation, net::Client& client) {
  pb::CompactionRequest request;
  request.set_revision(command.revision);
  request.set_physical(command.physical);
  const net::Outcome<pb::CompactionResponse> outcome = client.Compact(request);
  if (!outcome.done()) {
    return PrintFailure(outcome, invocation.json);
  }
  if (invocation.json) {
    const auto revision = static_cast<std::uint64_t>(command.revision);
    return {ExitCode::kOk, Json().Bool("ok", true).Number("compacted", revision).Object() + "\n",
            ""};
  }
  return {ExitCode::kOk, absl::StrCat("compacted revision ", command.revision, "\n"), ""};
}

Printed RunPutWithLease(const PutCommand& command, const Invocation& invocation,
                        net::Client& client) {
  pb::PutRequest request;
  request.set_key(command.key);
  request.set_value(command.value);
  request.set_lease(command.lease);
  request.set_prev_kv(command.with_previous || invocation.json);
  const net::Outcome<pb::PutResponse> outcome = client.Put(request);
  if (!outcome.done()) {
    return PrintFailure(outcome, invocation.json);
  }
  const pb::PutResponse& response = outcome.value();
  const auto number = [](std::int64_t signed_one) {
    return static_cast<std::uint64_t>(signed_one);
  };
  net::PutReply reply{.revision = {number(response.header().revision())}, .previous = std::nullopt};
  if (response.has_prev_kv()) {
    const mvccpb::KeyValue& was = response.prev_kv();
    reply.previous = kv::KeyValue{.key = was.key(),
                                  .value = Bytes(was.value()),
                                  .create_revision = {number(was.create_revision())},
                                  .mod_revision = {number(was.mod_revision())},
                                  .version = number(was.version()),
                                  .lease = {number(was.lease())}};
  }
  return Print(command, reply, invocation.json);
}

}  // namespace lockstep::server::ctl
