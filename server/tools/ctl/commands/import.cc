#include "server/tools/ctl/commands/import.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <csignal>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "server/node/base/address.h"
#include "server/shell/os/interrupt.h"
#include "server/tools/ctl/command.h"
#include "server/tools/ctl/flags.h"
#include "server/tools/ctl/import/counted.h"
#include "server/tools/ctl/import/imported_leases.h"
#include "server/tools/ctl/import/requests.h"
#include "server/tools/ctl/import_guard.h"
#include "server/tools/ctl/line_reader.h"
#include "server/tools/ctl/output/key_line.h"
#include "server/tools/ctl/output/output.h"
#include "storage/status.h"

namespace lockstep::server::ctl {
namespace {

// ---- import FILE

// Writes while it reads, so the lines before an invalid one take effect.
class FileImporter {
 public:
  FileImporter(bool overwrite, const Context& context)
      : overwrite_(overwrite), json_(context.json), client_(*context.client), leases_(&client_) {}

  Printed Run(LineReader* lines) {
    while (true) {
      const absl::StatusOr<std::optional<std::string>> line = lines->Next();
      if (!line.ok()) {
        return StopAtInvalidLine(std::string(line.status().message()));
      }
      if (!*line) {
        break;
      }
      if ((*line)->find_first_not_of(" \t") == std::string::npos) {
        continue;
      }
      const absl::StatusOr<KeyLine> read = ReadKeyLine(**line);
      if (!read.ok()) {
        return StopAtInvalidLine(
            absl::StrCat("line ", lines->number(), ": ", std::string(read.status().message())));
      }
      if (std::optional<Printed> failed = Accept(*read)) {
        return *failed;
      }
      progress_.Show(
          [this] { return absl::StrCat("imported ", Counted(written_, "key"), " so far"); });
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
      Keep(line.key);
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
      change.operation = IfAbsent(line.key, std::move(change.operation));
    }
    if (!batch_.Fits(change)) {
      if (std::optional<Printed> failed = Flush()) {
        return failed;
      }
    }
    batch_.Add(std::move(change));
    expected_.emplace_back(line.value, line.lease);
    return std::nullopt;
  }

  // Returns an operation that executes `put` if the key is absent, and otherwise reads the key.
  static pb::RequestOp IfAbsent(const std::string& key, pb::RequestOp put) {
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
    // A retry is safe: it finds the keys as the first attempt left them.
    const net::Outcome<pb::TxnResponse> outcome = client_.Txn(request, {}, {.idempotent = true});
    if (!outcome.done()) {
      return Failed(outcome.error());
    }
    revision_ = outcome.value().header().revision();
    for (int i = 0; i < outcome.value().responses_size(); ++i) {
      const pb::ResponseOp& one = outcome.value().responses(i);
      if (!one.has_response_txn() || one.response_txn().succeeded()) {
        ++written_;
      } else if (const pb::RangeResponse& existing =
                     one.response_txn().responses(0).response_range();
                 existing.kvs_size() == 1 &&
                 std::pair(existing.kvs(0).value(), existing.kvs(0).lease()) ==
                     expected_[static_cast<std::size_t>(i)]) {
        ++equal_;
      } else {
        Keep(request.success(i).request_txn().compare(0).key());
      }
    }
    batch_.Clear();
    expected_.clear();
    return Failed(leases_.RenewDue());
  }

  // Writes the keys that precede an invalid line, then reports the error.
  Printed StopAtInvalidLine(const std::string& message) {
    if (std::optional<Printed> failed = Finish()) {
      return *failed;
    }
    if (json_) {
      return PrintJson(Json()
                           .Bool("ok", false)
                           .Text("outcome", "not-done")
                           .Text("error", net::Name(net::ErrorKind::kInvalid))
                           .Text("message", message)
                           .Number("written", written_),
                       ExitCode::kUsage);
    }
    return {ExitCode::kUsage, "",
            absl::StrCat("lockstepctl: ", message, "; ", Describe(), " before that\n")};
  }

  void Keep(const std::string& key) {
    if (++kept_ <= kKeptKeysListed) {
      kept_keys_.push_back(key);
    }
  }

  std::string Describe() const { return absl::StrCat("imported ", Counted(written_, "key")); }

  Printed Summary() const {
    const ExitCode code = kept_ == 0 ? ExitCode::kOk : ExitCode::kConditionFailed;
    if (json_) {
      const auto to_json = [](const std::string& key) { return Json().Bytes("key", key).Object(); };
      return PrintJson(OkJson()
                           .Number("written", written_)
                           .Number("equal", equal_)
                           .Number("kept", kept_)
                           .Raw("kept_keys", JsonArray(kept_keys_, to_json)),
                       code);
    }
    Printed printed{code, Describe(), ""};
    if (equal_ > 0) {
      absl::StrAppend(&printed.out, "; ", equal_, " already existed");
    }
    printed.out += "\n";
    if (kept_ > 0) {
      printed.err = absl::StrCat(
          "lockstepctl: kept ", Counted(kept_, "key"),
          " with another value, lease or place in a lock's queue, which --overwrite replaces:\n");
    }
    for (const std::string& key : kept_keys_) {
      absl::StrAppend(&printed.err, "  ", Quoted(key), "\n");
    }
    if (kept_ > kKeptKeysListed) {
      absl::StrAppend(&printed.err, "  and ", kept_ - kKeptKeysListed, " more\n");
    }
    return printed;
  }

  static constexpr std::uint64_t kKeptKeysListed = 100;

  const bool overwrite_;
  const bool json_;
  net::Client& client_;
  Batch batch_;
  // The value and lease of each key in the batch.
  std::vector<std::pair<std::string, std::int64_t>> expected_;
  ImportedLeases leases_;
  std::map<std::string, KeyLine> deferred_;
  std::int64_t revision_ = 0;  // the target's revision after the last batch
  std::uint64_t written_ = 0;
  std::uint64_t equal_ = 0;
  std::uint64_t kept_ = 0;
  std::vector<std::string> kept_keys_;
  ProgressLogger progress_;
};

// ---- import --from

net::ClientOptions SourceOf(const ImportOptions& options, const Context& context) {
  net::ClientOptions source = ClientOptionsOf(context);
  source.endpoints = options.endpoints;
  source.tls = options.tls;
  source.user = options.user;
  source.password = options.password;
  return source;
}

// Authentication probes must not delay the import's own errors for long.
constexpr Duration kProbeTimeout = Seconds(3);

// Returns the error of a read of the imported keys, if it is about the credentials.
std::optional<net::Error> ProbeAuthError(net::Client& source, const std::string& prefix) {
  etcdserverpb::RangeRequest request;
  SetKeys(KeysWithPrefix(prefix), &request);
  request.set_count_only(true);
  const net::Outcome<etcdserverpb::RangeResponse> read =
      source.Range(request, {.timeout = kProbeTimeout});
  return read.Is(net::ErrorCause::kUnauthenticated) || read.Is(net::ErrorCause::kPermissionDenied)
             ? read.error()
             : std::nullopt;
}

bool IsIgnored(int signal_number) {
  struct sigaction action = {};
  return sigaction(signal_number, nullptr, &action) == 0 && action.sa_handler == SIG_IGN;
}

class Terminal final : public ImportConsole {
 public:
  void Log(const std::string& text) override { ctl::Log(text); }
  void ShowProgress(const std::string& text) override {
    progress_.Show([&text] { return text; });
  }

  Request request() override {
    const int signal = InterruptedBy();
    // A closed terminal does not mean that the source's clients have been stopped.
    return signal == 0 ? Request::kNone : signal == SIGHUP ? Request::kAbort : Request::kFinish;
  }

  void Finishing() override {
    for (const int number : {SIGINT, SIGTERM, SIGHUP}) {
      if (!IsIgnored(number)) {
        std::signal(number, SIG_DFL);
      }
    }
  }

 private:
  ProgressLogger progress_;
};

Printed PrintCopyResult(const CopyResult& result, bool is_unprotected, bool json) {
  if (result.error) {
    Printed printed = PrintIncomplete(*result.error, result.has_changed_keys, json);
    if (result.error->kind == net::ErrorKind::kClosed) {
      printed.code = static_cast<ExitCode>(128 + InterruptedBy());
    }
    if (result.is_unfinished) {
      printed.err +=
          "lockstepctl: the import is incomplete: do not switch clients; the same command resumes "
          "it\n";
    }
    return printed;
  }
  if (json) {
    return PrintJson(OkJson()
                         .Number("keys", result.keys)
                         .Number("source_revision", result.source_revision)
                         .Bool("source_changed", result.source_changed)
                         .Bool("revision_advanced", result.revision_advanced)
                         .Bool("unprotected", is_unprotected));
  }
  return {ExitCode::kOk,
          absl::StrCat("imported ", Counted(result.keys, "key"), ", up to revision ",
                       result.source_revision, " of the source: clients can use them here\n"),
          ""};
}

Printed ImportFromCluster(const ImportOptions& options, const Context& context) {
  net::Client& target = *context.client;
  const bool nohup = IsIgnored(SIGHUP);
  CatchInterrupts();
  if (nohup) {
    std::signal(SIGHUP, SIG_IGN);
  }
  const net::ClientOptions source_options = SourceOf(options, context);
  const absl::StatusOr<std::unique_ptr<net::Client>> source = net::Client::Connect(source_options);
  if (!source.ok()) {
    return PrintError(Annotate("--from", source.status()), ExitCode::kUsage);
  }
  Terminal terminal;
  ImportGuard guard(source->get(), &target);
  CopyOptions copy = options.copy;
  copy.quiet_period = Seconds(5);
  if (!options.allows_unprotected) {
    copy.check_write = [&guard] { return guard.Check(); };
  }
  CopyResult result = CopyCluster(copy, **source, target, terminal);
  if (result.error && (result.error->cause == net::ErrorCause::kUnauthenticated ||
                       result.error->cause == net::ErrorCause::kPermissionDenied)) {
    if (const std::optional<net::Error> denial = ProbeAuthError(**source, options.copy.prefix)) {
      result.error->text =
          absl::StrCat("the source (", absl::StrJoin(options.endpoints, ","), "): ", denial->text,
                       ": name a user who may read the keys with --from-user NAME:PASSWORD or "
                       "LOCKSTEP_FROM_USER");
    }
  }
  bool is_unprotected = false;
  if (!result.error && context.json) {
    const net::Outcome<std::string> lacking = guard.FindLacking();
    is_unprotected = lacking.done() && !lacking.value().empty();
  }
  return PrintCopyResult(result, is_unprotected, context.json);
}

// ---- the command

// Parses the endpoints of --from. Accepts "http://" and "https://" as in etcd's settings; the latter enables TLS.
absl::Status ParseSource(const std::string& text, ImportOptions* options) {
  for (absl::string_view part : absl::StrSplit(text, ',')) {
    part = absl::StripAsciiWhitespace(part);
    if (absl::ConsumePrefix(&part, "https://")) {
      options->tls.enabled = true;
    } else {
      absl::ConsumePrefix(&part, "http://");
    }
    absl::ConsumeSuffix(&part, "/");
    LOCKSTEP_RETURN_IF_ERROR(Annotate("import --from", ParseAddress(std::string(part)).status()));
    options->endpoints.emplace_back(part);
  }
  return absl::OkStatus();
}

class ImportCommand final : public CommandWithOptions<ImportOptions> {
 public:
  void DeclareFlags(CLI::App& app) override {
    app.add_option("FILE", options_.file, "File written by export; - reads standard input.");
    app.add_flag(
        "--overwrite", options_.copy.overwrite,
        "Overwrite existing keys. With --from, also delete keys that the source does not have.");
    app.add_option("--from", from_,
                   "Client addresses of the source, a running etcd or Lockstep cluster.")
        ->type_name("HOST:PORT,...");
    app.add_option("--prefix", options_.copy.prefix,
                   "Prefix of the keys to import. Requires --from.")
        ->type_name("TEXT");
    app.add_flag("--once", options_.copy.once,
                 "Copy the current revision and exit, without following changes. Requires --from.");
    app.add_flag(
        "--keep-history", options_.copy.keep_history,
        "Do not advance this cluster's revision, which compacts its history. Clients must "
        "then discard the source's revisions. Requires --from; implied if this cluster has "
        "keys outside --prefix.");
    app.add_flag("--allow-unprotected", options_.allows_unprotected,
                 "Import although this cluster lacks the TLS, client certificates or "
                 "authentication that the source requires. Requires --from.");
    app.add_option("--from-user", user_,
                   "User name and password for the source. The environment variable keeps the "
                   "password out of the process list.")
        ->type_name("NAME:PASSWORD")
        ->envname("LOCKSTEP_FROM_USER");
    app.add_flag("--from-tls", options_.tls.enabled,
                 "Connect to the source with TLS, verified by the system's CAs. Implied by "
                 "--from-cacert, --from-cert and --from-key.");
    app.add_option("--from-cacert", options_.tls.ca_file,
                   "CA bundle (PEM) that verifies the source's server certificates.")
        ->type_name("PATH");
    app.add_option("--from-cert", options_.tls.cert_file,
                   "Client certificate (PEM) to present to the source.")
        ->type_name("PATH");
    app.add_option("--from-key", options_.tls.key_file, "Private key (PEM) of --from-cert.")
        ->type_name("PATH");
    app.footer(
        "Without --overwrite, existing keys are never changed. An import from a file skips them, "
        "and "
        "exits with 3 if one differs from the file. An import with --from does nothing if the "
        "target "
        "has any key (with --prefix: any key with that prefix).\n\n"
        "--from advances this cluster's revision beyond the source's, copies all leases, and "
        "copies "
        "the keys in their order of creation. Then it follows the source's changes and reports "
        "when "
        "it has caught up. Stop the clients, send Ctrl-C or SIGTERM, and after exit code 0 start "
        "them with this cluster. Exit code 0 means that a comparison of all keys found no "
        "difference. After an interruption the same command resumes; the key lockstep/import marks "
        "an unfinished import.");
  }

  absl::Status Parse(const Context&) override {
    if (options_.file.empty() == from_.empty()) {
      return Invalid("import: expected either FILE or --from");
    }
    if (!from_.empty()) {
      return ParseSourceFlags();
    }
    if (!options_.copy.prefix.empty() || options_.copy.once) {
      return Invalid("import: --prefix and --once require --from");
    }
    if (options_.copy.keep_history) {
      return Invalid("import: --keep-history requires --from");
    }
    if (options_.allows_unprotected) {
      return Invalid("import: --allow-unprotected requires --from");
    }
    return absl::OkStatus();
  }

  Printed Run(const Context& context) override {
    if (options_.file.empty()) {
      return ImportFromCluster(options_, context);
    }
    absl::StatusOr<LineReader> lines = LineReader::Open(options_.file);
    if (!lines.ok()) {
      return PrintError(lines.status(), ExitCode::kUsage);
    }
    return FileImporter(options_.copy.overwrite, context).Run(&*lines);
  }

 private:
  absl::Status ParseSourceFlags() {
    net::TlsFiles& tls = options_.tls;
    tls.enabled |= !tls.ca_file.empty() || !tls.cert_file.empty() || !tls.key_file.empty();
    LOCKSTEP_RETURN_IF_ERROR(ParseSource(from_, &options_));
    LOCKSTEP_RETURN_IF_ERROR(Annotate("import --from", net::Check(tls)));
    const std::size_t colon = user_.find(':');
    if (!user_.empty() && (colon == 0 || colon == std::string::npos)) {
      return Invalid("import --from-user: expected NAME:PASSWORD");
    }
    if (!user_.empty()) {
      options_.user = user_.substr(0, colon);
      options_.password = user_.substr(colon + 1);
    }
    return absl::OkStatus();
  }

  std::string from_;
  std::string user_;
};

}  // namespace

void AddImport(CLI::App& app, CommandSet& commands) {
  commands.Add<ImportCommand>(
      app, "import",
      "Import keys from the output of export, or migrate from a running etcd cluster.");
}

}  // namespace lockstep::server::ctl
