// `lockstepctl history`: replays a watch, until an event or a progress response shows that it has reached the present.

#include <array>
#include <cstdio>
#include <iostream>

#include "net/client/caller.h"
#include "net/status.h"
#include "server/node/rpc/method_table.h"
#include "server/tools/ctl/command.h"
#include "server/tools/ctl/commands/watch.h"
#include "server/tools/ctl/flags.h"
#include "server/tools/ctl/import/requests.h"
#include "storage/status.h"

namespace lockstep::server::ctl {
namespace {

constexpr net::Method kWatchMethod = {methods::kWatch.path, net::Idempotency::kReadOnly};

// Old releases of etcd report progress ahead of the events, which would truncate the history.
bool ReportsProgressEarly(net::Caller& caller) {
  net::Caller::Call call(caller, {}, net::Caller::Route::kAnyMember);
  const auto status = caller.Invoke<pb::StatusResponse>(
      call, {methods::kStatus.path, net::Idempotency::kReadOnly}, pb::StatusRequest());
  std::array<int, 2> version{};
  return status.done() &&
         std::sscanf(status.value().version().c_str(), "3.%4d.%4d", &version[0], &version[1]) ==
             2 &&
         version < std::array{5, 13};
}

class HistoryCommand final : public Command {
 public:
  void DeclareFlags(CLI::App& app) override {
    app.add_option("KEY", words_, "Key to operate on.")->expected(0, 1);
    range_.AddTo(app);
    app.add_option("--revision,--rev", revision_, "Oldest revision to print.")->type_name("NUMBER");
  }

  absl::Status Parse(const Context&) override {
    LOCKSTEP_ASSIGN_OR_RETURN(keys_, range_.ResolveOne("history", words_));
    LOCKSTEP_ASSIGN_OR_RETURN(next_, ParseRevision("history --revision", revision_.value_or("1")));
    return absl::OkStatus();
  }

  Printed Run(const Context& context) override {
    if (const std::optional<net::Error> error = WriteHistory(context); error && std::cout) {
      return Print(net::NotDone{error->kind, error->text}, context.json);
    }
    const ExitCode code = count_ > 0 ? ExitCode::kOk : ExitCode::kNotFound;
    Json summary = OkJson().Number("revision", last_).Number("events", count_);
    return context.json ? PrintJson(summary.Number("compacted", compacted_), code)
                        : Printed{code, "", count_ > 0 ? "" : "lockstepctl: no version found\n"};
  }

 private:
  std::optional<net::Error> WriteHistory(const Context& context) {
    pb::RangeRequest request;
    request.set_key(keys_.key);
    request.set_count_only(true);
    const net::Outcome<pb::RangeResponse> current = context.client->Range(request);
    if (!current.done()) {
      return current.error();
    }
    last_ = current.value().header().revision();
    net::Caller caller = CallerOf(context);
    if (ReportsProgressEarly(caller)) {
      return net::InvalidError("history needs Lockstep, or etcd 3.5.13 or later: use watch");
    }
    std::optional<net::Error> error;
    while (!error && next_ <= last_ && std::cout) {
      const std::int64_t start = next_;
      net::Caller::Call call(caller, {}, net::Caller::Route::kAnyMember);
      error = caller.Retry(call, kWatchMethod, [&](const std::string& address, auto parameters) {
        const Instant deadline = std::exchange(parameters.deadline, Instant::Never());
        return Replay(context, *caller.Open(address, kWatchMethod.path, parameters, true),
                      deadline);
      });
      if (compacted_ > next_) {
        error = HandleCancellation(context);
      } else if (next_ > start) {
        error.reset();  // progress restarts the timeout
      }
    }
    return error;
  }

  // Prints events up to last_, or sets compacted_. `deadline` is that of the first response.
  std::optional<net::Error> Replay(const Context& context, net::CallStream& stream,
                                   Instant deadline) {
    pb::WatchRequest request;
    SetKeys(keys_, request.mutable_create_request());
    request.mutable_create_request()->set_start_revision(next_);
    stream.Write(request.SerializeAsString());
    request.mutable_progress_request();
    net::Environment& clock = context.client->environment();
    while (next_ <= last_ && std::cout.flush()) {
      const std::optional<std::string> bytes = stream.Read(clock.Now() + Milliseconds(50));
      if (!bytes) {
        if (stream.status() && !stream.status()->ok()) return net::ErrorOfEtcd(*stream.status());
        if (stream.status() || clock.Now() > deadline) return net::UnknownError("no response");
        stream.Write(request.SerializeAsString());  // ignored until the watch has caught up
        continue;
      }
      pb::WatchResponse response;
      if (!response.ParseFromString(*bytes)) return net::MalformedResponseError();
      if (response.compact_revision() > next_) {
        compacted_ = response.compact_revision();
        break;
      }
      if (response.canceled()) return net::ErrorOfCancelReason(response.cancel_reason());
      for (const mvccpb::Event& event : response.events()) {  // of whole revisions
        next_ = event.kv().mod_revision() + 1;
        if (event.kv().mod_revision() <= last_) Write(event, context.json);
      }
      if (response.events().empty() && !response.created()) {
        next_ = std::max(next_, response.header().revision() + 1);
      }
      deadline = clock.Now() + context.timeout;
    }
    return std::nullopt;
  }

  std::optional<net::Error> HandleCancellation(const Context& context) {
    const std::int64_t revision = compacted_ - 1;
    const std::optional<net::Error> error = TryReadAt(*context.client, keys_.key, revision);
    if (!error) {
      return net::InvalidError(absl::StrCat("the values of revision ", revision, kTooLargeToWatch));
    }
    return error->cause == net::ErrorCause::kCompacted ? WriteSurvivors(context) : error;
  }

  // Prints the older versions that were current at the compacted revision. No watch returns them.
  std::optional<net::Error> WriteSurvivors(const Context& context) {
    const auto text = absl::StrCat("the history before revision ", compacted_, " was compacted");
    if (count_ > 0) {
      return net::InvalidError(text + " while it was being read: repeat the command");
    }
    Log(text);
    pb::RangeRequest request;
    SetKeys(keys_, &request);
    request.set_revision(compacted_);
    request.set_min_mod_revision(std::exchange(next_, compacted_));
    request.set_max_mod_revision(compacted_ - 1);
    last_ = std::max(last_, compacted_);
    const auto write_page = [&](const pb::RangeResponse& page) {
      for (mvccpb::Event event; const mvccpb::KeyValue& version : page.kvs()) {
        *event.mutable_kv() = version;
        Write(event, context.json);
      }
      return std::cout.good();
    };
    return context.client->RangePages(request, write_page).error();
  }

  void Write(const mvccpb::Event& event, bool json) {
    std::cout << FormatEvent(event, json, /*with_previous=*/false);
    ++count_;
  }

  std::vector<std::string> words_;
  RangeFlags range_;
  std::optional<std::string> revision_;
  kv::KeyRange keys_;
  std::int64_t next_ = 0;  // the revisions from next_ to last_ remain to be printed
  std::int64_t last_ = 0;
  std::int64_t compacted_ = 0;
  std::int64_t count_ = 0;
};

}  // namespace

void AddHistory(CLI::App& app, CommandSet& commands) {
  commands.Add<HistoryCommand>(app, "history", "Print the retained versions and deletes of keys.");
}

}  // namespace lockstep::server::ctl
