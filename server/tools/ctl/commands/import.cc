#include "server/tools/ctl/commands/import.h"

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/node/base/text.h"
#include "server/tools/ctl/cluster.h"
#include "server/tools/ctl/import/batch.h"
#include "server/tools/ctl/import/imported_leases.h"
#include "server/tools/ctl/line_reader.h"
#include "server/tools/ctl/output/json.h"
#include "server/tools/ctl/output/key_line.h"
#include "server/tools/ctl/progress_lines.h"

namespace lockstep::server::ctl {
namespace {

class Importer {
 public:
  Importer(const ImportCommand& command, const Invocation& invocation, net::Client* client)
      : overwrite_(command.overwrite),
        json_(invocation.json),
        client_(*client),
        leases_(&client_) {}

  Printed Run(LineReader* lines) {
    while (true) {
      const absl::StatusOr<std::optional<std::string>> line = lines->Next();
      if (!line.ok()) {
        return Stop(std::string(line.status().message()));
      }
      if (!*line) {
        break;
      }
      if ((*line)->find_first_not_of(" \t") == std::string::npos) {
        continue;
      }
      const absl::StatusOr<KeyLine> read = ReadKeyLine(**line);
      if (!read.ok()) {
        return Stop(
            absl::StrCat("line ", lines->number(), ": ", std::string(read.status().message())));
      }
      if (std::optional<Printed> failed = Accept(*read)) {
        return *failed;
      }
      progress_.Show([this] { return absl::StrCat("imported ", written_, " keys so far"); });
    }
    std::optional<Printed> failed = Finish();
    return failed ? *failed : Summary();
  }

 private:
  std::optional<Printed> Failed(const std::optional<net::Error>& error) const {
    if (!error) {
      return std::nullopt;
    }
    Printed printed = PrintIncomplete(*error, written_ > 0, json_);
    absl::StrAppend(&printed.err, "lockstepctl: ", Describe(), " before that\n");
    return printed;
  }

  // The queue of a lock or election consists of leased keys NAME/ID in their order of creation. A file is
  // sorted by key, so such keys are deferred to its end.
  std::optional<Printed> Accept(const KeyLine& line) {
    if (deferred_.count(line.key) != 0) {  // two lines of one key take effect in the file's order
      if (std::optional<Printed> failed = WriteDeferred()) {
        return failed;
      }
    }
    if (line.created == 0 || line.key.find('/') == std::string::npos) {
      return Add(line);
    }
    deferred_.emplace(line.key, line);
    return Failed(leases_.RenewDue());
  }

  std::optional<Printed> WriteDeferred() {
    std::vector<KeyLine> lines;
    while (!deferred_.empty()) {
      lines.push_back(std::move(deferred_.extract(deferred_.begin()).mapped()));
    }
    std::stable_sort(lines.begin(), lines.end(),
                     [](const KeyLine& a, const KeyLine& b) { return a.created < b.created; });
    std::map<std::string, std::int64_t> tails;
    std::optional<Printed> failed = Flush();
    for (auto line = lines.begin(); !failed && line != lines.end(); ++line) {
      failed = Enqueue(*line, &tails[line->key.substr(0, line->key.rfind('/'))]);
    }
    return failed;
  }

  // `tail`: the create revision in the target of the key that precedes this one in its queue.
  std::optional<Printed> Enqueue(const KeyLine& line, std::int64_t* tail) {
    pb::RangeRequest read;
    read.set_key(line.key);
    read.set_keys_only(true);
    const net::Outcome<pb::RangeResponse> existing = client_.Range(read);
    if (!existing.done()) {
      return Failed(existing.error());
    }
    const std::int64_t created =
        existing.value().kvs().empty() ? 0 : existing.value().kvs(0).create_revision();
    const bool too_early = created != 0 && created < *tail;
    if (too_early && !overwrite_) {
      ++kept_;
      return std::nullopt;
    }
    std::optional<Printed> failed;
    if (too_early) {
      pb::DeleteRangeRequest request;
      request.set_key(line.key);
      failed = Failed(client_.DeleteRange(request).error());
    }
    failed = failed ? failed : Add(line);
    failed = failed ? failed : Flush();
    *tail = created == 0 || too_early ? revision_ : created;
    return failed;
  }

  std::optional<Printed> Finish() {
    std::optional<Printed> failed = WriteDeferred();
    failed = failed ? failed : Failed(leases_.RenewAll());
    if (!failed && leases_.TakeExpired()) {
      return Failed(net::InvalidError(
          "a lease expired during the import, and its keys were deleted: import the file again"));
    }
    return failed;
  }

  std::optional<Printed> Add(const KeyLine& line) {
    if (line.lease != 0) {
      if (std::optional<Printed> failed = Failed(leases_.Add(line.lease, line.time_to_live))) {
        return failed;
      }
    }
    Batch::Change change = Batch::Put(line.key, line.value, line.lease);
    if (!overwrite_) {
      change.operation = UnlessThere(line.key, std::move(change.operation));
    }
    if (!batch_.Takes(change)) {
      if (std::optional<Printed> failed = Flush()) {
        return failed;
      }
    }
    batch_.Add(std::move(change));
    expected_.emplace_back(line.value, line.lease);
    return std::nullopt;
  }

  // `put` if there is no such key, else the key as it is.
  static pb::RequestOp UnlessThere(const std::string& key, pb::RequestOp put) {
    pb::RequestOp operation;
    pb::TxnRequest& nested = *operation.mutable_request_txn();
    pb::Compare& compare = *nested.add_compare();
    compare.set_key(key);
    compare.set_target(pb::Compare::CREATE);
    compare.set_create_revision(0);
    *nested.add_success() = std::move(put);
    nested.add_failure()->mutable_request_range()->set_key(key);
    return operation;
  }

  std::optional<Printed> Flush() {
    if (batch_.empty()) {
      return std::nullopt;
    }
    pb::TxnRequest request;
    batch_.AddTo(&request);
    // The second time it finds the keys as the first has left them.
    const net::Outcome<pb::TxnResponse> outcome = client_.Txn(request, {}, {.idempotent = true});
    if (!outcome.done()) {
      return Failed(outcome.error());
    }
    revision_ = outcome.value().header().revision();
    for (int i = 0; i < outcome.value().responses_size(); ++i) {
      const pb::ResponseOp& one = outcome.value().responses(i);
      if (!one.has_response_txn() || one.response_txn().succeeded()) {
        ++written_;
      } else if (const pb::RangeResponse& there = one.response_txn().responses(0).response_range();
                 there.kvs_size() == 1 && std::pair(there.kvs(0).value(), there.kvs(0).lease()) ==
                                              expected_[static_cast<std::size_t>(i)]) {
        ++equal_;
      } else {
        ++kept_;
      }
    }
    batch_.Clear();
    expected_.clear();
    return Failed(leases_.RenewDue());
  }

  // What comes before the mistake is written.
  Printed Stop(const std::string& mistake) {
    if (std::optional<Printed> failed = Finish()) {
      return *failed;
    }
    if (json_) {
      return {ExitCode::kUsage,
              Json().Bool("ok", false)
                      .Text("outcome", "not-done")
                      .Text("error", net::Name(net::ErrorKind::kInvalid))
                      .Text("message", mistake)
                      .Number("written", written_)
                      .Object() +
                  "\n",
              ""};
    }
    return {ExitCode::kUsage, "",
            absl::StrCat("lockstepctl: ", mistake, "; ", Describe(), " before that\n")};
  }

  std::string Describe() const { return absl::StrCat("imported ", written_, " keys"); }

  Printed Summary() const {
    const ExitCode code = kept_ == 0 ? ExitCode::kOk : ExitCode::kConditionFailed;
    if (json_) {
      return {code,
              Json().Bool("ok", true)
                      .Number("written", written_)
                      .Number("equal", equal_)
                      .Number("kept", kept_)
                      .Object() +
                  "\n",
              ""};
    }
    Printed printed{code, Describe(), ""};
    if (equal_ > 0) {
      absl::StrAppend(&printed.out, "; ", equal_, " already existed");
    }
    printed.out += "\n";
    if (kept_ > 0) {
      printed.err = absl::StrCat("lockstepctl: ", kept_,
                                 " keys have another value, lease or place in a lock's queue, and "
                                 "were left as they are: --overwrite "
                                 "replaces them\n");
    }
    return printed;
  }

  const bool overwrite_;
  const bool json_;
  net::Client& client_;
  Batch batch_;
  // The value and lease of each key in the batch.
  std::vector<std::pair<std::string, std::int64_t>> expected_;
  ImportedLeases leases_;
  std::map<std::string, KeyLine> deferred_;
  std::int64_t revision_ = 0;  // of the target, after the last batch
  std::uint64_t written_ = 0;
  std::uint64_t equal_ = 0;
  std::uint64_t kept_ = 0;
  ProgressLines progress_;
};

}  // namespace

Printed Run(const ImportCommand& command, const Invocation& invocation, net::Client& client) {
  absl::StatusOr<LineReader> lines = LineReader::Open(command.file);
  if (!lines.ok()) {
    return {ExitCode::kUsage, "",
            absl::StrCat("lockstepctl: ", std::string(lines.status().message()), "\n")};
  }
  return Importer(command, invocation, &client).Run(&*lines);
}

}  // namespace lockstep::server::ctl
