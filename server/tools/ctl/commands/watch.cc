#include "server/tools/ctl/commands/watch.h"

#include <chrono>
#include <iostream>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "net/client/watcher.h"
#include "server/node/base/text.h"
#include "server/tools/ctl/cluster.h"
#include "server/tools/ctl/job/key_variables.h"
#include "server/tools/ctl/job/program.h"
#include "server/tools/ctl/output/json.h"

namespace lockstep::server::ctl {
namespace {

const char* NameOf(const mvccpb::Event& event) {
  return event.type() == mvccpb::Event::DELETE ? "delete" : "put";
}

std::string ToJson(const mvccpb::Event& event, bool with_previous) {
  const mvccpb::KeyValue& now = event.kv();
  Json json;
  json.Text("event", NameOf(event))
      .Number("revision", static_cast<std::uint64_t>(now.mod_revision()))
      .Bytes("key", now.key());
  if (event.type() != mvccpb::Event::DELETE) {
    json.Bytes("value", now.value())
        .Number("create_revision", static_cast<std::uint64_t>(now.create_revision()))
        .Number("version", static_cast<std::uint64_t>(now.version()));
    if (now.lease() != 0) {
      json.Text("lease", LeaseDigits(now.lease()));
    }
  }
  if (with_previous) {
    json.Raw("previous", event.has_prev_kv() ? ctl::ToJson(event.prev_kv()).Object() : "null");
  }
  return json.Object() + "\n";
}

std::string ToText(const mvccpb::Event& event) {
  const mvccpb::KeyValue& now = event.kv();
  return absl::StrCat(now.mod_revision(), " ", NameOf(event), " ", Quoted(now.key()),
                      event.type() == mvccpb::Event::DELETE ? "" : " " + Quoted(now.value()),
                      event.has_prev_kv() ? ", was " + Quoted(event.prev_kv().value()) : "", "\n");
}

Program::Variables VariablesOf(const mvccpb::Event& event) {
  const mvccpb::KeyValue& now = event.kv();
  Program::Variables variables = KeyVariables(now.key());
  variables.emplace_back("LOCKSTEP_EVENT", NameOf(event));
  variables.emplace_back("LOCKSTEP_REVISION", std::to_string(now.mod_revision()));
  if (event.type() != mvccpb::Event::DELETE) {
    variables.emplace_back("LOCKSTEP_VALUE", now.value());
  }
  if (event.has_prev_kv()) {
    variables.emplace_back("LOCKSTEP_PREVIOUS_VALUE", event.prev_kv().value());
  }
  return variables;
}

// Says who serves the watch, each time that another one begins to.
class News {
 public:
  void Update(const net::Watcher& watcher) {
    const bool is_lost = begun_ > 0 && (watcher.member().empty() || watcher.begun() != begun_);
    if (is_lost && !std::exchange(lost_, true)) {
      Tell(absl::StrCat("the watch was interrupted; trying another member: ", watcher.trouble()));
    }
    if (watcher.begun() != begun_ && !watcher.member().empty()) {
      Tell(absl::StrCat("watching from revision ", watcher.from(), " on, at ", watcher.member()));
      begun_ = watcher.begun();
      lost_ = false;
    }
  }

 private:
  std::uint64_t begun_ = 0;
  bool lost_ = false;  // and that was said
};

// Nullopt: it has run, and what it made of the event is its own affair.
std::optional<Printed> RunFor(const mvccpb::Event& event, const WatchCommand& command) {
  const absl::StatusOr<std::unique_ptr<Program>> program =
      Program::Start(command.program, VariablesOf(event), ToJson(event, command.with_previous));
  if (!program.ok()) {
    return Printed{static_cast<ExitCode>(absl::IsNotFound(program.status()) ? kProgramNotFound
                                                                            : kProgramNotRun),
                   "",
                   absl::StrCat("lockstepctl: ", std::string(program.status().message()), "\n")};
  }
  if (const int status = (*program)->Wait(); status != 0) {
    Tell(absl::StrCat("the command exited with ", status, " for revision ",
                      event.kv().mod_revision()));
  }
  return std::nullopt;
}

}  // namespace

Printed Run(const WatchCommand& command, const Invocation& invocation, net::Client& client) {
  net::Watcher watcher(
      &client,
      {.keys = command.keys, .start = command.revision, .with_previous = command.with_previous});
  const auto begin = std::chrono::steady_clock::now();
  News news;
  while (true) {
    const net::Watcher::Next next = watcher.Wait(Milliseconds(200));
    if (next == net::Watcher::Next::kEnded) {
      return Print(net::NotDone{watcher.error().kind, watcher.error().text}, invocation.json);
    }
    news.Update(watcher);
    if (watcher.from() == 0 && std::chrono::steady_clock::now() - begin >
                                   std::chrono::nanoseconds(invocation.timeout.ns)) {
      return Print(net::NotDone{net::ErrorKind::kUnreachable, watcher.trouble()}, invocation.json);
    }
    for (const mvccpb::Event& event : watcher.events()) {
      if (command.program.empty()) {
        std::cout << (invocation.json ? ToJson(event, command.with_previous) : ToText(event));
      } else if (std::optional<Printed> failed = RunFor(event, command)) {
        return *failed;
      }
    }
    std::cout << std::flush;
    if (!std::cout) {
      return {};
    }
  }
}

}  // namespace lockstep::server::ctl
