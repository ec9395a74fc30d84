// lockstepctl: reads and writes a cluster, and changes its members, from the command line.

#include <grpc/support/log.h>

#include <algorithm>
#include <cstdlib>
#include <iostream>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "absl/strings/str_cat.h"
#include "net/client.h"
#include "server/tools/ctl/cluster.h"
#include "server/tools/ctl/commands/doctor.h"
#include "server/tools/ctl/commands/downgrade.h"
#include "server/tools/ctl/commands/recover.h"
#include "server/tools/ctl/job/supervisor.h"
#include "server/tools/ctl/options.h"
#include "server/tools/ctl/output/output.h"
#include "storage/file/standard_files.h"

namespace lockstep::server::ctl {
namespace {

// Prints an outcome; `print_value` if it is done.
template <class T, class PrintValue>
Printed PrintOutcome(const net::Outcome<T>& outcome, bool json, PrintValue print_value) {
  if (outcome.not_done() != nullptr) {
    return Print(*outcome.not_done(), json);
  }
  if (outcome.unknown() != nullptr) {
    return Print(*outcome.unknown(), json);
  }
  return print_value(outcome.value());
}

class Runner {
 public:
  Runner(const Invocation& invocation, net::Client* client)
      : invocation_(invocation), json_(invocation.json), client_(*client) {}

  // Those that have a file of their own.
  template <class Other>
  Printed operator()(const Other& command) {
    return Run(command, invocation_, client_);
  }

  Printed operator()(const PutCommand& command) {
    if (command.lease != 0) {
      return RunPutWithLease(command, invocation_, client_);
    }
    return PrintOutcome(client_.Put(command.key, command.value, {},
                                    {.without_previous = !command.with_previous && !json_}),
                        json_, [this, &command](const net::PutReply& reply) {
                          return Print(command, reply, json_);
                        });
  }
  Printed operator()(const GetCommand& command) {
    return PrintOutcome(
        client_.Get(command.keys, {},
                    {.consistency = command.consistency, .max_age = command.max_age}),
        json_,
        [this, &command](const net::GetReply& reply) { return Print(command, reply, json_); });
  }
  Printed operator()(const DeleteCommand& command) {
    return PrintOutcome(
        client_.Delete(command.key), json_,
        [this, &command](const net::DeleteReply& reply) { return Print(command, reply, json_); });
  }
  Printed operator()(const PutIfAbsentCommand& command) {
    return PrintOutcome(client_.PutIfAbsent(command.key, command.value), json_,
                        [this](const net::ConditionalReply& reply) { return Print(reply, json_); });
  }
  Printed operator()(const CompareAndSetCommand& command) {
    return PrintOutcome(client_.CompareAndSet(command.key, command.expected, command.value), json_,
                        [this](const net::ConditionalReply& reply) { return Print(reply, json_); });
  }
  Printed operator()(const TransactCommand& command) {
    return PrintOutcome(
        client_.Transact(command.transaction), json_,
        [this](const kv::TransactionResult& result) { return Print(result, json_); });
  }
  Printed operator()(const StatusCommand& command) {
    Survey survey = AskEndpoints(client_, invocation_.endpoints, invocation_.timeout);
    if (command.cluster) {
      AskOtherMembers(client_, invocation_.timeout, &survey);
    }
    return Print(survey.answers, json_, AskLeader(client_, ViewTimeout(), survey));
  }
  Printed operator()(const DoctorCommand&) {
    return Print(Examine(client_, invocation_.endpoints, invocation_.timeout), json_);
  }

  // Done before there is a client.
  Printed operator()(const RecoverCommand&) { return {}; }
  Printed operator()(const DowngradeCommand&) { return {}; }
  Printed operator()(const SnapshotCommand&) { return {}; }

  Printed operator()(const MemberListCommand&) {
    return PrintOutcome(client_.Members(), json_, [this](const v1::MembersResponse& members) {
      Survey survey = AskEndpoints(client_, invocation_.endpoints, ViewTimeout());
      return Print(members, json_, AskLeader(client_, ViewTimeout(), std::move(survey)));
    });
  }
  Printed operator()(const MemberRemoveCommand& command) {
    return PrintMembers(client_.LeaveCluster(command.node));
  }
  Printed operator()(const MemberPromoteCommand& command) {
    return PrintMembers(client_.Promote(command.node));
  }
  Printed operator()(const MemberDemoteCommand& command) {
    return PrintMembers(client_.Demote(command.node));
  }
  Printed operator()(const MemberReplaceCommand& command) {
    return PrintMembers(client_.Replace(command.leaving, command.learner));
  }
  Printed operator()(const MemberUpdateCommand& command) {
    v1::UpdateMemberRequest request;
    request.set_node_id(command.node.value);
    if (command.peer_address) {
      request.set_peer_address(*command.peer_address);
    }
    if (command.client_address) {
      request.set_client_address(*command.client_address);
    }
    if (command.priority) {
      request.set_priority(*command.priority);
    }
    return PrintMembers(client_.UpdateMember(request));
  }
  Printed operator()(const LeaderTransferCommand& command) {
    return PrintOutcome(client_.TransferLeadership(command.target), json_,
                        [&](NodeId leader) { return Print(command, leader, json_); });
  }
  Printed operator()(const SessionListCommand&) {
    return PrintOutcome(client_.Sessions(), json_, [this](const v1::SessionsResponse& sessions) {
      return Print(sessions, json_);
    });
  }
  Printed operator()(const SessionCloseCommand& command) {
    std::uint64_t existed = 0;
    for (const SessionId session : command.sessions) {
      const net::Outcome<bool> closed = client_.CloseSession(session);
      if (!closed.done()) {
        return PrintIncomplete(*closed.error(), existed > 0, json_);
      }
      existed += closed.value() ? 1 : 0;
    }
    return Print(command, existed, json_);
  }

 private:
  Printed PrintMembers(const net::Outcome<v1::MembersResponse>& outcome) {
    return PrintOutcome(outcome, json_, [this](const v1::MembersResponse& members) {
      return Print(members, json_);
    });
  }

  // Of a request that only adds remarks to the output.
  Duration ViewTimeout() const { return std::min(invocation_.timeout / 4, Seconds(2)); }

  const Invocation& invocation_;
  const bool json_;
  net::Client& client_;
};

// What was done stays done, but a script that goes on with half an answer must learn it.
int Show(const Printed& printed) {
  std::cout << printed.out << std::flush;
  std::cerr << printed.err;
  if (std::cout) {
    return static_cast<int>(printed.code);
  }
  std::cerr << "lockstepctl: cannot write to standard output\n";
  const bool done = printed.code == ExitCode::kOk || printed.code == ExitCode::kNotFound ||
                    printed.code == ExitCode::kConditionFailed;
  return static_cast<int>(done ? ExitCode::kNotWritten : printed.code);
}

int Usage(const absl::Status& status, bool json) {
  Printed printed{ExitCode::kUsage, "",
                  absl::StrCat("lockstepctl: ", std::string(status.message()), "\n")};
  if (json) {
    printed.out =
        Print(net::NotDone{net::ErrorKind::kInvalid, std::string(status.message())}, true).out;
  }
  return Show(printed);
}

// Why TLS has ended a connection. Only gRPC's log tells.
class TlsTrouble {
 public:
  // Takes gRPC's log, which is of no other use here, unless the environment asks for it.
  static void Listen() {
    if (std::getenv("GRPC_VERBOSITY") == nullptr) {
      gpr_set_log_function(&Take);
    }
  }
  static std::string last() {
    const std::lock_guard<std::mutex> lock(mutex_);
    return last_;
  }

 private:
  static void Take(gpr_log_func_args* line) {
    constexpr std::string_view kMark = "SSL routines:";
    const std::string_view text = line->message;
    if (const std::size_t found = text.find(kMark); found != std::string_view::npos) {
      const std::lock_guard<std::mutex> lock(mutex_);
      last_ = text.substr(text.find_first_not_of(':', found + kMark.size()));
    }
  }

  // Never destroyed: gRPC's threads write until the process ends.
  static inline std::mutex& mutex_ = *new std::mutex;
  static inline std::string& last_ = *new std::string;
};

int Main(const std::vector<std::string>& arguments) {
  if (!arguments.empty() && arguments.front() == kSupervisorArgument) {
    return SuperviseJob({arguments.begin() + 1, arguments.end()});
  }
  absl::StatusOr<Invocation> invocation = ParseCommandLine(arguments);
  if (!invocation.ok()) {
    return Usage(invocation.status(),
                 std::find(arguments.begin(), arguments.end(), "--json") != arguments.end());
  }
  if (invocation->print) {
    return Show({ExitCode::kOk, *invocation->print, ""});
  }
  if (const auto* recover = std::get_if<RecoverCommand>(&invocation->command)) {
    return Show(RunRecover(*recover, invocation->json));
  }
  if (const auto* downgrade = std::get_if<DowngradeCommand>(&invocation->command)) {
    return Show(RunDowngrade(*downgrade, invocation->json));
  }
  if (!invocation->discovery_srv.empty()) {
    net::DnsOptions dns = invocation->dns;
    dns.timeout = std::min(dns.timeout, invocation->timeout);
    absl::StatusOr<std::vector<std::string>> found =
        net::LookUpService(net::kClientService, invocation->discovery_srv, dns);
    if (!found.ok()) {
      return Show(
          Print(net::NotDone{net::ErrorKind::kUnreachable, std::string(found.status().message())},
                invocation->json));
    }
    invocation->endpoints = *std::move(found);
  }
  if (const auto* snapshot = std::get_if<SnapshotCommand>(&invocation->command)) {
    return Show(RunSnapshot(*snapshot, ClusterOf(*invocation), invocation->json));
  }
  const absl::StatusOr<std::unique_ptr<net::Client>> client =
      net::Client::Connect(ClusterOf(*invocation));
  if (!client.ok()) {
    return Usage(client.status(), invocation->json);
  }
  TlsTrouble::Listen();
  Printed printed = std::visit(Runner(*invocation, client->get()), invocation->command);
  const std::string trouble = TlsTrouble::last();
  if (!trouble.empty() &&
      (printed.code == ExitCode::kNotDone || printed.code >= ExitCode::kWarning)) {
    absl::StrAppend(&printed.err, "lockstepctl: TLS: ", trouble, "\n");
  }
  return Show(printed);
}

}  // namespace
}  // namespace lockstep::server::ctl

// Before all else: gRPC's library opens files before main() begins.
[[gnu::used, gnu::section(".preinit_array")]] void (*const first)() =
    &lockstep::storage::ReserveStandardDescriptors;

int main(int argc, char** argv) {
  // As the system resolves names, and not by rules of gRPC's own.
  setenv("GRPC_DNS_RESOLVER", "native", /*overwrite=*/0);
  return lockstep::server::ctl::Main(std::vector<std::string>(argv + 1, argv + argc));
}
