// How lockstepctl's subcommands are declared: one function adds the flags of a subcommand and says
// how its command is made of what they were given. Only the files that declare some include this:
// CLI11's header takes seconds to compile.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_SUBCOMMANDS_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_SUBCOMMANDS_H_

#include <CLI/CLI.hpp>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/types.h"
#include "server/tools/ctl/options.h"

namespace lockstep::server::ctl {

struct Subcommand {
  const CLI::App* app;
  // Called once CLI11 has parsed it. It owns what CLI11 writes the arguments into. InvalidArgument
  // says what is wrong with them.
  std::function<absl::StatusOr<Command>()> make;
};
// The first one that was parsed is meant, so that "member list" comes before "member".
using Subcommands = std::vector<Subcommand>;

// Each adds its subcommands to `app`, in the order of --help.

// Keys: put, get, delete, put-if-absent, cas, txn, compact. `json` is the common flag.
void AddKeySubcommands(CLI::App& app, const bool* json, Subcommands* all);
void AddGet(CLI::App& app, const bool* json, Subcommands* all);
void AddLeaseSubcommands(CLI::App& app, Subcommands* all);
// What programs do with keys together: watch, lock, elect.
void AddCoordinationSubcommands(CLI::App& app, Subcommands* all);
// All keys at once: export, import.
void AddDataSubcommands(CLI::App& app, Subcommands* all);
// The running cluster: status, member, leader, session.
void AddClusterSubcommands(CLI::App& app, Subcommands* all);
// auth, user, role.
void AddAuthSubcommands(CLI::App& app, Subcommands* all);
// The files of a node that does not run: recover, downgrade.
void AddFileSubcommands(CLI::App& app, Subcommands* all);
// Files with all data: snapshot.
void AddSnapshotSubcommands(CLI::App& app, Subcommands* all);

// What they have in common. `what` is named in the error.

absl::Status Invalid(const std::string& text);
// "5s", "1m30s" or "5", which are seconds.
absl::StatusOr<Duration> ParseTime(const std::string& what, const std::string& text);
// The same in whole seconds; a part of one counts as one.
absl::StatusOr<std::int64_t> ParseSeconds(const std::string& what, const std::string& text);
absl::StatusOr<std::uint64_t> ParseNumber(const std::string& what, const std::string& text,
                                          std::uint64_t low, std::uint64_t high);

// Which of the choices it is, in any case.
absl::StatusOr<std::size_t> ParseChoice(const std::string& what, const std::string& text,
                                        const std::vector<std::string>& choices);
// A revision, or another number above 0. What is not given leaves `number` as it is.
absl::Status ParseRevision(const std::string& what, const std::optional<std::string>& text,
                           std::int64_t* number);
// A lease's id, as it is shown.
absl::StatusOr<std::int64_t> ParseLease(const std::string& what, const std::string& text);

// The words of a command that may end with "-- PROGRAM ARGUMENT...". Those before it that begin with a
// dash come after a "--" of their own, as everywhere: so at least `least` words belong to the command.
struct WordsAndProgram {
  std::vector<std::string> words;
  std::vector<std::string> program;
};
WordsAndProgram SplitProgram(std::vector<std::string> all, std::size_t least);
// The subcommands that take one. What follows their first "--" is not looked at for flags, and comes
// with that "--".
inline constexpr const char* kWithProgram[] = {"watch", "lock", "elect"};

// A member's number, put into a command by `make`.
template <class Make>
absl::StatusOr<Command> WithNode(const std::string& what, const std::string& text, Make make) {
  const absl::StatusOr<std::uint64_t> number = ParseNumber(what, text, 1, INT64_MAX);
  if (!number.ok()) {
    return number.status();
  }
  return make(NodeId{*number});
}

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_SUBCOMMANDS_H_
