// What lockstepctl is asked to do.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_OPTIONS_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_OPTIONS_H_

#include <cstdint>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "absl/status/statusor.h"
#include "core/kv/types.h"
#include "core/request_limits.h"
#include "core/types.h"
#include "net/srv.h"
#include "net/tls.h"
#include "server/node/datadir/recover.h"
#include "server/tools/ctl/commands/auth.h"
#include "server/tools/ctl/commands/export.h"
#include "server/tools/ctl/commands/import.h"
#include "server/tools/ctl/commands/lease.h"
#include "server/tools/ctl/commands/lock.h"
#include "server/tools/ctl/commands/snapshot.h"
#include "server/tools/ctl/commands/watch.h"
#include "server/tools/ctl/copy_command.h"
#include "server/tools/ctl/range_commands.h"

namespace lockstep::server::ctl {

// How lockstepctl ends.
enum class ExitCode : int {
  kOk = 0,
  kNotFound = 1,         // there is no such key, lease or session
  kUsage = 2,            // wrong arguments; nothing was sent
  kConditionFailed = 3,  // certainly executed, the condition did not hold
  kNotDone = 4,          // it certainly had no effect
  kUnknown = 5,          // it may have had its effect, or may yet have it
  kNotWritten = 6,       // done, but the answer could not be written to standard output
  kWarning = 7,          // doctor: findings, none of them critical
  kCritical = 8,         // doctor: a critical finding
};

struct PutCommand {
  std::string key;
  std::string value;
  std::int64_t lease = 0;      // 0: none
  bool with_previous = false;  // say what the key held before
};
struct GetCommand {
  std::vector<std::string> keys;
  bool raw = false;  // the value's bytes and nothing else
  Consistency consistency = Consistency::kLinearizable;
  Duration max_age{};
};
struct DeleteCommand {
  std::string key;
};
struct PutIfAbsentCommand {
  std::string key;
  std::string value;
};
struct CompareAndSetCommand {
  std::string key;
  std::optional<std::string> expected;  // unset: the key must be absent
  std::string value;
};
struct TransactCommand {
  kv::Transaction transaction;
};
struct StatusCommand {
  bool cluster = false;  // asks all members, not only the endpoints
};
struct DoctorCommand {};
struct MemberListCommand {};
struct MemberRemoveCommand {
  NodeId node;
};
struct MemberPromoteCommand {
  NodeId node;
};
struct MemberDemoteCommand {
  NodeId node;
};
struct MemberReplaceCommand {
  NodeId leaving;
  NodeId learner;
};
struct MemberUpdateCommand {
  NodeId node;
  std::optional<std::string> peer_address;
  std::optional<std::string> client_address;
  std::optional<std::uint32_t> priority;
};
struct LeaderTransferCommand {
  NodeId target;  // 0: the best voter for it
};

struct SessionListCommand {};
struct SessionCloseCommand {
  std::vector<SessionId> sessions;
};

// Offline, on the files of a node: asks nobody.
struct RecoverCommand {
  server::RecoverOptions options;
  bool confirmed = false;
};

// The same.
struct DowngradeCommand {
  std::filesystem::path data_dir;
  std::string cluster_name;  // empty, 0: as the folder says
  NodeId node;
};

// A command whose header has a function Run(command, invocation) needs no other mention than this one
// and its flags (server/tools/ctl/subcommands.h).
using Command =
    std::variant<PutCommand, GetCommand, DeleteCommand, PutIfAbsentCommand, CompareAndSetCommand,
                 TransactCommand, StatusCommand, MemberListCommand, MemberRemoveCommand,
                 MemberPromoteCommand, MemberDemoteCommand, MemberReplaceCommand,
                 MemberUpdateCommand, LeaderTransferCommand, RecoverCommand, DowngradeCommand,
                 SessionListCommand, SessionCloseCommand, GetRangeCommand, DeleteRangeCommand,
                 CompactCommand, WatchCommand, LeaseGrantCommand, LeaseRevokeCommand,
                 LeaseListCommand, LeaseShowCommand, LeaseKeepAliveCommand, HoldCommand,
                 ExportCommand, ImportCommand, CopyCommand, SnapshotCommand, AuthChangeCommand,
                 AuthQueryCommand, DoctorCommand>;

struct Invocation {
  // Set: print it and end with success (--help, --version, completion).
  std::optional<std::string> print;
  std::vector<std::string> endpoints;  // empty: those that DNS names
  std::string discovery_srv;           // set if endpoints is empty: the domain to look up
  net::DnsOptions dns;
  net::TlsFiles tls;
  std::string user;  // empty: none
  std::string password;
  Duration timeout = Seconds(10);
  bool json = false;
  Command command;
};

// `arguments` without the program's name; reads standard input or a file where they say so.
// InvalidArgument is one line for standard error.
absl::StatusOr<Invocation> ParseCommandLine(const std::vector<std::string>& arguments);

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_OPTIONS_H_
