// The interface of a lockstepctl command. Each file in commands/ declares the flags of one command or family, runs it
// and prints its result. Parsing, --help, the manual page and shell completion follow from the table kCommands.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_COMMAND_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_COMMAND_H_

#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "core/state_machine.h"
#include "net/client.h"
#include "net/srv.h"
#include "net/tls.h"
#include "server/tools/ctl/output/output.h"

namespace CLI {
class App;  // CLI11's header takes seconds to compile
}

namespace lockstep::server::ctl {

namespace pb = etcdserverpb;

// The global flags, and the resources that the program provides to a command.
struct Context {
  std::vector<std::string> endpoints;  // empty until discovery_srv, if set, has been looked up
  bool uses_default_endpoint = false;
  std::string discovery_srv;
  net::DnsOptions dns;
  net::TlsFiles tls;
  std::string user;  // empty: no login
  std::string password;
  Duration timeout = Seconds(10);
  bool json = false;

  net::Client* client = nullptr;                    // set in Run() with Needs::kClient
  const StateMachineType* state_machine = nullptr;  // set if a user's program extends the store
};

// Returns the options for a client of the cluster that the global flags name.
net::ClientOptions ClientOptionsOf(const Context& context);

// Returns a connection for the calls that net::Client does not offer. REQUIRES: context.client is set.
net::Caller CallerOf(const Context& context);

// Returns the user that the flags name, for a message: "the user app (the common name of --cert)".
std::string DescribeCaller(const Context& context);

class Command {
 public:
  // The program prepares the context up to this level before it calls Run().
  enum class Needs : std::uint8_t {
    kNothing,  // the global flags are not validated
    kGlobalFlags,
    kEndpoints,  // --discovery-srv is looked up
    kClient,
  };

  virtual ~Command() = default;

  virtual Needs needs() const { return Needs::kClient; }
  // Binds the command's flags and arguments to its members. The parser lives until Parse() returns.
  virtual void DeclareFlags(CLI::App&) {}
  // Validates and converts the arguments. May read standard input or a file, but sends no request. An error is reported
  // as a usage error.
  virtual absl::Status Parse(const Context&) { return absl::OkStatus(); }
  // Returns the output that remains to be printed. Commands with unbounded output write it as they go.
  virtual Printed Run(const Context& context) = 0;
};

// A command whose parsed options are visible to tests, because its requests alone do not show them.
template <class Options>
class CommandWithOptions : public Command {
 public:
  const Options& options() const { return options_; }

 protected:
  Options options_;
};

// Owns the commands while the command line is parsed.
class CommandSet {
 public:
  // Adds T(arguments...) as a subcommand of `parent`, and returns its parser.
  template <class T, class... Arguments>
  CLI::App& Add(CLI::App& parent, const char* name, const char* help, Arguments... arguments) {
    return Insert(parent, name, help, std::make_unique<T>(arguments...));
  }

  // Adds a parent of commands, such as `lease`. Used without a subcommand, it fails with "NAME: expected EXPECTED".
  CLI::App& AddFamily(CLI::App& parent, const char* name, const char* help, const char* expected);

  // Moves out the command that `root` has parsed. Returns InvalidArgument if the command line names none.
  absl::StatusOr<std::unique_ptr<Command>> TakeSelected(const CLI::App& root);

 private:
  CLI::App& Insert(CLI::App& parent, const char* name, const char* help,
                   std::unique_ptr<Command> command);

  std::vector<std::pair<const CLI::App*, std::unique_ptr<Command>>> commands_;
  std::vector<std::pair<const CLI::App*, const char*>> families_;
};

// Adds a command, or a family of commands, to the parser. The definitions are in commands/.
using AddCommand = void(CLI::App& app, CommandSet& commands);
AddCommand AddAlarm, AddApply, AddAuth, AddBundle, AddCas, AddCert, AddCompact, AddCompletion,
    AddDelete, AddDoctor, AddDowngrade, AddElect, AddExport, AddGet, AddHistory, AddImport,
    AddLeader, AddLease, AddLock, AddMember, AddPut, AddPutIfAbsent, AddRecover, AddRole,
    AddSession, AddSnapshot, AddStandby, AddStatus, AddTop, AddTxn, AddUsage, AddUser, AddWatch;

// --help lists the commands in this order.
inline constexpr AddCommand* kCommands[] = {
    AddPut,          // put.cc
    AddGet,          // get.cc
    AddDelete,       // delete.cc
    AddPutIfAbsent,  // put.cc
    AddCas,          // put.cc
    AddTxn,          // txn.cc
    AddApply,        // apply.cc
    AddCompact,      // compact.cc
    AddLease,        // lease.cc
    AddWatch,        // watch.cc
    AddHistory,      // history.cc
    AddLock,         // lock.cc
    AddElect,        // lock.cc
    AddExport,       // export.cc
    AddImport,       // import.cc
    AddStandby,      // standby.cc
    AddStatus,       // status.cc
    AddDoctor,       // doctor.cc
    AddUsage,        // usage.cc
    AddTop,          // top.cc
    AddBundle,       // bundle.cc
    AddMember,       // member.cc
    AddLeader,       // leader.cc
    AddSession,      // session.cc
    AddAlarm,        // alarm.cc
    AddCert,         // cert.cc
    AddAuth,         // auth.cc
    AddUser,         // auth.cc
    AddRole,         // auth.cc
    AddRecover,      // recover.cc
    AddDowngrade,    // downgrade.cc
    AddSnapshot,     // snapshot.cc
    AddCompletion,   // completion.cc
};

// These commands may end with "-- PROGRAM ARGUMENT...". They receive their first "--" and all later words unparsed.
inline constexpr const char* kWithProgram[] = {"watch", "lock", "elect"};

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_COMMAND_H_
